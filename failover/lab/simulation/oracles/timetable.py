"""Checks that a simulated controller adopts pushed policies, runs scheduled jobs and applies time windows promptly.

Only fleets with a timetable are checked: their policy has a schedule `report`, and a time window `peak` that opens every hour.
The class is an oracle, which watches the simulation's events for violations of I29 in docs/development/invariants.md.
"""

from collections.abc import Iterator
from datetime import timedelta

from failover.lab.simulation import trace
from failover.lab.simulation.world import SimulatedWorld
from failover.model.journal import JobFinished, RunOpened

from .base import DECISION_DELAY_S, Oracle, Runs, found_after_crash

PUSH_S, REPORT_S, WINDOW_S = 5.0, 80.0, 45.0
"""The seconds allowed for adopting a pushed policy (a poll of the store), for the next result of the schedule `report` (a minute
plus jitter), and for applying a time window (a plan and its retry).
"""


class TimetableIsKept(Oracle):
    """Checks the deadlines. Time counts only while one controller leads without interruption and can write its journal."""

    invariant, about = (
        "I29",
        (
            "the controller must use the stored policy, and record a result for every schedule that is due. Each "
            "time window of the policy must take effect, or `status` must say why not"
        ),
    )
    sees_reads = True

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.since: dict[tuple[str, str], float] = {}
        """By controller and pending task: since when the task has been pending."""
        self.looked_at, self.furthest = 0.0, timedelta()
        """`furthest`: the wall clock's greatest offset so far. If the clock is set back from there, the next job is due much
        later.
        """

    def see(self, event: trace.Event) -> None:
        """Check finished jobs and the runs of time windows, and report tasks that have been pending for too long."""
        if self.world.to_push is None:
            return
        entry = event.entry.entry if isinstance(event, trace.Journaled) else None
        if isinstance(entry, JobFinished):
            self.must(
                bool(entry.sentence),
                event.at,
                f"schedule {entry.schedule} has the result {entry.result}, but gives no reason",
            )
            self.since.pop((event.holder, f"schedule {entry.schedule} has no result"), None)
        if isinstance(entry, RunOpened) and entry.actor.endswith("/peak") and not found_after_crash(event):
            self.must(
                self._in_window(DECISION_DELAY_S),
                event.at,
                "a run for a time window started outside that window",
            )
        self.furthest = max(self.furthest, self.world.clock.wall_offset)
        if isinstance(event, trace.ControllerEvent) and event.what == "thawed":
            self.since = {}
        if event.at - self.looked_at >= 1.0 or isinstance(event, trace.FaultSwitched):
            limits, self.looked_at = dict(self._pending_tasks()), event.at
            self.since = {key: self.since.get(key, event.at) for key in limits}
            for key, since in self.since.items():
                self.must(
                    event.at - since <= limits[key],
                    event.at,
                    f"{key[0]}: {key[1]}. This has lasted too long, since simulation time {since:.0f} s",
                )

    def _pending_tasks(self) -> Iterator[tuple[tuple[str, str], float]]:
        """Yield ((controller, description), allowed seconds) for each task that the leader has yet to do."""
        world, process, disk = self.world, self.world.acting, self.world.disk
        controller = process.controller if process is not None and process.responsive else None
        if process is None or controller is None or not controller.acting or disk.trouble or disk.tearing:
            return
        if controller.policy.generation != (stored := world.stored_revision()[1]):
            yield (process.holder, f"the stored policy {stored} has not taken effect"), PUSH_S
        if world.clock.wall_offset == self.furthest:
            yield (process.holder, "schedule report has no result"), REPORT_S
        if self._in_window():
            row = controller.calendar.rows()[-1]
            if row["result"] != "applied" and not row["sentence"]:
                yield (
                    (
                        process.holder,
                        "a time window of the policy has not taken effect, and `failover status` gives no reason",
                    ),
                    WINDOW_S,
                )

    def _in_window(self, grace_s: float = 0.0) -> bool:
        """True during the time window, which opens at the same minute of every hour. Computed independently of the controller's
        code.
        """
        (window,) = self.world.policy.applications[-1].windows
        began_s = int(window.cron.split()[0]) * 60
        return (self.world.clock.now().wall.timestamp() - began_s) % 3600 < window.duration_s + grace_s
