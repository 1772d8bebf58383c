"""Prints an application's Kubernetes objects: the table of `failover get`, and the object changes in a deploy's plan.

A `part` is the section of a plan about one application. An object's `standing` says how it compares with its manifest in one
cluster: for example `same`, `differs`, `not-ours` (not managed by failover) or `owed` (pending until the cluster is reachable).
"""

from collections.abc import Iterator
from typing import Any

from failover.cli import render
from failover.cli.render import Colour, Coloured
from failover.cli.views.object_names import object_name

Row = dict[str, Any]

WORDS = {
    "missing": "missing",
    "differs": "differs",
    "conflict": "conflict",
    "not-ours": "not ours",
    "extra": "extra",
    "failed": "failed",
    "refused": "refused",
    "unknown": "unknown",
    "owed": "owed",
}
"""The JSON `state` for each `standing` of an object. An object that matches its manifest has its readiness instead."""
LABELS = {"not ours": "unmanaged", "owed": "pending"}
"""States that tables and sentences show under another name."""
PROGRESS = {"pending": "progressing"}
"""Readiness states that are displayed under another name."""
REMOVED = {"delete": "deleted", "release": "kept, but no longer managed by failover"}
CLUSTERS_NAMED = 4
"""The most clusters that one change names; the rest are counted, except with `-o wide`."""


def _label(state: str) -> str:
    return LABELS.get(state, state)


def show_objects(plan: Row, output: render.Format) -> None:
    """Show a table with a row per object and a column per cluster, followed by details of any problems."""
    found = [_document(part) for part in plan["applications"] if not part["left_out"]]
    if render.data(found, output):
        return
    for part in found:
        by = f", version {part['release']}" if part["release"] else ""
        render.line(Coloured(f"{part['application']}{by}", Colour.BOLD))
        clusters = sorted({item["cluster"] for item in part["objects"]})
        cells: dict[str, dict[str, str]] = {}
        for item in part["objects"]:
            cells.setdefault(item["object"], {})[item["cluster"]] = _cell(item)
        render.table(
            ["OBJECT", *(name.upper() for name in clusters)],
            [[name, *(row.get(cluster, "-") for cluster in clusters)] for name, row in cells.items()],
            indent="  ",
        )
        for text in dict.fromkeys((*_details(part["objects"]), *part["notes"])):
            render.paragraph(text, indent="  ")
        render.line()


def write_pending(found: list[Row], output: render.Format) -> None:
    if render.data(found, output):
        return
    rows = [
        [row["cluster"], row["application"], name, word]
        for row in found
        for word, key in (("missing", "lacking"), ("older version", "older"), ("to be removed", "obsolete"))
        for name in row[key]
    ]
    if not rows:
        render.line("no cluster has pending changes")
        return
    render.table(["CLUSTER", "APPLICATION", "OBJECT", "PENDING"], rows)
    for row in found:
        render.paragraph(row["sentence"])


def _document(part: Row) -> Row:
    """The JSON form of one application."""
    replicas = {(row["cluster"], _workload(row["workload"])): row for row in part["placements"]}
    objects = []
    for item in part.get("objects", ()):
        name = object_name(item["object"])
        row = replicas.get((item["cluster"], name))
        readiness = item.get("readiness") or {"progress": "unknown", "detail": ""}
        progress = PROGRESS.get(readiness["progress"], readiness["progress"])
        by_readiness = item["standing"] == "same" or progress == "terminating"
        lacks_labels = item["standing"] == "not-ours" and item["object"]["kind"] == "Namespace"
        objects.append(
            {
                "object": name,
                "cluster": item["cluster"],
                "state": progress if by_readiness else WORDS["differs" if lacks_labels else item["standing"]],
                "detail": (readiness["detail"] if by_readiness else "") or item["detail"],
                "readiness": None if item["standing"] == "missing" else progress,
                "replicas": None if row is None else row["before"],
                "ready": None if row is None else row["ready"],
            }
        )
    return {
        "application": part["application"],
        "release": part.get("release", ""),
        "objects": objects,
        "notes": part["notes"],
    }


def _cell(item: Row) -> str:
    if item["state"] != item["readiness"] or item["state"] == "unknown" or item["replicas"] is None:
        return _label(item["state"])
    return f"{item['ready']}/{item['replicas']} {item['state']}"


def _details(items: list[Row]) -> Iterator[str]:
    for item in items:
        if item["detail"]:
            yield f"{item['object']} in {item['cluster']}: {_label(item['state'])}: {item['detail']}"


def _workload(found: Row) -> str:
    return f"{found['object_kind']}/{found['namespace']}/{found['name']}"


def object_changes(part: Row, *, wide: bool) -> list[list[str]]:
    """Rows of a plan's table: `+ Namespace/shop created in north-1, south-1`, and what is left alone with its reason."""
    clusters: dict[tuple[str, str, str], list[str]] = {}
    for item in part.get("objects", ()):
        if what := _change(item):
            sign, text = what
            clusters.setdefault((sign, object_name(item["object"]), text), []).append(item["cluster"])
    return [
        [
            sign,
            name,
            text,
            ", ".join(found) if wide or len(found) <= CLUSTERS_NAMED else f"{len(found)} clusters",
        ]
        for (sign, name, text), found in clusters.items()
    ]


def _change(item: Row) -> tuple[str, str] | None:
    """Return the diff sign and description of a plan's action on an object, or None if there is nothing to show."""
    standing, detail = item["standing"], item["detail"]
    if item["applied"] and (action := item.get("action")):
        return "-", detail or REMOVED[action]
    if standing == "same" and detail:
        return "=", f"kept: {detail}"
    if item["applied"] and standing == "refused":
        return "-/+", detail
    if item["applied"]:
        return ("+", detail or "created") if standing == "missing" else ("~", detail or "changed")
    if standing in ("same", "unknown", "owed"):
        return None
    if standing in ("missing", "differs"):
        return "=", f"{_label(WORDS[standing])}, and held back{f': {detail}' if detail else ''}"
    return "=", f"{_label(WORDS[standing])}, and left alone{f': {detail}' if detail else ''}"
