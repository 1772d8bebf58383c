"""The command `report`."""

from enum import StrEnum
from typing import Annotated

import typer

from failover.cli import render
from failover.cli.app import LOOK_PANEL, State, app
from failover.cli.directories import place_of


class ReportFormat(StrEnum):
    """The values of `report -o`."""

    TABLE = "table"
    WIDE = "wide"
    JSON = "json"
    YAML = "yaml"
    HTML = "html"


ReportOutput = Annotated[
    ReportFormat,
    typer.Option("-o", "--output", help="table, wide, json, yaml, or html: one file that opens offline."),
]


@app.command(rich_help_panel=LOOK_PANEL)
def report(
    run: Annotated[
        str | None,
        typer.Argument(
            metavar="RUN",
            help="A run, `last` for the last run, or an incident. By default, the latest incident.",
        ),
    ] = None,
    state: State = None,
    output: ReportOutput = ReportFormat.TABLE,
) -> None:
    """Report on an incident (who was hurt, causes, timeline) or on a run (phases, replicas, DNS records)."""
    from failover.cli.actions import history, incidents
    from failover.status.incident_rows import INCIDENT_PREFIX

    place = place_of(state)
    if run is None or run.startswith(INCIDENT_PREFIX):
        if output is ReportFormat.HTML:
            incidents.write_incident_page(place, run)
        else:
            incidents.show_incident_report(place, run, render.Format(output))
    elif output is ReportFormat.HTML:
        history.write_report_page(place, run)
    else:
        history.show_report(place, run, render.Format(output))
