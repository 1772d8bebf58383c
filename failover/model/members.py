"""The routing records (`members`) of a DNS name with `steer: true`, and their original (`baseline`) weights.

Another tool, such as Terraform, owns one weighted, latency or failover record for each cluster, and failover only turns these
records off and on. For example, the weight of `east` goes from 30 to 0 during an outage, and the failback restores 30.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import TypeAlias

from failover.model.codec import later
from failover.model.ids import ZoneName
from failover.model.values import value_type

Weight: TypeAlias = int | float
"""A float where the provider takes fractions."""
WithheldValues: TypeAlias = Mapping[tuple[ZoneName, str], frozenset[str]]
"""By zone and steered DNS name: the values that the provider's own health checks keep out of the answers."""


class Routing(StrEnum):
    """How the provider chooses among the routing records of a DNS name."""

    WEIGHTED = "weighted"
    LATENCY = "latency"
    FAILOVER = "failover"
    SWITCHED = "switched"
    """At a global load balancer or routing control: each pool or endpoint either has the weight that its owner set, or is off."""


@value_type
class MemberRecord:
    """One routing record as its owner wrote it, so `weight` and `check` are the baseline values.

    `targets`: addresses, or the host name of an alias or a CNAME. `watched`: the provider itself detects failures, by a health
    check or by the health of an alias's target. `region`: of a latency record. `deleted_check`: the baseline health check, if
    that was deleted while the record was off.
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


@value_type
class Member:
    """The routing records (A and AAAA, or a CNAME) that point to one destination.

    `value`: identifies them in the record set: the cluster's name or, if they are `foreign` and point to no cluster, their
    target.
    """

    value: str
    records: tuple[MemberRecord, ...]
    foreign: bool = False
    secondary: bool = False
    rank: int = later(0)
    """At a global load balancer or routing control: only the enabled members with the lowest rank get clients."""


@value_type
class BaselineWeight:
    """The baseline weight of a value, which the zone stores while failover has set another weight.

    `overwritten`: somebody has since changed the routing record, and `weight` is the weight that they set.
    """

    value: str
    weight: Weight
    overwritten: bool = False


@value_type
class Fallback:
    """A routing record that should get no clients, but that `server` still returns.

    `unknown`: why failover cannot tell whether servers return the record; `server` is then "".
    """

    name: str
    cluster: str
    server: str = ""
    unknown: str = ""

    @property
    def sentence(self) -> str:
        if self.unknown:
            return f"cannot tell whether DNS answers for {self.name} still point to {self.cluster}: {self.unknown}"
        return (
            f"DNS answers for {self.name} still point to {self.cluster} ({self.server}), although "
            "that cluster should get no clients. The DNS provider falls back to that cluster while "
            "it considers the other routing records unhealthy"
        )
