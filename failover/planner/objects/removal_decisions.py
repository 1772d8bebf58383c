"""Decides what a delete, prune or handover does with each Kubernetes object in one cluster.

An object is deleted, kept, or released, which means that it stays in the cluster but the application no longer manages it. The
code calls this decision the object's `fate`. If another application's manifests include the object, it passes to that
application, its `heir`. A namespace or CRD is kept if another application's manifests need it (`tenants`).
"""

from collections.abc import Collection

from failover.model.deletion import holds_data, is_namespace_or_crd
from failover.model.ids import ApplicationName
from failover.model.objects import (
    ClusterObjects,
    ContainedObject,
    Listing,
    ObjectAction,
    ObjectState,
    ObjectSyncStatus,
    OwnedObject,
)
from failover.model.plan import ObjectRow, RunKind
from failover.model.values import replace, value_type
from failover.planner.objects.deletion_safety import owners_of_data, why_it_stays

NOT_LISTED = Listing(unknown=("the objects that it contains could not be listed",))
KEPT_BY_CHART = "the object has the annotation `helm.sh/resource-policy: keep`"


@value_type
class RemovalDecision:
    """The decision for one object. `action` is None if the object stays managed by failover. `data`: deleting the object loses
    data.
    """

    owned: OwnedObject
    state: ObjectState
    action: ObjectAction | None
    detail: str = ""
    heir: ApplicationName | None = None
    data: bool = False

    @property
    def is_gone(self) -> bool:
        return not self.state.refused and (not self.state.exists or self.state.uid != self.owned.uid)

    def row(self, reading: ClusterObjects) -> ObjectRow:
        """Returns the row that shows this decision in the plan."""
        return ObjectRow(
            cluster=reading.cluster,
            object=self.owned.ref,
            standing=ObjectSyncStatus.MISSING if self.is_gone else ObjectSyncStatus.SAME,
            applied=self.action is not None,
            action=self.action or ObjectAction.APPLY,
            detail=self.detail,
        )


def decide_removals(
    reading: ClusterObjects, applications: Collection[ApplicationName], kind: RunKind, *, with_data: bool
) -> list[RemovalDecision]:
    """Returns the decision for each object of these applications. Keeping an object may also keep its owner, CRD and namespace."""
    states = {state.ref: state for state in reading.states}
    fates = [
        _decide_for_object(reading, row, states.get(row.ref) or ObjectState(ref=row.ref, exists=False), kind)
        for row in reading.owned
        if row.application in applications
    ]
    going = _uids_to_delete(fates)
    claims = {uid: claim for one in reading.removal.claims for uid, claim in owners_of_data(one, going)}
    fates = [_with_claim(fate, claims) for fate in fates]
    if not with_data:
        fates = [replace(fate, action=None) if fate.data else fate for fate in fates]
    while True:
        going = _uids_to_delete(fates)
        proven = [_keep_if_in_use(reading, fate, going, with_data=with_data) for fate in fates]
        if _uids_to_delete(proven) == going:
            return [replace(one, detail="") if one.data and one.action else one for one in proven]
        fates = proven


def _uids_to_delete(fates: list[RemovalDecision]) -> set[str]:
    return {fate.owned.uid for fate in fates if fate.action is ObjectAction.DELETE}


def _decide_for_object(
    reading: ClusterObjects, row: OwnedObject, state: ObjectState, kind: RunKind
) -> RemovalDecision:
    """Decide what happens to one object, without considering the other objects."""
    lets_go = kind is RunKind.HANDOVER or row.adopted
    fate = RemovalDecision(
        owned=row, state=state, action=ObjectAction.RELEASE if lets_go else ObjectAction.DELETE
    )
    if fate.is_gone:
        return replace(fate, detail="gone already")
    if kind is RunKind.HANDOVER:
        return fate
    if (heir := reading.removal.heirs.get(row.ref)) is not None:
        detail = f"handed over to application {heir}, whose manifests include it"
        return replace(fate, action=ObjectAction.RELEASE, heir=heir, detail=detail)
    if row.adopted:
        return replace(fate, detail="the object was adopted, not created by failover")
    if state.keep and kind is RunKind.PRUNE:
        return replace(
            fate,
            action=ObjectAction.RELEASE,
            detail=f"kept and no longer managed by failover, because {KEPT_BY_CHART}",
        )
    if state.keep:
        return replace(fate, action=None, detail=KEPT_BY_CHART)
    if holds_data(row.ref) or state.deletes_claims:
        return replace(fate, data=True, detail="it holds data")
    return replace(fate, detail=f"cannot be deleted: {state.refused}") if state.refused else fate


def _with_claim(fate: RemovalDecision, claims: dict[str, ContainedObject]) -> RemovalDecision:
    """Marks an object as holding data if it owns a volume claim. `claims` maps the UIDs of owners to their volume claims."""
    claim = claims.get(fate.owned.uid)
    if claim is None or fate.is_gone or fate.data:
        return fate
    return replace(fate, data=True, detail=f"the object owns {claim.ref}, which holds data")


def _keep_if_in_use(
    reading: ClusterObjects, fate: RemovalDecision, going: set[str], *, with_data: bool
) -> RemovalDecision:
    """Keeps a namespace or CRD unless all its contents are deleted too, or its deletion has already begun."""
    ref = fate.owned.ref
    if fate.action is not ObjectAction.DELETE or not is_namespace_or_crd(ref) or fate.is_gone:
        return fate
    if fate.state.deleting or fate.state.refused:
        return fate
    why = why_it_stays(reading.removal.contents.get(ref, NOT_LISTED), going, with_data=with_data)
    if not why and ref in reading.removal.tenants:
        why = f"the manifests of application {reading.removal.tenants[ref]} need this object"
    return replace(fate, action=None, detail=why) if why else fate
