"""Derives a database's replication state from its members' reports (`look`): which member is the primary ("writer"), which
standbys (`COPY`) replicate from it, and up to what time each has all writes (its recovery point, `safe`).

A standby's own report is not trusted: a disconnected standby reports no lag, and a diverged one still reports log positions.
Instead, the writer's position is sampled: if `east` was at position 100 at 12:00, `west` is safe up to 12:00 once it reaches
100. A sample counts for a standby only after the standby was seen to replay the writer's log (`follows`). `deposed` members are
former writers that have been replaced.
"""

from collections.abc import Collection
from datetime import timedelta

from failover.model.databases import Database, Driver
from failover.model.ids import ClusterName
from failover.model.replication import (
    DatabaseState,
    MemberReport,
    MemberRole,
    MemberState,
    Replication,
    Sample,
    WriterRecord,
)
from failover.model.time import Now
from failover.model.values import replace

SAMPLES_MAX = 64
"""Above this count, every second sample of the older half is dropped. The recovery point of a standby that is far behind becomes
less precise, but never later.
"""
SEGMENT_UNIT, QUIET_TAIL, SWITCH_LATE_S = 1 << 20, 1024, 10.0
"""Segments of the log are a multiple of SEGMENT_UNIT bytes. An idle server adds fewer than QUIET_TAIL bytes to a new one."""
CLOCK_SKEW_MAX_S = 30.0
"""Allowed clock skew: another controller may have recorded a promotion with its own clock."""


def after_failure(seen: Replication, cluster: ClusterName, error: str, *, our_fault: bool) -> Replication:
    """Records a failed query of a database member, and keeps the member's last answer."""
    return _with_member(seen, replace(seen.member(cluster), error=error, our_fault=our_fault, restored=False))


def after_answer(
    seen: Replication,
    cluster: ClusterName,
    look: MemberReport,
    *,
    asked_mono: float,
    when_asked: Replication,
    deposed: Collection[ClusterName],
) -> Replication:
    """Returns the replication state updated with one database member's answer.

    `when_asked`: the state before the query was sent. A standby that was then ahead of the writer's current position has
    diverged.
    """
    before = seen.member(cluster)
    if before.asked_mono is not None and asked_mono < before.asked_mono:
        return seen
    was_member = before.was_member or bool(before.look.system)
    if look.detached and was_member:
        look = replace(look, configured=MemberRole.WRITER, role=MemberRole.WRITER, obstacle="", detail="")
    member = replace(
        before,
        look=look,
        asked_mono=asked_mono,
        error="",
        our_fault=False,
        restored=False,
        was_member=was_member,
    )
    # A member that is cloned anew replays before it has settings, and falls silent again while it starts.
    no_role = MemberRole.WRITER not in (look.configured, look.role)
    member = replace(
        member, was_fenced=look.configured is MemberRole.STOPPED or (before.was_fenced and no_role)
    )
    blocked = asked_mono if before.blocked_mono is None else before.blocked_mono
    member = replace(member, blocked_mono=blocked if look.commit_obstacle else None)
    if look.role is MemberRole.COPY:
        seen = _with_member(seen, _update_standby(before, replace(member, quiet_mono=asked_mono)))
    elif look.role is MemberRole.WRITER:
        member = replace(member, follows=False, baseline=None, diverged="", safe=None, written=look.position)
        seen = _with_member(seen, member)
        if cluster not in deposed and _is_sample_source(seen, cluster, deposed):
            seen = _add_writer_sample(seen, member, asked_mono, when_asked)
    else:
        seen = _with_member(seen, member)
    members = tuple(_assess_standby(one, seen, deposed) for one in seen.members)
    return replace(seen, members=members, samples=_prune_samples(seen.samples, members))


def _with_member(seen: Replication, member: MemberState) -> Replication:
    others = (one for one in seen.members if one.cluster != member.cluster)
    return replace(seen, members=tuple(sorted((*others, member), key=lambda one: one.cluster)))


