"""Builds the plan steps that move a database's writer (primary) and point the database's DNS name at the new one.

A member is the database's instance in one cluster. A typical switchover from `east` to `west` waits for `west` to catch up,
demotes `east`, waits until `west` has every write, and promotes it. After an outage, the old writer is instead fenced
(stopped), if possible. To follow means to replicate from the writer, and `needs` are the steps that must finish first.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from failover.model.database_steps import (
    AwaitedMemberState,
    DatabaseAction,
    DatabaseStep,
    PromotionMethod,
    WaitDatabaseStep,
)
from failover.model.databases import Database, part_name
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.reasons import Refusal
from failover.model.records import RecordChange, RecordSet, RecordType
from failover.model.replication import MemberRole
from failover.model.snapshot import Snapshot
from failover.model.steps import Phase, Step
from failover.planner.databases.situation import DatabaseSituation, WriterDecision

DEADLINES_S = {
    AwaitedMemberState.CAUGHT_UP: 60.0,
    AwaitedMemberState.STOPPED: 240.0,
    AwaitedMemberState.DEMOTED: 300.0,
    AwaitedMemberState.LAST_POSITION: 120.0,
    AwaitedMemberState.STEADY: 600.0,
    AwaitedMemberState.FOLLOWS: 600.0,
    AwaitedMemberState.COMMITS: 60.0,
}
"""A smart shutdown of CloudNativePG waits 180 s for open connections. Aurora's failover takes minutes."""
EXPECTED_FAILURE_S = 5.0
"""The short deadline of a wait that the plan already expects to fail."""
DEMOTED_FOLLOWS_S = 120.0
"""A demoted writer has nothing to rewind, so it gets less time than one that rejoins."""


@dataclass(slots=True)
class DatabaseStepChain:
    """Builds a sequence of steps, each depending on the previous one. `needs`: the dependencies of the next step."""

    database: Database
    part: ApplicationName
    needs: tuple[StepId, ...] = ()
    steps: tuple[Step, ...] = ()

    def change(
        self,
        action: DatabaseAction,
        cluster: ClusterName,
        reason: str,
        *,
        other: ClusterName | None = None,
        way: PromotionMethod = PromotionMethod.PLANNED,
        deposes: tuple[ClusterName, ...] = (),
    ) -> None:
        """Append a step that applies `action` to the member in `cluster`. `other` is its counterpart, the old or the new writer."""
        step = DatabaseStep(
            id=StepId(f"{action}:{self.database.name}:{cluster}"),
            application=self.part,
            phase=Phase.DATABASE,
            database=self.database.name,
            cluster=cluster,
            action=action,
            other=other,
            way=way,
            deposes=deposes,
            needs=self.needs,
            reason=reason,
        )
        self.needs, self.steps = (step.id,), (*self.steps, step)

    def wait(
        self,
        until: AwaitedMemberState,
        cluster: ClusterName,
        reason: str,
        deadline_s: float | None = None,
        *,
        archive_s: float = 0.0,
    ) -> None:
        """Append a wait until the member is in the state `until`. `archive_s` extends the deadline for a WAL archive's delay."""
        lag_s = (
            self.database.max_lag_s
            if until in (AwaitedMemberState.CAUGHT_UP, AwaitedMemberState.LAST_POSITION)
            else 0.0
        )
        step = WaitDatabaseStep(
            id=StepId(f"{until}:{self.database.name}:{cluster}"),
            application=self.part,
            phase=Phase.DATABASE,
            database=self.database.name,
            cluster=cluster,
            until=until,
            deadline_s=(deadline_s or DEADLINES_S[until] + lag_s) + archive_s,
            needs=self.needs,
            reason=reason,
        )
        self.needs, self.steps = (step.id,), (*self.steps, step)

    def fence(self, cluster: ClusterName) -> None:
        self.change(DatabaseAction.FENCE, cluster, f"stops the writer at {cluster}")
        self.wait(
            AwaitedMemberState.STOPPED, cluster, f"all database instances at {cluster} must have stopped"
        )


def role_steps(decision: WriterDecision, needs: tuple[StepId, ...]) -> DatabaseStepChain:
    """Return the steps that make the target the writer. The returned chain's `needs` are met once the new writer is steady."""
    found, target, way = decision.situation, decision.target, decision.way
    assert target is not None
    assert way is not None
    database, record, writer = found.database, found.state.record, found.state.writer
    chain = DatabaseStepChain(database, part_name(database.name), needs)
    if (
        way is PromotionMethod.RESTORED
        and found.writes(target)
        and not ((record.homes and decision.pins) or record.pending or record.demoted)
    ):
        return chain
    former = record.demoted if writer == target and way is PromotionMethod.PLANNED else writer
    if way is PromotionMethod.PLANNED and database.driver.demotes_first and former is not None:
        archive_s = found.state.archive_wait_s(target, former)
        if found.writes(former):
            chain.wait(
                AwaitedMemberState.CAUGHT_UP,
                target,
                f"the standby database at {target} must still be replicating before writes are paused",
                archive_s=archive_s,
            )
        if found.writes(former) or record.handover is None:
            chain.change(
                DatabaseAction.DEMOTE,
                former,
                f"{former} stops accepting writes, and becomes a standby database",
                other=target,
            )
            chain.wait(
                AwaitedMemberState.DEMOTED,
                former,
                f"the old writer at {former} must report its last WAL position",
            )
        chain.wait(
            AwaitedMemberState.LAST_POSITION,
            target,
            f"the standby database at {target} must have every write of the old writer",
            archive_s=archive_s,
        )
    for name in decision.fences:
        chain.fence(name)
    reason = f"{target} {'stays' if found.writes(target) else 'becomes'} the writer"
    other = None if record.pending and writer == target else former
    chain.change(DatabaseAction.PROMOTE, target, reason, other=other, way=way, deposes=decision.deposes)
    chain.wait(
        AwaitedMemberState.STEADY, target, f"the database at {target} must be stable and answer as the writer"
    )
    return chain


