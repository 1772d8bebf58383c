"""The commands by which a team ships its own application: `app deploy`, `diff`, `history` and `rollback`."""

from pathlib import Path
from typing import Annotated

import typer

from failover.cli import render
from failover.cli.app import Output, Overrides, Reason, State, WaitOption, Yes, team_app
from failover.cli.commands.deploy import AdoptObjects, AllAtOnce, Replace, Strict, deploy_overrides
from failover.cli.directories import place_of
from failover.cli.exit_codes import Stop
from failover.model import api

Repository = Annotated[
    Path, typer.Argument(metavar="PATH", help="The folder with the team's Application, or its file.")
]
TeamApplication = Annotated[str, typer.Argument(metavar="APPLICATION")]
TeamDryRun = Annotated[
    bool, typer.Option("--dry-run", help="Validate and show the diff, but change nothing.")
]


@team_app.command("deploy")
def app_deploy(
    path: Repository = Path(),
    reason: Reason = "",
    adopt: AdoptObjects = False,
    replace: Replace = None,
    all_at_once: AllAtOnce = False,
    override: Overrides = None,
    strict: Strict = False,
    yes: Yes = False,
    dry_run: TeamDryRun = False,
    wait: WaitOption = True,
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Validate, push and deploy one application from its team's repository, and follow the rollout."""
    from failover.cli.team_pushing import TeamDeploy

    request = api.Planning(
        kind="deploy",
        reason=reason,
        overrides=deploy_overrides(override, adopt=adopt, all_at_once=all_at_once),
        strict=strict,
        replace=replace or (),
    )
    shipment = TeamDeploy(
        place=place_of(state), request=request, yes=yes, dry_run=dry_run, wait=wait, output=output
    )
    raise Stop(shipment.from_repository(path))


@team_app.command("diff")
def app_diff(path: Repository = Path(), state: State = None, output: Output = render.Format.TABLE) -> None:
    """Validate a team's application files, and compare them with the version that the controller has.

    Exit with 2 if the local files differ from the controller's version.
    """
    from failover.cli.team_pushing import diff

    raise Stop(diff(place_of(state), path, output))


@team_app.command("history")
def app_history(
    application: TeamApplication, state: State = None, output: Output = render.Format.TABLE
) -> None:
    """List the last 20 pushes of one application, the newest last."""
    from failover.cli.team_pushing import history

    history(place_of(state), application, output)


@team_app.command("rollback")
def app_rollback(
    application: TeamApplication,
    revision: Annotated[
        int,
        typer.Argument(metavar="REVISION", min=0, help="Default: the previous revision.", show_default=False),
    ] = 0,
    reason: Reason = "",
    replace: Replace = None,
    all_at_once: AllAtOnce = False,
    override: Overrides = None,
    yes: Yes = False,
    dry_run: TeamDryRun = False,
    wait: WaitOption = True,
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Push and deploy an earlier revision of one application again."""
    from failover.cli.team_pushing import TeamDeploy

    overrides = deploy_overrides(override, all_at_once=all_at_once)
    request = api.Planning(kind="deploy", reason=reason, overrides=overrides, replace=replace or ())
    shipment = TeamDeploy(
        place=place_of(state), request=request, yes=yes, dry_run=dry_run, wait=wait, output=output
    )
    raise Stop(shipment.from_revision(application, revision))
