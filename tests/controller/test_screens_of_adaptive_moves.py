"""What `status` and the pages say while an adaptive application leaves a region and returns, against what its clients get."""

import re
from typing import Any

import pytest

from failover.cli import clock
from failover.cli.views.incidents import write_incidents
from failover.cli.views.report import write_report
from failover.execution.runs.report import report
from failover.lab.virtual import run_virtual
from failover.model.codec import to_plain
from failover.model.plan import RunKind
from failover.status.times import seconds_of
from tests.cli.test_status_screen import screen
from tests.outages.shape import TTL_S
from tests.support.outage_stories import OutageStory

ALL = {"north", "south", "west"}


def dead(region: str, **when: int) -> dict[str, object]:
    return {"kind": "dead", "in": [region], **when}


def status_of(play: OutageStory) -> Any:
    leader = play.world.leader()
    assert leader is not None
    return leader.conditions.fresh_status()


def shown(play: OutageStory, monkeypatch: pytest.MonkeyPatch) -> str:
    status = status_of(play)
    monkeypatch.setattr(clock, "now", lambda: seconds_of(status["at"]))
    return re.sub(r"\s+", " ", " ".join(screen(status)))


def test_old_answers_expire_one_ttl_after_the_suspension_although_an_evacuation_follows() -> None:
    async def story() -> None:
        async with OutageStory(dead("west")) as play:
            await play.until(lambda: "west" not in play.in_dns, by=45)
            left = play.at
            await play.until(lambda: any(one.state.final for one in play.runs(RunKind.EVACUATION)), by=90)
            assert play.at > left + 5
            await play.holds(lambda: status_of(play)["applications"][0]["failures"], until=left + TTL_S - 3)
            await play.until(lambda: not status_of(play)["applications"][0]["failures"], by=left + TTL_S + 3)
            status = status_of(play)
            assert not status["zones"][0]["old_answers_until"]
            assert not any(play.lost[left + TTL_S :])

    run_virtual(story())


def test_status_says_that_automation_may_fail_back(monkeypatch: pytest.MonkeyPatch) -> None:
    async def story() -> None:
        async with OutageStory(dead("west", until=55)) as play:
            await play.until(lambda: play.at == 112, by=112)
            text = shown(play, monkeypatch)
            assert "failover failback region/west" in text
            assert "automation may fail shop back by itself" in text
            await play.until(lambda: play.in_dns == ALL, by=140)

    run_virtual(story())


def test_a_second_fault_of_an_incident_has_its_own_start(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    async def story() -> None:
        async with OutageStory(dead("west", until=55), dead("south", **{"from": 230})) as play:
            await play.until(lambda: play.at == 252, by=252)
            assert not any(play.lost[130:229])
            assert re.search(r"Began 4 min ago, and again 2\d s ago\.", shown(play, monkeypatch))
            status = status_of(play)
            write_incidents(status["incidents"], status["at"], wide=True)
            assert "on and off for 4 min" in capsys.readouterr().out

    run_virtual(story())


def test_replacement_replicas_are_called_ready_once_they_are() -> None:
    async def story() -> None:
        async with OutageStory(dead("west")) as play:
            told = play.world.status_text
            await play.until(lambda: "4 replacement replicas are being prepared elsewhere" in told(), by=30)
            assert play.ready[:2] == [4, 4]
            await play.until(lambda: "4 replacement replicas are ready elsewhere" in told(), by=60)
            assert play.ready[:2] == [6, 6]

    run_virtual(story())


def test_replicas_that_a_lost_region_ran_for_another_are_not_its_replacements() -> None:
    async def story() -> None:
        async with OutageStory(dead("west", until=25), dead("south", **{"from": 100})) as play:
            await play.until(lambda: play.at == 100, by=100)
            assert play.wanted == [6, 6, 4]
            await play.until(lambda: "replacement replicas are" in play.world.status_text(), by=130)
            await play.until(lambda: play.wanted[2] > 4, by=130)
            north, _, west = play.wanted
            counts = {one["domain"]: one["replicas"] for one in status_of(play)["preparations"]}
            assert counts == {"region/south": north + west - 8, "region/west": 2}

    run_virtual(story())


def test_only_an_evacuation_reports_lost_replicas(capsys: pytest.CaptureFixture[str]) -> None:
    async def story() -> None:
        async with OutageStory(dead("west", until=55)) as play:
            await play.until(lambda: play.runs(RunKind.FAILBACK), by=140)
            entries = play.world.disk.journal
            for kind, count in ((RunKind.EVACUATION, "4 lost"), (RunKind.FAILBACK, "0 to move")):
                (run,) = play.runs(kind)
                write_report(to_plain(report(run, [one for one in entries if one.run == run.id])))
                assert f"replicas: {count}," in capsys.readouterr().out

    run_virtual(story())
