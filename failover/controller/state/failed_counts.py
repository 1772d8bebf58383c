"""Remembers the replica counts with which requests failed until a rise. They are stored, so a new leader has them too."""

import json
from datetime import datetime

from failover.model.codec import canonical_json, from_newer
from failover.model.ids import ApplicationName, ClusterName
from failover.model.overloads import REMEMBERED, FailedCount, FailedCounts, WorkloadPlace
from failover.model.policy import WorkloadRef
from failover.model.values import value_type

FAILED_COUNTS_KEY = "failed-counts"


@value_type
class StoredCount:
    application: ApplicationName
    cluster: ClusterName
    workload: WorkloadRef
    failed: FailedCount


class FailedCountMemory:
    def __init__(self) -> None:
        self._counts: dict[WorkloadPlace, FailedCount] = {}

    def current(self, now: datetime) -> FailedCounts:
        return {place: failed for place, failed in self._counts.items() if now - failed.at < REMEMBERED}

    def note(self, place: WorkloadPlace, *, replicas: int, share: float, now: datetime) -> None:
        earlier = self.current(now).get(place)
        # Fewer replicas than have failed before, as after the loss of a node, say nothing new.
        if earlier is None or replicas >= earlier.too_few_for(share):
            # If the doubled count fails too, that is another event, and no proof that the first will come again.
            times = earlier.times + 1 if earlier and replicas < 2 * earlier.too_few_for(share) else 1
            self._counts[place] = FailedCount(replicas=replicas, share=share, at=now, times=times)

    def dump(self, now: datetime) -> str:
        return canonical_json(
            [
                StoredCount(application=application, cluster=cluster, workload=workload, failed=failed)
                for (application, cluster, workload), failed in self.current(now).items()
            ]
        )

    def restore(self, text: str) -> None:
        rows: list[StoredCount] = [from_newer(StoredCount, row) for row in json.loads(text)]
        self._counts = {(row.application, row.cluster, row.workload): row.failed for row in rows}
