"""Cleans up manifests exported with `kubectl get`: removes server-written fields and objects that controllers create.

Fields that a person may also have written, such as a node port, are removed only from objects that are recognizably exports.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from copy import deepcopy
from dataclasses import replace
from typing import Any

from failover.model.reasons import Problem
from failover.model.text import join_abbreviated
from failover.policy.manifests.kinds import KINDS, group_of
from failover.policy.manifests.reading import SourceObject
from failover.policy.marked import value_at

_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_SERVER_METADATA = (
    "creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "generation", "managedFields", "resourceVersion",
    "selfLink", "uid",
)  # fmt: skip
_FAILOVER_PREFIXES = ("failover/application", "failover/created-for", "failover/digest", "failover/epoch")
_CONTROLLER_PREFIXES = (
    "autoscaling.alpha.kubernetes.io/conditions", "autoscaling.alpha.kubernetes.io/current-metrics",
    "batch.kubernetes.io/controller-uid", "batch.kubernetes.io/cronjob-scheduled-timestamp", "batch.kubernetes.io/job-name",
    "batch.kubernetes.io/job-tracking", "cloud.google.com/neg-status", "control-plane.alpha.kubernetes.io/leader",
    "deployment.kubernetes.io/", "deprecated.daemonset.template.generation", "endpoints.kubernetes.io/", "failover/configuration",
    "field.cattle.io/publicEndpoints", "ingress.kubernetes.io/backends", "ingress.kubernetes.io/forwarding-rule",
    "ingress.kubernetes.io/https-forwarding-rule", "ingress.kubernetes.io/https-target-proxy", "ingress.kubernetes.io/ssl-cert",
    "ingress.kubernetes.io/target-proxy", "ingress.kubernetes.io/url-map", "kubectl.kubernetes.io/restartedAt",
    "kubernetes.io/legacy-token-", "kubernetes.io/metadata.name", "kubernetes.io/service-account.uid",
    "metallb.io/ip-allocated-from-pool", "metallb.universe.tf/ip-allocated-from-pool", "openshift.io/sa.scc.",
    "pv.kubernetes.io/bind-completed", "pv.kubernetes.io/bound-by-controller", "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/",
)  # fmt: skip
"""Prefixes of the labels and annotations that controllers add to other owners' objects."""
_RUNTIME_KINDS = frozenset({"ControllerRevision", "Event", "Lease", "PodMetrics"})
_INJECTED_CONFIG_MAPS = frozenset({"kube-root-ca.crt", "openshift-service-ca.crt", "istio-ca-root-cert"})

ExportedFields = dict[str, Any]


def without_server_fields(objects: Sequence[SourceObject]) -> tuple[list[SourceObject], list[Problem]]:
    """Returns the objects without server-written fields and generated objects, and warnings about what was removed."""
    names = {(str(one.get("kind")), str(one.get("metadata", "name"))): one for one in objects}
    kept, warnings = list[SourceObject](), list[Problem]()
    made_by_clusters: dict[str, list[SourceObject]] = {}
    for written in objects:
        if not isinstance(written.get("metadata"), dict):
            kept.append(written)
        elif _is_export(written) and _is_made_by_cluster(written, names):
            made_by_clusters.setdefault(written.marked.file, []).append(written)
        else:
            kept.append(_clean_object(written, warnings))
    for left in made_by_clusters.values():
        listed = join_abbreviated([f"{one.get('kind')}/{one.get('metadata', 'name')}" for one in left], 3)
        warnings.append(
            left[0].problem(
                (), f"skipped objects that each cluster creates by itself: {listed}", warning=True
            )
        )
    return kept, warnings


def _is_export(written: SourceObject) -> bool:
    """Whether the object was exported from a cluster, even if a tool has since removed the usual metadata."""
    metadata, address = written.data["metadata"], written.get("spec", "clusterIP")
    annotations = _mapping_at(metadata, "annotations")
    return (
        any(metadata.get(key) for key in ("uid", "resourceVersion", "managedFields", "selfLink"))
        or any(
            key in annotations
            for key in ("deployment.kubernetes.io/revision", "pv.kubernetes.io/bind-completed")
        )
        or (address not in (None, "", "None") and written.get("spec", "clusterIPs") == [address])
        or any(
            key.endswith("controller-uid")
            for key in _mapping_at(written.data, "spec", "selector", "matchLabels")
        )
    )


