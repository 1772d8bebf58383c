"""Checks the `dns` entries of an Application: their zones, duplicate owners, and what each DNS provider supports.

A "steered" DNS name (`steer`) uses existing routing records that another tool owns.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import chain
from typing import Any

from failover.model.dns_names import MEMORY_LABEL, absolute_name, memory_name
from failover.model.endpoints import is_reachable
from failover.model.parts import in_parts
from failover.model.policy import ClusterEntry
from failover.model.reasons import Problem
from failover.model.records import (
    CAPABILITIES,
    SWITCHES,
    TTL_MAX_S,
    RecordChange,
    RecordSet,
    RecordType,
    label_of,
)
from failover.model.scratch_names import SCRATCH, is_scratch
from failover.policy.compile import Parsed, identifiers_of, zones_of
from failover.policy.lint.known_names import Known, placed_in

FENCE_PREFIX = "_failover-fence."
NAME_MAX = 254
"""Characters of an absolute name."""


def _published_by(one: Any, spec: Any, known: Known) -> tuple[ClusterEntry, ...]:
    """Returns the clusters that a DNS name may point to, or () if the fleet cannot be read."""
    if known.index is None:
        return ()
    return known.index.chosen(frozenset(one.clusters) or placed_in(spec, known))


def check_name(
    item: Parsed, number: int, one: Any, known: Known, owners: dict[tuple[str, str], tuple[str, str]]
) -> Iterator[Problem]:
    """Every problem of one entry. `owners`: the application and line of each record set so far."""
    path = ("spec", "dns", number)
    name = absolute_name(one.name)
    yield from _zones(item, path, one, known)
    if name.startswith(FENCE_PREFIX):
        yield item.marked.problem((*path, "name"), "names under _failover-fence are the fence's own")
    if any(is_scratch(name, apex) for apex in known.zones.values() if apex):
        yield item.marked.problem(
            (*path, "name"),
            f"names under {SCRATCH} are the scratch names of `failover dns selftest`: choose another",
        )
    if number == 0 and item.document.metadata.name == SCRATCH:
        yield item.marked.problem(
            ("metadata", "name"), "`failover dns selftest` uses the fence of this name: choose another"
        )
    if name.startswith(MEMORY_LABEL):
        yield item.marked.problem(
            (*path, "name"), f"names under {MEMORY_LABEL} hold the resting weights of others"
        )
    elif (one.steer or one.weights) and len(memory_name(name, _type(one))) > NAME_MAX:
        yield item.marked.problem(
            (*path, "name"), "is too long for the TXT record that holds its resting weights"
        )
    yield from _clusters(item, path, one, known)
    if one.steer:
        yield from _overlap(item, path, name, RecordType.STEERED, owners)
        yield from _steered(item, path, one, known)
        return
    if one.ttl < 1 or one.ttl != int(one.ttl):
        yield item.marked.problem((*path, "ttl"), "a TTL is a whole number of seconds, at least 1s")
    if one.ttl > TTL_MAX_S:
        sentence = "a TTL is at most a week (7d): clients may use the address of a lost region for that long"
        yield item.marked.problem((*path, "ttl"), sentence)
    if one.type == "CNAME" and one.publish == "all":
        yield item.marked.problem(
            (*path, "publish"),
            "a CNAME has one target: publish: first, or `steer: true` for weighted CNAMEs that exist",
        )
    yield from _overlap(item, path, name, one.type, owners)
    yield from _published(item, path, one, known)


def _type(one: Any) -> str:
    return str(RecordType.STEERED if one.steer else one.type)


def _steered(item: Parsed, path: tuple[str | int, ...], one: Any, known: Known) -> Iterator[Problem]:
    """Checks a DNS name with `steer`: each cluster's routing record must be identifiable.

    Rejects `type`, `ttl`, `publish` and `weights`, because the existing records determine them.
    """
    for field in sorted(one.model_fields_set & {"type", "ttl", "publish", "weights"}):
        sentence = "does not apply to a steered name, whose own records decide that: remove it"
        yield item.marked.problem((*path, field), sentence, key=True)
    identifiers, seen = identifiers_of(one), dict[str, str]()
    entries = _published_by(one, item.document.spec, known)
    for cluster, identifier in identifiers.items():
        here = (*path, "steer", cluster)
        if unknown := known.no_cluster(cluster):
            yield item.marked.problem(here, unknown, key=True)
        elif entries and all(entry.name != cluster for entry in entries):
            sentence = f"{cluster} is neither in the application's placement nor under `clusters`"
            yield item.marked.problem(here, sentence, key=True)
        if seen.setdefault(identifier, cluster) != cluster:
            sentence = (
                f"{identifier} is the member of {seen[identifier]} already: each cluster needs one of its own"
            )
            yield item.marked.problem(here, sentence)
    for entry in entries:
        if entry.name not in identifiers and not is_reachable(entry):
            sentence = f"{entry.name} has no endpoint by which its member could be found: give it one"
            yield item.marked.problem((*path, "steer"), sentence)
    if identifiers and item.document.spec.probe is None:
        sentence = "names load balancers that no probe asks: give the application a `probe`, or only the loss of a cluster is seen"
        yield item.marked.problem((*path, "steer"), sentence, warning=True)


def _zones(item: Parsed, path: tuple[str | int, ...], one: Any, known: Known) -> Iterator[Problem]:
    """One zone, or the same zone at several providers; then all of them must be listed, because clients may ask any."""
    written = zones_of(one)
    if one.zone is not None and one.zones:
        yield item.marked.problem((*path, "zones"), "say zone, or zones, one of them")
    if not written:
        yield item.marked.problem(path, "zone is missing")
    for at, zone in enumerate(written):
        here = (*path, "zone") if one.zone is not None else (*path, "zones", at)
        if zone in written[:at]:
            yield item.marked.problem(here, f"{zone} is listed twice")
            continue
        yield from _in_zone(item, path, here, one, zone, known)
        yield from _can(item, path, one, zone, known)
    apexes = {known.zones.get(zone, "") for zone in written}
    if len(apexes - {""}) > 1:
        yield item.marked.problem((*path, "zones"), "are the same zone at several providers: one apex")
    elif apexes and (apex := next(iter(apexes))):
        # A switch holds only its own names, so it is no further provider of the zone's other names.
        holders = [
            zone
            for zone, found in known.zones.items()
            if found == apex and known.providers.get(zone) not in SWITCHES
        ]
        others = [zone for zone in holders if zone not in written] if set(holders) & set(written) else []
        if others:
            field = "zone" if one.zone is not None else "zones"
            sentence = (
                f"{apex} is served by {', '.join(sorted(others))} as well, and clients ask any of them: "
                f"zones: [{', '.join(sorted({*written, *others}))}]"
            )
            yield item.marked.problem((*path, field), sentence)


def _can(item: Parsed, path: tuple[str | int, ...], one: Any, zone: str, known: Known) -> Iterator[Problem]:
    """Refuses what the provider cannot do. Nothing is emulated silently."""
    able = CAPABILITIES.get(known.providers.get(zone, ""))
    if able is None:
        return
    if one.steer:
        if not able.steers:
            sentence = f"zone {zone} is at {able.provider}, which has no routing records: publish the name without `steer`"
            yield item.marked.problem((*path, "steer"), sentence)
        return
    if able.switch:
        sentence = f"zone {zone} is at {able.provider}, which holds no records: write `steer: true`"
        yield item.marked.problem(path, sentence)
        return
    if one.weights and not able.weights:
        sentence = (
            f"zone {zone} is at {able.provider}, whose plain record sets have no weights; without weights a ramp "
            "gives a share by a subset of the addresses, and says which"
        )
        yield item.marked.problem((*path, "weights"), sentence)
    elif one.weights and one.publish == "first":
        yield item.marked.problem((*path, "weights"), "weigh several clusters, and publish: first has one")
    if one.type not in able.record_types:
        yield item.marked.problem((*path, "type"), f"{able.provider} cannot hold {one.type} records")
    if one.ttl < able.minimum_ttl:
        yield item.marked.problem((*path, "ttl"), f"{able.provider} takes {able.minimum_ttl}s at least")
    most = able.weighted_max if one.weights else able.values_max
    count = len(_values(item, one, known))
    if most and count > most:
        what = "weighted records" if one.weights else "values"
        sentence = (
            f"{count} values of its clusters, and {able.provider} holds {most} {what} under one name and type"
        )
        if able.raisable:
            sentence += " unless the project's quota was raised"
        yield item.marked.problem((*path, "clusters"), sentence, warning=able.raisable)


def check_atomic(item: Parsed, known: Known) -> Iterator[Problem]:
    """Warns if an application's DNS names in one zone do not fit in a single atomic change at the provider."""
    for zone, provider in known.providers.items():
        able, apex = CAPABILITIES[provider], known.zones.get(zone, "")
        held = [
            RecordSet(name=absolute_name(one.name), record_type=RecordType(one.type), ttl=1, values=values)
            for one in item.document.spec.dns
            if zone in zones_of(one) and not one.steer and (values := _values(item, one, known))
        ]
        moves = tuple(RecordChange(before=one, after=replace(one, ttl=2)) for one in held)
        if apex and moves and len(in_parts(moves, able, apex)) > 1:
            sentence = (
                f"has {len(held)} names with {sum(len(one.values) for one in held)} values in zone {zone}, more than one "
                f"change at {provider} holds ({able.atomic_names} short values, fewer long ones): they are changed in "
                "several parts, additions first and removals last"
            )
            yield item.marked.problem(("spec", "dns"), sentence, warning=True)


