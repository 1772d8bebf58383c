"""Prints how a command such as `evacuate` or `deploy` ended, and picks its exit code.

If some changes were not made, the last line names them, and the command to run next.
"""

from typing import Any

from failover.cli import exit_codes
from failover.cli.render import print_message
from failover.execution.guards.rules import unexplained_overrides

Row = dict[str, Any]

CODES = {
    "done": exit_codes.DONE,
    "partial": exit_codes.PARTIAL,
    "halted": exit_codes.PARTIAL,
    "refused": exit_codes.REFUSED,
}
OUTCOME_PREFIXES = {
    "partial": "partial",
    "refused": "refused, nothing was changed",
    "failed": "failed, nothing was changed",
}
WARNINGS_NAMED = 5


def print_outcome(outcome: Row, *, head: str = "") -> int:
    """Print the warnings, then a line with the changes that were not made. Returns the exit code.

    `head`: a prefix for that line, instead of the one from `OUTCOME_PREFIXES`.
    """
    warnings, state = outcome["warnings"], outcome["state"]
    for item in warnings[:WARNINGS_NAMED]:
        print_message(f"warning: {item['sentence']}")
    if len(warnings) > WARNINGS_NAMED:
        print_message(f"warning: and {len(warnings) - WARNINGS_NAMED} more warnings; see the plan")
    if outcome["summary"]:
        for sentence in unexplained_overrides([outcome["next_command"]], outcome["summary"]):
            print_message(sentence)
        head = head or OUTCOME_PREFIXES.get(state, "")
        remedy = f"{outcome['remedy']}, then " if outcome["remedy"] else ""
        then = f". Next: {remedy}`{outcome['next_command']}`" if outcome["next_command"] else ""
        print_message(f"{f'{head}: ' if head else ''}{outcome['summary']}{then}")
    return CODES.get(state, exit_codes.ERROR)
