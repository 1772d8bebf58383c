"""Adds to an inventory the CronJobs that are due in one cluster of the fleet."""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace

from failover.kube.connection.responses import Forbidden
from failover.model.inventory import ClusterInventory
from failover.model.objects import ObjectRef
from failover.model.ports import Cluster


async def with_cron_jobs(
    cluster: Cluster, seen: ClusterInventory, refs: Iterable[ObjectRef]
) -> ClusterInventory:
    """One that failover may not read stays unknown. Raises TargetError."""
    states = []
    for ref in refs:
        with suppress(Forbidden):
            states.append(await cluster.read_cron_job(ref))
    return replace(seen, cron_jobs=tuple(states)) if states else seen
