"""Reads the ready replicas before a run suspends or restores addresses: once per cluster and namespace, for all its steps."""

import asyncio
from collections import defaultdict
from math import inf

from failover.controller.runs.client_needs import with_needs
from failover.controller.runs.ready_replicas import SHARED_S, VALID_S, ReadinessReader
from failover.controller.state.context import Context
from failover.execution.guards.guard_context import ReadinessSnapshot, ReadyReplicas
from failover.model.ids import ApplicationName, ClusterName, RunId
from failover.model.journal import Run
from failover.model.policy import WorkloadRef
from failover.model.suspensions import AddressReason
from failover.model.values import replace

DEAD_WAIT_S, OTHER_WAIT_S = 1.0, 5.0
"""How long an API server may take. Clients of a dead address then go by the last inventory."""
SHARED_S_PER_APPLICATION = 0.05


class AddressReadiness:
    """Shares one read among the steps of a run."""

    def __init__(self, context: Context, reader: ReadinessReader) -> None:
        self._context, self._reader = context, reader
        self._locks: dict[RunId, asyncio.Lock] = {}
        self._read: dict[RunId, tuple[float, ReadyReplicas]] = {}

    async def of(self, run: Run, application: ApplicationName) -> ReadinessSnapshot:
        context, asked = self._context, self._context.now().mono
        for ended in self._locks.keys() - {one.id for one in context.open_runs()}:
            del self._locks[ended]
            self._read.pop(ended, None)
        async with self._locks.setdefault(run.id, asyncio.Lock()):
            at, ready = self._read.get(run.id, (-inf, {}))
            if asked - at >= _shared_s(run):
                ready = await self._read_gaining(run)
                self._read[run.id] = context.now().mono, ready
        reading = with_needs(context, application, ReadinessSnapshot({}))
        own = {at: count for at in reading.last_ready if isinstance(count := ready.get(at), int)}
        return replace(reading, ready=own, last_ready={**reading.last_ready, **own})

    async def _read_gaining(self, run: Run) -> ReadyReplicas:
        context, within_s = self._context, OTHER_WAIT_S
        wanted: dict[tuple[ClusterName, str], list[WorkloadRef]] = defaultdict(list)
        for application in (one for one in context.policy.applications if one.name in run.plan.addresses):
            orders = [one.order for one in run.plan.addresses[application.name]]
            ordered = {one.cluster for one in orders}
            if any(one.reason is not AddressReason.OUTLIER for one in orders):
                within_s = DEAD_WAIT_S
            # A return is compared with what the other clusters carry, so those are read too.
            for cluster in sorted(set(application.clusters) - (set() if orders[0].percent else ordered)):
                for ref in application.workloads_at(cluster) if self._can_read(cluster) else ():
                    wanted[cluster, ref.namespace].append(ref)
        readings = await asyncio.gather(
            *(
                self._reader.read(run, cluster, refs, within_s=within_s)
                for (cluster, _), refs in wanted.items()
            )
        )
        return {
            (cluster, ref): reading.ready(ref)
            for ((cluster, _), refs), reading in zip(wanted.items(), readings, strict=True)
            for ref in refs
        }

    def _can_read(self, cluster: ClusterName) -> bool:
        context = self._context
        verdict = context.judgement.of_cluster(cluster)
        lost = verdict is not None and verdict.kind.no_longer_serves
        return (
            cluster in context.ports.clusters
            and cluster not in context.observed.identity_mismatches
            and not lost
        )


def _shared_s(run: Run) -> float:
    """Many dead addresses share a read for longer. Repeating it delays further steps, which would then repeat it again."""
    changes = run.plan.addresses.values()
    if any(one.order.reason is not AddressReason.DEAD for some in changes for one in some):
        return SHARED_S
    return min(VALID_S, max(SHARED_S, SHARED_S_PER_APPLICATION * len(changes)))
