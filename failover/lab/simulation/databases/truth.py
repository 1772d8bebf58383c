"""The actual state of the database in a simulation, as opposed to what the controller believes about it.

The fake database has one member in each of several clusters; the "writer" is the primary. A member fails or is cut off together
with its cluster. The history of each member's roles is kept for the oracles, which check the simulation's invariants.
"""

from random import Random
from typing import NamedTuple

from failover.lab.fakes.database import DatabaseWorld, InMemoryDatabaseMember, Write
from failover.lab.simulation.fault_layers import Layers
from failover.lab.simulation.fleet import BOOKS, WEB, ZONE
from failover.lab.simulation.simulated_targets import SimCluster, SimZone
from failover.model.databases import Driver
from failover.model.ids import ClusterName, ZoneName
from failover.model.policy import Policy
from failover.model.ports import Clock
from failover.model.replication import MemberRole

MEMBER_FAULT_FLAGS = ("crashed", "unreachable", "hangs", "ignores", "paused", "forbidden", "forgets_handover")
CLAIMS_SHARE = 0.5


class Roles(NamedTuple):
    """A member's configured role, its actual role, and its replication source."""

    configured: MemberRole
    role: MemberRole
    source: ClusterName | None


class SimDatabase(DatabaseWorld):
    """The fake database of a simulated fleet.

    `trouble` holds the active faults by (cluster, fault). A fault is one of `MEMBER_FAULT_FLAGS`, "cut", "late_s", or "survives", which
    keeps the database member running while its cluster looks dead.
    """

    def __init__(
        self, policy: Policy, clock: Clock, dead: Layers, clusters: dict[ClusterName, SimCluster]
    ) -> None:
        super().__init__(policy.databases[0], clock)
        self._dead, self._clusters = dead, clusters
        region_of = policy.fleet.region_of
        self.beside = any(one.beside for one in policy.applications)
        self._home = {name for name in region_of if region_of[name] == region_of[self.database.clusters[0]]}
        self.trouble = Layers()
        self.writer = self.database.clusters[0]
        """The legitimate writer: initially the first database member, then the latest whose promotion by a controller took effect."""
        self.tenure = 0
        """Counts the changes of `writer`."""
        self.strays: set[ClusterName] = set()
        """Database members that somebody promoted without the controllers."""
        self.history: dict[ClusterName, list[tuple[float, Roles]]] = {name: [] for name in self.members}
        """Each database member's past roles, with the last time at which the member had them."""
        self.sync_with_fleet()

    def begins_in(self, cluster: str, ref: object) -> bool:
        """True if the workload initially runs in this cluster. An application with `beside` starts only in the writer's region."""
        return ref != WEB or not self.beside or cluster in self._home

    def install(self, seed: int, zones: dict[ZoneName, SimZone]) -> None:
        """Create the writer's DNS record. In half of the simulations, give `ledger`'s single-writer workload a
        PersistentVolumeClaim.
        """
        if self.database.dns is not None:
            zones[ZONE].set_records(self.database.dns.leading_to(self.database.members[0]))
        if Random(f"claims/{seed}").random() < CLAIMS_SHARE:  # noqa: S311 - reproducible, not secret
            for cluster in (one for one in self._clusters.values() if BOOKS in one.workloads):
                cluster.workloads[BOOKS].claims = ("books",)

    def sync_with_fleet(self) -> None:
        """Advance the database to the current time under the previous faults, then apply the fleet's current faults."""
        self.advance()
        for name, member in self.members.items():
            faults, ran = member.faults, member.runs
            faults.dead = self._dead.has(name) and not self.trouble.has((name, "survives"))
            faults.cut = (
                self.trouble.has((name, "cut"))
                or self._clusters[name].api.has("isolated")
                or self._dead.has(name)
            )
            for switch in MEMBER_FAULT_FLAGS:
                setattr(faults, switch, self.trouble.has((name, switch)))
            if member.runs and not ran and self.database.driver is Driver.PATRONI:
                member.timeline += member.role is MemberRole.WRITER  # it promotes itself once more
            self._remember(member)

    def roles_since(self, cluster: ClusterName, since: float) -> list[Roles]:
        """Every state that the member has had since then."""
        self.sync_with_fleet()
        return [roles for until, roles in self.history[cluster] if until >= since]

    def may_write(self, cluster: ClusterName) -> bool:
        """True if this cluster's database member accepts writes, or would as soon as it ran."""
        member = self.members[cluster]
        return MemberRole.WRITER in (member.role, member.configured)

    def first_missing_write(self, cluster: ClusterName, of: ClusterName) -> Write | None:
        """The earliest acknowledged write that the database member in `of` has and the member in `cluster` lacks."""
        own, other = self.members[cluster].log, self.members[of].log
        shared = min(len(own), len(other))
        while shared and own[shared - 1] is not other[shared - 1]:
            shared -= 1
        return next((one for one in other[shared:] if one.at is not None), None)

    def _remember(self, member: InMemoryDatabaseMember) -> None:
        """Record the member's current roles in `history`."""
        roles, history = Roles(member.configured, member.role, member.source), self.history[member.cluster]
        if history and history[-1][1] == roles:
            history.pop()
        history.append((self.clock.now().mono, roles))

    def _finish_role_change(self, member: InMemoryDatabaseMember) -> None:
        due = member.due
        super()._finish_role_change(member)
        if due is not None and member.due is None:
            self._remember(member)
            if member.role is MemberRole.WRITER and member.cluster not in self.strays:
                self.writer, self.tenure = member.cluster, self.tenure + 1


def database_of(
    policy: Policy, clock: Clock, dead: Layers, clusters: dict[ClusterName, SimCluster]
) -> SimDatabase | None:
    return SimDatabase(policy, clock, dead, clusters) if policy.databases else None
