"""Says that automation keeps an application's clients away from a cluster, and why."""

from datetime import datetime

from failover.model.ids import ApplicationName, ClusterName
from failover.model.suspensions import AddressReason, SuspendedName, Suspension
from failover.model.values import value_type


@value_type
class Absence:
    """A standing suspension, or an automatic move that awaits its failback. One rule decides on the return from both.

    * `since`: when the clients began to leave. `changed_at`: when their share last changed.
    * `percent`: the part of its usual weight that the cluster has.
    * `failing_share`: of its requests when it left, if that was measured.
    * `relapses`: how often it has lately failed again after a return.
    * `suspension`: None after a move, which only a failback takes back.
    """

    application: ApplicationName
    cluster: ClusterName
    cause: AddressReason
    since: datetime
    changed_at: datetime
    percent: int = 0
    failing_share: float | None = None
    relapses: int = 0
    undone_at: datetime | None = None
    suspension: Suspension | None = None

    @property
    def is_settled(self) -> bool:
        """Whether every DNS provider has accepted the latest change."""
        return self.suspension is None or self.suspension.settled

    @property
    def weighted_names(self) -> list[SuspendedName]:
        """The names to which the address can return in stages."""
        return [name for name in self.suspension.names if name.has_weights] if self.suspension else []


def absence_of(last: Suspension, *, relapses: int, is_moved: bool = False) -> Absence:
    """The absence that this suspension began. `is_moved`: an evacuation or a steering has taken it over."""
    return Absence(
        application=last.application,
        cluster=last.cluster,
        cause=last.cause,
        since=last.since,
        changed_at=last.since if is_moved else last.changed_at,
        percent=0 if is_moved else last.percent,
        failing_share=last.failing_share,
        relapses=relapses,
        undone_at=last.undone_at,
        suspension=None if is_moved else last,
    )
