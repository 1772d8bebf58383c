"""Finds the groups of workloads that must run together, and the clusters where a group is `whole` (runs completely).

A Service reaches only pods of its own cluster, so a cluster that lacks one workload serves nobody.
"""

from collections.abc import Collection, Iterable, Mapping

from failover.model.ids import ClusterName, ZoneName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application, PlacementRule, Workload, WorkloadRef
from failover.model.records import RecordChange
from failover.model.replicas import ReplicaMode
from failover.model.values import replace, value_type
from failover.planner.fleet_view import FleetView
from failover.planner.moves.lone_workloads import lone_workloads
from failover.planner.moves.losses import PlacementRequest, is_single_writer
from failover.planner.records.record_changes import clusters_behind

Replicas = dict[tuple[ClusterName, WorkloadRef], int]


@value_type
class Group:
    """Workloads whose placements name the same clusters, excluding workloads that run nowhere.

    `least`: each workload's minimum replicas in a serving cluster. `each`: the workloads that run exactly that minimum.
    `writers`: single writers that a Service selects, which bind the group to their cluster.
    """

    application: Application
    workloads: tuple[Workload, ...]
    least: Mapping[WorkloadRef, int]
    each: frozenset[WorkloadRef]
    writers: tuple[Workload, ...] = ()

    @property
    def clusters(self) -> tuple[ClusterName, ...]:
        return tuple(sorted(rule.cluster for rule in self.workloads[0].placement))

    @property
    def carried(self) -> tuple[WorkloadRef, ...]:
        """The workloads that every serving cluster runs."""
        return tuple(ref for ref, least in self.least.items() if least)

    def running_in(self, fleet: FleetView) -> frozenset[ClusterName]:
        """Clusters that run any of its workloads."""
        return frozenset(
            name for name in self.clusters if any(wanted(fleet, name, one.ref) for one in self.workloads)
        )

    def whole_in(self, fleet: FleetView) -> frozenset[ClusterName]:
        """Returns the clusters that run the whole group. An unreadable workload does not count as missing."""
        needed = [*self.carried, *(one.ref for one in self.writers)]
        return frozenset(
            name
            for name in self.running_in(fleet)
            if all(wanted(fleet, name, ref) or not fleet.was_inspected(name, ref) for ref in needed)
        )

    def writers_in(self, fleet: FleetView) -> frozenset[ClusterName]:
        """Clusters in which one of its writers may run."""
        return frozenset(
            name
            for name in self.clusters
            for one in self.writers
            if (state := fleet.state(name, one.ref)) is not None and state.may_run
        )

    def preferred(self, among: Collection[ClusterName]) -> frozenset[ClusterName]:
        """Returns the preferred clusters of `among`: weighted clusters of the first placement group, and those with minimum or
        standby replicas.
        """
        found: set[ClusterName] = set()
        for workload in self.workloads:
            rules = sorted((rule for rule in workload.placement if rule.cluster in among), key=_preference)
            weighted = [rule for rule in rules if rule.weight]
            found |= {rule.cluster for rule in rules if rule.min_replicas}
            found |= {rule.cluster for rule in weighted if rule.group == weighted[0].group}
            later = [rule.cluster for rule in weighted if rule.group > weighted[0].group]
            found.update(later[: 1 if workload.standby else 0])
        return frozenset(found)

    def restrict(self, case: PlacementRequest, clusters: Collection[ClusterName]) -> PlacementRequest:
        """Restricts the request to these clusters."""
        candidates = {name: one for name, one in case.candidates.items() if name in clusters}
        return replace(
            case, candidates=candidates, least=self.least[case.workload.ref], bound=bool(self.writers)
        )


def _preference(rule: PlacementRule) -> tuple[int, int, str]:
    return rule.group, -rule.weight, rule.cluster


def wanted(fleet: FleetView, cluster: ClusterName, workload: WorkloadRef) -> int:
    """The replicas that a workload asks for in a cluster; 0 where it is absent or unknown."""
    state = fleet.state(cluster, workload)
    return state.wanted if state is not None else 0


def runs_in_each(fleet: FleetView, workload: Workload) -> bool:
    """Whether every serving cluster runs the same number of its replicas. A single writer never does."""
    return workload.mode is ReplicaMode.EACH and not is_single_writer(fleet, workload)


