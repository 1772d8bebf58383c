"""The search for the faults that a finding needs."""

from collections.abc import Sequence
from itertools import combinations

import pytest

from failover.lab.simulation.fault_schedule import ScheduledFault
from failover.lab.simulation.findings import Violation
from failover.lab.simulation.player import Result
from failover.lab.simulation.shrinking import fewest, shrink

SCHEDULE = [ScheduledFault(number=one, fault=f"kind-{one % 4}", at=one, seconds=1.0) for one in range(14)]


def trials_to_find(needed: Sequence[ScheduledFault]) -> int:
    trials = []

    def reproduces(faults: Sequence[ScheduledFault]) -> bool:
        trials.append(frozenset(faults))
        return trials[-1].issuperset(needed)

    assert fewest(SCHEDULE, SCHEDULE[:10], reproduces) == list(needed)
    assert len(set(trials)) == len(trials)
    return len(trials)


def test_any_pair_is_found_also_outside_the_suspects_and_a_likely_one_in_four_trials() -> None:
    assert min(map(trials_to_find, combinations(SCHEDULE, 2))) == trials_to_find(SCHEDULE[:2]) == 4


def test_an_invariant_that_holds_cannot_be_shrunk() -> None:
    with pytest.raises(ValueError, match="seed 1 does not violate I56"):
        shrink(Result(seed=1, violations=[Violation(invariant="I43", at=1.0, sentence="late")]), "I56")
