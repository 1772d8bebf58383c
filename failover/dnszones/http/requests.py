"""Runs a vendor's synchronous SDK in a small thread pool, within the account's rate limits."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Hashable
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from contextvars import ContextVar
from functools import partial
from typing import Any, TypeVar

from failover.dnszones.rate_budget import AccountBudget, budget_of
from failover.model.errors import Throttled
from failover.model.zones import Zone

THREADS = 4
_RESERVED_REQUESTS: ContextVar[list[AccountBudget] | None] = ContextVar("paid", default=None)
"""The requests reserved by the current change or read: one reference to the budget for each."""

Answer = TypeVar("Answer")


class ZoneRequests:
    """The requests of one zone. `rate` and `burst`: what the provider allows an account, unless the policy says more."""

    def __init__(self, entry: Zone, *, rate: float, burst: float) -> None:
        self._name = entry.name
        self._account = (
            entry.provider,
            entry.project,
            entry.credentials_file,
            entry.profile,
            entry.endpoint,
        )
        self._rate, self._burst = entry.requests_per_s or rate, burst
        self._pool: ThreadPoolExecutor | None = None
        self._in_use: dict[str, AccountBudget] = {}
        self._turn = asyncio.Lock()
        self._waiting: dict[tuple[Hashable, bool], asyncio.Task[Any]] = {}

    @property
    def budget(self) -> AccountBudget:
        """The budget that all zones of the same account share."""
        return self.budget_of("", rate=self._rate, burst=self._burst)

    def budget_of(self, action: str, *, rate: float, burst: float) -> AccountBudget:
        """The account's budget for one action that has a limit of its own."""
        found = budget_of((*self._account, action), rate=rate, burst=burst)
        self._in_use[action] = found  # a budget lives as long as a zone refers to it
        return found

    @asynccontextmanager
    async def turn(self, requests: int) -> AsyncIterator[None]:
        """Waits for earlier changes to end, then reserves `requests` from the budget, so that they run without delay inside the
        block.
        """
        async with self._turn:
            budget, paid = self.budget, list[AccountBudget]()
            token = _RESERVED_REQUESTS.set(paid)
            try:
                while len(paid) < requests:
                    await budget.take(urgent=True)
                    paid.append(budget)
                yield
            finally:
                _RESERVED_REQUESTS.reset(token)
                budget.give_back(len(paid))
                paid.clear()

    async def shared(self, key: Hashable, read: Callable[[], Awaitable[Answer]], *, urgent: bool) -> Answer:
        """Runs a single-request read. Callers with the same `key` share a read that has not started yet, so every answer is fresh."""
        if _RESERVED_REQUESTS.get():
            return await read()

        async def ask() -> Answer:
            try:
                await self.budget.take(urgent=urgent)
            finally:
                del self._waiting[key, urgent]
            _RESERVED_REQUESTS.set([self.budget])
            return await read()

        if (task := self._waiting.get((key, urgent))) is None:
            task = self._waiting[key, urgent] = asyncio.create_task(ask())
            task.add_done_callback(
                lambda done: done.cancelled() or done.exception()
            )  # its readers may have left
        answer: Answer = await asyncio.shield(task)
        return answer

    async def call(self, function: Callable[..., Answer], *arguments: Any, urgent: bool = False) -> Answer:
        """Run one request in a thread. `urgent`: it may use what is reserved for failovers."""
        budget, paid = self.budget, _RESERVED_REQUESTS.get()
        if paid and paid[-1] is budget:
            paid.pop()
        else:
            await budget.take(urgent=urgent)
        if self._pool is None:
            self._pool = ThreadPoolExecutor(THREADS, thread_name_prefix=f"dns-{self._name}")
        loop = asyncio.get_running_loop()
        try:
            return await loop.run_in_executor(self._pool, partial(function, *arguments))
        except Throttled as error:
            if error.account:
                budget.drained()
            raise

    def close(self) -> None:
        """End the threads. The next request starts new ones."""
        pool, self._pool = self._pool, None
        if pool is not None:
            pool.shutdown(wait=False, cancel_futures=True)