def _values(item: Parsed, one: Any, known: Known) -> tuple[str, ...]:
    """Returns the record values of a DNS name when all its clusters serve, or () if the fleet cannot be read."""
    entries = _published_by(one, item.document.spec, known)
    if one.type == "CNAME":
        return (entries[0].hostname,) if entries else ()
    each = [entry.ipv4 if one.type == "A" else entry.ipv6 for entry in entries]
    return tuple(chain.from_iterable(each)) if one.publish == "all" else max(each, key=len, default=())


def _in_zone(
    item: Parsed,
    path: tuple[str | int, ...],
    here: tuple[str | int, ...],
    one: Any,
    zone: str,
    known: Known,
) -> Iterator[Problem]:
    """The zone exists and contains the name, and no other declared zone lies between them."""
    if sentence := known.no_zone(zone):
        yield item.marked.problem(here, sentence)
    zones, name = known.zones, absolute_name(one.name)
    apex = zones.get(zone)
    if not apex:
        return
    if not _lies_in(name, apex):
        yield item.marked.problem((*path, "name"), f"{name} does not lie in zone {zone} ({apex})")
        return
    if name == apex and one.type == "CNAME":
        yield item.marked.problem((*path, "type"), "the apex of a zone cannot be a CNAME")
    nearest = max((other for other in zones.values() if other and _lies_in(name, other)), key=len)
    if nearest != apex:
        other = next(item for item, found in zones.items() if found == nearest)
        sentence = f"{name} lies in zone {other} ({nearest}), so clients never ask {zone} for it"
        yield item.marked.problem(here, sentence)


