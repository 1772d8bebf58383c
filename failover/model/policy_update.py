"""One mismatch between an application's `workloads` and the clusters, as `failover policy suggest` reports it."""

from enum import StrEnum

from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import WorkloadRef
from failover.model.values import value_type


class UpdateKind(StrEnum):
    """The edit of the policy, or the deploy, that makes the policy and the clusters agree."""

    ADD = "add"
    RENAME = "rename"
    REMOVE = "remove"
    DEPLOY = "deploy"
    """The workload is missing, but it comes from the application's manifests: the policy is right."""


@value_type
class PolicyUpdate:
    """One suggested change for a workload of an application.

    `clusters` have the added or renamed workload, and `new_name` is set for a rename. `placed_like` is a workload in the policy
    whose placement suits the added one; None if the added one exists only in some of that placement's clusters.
    """

    application: ApplicationName
    change: UpdateKind
    workload: WorkloadRef
    new_name: str = ""
    clusters: tuple[ClusterName, ...] = ()
    placed_like: WorkloadRef | None = None
