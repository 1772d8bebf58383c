"""Prints the first look of `failover assess`."""

from collections.abc import Mapping, Sequence
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.views.survivability import ANSWERS, show_reserve
from failover.model.text import counted, join_abbreviated

Row = dict[str, Any]


def show(look: Row, output: render.Format) -> int:
    """Show the look, and return the exit code."""
    if not render.data(look, output):
        _show(look, wide=output is render.Format.WIDE)
    return exit_codes.PARTIAL if any(cluster["error"] for cluster in look["clusters"]) else exit_codes.DONE


def _show(look: Row, *, wide: bool) -> None:
    clusters, applications = look["clusters"], look["applications"]
    read = [cluster["name"] for cluster in clusters if not cluster["error"]]
    render.paragraph(
        f"Read {len(read)} of {counted(len(clusters), 'cluster')}, and found {counted(len(applications), 'application')}. "
        "Nothing was changed."
    )
    render.line()
    render.table(["CLUSTER", "REGION", "NODES", "ENDPOINT"], map(_cluster_cells, clusters), wide=wide)
    if applications:
        render.line()
        rows = [
            [row["name"], len(row["workloads"]), _replicas(row["replicas"]), row["dns"]]
            for row in applications
        ]
        render.table(["APPLICATION", "WORKLOADS", "REPLICAS", "DNS NAMES"], rows, wide=wide)
        render.line()
        render.paragraph(
            "What failover could do once it is installed, in mode auto and with access to your DNS:",
            hanging="",
        )
        for loss in look["losses"]:
            _show_loss(loss)
        show_reserve(look["reserve"], wide=wide)
    _show_findings("Missing:", look["missing"])
    _show_findings("Not known:", look["unknown"])
    render.line()
    render.paragraph(
        "Next, `failover init --dry-run` with the contexts that run applications lists what it would create in them."
    )


def _cluster_cells(cluster: Row) -> list[object]:
    nodes = "unknown" if cluster["nodes"] is None else cluster["nodes"]
    name = (
        cluster["name"]
        if cluster["name"] in cluster["context"]
        else f"{cluster['name']} ({cluster['context']})"
    )
    return [
        name,
        cluster["region"] or "unknown",
        nodes,
        "not read" if cluster["error"] else cluster["endpoint"] or "none found",
    ]


def _replicas(by_cluster: Mapping[str, int]) -> str:
    return join_abbreviated(f"{replicas} in {cluster}" for cluster, replicas in by_cluster.items())


def _show_loss(loss: Row) -> None:
    """Applications with the same answer and reason share a line."""
    render.line()
    render.paragraph(f"If {loss['domain']} is lost")
    alike: dict[tuple[str, str], list[str]] = {}
    for row in sorted(loss["forecast"], key=lambda row: list(ANSWERS).index(row["answer"]), reverse=True):
        alike.setdefault((row["answer"], row["why"]), []).append(row["application"])
    for (answer, why), names in alike.items():
        render.paragraph(f"{ANSWERS[answer]}: {', '.join(names)}", indent="  ")
        if why:
            render.paragraph(why, indent="    ", hanging="")
    if loss["unread"]:
        render.paragraph(f"unknown: whatever runs in {join_abbreviated(loss['unread'])}", indent="  ")
    elif not alike:
        render.paragraph("no application runs there", indent="  ")


def _show_findings(heading: str, findings: Sequence[Row]) -> None:
    if findings:
        render.line()
        render.line(heading)
    for finding in findings:
        render.paragraph(f"* {finding['sentence']}")
        if finding["command"]:
            render.line(f"    {finding['command']}")
