"""Computes the replicas that each cluster should run for an application: for a failback, a `sync`, the end of pre-scaling, and
`status`.

`grow_targets` first adds what is missing from the baseline (`resting`), the replicas of normal operation. `shrink_targets` then
removes unneeded replacement replicas. In a failback, for example, `east` grows from 0 to 4, and `west` shrinks from 6 to 4. A
`home` is a cluster being failed back to. A cluster's duty (`TrafficDuty`) says whether DNS should point to it.
"""

from collections.abc import Collection
from math import inf

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.plan import RunKind
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.values import value_type
from failover.planner.clients.delisted import closed_by_database, delisted_clusters
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.sizing import replicas_needed
from failover.planner.desired.names import AfterPlan, Duties, TrafficDuty, duties_of
from failover.planner.fleet_view import FleetView
from failover.planner.moves.stuck import without_a_node
from failover.planner.target.changes import replicas_after
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.target.late_starts import refuse_undelivered
from failover.planner.target.missing import move_stuck, place_missing
from failover.planner.target.reverted import restore_reverted
from failover.planner.target.shares import replace_delisted, scale_to_client_share, service_of
from failover.planner.target.standbys import start_standby
from failover.planner.target.target import (
    Target,
    Targets,
    current_targets,
    failback_clusters,
    remove_replacements,
    restore_baseline,
)
from failover.planner.target.whole_groups import complete_groups, keep_groups_whole
from failover.planner.target.writers import fail_back_writers
from failover.planner.together.groups import published_in


@value_type
class GrownTargets:
    """The targets with all additions, before any replacement replica is removed. `refusal`: why the application cannot fail back."""

    targets: Targets
    refusal: Refusal | None = None


def grow_targets(fleet: FleetView, application: Application, capacity: FleetCapacity) -> GrownTargets:
    """Returns the targets with all additions, and reserves their capacity in `capacity`. The automatic end of pre-scaling adds
    nothing.
    """
    targets, kind = current_targets(fleet, application, failback_clusters(fleet)), fleet.request.run_kind
    if kind is RunKind.PREPARATION:
        return GrownTargets(targets=targets)
    restore_baseline(fleet, application, targets, capacity)
    if kind is RunKind.SYNC:
        restore_reverted(fleet, application, targets, capacity)
    crowded = _capacity_refusal(fleet, application, targets, capacity)
    crowded = crowded or _refuse_taken_nodes(fleet, application, targets, capacity)
    writers = fail_back_writers(fleet, application, targets)
    incomplete = complete_groups(fleet, application, targets, capacity)
    if kind is RunKind.SYNC:
        place_missing(fleet, application, targets, capacity)
        targets = move_stuck(fleet, application, targets, capacity)
    if fleet.returns or any(target.has_absent_baseline for target in targets.values()):
        outlook = AfterPlan(replicas=replicas_after(fleet, targets), returning=failback_clusters(fleet))
        reached = clusters_with_clients(fleet, application, duties_of(fleet, application, outlook))
        scale_to_client_share(fleet, application, targets, reached, capacity)
    if delisted := {
        name for one in application.workloads for name in delisted_clusters(fleet, application, one)
    }:
        if kind is RunKind.SYNC and delisted.isdisjoint(published_in(fleet, application)):
            start_standby(fleet, application, targets, capacity)
        reached = clusters_with_clients(fleet, application, duties_after(fleet, application, targets))
        reached |= delisted & published_in(fleet, application)
        replace_delisted(fleet, application, targets, reached, capacity)
    undelivered = refuse_undelivered(fleet, application, targets)
    return GrownTargets(targets=targets, refusal=undelivered or incomplete or writers or crowded)


