"""Annotates pod templates with a digest of their ConfigMaps and Secrets, so that a configuration change replaces the pods."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace

from failover.model.codec import canonical_json, digest
from failover.model.ids import ClusterName
from failover.model.objects import Manifest, ObjectRef
from failover.model.references import configuration_of

ANNOTATION = "failover/configuration"
"""The pod template annotation that holds a digest of the configuration that the pods started with."""
REPLACES_PODS = (
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("apps", "DaemonSet"),
    ("argoproj.io", "Rollout"),
)
"""Kinds that replace their pods when the template changes. A ReplicaSet keeps those that it has."""


def with_config_digests(
    manifests: Sequence[Manifest], clusters: Sequence[ClusterName]
) -> tuple[Manifest, ...]:
    """Returns the manifests with the digest annotation on each pod template that uses one of their ConfigMaps or Secrets."""
    held = {item.ref: item for item in manifests if item.ref.kind in ("ConfigMap", "Secret")}
    return tuple(
        _annotate_manifest(item, held, clusters)
        if held and (item.ref.group, item.ref.kind) in REPLACES_PODS
        else item
        for item in manifests
    )


def _annotate_manifest(
    item: Manifest, held: Mapping[ObjectRef, Manifest], clusters: Sequence[ClusterName]
) -> Manifest:
    """Annotates a workload for each cluster. `held` contains the application's ConfigMaps and Secrets."""
    body = _annotate_body(item, item.body, held, None)
    here = {cluster: _annotate_body(item, item.body_at(cluster), held, cluster) for cluster in clusters}
    return replace(
        item, body=body, varied=tuple((cluster, text) for cluster, text in here.items() if text != body)
    )


def _annotate_body(
    item: Manifest, body: str, held: Mapping[ObjectRef, Manifest], cluster: ClusterName | None
) -> str:
    """Returns a workload's body annotated with the digest of its configuration in `cluster` (None: without overrides)."""
    data = json.loads(body)
    template = (data.get("spec") or {}).get("template")
    if not isinstance(template, dict):
        return body
    named = {
        ObjectRef(group="", kind=kind, namespace=item.ref.namespace, name=name)
        for kind, name in configuration_of(template.get("spec"))
    }
    used = [held[ref] for ref in sorted(named & held.keys(), key=lambda ref: ref.rank)]
    if not used:
        return body
    contents = [one.body if cluster is None else one.body_at(cluster) for one in used]
    metadata = template.get("metadata") or {}
    annotations = {**(metadata.get("annotations") or {}), ANNOTATION: digest(contents)[:16]}
    template["metadata"] = {**metadata, "annotations": annotations}
    return canonical_json(data)
