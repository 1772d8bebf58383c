"""Checks the `dns` entries of an Application: their zones, duplicate owners, and what each DNS provider supports.

A "steered" DNS name (`steer`) uses existing routing records that another tool owns.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import chain
from typing import Any

from failover.model.dns_batches import split_changes
from failover.model.dns_names import BASELINE_TXT_LABEL, absolute_name, baseline_txt_name
from failover.model.endpoints import is_reachable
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
from failover.model.text import join_abbreviated
from failover.policy.compile import Parsed, identifiers_of, zones_of
from failover.policy.lint.known_names import KnownNames
from failover.policy.lint.name_endpoints import publishable_clusters

FENCE_PREFIX = "_failover-fence."
NAME_MAX = 254
"""Maximum length of an absolute DNS name."""


def check_dns_name(
    item: Parsed, number: int, one: Any, known: KnownNames, owners: dict[tuple[str, str], tuple[str, str]]
) -> Iterator[Problem]:
    """Yields the problems of `one`, which is entry `number` of an application's `dns`.

    `owners` maps each (DNS name, record type) checked so far to its application and source line, and is updated.
    """
    path = ("spec", "dns", number)
    name = absolute_name(one.name)
    yield from _check_zones(item, path, one, known)
    if name.startswith(FENCE_PREFIX):
        yield item.marked.problem(
            (*path, "name"),
            "DNS names starting with _failover-fence are reserved for the TXT records with "
            "which failover blocks changes from a former leader",
        )
    if any(is_scratch(name, apex) for apex in known.zones.values() if apex):
        yield item.marked.problem(
            (*path, "name"),
            f"DNS names under {SCRATCH} are reserved for the test records of `dns selftest`: choose another name",
        )
    if number == 0 and item.document.metadata.name == SCRATCH:
        yield item.marked.problem(
            ("metadata", "name"),
            "this application name is reserved for `dns selftest`, which "
            "writes a TXT record for that name: choose another name",
        )
    if name.startswith(BASELINE_TXT_LABEL):
        yield item.marked.problem(
            (*path, "name"),
            f"DNS names starting with {BASELINE_TXT_LABEL} are reserved for the records in which failover stores baseline weights",
        )
    elif (one.steer or one.weights) and len(baseline_txt_name(name, _record_type(one))) > NAME_MAX:
        yield item.marked.problem(
            (*path, "name"),
            "is too long: the TXT record that stores its baseline weights would exceed the length limit for DNS names",
        )
    yield from _check_clusters(item, path, one, known)
    if one.steer:
        yield from _check_single_owner(item, path, name, RecordType.STEERED, owners)
        yield from _check_steering(item, path, one, known)
        return
    if one.ttl < 1 or one.ttl != int(one.ttl):
        yield item.marked.problem((*path, "ttl"), "a TTL must be a whole number of seconds, at least 1s")
    if one.ttl > TTL_MAX_S:
        sentence = (
            "a TTL must be at most a week (7d): clients may use the address of a lost region for that long"
        )
        yield item.marked.problem((*path, "ttl"), sentence)
    if one.type == "CNAME" and one.publish == "all":
        yield item.marked.problem(
            (*path, "publish"),
            "a CNAME can have only one target: set `publish: first`, or `steer: true` to use existing weighted CNAMEs",
        )
    yield from _check_single_owner(item, path, name, one.type, owners)
    yield from _check_endpoints(item, path, one, known)


def check_names_without_zone(items: Sequence[Parsed], known: KnownNames) -> Iterator[Problem]:
    """An application as `init` drafts it may wait for its zone, and all such names share one warning. Other applications may not."""
    if not known.all_zones or not all(known.zones.values()):
        return
    waiting = []
    for item in items:
        spec = item.document.spec
        is_draft = spec.mode in ("observe", "recommend") and spec.rto is None and spec.team is None
        for number, one in enumerate(spec.dns):
            if zones_of(one):
                continue
            path = ("spec", "dns", number)
            if switches := [
                zone for zone, apex in known.zones.items() if _is_in_zone(absolute_name(one.name), apex)
            ]:
                yield item.marked.problem(
                    path, f"zone is missing: a switch such as {switches[0]} is never the default"
                )
            elif is_draft:
                waiting.append((item, path, one.name))
            else:
                yield item.marked.problem(
                    path, f"no DNSZone contains {one.name}: add one, or remove this name"
                )
    if waiting:
        item, path, _ = waiting[0]
        sentence = (
            f"no DNSZone contains {join_abbreviated((name for _, _, name in waiting), 3)}, so no failover "
            "or drain would move those clients: add the zone (docs/guides/dns.md)"
        )
        yield item.marked.problem(path, sentence, warning=True)


def _record_type(one: Any) -> str:
    return str(RecordType.STEERED if one.steer else one.type)


def _check_steering(
    item: Parsed, path: tuple[str | int, ...], one: Any, known: KnownNames
) -> Iterator[Problem]:
    """Checks a DNS name with `steer`: each cluster's routing record must be identifiable.

    Rejects `type`, `ttl`, `publish` and `weights`, because the existing records determine them.
    """
    for field in sorted(one.model_fields_set & {"type", "ttl", "publish", "weights"}):
        sentence = "does not apply with `steer`, because the existing routing records determine this setting: remove it"
        yield item.marked.problem((*path, field), sentence, key=True)
    identifiers, seen = identifiers_of(one), dict[str, str]()
    entries = publishable_clusters(one, item.document.spec, known)
    for cluster, identifier in identifiers.items():
        here = (*path, "steer", cluster)
        if unknown := known.cluster_problem(cluster):
            yield item.marked.problem(here, unknown, key=True)
        elif entries and all(entry.name != cluster for entry in entries):
            sentence = f"cluster {cluster} is neither in the application's placement nor in this DNS name's `clusters` list"
            yield item.marked.problem(here, sentence, key=True)
        if seen.setdefault(identifier, cluster) != cluster:
            sentence = f"routing record {identifier} is already assigned to cluster {seen[identifier]}: each cluster needs one of its own"
            yield item.marked.problem(here, sentence)
    for entry in entries:
        if entry.name not in identifiers and not is_reachable(entry):
            sentence = (
                f"cluster {entry.name} has no endpoint, so its routing record cannot be "
                "identified: add an `endpoint` to the cluster"
            )
            yield item.marked.problem((*path, "steer"), sentence)
    if identifiers and item.document.spec.probe is None:
        sentence = (
            "refers to load balancers that are not probed, so only the loss of a whole "
            "cluster is detected: give the application a `probe`"
        )
        yield item.marked.problem((*path, "steer"), sentence, warning=True)


def _check_zones(item: Parsed, path: tuple[str | int, ...], one: Any, known: KnownNames) -> Iterator[Problem]:
    """Checks the zones of a DNS name. If several providers serve the zone, all must be listed, because clients may query any."""
    written = zones_of(one)
    if one.zone is not None and one.zones:
        yield item.marked.problem((*path, "zones"), "set either `zone` or `zones`, not both")
    for at, zone in enumerate(written):
        here = (*path, "zone") if one.zone is not None else (*path, "zones", at)
        if zone in written[:at]:
            yield item.marked.problem(here, f"{zone} is listed twice")
            continue
        yield from _check_name_in_zone(item, path, here, one, zone, known)
        yield from _check_provider_support(item, path, one, zone, known)
    apexes = {known.zones.get(zone, "") for zone in written}
    if len(apexes - {""}) > 1:
        yield item.marked.problem(
            (*path, "zones"),
            "must all have the same apex: `zones` is for one zone that several providers serve",
        )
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
                f"domain {apex} is also served by DNSZone {', '.join(sorted(others))}. Clients may query any provider, "
                f"so list them all: write zones: [{', '.join(sorted({*written, *others}))}]"
            )
            yield item.marked.problem((*path, field), sentence)


def _check_provider_support(
    item: Parsed, path: tuple[str | int, ...], one: Any, zone: str, known: KnownNames
) -> Iterator[Problem]:
    """Refuses what the provider cannot do. Nothing is emulated silently."""
    able = CAPABILITIES.get(known.providers.get(zone, ""))
    if able is None:
        return
    if one.steer:
        if not able.steers:
            sentence = (
                f"zone {zone} uses provider {able.provider}, which lacks the routing records (such as weighted "
                "records) that `steer` needs: remove `steer` to publish plain records"
            )
            yield item.marked.problem((*path, "steer"), sentence)
        return
    if able.switch:
        sentence = (
            f"zone {zone} uses provider {able.provider}, which routes traffic but stores no DNS records: "
            "write `steer: true`, so that failover controls the existing routing"
        )
        yield item.marked.problem(path, sentence)
        return
    if one.weights and not able.weights:
        sentence = (
            f"zone {zone} uses provider {able.provider}, whose plain record sets have no weights: "
            "remove `weights`. A gradual traffic shift then approximates each share by publishing "
            "only some of the addresses, and reports the actual share"
        )
        yield item.marked.problem((*path, "weights"), sentence)
    elif one.weights and one.publish == "first":
        yield item.marked.problem(
            (*path, "weights"),
            "cannot be combined with `publish: first`: weights split traffic among "
            "several clusters, but only one is published",
        )
    if one.type not in able.record_types:
        yield item.marked.problem((*path, "type"), f"{able.provider} does not support {one.type} records")
    if one.ttl < able.minimum_ttl:
        yield item.marked.problem(
            (*path, "ttl"), f"{able.provider} requires a TTL of at least {able.minimum_ttl}s"
        )
    most = able.weighted_max if one.weights else able.values_max
    count = len(_record_values(item, one, known))
    if most and count > most:
        what = "weighted records" if one.weights else "values"
        sentence = f"the clusters need {count} record values, but {able.provider} allows at most {most} {what} per DNS name and type"
        if able.raisable:
            sentence += " unless the project's quota was raised"
        yield item.marked.problem((*path, "clusters"), sentence, warning=able.raisable)


def check_atomic(item: Parsed, known: KnownNames) -> Iterator[Problem]:
    """Warns if an application's DNS names in one zone do not fit in a single atomic change at the provider."""
    for zone, provider in known.providers.items():
        able, apex = CAPABILITIES[provider], known.zones.get(zone, "")
        held = [
            RecordSet(name=absolute_name(one.name), record_type=RecordType(one.type), ttl=1, values=values)
            for one in item.document.spec.dns
            if zone in zones_of(one) and not one.steer and (values := _record_values(item, one, known))
        ]
        moves = tuple(RecordChange(before=one, after=replace(one, ttl=2)) for one in held)
        if apex and moves and len(split_changes(moves, able, apex)) > 1:
            sentence = (
                f"has {len(held)} DNS names with {sum(len(one.values) for one in held)} values in zone "
                f"{zone}, too many for one change. Provider {provider} allows {able.atomic_names} "
                "values per change, or fewer if the values are long. The records are therefore changed in "
                "several parts, additions first and removals last"
            )
            yield item.marked.problem(("spec", "dns"), sentence, warning=True)