def _lies_in(name: str, apex: str) -> bool:
    return name == apex or name.endswith("." + apex)


def _overlap(
    item: Parsed,
    path: tuple[str | int, ...],
    name: str,
    kind: str,
    owners: dict[tuple[str, str], tuple[str, str]],
) -> Iterator[Problem]:
    owner = item.document.metadata.name
    for other in RecordType:
        found = owners.get((name, other))
        if found and (other == kind or {RecordType.CNAME, RecordType.STEERED} & {other, kind}):
            yield item.marked.problem(
                (*path, "name"), f"{label_of(name, other)} belongs to {found[0]} already ({found[1]})"
            )
    line = f"{item.marked.file}:{item.marked.place(path)[0]}"
    owners.setdefault((name, kind), (owner, line))


def _clusters(item: Parsed, path: tuple[str | int, ...], one: Any, known: Known) -> Iterator[Problem]:
    for at, name in enumerate(one.clusters):
        if sentence := known.no_cluster(name) or known.only_witnesses([name]):
            yield item.marked.problem((*path, "clusters", at), sentence)
    if not one.clusters and not item.document.spec.placed:
        yield item.marked.problem(
            path, "needs clusters, because the application has no placement to take them from"
        )


def _published(item: Parsed, path: tuple[str | int, ...], one: Any, known: Known) -> Iterator[Problem]:
    """Every cluster that may be published has an address of the record's family."""
    field = {"A": "ipv4", "AAAA": "ipv6", "CNAME": "hostname"}[one.type]
    for entry in _published_by(one, item.document.spec, known):
        if not getattr(entry, field):
            sentence = f"{entry.name} has no {field} that an {one.type} record could publish"
            alias = "; for aliases to its host name, write `steer: true`" if entry.hostname else ""
            yield item.marked.problem((*path, "type"), sentence + alias)
        elif one.type == "CNAME" and absolute_name(entry.hostname) == absolute_name(one.name):
            sentence = f"would point at itself: {one.name} is the hostname of {entry.name}"
            yield item.marked.problem((*path, "name"), sentence)
