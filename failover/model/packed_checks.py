"""Compacts the list of checks that the controller sends to a vantage.

A check is a request that tests one application's host name in one cluster. Thousands of checks differ only in application and
host, so their common fields are sent once.
"""

from collections.abc import Iterable

from failover.model.ids import ApplicationName, Subject
from failover.model.observation import ProbeDefinition
from failover.model.values import replace, value_type


@value_type
class PackedChecks:
    """A group of checks with the same fields as `shared`, except for the application and host name, which `hosts` lists."""

    shared: ProbeDefinition
    hosts: tuple[tuple[ApplicationName, str], ...]


def pack(checks: Iterable[ProbeDefinition]) -> tuple[PackedChecks, ...]:
    """Group the checks that differ only in application and host. `unpack` restores them."""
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
    """Return a copy of the check for another application and host."""
    subject = Subject(cluster=check.subject.cluster, application=application)
    return replace(check, subject=subject, host=host, server_name=host)