def _record_values(item: Parsed, one: Any, known: KnownNames) -> tuple[str, ...]:
    """Returns the record values of a DNS name when all its clusters serve, or () if the fleet cannot be read."""
    entries = publishable_clusters(one, item.document.spec, known)
    if one.type == "CNAME":
        return (entries[0].hostname,) if entries else ()
    each = [entry.ipv4 if one.type == "A" else entry.ipv6 for entry in entries]
    return tuple(chain.from_iterable(each)) if one.publish == "all" else max(each, key=len, default=())


def _check_name_in_zone(
    item: Parsed,
    path: tuple[str | int, ...],
    here: tuple[str | int, ...],
    one: Any,
    zone: str,
    known: KnownNames,
) -> Iterator[Problem]:
    """Checks that the zone exists and contains the DNS name, and that no more specific declared zone contains the name."""
    if sentence := known.zone_problem(zone):
        yield item.marked.problem(here, sentence)
    zones, name = known.zones, absolute_name(one.name)
    apex = zones.get(zone)
    if not apex:
        return
    if not _is_in_zone(name, apex):
        yield item.marked.problem(
            (*path, "name"), f"DNS name {name} is not in zone {zone}, whose apex is {apex}"
        )
        return
    if name == apex and one.type == "CNAME":
        yield item.marked.problem((*path, "type"), "the apex of a zone cannot be a CNAME")
    nearest = max((other for other in zones.values() if other and _is_in_zone(name, other)), key=len)
    if nearest != apex:
        other = next(item for item, found in zones.items() if found == nearest)
        sentence = f"{name} belongs to the more specific zone {other} ({nearest}), so clients never query zone {zone} for it"
        yield item.marked.problem(here, sentence)


