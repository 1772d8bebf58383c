"""Finds the `once` CronJobs that depend on a cluster which the controller cannot read."""

from failover.controller.state.context import Context
from failover.model.ids import ClusterName
from failover.status.document import StrandedCronJobRow


def stranded_cron_jobs(context: Context, cluster: ClusterName) -> list[StrandedCronJobRow]:
    """Those last seen active in this cluster, and active in no cluster that can be read."""
    observed = context.observed
    seen = observed.inventories.get(cluster)
    if seen is None or not seen.cron_jobs or observed.reads(cluster):
        return []
    read = (one for name, one in observed.inventories.items() if observed.reads(name))
    active = {state.ref for one in read for state in one.cron_jobs if state.due}
    refs = {one.ref for one in seen.cron_jobs if one.due and one.marked and one.ref.is_cron_job} - active
    owned = context.ledger.owned.get(cluster, {})
    return [
        {"application": owned[ref].application, "object": str(ref)}
        for ref in sorted(refs, key=str)
        if ref in owned
    ]
