"""Applications of several parts, in virtual time: a loss takes one run, and a cluster gets clients only when it is whole."""

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.app import Controller
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.ids import ClusterName
from failover.model.journal import Run, RunState
from failover.model.observation import Outcome
from failover.model.plan import RunKind
from failover.model.policy import DataProbe, OnShortage, PlacementRule, Workload, WorkloadRef
from failover.model.records import RecordSet, RecordType
from failover.model.replicas import ReplicaMode
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet, runs
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import NGINX, SITE, SiteFleet, manifest, manifests, site
from tests.support.policies import NAME, SLOW_PROBES, WEB, policy

NORTH, SOUTH, WEST = map(ClusterName, ("north-1", "south-1", "west-1"))
CART = WorkloadRef(object_kind="Deployment", namespace="shop", name="cart")
ADDRESSES = {"198.51.100.11": NORTH, "198.51.100.21": SOUTH, "198.51.100.31": WEST}


class Shop:
    """`shop` has two parts, and its own probe fails wherever one of them has no ready replica."""

    def __init__(self, fleet: FakeFleet, controller: Controller) -> None:
        self.fleet, self.controller = fleet, controller
        self.without_a_part: set[ClusterName] = set()
        """Clusters that had clients, or got some, while a part had no ready replica."""
        self._answering = asyncio.ensure_future(self._answer())

    async def _answer(self) -> None:
        while True:
            for name, world in self.fleet.clusters.items():
                self.fleet.paths.applications.pop(("shop", name), None)
                if not (world.settle(WEB).ready and world.settle(CART).ready):
                    self.fleet.paths.applications["shop", name] = Outcome.SERVER_ERROR
                    self.without_a_part |= self.published & {name}
            await self.fleet.clock.sleep(0.25)

    @property
    def published(self) -> set[ClusterName]:
        return {ADDRESSES[value] for value in self.fleet.addresses("example-test", NAME)}

    @property
    def table(self) -> dict[str, tuple[int, int]]:
        """Replicas of web and cart, in the clusters that run any."""
        rows = {
            name: (world.settle(WEB).wanted, world.settle(CART).wanted)
            for name, world in self.fleet.clusters.items()
        }
        return {name: row for name, row in rows.items() if any(row)}

    @property
    def status(self) -> dict[str, Any]:
        found: dict[str, Any] = self.controller.status()["applications"][0]
        return found

    @property
    def moves(self) -> list[Run]:
        return [run for run in runs(self.fleet) if run.plan.run_kind is not RunKind.PREPARATION]

    async def lose_north(self) -> None:
        self.fleet.kill_cluster(NORTH)
        await self.fleet.until(lambda: self.moves and self.moves[0].state.final, seconds=200)

    async def run(self, kind: str) -> None:
        answer = await self.controller.command(
            {**PERSON, "verb": "start", "kind": kind, "domain": "region/north"}
        )
        await self.fleet.until(lambda: self.controller.context.runs[answer["run"]].state.final, seconds=200)
        assert self.controller.context.runs[answer["run"]].state is RunState.DONE

    async def stop(self) -> None:
        self._answering.cancel()
        await self.fleet.stop()
        assert not self.without_a_part
        assert not [line for line in self.fleet.log.lines if " defect " in line]


async def a_shop(
    serving: tuple[ClusterName, ...],
    *,
    web: ReplicaMode = ReplicaMode.EACH,
    named: bool = True,
    prepares: bool = False,
    on_shortage: OnShortage = OnShortage.HOLD,
) -> Shop:
    """Two of web and one of cart in each of these clusters. The others stand by, in groups of their own."""
    rules = tuple(
        PlacementRule(cluster=name, group=0 if name in serving else at)
        for at, name in enumerate(ADDRESSES.values())
    )
    shop = replace(
        policy().applications[0],
        workloads=(
            Workload(ref=WEB, placement=rules, replicas=web),
            Workload(ref=CART, placement=rules, replicas=ReplicaMode.EACH),
        ),
        together=True,
        data_probe=DataProbe(path="/shop"),
        on_shortage=on_shortage,
    )
    guards = GuardSettings(add_replicas=AddReplicas.ON_SUSPICION if prepares else AddReplicas.ON_VERDICT)
    written = policy(
        applications=(shop if named else replace(shop, dns=()),), timing=SLOW_PROBES, guards=guards
    )
    fleet = FakeFleet(written, VirtualClock(), seed=1)
    for name, world in fleet.clusters.items():
        world.add(WEB, 2 * (name in serving))
        world.add(CART, int(name in serving))
    values = tuple(value for value, name in ADDRESSES.items() if name in serving)
    next(iter(fleet.zones.values())).set_records(
        RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=values)
    )
    found = Shop(fleet, fleet.boot())
    fleet.start_vantages()
    await fleet.clock.sleep(60)
    assert not runs(fleet)
    assert not found.controller.context.refusals, "an empty standby cluster is no outage"
    return found


@pytest.mark.parametrize(
    ("web", "named"), [(ReplicaMode.EACH, True), (ReplicaMode.EACH, False), (ReplicaMode.DIVIDED, True)]
)
def test_parts_that_run_in_each_cluster_are_lost_in_one_run_and_leave_no_shortage(
    web: ReplicaMode, named: bool
) -> None:
    async def story() -> None:
        shop = await a_shop((NORTH, SOUTH, WEST), web=web, named=named)
        start = shop.table
        await shop.lose_north()
        await shop.fleet.clock.sleep(120)
        assert [run.state for run in shop.moves] == [RunState.DONE]
        each = 2 if web is ReplicaMode.EACH else 3
        assert shop.table == {NORTH: (2, 1), SOUTH: (each, 1), WEST: (each, 1)}
        assert shop.published == {SOUTH, WEST} or not named
        assert (shop.status["ready"], shop.status["wanted"], shop.status["torn"]) == (
            2 * each + 2,
            2 * each + 2,
            "",
        )
        assert not any(shop.controller.context.refusals.values())

        shop.fleet.revive_cluster(NORTH)
        await shop.fleet.clock.sleep(60)
        await shop.run("failback")
        assert (shop.table, shop.published) == (start, {NORTH, SOUTH, WEST})
        assert not shop.controller.context.history.displacements
        await shop.stop()

    run_virtual(story())


