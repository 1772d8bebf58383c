"""Polls the role and replication position of every database member.

Every controller polls, so a standby controller has its own samples if the leader is lost together with the primary. In names, a
`look` is one poll, the `writer` is the primary and a `copy` is a standby database.
"""

import asyncio
import json
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import partial

from failover.controller.ports import Ports
from failover.controller.state.database_hosts import HostWatch
from failover.health.replication import after_answer, after_failure, state_of
from failover.model.codec import canonical_json, digest, from_newer
from failover.model.databases import Database, Driver
from failover.model.errors import LocalFault, TargetError
from failover.model.ids import ClusterName, DatabaseName
from failover.model.policy import Policy
from failover.model.replication import (
    MEMBER_POLL_EVERY_S,
    MEMBER_POLL_TIMEOUT_S,
    DatabaseState,
    MemberRole,
    MemberState,
    Replication,
    WriterRecord,
)
from failover.model.time import Now
from failover.model.values import replace, value_type
from failover.supervision import cancel_and_wait, start_task

DATABASES_KEY = "databases"
PROOF_POLLS, PROOF_PAUSE_S = 4, 0.5
"""A command that has just started polling needs several answers to see that a standby database replicates."""
STANDBY_POLL_DELAY_S = 0.6
"""Time for the primary's answer to arrive, and for its log to be replayed in another region."""
NOT_ASKED = "it has not answered since this controller started"


@value_type
class SavedDatabases:
    """The stored form of the last answers and times, without the samples. `mono`: the saving controller's monotonic time at `at`."""

    at: datetime
    mono: float
    databases: tuple[tuple[DatabaseName, str, Replication], ...]


