"""Derives from run history what awaits failback: which applications were moved away from which clusters.

A run "displaces" an application by moving its clients or replicas away from a cluster. A finished failback undoes that.
"""

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime

from failover.execution.runs.fold import may_have_applied
from failover.execution.runs.step_gate import is_writer_restart, lost_clusters
from failover.model.changes import RecordsChange
from failover.model.cron_jobs import CronJobStep
from failover.model.databases import is_database_part
from failover.model.ids import ApplicationName, ClusterName, RegionName, RunId, StepId, ZoneName
from failover.model.journal import AUTOMATION, Run, RunState, StepProgress, StepState
from failover.model.plan import Plan, RunKind, clusters_relied_on
from failover.model.policy import Fleet
from failover.model.records import RecordSet
from failover.model.snapshot import Displacement
from failover.model.steps import ChangeRecordsStep, ScaleStep, WaitReadyStep
from failover.model.team_steps import TeamStep
from failover.model.values import replace, value_type

DISPLACING_RUN_KINDS = (RunKind.EVACUATION, RunKind.STEERING, RunKind.DRAIN)


@value_type
class RunSummary:
    """The facts about a run that the limits on evacuations need (invariants I8, I21).

    * `regions`: where its source clusters are.
    * `whole`: it moves whole clusters, not just one application that is broken there.
    * `changed`: it changed a cluster or a DNS zone, or may have.
    * `applications`: all that it concerns. `moved`: those that it displaced (all, while it is unfinished).
    * `returned`, `undoes`: for a failback, the applications that it brought back and the runs that it undoes.
    * `aborted_by`: the person who aborted it, if any.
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
    sources: tuple[ClusterName, ...] = ()
    reverts: frozenset[tuple[RunId, ApplicationName]] = frozenset()
    """The runs that this failback undoes, for each application."""
    gave_way: bool = False
    """It changed DNS, and stopped for another run before any step had failed."""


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
    moving = run.plan.run_kind in DISPLACING_RUN_KINDS
    return RunSummary(
        id=run.id,
        run_kind=run.plan.run_kind,
        regions=tuple(regions),
        automatic=run.actor == AUTOMATION,
        state=run.state,
        opened_at=run.opened_at,
        changed=any(may_have_applied(item) for item in run.steps.values()),
        whole=moves_whole_clusters(run.plan),
        closed_at=run.closed_at,
        applications=run.applications,
        moved=moved_applications(run) if moving else (),
        returned=returned_applications(run),
        undoes=run.plan.undoes,
        sources=run.plan.sources,
        reverts=run.plan.reverts,
        aborted_by=_aborted_by(run),
        gave_way=bool(run.abort and run.abort.gives_way_to and run.dns_landed)
        and all(one.state is not StepState.FAILED for one in run.steps.values()),
    )


def _aborted_by(run: Run) -> str:
    """The person who aborted the run, or "". Superseding a run continues the move, so it does not count and does not delay
    automation.
    """
    if run.abort is None or run.abort.actor == AUTOMATION or run.abort.gives_way_to:
        return ""
    return run.abort.actor


def moves_whole_clusters(plan: Plan) -> bool:
    """Whether a plan moves whole clusters. A steering away from clusters that serve concerns one broken application only."""
    verdicts = dict(plan.verdicts)
    return (
        plan.run_kind is not RunKind.STEERING
        or (plan.intermittent and not plan.own_failure)
        or any(verdicts[name].no_longer_serves for name in plan.sources if name in verdicts)
    )


def moved_applications(run: Run) -> tuple[ApplicationName, ...]:
    """Applications that a run displaced: all of its applications while it is unfinished, then those whose changes landed.

    Added replicas alone displace nothing: clients still reach the source until a record changes. An application without DNS names
    is displaced once its replicas are ready elsewhere, and one without replicas once its CronJob has moved.
    """
    if not run.state.final:
        return run.applications
    named = {step.application for step in run.plan.steps if isinstance(step, ChangeRecordsStep)}
    back = {
        (step.cluster, step.workload)
        for step in run.plan.steps
        if is_writer_restart(step) and landed(run, step.id)
    }
    gone = {
        step.application
        for step in run.plan.steps
        if may_have_applied(run.steps[step.id])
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
    if run.plan.run_kind.answers_loss and set(run.plan.sources) <= set(lost_clusters(run)):
        # It gave way to another run while it waited for the replacements, and its sources are still lost.
        ready |= {step.application for step in run.plan.scales if landed(run, step.id)} - named
    scaled = named.union(step.application for step in run.plan.scales)
    gone |= {
        step.application
        for step in run.plan.steps
        if isinstance(step, CronJobStep)
        and step.application not in scaled
        and may_have_applied(run.steps[step.id])
    }
    gone |= run.plan.found_drained
    return tuple(name for name in run.applications if name in gone | ready and not is_database_part(name))


def returned_applications(run: Run) -> tuple[ApplicationName, ...]:
    """Applications for which a finished failback completed every step."""
    returns = run.plan.run_kind is RunKind.FAILBACK or run.plan.ends_preparation
    if not returns or run.state not in (RunState.DONE, RunState.PARTIAL):
        return ()
    open_ = {step.application for step in run.plan.steps if run.steps[step.id].state is not StepState.DONE}
    return tuple(name for name in run.applications if name not in open_)


def written_records(runs: Iterable[Run], since: datetime | None = None) -> tuple[RecordSet, ...]:
    """The record set that runs last wrote for each name and type, in any zone: all providers of a name must serve the same."""
    found: dict[tuple[str, str], RecordSet] = {}
    steps = [
        (run.steps[step.id].intended_at or run.opened_at, step, sent_records(run.steps[step.id]))
        for run in runs
        for step in run.plan.steps
        if isinstance(step, ChangeRecordsStep) and landed(run, step.id)
    ]
    for at, step, sent in sorted(steps, key=lambda one: one[0]):
        if since is None or at >= since:
            found.update({held.key: held for held in (*(change.after for change in step.changes), *sent)})
    return tuple(found[key] for key in sorted(found))


def sent_records(progress: StepProgress) -> tuple[RecordSet, ...]:
    """The record sets that a step has written. A suspension makes them differ from the planned ones."""
    change = (
        progress.intent.change if progress.intent and progress.result and progress.result.landed else None
    )
    return tuple(one.after for one in change.change.changes) if isinstance(change, RecordsChange) else ()


def former_ttls(runs: Iterable[Run]) -> dict[tuple[ZoneName, str, str], int]:
    """Returns the original TTLs that moves have replaced, by zone, DNS name and type. An entry ends when a run restores the TTL,
    or a repair sets the policy's TTL for good.
    """
    found, written = dict[tuple[ZoneName, str, str], int](), dict[tuple[ZoneName, str, str], int]()
    for run in sorted(runs, key=lambda one: one.opened_at):
        moves = run.plan.run_kind in (*DISPLACING_RUN_KINDS, RunKind.FAILBACK)
        for step in (
            one for one in run.plan.steps if isinstance(one, ChangeRecordsStep) and landed(run, one.id)
        ):
            for change in step.changes:
                key, ttl = (step.zone, *change.after.key), change.after.ttl
                replaced = change.before.ttl if change.before is not None else ttl
                if found.get(key) == ttl or (replaced != ttl and not moves):
                    found.pop(key, None)
                elif replaced != ttl and (key not in found or replaced != written.get(key)):
                    found[key] = replaced
                written[key] = ttl
    return found


def displacements(runs: Sequence[Run]) -> tuple[Displacement, ...]:
    """What a failback would have to undo: the changes of finished runs, without the applications that have returned.

    Counted by application: one that a failback left out or could not complete is still displaced.
    """
    found = []
    for run in runs:
        if run.plan.run_kind not in DISPLACING_RUN_KINDS or not run.state.final or run.closed_at is None:
            continue
        settled = returned_from(run, runs)
        plan = _still_in_effect(run, settled)
        gone = tuple(name for name in moved_applications(run) if name not in settled)
        if plan.steps or gone:
            found.append(
                Displacement(
                    run=run.id,
                    domain=plan.domain,
                    plan=plan,
                    finished_at=run.closed_at,
                    moved=gone,
                    returned=_returned_to_some(run, runs),
                )
            )
    return tuple(found)


def moved_away(runs: Sequence[Run]) -> frozenset[tuple[ClusterName, ApplicationName]]:
    """Pairs of a cluster and an application that finished runs moved away from it, until a failback returns its clients.

    An aborted run that only added replicas moved nothing. A later run may use the cluster again, as a target or for the capacity
    that runs there: then the application is no longer away from it.
    """
    away: set[tuple[ClusterName, ApplicationName]] = set()
    back = {pair for run in runs for pair in _reverted_in_dns(run)}
    for run in sorted(runs, key=lambda one: one.opened_at):
        if run.plan.run_kind not in DISPLACING_RUN_KINDS or not run.state.final:
            continue
        gone = frozenset(moved_applications(run)) - returned_from(run, runs)
        away |= {
            (name, application)
            for application in gone
            if (run.id, application) not in back
            for name in run.plan.sources
        }.difference(_returned_to_some(run, runs) if gone else ())
        away -= {
            (name, application) for application in gone for name in clusters_relied_on(run.plan, application)
        }
    return frozenset(away)


def failbacks_to_some(run: Run, runs: Iterable[Run]) -> list[Run]:
    """The later failbacks to only some of the run's sources, such as one region of an evacuated provider."""
    sources = set(run.plan.sources)
    return [
        other
        for other in (runs if len(sources) > 1 else ())
        if other.plan.run_kind is RunKind.FAILBACK and other.opened_at > run.opened_at
        if not sources.isdisjoint(other.plan.sources) and not sources.issubset(other.plan.sources)
    ]


