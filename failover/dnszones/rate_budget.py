"""Limits the requests that all zones of one account send together, and reserves a part of them for failovers."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from weakref import WeakValueDictionary

RESERVED = 0.4
"""Share of the burst that routine reads leave untouched, so that a failover always finds it."""


_URGENT: ContextVar[bool] = ContextVar("urgent", default=False)


@contextmanager
def urgently() -> Iterator[None]:
    """Requests inside this block, and in tasks started there, belong to a failover: they may use the reserved part."""
    token = _URGENT.set(True)
    try:
        yield
    finally:
        _URGENT.reset(token)


def is_urgent() -> bool:
    """True inside `urgently()`."""
    return _URGENT.get()


class AccountBudget:
    """A token bucket: `rate` requests a second, `burst` at once. Call `drained` when the provider throttles the
    account.
    """

    def __init__(self, *, rate: float, burst: float) -> None:
        self.rate, self.burst = rate, burst
        self._level = burst
        self._at = 0.0

    async def take(self, *, urgent: bool) -> None:
        """Wait until one request may be sent. `urgent`: it may use the reserved part."""
        reserved = 0.0 if urgent else self.burst * RESERVED
        while True:
            missing = 1.0 + reserved - self.left
            if missing <= 1e-9:
                self._level -= 1.0
                return
            await asyncio.sleep(missing / self.rate)

    def give_back(self, requests: int) -> None:
        """Return requests that were taken and not sent."""
        self._level = min(self.burst, self.left + requests)

    @property
    def left(self) -> float:
        """The number of requests that could be sent now."""
        now = asyncio.get_running_loop().time()
        if self._at:
            self._level = min(self.burst, self._level + (now - self._at) * self.rate)
        self._at = now
        return self._level

    def drained(self) -> None:
        """Empty the bucket: other programs use the same account, so our own count was too high."""
        self._level = min(self.left, 0.0)


_BUDGETS: WeakValueDictionary[tuple[str, ...], AccountBudget] = WeakValueDictionary()


def budget_of(account: tuple[str, ...], *, rate: float, burst: float) -> AccountBudget:
    """The account's budget, shared by its zones in this process."""
    found = _BUDGETS.get(account)
    if found is None or (found.rate, found.burst) != (rate, burst):
        _BUDGETS[account] = found = AccountBudget(rate=rate, burst=burst)
    return found
