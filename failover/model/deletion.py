"""A person's stored order to delete an application's objects. No object is deleted without such an order (I36)."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from failover.model.codec import later
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import ObjectRef, OwnedObject
from failover.model.plan import RunKind

CLAIM = "PersistentVolumeClaim"
ORDER_MAY_BE_STORED = (
    "the deletion may have been saved despite this error; if so, it is carried out when the store recovers"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Deletion:
    """A person's order to delete objects. The order stays in force until a deploy cancels it.

    `kind`: deletion, handover or prune; a prune covers only the objects in `uids`. `overrides`: the rules that the person
    overrode. `owed`: the clusters that were unreachable at the time, each with its identity, so that nothing is deleted from a
    rebuilt cluster of the same name.
    """

    application: ApplicationName
    kind: RunKind
    by: str
    at: datetime
    overrides: tuple[str, ...] = ()
    owed: Mapping[ClusterName, str] = field(default_factory=dict)
    uids: tuple[str, ...] = ()
    kept: tuple[str, ...] = later(())
    """The UIDs of objects that a plan of this order showed as staying. Their removal is not pending in any cluster."""

    @property
    def whole(self) -> bool:
        """Whether the order covers the whole application. Only a deploy then creates its objects again."""
        return self.kind is not RunKind.PRUNE

    @property
    def with_data(self) -> bool:
        """Whether the order also covers objects that hold data, such as volume claims."""
        return "data" in self.overrides

    def covers(self, row: OwnedObject) -> bool:
        """Whether the order applies to this object."""
        if row.application != self.application or (holds_data(row.ref) and not self.with_data):
            return False
        return self.whole or row.uid in self.uids

    def orders(self, cluster: ClusterName, identity: str, row: OwnedObject) -> bool:
        """Whether the saved order covers this object, and the cluster has not been replaced since."""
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
    """Whether the object may be an operator, or serve a webhook."""
    return ref.workload is not None or (ref.group, ref.kind) == ("apps", "DaemonSet")


def claim_namespaces(refs: Sequence[ObjectRef]) -> list[ObjectRef]:
    """The namespaces in which these objects may own volume claims: their own, or all for a custom resource that has none."""
    if any(is_custom(ref) and not ref.namespace for ref in refs):
        return [namespace_named("")]
    return [namespace_named(name) for name in sorted({ref.namespace for ref in refs} - {""})]


def namespace_named(name: str) -> ObjectRef:
    """The Namespace object."""
    return ObjectRef(group="", kind="Namespace", namespace="", name=name)
