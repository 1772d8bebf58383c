"""Decides whether a delivery tool would undo a failover's scaling of a workload in one cluster."""

from collections.abc import Collection

from failover.model.delivery import Certainty, Delivery
from failover.model.holds import hold_name
from failover.model.inventory import ClusterInventory, WorkloadState


def reverts_replicas(
    inventory: ClusterInventory, state: WorkloadState, ignoring: Collection[str] = ()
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
    inventory: ClusterInventory, state: WorkloadState, ignoring: Collection[str] = ()
) -> Delivery | None:
    """The tool that would revert the limits of the workload's autoscaler, unless the cluster can hold them."""
    scaler = state.autoscaler
    if scaler is None or scaler.delivery is None or scaler.delivery.tool in ignoring:
        return None
    return None if inventory.holds.can_hold(hold_name(state.ref, scaler.name)) else scaler.delivery


def would_be_reverted(
    inventory: ClusterInventory, state: WorkloadState, ignoring: Collection[str] = ()
) -> Delivery | None:
    """The tool that would undo a failover's scaling of this workload. That is certain only if its evidence is `NAMED`, and the
    cluster's ability to hold counts is not `UNKNOWN`. `ignoring`: tools that the policy declares to leave counts alone.
    """
    return reverts_replicas(inventory, state, ignoring) or reverts_limits(inventory, state, ignoring)
