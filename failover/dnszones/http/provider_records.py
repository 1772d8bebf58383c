"""Holds the records of one DNS name and type as a provider's API lists them, and converts them to a `RecordSet`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import dns.exception
import dns.name
import dns.rdata
import dns.rdataclass
import dns.rdatatype
import dns.rrset

from failover.dnszones.address_hints import HTTPS
from failover.dnszones.steering.routing_records import RoutingRecord
from failover.dnszones.wire.names import absolute_name, canonical_value, fence_name, fence_of
from failover.model.errors import TargetError
from failover.model.ids import ApplicationName
from failover.model.records import WIRE_TYPES, FenceRecord, RecordSet, RecordType

RecordKey = tuple[str, str]

LISTED = frozenset({*WIRE_TYPES, "TXT", HTTPS, "SVCB", "NS"})
"""The record types that are read: managed types, TXT for fences and markers, and others that affect where clients go."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProviderRecords:
    """The records of one name and type.

    `raw` holds the provider's objects, which a deletion must repeat exactly. `values` are spelled as the provider spells them.
    If `described`, failover cannot recreate the records (an alias, a geographic policy), and `values` only describe them.

    `routed` has the same records as routing records, for a name with `steer: true`. `unwritable` says why failover must not
    change them. For `named`, see `RecordSet`.
    """

    name: str
    kind: str
    ttl: int
    values: tuple[str, ...]
    weights: tuple[int, ...] = ()
    raw: tuple[Any, ...] = ()
    routed: tuple[RoutingRecord, ...] = ()
    described: bool = False
    named: bool = False
    unwritable: str = ""

    def record_set(self) -> RecordSet:
        """The canonical record set: sorted values, each with its weight."""
        plain = RecordSet(name=self.name, record_type=RecordType(self.kind), ttl=self.ttl, values=self.values)
        if self.described or self.unwritable:
            return replace(
                plain, values=tuple(sorted(self.values)), unwritable=self.unwritable or self._why_unwritable()
            )
        weights = dict(
            zip((_text(plain, index) for index in range(len(self.values))), self.weights, strict=False)
        )
        values = tuple(sorted(_text(plain, index) for index in range(len(self.values))))
        return RecordSet(
            name=self.name,
            record_type=plain.record_type,
            ttl=self.ttl,
            values=values,
            weights=tuple(weights[value] for value in values) if self.weights else (),
            named=self.named,
        )

    def _why_unwritable(self) -> str:
        steerable = all(one.routing for one in self.routed)
        remedy = (
            "set `steer: true` for the DNS name in the policy"
            if steerable
            else "replace the existing record with plain records, or create a weighted "
            "record for each cluster and set `steer: true`"
        )
        first = self.values[0]
        return f"the existing record is {'an' if first[0] in 'aeiou' else 'a'} {first}, which failover never replaces: {remedy}"

    def fence(self, application: ApplicationName) -> FenceRecord:
        """Parses this TXT record as a fence, which names the leading controller. Foreign text gives the owner UNREADABLE_OWNER."""
        rrset = dns.rrset.RRset(absolute_name(self.name), dns.rdataclass.IN, dns.rdatatype.TXT)
        for value in self.values:
            try:
                rrset.add(dns.rdata.from_text(dns.rdataclass.IN, dns.rdatatype.TXT, value))
            except dns.exception.DNSException:
                rrset.add(dns.rdata.from_text(dns.rdataclass.IN, dns.rdatatype.TXT, '"unreadable"'))
        return fence_of(rrset, application)


def _text(record_set: RecordSet, index: int) -> str:
    """Returns one value in canonical form, or unchanged if it is invalid."""
    try:
        return canonical_value(record_set, index)
    except TargetError:
        return record_set.values[index]


def fences_of(
    listed: Mapping[RecordKey, ProviderRecords], applications: Sequence[ApplicationName], apex: dns.name.Name
) -> tuple[FenceRecord, ...]:
    """The existing fences of these applications."""
    found = []
    for application in dict.fromkeys(applications):
        item = listed.get((fence_key(application, apex)[0], "TXT"))
        if item is not None:
            found.append(item.fence(application))
    return tuple(found)


def fence_key(application: ApplicationName, apex: dns.name.Name) -> RecordKey:
    """The name and type of an application's fence."""
    return fence_name(application, apex).to_text(), "TXT"
