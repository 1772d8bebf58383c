"""Lists the workloads that run in a cluster for `failover init`, and tells infrastructure from applications."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from failover.kube.fence import FENCE_NAMESPACE
from failover.kube.joining.owner import OwnedCluster
from failover.kube.permissions.granting import RBAC
from failover.kube.workloads import scaled_objects as keda
from failover.kube.workloads.argo_rollouts import with_template, workload_ref_of
from failover.kube.workloads.owners import has_operator, template_of
from failover.model.policy import WorkloadRef
from failover.model.rbac import rules_of
from failover.model.workload_kinds import DEFAULT_KINDS, ROLLOUT

Item = Mapping[str, Any]
SYSTEM_NAMESPACES = frozenset({"kube-system", "kube-public", "kube-node-lease", FENCE_NAMESPACE})
"""Namespaces whose workloads are skipped silently."""


def _word_pattern(text: str) -> re.Pattern[str]:
    """A pattern that matches any of these space-separated words as a whole component of a name."""
    return re.compile(rf"(?:^|[-_./])(?:{'|'.join(text.split())})(?:$|[-_./])")


INGRESS = _word_pattern(
    "ingress ingressgateway traefik contour envoy-gateway kong emissary nginx-gateway router-default"
)
PRODUCTS = {
    "ingress": INGRESS,
    "DNS": _word_pattern("external-dns coredns kube-dns k8s-gateway"),
    "monitoring": _word_pattern(
        "prometheus alertmanager grafana loki thanos mimir victoria-metrics kube-state-metrics metrics-server datadog newrelic "
        "dynatrace jaeger opentelemetry-collector otel-collector fluentd fluent-bit"
    ),
    "a part of the platform": _word_pattern(
        "cert-manager argo-rollouts istiod istio-system linkerd karpenter cluster-autoscaler keda kyverno "
        "gatekeeper velero metallb cilium calico longhorn rook-ceph external-secrets sealed-secrets crossplane csi "
        "local-path-provisioner kubernetes-dashboard"
    ),
}
"""Words in the name of a namespace or a workload, in its label of the application, or in the image of its first container."""
DELIVERY_TOOL = "a delivery tool"
DELIVERY_NAMES = _word_pattern("argocd argo-cd flux-system")
DELIVERY_IMAGES = re.compile(r"(.*/)?(argocd|argo-cd|(source|kustomize|helm)-controller)")
"""The programs of Argo CD and Flux. Their namespace is theirs, with its Redis and Dex, unless it is `default`."""
PLATFORM_NAMESPACES = re.compile(
    r"(openshift|gke|gmp|cattle|kube|amazon)-.*|monitoring|observability|logging|dns|(.*-)?operators?(-system)?"
)
OPERATORS = re.compile(r"(.*[-/])?(operator|controller-manager)")
CONTROLLER_PERMISSIONS = (
    *((verb, "networking.k8s.io", "ingresses") for verb in ("list", "watch")),
    ("watch", "gateway.networking.k8s.io", "gateways"),
    ("watch", "", "nodes"),
    *(
        (verb, group, kind)
        for verb in ("create", "update", "patch")
        for group, kind in (("apps", "deployments"), ("apps", "statefulsets"), ("", "secrets"))
    ),
)
"""Cluster-wide permissions that only infrastructure controllers need."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SurveyedWorkload:
    """One workload in one cluster. `infrastructure`: why it belongs to its cluster and must not move; "" if it may."""

    ref: WorkloadRef
    replicas: int
    autoscaled: bool = False
    scales_to_zero: bool = False
    pod_labels: Mapping[str, str] = field(default_factory=dict)
    infrastructure: str = ""
    template: str = ""
    """For Flagger's primary: the name of the Deployment that it copies."""


async def survey(cluster: OwnedCluster) -> list[SurveyedWorkload]:
    """The Deployments, StatefulSets and Rollouts outside Kubernetes' own namespaces. Raises TargetError."""
    controllers = await _controller_accounts(cluster)
    autoscalers = await cluster.items("/apis/autoscaling/v2/horizontalpodautoscalers") or []
    scaled, idling = set(map(_target, autoscalers)), await _scaling_to_zero(cluster, autoscalers)
    items: dict[WorkloadRef, Item] = {}
    for kind in ("Deployment", "StatefulSet", ROLLOUT):
        api = DEFAULT_KINDS[kind]
        for item in await cluster.items(f"/apis/{api.api_version}/{api.plural}") or ():
            if (namespace := item["metadata"]["namespace"]) not in SYSTEM_NAMESPACES:
                items[WorkloadRef(object_kind=kind, namespace=namespace, name=item["metadata"]["name"])] = (
                    item
                )
    holders = set()
    for ref, rollout in items.items():
        if ref.is_rollout and (held := workload_ref_of(rollout)):
            holders.add(holder := WorkloadRef(object_kind=held[0], namespace=ref.namespace, name=held[1]))
            items[ref] = with_template(rollout, items[holder]) if holder in items else rollout
    # Flagger's primary serves in place of its template, whose name and labels say whether it is infrastructure.
    templates = {
        ref: replace(ref, name=name) for ref, item in items.items() if (name := template_of(item["metadata"]))
    }
    holders.update(templates.values())
    originals = {ref: items[template] for ref, template in templates.items() if template in items}
    of_tools = {ref.namespace for ref, item in items.items() if DELIVERY_IMAGES.fullmatch(_image(item))} - {
        "default"
    }
    return [
        SurveyedWorkload(
            ref=ref,
            replicas=int(item["spec"].get("replicas", 1)),
            autoscaled=ref in scaled,
            scales_to_zero=ref in idling,
            pod_labels=((item["spec"].get("template") or {}).get("metadata") or {}).get("labels") or {},
            infrastructure=DELIVERY_TOOL
            if ref.namespace in of_tools
            else infrastructure_reason(item, controllers)
            or infrastructure_reason(originals.get(ref, item), controllers),
            template=template_of(item["metadata"]),
        )
        for ref, item in items.items()
        if ref not in holders
    ]


