"""Rewrites manifests so that Kubernetes' server-side apply accepts them.

`kubectl apply` and Helm tolerate null fields and duplicate list entries, but server-side apply does not. For example, if a
container lists the `env` variable `MODE` twice, only the last entry is kept, and the user gets a warning.
"""

from collections.abc import Iterator
from typing import Any

from failover.model.objects import ObjectRef
from failover.model.reasons import Problem
from failover.policy.fields import quote_value
from failover.policy.manifests.kinds import GROUPS
from failover.policy.manifests.reading import SourceObject
from failover.policy.marked import Path_

_HELM_VALUES_FIELDS = frozenset({"values", "valuesObject", "helmValues", "chartValues"})
"""Fields of custom resources that hold Helm values. Nulls are kept there, because null removes a chart's default."""
_AMOUNTS = ("limits", "requests")
_LIST_MERGE_KEYS = {
    "env": ("name",),
    "ports": ("containerPort", "port", "protocol"),
    "volumeMounts": ("mountPath",),
    "volumes": ("name",),
    "imagePullSecrets": ("name",),
    "hostAliases": ("ip",),
}
"""The lists that server-side apply merges by key, with their key fields."""
_DUPLICATE_ADVICE = {
    (True, "ports"): "give one of the duplicate Service ports another `port`, and keep its `targetPort`",
    (False, "volumes"): "give one of the duplicate volumes another name",
    (
        False,
        "volumeMounts",
    ): "mount one of the two volumes at another path, or join both in a projected volume",
}
"""Maps (is a Service, list field) to advice, for lists whose keys must be unique. `kube/apply` sends other duplicates unchanged."""
_CA_BUNDLE_PLACEHOLDER = "Cg=="
"""A line break: Kubebuilder's placeholder for a bundle that is injected later."""
_POD_GROUPS = ("apps", "batch", "")
_CA_BUNDLE_GROUPS = ("admissionregistration.k8s.io", "apiregistration.k8s.io")


def normalize_for_apply(ref: ObjectRef, data: dict[str, Any]) -> dict[str, Any]:
    """Returns the object in a form that an API server accepts repeatedly without a conflict."""
    if ref.group not in GROUPS:
        found: dict[str, Any] = _without_nulls(data)
        return {**found, "metadata": data["metadata"]}
    if ref.kind == "ClusterRole" and data.get("aggregationRule"):
        return {key: value for key, value in data.items() if key != "rules"}  # a controller writes them
    if ref.group in _POD_GROUPS and "spec" in data:
        return {**data, "spec": _normalize(data["spec"], "spec")}
    if ref.group in _CA_BUNDLE_GROUPS:
        return {key: _normalize(value, key) for key, value in data.items()}
    if ref.kind == "CustomResourceDefinition" and (data.get("spec") or {}).get("conversion"):
        return {
            **data,
            "spec": {**data["spec"], "conversion": _normalize(data["spec"]["conversion"], "conversion")},
        }
    return data


def repeated_entries(ref: ObjectRef, written: SourceObject) -> Iterator[Problem]:
    """Yields a warning for each duplicate list entry that is dropped, and an error for duplicates that Kubernetes rejects."""
    if ref.group in _POD_GROUPS and ref.kind != "Endpoints":
        yield from _find_duplicates(written, ("spec",), written.get("spec"))


def _find_duplicates(written: SourceObject, path: Path_, value: Any) -> Iterator[Problem]:
    if isinstance(value, dict):
        for key, part in value.items():
            yield from _find_duplicates(written, (*path, key), part)
    elif isinstance(value, list):
        if path[-1] in _LIST_MERGE_KEYS:
            yield from _duplicates_in_list(written, path, [_normalize(item, str(path[-1])) for item in value])
        for number, item in enumerate(value):
            yield from _find_duplicates(written, (*path, number), item)


def _duplicates_in_list(written: SourceObject, path: Path_, items: list[Any]) -> Iterator[Problem]:
    field = str(path[-1])
    names = [_entry_key(item, field) for item in items]
    last, kept = {name: number for number, name in enumerate(names)}, set(_indexes_to_keep(items, field))
    for number, name in enumerate(names):
        if not name or last[name] == number:
            continue
        twice = f"{quote_value(name)} is listed twice"
        if number not in kept:
            yield written.problem(
                (*path, number),
                f"{twice}: this entry is ignored, and the last of the duplicate entries is used",
                warning=True,
            )
        elif remedy := _DUPLICATE_ADVICE.get((written.get("kind") == "Service", field)):
            yield written.problem((*path, number), f"{twice}, which Kubernetes refuses: {remedy}")


def _entry_key(item: Any, field: str) -> str:
    """Returns the key of a list entry, such as `8080/TCP`, or "" if the entry has no key."""
    if not isinstance(item, dict):
        return ""
    parts = [str(item[key]) for key in _LIST_MERGE_KEYS[field] if item.get(key)]
    if field == "ports" and not item.get("protocol"):
        return f"{parts[0]}/TCP" if parts else ""
    return "/".join(parts)


def _without_nulls(value: Any) -> Any:
    """Removes null fields. An API server drops them when creating a custom resource, but rejects them in an apply."""
    if isinstance(value, list):
        return [_without_nulls(item) for item in value]
    if not isinstance(value, dict):
        return value
    return {
        key: part if key in _HELM_VALUES_FIELDS else _without_nulls(part)
        for key, part in value.items()
        if part is not None
    }


def _normalize(value: Any, field: str) -> Any:
    """Recursively drops empty placeholders and redundant list entries. `field` is the key under which `value` is stored."""
    if isinstance(value, list):
        items = [_normalize(item, field) for item in value]
        return (
            [items[number] for number in _indexes_to_keep(items, field)]
            if field in _LIST_MERGE_KEYS
            else items
        )
    if not isinstance(value, dict):
        return value
    return {
        key: _normalize(part, key) for key, part in value.items() if not _is_placeholder(field, key, part)
    }


def _is_placeholder(field: str, key: str, value: Any) -> bool:
    """Whether a field is an empty placeholder that must be dropped.

    A null protocol would make each apply add the port again, a null amount would become 0, and a `caBundle` is injected later.
    """
    if key == "caBundle":
        return not value or value == _CA_BUNDLE_PLACEHOLDER
    return value is None and (field in _AMOUNTS or (field, key) == ("ports", "protocol"))


def _indexes_to_keep(items: list[Any], field: str) -> list[int]:
    """Returns the indexes to keep: the last of identical entries, and the last of `env` variables with the same name.

    An earlier variable is also kept if an entry in between refers to it.
    """
    keys = [repr(item.get("name") if field == "env" and isinstance(item, dict) else item) for item in items]
    last = {key: number for number, key in enumerate(keys)}
    return [
        number
        for number, key in enumerate(keys)
        if last[key] == number
        or (field == "env" and _is_used(items[number], items[number + 1 : last[key] + 1]))
    ]


def _is_used(variable: Any, later: list[Any]) -> bool:
    return isinstance(variable, dict) and any(f"$({variable.get('name')})" in str(item) for item in later)
