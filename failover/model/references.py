"""Finds the objects that a manifest refers to in its namespace, such as the ConfigMaps and Secrets of a Deployment."""

import json
from collections.abc import Iterator
from typing import Any

from failover.model.objects import ObjectRef

_CONFIGURATION = {
    "configMap": "ConfigMap",
    "configMapRef": "ConfigMap",
    "configMapKeyRef": "ConfigMap",
    "secret": "Secret",
    "secretRef": "Secret",
    "secretKeyRef": "Secret",
}
"""Pod fields that refer to a ConfigMap or a Secret, with the kind that each refers to."""
_NAMES = {
    "secretName": "Secret",
    "claimName": "PersistentVolumeClaim",
    "serviceAccountName": "ServiceAccount",
}
"""Fields that hold nothing but a name."""
_PULL_SECRETS, _SERVICE = "imagePullSecrets", "service"
"""Fields of a pod, and of an Ingress, that hold names in their own way."""
_GROUPS = ("apps", "batch", "networking.k8s.io", "argoproj.io")
"""API groups whose objects name others in these fields."""


def configuration_of(pod: Any) -> Iterator[tuple[str, str]]:
    """Kind and name of each ConfigMap and Secret that a pod mounts or reads into its environment."""
    for key, value in _fields(pod):
        if key in _CONFIGURATION and isinstance(value, dict):
            name = value.get("name") or value.get("secretName")
            if isinstance(name, str):
                yield _CONFIGURATION[key], name


def referenced_objects(ref: ObjectRef, body: str) -> frozenset[ObjectRef]:
    """Return the objects that must exist in the same namespace for `ref` to work."""
    if ref.group not in _GROUPS:
        return frozenset()
    spec = json.loads(body).get("spec")
    found = set(configuration_of(spec))
    for key, value in _fields(spec):
        if key in _NAMES and isinstance(value, str):
            found.add((_NAMES[key], value))
        elif key == _PULL_SECRETS and isinstance(value, list):
            found |= {
                ("Secret", str(one["name"])) for one in value if isinstance(one, dict) and "name" in one
            }
        elif key == _SERVICE and isinstance(value, dict) and isinstance(value.get("name"), str):
            found.add(("Service", value["name"]))
    return frozenset(
        ObjectRef(group="", kind=kind, namespace=ref.namespace, name=name) for kind, name in found
    )


def _fields(node: Any) -> Iterator[tuple[str, Any]]:
    """Yield every key and value in a JSON structure, at any depth."""
    if isinstance(node, list):
        for item in node:
            yield from _fields(item)
    elif isinstance(node, dict):
        for key, value in node.items():
            yield key, value
            yield from _fields(value)
