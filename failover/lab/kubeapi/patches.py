"""Applies the patch formats that the lab's fake Kubernetes API server accepts: merge patch, strategic merge patch and JSON patch."""

import copy
from typing import Any

from failover.lab.kubeapi.list_keys import element_id, element_keys
from failover.lab.kubeapi.objects import ApiError, Object


def merge(target: Any, patch: Any) -> Any:
    """RFC 7396. Lists are replaced."""
    if not isinstance(patch, dict):
        return copy.deepcopy(patch)
    result = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merge(result.get(key), value)
    return result


def strategic_merge(target: Any, patch: Any, field: str = "") -> Any:
    """Kubernetes' own patch: lists with keys are merged element by element. kubectl sends it."""
    if isinstance(patch, dict):
        result = dict(target) if isinstance(target, dict) else {}
        for key, value in patch.items():
            if key.startswith("$"):
                continue
            if value is None:
                result.pop(key, None)
            else:
                result[key] = strategic_merge(result.get(key), value, key)
        return result
    keys = element_keys(field, patch) if isinstance(patch, list) and isinstance(target, list) else ()
    if not keys:
        return copy.deepcopy(patch)
    changes = {element_id(item, keys): item for item in patch}
    found = []
    for item in target:
        change = changes.pop(element_id(item, keys), {})
        if change.get("$patch") != "delete":
            found.append(strategic_merge(item, change))
    return found + [strategic_merge({}, item) for item in changes.values() if "$patch" not in item]


def json_patch(target: Object, operations: list[Any]) -> Object:
    """RFC 6902: add, replace, remove and test on objects and lists."""
    result = copy.deepcopy(target)
    for operation in operations:
        *parents, last = [
            part.replace("~1", "/").replace("~0", "~") for part in operation["path"].lstrip("/").split("/")
        ]
        holder: Any = result
        try:
            for step in parents:
                holder = holder[int(step)] if isinstance(holder, list) else holder[step]
            _apply_operation(holder, last, operation)
        except (KeyError, IndexError, TypeError, ValueError) as error:
            raise ApiError(422, "Invalid", f"the server rejected our request: {error}") from None
    return result


def _apply_operation(holder: Any, last: str, operation: dict[str, Any]) -> None:
    name = operation["op"]
    key: Any = last
    if isinstance(holder, list):
        key = len(holder) if last == "-" else int(last)
    if name == "test":
        if holder[key] != operation["value"]:
            raise ValueError("test failed")
    elif name == "remove":
        del holder[key]
    elif isinstance(holder, list) and name == "add":
        holder.insert(key, operation["value"])
    else:
        holder[key] = operation["value"]
