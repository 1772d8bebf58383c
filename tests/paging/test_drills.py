"""What status, notifiers, metrics and survivability tell of drills and of promised times."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views import survivability
from failover.cli.views.status import show
from failover.dashboard.pages import overview_page
from failover.execution.drills.selection import first_entry_for
from failover.lab.virtual import run_virtual
from failover.model.drills import (
    DRILLS,
    Drill,
    DrillEnded,
    DrillMethod,
    DrillOutcome,
    IncidentMeasured,
    Lag,
    Recovery,
)
from failover.model.notifier import MessageEvent
from failover.model.policy import DataProbe
from failover.status.condition import Condition
from failover.status.conditions import conditions_of, is_healthy
from failover.status.headline import headline_of
from failover.telemetry.sinks import FanOutSink, MetricsSink
from tests.controller.test_region_loss_in_virtual_time import PERSON, runs
from tests.paging.stories import CHAT, INCIDENT, PAGER, a_told_fleet
from tests.support.database_fleet import database_policy
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import SLOW_PROBES, policy

MONTHLY = Drill(
    name="monthly",
    cron="0 10 15 * *",
    timezone="Europe/Berlin",
    domains=("region/north", "region/south"),
    how=DrillMethod.REGION,
    hold_s=60.0,
)
WARNED = replace(CHAT, severities=("page", "warn"))


def play(story: Callable[[FakeFleet], Awaitable[None]], rto_s: float = 180.0, **changes: Any) -> None:
    async def whole() -> None:
        shop = replace(policy().applications[0], rto_s=rto_s, data_probe=DataProbe(path="/shop"))
        fleet = await a_told_fleet(
            PAGER, WARNED, timing=SLOW_PROBES, drills=(MONTHLY,), applications=(shop,), **changes
        )
        await fleet.clock.sleep(20)
        await story(fleet)
        await fleet.stop()

    run_virtual(whole())


def conditions(fleet: FakeFleet) -> dict[str, Condition]:
    found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    return {one.code: one for one in found}


def headline(fleet: FakeFleet) -> str:
    return ": ".join(headline_of(fleet.controller.status(), list(conditions(fleet).values())))


def chat(fleet: FakeFleet) -> list[tuple[MessageEvent, str]]:
    return [
        (one.message.event, one.message.title) for one in fleet.receivers.received if one.notifier == "chat"
    ]


async def order(fleet: FakeFleet, verb: str, **fields: Any) -> Any:
    return await fleet.controller.command({**PERSON, "verb": verb, **fields})


async def begin(fleet: FakeFleet) -> None:
    answer = await order(fleet, "drill-run")
    assert answer["outcome"] is None, answer


async def held(fleet: FakeFleet) -> None:
    await begin(fleet)
    await fleet.until(
        lambda: "keeping traffic away" in fleet.controller.context.drill_doing, seconds=300, step=1
    )


async def ended(fleet: FakeFleet) -> None:
    await fleet.until(lambda: fleet.controller.context.journal.drills.under_way is None, seconds=900, step=1)
    await fleet.clock.sleep(40)


def test_a_drill_is_shown_told_once_across_leaders_and_never_pages(
    capsys: pytest.CaptureFixture[str],
) -> None:
    async def story(fleet: FakeFleet) -> None:
        metrics = MetricsSink()
        await held(fleet)
        assert headline(fleet) == "RUNNING: drill monthly of region/north is under way."
        assert not any(one.commands for one in conditions(fleet).values())
        await ended(fleet)
        await fleet.crash()
        log, fleet.log = fleet.log, FanOutSink([fleet.log, metrics])
        fleet.boot()
        await fleet.clock.sleep(120)
        status = fleet.controller.status()
        (drill,) = status["drills"]["schedule"]
        assert (drill["last"]["outcome"], drill["next_domain"]) == ("passed", "region/south")
        assert "-15T09:00" in drill["next"]
        assert conditions(fleet) == {}
        show({**status, "controller": "acting"}, render.Format.WIDE)
        for text in (
            capsys.readouterr().out,
            overview_page(status, None, fleet.clock.now().wall.timestamp()).html,
        ):
            assert all(words in text for words in ("rto 180 s", " s predicted", "emptied and brought back"))
        value = metrics.registry.get_sample_value
        assert value("failover_drill_last_success_timestamp_seconds", {"drill": "monthly"}) > 0
        assert value("failover_drill_last_outcome", {"drill": "monthly", "outcome": "passed"}) == 1
        assert value("failover_rto_promised_seconds", {"application": "shop"}) == 180
        assert 0 < value("failover_rto_measured_seconds", {"application": "shop", "source": "drill"}) < 180
        assert (await order(fleet, "survivability"))["rto"][0]["pods_s"] > 0
        fleet.clock.wall_offset = timedelta(hours=1)
        await fleet.clock.sleep(180)
        assert [one for one in chat(fleet) if "rill" in one[1]] == [
            (MessageEvent.FIRING, "Drill monthly of region/north has begun"),
            (MessageEvent.FIRING, "Drill monthly of region/north passed"),
        ]
        assert "drill/" not in await fleet.controller.notifications.outbox_text()
        assert (log.pages, fleet.receivers.pages("pager")) == ([], [])

    play(story)


@pytest.mark.parametrize("stopped", [False, True])
def test_a_pause_in_the_drain_pages_nobody_and_a_stop_leaves_a_warning(stopped: bool) -> None:
    async def story(fleet: FakeFleet) -> None:
        await begin(fleet)
        await order(fleet, "pause")
        await fleet.clock.sleep(60)
        assert set(conditions(fleet)) >= {"paused", "drill"}
        assert headline(fleet).endswith("Drill monthly of region/north is under way.")
        if stopped:
            await order(fleet, "drill-stop")
        await order(fleet, "resume")
        await ended(fleet)
        assert set(conditions(fleet)) == ({"drill-failed"} if stopped else set())
        assert is_healthy(conditions(fleet).values())
        assert ((MessageEvent.FIRING, "Drill monthly of region/north was stopped") in chat(fleet)) == stopped
        assert (fleet.log.pages, fleet.receivers.pages("pager")) == ([], [])

    play(story)


def test_a_drill_that_cannot_get_home_pages_until_the_failback() -> None:
    async def story(fleet: FakeFleet) -> None:
        await held(fleet)
        await fleet.until(lambda: len(runs(fleet)) == 2, seconds=120, step=0.1)
        await order(fleet, "abort", run=runs(fleet)[1].id)
        await ended(fleet)
        assert conditions(fleet)["drill-away"].commands == ("failover failback region/north",)
        assert fleet.receivers.pages("pager") == ["drill-away/region/north"]
        await order(fleet, "start", kind="failback", domain="region/north")
        await fleet.until(lambda: "drill-away" not in conditions(fleet), seconds=600, step=5)
        await fleet.clock.sleep(60)
        assert not [key for name, key in fleet.receivers.open if name == "pager"]

    play(story)


def test_a_real_loss_during_a_drill_pages() -> None:
    async def story(fleet: FakeFleet) -> None:
        await held(fleet)
        fleet.kill_cluster("south-1")
        await fleet.clock.sleep(60)
        assert INCIDENT.replace("north", "south") in fleet.receivers.pages("pager")

    play(story)


def test_two_unplayed_drills_warn_and_only_the_scheduled_one_is_told() -> None:
    async def story(fleet: FakeFleet) -> None:
        context = fleet.controller.context
        for actor, outcome in (
            ("ada", DrillOutcome.REFUSED),
            ("schedule/drill/monthly", DrillOutcome.MISSED),
        ):
            assert conditions(fleet) == {}
            began = first_entry_for(
                MONTHLY, "region/north", fleet.policy, context.now().wall, context.journal.head
            )
            end = DrillEnded(id=began.id, outcome=outcome, sentence="no controller acted")
            await context.append([(DRILLS, replace(began, actor=actor)), (DRILLS, end)])
        await fleet.clock.sleep(60)
        assert set(conditions(fleet)) == {"drill-unplayed"}
        assert is_healthy(conditions(fleet).values())
        assert [title for _, title in chat(fleet)] == [
            "Drill monthly of region/north was missed",
            "drill monthly did not run the last 2 times",
        ]

    play(story)


def test_the_latest_incident_counts_against_the_promises() -> None:
    async def story(fleet: FakeFleet) -> None:
        context = fleet.controller.context
        for seconds, behind, warns in ((200.0, 1.0, True), (20.0, 9.0, True), (None, 1.0, False)):
            incident = IncidentMeasured(
                run="run-1",
                domain="region/north",
                began_at=context.now().wall,
                recoveries=(Recovery(application="shop", rto_s=180.0, seconds=seconds),),
                lags=(Lag(database="orders", rpo_s=5.0, seconds=behind),),
            )
            await context.append([(DRILLS, incident)])
            found = conditions(fleet).get("promise-missed")
            assert (found is not None) == warns
            assert is_healthy(filter(None, [found]))
            promises = fleet.controller.status()["drills"]["promises"]
            assert [one["measured"][0]["seconds"] for one in promises] == [seconds, behind]

    play(story, databases=(replace(database_policy().databases[0], rpo_s=5.0),))


def test_an_rto_that_is_too_short_is_a_broken_promise(capsys: pytest.CaptureFixture[str]) -> None:
    async def story(fleet: FakeFleet) -> None:
        assert survivability.show(await order(fleet, "survivability"), render.Format.WIDE) == 3
        text = " ".join(capsys.readouterr().out.split())
        assert "! shop has an rto objective of 10 s, but needs" in text
        assert "pod startup was never measured" in text
        assert set(conditions(fleet)) == {"promise-too-short"}

    play(story, rto_s=10.0)


def test_a_fleet_without_drills_and_promises_has_no_such_key() -> None:
    async def story() -> None:
        fleet = await a_told_fleet(timing=SLOW_PROBES)
        assert "drills" not in fleet.controller.status()
        await fleet.stop()

    run_virtual(story())
