"""Converts Route 53's resource record sets to and from failover's: DNS names, routing policies and set identifiers."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from failover.dnszones.http.provider_records import ProviderRecords, RecordKey
from failover.dnszones.neighbours import ALIAS
from failover.dnszones.steering.routing_records import ALIAS_TTL_S, RoutingRecord
from failover.dnszones.wire.names import absolute_name
from failover.model.codec import digest
from failover.model.members import Routing
from failover.model.records import WIRE_TYPES

IDENTIFIER, IDENTIFIER_MAX = "failover:", 128
"""The prefix and maximum length of the SetIdentifier of failover's weighted records. The record's value follows the prefix, or a
digest if the value is too long.
"""

OCTAL = re.compile(r"\\([0-3][0-7]{2})")
_ROUTINGS = {"Weight": Routing.WEIGHTED, "Region": Routing.LATENCY, "Failover": Routing.FAILOVER}
_GEO_ROUTED = (
    "routed by geography, and with that routing policy Route 53 does not send "
    "all clients of a lost cluster to another cluster"
)
_UNSUPPORTED_ROUTINGS = {
    "TrafficPolicyInstanceId": "managed by a Route 53 traffic policy, and only that policy may change its records",
    "GeoLocation": _GEO_ROUTED,
    "GeoProximityLocation": _GEO_ROUTED,
    "CidrRoutingConfig": "routed by the clients' addresses, and with that routing policy Route 53 does not "
    "send all clients of a lost cluster to another cluster",
    "MultiValueAnswer": "routed by multivalue answers",
}
Item = Mapping[str, Any]


def identifier_of(value: str) -> str:
    """The SetIdentifier of the weighted record with this value."""
    plain = f"{IDENTIFIER}{value}"
    return plain if len(plain) <= IDENTIFIER_MAX else f"{IDENTIFIER}{digest(value)}"


def name_of(text: object) -> str:
    r"""The name as we write it. Route 53 escapes characters in octal (`\052` is `*`), zone files in decimal."""
    return absolute_name(OCTAL.sub(lambda found: f"\\{int(found[1], 8):03d}", str(text))).to_text()


def values_of(item: Item) -> tuple[str, ...]:
    """The values of a record; none for an alias."""
    return tuple(record["Value"] for record in item.get("ResourceRecords", ()))


def records_of(key: RecordKey, items: Sequence[Item], hosted_zone: str) -> ProviderRecords:
    """All records of one name and type."""
    name, kind = key
    routed = tuple(_routing_record(item, hosted_zone) for item in items) if kind in WIRE_TYPES else ()
    values = tuple(value for item in items for value in values_of(item))
    described, weights = (
        tuple(_describe_unwritable(items, routed)),
        tuple(int(one["Weight"]) for one in items if "Weight" in one),
    )
    if not routed and not values:
        described = tuple(f"{ALIAS}{one['AliasTarget']['DNSName']}" for one in items if "AliasTarget" in one)
    return ProviderRecords(
        name=name,
        kind=kind,
        ttl=int(items[0].get("TTL", ALIAS_TTL_S)),
        values=described or values,
        weights=() if described or not routed else weights,
        raw=tuple(dict(item) for item in items),
        routed=routed,
        described=bool(described),
        named=bool(weights)
        and any(one.identifier != identifier_of(one.targets[0]) for one in routed if one.targets),
    )


def switched_item(item: Item, record: RoutingRecord) -> Item:
    """The record with another weight or health check, and every other field as it is."""
    if record.routing is Routing.WEIGHTED:
        return {**item, "Weight": record.weight}
    rest = {field: value for field, value in item.items() if field != "HealthCheckId"}
    return {**rest, "HealthCheckId": record.check} if record.check else rest


def _routing_record(item: Item, hosted_zone: str) -> RoutingRecord:
    alias = item.get("AliasTarget", {})
    other = next((words for field, words in _UNSUPPORTED_ROUTINGS.items() if field in item), "")
    return RoutingRecord(
        record_type=item["Type"],
        identifier=item.get("SetIdentifier", ""),
        targets=(name_of(alias["DNSName"]),) if alias else values_of(item),
        ttl=int(item.get("TTL", ALIAS_TTL_S)),
        routing=None if other else next((one for field, one in _ROUTINGS.items() if field in item), None),
        other=other,
        weight=int(item.get("Weight", 1)),
        check=item.get("HealthCheckId", ""),
        secondary=item.get("Failover") == "SECONDARY",
        alias=bool(alias),
        in_zone=alias.get("HostedZoneId") == hosted_zone.rpartition("/")[2],
        watches_target=bool(alias.get("EvaluateTargetHealth")),
        region=item.get("Region", ""),
    )


def _describe_unwritable(items: Sequence[Item], routed: Sequence[RoutingRecord]) -> Iterator[str]:
    """Descriptions of the records that failover cannot write anew. They are shown, and never replaced."""
    targets = [one.targets for one in routed]
    for item, record in zip(items, routed, strict=False):
        if instance := item.get("TrafficPolicyInstanceId"):
            yield f"record managed by the Route 53 traffic policy instance {instance}"
        elif record.alias:
            yield f"{ALIAS}{record.targets[0]}"
        elif record.other or record.routing not in (None, Routing.WEIGHTED):
            yield f"{record.routing or next(field for field in _UNSUPPORTED_ROUTINGS if field in item)} record {record.identifier}"
        elif record.routing is None and record.check:
            yield "record with a health check"
        elif record.routing and len(record.targets) > 1:
            yield f"weighted record {record.identifier} with {len(record.targets)} values instead of one"
        elif record.targets and targets.count(record.targets) > 1:
            yield f"weighted record {record.identifier} with the same value as another record"