class DatabaseWatch:
    """Polls all databases and holds their latest answers. `records`: the journal's facts about each database."""

    def __init__(
        self,
        ports: Ports,
        policy: Callable[[], Policy],
        records: Callable[[], Mapping[DatabaseName, WriterRecord]],
        report_defect: Callable[[Exception], None],
    ) -> None:
        self._ports, self._policy, self._records, self._report_defect = ports, policy, records, report_defect
        self._seen: dict[DatabaseName, tuple[str, Replication]] = {}
        self._tasks: dict[tuple[DatabaseName, ClusterName], asyncio.Task[None]] = {}
        self.hosts = HostWatch(ports, policy)
        self._lookups: list[asyncio.Task[None]] = []
        self._followed: tuple[Database, ...] | None = None
        self._identities: dict[DatabaseName, tuple[Database, str]] = {}

    def keep_up(self) -> None:
        """Starts polling the database members that were added to the policy, and stops polling the removed ones."""
        databases = self._policy().databases
        if databases is self._followed:
            return
        self._followed = databases
        if databases and not self._lookups:
            self._lookups = [start_task(self.hosts.watch, self._report_defect, restart=True)]
        wanted = [
            (one.name, name) for one in databases if one.driver is not Driver.MANUAL for name in one.clusters
        ]
        for key in self._tasks.keys() - set(wanted):
            self._tasks.pop(key).cancel()
        turns = {
            one.name: MEMBER_POLL_EVERY_S * number / len(databases) for number, one in enumerate(databases)
        }
        for key in (key for key in wanted if key not in self._tasks):
            self._tasks[key] = start_task(
                partial(self._poll_forever, *key, turns[key[0]]), self._report_defect, restart=True
            )

    async def stop(self) -> None:
        await cancel_and_wait(*self._tasks.values(), *self._lookups)
        self._tasks, self._lookups, self._followed = {}, [], None

    async def _poll_forever(self, name: DatabaseName, cluster: ClusterName, turn_s: float) -> None:
        """Polls one database member forever.

        `turn_s` staggers the databases. Simultaneous polls would queue for connections, which would then close before the next
        round.
        """
        clock = self._ports.clock
        if turn_s:
            await clock.sleep(turn_s)
        while True:
            began = clock.now().mono
            await self.look(name, cluster)
            await clock.sleep(max(0.05, self._next_poll_time(name, cluster, began) - clock.now().mono))

    def _next_poll_time(self, name: DatabaseName, cluster: ClusterName, began_mono: float) -> float:
        """Returns the next poll time. A standby database is polled just after the primary, so the primary's sample counts in the
        same round.
        """
        _, seen = self._seen.get(name, ("", Replication()))
        due = began_mono + MEMBER_POLL_EVERY_S
        if seen.wrote_mono is None or seen.writer == cluster:
            return due
        half = MEMBER_POLL_EVERY_S / 2
        return due + (seen.wrote_mono + STANDBY_POLL_DELAY_S - due + half) % MEMBER_POLL_EVERY_S - half

    async def look(self, name: DatabaseName, cluster: ClusterName) -> MemberState:
        """Asks one member now. A failure is part of the result."""
        database = next(
            (one for one in self._policy().databases if one.name == name and cluster in one.clusters), None
        )
        if database is None:
            return MemberState(cluster=cluster, error="the database member is no longer in the policy")
        asked, driver = self._ports.clock.now().mono, self._ports.databases.get(name)
        before = self._replication_of(database)
        self._keep(database, before if before.began_mono is not None else replace(before, began_mono=asked))
        try:
            if driver is None:
                raise LocalFault(
                    self._ports.closed_databases.get(name, "the database driver is not initialised")
                )
            async with asyncio.timeout(MEMBER_POLL_TIMEOUT_S):
                look = await driver.look(cluster)
        except (TargetError, TimeoutError) as error:
            sentence, seen = (
                str(error) or f"no answer within {MEMBER_POLL_TIMEOUT_S:g} s",
                self._replication_of(database),
            )
            if (seen.member(cluster).asked_mono or asked) <= asked:
                self._keep(
                    database, after_failure(seen, cluster, sentence, our_fault=isinstance(error, LocalFault))
                )
        else:
            deposed = [one.cluster for one in self._record(name).deposed]
            self._keep(
                database,
                after_answer(
                    self._replication_of(database),
                    cluster,
                    look,
                    asked_mono=asked,
                    when_asked=before,
                    deposed=deposed,
                ),
            )
        return self._replication_of(database).member(cluster)

    async def poll_all_members(self, database: Database, *, silent_too: bool) -> None:
        """Polls the database's members. `silent_too`: also wait for those whose last poll failed."""
        seen = self._replication_of(database)
        names = [one for one in database.clusters if silent_too or not seen.member(one).has_failed]
        await asyncio.gather(
            *(self.look(database.name, one) for one in names if database.driver is not Driver.MANUAL)
        )

    async def refresh(self) -> None:
        """Polls all databases before planning a person's command."""

        async def until_proven(database: Database) -> None:
            await self.poll_all_members(database, silent_too=not self._tasks)
            for _ in range(PROOF_POLLS):
                members = [one for one in self._replication_of(database).members if not one.error]
                unproven = any(
                    one.look.role is MemberRole.COPY
                    and not (one.follows and one.safe)
                    and one.look.position is not None
                    for one in members
                )
                if not (unproven and any(one.look.role is MemberRole.WRITER for one in members)):
                    return
                await self._ports.clock.sleep(PROOF_PAUSE_S)
                await self.poll_all_members(database, silent_too=False)

        if databases := self._policy().databases:
            await asyncio.gather(*map(until_proven, databases), self.hosts.look_up(*databases))

    def state(self, database: Database, now: Now) -> DatabaseState:
        state = state_of(database, self._replication_of(database), self._record(database.name), now)
        return replace(state, hosts=self.hosts.states(database))

    def states(self, now: Now) -> dict[DatabaseName, DatabaseState]:
        return {one.name: self.state(one, now) for one in self._policy().databases}

    def _record(self, name: DatabaseName) -> WriterRecord:
        return self._records().get(name) or WriterRecord(database=name)

    def _identity(self, database: Database) -> str:
        """Returns a digest of the driver and the database members. Earlier answers are discarded when the digest changes."""
        known = self._identities.get(database.name)
        if known is None or known[0] is not database:
            members = sorted((one.cluster, one.namespace, one.name, one.region) for one in database.members)
            known = self._identities[database.name] = database, digest((database.driver, members))[:12]
        return known[1]

    def _replication_of(self, database: Database) -> Replication:
        identity, seen = self._seen.get(database.name, ("", Replication()))
        return seen if identity == self._identity(database) else Replication()

    def _keep(self, database: Database, seen: Replication) -> None:
        self._seen[database.name] = self._identity(database), seen

    # -- across a restart ------------------------------------------------------------------------------------------------

    def dump(self, now: Now) -> str:
        """Serializes the last answers for the store. Returns "" if there are none."""
        rows = tuple(
            (one.name, self._identity(one), replace(seen, samples=(), began_mono=None, still=None))
            for one in self._policy().databases
            if (seen := self._replication_of(one)).members
        )
        return canonical_json(SavedDatabases(at=now.wall, mono=now.mono, databases=rows)) if rows else ""

    def restore(self, text: str, now: Now) -> None:
        """Loads the output of `dump`. Recorded times stay valid, but the answers are marked as failed, so no decision relies on
        them.
        """
        kept: SavedDatabases = from_newer(SavedDatabases, json.loads(text))
        by_s = now.mono - max(0.0, (now.wall - kept.at).total_seconds()) - kept.mono

        def shifted(mono: float | None) -> float | None:
            return None if mono is None else mono + by_s

        def member(one: MemberState) -> MemberState:
            safe = replace(one.safe, mono=one.safe.mono + by_s) if one.safe is not None else None
            return replace(
                one,
                asked_mono=shifted(one.asked_mono),
                quiet_mono=shifted(one.quiet_mono),
                safe=safe,
                error=NOT_ASKED,
                restored=True,
                follows=False,
                baseline=None,
                grew_mono=None,
                blocked_mono=None,
            )

        for name, identity, seen in kept.databases:
            restored = replace(
                seen, members=tuple(map(member, seen.members)), wrote_mono=shifted(seen.wrote_mono)
            )
            self._seen.setdefault(name, (identity, restored))
