"""Prints the result of `failover survivability`: what would happen if a failure domain, such as a region, were lost.

A table has one row for each assumed loss (`outcomes`). Below it come the answer for each application (`forecast`), the capacity
that each cluster must keep free (`reserve`), and the objectives that are missed (`broken`) or cannot be checked (`unshown`).
`holds` is True if every objective is met. An older controller sends no `forecast` and no `reserve`.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.views.journal_text import workload
from failover.model.resources import CPU, MEMORY
from failover.model.text import counted, join_abbreviated

Row = dict[str, Any]

ITEMS_SHOWN_MAX = 3
SURVIVES = {True: "yes", False: "NO", None: "unknown"}
ANSWERS = {"automatic": "automatic", "person": "needs a person", "unknown": "unknown", "no": "NO"}
DOUBTS = ("uncertain", "unproven")
"""Answers that replace a yes, and change no exit code."""


def show(result: Row, output: render.Format) -> int:
    """Show the results and return the exit code."""
    if not render.data(result, output):
        _show(result, wide=output is render.Format.WIDE)
    return exit_codes.DONE if result["holds"] else exit_codes.UNHEALTHY


def _show(result: Row, *, wide: bool) -> None:
    outcomes = result["outcomes"]
    _show_losses(outcomes, wide=wide)
    told = _show_applications(outcomes, wide=wide)
    _show_clients(outcomes, wide=wide)
    show_reserve(result.get("reserve", ()), wide=wide)
    warnings = [f"! {sentence}" for sentence, core in _warnings(result) if not core or core not in told]
    for group in (warnings, list(_objectives(result, wide=wide))):
        if group:
            render.line()
        for sentence in group:
            render.paragraph(sentence)


def _show_losses(outcomes: Sequence[Row], *, wide: bool) -> None:
    """Print a table with one row for each assumed loss."""
    rows = [
        [
            _loss(outcome),
            _survives(outcome),
            outcome["lost"],
            outcome["replaced"],
            outcome["waiting"] or "-",
            outcome["unplaced"] or "-",
            outcome["shed"] or "-",
            f"{outcome['headroom_percent']:g} % {outcome['tightest']}" if outcome["tightest"] else "-",
            _format_shortages(outcome["short"], wide=wide),
        ]
        for outcome in outcomes
    ]
    headings = ["IF LOST", "SURVIVES", "LOST", "REPLACED", "BY OPERATOR", "UNPLACED", "SHED", "HEADROOM"]
    optional = ("HEADROOM", "BY OPERATOR", "SHED", "REPLACED", "UNPLACED")
    render.table([*headings, "MISSING REPLICAS"], rows, optional=optional, wide=wide)


def _loss(outcome: Row) -> str:
    return " + ".join(outcome["domains"])


def _survives(outcome: Row) -> str:
    """Only what automation does by itself is a yes."""
    if outcome.get("answer") == "person":
        return ANSWERS["person"]
    return next(
        (key for key in DOUBTS if outcome["survives"] and outcome.get(key)), SURVIVES[outcome["survives"]]
    )


def _show_applications(outcomes: Sequence[Row], *, wide: bool) -> str:
    """Print each application's answer, then the reasons by number. Return the reasons as one text.

    Applications and losses with the same answer share a row. Its commands are those for the first of its losses.
    """
    losses: dict[tuple[tuple[str, ...], tuple[str, ...], str], list[Row]] = {}
    for outcome in outcomes:
        alike: dict[tuple[tuple[str, ...], str], list[Row]] = {}
        for forecast in outcome.get("forecast", ()):
            alike.setdefault((_cells(forecast), forecast["why"]), []).append(forecast)
        for (cells, why), forecasts in alike.items():
            names = tuple(forecast["application"] for forecast in forecasts)
            losses.setdefault((names, cells, why), []).append({**forecasts[0], "loss": _loss(outcome)})
    if not losses:
        return ""
    reasons: dict[tuple[str, tuple[str, ...]], int] = {}
    rows = []
    for (names, cells, why), forecasts in losses.items():
        number = reasons.setdefault((why, tuple(forecasts[0]["commands"])), len(reasons) + 1) if why else None
        where = _listed([forecast["loss"] for forecast in forecasts], 1, wide=wide)
        rows.append(
            [where, _listed(names, ITEMS_SHOWN_MAX, wide=wide), *cells, f"({number})" if number else "-"]
        )
    render.line()
    headings = ["IF LOST", "APPLICATIONS", "FORECAST", "RECOVERY", "LOAD", "WHY"]
    render.table(headings, rows, optional=("LOAD", "RECOVERY"), wide=wide)
    if reasons:
        render.line()
    for (why, commands), number in reasons.items():
        render.paragraph(f"({number}) {why}", hanging="    ")
        for command in commands:
            render.command(command, indent="      ")
    return "\n".join(why for why, _ in reasons)


def _cells(forecast: Row) -> tuple[str, ...]:
    recovery_s, load = forecast["recovery_s"], forecast["load_percent"]
    return (
        ANSWERS.get(forecast["answer"], "unknown"),
        "-" if recovery_s is None else f"{recovery_s:.0f} s",
        "-" if load is None else f"{load} %" + " (assumed)" * forecast["load_assumed"],
    )


def _listed(names: Sequence[str], named: int, *, wide: bool) -> str:
    return ", ".join(names) if wide else join_abbreviated(names, named)


def _show_clients(outcomes: Sequence[Row], *, wide: bool) -> None:
    """Show each cluster's share of clients after each loss. Losses and applications with equal shares share a row."""
    losses: dict[tuple[str, str], list[str]] = {}
    for outcome in outcomes:
        applications: dict[str, list[str]] = {}
        for name, shares in outcome.get("clients", {}).items():
            largest_first = sorted(shares.items(), key=lambda share: -share[1])
            told = [f"{cluster} {percent} %" for cluster, percent in largest_first]
            applications.setdefault(_listed(told, 2 * ITEMS_SHOWN_MAX, wide=wide), []).append(name)
        for shares, names in applications.items():
            losses.setdefault((_listed(names, ITEMS_SHOWN_MAX, wide=wide), shares), []).append(_loss(outcome))
    if losses:
        render.line()
        rows = [[_listed(lost, 1, wide=wide), *key] for key, lost in losses.items()]
        render.table(["IF LOST", "APPLICATIONS", "CLIENTS AFTERWARDS"], rows, wide=wide)


