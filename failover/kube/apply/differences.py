"""Names the fields in which two versions of an object differ. Never reports values, because the object may be a Secret."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from failover.kube.fence import MARKS

_ABSENT = object()
_LIST_KEYS = ("name", "mountPath", "devicePath", "containerPort", "port", "topologyKey", "ip", "type", "key")
"""Fields that tell the elements of a list apart, in this order."""
_METADATA = ("labels", "annotations", "finalizers", "ownerReferences")
_NAMED_ONE_BY_ONE = ("labels", "annotations", "data", "env")
"""Fields whose entries are reported individually, even when the whole field is added or removed."""
_IGNORED_METADATA_KEYS = frozenset({*MARKS, "deprecated.daemonset.template.generation"})
"""Ignored labels and annotations: failover's markers, and a counter that the server keeps."""
_ELEMENT = re.compile(r'\[\w+="?([^",\]]*)"?[^\]]*\]')


def differing_fields(live: Mapping[str, Any], wanted: Mapping[str, Any]) -> tuple[str, ...]:
    """The paths of differing fields, such as `spec.template.spec.containers[web].image`. Ignores status, versions and failover's
    markers.
    """
    return tuple(_differing("", _manifest_fields(live), _manifest_fields(wanted)))


def missing_metadata(live: Mapping[str, Any], wanted: Mapping[str, Any]) -> tuple[str, ...]:
    """The labels and annotations of a manifest that the live object lacks, or has with another value."""
    has, wants = _manifest_fields(live)["metadata"], _manifest_fields(wanted)["metadata"]
    return tuple(
        f"metadata.{part}.{name}"
        for part in ("annotations", "labels")
        for name, value in sorted(wants.get(part, {}).items())
        if has.get(part, {}).get(name) != (value or "")
    )


def field_name(path: str) -> str:
    """A field as an API server names it (`.spec.ports[port=80,protocol="TCP"].name`), in our format."""
    return _ELEMENT.sub(r"[\1]", path.removeprefix("."))


def _manifest_fields(item: Mapping[str, Any]) -> dict[str, Any]:
    """The fields of an object that a manifest sets."""
    metadata = item.get("metadata") or {}
    kept = {key: metadata[key] for key in _METADATA if metadata.get(key)}
    for key in ("labels", "annotations"):
        if key in kept:
            kept[key] = {
                name: value for name, value in kept[key].items() if name not in _IGNORED_METADATA_KEYS
            }
    parts = {key: value for key, value in item.items() if key not in ("metadata", "status")}
    return {**parts, "metadata": {key: value for key, value in kept.items() if value}}


def _differing(path: str, one: Any, other: Any) -> Iterator[str]:
    if one == other:
        return
    if _ABSENT in (one, other) and path.rpartition(".")[2] in _NAMED_ONE_BY_ONE:
        present = other if one is _ABSENT else one
        if present and isinstance(present, dict | list):
            one, other = present, type(present)()
    if isinstance(one, Mapping) and isinstance(other, Mapping):
        for key in sorted(one.keys() | other.keys()):
            yield from _differing(
                f"{path}.{key}" if path else str(key), one.get(key, _ABSENT), other.get(key, _ABSENT)
            )
        return
    if isinstance(one, list) and isinstance(other, list):
        for key in _LIST_KEYS:
            before, after = _by_key(one, key), _by_key(other, key)
            if before is not None and after is not None and before.keys() | after.keys():
                changed = [
                    (name, before.get(name, _ABSENT), after.get(name, _ABSENT))
                    for name in sorted(before.keys() | after.keys())
                ]
                found = [
                    field
                    for name, was, becomes in changed
                    for field in _differing(f"{path}[{name}]", was, becomes)
                ]
                yield from found or [path]  # the same elements in another order
                return
    yield path


def _by_key(items: list[Any], key: str) -> dict[str, Any] | None:
    """The elements by the value of a field; None if it does not tell them apart."""
    if not all(isinstance(item, Mapping) and key in item for item in items):
        return None
    found = {str(item[key]): item for item in items}
    return found if len(found) == len(items) else None
