"""The driver for Patroni against a stand-in, for the answers that a real one gives only for a moment, and for the pods' proxy."""

import asyncio
import base64
import re
import ssl
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import trustme
import yaml

from failover.controller.clock import SystemClock
from failover.databases.patroni.driver import PatroniDriver
from failover.databases.patroni.stateful_set import FENCED_REPLICAS
from failover.kube.cluster import KubeCluster
from failover.kube.connection.config import ClusterConfig
from failover.kube.permissions.rbac import manifest
from failover.model.databases import Database, DatabaseMember, Driver
from failover.model.errors import Conflict, LocalFault, OutcomeUnknown, Rejected, TargetError, Unavailable
from failover.model.replication import Handover, MemberRole
from tests.databases.driving import EXPIRED, PERMIT, change_of, private_file
from tests.databases.patroni_stand_in import SECRET, Fields, StandIn, merged, serving, stateful_set, status
from tests.kube.places import apply_document, open_with
from tests.servers.kubernetes.controlplane import ControlPlane, running
from tests.support.database_fleet import NORTH, ORDERS, SOUTH, database_policy

WRITER, COPY, STOPPED, UNKNOWN = MemberRole
FOLLOWS = {"standby_cluster": {"host": "db.south.example.net", "port": 5432}}
PODS = {"namespace": "shop", "stateful_set": "db"}
Opener = Callable[..., PatroniDriver]


def database(member: Fields, **more: Any) -> Database:
    north = DatabaseMember(cluster=NORTH, host="db.north.example.net", **member)
    south = DatabaseMember(cluster=SOUTH, host="db.south.example.net")
    return Database(name=ORDERS, driver=Driver.PATRONI, members=(north, south), **more)


