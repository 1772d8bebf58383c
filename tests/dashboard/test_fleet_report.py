"""`failover report --fleet` tells what was proven in a period, and what it cannot know."""

import json
import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from failover.cli import render
from failover.cli.actions.fleet_report import read_fleet_report
from failover.cli.exit_codes import Stop
from failover.cli.views.fleet_report import show_fleet_report
from failover.controller.status.survivability import FORECASTS_KEPT
from failover.dashboard import fleet_wording
from failover.dashboard.pages import fleet_page
from failover.model.codec import to_plain
from tests.dashboard.scenes import Scene, scene
from tests.support.drill_journals import a_year


def day(month: int, number: int = 1) -> datetime:
    return datetime(2026, month, number, tzinfo=UTC)


def with_a_year_of_drills() -> Scene:
    entries = [
        replace(entry, entry=replace(entry.entry, moves=("shop", "ledger")))
        if entry.entry.kind == "drill-began"
        else entry
        for entry in a_year()
    ]
    return replace(scene("healthy"), rows=list(map(to_plain, entries)))


def test_an_application_that_a_drill_left_out_was_never_tested(capsys: pytest.CaptureFixture[str]) -> None:
    report = scene("drilled").report()
    shop, ledger = report.applications
    assert (shop.last_drill, shop.rto_s, shop.rpo_s) == (None, 60, {"orders": 5})
    assert (ledger.last_drill.outcome, ledger.last_drill.recovery.kept) == ("passed", True)
    assert fleet_wording.tone(report) != "good"
    show_fleet_report(report, render.Format.TABLE)
    page = fleet_page(report)
    for text in (capsys.readouterr().out, page):
        for fact in ("1 of 2 applications passed a drill", "never tested", "The journal begins at"):
            assert fact in text
    assert not re.search(r'<script|<link| src=| style=|href="[^#]|`', page)
    show_fleet_report(report, render.Format.JSON)
    assert json.loads(capsys.readouterr().out)["applications"][0]["last_drill"] is None


def test_each_application_has_the_worst_answer_of_its_losses() -> None:
    recorded = scene("healthy")
    for outcome, answer in zip(
        recorded.status["outlook"]["regions"], ("automatic", "no", "person"), strict=True
    ):
        entry = {"application": "shop", "answer": answer, "why": "<b>why", "commands": [], "recovery_s": None}
        outcome["forecast"] = [entry]
    report = recorded.report()
    assert [application.answer for application in report.applications] == ["no", "unknown"]
    assert "Loss of region/south: &lt;b&gt;why." in fleet_page(report)


def test_an_answer_that_the_status_has_dropped_is_unknown() -> None:
    recorded = scene("healthy")
    outcome = recorded.status["outlook"]["regions"][0]
    outcome["forecast"] = [outcome["forecast"][0] | {"application": "other"}] * FORECASTS_KEPT
    assert {row.answer for row in read_fleet_report(recorded, None, None).applications} == {"unknown"}


def test_an_outage_that_no_failover_ended_misses_the_rto() -> None:
    (incident,) = scene("approval").report().incidents
    results = {result.subject: result.kept for result in incident.objectives}
    assert (incident.is_open, results) == (True, {"ledger": True, "shop": False})


def test_only_the_period_counts_but_an_earlier_drill_is_named() -> None:
    recorded = with_a_year_of_drills()
    quarter = recorded.report(day(7), day(10))
    assert [drill.outcome for drill in quarter.drills] == ["failed", "stopped", "passed"]
    assert [result.kept for result in quarter.incidents[0].objectives] == [False, None]
    assert "1 missed objective and 1 of unknown result" in fleet_wording.summary(quarter)
    october = recorded.report(day(10), day(11))
    last = october.applications[0].last_drill
    assert (october.incidents, last.id, last.in_period) == ((), "monthly-9", False), "a plan tests nothing"
    assert fleet_wording.headline(october).startswith("0 of 2")
    assert recorded.report(day(7), day(8)).applications[0].last_drill.outcome == "failed"


def test_a_drill_is_remembered_for_longer_than_a_year() -> None:
    recorded = with_a_year_of_drills()
    recorded.rows[-3:] = [row | {"at": row["at"].replace("2026", "2029")} for row in recorded.rows[-3:]]
    assert len(recorded.report(day(1), day(1) + timedelta(days=2000)).drills) == 12


def test_it_says_what_has_been_deleted_or_dropped() -> None:
    assert "Retention has deleted" in " ".join(with_a_year_of_drills().report().limits)
    recorded = scene("approval")
    assert "no longer recorded" not in " ".join(recorded.report().limits)
    recorded.status["incidents"] = [
        recorded.status["incidents"][0] | {"ended_at": recorded.status["at"]}
    ] * 15
    assert "no longer recorded" in " ".join(recorded.report().limits)


def test_without_a_controller_it_is_stale_and_asks_nobody() -> None:
    report = read_fleet_report(scene("drilled"), "2020-01-01", "2999-01-01")
    limits = " ".join(report.limits)
    assert (report.stale, "No leader has updated" in limits, "may be stale" in limits) == (True, True, True)
    assert report.until <= datetime.now(UTC)
    with pytest.raises(Stop, match="period is empty"):
        read_fleet_report(scene("drilled"), "1d", "2d")
