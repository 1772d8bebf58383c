"""The outbox tracks the delivery of each alert to each notifier (I45).

A `PagingAlert` is an alert, and a `Thread` is one occurrence of it, from firing to resolution. A thread's `firing` message is retried
until the notifier accepts it. Only then is the `resolved` message sent.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta

from failover.model.codec import digest
from failover.model.notifier import MessageEvent, Notifier
from failover.model.values import replace, value_type
from failover.paging.alert import EVENT_CODES, INCIDENT, PagingAlert
from failover.status.times import seconds_of

GIVE_UP_AFTER = timedelta(hours=24)
"""How long delivery is still attempted after a thread has ended."""
ENDED_MAX = 500
FINISHED_MAX = 500
WRITER_CODES = frozenset({"no-writer", "writer-stranded"})
"""These ask to move a writer, as the page about its lost region may have done."""


@value_type
class PageDelivery:
    """The delivery state of one thread at one notifier.

    `refused`: why the receiver permanently refused the last message. `instead_of`: the notifier for which this one is the
    fallback (`otherwise`). `unsure`: an attempt was interrupted, so the page may be open at the receiver. `adopted`: only a
    cluster's backup, which may be outdated, says that the page has fired.
    """

    notifier: str
    fired: bool = False
    resolved: bool = False
    refused: str = ""
    instead_of: str = ""
    unsure: bool = False
    adopted: bool = False


@value_type
class Thread:
    """One occurrence of an alert. `topic`: the alert when the thread began. `calm_since`: when the alert cleared; survives leader
    changes.
    """

    topic: PagingAlert
    began: datetime
    ended: datetime | None = None
    deliveries: tuple[PageDelivery, ...] = ()
    calm_since: datetime | None = None

    @property
    def id(self) -> tuple[str, datetime]:
        return (self.topic.key, self.began)

    def at(self, notifier: str) -> PageDelivery | None:
        return next((one for one in self.deliveries if one.notifier == notifier), None)

    def with_delivery(self, delivery: PageDelivery) -> Thread:
        others = [one for one in self.deliveries if one.notifier != delivery.notifier]
        return replace(self, deliveries=tuple(sorted((*others, delivery), key=lambda one: one.notifier)))

    def owes(self, delivery: PageDelivery) -> MessageEvent | None:
        """Return the next pending message for a notifier, if any.

        A permanently refused page is retried only while the thread is open, or may be open at the receiver.
        """
        if not delivery.fired:
            return (
                None
                if delivery.refused and self.ended is not None and not delivery.unsure
                else MessageEvent.FIRING
            )
        return MessageEvent.RESOLVED if self.ended is not None and not delivery.resolved else None


@value_type
class NotifierTrouble:
    """Why the last attempt of a notifier failed. `since`: the first failure in a row."""

    notifier: str
    sentence: str
    since: datetime


@value_type
class Outbox:
    """The stored delivery state of all alerts. Threads are in the order in which they began.

    `finished`: the fingerprints of the latest threads that were dropped, so that an outdated copy does not bring them back.
    """

    threads: tuple[Thread, ...] = ()
    troubles: tuple[NotifierTrouble, ...] = ()
    finished: tuple[str, ...] = ()

    @property
    def open_alerts(self) -> list[PagingAlert]:
        return [one.topic for one in self.threads if one.ended is None]

    def find(self, thread: Thread) -> Thread:
        """Return the current version of the thread, or the given version if the outbox has dropped it."""
        return next((one for one in self.threads if one.id == thread.id), thread)

    def with_thread(self, thread: Thread) -> Outbox:
        return replace(
            self, threads=_in_order([*(one for one in self.threads if one.id != thread.id), thread])
        )

    def trouble_of(self, notifier: str) -> NotifierTrouble | None:
        return next((one for one in self.troubles if one.notifier == notifier), None)

    def with_trouble(self, notifier: str, sentence: str, now: datetime) -> Outbox:
        """Return the outbox with the notifier's latest error recorded. An empty `sentence` clears the error."""
        before = self.trouble_of(notifier)
        found = (
            [NotifierTrouble(notifier=notifier, sentence=sentence, since=before.since if before else now)]
            if sentence
            else []
        )
        found += [one for one in self.troubles if one.notifier != notifier]
        return replace(self, troubles=tuple(sorted(found, key=lambda one: one.notifier)))


def _in_order(threads: Collection[Thread]) -> tuple[Thread, ...]:
    """Oldest first. An incident comes before the alerts that began with it, such as a request for approval."""
    return tuple(
        sorted(threads, key=lambda thread: (thread.began, thread.topic.code != INCIDENT, thread.topic.key))
    )


def fingerprint(thread: Thread) -> str:
    return digest(thread.id)[:12]


def with_finished(outbox: Outbox, threads: Iterable[Thread]) -> Outbox:
    return replace(outbox, finished=_latest_fingerprints(*outbox.finished, *map(fingerprint, threads)))


