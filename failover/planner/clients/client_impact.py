"""Leaves an application out of a plan whose DNS changes would make more of its clients fail (invariant I56).

For example, a drain of `west` is refused while the dead `east` is still in DNS, because more clients would go to `east`. A
`part` holds one application's steps within the plan.
"""

from failover.model.policy import Application
from failover.planner.clients.failing_checks import refused_part
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.outlook import Outlook
from failover.planner.clients.served_shares import ServedShares
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.steps.builder import ApplicationSteps


def refuse_if_more_clients_fail(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """Return the application's part of the plan, refused if its DNS changes would make more clients fail.

    Automation's response to an outage is exempt: its replicas must start in any case, and the run checks each DNS change just
    before making it.
    """
    request = fleet.request
    if not part.plan.records or request.assume_down or (fleet.unplanned and not request.by_person):
        return part
    application = fleet.policy.application(part.plan.application)
    changes = zip(part.plan.record_zones, part.plan.records, strict=True)
    refusal = _comparison(fleet, application, part).refusal(changes)
    return part if refusal is None or fleet.overridden(refusal) else refused_part(part, refusal)


def _comparison(fleet: FleetView, application: Application, part: ApplicationSteps) -> ServedShares:
    """Build the before-and-after comparison. Replicas that the plan adds count as ready afterwards, because its run waits for
    them.
    """
    workloads = [one for one in application.workloads if not is_single_writer(fleet, one)]
    clients = clients_in(fleet, application)
    ready = {
        (name, one.ref): state.ready
        for one in application.workloads
        for name in clients.clusters
        if (state := fleet.states.get((name, one.ref))) is not None
    }
    return ServedShares(
        application=application,
        outlook=Outlook(
            clients=clients,
            needs={one.ref: need_of(fleet, application, one) for one in workloads},
            ready=ready,
        ),
        probes=fleet.probes,
        ready_after=ready | {(row.cluster, row.workload): row.after for row in part.plan.placements},
        after_loss=fleet.unplanned,
        overrides=fleet.request.overrides,
    )
