"""Who owns which field of an object: sets of fields in the format FieldsV1, as `metadata.managedFields` has them.

A set is a tree: `{"f:spec": {"f:replicas": {}}}` owns `spec.replicas`. `"."` stands for the node itself, where parts of it
are owned too.
"""

from collections.abc import Mapping
from typing import Any

FieldSet = Mapping[str, Any]

MANAGER = "failover"
"""Field manager of every apply. It has no epoch in its name: one epoch's manager would conflict with the next one's."""
OURS = (MANAGER, "Apply")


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


def after_takeover(metadata: Mapping[str, Any]) -> list[dict[str, Any]] | None:
    """`managedFields` once failover alone owns the fields that our apply names. None: it is so already.

    A field that leaves the manifest is removed only if no other manager owns it. Applying a value that another manager has
    set makes both of them its owners, even by force.
    """
    entries = list(metadata.get("managedFields") or ())
    ours = next((entry.get("fieldsV1") or {} for entry in entries if manager_of(entry) == OURS), {})
    found = []
    for entry in entries:
        fields = entry.get("fieldsV1") or {}
        left = fields if manager_of(entry) == OURS else without(fields, ours)
        if left:
            found.append({**entry, "fieldsV1": left})
    return None if found == entries else found


def owns_replicas(metadata: Mapping[str, Any]) -> bool:
    """Whether only our apply has set `spec.replicas`. An apply that left it out would then remove it."""
    owners = [
        manager_of(entry)
        for entry in metadata.get("managedFields") or ()
        if "f:replicas" in ((entry.get("fieldsV1") or {}).get("f:spec") or {})
    ]
    return owners == [OURS]


def manager_of(entry: Mapping[str, Any]) -> tuple[str, str]:
    """Name and operation of an entry of `managedFields`."""
    return str(entry.get("manager", "")), str(entry.get("operation", ""))
