"""Converts the open pages (notifications sent but not yet resolved) into a backup, and restores them from it.

The backup, or copy, is kept in a few clusters, in the ConfigMap that also fences former leaders. It lets a controller resolve
pages that its store never recorded, or lost when it was restored (invariant I45).

Pages are restored into the outbox, which tracks each occurrence of an alert as a `Thread`. `later(x)` declares a field with the
default x that is left out of the JSON while it has that value.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import datetime
from itertools import zip_longest

from failover.model.codec import canonical_json, later, to_plain
from failover.model.fence_copies import decoded_copy
from failover.model.ids import ClusterName
from failover.model.policy import Fleet
from failover.model.text import one_line
from failover.model.values import replace, value_type
from failover.paging.alert import INCIDENT, RESOLVE_AFTER_MAX_S, TITLE_MAX, PagingAlert
from failover.paging.outbox import Outbox, PageDelivery, Thread, fingerprint, with_finished
from failover.status.condition import Severity

PAGES_BYTES_MAX = 32 * 1024
"""The size limit of the backup, about 90 pages. It is small because every inventory reads this ConfigMap for its epoch."""
BACKUP_CLUSTERS_MAX = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenPage:
    """One thread, without its details and commands. The other fields are those of `Thread` and `PagingAlert`.

    `sent_to`: the notifiers whose receivers have taken it and await its resolution. `unsure_at`: those that may have taken it.
    """

    key: str
    code: str
    subject: str
    severity: str
    title: str
    runbook: str
    began: datetime
    ends_after_s: float
    sent_to: tuple[str, ...]
    unsure_at: tuple[str, ...] = later(())
    since: datetime | None = later(None)
    ended: datetime | None = later(None)
    regions: tuple[str, ...] = later(())
    after_failback: str = later("")


@value_type
class PageCopy:
    """A backup of a fleet's open pages. `left_out`: how many pages did not fit."""

    fleet: str
    pages: tuple[OpenPage, ...]
    left_out: int = later(0)


def page_backup_clusters(fleet: Fleet) -> list[ClusterName]:
    """The clusters that keep the copy: the first of each region, then the second of each, and so on."""
    by_region: dict[str, list[ClusterName]] = {}
    for name, region in sorted(fleet.region_of.items()):
        by_region.setdefault(region, []).append(name)
    return [name for row in zip_longest(*by_region.values()) for name in row if name][:BACKUP_CLUSTERS_MAX]


def parse_page_copy(text: str) -> PageCopy | None:
    """Parse a backup of open pages. Return None if the text is empty, damaged or edited."""
    copy = decoded_copy(PageCopy, text)
    usable = copy is not None and all(
        one.severity in tuple(Severity) and (one.code != INCIDENT or one.regions) for one in copy.pages
    )
    return copy if usable else None


def open_pages(outbox: Outbox) -> list[OpenPage]:
    """Return the alerts that are, or may be, open at a receiver. This includes pages being sent, since the controller may die
    meanwhile.
    """
    pages = (
        OpenPage(
            key=one.topic.key,
            code=one.topic.code,
            subject=one.topic.subject,
            severity=one.topic.severity,
            title=one_line(one.topic.title, TITLE_MAX),
            runbook=one.topic.runbook,
            began=one.began,
            ends_after_s=one.topic.ends_after_s,
            sent_to=tuple(sent.notifier for sent in one.deliveries if sent.fired and not sent.resolved),
            unsure_at=tuple(
                sent.notifier
                for sent in one.deliveries
                if not sent.fired and (sent.unsure or not sent.refused)
            ),
            since=datetime.fromisoformat(one.topic.since) if one.topic.since else None,
            ended=one.ended,
            regions=one.topic.regions,
            after_failback=one.topic.after_failback,
        )
        for one in outbox.threads
    )
    return [one for one in pages if one.sent_to or one.unsure_at]


def unrecorded_pages(
    pages: Iterable[OpenPage], stored: Outbox, copied: Iterable[OpenPage]
) -> tuple[OpenPage, ...]:
    """Return the delivered pages of which no leader could learn from the store or from the clusters' backups."""
    known = {one.id for one in stored.threads} | {(one.key, one.began) for one in copied}
    return tuple(
        one
        for one in pages
        if one.sent_to and (one.key, one.began) not in known
        if fingerprint(_thread_of(one, ())) not in stored.finished
    )


def pages_that_fit(
    pages: Iterable[OpenPage], bytes_max: int = PAGES_BYTES_MAX
) -> tuple[tuple[OpenPage, ...], int]:
    """Return the entries that fit into a backup, and the number left out. The severity `page` comes first, then older entries.

    Of two entries for one thread, the later one counts.
    """
    unique = {(one.key, one.began): one for one in pages}.values()
    kept, used = [], 0
    for page in sorted(unique, key=lambda one: (one.severity != Severity.PAGE, one.began, one.key)):
        if used + (size := len(canonical_json(page).encode()) + 1) <= bytes_max:
            used += size
            kept.append(page)
    return tuple(kept), len(unique) - len(kept)


def adopt(outbox: Outbox, pages: Iterable[OpenPage], notifiers: Collection[str]) -> Outbox:
    """Return the outbox with the backed-up pages that are new to it. Like other threads, these end once their alert clears.

    A page is merged into a thread with the same key, because one resolution ends both at the receiver.
    """
    for page in sorted(pages, key=lambda one: one.began, reverse=True):
        found = _thread_of(page, notifiers)
        if not found.deliveries or fingerprint(found) in outbox.finished:
            continue
        same_key = [one for one in outbox.threads if one.topic.key == page.key]
        own = next((one for one in same_key if one.id == found.id), same_key[-1] if same_key else found)
        outbox = outbox.with_thread(_merge_threads(own, found))
        if own.id != found.id:
            outbox = with_finished(outbox, [found])
    return outbox


def _merge_threads(own: Thread, found: Thread) -> Thread:
    """Return the outbox's thread `own`, with a resolution also pending wherever the backup's thread `found` is open."""
    for theirs in found.deliveries:
        own_entry = own.at(theirs.notifier)
        if own_entry is None:
            own = own.with_delivery(theirs)
        elif own.id != found.id:
            own = own.with_delivery(
                replace(own_entry, resolved=False, unsure=own_entry.unsure or not own_entry.fired)
            )
    return own


def _thread_of(page: OpenPage, notifiers: Collection[str]) -> Thread:
    """Rebuild a thread from its backup, keeping only the deliveries to `notifiers`."""
    alert = PagingAlert(
        key=page.key,
        code=page.code,
        subject=page.subject,
        severity=page.severity,
        title=one_line(page.title, TITLE_MAX),
        since=to_plain(page.since),
        commands=("failover status",),
        regions=page.regions,
        runbook=page.runbook,
        ends_after_s=min(page.ends_after_s, RESOLVE_AFTER_MAX_S),
        after_failback=page.after_failback,
    )
    deliveries = (
        PageDelivery(notifier=name, fired=True, adopted=True)
        if name in page.sent_to
        else PageDelivery(notifier=name, unsure=True)
        for name in sorted({*page.sent_to, *page.unsure_at}.intersection(notifiers))
    )
    return Thread(topic=alert, began=page.began, ended=page.ended, deliveries=tuple(deliveries))
