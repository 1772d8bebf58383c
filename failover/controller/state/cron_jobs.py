"""Adds to an inventory the state of the CronJobs that must run in only one cluster of the fleet."""

from collections.abc import Iterable
from contextlib import suppress

from failover.kube.connection.responses import Forbidden, NoSuchPath
from failover.model.cron_jobs import CronJobStep
from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory
from failover.model.journal import Run
from failover.model.objects import ObjectRef
from failover.model.ports import Cluster
from failover.model.time import Now
from failover.model.values import replace


async def with_cron_jobs(
    cluster: Cluster, seen: ClusterInventory, refs: Iterable[ObjectRef]
) -> ClusterInventory:
    """Adds the CronJobs' states. A state stays unknown if reading is forbidden or the cluster lacks the kind. Raises TargetError."""
    states = []
    for ref in refs:
        with suppress(Forbidden, NoSuchPath):
            states.append(await cluster.read_cron_job(ref))
    return replace(seen, cron_jobs=tuple(states)) if states else seen


def forget_outdated(inventories: dict[ClusterName, ClusterInventory], runs: Iterable[Run], now: Now) -> None:
    """Drops CronJob states that a new leader read before the previous leader changed them. They are unknown until read again."""
    for run in runs:
        for step in (one for one in run.plan.steps if isinstance(one, CronJobStep)):
            seen, progress = inventories.get(step.cluster), run.steps[step.id]
            if seen is None or not progress.attempts:
                continue
            if seen.taken_mono is None or now.wall_of(seen.taken_mono) < progress.since:
                kept = tuple(one for one in seen.cron_jobs if one.ref != step.object)
                inventories[step.cluster] = replace(seen, cron_jobs=kept)
