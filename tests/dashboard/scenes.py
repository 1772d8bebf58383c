"""Stores that the real controller has written in virtual time: a healthy fleet, a drill, and each kind of incident."""

import asyncio
import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cache
from typing import Any

from failover.cli.actions.drills import find_report
from failover.cli.actions.fleet_report import journal_extent
from failover.controller.status.outlook import LossOutlook
from failover.dashboard import pages
from failover.dashboard.fleet_report import FleetReport, fleet_report
from failover.dashboard.incident_report import incident_report
from failover.dashboard.overview import highlighted_run
from failover.dashboard.run_view import run_view
from failover.execution.runs.fold import fold
from failover.lab.virtual import run_virtual
from failover.model.codec import to_plain
from failover.model.drills import DRILLS
from failover.model.policy import Mode, Policy
from failover.model.traffic_history import TrafficHistory, traffic_history_from
from failover.status.times import seconds_of
from failover.store.incident_entries import incident_entries
from failover.store.status_reading import entries_in
from tests.controller.test_drills import drilled, end, held_away
from tests.dashboard.fleets import WatchedFleet
from tests.support.database_fleet import NORTH, SOUTH, WEST, DatabaseFleet
from tests.support.policies import WEB


@dataclass
class Scene:
    """A place and its reader in one."""

    status: Any
    history: TrafficHistory
    rows: list[Any]

    @contextmanager
    def reader(self) -> Iterator[Scene]:
        yield self

    def entries(self, *, after: int = 0, run: str | None = None, limit: int = 10_000) -> list[Any]:
        return [row for row in self.rows if row["sequence"] > after and run in (None, row["run"])][:limit]

    def head(self) -> tuple[int, str]:
        return self.rows[-1]["sequence"], self.rows[-1]["hash"]

    def document(self, key: str) -> Any:
        return {"status": self.status}[key]

    def leader(self) -> None:
        return None

    def report(self, since: datetime | None = None, until: datetime | None = None) -> FleetReport:
        until = until or datetime.fromisoformat(self.status["at"])
        outlook = self.status["outlook"]
        return fleet_report(
            self.status,
            outlook and {"outcomes": outlook["regions"]},
            entries_in(self, run=DRILLS),
            journal_extent(self),
            since=since or until - timedelta(days=90),
            until=until,
        )


def with_ledger(policy: Policy) -> Policy:
    """Adds an application that runs everywhere, and has no database."""
    (shop,) = policy.applications
    ledger = replace(
        shop,
        name="ledger",
        mode=Mode.AUTO,
        rto_s=120.0,
        databases=(),
        workloads=(replace(shop.workloads[0], ref=replace(WEB, name="ledger")),),
        dns=(replace(shop.dns[0], name="ledger.example.test."),),
    )
    return replace(policy, applications=(shop, ledger))


async def _nothing(fleet: DatabaseFleet) -> None:
    pass


async def _drill(fleet: DatabaseFleet) -> None:
    await held_away(fleet)
    await end(fleet)


async def _lose_provider(fleet: DatabaseFleet) -> None:
    fleet.kill(NORTH)
    fleet.kill(SOUTH)


async def _lose_two_regions(fleet: DatabaseFleet) -> None:
    fleet.kill(SOUTH)
    fleet.kill_cluster(WEST)


async def _lag_then_loss(fleet: DatabaseFleet) -> None:
    await _drill(fleet)
    fleet.faults(SOUTH).cut = True
    await fleet.clock.sleep(60)
    fleet.kill(NORTH)


async def _errors(fleet: DatabaseFleet) -> None:
    fleet.paths.application_errors["shop", SOUTH] = 0.3


async def _false_alarm(fleet: DatabaseFleet) -> None:
    fleet.paths.dark.update((vantage, NORTH) for vantage in ("control", "elsewhere", "v-west"))


async def _lose_west(fleet: DatabaseFleet) -> None:
    fleet.kill_cluster(WEST)


async def _quota_then_loss(fleet: DatabaseFleet) -> None:
    for name in (NORTH, SOUTH):
        fleet.clusters[name].faults.no_node = True
    fleet.kill_cluster(WEST)