def _returned_to_some(run: Run, runs: Sequence[Run]) -> tuple[tuple[ClusterName, ApplicationName], ...]:
    return tuple(
        (cluster, name)
        for other in failbacks_to_some(run, runs)
        for name in returned_applications(other)
        for cluster in other.plan.sources
    )


def _reverted_in_dns(run: Run) -> set[tuple[RunId, ApplicationName]]:
    """The moves, by application, for which an incomplete failback put every returning address into DNS, at any weight.

    They stay among the `displacements`, so that another failback can restore the weights and remove the replacement replicas.
    """
    if run.plan.run_kind is not RunKind.FAILBACK or not run.state.final or run.state is RunState.DONE:
        return set()
    planned, made = {}, {}
    for step in (step for step in run.plan.steps if isinstance(step, ChangeRecordsStep)):
        answers = {
            (step.application, step.zone, one.after.key): set(one.after.answered) for one in step.changes
        }
        planned.update(answers)
        if landed(run, step.id) or run.steps[step.id].state is StepState.DONE:
            made.update(answers)
    back = {key[0] for key in made} - {
        key[0] for key, values in planned.items() if not values <= made.get(key, set())
    }
    return {(undone, name) for undone, name in run.plan.reverts if name in back}


def only_added_replicas(run: Run) -> bool:
    """Whether the run pre-scales, or is an automatic failover that ended the same way because its source recovered."""
    if not run.plan.run_kind.answers_loss or run.state is not RunState.ABORTED or run.abort is None:
        return run.plan.prepares
    recovered = run.actor == run.abort.actor == AUTOMATION and not run.abort.gives_way_to
    return recovered and not (run.committed or moved_applications(run))


