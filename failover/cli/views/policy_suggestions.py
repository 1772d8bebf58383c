"""`failover policy suggest`: prints the edits that bring the policy's workloads up to date, as comments and a patch."""

import difflib
from collections.abc import Mapping, Sequence
from typing import Any

from failover.cli import render
from failover.model.codec import from_newer
from failover.model.ids import ApplicationName
from failover.model.policy_update import PolicyUpdate, UpdateKind
from failover.model.text import join_abbreviated
from failover.policy.workload_edits import EditedApplication, edit_file

NO_LAST_NEWLINE = "\n\\ No newline at end of file\n"
COLOURS = {"-": render.Colour.RED, "+": render.Colour.GREEN}


def write_suggestions(found: Mapping[str, Any]) -> None:
    for sentence in found["unknown"]:
        render.line(f"# {sentence}")
    for row in found["applications"]:
        render.line(f"# {row['name']} ({row['file'] or 'in none of these files'})")
        for change in row["changes"]:
            render.line(f"#   {change['sentence']}")
    for line in found["patch"].splitlines():
        render.line(render.paint(line, COLOURS[line[0]]) if line[0] in COLOURS else line)
    if not found["applications"]:
        known = " in the clusters that could be read" if found["unknown"] else ""
        render.line(f"# The policy's workloads match those found{known or ' in the clusters'}.")


def suggestions(answer: Mapping[str, Any], files: Mapping[str, str]) -> dict[str, Any]:
    """The document of `-o json`: a row for each application with updates, and one patch for all files."""
    updates: dict[ApplicationName, list[PolicyUpdate]] = {}
    received: tuple[PolicyUpdate, ...] = from_newer(tuple[PolicyUpdate, ...], answer["updates"])
    for update in received:
        updates.setdefault(update.application, []).append(update)
    edits: dict[ApplicationName, tuple[str, EditedApplication]] = {}
    patch = []
    for file, text in sorted(files.items()):
        after, edited = edit_file(file, text, updates)
        edits |= {one.name: (file, one) for one in edited}
        patch += _diff(text, after, file)
    return {
        "applications": [_row(name, updates[name], *edits.get(name, ("", None))) for name in sorted(updates)],
        "patch": "".join(patch),
        "unknown": answer["unknown"],
    }


def _diff(before: str, after: str, file: str = "") -> list[str]:
    lines = difflib.unified_diff(before.splitlines(True), after.splitlines(True), file, file)
    return [line if line.endswith("\n") else line + NO_LAST_NEWLINE for line in lines]


def _row(
    name: str, updates: Sequence[PolicyUpdate], file: str, edited: EditedApplication | None
) -> dict[str, Any]:
    lines = [line.splitlines()[0] for line in _diff(edited.before, edited.after)[2:]] if edited else []
    return {
        "name": name,
        "file": file,
        "changes": [
            {
                "change": one.change.value,
                "workload": str(one.workload),
                "new_name": one.new_name or None,
                "clusters": list(one.clusters),
                "sentence": _sentence(one, kept=edited is not None and one.workload in edited.kept),
            }
            for one in updates
        ],
        "remove": [line[1:] for line in lines if line.startswith("-")],
        "add": [line[1:] for line in lines if line.startswith("+")],
    }


def _sentence(update: PolicyUpdate, *, kept: bool) -> str:
    ref, where = update.workload, join_abbreviated(update.clusters)
    if kept:
        return (
            f"workload {ref} exists in no cluster, but removing it from the policy would leave the application "
            "without workloads: create the workload, or take the application out of the policy"
        )
    return {
        UpdateKind.RENAME: f"likely renamed: {ref} exists in no cluster, and {update.new_name} exists in {where}",
        UpdateKind.ADD: f"add: {ref} exists in {where}, and no application lists it",
        UpdateKind.REMOVE: f"remove: {ref} exists in no cluster",
        UpdateKind.DEPLOY: f"{ref} exists in no cluster, but is defined in the manifests: create it "
        f"with `failover deploy {update.application}`",
    }[update.change]
