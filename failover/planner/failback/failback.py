"""Plans a failback or a `sync` of one application.

Clusters first get the desired version (`renewal`) and scale up. Traffic then moves in stages (`ramp`). Last, the replicas that
had replaced the lost ones elsewhere are removed. `targets` holds the replica count that each workload should reach in each
cluster.

`fleet.sources` are the returning clusters. A `sync` corrects drift in the same way but has no returning clusters, so evacuated
domains stay evacuated.
"""

from collections.abc import Collection, Iterator

from failover.model.ids import ClusterName
from failover.model.plan import ApplicationPlan
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type
from failover.planner.clients.delisted import takeover_minimum
from failover.planner.clients.needs import clients_in, need_of, outlook_of
from failover.planner.clients.served_shares import PLANNED_OVERLOAD_MAX
from failover.planner.clients.service import need_during_drain, service
from failover.planner.desired.names import AfterPlan, TrafficDuty, duties_of, serving_workloads
from failover.planner.desired.versions import VersionUpdate, plan_version_update, refuse_missed_release
from failover.planner.failback.rows import (
    capacity_of,
    missing_workload_refusals,
    notes_of,
    placement_rows,
    refuse_lowered_baseline,
)
from failover.planner.failback.steps import failback_steps
from failover.planner.fleet_view import FleetView
from failover.planner.moves.volumes import empty_volume_warning, has_local_data
from failover.planner.placement.new_nodes import new_nodes_note
from failover.planner.records.ramp import Ramp, plan_ramp
from failover.planner.steps.builder import ApplicationSteps
from failover.planner.target.changes import TargetChange, changes_of, replicas_after
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.replica_targets import (
    GrownTargets,
    clusters_with_clients,
    duties_after,
    grow_targets,
    shrink_targets,
    undersized_clusters,
)
from failover.planner.target.shares import prescale_autoscaled, replace_delisted
from failover.planner.target.target import Target, Targets, takeover_of
from failover.planner.target.writers import other_writer_clusters, writer_failback_clusters
from failover.planner.together.groups import published_in


@value_type
class ApplicationFailback:
    """One application's part of the plan, and the targets that it reaches."""

    application: Application
    part: ApplicationSteps
    targets: Targets
    withheld: frozenset[ClusterName]
    """Returning clusters that the policy lists for a DNS name, but that get no traffic yet."""


def plan_failback(
    fleet: FleetView,
    application: Application,
    free_capacity: FleetCapacity,
    making_capacity: Collection[ClusterName] = (),
) -> ApplicationFailback:
    """Plan one application's failback or `sync`, or leave the application out with a reason.

    `making_capacity`: clusters in which it must remove replacement replicas, to free capacity for another application.
    """
    savepoint = free_capacity.savepoint()
    growth = grow_targets(fleet, application, free_capacity)
    if not fleet.sources:
        reached = clusters_with_clients(fleet, application, duties_after(fleet, application, growth.targets))
        prescale_autoscaled(fleet, application, growth.targets, reached, free_capacity)
        replace_delisted(fleet, application, growth.targets, reached, free_capacity)
    growing = {one.cluster for one in _changes(fleet, growth.targets) if one.added > 0}
    renewal = plan_version_update(
        fleet, application, fleet.sources or _clusters_to_sync(fleet, application), growing
    )
    targets, ramp = _plan_traffic(fleet, application, growth, renewal, making_capacity)
    refusal = growth.refusal or _refuse_too_small(fleet, application, targets)
    refusal = refusal or refuse_lowered_baseline(fleet, application, targets)
    refusal = refusal or next(iter(renewal.refusals if fleet.sources else ()), None) or ramp.refusal
    refusal = refusal or refuse_missed_release(
        fleet, application, _serving_again(fleet, application, targets, ramp), updates=True
    )
    held_back = (
        ()
        if refusal
        else (*renewal.refusals, *ramp.held_back, *missing_workload_refusals(fleet, application, targets))
    )
    added = sum(one.added for one in _changes(fleet, targets) if one.added > 0)
    unplaced = sum(one.unplaced for one in targets.values())
    unplaced += sum(one.no_room.get(name, 0) for one in targets.values() for name in fleet.sources)
    demand, capacity = capacity_of(fleet, application, targets)
    new_nodes = free_capacity.on_new_nodes(savepoint)
    part = ApplicationPlan(
        application=application.name,
        mode=application.mode,
        left_out=refusal,
        notes=(
            *(note for target in targets.values() for note in notes_of(fleet, application, target)),
            *(
                empty_volume_warning(target.workload, home)
                for target in targets.values()
                if target.single
                and has_local_data(fleet, target.workload)
                and any(other_writer_clusters(fleet, target))
                for home in writer_failback_clusters(fleet, target)
            ),
            *renewal.notes,
            *ramp.notes,
            *(one.sentence for one in held_back),
            *new_nodes_note([] if refusal else [new_nodes]),
        ),
        placements=tuple(row for target in targets.values() for row in placement_rows(fleet, target)),
        records=() if refusal else tuple(change for _, change in ramp.net),
        record_zones=() if refusal else tuple(zone for zone, _ in ramp.net),
        held_back=held_back,
        objects=() if refusal else renewal.rows,
        release=renewal.version if renewal.clusters else "",
        lost=added + unplaced,
        replaced=0 if refusal else added,
        unplaced=unplaced + (added if refusal else 0),
        demand=demand,
        capacity_after=capacity,
        on_new_nodes=0 if refusal else new_nodes.total(),
    )
    if refusal is not None:
        free_capacity.rollback(savepoint)
    steps = () if refusal else failback_steps(fleet, application, targets, renewal, ramp)
    listed = fleet.sources.intersection(name for one in application.dns for name in one.clusters)
    return ApplicationFailback(
        application=application,
        part=ApplicationSteps(plan=part, steps=steps),
        targets=targets,
        withheld=listed - published_in(fleet, application, ramp.net),
    )


