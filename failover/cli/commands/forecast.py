"""The command `survivability`, which forecasts what each loss would do."""

from typing import Annotated

import typer

from failover.cli import render
from failover.cli.app import LOOK_PANEL, Output, Policies, State, app
from failover.cli.directories import place_of
from failover.cli.exit_codes import Stop


@app.command(rich_help_panel=LOOK_PANEL)
def survivability(
    domain: Annotated[
        list[str] | None,
        typer.Argument(metavar="DOMAIN", help="Check only the loss of these failure domains. Default: all."),
    ] = None,
    pairs: Annotated[
        bool, typer.Option("--pairs", help="Also check the loss of two domains at once.")
    ] = False,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Check the effect of losing each domain now.

    Exit with 3 if an objective of the policy would be missed.
    """
    from failover.cli.client.sending import command
    from failover.cli.views.survivability import show
    from failover.model import api

    request = api.Surviving(domains=list(domain or ()), pairs=pairs)
    raise Stop(show(command(place_of(state, policies), api.SURVIVABILITY, request, read_only=True), output))
