"""Implements server-side apply and `managedFields` for the lab's fake Kubernetes API server.

Two field managers that apply the same value both own the field. Applying a different value is a conflict, unless forced. A
field that its only owner drops from the manifest is removed.

Inputs are never modified. Results share parts with them, so callers must not change a result.
"""

from typing import Any

from failover.kube.apply.field_owners import union, without
from failover.kube.workloads.objects import managers_of
from failover.lab.kubeapi.field_sets import (
    Fields,
    changed_fields,
    common_fields,
    element_name,
    fields_of,
    managed_part,
    names,
)
from failover.lab.kubeapi.list_keys import ATOMIC, SETS, element_id, element_keys
from failover.lab.kubeapi.objects import Object, timestamp


class ApplyConflict(Exception):
    """Other managers own fields that would change. `fields`: one (description of the owner, field) pair per conflict."""

    def __init__(self, fields: list[tuple[str, str]]) -> None:
        self.fields = fields
        super().__init__(f"{len(fields)} fields")


def apply(live: Object | None, sent: Object, manager: str, *, force: bool, keyed: bool = True) -> Object:
    """Returns the object after `manager` applies the manifest `sent` to `live`. `keyed`: merge lists by their elements' keys, as
    for built-in kinds. Raises ApplyConflict.
    """
    live = live or {
        "metadata": {key: sent["metadata"][key] for key in ("name", "namespace") if key in sent["metadata"]}
    }
    before, wanted = managed_part(live), managed_part(sent)
    entries: list[Object] = list(live["metadata"].get("managedFields") or ())
    own_entry = next((entry for entry in entries if _is_apply_of(entry, manager)), None)
    others = [entry for entry in entries if entry is not own_entry]
    fields = fields_of(wanted, keyed=keyed)
    after = merged(before, wanted, keyed=keyed)
    changed = changed_fields(before, after, keyed=keyed)
    conflicts = [
        (_describe_owner(entry), name)
        for entry in others
        for name in names(common_fields(entry["fieldsV1"], changed))
    ]
    if conflicts and not force:
        raise ApplyConflict(conflicts)
    others = [rest for entry in others if (rest := _entry_without(entry, changed))] if conflicts else others
    left_out = without(own_entry["fieldsV1"], fields) if own_entry else {}
    for entry in others:
        left_out = without(left_out, entry["fieldsV1"])
    after = removed(after, left_out)
    if own_entry is None or own_entry["fieldsV1"] != fields:
        own_entry = _entry(sent, manager, "Apply", "", fields)
    metadata = {
        **{key: value for key, value in live["metadata"].items() if key not in before.get("metadata", {})},
        **after.get("metadata", {}),
        "managedFields": [own_entry, *others],
    }
    kept = {key: live[key] for key in ("status",) if key in live}
    return {
        **after,
        **kept,
        "apiVersion": sent.get("apiVersion"),
        "kind": sent.get("kind"),
        "metadata": metadata,
    }


def note_update(
    before: Object, after: Object, manager: str, subresource: str = "", *, keyed: bool = True
) -> Object:
    """Returns `after` with `manager` as the only owner of the fields that differ from `before`."""
    old, new = managed_part(before), managed_part(after)
    changed = changed_fields(old, new, keyed=keyed)
    gone = without(fields_of(old, keyed=keyed), fields_of(new, keyed=keyed))
    if not changed and not gone:
        return after
    lost = union(changed, gone)
    entries: list[Object] = []
    kept: Fields = {}
    for entry in after["metadata"].get("managedFields") or ():
        rest = _entry_without(entry, lost)
        mine = (entry["manager"], entry["operation"], entry.get("subresource", "")) == (
            manager,
            "Update",
            subresource,
        )
        if rest and mine:
            kept = rest["fieldsV1"]
        elif rest:
            entries.append(rest)
    if changed or kept:
        entries.append(_entry(after, manager, "Update", subresource, union(kept, changed)))
    return {**after, "metadata": {**after["metadata"], "managedFields": entries}}


