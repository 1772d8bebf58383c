"""A first deploy takes no replicas away unasked, and sends no clients to a small standby."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.lab.kubeapi.kinds import KINDS
from failover.lab.virtual import run_virtual
from failover.model.journal import RunState
from failover.model.policy import Mode, PlacementRule, Writers
from failover.model.records import RecordSet, RecordType
from failover.model.traffic import StatedLoad
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.manifests import NGINX, SiteFleet, site
from tests.support.policies import policy
from tests.support.served_fleet import served

NAME = "site.example.test."


def deployment(replicas: int | None, image: str = "web:1") -> dict[str, Any]:
    template = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "main", "image": image}]},
    }
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": spec | ({} if replicas is None else {"replicas": replicas}),
    }


@pytest.mark.parametrize(
    ("written", "stated", "overrides", "total"),
    [
        (4, "", ["not-ours"], None),
        (4, "", [], None),
        (None, "", ["not-ours"], None),
        (12, "", ["not-ours"], 12),
        (4, "replicas: each", ["not-ours"], 12),
        (6, "replicas: divided", ["not-ours"], 6),
    ],
)
def test_adopting_three_times_four_replicas(
    tmp_path: Path, written: int | None, stated: str, overrides: list[str], total: int | None
) -> None:
    async def story() -> None:
        async with served(tmp_path, json.dumps(deployment(written)), more=stated) as web:
            for cluster in web.clusters.values():
                cluster.store.create(KINDS["", "namespaces"], "", {"metadata": {"name": "shop"}})
                cluster.store.create(KINDS["apps", "deployments"], "shop", deployment(4))
            await web.fleet.clock.sleep(30)
            if total is None:
                plan = (await web.plan(overrides=overrides))["plan"]
                sentence = plan["applications"][0]["left_out"]["sentence"]
                assert not plan["steps"]
                assert "`replicas: each`" in sentence
                assert "total of 12" in sentence
                return
            await web.run(overrides=overrides)
            assert sum(web.specs("deployments")) == total
            if not stated:  # from now on, the manifest is known to hold the total
                await web.write(json.dumps(deployment(9)))
                await web.run()
                assert web.specs("deployments") == [3, 3, 3]

    run_virtual(story())


async def a_site_with_a_standby(standby: int, **fields: Any) -> SiteFleet:
    base = policy()
    clusters = north, south = tuple(entry.name for entry in base.fleet.clusters[:2])
    rules = (PlacementRule(cluster=north), PlacementRule(cluster=south, group=1, min_replicas=standby))
    plain = site(clusters, Mode.AUTO, Writers.MANY)
    application = replace(
        plain,
        workloads=(replace(plain.workloads[0], placement=rules, standby=standby),),
        dns=(replace(base.applications[0].dns[0], name=NAME, clusters=clusters),),
        **fields,
    )
    user = SiteFleet(await a_healthy_fleet(applications=(application,)))
    user.clusters = clusters
    return user


def published(user: SiteFleet) -> list[str]:
    (zone,) = user.fleet.zones
    addresses = user.fleet.addresses(zone, NAME)
    return [entry.name for entry in user.fleet.policy.fleet.clusters if entry.ipv4[0] in addresses]


@pytest.mark.parametrize("has_record", [False, True], ids=["a new name", "a name with clients"])
@pytest.mark.parametrize(
    ("total", "standby", "utilisation", "gets_clients"),
    [(12, 2, None, False), (8, 2, None, False), (8, 4, None, True), (12, 3, 0.2, True)],
)
def test_a_standby_gets_clients_only_if_it_can_carry_them(
    total: int, standby: int, utilisation: float | None, gets_clients: bool, has_record: bool
) -> None:
    async def story() -> None:
        load = {"load": StatedLoad(utilisation=utilisation)} if utilisation else {}
        user = await a_site_with_a_standby(standby, **load)
        fleet, expected = user.fleet, ["north-1", "south-1"] if gets_clients else ["north-1"]
        for zone in fleet.zones.values() if has_record else ():
            north = fleet.policy.fleet.clusters[0]
            zone.set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=north.ipv4))
        await fleet.clock.sleep(65)
        await user.write(replicas=total)
        await user.deploy()
        assert (user.replicas["north-1"], user.replicas["south-1"]) == (total - standby, standby)
        assert published(user) == expected
        await fleet.clock.sleep(90)
        assert not fleet.controller.status()["differences"]
        await user.deploy(kind="sync")
        await user.deploy()
        assert published(user) == expected
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("lost", [True, False], ids=["a loss", "a drain"])
def test_a_small_standby_serves_from_a_move_until_its_failback(lost: bool) -> None:
    async def story() -> None:
        user = await a_site_with_a_standby(2)
        fleet = user.fleet
        await user.write(replicas=12)
        await user.deploy()
        await fleet.clock.sleep(60)
        if lost:
            fleet.kill_cluster("north-1")
        else:
            await user.deploy(kind="drain", domain="north")
        await fleet.until(lambda: published(user) == ["south-1"], seconds=90, step=1)
        await fleet.until(lambda: user.replicas["south-1"] >= 10, seconds=90, step=1)
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(120)
        run = (await user.command(verb="start", kind="failback", domain="north", overrides=["not-stable"]))[
            "run"
        ]
        await fleet.until(lambda: published(user) == ["north-1"], seconds=600, step=0.5)
        assert user.replicas["south-1"] >= 10, "cached answers still lead there"
        runs = fleet.controller.context.runs
        await fleet.until(lambda: runs[run].state.final, seconds=600, step=1)
        await fleet.clock.sleep(90)
        assert (runs[run].state, user.replicas["south-1"], published(user)) == (RunState.DONE, 2, ["north-1"])
        assert not fleet.controller.status()["differences"]
        await fleet.stop()

    run_virtual(story())


def test_an_autoscaled_standby_gets_no_share_of_a_busy_cluster_s_clients() -> None:
    async def story() -> None:
        user = await a_site_with_a_standby(2)
        fleet = user.fleet
        await user.write(autoscaler=True)
        await user.deploy()
        fleet.clusters["north-1"].set_replicas(NGINX, 9, "horizontal-pod-autoscaler")
        (zone,) = fleet.zones.values()
        north = fleet.policy.fleet.clusters[0]
        zone.set_records(replace(zone.current.record_sets[NAME, "A"], values=north.ipv4))
        await fleet.clock.sleep(90)
        await user.write(autoscaler=True, image="nginx:new")
        await user.deploy()
        await user.deploy(kind="sync")
        assert (user.replicas["south-1"], published(user)) == (2, ["north-1"])
        await fleet.stop()

    run_virtual(story())
