"""The commands that plan, start and steer runs: `plan`, `apply`, `evacuate`, `drain`, `failback`, `rebalance`, `approve`, `abort`, `resume-run`."""

from collections.abc import Callable
from pathlib import Path
from typing import Annotated

import typer

from failover.cli import exit_codes, render
from failover.cli.app import (
    MOVE_PANEL,
    Applications,
    ConnectionDrain,
    DomainArgument,
    KeepRunning,
    Output,
    Overrides,
    Policies,
    Reason,
    State,
    TakeOver,
    WaitOption,
    Yes,
    app,
)
from failover.cli.commands.move_factory import (
    AcceptLoss,
    Discard,
    MoveCommand,
    connection_fields,
    run_command,
    volume_fields,
)
from failover.cli.directories import Place, place_of
from failover.cli.exit_codes import Stop
from failover.model import api

KINDS = ("evacuation", "drain", "failback", "steering")
RunArgument = Annotated[
    str,
    typer.Argument(
        metavar="RUN",
        help="A run's ID, its domain, or `last`. Not needed if only one run is possible.",
        show_default=False,
    ),
]
MovesOption = Annotated[
    int,
    typer.Option(
        "--moves",
        min=0,
        max=100_000,
        help="Move at most this many replicas (default: `rebalanceMoves` in the policy's `guards`).",
    ),
]


