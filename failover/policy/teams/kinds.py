"""Decides which Kubernetes objects a team may deploy with `failover app deploy`, by their kind and namespace.

`boundary` is the Application's `team` field, in which the fleet's administrators list the team's namespaces and any further
kinds.
"""

from failover.model.objects import ObjectRef
from failover.policy.team_document import TeamDocument

ORDINARY_KINDS = {
    "": ("ConfigMap", "PersistentVolumeClaim", "Pod", "Secret", "Service", "ServiceAccount"),
    "apps": ("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"),
    "autoscaling": ("HorizontalPodAutoscaler",),
    "batch": ("CronJob", "Job"),
    "gateway.networking.k8s.io": ("GRPCRoute", "HTTPRoute"),
    "networking.k8s.io": ("Ingress", "NetworkPolicy"),
    "policy": ("PodDisruptionBudget",),
}
"""The kinds that every team may deploy, by API group."""


def kind_name(ref: ObjectRef) -> str:
    """The kind as `team.kinds` spells it: `Role`, or `Certificate.cert-manager.io`."""
    return f"{ref.kind}.{ref.group}" if ref.is_custom else ref.kind


def may_deploy_kind(boundary: TeamDocument, ref: ObjectRef) -> bool:
    spellings = {kind_name(ref), f"{ref.kind}.{ref.group}"}
    return ref.kind in ORDINARY_KINDS.get(ref.group, ()) or not spellings.isdisjoint(boundary.kinds)


def namespace_of(ref: ObjectRef) -> str:
    """Returns the object's namespace, a Namespace's own name, or "" for other cluster-scoped objects."""
    return ref.name if (ref.group, ref.kind) == ("", "Namespace") else ref.namespace


def may_deploy(boundary: TeamDocument, ref: ObjectRef) -> bool:
    return may_deploy_kind(boundary, ref) and namespace_of(ref) in ("", *boundary.namespaces)
