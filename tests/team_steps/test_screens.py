"""What people see of an application's own steps: pages, `status`, plans, reports and the live page."""

import re
from collections.abc import Awaitable, Callable, Iterator
from contextlib import redirect_stdout
from dataclasses import replace
from typing import Any

import pytest

from failover.cli import clock, render
from failover.cli.views.journal_text import JournalFormatter
from failover.cli.views.plan import show_plan
from failover.cli.views.report import write_report
from failover.cli.views.status_tables import run_table
from failover.controller.status.run_rows import run_row
from failover.dashboard.pages import offline_report, overview_page
from failover.dashboard.run_view import run_view
from failover.execution.runs.report import report
from failover.model.codec import to_plain
from failover.model.journal import JournalEntry, Run
from failover.model.team_steps import JobStage, StepDefinition, StepJobState
from failover.paging.incident_pages import SAME_QUESTION_S
from failover.status.times import seconds_of
from tests.cli.test_status_screen import screen
from tests.paging.stories import INCIDENT, PAGER
from tests.support.database_fleet import NORTH, SOUTH
from tests.team_steps.stage import (
    CANNOT_START,
    FAILS,
    FENCE,
    LOCK,
    PROMOTE,
    UNLOCK,
    StepFleet,
    play,
    step,
    with_steps,
)

ASK = step("ask", "before", confirm="Is support told?")
PROMOTION_FAILED = "step-failed/shop/promote/south-1/1"


@pytest.fixture(autouse=True)
def _own_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    """Screens follow the virtual clock, and the next test gets the real one back."""
    monkeypatch.setattr(clock, "_ahead_s", 0.0)


def play_with_pager(story: Callable[[StepFleet], Awaitable[None]], *steps: StepDefinition) -> None:
    play(story, replace(with_steps(*steps), notifiers=(PAGER,)))


def status_of(fleet: StepFleet) -> Any:
    clock.follow(fleet.clock.now().wall.timestamp())
    return fleet.controller.conditions.fresh_status() | {"controller": "acting", "age_s": 0.0}


def status_text(fleet: StepFleet, *, wide: bool = False) -> str:
    return "\n".join(screen(status_of(fleet), columns=400, wide=wide))


def printed(write: Callable[[], object]) -> str:
    with redirect_stdout(render.TextPage(render.Screen(columns=400, rows=None, colours=False))) as page:
        write()
    return re.sub(" +", " ", page.getvalue())


async def entries_of(fleet: StepFleet, run: Run) -> list[JournalEntry]:
    return list(await fleet.controller.context.ports.store.entries(run=run.id))


def messages(fleet: StepFleet, code: str) -> Iterator[Any]:
    return (page.message for page in fleet.receivers.received if page.notified and page.message.code == code)


def open_pages(fleet: StepFleet) -> set[str]:
    return {key.removeprefix("failover/test/") for _, key in fleet.receivers.open}


async def type_first_offer(fleet: StepFleet) -> str:
    """Sends the first command on the screen of `status`, and returns it."""
    command = re.search(r"^ +failover (.*?)( --reason TEXT)?$", status_text(fleet), re.MULTILINE)[1]
    match command.split():
        case ["step", decision, application, name]:
            await fleet.say("step", decision=decision, application=application, step=name)
        case [kind, domain, *options]:
            await fleet.ask("start", kind, domain, applications=options[1::2])
    return command


def test_a_loss_its_return_and_the_failback_need_only_the_commands_that_status_offers() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until_waiting("promote")
        await fleet.clock.sleep(60)
        assert fleet.receivers.pages("pager") == [INCIDENT], "one page reports the loss and asks the question"
        assert next(messages(fleet, "incident")).commands == (
            "failover step confirm shop promote --reason TEXT",
        )
        assert "Failover waits for your decision" in status_text(fleet)
        assert await type_first_offer(fleet) == "step confirm shop promote"
        await fleet.until_idle()
        assert "Step follow of shop in north-1 is pending. It cannot run while north-1" in status_text(fleet)
        assert fleet.pages() == {"loss"}

        await fleet.revive(NORTH)
        await fleet.until_waiting("follow")
        assert "Only once step follow of shop has run in north-1" in status_text(fleet)
        await fleet.clock.sleep(20)
        assert await type_first_offer(fleet) == "step confirm shop follow"
        await fleet.until_idle()
        assert await type_first_offer(fleet) == "failback region/north"
        await fleet.until_idle()
        assert (fleet.published(), fleet.writable, fleet.conditions()) == ([NORTH], {NORTH}, {})
        assert fleet.receivers.pages("pager") == [INCIDENT, "step-asks/shop/follow/north-1/1"]

    follow = step("follow", "after", site="source", ifLost="later", discardsData=True, during=["failover"])
    play_with_pager(story, FENCE, PROMOTE, follow)


