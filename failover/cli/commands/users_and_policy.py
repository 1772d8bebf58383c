"""The commands for remote users: `login`, `logout`, `whoami`, `user add`, and `policy diff`, `suggest`, `push`, `get`,
`history`, `rollback`.
"""

from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from failover.cli import advice, render
from failover.cli.app import SETUP_PANEL, Output, Policies, Reason, State, Yes, app, policy_app, user_app
from failover.cli.directories import Place, place_of
from failover.cli.exit_codes import Stop
from failover.model.user import Role

Folder = Annotated[
    Path | None,
    typer.Argument(
        metavar="DIRECTORY", help="Policy directory [$FAILOVER_POLICIES, ./policies].", show_default=False
    ),
]
OnlyCheck = Annotated[bool, typer.Option("--dry-run", help="Validate and show the diff, but change nothing.")]
UndoTeamPush = Annotated[
    list[str] | None,
    typer.Option(
        "--undo-team-push",
        metavar="APPLICATION",
        help="Discard the version of this application that its team pushed with `failover app deploy` (repeatable).",
    ),
]


def _with_folder(state: Path | None, directory: Path | None) -> Place:
    advice.remember("--policies", str(directory or ""))
    return replace(place_of(state, directory), named=True)


@app.command(rich_help_panel=SETUP_PANEL)
def login(
    controller: Annotated[
        list[str] | None,
        typer.Option(
            "--controller",
            metavar="URL",
            help="Controller address (repeatable), if you have no client file yet.",
        ),
    ] = None,
    ca_file: Annotated[
        Path | None, typer.Option("--ca-file", help="CA of the controllers' certificates.")
    ] = None,
    issuer: Annotated[
        str, typer.Option("--issuer", metavar="NAME", help="The Issuer, if the policy has several.")
    ] = "",
    id_token_file: Annotated[
        Path | None,
        typer.Option(
            "--id-token-file", help="Use this ID token instead of the device flow; - is the standard input."
        ),
    ] = None,
) -> None:
    """Sign in at your identity provider, and save the session in the client file."""
    from failover.cli.login import login as sign_in

    sign_in(controller or (), ca_file, issuer, id_token_file)


@app.command(rich_help_panel=SETUP_PANEL)
def logout() -> None:
    """Remove the session from the client file."""
    from failover.cli.login import logout as sign_out

    sign_out()


@app.command(rich_help_panel=SETUP_PANEL)
def whoami(state: State = None, output: Output = render.Format.TABLE) -> None:
    """Show as whom the controllers know you, with your roles and their expiry."""
    from failover.cli.login import whoami as show

    show(place_of(state), output)


@user_app.command("add")
def user_add(
    name: Annotated[str, typer.Argument(metavar="NAME")],
    role: Annotated[Role | None, typer.Option("--role", help="viewer, responder or admin.")] = None,
    controller: Annotated[
        list[str] | None,
        typer.Option(
            "--controller",
            metavar="URL",
            help="Controller address, https://… (repeatable). Default: the addresses in your own client file.",
        ),
    ] = None,
    ca_file: Annotated[
        Path | None, typer.Option("--ca-file", help="CA of the controllers' certificates.")
    ] = None,
    application: Annotated[
        list[str] | None,
        typer.Option(
            "--application", "-a", help="Allow the user to change only this application (repeatable)."
        ),
    ] = None,
    expires: Annotated[
        str,
        typer.Option(
            "--expires",
            metavar="WHEN",
            help="When the user's token expires: a date, or a duration such as 30d.",
        ),
    ] = "",
    rotate: Annotated[bool, typer.Option("--rotate", help="Give an existing user a second token.")] = False,
    break_glass: Annotated[
        bool, typer.Option("--break-glass", help="Keep the user for emergencies, and announce each use.")
    ] = False,
    out: Annotated[Path | None, typer.Option("--out", help="The client file. Default: NAME.config.")] = None,
    policies: Policies = None,
) -> None:
    """Add a User document to the policies, and write a client file to give to that user."""
    from failover.cli.users import add_user

    add_user(
        place_of(None, policies),
        name,
        role=role,
        controllers=controller or (),
        ca_file=ca_file,
        applications=application or (),
        expires=expires,
        rotate=rotate,
        break_glass=break_glass,
        out=out,
    )


@policy_app.command("diff")
def policy_diff(
    directory: Folder = None,
    check_objectives: Annotated[
        bool,
        typer.Option(
            "--check-objectives", help="Exit with 3 if an objective would be lost, and otherwise with 0."
        ),
    ] = False,
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Show how a folder differs from the controller's policy, the consequences of a push, and each objective before and after.

    Exit with 2 if the folder differs from the controller's policy.
    """
    from failover.cli.pushing import diff

    raise Stop(diff(_with_folder(state, directory), output, check_objectives=check_objectives))


@policy_app.command("suggest")
def policy_suggest(
    directory: Folder = None,
    application: Annotated[str, typer.Option("--application", "-a", help="Only this application.")] = "",
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Print the lines that bring the policy up to date with the workloads in the clusters, as a patch. Changes nothing."""
    from failover.cli.actions.policy_suggestions import suggest

    suggest(place_of(state, directory), application, output)


@policy_app.command("push")
def policy_push(
    directory: Folder = None,
    reason: Reason = "",
    yes: Yes = False,
    dry_run: OnlyCheck = False,
    restore_tokens: Annotated[
        bool, typer.Option("--restore-tokens", help="Allow restoring tokens that an earlier push revoked.")
    ] = False,
    undo_team_push: UndoTeamPush = None,
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Make a folder the controller's active policy.

    Validates the folder here and at the controller, shows the changes and their consequences, and asks first. Deploys nothing.
    """
    from failover.cli.pushing import push

    push(
        _with_folder(state, directory),
        reason=reason,
        yes=yes,
        dry_run=dry_run,
        restores_tokens=restore_tokens,
        undoes=undo_team_push or (),
        output=output,
    )


@policy_app.command("get")
def policy_get(
    directory: Folder = None,
    revision: Annotated[
        int, typer.Option("--revision", min=0, help="Get this earlier revision.", show_default=False)
    ] = 0,
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Write the controller's policy files into an empty folder, or with `-o json` print the files and the rendered manifests."""
    from failover.cli.pushing import get

    get(_with_folder(state, directory), revision, output)


@policy_app.command("history")
def policy_history(state: State = None, output: Output = render.Format.TABLE) -> None:
    """List the revisions of the policy, the newest last."""
    from failover.cli.pushing import history

    history(place_of(state), output)


@policy_app.command("rollback")
def policy_rollback(
    revision: Annotated[
        int,
        typer.Argument(metavar="REVISION", min=0, help="Default: the previous revision.", show_default=False),
    ] = 0,
    reason: Reason = "",
    yes: Yes = False,
    dry_run: OnlyCheck = False,
    undo_team_push: UndoTeamPush = None,
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Reactivate an earlier policy revision, after showing the consequences.

    A rollback keeps the current users and access tokens, even if the earlier revision listed others.
    """
    from failover.cli.pushing import rollback

    rollback(
        place_of(state),
        revision,
        reason=reason,
        yes=yes,
        dry_run=dry_run,
        undoes=undo_team_push or (),
        output=output,
    )