def show_reserve(reserve: Sequence[Row], *, wide: bool) -> None:
    """Show what each cluster must keep free, how much it has, and for which loss."""
    rows = []
    for cluster in reserve:
        for need in cluster["needs"]:
            resource, needed, free = need["resource"], need["needed"], need["free"]
            lacking = _amount(resource, needed - free) if free is not None and free < needed else "-"
            has = "unknown" if free is None else _amount(resource, free)
            rows.append([cluster["cluster"], resource, _amount(resource, needed), has, lacking, need["loss"]])
    if rows:
        render.line()
        headings = ["CLUSTER", "RESOURCE", "MUST KEEP FREE", "HAS FREE", "LACKS", "FOR THE LOSS OF"]
        render.table(headings, rows, optional=("LACKS",), wide=wide)


def _amount(resource: str, amount: int) -> str:
    """In the units of kubectl."""
    if resource == CPU:
        return f"{amount}m" if amount < 1000 else f"{amount / 1000:.1f}".removesuffix(".0")
    if resource == MEMORY:
        return f"{amount / 2**20:.0f}Mi" if amount < 2**30 else f"{amount / 2**30:.1f}Gi"
    return str(amount)


def _warnings(result: Row) -> Iterator[tuple[str, str]]:
    """Yield each warning, and the text that makes it needless if an application's reason has it already."""
    outcomes = result["outcomes"]
    for key in DOUBTS:
        for sentence in dict.fromkeys(one for outcome in outcomes for one in outcome.get(key, ())):
            yield f"{key}: {sentence}", sentence
    yield from ((f"cannot receive replicas: {sentence}", "") for sentence in result["unknown"])
    if unseen := sorted({name for outcome in outcomes for name in outcome["unseen"]}):
        yield (
            f"these clusters could not be read recently, so the figures may be too low: {', '.join(unseen)}",
            "",
        )
    waits = sorted({name for outcome in outcomes if not outcome.get("forecast") for name in outcome["waits"]})
    if waits:
        yield (
            f"these applications must be moved manually, because they have a single writer: {', '.join(waits)}",
            "",
        )
    losses: dict[str, list[str]] = {}
    for outcome in outcomes:
        for sentence in outcome.get("names", ()):
            losses.setdefault(sentence, []).append(_loss(outcome))
    yield from (
        (f"{sentence} (loss of {join_abbreviated(lost, 2)})", sentence) for sentence, lost in losses.items()
    )
    writers = {
        one["database"]: one["sentence"] for outcome in outcomes for one in outcome.get("databases", ())
    }
    yield from ((sentence, sentence) for sentence in writers.values())
    for key in ("notes", "unseen_losses", "needed_vantages"):
        yield from ((sentence, "") for sentence in result.get(key, ()))
    yield from ((sentence, "") for sentence in _capacity_notes(outcomes))


def _objectives(result: Row, *, wide: bool) -> Iterator[str]:
    """Yield the objectives that are missed or in doubt, and a last line if none is."""
    for key, verb in (("broken", "would not survive"), ("unshown", "may not survive")):
        losses: dict[str, list[str]] = {}
        for objective in result[key]:
            losses.setdefault(objective["application"], []).append(objective["domain"])
        for name, domains in losses.items():
            where = _listed(domains, ITEMS_SHOWN_MAX, wide=wide)
            yield f"! {name} {verb} the loss of {where}, although the policy requires it to"
    for idle in result.get("idle", ()):
        meaning = ", so its `survives` objective is meaningless" if idle["promised"] else ""
        yield f"! {idle['application']}: {workload(idle['workload'])} runs in no cluster{meaning}"
    for rto in result.get("rto", ()):
        if wide or not rto["holds"] or rto["pods_s"] is None or rto["needed_s"] is None:
            yield "! " * (not rto["holds"]) + rto["sentence"]
    if result["holds"]:
        yield _last_line(result)


def _last_line(result: Row) -> str:
    if result.get("objectives") == 0:
        return "no objectives are set: add `survives` or `rto` to an Application"
    outcomes = result["outcomes"]
    line = "every objective of the policy is met"
    if any(outcome.get(key) for outcome in outcomes for key in DOUBTS):
        line += ", subject to the uncertainties above"
    if any(outcome["survives"] and outcome.get("answer") == "person" for outcome in outcomes):
        line += ", once a person acts as shown above"
    if not all(outcome["survives"] for outcome in outcomes):
        line += "; the policy does not require surviving the other losses"
    return line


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