def is_return_at_once(run: Run) -> bool:
    """Whether automation failed back by DNS alone. The replacement replicas then count as pre-scaled."""
    return run.plan.run_kind is RunKind.FAILBACK and run.actor == AUTOMATION and not run.plan.scales


def active_prescaling_runs(runs: Iterable[Run]) -> dict[ApplicationName, tuple[Run, ...]]:
    """For each application, the pre-scaling runs that added replicas since the application was last moved or scaled back."""
    found: dict[ApplicationName, tuple[Run, ...]] = {}
    for run in runs:
        if only_added_replicas(run):
            for name in {
                step.application for step in run.plan.scales if may_have_applied(run.steps[step.id])
            }:
                found[name] = (*found.get(name, ()), run)
        elif is_return_at_once(run):
            for name in returned_applications(run):
                found[name] = (*found.get(name, ()), run)
        elif found and run.state.final and run.plan.run_kind is not RunKind.FAILBACK:
            for name in (
                moved_applications(run)
                if run.plan.run_kind in DISPLACING_RUN_KINDS
                else returned_applications(run)
            ):
                # A move takes replacement replicas over. Those of a rise stay until they are removed in steps.
                is_move = run.plan.run_kind in DISPLACING_RUN_KINDS
                if rises := tuple(own for own in found.pop(name, ()) if is_move and own.plan.risen_places):
                    found[name] = rises
    return found


def returned_from(run: Run, runs: Sequence[Run]) -> set[ApplicationName]:
    """Applications that this run displaced and finished failbacks have returned."""
    return {
        name
        for other in runs
        if other.plan.run_kind is RunKind.FAILBACK or other.plan.undoes
        if any(undone == run.id for undone, _ in other.plan.reverts)
        for name in returned_applications(other)
        if (run.id, name) in other.plan.reverts
    }


def landed(run: Run, step: StepId) -> bool:
    """Whether the step's change is known to have been applied."""
    result = run.steps[step].result
    return result is not None and result.landed


def _still_in_effect(run: Run, returned_since: Collection[ApplicationName]) -> Plan:
    """The plan with only the steps that landed, without the applications that have returned.

    No failback undoes the Job of an application's own step.
    """
    steps = tuple(
        step
        for step in run.plan.steps
        if landed(run, step.id) and step.application not in returned_since and not isinstance(step, TeamStep)
    )
    parts = tuple(part for part in run.plan.applications if part.application not in returned_since)
    if any(part.database for part in parts):  # the record of its writer says where a database returns
        steps = tuple(step for step in steps if not is_database_part(step.application))
    return replace(run.plan, steps=steps, applications=parts)