def _standbys_to_redirect(decision: WriterDecision) -> Iterator[tuple[ClusterName, ClusterName]]:
    """Yield the other standby databases that must replicate from the new writer, each with its current source."""
    found, target = decision.situation, decision.target
    for name in found.database.clusters if found.database.driver.demotes_first else ():
        source = found.member(name).look.source
        free = name not in (target, *decision.deposes) and found.state.record.deposal(name) is None
        free = free and not found.state.is_beyond_fork(name, found.now)
        if free and source is not None and source != target and found.answers_as(name, MemberRole.COPY):
            yield name, source


def follow_steps(decision: WriterDecision, needs: tuple[StepId, ...]) -> list[Step]:
    """Return the steps that point the other standby databases at the new writer."""
    database, target, steps = decision.situation.database, decision.target, list[Step]()
    for name, _ in _standbys_to_redirect(decision):
        chain = DatabaseStepChain(database, part_name(database.name), needs)
        chain.change(
            DatabaseAction.FOLLOW,
            name,
            f"reconfigures the standby database at {name} to replicate from {target}",
            other=target,
        )
        steps += chain.steps
    return steps


def follow_notes(decision: WriterDecision) -> Iterator[str]:
    """Yield warnings about writes that a standby database may lose if its source is an unfenced old writer (I52).

    No database makes a change of source conditional on the standby's position, so a write can arrive between the last check and
    the change.
    """
    found = decision.situation
    for name, source in _standbys_to_redirect(decision):
        deposed = source in decision.deposes or found.state.record.deposal(source) is not None
        if deposed and source not in decision.fences and not found.member(source).is_fenced:
            yield (
                f"the standby database at {name} will replicate from {decision.target} instead "
                f"of the old writer at {source}. Any writes that reach this standby just before the "
                f"change are erased there, and remain only at {source}"
            )


def new_standby_steps(decision: WriterDecision, needs: tuple[StepId, ...]) -> tuple[Step, ...]:
    """Return a switchover's final wait, until the old writer replicates from the new one. Before that, the database may have no
    standby.
    """
    found, former = decision.situation, decision.situation.state.writer
    database, chain = found.database, DatabaseStepChain(found.database, part_name(found.database.name), needs)
    if decision.way is PromotionMethod.PLANNED and database.driver.demotes_first and former is not None:
        reason = f"{former} must replicate from {decision.target} as a standby database"
        chain.wait(
            AwaitedMemberState.FOLLOWS,
            former,
            reason,
            DEMOTED_FOLLOWS_S + database.max_lag_s,
            archive_s=found.state.archive_wait_s(former, decision.target),
        )
    return chain.steps


def commit_steps(decision: WriterDecision, needs: tuple[StepId, ...]) -> tuple[Step, ...]:
    """Return the wait for synchronous commits to succeed, which a run needs to end `done`.

    No step depends on this wait, so that clients are already in place when the cause is fixed.
    """
    found, target = decision.situation, decision.target
    chain = DatabaseStepChain(found.database, part_name(found.database.name), needs)
    if target is not None and needs and (look := found.member(target).look).synchronous:
        chain.wait(
            AwaitedMemberState.COMMITS,
            target,
            f"database commits must succeed at {target}",
            EXPECTED_FAILURE_S if look.commit_obstacle else None,
        )
    return chain.steps


def writer_dns_change(
    found: DatabaseSituation, snapshot: Snapshot, writer: ClusterName
) -> RecordChange | Refusal | None:
    """Return the change that points the database's DNS name at `writer`; None if there is no name or it is already right.

    Return a refusal if the zone is unreadable, or if the existing CNAME does not point to a member's host.
    """
    database, dns = found.database, found.database.dns
    if dns is None:
        return None
    zone = next((one for one in snapshot.zones if one.zone == dns.zone), None)
    if zone is None:
        return found.refuse(
            "zone-unreadable",
            f"zone {dns.zone} could not be read, so {dns.name} cannot be pointed at the writer",
        )
    held, wanted = zone.find(dns.name, RecordType.CNAME), dns.leading_to(database.member(writer))
    if held is not None and not leads_to_a_member(database, held):
        sentence = (
            f"{dns.name} points to {', '.join(held.values)}, which is not the host of any "
            "database member: correct the policy, or delete the record"
        )
        return found.refuse("own-names", sentence)
    return (
        None if held is not None and held.values == wanted.values else RecordChange(before=held, after=wanted)
    )


def leads_to_a_member(database: Database, held: RecordSet) -> bool:
    return not held.unwritable and {absolute_name(one.host) for one in database.members}.issuperset(
        held.values
    )
