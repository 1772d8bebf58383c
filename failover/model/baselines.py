"""Defines and parses the backup (`copy`) of baseline replica counts that each cluster keeps in failover's fence ConfigMap.

The baseline is the count in normal operation. If `web` in `west` was scaled from 4 to 6 and the controller's journal is then
lost, the backup still tells a failback to return to 4. `later(x)` declares a field with the default x, which is left out of the
JSON while it has that value.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime

from failover.model.baseline_records import FormerLimits, UneditedBaseline
from failover.model.codec import later
from failover.model.fence_copies import decoded_copy
from failover.model.ids import ApplicationName, ClusterName, RunId
from failover.model.policy import WorkloadRef
from failover.model.values import value_type

COPY_BYTES_MAX = 128 * 1024
"""The size limit for the workloads of one copy. Kubernetes allows 1 MiB, but every inventory reads this ConfigMap for its epoch."""
SETTLED_BYTES_MAX = 32 * 1024
"""The separate limit for settled workloads. It is lower, because they stay in the copy during normal operation."""


@value_type
class ClusterBaseline:
    """The baseline (`replicas`) of one workload in one cluster, and the count that failover left there (`set_to`).

    * `placement`: the digest of the placement rules under which the baseline holds.
    * `waived`: replacement replicas that a person overrode by setting another count.
    * `derived`: the baseline was computed from a total, not observed.
    * `unread`: the workload has not been seen there yet. `missing`: it did not exist there.
    * `limits`: the autoscaler's limits before failover raised them.
    """

    replicas: int
    set_to: int
    placement: str = later("")
    waived: int = later(0)
    derived: bool = later(False)
    autoscaled: bool = later(False)
    unread: bool = later(False)
    missing: bool = later(False)
    limits: FormerLimits | None = later(None)
    unedited: UneditedBaseline | None = later(None)


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkloadBaselines:
    """One workload's baselines in all its clusters, so that a lost cluster's baseline survives in the others. `run` is the run
    that recorded them.
    """

    application: ApplicationName
    workload: WorkloadRef
    run: RunId
    clusters: Mapping[ClusterName, ClusterBaseline]


@value_type
class BaselineCopy:
    """The backup in one cluster. It lists the workloads that were not at their baseline at `written_at`.

    `head` and `mark` identify the last journal entry of the controller that wrote the backup. A journal without that entry was
    restored or replaced. `left_out` counts the workloads that did not fit; if it is 0, every unlisted workload was at its
    baseline. `settled` has the counts of those that a run, such as a deploy or a rebalancing, left at their baseline.
    """

    fleet: str
    written_at: datetime
    head: int
    mark: str
    workloads: tuple[WorkloadBaselines, ...]
    left_out: int = later(0)
    settled: tuple[WorkloadBaselines, ...] = later(())


def parse_baseline_copy(text: str) -> BaselineCopy | None:
    """Parse a baseline copy. Return None if the text is empty, damaged or edited."""
    if (copy := decoded_copy(BaselineCopy, text)) is None:
        return None
    rows = (row for one in (*copy.workloads, *copy.settled) for row in one.clusters.values())
    return copy if all(min(row.replicas, row.set_to, row.waived) >= 0 for row in rows) else None
