"""Defines the commands that restrict automation, and those that lift the restrictions.

`pause` and `resume` stop and restart automation. `cordon` and `uncordon` exclude and readmit a failure domain or a vantage.
`ack` ends a hold-down, the period in which a flapping cluster receives no replicas.
"""

from collections.abc import Callable
from typing import Annotated, Any

import typer

from failover.cli import render
from failover.cli.app import CONTROL_PANEL, Policies, Reason, State, TakeOver, app
from failover.cli.directories import Place, place_of
from failover.model import api


def _without_target(route: api.Route[api.OnTarget]) -> Callable[..., None]:
    """Build a command that takes no argument, such as `pause`."""

    def send(
        state: State = None, policies: Policies = None, take_over: TakeOver = False, reason: Reason = ""
    ) -> None:
        _send(route, "", reason, place_of(state, policies, take_over))

    return send


def _with_target(route: api.Route[api.OnTarget]) -> Callable[..., None]:
    """Build a command whose argument is a failure domain or a vantage, such as `cordon`."""

    def send(
        name: Annotated[str, typer.Argument(metavar="DOMAIN|vantage/NAME")],
        state: State = None,
        policies: Policies = None,
        take_over: TakeOver = False,
        reason: Reason = "",
    ) -> None:
        _send(route, name, reason, place_of(state, policies, take_over))

    return send


def _send(
    route: api.Route[api.OnTarget], target: str, reason: str, place: Place, *, identity: bool = False
) -> None:
    from failover.cli.client.sending import command
    from failover.cli.named_folder import warn_if_unused, warning_on_refusal

    with warning_on_refusal(place):
        answer = command(place, route, api.OnTarget(target=target, reason=reason, identity=identity))
    for warning in answer.get("warnings", ()):
        render.print_message(f"! {warning}")
    render.print_message(_describe_result(route.name, answer))
    warn_if_unused(place)


def _describe_result(verb: str, answer: dict[str, Any]) -> str:
    """The command's result, as one sentence."""
    from failover.status.of_automation import paused_by

    if verb == "pause":
        return f"automation is paused {paused_by(answer['paused'])}; `failover resume` starts it again"
    if verb == "resume":
        return (
            f"ended: {', '.join(answer['ended']).replace('doubt', 'the block for an unverified journal')}"
            if answer["ended"]
            else "nothing to resume: automation was not paused or blocked"
        )
    if "accepted" in answer:
        return f"accepted the new identity of cluster {answer['cluster']}: its kube-system has UID {answer['accepted']}"
    return ", ".join(f"{word}: {target}" for word, target in answer.items() if isinstance(target, str))


app.command(
    "pause",
    rich_help_panel=CONTROL_PANEL,
    help="Stop automation until `failover resume`. Your own commands still work.",
)(_without_target(api.PAUSE))
app.command(
    "resume",
    rich_help_panel=CONTROL_PANEL,
    help="Resume automation after a pause, or after it stopped itself.\n\n"
    "Automation stops itself when too many regions fail at once, or when the journal (its log of changes) "
    "is missing, was restored or contradicts the fleet.",
)(_without_target(api.RESUME))


@app.command(rich_help_panel=CONTROL_PANEL)
def ack(
    name: Annotated[str, typer.Argument(metavar="DOMAIN")] = "",
    identity: Annotated[
        bool,
        typer.Option("--identity", help="Accept the new identity of a rebuilt cluster."),
    ] = False,
    state: State = None,
    policies: Policies = None,
    take_over: TakeOver = False,
    reason: Reason = "",
) -> None:
    """Let a domain that failed repeatedly receive replicas again, or confirm that a rebuilt cluster replaces the old one.

    After repeated outages, the controller gives a domain no replicas for a while; `ack` without DOMAIN
    ends that wait for all domains.
    """
    _send(api.ACK, name, reason, place_of(state, policies, take_over), identity=identity)


app.command(
    "cordon",
    rich_help_panel=CONTROL_PANEL,
    help="Stop placing new replicas in a domain, or ignore the votes of a vantage.",
)(_with_target(api.CORDON))
app.command("uncordon", rich_help_panel=CONTROL_PANEL, help="End a cordon.")(_with_target(api.UNCORDON))
