"""Starts the policy's scheduled jobs, such as a nightly validation or a drill, and journals their results.

A missed or failed job counts as unknown, never as healthy. APScheduler's triggers say when a job is due, and the `Clock` port
gives the time. Jobs run on the event loop, one instance each, and missed start times are merged into one.

Only the leader runs the calendar. A new leader reads earlier results from the journal, and each schedule's start date from
`schedule_history`. A job that came due since then and has no result was missed, except for a drill that may still start late.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial

from failover.controller.schedule.drill_times import drill_of, schedules_of, skipped_drill_entries
from failover.controller.schedule.jobs import Execute, JobRefused, live_problems, run_job
from failover.controller.schedule.schedule_history import ScheduleHistory
from failover.controller.schedule.time_windows import Windows
from failover.controller.state.context import Context
from failover.controller.watchdog import WORK_S
from failover.model.codec import to_plain
from failover.model.drills import DrillMethod
from failover.model.errors import Conflict, FailoverError, Refused, StoreError
from failover.model.ids import Epoch
from failover.model.journal import JobFinished, JournalEntry
from failover.model.policy import Policy
from failover.model.schedule import CHECKS, JobKind, Schedule
from failover.policy.cron import CronError, first_due, trigger_of
from failover.status import document
from failover.supervision import Report, start_task

GRACE_S = 300
"""A job that would start later than this counts as missed."""
POLL_EVERY_S = 0.5
RETRY_S = 5.0
FIRST_SURVIVABILITY_S = 60.0
"""The delay between a leader's start and its first survivability check."""
REPEAT_S = 300.0
"""A check that failed, was missed or found a broken objective is repeated this often, so that its page ends with its cause."""

DRILL_DELAY_MAX = timedelta(hours=1)
CALM_S = 30.0
"""How long a delayed drill waits after a run, so that inventories and checks can catch up."""


@dataclass(slots=True)
class Job:
    """An active schedule. `following(previous, now)` computes its next cron time; `due` is its next start, with jitter."""

    schedule: Schedule
    following: Callable[[datetime | None, datetime], datetime | None]
    due: datetime | None = None


