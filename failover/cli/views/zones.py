"""Shows DNS zones for `dns status`, `dns verify` and `dns history`."""

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from failover.cli import exit_codes, render
from failover.model.codec import to_plain
from failover.model.journal import EffectRecorded, IntentRecorded, JournalEntry
from failover.model.text import without_name


def _warn_drift_unknown(rows: Sequence[dict[str, Any]]) -> None:
    if rows and rows[0]["drift_unknown"]:
        render.print_message(rows[0]["drift_unknown"])


def write_zones(rows: list[dict[str, Any]], output: render.Format) -> int:
    """Print the zones for `dns status`, and return the exit code."""
    if not render.data(rows, output):
        render.table(
            ["ZONE", "PROVIDER", "APEX", "NAMES", "FENCES", "FEATURES", "QUOTA LEFT", "STATE"],
            [
                (
                    row["zone"],
                    row["provider"],
                    row["apex"],
                    "unknown" if row["unread"] else len(row["names"]),
                    "unknown"
                    if row["unread"] or row.get("resting_unknown")
                    else f"{len(row['fences'])} of {row['applications']}",
                    row["can"],
                    _quota_left(row["quotas"]),
                    _state_word(row),
                )
                for row in rows
            ],
            optional=("FEATURES", "QUOTA LEFT", "APEX"),
            wide=output is render.Format.WIDE,
        )
        for row in rows:
            for item in row["problems"]:
                word = "warning: " if item["warning"] else ""
                render.paragraph(f"{row['zone']}: {word}{without_name(item['sentence'], row['zone'])}")
                if snippet := item.get("snippet"):
                    render.block(textwrap.indent(snippet, "    "))
            for sentence in (*row.get("switched", ()), *row["drift"], *row["differs"]):
                render.paragraph(f"{row['zone']}: {sentence}")
            if row["unread"]:
                render.paragraph(f"{row['zone']}: {row['unread']}")
        _warn_drift_unknown(rows)
    wrong = any(
        row["drift"]
        or row["differs"]
        or row["unread"]
        or any(not item["warning"] for item in row["problems"])
        for row in rows
    )
    return exit_codes.UNHEALTHY if wrong else exit_codes.DONE


def _state_word(row: dict[str, Any]) -> str:
    """Return the text of the STATE column, which names the zone's most serious problem."""
    if any(not item["warning"] for item in row["problems"]):
        return "cannot be changed"
    if row["drift"]:
        return "drifted"
    if row["differs"]:
        return "differs"
    if row["unread"]:
        return "unread"
    if row.get("resting_unknown"):
        return "unknown"
    return "warnings" if row["problems"] else "ok"


def _quota_left(quotas: Sequence[dict[str, Any]] | None) -> str:
    if quotas is None:
        return "unknown"
    return ", ".join(f"{item['left']} of {item['limit']} {item['what']}" for item in quotas) or "-"


def write_servers(found: list[dict[str, Any]], output: render.Format) -> int:
    """Print each name server's result for `dns verify`, and return the exit code."""
    if not render.data(found, output):
        rows = [
            (
                row["zone"],
                item["server"],
                _answer_word(item),
                _or_dash(item["serial"]),
                _lag(item),
                item["detail"],
            )
            for row in found
            for item in (*row["servers"], *row["resolvers"])
        ]
        headings = ["ZONE", "SERVER", "ANSWERS", "SERIAL", "LAG", "DETAIL"]
        render.table(headings, rows, optional=("SERIAL", "LAG"), wide=output is render.Format.WIDE)
        for row in found:
            for sentence in (*row["drift"], *row["sentences"]):
                render.paragraph(f"{row['zone']}: {sentence}")
        _warn_drift_unknown(found)
    fine = all(row["effective"] and not row["sentences"] and not row["drift"] for row in found)
    return exit_codes.DONE if fine else exit_codes.UNHEALTHY


def _answer_word(item: dict[str, Any]) -> str:
    if not item["answered"]:
        return "silent"
    return "same as the primary" if item["matches"] else "differs"


def _or_dash(value: object) -> str:
    return "-" if value is None else str(value)


def _lag(item: dict[str, Any]) -> str:
    return "-" if item["lag_s"] is None else f"{item['lag_s']:.2f} s"


def write_record_changes(rows: list[dict[str, Any]], output: render.Format) -> None:
    if not render.data(rows, output):
        render.table(
            ["AT", "ZONE", "NAME", "TYPE", "BEFORE", "AFTER", "RUN", "EPOCH", "BY", "RESULT"],
            [tuple(row.values()) for row in rows],
            optional=("EPOCH", "BY", "TYPE", "RUN", "ZONE"),
            wide=output is render.Format.WIDE,
        )


def _values_with_weights(held: dict[str, Any] | None) -> list[str]:
    """The values of a record set, each with its weight where it has one."""
    if held is None:
        return []
    weights = held.get("weights")
    if not weights:
        return list(held["values"])
    if held.get("has_dials"):
        weights = [f"dial {weight:g} %" for weight in weights]
    elif held.get("routing", "weighted") != "weighted":
        weights = ["on" if weight else "off" for weight in weights]
    return [f"{value} ({weight})" for value, weight in zip(held["values"], weights, strict=True)]


def record_change_rows(entries: Iterable[JournalEntry]) -> Iterator[dict[str, Any]]:
    """Yield a `dns history` row for each record set that the journal's entries change.

    The journal records a change before it is sent (the intent), and its result afterwards. `entries` must come newest first, so
    that the result is already known when the intent is read.
    """
    became: dict[tuple[str, str], str] = {}
    for entry in entries:
        if isinstance(entry.entry, EffectRecorded):
            became.setdefault((entry.run, str(entry.entry.intent)), entry.entry.result.value)
        if not isinstance(entry.entry, IntentRecorded):
            continue
        intent = to_plain(entry.entry.intent)
        result = became.pop((entry.run, intent["id"]), "unknown")
        change = intent["change"]["change"] if intent["change"]["kind"] == "records" else {"changes": []}
        for item in reversed(change["changes"]):
            yield {
                "at": to_plain(entry.at),
                "zone": change["zone"],
                "name": item["after"]["name"],
                "type": item["after"]["record_type"],
                "before": _values_with_weights(item["before"]),
                "after": _values_with_weights(item["after"]),
                "run": entry.run,
                "epoch": intent["epoch"],
                "by": intent["actor"],
                "result": result,
            }
