"""Decides whether a delivery tool would undo a failover's scaling of a workload in one cluster."""

from collections.abc import Collection

from failover.model.delivery import Certainty, Delivery, Tool
from failover.model.holds import HoldAbility, hold_name
from failover.model.inventory import ClusterInventory, WorkloadState
from failover.model.obstacles import Likelihood
from failover.model.values import value_type

SELF_HEALING = (Tool.ARGO_CD, Tool.FLUX_KUSTOMIZE)
"""They apply their manifests by themselves. Helm writes only when somebody releases."""


@value_type
class Revert:
    """A count that a tool would set back: the workload's own or, with `autoscaler`, the limits of that autoscaler."""

    delivery: Delivery
    likelihood: Likelihood
    autoscaler: str = ""


def reverts_of(
    inventory: ClusterInventory, state: WorkloadState, ignoring: Collection[str] = ()
) -> list[Revert]:
    """The counts that the cluster cannot hold. `ignoring`: tools that the policy declares to leave counts alone."""
    scaler, delivered = state.autoscaler, list[tuple[Delivery, str]]()
    # A chart with an autoscaler usually leaves the replicas out.
    if state.delivery is not None and (scaler is None or state.delivery.evidence is Certainty.NAMED):
        delivered.append((state.delivery, ""))
    if scaler is not None and scaler.delivery is not None:
        delivered.append((scaler.delivery, scaler.name))
    return [
        Revert(delivery=delivery, likelihood=_likelihood(inventory, delivery), autoscaler=autoscaler)
        for delivery, autoscaler in delivered
        if delivery.tool not in ignoring and not inventory.holds.can_hold(hold_name(state.ref, autoscaler))
    ]


def _likelihood(inventory: ClusterInventory, delivery: Delivery) -> Likelihood:
    if delivery.evidence is not Certainty.NAMED or delivery.tool not in SELF_HEALING:
        return Likelihood.SUSPECTED
    return Likelihood.UNKNOWN if inventory.holds.ability is HoldAbility.UNKNOWN else Likelihood.CERTAIN