def _latest_fingerprints(*fingerprints: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(fingerprints))[-FINISHED_MAX:]


def matches_filters(notifier: Notifier, alert: PagingAlert) -> bool:
    """Whether an alert passes the notifier's filters. No notifier gets alerts about itself. `EVENT_CODES` also goes to notifiers that
    take warnings.
    """
    concerned = not notifier.applications or not set(notifier.applications).isdisjoint(alert.applications)
    own = alert.code.startswith("notifier") and alert.subject == notifier.name
    severities = {alert.severity, "warn"} if alert.code in EVENT_CODES else {alert.severity}
    return concerned and not own and not severities.isdisjoint(notifier.severities)


def was_asked_already(outbox: Outbox, notifier: Notifier, alert: PagingAlert) -> bool:
    """Whether the receiver has an open page that asks for the same move of a writer, since the writes stopped.

    If a receiver routes by code, the two pages may reach different people.
    """
    if alert.code not in WRITER_CODES or notifier.may_route_by_code:
        return False
    return any(
        one.topic.commands == alert.commands[:1] != ("failover status",)
        and seconds_of(alert.since) <= one.began.timestamp()
        for one in outbox.threads
        if one.ended is None and (one.topic.code, one.topic.incident) == (INCIDENT, alert.incident)
        if (delivery := one.at(notifier.name)) is not None and delivery.fired
    )


def is_news_to_nobody(outbox: Outbox, notifiers: Sequence[Notifier], alert: PagingAlert) -> bool:
    """Whether the alert has receivers, and all of them were asked already."""
    return {was_asked_already(outbox, one, alert) for one in notifiers if matches_filters(one, alert)} == {
        True
    }


def record_cleared_alerts(
    outbox: Outbox, holding: Collection[str], gone: Collection[str], now: datetime
) -> Outbox:
    """Record in each open thread's `calm_since` when its alert cleared.

    The time is set for the alert keys in `gone`, and removed for those in `holding`, which are still active. Other threads keep
    their time.
    """

    def noted(thread: Thread) -> Thread:
        key, since = thread.topic.key, thread.calm_since
        since = None if key in holding else min(since or now, now) if key in gone else since
        return thread if thread.ended or since == thread.calm_since else replace(thread, calm_since=since)

    return replace(outbox, threads=tuple(map(noted, outbox.threads)))


def keys_to_resolve(outbox: Outbox, now: datetime) -> set[str]:
    """Return the keys of open threads whose alert has been clear for its `ends_after_s`."""
    return {
        one.topic.key
        for one in outbox.threads
        if one.ended is None and one.calm_since is not None
        if (now - one.calm_since).total_seconds() >= one.topic.ends_after_s
    }


def advance(
    outbox: Outbox,
    holding: Mapping[str, PagingAlert],
    notifiers: Sequence[Notifier],
    *,
    begin: Collection[str],
    end: Collection[str],
    now: datetime,
    gives_up: bool = True,
) -> Outbox:
    """Begin and end the threads with the keys in `begin` and `end`, assign open threads to matching notifiers, and drop finished
    ones.

    `holding` has the active alerts by key. With `gives_up`, a thread that is still undelivered `GIVE_UP_AFTER` after its end is
    dropped too.
    """
    names, threads = {one.name for one in notifiers}, []
    latest = {one.topic.key: one.began + timedelta(milliseconds=1) for one in outbox.threads}
    # Threads of one key keep their order, also if the clock was set back.
    new = [Thread(topic=holding[key], began=max(now, latest.get(key, now))) for key in begin]
    for thread in (*outbox.threads, *new):
        if not names.issuperset(one.notifier for one in thread.deliveries):
            thread = replace(
                thread, deliveries=tuple(one for one in thread.deliveries if one.notifier in names)
            )
        if thread.ended is None and thread.topic.key in end:
            thread = replace(thread, ended=max(now, thread.began))
        alert = holding.get(thread.topic.key, thread.topic)
        if alert.cause and not thread.topic.cause and thread.ended is None:
            thread = replace(thread, topic=replace(thread.topic, cause=alert.cause))
        settled = alert.code in WRITER_CODES and (alert.outdated or alert.key not in holding)
        for notifier in notifiers if thread.ended is None and not settled else ():
            if (
                matches_filters(notifier, alert)
                and thread.at(notifier.name) is None
                and not was_asked_already(outbox, notifier, alert)
            ):
                thread = thread.with_delivery(PageDelivery(notifier=notifier.name))
        if thread.ended is None or (
            any(map(thread.owes, thread.deliveries)) and (not gives_up or now - thread.ended < GIVE_UP_AFTER)
        ):
            threads.append(thread)
    dropped = {one.id for one in [one for one in threads if one.ended is not None][:-ENDED_MAX]}
    kept = {one.id: one for one in threads if one.id not in dropped}
    return replace(
        with_finished(outbox, (one for one in outbox.threads if one.id not in kept)),
        threads=_in_order(kept.values()),
        troubles=tuple(one for one in outbox.troubles if one.notifier in names),
    )


