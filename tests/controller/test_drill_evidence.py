"""A drill sends no clients to a failing cluster, and calls no application served without evidence."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views.drills import show_drill
from failover.dashboard.pages import drill_page
from failover.execution.drills.next_action import MEASUREMENT_WAIT_S
from failover.execution.drills.report import DrillReport, drill_report
from failover.lab.virtual import run_virtual
from failover.model.checks import Answer
from failover.model.codec import to_plain
from failover.model.drills import DRILLS, DrillMethod, DrillOutcome
from failover.model.policy import Policy
from tests.controller.test_drills import drilled, end, held_away, is_home, records, say
from tests.dashboard.scenes import with_ledger
from tests.support.database_fleet import CLUSTERS, NORTH, SOUTH, WEST, DatabaseFleet, play


async def report(fleet: DatabaseFleet) -> DrillReport:
    entries = await fleet.controller.ports.store.entries()
    return drill_report([one for one in entries if one.run == DRILLS], records(fleet)[-1].id)


def shop(fleet: DatabaseFleet) -> Any:
    return fleet.controller.status()["applications"][0]


@pytest.mark.parametrize(
    ("cluster", "how", "outcome"),
    [
        (SOUTH, DrillMethod.REGION, "refused"),
        (NORTH, DrillMethod.TRAFFIC, "refused"),
        (WEST, DrillMethod.PLAN, "failed"),
    ],
)
def test_a_missing_ingress_stops_it_before_that_pages(cluster: str, how: DrillMethod, outcome: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.answers["shop", cluster] = Answer.NOT_FOUND
        await fleet.until(lambda: shop(fleet)["service"] == "failing", seconds=60, step=1.0)
        assert not fleet.pages()
        answer = await say(fleet, "drill-run")
        assert answer["outcome"] == outcome
        assert "HTTP 404" in answer["sentence"].partition(f"shop is failing in {cluster}: ")[2].split(";")[0]
        assert not fleet.runs()
        fleet.paths.answers.clear()
        await fleet.clock.sleep(90)
        assert (await say(fleet, "drill-run"))["outcome"] in (None, "passed")

    play(story, drilled(how=how))


def play_answering(answer: Answer, story: Callable[[DatabaseFleet], Awaitable[None]], policy: Policy) -> None:
    """Every cluster has given this answer for `shop` since before the controller started."""

    async def whole() -> None:
        fleet = DatabaseFleet(policy)
        fleet.paths.answers.update({("shop", one): answer for one in CLUSTERS})
        await fleet.start()
        try:
            await story(fleet)
        finally:
            await fleet.stop()
        assert not [line for line in fleet.log.lines if " defect " in line]

    run_virtual(whole())


@pytest.mark.parametrize(
    ("answer", "settings", "reason"),
    [
        (Answer.NOT_FOUND, {}, "HTTP 404"),
        (Answer.INCONCLUSIVE, {}, "inconclusive"),
        (Answer.PASSED, {"checked": False}, "check: false"),
    ],
)
def test_an_unverified_application_moves_and_is_not_proven(
    answer: Answer, settings: dict[str, Any], reason: str, capsys: pytest.CaptureFixture[str]
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert [one["application"] for one in (await say(fleet, "drill-plan"))["not_proven"]] == ["shop"]
        await held_away(fleet)
        assert fleet.published() == [SOUTH, WEST]
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert is_home(fleet)
        made = await report(fleet)
        (hold,) = (one for one in made.spans if one.phase == "hold")
        assert hold.end_s - hold.begin_s < MEASUREMENT_WAIT_S / 2, "it waits for no measurement"
        (listed,) = to_plain(made)["not_proven"]
        assert (listed["application"], made.promises, made.requests) == ("shop", (), None)
        assert reason in listed["reason"]
        moved, unproven = made.verdict.split("; ", 1)
        assert moved == "Passed for 0 of 1 application: region/north was drained and brought back"
        assert unproven.endswith(f"shop is not proven: {listed['reason']}.")
        show_drill(made, render.Format.TABLE)
        text, page = " ".join(capsys.readouterr().out.split()), drill_page(made)
        assert f"clients are served: shop: {listed['reason']}" in text
        assert "<dt>shop</dt>" in page.partition("<h2>Not proven</h2>")[2]
        assert all("no request failed" not in one for one in (text, page))

    play_answering(answer, story, drilled(shop=settings))


@pytest.mark.parametrize("how", [DrillMethod.REGION, DrillMethod.PLAN])
def test_an_rto_that_no_request_can_measure_is_not_kept(how: DrillMethod) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await say(fleet, "drill-run")
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.FAILED
        assert "rto" in sentence
        assert "shop is not proven" in sentence
        assert not any(one.kept for one in (await report(fleet)).promises)
        assert is_home(fleet)

    play_answering(Answer.NOT_FOUND, story, drilled(how=how, shop={"rto_s": 180.0}))


def test_a_serving_application_that_vantages_cannot_resolve_still_refuses_it() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.no_resolver.update(one.name for one in fleet.policy.fleet.vantages)
        await fleet.clock.sleep(40)
        assert [one["code"] for one in (await say(fleet, "drill-plan"))["refusals"]] == ["unmeasured"]

    play(story, drilled())


@pytest.mark.parametrize(
    ("drill", "reason"),
    [
        ({"beside": True}, "beside database orders"),
        ({"how": DrillMethod.APPLICATION, "applications": ("ledger",)}, "do not list it"),
    ],
)
def test_an_application_that_is_left_out_is_not_tested(drill: dict[str, Any], reason: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await held_away(fleet)
        await end(fleet)
        made = await report(fleet)
        assert made.result == "passed for 1 of 2 applications"
        (untested,) = (row for row in made.promises if not row.tested)
        assert (untested.subject, reason in untested.note) == ("shop", True)

    play(story, with_ledger(drilled(**drill)))
