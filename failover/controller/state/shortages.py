"""Keeps a known shortage of replicas among the facts while the DNS zone cannot be read.

A shortage is inferred from ready replicas and DNS records. The records of an unreadable zone stay as they are, so clients go
on failing until the replicas change.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from failover.controller.state.context import Context
from failover.health.service.onset import HIDDEN_S
from failover.model.ids import ClusterName
from failover.model.policy import Application, WorkloadRef
from failover.planner.desired.replica_drift import OverloadedCluster


class SeenShortage(NamedTuple):
    """`ready`: the ready replicas of each of the application's workloads in that cluster."""

    found: OverloadedCluster
    at_mono: float
    ready: Mapping[WorkloadRef, int]


SeenShortages = Sequence[SeenShortage]


def follow_shortages(
    context: Context, application: Application, before: SeenShortages, now_short: Sequence[OverloadedCluster]
) -> SeenShortages:
    """Returns the shortages that a comparison has just found, or else those from `before` that an unreadable zone hides."""
    observed, now = context.observed, context.now().mono
    if now_short or not before or not any(name.zone in observed.zone_errors for name in application.dns):
        return [SeenShortage(short, now, _ready(context, application, short.cluster)) for short in now_short]
    oldest = max(now - HIDDEN_S, *(observed.zone_changed_at(name.zone) for name in application.dns))
    return [
        seen
        for seen in before
        if seen.at_mono > oldest
        and seen.ready
        and seen.ready == _ready(context, application, seen.found.cluster)
    ]


def _ready(context: Context, application: Application, cluster: ClusterName) -> dict[WorkloadRef, int]:
    """Empty without a recent inventory."""
    inventory = context.observed.inventories.get(cluster)
    oldest = context.now().mono - context.policy.fleet.timing.inventory_max_age_s
    if inventory is None or inventory.taken_mono < oldest:
        return {}
    return {
        ref: state.ready for ref in application.workloads_at(cluster) if (state := inventory.workload(ref))
    }
