"""Plans the DNS changes that remove the clusters being left (`sources`) and add the clusters that now serve the application."""

from collections.abc import Callable, Collection, Mapping
from functools import partial

from failover.model.dns_names import absolute_name, canonical_value
from failover.model.ids import ApplicationName, ClusterName, ZoneName
from failover.model.ipv6_steps import follows_ipv4
from failover.model.members import BaselineWeight
from failover.model.owned_names import not_adopted_refusal, why_unwritable
from failover.model.plan import RunKind
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.records import FULL_WEIGHT, RecordChange, RecordSet, RecordType
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type
from failover.model.zones import DNSName, Publish
from failover.planner.clients.served_shares import PROBE_OVERRIDES
from failover.planner.fleet_view import FleetView
from failover.planner.obstacles import describe_foreign_record
from failover.planner.placement.eligibility import last_resorts
from failover.planner.records.addresses import failing_values, publishable
from failover.planner.records.record_weights import shares_sentence, with_sources_off


@value_type
class Traffic:
    """Record changes of one application by zone. `served`: those of the new values that lead to a serving cluster.
    `refusal`: why none of its traffic can move. `held_back`: why some names wait while others change.
    `ipv6_stays`: those of `held_back` that concern AAAA records, with the clusters that these records go on naming.
    """

    changes: tuple[tuple[ZoneName, RecordChange], ...] = ()
    served: frozenset[str] = frozenset()
    notes: tuple[str, ...] = ()
    refusal: Refusal | None = None
    held_back: tuple[Refusal, ...] = ()
    ipv6_stays: tuple[tuple[Refusal, frozenset[ClusterName]], ...] = ()


def plan_traffic(
    fleet: FleetView,
    application: Application,
    added: frozenset[ClusterName],
    takes_traffic: Callable[[ClusterName], bool],
    carry: Callable[[Collection[ClusterName]], bool] = bool,
) -> Traffic:
    """Removes the source clusters from the application's record sets, and adds the clusters that now serve the application.

    `added`: clusters that get replicas by this plan. `takes_traffic(cluster)`: whether the cluster may be added to a record
    set. `carry(clusters)`: whether these clusters can serve all clients without a standby cluster.

    Each DNS name is planned separately. One whose zone cannot be read, or that would lose its last serving cluster, keeps its
    values, and the plan says so. A drain changes all DNS names or none (I13), except that it may leave AAAA records.
    """
    serves = partial(_keeps_serving, fleet, application, takes_traffic)
    may_join = partial(_may_join, fleet, takes_traffic)
    changes: list[tuple[ZoneName, RecordChange]] = []
    served: set[str] = set()
    notes: dict[str, None] = {}
    stuck: dict[Refusal, DNSName] = {}
    for name in application.dns:
        if fleet.sources.intersection(name.clusters) and (
            refusal := foreign_record_refusal(fleet, application, name)
        ):
            if fleet.request.run_kind is RunKind.DRAIN and not fleet.overridden(refusal):
                stuck[refusal] = name
                continue
            notes[refusal.sentence] = None
        if not added & set(name.clusters) and not _publishes_source(fleet, name):
            continue  # it sends no client to a source; other differences are drift, which a repair handles
        if name.zone not in fleet.zones:
            if (note := unreadable_zone_note(fleet, application, name)) is None:
                stuck.setdefault(zone_unreadable(application.name, name.zone), name)
            else:
                notes[note] = None
            continue
        if refusal := unwritable_refusal(fleet, application.name, name):
            if fleet.sources.intersection(name.clusters):
                stuck[refusal] = name
            continue
        before = current_set(fleet, name)
        for value in foreign_values(fleet, name, before):
            notes[
                f"DNS name {name.label} contains {value}, which belongs to no cluster; that value is left unchanged"
            ] = None
        after = _next_set_healthy_first(fleet, application, name, may_join, serves, carry)
        if after is None:
            continue
        if not is_managed(fleet, application.name, name):
            stuck[not_adopted_refusal(application.name, name.zone, (name.label,))] = name
            continue
        had = values_of(name, before)
        answering = _answering_values(fleet, name, had, after, serves, takes_traffic)
        if not answering and values_of(name, after) != had and not _falls_to_foreign(fleet, after):
            stuck[_refuse_no_serving_cluster(application.name, name, before, values_of(name, after))] = name
            continue
        served |= answering
        changes.append((name.zone, RecordChange(before=before, after=after)))
        if after.steered:
            notes[shares_sentence(fleet, application, after)] = None
    ipv6_stays = tuple(
        (refusal, frozenset(clusters_behind(fleet, name) or name.clusters))
        for refusal, name in stuck.items()
        if follows_ipv4(application, name) and name.zone in fleet.zones
    )
    drains_ipv4 = (
        fleet.request.run_kind is RunKind.DRAIN
        and len(ipv6_stays) == len(stuck)
        and may_serve_apart(fleet, application)
    )
    if stuck and (not changes or not (fleet.unplanned or drains_ipv4)):
        first, *others = stuck
        return Traffic(notes=(*notes, *(one.sentence for one in others)), refusal=first)
    return Traffic(
        changes=tuple(changes),
        served=frozenset(served),
        notes=(*notes, *(refusal.sentence for refusal in stuck)),
        held_back=tuple(stuck),
        ipv6_stays=ipv6_stays,
    )


