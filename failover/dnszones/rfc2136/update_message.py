"""Builds the RFC 2136 messages that change a DNS zone.

One message holds all preconditions and all new records of a change, so they are applied together or not at all (invariants I15,
I18). It also checks and replaces the application's fence, the TXT record that rejects changes from a former leader. "Hints" are
the addresses in an HTTPS record's `ipv4hint` and `ipv6hint`, which must follow the A and AAAA records.
"""

from collections.abc import Sequence
from typing import NamedTuple

import dns.rdata
import dns.rdatatype
import dns.rrset
import dns.update

from failover.dnszones.address_hints import with_addresses
from failover.dnszones.change_rules import FENCE_TTL_S
from failover.dnszones.wire.names import (
    absolute_name,
    canonical_record_set,
    fence_name,
    fence_rdata,
    rdata_of,
    rdata_type,
)
from failover.model.errors import Rejected
from failover.model.records import (
    CAPABILITIES,
    RecordType,
    ZoneChange,
)
from failover.model.zones import Zone

ATOMIC_NAMES = CAPABILITIES["rfc2136"].atomic_names
"""Names that fit one message for certain, with old and new record sets and the fence: 64 KiB over TCP (measured)."""


class HintUpdate(NamedTuple):
    """An HTTPS RRset whose address hints change."""

    before: dns.rrset.RRset
    after: dns.rrset.RRset


def build_assertion(zone: Zone, change: ZoneChange) -> dns.update.UpdateMessage:
    """Builds a message that has only prerequisites, and so changes nothing. It succeeds if the zone has the change's new record
    sets and fence.
    """
    apex = absolute_name(zone.apex)
    message = dns.update.UpdateMessage(apex)
    for item in change.changes:
        message.present(absolute_name(item.after.name), *rdata_of(item.after))
    message.present(fence_name(change.application, apex), fence_rdata(change.fence_after))
    return message


def moved_hints(change: ZoneChange, held: Sequence[dns.rrset.RRset]) -> tuple[HintUpdate, ...]:
    """Computes new address hints for the zone's HTTPS RRsets (`held`), and returns the RRsets that `change` affects."""
    moved = []
    for rrset in held:
        before = after = [item.to_text() for item in rrset]
        for item in change.changes:
            if item.before is not None and absolute_name(item.after.name) == rrset.name.canonicalize():
                after = [with_addresses(text, canonical_record_set(item.after)) for text in after]
        if after != before:
            rdatas = [dns.rdata.from_text(rrset.rdclass, rrset.rdtype, text) for text in after]
            moved.append(
                HintUpdate(before=rrset, after=dns.rrset.from_rdata_list(rrset.name, rrset.ttl, rdatas))
            )
    return tuple(moved)


def build_update(
    zone: Zone, change: ZoneChange, hints: Sequence[HintUpdate] = ()
) -> dns.update.UpdateMessage:
    """Builds the unsigned message that makes a change. Its prerequisites are:

    * Every name still has its whole old RRset, or still has none (RFC 2136 2.4.2, which compares no TTLs).
    * There is no CNAME where an address is created, and no record at all where a CNAME is created. Servers would answer NOERROR
    and ignore such additions.
    * The fence is as it was read, or is still absent.
    """
    apex = absolute_name(zone.apex)
    message = dns.update.UpdateMessage(apex)
    for item in change.changes:
        name = absolute_name(item.after.name)
        if item.before is not None:
            message.present(name, *rdata_of(item.before))
        elif item.after.record_type is RecordType.CNAME:
            message.absent(name)
        else:
            message.absent(name, rdata_type(item.after.record_type))
            message.absent(name, dns.rdatatype.CNAME)
        message.replace(name, item.after.ttl, *rdata_of(item.after))
    fence = fence_name(change.application, apex)
    if change.fence_before is not None:
        message.present(fence, fence_rdata(change.fence_before))
    else:
        message.absent(fence)
    message.replace(fence, FENCE_TTL_S, fence_rdata(change.fence_after))
    for hint in hints:
        message.present(hint.before.name, *hint.before)
        message.replace(hint.after.name, hint.after)
    return message


def build_removal(zone: Zone, held: Sequence[dns.rrset.RRset]) -> dns.update.UpdateMessage:
    """The unsigned message that deletes these RRsets, if all are as they were read."""
    message = dns.update.UpdateMessage(absolute_name(zone.apex))
    for rrset in held:
        message.present(rrset.name, *rrset)
        message.delete(rrset.name, rrset.rdtype)
    return message


def too_large(zone: Zone, change: ZoneChange) -> Rejected:
    """The error for a change that does not fit one message."""
    return Rejected(
        f"zone {zone.name}, application {change.application}: {len(change.changes)} DNS names do not fit in one "
        f"update of 64 KiB, which holds about {ATOMIC_NAMES}; split the application, or the zone",
        target=zone.name,
    )
