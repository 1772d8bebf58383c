"""`validate` says where `traffic: adaptive` suspends nothing, and recovery estimates count on it only where it helps."""

from dataclasses import replace
from typing import Any

import pytest

from failover.controller.status.rto_estimates import _estimate_rto
from failover.forecast.team_steps import StepFacts
from failover.health.suspension_model import describe_suspension_time, reaction_s
from failover.model.databases import DatabaseUse
from failover.model.guard_settings import GuardSettings
from failover.model.policy import Mode, Policy, TrafficOrder, Writers
from failover.model.timing import Timing
from failover.model.zones import Publish
from failover.policy.lint.adaptive import adaptive_notes
from tests.support.policies import policy

BASE = replace(policy(timing=Timing()), guards=GuardSettings())
SHOP = replace(BASE.applications[0], traffic=TrafficOrder.ADAPTIVE, rto_s=120.0)


def with_shop(**fields: Any) -> Policy:
    return replace(BASE, applications=(replace(SHOP, **fields),))


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"mode": Mode.APPROVE}, "`mode: auto`"),
        ({"dns": ()}, "no DNS name"),
        ({"workloads": (replace(SHOP.workloads[0], writers=Writers.SINGLE),)}, "single writer"),
        ({"databases": (DatabaseUse(database="orders", beside=True),)}, "beside the writer"),
        ({"dns": (replace(SHOP.dns[0], publish=Publish.FIRST),)}, "standby"),
    ],
)
def test_a_field_without_effect_gets_a_note_and_no_shorter_time(fields: dict[str, Any], reason: str) -> None:
    made = with_shop(**fields)
    (note,) = adaptive_notes(made)
    assert reason in note
    assert (describe_suspension_time(made), reaction_s(made, made.applications[0], 48)) == ((), 48)
    assert adaptive_notes(with_shop(**fields, traffic=TrafficOrder.AFTER_CAPACITY)) == []


def test_the_estimate_skips_the_confirmation_unless_it_is_explicit() -> None:
    made = with_shop()
    assert (adaptive_notes(made), len(describe_suspension_time(made))) == ([], 1)
    patient = replace(made, fleet=replace(made.fleet, timing=Timing(suspend_after_s=20)))
    assert reaction_s(made, SHOP, 48) + 20 == reaction_s(patient, SHOP, 48) < 48


def test_the_estimate_allows_for_a_suspension_that_waits_for_pods() -> None:
    estimate = _estimate_rto(with_shop(), SHOP, 40, StepFacts())
    assert estimate["needed_s"] == pytest.approx(estimate["detection_s"] + 40 + SHOP.dns[0].ttl, abs=0.1)


def test_the_suspension_time_says_that_it_does_not_cover_a_standby() -> None:
    (sentence,) = describe_suspension_time(with_shop())
    assert "a move to a standby can take until the outage is confirmed" in sentence
