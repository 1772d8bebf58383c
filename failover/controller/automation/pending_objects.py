"""The automatic job that completes a person's deploy or deletion in the clusters that have not received it yet.

For example, `west` was unreachable during `failover deploy shop`; once it answers, the job creates the objects that it lacks.
The job also gives standby clusters the new version once an Argo Rollout is promoted. A `release` is one version of an
application's Kubernetes objects.

A person requested these changes, so they run in every `mode`. A pause stops them.
"""

from collections.abc import Hashable, Iterable, Mapping
from contextlib import suppress

from failover.controller.automation.attempts import Attempts
from failover.controller.automation.jobs import AutomationJob, Proposal
from failover.controller.decisions.deploying import snapshot_for_request
from failover.controller.decisions.removing import Removal, read_owned_objects, staying_uids
from failover.controller.state.context import Context
from failover.controller.watches.object_watch import read_objects
from failover.controller.watches.pending_changes import PendingClusterChanges, find_pending_changes
from failover.model.deletion import Deletion
from failover.model.errors import Conflict, StoreError
from failover.model.ids import ClusterName, Domain, DomainKind
from failover.model.objects import Release, WantedObject
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.values import replace
from failover.planner import plan as make_plan


class PendingObjects(AutomationJob[tuple[PendingClusterChanges, ...]]):
    """Applies pending object changes. One run covers one application, in all clusters that need the same kind of change."""

    def __init__(self, context: Context) -> None:
        super().__init__(context, Attempts(after_attempt=(30.0, 3600.0)))

    def due(self) -> tuple[PendingClusterChanges, ...] | None:
        """Return the pending changes for the next run: one application's, all of the same kind. None if nothing is due."""
        context, now = self.context, self.context.now().mono
        found = tuple(
            pending_change for pending_change in find_pending_changes(context) if not pending_change.waits_for
        )
        self.attempts.keep_only(self.keys(found))
        busy = dict(context.busy()) if found else {}
        ready = [
            pending_change
            for pending_change in found
            if pending_change.application not in busy
            and self.attempts.allows((pending_change.application, pending_change.cluster), now)
        ]
        if not ready:
            return None
        return tuple(
            pending_change
            for pending_change in ready
            if (pending_change.application, bool(pending_change.obsolete), pending_change.promoted)
            == (ready[0].application, bool(ready[0].obsolete), ready[0].promoted)
        )

    def keys(self, pending: tuple[PendingClusterChanges, ...]) -> Iterable[Hashable]:
        return [(pending_change.application, pending_change.cluster) for pending_change in pending]

    async def plan(self, pending: tuple[PendingClusterChanges, ...]) -> Proposal | None:
        context = self.context
        if pending[0].obsolete:
            return await self._plan_removal(pending)
        deployed = context.releases.deployed[pending[0].application]
        release = replace(deployed.release, clusters=_missing_objects(deployed.release, pending))
        objects = await read_objects(context, [release])
        snapshot = replace(context.snapshot(), releases=(release,), objects=objects)
        request = PlanRequest(
            run_kind=RunKind.DEPLOY,
            domain=Domain(kind=DomainKind.FLEET, name=context.policy.fleet.name),
            sources=(),
            applications=(release.application,),
            creates_only=True,
            renews=pending[0].promoted,
        )
        plan = await context.ports.compute.run(make_plan, snapshot, context.policy, request)
        clusters = ", ".join(pending_change.cluster for pending_change in pending)
        if request.renews:
            reason = (
                f"version {release.version}, which {deployed.by} deployed, is now the "
                f"desired version: applying it to {clusters} too"
            )
        else:
            reason = f"{clusters} could not be read when {deployed.by} deployed version {release.version}"
        return Proposal(plan=plan, snapshot=snapshot, reason=reason, cited=(reason,))

    async def _plan_removal(self, pending: tuple[PendingClusterChanges, ...]) -> Proposal | None:
        """Plan the deletions that these clusters missed. Returns None if a newer command has replaced the person's request."""
        context = self.context
        deletion = context.releases.deletions.ordered[pending[0].application]
        request = PlanRequest(
            run_kind=deletion.kind,
            domain=Domain(kind=DomainKind.FLEET, name=context.policy.fleet.name),
            sources=(),
            applications=(deletion.application,),
            overrides=deletion.overrides,
        )
        rows = {pending_change.cluster: pending_change.obsolete for pending_change in pending}
        objects = await read_owned_objects(context, Removal(request=request, rows=rows))
        if context.releases.deletions.ordered.get(deletion.application) is not deletion:
            return None  # a person has deployed, or ordered anew, meanwhile
        snapshot = snapshot_for_request(context.snapshot(), context, request, objects)
        plan = await context.ports.compute.run(make_plan, snapshot, context.policy, request)
        if deletion.application not in dict(snapshot.busy):
            await self._record_kept_objects(deletion, plan)
        clusters = ", ".join(pending_change.cluster for pending_change in pending)
        reason = f"{clusters} could not be read when {deletion.by} requested the {plan.title}"
        return Proposal(plan=plan, snapshot=snapshot, reason=reason, cited=(reason,))

    async def _record_kept_objects(self, deletion: Deletion, plan: Plan) -> None:
        """Record in the stored deletion request which objects the plan keeps, so that they no longer count as pending."""
        context, (part,) = self.context, plan.applications
        deletions, kept = context.releases.deletions, staying_uids(context, part.objects)
        if not kept or part.left_out is not None or deletions.ordered.get(part.application) is not deletion:
            return
        with suppress(StoreError, Conflict):  # the next attempt finds them again
            settled = replace(deletion, kept=(*deletion.kept, *kept))
            await deletions.order(context.ports.store, settled, context.leadership.epoch)


def _missing_objects(
    release: Release, pending: tuple[PendingClusterChanges, ...]
) -> Mapping[ClusterName, tuple[WantedObject, ...]]:
    """The objects of the release that each cluster lacks, plus the release's namespaces."""
    found = {}
    for pending_change in pending:
        refs = {
            item.ref
            for item in (*pending_change.lacking, *(pending_change.older if pending_change.promoted else ()))
        }
        found[pending_change.cluster] = tuple(
            item
            for item in release.clusters[pending_change.cluster]
            if item.ref in refs or item.ref.kind == "Namespace"
        )
    return found
