"""Pre-scaling (`preparation`): starts replacement replicas while a loss is being confirmed, and removes them after a false alarm.

Replicas take a minute to become ready in real clusters, so pre-scaling overlaps that minute with the confirmation. A later run
for the same applications uses these replicas, whether automation or a person starts it.
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from failover.controller.automation.attempts import NEVER_AGAIN, Attempts
from failover.controller.automation.early_return import starves_others
from failover.controller.automation.failing_places import FailingPlaces, ReplicaCall
from failover.controller.automation.jobs import AutomationJob, Proposal
from failover.controller.automation.outages import domain_of
from failover.controller.state.context import Context
from failover.controller.state.standby_drills import kept_running
from failover.execution.guards.admission import (
    automation_blockers,
    select_applications,
)
from failover.execution.guards.prescale_rules import needless_prescaling_refusals, prescales_applications
from failover.execution.guards.rules import refuse
from failover.execution.runs.external_changes import with_sent_replicas
from failover.execution.runs.fold import AUTOMATION
from failover.execution.runs.reservations import only_rolls_out
from failover.health.service.evidence import outage_of
from failover.model.guard_settings import AddReplicas
from failover.model.ids import ApplicationName, ClusterName, RegionName, RunId
from failover.model.journal import AbortRequested, Entry, Run, StepState
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import ClusterEntry, Mode
from failover.model.service import NEEDS, ServiceReader
from failover.model.snapshot import Snapshot
from failover.model.steps import ObjectStep, ScaleStep
from failover.model.verdict import Judgement, Verdict
from failover.planner import end_prescaling
from failover.planner import plan as make_plan
from failover.planner.moves.redirected import plan_for_redirected
from failover.planner.planning import combined_domain
from failover.planner.steps.builder import WAIT_MARGIN_S

RETRY_S = 5.0
"""The delay before retrying a refused pre-scaling, or a postponed removal of its replicas."""
CATCH_UP_S = 2.0
BORROWED_KEPT_S = 60.0
"""Unneeded replicas stay at most this long while clients fail for lack of the replicas that were shed for them."""
NOT_PRESCALED = refuse("mode", "the application is not pre-scaled")
REPLAN_PAUSES, TOP_UP_PAUSES = (1.0, 30.0), (30.0, 900.0)
"""While an application calls for replicas, it is planned again, because capacity or demand may have grown."""
TRIAL_PAUSES = (120.0, 3600.0)
"""From the stop of a standby to its next start for the same failure. By then its pods may be able to start, or do better."""

UnneededReplicas = tuple[tuple[Run, ...], frozenset[ApplicationName]]
"""Pre-scaling runs, and those of their applications that no longer need the replicas."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SuspectedLoss:
    """Clusters of one region that a quorum sees down, and whose loss is not confirmed yet."""

    region: RegionName
    sources: tuple[ClusterName, ...]


