"""Describes delivery tools, such as Argo CD and Flux, that also set replica counts and would undo the scaling of a failover."""

from collections.abc import Collection
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING

from failover.model.holds import hold_name

if TYPE_CHECKING:
    from failover.model.inventory import ClusterInventory, WorkloadState

REPLICAS_IGNORED = "failover/replicas-ignored"
"""Annotation by which a team says, with "true", that its delivery tool leaves the replicas of this object alone."""


class Tool(StrEnum):
    """A tool that applies objects again and again."""

    ARGO_CD = "argo-cd"
    FLUX_KUSTOMIZE = "flux-kustomize"
    FLUX_HELM = "flux-helm"
    HELM = "helm"


class Certainty(StrEnum):
    """How certain it is, judging by the live object, that the tool's manifest sets the replica count."""

    NAMED = "named"
    DEFAULT = "default"
    """The tool owns the replica count, but the count is 1, which may be just the API server's default."""
    HIDDEN = "hidden"
    """failover has since written the replica count, which hides the field's previous manager."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Delivery:
    """The tool that would revert a replica count. `source`: the name of its Application, Kustomization or release; "" if unknown."""

    tool: Tool
    source: str
    evidence: Certainty


def reverts_replicas(
    inventory: "ClusterInventory", state: "WorkloadState", ignoring: Collection[str] = ()
) -> Delivery | None:
    """The tool that would revert the workload's own count, unless the cluster can hold that count."""
    if (
        state.delivery is None
        or state.delivery.tool in ignoring
        or inventory.holds.can_hold(hold_name(state.ref))
    ):
        return None
    # A chart with an autoscaler usually leaves the replicas out.
    return state.delivery if state.autoscaler is None or state.delivery.evidence is Certainty.NAMED else None


def reverts_limits(
    inventory: "ClusterInventory", state: "WorkloadState", ignoring: Collection[str] = ()
) -> Delivery | None:
    """The tool that would revert the limits of the workload's autoscaler, unless the cluster can hold them."""
    scaler = state.autoscaler
    if scaler is None or scaler.delivery is None or scaler.delivery.tool in ignoring:
        return None
    return None if inventory.holds.can_hold(hold_name(state.ref, scaler.name)) else scaler.delivery


def would_be_reverted(
    inventory: "ClusterInventory", state: "WorkloadState", ignoring: Collection[str] = ()
) -> Delivery | None:
    """The tool that would undo a failover's scaling of this workload. That is certain only if its evidence is `NAMED`, and the
    cluster's ability to hold counts is not `UNKNOWN`. `ignoring`: tools that the policy declares to leave counts alone.
    """
    return reverts_replicas(inventory, state, ignoring) or reverts_limits(inventory, state, ignoring)