@pytest.mark.parametrize("on_shortage", [OnShortage.HOLD, OnShortage.PARTIAL])
@pytest.mark.parametrize("prepares", [False, True])
def test_a_standby_cluster_is_opened_whole_and_gets_clients_once_every_part_is_ready(
    prepares: bool, on_shortage: OnShortage
) -> None:
    async def story() -> None:
        shop = await a_shop((NORTH,), prepares=prepares, on_shortage=on_shortage)
        south = shop.fleet.clusters[SOUTH]
        shop.fleet.kill_cluster(NORTH)
        await shop.fleet.until(lambda: south.workloads[CART].starting, seconds=60)
        south.workloads[CART].starting = [(shop.fleet.clock.now().mono + 40, 1)]
        await shop.fleet.clock.sleep(35)
        assert (south.settle(WEB).ready, shop.published) == (2, {NORTH}), "two thirds are ready, but no cart"
        await shop.fleet.until(lambda: shop.published == {SOUTH}, seconds=10)
        await shop.fleet.clock.sleep(90)
        assert shop.table == {NORTH: (2, 1), SOUTH: (2, 1)}
        assert [run.plan.sources for run in shop.moves] == [(NORTH,)], "its probe failed while it was empty"

        shop.fleet.revive_cluster(NORTH)
        await shop.fleet.clock.sleep(60)
        await shop.run("failback")
        assert (shop.table, shop.published) == ({NORTH: (2, 1)}, {NORTH})
        await shop.stop()

    run_virtual(story())


@pytest.mark.parametrize("web", list(ReplicaMode))
def test_where_one_part_cannot_start_the_next_standby_cluster_takes_over(web: ReplicaMode) -> None:
    async def story() -> None:
        shop = await a_shop((NORTH,), web=web, on_shortage=OnShortage.PARTIAL)
        shop.fleet.clusters[SOUTH].limits.append(2)
        await shop.lose_north()
        await shop.fleet.until(lambda: shop.published == {WEST}, seconds=60)
        await shop.fleet.clock.sleep(120)
        assert len(shop.moves) == 2
        assert shop.table[WEST] == (2, 1)

        shop.fleet.revive_cluster(NORTH)
        await shop.fleet.clock.sleep(60)
        await shop.run("failback")
        assert (shop.table, shop.published) == ({NORTH: (2, 1)}, {NORTH})
        await shop.stop()

    run_virtual(story())


def test_a_drained_cluster_fails_back_although_the_probe_of_the_application_fails_there() -> None:
    async def story() -> None:
        shop = await a_shop((NORTH, SOUTH), web=ReplicaMode.DIVIDED)
        await shop.run("drain")
        await shop.fleet.clock.sleep(60)
        assert (shop.table, shop.published) == ({SOUTH: (4, 1)}, {SOUTH})
        await shop.run("failback")
        await shop.fleet.clock.sleep(60)
        assert (shop.table, shop.published) == ({NORTH: (2, 1), SOUTH: (2, 1)}, {NORTH, SOUTH})
        assert len(shop.moves) == 2
        await shop.stop()

    run_virtual(story())


def test_status_and_deploy_call_a_torn_application_torn_until_a_deploy_can_mend_it() -> None:
    async def story() -> None:
        clusters, base = (NORTH, SOUTH, WEST), policy().applications[0]
        written = site(clusters, base.mode, base.workloads[0].writers)
        ref = replace(NGINX, name="cache")
        written = replace(
            written, together=True, workloads=(*written.workloads, replace(written.workloads[0], ref=ref))
        )
        found = SiteFleet(await a_healthy_fleet(applications=(base, written), timing=SLOW_PROBES))
        controller, west = found.fleet.controller, found.fleet.clusters[WEST]
        assert controller is not None
        template = {
            "metadata": {"labels": {"app": "cache"}},
            "spec": {"containers": [{"name": "c", "image": "cache:1"}]},
        }
        spec = {"spec": {"selector": {"matchLabels": {"app": "cache"}}, "template": template}}
        one = manifests(clusters)[SITE]
        cache = manifest("Deployment", "cache", spec, version="apps/v1", replicas=1)
        await controller.in_force.use_manifests({SITE: replace(one, objects=(*one.objects, cache))})
        await found.deploy()
        assert set(found.fleet.replicas(ref).values()) == {(1, 1)}

        west.set_replicas(ref, 0, "kubectl")
        west.workloads[ref].requests = replace(west.node_size, cpu_m=2 * west.node_size.cpu_m)
        await found.fleet.clock.sleep(40)
        torn = f"site is partially running: {WEST} lacks {ref}"
        assert controller.status()["applications"][1]["torn"].startswith(torn)
        notes = (await found.deploy())["plan"]["applications"][0]["notes"]
        assert any(note.startswith(torn) for note in notes)

        west.workloads[ref].requests = west.workloads[NGINX].requests
        await found.deploy()
        await found.fleet.clock.sleep(40)
        assert controller.status()["applications"][1]["torn"] == ""
        await found.fleet.stop()

    run_virtual(story())