def _update_standby(before: MemberState, member: MemberState) -> MemberState:
    """Updates a standby database. If its position went backwards, it was restored or cloned again, and must prove again that it
    replicates.
    """
    position, earlier = member.look.position, before.look.position
    if position is not None and member.safe is not None and position < member.safe.position:
        member = replace(member, safe=None, follows=False, baseline=None)
    if position is not None and earlier is not None and position < earlier:
        member = replace(member, follows=False, baseline=None, diverged="")
    if member.grew_mono is None or (
        before.look.role is MemberRole.COPY and member.furthest > before.furthest
    ):
        member = replace(member, grew_mono=member.asked_mono)
    return (
        replace(member, baseline=member.furthest)
        if member.baseline is None and position is not None
        else member
    )


def _is_sample_source(seen: Replication, cluster: ClusterName, deposed: Collection[ClusterName]) -> bool:
    """Whether samples are now taken from this writer. If there are two writers, the first remains the source."""
    if seen.writer is None or seen.writer == cluster or seen.writer in deposed:
        return True
    other = seen.member(seen.writer)
    return bool(other.error) or other.look.role is not MemberRole.WRITER


def _add_writer_sample(
    seen: Replication, writer: MemberState, asked_mono: float, when_asked: Replication
) -> Replication:
    look, position = writer.look, writer.look.position
    went_back = position is not None and bool(seen.samples) and position < seen.samples[-1].position
    if seen.writer not in (None, writer.cluster):
        seen = replace(seen, members=tuple(_cap_recovery_point(one, writer) for one in seen.members))
    if (seen.writer, seen.history) != (writer.cluster, look.history) or went_back:
        members = tuple(replace(one, follows=False, baseline=None) for one in seen.members)
        seen = replace(
            seen, members=members, writer=writer.cluster, history=look.history, samples=(), still=None
        )
    seen = _with_member(seen, replace(seen.member(writer.cluster), quiet_mono=None))
    seen = replace(seen, wrote_mono=asked_mono, system=look.system)
    if position is None:
        return seen
    for earlier in when_asked.members:
        member = seen.member(earlier.cluster)
        copy = earlier.look.role is member.look.role is MemberRole.COPY and not member.error
        if copy and min(earlier.look.position or 0, member.look.position or 0) > position:
            sentence = f"the standby database has replayed more of the log than the primary in cluster {writer.cluster} has written"
            seen = _with_member(
                seen, replace(member, diverged=sentence, follows=False, baseline=member.furthest)
            )
    still = (
        seen.still
        if seen.still and seen.still.position == position
        else Sample(mono=asked_mono, position=position)
    )
    needed = _without_quiet_tail(seen, still, asked_mono, look.archive_timeout_s)
    older = tuple(one for one in seen.samples if one.position not in (position, needed))
    idle = len(older) < len(seen.samples)
    return replace(seen, samples=(*older, Sample(mono=asked_mono, position=needed)), idle=idle, still=still)


def _without_quiet_tail(seen: Replication, still: Sample, now_mono: float, timeout_s: float | None) -> int:
    """The log position that a standby must reach to have all writes.

    An idle PostgreSQL adds a few internal records at the start of a segment, and never archives them. Any real write would have
    closed the segment after `archive_timeout`, so a tail that stays unchanged for longer contains no writes.
    """
    tail = still.position % SEGMENT_UNIT
    is_old = timeout_s is not None and now_mono - still.mono > timeout_s + SWITCH_LATE_S
    archived = any(one.look.from_archive for one in seen.members if one.cluster != seen.writer)
    return (
        still.position - tail
        if is_old and archived and tail < QUIET_TAIL < still.position
        else still.position
    )


def _cap_recovery_point(member: MemberState, writer: MemberState) -> MemberState:
    """Limits a member's recovery point to when the new writer was last seen as a standby. Both writers may have accepted writes
    after that, and the old writer's samples do not cover the new one's.
    """
    if member.safe is None or writer.quiet_mono is None:
        return replace(member, safe=None)
    return replace(member, safe=replace(member.safe, mono=min(member.safe.mono, writer.quiet_mono)))


