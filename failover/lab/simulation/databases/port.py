"""Connects one simulated controller to the simulation's fake database, in place of a real database driver.

Each database member (the instance in one cluster) is reached through its cluster's API server, so that server's faults apply.
Reads and role changes are recorded as `trace` events, against which the simulation checks its invariants.
"""

from failover.lab.fakes.database import InMemoryDatabaseDriver
from failover.lab.simulation import trace
from failover.lab.simulation.controller_processes import SimProcess
from failover.lab.simulation.simulated_ports import SimClusterPort
from failover.lab.simulation.true_state import TrueState
from failover.model.changes import DatabaseChange
from failover.model.databases import Driver
from failover.model.errors import FencedOff
from failover.model.ids import ClusterName
from failover.model.permit import Permit
from failover.model.replication import MemberReport

ROLE = "role"
"""The `trace.Applied` kind for a database role change. The event is recorded just before the change, and has the change in
`after`.
"""


class SimDriver(InMemoryDatabaseDriver):
    def __init__(self, world: TrueState, process: SimProcess) -> None:
        assert world.database is not None
        super().__init__(world.database)
        self._sim, self._database, self._process = world, world.database, process
        self._paths = {name: SimClusterPort(world, world.clusters[name], process) for name in world.clusters}

    async def look(self, cluster: ClusterName) -> MemberReport:
        """Read the state of a cluster's database member. A fault can delay the answer, so that it arrives out of date."""
        look = await super().look(cluster)
        if late_s := self._database.trouble.top((cluster, "late_s"), 0.0):
            await self._sim.clock.sleep(late_s)
        self._sim.note(trace.TargetRead(at=self._sim.mono, holder=self._process.holder, target=cluster))
        await self._process.wait_while_frozen()
        return look

    async def fence(self, permit: Permit, change: DatabaseChange) -> None:
        """Send a role change, and stall while the controller is frozen. `demote` and `promote` are this same method."""
        await self._process.wait_while_frozen()
        try:
            await super().fence(permit, change)
        finally:
            await self._process.wait_while_frozen()

    demote = promote = fence

    def _change(self, permit: Permit, change: DatabaseChange) -> None:
        """Apply and record a role change. With CloudNativePG, raises FencedOff if a newer leader has taken over the cluster."""
        sim, fence = self._sim, self._sim.clusters[change.cluster].fence or 0
        if self._database.database.driver is Driver.CLOUDNATIVE_PG and permit.epoch < fence:
            raise FencedOff(
                "a newer leader has taken over the cluster: the change is from leader epoch "
                f"{permit.epoch}, but the cluster is already at epoch {fence}",
                target=change.cluster,
            )
        applied = trace.Applied(
            at=sim.mono,
            holder=self._process.holder,
            target=f"{change.database}/{change.cluster}",
            kind=ROLE,
            intent=permit.intent,
            epoch=int(permit.epoch),
            after=change,
            leased_until=sim.leased_until(self._process, permit.epoch),
            durable=sim.is_durable(permit.intent),
        )

        def note(_: DatabaseChange) -> None:
            sim.log(f"database: {change.action} {change.cluster} ({change.way}, {change.other})")
            sim.note(applied)

        self._database.on_change = note
        super()._change(permit, change)
        self._database.sync_with_fleet()

    async def _reach(self, cluster: ClusterName) -> None:
        await self._paths[cluster].reach()
        self._database.sync_with_fleet()
        self._answer(cluster)
