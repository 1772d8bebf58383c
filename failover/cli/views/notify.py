"""`failover notify test`: has the controller send a test, or sends it from here, and shows each receiver's answer."""

from typing import Any

from failover.cli import exit_codes, render
from failover.cli.client.sending import Unreachable, ask_controller, command, message_of
from failover.cli.directories import Place, actor
from failover.model import api

GROUP_WAIT_S = 30.0
"""Alertmanager's default."""


def try_notifiers(place: Place, name: str, *, hold_s: float, output: render.Format) -> int:
    """Returns the exit code."""
    try:
        request = api.Trial(name=name, hold_s=hold_s)
        local = message_of(api.NOTIFY_TEST, request)
        results = (
            command(place, api.NOTIFY_TEST, request) if place.remote else ask_controller(place.state, local)
        )["results"]
    except Unreachable:
        render.print_message("no controller answers: this command sends the test itself")
        results = _from_here(place, name, hold_s)
    if not render.data(results, output):
        for one in results:
            word = "the test was sent, but not resolved" if one["sent"] else "the test was not accepted"
            said = (
                "the test and its resolution were accepted" if one["resolved"] else f"{word}: {one['error']}"
            )
            render.paragraph(f"{one['notifier']} ({one['type']}): {said}")
            if one["type"] == "alertmanager" and one["resolved"] and hold_s < GROUP_WAIT_S:
                render.paragraph(
                    "Alertmanager passes it on only if `--hold` outlasts its `group_wait`.", indent="  "
                )
            if one["warning"]:
                render.paragraph(f"warning: {one['warning']}", indent="  ")
    return exit_codes.DONE if all(one["resolved"] for one in results) else exit_codes.ERROR


def _from_here(place: Place, name: str, hold_s: float) -> list[Any]:
    import asyncio

    from failover.cli.policy_source import policy_of
    from failover.controller.clock import SystemClock
    from failover.controller.notifications.trial import send_trials
    from failover.notifiers.sender import NetworkSender

    clock, policy = SystemClock(), policy_of(place).policy
    return asyncio.run(
        send_trials(policy, NetworkSender(clock), clock, name=name, actor=actor(), hold_s=hold_s)
    )