def test_a_later_move_pages_although_the_open_page_of_the_loss_has_the_same_question() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until_waiting("ask")
        await fleet.clock.sleep(10)
        await fleet.decide("confirm", "ask")
        await fleet.clock.sleep(SAME_QUESTION_S)
        await fleet.revive(NORTH)
        await fleet.begin("failback")
        await fleet.clock.sleep(10)
        assert open_pages(fleet) == {INCIDENT, "step-asks/shop/ask/north-1/1"}

    play_with_pager(story, ASK)


def test_a_question_pages_once_however_long_it_waits_and_whoever_leads() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["lock"] = StepJobState(stage=JobStage.SUCCEEDED, message="3 s behind")
        await fleet.begin("drain", applications=["shop", "ledger"])
        await fleet.until_waiting("ask")
        await fleet.clock.sleep(60)
        await fleet.restart_controller()
        await fleet.clock.sleep(1000)
        assert fleet.receivers.pages("pager") == ["step-asks/shop/ask/south-1/1"]
        assert set(fleet.conditions()) == {"step-asks"}, "neither run counts as stuck or incomplete"
        (page,) = messages(fleet, "step-asks")
        assert (page.applications, page.runbook) == (("shop",), "runbooks/steps.md")
        assert "Is support told? Step lock before it says: 3 s behind" in page.details[0]
        await type_first_offer(fleet)
        await fleet.until(lambda: not open_pages(fleet), seconds=20, step=1)

    play_with_pager(story, LOCK, ASK)


def test_a_failure_pages_with_its_cause_and_log_and_again_after_a_retry() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["promote"] = FAILS
        await fleet.begin("drain")
        _, failed = await fleet.until_waiting("promote")
        await fleet.clock.sleep(60)
        (page,) = messages(fleet, "step-failed")
        assert "exit code 1: the mirror is 40 s behind" in page.details[0]
        assert f"`kubectl --context south-1 logs job/{failed.job_name} -n shop`" in page.details[0]
        assert "The cleanup unlock in south-1 has run." in status_text(fleet)
        assert await type_first_offer(fleet) == "step retry shop promote"
        await fleet.clock.sleep(60)
        assert fleet.receivers.pages("pager") == [PROMOTION_FAILED, "step-failed/shop/promote/south-1/2"]
        assert PROMOTION_FAILED not in open_pages(fleet)

    play_with_pager(story, PROMOTE, UNLOCK)


def test_a_pod_that_cannot_start_pages_before_its_timeout_and_only_once() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["promote"] = CANNOT_START
        await fleet.begin("drain")
        await fleet.clock.sleep(15)
        waits = r"shop waits for step promote in south-1: 1\d s of 5m, image cannot be pulled"
        assert re.search(waits, status_text(fleet))
        assert fleet.pages() == set()
        await fleet.clock.sleep(45)
        (page,) = messages(fleet, "step-failed")
        assert "is stuck. Image cannot be pulled" in page.details[0]
        await fleet.until_waiting("promote")
        await fleet.clock.sleep(30)
        assert "describe job/promote-" in status_text(fleet), "its pods are gone, and their log with them"
        assert fleet.receivers.pages("pager") == [PROMOTION_FAILED]

    play_with_pager(story, PROMOTE)


def test_an_unknown_result_is_not_retried_blindly_and_its_aborted_move_pages() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["promote"] = CANNOT_START
        run = await fleet.begin("drain")
        await fleet.until(fleet.jobs, seconds=60, step=0.5)
        await fleet.clock.sleep(1)
        fleet.clusters[SOUTH].step_jobs.delete(fleet.jobs()[0])
        await fleet.clock.sleep(30)
        (page,) = messages(fleet, "step-failed")
        assert (page.title.endswith("has an unknown result"), page.commands[0]) == (
            True,
            "failover step list shop",
        )
        await fleet.say("abort", run=run)
        await fleet.clock.sleep(90)
        assert open_pages(fleet) == {"move-half-made/shop/promote/south-1/1"}
        assert await type_first_offer(fleet) == "drain region/north --application shop"
        await fleet.until_waiting("promote")
        assert fleet.pages() == {"step-failed"}

    play_with_pager(story, PROMOTE)


