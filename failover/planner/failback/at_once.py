"""Plans the failback of an application whose clients fail elsewhere, or may soon: one DNS change, to the replicas that
are ready now.

The replacement replicas stay, and are removed later like pre-scaled ones.
"""

from failover.model.plan import ApplicationPlan
from failover.model.policy import Application
from failover.model.values import replace
from failover.planner.clients.needs import outlook_of
from failover.planner.desired.names import AfterPlan, TrafficDuty, duties_of
from failover.planner.failback.rows import capacity_of, placement_rows
from failover.planner.fleet_view import FleetView
from failover.planner.records.ramp import plan_ramp, ramp_steps
from failover.planner.steps.builder import ApplicationSteps, Builder
from failover.planner.target.target import current_targets


def plan_return_at_once(fleet: FleetView, application: Application) -> ApplicationSteps | None:
    """Returns None unless the request asks for it, and the ready replicas would serve at least as many clients as now."""
    if not fleet.request.at_once or not all(map(fleet.fresh, fleet.sources)):
        return None
    duties = {
        name: duty if name in fleet.sources else TrafficDuty.EITHER
        for name, duty in duties_of(fleet, application, AfterPlan(returning=fleet.sources)).items()
    }
    ramp = plan_ramp(fleet, replace(application, failback_steps=(100,)), duties, ())
    outlook = outlook_of(fleet, application).cautious
    after = outlook.with_shares(outlook.clients.after(ramp.net).shares(outlook.baseline))
    if not ramp.net or after.failing > outlook.now().failing:
        return None
    targets = current_targets(fleet, application, fleet.sources)
    demand, capacity = capacity_of(fleet, application, targets)
    rows = (row for target in targets.values() for row in placement_rows(fleet, target))
    part = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        notes=(
            (
                "the other clusters may not carry all clients, so those return in one step, "
                "and the replacement replicas stay for now"
            ),
        ),
        placements=tuple(replace(row, after=row.before) for row in rows),
        records=tuple(change for _, change in ramp.net),
        record_zones=tuple(zone for zone, _ in ramp.net),
        demand=demand,
        capacity_after=capacity,
    )
    steps = ramp_steps(fleet, Builder(application=application.name), ramp, (), then_shrinks=False)
    return ApplicationSteps(plan=part, steps=tuple(steps))
