"""Describes how a deploy divides each workload's replicas among the clusters, as data and as notes for the plan.

`division.py` decides the counts.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application, Workload, WorkloadRef
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type
from failover.planner.fleet_view import FleetView
from failover.planner.objects.drained import empty_drained_clusters
from failover.planner.placement.new_nodes import new_nodes_note
from failover.planner.together.partially_running import describe_partial_clusters, partial_clusters


@value_type
class ReplicaDivision:
    """The replicas of one workload in each cluster, `before` and `after` a deploy.

    `written`: the count in the manifest; None if an autoscaler sets it. `each`: that count applies to every serving cluster,
    instead of being a total.
    """

    workload: Workload
    written: int | None
    before: Mapping[ClusterName, int]
    after: Mapping[ClusterName, int]
    each: bool = False
    unplaced: int = 0
    on_new_nodes: Mapping[ClusterName, int] = field(default_factory=dict)
    notes: tuple[str, ...] = ()
    standby: frozenset[ClusterName] = frozenset()
    """Clusters that run the workload only to answer their API server's webhook calls."""
    frozen: frozenset[ClusterName] = frozenset()
    """Clusters that do not get the version."""
    waits_for: tuple[ClusterName, ...] = ()
    """Clusters that run more than their share, and cannot be changed now."""
    risen: tuple[ClusterName, ...] = ()
    """Clusters that keep the replicas of a rise."""

    @property
    def serving(self) -> list[ClusterName]:
        """The clusters in which the workload serves clients after the deploy."""
        return [name for name, replicas in self.after.items() if replicas and name not in self.standby]

    @property
    def total(self) -> int:
        """The replicas that all clusters should run."""
        return sum(self.after.values()) + self.unplaced

    @property
    def meaning(self) -> str:
        """Describes the desired count, for example `9 across all clusters`."""
        if self.written is None:
            return "as many as the workload's autoscaler requests"
        if self.each:
            return f"{self.written} in each cluster"
        if self.waits_for:
            return (
                f"{self.written} across all clusters, but {self.total} replicas run until a later "
                f"deploy can scale cluster {join_abbreviated(self.waits_for)}"
            )
        if self.risen:
            return (
                f"{self.written} across all clusters, plus those that ended failed requests in "
                f"{join_abbreviated(self.risen)}, which automation removes in steps"
            )
        if self.standby:
            return (
                f"{self.written} across all clusters, plus one replica in each cluster that would "
                "have none, because the API server calls this workload"
            )
        raised = (
            f", raised to {self.total} so that each cluster has a replica"
            if self.total > self.written > 0
            else ""
        )
        return f"{self.written} across all clusters{raised}"


def notes_of(
    fleet: FleetView, application: Application, divisions: Sequence[ReplicaDivision]
) -> Iterator[str]:
    """Yields notes on defaults, on empty clusters, and on clusters that will run only part of the application."""
    yield from dict.fromkeys(note for item in divisions for note in item.notes)
    yield from (
        f"desired replicas of {item.workload.ref}: {item.meaning}"
        for item in divisions
        if item.waits_for or item.risen
    )
    if drained := sorted(empty_drained_clusters(fleet, application)):
        yield (
            f"{join_abbreviated(drained)} is drained, and gets no replicas: after its failback, "
            "run `failover rebalance` to move replicas there"
        )
    yield from new_nodes_note([item.on_new_nodes for item in divisions])
    by_default = [
        item
        for item in divisions
        if item.each and item.workload.replicas is None and item.after != item.before
    ]
    if by_default:
        yield (
            "each serving cluster runs its own instance of "
            f"{join_abbreviated((item.workload.ref.name for item in by_default), 3)}, because "
            "`replicas: each` is the default for workloads with one replica. If a workload such as a "
            "scheduler must run only once in the fleet, list it under `workloads` with `writers: "
            "single`"
        )
    after = {(name, item.workload.ref): number for item in divisions for name, number in item.after.items()}

    def afterwards(cluster: ClusterName, ref: WorkloadRef) -> WorkloadState | None:
        return (
            replace(fleet.states[cluster, ref], wanted=after[cluster, ref])
            if (cluster, ref) in after
            else None
        )

    if incomplete := partial_clusters(application, afterwards):
        yield describe_partial_clusters(application, incomplete)
