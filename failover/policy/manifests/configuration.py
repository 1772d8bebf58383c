"""Annotates pod templates with a digest of their ConfigMaps and Secrets, so that a configuration change replaces the pods.

Manifests are rendered on machines that have no key, so their digest is a plain hash, which would confirm a guess of a Secret.
Clusters get only a keyed one (`with_keyed_digest`), and viewers of the policy none.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from failover.model.codec import canonical_json, digest
from failover.model.ids import ClusterName
from failover.model.objects import Manifest, ObjectRef
from failover.model.references import configuration_of
from failover.policy.withheld import body_digest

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


def with_keyed_digest(body: str, key: bytes) -> str:
    """Returns an object's body as clusters get it: if its pods use a Secret, their digest is keyed with the installation's `key`."""
    if ANNOTATION not in body:
        return body
    data = json.loads(body)
    annotations = digest_annotations(data)
    if not annotations or all(
        kind != "Secret" for kind, _ in configuration_of(data["spec"]["template"].get("spec"))
    ):
        return body
    # With the namespace, no team can have the key applied to a guess of another team's Secret.
    namespace = data["metadata"].get("namespace", "")
    annotations[ANNOTATION] = body_digest(key, f"{ANNOTATION} {namespace} {annotations[ANNOTATION]}")[:16]
    return canonical_json(data)


def digest_annotations(item: Mapping[str, Any]) -> dict[str, Any]:
    """The annotations of an object's pod template if the digest is among them; otherwise empty."""
    try:
        annotations: dict[str, Any] = item["spec"]["template"]["metadata"]["annotations"]
    except KeyError, TypeError:
        return {}
    return annotations if isinstance(annotations, dict) and ANNOTATION in annotations else {}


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
