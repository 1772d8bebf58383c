"""The untouched copy: the same fleet under the same faults in the same seconds, without a controller.

The copy keeps its first replicas, DNS records and database writer. Kubernetes replaces the pods of its lost nodes, and a DNS
provider's health checks work for it. What a person deletes, scales down or removes from a zone by hand is missing in the copy
for as long as it is missing in the fleet. The copy draws no random number and sets no timer, so it does not alter a seed's log.
"""

from collections.abc import Mapping
from dataclasses import replace

from failover.dnszones.steering.routing_records import RoutingRecord
from failover.lab.fakes.cluster_world import ClusterWorld
from failover.lab.fakes.zone import Version
from failover.lab.simulation.fleet import MAIN_WORKLOADS, ZONE
from failover.lab.simulation.lost_requests import Resolvers
from failover.lab.simulation.simulated_targets import RESTORED, SimCluster
from failover.lab.simulation.steered_name import SteeredName
from failover.lab.simulation.true_state import TrueState
from failover.model.ids import ClusterName
from failover.model.policy import WorkloadRef

from . import truth
from .record import NO_ADDRESS, ClientTraffic, ServedPlace, strained


class UntouchedTwin:
    """Create it before the first fault, and call `measure` each second for each application."""

    def __init__(self, world: TrueState) -> None:
        self._world = world
        self._clusters = {name: self._copy_of(cluster) for name, cluster in world.clusters.items()}
        self._resolvers = {name: Resolvers[str](world.ttl_s(name)) for name in MAIN_WORKLOADS}
        self._strains = {name: world.behaviour.new_strain() for name in MAIN_WORKLOADS}
        self._removed_from_dns = {name: set[str]() for name in MAIN_WORKLOADS}
        self._reduced_by_hand: set[tuple[ClusterName, WorkloadRef]] = set()

    def _copy_of(self, cluster: SimCluster) -> ClusterWorld:
        """A cluster with the first replicas, which shares the faults of `cluster` and loses the same nodes."""
        copy = ClusterWorld(cluster.name, self._world.clock, nodes=cluster.nodes, ready_s=cluster.ready_s)
        for ref, workload in cluster.workloads.items():
            # A time window may have moved replicas of a main workload already.
            is_main = ref in MAIN_WORKLOADS.values()
            replicas = self._world.initial_replicas(cluster.name, ref) if is_main else workload.wanted
            copy.add(ref, replicas).requests = workload.requests
        copy.faults = cluster.faults
        cluster.twin = copy
        return copy

    def note_zone_edit(self, before: Version, after: Version) -> None:
        """Remove the addresses that somebody other than the controller has removed from the fleet's zone."""
        for application, removed in self._removed_from_dns.items():
            published_before = truth.shares_of(self._world, application, [before])
            published_after = truth.shares_of(self._world, application, [after])
            removed |= published_before.keys() - published_after.keys()

    def measure(self, application: str, endpoints: Mapping[str, ServedPlace], demand: float) -> ClientTraffic:
        """The application's traffic in the copy. `endpoints` and `demand` are the fleet's."""
        world, ref = self._world, MAIN_WORKLOADS[application]
        parts = world.parts if ref in world.parts else ()
        places: dict[str, ServedPlace] = {}
        for name in world.clusters:
            has_all_parts = all(self.ready(name, part) for part in parts)
            ready = self.ready(name, ref) if has_all_parts else 0
            places[name] = ServedPlace(
                answers=endpoints[name].answers,
                carries=truth.carried_by(world, ready, demand),
                writes=self._reaches_writer(application),
            )
        clients = self._resolvers[application].ask(self._dns_answer(application, places))
        return ClientTraffic(clients, strained(self._strains[application], clients, places))

    def ready(self, name: ClusterName, ref: WorkloadRef) -> int:
        """The copy's ready replicas. After a person has deleted or scaled down the workload, they are the fleet's."""
        cluster, copy = self._world.clusters[name], self._clusters[name]
        in_twin = copy.settle(ref).ready if ref in copy.workloads else 0
        in_fleet = truth.ready_of(self._world, name, ref)
        workload = cluster.workloads.get(ref)
        last_manager = cluster.last_scaled_by(ref)
        is_reduced = workload is None or (last_manager == "kubectl" and workload.wanted < in_twin)
        # Replicas that are added again take as long to start in the copy as in the fleet.
        is_starting = (name, ref) in self._reduced_by_hand and last_manager != RESTORED and in_fleet < in_twin
        if is_reduced or is_starting:
            self._reduced_by_hand.add((name, ref))
            return in_fleet
        self._reduced_by_hand.discard((name, ref))
        return in_twin

    def _reaches_writer(self, application: str) -> bool:
        """The copy's writer is the first member of the database, which nobody stops or replaces."""
        world, database = self._world, self._world.database
        entry = next(entry for entry in world.full_policy.applications if entry.name == application)
        if database is None or not entry.databases:
            return True
        writer = database.database.clusters[0]
        return not world.is_dead(writer) and not database.members[writer].faults.crashed

    def _dns_answer(self, application: str, places: Mapping[str, ServedPlace]) -> Mapping[str, float]:
        world = self._world
        if not truth.served_versions(world):
            return {NO_ADDRESS: 1.0}
        if world.steered is not None and world.steered.application == application:
            return self._answer_of_provider(world.steered, places)
        removed = self._removed_from_dns[application]
        removed -= truth.shares_of(world, application, [world.zones[ZONE].current]).keys()
        usual = truth.usual_shares(world, application)
        published = [name for name in usual if name not in removed] or list(usual)
        return dict.fromkeys(published, 1 / len(published))

    def _answer_of_provider(
        self, steered: SteeredName, places: Mapping[str, ServedPlace]
    ) -> Mapping[str, float]:
        """The owner's routing records, without those whose health check fails in the copy."""
        zone = self._world.zones[ZONE]

        def passes_check(record: RoutingRecord) -> bool:
            cluster = steered.cluster_of(record)
            serves = cluster is None or (places[cluster].answers > 0 and places[cluster].carries > 0)
            return serves and not zone.failing_checks.has(record.identifier)

        as_owned = replace(zone.current.routed[steered.name], records=steered.records)
        return truth.shares_by_cluster(self._world, steered.answers(as_owned, passes_check))
