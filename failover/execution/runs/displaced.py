"""Derives from run history what is displaced: applications moved away from their clusters, surplus replicas, unplaced demand.

A run displaces an application when it moves its clients or replicas away from a cluster. A finished failback undoes that.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from failover.execution.runs.fold import AUTOMATION, touched
from failover.execution.runs.step_gate import starts_again
from failover.model.changes import ScaleChange
from failover.model.ids import ApplicationName, ClusterName, RegionName, RunId, StepId
from failover.model.journal import Run, RunState, StepState
from failover.model.plan import Placement, Plan, RunKind, counts_on
from failover.model.policy import Fleet, WorkloadRef
from failover.model.records import RecordSet
from failover.model.snapshot import Displacement
from failover.model.steps import ChangeRecordsStep, ScaleStep, WaitReadyStep
from failover.planner.intended.holdings import RunEffects

MOVING = (RunKind.EVACUATION, RunKind.STEERING, RunKind.DRAIN)


@dataclass(frozen=True, slots=True, kw_only=True)
class RunSummary:
    """A run as the limits on evacuations see it (I8, I21).

    `regions`: the regions of its source clusters. `whole`: it moves whole clusters, not one application that is broken there.
    `applications`: all that it concerns; `moved`: those that it displaced (all of them while it is unfinished); `returned`: those
    that this failback brought back. `changed`: it changed a cluster or a zone, or may have. `undoes`: the runs that this failback
    undoes. `aborted_by`: the person who aborted it, or "".
    """

    id: RunId
    run_kind: RunKind
    regions: tuple[RegionName, ...]
    automatic: bool
    state: RunState
    opened_at: datetime
    changed: bool
    whole: bool = True
    closed_at: datetime | None = None
    applications: tuple[ApplicationName, ...] = ()
    moved: tuple[ApplicationName, ...] = ()
    returned: tuple[ApplicationName, ...] = ()
    undoes: tuple[RunId, ...] = ()
    aborted_by: str = ""
    reverts: frozenset[tuple[RunId, ApplicationName]] = frozenset()
    """The runs that this failback undoes, for each application."""


def summarise(run: Run, fleet: Fleet) -> RunSummary:
    """The summary of a run.

    The region of a cluster that left the policy is unknown. It counts as a region of its own while the run is unfinished, and
    not at all afterwards: no failback can return anything to it.
    """
    region_of = fleet.region_of
    places = [
        region_of.get(name, RegionName(f"cluster/{name}"))
        for name in run.plan.sources
        if name in region_of or not run.state.final
    ]
    regions = dict.fromkeys(places)
    moving = run.plan.run_kind in MOVING
    return RunSummary(
        id=run.id,
        run_kind=run.plan.run_kind,
        regions=tuple(regions),
        automatic=run.actor == AUTOMATION,
        state=run.state,
        opened_at=run.opened_at,
        changed=any(touched(item) for item in run.steps.values()),
        whole=is_whole(run.plan),
        closed_at=run.closed_at,
        applications=run.applications,
        moved=moved(run) if moving else (),
        returned=returned(run),
        undoes=run.plan.undoes,
        reverts=run.plan.reverts,
        aborted_by=_aborted_by(run),
    )


def _aborted_by(run: Run) -> str:
    """The person who aborted it. A person who superseded it goes on with the move, so automation need not keep away."""
    if run.abort is None or run.abort.actor == AUTOMATION or run.abort.gives_way_to:
        return ""
    return run.abort.actor


def is_whole(plan: Plan) -> bool:
    """Whether a plan moves whole clusters. A steering away from clusters that serve concerns one broken application only."""
    verdicts = dict(plan.verdicts)
    return (
        plan.run_kind is not RunKind.STEERING
        or plan.intermittent
        or any(verdicts[name].no_longer_serves for name in plan.sources if name in verdicts)
    )


def moved(run: Run) -> tuple[ApplicationName, ...]:
    """Applications that a run displaced: all of its applications while it is unfinished, then those whose changes landed.

    Added replicas alone displace nothing: clients still reach the source until a record changes. An application without DNS names
    is displaced once its replicas are ready elsewhere.
    """
    if not run.state.final:
        return run.applications
    named = {step.application for step in run.plan.steps if isinstance(step, ChangeRecordsStep)}
    back = {
        (step.cluster, step.workload)
        for step in run.plan.steps
        if starts_again(step) and landed(run, step.id)
    }
    gone = {
        step.application
        for step in run.plan.steps
        if touched(run.steps[step.id])
        and (
            isinstance(step, ChangeRecordsStep)
            or (
                isinstance(step, ScaleStep)
                and step.after < step.before
                and step.cluster in run.plan.sources
                and (step.cluster, step.workload) not in back
            )
        )
    }
    ready = {
        step.application
        for step in run.plan.steps
        if step.application not in named
        and isinstance(step, WaitReadyStep)
        and run.steps[step.id].state is StepState.DONE
    }
    return tuple(name for name in run.applications if name in gone | ready)


def returned(run: Run) -> tuple[ApplicationName, ...]:
    """Applications for which a finished failback completed every step."""
    returns = run.plan.run_kind is RunKind.FAILBACK or run.plan.ends_preparation
    if not returns or run.state not in (RunState.DONE, RunState.PARTIAL):
        return ()
    open_ = {step.application for step in run.plan.steps if run.steps[step.id].state is not StepState.DONE}
    return tuple(name for name in run.applications if name not in open_)


def effects_of(run: Run) -> RunEffects:
    """The changes of a run, as the fold of holdings takes them."""
    scales = []
    for step in (step for step in run.plan.scales if landed(run, step.id)):
        progress = run.steps[step.id]
        sent = progress.intent.change if progress.intent is not None else None
        found = sent.before if isinstance(sent, ScaleChange) else step.before
        scales.append((progress.since, step if found == step.before else replace(step, before=found)))
    ended = run.state in (RunState.DONE, RunState.PARTIAL)
    open_ = (
        {step.application for step in run.plan.steps if run.steps[step.id].state is not StepState.DONE}
        if run.state is RunState.PARTIAL
        else set()
    )
    return RunEffects(
        plan=run.plan,
        opened_at=run.opened_at,
        closed_at=run.closed_at,
        scales=tuple(scales),
        moved=frozenset(moved(run) if run.plan.run_kind in MOVING else ()),
        completed=frozenset(run.applications if ended else ()) - open_,
    )


def written_records(runs: Iterable[Run]) -> tuple[RecordSet, ...]:
    """The record set that runs last wrote for each name and type, in any zone: all providers of a name must serve the same."""
    found: dict[tuple[str, str], RecordSet] = {}
    for run in sorted(runs, key=lambda one: one.opened_at):
        for step in run.plan.steps:
            if not isinstance(step, ChangeRecordsStep):
                continue
            progress = run.steps[step.id]
            if progress.result is not None and progress.result.landed:
                found.update({change.after.key: change.after for change in step.changes})
    return tuple(found[key] for key in sorted(found))


def displacements(runs: Sequence[Run]) -> tuple[Displacement, ...]:
    """What a failback would have to undo: the changes of finished runs, without the applications that have returned.

    Counted by application: one that a failback left out or could not complete is still displaced. What was prepared on
    suspicion belongs to the evacuation that followed; without one, automation unprepares it.
    """
    found = []
    for run in runs:
        if not (run.plan.run_kind in MOVING or run.plan.prepares):
            continue
        if not run.state.final or run.closed_at is None:
            continue
        settled = returned_from(run, runs)
        if run.plan.prepares:
            settled |= set(run.applications) - moved_later(run, runs, from_there=True)
        plan = _still_in_effect(run, settled)
        gone = (
            tuple(name for name in moved(run) if name not in settled) if run.plan.run_kind in MOVING else ()
        )
        if plan.steps or gone:
            found.append(
                Displacement(run=run.id, domain=plan.domain, plan=plan, finished_at=run.closed_at, moved=gone)
            )
    return tuple(found)


def moved_away(runs: Sequence[Run]) -> frozenset[tuple[ClusterName, ApplicationName]]:
    """Pairs of a cluster and an application that finished runs moved away from it, until a failback returns it.

    An aborted run that only added replicas moved nothing. A later run may use the cluster again, as a target or for the capacity
    that runs there: then the application is no longer away from it.
    """
    away: set[tuple[ClusterName, ApplicationName]] = set()
    for run in sorted(runs, key=lambda one: one.opened_at):
        if run.plan.run_kind not in MOVING or not run.state.final:
            continue
        gone = frozenset(moved(run)) - returned_from(run, runs)
        away |= {(name, application) for application in gone for name in run.plan.sources}
        away -= {(name, application) for application in gone for name in counts_on(run.plan, application)}
    return frozenset(away)


@dataclass(frozen=True, slots=True, kw_only=True)
class Surplus:
    """`extra` replicas that a run added to a workload in one cluster for an application that it has not moved (yet).

    They count as surplus while the workload asks for at least `standing` replicas; with fewer, somebody has removed them.
    """

    extra: int
    standing: int

    def with_more(self, other: "Surplus") -> "Surplus":
        """Together with a later run's additions. That run may count what an earlier one had prepared."""
        standing = max(self.standing, other.standing)
        least = min(self.standing - self.extra, other.standing - other.extra)
        return Surplus(extra=standing - least, standing=standing)


