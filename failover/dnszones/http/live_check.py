"""`validate --live` for providers with an HTTP API: finds what would hinder a failover, and changes nothing."""

from collections.abc import Awaitable, Callable, Collection, Sequence
from functools import partial

import dns.rdatatype

from failover.dnszones.http.delta import keys_of
from failover.dnszones.http.listing import Listed
from failover.dnszones.http.provider_records import RecordKey, fence_key
from failover.dnszones.live_check import (
    as_zone_problems,
    check_expiry,
    check_names,
    check_servers,
    refused_updates,
)
from failover.dnszones.neighbours import NameFinding, ZonePolicyContext, findings
from failover.dnszones.readback.delegated_servers import DelegatedServers
from failover.dnszones.readback.delegation import compare_name_servers
from failover.dnszones.wire.names import absolute_name
from failover.model.errors import TargetError
from failover.model.ids import ApplicationName
from failover.model.inventory import PermissionProblem
from failover.model.records import Quota, RecordSet, RecordType, ZoneState
from failover.model.zones import Zone

ReadZone = Callable[[Sequence[RecordSet | tuple[str, str]], Sequence[ApplicationName]], Awaitable[ZoneState]]
Describe = Callable[[], Awaitable[tuple[tuple[str, ...], tuple[str, ...]]]]

QUOTA_WARNING = 0.8
"""Share of a limit above which its use is a warning."""

ADDRESSES = (RecordType.A, RecordType.AAAA)
NO_RESOLVERS = (
    "is a private zone, so changes can be verified only through the provider's API: to also verify the "
    "answers that clients get, list a resolver of the zone's network under `resolvers`"
)


async def check_zone(
    zone: Zone,
    names: Sequence[tuple[str, str]],
    *,
    read: ReadZone,
    describe: Describe,
    is_private: Callable[[], bool],
    quotas: Callable[[], Awaitable[tuple[Quota, ...]]],
    delegated: DelegatedServers,
    list_all: Callable[[], Awaitable[Listed]],
    locked: Callable[[Collection[RecordKey]], Awaitable[dict[RecordKey, str]]],
    around: ZonePolicyContext,
) -> tuple[PermissionProblem, ...]:
    """Every problem that can be found now. Never raises TargetError."""
    steered = [key for key in names if key[1] == RecordType.STEERED]
    good, misnamed = check_names(zone, [key for key in names if key not in steered])
    problems: list[str | NameFinding] = [*misnamed]
    asked = [*((name.to_text(), dns.rdatatype.to_text(kind)) for name, kind in good), *steered]
    warnings = check_expiry(zone)
    try:
        servers, said = await describe()
        records = {key: item.values for key, item in (await list_all()).items()}
        state = await read(asked, ())
        fences = {
            fence_key(ApplicationName(one), absolute_name(zone.apex)): one for one in around.applications
        }
        for key, sentence in (await locked({*keys_of(asked), *fences})).items():
            if key in fences:  # every change of the application writes it
                problems.append(refused_updates(sentence, application=fences[key]))
            else:
                problems.append(refused_updates(sentence, *key))
        found = findings(asked, records, around, absolute_name(zone.apex).to_text())
    except TargetError as error:
        return as_zone_problems(zone, [*problems, str(error)], warnings)
    problems += [item for item in found if item.stays]
    warnings += [item.sentence for item in found if not item.stays]
    warnings += [*said, *await _check_quotas(quotas)]
    problems += [
        f"{item.name}: remove the CNAME to {item.values[0]}; other records cannot coexist with a CNAME"
        for item in state.record_sets
        if item.record_type is RecordType.CNAME and item.key not in asked
    ]
    if is_private():
        warnings += [] if zone.resolvers else [NO_RESOLVERS]
    elif not zone.authoritative:
        problems.append(
            "is public, but the policy lists no name server at which to verify changes: put the "
            f"addresses of {', '.join(servers)} under `authoritative`"
        )
    else:
        warnings += await compare_name_servers(zone, servers, partial(_addresses_in, zone, read))
        warnings += await check_servers(zone, delegated, None)
    return as_zone_problems(zone, problems, warnings)


async def _check_quotas(quotas: Callable[[], Awaitable[tuple[Quota, ...]]]) -> list[str]:
    try:
        return [
            f"{item.used} of {item.limit} {item.what} are used, so the provider's quota is running out"
            for item in await quotas()
            if item.lasting and item.used > QUOTA_WARNING * item.limit
        ]
    except TargetError as error:
        return [f"the zone's quota could not be read: {error}"]


async def _addresses_in(zone: Zone, read: ReadZone, name: str) -> set[str]:
    """The addresses of a name server that the zone itself holds; none for a server outside the zone."""
    if not absolute_name(name).is_subdomain(absolute_name(zone.apex)):
        return set()
    try:
        state = await read([(name, kind) for kind in ADDRESSES], ())
    except TargetError:
        return set()
    return {value for item in state.record_sets if item.record_type in ADDRESSES for value in item.values}
