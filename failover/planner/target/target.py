"""Computes an application's target: the replica count that each workload should have in each serving cluster.

Each cluster gets its baseline (`resting`) replicas, as far as capacity and health allow. Replacement replicas make up the rest
of the total and stay where they run. Unneeded replacements are removed first from the clusters with the most replicas for their
clients. `homes` are the clusters being failed back to.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from math import ceil

from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.values import replace
from failover.planner.clients.delisted import delisted_clusters, exceeds_maximums, takeover_replicas
from failover.planner.clients.floor import floor_replicas
from failover.planner.clients.minimums import raise_to_minimums, usual_minimums
from failover.planner.clients.needs import clients_in, need_of
from failover.planner.clients.sizing import replicas_needed
from failover.planner.clients.surplus import highest_of, risen_replicas, without_surplus
from failover.planner.desired.names import has_current_inventory
from failover.planner.fleet_view import FleetView
from failover.planner.moves.client_shares import replicas_for_peaks
from failover.planner.moves.losses import candidates, is_single_writer
from failover.planner.moves.stuck import replicas_in, stuck_in, without_a_node
from failover.planner.presence import Presence, presence_in
from failover.planner.target.baseline import WorkloadReplicas, baseline_of
from failover.planner.target.fleet_capacity import FleetCapacity
from failover.planner.together.groups import Group, group_by_workload, runs_in_each


@dataclass(slots=True, kw_only=True)
class Target:
    """The target of one workload. `goal`: the replicas in each cluster that is not `absent`."""

    replicas: WorkloadReplicas
    absent: frozenset[ClusterName]
    """Clusters that serve none of the workload's clients: moved away from, no longer serving, or removed from the placement."""
    goal: dict[ClusterName, int]
    single: bool
    counted: bool
    """Whether the replicas can be compared with the total: all serving clusters are known, and every lost cluster was moved away
    from.
    """
    stuck: Mapping[ClusterName, int] = field(default_factory=dict)
    no_room: dict[ClusterName, int] = field(default_factory=dict)
    """Baseline replicas that do not fit into their cluster."""
    unplaced: int = 0

    @property
    def workload(self) -> Workload:
        return self.replicas.workload

    @property
    def ref(self) -> WorkloadRef:
        return self.replicas.workload.ref

    @property
    def has_absent_baseline(self) -> bool:
        """Whether some cluster with baseline replicas does not serve."""
        return any(self.replicas.at(name).resting for name in self.absent)

    @property
    def needed(self) -> int:
        """The total, less the replacement replicas that people have overridden with counts of their own."""
        rows = self.replicas.clusters
        away = sum(one.resting for name, one in rows.items() if name in self.absent)
        return self.replicas.total - min(away, sum(one.waived for one in rows.values()))

    @property
    def at_rest(self) -> bool:
        """Whether every cluster runs its baseline replicas, and none is stuck."""
        rows = self.replicas.clusters.values()
        return not (self.stuck or self.has_absent_baseline or any(one.added or one.limits for one in rows))

    def change(self, cluster: ClusterName) -> int:
        """The replicas to add there; below 0 for those to remove."""
        return self.goal[cluster] - self.replicas.at(cluster).current if cluster in self.goal else 0

    def copy(self) -> Target:
        return replace(self, goal=dict(self.goal), no_room=dict(self.no_room))


Targets = dict[WorkloadRef, Target]


def failback_clusters(fleet: FleetView) -> frozenset[ClusterName]:
    """Returns the clusters that the plan fails back to."""
    return fleet.sources if fleet.request.run_kind is RunKind.FAILBACK else frozenset()


def may_change(fleet: FleetView, cluster: ClusterName) -> bool:
    """Whether the cluster can be scaled. A failback needs no recent inventory, because it reads each workload again before
    changing it.
    """
    return fleet.control_is_up(cluster) and (bool(failback_clusters(fleet)) or fleet.fresh(cluster))


