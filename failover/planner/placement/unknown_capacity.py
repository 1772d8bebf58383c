"""Tells a shortage of capacity from a lack of knowledge: a cluster without a recent inventory takes no replicas, but is not full."""

from collections.abc import Iterable

from failover.model.ids import ClusterName
from failover.model.inventory import describe_unknown_capacity
from failover.model.plan import ApplicationPlan
from failover.model.reasons import SHORTAGES, Refusal
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.placement.eligibility import cordon_of


def unread_targets(fleet: FleetView, clusters: Iterable[ClusterName]) -> frozenset[ClusterName]:
    """Those of the clusters that might take replicas if they had a recent inventory."""
    return frozenset(
        name
        for name in clusters
        if not fleet.fresh(name)
        and fleet.carries(name)
        and cordon_of(fleet.entries[name], fleet.snapshot.cordons) is None
    )


def with_unknown_capacity(fleet: FleetView, part: ApplicationPlan) -> ApplicationPlan:
    """Names the unread clusters in a part that lacks capacity, and in its refusals."""
    if not (part.unplaced or any(one and one.code in SHORTAGES for one in (part.left_out, *part.held_back))):
        return part
    placed = (
        name for one in fleet.policy.applications if one.name == part.application for name in one.clusters
    )
    unread = tuple(sorted(unread_targets(fleet, placed)))

    def explained(refusal: Refusal) -> Refusal:
        if refusal.code not in SHORTAGES:
            return refusal
        return replace(refusal, sentence=refusal.sentence + describe_unknown_capacity(unread))

    return replace(
        part,
        unknown_capacity=unread,
        left_out=part.left_out and explained(part.left_out),
        held_back=tuple(map(explained, part.held_back)),
    )
