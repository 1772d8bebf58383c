"""Decides whether a switchover, the planned move of a database's writer (primary) to a standby database, can go ahead.

A switchover that could lose writes is refused. One that stopped halfway can be finished (`PLANNED`), or the stopped writer can
be started again (`RESTORED`). `found` is everything known about the database, `copy` is a standby database, and a member's
`look` is its last observed state.
"""

from collections.abc import Collection, Sequence

from failover.model.database_steps import PromotionMethod
from failover.model.databases import Driver
from failover.model.hosts import HOST_MISSING, HOST_REMEDY
from failover.model.ids import ClusterName
from failover.model.reasons import IN_VAIN, Refusal
from failover.model.replication import MemberRole
from failover.planner.databases.situation import NO_WRITER, DatabaseSituation, WriterDecision, keep_writer


def decide_switchover(
    found: DatabaseSituation,
    candidates: Sequence[ClusterName],
    overrides: Collection[str],
    *,
    outage: bool = False,
) -> WriterDecision:
    """Choose the first candidate that can become the writer. If none can, the decision has the first candidate's refusal.

    `outage`: the writer still works, but its cluster no longer serves clients.
    """
    if not candidates:
        sentence = f"database {found.name} has no member in an eligible cluster that could become the writer"
        return keep_writer(found, found.refuse("no-copy", sentence))
    decisions = [_decide_for_target(found, name, overrides, outage=outage) for name in candidates]
    return next((one for one in decisions if one.refusal is None), decisions[0])


def _decide_for_target(
    found: DatabaseSituation, target: ClusterName, overrides: Collection[str], *, outage: bool
) -> WriterDecision:
    state = found.state
    if refusal := refuse_two_writers(found):
        return keep_writer(found, refusal)
    if target == state.writer and found.writes(target):
        return WriterDecision(situation=found, target=target, way=PromotionMethod.RESTORED)
    if not found.writes(state.writer):
        return _decide_without_writer(found, target)
    assert state.writer is not None
    refusal = (
        _refuse_not_ready(found, state.writer)
        or _refuse_not_replicating(found, target)
        or _refuse_not_ready(found, target)
        or _refuse_reverted(found, (state.writer, target), outage=outage)
    )
    if (
        not refusal
        and (obstacle := found.member(target).look.commit_obstacle)
        and not found.member(state.writer).look.commit_obstacle
    ):
        refusal = found.refuse(
            "member-not-ready", f"commits to database {found.name} would hang at {target}: {obstacle}"
        )
    behind = None if refusal or awaits_first_segment(found, target) else too_far_behind(found, target)
    in_vain = None if outage else _refuse_in_vain(found, (state.writer, target))
    by_name = [one for one in (behind, _refuse_missing_host(found, target, outage=outage), in_vain) if one]
    if refusal := refusal or next((one for one in by_name if one.code not in overrides), None):
        return keep_writer(found, refusal)
    return WriterDecision(
        situation=found,
        target=target,
        way=PromotionMethod.PLANNED,
        overridden=tuple(one.code for one in by_name),
    )


def _refuse_reverted(
    found: DatabaseSituation, members: Sequence[ClusterName], *, outage: bool
) -> Refusal | None:
    """A revert demotes the new writer with the writes that it has taken. Clients without service cannot wait for the remedy."""
    if outage or found.is_lost(members[0]):
        return None
    for cluster in members:
        if why := found.member(cluster).look.reverted:
            return found.refuse(
                "member-not-ready", f"database {found.name} could lose writes at {cluster}: {why}"
            )
    return None


def _refuse_in_vain(found: DatabaseSituation, members: Collection[ClusterName]) -> Refusal | None:
    """A promotion that is denied after the demotion would leave no writer."""
    sentence = next(filter(None, map(found.refused_changes.get, members)), "")
    return found.refuse(IN_VAIN, f"the switchover would be in vain: {sentence}") if sentence else None


def _refuse_missing_host(found: DatabaseSituation, target: ClusterName, *, outage: bool) -> Refusal | None:
    """With the `manual` driver, a switchover only records a move that a person has made already."""
    if found.manual or not found.state.host_stops_switchover(target, outage=outage):
        return None
    sentence = (
        f"{found.describe_missing_host(target)}, so clients could not find the writer there. {HOST_REMEDY}"
    )
    return found.refuse(HOST_MISSING, sentence)


def is_aurora_in_a_lost_region(found: DatabaseSituation) -> bool:
    """Whether an Aurora writer is in a region whose clusters are all lost.

    A switchover may hang there and block a failover. RDS can report a cluster as available during a partial outage.
    """
    region_of, writer = found.policy.fleet.region_of, found.state.writer
    if found.database.driver is not Driver.AURORA_GLOBAL or writer is None:
        return False
    return all(found.is_lost(name) for name, region in region_of.items() if region == region_of[writer])


def refuse_two_writers(found: DatabaseSituation) -> Refusal | None:
    writing = found.state.writing(found.now)
    if len(writing) < 2:
        return None
    keep = found.state.writer or writing[0]
    sentence = (
        f"{found.name} has two writers, at {' and '.join(writing)}: decide which writer's data "
        f"to keep, for example with `{found.promote_command(keep)}`"
    )
    return found.refuse("two-writers", sentence)


