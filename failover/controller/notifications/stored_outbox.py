"""Keeps the outbox in memory, and synchronises it with the copy in the store.

The outbox records each alert (as a `Thread`) and which of its messages were delivered. It is stored so that the next leader can
resolve the alerts. Paging must also work while the store is down, so changes are made in memory and merged once the store
answers.
"""

import asyncio

import msgspec

from failover.controller.state.context import Context
from failover.model.errors import Conflict, StoreError
from failover.model.values import replace
from failover.paging.outbox import Outbox, Thread, merge_outboxes
from failover.supervision import cancel_and_wait, start_task

OUTBOX_KEY = "outbox"
STORE_WAIT_S = 1.0
"""How long a message waits for the store."""
READ_EVERY_S = 5.0


def with_new_pages(local: str, theirs: str, shared: str) -> str:
    """Return the outbox `local`, plus the alerts opened in `theirs` since their common ancestor `shared`.

    All three are JSON texts. A damaged outbox counts as empty.
    """
    own, other, base = map(_decode_or_empty, (local, theirs, shared))
    old = {one.id for one in (*base.threads, *own.threads)}
    new = replace(own, threads=tuple(one for one in other.threads if one.id not in old))
    return msgspec.json.encode(merge_outboxes(Outbox(), new, own, keep_open=False)).decode()


def _decode_or_empty(text: str) -> Outbox:
    try:
        return msgspec.json.decode(text, type=Outbox)
    except msgspec.DecodeError:
        return Outbox()


class StoredOutbox:
    """The outbox in memory (`outbox`), which is saved in the background.

    Saving does not require leadership: a controller that has lost the lease must still record what it has sent.
    """

    def __init__(self, context: Context) -> None:
        self._context = context
        self.outbox = self._stored = Outbox()
        self._task: asyncio.Task[None] | None = None
        self.inherited: set[object] = set()
        """The alert threads that were already stored when this controller began to send."""
        self._began = float("-inf")
        self._failed = self._read = self._continuous = False

    def force_reload(self) -> None:
        """Forces a new read, because another controller may have changed the outbox."""
        self._read = self._continuous = False

    @property
    def is_store_unavailable(self) -> bool:
        """Whether the store has failed, or keeps us waiting."""
        slow = (
            self._task is not None
            and not self._task.done()
            and self._context.now().mono - self._began >= STORE_WAIT_S
        )
        return self._failed or slow

    @property
    def is_read(self) -> bool:
        """Whether the stored outbox was read since `force_reload`."""
        return self._read

    @property
    def stored(self) -> Outbox:
        """The outbox as it was last read from the store, or written to it."""
        return self._stored

    @property
    def is_saved(self) -> bool:
        return self.outbox == self._stored

    @property
    def is_known(self) -> bool:
        """Whether the outbox in memory is as current as it can be."""
        return self._read or self.is_store_unavailable

    def may_send(self, thread: Thread) -> bool:
        """Whether the alert is stored, or the store is unavailable. Storing comes first, so the next leader can resolve it after a
        crash.
        """
        return self.is_store_unavailable or any(one.id == thread.id for one in self._stored.threads)

    def keep(self, *, follow: bool) -> None:
        """Starts to save what has changed. `follow`: also read what others have changed."""
        age_s = self._context.now().mono - self._began
        if (self._task is not None and not self._task.done()) or (self._failed and age_s < STORE_WAIT_S):
            return
        if not self.is_saved or (follow and (not self._read or age_s >= READ_EVERY_S)):
            self._began = self._context.now().mono
            self._task = start_task(self._synchronise, self._context.report_defect)

    async def wait_for_store(self) -> None:
        """Waits for the save that is under way, for `STORE_WAIT_S` at most."""
        if self._task is not None:
            await asyncio.wait([self._task], timeout=STORE_WAIT_S)

    async def _synchronise(self) -> None:
        store = self._context.ports.store
        try:
            version, text = await store.get(OUTBOX_KEY) or (0, "{}")
            stored = self._decoded(text)
            if not self._continuous:
                self.inherited = {one.id for one in (stored or Outbox()).threads}
            self.outbox = merge_outboxes(
                self._stored, self.outbox, stored or Outbox(), keep_open=self._continuous
            )
            self._stored, self._read, self._continuous = stored or Outbox(), True, True
            if (wanted := self.outbox) != stored:
                await store.cas(OUTBOX_KEY, version, msgspec.json.encode(wanted).decode())
                self._stored = wanted
            self._failed = False
        except Conflict:
            pass  # the next turn merges what the other controller has written
        except StoreError:
            self._failed = True

    async def as_text(self) -> str:
        """The stored outbox with all that is only in memory. Raises StoreError."""
        stored = _decode_or_empty((await self._context.ports.store.get(OUTBOX_KEY) or (0, ""))[1])
        whole = merge_outboxes(self._stored, self.outbox, stored, keep_open=self._continuous)
        return msgspec.json.encode(whole).decode()

    def _decoded(self, text: str) -> Outbox | None:
        """Decodes the outbox, ignoring fields of a later release. None if damaged: it is then replaced, and active alerts are
        resent.
        """
        try:
            return msgspec.json.decode(text, type=Outbox)
        except msgspec.DecodeError as error:
            self._context.notice(
                "defect",
                f"the stored outbox of notifications is damaged and was replaced, so active alerts are sent again: {error}",
                about=OUTBOX_KEY,
            )
            return None

    async def stop(self) -> None:
        await cancel_and_wait(self._task)
