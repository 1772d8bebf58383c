"""The base class for backing up a piece of controller state, such as the normal replica counts, in the clusters.

Each backup (a `copy`) is an entry in the cluster's fence ConfigMap, which also marks the current leader. So the state survives
a loss of the controllers' store. Each cluster has its own background task. Nothing waits for a copy, and a failure is only
logged.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import ClassVar, TypeVar

from failover.controller.state.context import Context
from failover.model.errors import Conflict, NotFound, StoreError, TargetError
from failover.model.fence_copies import CopyKey
from failover.model.ids import ClusterName
from failover.model.permit import Permit
from failover.model.reasons import Refusal
from failover.model.text import counted
from failover.supervision import cancel_and_wait, start_task

RETRY_S, RETRY_MISSING_S = 5.0, 60.0
"""Pauses after an error, and while the ConfigMap is missing: only `failover rbac` or a run creates it."""
Item = TypeVar("Item")
CopyContent = tuple[tuple[Item, ...], int]
"""The items of a copy, and the number of those that did not fit."""


@dataclass(slots=True, kw_only=True)
class _ClusterCopy[Item]:
    """The state of the copy in one cluster's fence ConfigMap. `text`: None until this controller has read and adopted it."""

    text: str | None = None
    content: CopyContent[Item] | None = None
    """None for a damaged copy."""
    term: object = None
    read_at: float = float("-inf")
    not_before: float = float("-inf")
    trouble: str = ""
    task: asyncio.Task[None] | None = None
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class CopyKeeper[Item](ABC):
    """Keeps one kind of copy current, never overwriting it unread. For the log, `about` names the copy and `item` its entries."""

    key: ClassVar[CopyKey]
    about: ClassVar[str]
    item: ClassVar[str]
    bytes_max: ClassVar[int]
    read_every_s: ClassVar[float]

    def __init__(self, context: Context) -> None:
        self._context = context
        self._copies: dict[ClusterName, _ClusterCopy[Item]] = {}

    @abstractmethod
    def _term(self) -> object:
        """Returns a value, such as the leader's epoch, whose change causes every copy to be read again."""

    @abstractmethod
    def _clusters(self) -> Iterable[ClusterName]:
        """The clusters that keep this copy."""

    @abstractmethod
    async def _take(self, name: ClusterName, text: str) -> CopyContent[Item] | None:
        """Merges the copy into the controller's state, and returns the copy's content; None if it is damaged."""

    @abstractmethod
    def _wanted(self, name: ClusterName, held: CopyContent[Item] | None) -> CopyContent[Item] | None:
        """The entries that should replace `held` in this cluster's copy; None while the copy must not be written."""

    @abstractmethod
    def _text(self, content: CopyContent[Item]) -> str: ...

    @abstractmethod
    def _grant(self, name: ClusterName) -> Permit | Refusal: ...

    def keep_up(self) -> None:
        """Starts to read or write each copy that is due."""
        context = self._context
        for name in self._clusters():
            known = self._copies.setdefault(name, _ClusterCopy())
            busy = known.task is not None and not known.task.done()
            if busy or context.now().mono < known.not_before or not context.observed.reads(name):
                continue
            if not self._is_read(known) or self._wanted(name, known.content) not in (None, known.content):
                known.task = start_task(partial(self._update, name), context.report_defect)

    async def stop(self) -> None:
        await cancel_and_wait(*(one.task for one in self._copies.values()))

    def has_read(self, name: ClusterName) -> bool:
        """Whether this cluster's copy was read in the present term."""
        return name in self._copies and self._copies[name].term == self._term()

    def _is_read(self, known: _ClusterCopy[Item]) -> bool:
        fresh = self._context.now().mono - known.read_at < self.read_every_s
        return known.text is not None and known.term == self._term() and fresh

    async def _update(self, name: ClusterName, *, write: bool = True) -> None:
        """Reads a cluster's copy if that is due, and with `write` replaces it if it is out of date."""
        context, known = self._context, self._copies.setdefault(name, _ClusterCopy())
        async with known.lock:
            try:
                if name in context.ports.clusters:
                    if not self._is_read(known):
                        await self._read(name, known)
                    if write and self._is_read(known):
                        await self._write(name, known)
            except Conflict, StoreError:
                known.text = None
            except TargetError as error:
                pause_s = RETRY_MISSING_S if isinstance(error, NotFound) else RETRY_S
                known.text, known.not_before = None, context.now().mono + pause_s
                if any(self._wanted(name, None) or ()):
                    self._tell(
                        name, f"cannot update the backup copy of {self.about} in cluster {name}: {error}"
                    )

    async def _read(self, name: ClusterName, known: _ClusterCopy[Item]) -> None:
        term = self._term()
        text = await self._context.ports.clusters[name].read_copy(self.key)
        known.content = await self._take(name, text) if text else ((), 0)
        if known.content is None:
            self._tell(
                name, f"the backup copy of {self.about} in cluster {name} is damaged, and will be replaced"
            )
        known.text, known.term, known.read_at = text, term, self._context.now().mono

    async def _write(self, name: ClusterName, known: _ClusterCopy[Item]) -> None:
        context, wanted = self._context, self._wanted(name, known.content)
        if wanted is None or wanted == known.content or known.text is None:
            return
        if not isinstance(permit := self._grant(name), Permit):
            return
        text, uid = self._text(wanted), context.observed.identities.get(name, "")
        await context.ports.clusters[name].write_copy(permit, uid, self.key, before=known.text, after=text)
        known.text, known.content = text, wanted
        full = (
            f"the backup copy of {self.about} in cluster {name} is incomplete: it is limited to "
            f"{self.bytes_max // 1024} KiB, and leaves out {counted(wanted[1], self.item)}"
        )
        self._tell(name, full if wanted[1] else "")

    def _tell(self, name: ClusterName, trouble: str) -> None:
        """Logs a problem with a cluster's copy, unless the same problem was logged last."""
        if trouble and trouble != self._copies[name].trouble:
            self._context.emit_event(f"{self.key}.trouble", trouble, cluster=name)
        self._copies[name].trouble = trouble
