"""The commands about databases: `database status`, `switch`, `promote` and `rejoin`."""

import sys
from typing import Annotated

import typer

from failover.cli import exit_codes, render
from failover.cli.app import Output, Overrides, Reason, State, database_app
from failover.cli.commands.move_factory import MoveCommand, run_command
from failover.cli.directories import place_of
from failover.cli.exit_codes import Stop
from failover.model import api

DatabaseArgument = Annotated[str, typer.Argument(metavar="DATABASE")]
To = Annotated[str, typer.Option("--to", metavar="CLUSTER", help="The database member to make primary.")]


@database_app.command("status")
def database_status(
    name: Annotated[str, typer.Argument(metavar="[DATABASE]", help="Default: all.")] = "",
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Show each database's writer and the recovery point of each standby database."""
    from failover.cli.actions.status import read_status
    from failover.cli.views.databases import show_databases

    show_databases(read_status(place_of(state)), name, output)


@database_app.command("switch")
@run_command
def database_switch(
    move: MoveCommand, name: DatabaseArgument, to: To, reason: Reason = "", override: Overrides = None
) -> int:
    """Switch over to another writer without losing data.

    Applications that must be served in the writer's region (`beside: true`) move with the writer.
    The writer stays in its new cluster until the next switchover.
    """
    return move(api.Planning(kind="switch", domain=name, cluster=to, reason=reason, overrides=override or ()))


@database_app.command("promote")
@run_command
def database_promote(
    move: MoveCommand,
    name: DatabaseArgument,
    to: To,
    accept_loss: Annotated[
        bool,
        typer.Option("--accept-loss", help="Accept that writes after the plan's recovery point may be lost."),
    ] = False,
    reason: Reason = "",
    override: Overrides = None,
) -> int:
    """Promote a standby database after the writer was lost."""
    if not accept_loss:
        sentence = (
            "a promotion may lose writes made after the recovery point that `failover "
            "database status` shows. Add --accept-loss to continue"
        )
        raise Stop(exit_codes.USAGE, sentence)
    return move(
        api.Planning(
            kind="switch", domain=name, cluster=to, accept_loss=True, reason=reason, overrides=override or ()
        )
    )


@database_app.command("rejoin")
@run_command
def database_rejoin(
    move: MoveCommand,
    name: DatabaseArgument,
    member: Annotated[
        str,
        typer.Option(
            "--member",
            metavar="CLUSTER",
            help="Cluster of the old primary to rejoin, if there are several old primaries.",
        ),
    ] = "",
    discard: Annotated[
        bool,
        typer.Option(
            "--discard", help="Erase the old primary's writes that the current primary does not have."
        ),
    ] = False,
    print_commands: Annotated[
        bool,
        typer.Option(
            "--print-commands",
            help="Only print the commands that rebuild the old primary as a standby database.",
        ),
    ] = False,
    watch: Annotated[
        bool,
        typer.Option(
            "--watch",
            help="Wait until the old primary replicates from the current primary. Without --discard, change nothing.",
        ),
    ] = False,
    reason: Reason = "",
    override: Overrides = None,
) -> int:
    """Turn an old writer into a standby database.

    If the old writer must be rebuilt by hand, `rejoin` prints the commands for you to run.
    In a terminal, `rejoin` waits until the rebuilt database replicates.
    """
    from failover.cli.actions.rebuilding import is_cloned_by_hand, watch_member
    from failover.cli.run_plan import plan_only
    from failover.cli.views.rebuilding import show_commands

    name = name.removeprefix("database/")
    request = api.Planning(
        kind="rejoin",
        domain=name,
        cluster=member,
        accept_loss=discard or print_commands,
        reason=reason,
        overrides=override or (),
    )
    if print_commands:
        show_commands(plan_only(move.place, request), move.output)
        return _watch_manual_rebuild(move, name, member) if watch else exit_codes.DONE
    if watch and not discard:
        return watch_member(move.place, name, member)
    code = move(request)
    attended = move.wait and move.output is render.Format.TABLE and sys.stdin.isatty() and sys.stdout.isatty()
    if (
        code == exit_codes.REFUSED
        and discard
        and (watch or attended)
        and not move.dry_run
        and is_cloned_by_hand(move.place, name, member)
    ):
        return _watch_manual_rebuild(move, name, member)
    return code


def _watch_manual_rebuild(move: MoveCommand, name: str, member: str) -> int:
    from failover.cli.actions.rebuilding import watch_member

    render.print_message(
        "\nType those commands in another terminal. This terminal watches the result; Ctrl-C only stops watching."
    )
    return watch_member(move.place, name, member)