def groups_of(
    fleet: FleetView, application: Application, deployed: Collection[WorkloadRef] | None = None
) -> tuple[Group, ...]:
    """The groups that restrict a placement. `deployed`: the workloads that a deploy gives replicas; by default those that run."""
    if not application.together and all(one.mode is ReplicaMode.DIVIDED for one in application.workloads):
        return ()
    active = [
        one
        for one in application.workloads
        if (_is_active(fleet, application, one) if deployed is None else one.ref in deployed)
        if one.ref not in lone_workloads(fleet, application)
    ]
    groups = (_build_group(fleet, application, members) for members in by_clusters(active))
    return tuple(one for one in groups if one.each or (application.together and len(one.workloads) > 1))


def group_by_workload(fleet: FleetView, application: Application) -> dict[WorkloadRef, Group]:
    """The group of each workload that has one."""
    return {one.ref: group for group in groups_of(fleet, application) for one in group.workloads}


def by_clusters(workloads: Iterable[Workload]) -> list[tuple[Workload, ...]]:
    """The workloads, grouped by the clusters of their placement."""
    found: dict[frozenset[ClusterName], list[Workload]] = {}
    for one in workloads:
        found.setdefault(frozenset(rule.cluster for rule in one.placement), []).append(one)
    return [tuple(members) for members in found.values()]


def _states(fleet: FleetView, workload: Workload) -> list[WorkloadState]:
    return [
        state for rule in workload.placement if (state := fleet.state(rule.cluster, workload.ref)) is not None
    ]


def _is_active(fleet: FleetView, application: Application, workload: Workload) -> bool:
    """Whether the workload runs or is needed anywhere, and so belongs in a group."""
    if workload.released is not None and workload.released.replicas == 0:
        return any(
            wanted(fleet, rule.cluster, workload.ref)
            for rule in workload.placement
            if (rule.cluster, application.name) not in fleet.snapshot.away
        )
    demand = fleet.demands.get((application.name, workload.ref))
    return any(state.wanted for state in _states(fleet, workload)) or bool(demand and demand.replicas)


def _build_group(fleet: FleetView, application: Application, members: tuple[Workload, ...]) -> Group:
    together = application.together and len(members) > 1
    writers = (
        one
        for one in members
        if together and is_single_writer(fleet, one) and is_selected(one, _states(fleet, one))
    )
    return Group(
        application=application,
        workloads=members,
        least={one.ref: _minimum_replicas(fleet, one, together=together) for one in members},
        each=frozenset(one.ref for one in members if runs_in_each(fleet, one)),
        writers=tuple(writers),
    )


def _minimum_replicas(fleet: FleetView, workload: Workload, *, together: bool) -> int:
    states = _states(fleet, workload)
    if is_single_writer(fleet, workload) or any(map(scales_to_zero, states)):
        return 0
    if workload.mode is ReplicaMode.DIVIDED:
        return int(together)
    if workload.released is not None and workload.released.replicas:
        return workload.released.replicas
    return max(
        [1, *(state.autoscaler.min_replicas if state.autoscaler else state.wanted for state in states)]
    )


def scales_to_zero(state: WorkloadState) -> bool:
    """Whether an autoscaler such as KEDA may stop the last replica, and start one again when it is needed."""
    if (autoscaler := state.autoscaler) is None:
        return False
    # An owner, such as a ScaledObject that cannot be read, may scale to zero by itself. Flagger's Canary only copies limits.
    owner_may_idle = bool(autoscaler.owner) and not autoscaler.owner.startswith("Canary ")
    return not autoscaler.min_replicas or autoscaler.idles or owner_may_idle


def is_selected(workload: Workload, states: Iterable[WorkloadState]) -> bool:
    """Whether a Service selects the workload. Assumes so if no Service could be read."""
    if workload.released is not None:
        return workload.released.selected
    known = [state.selected for state in states if state.selected is not None]
    return any(known) or not known


def published_in(
    fleet: FleetView, application: Application, changes: Iterable[tuple[ZoneName, RecordChange]] = ()
) -> frozenset[ClusterName]:
    """Returns the clusters that the application's DNS names point to after these changes. In an unreadable zone, every listed
    cluster counts.
    """
    changed = {(zone, *change.after.key): change.after for zone, change in changes}
    if changed:
        fleet = replace(fleet, record_sets=fleet.record_sets | changed)
    return frozenset(
        cluster
        for name in application.dns
        for cluster in (clusters_behind(fleet, name) if name.zone in fleet.zones else name.clusters)
    )
