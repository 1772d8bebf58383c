"""Builds the messages for alerts, heartbeats and tests, and renders a message as plain text.

A `PagingAlert` is an alert, and a `Thread` is one occurrence of it, from firing to resolution.
"""

import re
from datetime import datetime

from failover.model.notifier import Message, MessageEvent, Notifier
from failover.model.policy import Fleet
from failover.model.text import short_duration
from failover.model.values import replace
from failover.paging.alert import PagingAlert
from failover.paging.outbox import Thread

REPEAT_S = 60.0
"""How often an open alert is resent to Alertmanager, which forgets alerts that are not repeated."""
HEARTBEATS_MISSED = 3
_AGE = re.compile(r" \d+ (?:s|min|h|d) ago\b")
"""Matches the age in a title such as "was evacuated 4 s ago", which is outdated by the time of the resolution."""


def with_dashboard_url(fleet: Fleet, dashboard_url: str) -> Fleet:
    """Return the fleet with the sending controller's `dashboard_url`, unless the policy sets one."""
    return replace(fleet, dashboard_url=dashboard_url) if dashboard_url and not fleet.dashboard_url else fleet


def message_of(
    thread: Thread, event: MessageEvent, notifier: str, fleet: Fleet, latest: PagingAlert | None = None
) -> Message:
    """Build a thread's message for one notifier. `latest`: the current state of the thread's alert."""
    alert = latest if latest is not None and thread.ended is None else thread.topic
    since = datetime.fromisoformat(thread.topic.since) if thread.topic.since else thread.began
    details, commands, delivery = alert.details, alert.commands, thread.at(notifier)
    if thread.ended is not None:
        lasted = short_duration(max(0.0, (thread.ended - since).total_seconds()))
        over = f"This alert ended at {clock(thread.ended)}, after {lasted}."
        details = (
            (over,)
            if event is MessageEvent.RESOLVED
            else (
                f"{over} You receive this notification late, because it could not be delivered while the alert was active.",
                *details,
            )
        )
        commands = ("failover status",)
    if delivery is not None and delivery.instead_of and event is MessageEvent.FIRING:
        details = (
            *details,
            f"This alert was sent here because it could not be delivered to notifier {delivery.instead_of}.",
        )
    runbook = f"runbooks/{alert.runbook}.md"
    return Message(
        key=f"failover/{fleet.name}/{alert.key}",
        event=event,
        fleet=fleet.name,
        code=alert.code,
        subject=alert.subject,
        severity=alert.severity,
        title=alert.title if thread.ended is None else _AGE.sub("", alert.title),
        began=thread.began,
        since=since,
        ended=thread.ended,
        details=details,
        commands=commands,
        applications=alert.applications,
        runbook=f"{fleet.dashboard_url}/{runbook}" if fleet.dashboard_url else runbook,
        link=fleet.dashboard_url,
    )


def heartbeat_of(notifier: Notifier, fleet: Fleet, now: datetime) -> Message:
    return Message(
        key=f"failover/{fleet.name}/heartbeat",
        event=MessageEvent.HEARTBEAT,
        fleet=fleet.name,
        code="heartbeat",
        severity="none",
        title="Heartbeat: a failover controller is running as the leader",
        began=now,
        since=now,
        link=fleet.dashboard_url,
        valid_s=HEARTBEATS_MISSED * notifier.heartbeat_s,
    )


def notify_test_thread(actor: str, now: datetime) -> Thread:
    """The thread of `failover notify test`. Each test has a key of its own."""
    alert = PagingAlert(
        key=f"test/{now:%Y%m%d-%H%M%S-%f}",
        code="test",
        severity="page",
        title="Test of notifications",
        details=(f"{actor} sent this test. Nothing is wrong, and the test resolves itself.",),
        commands=("failover status",),
        runbook="notifier-fails",
    )
    return Thread(topic=alert, began=now)


def clock(at: datetime) -> str:
    return f"{at:%Y-%m-%d %H:%M:%S} UTC"


def headline(message: Message) -> str:
    """`[production] Region north is DOWN`."""
    word = (
        "Resolved: " if message.event is MessageEvent.RESOLVED else "Already over: " if message.ended else ""
    )
    return f"[{message.fleet}] {word}{message.title}"


def sentences(message: Message) -> tuple[str, ...]:
    """Return the sentences of a message's body: its start time, then its details."""
    return (f"Since {clock(message.since)}.", *message.details)


def plain_text(message: Message) -> str:
    """Everything but the headline."""
    places = (("Runbook", message.runbook), ("Live page", message.link))
    lines = (
        *(f"Run: {command}" for command in message.commands),
        *(f"{word}: {url}" for word, url in places if url),
    )
    return "\n".join((*sentences(message), *lines))
