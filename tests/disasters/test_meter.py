"""What the meter counts as lost, and what an operator who knows the truth would have saved."""

from collections.abc import Callable

import pytest

from failover.lab.simulation.fleet import TIMING, TTL_S, WEB, ZONE
from failover.lab.simulation.ideal_operator import IdealOperator
from failover.lab.simulation.lost_requests import LostRequests, LostSecond
from failover.lab.simulation.true_state import TrueState
from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName
from failover.model.observation import Outcome
from failover.model.records import RecordSet, RecordType

from .figures import measure_harm

SECONDS = 60
WEST = ClusterName("west-a1")


def measured(fault: Callable[[TrueState], object]) -> tuple[list[float], list[float]]:
    """What the clients of `shop` lose in each second after the fault, and what they would lose at least."""
    lost, least = [], []

    async def watch() -> None:
        world = TrueState(1)
        meter, operator = LostRequests(world, "shop"), IdealOperator(world, "shop")
        meter.measure()
        fault(world)
        for _ in range(SECONDS):
            lost.append(meter.measure())
            least.append(operator.measure())
            await world.clock.sleep(1.0)

    run_virtual(watch())
    return lost, least


def kill_west(world: TrueState) -> None:
    world.dead.put(WEST, Outcome.REFUSED)


def publish(world: TrueState, *clusters: str) -> None:
    addresses = tuple(
        sorted(entry.ipv4[0] for entry in world.policy.fleet.clusters if entry.name in clusters)
    )
    world.zones[ZONE].set_records(
        RecordSet(name="shop.example.test.", record_type=RecordType.A, ttl=TTL_S, values=addresses)
    )


def test_clients_of_a_dead_cluster_fail_until_their_resolvers_ask_again() -> None:
    def lose_and_leave(world: TrueState) -> None:
        kill_west(world)
        publish(world, "north-a1", "north-b1", "south-a1", "south-b1")

    lost, _ = measured(lose_and_leave)
    assert lost[0] == pytest.approx(0.2 * (TTL_S - 1) / TTL_S)
    assert lost[TTL_S - 2] > 0
    assert lost[TTL_S:] == [0.0] * (SECONDS - TTL_S)


def test_too_few_ready_replicas_fail_a_part_of_the_requests() -> None:
    lost, _ = measured(lambda world: publish(world, "north-a1"))
    assert lost[-1] == pytest.approx(1 - 1.5 * 4 / 20)


def test_errors_fail_their_share() -> None:
    lost, _ = measured(lambda world: world.paths.put(("errors", WEST), 0.5))
    assert lost[-1] == pytest.approx(0.1)


def test_no_name_server_no_clients() -> None:
    def silence(world: TrueState) -> None:
        for server in world.zones[ZONE].servers:
            server.stopped = True

    lost, least = measured(silence)
    assert (lost[-1], least[-1]) == (1.0, 1.0)


def test_the_ideal_operator_waits_for_probes_confirmation_and_resolvers() -> None:
    lost, least = measured(kill_west)
    assert lost == pytest.approx([0.2] * SECONDS)
    acts = round(TIMING.interval_s + TIMING.confirm_s)
    assert least[:acts] == pytest.approx([0.2] * acts)
    assert least[acts + TTL_S :] == [0.0] * (SECONDS - acts - TTL_S)


def test_the_ideal_operator_cannot_change_names_that_no_server_takes() -> None:
    def lose_both(world: TrueState) -> None:
        kill_west(world)
        world.zones[ZONE].primary.faults.rejects_key = True

    assert measured(lose_both)[1] == pytest.approx([0.2] * SECONDS)


def test_the_ideal_operator_adds_replicas_where_pods_start() -> None:
    def lose_four(world: TrueState) -> None:
        for name in ("north-a1", "north-b1", "south-a1", "south-b1"):
            world.dead.put(name, Outcome.REFUSED)

    def lose_four_without_room(world: TrueState) -> None:
        lose_four(world)
        world.clusters[WEST].limits.append(world.clusters[WEST].settle(WEB).placed)

    assert measured(lose_four)[1][-1] == 0.0
    assert measured(lose_four_without_room)[1][-1] == pytest.approx(1 - 1.5 * 4 / 20)


def test_harm_counts_until_clients_are_served_for_good() -> None:
    lost = [0.2, 0.2, 0.0, 0.2, 0.0, 0.0]
    least = [0.2, 0.0, 0.0, 0.0, 0.0, 0.0]
    seconds = [
        LostSecond(at=at, lost={"shop": one}, least={"shop": other})
        for at, (one, other) in enumerate(zip(lost, least, strict=True))
    ]
    harm = measure_harm(seconds, 0)
    assert harm.served_after_s == 4
    assert harm.regret_s == pytest.approx(2.0)
    assert measure_harm(seconds[:4], 0).served_after_s is None
