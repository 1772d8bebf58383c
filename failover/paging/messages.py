"""Makes the messages of threads, heartbeats and tests, and writes a message as plain text."""

import re
from dataclasses import replace
from datetime import datetime

from failover.model.notifier import Message, MessageEvent, Notifier
from failover.model.policy import Fleet
from failover.model.text import short_duration
from failover.paging.outbox import Thread
from failover.paging.topics import Topic

REPEAT_S = 60.0
"""Alertmanager forgets an alert that it does not hear again."""
HEARTBEATS_MISSED = 3
_AGE = re.compile(r" \d+ (?:s|min|h|d) ago\b")
"""A title dates from the first message, so "was evacuated 4 s ago" is wrong in the last one."""


def linking(fleet: Fleet, dashboard_url: str) -> Fleet:
    """The fleet with the sender's own live page, unless it names one."""
    return replace(fleet, dashboard_url=dashboard_url) if dashboard_url and not fleet.dashboard_url else fleet


def message_of(
    thread: Thread, event: MessageEvent, notifier: str, fleet: Fleet, latest: Topic | None = None
) -> Message:
    """`latest`: the thread's topic as it is now."""
    topic = latest if latest is not None and thread.ended is None else thread.topic
    since = datetime.fromisoformat(thread.topic.since) if thread.topic.since else thread.began
    details, commands, delivery = topic.details, topic.commands, thread.at(notifier)
    if thread.ended is not None:
        lasted = short_duration(max(0.0, (thread.ended - since).total_seconds()))
        over = f"This is over since {clock(thread.ended)}, after {lasted}."
        details = (
            (over,)
            if event is MessageEvent.RESOLVED
            else (f"{over} The message could not be delivered in time.", *details)
        )
        commands = ("failover status",)
    if delivery is not None and delivery.instead_of and event is MessageEvent.FIRING:
        details = (*details, f"This comes here because notifier {delivery.instead_of} did not take it.")
    runbook = f"runbooks/{topic.runbook}.md"
    return Message(
        key=f"failover/{fleet.name}/{topic.key}",
        event=event,
        fleet=fleet.name,
        code=topic.code,
        subject=topic.subject,
        severity=topic.severity,
        title=topic.title if thread.ended is None else _AGE.sub("", topic.title),
        began=thread.began,
        since=since,
        ended=thread.ended,
        details=details,
        commands=commands,
        applications=topic.applications,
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
        title="A controller acts",
        began=now,
        since=now,
        link=fleet.dashboard_url,
        valid_s=HEARTBEATS_MISSED * notifier.heartbeat_s,
    )


def trial_thread(actor: str, now: datetime) -> Thread:
    """The thread of `failover notify test`. Each test has a key of its own."""
    topic = Topic(
        key=f"test/{now:%Y%m%d-%H%M%S-%f}",
        code="test",
        severity="page",
        title="Test of notifications",
        details=(f"{actor} sent this test. Nothing is wrong, and the test resolves itself.",),
        commands=("failover status",),
        runbook="notifier-fails",
    )
    return Thread(topic=topic, began=now)


def clock(at: datetime) -> str:
    return f"{at:%Y-%m-%d %H:%M:%S} UTC"


def headline(message: Message) -> str:
    """`[production] Region north is DOWN`."""
    word = (
        "Resolved: " if message.event is MessageEvent.RESOLVED else "Already over: " if message.ended else ""
    )
    return f"[{message.fleet}] {word}{message.title}"


def sentences(message: Message) -> tuple[str, ...]:
    """Since when, what happened, and what automation does."""
    return (f"Since {clock(message.since)}.", *message.details)


def plain_text(message: Message) -> str:
    """Everything but the headline."""
    places = (("Runbook", message.runbook), ("Live page", message.link))
    lines = (
        *(f"Type: {command}" for command in message.commands),
        *(f"{word}: {url}" for word, url in places if url),
    )
    return "\n".join((*sentences(message), *lines))
