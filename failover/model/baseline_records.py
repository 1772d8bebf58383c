"""Records of baseline replicas, called `resting` in the code: the replicas that a cluster runs in normal operation.

A plan records the baseline before it scales anything, so that a failback can restore it. For example, when `web` in `west`
grows from 4 to 6 during an outage of `east`, the baseline stays 4 and `set_to` becomes 6.

A placement is the policy's rule for dividing replicas among clusters. `later(x)` declares a field with the default x, which is
left out of the stored JSON while it has that value.
"""

from collections.abc import Mapping
from datetime import datetime

from failover.model.codec import later
from failover.model.ids import ApplicationName, ClusterName, RunId
from failover.model.policy import WorkloadRef
from failover.model.replica_owner import LastWrite
from failover.model.values import value_type

WorkloadAt = tuple[ClusterName, WorkloadRef]
UNDIVIDED = "undivided"
"""Used in place of a placement's digest when the baseline replicas follow from the total in the manifests."""
OUTSIDE = "outside"
"""In place of a placement's digest: the cluster has left the placement."""


@value_type
class UneditedBaseline:
    """A cluster's baseline before a placement edit. It applies again once the placement has this digest."""

    placement: str
    replicas: int
    derived: bool


@value_type
class BaselineReplicas:
    """The baseline replicas of one workload in one cluster, as a plan records them."""

    application: ApplicationName
    workload: WorkloadRef
    cluster: ClusterName
    replicas: int
    placement: str = ""
    """The digest of the placement under which this number holds; "" if it is unknown."""
    found: int | None = later(None)
    """The replicas that the plan found there; None while failover's last change is still in effect."""
    waived: int = later(0)
    """Replacement replicas that a person overrode by setting another count. No run adds them again."""
    derived: bool = later(False)
    """The count was computed from a total and the placement, so the cluster may never have had the capacity for it."""
    autoscaled: bool = later(False)
    unread: bool = later(False)
    """No inventory has shown the workload there yet, so the first count that is seen is not a change by a person."""
    missing: bool = later(False)
    """The workload did not exist there and has no baseline yet. The number with which it comes back becomes the baseline."""
    unedited: UneditedBaseline | None = later(None)


@value_type
class FormerLimits:
    """An autoscaler's limits before runs raised them. `minimum_set`, `maximum_set`: the values that they set instead."""

    minimum: int
    minimum_set: int
    maximum: int | None = None
    maximum_set: int | None = None


@value_type
class BaselineRecord:
    """The latest baseline of one workload in one cluster (`resting`), and the counts that failover has written there.

    `owner_of` compares this record with the cluster's current state to tell who set the replicas.
    """

    resting: BaselineReplicas
    run: RunId
    set_to: int
    """The replicas that the plan found, or that failover has set since."""
    limits: FormerLimits | None = None
    since: datetime | None = None
    """The time of failover's first write since a plan found another number; None if there was none."""
    replicas_write: LastWrite | None = None
    minimum_write: LastWrite | None = None
    """The last write of the autoscaler's minimum, which is another object with versions of its own."""
    awaits_answer: bool = False
    """The last write has no answer, and no plan has been made since."""
    recovered: bool = False
    """The record was rebuilt from the backup that clusters keep in a ConfigMap, after the journal was restored."""

    @property
    def standing(self) -> int:
        """The replicas that failover's changes have left in the cluster. For an autoscaled workload, the autoscaler's minimum."""
        if self.resting.autoscaled and self.set_to and self.resting.replicas:
            return max(self.resting.replicas, self.limits.minimum_set if self.limits is not None else 0)
        return max(self.set_to, self.limits.minimum_set if self.limits is not None and self.set_to else 0)

    @property
    def expected_minimum(self) -> int | None:
        """The autoscaler's minimum after the last write that is known to have succeeded; None unless failover has raised it."""
        if self.limits is None:
            return None
        write = self.minimum_write
        return self.limits.minimum if write is not None and write.number is None else self.limits.minimum_set

    @property
    def at_rest(self) -> bool:
        """Whether failover's changes have left the cluster with its baseline replicas."""
        if self.limits is not None or self.awaits_answer:
            return False
        if self.resting.autoscaled:
            return bool(self.set_to) == bool(self.resting.replicas)
        return self.set_to == self.resting.replicas


BaselineRecordMap = Mapping[WorkloadRef, Mapping[ClusterName, BaselineRecord]]


@value_type
class SpareReplicas:
    """Replicas that failover added to a cluster and that no move still needs. `before`, `after`: the counts without and with them."""

    application: ApplicationName
    before: int
    after: int

    @property
    def replicas(self) -> int:
        return self.after - self.before


Spares = Mapping[WorkloadAt, SpareReplicas]
