"""The commands about drills: `drill run`, `list`, `report` and `stop`."""

from typing import Annotated

import typer

from failover.cli import render
from failover.cli.app import DryRun, Output, Reason, State, Yes, drill_app
from failover.cli.commands.report import ReportFormat, ReportOutput
from failover.cli.directories import place_of
from failover.cli.exit_codes import Stop
from failover.model import api


@drill_app.command("run")
def drill_run(
    name: Annotated[
        str,
        typer.Argument(
            metavar="[NAME]", help="Name of a Drill in the policy; required if there are several."
        ),
    ] = "",
    domain: Annotated[
        str,
        typer.Option(
            "--domain",
            metavar="DOMAIN",
            help="Which of the drill's failure domains to test. Default: the next in the rotation.",
        ),
    ] = "",
    dry_run: DryRun = False,
    yes: Yes = False,
    reason: Reason = "",
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Run a drill now and wait for its result.

    Exit with 0 if it passed, 3 if it failed, 4 if it is refused, 5 if it was stopped.
    """
    from failover.cli.run_drill import run_drill

    request = api.Drilling(name=name, domain=domain, reason=reason)
    raise Stop(run_drill(place_of(state), request, yes=yes, dry_run=dry_run, output=output))


@drill_app.command("list")
def drill_list(
    state: State = None,
    output: Output = render.Format.TABLE,
    limit: Annotated[int, typer.Option("--limit", "-n", min=1, max=2000)] = 20,
) -> None:
    """List the drills of the last year with their outcomes, the newest last."""
    from failover.cli.actions.drills import list_drills

    list_drills(place_of(state), limit, output)


@drill_app.command("report")
def drill_report(
    drill: Annotated[
        str,
        typer.Argument(
            metavar="[ID|NAME|last]",
            help="A drill ID, a Drill name (for its latest drill), or `last` (the latest of all).",
        ),
    ] = "last",
    state: State = None,
    output: ReportOutput = ReportFormat.TABLE,
) -> None:
    """Show a drill's outcome, measured times, objectives and limits.

    `-o html` writes a file for an auditor.
    """
    from failover.cli.actions.drills import find_report, write_drill_page
    from failover.cli.views.drills import show_drill

    made = find_report(place_of(state), drill)
    if output is ReportFormat.HTML:
        write_drill_page(made)
    else:
        show_drill(made, render.Format(output))


@drill_app.command("stop")
def drill_stop(reason: Reason = "", state: State = None, output: Output = render.Format.TABLE) -> None:
    """Stop the current drill and fail back. The drill ends as `stopped`."""
    from failover.cli.run_drill import stop_drill

    stop_drill(place_of(state), reason, output)
