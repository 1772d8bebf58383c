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
    """Forecast the loss of each domain: what is automatic, what needs a person, and what capacity must stay free.

    With --policies, judge that folder instead of the active policy. Exit with 3 if an objective would be missed.
    """
    from failover.cli.actions.forecasting import forecast
    from failover.cli.views.survivability import show

    raise Stop(show(forecast(place_of(state, policies), domain or (), pairs=pairs), output))
