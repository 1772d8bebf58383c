"""Repeats the plan's safety checks right before Kubernetes objects are deleted, since the cluster or manifests may have changed.

A `Refusal` fails the step: for example, PersistentVolumeClaims would be deleted too, or another application (the `heir`) now
has the object in its manifests. A `Hold` only delays the step, for example until a finalizer has finished. `orphans` are
objects whose Kubernetes owner is already gone.
"""

from collections.abc import Mapping, Sequence

from failover.controller.runs.removal_waits import NAMESPACE_CRD_HOLD_S, Hold, hold_before
from failover.controller.state.context import Context
from failover.controller.state.object_transfers import heirs_of
from failover.model.deletion import CLAIM, claim_namespaces, is_custom, is_namespace_or_crd, runs_pods
from failover.model.ids import ClusterName, StepId
from failover.model.journal import Run
from failover.model.objects import Listing, ObjectAction, ObjectState, OwnedObject
from failover.model.plan import RunKind
from failover.model.reasons import Refusal
from failover.model.steps import ObjectStep
from failover.planner.objects.deletion_safety import (
    blocking_objects,
    dependents,
    orphans,
    owners_of_data,
    why_it_stays,
)

Obstacles = Mapping[StepId, Refusal | Hold]


def ledger_row_of(step: ObjectStep) -> OwnedObject:
    """Return the step's object as a row of the ledger, the list of objects that `failover` manages."""
    return OwnedObject(ref=step.object, uid=step.uid, application=step.application, digest="")


async def obstacles(
    context: Context, run: Run, cluster: ClusterName, found: Sequence[tuple[ObjectStep, ObjectState]]
) -> Obstacles:
    """Why some of these objects may not be deleted, or not yet. Raises TargetError."""
    found = [pair for pair in found if pair[0].action is not ObjectAction.RELEASE and not pair[1].deleting]
    steps = [step for step, _ in found if step.action is ObjectAction.DELETE]
    return {
        **await _operator_holds(context, run, cluster, [step for step in steps if runs_pods(step.object)]),
        **await _namespace_crd_obstacles(
            context, run, cluster, [step for step in steps if is_namespace_or_crd(step.object)]
        ),
        **await _data_loss_refusals(context, run, cluster, found),
        **_shared_object_refusals(context, run, cluster, steps),
    }


def _shared_object_refusals(
    context: Context, run: Run, cluster: ClusterName, steps: Sequence[ObjectStep]
) -> Obstacles:
    if run.plan.sources or not steps:
        return {}
    going = [part.application for part in run.plan.applications if run.plan.run_kind is RunKind.DELETION]
    heirs = heirs_of(context, cluster, [ledger_row_of(step) for step in steps], going)
    return {
        step.id: Refusal(
            code="needed",
            sentence=f"the manifests of {heirs[step.object]} now include {step.object}: repeat the "
            "command to transfer the object to that application",
        )
        for step in steps
        if step.object in heirs
    }


async def _data_loss_refusals(
    context: Context, run: Run, cluster: ClusterName, found: Sequence[tuple[ObjectStep, ObjectState]]
) -> Obstacles:
    """Refuse to delete objects whose PersistentVolumeClaims would be deleted with them.

    `--override data` lifts this for a deletion, but never for an object that is deleted to be replaced.
    """
    guarded = [
        (step, state)
        for step, state in found
        if not is_namespace_or_crd(step.object)
        and (step.action is ObjectAction.REPLACE or "data" not in run.plan.overrides)
    ]
    if not guarded:
        return {}
    namespaces = claim_namespaces([step.object for step, _ in guarded])
    listings = await context.ports.clusters[cluster].contents_of(namespaces, CLAIM) if namespaces else ()
    uids = {step.uid for step, _ in guarded}
    owners = {uid for listing in listings for uid, _ in owners_of_data(listing, uids)}
    return {
        step.id: Refusal(
            code="data",
            sentence=f"{step.object} in {cluster} was not deleted: volume claims would be deleted with it",
        )
        for step, state in guarded
        if state.deletes_claims or step.uid in owners
    }


async def _operator_holds(
    context: Context, run: Run, cluster: ClusterName, steps: Sequence[ObjectStep]
) -> Obstacles:
    """Delay deleting workloads while custom resources still wait for finalizers, after this run deleted their owners.

    One of the workloads may be the Kubernetes operator that has to remove those finalizers.
    """
    if not steps:
        return {}
    rows = [row for part in run.plan.applications for row in part.objects if row.cluster == cluster]
    if not any(is_custom(row.object) and row.action is ObjectAction.DELETE for row in rows):
        return {}
    definitions = [row.object for row in rows if is_namespace_or_crd(row.object) and row.object.group]
    listings = await context.ports.clusters[cluster].contents_of(definitions)
    going, held = _uids_to_delete(run, cluster), []
    for listing in listings:
        # In a definition that stays, the orphans of other people are none of this run's business.
        managed = dependents(listing, going) if blocking_objects(listing, going, with_data=True) else None
        held += [
            one for one in orphans(listing) if one.finalizers and (managed is None or one.uid in managed)
        ]
    return {step.id: hold_before(step, held) for step in steps if held}


async def _namespace_crd_obstacles(
    context: Context, run: Run, cluster: ClusterName, steps: Sequence[ObjectStep]
) -> Obstacles:
    if not steps:
        return {}
    listings = await context.ports.clusters[cluster].contents_of([step.object for step in steps])
    going = _uids_to_delete(run, cluster)
    found = {
        step.id: _deletion_blocker(run, step, one, going) for step, one in zip(steps, listings, strict=True)
    }
    return {name: obstacle for name, obstacle in found.items() if obstacle is not None}


def _deletion_blocker(run: Run, step: ObjectStep, listing: Listing, going: set[str]) -> Refusal | Hold | None:
    """Returns why a namespace or CRD cannot be deleted now, or None.

    Waits for the garbage collector to remove orphans, unless they are provably managed by failover and have no finalizer.
    """
    with_data = "data" in run.plan.overrides
    if why := why_it_stays(listing, going, with_data=with_data):
        sentence = f"{step.object} in {step.cluster} was not deleted, because {why}"
        if blocking_objects(listing, going, with_data=with_data):
            return Refusal(code="not-empty", sentence=sentence)
        return Hold(sentence, NAMESPACE_CRD_HOLD_S)  # discovery follows a deleted APIService late
    managed = dependents(listing, going)
    first = [one for one in orphans(listing) if one.finalizers or one.uid not in managed]
    return hold_before(step, first) if first else None


def _uids_to_delete(run: Run, cluster: ClusterName) -> set[str]:
    """The UIDs of the objects that the run deletes in a cluster."""
    return {
        step.uid
        for step in run.plan.by_target[f"cluster/{cluster}"]
        if isinstance(step, ObjectStep) and step.action is ObjectAction.DELETE
    }
