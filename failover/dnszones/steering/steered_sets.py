"""Combines a steered DNS name's routing records into one `RecordSet`, or says why the name cannot be steered.

With `steer`, another tool such as Terraform owns a weighted, latency or failover record for each cluster, and failover only
turns these records off and on. A "member" is the records of one cluster; a `foreign` member leads to no cluster. `resting` is
the baseline that the owner set, and `memory` is the TXT record that saves this baseline for the failback.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field
from typing import NamedTuple

from failover.dnszones.steering.baseline_txt import (
    Memory,
    SavedBaseline,
    describe_invalid_txt,
    line_of,
    parse_baselines,
)
from failover.dnszones.steering.routing_records import HealthCheckIds, RoutingRecord, endpoint_key
from failover.model.members import BaselineWeight, Member, MemberRecord, Routing, Weight
from failover.model.policy import Policy
from failover.model.records import RecordSet, RecordType
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type


@value_type
class Steering:
    """The policy's settings for a steered DNS name.

    `endpoints`: all clusters of the fleet, by `endpoint_key`. `clusters`: those that need a routing record. `identifiers`: the
    cluster of each set identifier under `steer`.
    """

    zone: str
    endpoints: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    clusters: tuple[str, ...] = ()
    identifiers: Mapping[str, str] = field(default_factory=dict)


def endpoints_of(policy: Policy) -> dict[str, tuple[str, ...]]:
    """The clusters behind each address and host name of the fleet."""
    found: dict[str, tuple[str, ...]] = {}
    for entry in policy.fleet.clusters:
        for key in {endpoint_key(one) for one in entry.targets}:
            found[key] = (*found.get(key, ()), entry.name)
    return found


def steerings_of(policy: Policy, zone: str) -> dict[str, Steering]:
    """The steered names of a zone."""
    endpoints = endpoints_of(policy)
    return {
        name.name: Steering(
            zone=zone,
            endpoints=endpoints,
            clusters=name.clusters,
            identifiers={identifier: cluster for cluster, identifier in name.identifiers},
        )
        for application in policy.applications
        for name in application.dns
        if name.steered and name.zone == zone
    }


class _RoutingRecordState(NamedTuple):
    """One record's baseline and current weight, and whether a saved baseline exists and is outdated."""

    resting: MemberRecord
    weight: Weight
    remembered: bool = False
    overwritten: bool = False


def steered_set(
    name: str,
    records: Sequence[RoutingRecord],
    remembered: Sequence[str],
    steering: Steering,
    checks: HealthCheckIds,
    obstacle: str = "",
) -> RecordSet:
    """The record set of a steered DNS name. `remembered`: its baseline TXT values. `obstacle`: a problem found elsewhere in the
    zone.

    A name that cannot be steered still lists its routing records, to show where clients go.
    """
    try:
        memory = parse_baselines(remembered)
    except ValueError as error:
        memory, obstacle = {}, obstacle or describe_invalid_txt(name, RecordType.STEERED, error)
    owners = clusters_by_identifier(records, steering)
    groups: dict[str, list[RoutingRecord]] = {}
    for record in sorted(records, key=lambda one: one.key):
        clusters = owners[record.identifier]
        if clusters or record.record_type == min(one.record_type for one in records):
            groups.setdefault(clusters[0] if clusters else _foreign_value(record), []).append(record)
    values = tuple(sorted(groups))
    readings = {value: _member_states(value, groups[value], memory, checks) for value in values}
    found = RecordSet(
        name=name,
        record_type=RecordType.STEERED,
        ttl=max(one.ttl for one in records),
        values=values,
        weights=tuple(max(one.weight for one in readings[value]) for value in values),
        resting=tuple(
            BaselineWeight(
                value=value,
                weight=max(one.resting.weight for one in readings[value]),
                overwritten=any(one.overwritten for one in readings[value]),
            )
            for value in values
            if any(one.remembered for one in readings[value])
        ),
        routing=records[0].routing,
        members=tuple(
            Member(
                value=value,
                records=tuple(one.resting for one in readings[value]),
                foreign=not owners[groups[value][0].identifier],
                secondary=groups[value][0].secondary,
            )
            for value in values
        ),
    )
    reasons = (
        *_routing_problems(records, checks),
        obstacle,
        *_cluster_match_problems(found, records, owners, steering),
    )
    return replace(
        found, unwritable=next(filter(None, (*reasons, _health_check_problem(found, steering, checks))), "")
    )


