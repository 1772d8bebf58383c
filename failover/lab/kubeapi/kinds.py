"""The kinds that a lab cluster serves: the built-in ones that people deploy, and those of CustomResourceDefinitions."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Kind:
    """A Kubernetes resource type.

    `scale`: it has a `scale` subresource. `short`: the short names that kubectl accepts. `custom`: a CustomResourceDefinition
    defines it. `served_from`: the monotonic time before which requests get a 404.
    """

    group: str
    version: str
    plural: str
    kind: str
    namespaced: bool = True
    scale: bool = False
    short: tuple[str, ...] = ()
    custom: bool = False
    served_from: float = 0.0
    replicas_field: str = "replicas"

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version


RBAC, ADMISSION = "rbac.authorization.k8s.io", "admissionregistration.k8s.io"
NETWORK, STORAGE = "networking.k8s.io", "storage.k8s.io"
CRD_KIND = Kind(
    "apiextensions.k8s.io",
    "v1",
    "customresourcedefinitions",
    "CustomResourceDefinition",
    namespaced=False,
    short=("crd",),
)
KINDS = {
    (kind.group, kind.plural): kind
    for kind in (
        Kind("", "v1", "namespaces", "Namespace", namespaced=False, short=("ns",)),
        Kind("", "v1", "nodes", "Node", namespaced=False, short=("no",)),
        Kind("", "v1", "persistentvolumes", "PersistentVolume", namespaced=False, short=("pv",)),
        Kind("", "v1", "pods", "Pod", short=("po",)),
        Kind("", "v1", "configmaps", "ConfigMap", short=("cm",)),
        Kind("", "v1", "secrets", "Secret"),
        Kind("", "v1", "services", "Service", short=("svc",)),
        Kind("", "v1", "endpoints", "Endpoints", short=("ep",)),
        Kind("", "v1", "events", "Event", short=("ev",)),
        Kind("", "v1", "limitranges", "LimitRange", short=("limits",)),
        Kind("", "v1", "persistentvolumeclaims", "PersistentVolumeClaim", short=("pvc",)),
        Kind("", "v1", "resourcequotas", "ResourceQuota", short=("quota",)),
        Kind("", "v1", "serviceaccounts", "ServiceAccount", short=("sa",)),
        Kind("events.k8s.io", "v1", "events", "Event", short=("ev",)),
        Kind("apps", "v1", "daemonsets", "DaemonSet", short=("ds",)),
        Kind("apps", "v1", "deployments", "Deployment", scale=True, short=("deploy",)),
        Kind("apps", "v1", "statefulsets", "StatefulSet", scale=True, short=("sts",)),
        Kind("apps", "v1", "replicasets", "ReplicaSet", scale=True, short=("rs",)),
        Kind("autoscaling", "v2", "horizontalpodautoscalers", "HorizontalPodAutoscaler", short=("hpa",)),
        Kind("batch", "v1", "jobs", "Job"),
        Kind("batch", "v1", "cronjobs", "CronJob", short=("cj",)),
        Kind("coordination.k8s.io", "v1", "leases", "Lease"),
        Kind("discovery.k8s.io", "v1", "endpointslices", "EndpointSlice"),
        Kind(NETWORK, "v1", "ingresses", "Ingress", short=("ing",)),
        Kind(NETWORK, "v1", "ingressclasses", "IngressClass", namespaced=False),
        Kind(NETWORK, "v1", "networkpolicies", "NetworkPolicy", short=("netpol",)),
        Kind("policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget", short=("pdb",)),
        Kind("scheduling.k8s.io", "v1", "priorityclasses", "PriorityClass", namespaced=False, short=("pc",)),
        Kind(STORAGE, "v1", "storageclasses", "StorageClass", namespaced=False, short=("sc",)),
        CRD_KIND,
        Kind(RBAC, "v1", "roles", "Role"),
        Kind(RBAC, "v1", "rolebindings", "RoleBinding"),
        Kind(RBAC, "v1", "clusterroles", "ClusterRole", namespaced=False),
        Kind(RBAC, "v1", "clusterrolebindings", "ClusterRoleBinding", namespaced=False),
        Kind(
            ADMISSION, "v1", "mutatingwebhookconfigurations", "MutatingWebhookConfiguration", namespaced=False
        ),
        Kind(
            ADMISSION,
            "v1",
            "validatingwebhookconfigurations",
            "ValidatingWebhookConfiguration",
            namespaced=False,
        ),
        Kind(ADMISSION, "v1", "validatingadmissionpolicies", "ValidatingAdmissionPolicy", namespaced=False),
        Kind(
            ADMISSION,
            "v1",
            "validatingadmissionpolicybindings",
            "ValidatingAdmissionPolicyBinding",
            namespaced=False,
        ),
    )
}


def defined_kinds(definitions: Iterable[dict[str, Any]], served_from: float) -> dict[tuple[str, str], Kind]:
    """The kinds of CustomResourceDefinitions, in the version that each stores."""
    found = {}
    for item in definitions:
        spec = item["spec"]
        names, group = spec["names"], spec["group"]
        stored = next(one for one in spec["versions"] if one.get("storage"))
        scale = (stored.get("subresources") or {}).get("scale") or {}
        field = scale.get("specReplicasPath", "").removeprefix(".spec.")
        found[group, names["plural"]] = Kind(
            group,
            stored["name"],
            names["plural"],
            names["kind"],
            namespaced=spec["scope"] == "Namespaced",
            scale=field.isalnum(),
            replicas_field=field,
            short=tuple(names.get("shortNames", ())),
            custom=True,
            served_from=served_from,
        )
    return found