def _capacity_refusal(
    fleet: FleetView, application: Application, targets: Targets, capacity: FleetCapacity
) -> Refusal | None:
    """Refuses a failback to a cluster that lacks the capacity for what it ran before (I26).

    There are two exceptions. The capacity may be held by replacement replicas that are waiting for capacity themselves. And a
    workload without replacement replicas returns with what fits, if removing other workloads' replacements would not free
    enough.
    """
    for target in targets.values():
        keeps = target.single or any(one.added > 0 for one in target.replicas.clusters.values())
        for home in (
            sorted(failback_clusters(fleet) & target.no_room.keys()) if not target.replicas.derived else ()
        ):
            state, missing = fleet.states[home, target.ref], -target.replicas.at(home).added
            fits = target.change(home) + capacity.places(home, target.workload, state)
            if not keeps and missing > fits + capacity.held_by_replacements(home, target.workload, state):
                continue
            if (
                missing <= fits + capacity.held_by_replacements(home, target.workload, state, waiting=True)
                and not target.single
            ):
                continue
            refusal = Refusal(
                code="no-target",
                sentence=(
                    f"{home} has free capacity for only {fits} of the {missing} replicas of {target.ref} "
                    f"that would fail back{_describe_limit(fleet, home, state, missing)}; the replacement "
                    "replicas in the other clusters stay as they are"
                ),
                evidence=(f"room={fits}", f"missing={missing}"),
                application=application.name,
                overridable=True,
            )
            if not fleet.overridden(refusal):
                return refusal
            for one in (one for one in targets.values() if home in one.no_room):
                one.goal[home] += one.no_room.pop(home)
    return None


def _refuse_taken_nodes(
    fleet: FleetView, application: Application, targets: Targets, capacity: FleetCapacity
) -> Refusal | None:
    """Refuses a failback that would wait in vain: its pods lack the nodes of replacement replicas that have nowhere to return to."""
    for home in sorted(failback_clusters(fleet)):
        for target in (one for one in targets.values() if home not in one.stuck):
            pending = without_a_node(fleet, home, target.ref)
            for other in sorted(capacity.stranded_in(home) - {application.name}) if pending else ():
                refusal = Refusal(
                    code="no-target",
                    sentence=f"{home} has no node for {pending} of the replicas of {target.ref}, because it runs "
                    f"replacement replicas of {other}; add capacity there, or first run `failover sync {other}`",
                    application=application.name,
                    overridable=True,
                )
                return None if fleet.overridden(refusal) else refusal
    return None


def _describe_limit(fleet: FleetView, cluster: ClusterName, state: WorkloadState, replicas: int) -> str:
    """Names a quota, a taint or a scheduling rule that limits these replicas; "" if only resources do."""
    rules, nodes = state.scheduling, fleet.inventories[cluster].nodes
    if quotas := [one.name for one in rules.quotas if one.replicas < replicas]:
        return f" (the quota {quotas[0]} allows no more)"
    if rules.because:
        return f" (limited by the workload's {rules.because})"
    if tainted := sum(node.reserved and not node.admits(rules) for node in nodes):
        return (
            f" (the workload does not tolerate the taints on {tainted} of the cluster's {len(nodes)} nodes)"
        )
    return ""


def shrink_targets(
    fleet: FleetView,
    application: Application,
    growth: GrownTargets,
    reached: Collection[ClusterName],
    published: Collection[ClusterName] = (),
    making_room: Collection[ClusterName] = (),
) -> Targets:
    """Returns the targets without unneeded replacement replicas.

    `reached` are the clusters whose replicas get clients, and `published` those that keep their clients in any case. In the
    clusters `making_room`, another workload waits for capacity.
    """
    targets = {ref: one.copy() for ref, one in growth.targets.items()}
    if not any(
        one.replicas.at(name).resting < goal or one.change(name)
        for one in targets.values()
        for name, goal in one.goal.items()
    ):
        return targets
    expecting = clients_in(fleet, application).normally_published - _reserves(fleet, application, targets)
    for target in targets.values():
        idle = (expecting | closed_by_database(fleet, application, target.workload)).difference(reached)
        if target.counted or fleet.request.run_kind is not RunKind.SYNC:
            follows = idle and need_of(fleet, application, target.workload).follows_names
            remove_replacements(fleet, application, target, reached, idle if follows else (), making_room)
    keep_groups_whole(fleet, application, targets, published)
    return targets


def _reserves(fleet: FleetView, application: Application, targets: Targets) -> set[ClusterName]:
    """The standbys that run only their baseline, which is too small to get clients. Their replicas need no replacements."""
    clients = clients_in(fleet, application)
    return {
        name
        for name in clients.standbys
        if all(one.goal.get(name, 0) == one.replicas.at(name).resting for one in targets.values())
        if any(
            one.goal.get(name) and name not in clients.baseline_shares(one.replicas.resting)
            for one in targets.values()
        )
    }


