"""Adds, renames and removes entries under an Application's `workloads`, in the text of a policy file."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from failover.model.ids import ApplicationName
from failover.model.policy import WorkloadRef
from failover.model.policy_update import PolicyUpdate, UpdateKind
from failover.policy.yaml_edits import edited, is_document, policy_documents

Data = dict[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class EditedApplication:
    """Holds the file's text around one Application's edits. `kept` lists workloads not removed because none would have been left."""

    name: ApplicationName
    before: str
    after: str
    kept: tuple[WorkloadRef, ...]


def edit_file(
    file: str, text: str, updates: Mapping[ApplicationName, Sequence[PolicyUpdate]]
) -> tuple[str, list[EditedApplication]]:
    """Returns the edited text of a valid file, and the applications that have updates. Raises CannotEdit.

    Skips updates that are already applied.
    """
    applications = []
    for document in policy_documents(text):
        for name in updates:
            if is_document(document, "Application", name):
                applications.append(_edit_application(file, text, name, updates[name]))
                text = applications[-1].after
    return text, applications


def _edit_application(
    file: str, before: str, name: ApplicationName, updates: Sequence[PolicyUpdate]
) -> EditedApplication:
    kept: list[WorkloadRef] = []

    def edit(text: str, kind: UpdateKind, change: Callable[[Data, list[PolicyUpdate]], None]) -> str:
        chosen = [update for update in updates if update.change is kind]

        def change_document(data: Data) -> None:
            if is_document(data, "Application", name):
                change(data["spec"], chosen)

        return edited(file, text, change_document) if chosen else text

    # Additions come first, because they may copy the placement of an entry that is then renamed or removed.
    text = edit(before, UpdateKind.ADD, _add_workloads)
    text = edit(text, UpdateKind.RENAME, _rename_workloads)
    text = edit(
        text, UpdateKind.REMOVE, lambda spec, removals: kept.extend(_remove_workloads(spec, removals))
    )
    return EditedApplication(name=name, before=before, after=text, kept=tuple(kept))


def _add_workloads(spec: Data, additions: Sequence[PolicyUpdate]) -> None:
    for update in additions:
        if _entry_of(spec, update.workload) is None:
            spec["workloads"] = [*_entries(spec), _new_entry(spec, update)]


def _new_entry(spec: Data, update: PolicyUpdate) -> Data:
    """Builds a `workloads` entry. Copies the placement of the workload `placed_like` if possible, or else lists the clusters."""
    ref = update.workload
    entry: Data = {"kind": ref.object_kind, "namespace": ref.namespace, "name": ref.name}
    if ref.custom is not None:
        entry |= {"apiVersion": ref.api.api_version, "plural": ref.api.plural, "replicasField": ref.api.field}
    if update.placed_like is not None:
        selectors = (
            other for other in _entries(spec) if other["namespace"] == ref.namespace and not _names(other)
        )
        neighbour = _entry_of(spec, update.placed_like) or next(selectors, {})
        if neighbour.get("placement") or spec.get("placement"):
            return entry | {key: neighbour[key] for key in ("placement", "exclude") if key in neighbour}
    return entry | {"placement": [{"cluster": str(name)} for name in update.clusters]}


def _rename_workloads(spec: Data, renames: Sequence[PolicyUpdate]) -> None:
    for update in renames:
        if (entry := _entry_of(spec, update.workload)) is None:
            continue
        if str(entry.get("name")) == update.workload.name:
            entry["name"] = update.new_name
        else:
            entry["names"][[*map(str, entry["names"])].index(update.workload.name)] = update.new_name


def _remove_workloads(spec: Data, removals: Sequence[PolicyUpdate]) -> list[WorkloadRef]:
    """Removes each name, or the whole entry if it has no other. Returns the workloads that must stay, as the last ones."""
    gone = [update.workload for update in removals if _entry_of(spec, update.workload) is not None]
    selects = not all(map(_names, _entries(spec)))
    if not selects and len(gone) == len([*_listed_workloads(spec)]) and "manifests" not in spec:
        return gone
    for ref in gone:
        entry = _entry_of(spec, ref)
        assert entry is not None
        if len(_names(entry)) == 1:
            spec["workloads"].remove(entry)
        elif str(entry.get("name")) == ref.name:
            del entry["name"]
        elif others := [name for name in entry["names"] if str(name) != ref.name]:
            entry["names"] = others
        else:
            del entry["names"]
    if gone and not spec["workloads"]:
        del spec["workloads"]
    return []


def _entries(spec: Data) -> list[Data]:
    return spec.get("workloads") or []


def _listed_workloads(spec: Data) -> Iterator[tuple[WorkloadRef, Data]]:
    for entry in _entries(spec):
        kind, namespace = entry.get("kind") or "Deployment", str(entry.get("namespace"))
        for name in _names(entry):
            yield WorkloadRef(object_kind=kind, namespace=namespace, name=name), entry


def _entry_of(spec: Data, ref: WorkloadRef) -> Data | None:
    return next((entry for listed, entry in _listed_workloads(spec) if listed == ref), None)


def _names(entry: Data) -> list[str]:
    return [str(name) for name in (entry.get("name"), *(entry.get("names") or ())) if name is not None]
