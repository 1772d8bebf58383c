"""Decides whether there is evidence that a database's writer (its primary) is gone.

A missing response alone is not evidence: if the writer in `east` does not answer but the standby database in `west` still
streams from it, the writer is alive. In the code, `copies` are standby databases, and a member's `look` is its last observed
state.
"""

from failover.model.replication import ELECTION_S, MemberRole
from failover.planner.databases.situation import DatabaseSituation

RECENT_REPLICATION_S = 20.0
"""If a standby database has received data within this time, its writer is alive."""


def is_seen_without_writer(found: DatabaseSituation) -> bool:
    """Whether the writer's own cluster reports that no instance writes, or the standby databases' replication streams have ended.

    A standby that replays from an archive is no evidence, because it may get nothing for minutes from a healthy writer.
    """
    now, writer = found.now, found.state.writer
    if writer is None:
        return all(found.member(name).answers(now) for name in found.database.clusters)
    member = found.member(writer)
    if member.answers(now) and member.look.read_only:
        return True
    copies = [found.member(name) for name in found.copies()]
    streams = [one for one in copies if not one.look.from_archive]
    if member.our_fault or any(one.look.streaming for one in copies):
        return False
    if not all(
        one.grew_mono is not None and now.mono - one.grew_mono >= RECENT_REPLICATION_S for one in streams
    ):
        return False
    if not member.answers(now):
        return bool(streams)
    # A rolling update and an election among its instances are over sooner. A lone instance that has crashed gets no such time.
    may_return = member.look.instances > 1 or bool(member.look.unsteady)
    is_over = (
        not may_return
        or member.look.configured in (MemberRole.COPY, MemberRole.STOPPED)
        or found.state.silent_s(now) >= ELECTION_S
    )
    return is_over and (member.look.without_primary or bool(streams) or not copies)