@app.command(rich_help_panel=MOVE_PANEL)
def plan(
    domain: DomainArgument = "",
    of_run: Annotated[
        str,
        typer.Option(
            "--run", metavar="RUN", help="Show the plan of this run, e.g. of one that waits for approval."
        ),
    ] = "",
    kind: Annotated[str, typer.Option("--kind", help=f"{', '.join(KINDS)}.")] = KINDS[0],
    assume_down: Annotated[
        str,
        typer.Option(
            "--assume-down",
            metavar="DOMAIN[,DOMAIN]",
            help="Plan as if these domains were down. The plan cannot be applied.",
        ),
    ] = "",
    rebalance: Annotated[
        bool, typer.Option("--rebalance", help="Show what `failover rebalance` would move.")
    ] = False,
    moves: MovesOption = 0,
    out: Annotated[Path | None, typer.Option("--out", help="Save the plan for `failover apply`.")] = None,
    detailed_exitcode: Annotated[
        bool, typer.Option("--detailed-exitcode", help="Exit with 2 if the plan has changes.")
    ] = False,
    override: Overrides = None,
    application: Applications = None,
    connection_drain: ConnectionDrain = None,
    keep_running: KeepRunning = False,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Show what would be moved away from a domain, and why. Changes nothing.

    The exit code is 4 if a safety rule refuses the plan.
    On the machine of a controller that reads a folder, `--policies` shows the plan by another folder.
    """
    from failover.cli.named_folder import warn_if_unused
    from failover.cli.planfile import write_plan
    from failover.cli.run_plan import plan_of_run, plan_only
    from failover.cli.suggestions import one_of
    from failover.cli.views.plan import show_plan

    place = place_of(state, policies)
    if sum(map(bool, (of_run, domain, assume_down, rebalance))) != 1:
        raise Stop(exit_codes.USAGE, "specify exactly one of DOMAIN, --run, --assume-down or --rebalance")
    if of_run and (keep_running or connection_drain is not None):
        raise Stop(
            exit_codes.USAGE,
            "--run shows an existing run's plan, which --keep-running and --connection-drain cannot change",
        )
    if of_run:
        answer = plan_of_run(place, of_run)
        warn_if_unused(place)
    else:
        request = api.Planning(
            kind="rebalance" if rebalance else one_of("--kind", kind, KINDS),
            domain=domain,
            overrides=override or [],
            applications=application or [],
            assume_down=[text.strip() for text in assume_down.split(",") if text.strip()],
            moves=moves,
            **connection_fields(connection_drain, keep_running=keep_running),
        )
        answer = plan_only(place, request, by_named_folder=True)
    show_plan(answer, output)
    if out is not None:
        write_plan(answer, out)
    if answer["refusals"]:
        raise Stop(exit_codes.REFUSED)
    if detailed_exitcode and not answer["empty"]:
        raise Stop(exit_codes.CHANGES_PENDING)


@app.command(rich_help_panel=MOVE_PANEL)
def apply(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="A plan that `plan --out` saved.")],
    reason: Reason = "",
    yes: Yes = False,
    wait: WaitOption = True,
    state: State = None,
    policies: Policies = None,
    take_over: TakeOver = False,
) -> None:
    """Carry out a plan that `failover plan --out` saved, if its assumptions still hold."""
    from failover.cli.client.sending import command
    from failover.cli.planfile import read_plan
    from failover.cli.run_plan import confirm, finish
    from failover.cli.views.plan import domain_of, show_plan

    saved = read_plan(file)
    place = place_of(state, policies, take_over)
    show_plan({**saved, "empty": not saved["plan"]["steps"], "refusals": []}, render.Format.TABLE)
    confirm(place, domain_of(saved["plan"]), yes=yes)
    answer = command(place, api.APPLY, api.Applying(plan=saved["plan"], hash=saved["hash"], reason=reason))
    raise Stop(finish(place, answer, wait=wait))


@app.command(rich_help_panel=MOVE_PANEL)
@run_command
def evacuate(
    move: MoveCommand,
    domain: DomainArgument,
    reason: Reason = "",
    override: Overrides = None,
    application: Applications = None,
    accept_loss: AcceptLoss = False,
    discard: Discard = False,
) -> int:
    """Move replicas and traffic away from a domain that no longer serves clients."""
    return move(
        api.Planning(
            kind="evacuation",
            domain=domain,
            reason=reason,
            overrides=override or (),
            applications=application or (),
            **volume_fields(accept_loss=accept_loss, discard=discard),
        )
    )


@app.command(rich_help_panel=MOVE_PANEL)
@run_command
def drain(
    move: MoveCommand,
    domain: DomainArgument,
    reason: Reason = "",
    override: Overrides = None,
    application: Applications = None,
    connection_drain: ConnectionDrain = None,
    keep_running: KeepRunning = False,
    discard: Discard = False,
) -> int:
    """Move replicas and traffic away from a healthy domain, e.g. for maintenance."""
    return move(
        api.Planning(
            kind="drain",
            domain=domain,
            reason=reason,
            overrides=override or (),
            applications=application or (),
            **connection_fields(connection_drain, keep_running=keep_running),
            **volume_fields(discard=discard),
        )
    )


@app.command(rich_help_panel=MOVE_PANEL)
@run_command
def failback(
    move: MoveCommand,
    domain: DomainArgument,
    reason: Reason = "",
    override: Overrides = None,
    application: Applications = None,
    connection_drain: ConnectionDrain = None,
    discard: Discard = False,
) -> int:
    """Return replicas and traffic to a domain that is healthy again."""
    return move(
        api.Planning(
            kind="failback",
            domain=domain,
            reason=reason,
            overrides=override or (),
            applications=application or (),
            **connection_fields(connection_drain),
            **volume_fields(discard=discard),
        )
    )


@app.command(rich_help_panel=MOVE_PANEL)
@run_command
def rebalance(
    move: MoveCommand,
    reason: Reason = "",
    moves: MovesOption = 0,
    override: Overrides = None,
    application: Applications = None,
    connection_drain: ConnectionDrain = None,
) -> int:
    """Redistribute running replicas according to the current placement rules."""
    return move(
        api.Planning(
            kind="rebalance",
            reason=reason,
            overrides=override or (),
            applications=application or (),
            moves=moves,
            **connection_fields(connection_drain),
        )
    )


@app.command(rich_help_panel=MOVE_PANEL)
def approve(
    run: RunArgument = "",
    reason: Reason = "",
    yes: Yes = False,
    wait: WaitOption = True,
    state: State = None,
    policies: Policies = None,
    take_over: TakeOver = False,
) -> None:
    """Show the plan of a run that waits for approval, and start it."""
    from failover.cli.actions.history import choose_run
    from failover.cli.run_plan import confirm, plan_of_run
    from failover.cli.views.plan import domain_of, show_plan

    place = place_of(state, policies, take_over)
    run = choose_run(place, run, ["awaiting-approval"], "waits for approval")
    answer = plan_of_run(place, run)
    if answer["run"]["state"] != "awaiting-approval":
        raise Stop(exit_codes.USAGE, f"run {run} is not waiting for approval: it is {answer['run']['state']}")
    show_plan(answer, render.Format.TABLE)
    confirm(place, domain_of(answer["plan"]), yes=yes)
    _act_on_run(api.APPROVE, api.Approving(run=run, reason=reason, hash=answer["hash"]), place, wait=wait)


def _act_on_run[Q: api.OnRun](route: api.Route[Q], request: Q, place: Place, *, wait: bool) -> None:
    from failover.cli.actions.history import journal_head
    from failover.cli.client.sending import command
    from failover.cli.run_plan import finish

    head = journal_head(place)
    answer = command(place, route, request, after=head)
    if answer.get("note"):
        render.print_message(str(answer["note"]))
    raise Stop(finish(place, answer, wait=wait, verb=route.name, after=head))


def _make_run_action(
    route: api.Route[api.OnRun], states: tuple[str, ...], described: str
) -> Callable[..., None]:
    def act_on_run(
        run: RunArgument = "",
        reason: Reason = "",
        wait: WaitOption = True,
        state: State = None,
        policies: Policies = None,
        take_over: TakeOver = False,
        # These commands never ask. A person who types `--yes` out of habit must not lose seconds to an error.
        yes: Annotated[bool, typer.Option("--yes", "-y", hidden=True)] = False,
    ) -> None:
        from failover.cli.actions.history import choose_run
        from failover.cli.policy_source import secrets_for_run

        place, typed = place_of(state, policies, take_over), run
        if (run := choose_run(place, typed, states, described)) != typed:
            render.print_message(f"{route.name} {run}")
        request = api.OnRun(run=run, reason=reason)
        if route is api.RESUME_RUN and (found := secrets_for_run(place, run)):
            request = api.OnRun(run=run, reason=reason, secrets=found)
        _act_on_run(route, request, place, wait=wait)

    return act_on_run


app.command(
    "abort",
    rich_help_panel=MOVE_PANEL,
    help="Stop a run for good at the next safe point. Replicas that it added stay.",
)(_make_run_action(api.ABORT, ("awaiting-approval", "running", "halted"), "can be aborted"))
app.command(
    "resume-run",
    rich_help_panel=MOVE_PANEL,
    help="Continue a run that is halted, or whose controller is gone.",
)(_make_run_action(api.RESUME_RUN, ("running", "halted"), "can be resumed"))
