"""Compacts the list of checks that is sent to a vantage, because thousands of checks differ only in application and host."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from failover.model.ids import ApplicationName, Subject
from failover.model.observation import ProbeDefinition


@dataclass(frozen=True, slots=True, kw_only=True)
class PackedChecks:
    """`hosts`: the application and the host name of each check that is otherwise like `shared`."""

    shared: ProbeDefinition
    hosts: tuple[tuple[ApplicationName, str], ...]


def pack(checks: Iterable[ProbeDefinition]) -> tuple[PackedChecks, ...]:
    found: dict[ProbeDefinition, list[tuple[ApplicationName, str]]] = {}
    for one in checks:
        hosts = found.setdefault(_check_for_host(one, None, ""), [])
        hosts.append((ApplicationName(one.subject.application or ""), one.host))
    return tuple(PackedChecks(shared=shared, hosts=tuple(hosts)) for shared, hosts in found.items())


def unpack(packed: Iterable[PackedChecks]) -> tuple[ProbeDefinition, ...]:
    return tuple(
        _check_for_host(one.shared, application, host) for one in packed for application, host in one.hosts
    )


def _check_for_host(
    check: ProbeDefinition, application: ApplicationName | None, host: str
) -> ProbeDefinition:
    subject = Subject(cluster=check.subject.cluster, application=application)
    return replace(check, subject=subject, host=host, server_name=host)
