"""Finds an application's obstacles (`model/obstacles.py`), for the forecast, the status and the planning of planned moves.

Some follow from the inventories and the records. The others come from the controller's latest checks of zones and clusters,
which are those of `validate --live`. `databases/situation.py` finds the obstacles of a database.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from failover.model.delivery import Tool
from failover.model.dns_names import absolute_name, canonical_value
from failover.model.ids import ClusterName, ZoneName
from failover.model.inventory import ClusterInventory, PermissionProblem
from failover.model.ipv6_steps import follows_ipv4
from failover.model.obstacles import Likelihood, ObstacleKind, ObstacleScope
from failover.model.policy import Application, Fleet, WorkloadRef
from failover.model.records import OwnedName, RecordSet, RecordType
from failover.model.reverts import reverts_of
from failover.model.text import join_abbreviated, without_name
from failover.model.values import value_type
from failover.model.zones import DNSName, Zone
from failover.planner.fleet_view import FleetView, published_values

REVERTING = {
    Tool.ARGO_CD: "Argo CD",
    Tool.FLUX_KUSTOMIZE: "Flux",
    Tool.FLUX_HELM: "an upgrade or drift correction of the HelmRelease",
    Tool.HELM: "a `helm upgrade`",
}
CheckedProblems = Mapping[str, Sequence[PermissionProblem]]
"""The problems that defeat a move, by `zone/NAME`, `cluster/NAME` or `database/NAME`."""


@value_type
class ReplicaObstacle:
    """A change of this workload's count in this cluster would not last, or not be accepted."""

    kind: ObstacleKind
    cluster: ClusterName
    workload: WorkloadRef
    sentence: str
    likelihood: Likelihood = Likelihood.CERTAIN