STORIES = {
    "healthy": (_nothing, {}),
    "drilled": (_drill, {"beside": True}),
    "evacuated": (_lose_west, {}),
    "provider": (_lose_provider, {}),
    "two-regions": (_lose_two_regions, {}),
    "database": (_lag_then_loss, {"beside": True}),
    "errors": (_errors, {}),
    "false-alarm": (_false_alarm, {}),
    "approval": (_lose_west, {"mode": Mode.APPROVE}),
    "no-capacity": (_quota_then_loss, {}),
}
"""By name: what happens, and the settings of shop."""


class _WatchedDatabaseFleet(DatabaseFleet):
    def __init__(self, policy: Policy) -> None:
        super().__init__(policy)
        self._pace = WatchedFleet(policy)._pace


@cache
def _played(name: str) -> str:
    story, settings = STORIES[name]
    shop = {"rto_s": 60.0, "mode": settings.get("mode", Mode.AUTO)}
    policy = with_ledger(drilled(beside=settings.get("beside", False), shop=shop, hold_s=10.0))
    if not settings.get("beside"):
        policy = replace(
            policy, applications=tuple(replace(row, databases=()) for row in policy.applications)
        )

    async def play() -> str:
        fleet = _WatchedDatabaseFleet(policy)
        await fleet.start()
        await fleet.clock.sleep(40)
        await story(fleet)
        await fleet.clock.sleep(90)
        outlook = LossOutlook(fleet.controller.context)
        computing = asyncio.create_task(outlook.run())
        await fleet.clock.sleep(5)
        computing.cancel()
        status = json.loads(fleet.disk.documents["status"][1])
        recorded = {
            "status": status | {"controller": "acting", "outlook": outlook.row()},
            "traffic": json.loads(fleet.disk.documents["traffic"][1]),
            "rows": [to_plain(entry) for entry in await fleet.controller.ports.store.entries()],
        }
        await fleet.stop()
        return json.dumps(recorded)

    return run_virtual(play())


def scene(name: str) -> Scene:
    recorded = json.loads(_played(name))
    return Scene(recorded["status"], traffic_history_from(recorded["traffic"]), recorded["rows"])


def _crowded() -> Scene:
    """The scene `approval` with 50 applications in 8 regions, and long names."""
    text = _played("approval").replace("shop", "customer-recommendations-and-search-indexing-frontend")
    recorded = json.loads(text.replace("west", "australia-southeast"))
    status, history = recorded["status"], traffic_history_from(recorded["traffic"])
    regions = ("us-east-1", "us-west-2", "eu-central-1", "ap-northeast-1", "germanywestcentral")
    status["clusters"] += [
        status["clusters"][1] | {"name": f"prod-{name}", "region": name} for name in regions
    ]
    ledger, series = status["applications"][1], dict(history.series)
    for number in range(48):
        own = [f"prod-{name}" for name in (regions * 2)[number % 5 :][: 2 + number % 3]]
        places = [ledger["clusters"][1] | {"cluster": name} for name in own]
        status["applications"].append(ledger | {"name": f"service-{number}", "clusters": places})
        points = tuple(point._replace(traffic=1 / len(own)) for point in series["ledger", SOUTH])
        series |= {(f"service-{number}", name): points for name in own}
    return Scene(status, replace(history, series=series), recorded["rows"])


def pages_of(name: str) -> dict[str, str]:
    """The scene's live page, its fleet's report, and the reports of its last incident and drill."""
    recorded = _crowded() if name == "crowded" else scene(name)
    status, view = recorded.status, None
    now = seconds_of(status["at"])
    if run := highlighted_run(status, now):
        entries = entries_in(recorded, run=run["id"])
        view = run_view(fold(entries)[run["id"]], entries)
    live = pages.overview_page(status, view, now, history=recorded.history)
    report = recorded.report()
    documents = {
        "live": live.html.replace(pages.CLOCK, f'<span id="clock">{live.clock}</span>'),
        "fleet": pages.fleet_page(report),
    }
    for row in status["incidents"][-1:]:
        made = incident_report(row, status, recorded.history, incident_entries(recorded, row))
        documents["incident"] = pages.incident_page(made, recorded.history, report.incidents[-1].objectives)
    if report.drills:
        documents["drill"] = pages.drill_page(find_report(recorded, "last"))
    return documents
