"""Shows the results of `failover probe`."""

from typing import Any

from failover.cli import exit_codes, render
from failover.model.observation import Outcome, Signal

COLUMNS = {
    "SUBJECT": "subject",
    "SIGNAL": "signal",
    "ADDRESS": "address",
    "OUTCOME": "outcome",
    "MS": "latency_ms",
    "DETAIL": "detail",
}


def write_probes(found: dict[str, Any], output: render.Format) -> int:
    """Print the probe results, and return the exit code."""
    rows, problems = found["results"], found["problems"]
    for sentence in problems:
        render.print_message(sentence)
    if not render.data(rows, output):
        render.table(
            list(COLUMNS),
            [[row[key] for key in COLUMNS.values()] for row in rows],
            optional=("ADDRESS", "MS"),
            wide=output is render.Format.WIDE,
        )
    return exit_codes.DONE if not problems and _all_probes_pass(rows) else exit_codes.UNHEALTHY


def _all_probes_pass(rows: list[dict[str, object]]) -> bool:
    """Whether all probes pass. An API server that rejects anonymous probes passes if its workloads can be read."""
    unread = (Outcome.LOCAL.value, Outcome.SERVER_ERROR.value)
    read = {
        row["subject"] for row in rows if row["signal"] == Signal.WORKLOADS and row["outcome"] not in unread
    }
    control = Signal.CONTROL_PLANE.value
    return all(
        row["outcome"] == Outcome.OK
        or (row["signal"] == control and row["outcome"] == Outcome.LOCAL and row["subject"] in read)
        for row in rows
    )