@pytest.fixture
async def north(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[StandIn]:
    """No answer is late because this machine is busy."""
    for name in ("STATUS_TIMEOUT_S", "POLL_TIMEOUT_S", "FOLLOWERS_WAIT_S"):
        monkeypatch.setattr(f"failover.databases.patroni.driver.{name}", 30.0)
    async with serving(StandIn()) as stand_in:
        yield stand_in


@pytest.fixture
async def opened(north: StandIn) -> AsyncIterator[Opener]:
    cluster, drivers = KubeCluster(NORTH, ClusterConfig(name=NORTH, server=north.url), SystemClock()), []

    def open_driver(way: str = "urls", **more: Any) -> PatroniDriver:
        urls = {"urls": tuple(f"{north.url}/{name}" for name in north.instances)}
        member = {"urls": urls, "proxy": PODS, "both": urls | PODS}[way]
        drivers.append(PatroniDriver(database(member, **more), {NORTH: cluster}, SystemClock()))
        return drivers[-1]

    yield open_driver
    for one in (*drivers, cluster):
        await one.close()


async def problems_of(driver: PatroniDriver) -> list[tuple[str, bool]]:
    return [(one.sentence, one.warning) for one in await driver.check() if one.target == NORTH]


@pytest.mark.parametrize(
    ("host", "port", "warns"),
    [
        ("db.south.example.net", 5432, []),
        ("db.south.example.net", 5433, [False]),
        ("db.north.example.net", 5432, [False]),
        ("10.0.0.1", 5432, [True]),
    ],
    ids=["the-other-member", "another-port", "swapped-urls", "another-name"],
)
async def test_the_check_names_a_copy_that_follows_no_other_member(
    north: StandIn, opened: Opener, host: str, port: int, warns: list[bool]
) -> None:
    north.config = {"standby_cluster": {"host": host, "port": port}}
    problems = await problems_of(opened())
    assert [warning for sentence, warning in problems if f"from {host}:{port}" in sentence] == warns


@pytest.mark.parametrize("way", ["urls", "proxy"])
async def test_a_demotion_hands_over_only_once_the_old_primary_runs_as_a_standby(
    north: StandIn, opened: Opener, way: str
) -> None:
    north.instances = {"db-0": status("replica", 90), "db-1": status("primary")}
    driver = opened(way)
    await driver.demote(PERMIT, await change_of(driver, "demote", NORTH, SOUTH))
    look = await driver.look(NORTH)
    assert (look.configured, look.role, look.source, look.position, look.instances) == (
        COPY,
        WRITER,
        SOUTH,
        100,
        2,
    )
    north.instances["db-0"] = status("standby_leader", 95, replication_state="streaming")
    for old in (status("primary", None), status("demoted", None), 503):
        north.instances["db-1"] = old
        look = await driver.look(NORTH)
        assert (look.role, look.position, look.streaming, look.handover) == (COPY, 95, True, None)
        assert (await opened(way).look(NORTH)).handover is None
    north.instances["db-1"] = status("replica", 120)
    assert (await driver.look(NORTH)).handover == Handover(position=120)


async def test_a_member_is_read_only_if_every_instance_says_so(north: StandIn, opened: Opener) -> None:
    north.instances = {"db-0": status("replica", cluster_unlocked=True), "db-1": status("replica")}
    look = await (driver := opened()).look(NORTH)
    assert (look.role, look.read_only) == (UNKNOWN, True)
    north.instances["db-1"] = 503
    assert not (await driver.look(NORTH)).read_only


async def test_a_deleted_pod_of_the_old_primary_hands_nothing_over(north: StandIn, opened: Opener) -> None:
    north.instances, north.item["spec"]["replicas"] = (
        {"db-0": status("replica"), "db-1": status("primary")},
        2,
    )
    await (driver := opened("proxy")).look(NORTH)
    north.instances, north.config = {"db-0": status("standby_leader")}, FOLLOWS
    assert [(await one.look(NORTH)).handover for one in (driver, opened("proxy"))] == [None, None]


@pytest.mark.parametrize("way", ["urls", "proxy"])
async def test_the_owners_settings_outlast_a_promotion(north: StandIn, opened: Opener, way: str) -> None:
    own = {"primary_slot_name": "north", "restore_command": f"fetch --password {SECRET}"}
    north.config = before = merged(FOLLOWS, {"standby_cluster": own})
    driver = opened(way)
    await driver.promote(PERMIT, change := await change_of(driver, "promote", NORTH))
    assert north.config["standby_cluster"].keys() == {"primary_slot_name", "failover_restore_command"}
    assert (await driver.look(NORTH)).configured is WRITER
    with pytest.raises(Conflict, match="has changed since"):
        await driver.promote(PERMIT, change)
    await driver.demote(PERMIT, await change_of(driver, "demote", NORTH, SOUTH))
    assert north.config == before


@pytest.mark.parametrize(
    ("standby", "source"),
    [
        ({"host": "10.0.0.1, DB.south.example.net."}, SOUTH),
        ({"host": "db.south.example.net", "port": "5432"}, SOUTH),
        ({"host": "db.south.example.net", "port": 5433}, None),
        ({"host": "db.north.example.net"}, None),
        ({"restore_command": "fetch"}, None),
    ],
)
async def test_the_source_is_the_member_at_that_host_and_port(
    north: StandIn, opened: Opener, standby: Fields, source: str | None
) -> None:
    north.config = {"standby_cluster": standby}
    look = await opened().look(NORTH)
    assert (look.configured, look.source) == (COPY, source)


@pytest.mark.parametrize(
    ("instance", "words"),
    [
        (status("replica", pause=True), "patronictl resume"),
        (status("replica", patroni={"version": "4.0.6", "scope": "orders"}), "runs Patroni 4.0,"),
        (status("replica", database_system_identifier="7002"), "different Patroni clusters"),
    ],
)
async def test_one_instance_can_be_an_obstacle(
    north: StandIn, opened: Opener, instance: Fields, words: str
) -> None:
    north.instances["db-1"] = instance
    assert words in (await opened().look(NORTH)).obstacle


@pytest.mark.parametrize("way", ["urls", "proxy"])
async def test_nothing_is_sent_to_a_paused_member_or_under_an_expired_permit(
    north: StandIn, opened: Opener, way: str
) -> None:
    change = await change_of(driver := opened(way), "demote", NORTH, SOUTH)
    with pytest.raises(Conflict, match="expired before"):
        await driver.demote(EXPIRED, change)
    north.config = {"pause": True}
    with pytest.raises(Rejected, match="paused"):
        await driver.demote(PERMIT, change)
    assert north.patches == []


async def test_patronis_belief_is_no_role_and_a_lost_store_hides_no_writer(
    north: StandIn, opened: Opener
) -> None:
    north.config = None
    look = await opened().look(NORTH)
    assert (look.configured, look.role) == (UNKNOWN, WRITER)
    north.instances = {"db-0": status("primary", None), "db-1": status("replica")}
    look = await opened().look(NORTH)
    assert (look.role, look.position, "db-0 is stopping" in look.detail) == (UNKNOWN, None, True)


async def test_an_instance_that_hangs_hides_no_leader(
    north: StandIn, opened: Opener, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("failover.databases.patroni.driver.FOLLOWERS_WAIT_S", 0.01)
    north.instances = {"db-0": None, "db-1": status("primary")}
    async with asyncio.timeout(9):
        look = await opened().look(NORTH)
    assert (look.configured, look.role, look.unsteady) == (WRITER, WRITER, "")


@pytest.mark.parametrize("answer", [503, 200, {"patroni": SECRET}], ids=["error", "no-json", "other-json"])
async def test_silent_instances_are_unknown_behind_an_api_server_and_else_an_error(
    north: StandIn, opened: Opener, answer: Any
) -> None:
    north.instances["db-0"] = answer
    with pytest.raises(Unavailable) as raised:
        await opened().look(NORTH)
    for way in ("proxy", "both"):
        look = await opened(way).look(NORTH)
        assert (look.configured, look.role, "no instance answers" in look.detail) == (UNKNOWN, UNKNOWN, True)
        assert SECRET not in look.detail + str(raised.value)


@pytest.mark.parametrize("way", ["urls", "proxy"])
@pytest.mark.parametrize(
    ("code", "kind"),
    [(401, LocalFault), (403, LocalFault), (409, Conflict), (405, Rejected), (503, OutcomeUnknown)],
)
async def test_a_refused_change_quotes_no_answer(
    north: StandIn, opened: Opener, way: str, code: int, kind: type[TargetError]
) -> None:
    driver = opened(way)
    assert await problems_of(driver) == []
    north.patch_status = code
    with pytest.raises(kind) as raised:
        await driver.demote(PERMIT, await change_of(driver, "demote", NORTH, SOUTH))
    assert SECRET not in str(raised.value)
    if kind is LocalFault:
        assert await problems_of(driver) == [(str(raised.value), False)]
    defeated = {scope.subject for problem in await driver.check() for scope in problem.defeats}
    assert defeated == ({NORTH} if kind is LocalFault else set())


async def test_a_missing_right_is_our_fault_and_is_named(north: StandIn, opened: Opener) -> None:
    north.lacks_proxy_right = True
    with pytest.raises(LocalFault, match="pods/proxy"):
        await opened("proxy").look(NORTH)
    assert ["failover rbac" in sentence for sentence, _ in await problems_of(opened("proxy"))] == [True]


async def test_the_password_goes_only_to_a_trusted_server(tmp_path: Path) -> None:
    authority, context = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    credentials = private_file(tmp_path / "rest", SECRET)
    async with serving(StandIn(), ssl=context) as north:
        plain = database({"urls": (f"{north.url}/db-0",)}, credentials_file=credentials)
        doubting = PatroniDriver(plain, {}, SystemClock())
        driver = PatroniDriver(replace(plain, ca_file=str(tmp_path / "ca.pem")), {}, SystemClock())
        with pytest.raises(LocalFault, match="`caFile`"):
            await doubting.look(NORTH)
        assert await problems_of(driver) == [
            (f"the credentials file {credentials} must hold one line, USER:PASSWORD", False)
        ]
        private_file(tmp_path / "rest", f"ada:{SECRET}\n")
        assert await problems_of(driver) == []
        assert north.authorizations == [f"Basic {base64.b64encode(b'ada:hunter2').decode()}"]
        await asyncio.gather(doubting.close(), driver.close())


async def test_a_fence_is_read_back_only_when_no_pod_is_left_or_can_come(
    north: StandIn, opened: Opener
) -> None:
    driver = opened("proxy")

    async def roles() -> tuple[MemberRole, MemberRole]:
        look = await driver.look(NORTH)
        return look.configured, look.role

    await driver.fence(PERMIT, await change_of(driver, "fence", NORTH))
    north.item["metadata"]["generation"] = 2
    assert (await roles(), north.patches) == ((STOPPED, WRITER), [])
    north.instances = {}
    assert await roles() == (STOPPED, UNKNOWN)
    north.instances, north.item["status"]["observedGeneration"] = {"db-0": 503}, 2
    assert await roles() == (STOPPED, UNKNOWN)
    north.instances = {}
    assert await roles() == (STOPPED, STOPPED)
    del north.item["metadata"]["annotations"]
    assert "not by failover" in (await driver.look(NORTH)).obstacle


@pytest.mark.parametrize(
    "spec",
    [{"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}, {"volumeClaimTemplates": None}],
)
async def test_no_fence_destroys_data(north: StandIn, opened: Opener, spec: Fields) -> None:
    north.item, driver = merged(north.item, {"spec": spec}), opened("proxy")
    with pytest.raises(Rejected, match=r"fencing .*would (delete|erase)"):
        await driver.fence(PERMIT, await change_of(driver, "fence", NORTH))
    assert north.item["spec"]["replicas"] == 1
    ((sentence, warning),) = await problems_of(driver)
    assert re.match(r"fencing .*would (delete|erase)", sentence)
    assert not warning


FLUX = {"manager": "kustomize-controller", "operation": "Apply", "fieldsV1": {"f:spec": {"f:replicas": {}}}}


@pytest.mark.parametrize(
    ("metadata", "words"),
    [
        (
            {"labels": {"postgres-operator.crunchydata.com/cluster": "db"}},
            "Crunchy's operator owns the StatefulSet db",
        ),
        ({"labels": {"application": "spilo", "team": "shop"}}, "Zalando's operator owns the StatefulSet db"),
        ({"ownerReferences": [{"kind": "Postgres"}]}, "the operator of its Postgres owns the StatefulSet db"),
        ({"managedFields": [FLUX]}, "flux-kustomize would scale"),
    ],
)
async def test_a_tool_that_would_put_it_back_is_named(
    north: StandIn, opened: Opener, metadata: Fields, words: str
) -> None:
    north.item["metadata"] |= metadata
    ((sentence, _),) = await problems_of(opened("proxy"))
    assert words in sentence


@pytest.fixture
def plane(kubernetes_tier: None, tmp_path: Path) -> Iterator[ControlPlane]:
    """Of its own: the generated rights would stay behind in the shared one."""
    with running([made := ControlPlane("patroni", tmp_path / "plane")]):
        yield made


async def test_a_real_api_server_stops_the_pods_with_the_generated_rights_and_starts_as_many_again(
    plane: ControlPlane, north: StandIn, tmp_path: Path
) -> None:
    """Its pods run no program, so the REST API is the stand-in's."""
    admin, item, path = plane.admin, stateful_set(2), "/apis/apps/v1/namespaces/shop/statefulsets"
    del item["spec"]["volumeClaimTemplates"]
    item["spec"]["template"]["spec"]["volumes"] = [{"name": "data", "hostPath": {"path": "/data"}}]
    orders = database({**PODS, "urls": (f"{north.url}/db-0",)})
    cluster = open_with(plane.kubeconfig("failover", path=tmp_path / "plain.yaml"))
    driver = PatroniDriver(orders, {NORTH: cluster}, SystemClock())
    assert ["failover rbac" in sentence for sentence, _ in await problems_of(driver)] == [True]
    rights = manifest(
        replace(database_policy(), databases=(orders,)), fence=True, user="failover", cluster=NORTH
    )
    for document in yaml.safe_load_all(rights):
        apply_document(admin, document)
    assert admin.request("POST", path, item)[0] == 201

    async def until(replicas: int) -> Fields:
        async with asyncio.timeout(90):
            while True:
                found: Fields = admin.get(f"{path}/db")
                if found["status"].get("availableReplicas") == found["status"]["replicas"] == replicas:
                    return found["metadata"].get("annotations", {})
                await asyncio.sleep(0.1)

    try:
        await until(2)
        assert await problems_of(driver) == []
        await driver.fence(PERMIT, await change_of(driver, "fence", NORTH))
        assert (await until(0))[FENCED_REPLICAS] == "2"
        assert (await driver.look(NORTH)).role is WRITER, "an instance that still answers is not stopped"
        north.instances["db-0"] = 503
        look = await driver.look(NORTH)
        assert (look.configured, look.role, look.obstacle) == (STOPPED, STOPPED, "")
        await driver.promote(PERMIT, await change_of(driver, "promote", NORTH))
        assert FENCED_REPLICAS not in await until(2)
    finally:
        await asyncio.gather(driver.close(), cluster.close())


async def test_a_rolling_update_of_a_lone_instance_is_no_loss(north: StandIn, opened: Opener) -> None:
    north.instances, driver = {}, opened("proxy")
    assert (await driver.look(NORTH)).unsteady == ""
    north.item["status"] |= {"currentRevision": "db-1a", "updateRevision": "db-2b"}
    assert "replacing its pods" in (await driver.look(NORTH)).unsteady


@pytest.mark.parametrize(("postgresql", "rewinds"), [({}, False), ({"use_pg_rewind": "on"}, True)])
async def test_the_dynamic_configuration_says_whether_it_can_rewind(
    north: StandIn, opened: Opener, postgresql: Fields, rewinds: bool
) -> None:
    north.config = {"postgresql": postgresql}
    assert (await opened().look(NORTH)).may_rewind is rewinds
