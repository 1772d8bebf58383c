"""A cluster leaves the policy while its member is switched off. The zone keeps what its owner wrote."""

from dataclasses import replace

from failover.dnszones.steering.baseline_txt import SavedBaseline, parse_baselines, txt_values
from failover.dnszones.steering.routing_records import HealthCheckIds, endpoint_key
from failover.dnszones.steering.steered_sets import Steering, steered_set
from failover.dnszones.steering.switching import records_after_change
from tests.support.policies import NAME
from tests.support.steered_fleet import weighted


def test_a_change_of_other_members_keeps_its_weights_for_a_and_for_aaaa() -> None:
    records = weighted(0, 30, 20)
    lines = tuple(
        SavedBaseline(record_type=kind, identifier="north", resting=50, set_to=0, cluster="north-1")
        for kind in ("A", "AAAA")
    )
    endpoints = {endpoint_key(one.targets[0]): (f"{one.identifier}-1",) for one in records}
    whole = Steering(zone="example-test", endpoints=endpoints)
    without = replace(whole, endpoints={key: one for key, one in endpoints.items() if one != ("north-1",)})

    held = steered_set(NAME, records, txt_values(lines), without, HealthCheckIds())
    kept = records_after_change(held, records, parse_baselines(txt_values(lines)), "").lines

    returned = steered_set(NAME, records, txt_values(kept), whole, HealthCheckIds())
    assert (set(kept), returned.unwritable, returned.baseline_weight("north-1")) == (set(lines), "", 50)
