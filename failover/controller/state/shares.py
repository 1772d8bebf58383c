"""Computes, from one status, each cluster's share of an application's traffic and its failing share."""

from collections.abc import Mapping, Sequence

from failover.model.dns_names import canonical_value
from failover.model.endpoints import PublishedValues
from failover.model.policy import Application
from failover.model.service import ServiceState
from failover.model.traffic_history import SharePoint
from failover.status.document import ApplicationRow, PlaceRow, RecordRow

DnsShares = Mapping[str, float] | None
"""By cluster, without those that DNS does not name. None if a zone was never read, or the application has no DNS name."""


def dns_shares(application: Application, records: Sequence[RecordRow], values: PublishedValues) -> DnsShares:
    """Each DNS name counts the same. An address that belongs to no cluster keeps its share, so the sum may be below 1."""
    if not records or not all(one["known"] for one in records):
        return None
    found: dict[str, float] = {}
    names = [(name, row) for name, row in zip(application.dns, records, strict=True) if row["values"]]
    for name, row in names:
        weights = row.get("shares") or dict.fromkeys(row["values"], 1)
        total, owners = sum(weights.values()) * len(names), dict[str, list[str]]()
        for cluster in name.clusters:
            for value in values.of(name, cluster):
                owners.setdefault(value, []).append(cluster)
        for value, weight in weights.items():
            behind = owners.get(canonical_value(name.record_type, value), ()) if weight else ()
            for owner in behind:
                found[owner] = found.get(owner, 0.0) + weight / total / len(behind)
    return {cluster: round(share, 4) for cluster, share in found.items()}


def share_points(row: ApplicationRow, by_dns: DnsShares, at: float) -> dict[str, SharePoint]:
    """Uses request rates only while every cluster with clients reports some: a dead cluster counts no request that it loses."""
    places = row["clusters"]
    rates = {one["cluster"]: one["metrics"].get("total_per_s", 0.0) for one in places if "metrics" in one}
    total = sum(rates.values())
    counted = total > 0 and all(
        rates.get(one["cluster"]) for one in places if one.get("published" if row["records"] else "service")
    )
    shares = {name: round(rate / total, 4) for name, rate in rates.items()} if counted else by_dns
    return {
        one["cluster"]: SharePoint(
            at, None if shares is None else shares.get(one["cluster"], 0.0), _failing_share(one), counted
        )
        for one in places
    }


def _failing_share(place: PlaceRow) -> float | None:
    rates = place.get("metrics")
    counted = None
    if rates and (total := rates.get("total_per_s")):
        counted = round(min(1.0, rates["failed_per_s"] / total), 3)
    if "failure" in place:
        return max(filter(None, (place["failure"]["share"], counted)), default=None)
    return 0.0 if counted is None and place.get("service") == ServiceState.SERVING else counted
