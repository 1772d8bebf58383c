"""`failover notify test`: sends a test alert from every controller, or from this process."""

from typing import Any

from failover.cli import exit_codes, render
from failover.cli.client.client_file import ClientContext
from failover.cli.client.sending import Unreachable, ask_controller, message_of
from failover.cli.directories import Place, actor
from failover.cli.every_controller import ask_all
from failover.cli.named_folder import warn_if_unused
from failover.cli.views.notify import write_notifier_tests
from failover.model import api
from failover.status.of_controllers import name_of
from failover.store.address import saved_address


def try_notifiers(place: Place, name: str, *, hold_s: float, output: render.Format) -> int:
    """Send a test alert and print the results. Returns the exit code."""
    warn_if_unused(place)
    request, complete = api.Trial(name=name, hold_s=hold_s), True
    if place.remote is not None:
        results, complete = _send_from_controllers(place.remote, request)
    else:
        results = _send_from_this_machine(place, request)
    write_notifier_tests(results, hold_s, output)
    return exit_codes.DONE if complete and all(row["resolved"] for row in results) else exit_codes.ERROR


def _send_from_controllers(context: ClientContext, request: api.Trial) -> tuple[list[Any], bool]:
    """The results, and whether every controller that was asked has sent its test."""
    answers = ask_all(context, api.NOTIFY_TEST, request, at_standby=api.NOTIFY_TEST_HERE)
    for name, stop in answers.failures.items():
        render.print_message(f"notifications from controller {name} were not tested: {stop.sentence}")
    for row in answers.unasked:
        why = (
            "it has stopped reporting"
            if row["state"] == "silent"
            else "it is not reachable at any address in the client file"
        )
        render.print_message(f"notifications from controller {name_of(row)} were not tested: {why}")
    results = [
        {**row, "controller": name} if answers.several else row
        for name, rows in answers.results.items()
        for row in rows
    ]
    return results, not answers.failures


def _send_from_this_machine(place: Place, request: api.Trial) -> list[Any]:
    """Send the test through the local controller, or directly if no controller answers."""
    shared = saved_address(place.state) is not None
    try:
        answer = ask_controller(
            place.state, message_of(api.NOTIFY_TEST_HERE if shared else api.NOTIFY_TEST, request)
        )
    except Unreachable:
        render.print_message("no controller answers: this command sends the test alert itself")
        return _send_directly(place, request.name, request.hold_s)
    if shared:
        render.print_message(
            "only this machine's controller was tested; to test all controllers, set "
            "$FAILOVER_CONFIG to a client file with their addresses"
        )
    return list(answer["results"])


def _send_directly(place: Place, name: str, hold_s: float) -> list[Any]:
    import asyncio

    from failover.cli.policy_source import policy_of
    from failover.controller.clock import SystemClock
    from failover.controller.notifications.trial import send_trials
    from failover.notifiers.sender import NetworkSender

    clock, policy = SystemClock(), policy_of(place).policy
    return asyncio.run(
        send_trials(policy, NetworkSender(clock), clock, name=name, actor=actor(), hold_s=hold_s)
    )
