"""Tables that are kept by watches: after churn and each fault they equal a fresh list, and never count as fresher than they are."""

import asyncio
import shutil
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from itertools import count, pairwise
from pathlib import Path
from typing import Any

import pytest

from failover.kube.cluster import MERGE, KubeCluster
from failover.kube.connection.responses import NoAnswer
from failover.kube.reading import follower, tables
from failover.kube.reading.reader import Reader
from failover.kube.reading.tables import TooManyPods, count_mismatches
from failover.kube.workloads.objects import list_path, object_path
from failover.lab.free_ports import free_ports
from failover.model.errors import OutcomeUnknown, TargetError
from failover.model.policy import WorkloadRef
from failover.model.rechecks import WatchSign
from tests.kube.between import Between, between
from tests.kube.places import WEB, open_with, the_lab
from tests.servers.kubernetes.controlplane import ControlPlane, running
from tests.servers.process import Process, wait_until

PATIENCE_S = 240.0


@pytest.fixture(autouse=True)
def _every_cluster_is_large(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(follower, "SMALL_CLUSTER_PODS", -1)


@asynccontextmanager
async def real(folder: Path, *, older: bool) -> AsyncIterator[tuple[ControlPlane, KubeCluster]]:
    with running([plane := ControlPlane("solo", folder / "plane", older=older, kube_api_qps=200)]):
        plane.admin.create("/api/v1/namespaces", {"metadata": {"name": "shop"}})
        plane.create_deployment("web", 3, namespace="shop")
        cluster = open_with(plane.kubeconfig("admin"))
        try:
            yield plane, cluster
        finally:
            await cluster.close()


@pytest.fixture
async def direct(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Any]:
    """The way to a cluster without a proxy."""
    if getattr(request, "param", "lab") == "lab":
        async with asynccontextmanager(the_lab)(tmp_path) as place:
            yield place.cluster
        return
    request.getfixturevalue("older_kubernetes_tier" if request.param == "older" else "kubernetes_tier")
    async with real(tmp_path, older=request.param == "older") as (_, cluster):
        yield cluster


async def until(holds: Callable[[], object]) -> None:
    async with asyncio.timeout(PATIENCE_S):
        while not holds():  # noqa: ASYNC110
            await asyncio.sleep(0.05)


async def answered(request: Callable[[], Awaitable[Any]]) -> Any:
    """Repeats a request until its answer comes in time."""
    async with asyncio.timeout(PATIENCE_S):
        while True:
            with suppress(NoAnswer, OutcomeUnknown):
                return await request()


async def scale(cluster: KubeCluster, replicas: int, ref: WorkloadRef = WEB) -> None:
    path, body = f"{object_path(ref)}/scale", {"spec": {"replicas": replicas}}
    await answered(lambda: cluster._transport.send("PATCH", path, body, content_type=MERGE))


async def settle(cluster: KubeCluster, replicas: int) -> None:
    await scale(cluster, replicas)
    async with asyncio.timeout(PATIENCE_S):
        while True:
            pods = (await answered(lambda: cluster._transport.get("/api/v1/namespaces/shop/pods")))["items"]
            if (
                [one["status"]["phase"] for one in pods]
                == ["Running"] * replicas
                == ["Running"] * (await cluster.read_workloads([WEB]))[0].ready
            ):
                return
            await asyncio.sleep(0.2)


async def followed(way: Between, interval_s: float = 2.0) -> follower.Follower:
    found = way.cluster.follow(
        [WEB], interval_s, way.told.append, lambda error: way.told.append(f"defect: {error!r}")
    )
    found.full_list_at = float("inf")
    await answered(lambda: way.cluster.inventory([WEB]))
    return found


async def equals_a_list(way: Between, direct: KubeCluster, replicas: int) -> None:
    asked = time.monotonic()
    async with asyncio.timeout(PATIENCE_S):  # on a busy machine, the request for the workload may time out
        while (seen := await answered(lambda: way.cluster.inventory([WEB], not_before=asked))).unread:  # noqa: ASYNC110
            await asyncio.sleep(0.2)
    listed = await answered(lambda: direct._reader.list_tables([WEB], direct._clock.now()))
    kept: Any = way.cluster.follower
    assert seen.taken_mono >= asked
    assert (
        count_mismatches(kept.pods.table, listed.pods),
        count_mismatches(kept.nodes.table, listed.nodes),
    ) == (
        0,
        0,
    ), way.asked
    assert kept.pods.table.used() == listed.pods.used()
    assert seen.workloads[0].on_nodes == replicas
    assert not [one for one in way.told if "defect" in one]
    assert all(query.get("resourceVersion") != "0" for _, _, query in way.asked)


async def for_one(way: Between, kind: str, fault: str) -> float:
    """Returns when that request came."""
    way.fault, before = fault, way.count(kind)
    await until(lambda: way.count(kind) > before)
    way.fault = ""
    return way.asked[-1][0]


async def proven(kept: follower.Follower) -> None:
    now = time.monotonic()
    await until(lambda: kept.proven_mono > now)


async def a_cut_watch_goes_on_from_its_version(way: Between, kept: follower.Follower) -> None:
    await proven(kept)
    signs: list[WatchSign] = []
    kept.on_sign = signs.append
    cut_at = await for_one(way, "watch", "cut")
    await proven(kept)
    await proven(kept)
    assert WatchSign() in signs
    assert next(kind for at, kind, _ in way.asked if at > cut_at and kind != "read") == "watch"
    assert all(int(query["resourceVersion"]) > 0 for _, kind, query in way.asked if kind == "watch")


async def an_expired_version_lists_again(way: Between, kept: follower.Follower) -> None:
    for fault, kind in (("410", "watch"), ("410 in 200", "watch"), ("backwards", "read")):
        await proven(kept)
        lists = way.count("list")
        await for_one(way, kind, fault)
        await until(lambda lists=lists: way.count("list") > lists)


async def a_silent_watch_is_cut(way: Between, kept: follower.Follower) -> None:
    began = await for_one(way, "watch", "hang")
    await until(lambda: kept.proven_mono > began + 4)
    assert time.monotonic() - began < 58


async def a_stale_cache_gives_no_proof(way: Between, kept: follower.Follower) -> None:
    way.fault = "stale"
    await asyncio.sleep(1)
    since = time.monotonic()
    await asyncio.sleep(7)
    with pytest.raises(TargetError):
        await way.cluster.inventory([WEB])
    assert (kept.proven_mono < since, len(kept.pods.table) > 0) == (True, True)
    way.fault = ""


async def a_full_list_finds_lost_events(way: Between, kept: follower.Follower) -> None:
    async with asyncio.timeout(PATIENCE_S):
        while not way.told:
            way.fault = "lose"
            await asyncio.sleep(3)
            way.fault, kept.full_list_at = "", 0.0
            await until(lambda: kept.full_list_at)
    assert "the watch missed" in way.told[0]


async def a_full_list_finds_nothing_otherwise(way: Between, kept: follower.Follower) -> None:
    for _ in range(3):
        kept.full_list_at = 0.0
        await until(lambda: kept.full_list_at)
    assert way.told == []


async def a_429_is_waited_out(way: Between, kept: follower.Follower) -> None:
    way.fault = "429"
    await until(lambda: kept._error)
    way.fault, began = "", time.monotonic()
    with pytest.raises(TargetError, match="429"):
        await way.cluster.inventory([WEB], not_before=began)
    await proven(kept)
    assert not [at for at, _, _ in way.asked if began + 0.5 < at < began + 3]


async def without_the_right_it_lists_and_says_so(way: Between, kept: follower.Follower) -> None:
    way.fault = "403"
    await until(lambda: way.count("list") >= 3)
    assert "lacks permission to watch nodes and pods" in (await way.cluster.inventory([WEB])).odd[0]
    assert (
        min(after - before for before, after in pairwise(at for at, kind, _ in way.asked if kind == "list"))
        > 0.2
    )
    way.fault = ""
    await until(lambda: not kept._unwatched)


FAULTS: tuple[Callable[[Between, follower.Follower], Awaitable[None]], ...] = (
    a_cut_watch_goes_on_from_its_version,
    an_expired_version_lists_again,
    a_silent_watch_is_cut,
    a_stale_cache_gives_no_proof,
    a_full_list_finds_lost_events,
    a_full_list_finds_nothing_otherwise,
    a_429_is_waited_out,
    without_the_right_it_lists_and_says_so,
)


@pytest.mark.parametrize("direct", ["lab", "real", "older"], indirect=True)
async def test_after_churn_and_every_fault_the_table_equals_a_list(
    direct: KubeCluster, tmp_path: Path
) -> None:
    async def churn() -> None:
        for number in count():
            await scale(direct, 2 + number * 3 % 7)
            await asyncio.sleep(0.7)

    async with AsyncExitStack() as stack:
        quiet, *ways = [
            await stack.enter_async_context(between(direct.config, tmp_path / str(one)))
            for one in range(len(FAULTS) + 1)
        ]
        shipped = await followed(quiet, 10.0)
        churning = asyncio.ensure_future(churn())
        try:
            await asyncio.gather(
                *[fault(way, await followed(way)) for fault, way in zip(FAULTS, ways, strict=True)]
            )
        finally:
            churning.cancel()
        await settle(direct, 5)
        await asyncio.gather(*(equals_a_list(way, direct, 5) for way in ways))
        await direct._transport.send(
            "POST", "/api/v1/namespaces", {"metadata": {"name": "moves-the-version"}}
        )
        lists = quiet.count("list")
        await proven(shipped)  # by a bookmark: no pod changes any more
        assert quiet.count("list") == lists
        assert "12" in {query["timeoutSeconds"] for _, kind, query in quiet.asked if kind == "watch"}
        await equals_a_list(quiet, direct, 5)


async def test_a_second_api_server_that_lags_and_a_restored_backup(
    kubernetes_tier: None, tmp_path: Path
) -> None:
    async with (
        real(tmp_path, older=False) as (plane, direct),
        between(direct.config, tmp_path / "way") as way,
    ):
        (port,), (etcd, first) = free_ports(1), plane.processes[:2]
        second = Process(
            "second",
            [one.replace(f"port={plane.port}", f"port={port}") for one in first.command],
            folder=plane.folder,
        )
        second.start()
        plane.adopt(second)
        (other := plane.client(plane.tokens["admin"]))._port = port
        wait_until(other.is_ready, what="a second API server", timeout_s=120, processes=[second])
        way.watches_to, kept = f"https://127.0.0.1:{port}", await followed(way)
        await settle(direct, 4)
        await equals_a_list(way, direct, 4)
        second.freeze()
        await settle(direct, 6)
        changed = time.monotonic()
        await until(
            lambda: kept.proven_mono >= changed
        )  # reads reach the first server, and prove nothing of the watch
        assert len(kept.pods.table) == 6
        way.watches_to = direct.config.server
        second.kill()
        plane._adopted.clear()

        etcd.freeze()
        shutil.copytree(plane.folder / "etcd", tmp_path / "backup")
        etcd.thaw()
        for replicas in (40, 2):
            await settle(direct, replicas)
        await proven(kept)
        plane.kill()
        shutil.rmtree(plane.folder / "etcd")
        shutil.copytree(tmp_path / "backup", plane.folder / "etcd")
        await asyncio.to_thread(plane.start)
        await settle(direct, 6)
        await equals_a_list(way, direct, 6)


async def test_too_many_pods_make_a_cluster_unreadable(
    direct: KubeCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tables, "PODS_MAX", 7)
    await settle(direct, 3)
    async with between(direct.config, tmp_path / "way") as way:
        kept = await followed(way)
        await scale(direct, 12)
        await until(lambda: kept._error)
        for cluster in (way.cluster, direct):
            with pytest.raises(TooManyPods, match="more than 7 pods"):
                await cluster.inventory([WEB])


async def test_at_most_eight_lists_run_at_once(direct: KubeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    under_way, most, read = 0, 0, Reader.fill_table

    async def counted(*arguments: Any) -> Any:
        nonlocal under_way, most
        most = max(most, under_way := under_way + 1)
        try:
            await asyncio.sleep(0.3)
            return await read(*arguments)
        finally:
            under_way -= 1

    monkeypatch.setattr(Reader, "fill_table", counted)
    clusters = [KubeCluster(direct.name, direct.config, direct._clock) for _ in range(20)]
    for one in clusters:
        one.follow([WEB], 10.0, print, print)
    await asyncio.gather(*(one.inventory([WEB]) for one in clusters))
    await asyncio.gather(*(one.close() for one in clusters))
    assert most == 8


async def test_a_new_workload_gets_its_pods(direct: KubeCluster) -> None:
    await settle(direct, 3)
    direct.follow([], 10.0, print, print)
    await direct.inventory([])
    assert (await direct.inventory([WEB])).workloads[0].on_nodes == 3


async def test_workloads_of_many_namespaces_are_watched(direct: KubeCluster) -> None:
    body, refs = (
        await direct._transport.get(object_path(WEB)),
        [replace(WEB, namespace=f"n{number}") for number in range(20)],
    )
    for ref in refs:
        await direct._transport.send("POST", "/api/v1/namespaces", {"metadata": {"name": ref.namespace}})
        item = {"metadata": {"name": ref.name}, "spec": body["spec"] | {"replicas": 0}}
        await direct._transport.send("POST", list_path(ref), item)
    await asyncio.sleep(1)
    waiting = asyncio.ensure_future(direct.wait_for_change(await direct.read_workloads(refs), 60))
    with suppress(TimeoutError):
        await asyncio.wait_for(asyncio.shield(waiting), 2.5)
    assert not waiting.done()
    await scale(direct, 1, refs[-1])
    await asyncio.wait_for(waiting, 20)
