"""Pre-scaling (`preparation`): adds the replicas that `FailingPlaces` calls for, and removes them once no call is left.

Replicas take a minute to become ready in real clusters, so pre-scaling overlaps that minute with the confirmation of a loss. A
later run for the same applications uses these replicas, whether automation or a person starts it.
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from math import inf

from failover.controller.automation.attempts import Attempts
from failover.controller.automation.failing_places import CallCause, FailingPlaces, ReplicaCall, is_suspected
from failover.controller.automation.jobs import AutomationJob, Proposal
from failover.controller.automation.outages import domain_of
from failover.controller.state.context import Context
from failover.controller.state.standby_drills import kept_running
from failover.execution.guards.admission import automation_blockers, select_applications
from failover.execution.guards.prescale_rules import needless_prescaling_refusals, prescales_applications
from failover.execution.guards.rules import refuse
from failover.execution.runs.external_changes import with_sent_replicas
from failover.execution.runs.reservations import only_rolls_out
from failover.model.checks import RECENT_FAILURE_S
from failover.model.ids import ApplicationName, ClusterName, RunId
from failover.model.journal import AUTOMATION, AbortRequested, Entry, Run, StepState
from failover.model.overloads import WATCH_S, RiseRule
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Mode
from failover.model.steps import ObjectStep, ScaleStep
from failover.planner import end_prescaling
from failover.planner import plan as make_plan
from failover.planner.moves.scale_up import plan_for_redirected, plan_rise, plan_take_back
from failover.planner.planning import combined_domain
from failover.planner.steps.builder import WAIT_MARGIN_S

CATCH_UP_S = 2.0
REPLAN_PAUSES, TOP_UP_PAUSES = (1.0, 30.0), (30.0, 900.0)
"""While a call lasts, it is planned again, because capacity or demand may have grown."""
TRIAL_PAUSES = (120.0, 3600.0)
"""From the stop of a standby to its next start for the same failure. By then its pods may be able to start, or do better."""
REMOVAL_RETRY_S = 5.0
SENDING_S = 3.0
"""A run that takes longer to send its changes hangs, and delays no rise any further."""
NOT_PRESCALED = refuse("mode", "the application is not pre-scaled")

Work = tuple[ReplicaCall, ...] | frozenset[ApplicationName]
"""The calls that one run answers, or the applications whose pre-scaled replicas it removes."""


class PreScalingJob(AutomationJob[Work]):
    """`kept_s`: how long replicas stay after they were last needed, in case the failure comes back."""

    def __init__(self, context: Context, places: FailingPlaces, kept_s: float) -> None:
        super().__init__(context, Attempts(after_attempt=REPLAN_PAUSES, after_run=TOP_UP_PAUSES))
        self._places, self.kept_s = places, kept_s
        self._needed_at: dict[ApplicationName, float] = {}
        """When each pre-scaled application last needed its replicas. A new leader assumes that this was just now."""
        self._on_trial, self._ended_trials = set[ReplicaCall](), Attempts(after_attempt=TRIAL_PAUSES)
        self._next_removal = -inf

    def due(self) -> Work | None:
        """Additions go before removals."""
        return self._due_calls() or self._unneeded() or None

    def keys(self, work: Work) -> Iterable[Hashable]:
        return work if isinstance(work, tuple) else ()

    async def plan(self, work: Work) -> Proposal | None:
        context = self.context
        if any(automation_blockers(context.guard_context())):
            return None
        await context.observed.catch_up(context.policy, context.changes.latest(), CATCH_UP_S)
        return await (self._plan_additions(work) if isinstance(work, tuple) else self._plan_removal(work))

    def select(self, allowed: Plan) -> Plan | None:
        if allowed.ends_preparation:
            # Even a plan without steps runs, to record that the pre-scaling is over.
            return allowed if any(part.left_out is None for part in allowed.applications) else None
        if allowed.removes_prescaled:
            return super().select(allowed)
        adding = {step.application for step in allowed.steps if isinstance(step, ScaleStep)}
        automatic = frozenset(part.application for part in allowed.applications if part.mode is Mode.AUTO)
        return super().select(select_applications(allowed, automatic & adding, NOT_PRESCALED))

    # -- adding replicas -----------------------------------------------------------------------------------------------

    def _due_calls(self) -> tuple[ReplicaCall, ...]:
        """The first call that may be answered now, and those with the same sources and cause."""
        context, calls, now = self.context, self._places.calls(), self.context.now().mono
        self.attempts.keep_only(calls)
        self._note_trials(calls, now)
        due = [
            call
            for call in calls
            if self.attempts.allows(call, now) and self._ended_trials.allows(call, now)
            if call not in self._on_trial
        ]
        # An attempt during a pause or the warm-up would fail, and its backoff would outlast them.
        if not due or any(automation_blockers(context.guard_context())):
            return ()
        if not any(application.mode is Mode.AUTO for application in context.policy.applications):
            return ()
        busy = {name for name, run in context.busy() if not self._goes_beside(name, run)}
        # A rise that hangs on a silent API server must not hold up the replacement of that cluster.
        under_way = {
            (name, run.plan.sources, bool(run.plan.risen_places))
            for run in _adding_runs(context)
            for name in run.applications
        }
        due = [call for call in due if call.application not in busy]
        due = [call for call in due if (call.application, call.sources, bool(call.counts)) not in under_way]
        # A new run supersedes the application's other pre-scaling, whose unsent replicas a rise does not include.
        sending = {
            name for run in _adding_runs(context) if self._is_sending(run) for name in run.applications
        }
        due = [call for call in due if not (call.counts and call.application in sending)]
        return tuple(call for call in due if (call.sources, call.cause) == (due[0].sources, due[0].cause))

    def _is_sending(self, run: Run) -> bool:
        age_s = (self.context.now().wall - run.opened_at).total_seconds()
        return age_s < SENDING_S and any(
            run.steps[step.id].state is not StepState.DONE for step in run.plan.scales
        )

    def _note_trials(self, calls: Sequence[ReplicaCall], now: float) -> None:
        """Note which standbys run for comparison, and begin the pause of those that were stopped."""
        trials = [call for call in calls if call.trial_since is not None]
        running = {call for call in trials if call.application in self._needed_at}
        self._ended_trials.note_attempt(self._on_trial - running, now)
        self._ended_trials.keep_only(trials)
        self._on_trial = running

    def _goes_beside(self, application: ApplicationName, run_id: RunId) -> bool:
        """A bad release fails during its deploy, so the replicas that a suspension needs do not wait for that run."""
        run = self.context.runs.get(run_id)
        adaptive = application in self._places.adaptive_values()
        return adaptive and run is not None and only_rolls_out(run, application)

    async def _plan_additions(self, calls: tuple[ReplicaCall, ...]) -> Proposal | None:
        context, sources, cause = self.context, calls[0].sources, calls[0].cause
        snapshot, policy = with_sent_replicas(context.snapshot(), _adding_runs(context)), context.policy
        region_of, probes = policy.fleet.region_of, context.guard_context().probes
        if not region_of.keys() >= set(sources):
            return None
        domains = [
            domain_of(policy.fleet, region, tuple(name for name in sources if region_of[name] == region))
            for region in sorted({region_of[name] for name in sources})
        ]
        names = tuple(call.application for call in calls if call.application)
        request = PlanRequest(
            run_kind=RunKind.PREPARATION, domain=combined_domain(domains), sources=sources, applications=names
        )
        if cause is CallCause.WITHHELD:
            plan = await context.ports.compute.run(plan_for_redirected, snapshot, policy, request)
            return Proposal(plan=plan, snapshot=snapshot, cited=plan.reasons)
        if cause in (CallCause.OVERLOAD, CallCause.TAKE_BACK):
            planner = plan_rise if cause is CallCause.OVERLOAD else plan_take_back
            counts = {place: count for call in calls for place, count in call.counts}
            plan = await context.ports.compute.run(planner, snapshot, policy, request, counts)
            return Proposal(plan=plan, snapshot=snapshot, cited=plan.reasons)
        # If whole clusters fail, all their applications are placed, so that earlier tiers keep their claim on the capacity.
        if all(probes.answers(name) is False for name in sources):
            request = replace(request, applications=())
        plan = await context.ports.compute.run(make_plan, snapshot, policy, request)
        if cause is CallCause.CLUSTER_LOSS:
            replaced = {part.application for part in plan.applications} - self._places.overloaded_in(sources)
            return Proposal(
                plan=select_applications(plan, frozenset(replaced), NOT_PRESCALED), snapshot=snapshot
            )
        creating = {step.application for step in plan.steps if isinstance(step, ObjectStep)}
        busy = [
            (name, run)
            for name, run in context.busy()
            if name in creating or not self._goes_beside(name, run)
        ]
        return Proposal(
            plan=select_applications(plan, frozenset(names), NOT_PRESCALED),
            snapshot=replace(snapshot, busy=tuple(busy)),
            cited=tuple(
                f"{names[0]}@{name}: {context.services.of(names[0], name).sentence}" for name in sources
            ),
        )

    def needless_run_aborts(self) -> Iterator[tuple[str, Entry]]:
        """Yield abort requests for unfinished pre-scaling runs with a source cluster that no longer fails."""
        context = self.context
        for run in (run for run in _adding_runs(context) if run.abort is None):
            if prescales_applications(run.plan):
                needless = any(needless_prescaling_refusals(run.plan, context.guard_context()))
            else:
                needless = not all(
                    is_suspected(context.judgement.of_cluster(name)) for name in run.plan.sources
                )
            if needless:
                reason = (
                    "the controller is warming up, and adds the rest if the outage lasts"
                    if context.judgement.warm_up
                    else "the suspected outage was not confirmed"
                )
                yield run.id, AbortRequested(actor=AUTOMATION, reason=reason)

    # -- removing them -------------------------------------------------------------------------------------------------

    def note_needs(self) -> None:
        """Note which pre-scaled applications need their replicas now. Called on every tick, even while a job runs."""
        context, now, history = self.context, self.context.now().mono, self.context.history
        if not history.preparations:
            self._needed_at = {}
            return
        needing = {call.application for call in self._places.calls() if not self._is_undecided_trial(call)}
        needing |= {
            suspension.application for suspension in history.suspensions.values() if suspension.active
        }
        # Requests that fail where replicas have risen may fail for want of them, unless the rise was taken back.
        needing |= {
            name for (name, _), rise in context.rises.items() if now - rise.failed_mono < RECENT_FAILURE_S
        }
        needed_at = {}
        for name, runs in history.preparations.items():
            sources = {cluster for run in runs for cluster in run.plan.sources}
            if name in needing or any(
                is_suspected(context.judgement.of_cluster(source)) for source in sources
            ):
                needed_at[name] = now
            elif sources or name in self._needed_at:  # a drill has no source, and its replicas go at once
                needed_at[name] = self._needed_at.get(name, now)
        self._needed_at = needed_at

    def _is_undecided_trial(self, call: ReplicaCall) -> bool:
        """Whether a standby only runs for comparison, and has not done better so far."""
        if call.application is None or call.trial_since is None:
            return False
        return not any(
            self._places.adaptive_values()[call.application][name].outlier for name in call.sources
        )

    def _unneeded(self) -> frozenset[ApplicationName]:
        """The pre-scaled applications that have not needed their replicas for long enough, and that no run or drill uses."""
        context, now = self.context, self.context.now().mono
        if now < self._next_removal or not context.history.preparations:
            return frozenset()
        self._next_removal = now + REMOVAL_RETRY_S
        if any(run.plan.run_kind is RunKind.PREPARATION for run in context.open_runs()):
            return frozenset()
        kept = {name for name, _ in context.busy()}
        kept |= {name for name, at in self._needed_at.items() if now - at < self._kept_for_s(name)}
        kept |= self._watched_after_step()
        for run in _standing_runs(context):
            kept |= kept_running(context, run) if run.plan.starts_standby else set()
        return frozenset(context.history.preparations.keys() - kept)

    def _watched_after_step(self) -> set[ApplicationName]:
        """The applications whose last step down is too recent for its errors to have been measured."""
        watch_s, now = min(WATCH_S, self.kept_s), self.context.now().wall
        return {
            name
            for (name, _), entries in self.context.history.rises.items()
            if (step := entries.get(RiseRule.STEP_DOWN)) and (now - step.at).total_seconds() < watch_s
        }

    def _kept_for_s(self, name: ApplicationName) -> float:
        context, history, kept_s = self.context, self.context.history, self.kept_s
        if name in history.relieved_at or any(place[0] == name for place in history.suspensions):
            # After an address has returned, resolvers keep the old answer for its TTL.
            applications = (
                application for application in context.policy.applications if application.name == name
            )
            ttl_s = max((dns.cached_s for application in applications for dns in application.dns), default=0)
            kept_s = max(kept_s, ttl_s + WAIT_MARGIN_S)
        return kept_s

    async def _plan_removal(self, names: frozenset[ApplicationName]) -> Proposal | None:
        """The baseline records say which replicas are surplus. The plan names the runs that added them."""
        context, snapshot = self.context, self.context.snapshot()
        runs = [
            (run.id, run.plan) for run in _standing_runs(context) if not names.isdisjoint(run.applications)
        ]
        if not runs:
            return None
        plan = await context.ports.compute.run(end_prescaling, snapshot, context.policy, tuple(runs), names)
        return Proposal(plan=plan, snapshot=snapshot)


def _adding_runs(context: Context) -> list[Run]:
    return [run for run in context.open_runs() if run.plan.prepares]


def _standing_runs(context: Context) -> Iterable[Run]:
    """The runs whose replicas no later run has taken over or removed."""
    return {run.id: run for runs in context.history.preparations.values() for run in runs}.values()


def clusters_with_unread_workloads(context: Context) -> set[ClusterName]:
    """Return the reachable clusters whose inventory lacks a workload that pre-scaling created there."""
    return {
        step.cluster
        for run in (*_standing_runs(context), *_adding_runs(context))
        for step in run.plan.steps
        if isinstance(step, ObjectStep) and run.steps[step.id].state is StepState.DONE
        if (ref := step.object.workload) is not None
        and context.observed.requested_replicas(step.cluster, ref) is None
        if context.observed.may_answer(step.cluster)
    }