def _serving_again(
    fleet: FleetView, application: Application, targets: Targets, ramp: Ramp
) -> frozenset[ClusterName]:
    """The returning clusters that get clients. A standby gets none."""
    if application.dns:
        return fleet.sources and fleet.sources & published_in(fleet, application, ramp.net)
    return frozenset(name for name in fleet.sources if any(one.goal.get(name) for one in targets.values()))


def _refuse_too_small(fleet: FleetView, application: Application, targets: Targets) -> Refusal | None:
    """Refuse a failback to a cluster whose full baseline replicas cannot also carry the clients of other lost clusters."""
    if not fleet.sources or not any(one.has_absent_baseline for one in targets.values()):
        return None
    outlook = AfterPlan(replicas=replicas_after(fleet, targets), returning=fleet.sources)
    for name, sentence in undersized_clusters(
        fleet, application, targets, duties_of(fleet, application, outlook)
    ).items():
        if name in fleet.sources and not any(name in one.no_room for one in targets.values()):
            sentence += "; fail back another region first"
            return Refusal(
                code="capacity-floor", sentence=sentence, application=application.name, overridable=True
            )
    return None


def _changes(fleet: FleetView, targets: Targets) -> Iterator[TargetChange]:
    return (one for target in targets.values() for one in changes_of(fleet, target))


def _clusters_to_sync(fleet: FleetView, application: Application) -> list[ClusterName]:
    """Return the clusters whose version `sync` may change. Only a deploy may change a version whose rollout has not succeeded."""
    return [
        name
        for name in placement_clusters(application)
        if (name, application.name) not in fleet.snapshot.away
        and fleet.carries(name)
        and fleet.control_is_up(name)
        if not ((other := fleet.snapshot.other_versions.get((name, application.name))) and other.unproven)
    ]


def placement_clusters(application: Application) -> list[ClusterName]:
    """The clusters that should hold the application's objects."""
    return sorted({*application.clusters, *(rule.cluster for rule in application.placement)})


