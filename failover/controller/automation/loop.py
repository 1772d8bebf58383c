"""Starts automation's jobs, in the order of their priority.

Jobs run in five lanes. A lane does one thing at a time, and no lane waits for another:

| lane      | its jobs, the most urgent first                                                      |
|-----------|--------------------------------------------------------------------------------------|
| fences    | stop a deposed database writer                                                       |
| schedules | suspend a duplicate CronJob; run pending steps; run the steps for a lost standby     |
| addresses | suspend and restore addresses                                                        |
| returns   | fail back early; give shed replicas back                                             |
| outages   | abort obsolete runs; answer outages; pre-scale, or else repair DNS; finish the rest  |

The first three guard data or take seconds. The last two wait while many addresses are being suspended.
"""

from collections.abc import Callable, Iterator
from functools import partial
from math import inf
from typing import Any

from failover.controller.automation.cron_job_waits import cron_job_wait_aborts
from failover.controller.automation.deposed_writers import DeposedWriters
from failover.controller.automation.drift_repair import DriftRepair, RoutingRecordRepair
from failover.controller.automation.duplicate_cron_jobs import DuplicateCronJobs
from failover.controller.automation.early_return import EarlyReturn
from failover.controller.automation.failing_places import FailingPlaces
from failover.controller.automation.giving_back import GivingBack
from failover.controller.automation.jobs import AutomationJob, DueWork, JobRunner
from failover.controller.automation.lost_standbys import LostStandbys
from failover.controller.automation.outage_decisions import OutageDecider, obsolete_run_aborts
from failover.controller.automation.outages import Outage
from failover.controller.automation.pending_objects import PendingObjects
from failover.controller.automation.pending_steps import OwedSteps
from failover.controller.automation.prescaling import PreScalingJob
from failover.controller.automation.suspending import AddressSuspender
from failover.controller.automation.suspension_priority import SuspensionPriority
from failover.controller.automation.unfinished_addresses import UnfinishedAddresses
from failover.controller.pace import Pace
from failover.controller.state.context import Context
from failover.model.journal import Entry, RunState, StepState
from failover.model.steps import ChangeRecordsStep

DNS_FIRST_S = 1.0
"""The longest time after a confirmed outage for which status updates and paging wait, so that DNS changes go first."""


class AutomationLoop:
    """The controller's tick calls `consider`, which starts work without waiting for it."""

    def __init__(self, context: Context, pace: Pace, on_opened: Callable[[], None]) -> None:
        self.context, self._dns_first_until = context, -inf
        self.priority = SuspensionPriority(context, pace.tick_s)
        self._places = FailingPlaces(context)

        self._fence_lane = JobRunner(context, on_opened)
        self._old_writers = DeposedWriters(context)

        self._schedule_lane = JobRunner(context, on_opened)
        self._schedule_jobs: tuple[AutomationJob[Any], ...] = (
            DuplicateCronJobs(context),
            OwedSteps(context),
            LostStandbys(context),
        )

        self._address_lane = JobRunner(context)
        self._suspender = AddressSuspender(context, on_opened)

        self._return_lane = JobRunner(context, on_opened)
        self._return_jobs: tuple[AutomationJob[Any], ...] = (EarlyReturn(context), GivingBack(context))

        self._outage_lane = JobRunner(context, on_opened)
        self.outages = OutageDecider(context, pace, self._places, on_opened)
        self._prescaling = PreScalingJob(context, self._places, pace.keeps_prepared_s)
        self._drift, self._routing_records = DriftRepair(context), RoutingRecordRepair(context)
        self._pending_objects = PendingObjects(context)
        self._unfinished_addresses = UnfinishedAddresses(context, on_opened)

    def consider(self) -> None:
        """Start the work that is due in each lane that is free."""
        self._fence_lane.consider(self._old_writers)
        for job in self._schedule_jobs:
            self._schedule_lane.consider(job)
        if not self._address_lane.busy:
            self._address_lane.start(self._suspender.due())
        self.priority.note_tick(self._suspender.dead_endpoints)
        if self.priority.delays_decisions:
            return
        for job in self._return_jobs:
            self._return_lane.consider(job)
        self._prescaling.note_needs()
        if self._outage_lane.busy:
            self.outages.drop_outdated_refusals()
        else:
            self._outage_lane.start(self._outage_work())

    def _outage_work(self) -> list[DueWork]:
        context, lane, cases = self.context, self._outage_lane, self.outages.outages()
        # Aborts come first, because they free the applications for the runs that follow.
        work = self._aborts(partial(obsolete_run_aborts, context))
        work += self._aborts(partial(cron_job_wait_aborts, context, self._places))
        work += self._decisions(cases)
        prescaling = self._aborts(self._prescaling.needless_run_aborts) + lane.due(self._prescaling)
        work += prescaling
        # A repair of DNS could undo what an outage is about to change.
        if not (cases or prescaling):
            work += lane.due(self._drift)
        work += self.outages.planner.look_ahead()
        work += lane.due(self._routing_records)
        work += lane.due(self._pending_objects)
        return work + self._unfinished_addresses.due()

    def _decisions(self, cases: list[Outage]) -> list[DueWork]:
        now = self.context.now().mono
        due = [case for case in cases if self.outages.is_due(case, now)]
        if any(map(self.outages.is_new, due)) and now - self._dns_first_until > DNS_FIRST_S:
            self._dns_first_until = now + DNS_FIRST_S
        return [partial(self.outages.decide_all, due)] if due else []

    def _aborts(self, find: Callable[[], Iterator[tuple[str, Entry]]]) -> list[DueWork]:
        """Return work that calls `find` again when it runs, and journals the abort requests that still apply."""

        async def abort() -> None:
            if entries := list(find()):
                await self.context.append(entries)

        return [abort] if any(find()) else []

    @property
    def dns_comes_first(self) -> bool:
        """Whether an outage was confirmed or a suspension began a moment ago, and DNS is changing. Building the status would delay that."""
        if self.priority.delays_status:
            return True
        if self.context.now().mono >= self._dns_first_until:
            return False
        return self._outage_lane.busy or any(
            isinstance(step, ChangeRecordsStep) and run.steps[step.id].state is not StepState.DONE
            for run in self.context.open_runs()
            if run.plan.run_kind.answers_loss and run.state is RunState.RUNNING
            for step in run.plan.steps
        )

    async def stop(self) -> None:
        for lane in (
            self._address_lane,
            self._fence_lane,
            self._schedule_lane,
            self._return_lane,
            self._outage_lane,
        ):
            await lane.stop()
        await self.outages.planner.stop()