def _is_made_by_cluster(written: SourceObject, names: dict[tuple[str, str], SourceObject]) -> bool:
    """Whether Kubernetes, or the controller of another object of the manifests, makes this object by itself."""
    data, kind, name = written.data, str(written.get("kind")), str(written.get("metadata", "name"))
    for owner in _mappings_at(data, "metadata", "ownerReferences"):
        owner_kind = str(owner.get("kind"))
        if owner.get("controller") and (owner_kind in KINDS or (owner_kind, str(owner.get("name"))) in names):
            return True
    group = group_of(str(written.get("apiVersion")))
    if "." in group and not group.endswith(".k8s.io"):
        return False
    service = names.get(("Service", name))
    return kind in _RUNTIME_KINDS or {
        "ConfigMap": name in _INJECTED_CONFIG_MAPS,
        "Endpoints": name == "kubernetes"
        or "endpoints.kubernetes.io/managed-by" in _mapping_at(data, "metadata", "labels")
        or (service is not None and bool(service.get("spec", "selector"))),
        "EndpointSlice": name == "kubernetes",
        "PersistentVolume": "pv.kubernetes.io/provisioned-by" in _mapping_at(data, "metadata", "annotations"),
        "Secret": data.get("type") == "helm.sh/release.v1",
        "Service": (name, written.get("metadata", "namespace")) == ("kubernetes", "default"),
        "ServiceAccount": name == "default"
        and data.keys() <= {"apiVersion", "kind", "metadata", "secrets"}
        and not _mapping_at(data, "metadata", "annotations"),
    }.get(kind, False)


def _clean_object(written: SourceObject, warnings: list[Problem]) -> SourceObject:
    exported, applied = _is_export(written), _last_applied(written.data)
    data = (
        deepcopy(written.data)
        if exported
        else {**written.data, "metadata": deepcopy(written.data["metadata"])}
    )
    metadata = data["metadata"]
    _drop(metadata, *_SERVER_METADATA)
    _mapping_at(metadata, "annotations").pop(_LAST_APPLIED, None)
    _drop_metadata_keys(metadata, _FAILOVER_PREFIXES)
    if data.pop("status", None) and not exported and written.origin is None:
        warnings.append(
            written.problem(("status",), "is ignored: the cluster writes this field", key=True, warning=True)
        )
    if not exported:
        if data.get("kind") == "Service" and written.get("spec", "clusterIP") not in (None, "", "None"):
            sentence = "is a fixed address, which must be free in the Service IP range of every cluster: remove it unless you need it"
            warnings.append(written.problem(("spec", "clusterIP"), sentence, warning=True))
        return replace(written, data=data)
    _drop(metadata, "ownerReferences", "finalizers", "generateName")
    if finalizers := _mapping_at(applied or {}, "metadata").get("finalizers"):
        metadata["finalizers"] = finalizers
    _drop_metadata_keys(metadata, _CONTROLLER_PREFIXES)
    _clean_templates(data)
    kind = str(data.get("kind"))
    known = kind in KINDS and KINDS[kind].group == group_of(str(data.get("apiVersion")))
    if (
        known
        and kind in _CLEANERS_BY_KIND
        and (gone := list(dict.fromkeys(_CLEANERS_BY_KIND[kind](data, applied) or ())))
    ):
        sentence = (
            "was exported from a cluster, so its cluster-assigned values are dropped and each cluster chooses "
            f"its own {', '.join(gone)}; to pin a value, write the manifest by hand"
        )
        warnings.append(written.problem((), sentence, warning=True))
    return replace(written, data=data)


def _last_applied(data: ExportedFields) -> ExportedFields | None:
    """The object as `kubectl apply` sent it; None if it was made otherwise."""
    try:
        found = json.loads(_mapping_at(data, "metadata", "annotations")[_LAST_APPLIED])
    except KeyError, TypeError, ValueError, RecursionError:
        return None
    return found if isinstance(found, dict) else None


def _mapping_at(data: Any, *path: str) -> ExportedFields:
    """The mapping at a path; a new, empty one where there is none."""
    found = value_at(data, *path)
    return found if isinstance(found, dict) else {}


def _mappings_at(data: Any, *path: str) -> list[ExportedFields]:
    """The mappings of the list at a path."""
    found = _mapping_at(data, *path[:-1]).get(path[-1])
    return [one for one in found if isinstance(one, dict)] if isinstance(found, list) else []


def _drop(fields: ExportedFields, *names: str) -> list[str]:
    """Removes fields, and returns the names of those that had a value."""
    return [name for name in names if fields.pop(name, None)]


def _set_or_remove(fields: ExportedFields, name: str, entries: list[ExportedFields]) -> None:
    fields.pop(name, None)
    if entries:
        fields[name] = entries


def _drop_metadata_keys(metadata: ExportedFields, beginnings: tuple[str, ...]) -> None:
    for field in ("labels", "annotations"):
        held = _mapping_at(metadata, field)
        if _drop(held, *(key for key in held if key.startswith(beginnings))) and not held:
            del metadata[field]


