"""Adds, renames and removes entries under an Application's `workloads`, directly in the text of a policy file.

The edits use the YAML parser's character offsets, so the user's comments and layout stay as they are.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import yaml
from yaml import MappingNode, Node, ScalarNode, SequenceNode

from failover.model.ids import ApplicationName
from failover.model.policy import WorkloadRef
from failover.model.policy_update import PolicyUpdate, UpdateKind
from failover.policy.yaml_reader import PARSER, read_text
from failover.policy.yaml_writer import flow_yaml

ADDITIONS_FIRST = (UpdateKind.ADD, UpdateKind.RENAME)
"""The order of edits. Additions come first because they may copy the placement of an entry that is then renamed or removed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EditedApplication:
    """Holds an Application's text before and after editing. `kept` lists workloads not removed because none would have been left."""

    name: ApplicationName
    before: str
    after: str
    kept: tuple[WorkloadRef, ...]


def edit_file(
    text: str, updates: Mapping[ApplicationName, Sequence[PolicyUpdate]]
) -> tuple[str, list[EditedApplication]]:
    """Returns the edited text of a valid file, and the applications that have updates. Skips updates that are already applied."""
    pieces, edited, done = [], [], 0
    for root in yaml.compose_all(text, PARSER):
        name = ApplicationName(_scalar(_field(root, "metadata"), "name"))
        if _scalar(root, "kind") == "Application" and name in updates and _is_failover_document(root):
            start, end = _line_start(text, root.start_mark.index), _line_end(text, _end_offset(root))
            edited.append(_edit_application(name, text[start:end], updates[name]))
            pieces += [text[done:start], edited[-1].after]
            done = end
    return "".join((*pieces, text[done:])), edited


def _is_failover_document(root: Node) -> bool:
    """Whether the document belongs to failover. Argo CD has a kind `Application` too."""
    return _scalar(root, "apiVersion").startswith("failover/")


def _edit_application(
    name: ApplicationName, before: str, updates: Sequence[PolicyUpdate]
) -> EditedApplication:
    text = before
    for update in (one for kind in ADDITIONS_FIRST for one in updates if one.change is kind):
        text = (
            _add_workload(text, update) if update.change is UpdateKind.ADD else _rename_workload(text, update)
        )
    spec = _spec(text)
    gone = [one.workload for one in updates if one.change is UpdateKind.REMOVE and _find(spec, one.workload)]
    entries = _field(spec, "workloads")
    selects = isinstance(entries, SequenceNode) and not all(map(_names, entries.value))
    if (
        not selects
        and len(gone) == sum(1 for _ in _listed_workloads(spec))
        and _field(spec, "manifests") is None
    ):
        return EditedApplication(name=name, before=before, after=text, kept=tuple(gone))
    for ref in gone:
        text = _remove_workload(text, ref)
    return EditedApplication(name=name, before=before, after=text, kept=())


def _rename_workload(text: str, update: PolicyUpdate) -> str:
    if (found := _find(_spec(text), update.workload)) is None:
        return text
    name = found[1]
    new = json.dumps(update.new_name) if name.style else flow_yaml(update.new_name)
    return text[: name.start_mark.index] + new + text[name.end_mark.index :]


def _add_workload(text: str, update: PolicyUpdate) -> str:
    spec = _spec(text)
    if _find(spec, update.workload):
        return text
    is_json = bool(spec.value[0][0].style == '"' and spec.flow_style)
    entry = _new_entry(text, update)
    written, entries = json.dumps(entry) if is_json else flow_yaml(entry), _field(spec, "workloads")
    if not isinstance(entries, SequenceNode):
        first = spec.value[0][0].start_mark
        key, gap = (
            '"workloads"' if is_json else "workloads",
            ", " if spec.flow_style else "\n" + " " * first.column,
        )
        return f"{text[: first.index]}{key}: [{written}]{gap}{text[first.index :]}"
    if entries.flow_style:
        at = _end_offset(entries.value[-1]) if entries.value else entries.start_mark.index + 1
        return f"{text[:at]}{', ' if entries.value else ''}{written}{text[at:]}"
    at = _line_end(text, _end_offset(entries))
    head = text[:at] if text[:at].endswith("\n") else f"{text}\n"
    return f"{head}{' ' * entries.start_mark.column}- {written}\n{text[at:]}"


