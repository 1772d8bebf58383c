"""The report of a drill: its facts, its text and its page. Chromium's pictures go to `build/page/`."""

from dataclasses import replace

import pytest
from playwright.sync_api import Browser

from failover.cli import render
from failover.cli.actions.drills import find_report, list_drills
from failover.cli.views.drills import show_drill
from failover.cli.views.journal_text import JournalFormatter
from failover.dashboard.pages import drill_page
from failover.execution.drills import wording
from failover.execution.drills.report import drill_report
from failover.model.codec import to_plain
from tests.dashboard.fleets import page_of
from tests.dashboard.scenes import scene
from tests.dashboard.test_browser import PICTURES, browser, check_every_look
from tests.support.drill_journals import a_year

__all__ = ["browser"]
YEAR = a_year()


def test_the_facts_of_a_drill_that_passed() -> None:
    made = drill_report(YEAR, "monthly-12")
    shop, ledger, orders = made.promises
    assert (shop.measured_s, shop.total_s, shop.kept, shop.last and shop.last.total_s) == (
        112,
        156,
        True,
        157,
    )
    assert (ledger.at_most, orders.objective) == (True, "rpo")
    assert [one.sentence for one in made.year if one.outcome == "incident"] == [
        "objective missed: rto of shop; unknown: rpo of orders"
    ]
    assert (len(made.year), made.last_entry, made.hash) == (13, YEAR[-1].sequence, YEAR[-1].hash)
    assert all(
        word in " ".join(made.unproven) for word in ("predicted", "billing stayed", "proxy", "promoting")
    )


def test_unknown_stays_unknown_and_an_unplayed_drill_measures_nothing() -> None:
    ledger = drill_report(YEAR, "monthly-7").promises[1]
    assert (ledger.total_s, ledger.kept) == (None, None)
    assert [drill_report(YEAR, f"monthly-{month}").promises for month in (3, 5, 8, 10)] == [()] * 4
    assert drill_report(YEAR[:-1], "monthly-12").verdict == "Under way: clients have left region/north."


def test_a_drill_keeps_its_report_after_the_fold_has_forgotten_it() -> None:
    later = replace(
        YEAR[-3], sequence=10**6, at=YEAR[-3].at.replace(year=2030), entry=replace(YEAR[-3].entry, id="new")
    )
    assert drill_report([*YEAR, later], "monthly-1") == drill_report(YEAR, "monthly-1")


@pytest.mark.parametrize("month", range(1, 13))
def test_page_and_text_say_the_same_each_time(month: int, capsys: pytest.CaptureFixture[str]) -> None:
    made = drill_report(YEAR, f"monthly-{month}")
    page = drill_page(made)
    assert page == drill_page(drill_report([one for one in YEAR if one.at.month <= month], made.id))
    assert not any(word in page for word in ("<script", "\x1b", "://", "url(", "src="))
    show_drill(made, render.Format.TABLE)
    text = capsys.readouterr().out
    assert "\x1b" not in text
    for fact in (
        made.verdict.partition(":")[0],
        f"{made.last_entry}:{made.hash}",
        made.actor,
        made.unproven[0],
    ):
        assert fact in text
        assert fact in page.replace("&#39;", "'")


def test_the_chart_of_the_year_needs_three_months() -> None:
    first, second, third = (drill_page(drill_report(YEAR, f"monthly-{month}")) for month in (1, 2, 3))
    assert ['class="plot"' in page for page in (first, second, third)] == [False, False, True]
    assert ("Twelve months" in first, "<dt>2026-01-14</dt>" in second) == (False, True)


def test_an_application_that_stayed_is_counted_everywhere(capsys: pytest.CaptureFixture[str]) -> None:
    recorded = scene("drilled")
    made = find_report(recorded, "last")
    assert (made.outcome, made.verdict.partition(":")[0]) == ("passed", "Passed for 1 of 2 applications")
    rows = [(row.subject, row.promised_s, wording.result(row)) for row in made.promises]
    assert rows == [("ledger", 120, "met"), ("shop", 60, "not tested")]
    list_drills(recorded, 20, render.Format.TABLE)
    for text in (capsys.readouterr().out, drill_page(made), page_of(recorded.status, recorded.history)):
        assert "assed for 1 of 2 applications" in text
        assert "not tested: shop" in text


def test_each_entry_has_a_sentence() -> None:
    formatter = JournalFormatter(lambda run: [])
    sentences = [formatter.sentence(to_plain(one)) for one in YEAR]
    assert all(one.startswith(("drill monthly-", "run evacuation-")) for one in sentences)
    assert sentences[-2].endswith(
        "shop served elsewhere after 112 s, ledger served elsewhere after at most 98 s"
    )


@pytest.mark.parametrize("month", [3, 7, 12])
def test_it_looks_right_on_screens_and_on_paper(month: int, browser: Browser) -> None:
    page, errors = browser.new_page(), list[str]()
    page.on("console", lambda message: errors.append(message.text))
    page.set_content(drill_page(drill_report(YEAR, f"monthly-{month}")))
    assert errors == []
    check_every_look(page, f"drill-{month}")
    page.pdf(path=PICTURES / f"drill-{month}.pdf", format="A4")
