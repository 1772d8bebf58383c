"""Keeps on a controller's own volume the pages that it has sent while neither etcd nor any cluster could record them.

If the controller dies meanwhile, the next process on that volume passes them on to the leader, which resolves them (I45).
"""

import asyncio
from functools import partial

from failover.controller.state.context import Context
from failover.model.errors import StoreError
from failover.model.fence_copies import encode_copy
from failover.model.ports import ReplicatedStore
from failover.paging.open_pages import OpenPage, PageCopy, parse_page_copy
from failover.supervision import cancel_and_wait, start_task

RETRY_S = 5.0


class LocalPages:
    """Reads the volume's pages once, then writes each change in the background. No message waits for it."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self.inherited: tuple[OpenPage, ...] = ()
        """The pages of an earlier process that have yet to be passed on."""
        self._written: tuple[OpenPage, ...] | None = None
        self._task: asyncio.Task[None] | None = None

    def keep(self, own: tuple[OpenPage, ...]) -> None:
        """Starts to write the inherited pages and this process's `own`, unless the volume has exactly these."""
        shared, pages = self._context.ports.shared_store, (*self.inherited, *own)
        if shared is not None and pages != self._written and (self._task is None or self._task.done()):
            self._task = start_task(partial(self._update, shared, pages), self._context.report_defect)

    async def _update(self, shared: ReplicatedStore, pages: tuple[OpenPage, ...]) -> None:
        fleet = self._context.policy.fleet.name
        try:
            if self._written is None:
                copy = parse_page_copy(await shared.local_pages())
                self.inherited = self._written = copy.pages if copy and copy.fleet == fleet else ()
            else:
                await shared.keep_local_pages(encode_copy(PageCopy(fleet=fleet, pages=pages)))
                self._written = pages
        except StoreError:
            await self._context.ports.clock.sleep(RETRY_S)

    async def stop(self) -> None:
        await cancel_and_wait(self._task)
