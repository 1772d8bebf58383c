"""Looks for new workloads between inventories, in the clusters that have taken an application over.

A release brings a Deployment to a standby with 0 replicas, and clients may fail until a run starts it.
"""

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from functools import partial

from failover.controller.state.context import Context
from failover.controller.state.observed import NEVER
from failover.model.errors import TargetError
from failover.model.ids import ClusterName, Subject
from failover.model.policy import WorkloadRef
from failover.supervision import cancel_and_wait, start_task

LIST_EVERY_S, KINDS_PER_ROUND = 1.0, 4
"""Limits the load on each API server. Further namespaces take turns, and those of failing applications go first."""
PAUSE_AFTER_ERROR_S = 10.0


class NewWorkloadWatch:
    """A `kind` is a nameless workload: one kind in one namespace."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._listed_at: dict[tuple[ClusterName, WorkloadRef], float] = {}
        self._tasks: dict[ClusterName, asyncio.Task[None]] = {}

    def check(self) -> None:
        """Starts a round of lists in each cluster that has finished its last one."""
        context = self._context
        if not context.policy.has_selectors or not context.history.moves.away:
            self._listed_at.clear()
            return
        self._tasks = {name: task for name, task in self._tasks.items() if not task.done()}
        for cluster, failing in self._watched().items():
            if cluster not in self._tasks and context.observed.reads(cluster):
                turns = {
                    kind: (not fails, self._listed_at.get((cluster, kind), NEVER))
                    for kind, fails in failing.items()
                }
                kinds = sorted(turns, key=turns.__getitem__)[:KINDS_PER_ROUND]
                self._listed_at |= {(cluster, kind): context.now().mono for kind in kinds}
                self._tasks[cluster] = start_task(partial(self._list, cluster, kinds), context.report_defect)

    async def stop(self) -> None:
        await cancel_and_wait(*self._tasks.values())

    def _watched(self) -> dict[ClusterName, dict[WorkloadRef, bool]]:
        """The kinds that moved applications select in each remaining cluster, and whether such an application fails there."""
        context, found = self._context, defaultdict[ClusterName, dict[WorkloadRef, bool]](dict)
        away = context.history.moves.away
        moved = {name for _, name in away}
        for application in (one for one in context.policy.applications if one.name in moved):
            for selector in application.selectors:
                for cluster in (one for one in selector.clusters if (one, application.name) not in away):
                    verdict = context.judgement.of(Subject(cluster=cluster, application=application.name))
                    fails = verdict is not None and verdict.first_failure_mono is not None
                    kind = selector.template.ref
                    found[cluster][kind] = fails or found[cluster].get(kind, False)
        return found

    async def _list(self, cluster: ClusterName, kinds: Sequence[WorkloadRef]) -> None:
        """Reads the inventory at once if a list differs from it. The regular inventory reports errors."""
        context = self._context
        if (port := context.ports.clusters.get(cluster)) is None:
            return
        try:
            listings = await port.list_workloads(kinds)
        except TargetError:
            await context.ports.clock.sleep(PAUSE_AFTER_ERROR_S)
            return
        seen = context.observed.inventories.get(cluster)
        if seen is not None and any(
            one.names != known.names
            for one in listings
            if (known := seen.listing(one.object_kind, one.namespace)) and not (one.error or known.error)
        ):
            await context.observed.refresh(context.policy, (cluster,), ())
