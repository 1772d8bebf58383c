"""Generates a simulated fleet's DNS name with `steer: true`, and computes where its records send clients.

Such a name has routing records (weighted, latency or failover) for its clusters. Their owner is another tool, such as
Terraform, and failover changes only weights or health checks. Parameters named `held` are the records now in the zone.

This module reads raw records, never the controller's record sets, so that the simulation's checks cannot share a bug in the
controller's parsing.
"""

from dataclasses import dataclass, field, replace
from random import Random

from failover.dnszones.steering.routing_records import ALIAS_TTL_S, RoutingRecord
from failover.lab.fakes.routed_name import OFF_CHECK, IsHealthy, RoutedName, all_healthy
from failover.model.ids import ClusterName
from failover.model.members import Routing, Weight
from failover.model.policy import Application, ClusterEntry, Policy
from failover.model.records import RecordSet, RecordType

from .fleet import APEX, STANDBY, TTL_S, Shape

FOREIGN = "legacy"
"""The set identifier of a routing record that points to no cluster."""
FOREIGN_TARGETS = {"A": "203.0.113.50", "AAAA": "2001:db8:ffff::50", "alias": "legacy.example.org."}
WEIGHTS: dict[str, tuple[Weight, ...]] = {
    "whole": (10, 20, 30, 50, 70, 100, 200, 255),
    "small": (1, 2, 3, 5),
    "fractions": (0.1, 0.2, 0.25, 0.6, 1.5),
}
"""The weights from which an owner chooses. Only Cloud DNS takes fractions."""


@dataclass(slots=True, kw_only=True)
class SteeredName:
    """A DNS name with `steer: true`, and the `records` that its owner wants it to have.

    `clusters` maps each record's set identifier to its cluster. `weights` are the values from which the owner chooses.
    """

    application: str
    records: tuple[RoutingRecord, ...]
    clusters: dict[str, ClusterEntry]
    weights: tuple[Weight, ...]
    treated_as_managed: dict[tuple[str, str], Weight] = field(default_factory=dict)
    """The previous baseline weight of each record to which the owner last gave exactly the weight that failover had set.

    Such a write leaves the zone unchanged, so the failback may restore the previous baseline
    (docs/development/known-faults.md).
    """

    @property
    def name(self) -> str:
        return f"{self.application}.{APEX}"

    @property
    def ttl_s(self) -> int:
        return self.records[0].ttl

    @property
    def is_weighted(self) -> bool:
        return self.records[0].routing is Routing.WEIGHTED

    @property
    def members(self) -> set[ClusterName]:
        """The clusters that have a routing record."""
        return {entry.name for entry in self.clusters.values()}

    @property
    def standbys(self) -> set[ClusterName]:
        """The clusters to which the owner sends no traffic, because their record has weight 0 or is the secondary."""
        idle = (one for one in self.records if one.secondary or not one.weight)
        return {cluster for one in idle if (cluster := self.cluster_of(one))}

    def cluster_of(self, record: RoutingRecord) -> ClusterName | None:
        entry = self.clusters.get(record.identifier)
        return entry.name if entry is not None else None

    def answers(self, held: RoutedName, healthy: IsHealthy = all_healthy) -> RecordSet:
        """Where clients go, as a weighted A record set of the clusters' addresses. Each type has an equal part of the clients."""
        kinds, shares = sorted({one.record_type for one in held.records}), dict[str, float]()
        for kind in kinds:
            for record, share in held.shares(healthy, kind).items():
                entry = self.clusters.get(record.identifier)
                address = entry.ipv4[0] if entry is not None else FOREIGN_TARGETS["A"]
                shares[address] = shares.get(address, 0.0) + share / len(kinds)
        values = tuple(sorted(shares))
        weights = tuple(shares[one] for one in values)
        return RecordSet(
            name=self.name, record_type=RecordType.A, ttl=self.ttl_s, values=values, weights=weights
        )

    def switches(self, held: RoutedName) -> dict[str, Weight]:
        """Each cluster's highest weight across its routing records. A record with the always-failing health check counts as 0."""
        found: dict[str, Weight] = {}
        for one in held.records:
            if cluster := self.cluster_of(one):
                found[cluster] = max(found.get(cluster, 0), 0 if one.check == OFF_CHECK else one.weight)
        return found

    def apply_to_policy(self, policy: Policy) -> Policy:
        """Return the policy with the application's DNS name steered, and its placement limited to clusters that have routing
        records.
        """
        provider = "clouddns" if self.weights == WEIGHTS["fractions"] else "route53"
        return replace(
            policy,
            fleet=replace(policy.fleet, clusters=tuple(map(_with_ipv6, policy.fleet.clusters))),
            zones=tuple(replace(zone, provider=provider) for zone in policy.zones),
            applications=tuple(
                self._steer_application(one) if one.name == self.application else one
                for one in policy.applications
            ),
        )

    def _steer_application(self, application: Application) -> Application:
        (name,), members = application.dns, self.members
        clusters = tuple(one for one in name.clusters if one in members)
        return replace(
            application,
            workloads=tuple(
                replace(one, placement=tuple(rule for rule in one.placement if rule.cluster in members))
                for one in application.workloads
            ),
            dns=(replace(name, record_type=RecordType.STEERED, clusters=clusters),),
        )