def _plan_traffic(
    fleet: FleetView,
    application: Application,
    growth: GrownTargets,
    renewal: VersionUpdate,
    making_capacity: Collection[ClusterName],
) -> tuple[Targets, Ramp]:
    """Plan the DNS changes for the targets. Replacement replicas are then removed only as far as DNS sends clients to the other
    replicas.
    """
    reached = clusters_with_clients(
        fleet, application, duties_after(fleet, application, growth.targets, renewal.clusters)
    )
    targets = shrink_targets(fleet, application, growth, reached, making_room=making_capacity)
    duties = duties_after(fleet, application, targets, renewal.clusters)
    reserves = {name for name, duty in duties.items() if duty is TrafficDuty.RESERVE}
    may_leave = emptied_clusters(fleet, application, targets) | reserves if fleet.sources else None
    ramp = plan_ramp(fleet, application, duties, may_leave, replicas_after(fleet, targets))
    if not fleet.sources and (refusal := _refuse_below_floor(fleet, application, targets, ramp)) is not None:
        ramp = plan_ramp(fleet, application, duties, [name for name, duty in duties.items() if duty.leaves])
        if _refuse_below_floor(fleet, application, targets, ramp) is not None:
            # A name that publishes one cluster at a time cannot keep the others beside it, so DNS stays as it is.
            ramp = Ramp(notes=ramp.notes, held_back=ramp.held_back)
        ramp = replace(ramp, held_back=(*ramp.held_back, refusal))
    published = published_in(fleet, application, ramp.net)
    return shrink_targets(fleet, application, growth, published, published, making_capacity), ramp


def _refuse_below_floor(
    fleet: FleetView, application: Application, targets: Targets, ramp: Ramp
) -> Refusal | None:
    """Refuse to remove a serving cluster from DNS while the other clusters cannot carry its clients."""
    leaving = published_in(fleet, application) - published_in(fleet, application, ramp.net)
    serving = sorted(
        name
        for name in leaving
        if _may_serve(fleet, application, name) and all(name not in dns.clusters for dns in application.dns)
    )
    for target in (one for one in targets.values() if serving and not one.single):
        if why := _describe_shortfall(fleet, application, target, ramp, serving):
            refusal = Refusal(
                code="capacity-floor",
                sentence=f"cannot remove {join_abbreviated(serving)} from DNS: after the removal, {why}",
                application=application.name,
                overridable=True,
            )
            return None if fleet.overridden(refusal) else refusal
    return None


def _may_serve(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Without a verdict a cluster counts as serving, unless its requests were measured to fail."""
    if fleet.serves(cluster):
        return True
    return fleet.carries(cluster) and cluster not in outlook_of(fleet, application).errors


def _describe_shortfall(
    fleet: FleetView, application: Application, target: Target, ramp: Ramp, leaving: Collection[ClusterName]
) -> str:
    """Return why the other clusters cannot carry the clients of the clusters `leaving` DNS; "" if they can."""
    now, floor = clients_in(fleet, application), application.floor
    need = need_of(fleet, application, target.workload, resting=target.replicas.resting)
    need = replace(need, demand=min(need.demand, target.replicas.total))
    found = service(now.after(ramp.net), need, target.goal, floor=floor)
    if not found.keeps(floor):
        return (
            f"clients would reach only {found.capacity} of the {found.demand} replicas of {target.ref} "
            f"that they need, below the policy's minimum of {floor} % (`floor`)"
        )
    wanted = takeover_of(fleet, application, target, published_in(fleet, application, ramp.net))
    for name, count in sorted(wanted.items()):
        able, least = (
            target.goal.get(name, 0) - target.stuck.get(name, 0),
            takeover_minimum(application, count),
        )
        if able < least:
            return (
                f"cluster {name} can run only {max(0, able)} replicas of {target.ref}, but its traffic needs {count}, "
                f"and at least {least} must be ready; add capacity, or raise the placement's `max`"
            )
    # The floor asks for no more replicas than the others ever ran, but they get all the clients.
    need = need_during_drain(now, need, leaving)
    ready = {
        name: state.ready for name in target.goal if (state := fleet.state(name, target.ref)) is not None
    }
    after = service(now.after(ramp.net), need, target.goal, floor=floor)
    if service(now, need, ready, floor=floor).served - after.served < PLANNED_OVERLOAD_MAX:
        return ""
    return (
        f"{after.capacity} replicas of {target.ref} would receive traffic that needs "
        f"{sum(after.needed.values())} replicas; add replicas first"
    )


def emptied_clusters(fleet: FleetView, application: Application, targets: Targets) -> frozenset[ClusterName]:
    """Return the clusters where the plan removes the last replica that answers clients. They must leave the application's DNS
    names.
    """
    after = replicas_after(fleet, targets)

    def keeps(cluster: ClusterName) -> bool:
        states = (fleet.state(cluster, workload.ref) for workload in serving_workloads(fleet, application))
        return any(after.get((cluster, state.ref), state.wanted) for state in states if state is not None)

    return frozenset(cluster for cluster, _ in after if not keeps(cluster))
