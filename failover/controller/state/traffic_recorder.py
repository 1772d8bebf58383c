"""Records the leader's traffic history from each status, and says which of its documents are due for the store."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf

from failover.controller.state.shares import DnsShares, dns_shares, share_points
from failover.model.endpoints import PublishedValues
from failover.model.policy import Policy
from failover.model.text import join_abbreviated, run_kind_text
from failover.model.time import Now
from failover.model.traffic_history import (
    MARGIN_S,
    RECENT_S,
    TRAFFIC_KEY,
    MarkKind,
    SharePlace,
    SharePoint,
    TrafficHistory,
    TrafficMark,
)
from failover.model.values import replace
from failover.model.verdict import VerdictKind
from failover.status.document import RecordRow, Status
from failover.status.incident_rows import IncidentRow
from failover.status.suspension_rows import BACKGROUND_RUN_KINDS
from failover.status.times import seconds_of

TRIM_EVERY_S = 300.0
INCIDENT_SLOTS = 20
SAVE_CHANGED_S, SAVE_UNCHANGED_S = 4.0, 30.0
GAP_S = 30.0
"""A longer time between two statuses is recorded as unknown."""
CLOCK_JUMP_S = 2.0


class TrafficRecorder:
    """`points` has the latest shares, for the metrics."""

    def __init__(self) -> None:
        self.continue_from(TrafficHistory(), None)

    def continue_from(self, history: TrafficHistory, stored: Status | None) -> None:
        """Takes over from the last leader. The time without a leader is unknown."""
        self.history = self._saved = history.with_points(history.until, {}, {})
        self.points: Mapping[SharePlace, SharePoint] = {}
        self._verdicts = dict(_verdicts(stored)) if stored and history.series else {}
        self._dns: dict[str, tuple[Sequence[RecordRow], DnsShares]] = {}
        self._values: tuple[Policy, PublishedValues] | None = None
        self._incidents: Sequence[IncidentRow] = ()
        self._runs: set[tuple[str, bool]] | None = None
        self._last: Now | None = None
        self._saved_mono = self._trimmed_mono = -inf

    def mark(self, *marks: TrafficMark) -> None:
        if marks:
            self.history = self.history.with_marks(marks)

    def observe(self, status: Status, policy: Policy, now: Now) -> None:
        self._follow_clock(now)
        at = max(round(now.wall.timestamp(), 1), self.history.until)
        self.mark(*self._verdict_marks(status, at), *self._run_marks(status))
        self._follow_dns(status, policy, at)
        self.points = {
            (row["name"], cluster): point
            for row in status["applications"]
            for cluster, point in share_points(row, self._dns[row["name"]][1], at).items()
        }
        failing_since = {
            (row["name"], one["cluster"]): round(seconds_of(one["since"]), 1)
            for row in status["applications"]
            for one in row.get("failures", ())
        }
        self.history = self.history.with_points(at, self.points, failing_since)
        self._incidents = status.get("incidents", ())
        if now.mono - self._trimmed_mono >= TRIM_EVERY_S:
            starts = (seconds_of(one["began_at"]) - MARGIN_S for one in self._unfiled())
            self.history = self.history.between(min([at - RECENT_S, *starts]), inf)
            self._trimmed_mono = now.mono

    def due(self, now: Now) -> tuple[str, TrafficHistory] | None:
        """The next document to store: the part of an incident that has ended, or else the recent history."""
        history, saved = self.history, self._saved
        if self._last is None or not history.series:
            return None
        for one in self._unfiled():
            start, end = seconds_of(one["began_at"]) - MARGIN_S, seconds_of(one["ended_at"]) + MARGIN_S
            if one["ended_at"] and end <= history.until:
                part, slot = history.between(start, end, one["applications"]), self._free_slot()
                return f"{TRAFFIC_KEY}/{slot}", replace(part, incidents=((one["id"], slot),))
        changed = history.series is not saved.series or history.marks is not saved.marks
        busy = changed or history.incidents != saved.incidents or any(one["hurts"] for one in self._incidents)
        every_s = SAVE_CHANGED_S if busy else SAVE_UNCHANGED_S
        return (TRAFFIC_KEY, history) if now.mono - self._saved_mono >= every_s else None

    def note_stored(self, key: str, stored: TrafficHistory, now: Now) -> None:
        if key == TRAFFIC_KEY:
            self._saved, self._saved_mono = stored, now.mono
        else:
            others = (one for one in self.history.incidents if one[1] != stored.incidents[0][1])
            self.history = replace(self.history, incidents=(*others, *stored.incidents))

    def _kept_incidents(self) -> list[IncidentRow]:
        ended = sorted(
            (one for one in self._incidents if one["ended_at"]), key=lambda one: one["ended_at"] or ""
        )
        return [*ended[-INCIDENT_SLOTS:], *(one for one in self._incidents if not one["ended_at"])]

    def _unfiled(self) -> list[IncidentRow]:
        filed = dict(self.history.incidents)
        return [one for one in self._kept_incidents() if one["id"] not in filed]

    def _free_slot(self) -> int:
        kept = {one["id"] for one in self._kept_incidents() if one["ended_at"]}
        return min(
            set(range(INCIDENT_SLOTS)) - {slot for name, slot in self.history.incidents if name in kept}
        )

    def _follow_clock(self, now: Now) -> None:
        last, self._last = self._last, now
        if last is None:
            jump_s = min(0.0, now.wall.timestamp() - self.history.until)
        else:
            jump_s = (now.wall - last.wall).total_seconds() - (now.mono - last.mono)
            if now.mono - last.mono > GAP_S:
                self.history = self.history.with_points(self.history.until, {}, {})
        if abs(jump_s) > CLOCK_JUMP_S:
            self.history = self.history.shifted(jump_s)

    def _follow_dns(self, status: Status, policy: Policy, at: float) -> None:
        """Computes the shares of the applications whose records have changed, and marks the changes."""
        before, self._dns, reloaded = self._dns, {}, False
        if self._values is None or self._values[0] is not policy:
            self._values, reloaded = (policy, PublishedValues(policy.fleet.clusters)), True
        changes: dict[str, list[str]] = {}
        for application, row in zip(policy.applications, status["applications"], strict=True):
            records, old = before.get(row["name"], (None, None))
            same = records == row["records"] and not reloaded
            new = old if same else dns_shares(application, row["records"], self._values[1])
            self._dns[row["name"]] = (row["records"], new)
            if not same and old is not None and new is not None:
                for clusters, verb in ((old.keys() - new, "seen out of"), (new.keys() - old, "seen in")):
                    if clusters:
                        changes.setdefault(f"{_listed(clusters)} {verb} DNS", []).append(row["name"])
        self.mark(*(TrafficMark(at, MarkKind.CHANGE, text, tuple(names)) for text, names in changes.items()))

    def _verdict_marks(self, status: Status, at: float) -> Iterator[TrafficMark]:
        for (name, cluster), verdict in _verdicts(status):
            if self._verdicts.get((name, cluster), VerdictKind.HEALTHY) != verdict:
                self._verdicts[name, cluster] = verdict
                text = f"{name} in {cluster} is {verdict}" if name else f"{cluster} is {verdict}"
                yield TrafficMark(at, MarkKind.VERDICT, text, (name,) if name else (), cluster)

    def _run_marks(self, status: Status) -> Iterator[TrafficMark]:
        """Suspensions and restores are left out: the mark of their DNS change says the same."""
        known, self._runs = self._runs, set()
        for run in (one for one in status["runs"] if one["run_kind"] not in BACKGROUND_RUN_KINDS):
            for at, closed in ((run["opened_at"], False), (run["closed_at"], True)):
                if at is None:
                    continue
                self._runs.add(key := (run["id"], closed))
                if seconds_of(at) > self.history.until if known is None else key not in known:
                    end = run.get("outcome", "done") if run["state"] == "done" else run["state"]
                    text = (
                        f"{run_kind_text(run['run_kind'])} of {run['domain']}: {end if closed else 'planned'}"
                    )
                    yield TrafficMark(seconds_of(at), MarkKind.RUN, text, tuple(run["applications"]))


def _listed(clusters: Iterable[str]) -> str:
    return join_abbreviated(sorted(clusters), 3)


def _verdicts(status: Status) -> Iterator[tuple[SharePlace, str]]:
    """The known verdicts of clusters (application ""), and of applications in those clusters that serve and should run them."""
    serving = {one["name"] for one in status["clusters"] if one["serves"]}
    for cluster in status["clusters"]:
        if cluster["verdict"] != VerdictKind.UNKNOWN:
            yield ("", cluster["name"]), cluster["verdict"]
    for row in status["applications"]:
        for one in row["clusters"]:
            verdict = one["verdict"] or VerdictKind.UNKNOWN
            if verdict != VerdictKind.UNKNOWN and one["cluster"] in serving and one.get("service"):
                yield (row["name"], one["cluster"]), verdict
