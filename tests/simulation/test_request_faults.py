"""Faults that fail single requests, and overload, hit probes as they hit clients."""

import asyncio
from collections import Counter
from dataclasses import replace

import pytest

from failover.lab.simulation.behaviour import Behaviour
from failover.lab.simulation.client_load import follow_clients
from failover.lab.simulation.faults.clusters import lose_nodes
from failover.lab.simulation.faults.registry import faults_of
from failover.lab.simulation.faults.requests import (
    collapse_under_overload,
    errors_follow_clients,
    fail_requests,
)
from failover.lab.simulation.fleet import MAIN_WORKLOADS, SMALL, WEB
from failover.lab.simulation.judge import truth
from failover.lab.simulation.judge.record import failures_of
from failover.lab.simulation.request_faults import RequestFault
from failover.lab.simulation.waiting import wait_until_healthy
from failover.lab.simulation.world import SimulatedWorld
from failover.lab.virtual import run_virtual
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.observation import Outcome, ProbeDefinition, ProbeKind, Signal
from tests.simulation.worlds import begin, in_a_world, ready

NORTH = ClusterName("north-a1")
PAGE = ProbeDefinition(
    subject=Subject(cluster=NORTH, application=ApplicationName("shop")),
    signal=Signal.DATA_PLANE, probe=ProbeKind.HTTP, address="198.51.100.11", port=80, interval_s=5.0, timeout_s=2.0,
)  # fmt: skip
HEALTHZ = replace(PAGE, path="/healthz")
INGRESS = replace(PAGE, subject=Subject(cluster=NORTH))
API_SERVER = replace(INGRESS, signal=Signal.CONTROL_PLANE)


def failed_probes(world: SimulatedWorld, probe: ProbeDefinition, vantage: str = "elsewhere") -> float:
    return sum(world.run_probe(vantage, probe)[0] is not Outcome.OK for _ in range(1000)) / 1000


def failed_clients(world: SimulatedWorld, application: str = "shop") -> float:
    shares = truth.shares_of(world, application, truth.served_versions(world))
    return sum(
        failures_of(shares, truth.endpoints_of(world, application, truth.demand_of(world, application)))
    )


@pytest.mark.parametrize("share", [0.3, 1.0])
@pytest.mark.parametrize(
    ("kind", "hit"),
    [
        (RequestFault.NETWORK, (PAGE, HEALTHZ, INGRESS, API_SERVER)),
        (RequestFault.INGRESS, (PAGE, HEALTHZ, INGRESS)),
        (RequestFault.PODS, (PAGE, HEALTHZ)),
        (RequestFault.DEPENDENCY, (PAGE,)),
        (RequestFault.SLOW, (PAGE,)),
    ],
)
def test_a_fault_hits_clients_and_only_the_probes_that_pass_through_it(
    kind: RequestFault, hit: tuple[ProbeDefinition, ...], share: float
) -> None:
    async def story(world: SimulatedWorld) -> None:
        undo = fail_requests(world, kind, NORTH, share)
        for probe in (PAGE, HEALTHZ, INGRESS, API_SERVER):
            assert failed_probes(world, probe) == pytest.approx(share * (probe in hit), rel=0.15)
        assert failed_clients(world) == pytest.approx(share / 3)
        assert failed_clients(world, "ledger") == pytest.approx(share / 3 * (INGRESS in hit))
        assert world.serves(NORTH, "shop") == (share < 1)
        undo()
        assert failed_probes(world, PAGE) == failed_clients(world) == 0

    in_a_world(story, "small")


def test_a_lossy_network_also_loses_the_probes_of_its_vantage() -> None:
    async def story(world: SimulatedWorld) -> None:
        for _ in range(2):
            fail_requests(world, RequestFault.NETWORK, "south-a1", 0.5)
        assert failed_probes(world, INGRESS, "v-south") == pytest.approx(0.75, abs=0.05)
        assert failed_probes(world, INGRESS) == 0

    in_a_world(story, "small")


@pytest.mark.parametrize("name", faults_of("requests"))
def test_each_fault_of_the_seeds_fails_clients_until_it_ends(name: str) -> None:
    async def story(world: SimulatedWorld) -> None:
        undo = begin(world, name)
        assert any(failed_clients(world, one) for one in MAIN_WORKLOADS)
        undo()
        assert not any(failed_clients(world, one) for one in MAIN_WORKLOADS)

    in_a_world(story)


