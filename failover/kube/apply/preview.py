"""Builds the merge patch with which a deploy previews the change to an object whose fields failover must first take over.

The real change has two steps: a transfer of field ownership (see `handover`), then a server-side apply. A dry run stores
nothing, so the steps cannot be dry-run in turn. The server instead dry-runs one patch with the effect of both, with its
defaults, validation and webhooks. The patch is a real write only for a manifest that server-side apply rejects: see
`repeated_keys`.
"""

import json
from collections import Counter
from collections.abc import Mapping
from functools import reduce
from itertools import islice
from typing import Any

from failover.kube.apply.field_owners import FAILOVER_APPLY_MANAGER, FieldSet, element_name, manager_of, union
from failover.kube.apply.handover import FieldHandover
from failover.kube.fence import EPOCH_ANNOTATION


def preview_patch(
    live: Mapping[str, Any], sent: Mapping[str, Any], handover: FieldHandover
) -> dict[str, Any]:
    """The patch for a dry run. Like every dry run by failover, it names the object's version and no epoch."""
    managed, others = (
        reduce(
            union,
            (
                entry["fieldsV1"]
                for entry in handover.entries
                if (manager_of(entry) == FAILOVER_APPLY_MANAGER) is own
            ),
            dict[str, Any](),
        )
        for own in (True, False)
    )
    patch = _patch(live, _merged(live, sent, managed, others))
    metadata = patch.get("metadata", {})
    notes = {**(metadata.get("annotations") or {}), EPOCH_ANNOTATION: None}
    version = live["metadata"]["resourceVersion"]
    return {**patch, "metadata": {**metadata, "annotations": notes, "resourceVersion": version}}


def _merged(live: Any, sent: Any, managed: FieldSet, others: FieldSet) -> Any:
    """Merges `sent` into `live`, and drops the parts that only failover owns and no longer sends. `managed` are failover's fields,
    and `others` those of all other field managers.
    """
    if isinstance(live, list) and isinstance(sent, list):
        return _merged_list(live, sent, managed, others)
    if not (isinstance(live, Mapping) and isinstance(sent, Mapping)):
        return sent
    found = {key: value for key, value in sent.items() if value is not None}
    for key, value in live.items():
        mine, theirs = managed.get(f"f:{key}"), others.get(f"f:{key}")
        if key in found:
            atomic = not (mine or theirs) and (mine, theirs) != (None, None)
            found[key] = found[key] if atomic else _merged(value, found[key], mine or {}, theirs or {})
        elif mine is None or (theirs is not None and not mine):
            found[key] = value
        elif theirs is not None:
            found[key] = _merged(value, type(value)(), mine, theirs)
    return found


def _merged_list(live: list[Any], sent: list[Any], managed: FieldSet, others: FieldSet) -> list[Any]:
    """Merges two lists as server-side apply would. The field sets show how: by the elements' keys, as a set of values, or by
    replacing the list.
    """
    known = next((name for name in (*managed, *others) if name != "."), "")
    if not known:
        return sent
    keys = tuple(json.loads(known[2:])) if known.startswith("k:") else ()

    def name(element: Any) -> str:
        if not keys or not isinstance(element, Mapping):
            return f"v:{json.dumps(element)}"
        return element_name({key: element.get(key) or ("TCP" if key == "protocol" else "") for key in keys})

    had, named = Counter(map(name, live)), Counter(map(name, sent))
    before = {name(one): one for one in live if had[name(one)] == named[name(one)] == 1}
    in_turn = (  # elements that share a key are one value to the server, so they are replaced
        _merged(before.get(name(one)), one, managed.get(name(one), {}), others.get(name(one), {}))
        for one in sent
    )
    found: list[Any] = []
    for element in live:
        if (key := name(element)) in named:
            found += islice(in_turn, 1)
        elif key not in managed or (key in others and (not others[key] or "." in others[key])):
            found.append(element)
    return [*found, *in_turn]


def _patch(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, Any]:
    """The JSON merge patch (RFC 7396) from `before` to `after`."""
    patch: dict[str, Any] = dict.fromkeys(before.keys() - after.keys())
    for key, value in after.items():
        if (old := before.get(key)) != value:
            patch[key] = (
                _patch(old, value) if isinstance(old, Mapping) and isinstance(value, Mapping) else value
            )
    return patch
