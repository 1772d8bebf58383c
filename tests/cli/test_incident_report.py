"""`failover report` of incidents that the real controller has handled, in virtual time."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

import pytest

from failover.cli import exit_codes
from failover.cli.actions import history, incidents
from failover.cli.exit_codes import Stop
from failover.cli.render import Format
from failover.dashboard.incident_report import incident_report, outcome_word, with_estimates
from failover.execution.drills import wording
from failover.execution.drills.report import objective_results
from failover.model.codec import to_plain
from failover.model.drills import Recovery
from failover.model.ids import ApplicationName
from failover.model.journal import AbortRequested, RunState
from failover.model.plan import RunKind
from failover.model.policy import Mode, TrafficOrder
from failover.model.traffic_history import MarkKind, TrafficHistory, TrafficMark
from failover.status.times import seconds_of
from tests.execution.test_step_machine import PLAN, told
from tests.paging.test_suspensions import WEST, Outage, play
from tests.support import database_fleet
from tests.support.database_fleet import NORTH, DatabaseFleet

REASON = "<b>mine</b>\x1b[31m"


class Recorded:
    """A place and its reader in one, with a copy of the leader's store. No controller leads it."""

    def __init__(self, documents: dict[str, str], rows: list[Any]) -> None:
        self.documents, self.rows = documents, rows

    @contextmanager
    def reader(self) -> Iterator[Recorded]:
        yield self

    def document(self, key: str) -> Any:
        return json.loads(self.documents.get(key, "null"))

    def entries(self, *, after: int = 0, run: str | None = None, limit: int = 10_000) -> list[Any]:
        return [one for one in self.rows if one["sequence"] > after and run in (None, one["run"])][:limit]

    def head(self) -> tuple[int, str]:
        return len(self.rows), ""

    def leader(self) -> None:
        return None


def recorded(fault: dict[str, Any], seconds: int, **shop: Any) -> tuple[Any, float]:
    """The store after a fault during which a person has cordoned the west, and the time at which the fault began."""
    found = []

    async def story(outage: Outage) -> None:
        began = outage.leader.context.now().wall.timestamp()
        await outage.until(lambda: outage.second == 80, 80)
        await outage.leader.command(
            {"actor": "ada", "verb": "cordon", "target": "region/west", "reason": REASON}
        )
        await outage.until(lambda: outage.second == seconds, seconds)
        store = outage.leader.context.ports.store
        documents = {
            key: one[1] for key in ("status", "traffic", "traffic/0") if (one := await store.get(key))
        }
        found.append((Recorded(documents, [to_plain(one) for one in await store.entries()]), began))

    play(story, fault, **shop)
    return found[0]


@pytest.fixture(scope="module")
def bad_release() -> tuple[Any, float]:
    return recorded({"kind": "pods", "in": ["north", "south", "west"], "until": 110}, 260, mode=Mode.OBSERVE)


def reported(place: Any, capsys: pytest.CaptureFixture[str], name: str | None = None) -> Any:
    incidents.show_incident_report(place, name, Format.JSON)
    return json.loads(capsys.readouterr().out)


