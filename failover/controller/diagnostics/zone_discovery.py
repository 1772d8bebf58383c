"""Implements `failover dns discover`, which helps to write the policy for an existing DNS zone. Changes nothing.

It finds the DNS names that point to the fleet's clusters, checks whether `failover` could change each, and proposes an entry
(`line`) for an Application's `dns`. A routing record (`member`) is one of a name's weighted, latency or failover records. A
name with such records gets `steer`: `failover` then turns the existing records off and on instead of replacing them.
"""

import asyncio
from collections.abc import Iterator, Sequence
from typing import Any

from failover.controller.clock import SystemClock
from failover.controller.diagnostics.name_checks import as_served_by
from failover.controller.diagnostics.switch_checks import discover_switch
from failover.controller.diagnostics.zone_checks import chosen_zones
from failover.controller.state.observed import zone_names
from failover.dnszones import open_zone
from failover.dnszones.adapter import ZoneAdapter
from failover.dnszones.http.listing import (
    Listed,
    ListedNames,
    obstacles_of,
    routing_records,
    with_indirect_endpoints,
)
from failover.dnszones.http.provider_records import ProviderRecords
from failover.dnszones.http.zone import ProviderZone
from failover.dnszones.neighbours import delegation_of, owner_sentences
from failover.dnszones.steering.routing_records import HealthCheckIds, RoutingRecord, endpoint_key
from failover.dnszones.steering.steered_sets import Steering, clusters_by_identifier, endpoints_of
from failover.dnszones.switches.baselines import Documents, no_documents
from failover.dnszones.switches.zone import SwitchZone
from failover.model.dns_names import absolute_name
from failover.model.endpoints import record_values
from failover.model.ids import ApplicationName, ClusterName
from failover.model.members import Routing
from failover.model.owned_names import why_unwritable
from failover.model.policy import Application, OnShortage, Policy
from failover.model.records import (
    SWITCHES,
    WIRE_TYPES,
    RecordSet,
    RecordType,
    ZoneState,
)
from failover.model.scratch_names import is_scratch
from failover.model.served_records import with_served_records
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.model.zones import DNSName, Publish, Zone

Row = dict[str, Any]

TERRAFORM_IGNORE_CHANGES: dict[tuple[str, Routing | RecordType | None], tuple[str, str]] = {
    ("route53", None): ("aws_route53_record", "records"),
    ("route53", Routing.WEIGHTED): ("aws_route53_record", "weighted_routing_policy"),
    ("route53", Routing.LATENCY): ("aws_route53_record", "health_check_id"),
    ("route53", Routing.FAILOVER): ("aws_route53_record", "health_check_id"),
    ("clouddns", None): ("google_dns_record_set", "rrdatas"),
    ("clouddns", Routing.WEIGHTED): ("google_dns_record_set", "routing_policy"),
    ("cloudflare", None): ("cloudflare_dns_record", "content"),
    ("azure", RecordType.A): ("azurerm_dns_a_record", "records"),
    ("azure", RecordType.AAAA): ("azurerm_dns_aaaa_record", "records"),
    ("azure", RecordType.CNAME): ("azurerm_dns_cname_record", "record"),
}
"""The Terraform resource and the attribute to put in `ignore_changes`, by provider and by routing policy or record type."""
CREATE_ONLY = "externalDns: create-only"


def policy_with_only_names(policy: Policy, names: Sequence[DNSName]) -> Policy:
    """Returns a copy of the policy with a single application, which publishes only these DNS names."""
    application = Application(name=ApplicationName("-"), on_shortage=OnShortage.HOLD, dns=tuple(names))
    return replace(policy, applications=(application,))


async def discover(policy: Policy, zone: str, documents: Documents = no_documents) -> Row:
    """Lists a zone's DNS names. Raises UsageError, TargetError.

    `names`: the DNS names that are in the policy, point to the fleet or have routing records. `others`: the rest.
    """
    (entry,) = chosen_zones(policy, [zone])
    opened = open_zone(entry, mono=lambda: SystemClock().now().mono)
    opened.follow(policy)
    try:
        if isinstance(opened, SwitchZone):
            opened.memory.documents = documents
            return await discover_switch(policy, opened)
        if isinstance(opened, ProviderZone):
            listed, notes = await opened.list_all(), list[str]()
            checks = await opened.checks_of([one for item in listed.values() for one in item.routed])
        else:
            (listed, notes), checks = await _read_policy_names(policy, opened), HealthCheckIds()
    finally:
        await opened.close()
    names, others = await asyncio.to_thread(lambda: _Survey(policy, entry, listed, checks).rows())
    return {"zone": zone, "provider": entry.provider, "names": names, "others": others, "notes": notes}


