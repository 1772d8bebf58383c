"""A person's stored request to delete an application's Kubernetes objects, and helpers that classify those objects.

No object is deleted without such a request (invariant I36). The request outlives the command: if `east` is unreachable during
`failover delete shop`, its objects are deleted when it returns. In names, `order` means this request, and `claim` a
PersistentVolumeClaim.
"""

from collections.abc import Mapping, Sequence
from dataclasses import field
from datetime import datetime

from failover.model.codec import later
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import ObjectRef, OwnedObject
from failover.model.plan import RunKind
from failover.model.values import value_type

CLAIM = "PersistentVolumeClaim"
ORDER_MAY_BE_STORED = (
    "the deletion may have been saved despite this error; if so, it is carried out when the store recovers"
)


@value_type
class Deletion:
    """A person's request to delete objects. The request stays in force until a deploy cancels it.

    `kind` is deletion, handover (only stop managing the objects) or prune (delete only the objects in `uids`). `overrides` are
    the safety rules that the person overrode. `owed` maps each cluster that was unreachable at the time to its identity, so
    that nothing is deleted from a rebuilt cluster of the same name.
    """

    application: ApplicationName
    kind: RunKind
    by: str
    at: datetime
    overrides: tuple[str, ...] = ()
    owed: Mapping[ClusterName, str] = field(default_factory=dict)
    uids: tuple[str, ...] = ()
    kept: tuple[str, ...] = later(())
    """The UIDs of objects that a plan for this request showed as staying. Their removal is not pending in any cluster."""

    @property
    def whole(self) -> bool:
        """Whether the request covers the whole application. Only a deploy then creates its objects again."""
        return self.kind is not RunKind.PRUNE

    @property
    def with_data(self) -> bool:
        """Whether the request also covers objects that hold data, such as volume claims."""
        return "data" in self.overrides

    def covers(self, row: OwnedObject) -> bool:
        """Whether the request applies to this object."""
        if row.application != self.application or (holds_data(row.ref) and not self.with_data):
            return False
        return self.whole or row.uid in self.uids

    def orders(self, cluster: ClusterName, identity: str, row: OwnedObject) -> bool:
        """Whether the request covers this object, and the cluster has not been replaced since."""
        return self.covers(row) and self.owed.get(cluster, "") in ("", identity)


def holds_data(ref: ObjectRef) -> bool:
    """Whether data are lost with the object."""
    return not ref.group and ref.kind in (CLAIM, "PersistentVolume")


def is_namespace_or_crd(ref: ObjectRef) -> bool:
    """Whether the object is a Namespace or a CRD. These are kept while they contain somebody else's objects."""
    return (ref.group, ref.kind) in (("", "Namespace"), ("apiextensions.k8s.io", "CustomResourceDefinition"))


def is_custom(ref: ObjectRef) -> bool:
    """Whether the object's kind is not built into Kubernetes, as far as its group tells."""
    return "." in ref.group and not ref.group.endswith(".k8s.io")


def runs_pods(ref: ObjectRef) -> bool:
    """Whether the object is a workload or a DaemonSet, so that its pods may run an operator or serve a webhook."""
    return ref.workload is not None or (ref.group, ref.kind) == ("apps", "DaemonSet")


def claim_namespaces(refs: Sequence[ObjectRef]) -> list[ObjectRef]:
    """Return the namespaces in which these objects may own volume claims.

    These are the objects' own namespaces, or all namespaces (the name "") if one object is a cluster-scoped custom resource.
    """
    if any(is_custom(ref) and not ref.namespace for ref in refs):
        return [namespace_named("")]
    return [namespace_named(name) for name in sorted({ref.namespace for ref in refs} - {""})]


def namespace_named(name: str) -> ObjectRef:
    """The Namespace object."""
    return ObjectRef(group="", kind="Namespace", namespace="", name=name)
