"""Shows each receiver's answer to `failover notify test`."""

from typing import Any

from failover.cli import render

GROUP_WAIT_S = 30.0
"""Alertmanager's default `group_wait`."""


def write_notifier_tests(results: list[Any], hold_s: float, output: render.Format) -> None:
    if not render.data(results, output):
        for row in results:
            word = (
                "the test alert was sent, but could not be marked as resolved"
                if row["sent"]
                else "the test was not accepted"
            )
            said = (
                "the test alert and its resolution were accepted"
                if row["resolved"]
                else f"{word}: {row['error']}"
            )
            sender = f" from controller {row['controller']}" if "controller" in row else ""
            render.paragraph(f"{row['notifier']} ({row['type']}){sender}: {said}")
            if row["type"] == "alertmanager" and row["resolved"] and hold_s < GROUP_WAIT_S:
                render.paragraph(
                    "Alertmanager forwards the test alert only if `--hold` is longer than its `group_wait`.",
                    indent="  ",
                )
            if row["warning"]:
                render.paragraph(f"warning: {row['warning']}", indent="  ")
