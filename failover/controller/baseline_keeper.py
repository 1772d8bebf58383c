"""Keeps a copy of the baseline replicas in each cluster, and gives a restored journal the baselines that it has lost.

The leader does this in the background, with a task for each cluster. No run waits for it, and a failure is only logged.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from failover.controller.state.context import Context
from failover.execution.guards.permits import grant_baseline_copy
from failover.execution.runs.baseline_copies import to_recover, wanted_copies
from failover.model.baselines import COPY_BYTES_MAX, BaselineCopy, WorkloadBaselines, copy_in, text_of_copy
from failover.model.errors import Conflict, NotFound, StoreError, TargetError
from failover.model.ids import ClusterName
from failover.model.permit import Permit
from failover.model.text import counted
from failover.supervision import cancel_and_wait, start_task

COPY_EVERY_S = 1.0
"""The copies follow the journal at this pace."""
RETRY_S, RETRY_MISSING_S = 5.0, 60.0
"""Pauses after an error, and while the ConfigMap is missing: only `failover rbac` or a run creates it."""
READ_EVERY_S = 300.0
"""A copy that somebody has deleted or edited is replaced within this time."""
READ_FOR_RESUME_S = 3.0
Content = tuple[tuple[WorkloadBaselines, ...], int]
"""The workloads of a copy, and the number of those that did not fit."""


@dataclass(slots=True, kw_only=True)
class _ClusterCopy:
    """What this leader knows of one cluster's copy. `text`: None until the journal has taken what it needs from it."""

    text: str | None = None
    content: Content | None = None
    """None for a damaged copy."""
    read_at: float = float("-inf")
    not_before: float = float("-inf")
    trouble: str = ""
    task: asyncio.Task[None] | None = None
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class BaselineKeeper:
    """A copy is never replaced before it was read and compared with the journal, nor while the journal is unverified (I28)."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._copies: dict[ClusterName, _ClusterCopy] = {}
        self._epoch = context.leadership.epoch
        self._wanted: tuple[object, dict[ClusterName, Content]] = (None, {})
        self._recovering = asyncio.Lock()

    def keep_up(self) -> None:
        """Starts to read or write each copy that is due. Only the leader calls it."""
        context, now = self._context, self._context.now().mono
        if self._epoch != context.leadership.epoch:  # another leader may have written meanwhile
            self._epoch = context.leadership.epoch
            for known in self._copies.values():
                known.text = None
        for name, wanted in self._contents().items():
            known = self._copies.setdefault(name, _ClusterCopy())
            if now < known.not_before or not context.observed.reads(name):
                continue
            unread = known.text is None or now - known.read_at >= READ_EVERY_S
            outdated = known.content != wanted and not context.doubt
            if (unread or outdated) and (known.task is None or known.task.done()):
                known.task = start_task(partial(self._update, name), context.report_defect)

    async def read_unread(self) -> None:
        """Reads the copies that were not read yet, so that a plan right after `failover resume` knows the baselines."""
        names = [name for name in self._context.ports.clusters if self._context.observed.reads(name)]
        unread = [name for name in names if self._copies.setdefault(name, _ClusterCopy()).text is None]
        with suppress(TimeoutError):
            async with asyncio.timeout(READ_FOR_RESUME_S):
                await asyncio.gather(*(self._update(name, write=False) for name in unread))

    async def stop(self) -> None:
        await cancel_and_wait(*(one.task for one in self._copies.values()))

    def _contents(self) -> dict[ClusterName, Content]:
        """What each copy should hold. Computed again after a run, the policy or the set of workloads has changed."""
        context, history = self._context, self._context.history
        records = history.moves_as_read(context.observed.inventories, context.now()).records
        if self._wanted[0] != (key := (history, frozenset(records))):
            self._wanted = (key, wanted_copies(records, context.policy))
        return self._wanted[1]

    async def _update(self, name: ClusterName, *, write: bool = True) -> None:
        context, known = self._context, self._copies[name]
        async with known.lock:
            try:
                if name in context.ports.clusters:
                    await self._read(name, known)
                    if write:
                        await self._write(name, known)
            except (Conflict, StoreError):
                known.text = None
            except TargetError as error:
                pause_s = RETRY_MISSING_S if isinstance(error, NotFound) else RETRY_S
                known.text, known.not_before = None, context.now().mono + pause_s
                if any(self._contents().get(name, ())):
                    self._tell(name, f"{name} has no current copy of the baseline replicas: {error}")

    async def _read(self, name: ClusterName, known: _ClusterCopy) -> None:
        context = self._context
        if known.text is not None and context.now().mono - known.read_at < READ_EVERY_S:
            return
        text = await context.ports.clusters[name].read_baselines()
        copy = copy_in(text)
        if copy is not None and copy.fleet == context.policy.fleet.name:
            await self._recover(name, copy)
            known.content = (copy.workloads, copy.left_out)
        elif copy is None and text:
            self._tell(name, f"the copy of the baseline replicas in {name} is damaged, and is replaced")
            known.content = None
        else:
            known.content = ((), 0)
        known.text, known.read_at = text, context.now().mono

    async def _recover(self, name: ClusterName, copy: BaselineCopy) -> None:
        """Journals what the copy knows better. The journal keeps no marks of very old entries, and takes nothing from such a copy."""
        context = self._context
        async with self._recovering:
            journal = context.journal
            if copy.head <= journal.head and journal.marks.get(copy.head, copy.mark) == copy.mark:
                return
            event = to_recover(name, copy, context.policy, journal.runs.values(), journal.folded.recovered)
            if event is not None:
                await context.append([("", event)])
                context.emit_event("baselines.recovered", event.sentence, cluster=name)

    async def _write(self, name: ClusterName, known: _ClusterCopy) -> None:
        context, wanted = self._context, self._contents().get(name)
        if wanted is None or wanted == known.content or known.text is None:
            return
        if not isinstance(permit := grant_baseline_copy(name, context.guard_context()), Permit):
            return
        journal, (workloads, left_out) = context.journal, wanted
        text = text_of_copy(
            BaselineCopy(
                fleet=context.policy.fleet.name,
                written_at=context.now().wall,
                head=journal.head,
                mark=journal.marks.get(journal.head, ""),
                workloads=workloads,
                left_out=left_out,
            )
        )
        uid = context.observed.identities.get(name, "")
        await context.ports.clusters[name].write_baselines(permit, uid, before=known.text, after=text)
        known.text, known.content = text, wanted
        full = (
            f"the copy of the baseline replicas in {name} is limited to {COPY_BYTES_MAX // 1024} KiB, "
            f"and leaves out {counted(left_out, 'workload')}"
        )
        self._tell(name, full if left_out else "")

    def _tell(self, name: ClusterName, trouble: str) -> None:
        """Logs each trouble once."""
        if trouble and trouble != self._copies[name].trouble:
            self._context.emit_event("baselines.trouble", trouble, cluster=name)
        self._copies[name].trouble = trouble
