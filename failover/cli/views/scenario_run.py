"""Prints the result of `failover simulate --scenario`, which runs a script of faults in a simulated fleet.

A scenario `holds` if none of the script's expectations is `unmet`, and the simulator's checkers (oracles) found no `violations`
of safety rules. `looks` counts the script's checks and `checks` the oracles'. `lost` is the fraction of client requests that
failed, and `lost_at_least` the fraction that an operator with perfect knowledge would have lost.
"""

import textwrap
from typing import TYPE_CHECKING

from failover.cli import exit_codes, render

if TYPE_CHECKING:
    from failover.lab.simulation.scenario_file import Script
    from failover.lab.simulation.scenario_player import SimulatedScenarioResult

KEY_EVENT_MARKERS = (
    "fault ",
    "person ",
    "run.",
    "guard.refused",
    "leader",
    "policy.loaded",
    "delayed",
    "frozen before",
)
"""Markers of the log lines shown by default. `--log` shows all lines."""
WIDTH = 120


def show_scenario(
    name: str, script: Script, result: SimulatedScenarioResult, *, log: bool, output: render.Format
) -> int:
    """Print the scenario's description, log and result, and return the exit code."""
    unmet = [f"at {second:g} s: {sentence}" for second, sentence in result.unmet]
    violations = [str(item) for item in result.violations]
    found = {
        "scenario": name,
        "story": script.story.strip(),
        "does": script.does.strip(),
        "holds": result.holds,
        "unmet": unmet,
        "violations": violations,
        "looks": result.looks,
        "checks": result.checks,
        "simulated_s": round(result.simulated_s, 1),
        "digest": result.digest,
        "lost": round(result.lost, 4),
        "lost_at_least": round(result.lost_at_least, 4),
        "log": result.lines if log else [],
    }
    if not render.data(found, output):
        render.block(script.story)
        render.line()
        render.block(script.does)
        render.line()
        for line in result.lines if log else _key_events(result.lines):
            render.line(line if log else textwrap.shorten(line, WIDTH, placeholder=" …"))
        render.line()
        for sentence in unmet:
            render.line(f"UNMET {sentence}")
        for sentence in violations:
            render.line(f"VIOLATION {sentence}")
        render.line(
            f"{name}: {'holds' if result.holds else 'DOES NOT HOLD'}; {result.looks} scripted checks, {result.checks} "
            f"checks by the oracles, {result.simulated_s:.0f} simulated s, log {result.digest[:12]}"
        )
        render.line(
            f"clients lost {result.lost:.1%} of their requests; an operator with perfect "
            f"knowledge would have lost {result.lost_at_least:.1%}"
        )
    return exit_codes.DONE if result.holds else exit_codes.ERROR


def _key_events(lines: list[str]) -> list[str]:
    return [line for line in lines if any(word in line for word in KEY_EVENT_MARKERS)]
