"""Replica holds: a cluster's admission policy keeps the counts that failover has moved against delivery tools such as Argo CD.

A hold names one workload or autoscaler as kubectl would, for example `deployments.apps/shop/web`. It stores no number: an update
of the object keeps the live one.
"""

from enum import StrEnum
from typing import TYPE_CHECKING

from failover.model.autoscaler_names import SCALED_OBJECT
from failover.model.values import value_type

if TYPE_CHECKING:  # `status` reads holds, and starts faster without the policy's types
    from failover.model.policy import WorkloadRef

AUTOSCALERS, SCALED_OBJECTS = "horizontalpodautoscalers.autoscaling", "scaledobjects.keda.sh"


class HoldAbility(StrEnum):
    """Whether a cluster can hold replica counts, as a dry run on its API server shows."""

    OFF = "off"
    """The cluster has no `holdReplicas` in the policy, or a person has switched its holds off."""
    UNKNOWN = "unknown"
    WORKS = "works"
    BROKEN = "broken"
    """The admission policy is missing."""
    STALE = "stale"
    """The admission policy acts on an outdated list of holds (Kubernetes issue 130887)."""


@value_type
class ReplicaHolds:
    """The holds of one cluster. `resources`: those that its admission policy covers, such as `deployments.apps`."""

    ability: HoldAbility = HoldAbility.OFF
    resources: tuple[str, ...] = ()
    held: tuple[str, ...] = ()

    def can_hold(self, name: str) -> bool:
        return self.ability is HoldAbility.WORKS and name.partition("/")[0] in self.resources

    def is_held(self, name: str) -> bool:
        return self.can_hold(name) and name in self.held


NO_HOLDS = ReplicaHolds()


def hold_name(ref: WorkloadRef, autoscaler: str = "") -> str:
    """The name of the hold on a workload or, given `Autoscaler.name`, on its autoscaler."""
    if not autoscaler:
        return f"{ref.api.plural}.{ref.api.group}/{ref.namespace}/{ref.name}"
    resource = SCALED_OBJECTS if autoscaler.startswith(SCALED_OBJECT) else AUTOSCALERS
    return f"{resource}/{ref.namespace}/{autoscaler.removeprefix(SCALED_OBJECT)}"
