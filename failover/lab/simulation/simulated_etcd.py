"""Simulates etcd's quorum, and the notes that controllers leave for each other, for the store of the installed fleet."""

import asyncio

from failover.model.errors import StoreUnavailable
from failover.model.store_member import StoreMember

from .controller_processes import SimProcess
from .true_state import TrueState


class SimReplica:
    """The `Replica` port of one controller process. A member of etcd runs beside each controller.

    `notes`: the latest one of each controller; all processes share them.
    """

    def __init__(self, world: TrueState, process: SimProcess, notes: dict[str, str]) -> None:
        self._world, self._process, self._notes = world, process, notes
        self._left = ""

    @property
    def trouble(self) -> str:
        return self._left or self._world.etcd_trouble(self._process.vantage)

    async def follow(self) -> None:
        """`SimStorePort` reads the store itself, so there is no copy to keep."""
        await asyncio.Event().wait()

    def leave(self, why: str) -> None:
        self._left = why

    async def exchange(self, name: str, note: str) -> dict[str, str]:
        if late_s := self._world.vantage_of(self._process).faults.top("late", 0.0):
            await self._process.clock.sleep(late_s)
        if self.trouble:
            raise StoreUnavailable(self.trouble)
        self._notes[name] = note
        return {other: text for other, text in self._notes.items() if other != name}

    async def members(self) -> tuple[StoreMember, ...]:
        """Return no etcd members, as for an etcd user without permission to list them. No oracle checks their state."""
        return ()

    async def show_locally(self, key: str, text: str) -> None:
        """Do nothing: simulated operators always ask a controller, and never read its local copy."""
