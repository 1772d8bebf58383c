"""The driver for CloudNativePG and `validate --live`, against recorded answers."""

import asyncio
import json
import re
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from typing import Any

import pytest

from failover.controller.diagnostics.database_checks import check_database
from failover.databases.cloudnative_pg.driver import RESTART_DUE_S, CloudNativePGDriver
from failover.kube.cluster import KubeCluster
from failover.kube.connection.config import ClusterConfig
from failover.kube.connection.transport import CONNECTIONS_MAX
from failover.kube.database_roles import FENCED_BY_FAILOVER, FENCED_INSTANCES, ref_of, with_live_role
from failover.model.database_steps import PromotionMethod
from failover.model.databases import Database, DatabaseMember, Driver
from failover.model.errors import Conflict, LocalFault, Rejected, TargetError, Unavailable
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import Manifest, Manifests
from failover.model.replication import MemberRole
from failover.supervision import cancel_and_wait
from tests.databases import cloudnative_pg_answers as recorded
from tests.databases.cloudnative_pg_answers import (
    FOLLOWING,
    NO_ROUTE,
    NO_SERVER,
    REFUSED,
    SHUTTING_DOWN,
    TOKEN,
    WRITING,
    Answer,
    Fields,
    Site,
    cluster_of,
    failure,
    serving,
)
from tests.databases.driving import EXPIRED, PERMIT, SkippingClock, change_of
from tests.support.database_fleet import NORTH, ORDERS, SOUTH

WRITER, COPY, STOPPED, UNKNOWN = MemberRole
MEMBERS = tuple(DatabaseMember(cluster=name, namespace="shop", name="orders") for name in (NORTH, SOUTH))
DATABASE = Database(name=ORDERS, driver=Driver.CLOUDNATIVE_PG, members=MEMBERS)
FENCE = {FENCED_INSTANCES: '["*"]'}
DEMOTING = {"switchReplicaClusterStatus": {"inProgress": True}}
TO_US = {"replica": {"primary": "us", "source": "us"}}


class HurriedClock(SkippingClock):
    async def sleep(self, seconds: float) -> None:
        await super().sleep(0)


@dataclass(slots=True)
class World:
    north: Site
    south: Site
    clusters: dict[ClusterName, KubeCluster]
    clock: HurriedClock
    driver: CloudNativePGDriver

    async def problems(self, *manifests: Manifests) -> list[str]:
        found = await check_database(DATABASE, self.driver, manifests, self.clock)
        return [f"{'warning: ' * one.warning}{one.target}: {one.sentence}" for one in found]


