"""Keeps a controller ready to lead, and its status useful while another one leads. Each loop runs until it is cancelled."""

from collections.abc import Callable
from contextlib import suppress

from failover.controller.leading.peers import Peers
from failover.controller.state.context import Context
from failover.controller.status.document import STATUS_KEY
from failover.controller.storage.journal_reader import JournalReader
from failover.model.codec import canonical_json
from failover.model.errors import Conflict, StoreDoubt, StoreError
from failover.model.ports import ReplicatedStore
from failover.model.store_member import StoreMember
from failover.status.document import Status

FOLLOW_EVERY_S, MEMBERS_EVERY_S, STATUS_EVERY_S = 0.25, 5.0, 1.0


class Standby:
    """A standby controller's loops. `members`: the etcd members as last read. `followed_at`: when last in sync with etcd; None if
    behind.
    """

    def __init__(self, context: Context, reader: JournalReader, peers: Peers) -> None:
        self._context, self._reader, self._peers = context, reader, peers
        self.members: tuple[StoreMember, ...] = ()
        self.followed_at: float | None = None

    async def follow_journal(self) -> None:
        """A standby controller reads the leader's new journal entries. The leader writes the checkpoints from which the others
        start.
        """
        context = self._context
        while True:
            try:
                if context.leadership.acting(context.now()):
                    await self._reader.keep_checkpoint()
                elif context.leadership.lease is None:
                    await self._catch_up()
            except StoreDoubt as error:
                self._peers.unfit = str(error)  # a controller that cannot read an entry must not lead
            except StoreError, Conflict:
                self.followed_at = None
            await context.ports.clock.sleep(FOLLOW_EVERY_S)

    async def _catch_up(self) -> None:
        context, shared = self._context, self._context.ports.shared_store
        await self._reader.catch_up()
        await context.load_operator_state()
        if context.leadership.lease is None:  # it may have taken the lease while it read
            context.doubt, self._peers.unfit = context.operator_state.doubt, ""
            self.followed_at = context.now().mono if shared and not shared.trouble else None

    async def watch_members(self, shared: ReplicatedStore) -> None:
        """Reads etcd's members for the status. Logs gRPC's own text once for each new trouble."""
        while True:
            known = {(one.address, one.trouble) for one in self.members}
            self.members = self._context.store_space.members = await shared.members()
            for one in self.members:
                if one.error and (one.address, one.trouble) not in known:
                    sentence = f"etcd member {one.name or one.address}: {one.trouble}"
                    self._context.emit_event("store.member-error", sentence, error=one.error)
            await self._context.ports.clock.sleep(MEMBERS_EVERY_S)

    async def show_own_status(self, shared: ReplicatedStore, status: Callable[[], Status]) -> None:
        """While etcd is out of reach, replaces the leader's old status in the local copy by this controller's own."""
        context = self._context
        while True:
            if shared.trouble and not context.leadership.acting(context.now()):
                with suppress(StoreError):
                    await shared.show_locally(STATUS_KEY, canonical_json(status()))
            await context.ports.clock.sleep(STATUS_EVERY_S)
