"""What the reference operator loses in a world without controllers, and the cost that follows from it."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from failover.lab.simulation.behaviour import HEALTH_PATH
from failover.lab.simulation.findings import Harm, Violation
from failover.lab.simulation.fleet import MAIN_WORKLOADS, WEB, ZONE
from failover.lab.simulation.judge import truth
from failover.lab.simulation.judge.circumstances import ReferenceMeter
from failover.lab.simulation.judge.cost import Cost, Intolerable, cost_of, intolerable
from failover.lab.simulation.judge.record import Failures, JudgeRecord, Second
from failover.lab.simulation.request_faults import RequestFault
from failover.lab.simulation.world import SimulatedWorld
from failover.model.ids import ApplicationName, ClusterName
from failover.model.observation import Outcome
from tests.simulation.worlds import in_a_world

NORTH, SOUTH, WEST = map(ClusterName, ("north-a1", "south-a1", "west-a1"))
Trouble = Callable[[SimulatedWorld], object]


def lost(*troubles: Trouble, shape: str = "small", seed: int = 1, application: str = "shop") -> list[int]:
    """The percentage that fails 14, 20 and 55 s after the first trouble. The others follow at intervals of a second."""
    shares = []

    async def story(world: SimulatedWorld) -> None:
        world.behaviour = replace(world.behaviour, headroom=1.2, probe_path=HEALTH_PATH)
        for cluster in world.clusters.values():
            cluster.ready_s = 30.0
        meter, coming = ReferenceMeter(world), list(troubles)
        for _ in range(57):
            demands = {name: truth.demand_of(world, name) for name in MAIN_WORKLOADS}
            places = {name: truth.endpoints_of(world, name, demands[name]) for name in demands}
            shares.append(meter.measure(places, demands)[application])
            await world.clock.sleep(1.0)
            if coming:
                coming.pop(0)(world)

    in_a_world(story, shape, seed)
    return [round(100 * shares[1 + at]) for at in (14, 20, 55)]


def north_dies(world: SimulatedWorld) -> None:
    world.dead.put(NORTH, Outcome.REFUSED)


def vantages(fault: str, count: int) -> Trouble:
    return lambda world: [one.faults.put(fault) for one in list(world.vantages.values())[:count]]


@pytest.mark.parametrize(
    ("trouble", "expected"),
    [
        (vantages("always-up", 1), [33, 20, 0]),
        (vantages("always-up", 2), [33, 33, 33]),
        (vantages("mute", 2), [33, 20, 0]),
        (vantages("mute", 3), [33, 33, 33]),
        (lambda world: world.paths.put("own-network"), [33, 33, 33]),
        (lambda world: setattr(world.zones[ZONE].primary.faults, "refuse_updates", True), [33, 33, 33]),
        (lambda world: setattr(world.zones[ZONE].servers[1], "lag_s", 100.0), [33, 20, 17]),
        (lambda world: world.clusters[SOUTH].api.put("silent"), [33, 20, 0]),
        (lambda world: [one.api.put("silent") for one in world.clusters.values()], [33, 20, 20]),
        (lambda world: [one.limits.append(8) for one in world.clusters.values()], [33, 20, 20]),
        (lambda world: [setattr(one.faults, "never_ready", True) for one in world.clusters.values()], [33, 20, 20]),
        (lambda world: world.unplaced.extend((ApplicationName("shop"), one) for one in (SOUTH, WEST)), [33, 20, 20]),
    ],
)  # fmt: skip
def test_the_reference_answers_a_loss_as_far_as_it_sees_and_reaches(
    trouble: Trouble, expected: list[int]
) -> None:
    assert lost(north_dies, trouble) == expected


def test_the_reference_is_misled_by_broken_paths_and_by_a_shallow_probe() -> None:
    assert lost(lambda world: [world.paths.put(("dark", one, NORTH)) for one in world.vantages]) == [0, 20, 0]
    assert lost(lambda world: world.requests.put(RequestFault.DEPENDENCY, NORTH, "shop", 0.3)) == [10, 10, 10]
    assert lost(lambda world: world.requests.put(RequestFault.PODS, NORTH, "shop", 0.3)) == [10, 10, 0]


def test_the_reference_loses_the_replicas_that_others_remove_and_not_those_that_controllers_do() -> None:
    assert lost(lambda world: world.clusters[NORTH].set_replicas(WEB, 2, "kubectl")) == [13, 13, 0]
    assert lost(lambda world: world.clusters[NORTH].set_replicas(WEB, 2, "failover")) == [0, 0, 0]


def test_the_reference_replaces_replicas_behind_a_silent_api_server_only_once_their_loss_shows() -> None:
    def scaled_unseen(world: SimulatedWorld) -> None:
        world.clusters[NORTH].api.put("silent")
        world.clusters[NORTH].set_replicas(WEB, 2, "kubectl")

    def probes_feel_it(world: SimulatedWorld) -> None:
        world.behaviour = replace(world.behaviour, probes_feel_load=True)

    assert lost(scaled_unseen) == [13, 13, 13]
    assert lost(scaled_unseen, probes_feel_it) == [13, 13, 0]
    assert lost(scaled_unseen, lambda world: world.clusters[NORTH].api.clear()) == [13, 13, 0]


def test_in_a_full_fleet_the_reference_sheds_as_the_policy_says() -> None:
    assert lost(north_dies, shape="small-short") == [33, 20, 0]
    assert lost(north_dies, shape="small-short", application="ledger") == [33, 60, 60]


def test_the_reference_returns_shed_replicas_soon_after_a_recovery() -> None:
    def recovers(world: SimulatedWorld) -> None:
        world.dead.clear()
        for cluster in world.clusters.values():
            cluster.ready_s = 1.0

    assert lost(*[north_dies] * 25, recovers, shape="small-short", application="ledger") == [33, 60, 0]


@pytest.mark.parametrize("shape", ["whole-steered", "small-parts-steered", "small-database"])
def test_without_a_fault_the_reference_loses_nothing(shape: str) -> None:
    assert all(lost(shape=shape, seed=seed) == [0, 0, 0] for seed in range(12))


def test_only_the_excess_costs_and_a_better_second_makes_up_for_nothing() -> None:
    shares = [(0.4, 0.4, "OK")] * 15 + [(0.4, 0.1, "OUTAGE")] * 20 + [(0.0, 0.5, "OK")] * 30
    seconds = [
        Second(at, {"a": Failures(real), "b": Failures()}, word, reference={"a": least, "b": 1.0})
        for at, (real, least, word) in enumerate(shares)
    ]
    assert cost_of(JudgeRecord(ttl_s={"a": 5, "b": 5}, seconds=seconds)) == Cost(3.0, 20, 15)


def test_what_is_intolerable() -> None:
    page = Violation(invariant="I45", check="endless-page", rated=Harm.CLIENTS, at=1.0, sentence="open")
    write = Violation(invariant="I49", at=1.0, sentence="lost")
    assert intolerable([page, write], Cost(9.0, 61, 120), faults=2) == list(Intolerable)
    assert intolerable([replace(page, check="needless-page")], Cost(9.0, 60, 119), faults=2) == []
    assert intolerable([], Cost(9.0, 600, 0), faults=3) == []