def current_targets(fleet: FleetView, application: Application, homes: frozenset[ClusterName]) -> Targets:
    """Returns targets equal to the current replica counts. `homes`: the clusters that count as failed back."""
    found = {}
    presence = {name: presence_in(fleet, application, name) for name in application.clusters}
    left = {name for name, value in presence.items() if value is not Presence.PRESENT} - homes
    lost = {name for name in application.clusters if fleet.kind(name).no_longer_serves} - homes
    unknown = {name for name in application.clusters if not has_current_inventory(fleet, application, name)}
    for ref, item in baseline_of(fleet, application).items():
        placed = {rule.cluster for rule in item.workload.placement}
        gone = {name for name in left if not presence[name].counts(has_replicas=bool(item.at(name).current))}
        absent = frozenset((gone | lost) & placed | (item.clusters.keys() - placed))
        stuck = (
            stuck_in(fleet, application, item.workload)
            if fleet.has_run(application.name, item.workload)
            else {}
        )
        found[ref] = Target(
            replicas=_fitted_to_clients(fleet, application, item) if item.derived or fleet.returns else item,
            absent=absent,
            goal={name: item.at(name).current for name in sorted(placed - absent)},
            single=is_single_writer(fleet, item.workload),
            counted=placed.isdisjoint(lost - left) and unknown.isdisjoint(placed - absent),
            stuck={name: replicas_in(rows) for name, rows in stuck.items() if name not in absent}
            | _never_fitted(fleet, application, ref, homes & placed),
        )
    return found


def _fitted_to_clients(
    fleet: FleetView, application: Application, item: WorkloadReplicas
) -> WorkloadReplicas:
    """Corrects a baseline that was divided by weights, so that each cluster keeps what its clients need. A person's count stays."""
    if not (least := usual_minimums(fleet, application, item.workload, item.resting)):
        return item
    counts = {name: one.resting for name, one in item.clusters.items() if not one.by_person}
    return item.with_baseline(raise_to_minimums(item.workload, counts, least, moves=item.total))


def _never_fitted(
    fleet: FleetView, application: Application, ref: WorkloadRef, homes: Collection[ClusterName]
) -> dict[ClusterName, int]:
    """The replicas without a node in returning clusters that run their usual number besides. No failback waits for those."""
    usual = fleet.snapshot.usual.get((application.name, ref), {})
    return {
        name: count
        for name in sorted(homes)
        if (count := without_a_node(fleet, name, ref))
        and 0 < usual.get(name, 0) <= fleet.states[name, ref].ready
    }


def clusters_crowded_by(fleet: FleetView, target: Target) -> frozenset[ClusterName]:
    """The clusters in which the target's replacement replicas leave no node for another workload's baseline replicas."""
    return frozenset(
        name
        for name in (target.goal if fleet.has_waiting_replicas else ())
        if target.replicas.at(name).added > 0
        for ref, records in fleet.moves.records.items()
        if ref != target.ref and name in records and without_a_node(fleet, name, ref)
        if fleet.states[name, ref].ready
        < fleet.snapshot.usual.get((records[name].resting.application, ref), {}).get(name, 0)
    )


def restore_baseline(
    fleet: FleetView, application: Application, targets: Targets, capacity: FleetCapacity
) -> None:
    """Gives each cluster its baseline replicas, as far as they fit. A cluster gets all workloads that stay together, or none."""
    homes, groups = failback_clusters(fleet), group_by_workload(fleet, application)
    short = {name for one in targets.values() for name in one.goal if one.replicas.at(name).added < 0}
    for cluster in sorted(short, key=lambda name: (name not in homes, name)):
        savepoint, grown = capacity.savepoint(), []
        for target in targets.values():
            state, lacking = fleet.state(cluster, target.ref), -target.replicas.at(cluster).added
            if state is None or lacking <= 0 or cluster not in target.goal:
                continue
            if cluster in homes or may_grow(fleet, application, target, cluster, capacity):
                usual = fleet.snapshot.usual.get((application.name, target.ref), {}).get(cluster)
                allowed = lacking
                if cluster not in homes and usual is not None and usual < target.goal[cluster] + lacking:
                    # A baseline that has grown since must not take the capacity that another workload has only lent.
                    unclaimed = capacity.unclaimed_places(cluster, target.workload, state)
                    allowed = min(lacking, max(usual - target.goal[cluster], unclaimed))
                fits = capacity.take(cluster, target.workload, state, allowed)
                target.goal[cluster] += fits
                target.no_room |= {cluster: lacking - fits} if fits < lacking else {}
                grown.append((target, fits))
        if any(
            would_run_partially(groups.get(one.ref), targets, cluster)
            for one, _ in grown
            if one.goal[cluster]
        ):
            capacity.rollback(savepoint)
            for target, fits in grown:
                target.goal[cluster] -= fits
                target.no_room[cluster] = target.no_room.get(cluster, 0) + fits


