"""Completes the policy's DNS names with what their zones serve: the TTL, and the AAAA record of a name without `type`.

The controller works with the completed policy, so plans, guards, the forecast and `status` all see the same records.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping

from failover.model.dns_names import absolute_name, canonical_value
from failover.model.endpoints import endpoint_values
from failover.model.ids import ZoneName
from failover.model.policy import Policy
from failover.model.records import RecordType, ZoneState
from failover.model.values import replace
from failover.model.zones import DNSName


def with_possible_ipv6(policy: Policy) -> Policy:
    """Returns the policy with an AAAA entry for each name without `type`, whether that record exists or not.

    It says which records to read. Never plan with it: a plan would create the records that are missing.
    """
    if not _ipv6_endpoints(policy):
        return policy
    listed = {
        absolute_name(name.name)
        for application in policy.applications
        for name in application.dns
        if name.record_type is RecordType.AAAA and not name.both_families
    }

    def entries(name: DNSName) -> Iterator[DNSName]:
        if not name.is_implied:  # an implied entry of an earlier call is derived anew
            yield name
            if name.both_families and absolute_name(name.name) not in listed:
                yield replace(name, record_type=RecordType.AAAA)

    return _with_names(policy, entries)


def with_served_records(
    policy: Policy,
    zones: Mapping[ZoneName, ZoneState],
    fading_ttls: Mapping[tuple[ZoneName, str, str], int] | None = None,
) -> Policy:
    """Returns the policy with each name's served TTL, and with the AAAA records that exist and lead to a cluster.

    `zones`: read for the names of `with_possible_ipv6`. Returns the same object if the zones add nothing.
    """
    endpoints = _ipv6_endpoints(policy)
    record_sets = {(zone, *held.key): held for zone, state in zones.items() for held in state.record_sets}

    def entries(name: DNSName) -> Iterator[DNSName]:
        key = (name.zone, absolute_name(name.name), name.record_type.value)
        if (held := record_sets.get(key)) is None:
            if not name.is_implied:
                yield name
            return
        if name.is_implied and endpoints.isdisjoint(
            canonical_value(RecordType.AAAA, one) for one in held.values
        ):
            return  # its clients go elsewhere, such as to a CDN
        ttl = held.ttl if name.keeps_ttl else name.ttl
        served_ttl = None if held.ttl == ttl else held.ttl
        yield replace(name, ttl=ttl, served_ttl=served_ttl, fading_ttl=(fading_ttls or {}).get(key, 0))

    completed = _with_names(with_possible_ipv6(policy), entries)
    return policy if completed == policy else completed


def _ipv6_endpoints(policy: Policy) -> set[str]:
    return {value for entry in policy.fleet.clusters for value in endpoint_values(entry, RecordType.AAAA)}


def _with_names(policy: Policy, entries: Callable[[DNSName], Iterable[DNSName]]) -> Policy:
    """Replaces each DNS name by its `entries`. An unchanged application stays the same object, and so keeps its caches."""
    applications = []
    for application in policy.applications:
        names = tuple(entry for name in application.dns for entry in entries(name))
        applications.append(application if names == application.dns else replace(application, dns=names))
    return replace(policy, applications=tuple(applications))
