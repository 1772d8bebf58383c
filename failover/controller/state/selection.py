"""Lists the namespaces that selectors cover, and keeps the active policy's workloads in step with those listings.

The listings are stored with the inventories, so a new process knows what a lost cluster had.
"""

import asyncio
from collections.abc import Collection, Mapping
from contextlib import suppress

from failover.model.errors import TargetError
from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory
from failover.model.listings import WorkloadListing
from failover.model.policy import Policy, WorkloadRef
from failover.model.ports import Cluster
from failover.model.values import replace
from failover.planner.target.cluster_replicas import MovesAwaitingFailback
from failover.planner.target.late_workloads import during_outage
from failover.policy.selection import FleetListings, with_selected


async def read_listings(
    policy: Policy, cluster: Cluster, before: ClusterInventory | None
) -> tuple[WorkloadListing, ...]:
    """Lists what the selectors cover in a cluster. A list that fails keeps its workloads from `before`. Raises TargetError."""
    selectors = (one for application in policy.applications for one in application.selectors)
    kinds = tuple(dict.fromkeys(one.template.ref for one in selectors if cluster.name in one.clusters))
    if not kinds:
        return ()
    found = tuple(
        replace(one, workloads=last.workloads)
        if one.error and before is not None and (last := before.listing(one.object_kind, one.namespace))
        else one
        for one in await cluster.list_workloads(kinds)
    )
    return before.listings if before is not None and found == before.listings else found


async def selected_policy(policy: Policy, clusters: Mapping[ClusterName, Cluster]) -> Policy:
    """Resolves the selectors by the clusters that answer now, for a check that has no stored inventories."""
    listings: dict[ClusterName, tuple[WorkloadListing, ...]] = {}

    async def read(cluster: Cluster) -> None:
        with suppress(TargetError):  # the caller's own read reports the cause
            listings[cluster.name] = await read_listings(policy, cluster, None)

    await asyncio.gather(*map(read, clusters.values()))
    return with_selected(policy, listings) if any(listings.values()) else policy


class SelectedWorkloads:
    """Resolves selectors. It is asked at every inventory, and matches labels again only after a change."""

    def __init__(self) -> None:
        self._last: tuple[object, Policy] | None = None

    def resolve(
        self,
        policy: Policy,
        listings: FleetListings,
        inventories: Mapping[ClusterName, ClusterInventory],
        moves: MovesAwaitingFailback,
        *,
        single_by_volume: frozenset[WorkloadRef],
        unreadable: Collection[ClusterName],
        down: Collection[ClusterName],
    ) -> Policy:
        if not any(listings.values()):
            return policy
        moved = {
            (one.resting.application, ref) for ref, some in moves.records.items() for one in some.values()
        }
        inputs = (policy, listings, single_by_volume, moved)
        if self._last is None or self._last[0] != inputs:
            self._last = (
                inputs,
                with_selected(policy, listings, single_by_volume=single_by_volume, moved=moved),
            )
        found = self._last[1]
        if not (down or (moves.away and unreadable)):
            return found
        applications = (
            during_outage(one, inventories, moves, unreadable, down) for one in found.applications
        )
        return replace(found, applications=tuple(applications))