@pytest.fixture
async def world(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[World]:
    """Both Clusters have one name. No answer is late because this machine is busy."""
    monkeypatch.setattr("failover.databases.cloudnative_pg.driver.MEMBER_POLL_TIMEOUT_S", 60.0)
    level = {**FOLLOWING, "replayLsn": WRITING["currentLsn"], "receivedLsn": WRITING["currentLsn"]}
    async with (
        serving(Site(cluster_of("eu", "eu"), {"orders-1": [(200, WRITING)]})) as north,
        serving(Site(cluster_of("us", "eu"), {"orders-1": [(200, level)]})) as south,
    ):
        clock, sites = HurriedClock(), {NORTH: north, SOUTH: south}
        clusters = {
            name: KubeCluster(name, ClusterConfig(name=name, server=one.url), clock)
            for name, one in sites.items()
        }
        yield World(north, south, clusters, clock, CloudNativePGDriver(DATABASE, clusters, clock))
        for one in clusters.values():
            await one.close()


async def test_a_look_is_two_requests_and_knows_the_source_before_that_has_answered(world: World) -> None:
    world.south.instances["orders-1"] = [(200, FOLLOWING)]
    copy, writer = await world.driver.look(SOUTH), await world.driver.look(NORTH)
    assert (copy.configured, copy.role, copy.source, copy.streaming) == (COPY, COPY, NORTH, True)
    assert (copy.position, copy.received, copy.system) == (0x8000028, 0x905D1A8, recorded.SYSTEM)
    assert (writer.configured, writer.role, writer.source, writer.position) == (
        WRITER,
        WRITER,
        None,
        0x1_0905D058,
    )
    assert (writer.unsteady, writer.obstacle, world.north.requests, world.south.requests) == ("", "", 2, 2)
    world.south.change(spec={"replica": {"source": "an-archive"}})
    assert (await world.driver.look(SOUTH)).source is None


async def test_the_history_changes_with_the_timeline_before_its_first_checkpoint(world: World) -> None:
    before = await world.driver.look(NORTH)
    world.north.instances["orders-1"] = [(200, {**WRITING, "currentWAL": "000000040000000100000009"})]
    after = await world.driver.look(NORTH)
    assert after.history != before.history
    assert "changing its role" in after.unsteady


@pytest.mark.parametrize(
    "answer",
    [
        REFUSED,
        NO_ROUTE,
        NO_SERVER,
        (500, "password=hunter2"),
        (200, "<html>"),
        (200, {**WRITING, "currentLsn": "x"}),
    ],
)
async def test_an_instance_without_a_position_is_unknown(world: World, answer: Answer) -> None:
    world.north.instances["orders-1"] = [answer]
    look = await world.driver.look(NORTH)
    assert (look.configured, look.role, look.position) == (WRITER, UNKNOWN, None)
    assert "orders-1" in look.detail
    assert "hunter2" not in repr(look)


async def test_a_silent_instance_is_given_up_in_time(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("failover.databases.cloudnative_pg.driver.MEMBER_POLL_TIMEOUT_S", 0.0)
    world.north.instances["orders-1"] = [recorded.SILENT]
    assert (await world.driver.look(NORTH)).detail.endswith("instance orders-1 does not answer")


async def test_silent_instances_hold_up_no_other_request(world: World) -> None:
    world.north.instances["orders-1"] = [recorded.SILENT]
    looks = [asyncio.create_task(world.driver.look(NORTH)) for _ in range(CONNECTIONS_MAX + 1)]
    async with asyncio.timeout(30):
        while world.north.requests < 2 * len(looks):
            await world.clusters[NORTH].direct.get("/api/v1/namespaces/kube-system")
            world.north.requests -= 1
    assert not any(one.done() for one in looks)
    await cancel_and_wait(*looks)


@pytest.mark.parametrize("status", [401, 403])
async def test_a_refusal_is_our_fault(world: World, status: int) -> None:
    world.north.instances["orders-1"] = [failure(status, "Forbidden", "no")]
    with pytest.raises(LocalFault):
        await world.driver.look(NORTH)


@pytest.mark.parametrize(
    ("answers", "container", "role"),
    [
        ([NO_SERVER], "running", STOPPED),
        ([REFUSED], "waiting", STOPPED),
        (None, "", STOPPED),
        ([REFUSED], "running", UNKNOWN),
        ([NO_ROUTE], "terminated", UNKNOWN),
        ([SHUTTING_DOWN], "running", UNKNOWN),
        ([failure(404, "NotFound", "404 page not found")], "running", UNKNOWN),
        ([(200, WRITING)], "terminated", WRITER),
        ([NO_SERVER, (200, WRITING)], "running", WRITER),
    ],
    ids=[
        "fenced",
        "crashed",
        "no-pod",
        "firewall",
        "node-cut-off",
        "shuts-down",
        "other-404",
        "writes",
        "restarts",
    ],
)
async def test_stopped_needs_proof_of_the_second_instance_too(
    world: World, answers: list[Answer] | None, container: str, role: MemberRole
) -> None:
    world.north.change(metadata={"annotations": FENCE}, status={"instanceNames": ["orders-1", "orders-2"]})
    world.north.instances = {"orders-1": [NO_SERVER]} | ({"orders-2": list(answers)} if answers else {})
    world.north.containers["orders-2"] = container
    look = await world.driver.look(NORTH)
    assert (look.configured, look.role) == (STOPPED, role)


async def test_the_operators_fence_in_a_demotion_is_not_ours(world: World) -> None:
    world.north.change(metadata={"annotations": FENCE}, spec=TO_US, status=DEMOTING)
    world.north.instances["orders-1"] = [NO_SERVER]
    look = await world.driver.look(NORTH)
    assert (look.configured, look.role, look.source, bool(look.unsteady)) == (COPY, UNKNOWN, SOUTH, True)
    with pytest.raises(Unavailable, match="until it has completed the demotion"):
        await world.driver.promote(
            PERMIT, await change_of(world.driver, "promote", NORTH, way=PromotionMethod.RESTORED)
        )
    await world.driver.fence(PERMIT, await change_of(world.driver, "fence", NORTH))
    assert (await world.driver.look(NORTH)).role is STOPPED


async def test_a_copy_reaches_the_handover_only_with_the_shutdown_checkpoint(world: World) -> None:
    world.north.change(spec=TO_US, status={"demotionToken": TOKEN})
    world.south.instances["orders-1"] = [(200, FOLLOWING), (200, {**FOLLOWING, "replayLsn": "0/80000A0"})]
    last = (await world.driver.look(NORTH)).handover
    before, after = (await world.driver.look(SOUTH)).position, (await world.driver.look(SOUTH)).position
    assert last is not None
    assert before is not None
    assert after is not None
    assert (before, last.token, before < last.position <= after) == (recorded.CHECKPOINT_BEGINS, TOKEN, True)
    world.north.change(status={"demotionToken": "garbage"})
    assert (await world.driver.look(NORTH)).handover is None


@pytest.mark.parametrize(
    ("parts", "status", "unsteady"),
    [
        ({"status": {"targetPrimary": "orders-2"}}, {}, "another primary"),
        ({"spec": {"replica": {"promotionToken": TOKEN}}}, {}, "promoting"),
        ({"spec": TO_US}, {}, "changing its role"),
        ({"status": {"phase": "Primary instance is being restarted in-place"}}, {}, "restarting"),
        ({}, {"pendingRestart": True}, "restarting"),
    ],
)
async def test_unsteady(world: World, parts: Fields, status: Fields, unsteady: str) -> None:
    world.north.change(**parts)
    world.north.instances["orders-1"] = [(200, WRITING | status)]
    assert unsteady in (await world.driver.look(NORTH)).unsteady
    world.clock.skipped_s += RESTART_DUE_S
    assert bool((await world.driver.look(NORTH)).unsteady) == (unsteady != "restarting")


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ({"replica": {"enabled": False, "primary": None}}, "replica.enabled"),
        ({"replica": {"minApplyDelay": "8h"}}, "replica.minApplyDelay"),
        ({"externalClusters": [{"name": "us"}]}, "no entry eu"),
        ({"externalClusters": [{"name": "eu"}]}, "no entry us"),
    ],
)
async def test_obstacles(world: World, spec: Fields, words: str) -> None:
    world.north.change(spec=spec)
    (problem,) = await world.problems()
    assert problem.startswith("database orders at north-1: ")
    assert words in problem
    assert words in (await world.driver.look(NORTH)).obstacle


