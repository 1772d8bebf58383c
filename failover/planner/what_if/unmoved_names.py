"""Finds, for `failover survivability`, the DNS names that would or might keep sending clients to lost clusters.

Replacement replicas do not help if DNS cannot follow. The zone may be unreadable, the records unwritable, or the name may have
no other cluster to point to. The DNS provider's API may also be in the lost region, as Route 53's is in us-east-1.
"""

from collections.abc import Collection, Iterator
from functools import partial

from failover.model.ids import ApplicationName, ClusterName
from failover.model.members import Member, Routing
from failover.model.policy import Application
from failover.model.records import RecordSet
from failover.model.text import join_abbreviated
from failover.model.values import value_type
from failover.model.zones import DNSName
from failover.planner.fleet_view import FleetView
from failover.planner.records.record_changes import (
    clusters_behind,
    current_set,
    unreadable_zone_note,
    unwritable_refusal,
    zone_unreadable,
)

API_REGIONS = {"route53": "us-east-1"}
"""The region that hosts each DNS provider's API. Without that region, the provider accepts no changes."""


@value_type
class UnmovedName:
    """A reason why an application's traffic may not move. `certain`: clients would fail; otherwise the outcome is unknown."""

    application: ApplicationName
    sentence: str
    certain: bool
    other_release: bool = False
    """Clients would get another release, which no drill may cause."""


def unmoved_names(
    fleet: FleetView, lost: Collection[ClusterName], *, whole_region: bool
) -> Iterator[UnmovedName]:
    """Yields why DNS names may keep pointing to `lost` clusters. `whole_region`: the loss includes a region with all its cloud
    services.
    """
    for application in fleet.policy.applications:
        for name in (one for one in application.dns if any(cluster in lost for cluster in one.clusters)):
            found = partial(UnmovedName, application=application.name)
            if name.zone not in fleet.zones:
                if unreadable_zone_note(fleet, application, name) is None:
                    yield found(sentence=zone_unreadable(application.name, name.zone).sentence, certain=False)
            elif refusal := unwritable_refusal(fleet, application.name, name):
                yield found(sentence=refusal.sentence, certain=True)
            elif all(one in lost for one in _usable_clusters(fleet, name)) and clusters_behind(fleet, name):
                held = current_set(fleet, name)
                others = [
                    one.value
                    for one in (held.members if held else ())
                    if one.foreign and held and held.weight_of(one.value)
                ]
                rest = f", except {join_abbreviated(others)}, which failover does not probe" if others else ""
                sentence = (
                    f"after the loss of {join_abbreviated([one for one in name.clusters if one in lost])}, DNS name "
                    f"{name.label} of application {application.name} has nothing left to point to{rest}"
                )
                yield found(sentence=sentence, certain=not others)
            elif whole_region and (sentence := _describe_api_outage_risk(fleet, application, name, lost)):
                yield found(sentence=sentence, certain=False)


def _usable_clusters(fleet: FleetView, name: DNSName) -> list[ClusterName]:
    """Returns the DNS name's clusters, except those whose load balancer pool or routing control cannot serve."""
    held = current_set(fleet, name)
    members = held.members if held is not None and held.routing is Routing.SWITCHED else ()
    unable = {one.value for one in members if not one.records[0].weight}
    return [one for one in name.clusters if one not in unable]


def _describe_api_outage_risk(
    fleet: FleetView, application: Application, name: DNSName, lost: Collection[ClusterName]
) -> str:
    """Why nothing would move the clients of a lost cluster that lies in the region of the provider's API."""
    zone = fleet.policy.zone(name.zone)
    region, held = API_REGIONS.get(zone.provider), current_set(fleet, name)
    if region is None or held is None or (name.weighted and zone.prepare):
        return ""
    for cluster in sorted(clusters_behind(fleet, name).intersection(lost)):
        member = _routing_record(held, cluster)
        if _is_in_region(fleet, cluster, member, region) and not (
            member and all(one.watched for one in member.records)
        ):
            remedy = (
                "`failover validate --live` prints a health check to add"
                if member
                else "see `prepare` in docs/guides/dns.md"
            )
            return (
                f"the loss of {region} can also take down Route 53's API. Cluster {cluster} would "
                f"then stay in DNS name {name.label} of application {application.name}, because no "
                f"Route 53 health check would remove it: {remedy}"
            )
    return ""


def _routing_record(held: RecordSet, cluster: ClusterName) -> Member | None:
    return next((one for one in held.members if one.value == cluster), None)


def _is_in_region(fleet: FleetView, cluster: ClusterName, member: Member | None, region: str) -> bool:
    """Whether the cluster is in this cloud region, by its region name, a label, its latency region or its load balancer's host
    name.
    """
    entry, records = fleet.entries[cluster], member.records if member else ()
    names = (entry.region, *(value for _, value in entry.labels), *(one.region for one in records))
    hosts = (*entry.targets, *(target for one in records for target in one.targets))
    return region in names or any(f".{region}." in host.lower() for host in hosts)
