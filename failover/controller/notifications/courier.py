"""Delivers the messages of one notifier, such as a Slack channel, one at a time and with back-off after failures.

The messages come from the outbox, the stored record of alerts and their deliveries. A `Thread` there tracks one alert (`topic`)
from firing to resolution. If the notifier keeps failing, its messages are routed to its fallback notifier.
"""

import asyncio
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import partial

from failover.controller.notifications.stored_outbox import StoredOutbox
from failover.controller.state.context import Context
from failover.model.errors import LocalFault, OutcomeUnknown, Rejected, TargetError, Throttled
from failover.model.notifier import Message, MessageEvent, Notifier, NotifierType
from failover.model.ports import Sender
from failover.model.time import exponential_backoff_s
from failover.model.traffic_history import MarkKind, TrafficMark
from failover.paging.alert import EVENT_CODES, UNCHECKED_NOTE, PagingAlert, as_outdated
from failover.paging.messages import REPEAT_S, heartbeat_of, message_of, with_dashboard_url
from failover.paging.outbox import (
    Thread,
    after_attempt,
    after_interruption,
    route_to_fallback,
    sendable_messages,
)
from failover.supervision import start_task

BACK_OFF_MAX_S = 30.0
RETRY_REJECTED_S = 300.0
"""Retry interval for a permanently rejected message while its alert lasts: somebody may have fixed the receiver."""
FALLBACK_AFTER_S = 30.0
CHECK_EVERY_S = 10.0
CHAT_NOTIFIERS = (NotifierType.SLACK, NotifierType.APPRISE)
"""Notifier types that people may read directly, so that a repeated message would notify them again."""
HEARTBEAT = ("", None, MessageEvent.HEARTBEAT)


@dataclass(frozen=True, slots=True)
class SendAttempts:
    """How often a message has failed in a row, and when it may next be sent (`due`, in monotonic seconds)."""

    failures: int = 0
    due: float = float("-inf")