def _assess_standby(member: MemberState, seen: Replication, deposed: Collection[ClusterName]) -> MemberState:
    """Decides whether a standby really replays the writer's log, and advances its recovery point if so."""
    look = member.look
    if look.role is not MemberRole.COPY or member.error or member.cluster == seen.writer:
        return member
    if look.system and seen.system and look.system != seen.system:
        sentence = (
            f"this standby database is not a replica of the primary in cluster {seen.writer}: "
            f"its system identifier is {look.system}, not {seen.system}"
        )
        return replace(member, diverged=sentence, follows=False, safe=None)
    if look.position is None:
        return replace(member, follows=look.streaming and look.estimate is not None)
    # The last records of another writer, also of one that is being stopped, would pass for progress.
    rival = look.source is not None and not _relays_log(seen.member(look.source))
    if (rival or look.source in deposed) and look.source != seen.writer and seen.writer not in deposed:
        return replace(member, follows=False, baseline=None)
    advanced = member.baseline is not None and look.position > member.baseline
    connected = look.streaming or (look.from_archive and seen.idle)
    ends = (seen.samples[-1].position, (seen.still or seen.samples[-1]).position) if seen.samples else ()
    level = connected and look.position in ends
    # After a fork, a busy writer passes the position of a copy that has the other history.
    level = level and not member.diverged and (seen.idle or member.safe is None)
    if seen.samples and (advanced or level):
        member = replace(member, follows=True, diverged="")
    reached = [one for one in seen.samples if member.follows and one.position <= look.position]
    return replace(member, safe=reached[-1]) if reached else member


def _relays_log(source: MemberState) -> bool:
    """Whether this member relays the writer's log to the standbys that replicate from it."""
    return source.follows and source.look.role is MemberRole.COPY


def _prune_samples(samples: tuple[Sample, ...], members: tuple[MemberState, ...]) -> tuple[Sample, ...]:
    """Drops the samples that every standby has passed, and thins out the rest above `SAMPLES_MAX`."""
    copies = [one for one in members if one.look.role is not MemberRole.WRITER]
    oldest = min((one.safe.mono if one.safe else float("-inf") for one in copies), default=float("-inf"))
    kept = tuple(one for one in samples if one.mono >= oldest) or samples[-1:]
    half = len(kept) // 2
    return (*kept[:half:2], *kept[half:]) if len(kept) > SAMPLES_MAX else kept


def state_of(database: Database, seen: Replication, record: WriterRecord, now: Now) -> DatabaseState:
    """Combines the observed replication and the journal's record into the database's state. Ignores members that are no longer in
    the policy.
    """
    record = replace(record, deposed=tuple(one for one in record.deposed if one.cluster in database.clusters))
    if _switchover_not_begun(database, seen, record, now):
        assert record.writer is not None
        record = replace(record, writer=seen.member(record.writer).look.source, pending=False, at=None)
    writer = _writer(database, seen, record, now)
    return DatabaseState(seen=seen, record=record, writer=writer if writer in database.clusters else None)


def _switchover_not_begun(database: Database, seen: Replication, record: WriterRecord, now: Now) -> bool:
    """Whether a pending Aurora switchover has not yet reached its target.

    Aurora demotes and promotes in one call. Until the target shows that call, the target's replication source is still the
    writer. Otherwise a switchover that a failing region never accepted would block failovers forever.
    """
    if (
        database.driver is not Driver.AURORA_GLOBAL
        or not record.pending
        or record.lossy
        or record.writer is None
    ):
        return False
    target = seen.member(record.writer)
    since = (
        target.asked_mono is not None and record.at is not None and now.wall_of(target.asked_mono) > record.at
    )
    return since and target.look.configured is MemberRole.COPY and target.look.source is not None


def _writer(database: Database, seen: Replication, record: WriterRecord, now: Now) -> ClusterName | None:
    """The writer's cluster. Current answers take precedence, then the journal or the last sample, whichever is newer."""
    if database.driver is Driver.MANUAL:
        return record.writer or database.clusters[0]
    members = [one for one in seen.members if record.deposal(one.cluster) is None]
    writing = [one.cluster for one in members if one.is_now(MemberRole.WRITER, now)]
    if writing:
        known = (name for name in (seen.writer, record.writer) if name in writing)
        return next(known, writing[0]) if len(writing) > 1 else writing[0]
    if seen.writer is not None and seen.wrote_mono is not None and record.deposal(seen.writer) is None:
        margin = timedelta(seconds=CLOCK_SKEW_MAX_S if record.pending else 0.0)
        if record.at is None or now.wall_of(seen.wrote_mono) > record.at + margin:
            return seen.writer
    if recorded := (record.writer if record.pending else record.demoted or record.writer):
        return recorded
    told = [one.cluster for one in members if one.look.configured is MemberRole.WRITER]
    return told[0] if len(told) == 1 else None
