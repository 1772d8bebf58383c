"""Drills with kept connections, against the shipped controller in virtual time. The ingresses are the witnesses."""

import re
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views.drills import show_drill
from failover.dashboard.pages import drill_page
from failover.execution.drills.report import DrillReport, drill_report
from failover.model.codec import to_plain
from failover.model.drills import DRILLS, DrillOutcome
from failover.model.fitness import LiveControllerState
from failover.model.observation import ProbeKind
from failover.model.policy import DataProbe
from failover.paging.alerts import _drill_notifications
from tests.controller.test_drills import drilled, end, held_away, records, say
from tests.support.database_fleet import NORTH
from tests.support.keeping_fleet import KeepingFleet, play_keeping

ACCEPTS_404 = DataProbe(statuses=(200, 404))


async def report(fleet: KeepingFleet) -> DrillReport:
    entries = await fleet.controller.ports.store.entries()
    return drill_report([one for one in entries if one.run == DRILLS], records(fleet)[-1].id)


def play(
    story: Callable[[KeepingFleet], Awaitable[None]], probe: DataProbe | None = None, **settings: Any
) -> None:
    """With `connectionDrain: 0s`, so that the pods stop under the connections. No share of errors ends the drill early."""
    shop = {"rto_s": 180.0, "data_probe": probe, "ignores_connections": True}
    play_keeping(story, drilled(shop=shop, stop_at=settings.pop("stop_at", 100.0)), **settings)


def told(fleet: KeepingFleet) -> str:
    return [one for one in _drill_notifications(fleet.controller.status()) if one.code == "drill-ended"][
        -1
    ].details[0]


def shown(made: DrillReport, capsys: pytest.CaptureFixture[str]) -> tuple[str, str]:
    show_drill(made, render.Format.TABLE)
    return " ".join(capsys.readouterr().out.split()), drill_page(made)


VANTAGES = tuple(sorted(one.name for one in drilled().fleet.vantages))


def test_failures_fail_the_drill_and_are_reported_everywhere(
    capsys: pytest.CaptureFixture[str],
) -> None:
    async def story(fleet: KeepingFleet) -> None:
        assert not fleet.connections
        await held_away(fleet)
        assert [(one.cluster, NORTH in one.published) for one in fleet.connections] == [(NORTH, True)] * len(
            VANTAGES
        )
        assert (await end(fleet))[0] is DrillOutcome.FAILED
        made = await report(fleet)
        kept = made.kept_connections
        assert (made.requests.failed, made.promises[0].kept) == (0, True)
        assert 30 < kept.failed == fleet.failed < kept.asked
        assert to_plain(made)["kept_connections"] == {
            "asked": kept.asked,
            "failed": fleet.failed,
            "vantages": list(VANTAGES),
            "failure": "shop.example.test: HTTP 404 at north-1",
            "unmeasured": [],
        }
        figure = f"{kept.failed} of {kept.asked}"
        text, page = shown(made, capsys)
        for said in (made.verdict, told(fleet), text, page):
            assert f"no request on a new connection failed; {figure} requests on keep-alive" in said
            assert "no request failed" not in said
        assert f"keep-alive connections: {figure}" in text
        assert f"<b>{figure}</b>" in page
        assert all(
            word in one for word in ("connectionDrain", "docs/guides/connections.md") for one in (text, page)
        )
        await fleet.until(lambda: all(one.ended for one in fleet.connections), seconds=5)
        assert not fleet.pages()

    play(story)


def test_failures_beyond_stop_at_bring_the_replicas_back_early() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await say(fleet, "drill-run")
        await fleet.until(lambda: fleet.failed, seconds=60)
        assert await fleet.until(lambda: fleet.wanted()[0], seconds=60) < 20
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.STOPPED
        assert sentence.startswith("on keep-alive connections, ")

    play(story, stop_at=0.5)


def test_a_probe_that_accepts_404_proves_nothing_and_its_kept_connections_still_fail() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await held_away(fleet)
        outcome, sentence = await end(fleet)
        assert outcome is DrillOutcome.FAILED
        assert re.search(r"shop is not proven: .*accepts HTTP 404", sentence)
        assert (await report(fleet)).kept_connections.failed == fleet.failed > 0

    play(story, ACCEPTS_404)


def test_an_ingress_that_closes_in_time_spares_them_and_the_next_drill_counts_anew() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await held_away(fleet)
        await end(fleet)
        failed, fleet.age_max_s = fleet.failed, 0.5
        await fleet.clock.sleep(30)
        await held_away(fleet)
        assert "and no request failed; no request failed on keep-alive" in (await end(fleet))[1]
        made = await report(fleet)
        assert (made.kept_connections.failed, made.remedy, fleet.failed) == (0, "", failed)
        assert made.last_kept_connections.failed == failed > 0

    play(story)


@pytest.mark.parametrize(
    ("settings", "why"),
    [({"older": VANTAGES}, "older vantage"), ({"probe": DataProbe(probe=ProbeKind.TCP)}, "`tcp`")],
)
def test_unknown_is_not_measured_and_never_zero(
    settings: dict[str, Any], why: str, capsys: pytest.CaptureFixture[str]
) -> None:
    async def story(fleet: KeepingFleet) -> None:
        await held_away(fleet)
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        made = await report(fleet)
        assert to_plain(made)["kept_connections"]["failed"] is None
        text, page = shown(made, capsys)
        assert all("; keep-alive connections were not measured" in one for one in (text, page, told(fleet)))
        assert "keep-alive connections: not measured" in text
        assert why in text

    play(story, **settings)


def test_one_older_vantage_delays_the_start_and_the_others_measure() -> None:
    older = next(one.name for one in drilled().fleet.vantages if not one.controller)

    async def story(fleet: KeepingFleet) -> None:
        await held_away(fleet)
        await end(fleet)
        kept = (await report(fleet)).kept_connections
        assert (kept.failed, set(kept.vantages)) == (fleet.failed, set(VANTAGES) - {older})

    play(story, older=(older,))


def test_a_new_leader_learns_the_totals_of_the_time_before_it() -> None:
    own = tuple(one.name for one in drilled().fleet.vantages if one.controller)

    async def story(fleet: KeepingFleet) -> None:
        await held_away(fleet)
        await fleet.clock.sleep(15)
        assert fleet.failed
        await fleet.crash()
        await fleet.clock.sleep(20)
        await fleet.start()
        await end(fleet)
        assert (await report(fleet)).kept_connections.failed == fleet.failed

    play(story, older=own)


def test_vantages_that_fall_silent_before_the_pods_stop_prove_nothing() -> None:
    async def story(fleet: KeepingFleet) -> None:
        await say(fleet, "drill-run")
        fleet.controller.context.kept_counts.add = lambda *_: None
        await end(fleet)
        kept = (await report(fleet)).kept_connections
        assert kept.failed is None
        (gap,) = kept.unmeasured
        assert re.match(r"shop\.example\.test at north-1: no vantage .* until the failback", gap)

    play(story)


def test_the_journal_stays_readable_for_an_older_standby_controller() -> None:
    async def story(fleet: KeepingFleet) -> None:
        older = LiveControllerState(name="south", region="south", acting=False, checked=True)
        await say(fleet, "drill-run")
        fleet.controller.context.controllers = lambda: [replace(older, reads_kept=False)]
        await end(fleet)
        record = records(fleet)[-1]
        assert fleet.failed
        assert "kept" not in to_plain(record.measured) | to_plain(record.ended)
        assert "keep-alive connections were not measured" in (await report(fleet)).verdict

    play(story)