def may_serve_apart(fleet: FleetView, application: Application) -> bool:
    """Whether the clients of an AAAA record that stays behind are still served after a planned move of the others.

    They are not if the move stops a single writer, changes a database's writer, or runs the application's own steps.
    """
    has_single_writer = any(
        workload.has_single_writer(by_volume=workload.ref in fleet.with_single_volume)
        for workload in application.workloads
    )
    return not (has_single_writer or application.beside or application.steps_in(None))


def _keeps_serving(
    fleet: FleetView,
    application: Application,
    takes_traffic: Callable[[ClusterName], bool],
    cluster: ClusterName,
) -> bool:
    """Whether the cluster serves the application's clients after the plan."""
    if cluster in fleet.sources or not fleet.serves(cluster):
        return False
    own = fleet.application_verdicts.get((cluster, application.name))
    return own is None or not own.kind.no_longer_serves or takes_traffic(cluster)


def _may_join(fleet: FleetView, takes_traffic: Callable[[ClusterName], bool], cluster: ClusterName) -> bool:
    """Whether the cluster may be added to DNS. Also checks its latest probes, because a verdict lags a failure by some seconds."""
    doubted = not PROBE_OVERRIDES.isdisjoint(fleet.request.overrides)
    return takes_traffic(cluster) and (doubted or fleet.probes.answers(cluster) is not False)


def _falls_to_foreign(fleet: FleetView, after: RecordSet) -> bool:
    """Whether traffic moves from dead clusters to a record outside the fleet, such as a static page, which at least may serve."""
    dead = fleet.unplanned and all(fleet.kind(cluster).no_longer_serves for cluster in fleet.sources)
    return dead and any(one.foreign and one.value in after.answered for one in after.members)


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


def _publishes_source(fleet: FleetView, name: DNSName) -> bool:
    """Whether the DNS name may point to a source. An unreadable zone or unwritable record may point to any of the name's clusters."""
    if name.zone not in fleet.zones or unwritable_refusal(fleet, ApplicationName(""), name):
        return bool(fleet.sources.intersection(name.clusters))
    held = current_set(fleet, name)
    secondaries = (value for value in held.values if held.steered and held.weight_of(value)) if held else ()
    return bool(values_of(name, held).union(secondaries) & source_values(fleet, name))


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


def _answering_values(
    fleet: FleetView,
    name: DNSName,
    had: frozenset[str],
    after: RecordSet,
    serves: Callable[[ClusterName], bool],
    takes_traffic: Callable[[ClusterName], bool],
) -> set[str]:
    """Returns the values of `after` at which clients would be served. `had`: the DNS name's values before the change."""
    dead = failing_values(fleet, name)
    if fleet.unplanned or dead >= had:  # the clients that move are not served now either
        dead = frozenset()
    return {
        value
        for value in after.answered
        if is_served(fleet, name, value, serves)
        and value not in dead
        and (value in had or is_served(fleet, name, value, takes_traffic))
    }


