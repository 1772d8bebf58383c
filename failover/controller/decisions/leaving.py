"""Whether a cluster may leave the fleet: not while DNS names send clients there, nor while a workload runs only there."""

from collections.abc import Iterator

from failover.controller.state.context import Context
from failover.model import api
from failover.model.dns_names import absolute_name
from failover.model.errors import UsageError
from failover.model.holds import hold_name
from failover.model.ids import ClusterName, Domain, DomainKind
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.text import counted
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.records.record_changes import clusters_behind


def leave(context: Context, request: api.Leaving) -> api.Data:
    """Check whether a cluster may leave. Raises UsageError for an unknown cluster.

    Request: `gone` says that the cluster never comes back, so its workloads do not count; `cascade`, that failover's objects
    there are deleted first. Answer: `needed` lists the reasons why it must stay; `left`, the objects that remain in it.
    """
    cluster = ClusterName(request.cluster)
    known = [entry.name for entry in context.policy.fleet.clusters]
    if cluster not in known:
        raise UsageError(f"there is no cluster {cluster!r}; there are {', '.join(known)}")
    wanted = PlanRequest(
        run_kind=RunKind.DRAIN, domain=Domain(kind=DomainKind.CLUSTER, name=cluster), sources=(cluster,)
    )
    fleet = view_fleet(context.snapshot(), context.policy, wanted)
    runs = [] if request.gone else [*_workload_blockers(fleet, cluster), *_held_writers(context, cluster)]
    if (runs or request.cascade) and not context.observed.reads(cluster):
        runs = [
            "the cluster cannot be read now; if it is permanently gone, add `--gone` to remove it from the fleet"
        ]
    return {
        "needed": [*_dns_blockers(fleet, cluster), *runs],
        "left": list(_remaining_objects(context, cluster)),
    }


def _dns_blockers(fleet: FleetView, cluster: ClusterName) -> Iterator[str]:
    for application in fleet.policy.applications:
        for name in application.dns:
            if name.zone not in fleet.zones:
                yield f"zone {name.zone} cannot be read, so {absolute_name(name.name)} may still send clients to this cluster"
                continue
            if cluster in clusters_behind(fleet, name):
                yield f"{name.label} sends clients to this cluster: `failover drain {cluster}` moves them away"


def _workload_blockers(fleet: FleetView, cluster: ClusterName) -> Iterator[str]:
    for application in fleet.policy.applications:
        for workload in application.workloads:
            states = {
                rule.cluster: state.wanted
                for rule in workload.placement
                if (state := fleet.state(rule.cluster, workload.ref)) is not None and state.wanted
            }
            if set(states) == {cluster}:
                yield f"{workload.ref} of {application.name} runs only in this cluster: `failover drain {cluster}` moves it away"


def _held_writers(context: Context, cluster: ClusterName) -> Iterator[str]:
    """Leaving releases the cluster's replica holds, after which a delivery tool would start a stopped single writer."""
    if (seen := context.observed.inventories.get(cluster)) is None:
        return
    for workload in (one for application in context.policy.applications for one in application.workloads):
        state = seen.workload(workload.ref)
        if (
            state is None
            or not state.exists
            or state.wanted
            or hold_name(workload.ref) not in seen.holds.held
        ):
            continue
        if workload.has_single_writer(by_volume=state.single_writer):
            yield (
                f"only a hold keeps the single writer {workload.ref} stopped here: stop delivering "
                "it to this cluster, then release the holds (runbooks/replicas-held.md)"
            )


def _remaining_objects(context: Context, cluster: ClusterName) -> Iterator[str]:
    """One sentence for each application whose objects stay in the cluster."""
    rows = context.ledger.rows(cluster)
    for name in sorted({row.application for row in rows}):
        count = sum(row.application == name for row in rows)
        yield f"{counted(count, 'object')} of application {name} {'stays' if count == 1 else 'stay'} in the cluster."
