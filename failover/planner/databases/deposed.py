"""Plans the fencing and the rejoin of a deposed writer: an old primary that was replaced without being demoted.

Its fencing is pending ("owed") until it is reachable. It rejoins as a standby database only when a person asks.
"""

from failover.model.database_steps import DatabaseAction, DatabaseMove, Until
from failover.model.databases import Driver, fence_part_name, part_name
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.reasons import Refusal
from failover.model.replication import Deposed, MemberRole
from failover.model.steps import Step
from failover.planner.databases.rebuilding import steps_by_hand, why_by_hand
from failover.planner.databases.situation import Situation, clock_text
from failover.planner.databases.writer_steps import Chain


def is_still_the_writer(found: Situation, cluster: ClusterName) -> bool:
    """Whether a deposed member writes, and the promotion of its successor never took effect."""
    chosen = found.state.record.writer
    if chosen is None or not found.state.record.pending or not found.writes(cluster):
        return False
    look = found.member(chosen).look
    return (
        found.answers_as(chosen, MemberRole.COPY) and look.configured is MemberRole.COPY and not look.unsteady
    )


def owed_fences(found: Situation) -> list[ClusterName]:
    """The deposed writers that can be reached now, and that nothing has told to stop.

    One whose fence somebody has lifted is fenced again only once it shows that it is a writer: a person may be cloning it anew.
    """
    return [
        name
        for name in found.state.unfenced(found.now)
        if found.database.can_fence(name) and found.member(name).answers(found.now)
        if found.member(name).look.configured not in (MemberRole.COPY, MemberRole.STOPPED)
        if not found.member(name).was_fenced
    ]


def plan_fence(found: Situation, cluster: ClusterName) -> Plan:
    chain = Chain(found.database, fence_part_name(found.database.name))
    chain.fence(cluster)
    note = f"the old writer at {cluster} answers again, and {found.state.writer} has replaced it"
    return _plan(found, RunKind.FENCING, chain.part, chain.steps, note)


def plan_rejoin(found: Situation, cluster: ClusterName, *, discards: bool) -> Plan:
    chain, deposed = (
        Chain(found.database, part_name(found.database.name)),
        found.state.record.deposal(cluster),
    )
    if deposed is None:
        sentence = f"the member of {found.name} at {cluster} is no old writer, so there is nothing to discard"
        return _plan(found, RunKind.REJOIN, chain.part, (), "", found.refuse("not-deposed", sentence))
    if refusal := _not_by_us(found, deposed, discards=discards):
        return _plan(found, RunKind.REJOIN, chain.part, (), "", refusal)
    if found.manual:
        chain.wait(
            Until.FOLLOWS, cluster, f"you say that {cluster} is a copy again: failover cannot see that"
        )
    else:
        reason = f"{cluster} becomes a copy of {found.state.writer}, and its own writes are erased"
        chain.change(DatabaseAction.DISCARD, cluster, reason, other=found.state.writer)
        chain.wait(Until.FOLLOWS, cluster, f"{cluster} must replay the writer's log")
    return _plan(found, RunKind.REJOIN, chain.part, chain.steps, beyond_history(found, deposed))


def _not_by_us(found: Situation, deposed: Deposed, *, discards: bool) -> Refusal | None:
    cluster, writer = deposed.cluster, found.state.writer
    if not discards:
        return found.refuse(
            "discard", f"{beyond_history(found, deposed)}. Save what you need, then add --discard"
        )
    if found.manual:
        return None
    if writer is None or not found.writes(writer):
        return found.refuse(
            "no-writer", f"{found.name} has no writer that answers, so nothing of {cluster} is discarded"
        )
    if not (why := why_by_hand(found, cluster)):
        return None
    sentence = f"{beyond_history(found, deposed)}. {why}. By hand:"
    return found.refuse("by-hand", sentence, *steps_by_hand(found, deposed, writer))


def beyond_history(found: Situation, deposed: Deposed) -> str:
    """Returns a clause about the old writer's writes that the new writer lacks."""
    written, head = found.member(deposed.cluster).written, f"the old writer at {deposed.cluster}"
    since = (
        f"after {clock_text(deposed.safe_until, found.now)}" if deposed.safe_until else "of an unknown time"
    )
    if written is not None and deposed.fork is not None and written > deposed.fork:
        return f"{head} was seen to write {written - deposed.fork:,} bytes of log beyond the new history, with writes {since}"
    return f"{head} may have writes {since} that the new history lacks"


def _plan(
    found: Situation,
    kind: RunKind,
    part: ApplicationName,
    steps: tuple[Step, ...],
    note: str,
    refusal: Refusal | None = None,
) -> Plan:
    names, writer = tuple(one.name for one in found.applications), found.state.writer
    move = DatabaseMove(database=found.database.name, source=writer, target=writer, applications=names)
    return Plan(
        run_kind=kind,
        domain=Domain(kind=DomainKind.DATABASE, name=found.name),
        sources=(),
        policy_generation=found.policy.generation,
        verdicts=(),
        applications=(
            ApplicationPlan(
                application=part, mode=found.mode, left_out=refusal, notes=(note,) * bool(note), database=move
            ),
        ),
        steps=steps,
    )


def way_back(found: Situation, cluster: ClusterName) -> tuple[str, str]:
    """Return advice and a command for making this old writer a standby database. If the driver cannot rewind, the command only
    prints or waits.
    """
    member, rejoin = found.member(cluster), found.rejoin_command(cluster)
    if not why_by_hand(found, cluster):
        return "To make it a copy again:", rejoin
    if found.database.driver is Driver.AURORA_GLOBAL and member.look.configured is MemberRole.COPY:
        return "AWS rebuilds it. To wait for that:", found.watch_command(cluster)
    sentence = "It has to be cloned anew. This prints the commands:"
    if member.look.configured is MemberRole.COPY:
        sentence = "It is set to be a copy, and does not follow yet. If no rewind or clone is under way there, this prints the commands for one:"
    return sentence, f"{rejoin} --print-commands"
