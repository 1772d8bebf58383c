"""Shows the commands with which a person rebuilds an old database primary as a standby database."""

from typing import Any

from failover.cli import render
from failover.cli.refusals import stop_for
from failover.model.reasons import SHELL_PROMPT


def show_commands(answer: dict[str, Any], output: render.Format) -> None:
    """Show the manual steps from a rejoin's plan. Raises Stop if the plan is refused for another reason."""
    steps = next((one for one in answer["refusals"] if one["code"] == "by-hand"), None)
    if steps is None and answer["refusals"]:
        raise stop_for(answer)
    if render.data(answer, output):
        return
    if steps is None:
        render.paragraph(
            "No commands are needed: run this command without --print-commands, and failover turns "
            "the database member into a standby database automatically."
        )
        return
    render.paragraph(steps["sentence"])
    for line in (one for one in steps["evidence"] if not one.startswith("database=")):
        if line.startswith(SHELL_PROMPT):
            render.line(f"    {line}")
        else:
            render.paragraph(line, indent="  ")
