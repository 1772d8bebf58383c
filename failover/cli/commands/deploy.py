"""The commands about an application's objects in its clusters: `deploy`, `sync`, `delete`, `prune`, `diff`, `get`."""

from typing import Annotated, Any

import typer

from failover.cli import render
from failover.cli.app import (
    DEPLOY_PANEL,
    MOVE_PANEL,
    ConnectionDrain,
    KubeconfigOption,
    Output,
    Overrides,
    Policies,
    Reason,
    State,
    WithData,
    app,
)
from failover.cli.commands.move_factory import MoveCommand, connection_fields, run_command
from failover.cli.directories import Place, own_kubeconfig, place_of
from failover.cli.exit_codes import CHANGES_PENDING, REFUSED, USAGE, Stop
from failover.model import api

ApplicationNames = Annotated[
    list[str] | None,
    typer.Argument(metavar="APPLICATION", help="Default: all applications with manifests."),
]
AdoptObjects = Annotated[
    bool,
    typer.Option("--adopt", help="Adopt objects of the same name that failover did not create."),
]
Replace = Annotated[
    list[str] | None,
    typer.Option(
        "--replace",
        metavar="KIND/NAME",
        help="If an immutable field of this object has changed, delete and recreate the object, one cluster at a time.",
    ),
]
AllAtOnce = Annotated[
    bool,
    typer.Option(
        "--all-at-once",
        help="Change all clusters at once, even if the version fails its check. Default: one cluster first, then region by region.",
    ),
]
Strict = Annotated[
    bool,
    typer.Option(
        "--strict", help="Exit with an error if a change stays pending because a cluster does not answer."
    ),
]


@app.command(rich_help_panel=DEPLOY_PANEL)
@run_command
def deploy(
    move: MoveCommand,
    application: ApplicationNames = None,
    reason: Reason = "",
    adopt: AdoptObjects = False,
    replace: Replace = None,
    all_at_once: AllAtOnce = False,
    previous: Annotated[
        bool, typer.Option("--previous", help="Go back to the version that was deployed before the last.")
    ] = False,
    grant: Annotated[
        bool,
        typer.Option("--grant", help="First grant failover any missing permissions, using your kubeconfig."),
    ] = False,
    kubeconfig: KubeconfigOption = "",
    override: Overrides = None,
    strict: Strict = False,
) -> int:
    """Create and update an application's objects in all its clusters, and divide its replicas among them."""
    if kubeconfig and not grant:
        raise Stop(USAGE, "--kubeconfig requires --grant: the deploy itself uses failover's own credentials")
    request = api.Planning(
        kind="deploy",
        reason=reason,
        overrides=deploy_overrides(override, adopt=adopt, all_at_once=all_at_once),
        applications=application or (),
        strict=strict,
        previous=previous,
        replace=replace or (),
    )
    return move(request, grant_by=own_kubeconfig(kubeconfig) if grant else "")


@app.command(rich_help_panel=MOVE_PANEL)
@run_command
def sync(
    move: MoveCommand,
    application: Annotated[
        list[str] | None, typer.Argument(metavar="APPLICATION", help="All by default.")
    ] = None,
    reason: Reason = "",
    override: Overrides = None,
    connection_drain: ConnectionDrain = None,
) -> int:
    """Correct drift in DNS records, versions and replicas.

    With --dry-run, exit with 2 if there is drift.
    """
    return move(
        api.Planning(
            kind="sync",
            reason=reason,
            overrides=override or (),
            applications=application or (),
            **connection_fields(connection_drain),
        )
    )


@app.command(rich_help_panel=DEPLOY_PANEL)
@run_command
def delete(
    move: MoveCommand,
    application: Annotated[list[str], typer.Argument(metavar="APPLICATION")],
    reason: Reason = "",
    orphan: Annotated[
        bool, typer.Option("--orphan", help="Keep the objects, but stop managing them.")
    ] = False,
    with_data: WithData = False,
    override: Overrides = None,
    strict: Strict = False,
) -> int:
    """Delete an application's objects in all its clusters.

    In an unreachable cluster, the objects are deleted when it reconnects.
    """
    return move(
        api.Planning(
            kind="handover" if orphan else "deletion",
            reason=reason,
            overrides=[*(override or ()), *(["data"] if with_data else [])],
            applications=application,
            strict=strict,
        )
    )


@app.command(rich_help_panel=DEPLOY_PANEL)
@run_command
def prune(
    move: MoveCommand,
    application: ApplicationNames = None,
    cluster: Annotated[
        str,
        typer.Option(
            "--cluster",
            metavar="NAME",
            help="Delete the applications' objects from this cluster, after you have removed it from their `placement`.",
        ),
    ] = "",
    reason: Reason = "",
    with_data: WithData = False,
    override: Overrides = None,
    strict: Strict = False,
) -> int:
    """Delete objects that failover created but that are no longer in any manifest (`extra` in `failover get`)."""
    return move(
        api.Planning(
            kind="prune",
            cluster=cluster,
            reason=reason,
            overrides=[*(override or ()), *(["data"] if with_data else [])],
            applications=application or (),
            strict=strict,
        )
    )


@app.command(rich_help_panel=DEPLOY_PANEL)
def diff(
    application: ApplicationNames = None,
    adopt: AdoptObjects = False,
    replace: Replace = None,
    override: Overrides = None,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Show what `failover deploy` would change, using a server-side dry run. Exit with 2 if a cluster differs from the manifests."""
    from failover.cli.views.plan import show_plan

    answer = _plan_deploy(
        place_of(state, policies), application, deploy_overrides(override, adopt=adopt), replace
    )
    show_plan(answer, output, inspecting=True)
    if answer.get("differs", not answer["empty"]):
        raise Stop(CHANGES_PENDING)
    if answer["refusals"] or any(part["left_out"] for part in answer["plan"]["applications"]):
        raise Stop(REFUSED)


@app.command(rich_help_panel=DEPLOY_PANEL)
def get(
    application: ApplicationNames = None,
    owed: Annotated[
        bool,
        typer.Option(
            "--owed",
            help="Show the deploys and deletions that unreachable clusters missed. Contacts no cluster.",
        ),
    ] = False,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Show the state of an application's objects in each cluster.

    An object is ready, different from its manifest, missing, not managed by failover, or pending (waiting for a
    change that its cluster missed).
    """
    from failover.cli.actions.pending_objects import show_pending_objects
    from failover.cli.views.objects import show_objects

    if owed:
        show_pending_objects(place_of(state, policies), application or [], output)
        return
    # A Job with an unknown outcome refuses a deploy, and must not hide the table.
    answer = _plan_deploy(place_of(state, policies), application, ["job-unknown"])
    show_objects(answer["plan"], output)
    hidden = [part["left_out"] for part in answer["plan"]["applications"] if part["left_out"]]
    for refusal in (*(one for one in answer["refusals"] if one["code"] == "missing-rights"), *hidden):
        render.print_message(refusal["sentence"])


def _plan_deploy(
    place: Place, applications: list[str] | None, overrides: list[str], replace: list[str] | None = None
) -> dict[str, Any]:
    """Plan a deploy without starting it."""
    from failover.cli.run_plan import plan_only

    request = api.Planning(
        kind="deploy", overrides=overrides, applications=applications or (), replace=replace or (), looks=True
    )
    return plan_only(place, request)


def deploy_overrides(named: list[str] | None, *, adopt: bool = False, all_at_once: bool = False) -> list[str]:
    return [*(named or ()), *(["not-ours"] if adopt else []), *(["soak"] if all_at_once else [])]
