"""Determines the `published` clusters of each application: those to which its DNS names point."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta

from failover.execution.journal.run_history import RunHistory
from failover.execution.runs.displaced import DISPLACING_RUN_KINDS
from failover.execution.runs.resolver_checks import cached_removals
from failover.model.dns_names import absolute_name, canonical_value
from failover.model.ids import ApplicationName, ClusterName, ZoneName
from failover.model.journal import Run
from failover.model.plan import clusters_relied_on
from failover.model.policy import Application, Policy
from failover.model.records import RecordSet, RecordType, ZoneState
from failover.model.snapshot import Displacement
from failover.planner.fleet_view import published_values
from failover.planner.presence import Presence

CACHED_MAX = timedelta(days=1)
"""Common resolvers keep no answer longer, whatever its TTL."""


def published_clusters(
    policy: Policy,
    desired: Iterable[RecordSet],
    zones: Mapping[ZoneName, ZoneState],
    inherited: Collection[tuple[str, str]] = (),
) -> dict[ApplicationName, frozenset[ClusterName]]:
    """Returns the clusters to which each application's DNS names point.

    Uses what runs wrote last (`desired`), or else the zone. Weights that a record's owner sets always come from the zone. If
    neither source is available, all clusters of the DNS name count. Clusters that a name does not list count if they have all
    its clients.

    `inherited`: the record sets last written before this controller started. The zone overrules them, because a restored
    journal lacks later writes.
    """
    written = {item.key: item for item in desired}
    values = published_values(policy.fleet.clusters)
    return {item.name: _published(item, written, values, zones, inherited) for item in policy.applications}


def _published(
    application: Application,
    written: Mapping[tuple[str, str], RecordSet],
    values: Mapping[tuple[RecordType, ClusterName], Sequence[str]],
    zones: Mapping[ZoneName, ZoneState],
    inherited: Collection[tuple[str, str]],
) -> frozenset[ClusterName]:
    found: set[ClusterName] = set()
    for name in application.dns:
        key = (absolute_name(name.name), name.record_type.value)
        zone = zones.get(name.zone)
        read = zone.find(key[0], name.record_type) if zone is not None else None
        zone_decides = read is not None and (read.has_owners_weights or key in inherited)
        held = read if zone_decides else written.get(key) or read
        if held is None and zone is None:
            found.update(name.clusters)
        elif held is not None:
            given = {canonical_value(name.record_type, value) for value in held.answered}
            for among in (name.clusters, application.clusters):
                if answered := [
                    one for one in among if given.intersection(values.get((name.record_type, one), ()))
                ]:
                    found.update(answered)
                    break
    return frozenset(found)


def cached_places(
    policy: Policy, runs: Iterable[Run], now: datetime
) -> frozenset[tuple[ApplicationName, ClusterName]]:
    """The clusters that a run has taken out of an application's DNS names less than the old TTL ago."""
    oldest = now - CACHED_MAX
    removed = {
        (*one.after.key, canonical_value(one.after.record_type, value))
        for one in cached_removals((run for run in runs if (run.closed_at or now) >= oldest), now)
        for value in one.values
    }
    if not removed:
        return frozenset()
    values = published_values(policy.fleet.clusters)
    return frozenset(
        (application.name, cluster)
        for application in policy.applications
        for name in application.dns
        for cluster in name.clusters
        for value in values.get((name.record_type, cluster), ())
        if (absolute_name(name.name), name.record_type.value, value) in removed
    )


def used_again(
    history: RunHistory, published: Mapping[ApplicationName, Collection[ClusterName]]
) -> frozenset[tuple[ClusterName, ApplicationName]]:
    """Clusters that await their failback, and to which a later move has sent the application's clients again.

    A DNS record that a person has put back does not count here: `status` shows it as drift.
    """

    def presence(move: Displacement, name: ApplicationName, cluster: ClusterName) -> Presence:
        later = (
            run.plan
            for run in history.runs
            if run.plan.run_kind in DISPLACING_RUN_KINDS and run.opened_at >= move.finished_at
        )
        has_clients = cluster in published.get(name, ()) and any(
            cluster in clusters_relied_on(plan, name) for plan in later
        )
        return Presence.of(moved_away=name in move.moved, has_clients=has_clients)

    return frozenset(
        (cluster, name)
        for move in history.displacements
        for name in move.moved
        for cluster in move.plan.sources
        if presence(move, name, cluster) is Presence.USED_AGAIN
    )
