"""Finds workload reads that predate this controller's own change: slow ones, or those from a lagging cache.

A step that relied on such a read would repeat its change, or count replicas that it has already removed.
"""

from collections.abc import Iterable, Iterator

from failover.model.errors import Unavailable
from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import WorkloadRef
from failover.model.replica_owner import CACHE_LAG_MAX


class OwnWrites:
    """The state that each change of replicas was answered with. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._written: dict[tuple[ClusterName, WorkloadRef], tuple[WorkloadState, float]] = {}

    def note(self, cluster: ClusterName, state: WorkloadState, at_mono: float) -> None:
        if state.resource_version.isdecimal():
            self._written[cluster, state.ref] = (state, at_mono)

    def forget(self, cluster: ClusterName) -> None:
        self._written = {key: value for key, value in self._written.items() if key[0] != cluster}

    def require_seen(self, cluster: ClusterName, states: Iterable[WorkloadState], began_mono: float) -> None:
        """Raises Unavailable if a read that began after a change does not show that change."""
        for written, at_mono in self._missing_from(cluster, states):
            if 0 <= began_mono - at_mono < CACHE_LAG_MAX.total_seconds():
                raise Unavailable(
                    f"the API server returns a stale version of {written.ref}, from before failover's last change",
                    target=cluster,
                )

    def made_during_read(
        self, cluster: ClusterName, states: Iterable[WorkloadState], began_mono: float
    ) -> list[WorkloadState]:
        """The results of the changes that a read does not show because it began before them."""
        return [written for written, at_mono in self._missing_from(cluster, states) if at_mono > began_mono]

    def _missing_from(
        self, cluster: ClusterName, states: Iterable[WorkloadState]
    ) -> Iterator[tuple[WorkloadState, float]]:
        for state in states if self._written else ():
            if (change := self._written.get((cluster, state.ref))) and state.resource_version.isdecimal():
                written, _ = change
                if int(state.resource_version) < int(written.resource_version):
                    yield change
