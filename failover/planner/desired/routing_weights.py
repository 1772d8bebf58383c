"""Turns the clusters' duties into the record set of a DNS name. Moves, failbacks, deploys, repairs and `status` all ask
here.

A name without weights gains and loses values. Other names have baseline weights that a tool or a person has chosen.
A record keeps its baseline weight unless the application was moved away from its cluster. For example, Terraform's weight 70
for `east` is 0 during a drain, and 70 again after the failback. A standby record normally gets no traffic: it is either off
until failover raises its weight, or a secondary that the DNS provider falls back to.

`held` is the record set now in the zone, and `held.resting` has the saved baseline weights. `duties` says for each cluster
whether it should get clients.
"""

from collections.abc import Callable, Collection

from failover.model.ids import ClusterName
from failover.model.members import Weight
from failover.model.policy import Application
from failover.model.records import RecordSet
from failover.model.zones import DNSName
from failover.planner.desired.names import Duties, TrafficDuty, desired_values
from failover.planner.fleet_view import FleetView
from failover.planner.records.addresses import (
    failing_values,
    misdirected,
    publishable,
    removed_by_sync,
    suspended_values,
)
from failover.planner.records.record_changes import current_set, is_steered_by_weight, record_set, values_of
from failover.planner.records.record_weights import (
    activated_standbys,
    cap_standby_weights,
    cluster_values,
    default_weight,
    is_normally_off,
    standby_weights,
    with_needed_standbys,
)
from failover.planner.records.weight_edits import switched_off, with_weights, without


def desired_answers(
    fleet: FleetView, application: Application, name: DNSName, duties: Duties
) -> frozenset[str]:
    """Return the values that a DNS name should resolve to, whether it has plain or routing records."""
    held = current_set(fleet, name)
    if name.steered and held is None:
        return frozenset()
    return values_of(name, desired_record_set(fleet, application, name, held, duties))


def desired_record_set(
    fleet: FleetView,
    application: Application,
    name: DNSName,
    held: RecordSet | None,
    duties: Duties,
    *,
    may_leave: Collection[ClusterName] | None = None,
    carry: Callable[[Collection[ClusterName]], bool] | None = None,
) -> RecordSet:
    """The record set that `held` becomes under these duties.

    * Values that belong to no cluster stay. So do the last values, until some cluster can serve, unless they are a
      move's.
    * `may_leave`: the only clusters that may lose their clients; None for all.
    * `carry(clusters)`: whether these clusters need no standby record beside them. By default, any that serves will do.
    """
    if held is None or not is_steered_by_weight(name, held):
        return record_set(name, desired_values(fleet, name, held, duties, may_leave))
    wanted, standbys = _wanted_weights(fleet, application, name, held, duties, may_leave)
    own = cluster_values(fleet, held)
    after = cap_standby_weights(with_weights(held, wanted, default_weight(held, own)))

    def suffices(records: RecordSet) -> bool:
        if carry is None:
            return _is_served(fleet, records, duties)
        owners = cluster_values(fleet, records)
        return carry({cluster for value in records.answered for cluster in owners.get(value, ())})

    after = with_needed_standbys(after, standbys, suffices)
    if TrafficDuty.SOURCE in duties.values():
        return after
    if not _is_served(fleet, after, duties):  # a secondary still returns: the provider may fail over to it
        secondaries = {value: weight for value, weight in wanted.items() if _is_secondary(held, value)}
        return with_weights(held, secondaries) if secondaries else held
    if held.steered:
        return after
    unlisted = [value for value, clusters in own.items() if set(clusters).isdisjoint(name.clusters)]
    return without(after, [value for value in unlisted if not after.weight_of(value)])


def _is_secondary(held: RecordSet, value: str) -> bool:
    return held.is_standby(value) and not is_normally_off(held, value)