def test_an_incident_without_a_run_is_reported_from_its_first_failure_to_its_last(
    bad_release: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    place, began = bad_release
    made = reported(place, capsys)
    assert (made["runs"], bool(made["ended_at"]), made["stale"]) == ([], True, True)
    assert seconds_of(made["failed_from"]) == pytest.approx(began, abs=10, rel=0)
    assert made["estimated_failing_s"] == pytest.approx(110, abs=30)
    (shop,) = made["applications"]
    assert (shop["estimated_peak_share"], len(shop["clusters"])) == (1, 3)
    assert {"clients", "verdict", "page", "command"} <= {one["kind"] for one in made["timeline"]}
    assert [one["text"] for one in made["still_open"]] == ["region/west is still cordoned by ada"]


def test_the_page_has_both_charts_and_loads_nothing(
    bad_release: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    incidents.write_incident_page(bad_release[0], None)
    page = capsys.readouterr().out
    assert all(one in page for one in ("Share of traffic", "Failing share", "&lt;b&gt;mine", "estimates"))
    assert not re.search(r'<script|<link| src=| style=|href="[^#]|<b>mine', page)
    incidents.show_incident_report(bad_release[0], None, Format.TABLE)
    text = capsys.readouterr().out
    assert ("<b>mine</b>" in text, "\x1b" in text, "STALE" in text) == (True, False, True)


def test_an_earlier_incident_is_listed_and_can_be_named(
    bad_release: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    status = bad_release[0].document("status")
    (first,) = status["incidents"]
    status["incidents"].append(
        first
        | {
            "id": "inc-later",
            "began_at": status["at"],
            "ended_at": None,
            "failed_from": None,
            "failed_until": None,
            "clients": [],
        }
    )
    place: Any = Recorded(bad_release[0].documents | {"status": json.dumps(status)}, bad_release[0].rows)
    incidents.show_incidents(place, 20, Format.TABLE)
    assert [one.split()[0] for one in capsys.readouterr().out.splitlines()[1:]] == [first["id"], "inc-later"]
    assert reported(place, capsys, first["id"]) == reported(bad_release[0], capsys)
    incidents.show_incident_report(place, None, Format.TABLE)
    assert capsys.readouterr().out.startswith("No request was seen to fail")
    with pytest.raises(Stop, match="history --incidents") as stop:
        reported(place, capsys, "inc-nonsense")
    assert stop.value.code == exit_codes.USAGE
    del status["incidents"]
    with pytest.raises(Stop, match="release records no incidents"):
        reported(Recorded({"status": json.dumps(status)}, []), capsys)


def test_an_open_incident_is_reported_before_a_newer_one_that_has_ended(
    bad_release: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    status = bad_release[0].document("status")
    (first,) = status["incidents"]
    status["incidents"] = [first | {"ended_at": None}, first | {"id": "inc-later"}]
    assert reported(Recorded({"status": json.dumps(status)}, []), capsys)["incident"] == first["id"]


@pytest.mark.parametrize(("actor", "word"), [("automation", "no longer needed"), ("ada", "aborted")])
def test_a_pre_scaling_is_called_aborted_only_if_a_person_has_stopped_it(actor: str, word: str) -> None:
    run = told(AbortRequested(actor=actor), plan=replace(PLAN, run_kind=RunKind.PREPARATION))
    assert outcome_word(replace(run, state=RunState.ABORTED)) == word


def test_a_new_leader_and_a_lossy_promotion_are_in_the_timeline(capsys: pytest.CaptureFixture[str]) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: fleet.runs(), seconds=120, step=1.0)
        await fleet.crash()
        fleet.boot()
        await fleet.until(
            lambda: "--accept-loss" in str(fleet.controller.status()["refusals"]), seconds=120, step=1.0
        )
        await fleet.type("failover database promote orders --to south-1 --accept-loss")
        await fleet.until(lambda: all(one.state.final for one in fleet.runs()), seconds=120, step=1.0)
        rows = [to_plain(one) for one in await fleet.controller.context.ports.store.entries()]
        made = reported(
            Recorded({"status": json.dumps(fleet.controller.conditions.fresh_status())}, rows), capsys
        )
        said = " ".join(one["text"] for one in made["timeline"])
        assert re.search(
            "first failed request.*becomes the leader.*south-1 is done, accepting the loss", said
        )

    database_fleet.play(story, database_fleet.database_policy())


def test_the_loss_of_one_application_has_its_own_times_and_verdict(
    capsys: pytest.CaptureFixture[str],
) -> None:
    place, began = recorded({"kind": "pods"}, 200, traffic=TrafficOrder.AFTER_CAPACITY)
    made = reported(place, capsys)
    assert [one["clusters"] for one in made["applications"]] == [[WEST]]
    assert any(one["kind"] == "verdict" and f"shop in {WEST}" in one["text"] for one in made["timeline"])
    assert any("failback" in one["text"] for one in made["still_open"])
    moved = next(one["at"] for one in made["timeline"] if one["kind"] == "dns")
    assert seconds_of(made["failed_until"]) > seconds_of(moved) + 50, "caches keep the old answer"
    history.show_report(place, "last", Format.JSON)
    run = json.loads(capsys.readouterr().out)
    assert seconds_of(run["failed_at"]) == pytest.approx(began, abs=10, rel=0)
    assert run["phases"]["detect_s"] > 30
    assert run["verdict"] == f"{WEST} HEALTHY, but shop failed there"


def test_the_timeline_has_no_page_of_an_earlier_incident(bad_release: Any) -> None:
    status = bad_release[0].document("status")
    (row,) = status["incidents"]
    began = seconds_of(row["began_at"])
    marks = (TrafficMark(began - 12, MarkKind.PAGE, "earlier"), TrafficMark(began + 60, MarkKind.PAGE, "own"))
    made = incident_report(row, status, TrafficHistory(marks=marks), [])
    assert [one.text for one in made.timeline if one.kind == "page"] == ["own"]


def test_an_unmeasured_rto_is_missed_if_clients_failed_for_longer(bad_release: Any) -> None:
    status = bad_release[0].document("status")
    made = incident_report(status["incidents"][0], status, TrafficHistory(), [])
    short, long = objective_results(
        [Recovery(application=ApplicationName("shop"), rto_s=one) for one in (60, 600)], []
    )
    missed, unknown = with_estimates([short, long], status["incidents"][0], status["at"])
    assert (missed.kept, missed.total_s) == (False, made.estimated_failing_s)
    assert wording.total(missed) != "unknown"
    assert wording.parts(missed).startswith("estimated")
    assert (unknown.kept, unknown.total_s) == (None, None)


def test_replacement_replicas_stay_open_after_a_restore(capsys: pytest.CaptureFixture[str]) -> None:
    place, _ = recorded({"kind": "pods", "until": 30}, 150)
    assert any("extra replicas" in one["text"] for one in reported(place, capsys)["still_open"])
