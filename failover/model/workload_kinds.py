"""Lists the Kubernetes kinds that failover scales by default, and describes how to address any scalable kind in the API."""

from failover.model.values import value_type

ROLLOUT = "Rollout"


@value_type
class WorkloadKind:
    """A resource with a `scale` subresource. `field`: the key of its `spec` that holds the replicas."""

    group: str
    version: str
    plural: str
    field: str = "replicas"

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}"


DEFAULT_KINDS = {
    "Deployment": WorkloadKind(group="apps", version="v1", plural="deployments"),
    "StatefulSet": WorkloadKind(group="apps", version="v1", plural="statefulsets"),
    "ReplicaSet": WorkloadKind(group="apps", version="v1", plural="replicasets"),
    ROLLOUT: WorkloadKind(group="argoproj.io", version="v1alpha1", plural="rollouts"),
}
"""Any other kind is a workload only where the policy names it, because many hold data."""


def guessed_plural(kind: str) -> str:
    """Guess a kind's resource name as kubectl does, for example `ingresses` for Ingress. This is right for all built-in kinds."""
    name = kind.lower()
    if name == "endpoints":
        return name
    if name.endswith(("s", "x", "ch", "sh")):
        return f"{name}es"
    if name.endswith("y") and name[-2:-1] not in "aeiou":
        return f"{name[:-1]}ies"
    return f"{name}s"