NO_SURPLUS = Surplus(extra=0, standing=0)


def surplus(runs: Sequence[Run]) -> dict[tuple[ClusterName, WorkloadRef], Surplus]:
    """Replicas added by runs that are unfinished, or ended before they moved any traffic, until a failback removes them.

    If they counted as demand, the next run would add as many again. A later run that moves the application counts on them and
    adds as many fewer: from then on clients need them.
    """
    found: dict[tuple[ClusterName, WorkloadRef], Surplus] = {}
    left: set[tuple[ClusterName, ApplicationName]] = set()
    for run in sorted(runs, key=lambda one: one.opened_at):
        balancing = run.plan.run_kind is RunKind.REBALANCE and run.state is not RunState.DONE
        moving = run.plan.run_kind in MOVING
        if not (moving or balancing or run.plan.prepares):
            continue
        gone = moved(run) if run.state.final and moving else ()
        back = returned_from(run, runs)
        for application in gone:
            _remove_emptied(found, run, application)
            if application not in back:
                _use_up(found, run, application, left)
                left |= {(name, application) for name in run.plan.sources}
        for application in run.applications:
            if application in gone or application in back:
                continue
            for key, more in added_by(run, application).items():
                found[key] = found[key].with_more(more) if key in found else more
    return {key: item for key, item in found.items() if item.extra}


