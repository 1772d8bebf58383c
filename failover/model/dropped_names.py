"""Tracks dropped names: DNS names that failover manages (`owned`), but that were removed from the policy.

To "release" such a name is to stop managing it, without touching its records. Until a person runs `failover dns release`,
failover keeps watching the name, and no run changes it (invariant I14).
"""

import shlex
from collections.abc import Iterable
from typing import TYPE_CHECKING, TypeAlias

from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ZoneName
from failover.model.records import OwnedName
from failover.model.served_records import with_possible_ipv6

if TYPE_CHECKING:
    from failover.model.policy import Policy

NameKey: TypeAlias = tuple[ZoneName, str, str]
"""(zone, absolute name, record type)."""
RELEASE_VERB = "dns-release"
"""The command name under which the journal records `failover dns release`. The entry's target is `zone/name/type`."""
RELEASE_COMMAND = "failover dns release"


def listed_names(policy: Policy) -> dict[NameKey, ApplicationName]:
    """Map each DNS name in the policy to its application."""
    return {
        (name.zone, absolute_name(name.name), name.record_type.value): application.name
        for application in policy.applications
        for name in application.dns
    }


def dropped_names(policy: Policy, owned: Iterable[OwnedName]) -> dict[NameKey, ApplicationName]:
    """Return the managed DNS names that no application lists, sorted, each with an application that used to list it."""
    listed = listed_names(with_possible_ipv6(policy))
    found = sorted(((zone, name, kind), owner) for zone, owner, name, kind in owned)
    return {key: owner for key, owner in found if key not in listed}


def subject_of(key: NameKey) -> str:
    """Return the text that identifies a record set in the journal: `zone/name/type`."""
    return "/".join(key)


def without_released(owned: frozenset[OwnedName], subject: str) -> frozenset[OwnedName]:
    """Return the DNS names that are still managed after one record set is released."""
    return frozenset(one for one in owned if subject_of((one[0], one[2], one[3])) != subject)


def release_command(name: str) -> str:
    """Return the release command for a DNS name, quoted so that a shell does not expand a wildcard."""
    return f"{RELEASE_COMMAND} {shlex.quote(name.removesuffix('.'))}"
