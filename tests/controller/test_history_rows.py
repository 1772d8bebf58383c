"""The status reuses its rows about runs only while their inputs stay the same."""

from dataclasses import replace
from unittest.mock import Mock

from failover.controller.state.observed import ObservedFleet
from failover.controller.status.history_rows import HistoryRows
from failover.execution.journal.run_history import RunHistory
from failover.model.journal import RunState, StepState
from tests.controller.test_placement_reasons import run
from tests.planner.fleet import World


def test_only_the_row_of_an_unchanged_finished_run_is_reused() -> None:
    world, rows, observed = World(), HistoryRows(), ObservedFleet(Mock())
    plan = world.lose("west")
    done, running = run(1, plan), run(2, plan, StepState.PENDING, RunState.RUNNING)
    history = RunHistory((done, running), world.policy)
    first = rows.runs(history, observed, {})
    second = rows.runs(history, observed, {(running.id, plan.steps[0].id): "the rate limit"})
    assert second[0] is first[0]
    assert "the rate limit" in second[1]["waits_for"]
    changed = RunHistory((replace(done, sentence="verified"),), world.policy)
    assert [row["sentence"] for row in rows.runs(changed, observed, {})] == ["verified"]


def test_placements_follow_runs_and_time_windows() -> None:
    world, rows = World(), HistoryRows()
    shop, history = world.applications[0].name, RunHistory((), world.policy)
    assert rows.placements(history, {}) is rows.placements(history, {})
    history = RunHistory((run(1, world.lose("west")),), world.policy)
    assert rows.placements(history, {})[shop]["why_run"] == "run-1"
    assert rows.placements(history, {shop: "night"})[shop]["window"] == "night"