def clusters_by_identifier(
    records: Sequence[RoutingRecord], steering: Steering
) -> dict[str, tuple[str, ...]]:
    """The clusters to which the records of each set identifier lead. An item without an identifier is named by a value."""
    found: dict[str, set[str]] = {}
    for record in records:
        keys = [endpoint_key(target) for target in record.targets]
        named = {
            cluster
            for identifier, cluster in steering.identifiers.items()
            if identifier == record.identifier or endpoint_key(identifier) in keys
        }
        found.setdefault(record.identifier, set()).update(
            named or (cluster for key in keys for cluster in steering.endpoints.get(key, ()))
        )
    return {identifier: tuple(sorted(clusters)) for identifier, clusters in found.items()}


def _foreign_value(record: RoutingRecord) -> str:
    """A label for a record that leads to no cluster. The brackets keep it distinct from cluster names."""
    target = ", ".join(record.targets)
    return (
        f"[{target}]"
        if record.identifier in ("", ",".join(record.targets))
        else f"{record.identifier} [{target}]"
    )


def _member_states(
    value: str, records: Sequence[RoutingRecord], memory: Memory, checks: HealthCheckIds
) -> list[_RoutingRecordState]:
    """A new weight that the A and AAAA records share is the owner's in both, even if failover had given it to one of them."""
    lines = [line_of(memory, one.key, value) for one in records]
    states = [_record_state(one, line, checks) for one, line in zip(records, lines, strict=True)]
    edits = [
        one.weight
        for one, line in zip(records, lines, strict=True)
        if line and one.routing is Routing.WEIGHTED and one.weight not in (0, line.resting, line.set_to)
    ]
    return [
        one._replace(resting=replace(one.resting, weight=one.weight), overwritten=True)
        if one.weight in edits
        else one
        for one in states
    ]


def _record_state(
    record: RoutingRecord, line: SavedBaseline | None, checks: HealthCheckIds
) -> _RoutingRecordState:
    """Works out a record's baseline from its saved TXT `line`, and whether somebody has overwritten failover's change."""
    by_check = record.routing in (Routing.LATENCY, Routing.FAILOVER)
    off = by_check and record.check in checks.failing
    weight, check, overwritten = 0 if off else record.weight, record.check, line is not None
    now = weight
    if line is not None and isinstance(line.resting, str):
        if by_check and record.check == line.set_to:
            # A check that was deleted switches nothing off. While none can be listed, it is taken to exist.
            off = off or bool(checks.unknown)
            now, weight, check, overwritten = int(not off), 1, line.resting, not off
    elif line is not None and not by_check and record.weight == line.set_to:
        weight, overwritten = line.resting, False  # type: ignore[assignment]
    forgotten = by_check and line is None and bool(check) and check == checks.off
    if forgotten:
        weight, check = 1, ""
    deleted = check if check != record.check and not checks.unknown and check not in checks.every else ""
    check = "" if deleted else check
    baseline = MemberRecord(
        record_type=record.record_type,
        identifier=record.identifier,
        targets=record.targets,
        weight=weight,
        alias=record.alias,
        check=check,
        watched=bool(check) or record.watches_target,
        region=record.region,
        deleted_check=deleted,
    )
    return _RoutingRecordState(
        baseline, now, remembered=line is not None or forgotten, overwritten=overwritten
    )


def _routing_problems(records: Sequence[RoutingRecord], checks: HealthCheckIds) -> Iterator[str]:
    """Yields a message for each kind of routing that failover cannot steer."""
    for record in records:
        if record.other:
            yield f"the DNS name is {record.other}: give the DNS name a weighted record for each cluster"
        elif record.routing is None:
            what = (
                f"a plain alias of {record.targets[0]}"
                if record.alias
                else f"a plain {record.record_type} record"
            )
            yield (
                f"the DNS name is {what}, but `steer` requires routing records that failover can "
                "turn on and off: give the DNS name a weighted record for each "
                f"cluster{'' if record.alias else ', or publish it without `steer`'}"
            )
        elif record.check in checks.controls:
            yield (
                f"routing record {record.identifier} is turned on and off by an Amazon ARC routing control: manage the DNS name "
                "through a DNSZone with `provider: arc`, or give the routing records ordinary health checks"
            )
    if len({record.routing for record in records}) > 1:
        yield "the DNS name's A and AAAA records are routed differently: use the same routing policy for both"


