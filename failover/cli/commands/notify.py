"""The commands for alerts and the live page: `notify test`, `dashboard`."""

from pathlib import Path
from typing import Annotated

import typer

from failover.cli import exit_codes, render
from failover.cli.app import (
    LOOK_PANEL,
    HealthAddress,
    LogFormat,
    Logs,
    Output,
    Policies,
    SessionKeyFile,
    State,
    app,
    notify_app,
)
from failover.cli.directories import place_of, state_directory
from failover.cli.exit_codes import Stop


@notify_app.command("test")
def notify_test(
    name: Annotated[
        str, typer.Argument(metavar="NAME", help="One notifier; all by default.", show_default=False)
    ] = "",
    hold: Annotated[
        int,
        typer.Option(
            "--hold", metavar="SECONDS", min=0, max=240, help="Time until the test alert is resolved."
        ),
    ] = 2,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Send a test alert from each controller, then resolve it.

    The alert may page somebody. Exit with 1 unless every receiver accepts both the alert and its resolution.
    """
    from failover.cli.actions.notify import try_notifiers

    raise Stop(try_notifiers(place_of(state, policies), name, hold_s=hold, output=output))


@app.command(rich_help_panel=LOOK_PANEL)
def dashboard(
    state: State = None,
    listen: Annotated[
        str,
        typer.Option(
            "--listen",
            metavar="HOST:PORT",
            help="Address to listen on. A non-loopback address requires TLS, and either a password or users in the policy.",
        ),
    ] = "127.0.0.1:7480",
    certificate: Annotated[Path | None, typer.Option("--tls-cert", help="Certificate chain, PEM.")] = None,
    key: Annotated[
        Path | None, typer.Option("--tls-key", help="Private key of the certificate, mode 0600.")
    ] = None,
    password_file: Annotated[
        Path | None,
        typer.Option("--password-file", help="File with the password that browsers must give, mode 0600."),
    ] = None,
    login: Annotated[
        bool,
        typer.Option(
            "--login", help="Require a user's token even on a loopback address, for example behind a proxy."
        ),
    ] = False,
    session_key: SessionKeyFile = None,
    opens: Annotated[
        bool,
        typer.Option(
            "--open", help="Serve nothing, but open the fleet's live page as the client file's user."
        ),
    ] = False,
    url: Annotated[
        str,
        typer.Option(
            "--url", help="With --open: the page's address, if not the one that the controller knows."
        ),
    ] = "",
    health: HealthAddress = "",
    log_format: Logs = LogFormat.TEXT,
) -> None:
    """Serve the live status page until Ctrl-C. The page is read-only, and works while the controller is down."""
    if opens:
        from failover.cli.login import open_live_page

        open_live_page(place_of(state, only_reads=True), url)
        return
    if url:
        raise Stop(exit_codes.USAGE, "--url needs --open")
    from failover.cli.processes import configure_process, run_dashboard

    configure_process(health, json_logs=log_format is LogFormat.JSON)
    run_dashboard(
        state_directory(state),
        listen=listen,
        certificate=certificate,
        key=key,
        password_file=password_file,
        login=login,
        session_key=session_key,
    )
