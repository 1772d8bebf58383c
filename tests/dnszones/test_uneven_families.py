"""The owner of a steered name gives its A and AAAA records different weights."""

from dataclasses import replace
from fractions import Fraction

import pytest

from failover.dnszones.steering.baseline_txt import SavedBaseline, txt_values
from failover.dnszones.steering.routing_records import HealthCheckIds, endpoint_key
from failover.dnszones.steering.steered_sets import Steering, steered_set
from failover.dnszones.steering.switching import records_after_change
from failover.model.members import Weight
from failover.model.records import RecordSet
from failover.planner.records.record_weights import standby_weights
from failover.planner.records.weight_edits import with_weights
from tests.support.policies import NAME
from tests.support.steered_fleet import Records, weighted


def records_with(*weights: Weight) -> Records:
    """A and AAAA of north, then of south and west."""
    return tuple(replace(one, weight=weight) for one, weight in zip(weighted(1, 1, 1), weights, strict=True))


def read(records: Records, lines: tuple[SavedBaseline, ...] = ()) -> RecordSet:
    endpoints = {endpoint_key(one.targets[0]): (f"{one.identifier}-1",) for one in records}
    steering = Steering(zone="example-test", endpoints=endpoints)
    return steered_set(NAME, records, txt_values(lines), steering, HealthCheckIds())


@pytest.mark.parametrize(
    ("owned", "wanted", "written"),
    [
        ((100, 10, 50, 90, 0, 0), {"north-1": 0}, (0, 0, 50, 90, 100, 10)),
        ((100, 10, 50, 90, 0, 0), {"north-1": 50}, (50, 5, 50, 90, 50, 5)),
        ((100, 10, 50, 90, 0, 0), {"north-1": 0, "south-1": 0}, (0, 0, 0, 0, 150, 100)),
        ((100, 1, 50, 90, 0, 0), {"north-1": 10}, (10, 1, 50, 90, 90, 1)),
        ((1.5, 0.1, 0.6, 0.2, 0.0, 0.0), {"north-1": 0.0}, (0, 0, 0.6, 0.2, 1.5, 0.1)),
    ],
)
def test_a_standby_takes_over_the_weight_of_each_type(
    owned: tuple[Weight, ...], wanted: dict[str, Weight], written: tuple[Weight, ...]
) -> None:
    after = with_weights(read(records_with(*owned)), wanted)
    after = with_weights(after, standby_weights(after, ["west-1"]))
    found = records_after_change(after, records_with(*owned), {}, "")
    assert tuple(found.records.values()) == records_with(*written)
    assert read(records_with(*written), found.lines).same_data(after)


def test_each_type_has_half_of_the_clients() -> None:
    shares = read(records_with(100, 1, 100, 3, 0, 0)).shares()
    assert shares == {"north-1": Fraction(3, 8), "south-1": Fraction(5, 8)}


@pytest.mark.parametrize(("edited", "baseline"), [(25, [25, 25]), (30, [30, 50]), (10, [10, 50])])
def test_an_edit_of_both_records_counts_although_one_equals_its_stage(
    edited: int, baseline: list[int]
) -> None:
    owned = records_with(10, 50, 5, 5, 5, 5)
    lines = records_after_change(with_weights(read(owned), {"north-1": 25}), owned, {}, "").lines
    found = read(records_with(edited, 25, 5, 5, 5, 5), lines)
    assert [one.weight for one in found.members[0].records] == baseline
