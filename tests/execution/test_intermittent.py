"""Guards over a region that fails again and again: its clients leave on evidence of its own, if others can carry them."""

from dataclasses import replace
from fractions import Fraction
from typing import Any

import pytest

from failover.execution.guards.admission import check_run
from failover.execution.guards.evidence import evidence_for
from failover.execution.guards.permits import recovered_source_refusals
from failover.execution.guards.ready_capacity import capacity_floor_refusal
from failover.execution.runs.displaced import moves_whole_clusters
from failover.execution.runs.fold import fold
from failover.model.ids import RunId, VantageName
from failover.model.journal import RunOpened
from failover.model.observation import Outcome, Signal
from failover.model.plan import Plan, RunKind
from failover.model.policy import OnShortage
from failover.model.steps import ScaleStep
from failover.model.verdict import Evidence, IntermittentFailure, Judgement
from failover.planner.clients.move_rules import rules_for_outage
from failover.planner.clients.replica_load import ASSUMED_LOAD, LoadSource, ReplicaLoad
from tests.execution.worlds import (
    ALL_WELL,
    NORTH,
    NOW,
    SOUTH,
    WEB,
    WEST,
    Seen,
    codes,
    journal,
    judged,
    reading,
    situation,
    summary,
    verdict,
)
from tests.support.policies import policy

SEEN_BY = ("control", "elsewhere", "v-south")


def failure(*seen_by: str, ago_s: float = 1.0, ending: bool = False) -> IntermittentFailure:
    names = tuple(VantageName(name) for name in seen_by or SEEN_BY)
    return IntermittentFailure(
        cluster=NORTH,
        percent=48.0,
        seen_by=names,
        sentence=f"{NORTH} failed 48 % of the time in the last 10 min, seen by {len(names)} of 5 vantages",
        ending=ending,
        evidence=tuple(
            Evidence(
                observation=f"{name}/b/1",
                vantage=name,
                signal=Signal.DATA_PLANE,
                outcome=Outcome.REFUSED,
                measured_mono=NOW.mono - ago_s,
            )
            for name in names
        ),
    )


FAILING = judged(intermittent=(failure(),))


def steering(seen: Seen | None = None, judgement: Judgement = FAILING) -> Plan:
    return (seen or Seen()).plan(RunKind.STEERING, NORTH, judgement=judgement, failing_percent=40)


def refused(**changes: Any) -> set[str]:
    return codes(check_run(steering(), situation(**{"judgement": FAILING, **changes}), actor="automation"))


def test_a_region_that_serves_at_the_moment_may_lose_its_clients() -> None:
    plan = steering()
    assert refused() == set()
    assert plan.intermittent
    assert moves_whole_clusters(plan)
    assert not [step for step in plan.steps if isinstance(step, ScaleStep) and step.cluster == NORTH]
    assert any("again and again: 40 %" in reason for reason in plan.reasons)
    assert not [item for item in plan.assumptions if item.what == NORTH], "its verdict changes all the time"


def test_the_same_region_is_never_evacuated_for_it() -> None:
    plan = Seen().plan(RunKind.EVACUATION, NORTH, judgement=FAILING)
    assert "still-serving" in codes(check_run(plan, situation(judgement=FAILING), actor="automation"))


@pytest.mark.parametrize(
    ("code", "changes"),
    [
        ("still-serving", {"judgement": ALL_WELL}),
        ("still-serving", {"judgement": judged(intermittent=(failure(ending=True),))}),
        ("quorum", {"judgement": judged(intermittent=(failure("control", "elsewhere"),))}),
        ("quorum", {"judgement": judged(intermittent=(failure("control", "elsewhere", "v-north"),))}),
        ("stale-evidence", {"judgement": judged(intermittent=(failure(ago_s=121.0),))}),
        ("others-alive", {"judgement": judged(verdict(SOUTH, last_success_mono=NOW.mono - 60), intermittent=(failure(),))}),
        ("regions-at-once", {"history": (summary(1, "south"),)}),
        ("paused", {"paused": "paused by ada"}),
    ],
)  # fmt: skip
def test_each_rule_keeps_its_clients_there(code: str, changes: dict[str, Any]) -> None:
    assert code in refused(**changes)


@pytest.mark.parametrize(
    ("source", "collapses", "on_shortage", "floor"),
    [
        (LoadSource.ASSUMED, None, OnShortage.PARTIAL, 80),
        (LoadSource.POLICY, False, OnShortage.PARTIAL, 24),
        (LoadSource.POLICY, True, OnShortage.PARTIAL, 38),
        (LoadSource.POLICY, False, OnShortage.HOLD, 80),
    ],
)
def test_a_known_load_shortens_the_wait(
    source: LoadSource, collapses: bool | None, on_shortage: OnShortage, floor: int
) -> None:
    shop = replace(policy().applications[0], on_shortage=on_shortage)
    load = ReplicaLoad(utilisation=Fraction(3, 10), source=source, collapses=collapses)
    assert rules_for_outage(shop, [load], lost=5, demand=10, failing_percent=40).floor == floor


def test_clients_stay_where_more_replicas_would_be_missing_than_requests_fail() -> None:
    """A dead region's clients would move in any case: `partial` says so."""
    plan = steering()
    (part,) = plan.applications
    rules = rules_for_outage(
        replace(policy().applications[0], on_shortage=OnShortage.PARTIAL, floor=50),
        [ASSUMED_LOAD],
        lost=part.lost,
        demand=part.demand,
        failing_percent=plan.failing_percent,
    )
    for missing, refused in ((0, False), (2, False), (3, True)):
        ready = reading({(SOUTH, WEB): 9, (WEST, WEB): 9 - missing})
        asked = situation(judgement=FAILING, readiness=ready)
        assert (
            any(capacity_floor_refusal(policy().applications[0], plan, asked, rules=rules, without="north"))
            is refused
        ), missing


def test_a_run_cites_the_failures_and_ends_when_the_region_is_well() -> None:
    plan = steering()
    run = fold(journal([RunOpened(plan=plan, actor="automation")]))[RunId("run-1")]
    assert {item.vantage for item in evidence_for(plan, situation(judgement=FAILING))} == set(SEEN_BY)
    assert not list(recovered_source_refusals(run, situation(judgement=FAILING)))
    assert codes(recovered_source_refusals(run, situation(judgement=ALL_WELL))) == {"still-serving"}