def sendable_messages(outbox: Outbox, notifier: str) -> Iterator[tuple[Thread, MessageEvent]]:
    """Yield the messages that can be sent to a notifier now.

    A thread waits for earlier threads with the same key, because their `resolved` message would close it at the receiver. An
    earlier thread whose message was permanently refused is skipped.
    """
    seen: set[str] = set()
    last = {one.topic.key: one for one in outbox.threads if one.at(notifier) is not None}
    for thread in outbox.threads:
        delivery, key = thread.at(notifier), thread.topic.key
        if delivery is None or key in seen or (delivery.refused and last[key] is not thread):
            continue
        if event := thread.owes(delivery):
            seen.add(key)
            yield thread, event


def after_attempt(
    outbox: Outbox, sent: Thread, notifier: str, event: MessageEvent, *, refused: str = ""
) -> Outbox:
    """Return the outbox after a receiver has accepted a message, or has permanently `refused` it."""
    thread = outbox.find(sent)
    before = thread.at(notifier) or PageDelivery(notifier=notifier)
    if refused:
        after = (
            replace(before, refused=refused) if before.fired == (event is MessageEvent.RESOLVED) else before
        )
    else:
        after = replace(
            before, fired=True, resolved=event is MessageEvent.RESOLVED, refused="", adopted=False
        )
    return outbox.with_thread(thread.with_delivery(after))


def after_interruption(outbox: Outbox, sent: Thread, notifier: str) -> Outbox:
    """Record that an attempt to send was interrupted, so that the receiver may or may not have the page."""
    thread = outbox.find(sent)
    before = thread.at(notifier)
    return (
        outbox.with_thread(thread.with_delivery(replace(before, unsure=True)))
        if before and not before.fired
        else outbox
    )


def route_to_fallback(outbox: Outbox, notifier: Notifier, only: Thread | None = None) -> Outbox:
    """Also route a notifier's undelivered threads to its fallback (`otherwise`). `EVENT_CODES` is excluded, because the fallback may be a
    pager.
    """
    for thread in outbox.threads if notifier.otherwise else ():
        own = thread.at(notifier.name)
        chosen = (only is None or only.id == thread.id) and thread.topic.code not in EVENT_CODES
        if chosen and own is not None and not own.fired and thread.at(notifier.otherwise) is None:
            further = PageDelivery(notifier=notifier.otherwise, instead_of=notifier.name)
            outbox = outbox.with_thread(thread.with_delivery(further))
    return outbox


def merge_outboxes(base: Outbox, own: Outbox, stored: Outbox, *, keep_open: bool) -> Outbox:
    """Apply this controller's changes, from `base` to `own`, to the `stored` outbox, which another controller may have
    changed.

    `keep_open`: no other controller has ended threads, so an open thread that the store lacks was lost when a backup was
    restored.
    """
    before, found = {one.id: one for one in base.threads}, {one.id: one for one in stored.threads}
    for thread in own.threads:
        old, other = before.pop(thread.id, None), found.get(thread.id)
        if other is None and (thread != old or (keep_open and thread.ended is None)):
            found[thread.id] = thread
        elif other is not None and thread != old:
            for delivery in thread.deliveries:
                if other.at(delivery.notifier) is None or delivery != (old and old.at(delivery.notifier)):
                    other = other.with_delivery(delivery)
            calm = other.calm_since if thread.calm_since == (old and old.calm_since) else thread.calm_since
            topic = replace(other.topic, cause=other.topic.cause or thread.topic.cause)
            found[thread.id] = replace(other, topic=topic, ended=other.ended or thread.ended, calm_since=calm)
    kept = [one for one in found.values() if before.get(one.id) != one]  # the others have been finished here
    troubles = stored.troubles if own.troubles == base.troubles else own.troubles
    finished = _latest_fingerprints(*stored.finished, *sorted(set(own.finished) - set(base.finished)))
    return Outbox(threads=_one_open_for_each_key(_in_order(kept)), troubles=troubles, finished=finished)


def _one_open_for_each_key(threads: Sequence[Thread]) -> tuple[Thread, ...]:
    """Merge open threads with the same key into the earliest. Two controllers may each have begun one while the store was
    unreachable.
    """
    first: dict[str, Thread] = {}
    for thread in (one for one in threads if one.ended is None):
        kept = first.get(thread.topic.key, thread)
        for delivery in thread.deliveries:
            if delivery.fired and kept is not thread:
                kept = kept.with_delivery(delivery)
        first[thread.topic.key] = kept
    return _in_order([*first.values(), *(one for one in threads if one.ended is not None)])
