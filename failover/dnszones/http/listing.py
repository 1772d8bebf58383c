"""Turns the records that a provider's API lists into record sets, and marks those that failover cannot write.

A *steered* DNS name (`steer: true`) has one *routing record* per cluster, which another tool owns: for example weighted records
for `east` and `west` from Terraform. When failover changes a weight, it saves the original, the *baseline*, in a TXT record.
`endpoints` maps each address or host name to the clusters behind it.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from failover.dnszones.http.provider_records import ProviderRecords, RecordKey
from failover.dnszones.neighbours import delegation_of, owner_sentences
from failover.dnszones.steering.baseline_txt import (
    Memory,
    baseline_txt_key,
    baseline_values,
    describe_invalid_txt,
    parse_baselines,
)
from failover.dnszones.steering.routing_records import HealthCheckIds, RoutingRecord, endpoint_key
from failover.dnszones.steering.steered_sets import Steering, endpoints_of, steered_set, steerings_of
from failover.model.policy import Policy
from failover.model.records import WIRE_TYPES, RecordSet, RecordType
from failover.model.served_records import with_possible_ipv6
from failover.model.zones import DNSName

Listed = Mapping[RecordKey, ProviderRecords]
HOPS_MAX = 2


def routing_records(name: str, listed: Listed) -> list[RoutingRecord]:
    """All A, AAAA and CNAME records of a name."""
    return [one for kind in WIRE_TYPES if (name, kind) in listed for one in listed[name, kind].routed]


def saved_baseline(key: RecordKey, listed: Listed) -> Memory:
    """A record set's baseline, as saved in its TXT record. Raises ValueError."""
    held = listed.get(baseline_txt_key(*key))
    return parse_baselines(held.values if held is not None else ())


def obstacles_of(names: Mapping[RecordKey, DNSName], zone: Listed, apex: str) -> dict[str, str]:
    """Returns the steered DNS names that failover cannot change, each with the reason.

    Covers what only a listing of the whole `zone` reveals: a tool's ownership record, nested routing records, or a delegation.
    """
    steered = {one.name: one for one in names.values() if one.steered}
    values = {key: item.values for key, item in zone.items()}
    found = owner_sentences(steered, values, [name for name, one in steered.items() if one.create_only])
    routed = {
        endpoint_key(name) for (name, _), item in zone.items() if any(one.identifier for one in item.routed)
    }
    for name in steered:
        for record in routing_records(name, zone):
            if record.in_zone and endpoint_key(record.targets[0]) in routed:
                found[name] = (
                    f"routing record {record.identifier} is an alias of {record.targets[0]}, which has routing "
                    "records of its own: point each routing record directly at one cluster, or list the "
                    "alias's target in the policy instead, with `steer: true`"
                )
        if delegated := delegation_of(name, values, apex):
            found[name] = delegated
    return found


def with_indirect_endpoints(
    zone: Listed, endpoints: Mapping[str, tuple[str, ...]]
) -> dict[str, tuple[str, ...]]:
    """Returns the endpoints plus the zone's plain DNS names that lead to one cluster, such as `eu.example.com`. Routing records
    may point to those.
    """
    found = dict(endpoints)
    plain = {
        name
        for name, _ in zone
        if (records := routing_records(name, zone)) and not any(one.identifier for one in records)
    }
    for _ in range(HOPS_MAX):
        for name in sorted(plain):
            targets = (endpoint_key(target) for one in routing_records(name, zone) for target in one.targets)
            if len(clusters := {one for target in targets for one in found.get(target, ())}) == 1:
                found.setdefault(endpoint_key(name), tuple(clusters))
    return found


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedNames:
    """The policy's settings for one zone's DNS names. `others`: applies to steered names that were removed from the policy."""

    others: Steering
    names: Mapping[RecordKey, DNSName] = field(default_factory=dict)
    steerings: Mapping[str, Steering] = field(default_factory=dict)
    endpoints: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The policy's endpoints, excluding those found through the zone's records."""

    @classmethod
    def of(cls, policy: Policy, zone: str) -> ListedNames:
        applications = with_possible_ipv6(policy).applications
        names = (name for application in applications for name in application.dns if name.zone == zone)
        return cls(
            others=Steering(zone=zone, endpoints=endpoints_of(policy)),
            names={(name.name, name.record_type.value): name for name in names},
            steerings=steerings_of(policy, zone),
            endpoints=endpoints_of(policy),
        )

    def through(self, zone: Listed) -> ListedNames:
        """A copy in which routing records may also reach a cluster through another DNS name of this `zone`."""
        endpoints = with_indirect_endpoints(zone, self.endpoints) if self.steerings else self.endpoints
        return replace(
            self,
            others=replace(self.others, endpoints=endpoints),
            steerings={name: replace(one, endpoints=endpoints) for name, one in self.steerings.items()},
        )

    def record_set(
        self, key: RecordKey, listed: Listed, checks: HealthCheckIds, obstacle: str = ""
    ) -> RecordSet | None:
        """Builds the record set for a name and type from the listing. None if the DNS name has no such records."""
        name, kind = key
        if kind == RecordType.STEERED:
            records, memory = routing_records(name, listed), listed.get(baseline_txt_key(*key))
            steering = self.steerings.get(name, self.others)
            remembered = memory.values if memory is not None else ()
            return steered_set(name, records, remembered, steering, checks, obstacle) if records else None
        if key not in listed:
            return self._in_place_of_cname(key, listed)
        found = listed[key].record_set()
        if not found.weights:
            return found
        try:
            found = replace(found, resting=baseline_values(found, saved_baseline(key, listed)))
        except ValueError as error:
            return replace(found, unwritable=describe_invalid_txt(name, kind, error))
        if (
            key in self.names
            and not self.names[key].weighted
            and (found.has_owners_weights or kind == RecordType.CNAME)
        ):
            why = (
                "the DNS name has weighted records, which a change would replace with plain records: set `steer: true` "
                "for the DNS name in the policy, so that failover changes their weights instead"
            )
            return replace(found, unwritable=why)
        return found

    def _in_place_of_cname(self, key: RecordKey, listed: Listed) -> RecordSet | None:
        """An unwritable record set if addresses or aliases exist where the policy wants a CNAME."""
        records = routing_records(key[0], listed)
        if key not in self.names or key[1] != RecordType.CNAME or not records:
            return None
        kinds = tuple(sorted({f"{one.record_type} records" for one in records}))
        remedy = (
            "set `steer: true` for the DNS name in the policy"
            if records[0].routing
            else "remove the existing records, or change the policy to publish their record type instead of a CNAME"
        )
        return RecordSet(
            name=key[0],
            record_type=RecordType.CNAME,
            ttl=records[0].ttl,
            values=kinds,
            unwritable=f"the DNS name has {' and '.join(kinds)}, which cannot coexist with a CNAME: {remedy}",
        )
