"""The provider-independent zone checks of `validate --live`: DNS names, credential expiry and name servers."""

import asyncio
from collections.abc import Sequence
from datetime import UTC, datetime

import dns.name
import dns.rdatatype

from failover.dnszones.neighbours import NameFinding
from failover.dnszones.readback.authoritative import (
    NameServerClient,
    NameServerSilent,
    read_serial,
    serial_before,
)
from failover.dnszones.readback.delegated_servers import DelegatedServers
from failover.dnszones.wire.names import absolute_name, rdata_type
from failover.model.errors import TargetError
from failover.model.expiry import expiry_warnings
from failover.model.inventory import PermissionProblem
from failover.model.obstacles import ObstacleKind, ObstacleScope
from failover.model.records import ServerAnswer
from failover.model.zones import Zone, ZoneServer

Question = tuple[dns.name.Name, dns.rdatatype.RdataType]


def check_names(zone: Zone, names: Sequence[tuple[str, str]]) -> tuple[list[Question], list[str]]:
    """Returns the DNS names that this zone can hold, and an error message for each of the others."""
    good: list[Question] = []
    problems: list[str] = []
    for name, kind in dict.fromkeys(names):
        try:
            question = (absolute_name(name), rdata_type(kind))
        except TargetError as error:
            problems.append(str(error))
            continue
        if question[0].is_subdomain(absolute_name(zone.apex)):
            good.append(question)
        else:
            problems.append(f"{name} lies outside the zone {zone.apex}")
    return good, problems


def check_expiry(zone: Zone) -> list[str]:
    """A warning if the credentials expire soon."""
    return list(expiry_warnings(zone.credentials_expire, datetime.now(UTC).date(), zone.credentials_issued))


async def check_servers(zone: Zone, delegated: DelegatedServers, serial: int | None) -> list[str]:
    """Problems of every server that clients may ask. `serial`: the primary's; None if the provider's serials say nothing."""
    answers = await asyncio.gather(*(_check_server(zone, server, serial) for server in zone.authoritative))
    problems = [sentence for sentences in answers for sentence in sentences]

    async def ask(server: ZoneServer, own: bool) -> ServerAnswer:
        found = await _check_server(zone, server, serial if own else None)
        return ServerAnswer(
            server=f"{server.address} port {server.port}",
            answered=not found,
            matches=not found,
            serial=serial or 0,
            detail="; ".join(found),
        )

    answered = await delegated.answers(ask)
    return problems + [f"{item.server}: {item.detail}" for item in answered if not item.matches]


async def _check_server(zone: Zone, server: ZoneServer, serial: int | None) -> list[str]:
    where = f"name server {server.address} port {server.port}"
    asker = NameServerClient(server, timeout_s=zone.timeout_s)
    try:
        theirs = await read_serial(asker, absolute_name(zone.apex))
    except NameServerSilent as error:
        return [f"{where} does not answer for {zone.apex}: {error}"]
    except TargetError as error:
        return [str(error)]
    finally:
        await asker.close()
    if serial is not None and serial_before(theirs, serial):
        return [f"{where} lags: it has serial {theirs}, and the primary has {serial}"]
    return []


def refused_updates(
    sentence: str, name: str = "", record_type: str = "", *, application: str = ""
) -> NameFinding:
    """The zone certainly refuses changes of this DNS name, of this application's names or, without either, of all."""
    scope = ObstacleScope(
        kind=ObstacleKind.UPDATES_REFUSED, subject=name, record_type=record_type, application=application
    )
    return NameFinding(sentence, stays=True, defeats=scope)


def as_zone_problems(
    zone: Zone, problems: Sequence[str | NameFinding], warnings: Sequence[str] = ()
) -> tuple[PermissionProblem, ...]:
    """Wraps problem and warning messages as `PermissionProblem`s."""
    wrapped = []
    for problem in problems:
        finding = NameFinding(problem, stays=True) if isinstance(problem, str) else problem
        defeats = (finding.defeats,) if finding.defeats else ()
        wrapped.append(PermissionProblem(target=zone.name, sentence=finding.sentence, defeats=defeats))
    return (
        *wrapped,
        *(PermissionProblem(target=zone.name, sentence=item, warning=True) for item in warnings),
    )