def test_a_slow_answer_misses_the_objective_without_an_error() -> None:
    async def story() -> None:
        world = SimulatedWorld(1, replace(SMALL, behaviour=Behaviour(objective_ms=1000.0)))
        fail_requests(world, RequestFault.SLOW, NORTH, 1.0)
        outcome, latency_s = world.run_probe("elsewhere", PAGE)
        assert outcome is Outcome.OK
        assert 1000 * latency_s > world.policy.fleet.timing.objective.latency_ms
        assert failed_clients(world) == pytest.approx(1 / 3)

    run_virtual(story())


@pytest.mark.parametrize(("headroom", "failing"), [(1.1, 0.45), (2.0, 0.0)])
def test_probes_feel_an_overload_until_new_pods_have_started(headroom: float, failing: float) -> None:
    async def story() -> None:
        world = SimulatedWorld(1, replace(SMALL, behaviour=Behaviour(headroom=headroom, start_s=120.0)))
        clients = asyncio.ensure_future(follow_clients(world))
        for replicas in (2, 4):
            world.clusters[NORTH].set_replicas(WEB, replicas, "kubectl")
        await world.clock.sleep(119)
        assert failed_probes(world, HEALTHZ) == pytest.approx(failing, rel=0.15)
        assert failed_clients(world) == pytest.approx(failing / 3)
        assert failed_probes(world, INGRESS) == 0
        await world.clock.sleep(2)
        assert failed_probes(world, PAGE) == failed_clients(world) == 0
        clients.cancel()

    run_virtual(story())


async def failed_after(world: SimulatedWorld, seconds: float, *load: float) -> list[float]:
    world.requests.load["shop"] = dict(zip(world.clusters, load, strict=True))
    await world.clock.sleep(seconds)
    return [round(world.failing_share(name, "shop"), 2) for name in world.clusters]


def test_errors_follow_the_clients_and_return_with_them() -> None:
    async def story(world: SimulatedWorld) -> None:
        assert await failed_after(world, 0, 4, 4, 4) == [0, 0, 0]
        undo = errors_follow_clients(world, NORTH, 0.3)
        assert await failed_after(world, 2, 0, 6, 6) == [0, 0.3, 0.3]
        assert await failed_after(world, 2, 4, 4, 4) == [0.3, 0, 0]
        undo()
        assert await failed_after(world, 2, 4, 4, 4) == [0, 0, 0]

    in_a_world(story, "small")


def test_collapsed_pods_stay_down_while_they_are_overloaded() -> None:
    async def story(world: SimulatedWorld) -> None:
        undo = collapse_under_overload(world)
        assert await failed_after(world, 3, 7, 6, 0) == [0, 0, 0]
        assert await failed_after(world, 100, 7, 6, 0) == [1, 0, 0]
        assert failed_probes(world, HEALTHZ) == 1
        assert await failed_after(world, 20, 4, 4, 4) == [1, 0, 0]
        assert await failed_after(world, 20, 4, 4, 4) == [0, 0, 0]
        undo()

    in_a_world(story, "small")


@pytest.mark.parametrize("shape", ["small", "installed"])
def test_every_simulated_vantage_sends_bursts_when_requests_fail(shape: str) -> None:
    async def story(world: SimulatedWorld) -> None:
        sent, run_probe = Counter[str](), world.run_probe

        def counted(vantage: str, probe: ProbeDefinition) -> tuple[Outcome, float]:
            sent[vantage] += probe.subject == PAGE.subject
            return run_probe(vantage, probe)

        world.boot()
        world.start_vantages()
        await wait_until_healthy(world)
        world.run_probe = counted
        await world.clock.sleep(30)
        calm = sent.copy()
        sent.clear()
        fail_requests(world, RequestFault.PODS, NORTH, 0.5)
        await world.clock.sleep(30)
        await world.stop()
        assert all(sent[name] > 2 * calm[name] > 0 for name in world.vantages), (calm, sent)

    in_a_world(story, shape)


def test_a_restored_workload_does_not_wait_for_nodes_that_are_back() -> None:
    async def story(world: SimulatedWorld) -> None:
        before = ready(world)
        undos = [lose_nodes(one, 2, noticed_s=600.0) for one in world.clusters.values()]
        for undo in (*undos, begin(world, "object-deleted")):
            undo()
        await world.clock.sleep(60)
        assert ready(world) == before

    in_a_world(story, "small")