class Calendar:
    """Runs the schedules of the current policy.

    `command` executes an API command for a job. `validate`, if given, replaces `live_problems` in validation jobs.
    """

    def __init__(
        self,
        context: Context,
        command: Execute,
        status: Callable[[], document.Status],
        *,
        validate: Callable[[], Awaitable[str]] | None = None,
    ) -> None:
        self._context, self._command = context, command
        self._validate = validate or partial(live_problems, context, status)
        self._policy: Policy | None = None
        self._jobs: dict[str, Job] = {}
        self._refused: dict[str, str] = {}
        self._last: dict[str, JobFinished] = {}
        self._last_at: dict[str, datetime] = {}
        self._unjournaled: dict[str, tuple[JobFinished, JournalEntry | None]] = {}
        """By schedule: a result that the store has refused, and the journal's last result at that time."""
        self._history = ScheduleHistory(context.ports.store)
        self._epoch: Epoch | None = None
        self._running: dict[str, asyncio.Task[None]] = {}
        self._waiting: dict[str, asyncio.Task[None]] = {}
        """Drills that wait for a run. The next leader takes their wait over."""
        self._tasks: set[asyncio.Task[None]] = set()
        self._windows = Windows(context, command)

    # -- leadership ----------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run until cancelled: active while this controller leads, idle otherwise."""
        context = self._context
        starter = start_task(
            self._start_jobs, context.report_defect, restart=True
        )  # waits for no window's plan
        try:
            while True:
                try:
                    await self._keep_up()
                    await context.ports.clock.sleep(POLL_EVERY_S)
                except (StoreError, Conflict) as error:
                    sentence = f"scheduled jobs cannot start, because the journal cannot be read: {error}"
                    context.notice("journal.trouble", sentence)
                    await context.ports.clock.sleep(RETRY_S)
        finally:
            self._stop_scheduling()
            for task in (starter, *self._tasks):
                task.cancel()

    async def _keep_up(self) -> None:
        with self._context.ports.watchdog.turn("the scheduler", WORK_S, must_succeed=False):
            await self._follow_leadership()
            if self._epoch is not None:
                await self._journal_again()
        if self._epoch is not None:
            # This plans for each application that is due, and each plan has its own time limits.
            await self._windows.follow()

    async def _follow_leadership(self) -> None:
        """Starts the schedules on becoming leader, and stops them when leadership ends. Raises StoreError before anything has
        started.
        """
        context, now = self._context, self._context.now()
        epoch = context.leadership.epoch if context.leadership.acting(now) else None
        if epoch == self._epoch:
            return
        self._stop_scheduling()
        if epoch is None:
            return
        self.remember(context.journal.jobs.values())
        await self._history.load()
        self._epoch = epoch
        overdue = [
            (one, due) for one in schedules_of(context.policy) if (due := self._overdue(one, now.wall))
        ]
        self._install()
        for schedule, due in overdue:
            if (until := latest_drill_start(context, schedule, due)) is not None and now.wall < until:
                self._start_waiting(schedule, until, taken_over=True)
            else:
                sentence = (
                    f"was due at {due:%Y-%m-%d %H:%M %Z}, but no controller was available to complete it"
                )
                await self._keep(JobFinished(schedule=schedule.name, result="missed", sentence=sentence))

    def _stop_scheduling(self) -> None:
        """Start no more jobs. Running ones may end: their changes need the lease anyway."""
        self._epoch, self._jobs, self._unjournaled = None, {}, {}
        self._windows.clear_cache()
        for name in list(self._waiting):
            self._waiting.pop(name).cancel()

    def remember(self, entries: Iterable[JournalEntry]) -> None:
        """Load the last results from the journal."""
        for entry in entries:
            if isinstance(entry.entry, JobFinished):
                self._last[entry.entry.schedule] = entry.entry
                self._last_at[entry.entry.schedule] = entry.at

    def _overdue(self, schedule: Schedule, now: datetime) -> datetime | None:
        """The time at which a job came due that no controller has completed."""
        last = self._last_at.get(schedule.name)
        since = self._history.since(schedule, otherwise=last)
        if schedule.suspended or since is None or schedule.job is JobKind.SURVIVABILITY:
            return None  # an old survivability report is of no use
        try:
            due = first_due(schedule.cron, schedule.timezone, max(since, last or since))
        except CronError:
            return None
        return due if due is not None and due <= now else None

    # -- schedules -----------------------------------------------------------------------------------------------------

    def _install(self) -> None:
        """Rebuilds the jobs from the current policy. A job whose times did not change keeps its next start, with its jitter."""
        self._policy, now = self._context.policy, self._context.now().wall
        wanted = [one for one in schedules_of(self._policy) if not one.suspended]
        before, told, self._jobs, self._refused = self._jobs, self._refused, {}, {}
        for schedule in wanted:
            name, former = schedule.name, before.get(schedule.name)
            try:
                job = self._jobs[name] = Job(schedule, trigger_of(*times(schedule)).get_next_fire_time)
            except CronError as error:
                self._refused[name] = str(error)
                if told.get(name) != str(error):
                    sentence = f"schedule {name} is not valid: {error}"
                    self._context.notice("schedule.refused", sentence, about=name, schedule=name)
                continue
            if former is not None and times(former.schedule) == times(schedule):
                job.due = former.due
            elif former is None and schedule.job is JobKind.SURVIVABILITY:
                job.due = now + timedelta(seconds=FIRST_SURVIVABILITY_S)
            else:
                job.due = self._next_due(job, None, now)
        if not any(one.job is JobKind.SURVIVABILITY for one in wanted):
            self._context.survives = None  # nothing would ever replace this result
        self._history.make(wanted, now)
        self._start(self._save_history)

    def _next_due(self, job: Job, previous: datetime | None, now: datetime) -> datetime | None:
        due, jitter_s = job.following(previous, now), job.schedule.jitter_s
        if due and jitter_s and (after := job.following(None, due + timedelta(seconds=1))):
            # Intervals differ, as after minute 56 of `*/7`. A start that came after the next one would lose that.
            jitter_s = min(jitter_s, after.timestamp() - due.timestamp() - 1)
        return due and due + timedelta(seconds=self._context.ports.random.uniform(0, jitter_s))

    async def _save_history(self) -> None:
        try:
            await self._history.save(self._epoch)
        except (StoreError, Conflict) as error:
            self._context.note_store_error(error)

    # -- jobs ----------------------------------------------------------------------------------------------------------

    async def _start_jobs(self) -> None:
        while True:
            if self._epoch is not None and self._policy is not self._context.policy:
                self._install()
            now = self._context.now().wall
            for job in self._jobs.values():
                latest = None
                while job.due is not None and job.due <= now:
                    latest, job.due = job.due, self._next_due(job, job.due, now)
                if latest is not None:
                    self._start_job(job.schedule, latest, now)
                elif self._should_repeat(job.schedule, now):
                    self._start_job(job.schedule, now, now)
            await self._context.ports.clock.sleep(POLL_EVERY_S)

    def _should_repeat(self, schedule: Schedule, now: datetime) -> bool:
        """Whether to repeat a failed check now.

        Repeats wait for the end of a run or pause: the job would be refused, and that result would overwrite the failure.
        """
        context, name = self._context, schedule.name
        if schedule.job not in CHECKS or name not in self._last:
            return False
        if abs((now - self._last_at[name]).total_seconds()) < REPEAT_S:  # the clock may have been set back
            return False
        if (name in self._running and not self._running[name].done()) or context.runs_under_way():
            return False
        failed = self._last[name].result in ("failed", "missed")
        if schedule.job is not JobKind.SURVIVABILITY:
            return failed and context.operator_state.pause is None
        return failed or (context.survives is not None and bool(context.survives[1].broken))

    def _start_job(self, schedule: Schedule, due: datetime, now: datetime) -> None:
        name, when = schedule.name, f"{due:%Y-%m-%d %H:%M %Z}"

        note, broke = (
            partial(self._record_in_background, name),
            partial(self._record_defect, name, job=f"the job of {when}"),
        )
        if name in self._running and not self._running[name].done():
            note("missed", f"was due at {when}, and the previous job had not ended")
        elif (now - due).total_seconds() > GRACE_S:
            note("missed", f"was due at {when}, and this controller was too late to start it")
        elif (until := latest_drill_start(self._context, schedule, due)) is not None:
            self._start_waiting(schedule, until, taken_over=False)
        else:
            self._running[name] = self._start(partial(self.run_now, schedule), broke)

    def _start_waiting(self, schedule: Schedule, until: datetime, *, taken_over: bool) -> None:
        """Starts a task that runs a drill once the controller is idle, or at `until` at the latest."""
        name = schedule.name

        async def wait_and_run() -> None:
            await wait_until_idle(self._context, schedule, until, taken_over=taken_over)
            del self._waiting[name]
            if name in self._jobs:
                await self.run_now(schedule)
            else:
                sentence = "the drill did not start: it was suspended or removed from the policy while it waited for another run to end"
                await self._keep(JobFinished(schedule=name, result="refused", sentence=sentence))

        self._waiting[name] = self._running[name] = self._start(
            wait_and_run, partial(self._record_defect, name)
        )

    def _record_in_background(self, name: str, result: str, sentence: str) -> None:
        self._start(partial(self._keep, JobFinished(schedule=name, result=result, sentence=sentence[:500])))

    def _record_defect(self, name: str, error: Exception, job: str = "the job") -> None:
        self._record_in_background(
            name, "failed", f"{job} failed unexpectedly: {type(error).__name__}: {error}"
        )

    def _start(
        self, work: Callable[[], Awaitable[object]], report: Report | None = None
    ) -> asyncio.Task[None]:
        task = start_task(work, report or self._context.report_defect)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def run_now(self, schedule: Schedule) -> JobFinished:
        """Run one job and journal its result. Raises only unexpected errors."""
        try:
            result, sentence = "done", await run_job(self._context, schedule, self._command, self._validate)
        except (JobRefused, Refused) as error:
            result, sentence = "refused", str(error)
        except FailoverError as error:
            result, sentence = "failed", str(error)
        finished = JobFinished(schedule=schedule.name, result=result, sentence=sentence[:500])
        await self._keep(finished)
        return finished

    async def _keep(self, finished: JobFinished) -> None:
        """Remembers a job's result, emits an event, and journals the result if this controller leads."""
        context = self._context
        self._last[finished.schedule] = finished
        self._last_at[finished.schedule] = context.now().wall
        sentence = f"schedule {finished.schedule}: {finished.result}: {finished.sentence}"
        context.emit_event("schedule.finished", sentence, schedule=finished.schedule)
        await self._journal(finished)

    async def _journal(self, finished: JobFinished) -> None:
        context = self._context
        before = context.journal.jobs.get(finished.schedule)
        try:
            if context.leadership.acting(context.now()):
                await context.append([*skipped_drill_entries(context, finished), ("", finished)])
        except StoreError as error:
            self._unjournaled[finished.schedule] = (finished, before)
            context.emit_event("journal.trouble", str(error))

    async def _journal_again(self) -> None:
        """Journals one result that the store has refused. Without it, the next leader would report its job as missed."""
        if self._unjournaled and not self._context.journal_trouble:
            name, (finished, before) = self._unjournaled.popitem()
            if self._context.journal.jobs.get(name) == before:  # neither it nor a later one has landed
                await self._journal(finished)

    # -- status --------------------------------------------------------------------------------------------------------

    def rows(self) -> list[document.ScheduleRow]:
        """The rows for `status`. Any result but `done` reads as unknown."""
        return [*(self._row(schedule) for schedule in self._context.policy.schedules), *self._windows.rows()]

    def _row(self, schedule: Schedule) -> document.ScheduleRow:
        last = self._last.get(schedule.name)
        due = self._jobs[schedule.name].due if schedule.name in self._jobs else None
        result = None if last is None else "done" if last.result == "done" else f"unknown ({last.result})"
        sentence = last.sentence if last else ""
        if schedule.name in self._refused:
            result, sentence = "unknown (not scheduled)", self._refused[schedule.name]
        return {
            "name": schedule.name,
            "job": schedule.job.value,
            "next": "suspended" if schedule.suspended else to_plain(due) if due else None,
            "result": result,
            "sentence": sentence,
            "at": to_plain(self._last_at.get(schedule.name)),
        }


