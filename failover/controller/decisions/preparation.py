"""Starts replacements while a loss is still being confirmed, and removes them if it does not come.

Replicas take a minute to get ready in real clusters: this minute runs beside the confirmation, and not after it. A later run
for the same applications counts on the prepared replicas, whether automation or a person starts it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from failover.controller.state.context import Context
from failover.execution.guards.admission import (
    automation_blockers,
    check_applications,
    check_run,
    select_applications,
)
from failover.execution.guards.rules import refuse
from failover.execution.runs.fold import AUTOMATION
from failover.execution.runs.reservations import changed_applications
from failover.model.guard_settings import AddReplicas
from failover.model.ids import ClusterName, Domain, DomainKind, RegionName
from failover.model.journal import AbortRequested, Entry, Run, StepState
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import ClusterEntry, Mode
from failover.model.steps import ObjectStep, ScaleStep
from failover.model.verdict import Judgement, Verdict
from failover.planner import end_preparation
from failover.planner import plan as make_plan

RETRY_S = 5.0
"""Pause before a preparation that was refused, or a return that had to wait, is tried again."""
CATCH_UP_S = 2.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Suspicion:
    """Clusters of one region that a quorum sees down, and whose loss is not confirmed yet."""

    region: RegionName
    sources: tuple[ClusterName, ...]


@dataclass(slots=True)
class Preparer:
    """Decides what to prepare and what to unprepare. All its times are monotonic seconds.

    `kept_s`: how long prepared replicas stay after the suspicion ends. It may come back.
    """

    context: Context
    kept_s: float
    _tried: dict[RegionName, tuple[Suspicion, float]] = field(default_factory=dict)
    _falling: dict[RegionName, float] = field(default_factory=dict)
    _failing_at: dict[ClusterName, float] = field(default_factory=dict)
    """When each cluster was last seen failing. After a start, that is now: earlier failures are unknown."""
    _returning_at: float = float("-inf")

    def note_verdicts(self, judgement: Judgement) -> None:
        """Note which clusters fail now."""
        now = self.context.now().mono
        for entry in self.context.policy.fleet.clusters:
            verdict = judgement.of_cluster(entry.name)
            failing = verdict is not None and verdict.kind.no_longer_serves
            if failing or entry.name not in self._failing_at:
                self._failing_at[entry.name] = now

    # -- on suspicion --------------------------------------------------------------------------------------------------

    def suspicion(self) -> Suspicion | None:
        """The next region to prepare for, if any."""
        context = self.context
        if context.policy.guards.add_replicas is AddReplicas.ON_VERDICT:
            return None
        if not any(verdict.kind.no_longer_serves for verdict in context.judgement.verdicts):
            self._falling.clear()
            self._tried.clear()
            return None
        now = context.now().mono
        for region in context.policy.fleet.regions():
            entries = [entry for entry in context.policy.fleet.clusters if entry.region == region]
            found = self._suspicion(region, entries, now)
            if found is None:
                continue
            tried, at = self._tried.get(region, (None, now))
            if tried != found or now - at >= RETRY_S:
                self._tried[region] = (found, now)
                return found
        return None

    def _suspicion(self, region: RegionName, entries: Sequence[ClusterEntry], now: float) -> Suspicion | None:
        judgement = self.context.judgement
        verdicts = [found for entry in entries if (found := judgement.of_cluster(entry.name)) is not None]
        failing = [found for found in verdicts if found.kind.no_longer_serves]
        if not any(not (found.confirmed or found.data_confirmed) for found in failing):
            self._falling.pop(region, None)
            self._tried.pop(region, None)
            return None
        since = self._falling.setdefault(region, now)
        if any(map(_is_falling, verdicts)) and now - since < self.context.policy.fleet.timing.interval_s:
            return None  # its neighbours fall within an interval, and must get no replicas
        return Suspicion(region=region, sources=tuple(sorted(found.subject.cluster for found in failing)))

    def prepared(self, suspicion: Suspicion) -> None:
        """Its replicas are ordered: do not plan for it again until other clusters fail."""
        self._tried[suspicion.region] = (suspicion, float("inf"))

    async def prepare(self, suspicion: Suspicion) -> Plan | None:
        """The preparation that may start now; None if there is nothing to add, or a guard refuses."""
        context = self.context
        if any(automation_blockers(context.guard_context())):
            return None
        await context.observed.catch_up(context.policy, context.changes.latest(), CATCH_UP_S)
        snapshot = context.snapshot()
        request = PlanRequest(
            run_kind=RunKind.PREPARATION, domain=self._domain(suspicion), sources=suspicion.sources
        )
        plan = await context.ports.compute.run(make_plan, snapshot, context.policy, request)
        plan = check_applications(plan, context.guard_context(), actor=AUTOMATION, busy=snapshot.busy)
        adding = {step.application for step in plan.steps if isinstance(step, ScaleStep)}
        names = frozenset(
            part.application
            for part in plan.applications
            if part.left_out is None and part.mode is Mode.AUTO and part.application in adding
        )
        plan = select_applications(plan, names, refuse("mode", "nothing is prepared for it"))
        if plan.is_empty or check_run(plan, context.guard_context(), actor=AUTOMATION):
            return None
        return plan

    def _domain(self, suspicion: Suspicion) -> Domain:
        here = [entry for entry in self.context.policy.fleet.clusters if entry.region == suspicion.region]
        if len(suspicion.sources) == 1 and len(here) > 1:
            return Domain(kind=DomainKind.CLUSTER, name=suspicion.sources[0])
        return Domain(kind=DomainKind.REGION, name=suspicion.region)

    def clusters_with_unread_workloads(self) -> set[ClusterName]:
        """The clusters that answer, and whose inventory lacks a workload that a preparation has created there."""
        context, observed = self.context, self.context.observed
        standing = (run for runs in context.history.preparations.values() for run in runs)
        return {
            step.cluster
            for run in (*standing, *(run for run in context.open_runs() if run.plan.prepares))
            for step in run.plan.steps
            if isinstance(step, ObjectStep) and run.steps[step.id].state is StepState.DONE
            if (ref := step.object.workload) is not None and observed.asked_at(step.cluster, ref) is None
            if observed.may_answer(step.cluster)
        }

    # -- afterwards ----------------------------------------------------------------------------------------------------

    def ended(self) -> Iterator[tuple[str, Entry]]:
        """Aborts preparations that still send changes although one of their clusters does not fail any more."""
        for run in self.context.open_runs():
            if run.plan.prepares and run.abort is None and not all(map(self._fails, run.plan.sources)):
                yield run.id, AbortRequested(actor=AUTOMATION, reason="the suspicion has ended")

    def _fails(self, cluster: ClusterName) -> bool:
        verdict = self.context.judgement.of_cluster(cluster)
        return verdict is not None and verdict.kind.no_longer_serves

    def returning(self) -> tuple[Run, ...]:
        """Preparations to undo now: their clusters have not failed for `kept_s`, and no run needs the replicas."""
        context, now = self.context, self.context.now().mono
        if now - self._returning_at < RETRY_S or not any(run.plan.prepares for run in context.runs.values()):
            return ()
        self._returning_at = now
        if any(run.plan.run_kind is RunKind.PREPARATION for run in context.open_runs()):
            return ()
        busy = {name for name, _ in context.busy()}
        standing = {run.id: run for runs in context.history.preparations.values() for run in runs}
        waiting = {
            name
            for run in standing.values()
            if any(now - self._failing_at.get(name, now) < self.kept_s for name in self._known(run))
            for name in run.applications
        }
        return tuple(run for run in standing.values() if (busy | waiting).isdisjoint(run.applications))

    def _known(self, run: Run) -> list[ClusterName]:
        """Its sources that are still in the policy."""
        named = {entry.name for entry in self.context.policy.fleet.clusters}
        return [name for name in run.plan.sources if name in named]

    async def plan_unprepare(self, standing: Sequence[Run]) -> Plan | None:
        """The plan that undoes these preparations; None if a guard refuses."""
        context = self.context
        if any(automation_blockers(context.guard_context())):
            return None
        await context.observed.catch_up(context.policy, context.changes.latest(), CATCH_UP_S)
        snapshot = context.snapshot()
        runs = tuple((run.id, run.plan) for run in standing)
        plan: Plan = await context.ports.compute.run(end_preparation, snapshot, context.policy, runs)
        plan = check_applications(plan, context.guard_context(), actor=AUTOMATION, busy=snapshot.busy)
        if all(part.left_out is not None for part in plan.applications):
            return None
        return None if check_run(plan, context.guard_context(), actor=AUTOMATION) else plan


def _is_falling(verdict: Verdict) -> bool:
    """Whether probes of a cluster fail, and no quorum sees it down yet."""
    return verdict.first_failure_mono is not None and not verdict.kind.no_longer_serves


def making_way(runs: Sequence[Run], plan: Plan, opened: str) -> Iterator[tuple[str, Entry]]:
    """Ends preparations under way for the applications of a run that opens now: its plan has their replicas."""
    names = changed_applications(plan)
    for run in runs:
        if run.plan.run_kind is RunKind.PREPARATION and run.abort is None and names & set(run.applications):
            yield run.id, AbortRequested(actor=AUTOMATION, reason=f"run {opened} supersedes it")
