"""Converts DNS names, record sets and fences between failover's types and dnspython's, in a canonical spelling that can be
compared.

A fence is a TXT record, one for each application or database, by which a zone rejects changes from a former leader.
"""

from dataclasses import replace
from functools import lru_cache
from ipaddress import ip_address

import dns.exception
import dns.name
import dns.rdata
import dns.rdataclass
import dns.rdatatype
import dns.rdtypes.ANY.TXT
import dns.rrset

from failover.model import dns_names
from failover.model.errors import Rejected
from failover.model.fences import UNREADABLE_OWNER
from failover.model.ids import ApplicationName, Epoch
from failover.model.members import Weight
from failover.model.records import WIRE_TYPES, FenceRecord, RecordSet, RecordType

FENCE_LABEL = "_failover-fence"


@lru_cache(maxsize=8192)
def absolute_name(text: str) -> dns.name.Name:
    """The absolute name in lower case; the final dot may be missing. Raises Rejected."""
    try:
        return dns.name.from_text(dns_names.absolute_name(text), dns.name.root).canonicalize()
    except (dns.exception.DNSException, UnicodeError) as error:
        raise Rejected(f"{text!r} is not a domain name: {error}") from None


@lru_cache(maxsize=64)
def rdata_type(record_type: str) -> dns.rdatatype.RdataType:
    """The number of a record type that failover manages. Raises Rejected for NS, SOA, DS and every other (I14)."""
    if record_type not in WIRE_TYPES:
        raise Rejected(
            f"{record_type} records are never read or changed; failover manages only {', '.join(WIRE_TYPES)}"
        )
    return dns.rdatatype.from_text(str(record_type))


def rdata_of(record_set: RecordSet) -> tuple[dns.rdata.Rdata, ...]:
    """Its values as rdata, sorted, without duplicates. Raises Rejected for a value that does not fit the type."""
    found: set[dns.rdata.Rdata] = set()
    for value in record_set.values:
        text = absolute_name(value).to_text() if record_set.record_type is RecordType.CNAME else value
        try:
            found.add(_rdata(record_set.record_type, text))
        except (dns.exception.DNSException, ValueError) as error:
            raise Rejected(
                f"{record_set.name} {record_set.record_type}: {value!r} is not a value of this type: {error}"
            ) from None
    return tuple(sorted(found)) if len(found) > 1 else tuple(found)


@lru_cache(maxsize=8192)
def _rdata(record_type: RecordType, text: str) -> dns.rdata.Rdata:
    """Cached: a thousand names share a handful of endpoints, and dnspython's parser takes 60 us for each."""
    return dns.rdata.from_text(dns.rdataclass.IN, rdata_type(record_type), text)


def record_set_of(rrset: dns.rrset.RRset) -> RecordSet:
    """An RRset as our record set: lower case, absolute name, sorted values."""
    return RecordSet(
        name=rrset.name.canonicalize().to_text(),
        record_type=RecordType(dns.rdatatype.to_text(rrset.rdtype)),
        ttl=rrset.ttl,
        values=tuple(sorted(_text(item) for item in rrset)),
    )


def canonical_record_set(record_set: RecordSet) -> RecordSet:
    """The same data in the form in which servers return it, so that two record sets can be compared. Raises Rejected."""
    return record_set if record_set.steered or record_set.unwritable else _canonical(record_set)


@lru_cache(maxsize=8192)
def _canonical(record_set: RecordSet) -> RecordSet:
    values = tuple(sorted(_text(item) for item in rdata_of(record_set)))
    weights: tuple[Weight, ...] = ()
    if record_set.weights:
        by_value = {canonical_value(record_set, index): w for index, w in enumerate(record_set.weights)}
        weights = tuple(by_value[value] for value in values)
    return replace(record_set, name=absolute_name(record_set.name).to_text(), values=values, weights=weights)


def canonical_value(record_set: RecordSet, index: int) -> str:
    """One value of a record set in canonical text. Raises Rejected."""
    one = RecordSet(
        name=record_set.name,
        record_type=record_set.record_type,
        ttl=record_set.ttl,
        values=(record_set.values[index],),
    )
    return _text(rdata_of(one)[0])


def _text(rdata: dns.rdata.Rdata) -> str:
    """A value in our spelling: names in lower case, addresses as `ipaddress` writes them."""
    text = rdata.to_text().lower()
    return text if rdata.rdtype == dns.rdatatype.CNAME else str(ip_address(text))


def fence_name(application: ApplicationName, apex: dns.name.Name) -> dns.name.Name:
    """Returns the fence's DNS name: `_failover-fence.<application>.<apex>`, or for a database
    `_failover-fence.database._<name>.<apex>`. Raises Rejected if that is not a valid name.
    """
    return absolute_name(f"{FENCE_LABEL}.{application.replace('/', '._')}.{apex.to_text()}")


def fence_rdata(fence: FenceRecord) -> dns.rdata.Rdata:
    """The TXT record of a fence: its text in strings of 255 bytes."""
    raw = fence.text.encode()
    strings = [raw[start : start + 255] for start in range(0, len(raw), 255)]
    return dns.rdtypes.ANY.TXT.TXT(dns.rdataclass.IN, dns.rdatatype.TXT, strings)


def fence_of(rrset: dns.rrset.RRset, application: ApplicationName) -> FenceRecord:
    """The fence in a TXT RRset. Its owner is UNREADABLE_OWNER if the text is not exactly as failover writes it.

    An unreadable fence counts as present, and is not an error of the zone: one broken application must not block the others.
    """
    if len(rrset) == 1:
        raw = b"".join(rrset[0].strings)
        try:
            fence = FenceRecord.parse(raw.decode())
        except ValueError:  # UnicodeDecodeError included
            pass
        else:
            if fence.application == application and fence_rdata(fence) == rrset[0]:
                return fence
    text = " | ".join(sorted(item.to_text() for item in rrset))[:200]
    return FenceRecord(
        owner=UNREADABLE_OWNER,
        application=application,
        plan=text,
        generation="",
        epoch=Epoch(0),
        holder="",
    )
