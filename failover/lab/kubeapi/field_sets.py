"""Computes which fields an object has and which a write changed, so that the lab's fake API server can track their owners.

The results are trees in the format of `metadata.managedFields`: `{"f:spec": {"f:replicas": {}}}` means `spec.replicas`.
"""

import json
from typing import Any

from failover.kube.apply.field_owners import element_name as node_of
from failover.kube.apply.field_owners import without
from failover.lab.kubeapi.list_keys import ATOMIC, SETS, element_id, element_keys

Fields = dict[str, Any]
UNMANAGED = frozenset(
    {
        "name",
        "namespace",
        "uid",
        "resourceVersion",
        "generation",
        "creationTimestamp",
        "deletionTimestamp",
        "managedFields",
        "selfLink",
        "generateName",
    }
)
"""Fields of `metadata` that no manager owns."""


def managed_part(item: dict[str, Any]) -> dict[str, Any]:
    """The parts of the object that a field manager can own."""
    parts = {
        key: value for key, value in item.items() if key not in ("apiVersion", "kind", "metadata", "status")
    }
    metadata = {key: value for key, value in (item.get("metadata") or {}).items() if key not in UNMANAGED}
    return {**parts, "metadata": metadata} if metadata else parts


def fields_of(value: Any, field: str = "", *, keyed: bool = True) -> Fields:
    """Returns the tree of all fields in `value`, which is the content of the field named `field`. `keyed`: track list elements by
    their keys, as for built-in kinds, instead of treating each list as one value.
    """
    if isinstance(value, dict):
        if field in ATOMIC:
            return {}
        return {f"f:{key}": fields_of(item, key, keyed=keyed) for key, item in value.items()}
    if isinstance(value, list) and keyed:
        if field in SETS:
            return {f"v:{json.dumps(item)}": {} for item in value}
        keys = element_keys(field, value)
        if keys:
            return {element_name(item, keys): {".": {}, **fields_of(item, keyed=keyed)} for item in value}
    return {}


def element_name(item: dict[str, Any], keys: tuple[str, ...]) -> str:
    """The name of a list element in `managedFields`, such as `k:{"name":"c"}`."""
    return node_of(dict(element_id(item, keys)))


def changed_fields(before: Any, after: Any, field: str = "", *, keyed: bool = True) -> Fields:
    """The fields that were added or got another value."""
    if isinstance(before, dict) and isinstance(after, dict) and field not in ATOMIC:
        return {
            f"f:{key}": changed_fields(before[key], item, key, keyed=keyed)
            if key in before
            else fields_of(item, key, keyed=keyed)
            for key, item in after.items()
            if key not in before or before[key] != item
        }
    if isinstance(before, list) and isinstance(after, list) and keyed:
        keys = element_keys(field, before + after)
        if keys:
            old = {element_name(item, keys): item for item in before}
            changes = {}
            for item in after:
                name = element_name(item, keys)
                if name not in old:
                    changes[name] = {".": {}, **fields_of(item, keyed=keyed)}
                elif old[name] != item:
                    changes[name] = changed_fields(old[name], item, keyed=keyed)
            return changes
    return {}


def common_fields(one: Fields, other: Fields) -> Fields:
    """The intersection of two field sets."""
    return without(one, without(one, other))


def names(fields: Fields, path: str = "") -> list[str]:
    """The fields as an API server names them: `.spec.template.spec.containers[name="c"].image`."""
    found = []
    for key, node in fields.items():
        if key == ".":
            found.append(path)
            continue
        if key.startswith("k:"):
            parts = json.loads(key[2:]).items()
            deeper = f"{path}[{','.join(f'{name}={json.dumps(value)}' for name, value in parts)}]"
        elif key.startswith("v:"):
            deeper = f"{path}[={key[2:]}]"
        else:
            deeper = f"{path}.{key[2:]}"
        found += names(node, deeper) if node else [deeper]
    return found
