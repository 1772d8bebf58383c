"""The read-only commands: `status`, `explain`, `history`, `audit`, `probe`."""

import sys
from datetime import UTC, datetime
from typing import Annotated

import typer

from failover.cli import render
from failover.cli.app import LOOK_PANEL, Output, Policies, State, app, audit_app
from failover.cli.directories import place_of, place_of_files
from failover.cli.exit_codes import Stop
from failover.cli.periods import parse_moment


@app.command(rich_help_panel=LOOK_PANEL)
def status(
    name: Annotated[
        str,
        typer.Argument(
            metavar="APPLICATION|DOMAIN",
            help="Show only what concerns this one. Default: the whole fleet.",
            show_default=False,
        ),
    ] = "",
    state: State = None,
    output: Output = render.Format.TABLE,
    watch: Annotated[bool, typer.Option("-w", "--watch", help="Keep updating until Ctrl-C.")] = False,
    exit_code: Annotated[
        bool, typer.Option("--exit-code", help="Exit with 3 if something is not healthy.")
    ] = False,
) -> None:
    """Show current problems, runs in progress, and decisions that wait for you. Works without a controller too."""
    from failover.cli.actions.status import status as show

    show(place_of(state, only_reads=True), output=output, watch=watch, exit_code=exit_code, name=name)


@app.command(rich_help_panel=LOOK_PANEL)
def explain(
    name: Annotated[str, typer.Argument(metavar="DOMAIN|APPLICATION")],
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Explain the health of a domain or an application: every vote, the rules, and what would change the verdict."""
    from failover.cli.actions.status import authenticated_user, read_status
    from failover.cli.views.explain import explain as write
    from failover.store.status_reading import explain_status_errors

    place = place_of(state, only_reads=True)
    found = read_status(place)
    with explain_status_errors():
        write(found, name, output, authenticated_user(place))


@app.command(rich_help_panel=LOOK_PANEL)
def history(
    context: typer.Context,
    state: State = None,
    output: Output = render.Format.TABLE,
    limit: Annotated[
        int,
        typer.Option(
            "--limit", "-n", min=1, max=1000, help="Only the newest N. With --since, all by default."
        ),
    ] = 20,
    since: Annotated[
        str | None,
        typer.Option(
            "--since",
            metavar="WHEN",
            help="Only from then on: 12h, 90d, today, yesterday, 04:55, 2026-10-01 or 2026-10-01T22:00 (UTC).",
        ),
    ] = None,
    incidents: Annotated[bool, typer.Option("--incidents", help="List incidents instead of runs.")] = False,
) -> None:
    """List past runs or incidents, the newest last."""
    start = None if since is None else parse_moment(since, datetime.now(UTC))
    source = context.get_parameter_source("limit")
    if start is not None and source is not None and source.name == "DEFAULT":
        limit = sys.maxsize
    if incidents:
        from failover.cli.actions.incidents import show_incidents

        show_incidents(place_of(state, only_reads=True), limit, output, start)
    else:
        from failover.cli.actions.history import show_history

        show_history(place_of(state, only_reads=True), limit, output, start)


@audit_app.command("verify")
def audit_verify(
    state: State = None,
    anchor: Annotated[
        list[str] | None,
        typer.Option(
            "--anchor",
            metavar="SEQUENCE:HASH",
            help="Check that the journal still contains this entry: a `head` value that this command printed earlier (repeatable).",
        ),
    ] = None,
) -> None:
    """Check the hash chain of the journal, and report the first entry that breaks it.

    Removing the journal's newest entries goes unnoticed unless you save the printed `head` (the newest
    entry's number and hash) and pass it to a later `audit verify --anchor`.
    """
    from failover.cli.actions.history import verify_chain

    verify_chain(place_of(state, only_reads=True), list(anchor or ()))


@audit_app.command("show")
def audit_show(
    state: State = None,
    output: Output = render.Format.TABLE,
    run: Annotated[str | None, typer.Option("--run", metavar="RUN", help="Only this run.")] = None,
    limit: Annotated[int, typer.Option("--limit", "-n", min=1, max=100_000)] = 50,
) -> None:
    """List journal entries: who changed what, when and why."""
    from failover.cli.actions.history import show_audit

    show_audit(place_of(state, only_reads=True), run, limit, output)


@app.command(rich_help_panel=LOOK_PANEL)
def probe(policies: Policies = None, output: Output = render.Format.TABLE) -> None:
    """Run every probe once from this machine. Exit with 3 if something does not answer."""
    from failover.cli.actions.probe import probe_all

    raise Stop(probe_all(place_of_files(None, policies), output))
