"""The members of a steered DNS name: its owner's routing records, one for each cluster, which failover switches off and on."""

from dataclasses import dataclass
from enum import StrEnum
from typing import TypeAlias

from failover.model.codec import later

Weight: TypeAlias = int | float
"""A float where the provider takes fractions."""


class Routing(StrEnum):
    """How the provider chooses among the members of a name."""

    WEIGHTED = "weighted"
    LATENCY = "latency"
    FAILOVER = "failover"
    SWITCHED = "switched"
    """At a switch: a member has its owner's weight, or is off."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberRecord:
    """One record of a member as its owner wrote it: `weight` and `check` are the resting ones.

    `targets`: addresses, or the host name of an alias or a CNAME. `watched`: the provider itself notices when it fails, by a
    health check or by the health of an alias's target. `region`: of a latency record. `deleted_check`: its resting
    check, if that was deleted while the member was off.
    """

    record_type: str
    identifier: str
    targets: tuple[str, ...]
    weight: Weight
    alias: bool = False
    check: str = ""
    watched: bool = False
    region: str = ""
    deleted_check: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Member:
    """The A and AAAA records, or the CNAME, that lead to one place.

    `value`: its value in the record set. That is the name of its cluster, or for a `foreign` member its target.
    """

    value: str
    records: tuple[MemberRecord, ...]
    foreign: bool = False
    secondary: bool = False
    rank: int = later(0)
    """At a switch: of the members that are on, only those with the lowest rank get clients."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Resting:
    """The weight to which a value returns, as the zone remembers it while failover has set another.

    `overwritten`: somebody has changed the member since, and `weight` is the one that they set.
    """

    value: str
    weight: Weight
    overwritten: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Fallback:
    """A member that should get no clients, and with which `server` answers all the same.

    `unknown`: why it cannot be told whether servers do; `server` is then "".
    """

    name: str
    cluster: str
    server: str = ""
    unknown: str = ""

    @property
    def sentence(self) -> str:
        if self.unknown:
            return f"whether {self.name} is still answered with {self.cluster} is unknown: {self.unknown}"
        return (
            f"{self.name} is still answered with {self.cluster} ({self.server}), although that member should get no clients: "
            "the provider falls back to it while it finds the other members unhealthy"
        )