def _target(autoscaler: Item) -> WorkloadRef:
    kind, name = keda.target_of(autoscaler)
    return WorkloadRef(object_kind=kind, namespace=autoscaler["metadata"]["namespace"], name=name)


async def _scaling_to_zero(cluster: OwnedCluster, autoscalers: Sequence[Item]) -> set[WorkloadRef]:
    """The workloads that may be stopped when idle. If ScaledObjects may not be listed, every autoscaler of an operator counts."""
    of_keda = await cluster.items(f"/apis/{keda.GROUP}/v1alpha1/{keda.PLURAL}")
    return {_target(one) for one in of_keda or () if keda.idles(one)} | {
        _target(one)
        for one in autoscalers
        if one["spec"].get("minReplicas") == 0 or (of_keda is None and has_operator(one["metadata"]))
    }


def infrastructure_reason(workload: Item, controllers: frozenset[tuple[str, str]] = frozenset()) -> str:
    """Why a workload counts as cluster infrastructure; "" if it does not. `controllers`: namespace and name of the ServiceAccounts
    that control the cluster.
    """
    metadata, pod = workload["metadata"], (workload["spec"].get("template") or {}).get("spec") or {}
    names, image = [metadata["name"], *_app_label_values(metadata)], _image(workload)
    if DELIVERY_IMAGES.fullmatch(image) or any(map(DELIVERY_NAMES.search, (metadata["namespace"], *names))):
        return DELIVERY_TOOL
    names.append(image)
    for what, words in PRODUCTS.items():
        if any(words.search(name) for name in (metadata["namespace"], *names)):
            return what
    if PLATFORM_NAMESPACES.fullmatch(metadata["namespace"]):
        return "a part of the platform"
    if any(OPERATORS.fullmatch(name) for name in names):
        return "an operator"
    if has_operator(metadata):
        return "an operator sets its replicas"
    if (metadata["namespace"], pod.get("serviceAccountName")) in controllers:
        return "the workload has cluster-wide permissions typical of a Kubernetes controller"
    return ""


def _image(workload: Item) -> str:
    """The last two parts of the first container's image, without tag and digest."""
    pod = (workload["spec"].get("template") or {}).get("spec") or {}
    image = re.sub(r"[:@][^/]*$", "", str((pod.get("containers") or [{}])[0].get("image", "")))
    return "/".join(image.split("/")[-2:])


def _app_label_values(metadata: Item) -> Iterator[str]:
    labels = metadata.get("labels") or {}
    return (labels[key] for key in ("app.kubernetes.io/name", "app.kubernetes.io/part-of") if key in labels)


async def _controller_accounts(cluster: OwnedCluster) -> frozenset[tuple[str, str]]:
    """The ServiceAccounts with a `CONTROLLER_PERMISSIONS` permission. `default` is excluded: all pods of a namespace share it."""
    roles = {
        item["metadata"]["name"]
        for item in await cluster.items(f"{RBAC}/clusterroles") or ()
        if any(
            rule.allows((*right, "", "", ""))
            for rule in rules_of(item.get("rules"))
            for right in CONTROLLER_PERMISSIONS
        )
    }
    return frozenset(
        (one.get("namespace", ""), one["name"])
        for item in await cluster.items(f"{RBAC}/clusterrolebindings") or ()
        if item["roleRef"]["name"] in roles - {"view"}
        for one in item.get("subjects") or ()
        if one["kind"] == "ServiceAccount" and one["name"] != "default"
    )


async def ingress_services(cluster: OwnedCluster) -> list[str]:
    """Services of type LoadBalancer that look like those of ingress controllers, as `NAMESPACE/NAME`."""
    services = await cluster.items("/api/v1/services") or ()
    return [
        name
        for item in services
        if item["spec"].get("type") == "LoadBalancer"
        and INGRESS.search(name := f"{item['metadata']['namespace']}/{item['metadata']['name']}")
    ]
