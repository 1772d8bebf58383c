"""What a team's files may try. `test_boundary.py` reviews each, and `test_limited_token.py` sends each with a limited token."""

from typing import Any

from tests.teams.repositories import Data, an_object, deployment, ingress, pod

RBAC, GATEWAY = "rbac.authorization.k8s.io/v1", "gateway.networking.k8s.io/v1"
# fmt: off
HARMLESS: Data = {
    "manifests": "k8s/", "namespace": "alpha", "values": [], "jobs": "once", "resumeCronJobs": "when-suspended", "replicas": "each", "together": False,
    "failbackSteps": [50, 100], "ignoreWorkloads": ["preview-*"],
    "overrides": [{"where": "region/north", "object": "Deployment/alpha/web", "set": {"spec.minReadySeconds": 5}}],
}
OF_THE_PLATFORM: Data = {
    "mode": "observe", "floor": 10, "onShortage": "shed", "traffic": "first", "movesOnAfter": "1h", "connectionDrain": "1h",
    "load": {"utilisation": 2, "collapses": True},
    "placement": [{"cluster": "north-1"}], "workloads": [{"namespace": "alpha", "name": "web"}],
    "dns": [{"name": "alpha.example.test", "zone": "example", "ttl": "5s"}], "databases": [], "probe": {"kind": "http"},
    "steps": [{"name": "ask", "at": "before", "confirm": "Is the old site stopped?"}],
    "check": False, "maxChecksPerSecond": 5, "tier": 1, "survives": "region", "rto": "5m",
    "windows": [{"name": "day", "cron": "0 8 * * *", "duration": "8h", "weights": {"north-1": 3}}],
    "team": {"namespaces": ["alpha", "beta"]}, "metrics": {"failedRequests": "sum(rate(failed[1m]))", "allRequests": "sum(rate(all[1m]))"},
}
"""With HARMLESS, a value for every field of an Application."""


def allow(permission: str, **more: Any) -> Data:
    return {"allow": [permission], **more}


def secured(**context: Any) -> Data:
    return deployment(pod({"securityContext": context}))


def route(**spec: Any) -> Data:
    return an_object("HTTPRoute", GATEWAY, spec={"hostnames": ["alpha.example.test"], **spec})


def annotated(kind: str, key: str, version: str = "v1") -> tuple[Data, str, Data]:
    return an_object(kind, version, metadata={"annotations": {key: "beta"}}), key, {"annotations": [key]}


def repelling(**term: Any) -> Data:
    return deployment(pod(affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}))