async def _read_policy_names(policy: Policy, zone: ZoneAdapter) -> tuple[Listed, list[str]]:
    """Reads only the policy's DNS names, for a server that cannot list its zone. Also returns notes for the user."""
    names, _ = zone_names((await as_served_by(policy, zone)).applications, zone.name)
    listed = {}
    for held in (await zone.read(names, ())).record_sets:
        kind = held.record_type.value
        routed = (RoutingRecord(record_type=kind, identifier="", targets=held.values, ttl=held.ttl),)
        listed[held.key] = ProviderRecords(
            name=held.name, kind=kind, ttl=held.ttl, values=held.values, routed=routed
        )
    unlisted = (
        "an RFC 2136 zone cannot be listed and has no routing records, so only the DNS names in the policy are shown. "
        f"Add any other DNS name to the policy as {{name: NAME, zone: {zone.name}}}"
    )
    return listed, [unlisted, *(one.sentence for one in await zone.check(names) if not one.warning)]


class _Survey:
    """Builds the result from a zone's records. `_written` holds the policy's DNS names, and `_proposed` the suggested ones."""

    def __init__(self, policy: Policy, entry: Zone, listed: Listed, checks: HealthCheckIds) -> None:
        self._policy, self._entry, self._listed, self._checks = policy, entry, listed, checks
        self._apex, self._endpoints = (
            absolute_name(entry.apex),
            with_indirect_endpoints(listed, endpoints_of(policy)),
        )
        self._values = {key: item.values for key, item in listed.items()}
        addresses = tuple(item.record_set() for (_, kind), item in listed.items() if kind in WIRE_TYPES)
        served = with_served_records(policy, {entry.name: ZoneState(zone=entry.name, record_sets=addresses)})
        self._written = [
            (one, item.name) for item in served.applications for one in item.dns if one.zone == entry.name
        ]
        existing = {name for name, kind in listed if kind in WIRE_TYPES and not is_scratch(name, self._apex)}
        self._marks = owner_sentences(existing, self._values, ())
        self._create_only = self._marks.keys() - owner_sentences(existing, self._values, self._marks).keys()
        """The marked names that `create-only` would free."""
        servers = {
            endpoint_key(value) for key, values in self._values.items() if key[1] == "NS" for value in values
        }
        targets = {
            endpoint_key(target)
            for item in listed.values()
            for one in item.routed
            if one.identifier
            for target in one.targets
        }
        own = {*servers, *endpoints_of(policy), *targets.intersection(self._endpoints)}
        self._existing = sorted(name for name in existing if endpoint_key(name) not in own)
        self._proposed = [one for name in self._existing for one in self._proposals(name)]
        self._obstacles = {
            written: obstacles_of(
                {(one.name, one.record_type.value): one for one in names}, listed, self._apex
            )
            for written, names in ((True, [one for one, _ in self._written]), (False, self._proposed))
        }

    def rows(self) -> tuple[list[Row], list[str]]:
        """Returns `names` and `others` for `discover`. A policy entry that runs cannot use is shown with a working replacement."""
        written = [(one, self._row(one, application)) for one, application in self._written]
        rows = [row for _, row in written]
        for one in self._proposed:
            found = self._row(one, "")
            own = next(
                (row for other, row in written if other.name == one.name and _overlap(one, other)), None
            )
            if own is None or own["policy"]:
                rows.append(found)
            elif own["reason"] and found["policy"]:
                own |= {key: found[key] for key in ("members", "policy", "terraform", "next")}
        delegated = {name for name, kind in self._listed if kind == "NS" and name != self._apex}
        others = {*self._existing, *delegated} - {row["name"] for row in rows}
        return sorted(rows, key=lambda row: row["name"]), sorted(others)

    def _clusters(self, records: Sequence[RoutingRecord]) -> tuple[ClusterName, ...]:
        found = clusters_by_identifier(records, Steering(zone=self._entry.name, endpoints=self._endpoints))
        return tuple(sorted({ClusterName(one) for clusters in found.values() for one in clusters}))

    def _proposals(self, name: str) -> Iterator[DNSName]:
        """Proposes policy entries: a `steer` entry for routing records, else a plain entry per record type that points to a
        cluster.
        """
        records = routing_records(name, self._listed)
        proposal = DNSName(
            name=name,
            zone=self._entry.name,
            record_type=RecordType.STEERED,
            ttl=records[0].ttl,
            clusters=self._clusters(records),
            create_only=name in self._create_only,
        )
        if any(one.routing or one.other or (one.alias and proposal.clusters) for one in records):
            yield proposal
            return
        for one in (one for one in records if self._clusters([one])):
            kind = RecordType(one.record_type)
            publish = Publish.FIRST if kind is RecordType.CNAME else Publish.ALL
            yield replace(
                proposal,
                record_type=kind,
                ttl=one.ttl,
                keeps_ttl=True,
                publish=publish,
                clusters=self._clusters([one]),
            )

    def _check_writable(
        self, name: DNSName, checks: HealthCheckIds, *, written: bool
    ) -> tuple[RecordSet | None, str]:
        """Return the name's record set, and why no run could change it, or "". `written`: the name is already in the policy."""
        listing = ListedNames.of(policy_with_only_names(self._policy, [name]), name.zone).through(
            self._listed
        )
        obstacle = self._obstacles[written].get(name.name, "")
        held = listing.record_set((name.name, name.record_type.value), self._listed, checks, obstacle)
        cname = self._listed.get((name.name, RecordType.CNAME.value))
        why = why_unwritable(name, held, cname.record_set() if cname else None)
        if not name.steered:
            marked = "" if name.create_only else self._marks.get(name.name, "")
            why = why or marked or delegation_of(name.name, self._values, self._apex)
        if name.name == self._apex and name.record_type is RecordType.CNAME:
            why = (
                why
                or "failover does not publish a CNAME at the apex of a zone: replace it with A or AAAA records"
            )
        return held, why

    def _row(self, name: DNSName, application: str) -> Row:
        """Returns the row of one DNS name. `application`: its owner, or "" for a proposed entry."""
        held, why = self._check_writable(name, self._checks, written=bool(application))
        steps = []
        prepared = replace(self._checks, off="prepared")
        if (
            why
            and not self._checks.unknown
            and not self._check_writable(name, prepared, written=bool(application))[1]
        ):
            steps.append(
                f"{'' if application else 'after adding this line to the policy, '}run `failover dns prepare {name.zone}` "
                "to create the health check that failover uses to disable these routing records"
            )
            why = ""
        records = [
            one
            for one in routing_records(name.name, self._listed)
            if name.steered or one.record_type == name.record_type
        ]
        members = self._record_rows(records, held if name.steered else None)
        clusters = {one["cluster"] for one in members if one["cluster"]}
        if application and not why and held is not None and not clusters:
            why = (
                f"{name.label} points to {join_abbreviated(held.values)} and not to any cluster: correct the clusters' endpoints, give the name its own `endpoints`, or "
                "remove the DNS name from the policy if a global load balancer moves its clients"
            )
        if not why:
            steps += self._next_steps(name, held, application)
        routing = records[0].routing if records else None
        hint = TERRAFORM_IGNORE_CHANGES.get((self._entry.provider, routing)) or TERRAFORM_IGNORE_CHANGES.get(
            (self._entry.provider, name.record_type)
        )
        resource, attribute = hint if hint and not why else ("", "")
        return {
            "name": name.name,
            "type": name.record_type.value,
            "application": application,
            "routing": _describe_routing(records),
            "members": members,
            "policy": None if why or application else self._policy_entry(name),
            "reason": why,
            "next": steps,
            "terraform": {"resource": resource, "line": f"lifecycle {{ ignore_changes = [{attribute}] }}"}
            if resource
            else None,
        }

    def _next_steps(self, name: DNSName, held: RecordSet | None, application: str) -> Iterator[str]:
        """Yields the steps that the user must take besides adding the policy entry."""
        if held is None:
            yield f"this DNS name has no records yet: `failover sync {application}` creates them"
        elif not (name.steered or name.keeps_ttl) and held.ttl != name.ttl:
            yield (
                f"the record's TTL is {held.ttl} s, but the next change will set it to the policy's {name.ttl} s: "
                "remove `ttl` to keep the current TTL"
            )
        if application:
            return
        if name.create_only:
            yield (
                "external-dns has marked this DNS name as its own, and would undo a failover within a "
                f"minute. Either run external-dns with `--policy=create-only`, and keep `{CREATE_ONLY}` in "
                "the suggested policy line. Or exclude the name in external-dns, delete its TXT ownership "
                "records and omit the `externalDns` field"
            )
        if not name.clusters:
            yield (
                "no routing record points to a cluster's endpoint. If the records point to an application's "
                "own load balancers, map each cluster to its record under `steer`"
            )
        elif len(name.clusters) == 1:
            more = (
                "add a routing record for another cluster"
                if name.steered
                else "list the clusters that may take over its traffic in the DNS name's `clusters` field"
            )
            yield f"this DNS name points only to {name.clusters[0]}, so its clients cannot fail over: {more}"
        if not name.steered and not self._entry.adopt:
            yield f"after adding this line to the policy, run `failover dns adopt {name.zone}` to let failover manage the record"

    def _record_rows(self, records: Sequence[RoutingRecord], held: RecordSet | None) -> list[Row]:
        """Returns a row per routing record or target. `share`: its fraction of clients; None if that depends on the client."""
        if held is None or not any(one.identifier for one in records):
            targets = [target for one in records for target in one.targets]
            clusters = (", ".join(self._endpoints.get(endpoint_key(target), ())) for target in targets)
            return [
                _record_row(cluster, "", [target]) for cluster, target in zip(clusters, targets, strict=True)
            ]
        shares = held.shares() if held.routing in (Routing.WEIGHTED, Routing.FAILOVER) else None
        return [
            _record_row(
                "" if one.foreign else one.value,
                one.records[0].identifier,
                [t for r in one.records for t in r.targets],
            )
            | {"weight": held.weight_of(one.value) if held.routing is Routing.WEIGHTED else None}
            | {"share": None if shares is None else float(shares.get(one.value, 0))}
            | {"role": _describe_role(held, one.value, one.records[0].region)}
            for one in held.members
        ]

    def _own_endpoints(self, name: DNSName) -> Row:
        """The `endpoints` of a name that points to a second ingress, which the policy knows from another DNS name."""
        held = {
            endpoint_key(one) for record in routing_records(name.name, self._listed) for one in record.targets
        }
        return {
            str(entry.name): {
                field: value
                for field, value in (
                    ("ipv4", list(way.ipv4)),
                    ("ipv6", list(way.ipv6)),
                    ("hostname", way.hostname),
                )
                if value
            }
            for entry in self._policy.fleet.clusters
            if entry.name in name.clusters and held.isdisjoint(map(endpoint_key, entry.endpoint.targets))
            for way in entry.name_endpoints
            if record_values(entry.name, name.record_type, way)
            and not held.isdisjoint(map(endpoint_key, way.targets))
        }

    def _policy_entry(self, name: DNSName) -> Row:
        """The entry of an Application's `dns`."""
        zones = [
            str(one.name)
            for one in self._policy.zones
            if one.apex == self._entry.apex and one.provider not in SWITCHES
        ]
        line: Row = {"name": name.name.rstrip("."), **({"zones": zones} if zones[1:] else {"zone": zones[0]})}
        if name.steered:
            line["steer"] = True if name.clusters else {"CLUSTER": "SET-IDENTIFIER"}
        else:
            # `type: A` would leave out an AAAA record that its owner adds later.
            line |= {} if name.record_type is RecordType.A else {"type": name.record_type.value}
            line |= {"publish": "first"} if name.publish is Publish.FIRST else {}
        if 0 < len(name.clusters) < len(self._policy.fleet.clusters):
            line["clusters"] = [str(one) for one in name.clusters]
        if own := self._own_endpoints(name):
            line["endpoints"] = own
        return line | ({"externalDns": "create-only"} if name.create_only else {})


