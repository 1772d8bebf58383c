"""Defines and parses the backup of the baseline replica counts that each cluster keeps in its fence ConfigMap."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime

from failover.model.baseline_records import FormerLimits
from failover.model.codec import later
from failover.model.fence_copies import decoded_copy
from failover.model.ids import ApplicationName, ClusterName, RunId
from failover.model.policy import WorkloadRef

COPY_BYTES_MAX = 128 * 1024
"""The size limit for the workloads of one copy. Kubernetes allows 1 MiB, but every inventory reads this ConfigMap for its epoch."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterBaseline:
    """One workload in one cluster. `set_to`: the replicas that failover left there. The other fields are those of `BaselineReplicas`."""

    replicas: int
    set_to: int
    placement: str = later("")
    waived: int = later(0)
    derived: bool = later(False)
    autoscaled: bool = later(False)
    unread: bool = later(False)
    missing: bool = later(False)
    limits: FormerLimits | None = later(None)


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkloadBaselines:
    """One workload in all its clusters, so that the baseline of a lost cluster survives in the others. `run` recorded them."""

    application: ApplicationName
    workload: WorkloadRef
    run: RunId
    clusters: Mapping[ClusterName, ClusterBaseline]


@dataclass(frozen=True, slots=True, kw_only=True)
class BaselineCopy:
    """The workloads of one cluster that were not at their baseline at `written_at`.

    `head`, `mark`: the number and mark of the writer's last journal entry. A journal without that entry was restored or replaced.
    `left_out`: how many workloads did not fit. If none, a workload that the copy does not list was at its baseline.
    """

    fleet: str
    written_at: datetime
    head: int
    mark: str
    workloads: tuple[WorkloadBaselines, ...]
    left_out: int = later(0)


def parse_baseline_copy(text: str) -> BaselineCopy | None:
    """Parse a baseline copy. Return None if the text is empty, damaged or edited."""
    if (copy := decoded_copy(BaselineCopy, text)) is None:
        return None
    rows = (row for one in copy.workloads for row in one.clusters.values())
    return copy if all(min(row.replicas, row.set_to, row.waived) >= 0 for row in rows) else None
