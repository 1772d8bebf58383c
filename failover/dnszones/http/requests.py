"""Runs a vendor's SDK, which is synchronous, in a few threads of its own and within the limits of its account."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, TypeVar

from failover.dnszones.rate_budget import AccountBudget, budget_of
from failover.model.errors import Throttled
from failover.model.zones import Zone

THREADS = 4

Answer = TypeVar("Answer")


class Requests:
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

    @property
    def budget(self) -> AccountBudget:
        """The budget that all zones of the same account share."""
        return self.budget_of("", rate=self._rate, burst=self._burst)

    def budget_of(self, action: str, *, rate: float, burst: float) -> AccountBudget:
        """The account's budget for one action that has a limit of its own."""
        found = budget_of((*self._account, action), rate=rate, burst=burst)
        self._in_use[action] = found  # a budget lives as long as a zone refers to it
        return found

    async def call(self, function: Callable[..., Answer], *arguments: Any, urgent: bool = False) -> Answer:
        """Run one request in a thread. `urgent`: it may use what is reserved for failovers."""
        budget = self.budget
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
