"""Shows what `failover validate` has found."""

import textwrap
from typing import TYPE_CHECKING, Any

from failover.cli import render
from failover.model.text import counted, join_abbreviated, without_name

if TYPE_CHECKING:
    from failover.model.policy import Policy

LINES_MAX, NAMES_MAX = 8, 3
"""For one cause: the lines that name its objects, and the names in a line."""


def _show_manifests(rows: list[dict[str, Any]]) -> None:
    for item in rows:
        name = item["application"]
        if not item["problems"]:
            render.paragraph(
                f"the manifests of {name} hold {item['objects']} object{'' if item['objects'] == 1 else 's'}"
            )
            continue
        render.paragraph(
            f"the manifests of {name} cannot be used; a controller keeps using the last valid manifests:"
        )
        for text in item["problems"]:
            render.paragraph(text, indent="  ")


def write_validation(found: dict[str, Any], policy: Policy) -> None:
    fleet = policy.fleet
    render.paragraph(
        f"{counted(len(found['files']), 'file')}, generation {policy.generation}: "
        f"{counted(len(fleet.regions()), 'region')}, {counted(len(fleet.clusters), 'cluster')}, "
        f"{counted(len(fleet.vantages), 'vantage')}, {counted(len(policy.applications), 'application')}"
    )
    for sentence in found["expected"]:
        render.paragraph(sentence, indent="  ")
    if found["leftOut"]:
        render.paragraph(f"not read: {'; '.join(found['leftOut'])}", indent="  ")
    for text in (*found["warnings"], *found["notes"]):
        render.paragraph(text)
    _show_manifests(found["manifests"])
    for item in found["metrics"]:
        render.paragraph(f"metrics of {item['application']} in {item['cluster']}: {item['sentence']}")
    write_live_problems(found["live"])
    for text in found.get("trackedSecrets", ()):
        render.paragraph(text)


def write_live_problems(rows: list[dict[str, Any]]) -> None:
    """Writes each cause of warnings once. Errors come last, one by one, where they stay on the screen."""
    causes: dict[object, list[dict[str, Any]]] = {}
    for row in rows:
        if row["warning"]:
            causes.setdefault((_cause(row), row.get("snippet")), []).append(row)
    for alike in (*causes.values(), *([row] for row in rows if not row["warning"])):
        first = alike[0]
        targets = ", ".join(dict.fromkeys(row["target"] for row in alike))
        sentence = _cause(first) if alike[1:] else without_name(first["sentence"], first["target"])
        render.paragraph(f"{'warning: ' if first['warning'] else ''}{targets}: {sentence}")
        if snippet := first.get("snippet"):
            render.block(textwrap.indent(snippet, "    "))
        if alike[1:] and first.get("subject"):
            _write_subjects(alike)


def _cause(row: dict[str, Any]) -> str:
    if not row.get("cause"):
        return without_name(row["sentence"], row["target"])
    seen_by = f" (seen by controller {', '.join(row['controllers'])})" if row.get("controllers") else ""
    return f"{row['cause']}{seen_by}"


def _write_subjects(rows: list[dict[str, Any]]) -> None:
    """One line for the objects of a namespace, which names their clusters unless all are affected."""
    targets: dict[str, list[str]] = {}
    for row in rows:
        targets.setdefault(row["subject"], []).append(row["target"])
    everywhere = {row["target"] for row in rows}
    lines: dict[str, list[str]] = {}
    for subject, clusters in sorted(targets.items()):
        kind, namespace, name = subject.split("/", 2)
        where = "" if set(clusters) == everywhere else f" in {join_abbreviated(clusters)}"
        lines.setdefault(f"{namespace}{where}", []).append(name if kind == "deployment" else f"{kind}/{name}")
    for place in sorted(lines)[:LINES_MAX]:
        render.paragraph(f"{place}: {join_abbreviated(lines[place], NAMES_MAX)}", indent="  ")
    if len(lines) > LINES_MAX or any(len(names) > NAMES_MAX for names in lines.values()):
        render.paragraph(f"{len(targets)} objects in all; `-o json` lists each", indent="  ")