def _clean_templates(data: ExportedFields) -> None:
    job = _mapping_at(data, "spec", "jobTemplate")
    claims = _mappings_at(data, "spec", "volumeClaimTemplates")
    for template in (
        _mapping_at(data, "spec", "template"),
        job,
        _mapping_at(job, "spec", "template"),
        *claims,
    ):
        _drop(template, "status")
        _drop(_mapping_at(template, "metadata"), "creationTimestamp")
        _drop_metadata_keys(_mapping_at(template, "metadata"), _CONTROLLER_PREFIXES)


# -- fields of single kinds. Each function yields the names of those that a person may miss ----------------------------------


def _clean_service(data: ExportedFields, _: ExportedFields | None) -> Iterator[str]:
    spec = _mapping_at(data, "spec")
    _drop(spec, "clusterIPs")
    if spec.get("clusterIP") != "None":
        yield from _drop(spec, "clusterIP")
    if spec.get("ipFamilyPolicy") == "SingleStack":
        _drop(spec, "ipFamilyPolicy")
    _drop(spec, "ipFamilies")
    yield from _drop(spec, "healthCheckNodePort")
    for port in _mappings_at(spec, "ports"):
        yield from _drop(port, "nodePort")


def _clean_claim(data: ExportedFields, applied: ExportedFields | None) -> Iterator[str]:
    yield from _drop(_mapping_at(data, "spec"), "volumeName")
    yield from _drop_if_defaulted(data, applied, "storageClassName")


def _drop_if_defaulted(data: ExportedFields, applied: ExportedFields | None, field: str) -> list[str]:
    """Drops a field that admission filled with the cluster's default, as shown by its absence from the last-applied object."""
    return (
        _drop(_mapping_at(data, "spec"), field)
        if applied and field not in _mapping_at(applied, "spec")
        else []
    )


def _clean_volume(data: ExportedFields, _: ExportedFields | None) -> None:
    _drop(_mapping_at(data, "spec", "claimRef"), "uid", "resourceVersion")


def _clean_job(data: ExportedFields, _: ExportedFields | None) -> None:
    spec = _mapping_at(data, "spec")
    if not spec.get("manualSelector"):
        _drop(spec, "selector", "manualSelector")
        for metadata in (data["metadata"], _mapping_at(spec, "template", "metadata")):
            _drop_metadata_keys(metadata, ("controller-uid", "job-name"))


def _clean_pod(data: ExportedFields, _: ExportedFields | None) -> Iterator[str]:
    spec = _mapping_at(data, "spec")
    _drop(spec, "priority", "preemptionPolicy", "ephemeralContainers")
    holders = [(spec, "volumes")]
    holders += [
        (one, "volumeMounts") for key in ("containers", "initContainers") for one in _mappings_at(spec, key)
    ]
    for fields, name in holders:
        own = [
            one
            for one in _mappings_at(fields, name)
            if not str(one.get("name")).startswith("kube-api-access-")
        ]
        _set_or_remove(fields, name, own)
    yield from _drop(spec, "nodeName")


def _clean_service_account(data: ExportedFields, _: ExportedFields | None) -> None:
    name = data["metadata"].get("name")
    made = (f"{name}-token-", f"{name}-dockercfg-")
    for field in ("secrets", "imagePullSecrets"):
        _set_or_remove(
            data,
            field,
            [one for one in _mappings_at(data, field) if not str(one.get("name")).startswith(made)],
        )


def _clean_secret(data: ExportedFields, _: ExportedFields | None) -> None:
    if data.get("type") == "kubernetes.io/service-account-token":
        _drop(data, "data")


def _clean_namespace(data: ExportedFields, _: ExportedFields | None) -> None:
    _drop(data, "spec")


def _drop_injected_bundles(data: ExportedFields, _: ExportedFields | None) -> None:
    if any("/inject-" in key for key in _mapping_at(data, "metadata", "annotations")):
        for holder in (*_mappings_at(data, "webhooks"), _mapping_at(data, "spec", "conversion", "webhook")):
            _drop(_mapping_at(holder, "clientConfig"), "caBundle")
        _drop(_mapping_at(data, "spec"), "caBundle")


_CLEANERS_BY_KIND: dict[
    str, Callable[[ExportedFields, ExportedFields | None], Iterator[str] | list[str] | None]
] = {
    "APIService": _drop_injected_bundles,
    "CustomResourceDefinition": _drop_injected_bundles,
    "Ingress": lambda data, applied: _drop_if_defaulted(data, applied, "ingressClassName"),
    "Job": _clean_job,
    "MutatingWebhookConfiguration": _drop_injected_bundles,
    "Namespace": _clean_namespace,
    "PersistentVolume": _clean_volume,
    "PersistentVolumeClaim": _clean_claim,
    "Pod": _clean_pod,
    "Secret": _clean_secret,
    "Service": _clean_service,
    "ServiceAccount": _clean_service_account,
    "ValidatingWebhookConfiguration": _drop_injected_bundles,
}
