"""Plans the failback of an application whose clients fail elsewhere: one DNS change, to the replicas that are ready now.

The replacement replicas stay, and are removed later like pre-scaled ones.
"""

from fractions import Fraction

from failover.model.ids import ClusterName
from failover.model.plan import ApplicationPlan
from failover.model.policy import Application
from failover.model.values import replace
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.ready_threshold import MIN_READY_SHARE
from failover.planner.clients.service import service
from failover.planner.desired.names import AfterPlan, TrafficDuty, duties_of
from failover.planner.failback.rows import capacity_of, placement_rows
from failover.planner.fleet_view import FleetView
from failover.planner.records.clients import Clients
from failover.planner.records.ramp import plan_ramp, ramp_steps
from failover.planner.steps.builder import ApplicationSteps, Builder
from failover.planner.target.target import current_targets


def plan_return_at_once(fleet: FleetView, application: Application) -> ApplicationSteps | None:
    """Returns None unless the request asks for it, and the ready replicas would serve at least as many clients as now."""
    if not fleet.request.at_once or not all(map(fleet.fresh, fleet.sources)):
        return None
    clients = clients_in(fleet, application)
    duties = {
        name: duty if name in fleet.sources else TrafficDuty.EITHER
        for name, duty in duties_of(fleet, application, AfterPlan(returning=fleet.sources)).items()
    }
    ramp = plan_ramp(fleet, replace(application, failback_steps=(100,)), duties, ())
    if not ramp.net or _served(fleet, application, clients.after(ramp.net)) < _served(
        fleet, application, clients
    ):
        return None
    targets = current_targets(fleet, application, fleet.sources)
    demand, capacity = capacity_of(fleet, application, targets)
    rows = (row for target in targets.values() for row in placement_rows(fleet, target))
    part = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        notes=(
            "clients fail in the other clusters, so they return in one step, and the replacement replicas stay for now",
        ),
        placements=tuple(replace(row, after=row.before) for row in rows),
        records=tuple(change for _, change in ramp.net),
        record_zones=tuple(zone for zone, _ in ramp.net),
        demand=demand,
        capacity_after=capacity,
    )
    steps = ramp_steps(fleet, Builder(application=application.name), ramp, (), then_shrinks=False)
    return ApplicationSteps(plan=part, steps=tuple(steps))


def _served(fleet: FleetView, application: Application, clients: Clients) -> Fraction:
    """The share of clients that these records would serve, by the ready replicas and the measured errors."""
    shares = clients.shares({})
    carried = {name: 1 - _failing_share(fleet, application, name) for name in shares}
    for workload in application.workloads:
        need = need_of(fleet, application, workload)
        for name, needed in service(clients, need, {}, floor=application.floor).needed.items():
            if needed and (state := fleet.state(name, workload.ref)):
                carried[name] = min(carried[name], state.ready / (MIN_READY_SHARE * needed))
    return sum((share * carried[name] for name, share in shares.items()), Fraction())


def _failing_share(fleet: FleetView, application: Application, cluster: ClusterName) -> Fraction:
    value = fleet.snapshot.services.get((application.name, cluster))
    return Fraction(value.share or 0) if value is not None else Fraction()
