"""Finds pending changes: the deploys and deletions that a cluster missed while it was unreachable. Their JSON key is `owed`.

For example, if `east` is down during `failover deploy shop`, the objects of `shop` are pending there. Nothing is queued: the
last deployed version and the stored deletion requests are compared with the *ledger*, the list of objects applied to each
cluster. So no change is applied twice, and a newer deploy replaces the pending changes.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from failover.controller.state.context import Context
from failover.controller.state.object_transfers import unread_manifests
from failover.controller.state.releases import Deployed
from failover.execution.guards.admission import automation_blockers
from failover.execution.guards.evidence import stable_from
from failover.model.deletion import Deletion
from failover.model.endpoints import has_endpoint
from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import WorkloadState
from failover.model.objects import ObjectRef, OwnedObject, WantedObject
from failover.model.plan import RunKind
from failover.model.reasons import if_rebuilt
from failover.model.text import counted, join_abbreviated
from failover.model.verdict import VerdictKind
from failover.planner.objects.comparison import is_applied
from failover.status import document


@dataclass(frozen=True, slots=True, kw_only=True)
class PendingClusterChanges:
    """The changes to one application that one cluster missed.

    `lacking`: objects that the cluster never got. `older`: objects that it has in another version. `obsolete`: objects to
    remove. `waits_for`: why the changes cannot be applied now; "" if they can. `by_hand`: only a person's deploy applies them.
    `promoted`: the cluster has no replicas of a Rollout that the other clusters have promoted, so it gets `older` too.
    """

    application: ApplicationName
    cluster: ClusterName
    lacking: tuple[WantedObject, ...]
    older: tuple[WantedObject, ...]
    waits_for: str
    by_hand: bool = False
    promoted: bool = False
    obsolete: tuple[OwnedObject, ...] = ()
    obstacle: str = ""
    """Why the objects could not be compared at the latest read. Automation keeps trying."""

    @property
    def sentence(self) -> str:
        """Describes the pending changes and what they wait for."""
        if self.obsolete:
            why = self.waits_for or "they are being removed"
            return (
                f"cluster {self.cluster} still has {counted(len(self.obsolete), 'object')} "
                f"of application {self.application} to remove: {why}"
            )
        parts = [counted(len(self.lacking), "object")] if self.lacking else []
        if self.older:
            parts.append(f"a newer version of {counted(len(self.older), 'object')}")
        why = self.waits_for or self.obstacle or "the pending changes are being applied now"
        return f"cluster {self.cluster} has not yet received {' and '.join(parts)} of application {self.application}: {why}"


def find_pending_changes(context: Context) -> tuple[PendingClusterChanges, ...]:
    """Returns all pending changes, by application and cluster."""
    if not context.releases.deployed and not context.releases.deletions.ordered:
        return ()
    known = context.policy.fleet.region_of
    return (*_missed_deploys(context, known), *_missed_deletions(context, known))


def _missed_deletions(context: Context, known: Collection[ClusterName]) -> Iterator[PendingClusterChanges]:
    """Yields the pending changes from missed deletions."""
    if not context.releases.deletions.ordered:
        return
    identities = context.observed.identities
    busy = {name for name, _ in context.busy()}
    for deletion, cluster, rows in context.releases.deletions.owed(
        context.ledger, identities, context.history.unfinished_deploys
    ):
        if cluster in known and deletion.application not in busy:
            rebuilt = cluster in context.observed.identity_mismatches
            why = (
                f"the kubeconfig now points to a different cluster ({if_rebuilt(cluster)})"
                if rebuilt
                else _why_deletion_waits(context, deletion)
            )
            yield PendingClusterChanges(
                application=deletion.application,
                cluster=cluster,
                lacking=(),
                older=(),
                obsolete=rows,
                waits_for=why
                or _why_not_stable(context, cluster, "will have them removed")
                or _why_automation_waits(context),
            )


def _why_deletion_waits(context: Context, deletion: Deletion) -> str:
    """Why a deletion waits for the manifests of other applications; "" if it does not."""
    unread = unread_manifests(context, [deletion.application])
    if not unread or deletion.kind is RunKind.HANDOVER or "needed" in deletion.overrides:
        return ""
    return (
        f"the manifests of {join_abbreviated(unread, 3)} cannot be read, and may still need the "
        "objects that are to be removed (run `failover validate` for details)"
    )


def _missed_deploys(context: Context, known: Collection[ClusterName]) -> tuple[PendingClusterChanges, ...]:
    """Returns the pending changes from missed deploys."""
    return tuple(
        pending_change
        for _, deployed in sorted(context.releases.not_deleted().items())
        for cluster, uid in sorted(_skipped_clusters(context, deployed).items())
        if cluster in known
        and (pending_change := _pending_in_cluster(context, deployed, cluster, uid)) is not None
    )


def _skipped_clusters(context: Context, deployed: Deployed) -> Mapping[ClusterName, str]:
    """Returns the clusters that were unreachable when the deploy began, or became unreachable while it ran."""
    version = (deployed.release.application, deployed.release.version)
    silent = [cluster for *which, cluster in context.history.unfinished_deploys if tuple(which) == version]
    return dict.fromkeys(silent, "") | dict(deployed.owed)


def _pending_in_cluster(
    context: Context, deployed: Deployed, cluster: ClusterName, uid: str
) -> PendingClusterChanges | None:
    release = deployed.release
    owned = context.ledger.owned.get(cluster, {})
    foreign = _unmanaged_objects(context, cluster)
    open_ = [
        item
        for item in release.clusters.get(cluster, ())
        if not is_applied(item, owned.get(item.ref)) and item.ref not in foreign
    ]
    if not open_:
        return None
    lacking = tuple(item for item in open_ if item.ref not in owned)
    why = _why_manual(context, deployed, cluster, uid)
    promoted = _is_promoted_elsewhere(context, deployed, cluster)
    if not why and promoted is False:
        waits = (
            "the cluster runs no replicas of the Argo Rollout, so it gets the new version "
            "only after the other clusters have promoted that version"
        )
        older = tuple(item for item in open_ if item.ref in owned)
        return PendingClusterChanges(
            application=release.application, cluster=cluster, lacking=lacking, older=older, waits_for=waits
        )
    if not why and not lacking and not promoted:
        why = f"run `failover deploy {release.application}` to apply the newer version"
    return PendingClusterChanges(
        application=release.application,
        cluster=cluster,
        lacking=lacking,
        older=tuple(item for item in open_ if item.ref in owned),
        waits_for=why or _why_not_stable(context, cluster) or _why_automation_waits(context),
        by_hand=bool(why),
        promoted=bool(promoted),
        obstacle=_obstacle(context, release.application, cluster, lacking),
    )


def _obstacle(
    context: Context, application: ApplicationName, cluster: ClusterName, lacking: Collection[WantedObject]
) -> str:
    if trouble := context.observed.object_troubles.get((cluster, application)):
        return trouble.sentence
    seen = context.seen_objects.get(cluster)
    obstacles = dict(seen.obstacles if seen else ())
    return next((obstacles[item.ref] for item in lacking if item.ref in obstacles), "")


def _is_promoted_elsewhere(context: Context, deployed: Deployed, cluster: ClusterName) -> bool | None:
    """Whether all clusters that run the deployed version's Argo Rollouts have promoted it, that is, completed its steps.

    Returns None if `cluster` waits for no Rollout.
    """
    release, observed, answers = deployed.release, context.observed, list[bool]()

    def has_version(name: ClusterName, holders: Collection[ObjectRef | None]) -> bool:
        owned = context.ledger.owned.get(name, {})
        return all(
            is_applied(one, owned.get(one.ref)) for one in release.clusters[name] if one.ref in holders
        )

    for item in release.clusters[cluster]:
        holders = (item.ref, item.traits.template)
        if not item.traits.has_steps or (ref := item.ref.workload) is None or has_version(cluster, holders):
            continue
        seen = {name: one for name in release.clusters if (one := observed.inventories.get(name))}
        states = {name: state for name, one in seen.items() if (state := one.workload(ref)) and state.exists}
        if cluster not in states or states[cluster].wanted:
            return None
        running = [name for name, state in states.items() if state.wanted and has_version(name, holders)]
        answers.append(
            bool(running)
            and (release.application, release.version) not in context.releases.failed
            and all(_has_promoted(context, deployed, seen[name].taken_mono, states[name]) for name in running)
        )
    return all(answers) if answers else None


def _has_promoted(
    context: Context, deployed: Deployed, taken_mono: float | None, state: WorkloadState
) -> bool:
    """Whether the Rollout is promoted. Ignores an inventory from before the last change, which may show the previous version."""
    changed = max(deployed.at, context.history.changed_at.get(deployed.release.application, deployed.at))
    is_new = taken_mono is not None and context.now().wall_of(taken_mono) > changed
    return is_new and state.settled and not state.unpromoted


def _unmanaged_objects(context: Context, cluster: ClusterName) -> set[ObjectRef]:
    """Returns the objects from the latest read that failover does not manage. A deploy leaves them unchanged."""
    seen, owned = context.seen_objects.get(cluster), context.ledger.owned.get(cluster, {})
    return {state.ref for state in seen.states if state.exists and state.ref not in owned} if seen else set()


def _why_manual(context: Context, deployed: Deployed, cluster: ClusterName, uid: str) -> str:
    """Returns why the pending changes need another deploy by a person; "" if automation may apply them."""
    application, observed = deployed.release.application, context.observed
    wanted = context.releases.wanted.get(application)
    if cluster in observed.identity_mismatches:
        return f"the cluster's identity has changed since the deploy; {if_rebuilt(cluster)}"
    if uid and observed.identities.get(cluster, uid) != uid:
        return f"the cluster's identity has changed since the deploy; run `failover deploy {application}` to apply the objects"
    if cluster in context.releases.unpromoted.get(application, ()):
        return (
            "the application's Argo Rollout is not fully promoted in the other clusters, and "
            "creating it in this cluster now would skip its rollout steps"
        )
    if application in context.releases.unrendered:
        return ""
    if wanted is None:
        return "the application's manifests cannot be read now (run `failover validate` for details)"
    if wanted.version != deployed.release.version:
        return (
            "the manifests have changed since the last deploy; run `failover deploy "
            f"{application}` to apply the current manifests"
        )
    return ""


def _why_not_stable(
    context: Context, cluster: ClusterName, then: str = "will receive the pending changes"
) -> str:
    """Why automation may not change the cluster yet; "" if it has been healthy for `stable`. `then`: what happens after that."""
    verdict = context.judgement.of_cluster(cluster)
    if not has_endpoint(context.policy.fleet, cluster):
        return (
            "automation cannot check the cluster's health without an endpoint to probe, so you "
            "must run `failover deploy` or `failover delete` yourself"
        )
    if verdict is None or verdict.kind is not VerdictKind.HEALTHY:
        kind = verdict.kind if verdict is not None else VerdictKind.UNKNOWN
        return f"the cluster is {kind}, and {then} once it has been healthy for the policy's `stable` time"
    if not context.observed.reads(cluster):
        return f"the cluster cannot be read, and {then} once it is readable again"
    since = stable_from(verdict, context.policy.fleet.timing.stable_s)
    return (
        f"the cluster {then} at {since:%H:%M:%S} UTC if it stays healthy"
        if since > context.now().wall
        else ""
    )


def pending_row(pending_change: PendingClusterChanges) -> document.Pending:
    """Returns the JSON form of a cluster's pending changes."""
    return {
        "cluster": pending_change.cluster,
        "application": pending_change.application,
        "lacking": [str(item.ref) for item in pending_change.lacking],
        "older": [str(item.ref) for item in pending_change.older],
        "obsolete": [str(row.ref) for row in pending_change.obsolete],
        "by_hand": pending_change.by_hand,
        "sentence": pending_change.sentence,
    }


def _why_automation_waits(context: Context) -> str:
    """Why automation does nothing now: a pause, a freeze, a warm-up."""
    return next((refusal.sentence for refusal in automation_blockers(context.guard_context())), "")
