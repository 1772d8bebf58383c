"""Gives each `dns` entry that names no zone the most specific DNSZone that contains its DNS name."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from failover.model.dns_names import absolute_name
from failover.model.records import SWITCHES
from failover.policy.compile import Parsed, documents_of, zones_of
from failover.policy.documents import ApplicationDocument, DNSDocument, DNSZoneDocument

ZonesByApex = Mapping[str, Sequence[str]]


def with_default_zones(parsed: Sequence[Parsed]) -> list[Parsed]:
    """An entry that no zone contains stays as it is. A switch holds only its own names, so it is never a default."""
    zones: dict[str, list[str]] = {}
    for item in documents_of(parsed, DNSZoneDocument):
        if item.document.spec.provider not in SWITCHES:
            zones.setdefault(absolute_name(item.document.spec.apex), []).append(item.document.metadata.name)
    return [
        _application(one, zones) if isinstance(one.document, ApplicationDocument) else one for one in parsed
    ]


def _application(item: Parsed, zones: ZonesByApex) -> Parsed:
    spec = item.document.spec
    if all(map(zones_of, spec.dns)):
        return item
    spec = spec.model_copy(update={"dns": [one if zones_of(one) else _entry(one, zones) for one in spec.dns]})
    return replace(item, document=item.document.model_copy(update={"spec": spec}))


def _entry(one: DNSDocument, zones: ZonesByApex) -> DNSDocument:
    name = f".{absolute_name(one.name)}"
    apex = max((apex for apex in zones if name.endswith(f".{apex}")), key=len, default="")
    return one.model_copy(update={"zones": sorted(set(zones.get(apex, ())))})
