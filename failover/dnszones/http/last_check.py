"""Checks a change's permit after its credentials were fetched, right before its request is sent (I22)."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from failover.model.errors import Rejected

CONNECT_MAX_S = 3.0
"""Longest wait for a connection. A change leaves at most so long after its last check; the lease's margin is longer."""


class PreSendCheck(threading.local):
    """Calls, in the thread that sends a change, the check of its permit. The SDK has to call it after its last wait."""

    _check: Callable[[], None] | None = None

    def __call__(self) -> None:
        """Raises what the check raises, and Rejected for a change that has none: it is then not sent."""
        if self._check is None:
            raise Rejected("the DNS change was not sent, because the safety checks have not approved it")
        self._check()

    @contextmanager
    def of(self, check: Callable[[], None]) -> Iterator[None]:
        """Check this permit for what the thread sends in the block."""
        self._check = check
        try:
            yield
        finally:
            self._check = None