def _remove_emptied(
    found: dict[tuple[ClusterName, WorkloadRef], Surplus], run: Run, application: ApplicationName
) -> None:
    """Forget the surplus in sources that this run emptied: what starts there later was not added before."""
    for step in run.plan.steps:
        if (
            isinstance(step, ScaleStep)
            and step.application == application
            and step.after == 0
            and step.cluster in run.plan.sources
            and landed(run, step.id)
        ):
            found.pop((step.cluster, step.workload), None)


def _use_up(
    found: dict[tuple[ClusterName, WorkloadRef], Surplus],
    run: Run,
    application: ApplicationName,
    left: Collection[tuple[ClusterName, ApplicationName]],
) -> None:
    """Take from the surplus what stands in for replicas that this run lost with its sources and did not add elsewhere.

    `left`: what earlier runs had moved away already.
    """
    if not found:
        return
    missing: dict[WorkloadRef, int] = {}
    for (cluster, workload), row in _rows(run, application).items():
        there = found.get((cluster, workload), NO_SURPLUS)
        if (
            there.extra and cluster not in run.plan.sources and row.after < row.before
        ):  # they could not start there
            found[cluster, workload] = replace(there, extra=max(0, there.extra - row.before + row.after))
        if cluster in run.plan.sources and (cluster, application) not in left:
            theirs = found.get((cluster, workload), NO_SURPLUS).extra
            missing[workload] = missing.get(workload, 0) + max(0, row.before - theirs)
    for (_, workload), more in added_by(run, application).items():
        missing[workload] = missing.get(workload, 0) - more.extra
    for workload, lost in missing.items():
        for cluster in sorted(counts_on(run.plan, application)):
            there = found.get((cluster, workload), NO_SURPLUS)
            used = max(0, min(there.extra, lost))
            if used:
                found[cluster, workload] = replace(there, extra=there.extra - used)
                lost -= used


def added_by(run: Run, application: ApplicationName) -> dict[tuple[ClusterName, WorkloadRef], Surplus]:
    """Replicas that a run added for an application, by cluster and workload.

    Counted from the replicas that ran there, whatever was changed: an autoscaler's minimum may have been far below them.
    """
    rows, found = _rows(run, application), dict[tuple[ClusterName, WorkloadRef], Surplus]()
    for step in run.plan.steps:
        if not isinstance(step, ScaleStep) or step.owner is not None or step.after <= step.before:
            continue
        if step.application != application or not landed(run, step.id):
            continue
        key = (step.cluster, step.workload)
        ran = rows[key].before if key in rows else step.before
        standing = max(found.get(key, NO_SURPLUS).standing, step.after)
        found[key] = Surplus(extra=max(0, standing - ran), standing=standing)
    return found


def _rows(run: Run, application: ApplicationName) -> dict[tuple[ClusterName, WorkloadRef], Placement]:
    return {
        (row.cluster, row.workload): row
        for part in run.plan.applications
        if part.application == application
        for row in part.placements
    }


def returned_from(run: Run, runs: Sequence[Run]) -> set[ApplicationName]:
    """Applications that this run displaced and finished failbacks have returned."""
    return {
        name
        for other in runs
        if other.plan.run_kind is RunKind.FAILBACK or other.plan.undoes
        if any(undone == run.id for undone, _ in other.plan.reverts)
        for name in returned(other)
        if (run.id, name) in other.plan.reverts
    }


def moved_later(
    run: Run, runs: Sequence[Run], *, from_there: bool = False, ever: bool = False
) -> set[ApplicationName]:
    """Applications that a later run displaced and that have not returned: they use what this run added.

    `from_there`: only from the clusters of this run. `ever`: also those that have returned; their failback has removed what was left over.
    """
    later = (
        other
        for other in runs
        if other.plan.run_kind in MOVING
        and other.state.final
        and other.opened_at > run.opened_at
        and (not from_there or set(other.plan.sources) & set(run.plan.sources))
    )
    return {
        name
        for other in later
        for name in set(moved(other)) - (set() if ever else returned_from(other, runs))
    }


def landed(run: Run, step: StepId) -> bool:
    """Whether the step's change is known to have been applied."""
    result = run.steps[step].result
    return result is not None and result.landed


def _still_in_effect(run: Run, returned_since: Collection[ApplicationName]) -> Plan:
    """The plan with only the steps that landed, without the applications that have returned."""
    steps = tuple(
        step for step in run.plan.steps if landed(run, step.id) and step.application not in returned_since
    )
    parts = tuple(part for part in run.plan.applications if part.application not in returned_since)
    return replace(run.plan, steps=steps, applications=parts)