def _refuse_not_ready(found: DatabaseSituation, cluster: ClusterName) -> Refusal | None:
    look = found.member(cluster).look
    why = look.obstacle or (
        look.unsteady and f"{look.unsteady}; try again when the database member is stable"
    )
    sentence = f"the member of database {found.name} at {cluster} cannot be promoted or demoted now: {why}"
    return found.refuse("member-not-ready", sentence) if why else None


def _refuse_not_replicating(found: DatabaseSituation, target: ClusterName) -> Refusal | None:
    member, head = found.member(target), f"the member of database {found.name} at {target}"
    if found.state.record.deposal(target) is not None:
        sentence = f"{head} was the writer, and is not a standby database yet: rejoin it with `{found.rejoin_command(target)}`"
        return found.refuse("copy-diverged", sentence)
    if found.manual:
        return None
    if not found.answers_as(target, MemberRole.COPY):
        return found.refuse(
            "no-copy", f"{head} does not answer as a standby database: {found.silence(target)}"
        )
    if member.diverged:
        return found.refuse(
            "copy-diverged",
            f"{head} is not a valid standby of the writer: {member.diverged}. Save its data, and re-clone it",
        )
    if not member.follows and not awaits_first_segment(found, target):
        return found.refuse(
            "no-copy", f"{head} has not been seen replicating from the writer: fix its replication"
        )
    return None


def awaits_first_segment(found: DatabaseSituation, copy: ClusterName) -> bool:
    """Whether it is too early to expect an archived WAL segment at this standby database, because the controller or the writer has
    just started.
    """
    wait_s = found.state.archive_wait_s(copy)
    return (
        bool(wait_s)
        and not found.member(copy).follows
        and found.writer_observed_s() < wait_s + found.database.max_lag_s
    )


def too_far_behind(found: DatabaseSituation, target: ClusterName) -> Refusal | None:
    lag_s, limit_s = found.state.lag_s(target, found.now), found.usual_lag_s(target)
    if found.manual or (lag_s is not None and lag_s <= limit_s):
        return None
    how = (
        "has never been seen to catch up with the writer"
        if lag_s is None
        else f"is {lag_s:.0f} s behind the writer, but {found.lag_rule(target)}"
    )
    return found.refuse("copy-behind", f"the standby database of {found.name} at {target} {how}")


def _decide_without_writer(found: DatabaseSituation, target: ClusterName) -> WriterDecision:
    """Decide how to finish or revert a switchover that stopped halfway and left no writer."""
    way = _lossless_way(found, target)
    if way is None:
        writer = found.state.writer
        why = (
            f"the database member at {writer} should be the writer, but does not answer as a writer: {found.silence(writer)}"
            if writer
            else "no database member is known to be the writer"
        )
        sentence = (
            f"database {found.name} cannot be switched over without risking data loss, "
            f"because {why}. See `failover database status {found.name}`"
        )
        return keep_writer(found, found.refuse(NO_WRITER, sentence))
    if obstacle := found.member(target).look.obstacle:
        return keep_writer(found, found.refuse("member-not-ready", f"{found.name} at {target}: {obstacle}"))
    return WriterDecision(situation=found, target=target, way=way)


def _lossless_way(found: DatabaseSituation, target: ClusterName) -> PromotionMethod | None:
    """Return how `target` can become the writer without further data loss while none is writing, or None if it cannot."""
    record, writer, member = found.state.record, found.state.writer, found.member(target)
    if not member.answers(found.now) or record.deposal(target) is not None or writer is None:
        return None
    if record.pending and record.writer == target == writer:
        if member.look.configured is MemberRole.WRITER and not record.lossy:
            return PromotionMethod.RESTORED
        return (
            PromotionMethod.UNFENCED
            if record.lossy
            else PromotionMethod.PLANNED
            if record.demoted not in (None, target)
            else PromotionMethod.RESTORED
        )
    chosen = found.member(writer)
    unpromoted = not record.pending or (
        chosen.answers(found.now) and chosen.look.configured is MemberRole.COPY
    )
    if target == record.demoted and unpromoted and (record.pending or writer == target):
        return PromotionMethod.RESTORED
    if target == writer:
        return PromotionMethod.RESTORED if member.look.configured is MemberRole.STOPPED else None
    hands_over = (
        record.demoted == writer and not record.pending and (record.handover or chosen.answers(found.now))
    )
    return (
        PromotionMethod.PLANNED
        if hands_over and found.answers_as(target, MemberRole.COPY) and not member.diverged
        else None
    )


def lossless_target(found: DatabaseSituation) -> ClusterName | None:
    """For a database without a writer, return a member that can become the writer without loss, or None.

    A standby database that has reached the old writer's final WAL position comes first, then the writer that was stopped.
    """
    record, writer = found.state.record, found.state.writer
    last = record.handover.position if record.handover is not None else None
    level = [name for name in found.copies() if last is not None and found.member(name).furthest >= last]
    order = (*([writer] if record.pending else level), record.demoted, writer)
    return next(
        (name for name in order if name and not found.is_lost(name) and _lossless_way(found, name)), None
    )
