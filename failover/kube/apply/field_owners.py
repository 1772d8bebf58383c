"""Reads and edits `metadata.managedFields`, where Kubernetes records which client ("field manager") owns which fields.

Deploys depend on this, because a server-side apply removes a field that the manifest dropped only if no other manager owns it.

A set of fields is a tree in the format FieldsV1: `{"f:spec": {"f:replicas": {}}}` contains `spec.replicas`. The key `"."`
stands for the node itself, where parts of it are owned too. The "epoch" is the number of failover's current leader.
"""

import json
import re
from collections.abc import Iterable, Mapping
from functools import reduce
from typing import Any

from failover.kube.fence import EPOCH_ANNOTATION
from failover.kube.workloads.argo_rollouts import CONTROLLER
from failover.model.workload_kinds import ROLLOUT

FieldSet = Mapping[str, Any]
FieldPath = tuple[str, ...]
"""The way to one node of a set: `("f:spec", "f:replicas")`."""

MANAGER = "failover"
"""Field manager of every apply. It has no epoch in its name: one epoch's manager would conflict with the next one's."""
FAILOVER_APPLY_MANAGER = (MANAGER, "Apply")
REWRITERS = ((CONTROLLER, ROLLOUT), ("keda", "ScaledJob"), ("keda", "ScaledObject"))
"""(field manager, kind) of operators that write a whole object back, and so come to own each value that they format differently."""
_OWN = re.compile(rf"{MANAGER}(-e\d+)?")


def is_failover_manager(manager: str) -> bool:
    """Whether failover writes under this name: it applies objects as `failover`, and scales as `failover-eEPOCH`."""
    return _OWN.fullmatch(manager) is not None


def is_failover_patch(entry: Mapping[str, Any]) -> bool:
    """Whether a `managedFields` entry comes from a create or merge patch that failover sent in place of a server-side apply. A
    patch that sets only the epoch annotation, as when field ownership is transferred, does not count.
    """
    epoch = ("f:metadata", "f:annotations", f"f:{EPOCH_ANNOTATION}")
    return manager_of(entry) == (MANAGER, "Update") and bool(
        without_paths(entry.get("fieldsV1") or {}, [epoch])
    )


def may_take_fields_from(manager: str, item: Mapping[str, Any]) -> bool:
    """Whether an apply of this object may take fields from this manager without a person's approval."""
    return is_failover_manager(manager) or (manager, item.get("kind")) in REWRITERS


def managed_field_entries(item: Mapping[str, Any]) -> list[dict[str, Any]]:
    """The entries of an object's `managedFields` that own something."""
    entries = (item.get("metadata") or {}).get("managedFields") or ()
    return [entry for entry in entries if entry.get("fieldsV1")]


def element_name(keys: Mapping[str, Any]) -> str:
    """The node of a list's element: `k:{"name":"web"}`."""
    return "k:" + json.dumps(dict(keys), separators=(",", ":"), sort_keys=True, ensure_ascii=False)


def format_field_path(path: FieldPath) -> str:
    """Formats a path for people, for example `spec.containers[web].image`."""
    parts = (
        f".{part[2:]}" if part.startswith("f:") else f"[{next(iter(json.loads(part[2:]).values()))}]"
        for part in path
    )
    return "".join(parts).removeprefix(".")


def field_set(paths: Iterable[FieldPath]) -> dict[str, Any]:
    """The set of these fields."""
    found: dict[str, Any] = {}
    for path in paths:
        node = found
        for part in path:
            node = node.setdefault(part, {})
    return found


def has_field(fields: FieldSet, path: FieldPath) -> bool:
    """Whether a set has this field, or a part of it."""
    return not path or (path[0] in fields and has_field(fields[path[0]], path[1:]))


def union(one: FieldSet, other: FieldSet) -> dict[str, Any]:
    """The fields of either set."""
    result = dict(one)
    for key, node in other.items():
        if key not in one:
            result[key] = node
        elif key != "." and (one[key] or node):
            result[key] = union(one[key] or {".": {}}, node or {".": {}})
    return result


def without_paths(fields: FieldSet, paths: Iterable[FieldPath]) -> dict[str, Any]:
    """The set without these fields and all their parts. `*` in a path stands for every element of a list."""
    return _pruned(fields, field_set(paths))


def _pruned(fields: FieldSet, gone: FieldSet) -> dict[str, Any]:
    """Returns `fields` without the subtrees at the leaves of `gone`."""
    left: dict[str, Any] = {}
    for key, node in fields.items():
        below = gone.get(key, gone.get("*") if key != "." else None)
        if below is None or (below and not node):
            left[key] = node
        elif below and (rest := _pruned(node, below)):
            left[key] = {} if rest == {".": {}} else rest
    return left


def without(owned: FieldSet, taken: FieldSet) -> dict[str, Any]:
    """The fields of the first set that are not in the second."""
    left: dict[str, Any] = {}
    for key, node in owned.items():
        if key not in taken:
            left[key] = node
        elif key != ".":
            rest = without(node or {".": {}}, taken[key] or {".": {}})
            if rest:
                left[key] = {} if rest == {".": {}} else rest
    return left


def after_adoption(metadata: Mapping[str, Any], *, forced: bool) -> list[dict[str, Any]] | None:
    """Returns `managedFields` with failover as the only owner of the fields it applies; None if nothing changes.

    A field dropped from the manifest is removed only if no other manager owns it. Applying the same value as another manager
    makes both owners, even with force. Unless the apply was `forced`, only failover's own managers give up fields.
    """
    before = list(metadata.get("managedFields") or ())
    entries = _with_patch_joined(before)
    managed = next(
        (entry.get("fieldsV1") or {} for entry in entries if manager_of(entry) == FAILOVER_APPLY_MANAGER), {}
    )
    found = []
    for entry in entries:
        fields = entry.get("fieldsV1") or {}
        if manager_of(entry) == FAILOVER_APPLY_MANAGER or not (
            forced or is_failover_manager(str(entry.get("manager")))
        ):
            found.append(entry)
        elif left := without(fields, managed):
            found.append({**entry, "fieldsV1": left})
    return None if found == before else found


def _with_patch_joined(entries: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """The entries, with the fields of failover's patch merged into its apply entry."""
    patched = [entry for entry in entries if is_failover_patch(entry)]
    if not patched:
        return entries
    own = [*patched, *(entry for entry in entries if manager_of(entry) == FAILOVER_APPLY_MANAGER)]
    fields = reduce(union, (entry.get("fieldsV1") or {} for entry in own), dict[str, Any]())
    joined = {**patched[0], "manager": MANAGER, "operation": "Apply", "fieldsV1": fields}
    return [joined, *(entry for entry in entries if entry not in own)]


def owns_replicas(metadata: Mapping[str, Any], field: str = "replicas") -> bool:
    """Whether only our apply has set `spec.replicas`. An apply that left it out would then remove it."""
    owners = [
        manager_of(entry)
        for entry in metadata.get("managedFields") or ()
        if f"f:{field}" in ((entry.get("fieldsV1") or {}).get("f:spec") or {})
    ]
    return owners == [FAILOVER_APPLY_MANAGER]


def manager_of(entry: Mapping[str, Any]) -> tuple[str, str]:
    """Name and operation of an entry of `managedFields`."""
    return str(entry.get("manager", "")), str(entry.get("operation", ""))