async def test_a_hibernated_cluster_elects_nobody_and_says_how_it_wakes(world: World) -> None:
    world.north.change(spec={"instances": 2}, metadata={"annotations": {"cnpg.io/hibernation": "on"}})
    world.north.instances["orders-1"] = [NO_ROUTE]
    look = await world.driver.look(NORTH)
    assert (look.role, look.instances, "hibernation=off" in look.detail) == (UNKNOWN, 0, True)


async def test_a_demotion_and_a_promotion_are_one_patch_each(world: World) -> None:
    world.north.change(spec={"replica": {"promotionToken": "left-over"}})
    world.north.refusals = [failure(409, "Conflict", "the object has been modified")]
    await world.driver.demote(PERMIT, await change_of(world.driver, "demote", NORTH, SOUTH))
    await world.driver.promote(PERMIT, await change_of(world.driver, "promote", SOUTH, NORTH, token=TOKEN))
    assert world.north.cluster["spec"]["replica"] == {"self": "eu", "primary": "us", "source": "us"}
    assert world.south.cluster["spec"]["replica"] == {
        "self": "us",
        "primary": "us",
        "source": "eu",
        "promotionToken": TOKEN,
    }
    for site in (world.north, world.south):
        assert [(manager, body["metadata"]["resourceVersion"]) for manager, body in site.patches] == [
            ("failover-e1", "751")
        ]


@pytest.mark.parametrize("demoted", [False, True])
async def test_a_restored_writer_needs_no_token_and_loses_its_fence(world: World, demoted: bool) -> None:
    world.north.change(spec=TO_US if demoted else {})
    await world.driver.fence(PERMIT, await change_of(world.driver, "fence", NORTH))
    await world.driver.promote(
        PERMIT, await change_of(world.driver, "promote", NORTH, way=PromotionMethod.RESTORED)
    )
    assert (await world.driver.look(NORTH)).configured is WRITER
    assert (
        world.north.cluster["metadata"]["annotations"],
        world.north.cluster["spec"]["replica"].get("promotionToken"),
    ) == ({}, None)


async def test_nothing_is_sent_without_a_token_a_permit_the_same_cluster_or_the_same_settings(
    world: World,
) -> None:
    driver, change = world.driver, await change_of(world.driver, "promote", SOUTH, NORTH, token=TOKEN)
    with pytest.raises(Rejected, match="writer's demotion token"):
        await driver.promote(PERMIT, replace(change, token=""))
    with pytest.raises(Conflict, match="expired before"):
        await driver.promote(EXPIRED, change)
    with pytest.raises(Rejected, match="another cluster"):
        await driver.promote(PERMIT, replace(change, cluster_uid="another"))
    with pytest.raises(Rejected, match="clone the member"):
        await driver.demote(PERMIT, await change_of(driver, "discard", SOUTH, NORTH))
    world.south.change(metadata={"annotations": FENCE})
    with pytest.raises(Conflict, match="has changed"):
        await driver.promote(PERMIT, change)
    assert world.south.patches == []


