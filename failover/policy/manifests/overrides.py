"""Applies an Application's `overrides`, which change fields of a Kubernetes object in some clusters.

A field is named by a path such as `spec.template.spec.containers[nginx].image`. Brackets hold the name or index of a list
entry, or a key that contains dots.
"""

import re
from collections.abc import Mapping
from typing import Any

from failover.policy.fields import closest_name, quote_value

_PART = re.compile(r"""(?:^|\.)([^.\[\]]+)|\[("[^"]+"|'[^']+'|[^\]"']+)\]""")
_IDENTITY = ("apiVersion", "kind", "metadata.name", "metadata.namespace")
_CREATED_IF_MISSING = (("metadata", "annotations"), ("metadata", "labels"))
"""The mappings that an override creates if the object lacks them."""


class PathNotFound(ValueError):
    """The path does not exist in this object, or an override may not change it."""


def split_path(path: str) -> list[str]:
    """The keys of a path. Raises PathNotFound."""
    parts, at = [], 0
    while at < len(path):
        match = _PART.match(path, at)
        if match is None:
            raise PathNotFound(
                "is not a valid path; use the form `spec.template.spec.containers[nginx].image`"
            )
        parts.append(match[1] or match[2].strip("\"'"))
        at = match.end()
    return parts


def why_not_overridable(path: str, *, workload: bool) -> str:
    """Returns why a path cannot be overridden, or "" if it can."""
    if path in _IDENTITY:
        return f"{path} identifies the object and cannot be overridden: write another manifest instead"
    if path.partition(".")[0] == "status":
        return "status is written by the cluster and cannot be overridden"
    if workload and path == "spec.replicas":
        return (
            "cannot be overridden, because `placement` divides the replicas among the "
            "clusters: use weight, min and max in `placement` instead"
        )
    return ""


def set_value(data: dict[str, Any], path: str, value: Any) -> None:
    """Sets the value at `path`, or removes the field if `value` is None. Raises PathNotFound."""
    parts = split_path(path)
    node: Any = data
    for number, part in enumerate(parts[:-1]):
        if (
            tuple(parts[: number + 1]) in _CREATED_IF_MISSING
            and isinstance(node, dict)
            and node.get(part) is None
        ):
            node[part] = {}
        node = node[_find_key(node, part, path)]
    last = parts[-1]
    if isinstance(node, dict):
        if value is None:
            node.pop(last, None)
        else:
            node[last] = value
        return
    key = _find_key(node, last, path)
    if value is None:
        del node[key]
    else:
        node[key] = value


def _find_key(node: Any, part: str, path: str) -> Any:
    """Returns the mapping key or list index that `part`, one step of `path`, selects in `node`. Raises PathNotFound."""
    if isinstance(node, dict):
        if part in node:
            return part
        names = [str(name) for name in node]
    elif isinstance(node, list):
        names = [str(item["name"]) for item in node if isinstance(item, Mapping) and "name" in item]
        found = [number for number, item in enumerate(node) if _has_name(item, part)]
        if found:
            return found[0]
        if part.isdecimal() and int(part) < len(node):
            return int(part)
    else:
        raise PathNotFound(
            f"path not found in the object: the parent of {quote_value(part)} in {path} is not a mapping or a list"
        )
    near = closest_name(part, names)
    there = f"; did you mean {near!r}?" if near else f" (there are: {', '.join(names[:12]) or 'none'})"
    raise PathNotFound(f"path not found in the object: there is no {quote_value(part)}{there}")


def _has_name(item: Any, name: str) -> bool:
    return isinstance(item, Mapping) and item.get("name") == name
