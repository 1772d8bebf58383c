"""Backs up the unresolved paging alerts ("pages") in a few clusters, and restores those that the store has lost.

The outbox in the store records which pages were sent. If the store is lost or restored, a page could otherwise stay open at its
receiver forever. The leader reads each cluster's backup (`copy`) and adopts the missing pages: it adds them to its outbox.
"""

from collections.abc import Iterable, Sequence

from failover.controller.notifications.local_pages import LocalPages
from failover.controller.notifications.stored_outbox import StoredOutbox
from failover.controller.state.context import Context
from failover.controller.storage.copy_keeper import CopyContent, CopyKeeper
from failover.execution.guards.permits import grant_page_copy
from failover.model.fence_copies import CopyKey, encode_copy
from failover.model.ids import ClusterName, Epoch
from failover.model.permit import Permit
from failover.model.text import join_abbreviated
from failover.paging.open_pages import (
    PAGES_BYTES_MAX,
    OpenPage,
    PageCopy,
    adopt,
    open_pages,
    page_backup_clusters,
    pages_that_fit,
    parse_page_copy,
    unrecorded_pages,
)

READ_EVERY_S = 60.0
"""Within this time, the leader finds a page that a standby controller sent while the store was unavailable."""
Pages = CopyContent[OpenPage]


class PageKeeper(CopyKeeper[OpenPage]):
    """Keeps the clusters' backups of the unresolved pages up to date.

    Every controller that pages adds to the backup. Only a leader that has read the stored outbox adopts and removes pages.
    """

    key, about, item = CopyKey.PAGES, "the unresolved pages", "page"
    bytes_max, read_every_s = PAGES_BYTES_MAX, READ_EVERY_S

    def __init__(self, context: Context, kept: StoredOutbox) -> None:
        super().__init__(context)
        self._kept = kept
        self._computed: tuple[object, Pages] = (None, ((), 0))
        self._local = LocalPages(context)

    def turn(self, *, sends: bool) -> None:
        """Update the backups. A controller that `sends` no pages touches them only to pass on what the store lacks."""
        kept, local = self._kept, self._local
        local.inherited = self._unrecorded(local.inherited)
        if local.inherited and self._term() is not None:
            self._adopt(local.inherited, "this controller's volume")
            local.inherited = ()
        if sends or not kept.is_saved or local.inherited:
            self.keep_up()
        local.keep(() if kept.is_saved else self._unrecorded(open_pages(kept.outbox)))

    def _unrecorded(self, pages: Sequence[OpenPage]) -> tuple[OpenPage, ...]:
        copied = (page for one in self._copies.values() if one.content for page in one.content[0])
        return unrecorded_pages(pages, self._kept.stored, copied) if pages else ()

    async def stop(self) -> None:
        await self._local.stop()
        await super().stop()

    def _term(self) -> Epoch | None:
        """Return the number of this leader's term (epoch), or None while this controller may not adopt pages."""
        leadership = self._context.leadership
        return leadership.epoch if leadership.acting(self._context.now()) and self._kept.is_read else None

    def _clusters(self) -> Iterable[ClusterName]:
        policy = self._context.policy
        return page_backup_clusters(policy.fleet) if policy.notifiers else ()

    async def _take(self, name: ClusterName, text: str) -> Pages | None:
        """Parse a cluster's backup and, as leader, adopt its missing pages. Returns its content, or None if it is invalid."""
        if (copy := parse_page_copy(text)) is None:
            return None
        if copy.fleet != self._context.policy.fleet.name:
            return ((), 0)
        if self._term() is not None:
            self._adopt(copy.pages, f"their backup in cluster {name}", cluster=name)
        return (copy.pages, copy.left_out)

    def _adopt(self, pages: Iterable[OpenPage], source: str, **fields: str) -> None:
        context, before = self._context, self._kept.outbox
        self._kept.outbox = adopt(before, pages, {one.name for one in context.policy.notifiers})
        known = {one.id for one in before.threads}
        if keys := [one.topic.key for one in self._kept.outbox.threads if one.id not in known]:
            sentence = (
                "some unresolved paging alerts were missing from the store, and were recovered from "
                f"{source}: {join_abbreviated(keys)}"
            )
            context.emit_event("pages.recovered", sentence, **fields)

    def _wanted(self, name: ClusterName, held: Pages | None) -> Pages:
        """Return what the cluster's backup should contain, given what it contains now (`held`)."""
        others = (*self._local.inherited, *(held[0] if held else ())) if self._term() is None else ()
        if self._computed[0] != (inputs := (others, self._kept.outbox.threads)):
            self._computed = (inputs, pages_that_fit((*others, *open_pages(self._kept.outbox))))
        return self._computed[1]

    def _grant(self, name: ClusterName) -> Permit:
        return grant_page_copy(name, epoch=self._context.leadership.epoch, now_mono=self._context.now().mono)

    def _text(self, content: Pages) -> str:
        fleet = self._context.policy.fleet.name
        return encode_copy(PageCopy(fleet=fleet, pages=content[0], left_out=content[1]))
