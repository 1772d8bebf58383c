"""Routing policies of the Cloud DNS fake: how the API lists them, and which addresses a DNS query gets.

A policy is weighted round robin (`wrr`), by location (`geo`), or failover (`primaryBackup`). It consists of "items": groups of
addresses, each with a weight or location. The `asker` is the DNS client. The source is Google's discovery document `dns.v1`,
schema RRSetRoutingPolicy.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Any

from failover.lab.providers.shared import RecordKey, ServedRecords, region_distance

RoutingJson = Mapping[str, Any]
Choices = tuple[tuple[float, tuple[str, ...]], ...]

POLICIES = ("wrr", "geo", "primaryBackup")
_KIND_OF_FIELD = {
    "routingPolicy": "dns#rRSetRoutingPolicy",
    "wrr": "dns#rRSetRoutingPolicyWrrPolicy",
    "wrr.items": "dns#rRSetRoutingPolicyWrrPolicyWrrPolicyItem",
    "geo": "dns#rRSetRoutingPolicyGeoPolicy",
    "geo.items": "dns#rRSetRoutingPolicyGeoPolicyGeoPolicyItem",
    "primaryBackup": "dns#rRSetRoutingPolicyPrimaryBackupPolicy",
    "backupGeoTargets": "dns#rRSetRoutingPolicyGeoPolicy",
    "backupGeoTargets.items": "dns#rRSetRoutingPolicyGeoPolicyGeoPolicyItem",
    "internalLoadBalancers": "dns#rRSetRoutingPolicyLoadBalancerTarget",
}


def items_of(policy: RoutingJson) -> list[RoutingJson]:
    """The items of a routing policy. The primary targets of `primaryBackup` are its first one."""
    if (pair := policy.get("primaryBackup")) is not None:
        backups = pair.get("backupGeoTargets", {}).get("items", [])
        return [{"healthCheckedTargets": pair.get("primaryTargets", {})}, *backups]
    return list(policy.get("wrr", policy.get("geo", {})).get("items", []))


def values_of(item: RoutingJson, unhealthy: Collection[str] = ()) -> tuple[str, ...]:
    """The values of a plain record set or of an item, without the health-checked targets that are `unhealthy`."""
    targets = item.get("healthCheckedTargets", {})
    internal = (one.get("ipAddress", "") for one in targets.get("internalLoadBalancers", ()))
    checked = (*internal, *targets.get("externalEndpoints", ()))
    return (*item.get("rrdatas", ()), *(one for one in checked if one not in unhealthy))


def as_listed(rrset: RoutingJson) -> dict[str, Any]:
    """A record set as the API lists it: every part has its `kind`, lists of values may be empty, and weights are floats."""
    always = {"kind": "dns#resourceRecordSet", "rrdatas": [], "signatureRrdatas": []}
    return {**always, **_listed_part(rrset, "")}


def _listed_part(value: Any, field: str) -> Any:
    if isinstance(value, list):
        return [_listed_part(item, field) for item in value]
    if not isinstance(value, Mapping):
        return float(value) if field == "weight" else value
    found = {
        key: _listed_part(item, f"{field}.items" if key == "items" else key) for key, item in value.items()
    }
    if field.endswith(".items"):
        found = {"rrdatas": [], "signatureRrdatas": [], **found}
    return {**found, "kind": _KIND_OF_FIELD[field]} if field in _KIND_OF_FIELD else found


def served(
    rrsets: Iterable[RoutingJson], *, apex: str, unhealthy: Collection[str] = (), asker_region: str = ""
) -> dict[RecordKey, ServedRecords]:
    """The records served to a DNS client in `asker_region`. The weights of the choices add up to 1."""
    found: dict[RecordKey, ServedRecords] = {}
    for one in rrsets:
        if one["name"] == apex and one["type"] in ("NS", "SOA"):
            continue
        choices: Choices = ((1, values_of(one)),)
        if (policy := one.get("routingPolicy")) is not None:
            choices = _choices(policy, unhealthy, asker_region) or _choices(policy, (), asker_region)
        found[(one["name"], one["type"])] = ServedRecords(ttl=one["ttl"], choices=choices)
    return found


def _choices(policy: RoutingJson, unhealthy: Collection[str], asker_region: str) -> Choices:
    """Return the possible DNS answers as (share of queries, values). The result is empty if all candidates are unhealthy."""
    if "wrr" in policy:
        return _by_weight(items_of(policy), unhealthy)
    if "geo" in policy:
        return _nearest(policy["geo"], unhealthy, asker_region)
    pair = policy["primaryBackup"]
    primary = values_of(items_of(policy)[0], unhealthy)
    backup = _nearest(pair["backupGeoTargets"], unhealthy, asker_region)
    if not primary:
        return backup
    trickle = pair.get("trickleTraffic", 0) if backup else 0
    both = ((1 - trickle, primary), *((trickle, values) for _, values in backup))
    return tuple(choice for choice in both if choice[0] > 0)


def _by_weight(items: Iterable[RoutingJson], unhealthy: Collection[str]) -> Choices:
    """Divide the answers among healthy items by weight. If all weights are 0, which Google does not document, shares are equal."""
    healthy = [(one.get("weight", 0), values) for one in items if (values := values_of(one, unhealthy))]
    weighty = [choice for choice in healthy if choice[0] > 0] or [(1, values) for _, values in healthy]
    total = sum(weight for weight, _ in weighty)
    return tuple((weight / total, values) for weight, values in weighty)


def _nearest(geo: RoutingJson, unhealthy: Collection[str], asker_region: str) -> Choices:
    """The nearest healthy item. With `enableFencing`, the nearest one whatever its health."""
    items = sorted(geo["items"], key=lambda one: region_distance(one["location"], asker_region))
    if geo.get("enableFencing"):
        return ((1, values_of(items[0], unhealthy) or values_of(items[0])),)
    return tuple((1, values) for one in items if (values := values_of(one, unhealthy)))[:1]
