"""Validates one policy document against its model, and reports problems with their file, line and column."""

import re
from copy import deepcopy
from functools import lru_cache
from typing import Any

from pydantic import ValidationError
from pydantic_core import ErrorDetails

from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.documents import API_VERSION, KINDS
from failover.policy.fields import PATTERN_HINTS, QUOTED_LENGTH_MAX, closest_name, quote_value
from failover.policy.marked import MarkedDocument, Path_
from failover.policy.yaml_writer import flow_yaml

PROBLEMS_MAX = 100
"""The most problems reported for one document, because a longer list would not help."""


def parse(marked: MarkedDocument) -> tuple[Parsed | None, list[Problem]]:
    """Returns the parsed document, or None, and all its problems. The document may lack fields that were invalid."""
    data = marked.data
    if not isinstance(data, dict):
        sentence = "a document must be a mapping with apiVersion, kind, metadata and spec"
        return None, [] if () in marked.holes else [marked.problem((), sentence)]
    version = data.get("apiVersion")
    if version != API_VERSION:
        return None, [marked.problem(("apiVersion",), f"must be {API_VERSION}, not {quote_value(version)}")]
    kind = data.get("kind")
    if not isinstance(kind, str) or kind not in KINDS:
        sentence = f"{quote_value(kind)} is not a known kind{did_you_mean(str(kind)[:60], KINDS)}"
        return None, [marked.problem(("kind",), sentence)]
    try:
        return Parsed(document=KINDS[kind].model_validate(data), marked=marked), []
    except ValidationError as error:
        found = error.errors(include_url=False)
        problems = [
            _problem(marked, kind, item)
            for item in found[:PROBLEMS_MAX]
            if not marked.follows(tuple(item["loc"]), missing=item["type"] == "missing")
        ]
        if len(found) > PROBLEMS_MAX:
            sentence = f"has {len(found) - PROBLEMS_MAX:,} more problems that are not shown"
            return None, [*problems, marked.problem((), sentence)]
        return _without_invalid_fields(marked, kind, found), problems


def _without_invalid_fields(marked: MarkedDocument, kind: str, found: list[ErrorDetails]) -> Parsed | None:
    """Returns the document without its invalid fields, so the rest can be checked. None if a required field would be missing."""
    data, taken = deepcopy(marked.data), set()
    for item in found:
        *above, last = item["loc"]
        node = data
        try:
            for part in above:
                node = node[part]
        except KeyError, IndexError, TypeError:
            return None
        if item["type"] == "missing" or not isinstance(node, dict):
            return None
        node.pop(last, None)
        taken.add(tuple(item["loc"]))
    try:
        document = KINDS[kind].model_validate(data)
    except ValidationError:
        return None
    marked.holes |= taken
    return Parsed(document=document, marked=marked, repaired=True)


def did_you_mean(text: str, known: Any) -> str:
    """Returns a message suffix that suggests the closest known name, or else lists the known names."""
    names = sorted(str(item) for item in known)
    if close := closest_name(text, names):
        return f"; did you mean {close!r}?"
    return f" (there are: {', '.join(names[:12])}{', …' if len(names) > 12 else ''})" if names else ""


def _problem(marked: MarkedDocument, kind: str, item: ErrorDetails) -> Problem:
    """Converts a pydantic validation error to a problem with a plain message and a source position."""
    path: Path_ = tuple(item["loc"])
    if item["type"] == "extra_forbidden":
        name = str(path[-1])[:60]
        known = _known_keys(kind, path[:-1])
        if name.partition(":")[0] in known:
            return marked.problem(path, f"{quote_value(name)} lacks a space after the colon", key=True)
        if kind == "Application" and name == "standby":
            sentence = (
                "there is no field 'standby' here; set it in an entry of `workloads`, for example "
                "`workloads: [{namespace: shop, name: web, standby: 1}]`"
            )
            return marked.problem(path, sentence, key=True)
        return marked.problem(path, f"there is no field {name!r} here{did_you_mean(name, known)}", key=True)
    if item["type"] == "missing":
        return marked.problem(path, "is missing")
    message, value = item["msg"].removeprefix("Value error, "), item.get("input")
    # Parsing changes the text of a number or boolean, and the label 1.10 is not the label 1.1.
    typed = marked.typed(path) if isinstance(value, int | float) else ""
    shown = typed or quote_value(value)
    if item["type"] == "string_pattern_mismatch" and (words := PATTERN_HINTS.get(item["ctx"]["pattern"])):
        return marked.problem(path, f"{quote_value(value)} is not a valid {words}")
    if value is None and item["type"].endswith("_type"):
        return marked.problem(path, "has no value")
    if item["type"] == "model_type":
        return marked.problem(path, f"must be a mapping, not {shown}")
    # Sentences of our own field types name the value themselves.
    if item["type"] == "value_error" and isinstance(value, float):
        message = re.sub(rf"(?<!\S){re.escape(repr(value))}(?![\w.])", lambda _: shown, message, count=1)
    tell = item["type"] != "value_error" and isinstance(value, str | int | float | bool)
    return marked.problem(
        path,
        message[:1].lower()
        + message[1:]
        + (f", not {shown}" if tell else "")
        + _suggest_value(item["type"], value, typed),
    )


_BOOLEANS = {"yes": "true", "on": "true", "y": "true", "no": "false", "off": "false", "n": "false"}
_NUMBERS = {
    "int_type": re.compile(r"([-+]?)0*([0-9]+)"),
    "float_type": re.compile(r"([-+]?)0*([0-9]+(?:\.[0-9]+|,(?![0-9]{3}$)[0-9]+)?)"),
}
"""Sign and digits, without the leading zeros that make `010` text. `1,000` could mean one or a thousand, and gets no hint."""


def _suggest_value(error: str, value: Any, typed: str) -> str:
    """Returns a hint with the probably intended value, such as `; write true` for `yes`, or "" if there is none.

    `typed`: the text of a number or boolean.
    """
    if isinstance(value, str) and error == "bool_type":
        word = value.strip().lower()
        found = _BOOLEANS.get(word, word if word in ("true", "false") else "")
    elif isinstance(value, str) and error in _NUMBERS:
        number = _NUMBERS[error].fullmatch(value.strip()) if len(value) < QUOTED_LENGTH_MAX else None
        found = number[1] + number[2].replace(",", ".") if number else ""
    elif typed and error == "string_type":
        found = f'"{typed}"'
    elif typed and error == "list_type":
        found = f"[{typed}]"
    elif isinstance(value, str) and error == "list_type" and len(value) < QUOTED_LENGTH_MAX:
        found = flow_yaml([entry.strip() for entry in value.split(",")])
    else:
        return ""
    return f"; write {found}" if found else ""


def _known_keys(kind: str, path: Path_) -> list[str]:
    """The keys that the schema allows at a path."""
    schema = _schema(kind)
    node: Any = schema
    for part in path:
        node = _resolve(schema, node)
        node = node.get("items", {}) if isinstance(part, int) else node.get("properties", {}).get(part, {})
    return sorted(_resolve(schema, node).get("properties", {}))


@lru_cache
def _schema(kind: str) -> Any:
    return KINDS[kind].model_json_schema(by_alias=True)


def _resolve(schema: Any, node: Any) -> Any:
    """Returns the definition that a JSON Schema node refers to with `$ref`, or else the node itself."""
    for option in node.get("anyOf", []):
        if "$ref" in option:
            node = option
    reference = node.get("$ref", "") or next((part.get("$ref", "") for part in node.get("allOf", [])), "")
    return schema["$defs"][reference.rsplit("/", 1)[-1]] if reference else node
