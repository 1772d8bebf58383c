"""Shows the list of incidents, and the report of one."""

from collections.abc import Sequence

from failover.cli import render
from failover.cli.render import Colour, Coloured
from failover.cli.views.report import write_objectives
from failover.dashboard import incident_wording as wording
from failover.dashboard.incident_report import IncidentReport, failing_s
from failover.execution.drills.report import ObjectiveResult
from failover.status.incident_causes import distinct_causes
from failover.status.incident_rows import IncidentRow


def write_incidents(rows: Sequence[IncidentRow], now: str, *, wide: bool) -> None:
    table = [
        [
            one["id"],
            wording.dated(one["began_at"]),
            "ended" if one["ended_at"] else "open",
            _failing_span(one, now),
            "; ".join(cause["summary"] for cause in distinct_causes(one)),
        ]
        for one in rows
    ]
    headings = ["INCIDENT", "BEGAN (UTC)", "STATE", "REQUESTS FAILED", "CAUSES"]
    render.table(headings, table, optional=["BEGAN (UTC)"], wide=wide)


def _failing_span(row: IncidentRow, now: str) -> str:
    if (seconds := failing_s(row, now)) is None:
        return ""
    return f"{'on and off for' if row['relapses'] else 'about'} {wording.duration(seconds)}"


def write_incident_report(made: IncidentReport, objectives: Sequence[ObjectiveResult], *, wide: bool) -> None:
    render.paragraph(Coloured(f"{wording.title(made)}.", Colour.BOLD))
    render.paragraph(wording.period(made), hanging="")
    render.line("\ncauses:")
    for number, cause in enumerate(made.causes, 1):
        render.paragraph(
            f"{number}. {cause['summary']}, {wording.cause_period(made, cause)}", indent="  ", hanging="   "
        )
    if made.applications:
        render.line("\nwho was hurt:")
        render.table(
            [one.upper() for one in wording.HARM_HEADINGS], wording.harm_rows(made), indent="  ", wide=True
        )
        render.paragraph(wording.harm_note(made), indent="  ", hanging="")
    if objectives:
        render.line()
        write_objectives(objectives, last=False)
    render.line(f"\nstill open at {wording.clock(made, made.as_of)}:{'' if made.still_open else ' nothing'}")
    for matter in made.still_open:
        render.paragraph(matter.text, indent="  ")
        if matter.command:
            render.command(matter.command)
    render.line("\ntimeline (UTC):")
    for event in made.timeline if wide else wording.short_timeline(made):
        head = f"{wording.clock(made, event.at)}  {event.kind:<10}  "
        render.paragraph(head + event.text, indent="  ", hanging=" " * len(head))
    render.line(
        "\nruns, each with its own `failover report RUN`:" if made.runs else "\nruns: none in the journal"
    )
    if made.runs:
        render.table(
            ["RUN", "OUTCOME", "WHAT"],
            [[one.id, one.outcome, one.name] for one in made.runs],
            indent="  ",
            wide=True,
        )