def _wanted_weights(
    fleet: FleetView,
    application: Application,
    name: DNSName,
    held: RecordSet,
    duties: Duties,
    may_leave: Collection[ClusterName] | None,
) -> tuple[dict[str, Weight], list[str]]:
    """The weights that the duties ask for, and the standby records that could take clients."""
    own = cluster_values(fleet, held)
    usual = default_weight(held, own)

    def is_left(cluster: ClusterName) -> bool:
        return duties.get(cluster) is TrafficDuty.SOURCE

    def is_home(cluster: ClusterName) -> bool:
        here = cluster in fleet.sources or (cluster, application.name) not in fleet.snapshot.away
        return here and fleet.serves(cluster) and not is_left(cluster)

    def leaves(cluster: ClusterName) -> bool:
        due = duties[cluster].leaves if cluster in name.clusters else not held.steered
        return due and (may_leave is None or cluster in may_leave)

    def serves(cluster: ClusterName) -> bool:
        return (
            duties[cluster] is TrafficDuty.SERVES
            if cluster in name.clusters
            else held.steered and is_home(cluster)
        )

    wanted: dict[str, Weight] = {
        value: usual
        for cluster in name.clusters
        if serves(cluster) and not held.steered
        for value in publishable(fleet, name, cluster)
        if value not in own
    }
    overwritten = {one.value for one in held.resting if one.overwritten}
    for value, clusters in own.items():
        home = all(map(is_home, clusters))
        if all(map(is_left, clusters)):
            wanted |= switched_off(held, (value,))
        elif _is_secondary(held, value):  # it rests switched on, also without replicas
            wanted |= {value: held.baseline_weight(value)} if home else {}
        elif all(map(leaves, clusters)):
            wanted |= switched_off(held, (value,))
        elif (any(map(serves, clusters)) and not held.is_standby(value)) or (home and value in overwritten):
            wanted[value] = held.baseline_weight(value)
    unfit = (
        failing_values(fleet, name) | suspended_values(fleet, name) | misdirected(fleet, name, own)
    ).intersection(own)
    wanted |= {value: min(wanted[value], held.weight_of(value)) for value in unfit if value in wanted}
    in_use = {
        value for value in (*own, *wanted) if (wanted[value] if value in wanted else held.weight_of(value))
    }
    wanted |= switched_off(held, removed_by_sync(fleet, name, own, in_use))
    standbys = [value for value in own if is_normally_off(held, value) and any(map(serves, own[value]))]
    return wanted, [value for value in standbys if value not in unfit]


def _is_served(fleet: FleetView, after: RecordSet, duties: Duties) -> bool:
    """Whether some of its clients reach a cluster that is not known to fail them."""
    own = cluster_values(fleet, after)
    clusters = (cluster for value in after.answered for cluster in own.get(value, ()))
    return any(
        not fleet.kind(one).no_longer_serves and not duties.get(one, TrafficDuty.EITHER).leaves
        for one in clusters
    )


def reenabled_by_others(
    fleet: FleetView, application: Application, held: RecordSet, duties: Duties
) -> list[str]:
    """The values of evacuated and drained clusters that somebody else has switched on."""
    remembered = {one.value: one for one in held.resting}
    written = next((one for one in fleet.snapshot.written if one.key == held.key and one.weights), None)

    def by_others(value: str, clusters: tuple[ClusterName, ...]) -> bool:
        if value in remembered:
            return remembered[value].overwritten
        if written is not None and value in written.values:
            return not written.weight_of(value)
        return value in held.answered and all(
            duties.get(one) in (TrafficDuty.EMPTY, TrafficDuty.TORN) for one in clusters
        )

    return [
        value
        for value, clusters in cluster_values(fleet, held).items()
        if held.weight_of(value)
        and all((one, application.name) in fleet.snapshot.away for one in clusters)
        and by_others(value, clusters)
    ]


def disable_again(fleet: FleetView, application: Application, held: RecordSet, duties: Duties) -> RecordSet:
    """Return the record set with the values from `reenabled_by_others` turned off again, and raised standby weights kept or restored.

    Return the set unchanged if nothing would serve afterwards.
    """
    on = reenabled_by_others(fleet, application, held, duties)
    if not on:
        return held
    after = with_weights(held, switched_off(held, on))
    ready = [
        value
        for value, clusters in cluster_values(fleet, held).items()
        if is_normally_off(held, value) and any(duties.get(one) is TrafficDuty.SERVES for one in clusters)
    ]
    if _is_served(fleet, after, duties):
        ready = [one.value for one in held.resting if one.overwritten and one.value in ready]
    after = with_weights(after, standby_weights(after, {*ready, *activated_standbys(after)}) if ready else {})
    return after if _is_served(fleet, after, duties) else held
