"""Tracks each cluster's free capacity while a failback or `sync` computes the replica counts of several applications.

`places` says how many more replicas fit, and `take` reserves them, so that two workloads never count on the same capacity. The
baseline (`resting`) is a workload's replica count in normal operation. Replacement replicas run on top of it, for a lost or
drained cluster.
"""

from collections import Counter
from dataclasses import dataclass
from functools import cached_property

from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Workload, WorkloadRef
from failover.model.resources import Resources, replicas_that_fit, total
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import Eligibility, replica_requests
from failover.planner.placement.eligibility import target_refusals
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.placement.plan_capacity import usable_capacity


@dataclass(frozen=True, slots=True)
class _CapacityReservation:
    """One reservation of capacity. `savepoint` marks the free capacity before the reservation."""

    savepoint: int
    cluster: ClusterName
    workload: WorkloadRef
    replicas: int
    on_new_nodes: int


class FleetCapacity:
    """The fleet's free capacity. Computed only once a cluster has to grow, because a fleet at its baseline needs none."""

    def __init__(self, fleet: FleetView) -> None:
        self._fleet = fleet
        self._taken: list[_CapacityReservation] = []

    @cached_property
    def _free(self) -> FreeCapacity:
        return usable_capacity(self._fleet, ())

    @cached_property
    def refusals(self) -> Eligibility:
        """Why each cluster takes no replicas."""
        return target_refusals(self._fleet)

    def places(self, cluster: ClusterName, workload: Workload, state: WorkloadState) -> int:
        """How many more replicas fit there."""
        return self._free.places(cluster, replica_requests(workload, state), state.scheduling)

    def places_at_most(self, cluster: ClusterName, workload: Workload, state: WorkloadState) -> int:
        """Returns how many more replicas the workload's scheduling rules and quotas would allow in the cluster if its nodes were
        empty.
        """
        return self._free.places_at_most(cluster, replica_requests(workload, state), state.scheduling)

    def unclaimed_places(self, cluster: ClusterName, workload: Workload, state: WorkloadState) -> int:
        """Returns how many more replicas fit in the cluster after reserving what other workloads need to return to their
        baselines.

        No workload reserves more than it usually ran there.
        """
        before = self._free.savepoint()
        for ref, records in self._fleet.moves.records.items():
            other, record = self._fleet.state(cluster, ref), records.get(cluster)
            if ref == workload.ref or other is None or record is None:
                continue
            planned = sum(
                one.replicas for one in self._taken if (one.cluster, one.workload) == (cluster, ref)
            )
            baseline = record.resting.replicas
            usual = self._fleet.snapshot.usual.get((record.resting.application, ref), {}).get(
                cluster, baseline
            )
            lacking = min(baseline, usual) - max(other.wanted, record.set_to) - planned
            if (fits := min(lacking, self._free.places(cluster, other.requests, other.scheduling))) > 0:
                self._free.take(cluster, other.requests, fits, other.scheduling)
        places = self.places(cluster, workload, state)
        self._free.rollback(before)
        return places

    def take(self, cluster: ClusterName, workload: Workload, state: WorkloadState, replicas: int) -> int:
        """Reserves capacity for as many of these replicas as fit, and returns that number."""
        fits, before = min(replicas, self.places(cluster, workload, state)), self._free.savepoint()
        new = self._free.take(cluster, replica_requests(workload, state), fits, state.scheduling)
        self._taken.append(_CapacityReservation(before, cluster, workload.ref, fits, new))
        return fits

    def savepoint(self) -> int:
        return len(self._taken)

    def rollback(self, savepoint: int) -> None:
        """Releases all capacity reserved since the savepoint."""
        if savepoint < len(self._taken):
            self._free.rollback(self._taken[savepoint].savepoint)
            del self._taken[savepoint:]

    def on_new_nodes(self, savepoint: int) -> Counter[ClusterName]:
        """The replicas since the savepoint that need nodes which do not exist yet."""
        found: Counter[ClusterName] = Counter()
        for one in self._taken[savepoint:]:
            found[one.cluster] += one.on_new_nodes
        return +found

    def held_by_replacements(
        self, cluster: ClusterName, workload: Workload, state: WorkloadState, *, waiting: bool = False
    ) -> int:
        """Returns how many replicas would fit into the capacity that other workloads' replacement replicas use in the cluster.

        `waiting`: count only replacements that cannot leave, because their own baseline cluster lacks capacity.
        """
        held: list[Resources] = []
        for ref, records in self._fleet.moves.records.items():
            other, record = self._fleet.state(cluster, ref), records.get(cluster)
            if (
                ref != workload.ref
                and other is not None
                and record is not None
                and (not waiting or self._waits_for_capacity(ref))
            ):
                held += [other.requests] * max(0, other.wanted - record.resting.replicas)
        return replicas_that_fit(total(held), replica_requests(workload, state)) if held else 0

    def stranded_in(self, cluster: ClusterName) -> set[ApplicationName]:
        """The applications whose replacement replicas cannot leave the cluster, because their baseline clusters are full."""
        return {
            records[cluster].resting.application
            for ref, records in self._fleet.moves.records.items()
            if cluster in records and (state := self._fleet.state(cluster, ref)) is not None
            if state.wanted > records[cluster].resting.replicas and self._waits_for_capacity(ref)
        }

    def _waits_for_capacity(self, ref: WorkloadRef) -> bool:
        return any(
            self._free.places(name, state.requests, state.scheduling) < record.resting.replicas - state.wanted
            for name, record in self._fleet.moves.records[ref].items()
            if (state := self._fleet.state(name, ref)) is not None
        )