@pytest.mark.parametrize(
    "quoted", ["host=eu password='hunter2 x'", '{"password":"hunter2"}', "postgres://app:hunter2@eu/app"]
)
async def test_a_webhooks_refusal_shows_no_password(world: World, quoted: str) -> None:
    world.north.refusals = [
        failure(422, "Invalid", f'admission webhook "v" denied the request: {quoted}')
    ] * 2
    with pytest.raises(TargetError, match="denied the request") as caught:
        await world.driver.demote(PERMIT, await change_of(world.driver, "demote", NORTH, SOUTH))
    (problem,) = await world.problems()
    assert "would refuse a change" in problem
    assert "hunter2" not in f"{caught.value} {problem}"
    world.north.refusals = [failure(422, "Invalid", 'admission webhook "v" denied the request')]
    assert [scope.subject for found in await world.driver.check() for scope in found.defeats] == [NORTH]


@pytest.mark.parametrize(
    ("parts", "status", "said"),
    [
        (
            {},
            {"systemID": "1"},
            "database orders at south-1: is not a usable standby.*not a replica of .*north-1",
        ),
        ({}, {"replayLsn": "0/1"}, "warning: database orders at south-1: was not seen to replicate"),
        ({"spec": TO_US}, WRITING, "database orders: has two writers, at north-1 and south-1"),
        ({"spec": {"smartShutdownTimeout": None}}, {}, "refuse new connections for 180 s"),
        (
            {"spec": {"postgresql": {"parameters": {"synchronous_commit": "off"}}}},
            {},
            "synchronous_commit off",
        ),
        (
            {"metadata": {"managedFields": [{"manager": "helm"}]}},
            {},
            "Helm would revert the role of the Cluster orders",
        ),
    ],
)
async def test_validate_live_names_a_fault(world: World, parts: Fields, status: Fields, said: str) -> None:
    assert await world.problems() == []
    ((_, before),) = world.south.instances["orders-1"]
    assert isinstance(before, dict)
    world.south.change(**parts)
    world.south.instances["orders-1"] = [(200, before | status)]
    (problem,) = await world.problems()
    assert re.search(said, problem)


async def test_validate_live_names_no_writer_an_old_admission_policy_and_our_manifests(world: World) -> None:
    item = Manifest(
        ref=ref_of(MEMBERS[0]), api_version="postgresql.cnpg.io/v1", body=json.dumps(world.north.cluster)
    )
    manifests = Manifests(application=ApplicationName("storage"), objects=(item,), clusters=(NORTH,))
    assert await world.problems(manifests) == []
    world.north.change(spec=TO_US)
    world.north.instances["orders-1"], world.clusters[SOUTH].fenced = [(200, FOLLOWING)], True
    unfenced, ours, none = await world.problems(manifests)
    assert re.search("at south-1: .*no longer the leader.*`failover rbac --fence", unfenced)
    assert ours.startswith("warning: database orders at north-1: the manifests of storage wrongly declare")
    assert none.startswith("database orders: has no writer")


OLD_COPY, NEW_COPY = {"enabled": True, "source": "us"}, {"primary": "us", "source": "us"}
PROMOTED = {"primary": "orders", "source": "us", "promotionToken": TOKEN}


@pytest.mark.parametrize(
    ("live", "manifest", "sent"),
    [
        (PROMOTED, NEW_COPY, PROMOTED),
        (NEW_COPY, PROMOTED | {"minApplyDelay": "1h"}, NEW_COPY | {"minApplyDelay": "1h"}),
        (NEW_COPY, None, NEW_COPY),
        (None, NEW_COPY, None),
        (OLD_COPY, OLD_COPY | {"enabled": False}, OLD_COPY),
        (OLD_COPY, NEW_COPY, NEW_COPY),
    ],
)
def test_a_deploy_keeps_role_and_fence(
    live: Fields | None, manifest: Fields | None, sent: Fields | None
) -> None:
    def item(replica: Fields | None, instances: int, notes: Fields) -> dict[str, Any]:
        spec = {"instances": instances} | ({} if replica is None else {"replica": replica})
        return {"metadata": {"name": "orders", "annotations": notes}, "spec": spec}

    fence, wanted = (
        FENCE | {FENCED_BY_FAILOVER: "true"},
        item(manifest, 3, {"team": "shop", FENCED_INSTANCES: "[]"}),
    )
    assert with_live_role(wanted, item(live, 1, fence)) == item(sent, 3, {"team": "shop"} | fence)
    assert with_live_role(wanted, {}) == wanted
