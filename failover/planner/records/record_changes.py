"""Reads and builds the record sets of DNS names, and says why one cannot be changed."""

from collections.abc import Callable, Mapping

from failover.model.dns_names import absolute_name, canonical_value
from failover.model.ids import ApplicationName, ClusterName, ZoneName
from failover.model.members import BaselineWeight
from failover.model.owned_names import why_unwritable
from failover.model.plan import RunKind
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.records import FULL_WEIGHT, RecordSet, RecordType
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.model.zones import DNSName, Publish
from failover.planner.fleet_view import FleetView
from failover.planner.obstacles import describe_foreign_record


def may_serve_apart(fleet: FleetView, application: Application) -> bool:
    """Whether the clients of an AAAA record that stays behind are still served after a planned move of the others.

    They are not if the move stops a single writer, changes a database's writer, or runs the application's own steps.
    """
    has_single_writer = any(
        workload.has_single_writer(by_volume=workload.ref in fleet.with_single_volume)
        for workload in application.workloads
    )
    return not (has_single_writer or application.beside or application.steps_in(None))


def is_steered_by_weight(name: DNSName, held: RecordSet) -> bool:
    """Whether a DNS name's values are turned off and on by their weights, instead of being removed and added."""
    return held.steered or (name.weighted and held.has_owners_weights)


def unwritable_refusal(fleet: FleetView, application: ApplicationName, name: DNSName) -> Refusal | None:
    """Refuses a name whose records failover cannot change. The zone must have been read."""
    held = current_set(fleet, name)
    why = why_unwritable(
        name, held, fleet.record_sets.get((name.zone, absolute_name(name.name), RecordType.CNAME.value))
    )
    if not why:
        return None
    return Refusal(code="unwritable", sentence=why, application=application, overridable=False)


def current_set(fleet: FleetView, name: DNSName) -> RecordSet | None:
    """The record set as the zone holds it; None if absent. The zone must have been read."""
    return fleet.record_sets.get((name.zone, absolute_name(name.name), name.record_type.value))


def record_set(name: DNSName, values: frozenset[str], weights: Mapping[str, int] | None = None) -> RecordSet:
    """Returns a record set with these values and the policy's TTL. `weights`: the reduced weights of values in a staged failback."""
    ordered = tuple(sorted(values))
    shares = tuple((weights or {}).get(value, FULL_WEIGHT) for value in ordered) if name.weighted else ()
    return RecordSet(
        name=absolute_name(name.name),
        record_type=name.record_type,
        ttl=name.ttl,
        values=ordered,
        weights=shares,
        resting=tuple(
            BaselineWeight(value=value, weight=FULL_WEIGHT)
            for value, one in zip(ordered, shares, strict=False)
            if one != FULL_WEIGHT
        ),
    )


def values_of(name: DNSName, held: RecordSet | None) -> frozenset[str]:
    """Returns the values that the DNS name's clients receive, in canonical form."""
    return (
        frozenset(canonical_value(name.record_type, value) for value in held.answered)
        if held
        else frozenset()
    )


def clusters_behind(fleet: FleetView, name: DNSName) -> set[ClusterName]:
    """The clusters to which a name sends clients now."""
    values = values_of(name, current_set(fleet, name))
    return {cluster for value in values for cluster in fleet.owners.get((name.record_type, value), ())}


def foreign_values(fleet: FleetView, name: DNSName, held: RecordSet | None) -> tuple[str, ...]:
    """Values that belong to no cluster of the fleet."""
    return tuple(
        value for value in sorted(values_of(name, held)) if (name.record_type, value) not in fleet.owners
    )


def is_served(fleet: FleetView, name: DNSName, value: str, serves: Callable[[ClusterName], bool]) -> bool:
    """At least one cluster behind this value serves its clients."""
    return any(serves(owner) for owner in fleet.owners.get((name.record_type, value), ()))


def source_values(fleet: FleetView, name: DNSName) -> frozenset[str]:
    """Values that lead to sources only."""
    return frozenset(
        value
        for source in fleet.sources
        for value in fleet.published.get((name.record_type, source), ())
        if fleet.sources.issuperset(fleet.owners[(name.record_type, value)])
    )


def publishes_one(name: DNSName) -> bool:
    """The name publishes one cluster at a time: `publish: first`, or a CNAME."""
    return name.publish is Publish.FIRST or name.record_type is RecordType.CNAME


def unreadable_zone_note(fleet: FleetView, application: Application, name: DNSName) -> str | None:
    """Returns a note if this zone cannot be read but the same DNS name can be changed at another provider.

    Returns None if no other provider is readable, or for a drain, which must not leave this zone's clients behind.
    """
    if fleet.request.run_kind is RunKind.DRAIN:
        return None
    key = (name.name, name.record_type)
    others = sorted(
        other.zone
        for other in application.dns
        if (other.name, other.record_type) == key and other.zone in fleet.zones
    )
    if not others:
        return None
    return (
        f"zone {name.zone} could not be read, so DNS name {name.label} is changed only in zone "
        f"{', '.join(others)}; run `failover dns repair {name.zone}` when {name.zone} is readable again"
    )


def is_managed(fleet: FleetView, application: ApplicationName, name: DNSName) -> bool:
    """Whether failover may write this DNS name: it is absent, or the fence exists and failover created or adopted the name (I14).

    For a steered name, the policy is the permission.
    """
    zone = fleet.policy.zone(name.zone)
    if zone.adopt or name.steered or current_set(fleet, name) is None:
        return True
    key = (name.zone, application, absolute_name(name.name), name.record_type.value)
    return fleet.zones[name.zone].fence(application) is not None and key in fleet.snapshot.owned


def zone_unreadable(application: ApplicationName, zone: ZoneName) -> Refusal:
    """Refuses to change record sets whose present content is unknown."""
    return Refusal(
        code="zone-unreadable",
        sentence=f"zone {zone} could not be read, so the record sets of {application} stay unchanged",
        application=application,
        overridable=False,
    )


def points_outside_fleet(fleet: FleetView, name: DNSName, held: RecordSet | None) -> bool:
    """Whether all values of a name belong to no cluster, as the address of a global load balancer does."""
    return held is not None and not any(
        (name.record_type, canonical_value(name.record_type, value)) in fleet.owners for value in held.values
    )


def foreign_record_refusal(fleet: FleetView, application: Application, name: DNSName) -> Refusal | None:
    """Refuses a published name that points to no known endpoint, so that nobody can tell which clusters its clients reach."""
    held = current_set(fleet, name)
    if held is None or not describe_foreign_record(fleet.policy.fleet, name, held):
        return None
    return Refusal(
        code="foreign-record",
        sentence=f"DNS record {name.label} points only to {join_abbreviated(held.values)}, and to no endpoint in the policy, so "
        "failover cannot move its clients. If they use a second ingress, list its addresses in the DNS name's `endpoints`",
        application=application.name,
        overridable=True,
    )


def with_policy_ttl(name: DNSName, held: RecordSet) -> RecordSet:
    """Returns the record set with the policy's TTL. A steered DNS name keeps its owner's TTL."""
    return held if name.steered else replace(held, ttl=name.ttl)