class PreScalingJob(AutomationJob[SuspectedLoss]):
    """Adds replacement replicas once for each suspected loss, and again if more clusters of the region fail."""

    def __init__(self, context: Context) -> None:
        super().__init__(context, Attempts(after_attempt=(RETRY_S, RETRY_S), after_run=NEVER_AGAIN))
        self._suspected: dict[RegionName, SuspectedLoss] = {}
        self._falling: dict[RegionName, float] = {}

    def due(self) -> SuspectedLoss | None:
        """Return the next suspected loss to pre-scale for, if any."""
        context = self.context
        if context.policy.guards.add_replicas is AddReplicas.ON_VERDICT:
            return None
        if not any(map(_calls_for_replicas, context.judgement.verdicts)):
            self._falling.clear()
            self._suspected.clear()
            return None
        now = context.now().mono
        self.attempts.keep_only(self._suspected.values())
        for region in context.policy.fleet.regions():
            entries = [entry for entry in context.policy.fleet.clusters if entry.region == region]
            found = self._suspicion(region, entries, now)
            if found is None:
                continue
            self._suspected[region] = found
            # An attempt during the warm-up would fail, and its pause would outlast the warm-up.
            if context.judgement.warm_up is None and self.attempts.allows(found, now):
                return found
        return None

    def _suspicion(
        self, region: RegionName, entries: Sequence[ClusterEntry], now: float
    ) -> SuspectedLoss | None:
        """Return the region's unconfirmed loss, or None. Waits up to one probe interval while more clusters start to fail."""
        judgement = self.context.judgement
        verdicts = [found for entry in entries if (found := judgement.of_cluster(entry.name)) is not None]
        failing = [found for found in verdicts if _calls_for_replicas(found)]
        if not any(not (found.confirmed or found.data_confirmed) for found in failing):
            self._falling.pop(region, None)
            self._suspected.pop(region, None)
            return None
        since = self._falling.setdefault(region, now)
        if (
            any(map(_is_starting_to_fail, verdicts))
            and now - since < self.context.policy.fleet.timing.interval_s
        ):
            return None  # its neighbours fall within an interval, and must get no replicas
        return SuspectedLoss(region=region, sources=tuple(sorted(found.subject.cluster for found in failing)))

    async def plan(self, suspicion: SuspectedLoss) -> Proposal | None:
        context = self.context
        if any(automation_blockers(context.guard_context())):
            return None
        snapshot = await _snapshot_with_prescaling(context)
        request = PlanRequest(
            run_kind=RunKind.PREPARATION,
            domain=domain_of(context.policy.fleet, suspicion.region, suspicion.sources),
            sources=suspicion.sources,
        )
        plan = await context.ports.compute.run(make_plan, snapshot, context.policy, request)
        return Proposal(plan=plan, snapshot=snapshot)

    def select(self, allowed: Plan) -> Plan | None:
        return super().select(_with_new_replicas(allowed))

    def clusters_with_unread_workloads(self) -> set[ClusterName]:
        """Return the reachable clusters whose inventory lacks a workload that pre-scaling created there."""
        context, observed = self.context, self.context.observed
        standing = (run for runs in context.history.preparations.values() for run in runs)
        return {
            step.cluster
            for run in (*standing, *(run for run in context.open_runs() if run.plan.prepares))
            for step in run.plan.steps
            if isinstance(step, ObjectStep) and run.steps[step.id].state is StepState.DONE
            if (ref := step.object.workload) is not None
            and observed.requested_replicas(step.cluster, ref) is None
            if observed.may_answer(step.cluster)
        }


class ApplicationPreScaling(AutomationJob[tuple[ReplicaCall, ...]]):
    """Adds replicas for applications that fail in some clusters. One run covers those with the same sources."""

    def __init__(self, context: Context, places: FailingPlaces) -> None:
        super().__init__(context, Attempts(after_attempt=REPLAN_PAUSES, after_run=TOP_UP_PAUSES))
        self._places, self._on_trial = places, set[ReplicaCall]()
        self._ended_trials = Attempts(after_attempt=TRIAL_PAUSES)

    def keys(self, calls: tuple[ReplicaCall, ...]) -> Iterable[Hashable]:
        return calls

    def due(self) -> tuple[ReplicaCall, ...] | None:
        context, calls, now = self.context, self._places.calls(), self.context.now().mono
        self.attempts.keep_only(calls)
        self._note_trials(calls, now)
        due = [
            one
            for one in calls
            if self.attempts.allows(one, now)
            if one not in self._on_trial and self._ended_trials.allows(one, now)
        ]
        if not due or any(automation_blockers(context.guard_context())):
            return None
        busy = {name for name, run in context.busy() if not self._goes_beside(name, run)}
        under_way = {
            (name, run.plan.sources)
            for run in context.open_runs()
            if run.plan.prepares
            for name in run.applications
        }
        due = [
            one
            for one in due
            if one.application not in busy and (one.application, one.sources) not in under_way
        ]
        return (
            tuple(one for one in due if (one.sources, one.withheld) == (due[0].sources, due[0].withheld))
            or None
        )

    def _note_trials(self, calls: Sequence[ReplicaCall], now: float) -> None:
        """Note which standbys run for comparison, and begin the pause of those that were stopped."""
        prescaled = _prescaled_for_failures(self.context)
        running = {one for one in calls if one.trial_since is not None and one.application in prescaled}
        self._ended_trials.note_attempt(self._on_trial - running, now)
        self._ended_trials.keep_only(calls)
        self._on_trial = running

    def _goes_beside(self, application: ApplicationName, run: RunId) -> bool:
        """A bad release fails during its deploy, so the replicas that a suspension needs do not wait for that run."""
        found = self.context.runs.get(run)
        return (
            application in self._places.adaptive_values()
            and found is not None
            and only_rolls_out(found, application)
        )

    async def plan(self, calls: tuple[ReplicaCall, ...]) -> Proposal | None:
        """If whole clusters fail, all their applications are placed, so that earlier tiers keep their claim on the capacity."""
        context, sources = self.context, calls[0].sources
        snapshot, fleet = await _snapshot_with_prescaling(context), context.policy.fleet
        if not fleet.region_of.keys() >= set(sources):
            return None
        names, probes = tuple(one.application for one in calls), context.guard_context().probes
        domains = [
            domain_of(fleet, region, tuple(one for one in sources if fleet.region_of[one] == region))
            for region in sorted({fleet.region_of[one] for one in sources})
        ]
        request = PlanRequest(
            run_kind=RunKind.PREPARATION,
            domain=combined_domain(domains),
            sources=sources,
            applications=() if all(probes.answers(one) is False for one in sources) else names,
        )
        if calls[0].withheld:
            plan = await context.ports.compute.run(plan_for_redirected, snapshot, context.policy, request)
            return Proposal(plan=plan, snapshot=snapshot, cited=plan.reasons)
        plan = await context.ports.compute.run(make_plan, snapshot, context.policy, request)
        creating = {step.application for step in plan.steps if isinstance(step, ObjectStep)}
        busy = (
            (name, run)
            for name, run in context.busy()
            if name in creating or not self._goes_beside(name, run)
        )
        snapshot = replace(snapshot, busy=tuple(busy))
        cited = tuple(f"{names[0]}@{one}: {context.services.of(names[0], one).sentence}" for one in sources)
        return Proposal(
            plan=select_applications(plan, frozenset(names), NOT_PRESCALED), snapshot=snapshot, cited=cited
        )

    def select(self, allowed: Plan) -> Plan | None:
        return super().select(_with_new_replicas(allowed))


