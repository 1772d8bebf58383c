"""The last check of a DNS change: refuses what must never reach a provider, whatever the earlier safety rules decided.

Examples are an empty record set, a name outside the zone, and weights that are all 0 (invariants I13, I14, I15, I22). The
change must also match its `Permit`, the safety rules' approval, and respect the *fence*: the TXT record with the owner and the
leader's term (`epoch`). A `steered` record set belongs to another tool, and `failover` only shifts traffic within it.
"""

import dns.name

from failover.dnszones.wire.names import absolute_name, rdata_type
from failover.model.errors import FencedOff, Rejected
from failover.model.fences import why_fenced_off
from failover.model.permit import Permit
from failover.model.records import (
    CAPABILITIES,
    TTL_MAX_S,
    RecordChange,
    RecordSet,
    RecordType,
    ZoneChange,
    why_exceeds_steering,
)
from failover.model.zones import Zone

FENCE_TTL_S = 60


def refuse_unsafe_change(zone: Zone, permit: Permit, change: ZoneChange) -> None:
    """Raises FencedOff if the fence belongs to a newer leader or another owner, and Rejected for any other unsafe change."""
    where = f"zone {zone.name}, application {change.application}"
    if not (permit.target == zone.name == change.zone):
        raise Rejected(
            f"{where}: change rejected because of a zone mismatch: the change is for zone {change.zone}, and "
            f"the safety checks approved it for {permit.target}. Both must be this zone"
        )
    if permit.epoch != change.fence_after.epoch:
        raise Rejected(
            f"{where}: change rejected: it was approved in leader epoch {permit.epoch}, but would write epoch "
            f"{change.fence_after.epoch} into the TXT record that marks the leader"
        )
    if change.fence_after.application != change.application:
        raise Rejected(
            f"{where}: change rejected: it would write the ownership TXT record of a "
            f"different application, {change.fence_after.application}"
        )
    if not change.changes:
        raise Rejected(f"{where}: change rejected: it contains no record set")
    before = change.fence_before
    if before is not None:
        if foreign := why_fenced_off(before, change.fence_after):
            raise FencedOff(f"{where}: {foreign}", target=zone.name)
    elif not (zone.adopt or change.adopt) and any(
        item.before is not None and not item.before.steered for item in change.changes
    ):
        raise Rejected(
            f"{where}: the DNS records already exist and were not written by failover; run "
            f"`failover dns adopt {zone.name}` to let failover manage them",
            target=zone.name,
        )
    seen: dict[dns.name.Name, set[RecordType]] = {}
    for item in change.changes:
        _refuse_unsafe_record(zone, item, seen)


def _refuse_unsafe_record(zone: Zone, item: RecordChange, seen: dict[dns.name.Name, set[RecordType]]) -> None:
    after = item.after
    name, apex = absolute_name(after.name), absolute_name(zone.apex)
    what = f"zone {zone.name}: {after.label}"
    if item.before is not None and item.before.unwritable:
        raise Rejected(f"{what}: {item.before.unwritable}", target=zone.name)
    if not after.steered:
        rdata_type(after.record_type)
    elif sentence := why_exceeds_steering(item):
        raise Rejected(f"{what}: {sentence}", target=zone.name)
    if not name.is_subdomain(apex):
        raise Rejected(f"{what}: the name lies outside the zone {zone.apex}", target=zone.name)
    if not after.values:
        raise Rejected(f"{what}: a managed record set must not be empty", target=zone.name)
    if item.before is not None and (item.before.key != after.key or not item.before.values):
        raise Rejected(
            f"{what}: change rejected: the record set to be replaced is empty, or "
            "differs from the new record set in name or type",
            target=zone.name,
        )
    _refuse_unsafe_weights(zone, after, what)
    keeps_ttl = item.before is not None and item.before.ttl == after.ttl  # its owner may have chosen any
    if not (after.steered or keeps_ttl) and not 0 < after.ttl <= TTL_MAX_S:
        raise Rejected(f"{what}: the TTL must be between 1 s and a week, not {after.ttl} s", target=zone.name)
    types = seen.setdefault(name, set())
    if after.record_type in types:
        raise Rejected(f"{what}: change rejected: it lists this record set twice", target=zone.name)
    types.add(after.record_type)
    is_cname = after.record_type is RecordType.CNAME
    if (RecordType.CNAME in types and len(types) > 1) or (
        is_cname and (name == apex or len(after.values) != 1)
    ):
        raise Rejected(
            f"{what}: a CNAME must have exactly one value, cannot share its name with "
            "another record type, and cannot be at the apex",
            target=zone.name,
        )


def _refuse_unsafe_weights(zone: Zone, after: RecordSet, what: str) -> None:
    """Raises Rejected for invalid weights. For example, all zeros would split traffic equally instead of stopping it."""
    if not after.weights:
        return
    able = CAPABILITIES[zone.provider]
    if not (able.weights or able.switch):
        raise Rejected(
            f"{what}: provider {zone.provider} has no weighted records; to shift part of "
            "the traffic, publish only some of the addresses",
            target=zone.name,
        )
    if len(after.weights) != len(after.values) or len(set(after.values)) != len(after.values):
        raise Rejected(f"{what}: each value needs exactly one weight", target=zone.name)
    if not any(after.weights):
        raise Rejected(
            f"{what}: change rejected: all weights are 0, which would split the traffic equally instead of stopping it",
            target=zone.name,
        )
    if min(after.weights) < 0 or (max(after.weights) > able.weight_max and not after.steered):
        raise Rejected(f"{what}: weights must be between 0 and {able.weight_max}", target=zone.name)


def refuse_wide_records(zone: Zone, change: ZoneChange, *, plain: int, weighted: int) -> None:
    """Raise Rejected for a record set with more values than the provider allows under one name and type."""
    for item in (one.after for one in change.changes if not one.after.steered):
        most, what = (weighted, "weighted records") if item.weights else (plain, "values")
        if len(item.values) > most:
            raise Rejected(
                f"zone {zone.name}, application {change.application}: {item.name} {item.record_type} would have "
                f"{len(item.values)} {what}; {zone.provider} allows {most} under one name and type. Publish fewer clusters under "
                "this name, or use several names. Nothing was sent",
                target=zone.name,
            )
