"""Checks at the last moment before sending a DNS change that this controller may still make it (invariant I22).

A change's *permit* expires before the leader's lease does. A provider's SDK may spend a long time fetching credentials, so the
permit is checked after that, from a hook inside the SDK.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from failover.model.errors import Rejected

CONNECT_MAX_S = 3.0
"""Longest wait for a connection. A change leaves at most so long after its last check; the lease's margin is longer."""


class PreSendCheck(threading.local):
    """The hook that the SDK must call after its last wait. It runs the check that the sending thread has set with `of`."""

    _check: Callable[[], None] | None = None

    def __call__(self) -> None:
        """Runs the check and raises what it raises. Raises Rejected if no check is set, so that the change is not sent."""
        if self._check is None:
            raise Rejected("the DNS change was not sent, because the safety checks have not approved it")
        self._check()

    @contextmanager
    def of(self, check: Callable[[], None]) -> Iterator[None]:
        """Sets `check` for all changes that this thread sends inside the `with` block."""
        self._check = check
        try:
            yield
        finally:
            self._check = None
