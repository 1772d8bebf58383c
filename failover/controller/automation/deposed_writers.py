"""The automatic job that stops a database's old primary when it comes back after a failover.

For example, `west` was promoted while `east` was down, which makes `east` a deposed writer. Once `east` is reachable, the job
fences it: it stops `east` from accepting writes. When `east` later replicates from `west`, the job records that in the journal.
"""

from collections.abc import Hashable, Iterable
from functools import partial

from failover.controller.automation.attempts import Attempts
from failover.controller.automation.jobs import AutomationJob, Proposal
from failover.controller.state.context import Context
from failover.model.databases import fence_part_name, part_name
from failover.model.ids import ClusterName
from failover.model.journal import MemberRejoined
from failover.model.replication import MemberRole
from failover.planner.databases.deposed import is_still_the_writer, pending_fences, plan_fence
from failover.planner.databases.situation import DatabaseSituation

OldWriter = tuple[DatabaseSituation, ClusterName]


class DeposedWriters(AutomationJob[OldWriter | MemberRejoined]):
    """Fences old primaries. Retries on every tick if the guards refuse, and backs off only after an unsuccessful run."""

    def __init__(self, context: Context) -> None:
        super().__init__(context, Attempts(after_run=(5.0, 300.0)))

    def due(self) -> OldWriter | MemberRejoined | None:
        """Return the next old primary to fence, or a journal entry saying that one needs no more fencing, or None."""
        context, now = self.context, self.context.now()
        if context.doubt:
            return None
        situations = [
            DatabaseSituation(
                database=database,
                state=context.databases.state(database, now),
                policy=context.policy,
                judgement=context.judgement,
                now=now,
            )
            for database in context.policy.databases
            if (record := context.journal.writers.get(database.name)) and record.deposed
        ]
        busy = dict(context.busy()) if situations else {}
        fencing = {found.name for found in situations if fence_part_name(found.database.name) in busy}
        self.attempts.keep_only(
            (found.name, cluster)
            for found in situations
            for cluster in (found.database.clusters if found.name in fencing else found.state.unfenced(now))
        )
        for found in situations:
            if found.name in fencing:
                continue
            if (event := self._rejoined(found, moving=part_name(found.database.name) in busy)) is not None:
                return event
            for cluster in pending_fences(found):
                if not is_still_the_writer(found, cluster) and self.attempts.allows(
                    (found.name, cluster), now.mono
                ):
                    return found, cluster
        return None

    def keys(self, work: OldWriter | MemberRejoined) -> Iterable[Hashable]:
        return [] if isinstance(work, MemberRejoined) else [(work[0].name, work[1])]

    async def plan(self, work: OldWriter | MemberRejoined) -> Proposal | None:
        """Plan the fencing of an old writer. If it has rejoined as a standby database, only write a journal entry."""
        if isinstance(work, MemberRejoined):
            await self.context.append([("", work)])
            self.context.emit_event("database.rejoined", work.sentence, database=work.database)
            return None
        found, cluster = work
        reason = f"{found.state.writer} has replaced {cluster} as the writer of database {found.name}"
        return Proposal(
            plan=plan_fence(found, cluster), snapshot=None, reason=reason, cited=(f"{cluster} answers",)
        )

    def _rejoined(self, found: DatabaseSituation, *, moving: bool) -> MemberRejoined | None:
        """Return a journal entry if an old primary now replicates from the new one, or was never replaced after all.

        Returns None while a run is changing the database (`moving`).
        """
        for deposed in found.state.record.deposed if not moving else ():
            member, event = (
                found.member(deposed.cluster),
                partial(MemberRejoined, database=found.database.name, cluster=deposed.cluster),
            )
            since = found.state.seen.writer == found.state.writer != deposed.cluster
            if (
                since
                and member.follows
                and found.answers_as(deposed.cluster, MemberRole.COPY)
                and found.writes(found.state.writer)
            ):
                return event(
                    sentence=f"the old writer at {deposed.cluster} now replicates from the writer of "
                    f"database {found.name} at {found.state.writer}"
                )
            if is_still_the_writer(found, deposed.cluster):
                return event(
                    sentence=f"{deposed.cluster} is still the writer of database {found.name}: no promotion has taken effect"
                )
        return None
