"""Prints the results of `failover dns discover`, which finds a zone's existing DNS names that point to the fleet's clusters.

Each DNS name gets a block with its routing records (`members`), such as one weighted record per cluster, and the line to add to
the policy.
"""

from typing import Any

from failover.cli import render
from failover.model.text import join_abbreviated, without_name
from failover.policy.yaml_writer import flow_yaml

INDENT = "  "
COLUMNS = ("CLUSTER", "IDENTIFIER", "WEIGHT", "SHARE", "ROLE", "TARGET")


def write_discovery(zone: str, found: dict[str, Any], output: render.Format) -> None:
    """Show DNS names of the fleet or policy in full, then a summary of routed DNS names that point to no cluster."""
    if render.data(found, output):
        return
    wide = output is render.Format.WIDE
    for note in found["notes"]:
        render.paragraph(f"{zone}: {without_name(note, zone)}")
    managed = [
        one for one in found["names"] if one["application"] or any(m["cluster"] for m in one["members"])
    ]
    if not managed and not found["notes"]:
        render.paragraph(f"{zone}: no DNS name points to the endpoint of a cluster")
    for row in managed:
        owner = f"; in the policy of {row['application']}" if row["application"] else ""
        render.line(f"\n{render.paint(row['name'], render.Colour.BOLD)}  {row['routing']}{owner}")
        _show_routing_records(row["members"], wide=wide)
        _show_advice(row)
    for row in (one for one in found["names"] if one not in managed):
        members = join_abbreviated(one["identifier"] for one in row["members"])
        render.line(f"\n{row['name']}  {row['routing']}: {members}")
        _show_advice({**row, "terraform": None})
    if others := [name.rstrip(".") for name in found["others"]]:
        render.line()
        render.paragraph(
            "Other DNS names, which point to no cluster's endpoint: "
            f"{join_abbreviated(others, len(others) if wide else 10)}. If a global load balancer or a "
            "delegated name server handles failover for a name, leave the name out of the policy."
        )


def _show_routing_records(members: list[dict[str, Any]], *, wide: bool) -> None:
    rows = [
        (
            one["cluster"] or "(none)",
            "" if one["identifier"] == ",".join(one["targets"]) else one["identifier"],
            "" if one["weight"] is None else f"{one['weight']:g}",
            "" if one["share"] is None else f"{100 * one['share']:.3g} %",
            one["role"],
            one["targets"],
        )
        for one in members
    ]
    if filled := [at for at in range(len(COLUMNS)) if any(row[at] for row in rows)]:
        cells = [[row[at] for at in filled] for row in rows]
        render.table([COLUMNS[at] for at in filled], cells, indent=INDENT, wide=wide)


def _show_advice(row: dict[str, Any]) -> None:
    """Show a DNS name's problem, suggested policy line and next steps. Lines to copy are never wrapped."""
    if row["reason"]:
        render.paragraph(render.Coloured(row["reason"], render.Colour.RED), indent=INDENT)
    if row["policy"]:
        render.line(
            f"{INDENT}{'use this entry instead' if row['reason'] else 'add this under `dns` of its Application'}:"
        )
        render.line(f"{INDENT * 2}- {flow_yaml(row['policy'])}")
    if row["terraform"]:
        render.line(
            f"{INDENT}if Terraform manages this DNS name, add this to each {row['terraform']['resource']}:"
        )
        render.line(f"{INDENT * 2}{row['terraform']['line']}")
    for step in row["next"]:
        render.paragraph(f"next: {step}", indent=INDENT)
