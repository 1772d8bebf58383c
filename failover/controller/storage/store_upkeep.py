"""Maintains the store in the background.

Measures the volume, `seals` old journal entries into compressed segments, removes from etcd the entries that two controllers
have sealed, and applies the journal retention.
"""

from contextlib import suppress
from typing import Protocol, runtime_checkable

from failover.controller import retention
from failover.controller.leading.peers import Peers
from failover.controller.state.context import Context
from failover.model.errors import Conflict, StoreDoubt, StoreError
from failover.model.store_space import Space

EVERY_S, BEHIND_EVERY_S, AFTER_DAMAGE_S = 2.0, 0.1, 300.0
FIRST_RETENTION_S = 60.0


@runtime_checkable
class StoreOnDisk(retention.Deletable, Protocol):
    """The further operations of a store that has a file in the state directory. They raise StoreError."""

    async def volume(self) -> Space: ...

    async def seal(self) -> bool:
        """Moves the oldest entries into one compressed segment. Returns False if too few are old enough."""
        ...

    async def sealed_until(self) -> int:
        """The last entry that is in a verified segment; 0 if there is none."""
        ...


@runtime_checkable
class Trimmable(Protocol):
    """A shared store, which needs to hold only the entries that the controllers have not sealed."""

    async def trim(self, until: int) -> bool:
        """Removes some of the entries up to this one. Returns whether more remain. Only the leader may. Raises StoreError."""
        ...


class StoreUpkeep:
    """Every controller measures and seals its own file. Only the leader trims."""

    def __init__(self, context: Context, peers: Peers, store: StoreOnDisk) -> None:
        self._context, self._peers, self._store = context, peers, store
        self._trimmed = 0
        self._seals_from = float("-inf")
        self._retention_at = context.now().mono + FIRST_RETENTION_S

    async def run(self) -> None:
        """Repeats the maintenance until cancelled."""
        while True:
            behind = False
            await self.measure()
            with suppress(StoreError, Conflict):  # the next write to the journal reports a store that fails
                behind = await self._seal() | await self._trim()
                await self._apply_retention()
            await self._context.ports.clock.sleep(BEHIND_EVERY_S if behind else EVERY_S)

    async def measure(self) -> None:
        space = self._context.store_space
        with suppress(StoreError):
            space.own, space.sealed_until = await self._store.volume(), await self._store.sealed_until()

    async def _seal(self) -> bool:
        """Seals one segment, and returns whether it did. Skipped during a failover, because sealing needs CPU."""
        context = self._context
        urgent = context.deciding or any(
            run.plan.answers_loss and run.state == "running" for run in context.open_runs()
        )
        try:
            return not urgent and context.now().mono >= self._seals_from and await self._store.seal()
        except StoreDoubt as error:
            self._seals_from = context.now().mono + AFTER_DAMAGE_S
            sentence = (
                f"cannot compress old journal entries: {error}; run `failover audit verify` for details"
            )
            context.notice("journal.trouble", sentence, about="seal")
            return False

    async def _apply_retention(self) -> None:
        context = self._context
        if context.now().mono >= self._retention_at and not context.deciding and not context.runs_under_way():
            self._retention_at = context.now().mono + retention.EVERY_S
            at_most = self._trimmed if isinstance(self._store, Trimmable) else context.journal.head
            await retention.apply_retention(context, self._store, at_most)

    async def _trim(self) -> bool:
        context, store = self._context, self._store
        until = self._peers.sealed_by_two()
        if (
            until <= self._trimmed
            or not isinstance(store, Trimmable)
            or not context.leadership.acting(context.now())
        ):
            return False
        more = await store.trim(until)
        self._trimmed = self._trimmed if more else until
        return more