async def _snapshot_with_prescaling(context: Context) -> Snapshot:
    """A snapshot that includes the replicas which unfinished pre-scaling has asked for."""
    await context.observed.catch_up(context.policy, context.changes.latest(), CATCH_UP_S)
    return with_sent_replicas(context.snapshot(), [run for run in context.open_runs() if run.plan.prepares])


def _with_new_replicas(plan: Plan) -> Plan:
    """Keep only the applications that have `mode: auto` and get replicas."""
    adding = {step.application for step in plan.steps if isinstance(step, ScaleStep)}
    automatic = frozenset(part.application for part in plan.applications if part.mode is Mode.AUTO)
    return select_applications(plan, automatic & adding, NOT_PRESCALED)


class PreScalingCleanup(AutomationJob[UnneededReplicas]):
    """Removes pre-scaled replicas. `kept_s`: how long they stay after the cluster recovers, in case it fails again."""

    def __init__(self, context: Context, places: FailingPlaces, kept_s: float) -> None:
        super().__init__(context, Attempts())
        self._places, self.kept_s = places, kept_s
        self._needed_at: dict[ApplicationName, float] = {}
        """When each pre-scaled application last failed, or had a suspended address."""
        self._failing_at: dict[ClusterName, float] = {}
        """When each cluster was last seen failing. After a start, that is now: earlier failures are unknown."""
        self._returning_at = float("-inf")

    def keys(self, unneeded: UnneededReplicas) -> Iterable[Hashable]:
        """Return no keys: this job needs no backoff, because `due` checks only every `RETRY_S`."""
        return ()

    def note_verdicts(self, judgement: Judgement) -> None:
        """Note which clusters fail now, and which applications need their replacement replicas."""
        now, history = self.context.now().mono, self.context.history
        self._needed_at = dict.fromkeys(_prescaled_for_failures(self.context), now) | {
            name: at for name, at in self._needed_at.items() if name in history.preparations
        }
        if history.preparations:
            calling = (one.application for one in self._places.calls() if not self._is_undecided_trial(one))
            suspended = (one.application for one in history.suspensions.values() if one.active)
            self._needed_at |= dict.fromkeys((*calling, *suspended), now)
        for entry in self.context.policy.fleet.clusters:
            if _calls_for_replicas(judgement.of_cluster(entry.name)) or entry.name not in self._failing_at:
                self._failing_at[entry.name] = now

    def _is_undecided_trial(self, call: ReplicaCall) -> bool:
        """Whether a standby only runs for comparison, and has not done better so far."""
        return call.trial_since is not None and not any(
            self._places.adaptive_values()[call.application][one].outlier for one in call.sources
        )

    def ended(self) -> Iterator[tuple[str, Entry]]:
        """Yield abort requests for unfinished pre-scaling runs with a source cluster that no longer fails."""
        for run in self.context.open_runs():
            if run.plan.prepares and run.abort is None and self._is_needless(run.plan):
                reason = (
                    "the controller is warming up, and adds the rest if the outage lasts"
                    if self.context.judgement.warm_up
                    else "the suspected outage was not confirmed"
                )
                yield run.id, AbortRequested(actor=AUTOMATION, reason=reason)

    def _is_needless(self, plan: Plan) -> bool:
        if prescales_applications(plan):
            return any(needless_prescaling_refusals(plan, self.context.guard_context()))
        return not all(_calls_for_replicas(self.context.judgement.of_cluster(one)) for one in plan.sources)

    def _kept_for_s(self, application: ApplicationName) -> float:
        return min(self.kept_s, BORROWED_KEPT_S) if starves_others(self.context, application) else self.kept_s

    def _still_needing(self, now: float) -> set[ApplicationName]:
        """The applications that needed their replicas lately. After a return, resolvers keep the old answer for its TTL."""
        restored = {one.application for one in self.context.history.suspensions.values()}
        ttls = {
            one.name: max((name.ttl for name in one.dns), default=0) + WAIT_MARGIN_S
            for one in self.context.policy.applications
            if one.name in restored or one.name in self.context.history.relieved_at
        }
        return {
            name
            for name, at in self._needed_at.items()
            if now - at < max(self._kept_for_s(name), ttls.get(name, 0))
        }

    def due(self) -> UnneededReplicas | None:
        """Return the pre-scaling runs to undo: their clusters have not failed for `kept_s`, and no run needs the replicas."""
        context, now = self.context, self.context.now().mono
        if now - self._returning_at < RETRY_S or not context.history.preparations:
            return None
        self._returning_at = now
        if any(run.plan.run_kind is RunKind.PREPARATION for run in context.open_runs()):
            return None
        busy = {name for name, _ in context.busy()}
        standing = {run.id: run for runs in context.history.preparations.values() for run in runs}
        waiting = {
            name
            for run in standing.values()
            for name in run.applications
            if any(
                now - self._failing_at.get(one, now) < self._kept_for_s(name)
                for one in self._sources_in_policy(run)
            )
        }
        waiting = waiting.union(
            *(kept_running(context, run) for run in standing.values() if run.plan.starts_standby)
        )
        names = frozenset(context.history.preparations.keys() - busy - waiting - self._still_needing(now))
        runs = tuple(run for run in standing.values() if not names.isdisjoint(run.applications))
        return (runs, names) if runs else None

    def _sources_in_policy(self, run: Run) -> list[ClusterName]:
        """Return the run's source clusters that are still in the policy."""
        named = {entry.name for entry in self.context.policy.fleet.clusters}
        return [name for name in run.plan.sources if name in named]

    async def plan(self, unneeded: UnneededReplicas) -> Proposal | None:
        """Plan the removal of the replicas that the pre-scaling runs have added for these applications."""
        context, (standing, names) = self.context, unneeded
        if any(automation_blockers(context.guard_context())):
            return None
        await context.observed.catch_up(context.policy, context.changes.latest(), CATCH_UP_S)
        snapshot = context.snapshot()
        runs = tuple((run.id, run.plan) for run in standing)
        plan: Plan = await context.ports.compute.run(end_prescaling, snapshot, context.policy, runs, names)
        return Proposal(plan=plan, snapshot=snapshot)

    def select(self, allowed: Plan) -> Plan | None:
        """Accept even a plan without steps, because its run records that the pre-scaling is over."""
        return allowed if any(part.left_out is None for part in allowed.applications) else None


def _prescaled_for_failures(context: Context) -> list[ApplicationName]:
    """The pre-scaled applications, except those that only a drill has started."""
    return [
        name
        for name, runs in context.history.preparations.items()
        if not all(run.plan.starts_standby for run in runs)
    ]


def _calls_for_replicas(verdict: Verdict | None) -> bool:
    """Reads the failure that a verdict adds to each value in its cluster, so that a tick need not compute them all."""
    return (outage := outage_of(verdict)) is not None and NEEDS[ServiceReader.PRESCALING].met_by(outage)


def _is_starting_to_fail(verdict: Verdict) -> bool:
    """Whether probes of a cluster fail, and no quorum sees it down yet."""
    return verdict.first_failure_mono is not None and not verdict.kind.no_longer_serves