def _overlap(one: DNSName, other: DNSName) -> bool:
    """Whether two entries for the same DNS name conflict. Only A and AAAA can coexist."""
    return {one.record_type, other.record_type} != {RecordType.A, RecordType.AAAA}


def _record_row(cluster: str, identifier: str, targets: Sequence[str]) -> Row:
    row = {"cluster": str(cluster), "identifier": identifier, "targets": list(dict.fromkeys(targets))}
    return row | {"weight": None, "share": None, "role": ""}


def _describe_role(held: RecordSet, value: str, region: str) -> str:
    if held.weight_of(value) != held.baseline_weight(value):
        return (
            f"switched; baseline weight {held.baseline_weight(value):g}"
            if held.routing is Routing.WEIGHTED
            else "switched off"
        )
    if held.routing is Routing.FAILOVER:
        return "secondary" if held.is_standby(value) else "primary"
    return "standby" if held.is_standby(value) else region


def _describe_routing(records: Sequence[RoutingRecord]) -> str:
    """Describes the records, for example `weighted A and AAAA aliases`."""
    if not records:
        return "no records"
    first, kinds = records[0], " and ".join(sorted({one.record_type for one in records}))
    what = f"{kinds} {'aliases' if first.alias else 'records'}"
    return f"{what}, {first.other.partition(',')[0]}" if first.other else f"{first.routing or 'plain'} {what}"
