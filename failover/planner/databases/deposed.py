"""Plans what happens to a deposed writer: a database's old primary that was replaced without being demoted, as after an outage.

Fencing stops the old primary from accepting writes, and is pending until it is reachable. A rejoin makes it a standby database
and erases its unreplicated writes, so it happens only when a person asks. `found` is everything known about the database, and a
member's `look` is its last observed state.
"""

from failover.model.database_steps import AwaitedMemberState, DatabaseAction, DatabaseMove
from failover.model.databases import Driver, fence_part_name, part_name
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.reasons import Refusal
from failover.model.replication import DeposedWriter, MemberRole
from failover.model.steps import Step
from failover.planner.databases.rebuilding import steps_by_hand, why_by_hand
from failover.planner.databases.situation import DatabaseSituation, clock_text
from failover.planner.databases.writer_steps import DatabaseStepChain


def is_still_the_writer(found: DatabaseSituation, cluster: ClusterName) -> bool:
    """Whether a deposed member writes, and the promotion of its successor never took effect."""
    chosen = found.state.record.writer
    if chosen is None or not found.state.record.pending or not found.writes(cluster):
        return False
    look = found.member(chosen).look
    return (
        found.answers_as(chosen, MemberRole.COPY) and look.configured is MemberRole.COPY and not look.unsteady
    )


def pending_fences(found: DatabaseSituation) -> list[ClusterName]:
    """Return the deposed writers that are reachable now and have not been told to stop.

    If somebody has lifted a member's fence, it is fenced again only once it reports being a writer, because a person may be
    re-cloning it.
    """
    return [
        name
        for name in found.state.unfenced(found.now)
        if found.database.can_fence(name) and found.member(name).answers(found.now)
        if found.member(name).look.configured not in (MemberRole.COPY, MemberRole.STOPPED)
        if not found.member(name).was_fenced
    ]


def plan_fence(found: DatabaseSituation, cluster: ClusterName) -> Plan:
    chain = DatabaseStepChain(found.database, fence_part_name(found.database.name))
    chain.fence(cluster)
    note = f"the old writer at {cluster} is reachable again and must be stopped, because {found.state.writer} has replaced it"
    return _plan(found, RunKind.FENCING, chain.part, chain.steps, note)


def plan_rejoin(found: DatabaseSituation, cluster: ClusterName, *, discards: bool) -> Plan:
    """Plan to make the old writer a standby database. `discards`: the person has agreed to erase its unreplicated writes."""
    chain, deposed = (
        DatabaseStepChain(found.database, part_name(found.database.name)),
        found.state.record.deposal(cluster),
    )
    if deposed is None:
        sentence = (
            f"there is nothing to discard in the member of database {found.name} at {cluster}: this "
            "command applies only to an old writer that was replaced by a promotion"
        )
        return _plan(found, RunKind.REJOIN, chain.part, (), "", found.refuse("not-deposed", sentence))
    if refusal := _rejoin_refusal(found, deposed, discards=discards):
        return _plan(found, RunKind.REJOIN, chain.part, (), "", refusal)
    if found.manual:
        chain.wait(
            AwaitedMemberState.FOLLOWS,
            cluster,
            f"by running this command, you confirm that the database at {cluster} is a "
            "standby database again: the manual driver cannot verify this",
        )
    else:
        reason = f"{cluster} becomes a standby database of {found.state.writer}, and its unreplicated writes are erased"
        chain.change(DatabaseAction.DISCARD, cluster, reason, other=found.state.writer)
        chain.wait(
            AwaitedMemberState.FOLLOWS, cluster, f"the database at {cluster} must replay the writer's log"
        )
    return _plan(found, RunKind.REJOIN, chain.part, chain.steps, describe_diverged_writes(found, deposed))


def _rejoin_refusal(found: DatabaseSituation, deposed: DeposedWriter, *, discards: bool) -> Refusal | None:
    cluster, writer = deposed.cluster, found.state.writer
    if not discards:
        return found.refuse(
            "discard",
            f"{describe_diverged_writes(found, deposed)}. Rejoining erases those "
            "writes. Save what you need, then add --discard",
        )
    if found.manual:
        return None
    if writer is None or not found.writes(writer):
        return found.refuse(
            "no-writer",
            f"the old writer's data at {cluster} will not be discarded, because database "
            f"{found.name} has no responding writer to replicate from",
        )
    if not (why := why_by_hand(found, cluster)):
        return None
    sentence = f"{describe_diverged_writes(found, deposed)}. {why}. By hand:"
    return found.refuse("by-hand", sentence, *steps_by_hand(found, deposed, writer))


def describe_diverged_writes(found: DatabaseSituation, deposed: DeposedWriter) -> str:
    """Returns a clause about the old writer's writes that the new writer lacks."""
    written, head = found.member(deposed.cluster).written, f"the old writer at {deposed.cluster}"
    since = (
        f"after {clock_text(deposed.safe_until, found.now)}"
        if deposed.safe_until
        else "from an unknown period"
    )
    if written is not None and deposed.fork is not None and written > deposed.fork:
        return (
            f"{head} wrote at least {written - deposed.fork:,} bytes of WAL that the "
            f"new writer lacks. That WAL holds writes {since}"
        )
    return f"{head} may have writes {since} that the new writer lacks"


def _plan(
    found: DatabaseSituation,
    kind: RunKind,
    part: ApplicationName,
    steps: tuple[Step, ...],
    note: str,
    refusal: Refusal | None = None,
) -> Plan:
    """Wrap the steps, or the refusal, in a plan that leaves the current writer in place."""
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


def needs_new_clone(found: DatabaseSituation, cluster: ClusterName) -> bool:
    """Whether the member is an old writer that a person can, and must, clone from the present one."""
    if found.state.record.deposal(cluster) is None or not found.writes(found.state.writer):
        return False
    return bool(why_by_hand(found, cluster)) and not _is_rebuilt_by_aws(found, cluster)


def _is_rebuilt_by_aws(found: DatabaseSituation, cluster: ClusterName) -> bool:
    return (
        found.database.driver is Driver.AURORA_GLOBAL
        and found.member(cluster).look.configured is MemberRole.COPY
    )


def rejoin_advice(found: DatabaseSituation, cluster: ClusterName) -> tuple[str, str]:
    """Return advice and a command for making this old writer a standby database. If the driver cannot rewind, the command only
    prints or waits.
    """
    member, rejoin = found.member(cluster), found.rejoin_command(cluster)
    if not why_by_hand(found, cluster):
        return "To make the old writer a standby database again:", rejoin
    if _is_rebuilt_by_aws(found, cluster):
        return "AWS rebuilds the old writer. To wait for the rebuild:", found.watch_command(cluster)
    sentence = "The old writer must be re-cloned. To print the commands for that, run:"
    if member.look.configured is MemberRole.COPY:
        sentence = (
            "The old writer is configured as a standby database, but is not replicating yet. Unless a rewind or clone is "
            "in progress, the old writer must be rebuilt. To print the commands for that, run:"
        )
    return sentence, f"{rejoin} --print-commands"
