"""Carries out `failover notify test`: sends a test alert to the notifiers, and then its resolution."""

import asyncio
from typing import TypedDict

from failover.model.errors import TargetError, Throttled, UsageError
from failover.model.notifier import Message, MessageEvent, Notifier
from failover.model.policy import Policy
from failover.model.ports import Clock, Sender
from failover.model.values import replace
from failover.paging.messages import message_of, notify_test_thread
from failover.policy.lint.known_names import describe_unknown_name

THROTTLED_MAX_S = 10.0


class TrialResult(TypedDict):
    """The result of testing one notifier. `error` is empty if the receiver accepted both the alert and its resolution."""

    notifier: str
    type: str
    sent: bool
    resolved: bool
    error: str
    warning: str


async def send_trials(
    policy: Policy, sender: Sender, clock: Clock, *, name: str, actor: str, hold_s: float
) -> list[TrialResult]:
    """Send a test alert to the notifier `name`, or to all if that is empty, and resolve it after `hold_s`. Raises UsageError."""
    chosen = [one for one in policy.notifiers if name in ("", one.name)]
    if not policy.notifiers:
        raise UsageError(
            "the policy has no document of kind Notifier; see docs/guides/notifications.md for examples"
        )
    if not chosen:
        raise UsageError(describe_unknown_name("notifier", name, (one.name for one in policy.notifiers)))
    thread = notify_test_thread(actor, clock.now().wall)

    async def one_trial(notifier: Notifier) -> TrialResult:
        result = TrialResult(
            notifier=notifier.name, type=notifier.type.value, sent=False, resolved=False, error="", warning=""
        )
        try:
            result["warning"] = await sender.check(notifier)
            await _send(
                sender, clock, notifier, message_of(thread, MessageEvent.FIRING, notifier.name, policy.fleet)
            )
            result["sent"] = True
            try:
                await clock.sleep(hold_s)
            finally:  # also after Ctrl-C
                ended = replace(thread, ended=clock.now().wall)
                await _send(
                    sender,
                    clock,
                    notifier,
                    message_of(ended, MessageEvent.RESOLVED, notifier.name, policy.fleet),
                )
            result["resolved"] = True
        except TargetError as error:
            result["error"] = str(error)
        return result

    return list(await asyncio.gather(*map(one_trial, chosen)))


async def _send(sender: Sender, clock: Clock, notifier: Notifier, message: Message) -> None:
    """Send a message, and retry once if the receiver asks for a short wait."""
    try:
        await sender.send(notifier, message)
    except Throttled as error:
        if (error.retry_after_s or 0.0) > THROTTLED_MAX_S:
            raise
        await clock.sleep(error.retry_after_s or 1.0)
        await sender.send(notifier, message)
