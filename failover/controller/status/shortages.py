"""Keeps a known shortage of replicas in the status while the DNS zone cannot be read.

A shortage is inferred from ready replicas and DNS records. The records of an unreadable zone stay as they are, so clients go
on failing until the replicas change.
"""

from collections.abc import Mapping
from typing import NamedTuple

from failover.controller.state.context import Context
from failover.health.service.onset import HIDDEN_S
from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import Application, WorkloadRef
from failover.planner.desired.replica_drift import OverloadedCluster


class SeenShortage(NamedTuple):
    """`ready`: the ready replicas of each of the application's workloads in that cluster."""

    found: OverloadedCluster
    at_mono: float
    ready: Mapping[WorkloadRef, int]


class KnownShortages:
    """The shortages of each application when its zones were last readable."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._seen: dict[ApplicationName, list[SeenShortage]] = {}

    def follow(
        self, application: Application, found: tuple[OverloadedCluster, ...]
    ) -> tuple[OverloadedCluster, ...]:
        """Returns those that a comparison has `found`, or else the earlier ones that an unreadable zone hides."""
        observed, now = self._context.observed, self._context.now().mono
        before = self._seen.pop(application.name, ())
        seen = [SeenShortage(one, now, self._ready(application, one.cluster)) for one in found]
        if before and not found and any(one.zone in observed.zone_errors for one in application.dns):
            oldest = max(now - HIDDEN_S, *(observed.zone_changed_at(one.zone) for one in application.dns))
            seen = [
                one
                for one in before
                if one.at_mono > oldest
                and one.ready
                and one.ready == self._ready(application, one.found.cluster)
            ]
        if seen:
            self._seen[application.name] = seen
        return tuple(one.found for one in seen)

    def _ready(self, application: Application, cluster: ClusterName) -> dict[WorkloadRef, int]:
        """Empty without a recent inventory."""
        context, refs = self._context, application.workloads_at(cluster)
        inventory = context.observed.inventories.get(cluster)
        oldest = context.now().mono - context.policy.fleet.timing.inventory_max_age_s
        if inventory is None or inventory.taken_mono < oldest:
            return {}
        return {ref: state.ready for ref in refs if (state := inventory.workload(ref))}