def _cluster_match_problems(
    found: RecordSet,
    records: Sequence[RoutingRecord],
    owners: Mapping[str, tuple[str, ...]],
    steering: Steering,
) -> Iterator[str]:
    """Messages about routing records that do not match the clusters one to one."""
    for record in records:
        there = {one for target in record.targets for one in steering.endpoints.get(endpoint_key(target), ())}
        if there and there.isdisjoint(named := owners[record.identifier]):
            yield (
                f"the policy assigns the set identifier {record.identifier} to cluster {named[0]}, but "
                f"{record.identifier} points to cluster {min(there)}: correct the set identifiers under `steer`"
            )
    for identifier, clusters in owners.items():
        if len(clusters) > 1:
            yield (
                f"{identifier} leads to {' and '.join(clusters)}, so traffic cannot be moved away from just one "
                "of these clusters: give each cluster its own endpoint and its own "
                f"{'load balancer target' if found.routing is Routing.SWITCHED else 'routing record'}"
            )
    if lacking := [cluster for cluster in steering.clusters if cluster not in found.values]:
        yield _describe_missing_records(lacking, found, steering)
    kinds = sorted({record.record_type for record in records})
    for member in (one for one in found.members if not one.foreign):
        own = [one.record_type for one in member.records]
        if len(set(own)) < len(own):
            names = " and ".join(dict.fromkeys(one.identifier for one in member.records))
            yield (
                f"{member.value} has several "
                f"{'load balancer targets' if found.routing is Routing.SWITCHED else 'routing records'} ({names}): "
                "keep only one, with all of the cluster's addresses"
            )
        elif own != kinds:
            other = next(kind for kind in kinds if kind not in own)
            yield (
                f"{member.value} has an {own[0]} routing record but no {other} routing "
                "record: give both record types the same clusters"
            )
        elif len({(bool(one.weight), _is_secondary(one, records)) for one in member.records}) > 1:
            yield f"{member.value} gets traffic through only one of its A and AAAA routing records: configure both records alike"
    if not any(found.weights) or not any(map(found.baseline_weight, found.values)):
        yield (
            "all weights of the DNS name are 0, which gives every routing record an "
            "equal share of the traffic: set the intended weights"
        )


def _is_secondary(member: MemberRecord, records: Sequence[RoutingRecord]) -> bool:
    return any(one.secondary for one in records if one.key == (member.record_type, member.identifier))


def _describe_missing_records(clusters: Sequence[str], found: RecordSet, steering: Steering) -> str:
    named = {cluster: identifier for identifier, cluster in steering.identifiers.items()}
    free = [member.value for member in found.members if member.foreign]
    others = f" (existing entries that match no cluster: {join_abbreviated(free, 3)})" if free else ""
    if clusters[0] in named:
        return (
            "the policy assigns the "
            f"{'load balancer target or routing control' if found.routing is Routing.SWITCHED else 'routing record'} "
            f"{named[clusters[0]]} to cluster {clusters[0]}, but {named[clusters[0]]} does not exist{others}: "
            "correct the set identifier under `steer`"
        )
    return (
        f"no {'load balancer target' if found.routing is Routing.SWITCHED else 'routing record'} leads to the "
        f"endpoint of {join_abbreviated(clusters)}{others}: add one, identify an existing one with `steer: {{{clusters[0]}: "
        f"SET-IDENTIFIER}}`, or list only the clusters that have one under `clusters`"
    )


def _health_check_problem(found: RecordSet, steering: Steering, checks: HealthCheckIds) -> str:
    if found.routing not in (Routing.LATENCY, Routing.FAILOVER) or checks.off:
        return ""
    if checks.unknown:
        return (
            "failover uses health checks to disable these routing records, but the "
            f"health checks cannot be listed: {checks.unknown}"
        )
    return (
        f"disabling a {found.routing} routing record requires a health check that always fails, and "
        f"there is none yet: `failover dns prepare {steering.zone}` creates it"
    )