def note_scale(before: Object, after: Object, manager: str, field: str) -> Object:
    """`after` with the managedFields that follow a write of `spec.<field>` through the `scale` subresource.

    A real server tracks the owners on the Scale object. That object leaves out a 0, so nobody owns a 0. And the server begins no
    tracking on an object without owners, so a number without an owner gets none.
    """
    tracked = after["spec"][field] and managers_of(before["metadata"], field)
    return with_scaled_by(before, after, manager if tracked else None, field)


def with_scaled_by(before: Object, after: Object, manager: str | None, field: str = "replicas") -> Object:
    """Returns `after` with `manager` as the only owner of the replica count, if the count has changed. If `manager` is None,
    nobody owns it.
    """
    if (before.get("spec") or {}).get(field) == after["spec"][field]:
        return after
    if manager is not None:
        return note_update(before, after, manager, "scale")
    number: Fields = {"f:spec": {f"f:{field}": {}}}
    entries = [
        rest
        for entry in after["metadata"].get("managedFields") or ()
        if (rest := _entry_without(entry, number))
    ]
    return {**after, "metadata": {**after["metadata"], "managedFields": entries}}


def merged(live: Any, sent: Any, field: str = "", *, keyed: bool = True) -> Any:
    """Merges the sent value into the live one. Lists with keys are merged element by element."""
    if isinstance(live, dict) and isinstance(sent, dict) and field not in ATOMIC:
        result = dict(live)
        for key, item in sent.items():
            result[key] = merged(live[key], item, key, keyed=keyed) if key in live else item
        return result
    if isinstance(live, list) and isinstance(sent, list) and keyed:
        if field in SETS:
            return live + [item for item in sent if item not in live]
        keys = element_keys(field, live + sent)
        if keys:
            new = {element_id(item, keys): item for item in sent}
            both = [
                merged(item, new.pop(element_id(item, keys)), keyed=keyed)
                if element_id(item, keys) in new
                else item
                for item in live
            ]
            return both + list(new.values())
    return sent


def removed(value: Any, fields: Fields, field: str = "") -> Any:
    """The value without these fields. A map that lost all of its parts goes too."""
    if isinstance(value, list):
        keys = element_keys(field, value)
        found = []
        for item in value:
            node = fields.get(element_name(item, keys)) if keys else None
            if node is None:
                found.append(item)
            elif "." not in node:
                found.append(removed(item, node))
        return found
    if not isinstance(value, dict) or not fields:
        return value
    result = {}
    for key, item in value.items():
        node = fields.get(f"f:{key}")
        if node is None:
            result[key] = item
        elif node:
            rest = removed(item, node, key)
            if rest:
                result[key] = rest
    return result


def _is_apply_of(entry: Object, manager: str) -> bool:
    return (entry["manager"], entry["operation"], entry.get("subresource", "")) == (manager, "Apply", "")


def _entry_without(entry: Object, fields: Fields) -> Object | None:
    """The entry without these fields; None if nothing is left."""
    rest = without(entry["fieldsV1"], fields)
    if rest == entry["fieldsV1"]:
        return entry
    return {**entry, "fieldsV1": rest} if rest else None


def _entry(item: Object, manager: str, operation: str, subresource: str, fields: Fields) -> Object:
    entry = {
        "manager": manager,
        "operation": operation,
        "apiVersion": item.get("apiVersion", ""),
        "time": timestamp(),
        "fieldsType": "FieldsV1",
        "fieldsV1": fields,
    }
    return {**entry, "subresource": subresource} if subresource else entry


def _describe_owner(entry: Object) -> str:
    """How an API server names the owner of a field in a conflict."""
    by = f' with subresource "{entry["subresource"]}"' if entry.get("subresource") else ""
    using = f" using {entry['apiVersion']}" if entry["operation"] == "Update" else ""
    return f'conflict with "{entry["manager"]}"{by}{using}'
