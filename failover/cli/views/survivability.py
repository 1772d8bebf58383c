"""Prints the result of `failover survivability`: what would happen if a failure domain, such as a region, were lost.

A table has one row for each assumed loss (`outcomes`). Below the table come the applications that would miss their `survives`
objective (`broken`), and those for which the answer is unknown (`unshown`). `holds` is True if every objective is met.
"""

from collections.abc import Iterator
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.views.journal_text import workload
from failover.model.text import counted, join_abbreviated

ITEMS_SHOWN_MAX = 3
ANSWERS = {True: "yes", False: "NO", None: "unknown"}
DOUBTS = ("uncertain", "unproven")
"""Answers that replace a yes, and change no exit code."""


def show(found: dict[str, Any], output: render.Format) -> int:
    """Show the results and return the exit code."""
    if not render.data(found, output):
        _show(found, wide=output is render.Format.WIDE)
    return exit_codes.DONE if found["holds"] else exit_codes.UNHEALTHY


def _show(found: dict[str, Any], *, wide: bool) -> None:
    """Print the table of assumed losses, then the warnings and the objectives that would be missed."""
    _show_losses(found["outcomes"], wide=wide)
    _show_clients(found["outcomes"], wide=wide)
    doubts = dict.fromkeys(
        f"{key}: {one}" for key in DOUBTS for item in found["outcomes"] for one in item.get(key, ())
    )
    for sentence in (*doubts, *found.get("notes", ())):
        render.paragraph(f"! {sentence}")
    for sentence in found["unknown"]:
        render.paragraph(f"! cannot receive replicas: {sentence}")
    if unseen := sorted({name for item in found["outcomes"] for name in item["unseen"]}):
        render.paragraph(
            f"! these clusters could not be read recently, so the figures may be too low: {', '.join(unseen)}"
        )
    if waits := sorted({name for item in found["outcomes"] for name in item["waits"]}):
        render.paragraph(
            "! these applications must be moved manually, because they have a workload that "
            f"must never run in two clusters at once: {', '.join(waits)}"
        )
    losses: dict[str, list[str]] = {}
    for item in found["outcomes"]:
        for sentence in item.get("names", ()):
            losses.setdefault(sentence, []).append(" + ".join(item["domains"]))
    names = [f"{sentence} (loss of {join_abbreviated(domains, 2)})" for sentence, domains in losses.items()]
    writers = {
        one["database"]: one["sentence"] for item in found["outcomes"] for one in item.get("databases", ())
    }
    for sentence in (*names, *writers.values(), *_capacity_notes(found["outcomes"])):
        render.paragraph(f"! {sentence}")
    for sentence in (*found.get("unseen_losses", ()), *found.get("needed_vantages", ())):
        render.paragraph(f"! {sentence}")
    render.line()
    explained = {
        item["domains"][0]
        for item in found["outcomes"]
        if item.get("names") and not item["short"] and len(item["domains"]) == 1
    }
    for item in found["broken"]:
        why = (
            "see above"
            if item["domain"] in explained
            else f"`failover plan --assume-down {item['domain']}` shows why"
        )
        render.paragraph(
            f"! {item['application']} would not survive the loss of {item['domain']}, although the policy "
            f"requires it to ({why})"
        )
    for item in found["unshown"]:
        render.paragraph(
            f"! {item['application']} may not survive the loss of {item['domain']}, although the policy requires it to"
            + ("" if names else ": a cluster could not be read recently")
        )
    for item in found.get("idle", ()):
        objective = ", so its `survives` objective is meaningless" if item["promised"] else ""
        render.paragraph(
            f"! {item['application']}: {workload(item['workload'])} runs in no cluster{objective}"
        )
    for item in found.get("rto", ()):
        if wide or not item["holds"] or item["pods_s"] is None:
            render.paragraph("! " * (not item["holds"]) + item["sentence"])
    if found["holds"]:
        all_well = all(item["survives"] for item in found["outcomes"])
        render.line(
            "every objective of the policy is met"
            + (", subject to the uncertainties above" if doubts else "")
            + ("" if all_well else "; the policy does not require surviving the losses marked NO or unknown")
        )