class Courier:
    """Sends one notifier's pending messages from the outbox (`kept`), and its heartbeats.

    `file_problem` says why the notifier's credential files cannot be used. `warning` is about files that are used all the same.
    """

    def __init__(self, context: Context, sender: Sender, kept: StoredOutbox, notifier: Notifier) -> None:
        self._context, self._sender, self._kept = context, sender, kept
        self.notifier = notifier
        self.file_problem = self.warning = ""
        self._attempts: dict[object, SendAttempts] = {}
        self._throttled_until = self._checked_at = float("-inf")
        self._failing_since: float | None = None
        self._sending: asyncio.Task[None] | None = None
        self._checking: asyncio.Task[None] | None = None

    def follow(self, notifier: Notifier) -> None:
        """Take the notifier's current settings from the policy. If they have changed, retry its messages at once."""
        if notifier != self.notifier:
            self.notifier = notifier
            self._checked_at = float("-inf")
            self.try_again()

    def try_again(self) -> None:
        self._attempts.clear()

    def turn(self, holding: Mapping[str, PagingAlert], *, beats: bool) -> None:
        """Start sending the most urgent message that is due, or else a heartbeat if `beats`. `holding`: the active alerts."""
        now, report = self._context.now(), self._context.report_defect
        if self._failing_since is not None and now.mono - self._failing_since >= FALLBACK_AFTER_S:
            self._kept.outbox = route_to_fallback(self._kept.outbox, self.notifier)
        if now.mono - self._checked_at >= CHECK_EVERY_S and _is_done(self._checking):
            self._checked_at, self._checking = now.mono, start_task(self._check, report)
        if not _is_done(self._sending) or now.mono < self._throttled_until:
            return
        self._skip_one_off_resolutions()
        jobs = {(*thread.id, event): (thread, event) for thread, event in self._pending_messages(holding)}
        self._attempts = {key: one for key, one in self._attempts.items() if key in jobs or key == HEARTBEAT}
        attempts, fleet = (
            self._attempts,
            with_dashboard_url(self._context.policy.fleet, self._context.dashboard_url),
        )
        due = [key for key in jobs if attempts.get(key, SendAttempts()).due <= now.mono]
        if due:
            key = min(
                due, key=lambda one: (attempts.get(one, SendAttempts()).failures, *self._urgency(*jobs[one]))
            )
            thread, event = jobs[key]
            latest = holding.get(thread.topic.key) or as_outdated(
                thread.topic, *thread.topic.details, UNCHECKED_NOTE
            )
            message = message_of(thread, event, self.notifier.name, fleet, latest)
            self._sending = start_task(partial(self._send, key, message, thread), report)
        elif beats and self.notifier.heartbeat_s and attempts.get(HEARTBEAT, SendAttempts()).due <= now.mono:
            message = heartbeat_of(self.notifier, fleet, now.wall)
            self._sending = start_task(partial(self._send, HEARTBEAT, message, None), report)

    def _skip_one_off_resolutions(self) -> None:
        """In a chat, an event leaves nothing open. Behind apprise may be a pager, so its sender decides for each URL."""
        name = self.notifier.name
        for thread, event in (
            sendable_messages(self._kept.outbox, name) if self.notifier.type is NotifierType.SLACK else ()
        ):
            if event is MessageEvent.RESOLVED and thread.topic.code in EVENT_CODES:
                self._kept.outbox = after_attempt(self._kept.outbox, thread, name, event)

    def _pending_messages(self, holding: Mapping[str, PagingAlert]) -> Iterator[tuple[Thread, MessageEvent]]:
        outbox = self._kept.outbox
        yield from (
            job for job in sendable_messages(outbox, self.notifier.name) if self._kept.may_send(job[0])
        )
        if self.notifier.type is NotifierType.ALERTMANAGER:
            yield from (
                (one, MessageEvent.FIRING)
                for one in outbox.threads
                if one.ended is None and self._has_fired(one)
            )
        elif self.notifier.type not in CHAT_NOTIFIERS:
            yield from (
                (one, MessageEvent.FIRING) for one in outbox.threads if self._needs_repeat(one, holding)
            )

    def _needs_repeat(self, thread: Thread, holding: Mapping[str, PagingAlert]) -> bool:
        """Return whether to resend a page that the store had lost, and that was restored from its backup in a cluster.

        Such a page is resent once while its alert is active. That wakes somebody only if the backup was outdated.
        """
        delivery, alert = thread.at(self.notifier.name), holding.get(thread.topic.key)
        holds = alert is not None and alert.begins_after_s is not None and not alert.outdated
        return holds and thread.ended is None and delivery is not None and delivery.adopted

    def _has_fired(self, thread: Thread) -> bool:
        delivery = thread.at(self.notifier.name)
        return delivery is not None and delivery.fired

    def _urgency(self, thread: Thread, event: MessageEvent) -> tuple[bool, ...]:
        return (
            self._has_fired(thread),
            event is MessageEvent.FIRING,
            thread.ended is not None,
            thread.topic.severity != "page",
        )

    async def _send(self, key: object, message: Message, thread: Thread | None) -> None:
        context, notifier, began = self._context, self.notifier, self._context.now().mono
        failures = self._attempts.get(key, SendAttempts()).failures + 1
        back_off_s = exponential_backoff_s(failures, 1.0, BACK_OFF_MAX_S)
        self._attempts[key] = SendAttempts(failures, began + back_off_s)  # also after a defect
        self._failing_since = began if self._failing_since is None else self._failing_since
        try:
            await self._sender.send(notifier, message)
        except TargetError as error:
            self._record_failure(error, message, thread, back_off_s)
            refused = isinstance(error, Rejected) and thread is not None
            self._attempts[key] = SendAttempts(
                failures, context.now().mono + (RETRY_REJECTED_S if refused else back_off_s)
            )
            return
        self._failing_since = None
        self._attempts[key] = SendAttempts(0, began + (notifier.heartbeat_s if thread is None else REPEAT_S))
        outbox = self._kept.outbox.with_trouble(notifier.name, "", context.now().wall)
        if thread is not None:
            outbox = after_attempt(outbox, thread, notifier.name, message.event)
            # apprise may have skipped the resolution of an event, so the log does not claim that it was sent.
            may_be_skipped = notifier.type is NotifierType.APPRISE and message.code in EVENT_CODES
            is_resolution = message.event is MessageEvent.RESOLVED and not may_be_skipped
            if is_resolution or not self._has_fired(thread):
                context.emit_event(
                    "notify.sent", f"{notifier.name}: {message.event}: {message.key}", notifier=notifier.name
                )
                self._mark_history(message)
        self._kept.outbox = outbox

    def _mark_history(self, message: Message) -> None:
        if message.severity == "page":
            verb = "resolved at" if message.event is MessageEvent.RESOLVED else "paged"
            at, text = self._context.now().wall.timestamp(), f"{verb} {self.notifier.name}: {message.title}"
            self._context.shares.mark(TrafficMark(at, MarkKind.PAGE, text, message.applications))

    def _record_failure(
        self, error: TargetError, message: Message, thread: Thread | None, back_off_s: float
    ) -> None:
        context, notifier, outbox = self._context, self.notifier, self._kept.outbox
        if isinstance(error, Throttled):
            self._throttled_until = context.now().mono + (error.retry_after_s or back_off_s)
        if (before := outbox.trouble_of(notifier.name)) is None or before.sentence != str(error):
            context.emit_event(
                "notify.failed", f"{notifier.name}: {message.key}: {error}", notifier=notifier.name
            )
        outbox = outbox.with_trouble(notifier.name, str(error), context.now().wall)
        # An earlier controller may have sent this page, and died before it could record that.
        inherited = thread is not None and thread.id in self._kept.inherited
        if thread is not None and (inherited or isinstance(error, OutcomeUnknown)):
            outbox = after_interruption(outbox, thread, notifier.name)
        if thread is not None and isinstance(error, Rejected):
            self._failing_since = None  # the receiver answers; it may take other messages
            outbox = after_attempt(outbox, thread, notifier.name, message.event, refused=str(error))
        if thread is not None and isinstance(error, Rejected | LocalFault):
            outbox = route_to_fallback(outbox, notifier, thread)
        self._kept.outbox = outbox

    async def _check(self) -> None:
        """Check that the notifier's files can be used, without sending anything."""
        try:
            self.warning, self.file_problem = await self._sender.check(self.notifier), ""
        except LocalFault as error:
            self.warning, self.file_problem = "", str(error)

    def cancel(self) -> list[asyncio.Task[None]]:
        """Returns the tasks that were cancelled."""
        return [task for task in (self._sending, self._checking) if task is not None and task.cancel()]


def _is_done(task: asyncio.Task[None] | None) -> bool:
    return task is None or task.done()
