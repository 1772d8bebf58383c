"""Describes a controller's "lacks": the zones, clusters, databases, notifiers and certificates that it cannot use.

Each controller reports its lacks to the other controllers.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from failover.model.codec import later

ZONE, CLUSTER, NOTIFIER, CERTIFICATE = "zone", "cluster", "notifier", "certificate"
DATABASE = "database"
PROOF = "proof"
"""The `UnusableTarget.kind` for a controller that does not finish its checks."""

UsedTarget = tuple[str, str]
"""A kind, and a name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class UnusableTarget:
    """One thing that a controller cannot use. `kind` is a string, so that a later release can add kinds.

    `plain`: the problem is visible without a permission test, as with a failed read. The leader reports such problems through
    other conditions. `pages`: a certificate or credential expires so soon that a person must act now.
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
class LiveControllerState:
    """A running controller. `region`: "" if the policy names none. `checked`: `lacks` is complete. `barred`: why the controller
    cannot lead at all.
    """

    name: str
    region: str
    acting: bool
    checked: bool
    lacks: tuple[UnusableTarget, ...] = ()
    barred: str = ""
    reads_kept: bool = True
    """Whether the controller's release can read a drill's journal entries about keep-alive connections."""


def zone_gaps(lacks: Iterable[UnusableTarget]) -> frozenset[tuple[str, str]]:
    """Return (zone, "read" or "change") for each DNS operation that a controller cannot do.

    The leader steps down for a controller whose gaps are a proper subset of its own.
    """
    return frozenset(
        (one.name, what)
        for one in lacks
        if one.kind == ZONE
        for what in (("read", "change") if one.plain else ("change",))
    )