def duties_after(
    fleet: FleetView, application: Application, targets: Targets, renewed: Collection[ClusterName] = ()
) -> Duties:
    """Returns each cluster's DNS duty once these targets are reached. No cluster gets new clients without enough replicas for
    them.
    """
    outlook = AfterPlan(
        replicas=replicas_after(fleet, targets), returning=failback_clusters(fleet), renewed=renewed
    )
    duties = duties_of(fleet, application, outlook)
    duties = {
        **duties,
        **dict.fromkeys(undersized_clusters(fleet, application, targets, duties), TrafficDuty.EITHER),
    }
    return duties | dict.fromkeys(_crowded_out(fleet, application, targets, duties), TrafficDuty.CROWDED)


def _crowded_out(
    fleet: FleetView, application: Application, targets: Targets, duties: Duties
) -> set[ClusterName]:
    """Returns the clusters that a `sync` removes from DNS, because other workloads have taken the capacity that their clients
    need.

    For example, three clusters ran 4 replicas each, and one now fits only 1. That cluster fails most of its clients, while the
    other two could serve all. No cluster is removed while a move awaits failback, which may free the capacity.
    """
    short = [one for one in targets.values() if one.no_room and not (one.single or one.has_absent_baseline)]
    if not short or fleet.request.run_kind is not RunKind.SYNC or fleet.snapshot.away:
        return set()
    reached = clusters_with_clients(fleet, application, duties)
    crowded = {
        name
        for target in short
        for name in service_of(fleet, application, target, reached).starved().keys() & target.no_room.keys()
        if target.goal[name] < replicas_needed(application, target.replicas.at(name).resting)
        if target.goal[name] < fleet.snapshot.usual.get((application.name, target.ref), {}).get(name, inf)
    }
    if not crowded or reached <= crowded:
        return set()
    others = (
        service_of(fleet, application, one, reached - crowded) for one in targets.values() if not one.single
    )
    return crowded if all(one.served == 1 and one.keeps(application.floor) for one in others) else set()


def undersized_clusters(
    fleet: FleetView, application: Application, targets: Targets, duties: Duties
) -> dict[ClusterName, str]:
    """The clusters that these duties would publish although they lack replicas for their share, each with a sentence."""
    published = published_in(fleet, application)
    new = {name for name, duty in duties.items() if duty is TrafficDuty.SERVES} - published
    if not new or "capacity-floor" in fleet.request.overrides:
        return {}
    found, reached = {}, clusters_with_clients(fleet, application, duties)
    for target in (one for one in targets.values() if not one.at_rest):
        without = service_of(fleet, application, target, published & reached)
        for name, least in service_of(fleet, application, target, reached).starved(without).items():
            ran = _baseline_that_ran(fleet, application, target, name)
            rests = not target.has_absent_baseline and 0 < ran <= target.goal.get(name, 0)
            if name in new and name in target.goal and not rests:
                found[name] = (
                    f"cluster {name} can run only {target.goal[name]} replicas of {target.ref}, but "
                    f"needs at least {least} for its share of the traffic"
                )
    return found


def _baseline_that_ran(
    fleet: FleetView, application: Application, target: Target, cluster: ClusterName
) -> int:
    """Returns the cluster's baseline, less the replicas of a deploy that never found capacity: clients were served without those."""
    baseline = target.replicas.at(cluster).resting
    left_with = [
        row.ready
        for move in (
            fleet.snapshot.displacements if target.replicas.derived and cluster in fleet.sources else ()
        )
        for part in move.plan.applications
        for row in part.placements
        if cluster in move.plan.sources and (row.cluster, row.workload) == (cluster, target.ref)
    ]
    usual = fleet.snapshot.usual.get((application.name, target.ref), {}).get(cluster, 0)
    return (min(baseline, max(usual, *left_with)) if left_with else 0) or baseline


def clusters_with_clients(
    fleet: FleetView, application: Application, duties: Duties
) -> frozenset[ClusterName]:
    """Returns the clusters that get clients once DNS follows these duties.

    A failback removes only the clusters that it empties, or leaves with a standby's replicas.
    """
    published = published_in(fleet, application)
    return frozenset(
        name
        for name, duty in duties.items()
        if duty is TrafficDuty.SERVES
        or (
            name in published
            and (not duty.leaves or (fleet.sources and duty not in (TrafficDuty.EMPTY, TrafficDuty.RESERVE)))
        )
    )