def _next_set_healthy_first(
    fleet: FleetView,
    application: Application,
    name: DNSName,
    takes_traffic: Callable[[ClusterName], bool],
    serves: Callable[[ClusterName], bool],
    carry: Callable[[Collection[ClusterName]], bool],
) -> RecordSet | None:
    """Like `_next_set`. A cluster that fails the check joins the DNS name only if the others cannot carry its clients."""
    before, failing = current_set(fleet, name), last_resorts(fleet, application)
    joining = failing.keys() - clusters_behind(fleet, name) - fleet.sources if failing else set()
    if not joining:
        return _next_set(fleet, name, before, takes_traffic, serves, carry)
    after = _next_set(
        fleet, name, before, lambda one: one not in joining and takes_traffic(one), serves, carry
    )
    values = values_of(name, after or before)
    left = {one for value in values for one in fleet.owners.get((name.record_type, value), ()) if serves(one)}
    if left and carry(left):
        return after
    in_turn = replace(name, clusters=tuple(sorted(name.clusters, key=lambda one: one in joining)))
    return _next_set(fleet, in_turn, before, takes_traffic, serves, carry)


def _next_set(
    fleet: FleetView,
    name: DNSName,
    before: RecordSet | None,
    takes_traffic: Callable[[ClusterName], bool],
    serves: Callable[[ClusterName], bool],
    carry: Callable[[Collection[ClusterName]], bool],
) -> RecordSet | None:
    """The record set as it should be, or None if nothing changes."""
    if points_outside_fleet(fleet, name, before):
        return None
    if before is None or not is_steered_by_weight(name, before):
        values = _next_values(fleet, name, before, takes_traffic, serves, carry)
        return None if values is None else record_set(name, values)
    after = with_sources_off(
        fleet, name, before, takes_traffic, lambda clusters: carry(list(filter(serves, clusters)))
    )
    return None if after.weights == before.weights else with_policy_ttl(name, after)


def with_policy_ttl(name: DNSName, held: RecordSet) -> RecordSet:
    """Returns the record set with the policy's TTL. A steered DNS name keeps its owner's TTL."""
    return held if name.steered else replace(held, ttl=name.ttl)


def _next_values(
    fleet: FleetView,
    name: DNSName,
    before: RecordSet | None,
    takes_traffic: Callable[[ClusterName], bool],
    serves: Callable[[ClusterName], bool],
    carry: Callable[[Collection[ClusterName]], bool],
) -> frozenset[str] | None:
    """The values that the record set should have, or None if nothing changes."""
    current = values_of(name, before)
    leaving = current & source_values(fleet, name)
    staying = current - leaving
    taking = [cluster for cluster in name.clusters if cluster not in fleet.sources and takes_traffic(cluster)]
    if publishes_one(name) and leaving:
        taking.sort(key=lambda cluster: not carry([cluster]))
    additions = [frozenset(publishable(fleet, name, cluster)) for cluster in taking]
    additions = [values for values in additions if values]
    if not publishes_one(name):
        after = staying.union(*additions)
    elif any(is_served(fleet, name, value, serves) for value in staying) or (current and not leaving):
        after = staying
    else:
        first = additions[0] if additions else frozenset()
        after = first if name.record_type is RecordType.CNAME and first else staying | first
    if name.record_type is RecordType.CNAME and len(after) > 1:
        after = frozenset([min(after)])
    if after == current or (before is None and not after):
        return None
    return after


def _refuse_no_serving_cluster(
    application: ApplicationName, name: DNSName, before: RecordSet | None, after: frozenset[str]
) -> Refusal:
    held = ", ".join(before.answered) if before else "nothing"
    return Refusal(
        code="empty-record-set",
        sentence=(
            f"DNS name {name.label} keeps its values ({held}), because the change would leave it without a serving cluster"
        ),
        evidence=(f"left={','.join(sorted(after)) or '-'}",),
        application=application,
        overridable=False,
    )
