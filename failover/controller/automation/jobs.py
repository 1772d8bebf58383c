"""The base class and the runner of automation's background jobs, such as repairing DNS drift or stopping an old primary.

A job says which work is due, and plans it. The runner checks the plan against the safety rules (guards), records it as a new
run, and counts the attempt so that retries back off.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Hashable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import TypeVar

from failover.controller.automation.attempts import Attempts
from failover.controller.decisions.open_run import open_on_verdicts, open_run
from failover.controller.state.context import Context
from failover.controller.watchdog import WORK_S
from failover.execution.guards.admission import check_applications
from failover.model.errors import Refused, StoreError
from failover.model.journal import AUTOMATION
from failover.model.plan import Plan
from failover.model.reasons import Refusal
from failover.model.snapshot import Snapshot
from failover.model.values import value_type
from failover.supervision import cancel_and_wait, start_task

Work = TypeVar("Work")
DueWork = Callable[[], Awaitable[None]]


@value_type
class Proposal:
    """A job's plan, before the guards have seen it."""

    plan: Plan
    snapshot: Snapshot | None
    """The fleet state that the plan was made from.

    None when fencing a database or suspending a CronJob, which must not wait for an application's mode or current run.
    """
    reason: str = ""
    cited: tuple[str, ...] | None = None
    """The evidence for the journal. By default, the verdicts on the plan's source clusters."""


class AutomationJob[Work](ABC):
    """One kind of run that automation opens, such as the repair of a zone. `Work` is what one run is about, such as that zone."""

    starts_at_once = True
    """If False, the run starts with the next tick, after the status has shown its cause."""

    def __init__(self, context: Context, attempts: Attempts) -> None:
        self.context, self.attempts = context, attempts

    @abstractmethod
    def due(self) -> Work | None:
        """Return the next work that `attempts` allows. Called on every tick, so it must do no I/O."""

    @abstractmethod
    async def plan(self, work: Work) -> Proposal | None:
        """Plan the work, or return None if no run is needed after all."""

    def keys(self, work: Work) -> Iterable[Hashable]:
        """The keys under which `attempts` counts this work."""
        return (work,)

    def select(self, allowed: Plan) -> Plan | None:
        """Return what to run of `allowed`, or None. `allowed` is the plan without the applications that the guards refused."""
        return None if allowed.is_empty else allowed

    def refused(self, work: Work, refusals: Sequence[Refusal]) -> None:  # noqa: B027
        """Called when the guards refuse the whole run. Does nothing by default, since `status` shows most jobs' pending work."""


class JobRunner:
    """Runs jobs one after another in a background task. Jobs that must not wait for each other need a runner each."""

    def __init__(self, context: Context, on_opened: Callable[[], None] = lambda: None) -> None:
        self._context, self._on_opened = context, on_opened
        self._task: asyncio.Task[None] | None = None

    @property
    def busy(self) -> bool:
        return self._task is not None and not self._task.done()

    def consider(self, job: AutomationJob[Work]) -> None:
        """Start the job if the runner is free and work is due."""
        if not self.busy:
            self.start(self.due(job))

    def due(self, job: AutomationJob[Work]) -> list[DueWork]:
        """Return the job's next attempt in a list for `start`, or an empty list. The attempt's backoff begins now."""
        if (work := job.due()) is None:
            return []
        job.attempts.note_attempt(job.keys(work), self._context.now().mono)
        return [partial(self._attempt, job, work)]

    def start(self, due: Sequence[DueWork]) -> None:
        """Run the due work sequentially, in the background task."""
        if due:
            self._task = start_task(partial(self._run_sequentially, due), self._context.report_defect)

    async def finish(self) -> None:
        """Wait for the work under way."""
        if self._task is not None:
            await asyncio.wait([self._task])

    async def stop(self) -> None:
        await cancel_and_wait(self._task)

    async def _run_sequentially(self, due: Sequence[DueWork]) -> None:
        for work in due:
            # Work that hangs blocks this runner. Work that fails does not, so that is no reason for a restart.
            turn = self._context.ports.watchdog.turn("a job of automation", WORK_S, must_succeed=False)
            with suppress(StoreError), turn:  # `status` shows the store's trouble, and the work stays due
                await work()

    async def _attempt(self, job: AutomationJob[Work], work: Work) -> None:
        """Plan the work, check the plan against the guards, and open a run for what they allow."""
        context = self._context
        if (proposal := await job.plan(work)) is None:
            return
        allowed = proposal.plan
        if proposal.snapshot is not None:
            allowed = check_applications(
                allowed, context.guard_context(), actor=AUTOMATION, busy=proposal.snapshot.busy
            )
        if (plan := job.select(allowed)) is None:
            return
        try:
            if proposal.cited is None:
                await open_on_verdicts(context, plan)
            else:
                await open_run(context, plan, actor=AUTOMATION, reason=proposal.reason, cited=proposal.cited)
        except Refused as error:
            job.refused(work, error.refusals)
        else:
            job.attempts.note_run(job.keys(work))
            if job.starts_at_once:
                self._on_opened()
