"""Lists the built-in Kubernetes kinds with their API version and scope, so that manifests can be checked without a cluster.

Also guesses whether a custom resource is cluster-scoped.
"""

from dataclasses import dataclass

_CLUSTER_WIDE = {
    "v1": "Namespace Node PersistentVolume",
    "admissionregistration.k8s.io/v1": "MutatingAdmissionPolicy MutatingAdmissionPolicyBinding MutatingWebhookConfiguration "
    "ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding ValidatingWebhookConfiguration",
    "apiextensions.k8s.io/v1": "CustomResourceDefinition",
    "apiregistration.k8s.io/v1": "APIService",
    "certificates.k8s.io/v1": "CertificateSigningRequest",
    "flowcontrol.apiserver.k8s.io/v1": "FlowSchema PriorityLevelConfiguration",
    "networking.k8s.io/v1": "IngressClass",
    "node.k8s.io/v1": "RuntimeClass",
    "rbac.authorization.k8s.io/v1": "ClusterRole ClusterRoleBinding",
    "resource.k8s.io/v1": "DeviceClass ResourceSlice",
    "scheduling.k8s.io/v1": "PriorityClass",
    "storage.k8s.io/v1": "CSIDriver CSINode StorageClass VolumeAttachment VolumeAttributesClass",
}
_NAMESPACED = {
    "v1": "ConfigMap Endpoints LimitRange PersistentVolumeClaim Pod PodTemplate ReplicationController ResourceQuota Secret "
    "Service ServiceAccount",
    "apps/v1": "ControllerRevision DaemonSet Deployment ReplicaSet StatefulSet",
    "autoscaling/v2": "HorizontalPodAutoscaler",
    "batch/v1": "CronJob Job",
    "coordination.k8s.io/v1": "Lease",
    "discovery.k8s.io/v1": "EndpointSlice",
    "networking.k8s.io/v1": "Ingress NetworkPolicy",
    "policy/v1": "PodDisruptionBudget",
    "rbac.authorization.k8s.io/v1": "Role RoleBinding",
    "resource.k8s.io/v1": "ResourceClaim ResourceClaimTemplate",
    "storage.k8s.io/v1": "CSIStorageCapacity",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class KnownKind:
    """A built-in kind. `api_version` is the version that current clusters serve."""

    api_version: str
    namespaced: bool

    @property
    def group(self) -> str:
        return group_of(self.api_version)


def group_of(api_version: str) -> str:
    """Returns the API group, for example `apps` for `apps/v1` and "" for `v1`."""
    return api_version.rpartition("/")[0]


KINDS = {
    name: KnownKind(api_version=api_version, namespaced=namespaced)
    for table, namespaced in ((_CLUSTER_WIDE, False), (_NAMESPACED, True))
    for api_version, names in table.items()
    for name in names.split()
}
GROUPS = frozenset({"extensions", *(kind.group for kind in KINDS.values())})
"""Groups of Kubernetes itself. `extensions` is one that is no longer served."""


_CUSTOM_CLUSTER_WIDE = {
    "cilium.io": "CiliumCIDRGroup CiliumClusterwideNetworkPolicy CiliumEgressGatewayPolicy CiliumLoadBalancerIPPool",
    "config.openshift.io": "*",
    "constraints.gatekeeper.sh": "*",
    "elbv2.k8s.aws": "IngressClassParams",
    "karpenter.sh": "*",
    "networking.k8s.io": "IPAddress ServiceCIDR",
    "operator.tigera.io": "*",
    "pkg.crossplane.io": "*",
    "apiextensions.crossplane.io": "Composition CompositeResourceDefinition EnvironmentConfig",
    "policy": "PodSecurityPolicy",
    "policy.networking.k8s.io": "*",
    "projectcalico.org": "GlobalNetworkPolicy GlobalNetworkSet IPPool",
    "crd.projectcalico.org": "GlobalNetworkPolicy GlobalNetworkSet IPPool",
    "security.openshift.io": "SecurityContextConstraints",
    "snapshot.storage.k8s.io": "VolumeSnapshotContent",
    "templates.gatekeeper.sh": "*",
    "trust.cert-manager.io": "Bundle",
}
"""Common cluster-scoped custom resources whose names do not reveal their scope, by API group."""


def looks_cluster_wide(group: str, kind: str) -> bool:
    """Guesses whether a custom kind is cluster-scoped, like ClusterIssuer or GatewayClass. For use when its CRD is unavailable."""
    listed = _CUSTOM_CLUSTER_WIDE.get(group, "").split()
    if kind in listed or "*" in listed:
        return True
    if group.endswith(("cluster.x-k8s.io", "banzaicloud.io", "secrets-store.csi.x-k8s.io")):
        return False
    return (kind.startswith("Cluster") and kind != "Cluster") or kind.endswith("Class")
