"""Evaluates the `labelSelector` and `fieldSelector` of list and watch requests for the lab's fake Kubernetes API server."""

import json
import re
from typing import Any

from failover.lab.kubeapi.objects import ApiError

FIELD_TERM = re.compile(r"(.*?)(!=|==|=)(.*)")
UNSET_FIELDS = {"spec.unschedulable": False, "spec.hostNetwork": False, "status.replicas": 0}
"""Selectable fields that are not text, with the value that Kubernetes compares if an object omits them."""


def matches_labels(selector: str, labels: dict[str, str]) -> bool:
    """Whether the labels match a selector such as `a=b,c!=d,e,!f,g in (h,i)`. Raises ApiError 400 for an invalid selector."""
    for part in _split(selector):
        if " in " in part or " notin " in part:
            key, operator, rest = part.split(" ", 2)
            values = {value.strip() for value in rest.strip().strip("()").split(",")}
            if (labels.get(key) in values) != (operator == "in"):
                return False
        elif "!=" in part:
            key, value = part.split("!=", 1)
            if labels.get(key.strip()) == value.strip():
                return False
        elif "=" in part:
            key, value = part.replace("==", "=").split("=", 1)
            if labels.get(key.strip()) != value.strip():
                return False
        elif part.startswith("!"):
            if part[1:] in labels:
                return False
        elif part not in labels:
            return False
    return True


def _split(selector: str) -> list[str]:
    parts, depth, current = [], 0, ""
    for char in selector:
        depth += (char == "(") - (char == ")")
        if char == "," and depth == 0:
            parts.append(current.strip())
            current = ""
        else:
            current += char
    if depth:
        raise ApiError(400, "BadRequest", f"unable to parse requirement: {selector!r}")
    return [part for part in [*parts, current.strip()] if part]


def parse_fields(selector: str) -> list[tuple[str, str, str]]:
    """The (path, operator, value) of each term of a field selector. Raises ApiError 400 for a term without an operator."""
    terms = []
    for part in filter(None, selector.split(",")):
        term = FIELD_TERM.fullmatch(part)
        if term is None:
            raise ApiError(400, "BadRequest", f"invalid selector: '{selector}'; can't understand '{part}'")
        terms.append((term[1].strip(), term[2], term[3].strip()))
    return terms


def matches_fields(selector: str, value: dict[str, Any]) -> bool:
    """Whether the object `value` matches a field selector such as `metadata.name=x,status.phase!=Succeeded,spec.nodeName=`. Raises
    as `parse_fields` does.
    """
    return all(
        (_field_text(value, path) == wanted) != (operator == "!=")
        for path, operator, wanted in parse_fields(selector)
    )


def _field_text(value: dict[str, Any], path: str) -> str:
    """A field as a selector spells it: `true`, `false`, `0`, or the text itself."""
    found: Any = value
    for step in path.split("."):
        found = found.get(step) if isinstance(found, dict) else None
    if found is None:
        found = UNSET_FIELDS.get(path, "")
    return json.dumps(found) if isinstance(found, bool) else str(found)