def _is_in_zone(name: str, apex: str) -> bool:
    return name == apex or name.endswith("." + apex)


def _check_single_owner(
    item: Parsed,
    path: tuple[str | int, ...],
    name: str,
    kind: str,
    owners: dict[tuple[str, str], tuple[str, str]],
) -> Iterator[Problem]:
    """Reports a DNS name that an earlier entry has with the same type. A CNAME or steered name conflicts with every type."""
    owner = item.document.metadata.name
    for other in RecordType:
        found = owners.get((name, other))
        if found and (other == kind or {RecordType.CNAME, RecordType.STEERED} & {other, kind}):
            yield item.marked.problem(
                (*path, "name"),
                f"DNS name {label_of(name, other)} already belongs to application {found[0]} ({found[1]})",
            )
    line = f"{item.marked.file}:{item.marked.place(path)[0]}"
    owners.setdefault((name, kind), (owner, line))


def _check_clusters(
    item: Parsed, path: tuple[str | int, ...], one: Any, known: KnownNames
) -> Iterator[Problem]:
    for at, name in enumerate(one.clusters):
        if sentence := known.cluster_problem(name) or known.witness_problem([name]):
            yield item.marked.problem((*path, "clusters", at), sentence)
    if not one.clusters and not item.document.spec.placed:
        yield item.marked.problem(
            path, "needs `clusters`, because the application has no placement to use as the default"
        )


def _check_endpoints(
    item: Parsed, path: tuple[str | int, ...], one: Any, known: KnownNames
) -> Iterator[Problem]:
    """Checks that every cluster that may be published has an address or host name for the record type."""
    field = {"A": "ipv4", "AAAA": "ipv6", "CNAME": "hostname"}[one.type]
    for entry in publishable_clusters(one, item.document.spec, known):
        if not getattr(entry, field) and entry.name in one.endpoints:
            sentence = f"has no {field}, which {one.type} records require"
            yield item.marked.problem((*path, "endpoints", entry.name), sentence)
        elif not getattr(entry, field):
            sentence = (
                f"cluster {entry.name} has no {field} in its endpoint, which {one.type} records require"
            )
            alias = (
                "; to use existing alias records that point to the cluster's host name, write `steer: true`"
                if entry.hostname
                else ""
            )
            yield item.marked.problem((*path, "type"), sentence + alias)
        elif one.type == "CNAME" and absolute_name(entry.hostname) == absolute_name(one.name):
            sentence = f"would be a CNAME to itself: {one.name} is also the hostname of cluster {entry.name}"
            yield item.marked.problem((*path, "name"), sentence)
