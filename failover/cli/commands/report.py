"""The command `report`."""

from enum import StrEnum
from typing import Annotated

import typer

from failover.cli import exit_codes, render
from failover.cli.app import LOOK_PANEL, State, app
from failover.cli.directories import place_of
from failover.cli.exit_codes import Stop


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
    fleet: Annotated[
        bool,
        typer.Option(
            "--fleet",
            help="Report on the whole fleet over a period: objectives, forecasts, drills, incidents.",
        ),
    ] = False,
    since: Annotated[
        str | None,
        typer.Option(
            "--since",
            metavar="WHEN",
            help="With --fleet: the start, such as 30d or 2026-10-01. Default: 90 days before the end.",
        ),
    ] = None,
    until: Annotated[
        str | None,
        typer.Option(
            "--until",
            metavar="WHEN",
            help="With --fleet: the end. A date means its first second, in UTC. Default: now.",
        ),
    ] = None,
    state: State = None,
    output: ReportOutput = ReportFormat.TABLE,
) -> None:
    """Report on an incident (who was hurt, causes, timeline), on a run, or on the fleet for an auditor."""
    from failover.cli.actions import history, incidents
    from failover.status.incident_rows import INCIDENT_PREFIX

    if fleet and run is not None:
        raise Stop(exit_codes.USAGE, "--fleet reports on every application: leave out the run or incident")
    if not fleet and (since is not None or until is not None):
        raise Stop(exit_codes.USAGE, "--since and --until set the period of the fleet's report: add --fleet")
    place = place_of(state, only_reads=True)
    if fleet:
        from failover.cli.actions.fleet_report import read_fleet_report, write_fleet_page
        from failover.cli.views.fleet_report import show_fleet_report

        made = read_fleet_report(place, since, until)
        if output is ReportFormat.HTML:
            write_fleet_page(made)
        else:
            show_fleet_report(made, render.Format(output))
    elif run is None or run.startswith(INCIDENT_PREFIX):
        if output is ReportFormat.HTML:
            incidents.write_incident_page(place, run)
        else:
            incidents.show_incident_report(place, run, render.Format(output))
    elif output is ReportFormat.HTML:
        history.write_report_page(place, run)
    else:
        history.show_report(place, run, render.Format(output))
