"""Plans the DNS changes that remove the clusters being left (`sources`) and add the clusters that now serve the
application.

A move only states each cluster's duty. `desired_record_set` turns that into records, as it does for every other run.
"""

from collections.abc import Callable, Collection
from functools import partial

from failover.model.ids import ApplicationName, ClusterName, ZoneName
from failover.model.ipv6_steps import follows_ipv4
from failover.model.owned_names import not_adopted_refusal
from failover.model.plan import RunKind
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.records import RecordChange, RecordSet
from failover.model.values import replace, value_type
from failover.model.zones import DNSName
from failover.planner.clients.served_shares import PROBE_OVERRIDES
from failover.planner.desired.names import Duties, TrafficDuty
from failover.planner.desired.routing_weights import desired_record_set
from failover.planner.fleet_view import FleetView
from failover.planner.placement.eligibility import last_resorts
from failover.planner.records.addresses import failing_values, publishable
from failover.planner.records.record_changes import (
    clusters_behind,
    current_set,
    foreign_record_refusal,
    foreign_values,
    is_managed,
    is_served,
    is_steered_by_weight,
    may_serve_apart,
    points_outside_fleet,
    publishes_one,
    source_values,
    unreadable_zone_note,
    unwritable_refusal,
    values_of,
    with_policy_ttl,
    zone_unreadable,
)
from failover.planner.records.record_weights import shares_sentence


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
    """Removes the source clusters from the application's record sets, and adds the clusters that now serve the
    application.

    `added`: clusters that get replicas by this plan. `takes_traffic(cluster)`: whether the cluster may be added to a
    record set. `carry(clusters)`: whether these clusters can serve all clients without a standby cluster.

    Each DNS name is planned separately. One whose zone cannot be read, or that would lose its last serving cluster,
    keeps its values, and the plan says so. A drain changes all DNS names or none (I13), except that it may leave AAAA
    records.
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
        return Traffic(notes=(*notes, *(refusal.sentence for refusal in others)), refusal=first)
    return Traffic(
        changes=tuple(changes),
        served=frozenset(served),
        notes=(*notes, *(refusal.sentence for refusal in stuck)),
        held_back=tuple(stuck),
        ipv6_stays=ipv6_stays,
    )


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
    """Whether the cluster may be added to DNS. Also checks its latest probes, because a verdict lags a failure by some
    seconds.
    """
    doubted = not PROBE_OVERRIDES.isdisjoint(fleet.request.overrides)
    return takes_traffic(cluster) and (doubted or fleet.probes.answers(cluster) is not False)


def _falls_to_foreign(fleet: FleetView, after: RecordSet) -> bool:
    """Whether traffic moves from dead clusters to a record outside the fleet, such as a static page, which at least may
    serve.
    """
    dead = fleet.unplanned and all(fleet.kind(cluster).no_longer_serves for cluster in fleet.sources)
    return dead and any(member.foreign and member.value in after.answered for member in after.members)


def _publishes_source(fleet: FleetView, name: DNSName) -> bool:
    """Whether the DNS name may point to a source. An unreadable zone or unwritable record may point to any of the
    name's clusters.
    """
    if name.zone not in fleet.zones or unwritable_refusal(fleet, ApplicationName(""), name):
        return bool(fleet.sources.intersection(name.clusters))
    held = current_set(fleet, name)
    secondaries = (value for value in held.values if held.steered and held.weight_of(value)) if held else ()
    return bool(values_of(name, held).union(secondaries) & source_values(fleet, name))


def _answering_values(
    fleet: FleetView,
    name: DNSName,
    had: frozenset[str],
    after: RecordSet,
    serves: Callable[[ClusterName], bool],
    takes_traffic: Callable[[ClusterName], bool],
) -> set[str]:
    """The values of `after` at which clients would be served. `had`: the DNS name's values before the change."""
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
    """Like `_next_set`. A cluster that fails its checks joins only if the others cannot carry its clients."""
    before, failing = current_set(fleet, name), last_resorts(fleet, application)
    joining = failing.keys() - clusters_behind(fleet, name) - fleet.sources if failing else set()
    if not joining:
        return _next_set(fleet, application, name, takes_traffic, serves, carry)
    after = _next_set(
        fleet,
        application,
        name,
        lambda cluster: cluster not in joining and takes_traffic(cluster),
        serves,
        carry,
    )
    values = values_of(name, after or before)
    left = {
        owner
        for value in values
        for owner in fleet.owners.get((name.record_type, value), ())
        if serves(owner)
    }
    if left and carry(left):
        return after
    in_turn = replace(name, clusters=tuple(sorted(name.clusters, key=lambda cluster: cluster in joining)))
    return _next_set(fleet, application, in_turn, takes_traffic, serves, carry)


def _next_set(
    fleet: FleetView,
    application: Application,
    name: DNSName,
    takes_traffic: Callable[[ClusterName], bool],
    serves: Callable[[ClusterName], bool],
    carry: Callable[[Collection[ClusterName]], bool],
) -> RecordSet | None:
    """The record set after the move, or None if nothing changes."""
    before = current_set(fleet, name)
    if points_outside_fleet(fleet, name, before):
        return None
    duties = {
        cluster: TrafficDuty.SERVES if takes_traffic(cluster) else TrafficDuty.EITHER
        for cluster in name.clusters
        if cluster not in fleet.sources
    }
    by_weight = before is not None and is_steered_by_weight(name, before)
    if publishes_one(name) and not by_weight:
        duties = _with_one_successor(fleet, name, duties, serves, carry)
    after = desired_record_set(
        fleet,
        application,
        name,
        before,
        duties | dict.fromkeys(fleet.sources, TrafficDuty.SOURCE),
        may_leave=fleet.sources,
        carry=lambda clusters: carry(list(filter(serves, clusters))),
    )
    if before is not None and by_weight:
        return None if after.weights == before.weights else with_policy_ttl(name, after)
    return None if values_of(name, after) == values_of(name, before) else after


def _with_one_successor(
    fleet: FleetView,
    name: DNSName,
    duties: Duties,
    serves: Callable[[ClusterName], bool],
    carry: Callable[[Collection[ClusterName]], bool],
) -> dict[ClusterName, TrafficDuty]:
    """The duties for a name that publishes one cluster. Its clients stay, or go to the first that carries them."""
    current = values_of(name, current_set(fleet, name))
    staying = current - source_values(fleet, name)
    able = [
        cluster
        for cluster, duty in duties.items()
        if duty is TrafficDuty.SERVES and publishable(fleet, name, cluster)
    ]
    is_left = staying != current
    is_settled = any(is_served(fleet, name, value, serves) for value in staying) or (current and not is_left)
    if is_settled or not able:
        return dict.fromkeys(duties, TrafficDuty.EITHER)
    successor = next((cluster for cluster in able if is_left and carry([cluster])), able[0])
    return dict.fromkeys(duties, TrafficDuty.RESERVE) | {successor: TrafficDuty.SERVES}


def _refuse_no_serving_cluster(
    application: ApplicationName, name: DNSName, before: RecordSet | None, after: frozenset[str]
) -> Refusal:
    held = ", ".join(before.answered) if before else "nothing"
    return Refusal(
        code="empty-record-set",
        sentence=(
            f"DNS name {name.label} keeps its values ({held}), "
            "because the change would leave it without a serving cluster"
        ),
        evidence=(f"left={','.join(sorted(after)) or '-'}",),
        application=application,
        overridable=False,
    )
