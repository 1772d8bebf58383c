"""Builds the database rows of the status: the primary (`writer`), the standby databases with their recovery points, and any
problems.
"""

from failover.controller.state.context import Context
from failover.model.codec import to_plain
from failover.model.database_steps import AwaitedMemberState, DatabaseStep, WaitDatabaseStep
from failover.model.databases import fence_part_name, part_name
from failover.model.ids import ClusterName
from failover.model.journal import RunState, StepState
from failover.model.replication import MemberRole
from failover.model.steps import ChangeRecordsStep
from failover.model.values import replace
from failover.planner.databases.deciding import situations_of
from failover.planner.databases.deposed import needs_new_clone, pending_fences
from failover.planner.databases.findings import findings_of
from failover.planner.databases.situation import DatabaseSituation
from failover.status import database_rows as rows

FENCING_S = 30.0
"""If fencing an old primary takes longer than this, a person is needed."""


def database_rows(context: Context) -> list[rows.DatabaseRow]:
    snapshot = replace(context.snapshot(), zones=tuple(context.observed.zones_since_changes().values()))
    at_work = {
        step.application
        for run in context.open_runs()
        if run.state is RunState.RUNNING and any(part.database for part in run.plan.applications)
        for step in run.plan.steps
        if _is_move_in_progress(step, run.steps[step.id].state, committed=run.role_written)
    }
    reasons = {
        one.application: text.removeprefix("why=")
        for refusals in context.refusals.values()
        for one in refusals
        for text in one.evidence
        if text.startswith("why=")
    }
    found = []
    for one in situations_of(snapshot, context.policy):
        database, part, writer = one.database, part_name(one.database.name), one.state.writer
        moving, fencing = part in at_work, _is_being_fenced(context, one)
        found.append(
            rows.DatabaseRow(
                name=database.name,
                driver=database.driver.value,
                promote=database.promote.value,
                max_lag_s=database.max_lag_s,
                applications=[item.name for item in one.applications],
                beside=[item.name for item in one.beside],
                writer=writer,
                writes=None if one.manual else one.writes(writer),
                writes_stopped_at=_writes_stopped_at(one),
                zone=database.dns.zone if database.dns else "",
                moving=moving,
                returns_to=next(iter(one.state.record.homes), None),
                members=[_member_row(one, name) for name in database.clusters],
                findings=to_plain(
                    findings_of(
                        one,
                        snapshot,
                        moving=moving,
                        fencing=fencing,
                        unfollowed=_is_unfollowed(context, one),
                        why=reasons.get(part, ""),
                    )
                ),
            )
        )
    return found


def _writes_stopped_at(found: DatabaseSituation) -> str | None:
    writer = found.state.writer
    mono = (
        found.member(writer).blocked_mono if writer and found.writes(writer) else found.state.seen.wrote_mono
    )
    return None if mono is None else str(to_plain(found.now.wall_of(mono).replace(microsecond=0)))


def _is_unfollowed(context: Context, found: DatabaseSituation) -> bool:
    """Whether the run that last moved the writer was to see the old writer replicate, and has not."""
    run = context.runs.get(found.state.record.run) if found.state.record.run else None
    return run is not None and any(
        isinstance(step, WaitDatabaseStep)
        and (step.database, step.until) == (found.name, AwaitedMemberState.FOLLOWS)
        and run.steps[step.id].state is not StepState.DONE
        for step in run.plan.steps
    )


def _is_being_fenced(context: Context, found: DatabaseSituation) -> bool:
    """Whether an old primary is being fenced or is about to be, and the last attempt has not failed."""
    part, record = fence_part_name(found.database.name), found.state.record
    if not record.deposed or context.doubt or context.operator_state.pause is not None:
        return False
    runs = [
        run
        for run in context.runs.values()
        if part in run.applications and run.opened_at >= record.deposed[-1].at
    ]
    if any(run.state in (RunState.FAILED, RunState.PARTIAL) for run in runs[-2:]):
        return False
    running = (run for run in runs if run.state is RunState.RUNNING)
    opened = next((run.opened_at for run in running), found.now.wall if pending_fences(found) else None)
    return opened is not None and (found.now.wall - opened).total_seconds() < FENCING_S


def _is_move_in_progress(step: object, state: StepState, *, committed: bool) -> bool:
    """Whether the step is part of a database move in progress.

    A planned move that still waits for replicas has not touched the primary, so it does not explain a failure of the primary.
    """
    if state in (StepState.DONE, StepState.FAILED) or isinstance(step, DatabaseStep | WaitDatabaseStep):
        first = isinstance(step, DatabaseStep) and not step.needs
        return state not in (StepState.DONE, StepState.FAILED) and (committed or first)
    return committed and isinstance(step, ChangeRecordsStep)


def _member_row(found: DatabaseSituation, cluster: ClusterName) -> rows.MemberRow:
    state, now = found.state, found.now
    member, answers = found.member(cluster), found.member(cluster).answers(found.now)
    role = (
        "fenced"
        if answers and member.is_fenced
        else member.look.role.value
        if answers
        else MemberRole.UNKNOWN.value
    )
    lag_s = state.lag_s(cluster, now) if cluster != state.writer else None
    return rows.MemberRow(
        cluster=cluster,
        role=role,
        deposed=state.record.deposal(cluster) is not None,
        by_hand=needs_new_clone(found, cluster),
        follows=answers and role == MemberRole.COPY and member.follows,
        safe_until=to_plain(found.safe_until(cluster)) if cluster != state.writer else None,
        estimated=member.safe is None and member.look.estimate is not None,
        lag_s=None if lag_s is None else round(lag_s, 1),
        position=member.look.position if answers else None,
        detail=""
        if found.manual
        else found.silence(cluster)
        if role == MemberRole.UNKNOWN
        else member.diverged or member.look.obstacle or member.look.unsteady,
    )
