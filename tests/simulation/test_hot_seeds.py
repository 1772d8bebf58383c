"""The hot seeds have the traits that suit none of the controller's assumptions, and those traits reach the clients."""

from dataclasses import replace

import pytest

from failover.lab.simulation.behaviour import Behaviour
from failover.lab.simulation.fault_schedule import ScheduledFault
from failover.lab.simulation.fleet import AUTOSCALED, HOT_SEEDS, SHAPES, shape_of
from failover.lab.simulation.judge.record import ClientTraffic, ServedPlace
from failover.lab.simulation.judge.second_faults import SecondFaults
from failover.lab.simulation.load_effects import COLLAPSE_S, RECOVERY_S, RETRIES_FOR_S, Strain
from failover.lab.simulation.player import play

LOSS = ScheduledFault(number=0, fault="cluster-killed", at=45.0, seconds=120.0)


def test_hot_seeds_have_every_trait() -> None:
    shapes = [shape_of(seed) for seed in HOT_SEEDS[:100]]
    assert max(shape.behaviour.headroom for shape in shapes) < 1.5
    assert sum(shape.behaviour.headroom < 1.2 for shape in shapes) > 25
    assert 30 < sum(shape.behaviour.collapses for shape in shapes) < 70
    assert 30 < sum(shape.behaviour.retries > 0 for shape in shapes) < 70
    assert sum(shape.trait == AUTOSCALED for shape in shapes) > 15


def test_replicas_collapse_and_recover() -> None:
    strain = Strain(collapses=True, retries=0)
    for _ in range(COLLAPSE_S):
        assert strain.useful_share("north") == 1
        strain.pass_second("north", load=5, capacity=4, answers=1)
    for _ in range(RECOVERY_S):
        assert strain.useful_share("north") == 0
        strain.pass_second("north", load=3, capacity=4, answers=1)
    assert strain.useful_share("north") == 1


def test_retries_take_capacity_only_while_requests_fail() -> None:
    strain = Strain(collapses=False, retries=2)
    strain.pass_second("north", load=2, capacity=4, answers=0.5)
    assert strain.useful_share("north") == pytest.approx(1 / 1.75)
    strain.pass_second("north", load=2, capacity=4, answers=1)
    assert strain.useful_share("north") == 1


def test_retries_prolong_a_collapse_until_clients_give_them_up() -> None:
    strain = Strain(collapses=True, retries=2)
    for load in [5] * COLLAPSE_S + [3] * (RETRIES_FOR_S - 1):
        strain.pass_second("north", load=load, capacity=4, answers=1)
    assert strain.useful_share("north") == 0
    for _ in range(RECOVERY_S + 2):
        strain.pass_second("north", load=3, capacity=4, answers=1)
    assert strain.useful_share("north") == 1


def test_a_second_fault_is_unavoidable_only_until_it_can_be_detected() -> None:
    def share(second: int, answers: float) -> float:
        endpoints = {"south": ServedPlace(answers, 1.0), "west": ServedPlace(1.0, 1.0)}
        moved, unmoved = {"south": 0.5, "west": 0.5}, {"south": 0.3, "west": 0.7}
        return faults.undetectable_share(
            second, ClientTraffic(moved, endpoints), ClientTraffic(unmoved, endpoints)
        )

    faults = SecondFaults(ttl_s=5)
    assert [share(0, 1.0), share(1, 0.0), share(20, 0.0), share(21, 0.0)] == pytest.approx([0, 0.2, 0.2, 0])


def test_the_harm_of_needed_shedding_is_no_mistake() -> None:
    behaviour = Behaviour(headroom=1.1, stated_utilisation=0.91, probes_feel_load=True)
    result = play(3, [LOSS], shape=replace(SHAPES["small-short"], behaviour=behaviour))
    ledger = result.balances["ledger"]
    assert ledger.by_shedding > 0.5 * ledger.harmed > 0
    assert ledger.by_shedding + ledger.by_second_fault + ledger.by_mistake == pytest.approx(ledger.harmed)
    assert result.balances["shop"].by_shedding == 0
