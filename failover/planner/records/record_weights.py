"""Plans traffic moves by changing record weights, for DNS names whose owner chose the weights.

These are names with uneven weights, and steered names, whose records another tool such as Terraform owns. To move clients out
of `east`, failover sets its weight to 0 and remembers the baseline weight in the record set's `resting` field, for the
failback. A standby record normally gets no clients, and is activated when failover gives it weight. `held` is the current
record set, and the sources are the clusters being left.
"""

from collections.abc import Callable, Collection
from fractions import Fraction

from failover.model.ids import ClusterName
from failover.model.members import Routing, Weight
from failover.model.policy import Application
from failover.model.record_families import has_uneven_families, switched_off_weights
from failover.model.records import FULL_WEIGHT, RecordSet, RecordType
from failover.planner.fleet_view import FleetView
from failover.planner.records.weight_edits import scaled_weight, switched_off, with_weights

WEIGHT_MAX = 255
"""The highest weight that every provider takes."""


def is_weighted(held: RecordSet) -> bool:
    """Whether the weights divide the clients. Other routing records are only on or off."""
    return held.routing in (None, Routing.WEIGHTED)


def is_normally_off(held: RecordSet, value: str) -> bool:
    """Whether the value is a standby record that gets clients only once failover activates it. A secondary record is normally on."""
    if held.routing is Routing.SWITCHED:
        return held.is_standby(value) and not held.baseline_weight(value)
    return is_weighted(held) and held.is_standby(value)


def default_weight(held: RecordSet, own: Collection[str]) -> Weight:
    """Returns the weight for a cluster that is new to a DNS name with `weights: true`: the mean of the other clusters' baseline
    weights.
    """
    weights = [weight for value in own if (weight := held.baseline_weight(value))]
    return max(1, round(sum(weights) / len(weights))) if weights else FULL_WEIGHT


def activated_standbys(held: RecordSet) -> list[str]:
    """Returns the standby values that are normally off and are on now."""
    return [value for value in held.values if is_normally_off(held, value) and held.weight_of(value)]


def group_by_rank(held: RecordSet, values: Collection[str]) -> list[list[str]]:
    """Groups these load balancer pools or routing controls by rank, leaving out those that cannot serve."""
    able = [one for one in held.members if one.value in values and one.records[0].weight]
    return [[one.value for one in able if one.rank == rank] for rank in sorted({one.rank for one in able})]


def standby_weights(held: RecordSet, standbys: Collection[str]) -> dict[str, Weight]:
    """Divides the switched-off weight among these standby records.

    At a global load balancer or routing control, the records of one rank get their own weights instead: the rank that is on, or
    else the first.
    """
    gone = sum(max(0, one.weight - held.weight_of(one.value)) for one in held.resting)
    if not gone or not standbys:
        return {}
    if held.routing is Routing.SWITCHED:
        turns = group_by_rank(held, standbys)
        due = [turn for turn in turns if any(map(held.weight_of, turn))] or turns[:1]
        return {
            one.value: one.records[0].weight for one in held.members if any(one.value in turn for turn in due)
        }
    if has_uneven_families(held.members):
        gone = max(switched_off_weights(held.members, held.weights_by_value).values())
    each = scaled_weight(gone, Fraction(1, len(standbys))) or 1
    return dict.fromkeys(standbys, min(each, max(WEIGHT_MAX, *map(held.baseline_weight, held.values))))


def cap_standby_weights(held: RecordSet) -> RecordSet:
    """Returns the record set in which activated standby records have no more weight than is still switched off."""
    most = standby_weights(held, activated_standbys(held))
    return with_weights(
        held,
        switched_off(held, activated_standbys(held))
        | {value: min(one, held.weight_of(value)) for value, one in most.items()},
    )


def cluster_values(fleet: FleetView, held: RecordSet) -> dict[str, tuple[ClusterName, ...]]:
    """The values that lead to clusters, each with its clusters."""
    found = {value: fleet.owners.get((held.record_type, value), ()) for value in held.values}
    return {value: clusters for value, clusters in found.items() if clusters}


def with_needed_standbys(
    held: RecordSet, standbys: Collection[str], suffices: Callable[[RecordSet], bool]
) -> RecordSet:
    """Activates these standby records, unless the record set `suffices` without. Of several ranks, the first that does
    so.
    """
    if set(standbys) <= set(activated_standbys(held)) or suffices(held):
        return held
    turns = group_by_rank(held, standbys) if held.routing is Routing.SWITCHED else [list(standbys)]
    tried = [with_weights(held, standby_weights(held, {*turn, *activated_standbys(held)})) for turn in turns]
    if len(tried) < 2:
        return tried[0] if tried else held
    return next(filter(suffices, tried), tried[0])


def standby_clusters(fleet: FleetView, application: Application) -> frozenset[ClusterName]:
    """Returns the clusters that have a standby record for the application and get clients from none of its DNS names."""
    idle, answered = set[ClusterName](), set[ClusterName]()
    for name in application.dns:
        held = fleet.record_sets.get((name.zone, name.name, name.record_type.value))
        for value, clusters in cluster_values(fleet, held).items() if held and held.weights else ():
            if held and value in held.answered:
                answered.update(clusters)
            elif held and held.is_standby(value):
                idle.update(clusters)
    return frozenset(idle - answered)


def standby_order(fleet: FleetView, application: Application) -> dict[ClusterName, int]:
    """Returns the order, from 1, in which standby clusters are used.

    At a global load balancer or routing control the order follows the rank, and a cluster that cannot serve is last.
    """
    found = dict.fromkeys(standby_clusters(fleet, application), 1)
    for name in application.dns:
        held = fleet.record_sets.get((name.zone, name.name, name.record_type.value))
        if held is not None and held.routing is Routing.SWITCHED:
            turns = group_by_rank(held, found.keys() - fleet.sources)
            for one in found.keys() & set(held.values):
                turn = next((at for at, values in enumerate(turns) if one in values), len(turns))
                found[one] = max(found[one], 1 + turn)
    return found


def client_shares(fleet: FleetView, application: Application, held: RecordSet) -> dict[str, Fraction]:
    """The share of clients that each value gets. Under latency routing it is taken to be that of the replicas that ran."""
    if held.record_type is not RecordType.STEERED:
        return held.shares()
    replicas = {
        str(cluster): sum(
            max(0, state.wanted - fleet.spare(cluster, ref))
            for ref in application.workloads_at(cluster)
            if (state := fleet.state(cluster, ref)) is not None
        )
        for cluster in application.clusters
    }
    return held.shares(replicas)


def shares_sentence(fleet: FleetView, application: Application, held: RecordSet) -> str:
    """Describes the resulting shares, for example `after this change, shop.example. splits its traffic: 60 % to south-1, 40 % to
    west-1`.
    """
    shares = client_shares(fleet, application, held)
    if held.by_place and len(shares) > 1:
        return (
            f"after this change, {held.label} sends its clients to {', '.join(shares)} by "
            "client location, so the traffic shares are unknown"
        )
    told = ", ".join(f"{round(100 * share)} % to {value}" for value, share in shares.items())
    assumed = (
        ", assuming that latency routing divides clients in proportion to the previous replica counts"
        if held.routing is Routing.LATENCY and len(shares) > 1
        else ""
    )
    return f"after this change, {held.label} splits its traffic: {told}{assumed}"