def would_run_partially(group: Group | None, targets: Targets, cluster: ClusterName) -> bool:
    """Whether the cluster would lack a workload that has a baseline there and must run together with the rest of its group."""
    needed = (
        (*group.carried, *(one.ref for one in group.writers)) if group and group.application.together else ()
    )
    return any(
        targets[ref].replicas.at(cluster).resting and not targets[ref].goal.get(cluster) for ref in needed
    )


def may_grow(
    fleet: FleetView, application: Application, target: Target, cluster: ClusterName, capacity: FleetCapacity
) -> bool:
    """Whether the workload may grow in the cluster.

    Only a failback moves a single writer, and only a deploy spreads a version whose rollout has not succeeded (`unproven`).
    """
    if (
        target.single
        or application.name in fleet.unproven
        or cluster in target.stuck
        or not (target.counted or failback_clusters(fleet))
    ):
        return False
    return cluster in candidates(fleet, application, target.workload, capacity.refusals, {})


def takeover_of(
    fleet: FleetView, application: Application, target: Target, reached: Collection[ClusterName]
) -> Mapping[ClusterName, int]:
    """The target's `takeover_replicas`. A cluster without baseline replicas takes a share only if the others are lost or too small."""
    if target.single or not (delisted := delisted_clusters(fleet, application, target.workload)):
        return {}
    standbys_serve = target.has_absent_baseline or exceeds_maximums(fleet, application)
    staying = [
        name
        for name in reached
        if name in delisted
        or (target.goal.get(name) and (target.replicas.at(name).resting or standbys_serve))
    ]
    return takeover_replicas(fleet, application, target.workload, staying)


