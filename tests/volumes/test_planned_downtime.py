"""A drain or failback stops the workload on purpose. That is said at once, and pages after a minute, as no outage."""

from dataclasses import replace

import pytest

from failover.cli import clock
from failover.cli.actions.status import healthy
from failover.lab.fakes.volumes import Flaw
from failover.model.policy import DataProbe
from tests.paging.stories import PAGER
from tests.support.database_fleet import NORTH, SOUTH
from tests.team_steps.test_screens import open_pages, status_of, status_text
from tests.volumes.stage import VolumeFleet, play, with_volumes

POLICY = replace(with_volumes(data_probe=DataProbe(path="/healthz"), rto_s=900.0), notifiers=(PAGER,))
"""With an `rto`, the vantages also send requests through DNS all the time."""


@pytest.fixture(autouse=True)
def _own_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clock, "_ahead_s", 0.0)


def paged(fleet: VolumeFleet) -> list[str]:
    return [page.message.code for page in fleet.receivers.received if page.notified]


def test_a_downtime_of_under_a_minute_pages_nobody() -> None:
    async def story(fleet: VolumeFleet) -> None:
        await fleet.begin("drain")
        await fleet.until_idle()
        await fleet.clock.sleep(120)
        assert fleet.published() == [SOUTH]
        assert paged(fleet) == []

    play(story, POLICY)


@pytest.mark.parametrize("restore_fails", [False, True])
def test_a_long_downtime_is_shown_pages_once_and_does_not_stir_automation(restore_fails: bool) -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.install(seconds=120)
        await fleet.begin("drain")
        if restore_fails:
            fleet.volumes.flaws[SOUTH] = Flaw.RESTORES_NOTHING
        await fleet.clock.sleep(200)
        shown = " ".join(status_text(fleet).split())
        assert "shop is down while its volumes move" in shown.lower()
        assert "clients are served" not in shown.lower()
        assert "OUTAGE" not in shown
        assert [healthy(status_of(fleet), name) for name in ("", "shop", "ledger")] == [False, False, True]
        await fleet.until_idle()
        await fleet.clock.sleep(60)
        assert fleet.running() == fleet.published() == [NORTH if restore_fails else SOUTH]
        assert len(fleet.runs()) == 1
        assert paged(fleet) == ["downtime-lasts"] + ["run-partial"] * restore_fails
        titles = [page.message.title for page in fleet.receivers.received if page.notified]
        assert "shop is down while its volumes move" in titles[0]
        assert "downtime-lasts" not in fleet.conditions()
        assert "is down" not in status_text(fleet)

    play(story, POLICY)


def test_repeating_a_failed_move_does_not_restart_the_minute() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.install(seconds=20)
        fleet.volumes.flaws[SOUTH] = Flaw.RESTORES_NOTHING
        await fleet.begin("drain")
        await fleet.until(lambda: fleet.runs()[0].closed_at, seconds=58, step=0.5)
        await fleet.begin("drain")
        await fleet.until(lambda: "downtime-lasts" in fleet.conditions(), seconds=25, step=0.5)

    play(story, POLICY)


def test_the_loss_of_the_source_during_the_downtime_pages() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.volumes.install(seconds=300)
        await fleet.begin("drain")
        await fleet.clock.sleep(60)
        fleet.kill(NORTH)
        await fleet.until(lambda: "--accept-loss" in status_text(fleet), seconds=200, step=10)
        assert open_pages(fleet)

    play(story, POLICY)


def test_requests_that_fail_between_the_start_and_the_change_of_dns_are_no_fault() -> None:
    async def story(fleet: VolumeFleet) -> None:
        await fleet.begin("drain")
        (zone,) = fleet.zones.values()
        zone.primary.stopped = True
        await fleet.until(lambda: fleet.running() == [SOUTH], seconds=60, step=0.5)
        for _ in range(6):
            await fleet.clock.sleep(5)
            assert "clients-fail" not in fleet.conditions()
        zone.primary.stopped = False
        await fleet.until_published(SOUTH)

    play(story, POLICY)


def test_a_pod_that_starts_slowly_only_prolongs_the_downtime() -> None:
    async def story(fleet: VolumeFleet) -> None:
        fleet.clusters[SOUTH].ready_s = 100.0
        await fleet.begin("drain")
        await fleet.until(lambda: fleet.running() == [SOUTH], seconds=60, step=0.5)
        await fleet.clock.sleep(80)
        assert fleet.published() == [NORTH]
        assert "OUTAGE" not in status_text(fleet)
        await fleet.until_idle()
        assert fleet.published() == [SOUTH]
        assert paged(fleet) == ["downtime-lasts"]

    play(story, POLICY)
