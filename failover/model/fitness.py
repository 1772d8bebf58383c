"""Describes the zones, clusters, databases, notifiers and certificates that a controller cannot use. It reports them to the other controllers."""

from collections.abc import Iterable
from dataclasses import dataclass

from failover.model.codec import later

ZONE, CLUSTER, NOTIFIER, CERTIFICATE = "zone", "cluster", "notifier", "certificate"
DATABASE = "database"
PROOF = "proof"
"""The kind of lack of a controller that does not finish its checks."""

UsedTarget = tuple[str, str]
"""A kind, and a name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Lack:
    """One thing that a controller cannot use. `kind` is a text, so that a later release can add one.

    `plain`: it shows without a test of rights, as a failed reading does. The acting controller has other conditions for these.
    `pages`: a certificate or credential that ends so soon that it needs a person now.
    """

    kind: str
    name: str
    sentence: str
    plain: bool
    pages: bool = later(False)

    @property
    def target(self) -> UsedTarget:
        return (self.kind, self.name)


@dataclass(frozen=True, slots=True, kw_only=True)
class LivingController:
    """`region`: "" if the policy names none. `checked`: `lacks` is complete. `barred`: why it cannot lead at all."""

    name: str
    region: str
    acting: bool
    checked: bool
    lacks: tuple[Lack, ...] = ()
    barred: str = ""
    reads_kept: bool = True
    """Its release can read a drill's journal entries that count kept connections."""


def zone_gaps(lacks: Iterable[Lack]) -> frozenset[tuple[str, str]]:
    """(zone, "read" or "change") for all that a controller cannot do. It yields to one whose gaps are a proper subset of its own."""
    return frozenset(
        (one.name, what)
        for one in lacks
        if one.kind == ZONE
        for what in (("read", "change") if one.plain else ("change",))
    )
