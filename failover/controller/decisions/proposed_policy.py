"""Prepares the forecast for a policy that is not in force, such as that of a pull request. Nothing is stored or changed."""

import asyncio
from contextlib import suppress

from failover.controller.state.context import Context
from failover.controller.state.observed import workloads_at
from failover.model import api
from failover.model.codec import DecodeError, from_plain
from failover.model.errors import TargetError, UsageError
from failover.model.inventory import ClusterInventory
from failover.model.policy import Policy
from failover.model.snapshot import Snapshot
from failover.model.values import replace
from failover.policy.bundle import Bundle
from failover.policy.confinement import load_bundle
from failover.policy.released import with_releases
from failover.policy.selection import with_selected
from failover.policy.windows import active_window


async def proposed_policy(context: Context, packed: api.Data) -> Policy:
    """Compiles a bundle without opening a file, and completes it with what is deployed. Raises UsageError, PolicyError."""
    try:
        bundle: Bundle = await asyncio.to_thread(from_plain, Bundle, packed)
    except DecodeError as error:
        raise UsageError(f"this controller's version cannot read the policy: {error}") from None
    policy = (await asyncio.to_thread(load_bundle, bundle)).policy
    if policy.fleet.name != context.policy.fleet.name:
        raise UsageError(
            f"this is the policy of fleet {policy.fleet.name}, but the controller manages fleet {context.policy.fleet.name}"
        )
    policy = with_releases(policy, context.releases.effective_releases(context.deploying()))
    policy = context.observed.served.complete(policy)
    if not policy.has_selectors:
        return policy
    listings = {name: seen.listings for name, seen in context.observed.inventories.items()}
    return with_selected(policy, listings, single_by_volume=context.observed.single_by_volume())


async def snapshot_under(context: Context, policy: Policy, snapshot: Snapshot) -> Snapshot:
    """The snapshot with the workloads and time windows that only the proposed policy has."""
    # Any viewer may ask, so the controller's credentials read only in namespaces that the active policy protects.
    protected = {
        one.ref.namespace for application in context.policy.applications for one in application.entries
    }

    async def completed(seen: ClusterInventory) -> ClusterInventory:
        known, cluster = {state.ref for state in seen.workloads}, context.ports.clusters.get(seen.cluster)
        new = [
            ref
            for ref in workloads_at(policy, seen.cluster)
            if ref not in known and ref.namespace in protected
        ]
        if new and cluster is not None and context.observed.reads(seen.cluster):
            with suppress(TargetError):  # the forecast names the workloads that were not read
                return replace(seen, workloads=(*seen.workloads, *await cluster.read_workloads(new)))
        return seen

    staying = [seen for seen in snapshot.inventories if seen.cluster in policy.fleet.region_of]
    windows = (
        (one.name, active_window(one, snapshot.now.wall)) for one in policy.applications if one.windows
    )
    verdicts = (one for one in snapshot.judgement.verdicts if one.subject.cluster in policy.fleet.region_of)
    return replace(
        snapshot,
        policy_generation=policy.generation,
        judgement=replace(snapshot.judgement, verdicts=tuple(verdicts)),
        inventories=tuple(await asyncio.gather(*map(completed, staying))),
        windows=tuple((name, window.name) for name, window in windows if window is not None),
    )
