"""Shows the report of one run."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from failover.cli import render
from failover.cli.render import Colour, Coloured
from failover.cli.views.journal_text import overriding
from failover.cli.views.status_tables import state_of_run
from failover.cli.views.steps import write_steps
from failover.execution.guards.rules import unexplained_overrides
from failover.execution.runs.phase_names import PHASES, early_dns_note
from failover.model.text import run_kind_text

if TYPE_CHECKING:
    from failover.execution.drills.report import ObjectiveResult


def write_report(
    made: dict[str, Any], objectives: Sequence[ObjectiveResult] = (), *, wide: bool = False
) -> None:
    """Write the report for a person."""
    kind = f"{made['rise']} in" if made.get("rise") else f"{run_kind_text(made['run_kind'])} of"
    title = f"run {made['run']}: {kind} {made['domain']}, {state_of_run(made)}"
    render.paragraph(Coloured(title, Colour.BOLD))
    reason = f": {made['reason']}" if made["reason"] else ""
    about = [
        made["progress"],
        f"started by {made['actor']}{overriding(made['overrides'])}{reason}",
        f"plan {made['plan']}, epoch {made['epoch']}",
        f"verdict: {made['verdict']}" if made["verdict"] else "",
    ]
    for sentence in filter(None, about):
        render.paragraph(sentence, indent="  ")
    if objectives:
        render.line("\nwhat clients saw, from the first failure:")
        write_objectives(objectives, last=False)
    render.line()
    rows = [
        [key[:-2].replace("_", "-"), _seconds(made["phases"][key]), moments]
        for key, moments in PHASES.items()
        if key != "approval_s" or made["phases"].get(key) is not None
    ]
    render.table(["PHASE", "SECONDS", "FROM ... TO"], rows)
    if made.get("suspensions"):
        render.paragraph(early_dns_note(made["suspended_before_s"]))
    if made.get("steps"):
        render.line()
        write_steps(made["steps"], with_commands=False)
    render.line()
    replicas, records = made["replicas"], made["records"]
    gone = "to move" if made["run_kind"] in ("drain", "failback") else "lost"
    if made.get("rise"):
        render.paragraph(f"replicas: {'; '.join(made['rise_counts']) or 'unchanged'}")
    else:
        render.paragraph(
            f"replicas: {replicas['lost']} {gone}, {replicas['replaced']} requested elsewhere, {replicas['ready']} ready"
        )
    render.paragraph(f"DNS record sets: {records['changed']} changed, {records['verified']} read back")
    for volumes in made.get("volumes", ()):
        render.paragraph(f"volumes: {volumes['sentence']}")
    for text in (*made["missing"], *made["not_asked"]):
        render.paragraph(f"! {text}")
    for text in made["silent_servers"]:
        render.paragraph(f"! unresponsive name server: {text}")
    if made["next_command"]:
        render.paragraph(f"to make the remaining changes: `{made['next_command']}`")
        for text in unexplained_overrides([made["next_command"]], " ".join(made["missing"])):
            render.paragraph(text)
    for text in made["resolvers"]:
        render.paragraph(f"resolvers' answers after the old TTL expired: {text}")
    render.line("\ntimeline (UTC):")
    for at, text in made["timeline" if wide else "story"]:
        render.paragraph(f"{at[11:23]}  {text}", indent="  ", hanging=" " * 14)


def _seconds(value: float | None) -> str:
    return "-" if value is None else f"{value:.2f}"


def write_objectives(objectives: Sequence[ObjectiveResult], *, last: bool) -> None:
    """Write a table of objectives and measured results. `last`: add a column for the previous drill."""
    from failover.execution.drills import wording

    rows = [
        [
            f"{one.objective} of {one.subject}",
            wording.promised(one),
            wording.total(one),
            *[wording.total(one.last)] * last,
            wording.result(one),
        ]
        for one in objectives
    ]
    render.table(["OBJECTIVE", "TARGET", "FOUND", *["LAST TIME"] * last, "RESULT"], rows, wide=True)
    for one in objectives:
        if text := wording.parts(one):
            render.paragraph(f"{one.subject}: {text}", indent="  ")
