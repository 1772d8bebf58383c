"""The `dns` commands.

`repair`, `adopt` and `prepare` change records through a run. `selftest` changes its own test records. The other commands change
no records.
"""

from pathlib import Path
from typing import Annotated

import typer

from failover.cli import exit_codes, render
from failover.cli.app import (
    Applications,
    Output,
    Overrides,
    Policies,
    Reason,
    State,
    TakeOver,
    WaitOption,
    Yes,
    dns_app,
)
from failover.cli.commands.move_factory import make_move_command
from failover.cli.directories import Place, place_of
from failover.cli.exit_codes import Stop
from failover.model import api

ZoneArgument = Annotated[str, typer.Argument(metavar="ZONE", help="The zone's name in the policy.")]
ZoneArguments = Annotated[list[str] | None, typer.Argument(metavar="ZONE", help="Default: all zones.")]


def _zone_place(state: Path | None, policies: Path | None) -> Place:
    """For commands that ask the DNS provider by the folder's policy, unless the policy was pushed."""
    from failover.cli.named_folder import warn_if_unused

    place = place_of(state, policies)
    if place.is_pushed:
        warn_if_unused(place)
    return place


@dns_app.command("status")
def dns_status(
    zones: ZoneArguments = None,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Show each zone: provider, records that lock out former leaders, changes made outside failover, failing name servers, keys, quota."""
    from failover.cli.actions.zones import show_status

    raise Stop(show_status(_zone_place(state, policies), list(zones or ()), output))


@dns_app.command("verify")
def dns_verify(
    zones: ZoneArguments = None,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Query every name server and resolver, and exit with 3 if an answer differs from what the zone should hold."""
    from failover.cli.actions.zones import show_verification

    raise Stop(show_verification(_zone_place(state, policies), list(zones or ()), output))


@dns_app.command("discover")
def dns_discover(
    zone: ZoneArgument,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """List a zone's DNS names that point to the fleet.

    For each DNS name, shows the entry to add to an Application's `dns` list, or why none can be suggested.
    Changes nothing.
    """
    from failover.cli.actions.zones import show_discovery

    show_discovery(_zone_place(state, policies), zone, output)


@dns_app.command("selftest")
def dns_selftest(
    zone: ZoneArgument,
    yes: Yes = False,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Test that a zone's provider behaves as a failover needs.

    The test writes temporary records at a DNS provider, and an update that changes nothing at a global
    load balancer or routing control. Exit with 3 unless every check passes.
    """
    from failover.cli.actions.selftest import run_selftest

    raise Stop(run_selftest(_zone_place(state, policies), zone, yes=yes, output=output))


@dns_app.command("history")
def dns_history(
    name: Annotated[str, typer.Argument(metavar="NAME", help="Only this DNS name or zone.")] = "",
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
    limit: Annotated[int, typer.Option("--limit", "-n", min=1, max=10_000)] = 50,
) -> None:
    """List every change of DNS records: when, from what to what, and by which run."""
    from failover.cli.actions.zones import show_history

    show_history(_zone_place(state, policies), name, limit, output)


@dns_app.command("plan")
def dns_plan(
    zone: ZoneArgument,
    override: Overrides = None,
    application: Applications = None,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Show what `dns repair` would change, and why. Changes nothing."""
    from failover.cli.run_plan import plan_only
    from failover.cli.views.plan import show_plan

    request = api.Planning(
        kind="repair", domain=zone, overrides=override or (), applications=application or ()
    )
    answer = plan_only(place_of(state, policies), request)
    show_plan(answer, output)
    raise Stop(exit_codes.REFUSED if answer["refusals"] else exit_codes.DONE)


dns_app.command(
    "repair",
    help="Restore a zone's desired records, after a change outside failover or an outage of the DNS provider.",
)(make_move_command("repair", ZoneArgument))
dns_app.command("adopt", help="Adopt existing records that failover did not write, as they are.")(
    make_move_command("adoption", ZoneArgument)
)


@dns_app.command("release")
def dns_release(
    name: Annotated[str, typer.Argument(metavar="NAME", help="A DNS name that was removed from the policy.")],
    reason: Reason = "",
    take_over: TakeOver = False,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Stop managing a DNS name that was removed from the policy, and leave its records unchanged."""
    from failover.cli.client.sending import command
    from failover.cli.named_folder import warn_if_unused
    from failover.model.records import label_of

    place = place_of(state, policies, take_over)
    warn_if_unused(place)
    answer = command(place, api.NAME_RELEASE, api.OfName(name=name, reason=reason))
    if render.data({key: answer[key] for key in ("name", "released")}, output):
        return
    for one in answer["released"]:
        label = label_of(answer["name"], one["type"])
        render.line(
            f"{label} in zone {one['zone']} is released: failover no longer watches it, and has left its records as they are"
        )
    if not answer["released"]:
        render.line(
            f"nothing to release: the DNS name {answer['name']} is not managed by failover, or was released before"
        )


@dns_app.command("prepare")
def dns_prepare(
    zone: ZoneArgument,
    reason: Reason = "",
    yes: Yes = False,
    wait: WaitOption = True,
    take_over: TakeOver = False,
    state: State = None,
    policies: Policies = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Create the Route 53 health checks that a zone needs, after a confirmation.

    In an outage, failover turns off a latency-routing or failover-routing record by attaching a health
    check that always fails. For records that another tool owns (`steer: true`), `dns prepare` creates
    one health check that always fails, but leaves the records unchanged.
    With `prepare: true` in the DNSZone, each weighted record gets a health check, so that Route 53 stops returning
    a dead endpoint even while its API is down.
    """
    from failover.cli.prepare_checks import prepare_checks
    from failover.cli.run_plan import NOTHING_CHANGED, move

    found = prepare_checks(_zone_place(state, policies), zone, yes=yes)
    if not found["applications"]:
        render.data(found, output)
        raise Stop(exit_codes.DONE)
    render.print_message(
        "Next, the health checks will be attached to the weighted records. The plan lists these DNS names "
        "as adopted unchanged, because their addresses and weights stay the same."
    )
    code = move(
        place_of(state, policies, take_over),
        api.Planning(kind="adoption", domain=zone, reason=reason, applications=found["applications"]),
        yes=yes,
        wait=wait,
        output=output,
        if_declined="the health checks were created, but no record was changed"
        if any(one["created"] for one in found["checks"])
        else NOTHING_CHANGED,
    )
    raise Stop(code)