@value_type
class NameObstacle:
    """Clients of this DNS name would certainly stay in the clusters `keeps`, or return there."""

    kind: ObstacleKind
    name: DNSName
    keeps: frozenset[ClusterName]
    sentence: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ObstacleFacts:
    """`record_sets`: by zone, absolute name and type."""

    fleet: Fleet
    inventories: Mapping[ClusterName, ClusterInventory]
    record_sets: Mapping[tuple[ZoneName, str, str], RecordSet]
    checked: CheckedProblems
    zones: Sequence[Zone]
    owned: Collection[OwnedName]

    def replica_obstacles(self, application: Application) -> Iterator[ReplicaObstacle]:
        for cluster in application.clusters:
            seen, problems = self.inventories.get(cluster), self.checked.get(f"cluster/{cluster}", ())
            if seen is None:
                continue
            for ref in application.workloads_at(cluster):
                state = seen.workload(ref)
                for revert in reverts_of(seen, state, self.fleet.replicas_ignored_by) if state else ():
                    verb = "would" if revert.likelihood is Likelihood.CERTAIN else "may"
                    yield ReplicaObstacle(
                        kind=ObstacleKind.REVERTED_REPLICAS,
                        cluster=cluster,
                        workload=ref,
                        sentence=f"{REVERTING[revert.delivery.tool]} {verb} revert the replica count of {ref} in "
                        f"{cluster}: `failover validate --live` shows the remedy",
                        likelihood=revert.likelihood,
                    )
                for problem, scope in _covering(problems, str(ref)):
                    sentence = f"failover cannot scale {ref} in {cluster}, which {problem.sentence}"
                    yield ReplicaObstacle(kind=scope.kind, cluster=cluster, workload=ref, sentence=sentence)

    def name_obstacles(self, application: Application) -> Iterator[NameObstacle]:
        for name in application.dns_without_zone:
            sentence = f"no DNSZone contains {name.name.rstrip('.')}, so failover cannot move its clients: add the zone"
            keeps = self._running_in(application, name)
            yield NameObstacle(kind=ObstacleKind.NO_ZONE, name=name, keeps=keeps, sentence=sentence)
        for name in application.dns:
            held = self.record_sets.get((name.zone, absolute_name(name.name), name.record_type.value))
            if sentence := describe_foreign_record(self.fleet, name, held):
                keeps = self._running_in(application, name)
                yield NameObstacle(
                    kind=ObstacleKind.FOREIGN_RECORD, name=name, keeps=keeps, sentence=sentence
                )
            elif held is not None and follows_ipv4(application, name):
                yield from self._staying_ipv6(application, name, held)
            for problem, scope in _covering(
                self.checked.get(f"zone/{name.zone}", ()), absolute_name(name.name)
            ):
                # A steered name has records of several types.
                is_of_type = name.steered or scope.record_type in ("", name.record_type.value)
                if is_of_type and scope.application in ("", application.name):
                    yield NameObstacle(
                        kind=scope.kind,
                        name=name,
                        keeps=self._kept_clusters(application, name, held, scope),
                        sentence=f"zone {name.zone}: {without_name(problem.sentence, name.zone)}",
                    )

    def _staying_ipv6(
        self, application: Application, name: DNSName, held: RecordSet
    ) -> Iterator[NameObstacle]:
        """An AAAA record that would stay while its A record moves: it is not adopted, or it has nowhere to go."""
        kind = ObstacleKind.UNMOVED_RECORD
        adopts = any(zone.adopt for zone in self.zones if zone.name == name.zone)
        owns_ipv4, owns_ipv6 = (
            adopts or (name.zone, application.name, held.name, family.value) in self.owned
            for family in (RecordType.A, RecordType.AAAA)
        )
        named = self._kept_clusters(application, name, held, ObstacleScope(kind=kind))
        if owns_ipv4 and not owns_ipv6:
            sentence = (
                f"{name.label} is not adopted, so its clients do not move with those of the A record: "
                f"run `failover dns adopt {name.zone}`"
            )
            yield NameObstacle(kind=kind, name=name, keeps=named, sentence=sentence)
            return
        region_of, values = self.fleet.region_of, published_values(self.fleet.clusters)
        with_ipv6 = [cluster for cluster in name.clusters if values.of(name, cluster)]
        regions = {region_of[cluster] for cluster in with_ipv6}
        elsewhere = [cluster for cluster in name.clusters if region_of[cluster] not in regions]
        if len(regions) == 1 and elsewhere:
            sentence = (
                f"{name.label} can point only to {join_abbreviated(with_ipv6)}: "
                f"add an `ipv6` endpoint to {join_abbreviated(elsewhere)}, or delete that record"
            )
            # Several clusters of one region can stand in for each other. The plan for the region's loss shows the rest.
            keeps = named if len(with_ipv6) == 1 else frozenset[ClusterName]()
            yield NameObstacle(kind=kind, name=name, keeps=keeps, sentence=sentence)

    def _kept_clusters(
        self, application: Application, name: DNSName, held: RecordSet | None, scope: ObstacleScope
    ) -> frozenset[ClusterName]:
        if scope.clusters:
            return frozenset(map(ClusterName, scope.clusters))
        if scope.kind is ObstacleKind.DELEGATED:
            return self._running_in(application, name)
        owners = published_values(self.fleet.clusters).owners
        values = (canonical_value(name.record_type, value) for value in (held.answered if held else ()))
        return frozenset(cluster for value in values for cluster in owners.get((name.record_type, value), ()))

    def _running_in(self, application: Application, name: DNSName) -> frozenset[ClusterName]:
        """Where the clients may be, if no managed record tells."""
        running = set()
        for cluster in name.clusters:
            if (seen := self.inventories.get(cluster)) is not None:
                states = map(seen.workload, application.workloads_at(cluster))
                if any(state and state.wanted for state in states):
                    running.add(cluster)
        return frozenset(running)


def _covering(
    problems: Sequence[PermissionProblem], subject: str
) -> Iterator[tuple[PermissionProblem, ObstacleScope]]:
    for problem in problems:
        for scope in problem.defeats:
            if scope.subject in ("", subject):
                yield problem, scope


def describe_foreign_record(fleet: Fleet, name: DNSName, held: RecordSet | None) -> str:
    """A sentence if all values of a DNS name belong to no cluster, as the address of a global load balancer does; otherwise ""."""
    if held is None or name.steered or held.unwritable:
        return ""
    owners = published_values(fleet.clusters).owners
    if any((name.record_type, canonical_value(name.record_type, value)) in owners for value in held.values):
        return ""
    return (
        f"{name.label} points to {join_abbreviated(held.values)} and not to any cluster, so a failover "
        "cannot move its clients: correct the clusters' endpoints, give the name its own `endpoints`, or remove the DNS name from "
        "the policy if a global load balancer moves its clients"
    )


def replica_obstacles(fleet: FleetView, application: Application) -> list[ReplicaObstacle]:
    """For `FleetView.once`."""
    return list(_facts_of(fleet).replica_obstacles(application))


def name_obstacles(fleet: FleetView, application: Application) -> list[NameObstacle]:
    """For `FleetView.once`."""
    return list(_facts_of(fleet).name_obstacles(application))


def _facts_of(fleet: FleetView) -> ObstacleFacts:
    return ObstacleFacts(
        fleet=fleet.policy.fleet,
        inventories=fleet.inventories,
        record_sets=fleet.record_sets,
        checked=fleet.snapshot.checked_problems,
        zones=fleet.policy.zones,
        owned=fleet.snapshot.owned,
    )
