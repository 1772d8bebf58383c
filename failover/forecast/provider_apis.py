"""Finds the traffic providers whose API may be lost with a region, as Route 53's is with us-east-1. No plan shows that."""

from collections.abc import Collection, Iterator

from failover.forecast.outcome import Obstacle
from failover.model.ids import ClusterName
from failover.model.members import Member
from failover.model.policy import Application
from failover.model.records import RecordSet
from failover.model.zones import DNSName
from failover.planner.fleet_view import FleetView
from failover.planner.records.record_changes import (
    clusters_behind,
    current_set,
)

API_REGIONS = {"route53": "us-east-1"}
"""The region that hosts each DNS provider's API. Without that region, the provider accepts no changes."""


def api_outage_risks(fleet: FleetView, lost: Collection[ClusterName]) -> Iterator[Obstacle]:
    """Yields the DNS names that may keep pointing to `lost` clusters, if their region fails with all its cloud services."""
    for application in fleet.policy.applications:
        for name in application.dns:
            if name.zone in fleet.zones and (
                sentence := _describe_api_outage_risk(fleet, application, name, lost)
            ):
                yield Obstacle(application=application.name, sentence=sentence, certain=False)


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


def provider_notes(fleet: FleetView) -> Iterator[str]:
    """Yields a warning for each used Global Accelerator zone, whose API runs in one region only, whether or not a cluster is
    there.
    """
    used = {name.zone for one in fleet.policy.applications for name in one.dns}
    for zone in (
        one for one in fleet.policy.zones if one.provider == "global-accelerator" and one.name in used
    ):
        yield (
            f"zone {zone.name}: Global Accelerator's API runs only in us-west-2. If that region is lost, "
            "failover still replaces replicas, but cannot change traffic dials. Only the accelerator's "
            "own health checks then move new connections, even to a region whose dial is 0. A cluster "
            "that passes those checks keeps its traffic"
        )
