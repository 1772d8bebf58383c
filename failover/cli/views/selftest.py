"""Shows the result of `dns selftest`: a row for each assumption about the provider."""

from typing import Any

from failover.cli import exit_codes, render
from failover.controller.diagnostics.zone_selftest import SelftestResult
from failover.model.text import counted

COLOURS = {
    SelftestResult.HOLDS: render.Colour.GREEN,
    SelftestResult.FAILS: render.Colour.RED,
    SelftestResult.UNKNOWN: render.Colour.YELLOW,
}


def write_selftest(zone: str, found: dict[str, Any], output: render.Format) -> int:
    """Print the selftest's results, and return the exit code."""
    rows = found["results"]
    if not render.data(found, output):
        render.table(
            ["ASSUMPTION", "RESULT", "TOOK", "DETAIL"],
            [
                (
                    row["assumption"],
                    render.Coloured(row["result"], COLOURS[row["result"]])
                    if row["result"] in COLOURS
                    else row["result"],
                    "" if row["seconds"] is None else f"{row['seconds']:.1f} s",
                    row["detail"],
                )
                for row in rows
            ],
            wide=output is render.Format.WIDE or not found["passed"],
        )
        if found["left_over"]:
            render.paragraph(
                f"{counted(found['left_over'], 'record set')} of an earlier selftest had to be removed first."
            )
        count = {result: sum(row["result"] == result for row in rows) for result in SelftestResult}
        render.paragraph(
            f"{zone}: passed"
            if found["passed"]
            else f"{zone}: not passed: {count[SelftestResult.FAILS]} failed, {count[SelftestResult.UNKNOWN]} could not be checked"
        )
    return exit_codes.DONE if found["passed"] else exit_codes.UNHEALTHY
