"""Keeps the incidents between two statuses, and hands them to the next leader together with the applications' clocks."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, TypedDict, cast

import msgspec

from failover.controller.state.context import Context
from failover.controller.state.steady_clock import JumpFreeWallClock
from failover.model.codec import canonical_json, to_plain
from failover.model.ids import ApplicationName
from failover.status.causes import IncidentCause
from failover.status.document import Status
from failover.status.incident_rows import IncidentRow
from failover.status.incidents import fold_incidents, without_harm

INCIDENTS_KEY = "incidents"
CLOCK_KEPT_S = 600.0
"""After this long without a leader, as after a restore, a failure may well be another one."""
TIME_KEYS = frozenset(
    {"began_at", "failed_from", "failed_until", "ended_at", "quiet_since", "since", "until"}
)


class StoredClock(TypedDict):
    """A `FailureClock`, relative to the time of its document."""

    age_s: float
    due_in_s: float
    rang: bool


class StoredIncidents(TypedDict):
    at: datetime
    incidents: list[IncidentRow]
    clocks: dict[str, StoredClock]


class IncidentLog:
    """Every controller folds its own statuses, so that it can page without a store. The leader's incidents prevail."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._rows: list[IncidentRow] = []
        self._wall = JumpFreeWallClock()
        self.outline: tuple[object, ...] = ()
        """Changes with whatever must be stored at once."""

    def rows(self) -> list[IncidentRow]:
        """The incidents. Their times follow a jump of the wall clock, so that durations stay right."""
        now = self._context.now()
        if jump := self._wall.jump(now):
            self._wall.accept(now)
            self._rows = _shifted(self._rows, jump)
        return self._rows

    @property
    def is_active(self) -> bool:
        return bool(self._context.services.clocks) or any(not one["ended_at"] for one in self._rows)

    def advance(self, status: Status, causes: Sequence[IncidentCause]) -> None:
        """Folds this status in, and writes the result into it."""
        status["incidents"] = self._rows = fold_incidents(self.rows(), causes, status)
        self.outline = (
            *(
                (
                    one["id"],
                    one["began_at"],
                    one["quiet_since"],
                    one["ended_at"],
                    one["hurts"],
                    len(one["causes"]),
                )
                for one in self._rows
            ),
            *((name, one.rang) for name, one in self._context.services.clocks.items()),
        )

    def dump(self) -> str:
        now = self._context.now()
        clocks = {
            str(name): StoredClock(age_s=now.mono - one.since, due_in_s=one.due_at - now.mono, rang=one.rang)
            for name, one in self._context.services.clocks.items()
        }
        return canonical_json(StoredIncidents(at=now.wall, incidents=self.rows(), clocks=clocks))

    def restore(self, text: str, *, with_clocks: bool) -> None:
        """Continues from a stored document. A damaged one is reported and skipped: it must not keep a leader from acting."""
        context, now = self._context, self._context.now()
        try:
            stored = msgspec.json.decode(text, type=StoredIncidents)
            age = now.wall - stored["at"]
            # A document from the future was written by a machine whose clock is ahead.
            rows = _shifted(
                [_unobserved(one, to_plain(stored["at"])) for one in stored["incidents"]],
                min(age, timedelta()),
            )
        except (msgspec.DecodeError, ValueError, TypeError) as error:
            if with_clocks:
                context.emit_event(
                    "incidents.unreadable", f"the stored incidents are unreadable, and begin anew: {error}"
                )
            return
        self._rows = [*rows, *(one for one in self.rows() if _is_news(one, rows))]
        if with_clocks and (age_s := max(0.0, age.total_seconds())) <= CLOCK_KEPT_S:
            at = now.mono - age_s
            for name, one in stored["clocks"].items():
                context.services.resume(
                    ApplicationName(name), at - one["age_s"], at + one["due_in_s"], rang=one["rang"]
                )


def _unobserved(row: IncidentRow, at: str) -> IncidentRow:
    """The time after `at` does not count as failing. A wait for the end goes on, so that restarts cannot keep a page open."""
    return row if row["ended_at"] else without_harm(row, at)


def _is_news(own: IncidentRow, stored: Sequence[IncidentRow]) -> bool:
    """Whether this controller has seen an incident begin that the leader has not stored."""
    keys, applications = {one["key"] for one in own["causes"]}, set(own["applications"])
    return (
        own["quiet_since"] is None
        and all(one["id"] != own["id"] for one in stored)
        and all(
            applications.isdisjoint(one["applications"])
            and keys.isdisjoint(cause["key"] for cause in one["causes"])
            for one in stored
            if not one["ended_at"]
        )
    )


def _shifted(rows: Sequence[IncidentRow], by: timedelta) -> list[IncidentRow]:
    def shift(row: Any) -> dict[str, Any]:
        return {
            key: to_plain(datetime.fromisoformat(value) + by) if value and key in TIME_KEYS else value
            for key, value in row.items()
        }

    return [
        cast(
            "IncidentRow",
            shift(one)
            | {"causes": list(map(shift, one["causes"])), "clients": list(map(shift, one["clients"]))},
        )
        for one in rows
    ]
