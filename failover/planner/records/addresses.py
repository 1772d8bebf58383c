"""Decides which of a cluster's addresses a DNS name may publish: those of the name's endpoint that are not known to fail."""

from collections.abc import Collection, Iterator

from failover.model.dns_names import canonical_value
from failover.model.endpoints import endpoint_of, endpoint_subject, endpoint_values
from failover.model.ids import ClusterName
from failover.model.plan import RunKind
from failover.model.policy import Application, ClusterEntry
from failover.model.verdict import DeadAddress, Judgement
from failover.model.zones import DNSName
from failover.planner.fleet_view import FleetView


def dead_addresses_of(
    judgement: Judgement, application: Application, entry: ClusterEntry
) -> Iterator[DeadAddress]:
    """The cluster's dead addresses, without those that only another application's probe or port found."""
    for dead in judgement.dead_addresses:
        if dead.subject.cluster == entry.name and (
            dead.subject.application in (None, application.name)
            or dead.subject == endpoint_subject(application, entry, dead.address)
        ):
            yield dead


def dead_values(
    judgement: Judgement,
    application: Application,
    name: DNSName,
    entry: ClusterEntry,
    *,
    starting: bool = False,
) -> frozenset[str]:
    """The cluster's values that are known to fail the clients of this name.

    `starting`: the application has had no ready replica there. Its own load balancer then fails as a whole, which proves nothing.
    """
    dead = {one.address for one in dead_addresses_of(judgement, application, entry)}
    if not dead:
        return frozenset()
    way = endpoint_of(name, entry)
    if way.probed and dead.issuperset(way.probed):
        if starting:
            return frozenset()
        dead |= {entry.name, *way.targets}
    return frozenset(canonical_value(name.record_type, one) for one in dead).intersection(
        endpoint_values(entry, name.record_type)
    )


def failing_values(fleet: FleetView, name: DNSName) -> frozenset[str]:
    """The `dead_values` of all the name's clusters, unless a person doubts the probes."""
    judgement = fleet.snapshot.judgement
    if not judgement.dead_addresses or "dead-endpoint" in fleet.request.overrides:
        return frozenset()
    application = fleet.publisher_of(name)
    if application is None:
        return frozenset()
    return frozenset(
        value
        for cluster in {one.subject.cluster for one in judgement.dead_addresses} & fleet.entries.keys()
        for value in dead_values(
            judgement,
            application,
            name,
            fleet.entries[cluster],
            starting=_is_starting(fleet, application, cluster),
        )
    )


def _is_starting(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    used = {one.ref for one in application.workloads if fleet.has_run(application.name, one)}
    states = (
        fleet.state(cluster, ref) for ref in application.workloads_at(cluster) if ref in used or not used
    )
    return not all(one and one.ready for one in states) or fleet.just_started(application, cluster)


def suspended_values(fleet: FleetView, name: DNSName) -> frozenset[str]:
    """The values of the clusters whose address is suspended, or is returning in stages. Other runs give them no more clients."""
    known = fleet.snapshot.suspensions
    if not known or (application := fleet.publisher_of(name)) is None:
        return frozenset()
    found = (known.get((application.name, cluster)) for cluster in name.clusters)
    return frozenset(
        value for one in found if one and one.active for value in fleet.published.of(name, one.cluster)
    )


def publishable(fleet: FleetView, name: DNSName, cluster: ClusterName) -> tuple[str, ...]:
    """The values that a run may add for a cluster."""
    failing = failing_values(fleet, name) | suspended_values(fleet, name)
    return tuple(one for one in fleet.published.of(name, cluster) if one not in failing)


def misdirected(fleet: FleetView, name: DNSName, values: Collection[str]) -> frozenset[str]:
    """Those of the values that lead to a cluster through another endpoint than the name's."""
    return frozenset(
        value
        for value in values
        if (owners := fleet.owners.get((name.record_type, value)))
        and not any(value in fleet.published.of(name, one) for one in owners)
    )


def removed_by_sync(
    fleet: FleetView, name: DNSName, values: Collection[str], wanted: Collection[str]
) -> frozenset[str]:
    """Those of the values that fail or are misdirected, if this plan is a sync. Other runs move only whole clusters.

    A misdirected value stays until a working one of the same cluster is `wanted`.
    """
    if fleet.request.run_kind is not RunKind.SYNC:
        return frozenset()
    return failing_values(fleet, name).intersection(values) | {
        value
        for value in misdirected(fleet, name, values)
        for cluster in fleet.owners[name.record_type, value]
        if any(one in wanted for one in publishable(fleet, name, cluster))
    }
