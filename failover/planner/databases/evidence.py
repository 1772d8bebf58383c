"""Decides whether a writer that does not answer is seen to be gone. Silence alone shows nothing."""

from failover.model.replication import ELECTION_S, MemberRole
from failover.planner.databases.situation import Situation

RECEIVES_S = 20.0
"""A copy that has received something this lately has a writer that lives."""


def is_seen_without_writer(found: Situation) -> bool:
    """Its own cluster has to say that no instance writes, or the copies' streams have to end.

    A copy that an archive feeds gets nothing for minutes from a healthy writer, so it is no witness.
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
    if not all(one.grew_mono is not None and now.mono - one.grew_mono >= RECEIVES_S for one in streams):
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
