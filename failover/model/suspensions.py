"""Suspended addresses: a failing cluster is kept out of an application's DNS names until it recovers.

The published addresses are the desired ones minus the suspended ones. A `place` is one application in one cluster. An
`AddressOrder` asks for a change, and a `Suspension` is the state that follows from the journal.
"""

from collections.abc import Collection, Mapping
from datetime import datetime
from enum import StrEnum

from failover.model.databases import is_database_part
from failover.model.ids import ApplicationName, ClusterName, RunId, ZoneName
from failover.model.members import Weight
from failover.model.policy import Application, Mode, TrafficOrder, WorkloadRef
from failover.model.reasons import Refusal
from failover.model.service import ApplicationPlace
from failover.model.values import value_type

NAME_CHANGES_MAX, NAME_CHANGES_WINDOW_S = 12, 3600.0
"""Automation suspends and restores in one record set at most this often. Each suspension reserves the change that ends it."""
RELAPSE_WINDOW_S = 3600.0
"""A suspension counts as a relapse if the address began to return at most this long ago."""

ZonedName = tuple[ZoneName, str, str]
"""A record set at one provider: the zone, the absolute name and the type."""


class AddressReason(StrEnum):
    """Why an address leaves DNS or returns."""

    DEAD = "dead"
    OUTLIER = "outlier"
    STAGE = "stage"
    RECOVERED = "recovered"
    UNDO = "undo"
    """The suspension made clients worse off, or the errors followed them."""
    NEEDED = "needed"
    """Clients fail in the other clusters."""
    PERSON = "person"
    """A failback restores the address."""
    MOVED = "moved"
    """Another run, such as an evacuation, has taken the suspension over. Never ordered."""

    @property
    def suspends(self) -> bool:
        return self in (AddressReason.DEAD, AddressReason.OUTLIER)


@value_type
class AddressOrder:
    """Give a cluster `percent` of its normal weight in an application's names: 0 suspends it, and 100 restores it."""

    application: ApplicationName
    cluster: ClusterName
    percent: int
    reason: AddressReason
    sentence: str = ""
    """The evidence, for people."""
    failing_share: float | None = None
    """The share of requests that failed before a suspension, against which its result is judged."""

    @property
    def place(self) -> ApplicationPlace:
        return self.application, self.cluster


@value_type
class SuspendedName:
    """The cluster's values in one record set, each with its weight if a failback had restored only a part, or else 0."""

    key: ZonedName
    values: tuple[tuple[str, Weight], ...]
    has_weights: bool = False
    percent: int | None = None
    """The result that the provider has accepted; None while that is unknown."""


@value_type
class AddressChange:
    """An order in a plan, with the record sets that it changes."""

    order: AddressOrder
    names: tuple[SuspendedName, ...]


@value_type
class Suspension:
    """The latest suspension of a place. It is remembered after its end, to count relapses and changes.

    `cause`, `since`, `sentence` and `failing_share` are those of the order that suspended the address. `percent`, `reason`,
    `changed_at` and `run` are those of the latest order that was sent to a provider.
    """

    application: ApplicationName
    cluster: ClusterName
    cause: AddressReason
    since: datetime
    percent: int
    reason: AddressReason
    changed_at: datetime
    run: RunId
    sentence: str = ""
    failing_share: float | None = None
    relapses: int = 0
    undone_at: datetime | None = None
    """When a suspension of this place was last undone."""
    names: tuple[SuspendedName, ...] = ()
    """The record sets to which the address has not fully returned."""
    changes: tuple[tuple[ZonedName, datetime], ...] = ()
    """The recent changes of record sets, for `NAME_CHANGES_MAX`."""

    @property
    def place(self) -> ApplicationPlace:
        return self.application, self.cluster

    @property
    def active(self) -> bool:
        """Whether the address may be missing from a name, or have less than its weight."""
        return bool(self.names)

    @property
    def settled(self) -> bool:
        """Whether every provider that was asked has accepted `percent`."""
        return all(one.percent == self.percent_of(one) for one in self.names)

    @property
    def has_weights(self) -> bool:
        """Whether the address can return in stages."""
        return any(one.has_weights for one in self.names)

    def percent_of(self, name: SuspendedName) -> int:
        return reachable_percent(self.percent, has_weights=name.has_weights)


Suspensions = Mapping[ApplicationPlace, Suspension]


def reachable_percent(percent: int, *, has_weights: bool) -> int:
    """A record set without weights has no stages: the address returns to it last."""
    return percent if has_weights or percent == 100 else 0


def why_not_adaptive(
    application: Application, single_by_volume: Collection[WorkloadRef] = (), *, writers_stay: bool = False
) -> Refusal | None:
    """Why automation never suspends this application's addresses, or None. The code is `mode` if only the mode is in the way.

    `writers_stay`: the question is about a return of clients that moves no single writer.
    """
    has_writer = any(
        workload.has_single_writer(by_volume=workload.ref in single_by_volume)
        for workload in application.workloads
    )
    name, code = application.name, "not-adaptive"
    if is_database_part(name):
        sentence = "the DNS name of a database follows only its writer"
    elif application.traffic is not TrafficOrder.ADAPTIVE:
        sentence = f"application {name} does not have `traffic: adaptive`"
    elif application.beside is not None:
        sentence = f"application {name} is served only beside the writer of database {application.beside}"
    elif has_writer and not writers_stay:
        sentence = f"application {name} has a single writer"
    elif not application.dns:
        sentence = f"application {name} has no DNS name"
    elif application.mode is not Mode.AUTO:
        code, sentence = "mode", f"mode {application.mode}: automation suspends addresses only in mode auto"
    else:
        return None
    return Refusal(code=code, sentence=sentence, application=name)
