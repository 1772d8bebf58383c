"""Simulates etcd for a fleet whose controllers are installed in its clusters, each beside one etcd member.

Two things are modeled: a controller can use the store only while its member belongs to a majority, and each controller
publishes a text (its `note`) for the other controllers to read.
"""

import asyncio

from failover.model.errors import StoreUnavailable
from failover.model.store_member import StoreMember

from .controller_processes import SimProcess
from .true_state import TrueState


class SimReplica:
    """One controller process's connection to the simulated etcd. Implements the `ReplicatedStore` interface.

    `notes` holds the latest note of each controller, and is shared by all processes. `trouble` says why etcd cannot be used, or
    is empty. `volumes` holds the pages on each controller's own volume, which outlasts its processes.
    """

    def __init__(
        self, world: TrueState, process: SimProcess, notes: dict[str, str], volumes: dict[str, str]
    ) -> None:
        self._world, self._process, self._notes = world, process, notes
        self._volumes = volumes
        self._left = ""

    @property
    def trouble(self) -> str:
        return self._left or self._world.etcd_trouble(self._process.vantage)

    async def follow(self) -> None:
        """`SimStorePort` reads the store itself, so there is no copy to keep."""
        await asyncio.Event().wait()

    @property
    def has_left(self) -> bool:
        return bool(self._left)

    def leave(self, why: str) -> None:
        self._left = why

    async def exchange(self, name: str, note: str) -> dict[str, str]:
        """Publish the note of controller `name`, and return the others' notes. Raises StoreUnavailable if etcd cannot be used."""
        if late_s := self._world.vantage_of(self._process).faults.top("late", 0.0):
            await self._process.clock.sleep(late_s)
        if self.trouble:
            raise StoreUnavailable(self.trouble)
        self._notes[name] = note
        return {other: text for other, text in self._notes.items() if other != name}

    async def members(self) -> tuple[StoreMember, ...]:
        """Return no etcd members, as for an etcd user without permission to list them. No oracle checks their state."""
        return ()

    async def local_pages(self) -> str:
        return self._volumes.get(self._process.vantage, "")

    async def keep_local_pages(self, text: str) -> None:
        self._volumes[self._process.vantage] = text

    async def show_locally(self, key: str, text: str) -> None:
        """Do nothing: simulated operators always ask a controller, and never read its local copy."""