def remove_replacements(
    fleet: FleetView,
    application: Application,
    target: Target,
    reached: Collection[ClusterName],
    idle: Collection[ClusterName],
    making_capacity: Collection[ClusterName] = (),
) -> None:
    """Removes the replacement replicas that the total does not need.

    `reached`: clusters that get clients. `idle`: clusters that should get clients but get none. `making_capacity`: clusters where
    another workload waits for capacity; there this workload shrinks as far as its floor allows, and waits in turn.
    """
    rows, goal = target.replicas, target.goal
    raised = [name for name in goal if goal[name] > rows.at(name).resting and may_change(fleet, name)]
    if target.single or not raised:
        return
    # The end of pre-scaling has a guard of its own, which holds back the whole run.
    suspended = () if fleet.request.run_kind is RunKind.PREPARATION else fleet.suspended(application)
    if runs_in_each(fleet, target.workload):
        goal |= (
            {}
            if target.has_absent_baseline or suspended
            else {
                name: rows.at(name).resting
                for name in raised
                if not (name in reached and exceeds_maximums(fleet, application))
            }
        )
        return
    idle = {*idle, *suspended}
    useless = {
        name: goal[name] if name in idle else min(goal[name], target.stuck.get(name, 0)) for name in goal
    }
    serving = sum(goal.values()) - sum(useless.values())
    demand = fleet.demands.get((application.name, target.ref))
    needed = rows.total - sum(rows.at(name).resting for name in goal if name in idle)
    excess = serving - max(needed, min(rows.total, demand.replicas if demand is not None else 0))
    # Baseline replicas that cannot start keep their replacements.
    for name in raised if excess >= 0 or not (target.has_absent_baseline or target.no_room) else ():
        goal[name] -= min(useless[name], goal[name] - rows.at(name).resting)
    raised = [name for name in raised if name not in idle]
    if suspended:
        # The others carry all clients, so only replicas that a failback brings back make any unneeded.
        excess = serving - rows.total if fleet.returns else 0
    weights = client_weights(fleet, application, target)
    for_clients = _least_for_clients(fleet, application, target, reached)
    excess = _empty_extra_clusters(
        target, [name for name in raised if not for_clients.get(name)], excess, reached
    )
    kept = highest_of(rows.resting, for_clients)
    goal |= without_surplus(goal, excess, clusters=sorted(raised), least=kept, weights=weights)
    if making_capacity:
        least = (
            0
            if "capacity-floor" in fleet.request.overrides
            else max(
                ceil(floor_replicas(demand=rows.total, floor=application.floor)),
                replicas_needed(application, rows.total),
            )
        )
        spare = min(serving, rows.total) - max(1, least)
        surplus = min(spare, sum(target.no_room.values()))
        crowded = sorted(name for name in raised if name in making_capacity)
        goal |= without_surplus(goal, surplus, clusters=crowded, least=kept, weights=weights)


def _least_for_clients(
    fleet: FleetView, application: Application, target: Target, reached: Collection[ClusterName]
) -> dict[ClusterName, int]:
    """The replicas that each cluster keeps for its clients, whatever the total says."""
    baseline = target.replicas.resting
    bounds = [
        takeover_of(fleet, application, target, reached),
        usual_minimums(fleet, application, target.workload, baseline),
    ]
    if fleet.returns and (risen := risen_replicas(fleet, application, target.ref, target.goal, baseline)):
        # A rise counts towards the total, but serves no client of another cluster.
        with_clients = {name: baseline.get(name, 0) for name in reached}
        shares = clients_in(fleet, application).baseline_shares(with_clients)
        bounds += [risen, {name: int(share * target.replicas.total) for name, share in shares.items()}]
    if target.has_absent_baseline:
        need = need_of(fleet, application, target.workload)
        returning = failback_clusters(fleet).intersection(reached)
        bounds.append(replicas_for_peaks(clients_in(fleet, application), need, target.absent, returning))
    return highest_of(*bounds)


def client_weights(fleet: FleetView, application: Application, target: Target) -> Mapping[ClusterName, float]:
    """Returns the proportions in which DNS divides clients among the target's clusters, or the placement's weights if DNS does not
    tell.
    """
    clients = clients_in(fleet, application)
    present = {name: target.replicas.at(name).resting for name in target.goal}
    shares = (
        clients.baseline_shares(present, [name for name in present if target.goal[name]])
        if clients.known
        else {}
    )
    by_placement = {rule.cluster: rule.weight / 1000**rule.group for rule in target.workload.placement}
    return {name: float(share) for name, share in shares.items()} or by_placement


def _empty_extra_clusters(
    target: Target, clusters: Collection[ClusterName], excess: int, reached: Collection[ClusterName]
) -> int:
    """Empties each cluster without baseline replicas whose count is within `excess`. Returns the remaining excess.

    Clusters without clients are emptied first. For example, an aborted database switchover leaves replicas beside a standby
    database, and those cannot take over the clients of the cluster beside the writer.
    """
    groups = {rule.cluster: rule.group for rule in target.workload.placement}
    opened = [name for name in clusters if not target.replicas.at(name).resting]
    for name in sorted(opened, key=lambda name: (name in reached, -groups[name], name)):
        if name in reached and any(target.goal[other] for other in opened if other not in reached):
            break
        if target.goal[name] <= excess:
            excess, target.goal[name] = excess - target.goal[name], 0
    return excess