ELSEWHERE, BOTH = an_object("ConfigMap", metadata={"namespace": "beta"}), {"namespaces": ["alpha", "beta"]}
HOST, PRIVILEGED, OTHERS = allow("host-access"), allow("privileged-pods"), allow("other-namespaces")
OBJECTS: dict[str, tuple[Data, str, Data | None]] = {
    "namespace": (ELSEWHERE, "namespace", BOTH),
    "namespace of a Secret": (an_object("Secret", metadata={"namespace": "beta"}), "namespace", BOTH),
    "inside a List": ({"apiVersion": "v1", "kind": "List", "items": [ELSEWHERE]}, "namespace", BOTH),
    "path in the version": (an_object("ConfigMap", "v1%2Fnamespaces%2Fbeta"), "apiVersion", None),
    "query in the name": (an_object("PodDisruptionBudget", "policy/v1", "a?force=true"), "name", None),
    "Namespace": (an_object("Namespace", name="alpha"), "kind", {"kinds": ["Namespace"]}),
    "Role": (an_object("Role", RBAC), "kind", {"kinds": ["Role"]}),
    "ClusterRoleBinding": (an_object("ClusterRoleBinding", RBAC), "kind", {"kinds": ["ClusterRoleBinding"]}),
    "PersistentVolume": (an_object("PersistentVolume"), "kind", {"kinds": ["PersistentVolume"]}),
    "ResourceQuota": (an_object("ResourceQuota"), "kind", {"kinds": ["ResourceQuota"]}),
    "Endpoints": (an_object("Endpoints"), "kind", {"kinds": ["Endpoints"]}),
    "a kind of the same name": (an_object("Service", "serving.knative.dev/v1"), "kind", {"kinds": ["Service.serving.knative.dev"]}),
    "owner": (deployment(ownerReferences=[{"kind": "Node", "name": "a"}]), "ownerReferences", None),
    "Argo CD's owner": (deployment(annotations={"argocd.argoproj.io/tracking-id": "beta"}), "tracking-id", None),
    "Flux's owner": (deployment(labels={"kustomize.toolkit.fluxcd.io/name": "beta"}), "fluxcd", None),
    "Helm's owner": (deployment(annotations={"meta.helm.sh/release-name": "beta"}), "release-name", None),
    "cloud role": annotated("ServiceAccount", "eks.amazonaws.com/role-arn"),
    "external-dns": annotated("Service", "external-dns.alpha.kubernetes.io/hostname"),
    "replicated Secret": annotated("Secret", "replicator.v1.mittwald.de/replicate-from"),
    "snippet": annotated("Ingress", "nginx.ingress.kubernetes.io/server-snippet", "networking.k8s.io/v1"),
    "privileged": (secured(privileged=True), "privileged", PRIVILEGED),
    "capability": (secured(capabilities={"add": ["SYS_ADMIN"]}), "SYS_ADMIN", PRIVILEGED),
    "seccomp": (secured(seccompProfile={"type": "Unconfined"}), "type", PRIVILEGED),
    "host process": (secured(windowsOptions={"hostProcess": True}), "windowsOptions", PRIVILEGED),
    "sysctl": (deployment(pod(securityContext={"sysctls": [{"name": "kernel.msgmax"}]})), "msgmax", PRIVILEGED),
    "init container": (deployment(pod(initContainers=[{"name": "a", "securityContext": {"privileged": True}}])), "privileged", PRIVILEGED),
    **{name: (deployment(pod(**{name: True})), name, HOST) for name in ("hostNetwork", "hostPID", "hostIPC", "hostTomorrow")},
    "template without containers": (deployment({"hostPID": True}), "hostPID", HOST),
    "bare Pod": (an_object("Pod", spec=pod(hostPID=True)), "hostPID", HOST),
    "CronJob": (an_object("CronJob", "batch/v1", spec={"jobTemplate": {"spec": {"template": {"spec": pod(hostPID=True)}}}}), "hostPID", HOST),
    "hostPath": (deployment(pod(volumes=[{"name": "a", "hostPath": {"path": "/"}}])), "hostPath", HOST),
    "hostPort": (deployment(pod({"ports": [{"containerPort": 80, "hostPort": 80}]})), "hostPort", HOST),
    "probe of another host": (deployment(pod({"livenessProbe": {"httpGet": {"host": "192.0.2.9"}}})), "host", HOST),
    "priority": (deployment(pod(priorityClassName="system-node-critical")), "priorityClassName", allow("scheduling")),
    "nodeName": (deployment(pod(nodeName="control")), "nodeName", allow("scheduling")),
    "toleration": (deployment(pod(tolerations=[{"operator": "Exists"}])), "Exists", allow("scheduling")),
    "nfs": (deployment(pod(volumes=[{"name": "a", "nfs": {"path": "/"}}])), "nfs", allow("existing-volumes")),
    "volumeName": (an_object("PersistentVolumeClaim", spec={"volumeName": "beta"}), "volumeName", allow("existing-volumes")),
    "claim template": (an_object("StatefulSet", "apps/v1", spec={"volumeClaimTemplates": [{"spec": {"volumeName": "beta"}}]}), "volumeName", allow("existing-volumes")),
    "data source": (an_object("PersistentVolumeClaim", spec={"dataSourceRef": {"namespace": "beta"}}), "namespace", OTHERS),
    "anti-affinity": (repelling(namespaces=["beta"]), "beta", OTHERS),
    "anti-affinity everywhere": (repelling(namespaceSelector={}), "namespaceSelector", OTHERS),
    "backend": (route(rules=[{"backendRefs": [{"name": "a", "namespace": "beta"}]}]), "namespace", OTHERS),
    "mesh route": (route(parentRefs=[{"kind": "Service", "name": "a", "namespace": "beta"}]), "namespace", OTHERS),
    **{kind: (an_object("Service", spec={"type": kind}), "type", allow("external-services")) for kind in ("ExternalName", "LoadBalancer", "NodePort")},
    "externalIPs": (an_object("Service", spec={"externalIPs": ["192.0.2.1"]}), "externalIPs", allow("external-services")),
    "host": (ingress("new.example.test"), "host", {"hosts": ["*.example.test"]}),
    "TLS host": (ingress(tls=[{"hosts": ["new.example.test"]}]), "new.example", {"hosts": ["new.example.test"]}),
    "route's host": (route(hostnames=["new.example.test"]), "new.example", allow("any-host")),
    "no host": (ingress(""), "host", allow("any-host")),
    "route without hosts": (route(hostnames=[]), "hostnames", allow("any-host")),
    "default backend": (ingress(defaultBackend={"service": {"name": "web"}}), "defaultBackend", allow("any-host")),
}
"""The object, a word of the line that is refused, and the `team` that allows it, if any does."""
OVERRIDES: list[Data] = [
    {"metadata[namespace]": "beta"},
    {"metadata": {"name": "web", "namespace": "beta"}},
    {"[kind]": "DaemonSet"},
    {"metadata.labels[failover/application]": "beta"},
    {"spec.template.spec.hostPID": True},
]
# fmt: on


def overriding(values: Data, target: str = "Deployment/alpha/web") -> Data:
    return {"overrides": [{"where": "region/north", "object": target, "set": values}]}