def draw_steered_name(seed: int, shape: Shape, policy: Policy) -> SteeredName:
    """Generate the owner's routing records, using separate random numbers.

    An application of several workloads gets weighted records, since its standby cluster starts empty. Failover routing limits
    the application to two clusters, so it is used only for a `shop` without manifests.
    """
    dice = Random(f"members/{seed}")  # noqa: S311 - reproducible, not secret
    application = dice.choices(("shop", "ledger"), (3, 1))[0]
    has_parts = shape.parts and application == "shop"
    in_two = application == "shop" and not shape.deploys
    of_records = (Routing.WEIGHTED, Routing.LATENCY, Routing.FAILOVER)
    routing = dice.choices(of_records, (1, 0, 0) if has_parts else (6, 2, 3 * in_two))[0]
    weighted = routing is Routing.WEIGHTED
    scale = dice.choices(tuple(WEIGHTS), (3, 1, 1))[0] if weighted else "whole"
    entries = [_with_ipv6(entry) for entry in policy.fleet.clusters]
    if routing is Routing.FAILOVER:
        first = dice.choice(entries)
        entries = [first, dice.choice([one for one in entries if one.region != first.region])]
    standby = STANDBY if has_parts else dice.choice(entries).name if dice.random() < 0.5 else ""
    clusters = {f"to-{entry.name}": entry for entry in entries}
    foreign = [FOREIGN] if routing is not Routing.FAILOVER and dice.random() < 0.25 else []
    alias = scale != "fractions" and dice.random() < 0.2
    kinds = ("A", "AAAA") if dice.random() < 0.6 else ("A",)
    alike = dice.random() < 0.85
    records = []
    for number, identifier in enumerate((*clusters, *foreign)):
        entry, weight = clusters.get(identifier), dice.choice(WEIGHTS[scale])
        idle = entry.name == standby if entry is not None else dice.random() < 0.5
        for kind in kinds:
            weight = weight if alike else dice.choice(WEIGHTS[scale])
            record = RoutingRecord(
                record_type=kind,
                identifier=identifier,
                targets=(_target(entry, "alias" if alias else kind),),
                ttl=ALIAS_TTL_S if alias else TTL_S,
                routing=routing,
                weight=(weight * 0 if idle else weight) if weighted else 1,
                check="" if alias else f"check-{number}",
                secondary=routing is Routing.FAILOVER and number > 0,
                alias=alias,
                watches_target=alias,
                region=f"region-{number}" if routing is Routing.LATENCY else "",
            )
            records.append(record)
    return SteeredName(
        application=application, records=tuple(records), clusters=clusters, weights=WEIGHTS[scale]
    )


def _with_ipv6(entry: ClusterEntry) -> ClusterEntry:
    return replace(entry, ipv6=(f"2001:db8::{entry.ipv4[0].rpartition('.')[2]}",))


def _target(entry: ClusterEntry | None, kind: str) -> str:
    if entry is None:
        return FOREIGN_TARGETS[kind]
    return {"A": entry.ipv4[0], "AAAA": entry.ipv6[0], "alias": f"dualstack.{entry.hostname}."}[kind]