def _show_losses(outcomes: list[dict[str, Any]], *, wide: bool) -> None:
    """Print a table with one row for each assumed loss."""
    rows = [
        [
            " + ".join(item["domains"]),
            next((key for key in DOUBTS if item["survives"] and item.get(key)), ANSWERS[item["survives"]]),
            item["lost"],
            item["replaced"],
            item["waiting"] or "-",
            item["unplaced"] or "-",
            item["shed"] or "-",
            f"{item['headroom_percent']:g} % {item['tightest']}" if item["tightest"] else "-",
            _format_shortages(item["short"], wide=wide),
        ]
        for item in outcomes
    ]
    headings = [
        "IF LOST",
        "SURVIVES",
        "LOST",
        "REPLACED",
        "BY OPERATOR",
        "UNPLACED",
        "SHED",
        "HEADROOM",
        "MISSING REPLICAS",
    ]
    render.table(headings, rows, optional=("HEADROOM", "BY OPERATOR", "SHED"), wide=wide)


def _show_clients(outcomes: list[dict[str, Any]], *, wide: bool) -> None:
    """Show each cluster's share of clients after each loss. Losses and applications with equal shares share a row."""
    domains: dict[tuple[str, str], list[str]] = {}
    for item in outcomes:
        applications: dict[str, list[str]] = {}
        for name, shares in item.get("clients", {}).items():
            told = [
                f"{cluster} {percent} %"
                for cluster, percent in sorted(shares.items(), key=lambda one: -one[1])
            ]
            applications.setdefault(
                ", ".join(told) if wide else join_abbreviated(told, 2 * ITEMS_SHOWN_MAX), []
            ).append(name)
        for shares, names in applications.items():
            key = (", ".join(names) if wide else join_abbreviated(names, ITEMS_SHOWN_MAX), shares)
            domains.setdefault(key, []).append(" + ".join(item["domains"]))
    if domains:
        render.line()
        rows = [
            [", ".join(lost) if wide else join_abbreviated(lost, 1), *key] for key, lost in domains.items()
        ]
        render.table(["IF LOST", "APPLICATIONS", "CLIENTS AFTERWARDS"], rows, wide=wide)


def _capacity_notes(outcomes: list[dict[str, Any]]) -> Iterator[str]:
    """Yield notes about replicas that the policy does not replace, and about applications that survive only with new nodes."""
    lost: dict[int, list[str]] = {}
    growing: dict[str, list[str]] = {}
    for item in outcomes:
        domains = " + ".join(item["domains"])
        if item.get("capacity_lost") and item["survives"] is not False:
            lost.setdefault(item["capacity_lost"], []).append(domains)
        for name in item.get("need_new_nodes", ()):
            growing.setdefault(name, []).append(domains)
    for replicas, where in sorted(lost.items(), reverse=True)[:ITEMS_SHOWN_MAX]:
        yield (
            f"losing {'any one of ' * (len(where) > 1)}{join_abbreviated(where, ITEMS_SHOWN_MAX)} would remove {counted(replicas, 'replica')}; that "
            "capacity is not replaced, because the workloads use `replicas: each` (a count per cluster)"
        )
    for name, where in sorted(growing.items()):
        yield (
            f"{name} survives the loss of {join_abbreviated(where, ITEMS_SHOWN_MAX)} only if the "
            "remaining clusters add nodes, as the policy's `assumedFree` expects"
        )


def _format_shortages(short: list[dict[str, Any]], *, wide: bool) -> str:
    rows = [f"{item['application']} {workload(item['workload'])} -{item['missing']}" for item in short]
    more = len(rows) - ITEMS_SHOWN_MAX
    if wide or more <= 0:
        return ", ".join(rows)
    return f"{', '.join(rows[:ITEMS_SHOWN_MAX])} and {more} more"