def times(schedule: Schedule) -> tuple[str, str, float]:
    """Everything that decides when a schedule is due."""
    return (schedule.cron, schedule.timezone, schedule.jitter_s)


def latest_drill_start(context: Context, schedule: Schedule, due: datetime) -> datetime | None:
    """Returns the latest time at which a delayed drill may start, at most halfway to its next due time.

    None for a job that never waits, or a drill that has already begun.
    """
    drill = drill_of(context.policy, schedule.name)
    if drill is None or drill.how is DrillMethod.PLAN:
        return None
    if any(one.began_at >= due for one in context.journal.drills.of(drill.name)):
        return None
    again = first_due(schedule.cron, schedule.timezone, due + timedelta(seconds=1))
    return due + min(DRILL_DELAY_MAX, (again - due) / 2 if again else DRILL_DELAY_MAX)


async def wait_until_idle(context: Context, schedule: Schedule, until: datetime, *, taken_over: bool) -> None:
    """Delays a drill until no run has been open for `CALM_S`, at most until `until`.

    `taken_over`: the drill came due under an earlier leader, and this leader may still lack votes and inventories.
    """

    def is_busy() -> bool:
        return bool(context.open_runs()) or (taken_over and context.judgement.warm_up is not None)

    if not (taken_over or is_busy()) or context.journal.drills.under_way is not None:
        return
    what = (
        f"run {context.open_runs()[0].id}"
        if context.open_runs()
        else "the new leader's first probe results and inventories"
    )
    sentence = f"schedule {schedule.name} waits for {what}, at most until {until:%H:%M} UTC"
    context.emit_event("drill.waits", sentence, schedule=schedule.name)
    busy_at = context.now().mono
    while context.now().wall < until and context.now().mono - busy_at < CALM_S:
        await context.ports.clock.sleep(1.0)
        busy_at = context.now().mono if is_busy() else busy_at