def _new_entry(text: str, update: PolicyUpdate) -> dict[str, Any]:
    """Builds a `workloads` entry. Copies the placement of the workload `placed_like` if possible, or else lists the clusters."""
    ref, spec = update.workload, _spec(text)
    entry: dict[str, Any] = {"kind": ref.object_kind, "namespace": ref.namespace, "name": ref.name}
    if ref.custom is not None:
        entry |= {"apiVersion": ref.api.api_version, "plural": ref.api.plural, "replicasField": ref.api.field}
    data = read_text("", text)[0][0].data["spec"]
    if update.placed_like is not None:
        found = _find(spec, update.placed_like)
        selectors = (
            one
            for one in data.get("workloads", ())
            if one["namespace"] == ref.namespace and not {"name", "names"} & one.keys()
        )
        neighbour: dict[str, Any] = data["workloads"][found[0]] if found else next(selectors, {})
        if neighbour.get("placement") or data.get("placement"):
            return entry | {key: neighbour[key] for key in ("placement", "exclude") if key in neighbour}
    return entry | {"placement": [{"cluster": str(name)} for name in update.clusters]}


def _remove_workload(text: str, ref: WorkloadRef) -> str:
    """Removes the name, or the whole entry if it has no other name."""
    spec = _spec(text)
    found, entries = _find(spec, ref), _field(spec, "workloads")
    assert found is not None
    assert isinstance(entries, SequenceNode)
    number, name = found
    entry = entries.value[number]
    names = _field(entry, "names")
    if len(_names(entry)) == 1:
        return (
            _without_item(text, entries, number)
            if entries.value[1:]
            else _without_key(text, spec, "workloads")
        )
    if not isinstance(names, SequenceNode) or name not in names.value:
        return _without_key(text, entry, "name")
    return (
        _without_item(text, names, names.value.index(name))
        if names.value[1:]
        else _without_key(text, entry, "names")
    )


def _without_item(text: str, items: SequenceNode, number: int) -> str:
    """The text without one item of a list that has others."""
    spans = [(one.start_mark.index, _end_offset(one)) for one in items.value]
    if items.flow_style:
        return _without_span(text, spans, number)
    start = _line_start(text, spans[number][0])
    while not text[start:].lstrip(" ").startswith("-"):  # the dash may have a line of its own
        start = _line_start(text, start - 1)
    return text[:start] + text[_line_end(text, spans[number][1]) :]


def _without_key(text: str, mapping: MappingNode, key: str) -> str:
    spans = [(name.start_mark.index, _end_offset(value)) for name, value in mapping.value]
    return _without_span(text, spans, [name.value for name, _ in mapping.value].index(key))


def _without_span(text: str, spans: Sequence[tuple[int, int]], number: int) -> str:
    """Removes one of several adjacent items and the separator after it, or the separator before it for the last item."""
    if number + 1 < len(spans):
        return text[: spans[number][0]] + text[spans[number + 1][0] :]
    return text[: spans[number - 1][1]] + text[spans[number][1] :]


def _spec(text: str) -> MappingNode:
    spec = _field(yaml.compose(text, PARSER), "spec")
    assert isinstance(spec, MappingNode)
    return spec


def _listed_workloads(spec: MappingNode) -> Iterator[tuple[WorkloadRef, int, ScalarNode]]:
    """Each listed workload, with the number of its entry and the node of its name."""
    entries = _field(spec, "workloads")
    for number, entry in enumerate(entries.value if isinstance(entries, SequenceNode) else ()):
        kind, namespace = _scalar(entry, "kind") or "Deployment", _scalar(entry, "namespace")
        for name in _names(entry):
            yield WorkloadRef(object_kind=kind, namespace=namespace, name=name.value), number, name


def _find(spec: MappingNode, ref: WorkloadRef) -> tuple[int, ScalarNode] | None:
    return next(((number, name) for one, number, name in _listed_workloads(spec) if one == ref), None)


def _names(entry: Node) -> list[ScalarNode]:
    name, names = _field(entry, "name"), _field(entry, "names")
    return [*([name] if isinstance(name, ScalarNode) else ()), *(names.value if names is not None else ())]


def _field(node: Node | None, key: str) -> Node | None:
    pairs = node.value if isinstance(node, MappingNode) else ()
    return next((value for name, value in pairs if name.value == key), None)


def _scalar(node: Node | None, key: str) -> str:
    found = _field(node, key)
    return found.value if isinstance(found, ScalarNode) else ""


def _end_offset(node: Node) -> int:
    """Where a node's own text ends. The parser's mark of a block includes the comments that follow it."""
    if isinstance(node, MappingNode | SequenceNode) and not node.flow_style:
        return _end_offset(node.value[-1][1] if isinstance(node, MappingNode) else node.value[-1])
    return int(node.end_mark.index)


def _line_start(text: str, index: int) -> int:
    return text.rfind("\n", 0, index) + 1


def _line_end(text: str, index: int) -> int:
    """The start of the line after the character before `index`."""
    return text.find("\n", index - 1) + 1 or len(text)
