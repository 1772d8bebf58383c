"""Backs up the baseline replicas, the counts of normal operation, in a ConfigMap in each cluster.

For example, an evacuation scales `west` from 4 to 6, and the failback needs the 4. If the journal is then restored from an
older backup, the 4 is recovered from the cluster's copy. Each copy names the journal entry at which it was written, by number
(`head`) and fingerprint (`mark`), which reveals that the journal has lost entries.
"""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import NamedTuple

from failover.controller.state.context import Context
from failover.controller.storage.copy_keeper import CopyContent, CopyKeeper
from failover.execution.guards.permits import grant_baseline_copy
from failover.execution.runs.baseline_copies import recovery_entry, wanted_copies
from failover.model.baselines import (
    COPY_BYTES_MAX,
    SETTLED_BYTES_MAX,
    BaselineCopy,
    WorkloadBaselines,
    parse_baseline_copy,
)
from failover.model.fence_copies import CopyKey, encode_copy
from failover.model.ids import ClusterName
from failover.model.permit import Permit
from failover.model.reasons import Refusal

COPY_EVERY_S = 1.0
"""The copies follow the journal at this pace."""
READ_EVERY_S = 300.0
"""A copy that somebody has deleted or edited is replaced within this time."""
READ_FOR_RESUME_S = 3.0


class CopiedWorkload(NamedTuple):
    """One entry of a copy. `settled`: the workload is at its baseline."""

    baselines: WorkloadBaselines
    settled: bool


Baselines = CopyContent[CopiedWorkload]


def _content(
    active: Iterable[WorkloadBaselines], left_out: int, settled: Iterable[WorkloadBaselines]
) -> Baselines:
    entries = [CopiedWorkload(one, settled=False) for one in active]
    entries += [CopiedWorkload(one, settled=True) for one in settled]
    return tuple(entries), left_out


class BaselineKeeper(CopyKeeper[CopiedWorkload]):
    """Keeps the copies current. Only the leader does so, and it writes none while the journal awaits a person's review (I28)."""

    key, about, item = CopyKey.BASELINES, "the baseline replicas", "workload"
    bytes_max, read_every_s = COPY_BYTES_MAX, READ_EVERY_S

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._contents: tuple[object, dict[ClusterName, Baselines]] = (None, {})
        self._settled: tuple[object, dict[ClusterName, CopyContent[WorkloadBaselines]]] = (None, {})
        self._recovering = asyncio.Lock()

    async def read_unread(self) -> None:
        """Reads the copies that were not read yet, so that a plan right after `failover resume` knows the baselines."""
        names = [name for name in self._context.ports.clusters if self._context.observed.reads(name)]
        with suppress(TimeoutError):
            async with asyncio.timeout(READ_FOR_RESUME_S):
                await asyncio.gather(*(self._update(name, write=False) for name in names))

    def _term(self) -> object:
        return self._context.leadership.epoch

    def _clusters(self) -> Iterable[ClusterName]:
        """Returns the clusters that keep a copy. Also recomputes the copies if a run, the policy or the set of workloads has
        changed.
        """
        context, history = self._context, self._context.history
        records = history.moves_as_read(context.observed.inventories, context.now()).records
        settled = history.settled_baselines(records, context.observed.inventories, context.now())
        if self._contents[0] != (key := (history, frozenset(records), frozenset(settled))):
            if self._settled[0] != (inputs := (context.policy, settled)):  # a run's steps do not change them
                self._settled = (inputs, wanted_copies(settled, context.policy, SETTLED_BYTES_MAX))
            contents = {
                name: _content(active, left_out, self._settled[1][name][0])
                for name, (active, left_out) in wanted_copies(records, context.policy).items()
            }
            self._contents = (key, contents)
        return self._contents[1]

    def _wanted(self, name: ClusterName, held: Baselines | None) -> Baselines | None:
        return None if self._context.doubt else self._contents[1].get(name)

    async def _take(self, name: ClusterName, text: str) -> Baselines | None:
        """Parses a cluster's copy and recovers what the journal lacks. Returns its content, or None if it is damaged."""
        if (copy := parse_baseline_copy(text)) is None:
            return None
        if copy.fleet != self._context.policy.fleet.name:
            return ((), 0)
        await self._recover(name, copy)
        return _content(copy.workloads, copy.left_out, copy.settled)

    async def _recover(self, name: ClusterName, copy: BaselineCopy) -> None:
        """Journals the baselines from a copy that refers to an entry which the journal lacks.

        Ignores a copy whose entry is so old that the journal no longer keeps its mark.
        """
        context = self._context
        async with self._recovering:
            journal = context.journal
            if copy.head <= journal.head and journal.marks.get(copy.head, copy.mark) == copy.mark:
                return
            self._require_review(name, copy)
            context.demand.note_recovered(copy.settled, context.now())
            event = recovery_entry(
                name, copy, context.policy, journal.runs.values(), journal.folded.recovered
            )
            if event is not None:
                await context.append([("", event)])
                context.emit_event("baselines.recovered", event.sentence, cluster=name)

    def _require_review(self, name: ClusterName, copy: BaselineCopy) -> None:
        """The copy proves that the journal has lost entries (I28), unless another controller has taken over meanwhile."""
        context = self._context
        reviewed = copy.head <= context.operator_state.doubt_resolved_at_head
        if context.leadership.acting(context.now()) and not reviewed:
            context.proven_head = max(context.proven_head, copy.head)
            context.require_operator_review(
                f"the journal was restored or replaced: it lacks entry {copy.head}, which the backup of the replica "
                f"counts in cluster {name} refers to; check what was lost, then run `failover resume`"
            )

    def _grant(self, name: ClusterName) -> Permit | Refusal:
        return grant_baseline_copy(name, self._context.guard_context())

    def _text(self, content: Baselines) -> str:
        context, journal = self._context, self._context.journal
        return encode_copy(
            BaselineCopy(
                fleet=context.policy.fleet.name,
                written_at=context.now().wall,
                head=journal.head,
                mark=journal.marks.get(journal.head, ""),
                workloads=tuple(one.baselines for one in content[0] if not one.settled),
                settled=tuple(one.baselines for one in content[0] if one.settled),
                left_out=content[1],
            )
        )