def test_a_cleanup_that_cannot_run_pages_until_it_has() -> None:
    async def story(fleet: StepFleet) -> None:
        run = await fleet.begin("drain")
        await fleet.until_waiting("ask")
        fleet.clusters[SOUTH].faults.down = True
        await fleet.say("abort", run=run)
        await fleet.until(lambda: any(messages(fleet, "cleanup-pending")), seconds=600, step=5)
        assert "unlock of shop in south-1 has not run" in status_text(fleet)
        fleet.clusters[SOUTH].faults.down = False
        await fleet.until(lambda: not open_pages(fleet), seconds=300, step=5)
        assert fleet.order()[-1] == "unlock@south-1"

    play_with_pager(story, LOCK, ASK, UNLOCK)


def test_a_plan_lists_the_steps_in_their_order() -> None:
    async def story(fleet: StepFleet) -> None:
        drain = await fleet.ask("plan", "drain", "region/north")
        assert re.findall(
            r"^ \d\. .*", printed(lambda: show_plan(drain, render.Format.TABLE)), re.MULTILINE
        ) == [
            " 1. ask in south-1, before any other change: a person must confirm: Is support told?",
            " 2. fence in north-1, before writers start and DNS changes: Job from CronJob shop/fence, timeout 5m",
            " 3. promote in south-1, before writers start and DNS changes: Job from CronJob shop/promote, timeout 5m",
        ]
        fleet.kill(NORTH)
        run, _ = await fleet.until_waiting("ask")
        failover = drain | {"plan": to_plain(run.plan)}
        assert "fence in north-1 stays pending" in printed(lambda: show_plan(failover, render.Format.TABLE))

    play_with_pager(story, ASK, FENCE, PROMOTE)


def test_history_and_reports_say_how_each_step_went_and_where_a_split_run_went_on() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["warm"] = FAILS
        first = await fleet.finish(await fleet.begin("drain", applications=["shop", "ledger"]))
        rest, _ = await fleet.until_waiting("warm")
        await fleet.decide("retry", "warm", reason="once more")
        await fleet.until_waiting("warm")
        await fleet.decide("skip", "warm", reason="not needed")
        rest = await fleet.finish(rest.id)

        history = printed(lambda: run_table([run_row(first), run_row(rest)]).write(wide=True))
        assert f"so it continues in run {rest.id}" in history
        assert re.search(
            r"steps: lock succeeded \(\d s\), warm skipped \(\d s, attempt 2, skipped by ada", history
        )

        entries = await entries_of(fleet, rest)
        made = report(rest, entries)
        assert made.phases.dns_change_s is not None, "DNS had changed before the split"
        shown = printed(lambda: write_report(to_plain(made)))
        assert re.search(
            r"shop lock before south-1 succeeded 1 \d s\nshop warm after south-1 skipped 2 \d s", shown
        )
        for sentence in (
            f"the drain of north goes on for shop in a run of its own, {rest.id}",
            "attempt 1 failed: Job warm-",
            "step warm of shop in south-1 is retried by ada@desk: once more",
            "\n skipped by ada@desk: not needed\n",
        ):
            assert sentence in shown
        assert re.search(r"shop +warm +after +south-1 +skipped +2 +\d s", status_text(fleet, wide=True))

        rows = to_plain(entries)
        audit = map(JournalFormatter(lambda _: rows).sentence, rows)
        assert "south-1: step warm of shop skipped by ada@desk: not needed" in audit

    play_with_pager(story, LOCK, step("warm", "after"))


def test_the_live_page_shows_steps_and_their_texts_stay_text() -> None:
    async def story(fleet: StepFleet) -> None:
        fleet.results["lock"] = StepJobState(stage=JobStage.SUCCEEDED, message="<img>\x1b[2J")
        await fleet.begin("drain")
        run, _ = await fleet.until_waiting("ask")
        await fleet.clock.sleep(40)
        status, view = status_of(fleet), run_view(run, await entries_of(fleet, run))
        overview = overview_page(status, view, seconds_of(status["at"])).html
        assert re.search(r'>asking</span>.*?<td class="n">4\d s</td>', overview, re.DOTALL)
        assert "Copy failover step confirm shop ask --reason TEXT" in overview
        for html in (overview, offline_report(view)):
            assert re.search(r'>succeeded</span>.*?&lt;img&gt;.*?<td class="n">\d s</td>', html, re.DOTALL)
            assert "<img" not in html
        assert "\x1b" not in overview + status_text(fleet) + status_text(fleet, wide=True)

    play_with_pager(story, LOCK, ASK)
