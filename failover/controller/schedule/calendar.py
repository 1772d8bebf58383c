"""Runs the policy's schedules with APScheduler. A missed or failed job counts as unknown, never as healthy.

Jobs run on the event loop, one instance each, and missed runs are merged into one. In APScheduler's default thread pool,
hanging jobs would starve the others.

Only the leader runs the calendar. A new leader learns from the journal how earlier jobs ended, and from `schedule_history`
since when each schedule exists: what came due since then and did not end was missed.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Any

from failover.controller.schedule.jobs import JobRefused, live_problems, run_job
from failover.controller.schedule.schedule_history import ScheduleHistory
from failover.controller.schedule.time_windows import Windows
from failover.model.codec import to_plain
from failover.model.errors import Conflict, FailoverError, Refused, StoreError
from failover.model.ids import Epoch
from failover.model.journal import JobFinished, JournalEntry
from failover.model.policy import Policy
from failover.model.schedule import JobKind, Schedule
from failover.policy.cron import CronError, first_due, trigger_of
from failover.status import document
from failover.supervision import start_task

if TYPE_CHECKING:
    from failover.controller.app import Controller

GRACE_S = 300
DUTY_EVERY_S = 0.5
RETRY_S = 5.0
FIRST_ANSWER_S = 60.0


class Calendar:
    """Runs the schedules of one controller. `validate`: in place of `live_problems`."""

    def __init__(
        self, controller: "Controller", *, validate: Callable[[], Awaitable[str]] | None = None
    ) -> None:
        self._controller = controller
        self._validate = validate or partial(live_problems, controller)
        self._schedules: tuple[Schedule, ...] = ()
        self._last: dict[str, JobFinished] = {}
        self._last_at: dict[str, datetime] = {}
        self._installed: dict[str, Schedule] = {}
        self._refused: dict[str, str] = {}
        self._promises = ScheduleHistory(controller.context.ports.store)
        self._scheduler: Any = None
        self._epoch: Epoch | None = None
        self._noting: set[asyncio.Task[None]] = set()
        self._windows = Windows(controller.context, controller.execute)

    # -- leadership ----------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run until cancelled: active while this controller leads, idle otherwise."""
        context = self._controller.context
        try:
            while True:
                try:
                    await self.follow_duty()
                    if self._epoch is not None:
                        await self._windows.follow()
                    await context.ports.clock.sleep(DUTY_EVERY_S)
                except (StoreError, Conflict) as error:
                    context.notice(
                        "journal.trouble",
                        f"the calendar cannot start, the journal cannot be read: {error}",
                    )
                    await context.ports.clock.sleep(RETRY_S)
        finally:
            self.stop()

    async def follow_duty(self) -> None:
        """Start with a new leadership, and stop with its end. Raises StoreError: then nothing has started."""
        epoch = self._controller.context.leadership.epoch if self._controller.acting else None
        if epoch == self._epoch:
            return
        self._lay_down()
        if epoch is not None:
            await self._begin(epoch)

    def stop(self) -> None:
        """Stop the scheduler and cancel running jobs."""
        self._lay_down()
        if self._scheduler is not None:
            self._scheduler.shutdown(wait=False)
            self._scheduler = None

    def _lay_down(self) -> None:
        """Start no more jobs. Running ones may end: their changes need the lease anyway."""
        self._epoch = None
        self._windows.lay_down()
        self._installed.clear()
        if self._scheduler is not None:
            self._scheduler.remove_all_jobs()

    async def _begin(self, epoch: Epoch) -> None:
        now = self._controller.context.now().wall
        self.remember(self._controller.context.journal.jobs.values())
        await self._promises.load()
        self._start()
        self._epoch = epoch
        missed = [finished for schedule in self._schedules if (finished := self._missed(schedule, now))]
        self._install()
        for finished in missed:
            await self._keep(finished)

    def _start(self) -> None:
        from apscheduler.events import EVENT_JOB_ERROR, EVENT_JOB_MAX_INSTANCES, EVENT_JOB_MISSED
        from apscheduler.schedulers.asyncio import AsyncIOScheduler

        if self._scheduler is None:
            self._scheduler = AsyncIOScheduler(timezone="UTC")
            heard = EVENT_JOB_ERROR | EVENT_JOB_MAX_INSTANCES | EVENT_JOB_MISSED
            self._scheduler.add_listener(self.heard, heard)
            self._scheduler.start()

    def _missed(self, schedule: Schedule, now: datetime) -> JobFinished | None:
        """Journal the jobs that came due while no controller was leading."""
        last = self._last_at.get(schedule.name)
        since = self._promises.since(schedule, otherwise=last)
        if schedule.suspended or since is None or schedule.job is JobKind.SURVIVABILITY:
            return None  # an old survivability report is of no use
        try:
            due = first_due(schedule.cron, schedule.timezone, max(since, last or since))
        except CronError:
            return None
        if due is None or due > now:
            return None
        sentence = f"was due at {due:%Y-%m-%d %H:%M %Z}, and no controller was there to complete it"
        return JobFinished(schedule=schedule.name, result="missed", sentence=sentence)

    # -- schedules -----------------------------------------------------------------------------------------------------

    def update(self, policy: Policy) -> None:
        """Follow the schedules of a new policy."""
        self._schedules = policy.schedules
        if self._epoch is not None:
            self._install()

    def remember(self, entries: Iterable[JournalEntry]) -> None:
        """Load the last results from the journal."""
        for entry in entries:
            if isinstance(entry.entry, JobFinished):
                self._last[entry.entry.schedule] = entry.entry
                self._last_at[entry.entry.schedule] = entry.at

    def _install(self) -> None:
        """Adjust the scheduler to the policy. A job whose times did not change keeps its next run, which may be waiting for
        its jitter.
        """
        wanted = {schedule.name: schedule for schedule in self._schedules if not schedule.suspended}
        for name in [name for name in self._installed if name not in wanted]:
            self._take_out(name)
        self._refused = {name: text for name, text in self._refused.items() if name in wanted}
        for name, schedule in wanted.items():
            former = self._installed.get(name)
            if former is not None and times(former) == times(schedule) and self._scheduler.get_job(name):
                self._scheduler.modify_job(name, args=[schedule])
                self._installed[name] = schedule
            else:
                self._put_in(schedule)
        self._promises.make(wanted.values(), self._controller.context.now().wall)
        self._note(self._save_promises())

    def _put_in(self, schedule: Schedule) -> None:
        name = schedule.name
        try:
            trigger = trigger_of(schedule.cron, schedule.timezone, schedule.jitter_s)
        except CronError as error:
            self._take_out(name)
            if self._refused.get(name) != str(error):
                self._refused[name] = str(error)
                sentence = f"schedule {name} is not valid: {error}"
                self._controller.context.notice("schedule.refused", sentence, about=name, schedule=name)
            return
        self._scheduler.add_job(
            self.run_now,
            trigger,
            args=[schedule],
            id=name,
            coalesce=True,
            max_instances=1,
            misfire_grace_time=GRACE_S,
            replace_existing=True,
            **self._first(schedule),
        )
        self._refused.pop(name, None)
        self._installed[name] = schedule

    def _first(self, schedule: Schedule) -> dict[str, Any]:
        """The first time of a job. Survivability is computed soon after a leader starts."""
        if schedule.job is not JobKind.SURVIVABILITY or schedule.name in self._installed:
            return {}
        return {"next_run_time": datetime.now(UTC) + timedelta(seconds=FIRST_ANSWER_S)}

    def _take_out(self, name: str) -> None:
        if self._installed.pop(name, None) is not None and self._scheduler.get_job(name):
            self._scheduler.remove_job(name)

    async def _save_promises(self) -> None:
        try:
            await self._promises.save(self._epoch)
        except (StoreError, Conflict) as error:
            self._controller.context.note_store_error(error)

    # -- runs ----------------------------------------------------------------------------------------------------------

    async def run_now(self, schedule: Schedule) -> JobFinished:
        """Run one job and journal its result. Unexpected errors are reported by the scheduler (`heard`)."""
        result, sentence = "done", ""
        try:
            sentence = await run_job(self._controller, schedule, self._validate)
        except (JobRefused, Refused) as error:
            result, sentence = "refused", str(error)
        except FailoverError as error:
            result, sentence = "failed", str(error)
        finished = JobFinished(schedule=schedule.name, result=result, sentence=sentence[:500])
        await self._keep(finished)
        return finished

    def heard(self, event: Any) -> None:
        """Handle APScheduler's events: a job that did not run, or that failed unexpectedly."""
        error = getattr(event, "exception", None)
        due = getattr(event, "scheduled_run_time", None) or next(
            iter(getattr(event, "scheduled_run_times", ())), None
        )
        when = f"{due:%Y-%m-%d %H:%M %Z}" if due else "an unknown time"
        if error is not None:
            result, sentence = (
                "failed",
                f"the job of {when} failed unexpectedly: {type(error).__name__}: {error}",
            )
        elif hasattr(event, "scheduled_run_times"):
            result, sentence = "missed", f"was due at {when}, and the previous job had not ended"
        else:
            result, sentence = "missed", f"was due at {when}, and this controller was too late to start it"
        self._note(
            self._keep(JobFinished(schedule=str(event.job_id), result=result, sentence=sentence[:500]))
        )

    def _note(self, work: Any) -> None:
        """Journal a result from code that cannot await."""
        task = start_task(lambda: work, self._controller.context.report_defect)
        self._noting.add(task)
        task.add_done_callback(self._noting.discard)

    async def _keep(self, finished: JobFinished) -> None:
        context = self._controller.context
        self._last[finished.schedule] = finished
        self._last_at[finished.schedule] = context.now().wall
        sentence = f"schedule {finished.schedule}: {finished.result}: {finished.sentence}"
        context.emit_event("schedule.finished", sentence, schedule=finished.schedule)
        try:
            if self._controller.acting:
                await context.append([("", finished)])
        except StoreError as error:
            context.emit_event("journal.trouble", str(error))

    # -- events and status ---------------------------------------------------------------------------------------------

    def rows(self) -> list[document.Schedule]:
        """The rows for `status`. Any result but `done` reads as unknown."""
        return [*(self._row(schedule) for schedule in self._schedules), *self._windows.rows()]

    def _row(self, schedule: Schedule) -> document.Schedule:
        last = self._last.get(schedule.name)
        job = self._scheduler.get_job(schedule.name) if self._scheduler is not None else None
        due = getattr(job, "next_run_time", None)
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
