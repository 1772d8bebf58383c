"""Runs many read requests ("questions") against one cluster, so that a request that fails or hangs does not break or much delay
the others.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Mapping

from failover.kube.connection.responses import Forbidden, NoAnswer
from failover.model.errors import LocalFault, TargetError, Throttled, Unavailable

ClusterQuery = Callable[[], Awaitable[None]]
"""One request. It stores its own result, and may be run twice."""

WORKERS_MAX = 6
"""Limited because each hanging worker holds a connection, and writes need connections too."""
STALLED_S, SLOW_S = 0.25, 1.0
"""Another worker starts when no answer came for `STALLED_S`, and every `SLOW_S`: each costs a TLS handshake."""
TIMEOUTS_MAX = 2
"""A worker stops after this many requests have timed out, which limits the total time."""


def affects_all_requests(error: TargetError) -> bool:
    """Whether every request would fail like this one: the credentials are bad, or the server asks for a pause."""
    return isinstance(error, LocalFault | Throttled) and not isinstance(error, Forbidden)


class ClusterQueryRunner:
    """Runs requests, and remembers which timed out. Those run last in the next round, in rotation."""

    def __init__(self, target: str) -> None:
        self._target = target
        self._rounds = 0
        self._silent: dict[str, int] = {}
        """The last round in which each request timed out."""

    async def ask(self, questions: Mapping[str, ClusterQuery]) -> dict[str, TargetError]:
        """Runs all requests, and returns the errors by request key."""
        self._rounds += 1
        waiting = deque(sorted(questions, key=lambda key: self._silent.get(key, 0)))
        errors: dict[str, TargetError] = {}

        async def work() -> None:
            silences = 0
            while waiting and silences < TIMEOUTS_MAX:
                key = waiting.popleft()
                error = await _error_of(questions[key])
                if error is not None:
                    errors[key] = error
                if isinstance(error, NoAnswer):
                    silences = TIMEOUTS_MAX if key in self._silent else silences + 1
                    self._silent[key] = self._rounds
                else:
                    self._silent.pop(key, None)
                if isinstance(error, Throttled):
                    errors.update(dict.fromkeys(waiting, error))
                    waiting.clear()

        await _with_workers(work, waiting)
        sentence = (
            f"{self._target}: the request was skipped, because other requests to this cluster timed out"
        )
        return errors | dict.fromkeys(waiting, NoAnswer(sentence, target=self._target))


async def _with_workers(work: ClusterQuery, waiting: deque[str]) -> None:
    """Starts one worker that runs `work`, and adds more while the queue moves slowly."""
    loop = asyncio.get_running_loop()
    workers, began = [asyncio.ensure_future(work())], loop.time()
    try:
        while waiting and len(workers) < WORKERS_MAX:
            before = len(waiting)
            ended, _ = await asyncio.wait(workers, timeout=STALLED_S)
            slow = len(waiting) == before or loop.time() - began >= SLOW_S * len(workers)
            if waiting and (ended or slow):
                workers.append(asyncio.ensure_future(work()))
        await asyncio.gather(*workers)
    finally:
        for worker in workers:
            worker.cancel()


async def _error_of(ask: ClusterQuery) -> TargetError | None:
    """Runs a request and returns its error, if any. Retries a quick failure once: one API server of several may be restarting."""
    try:
        try:
            await ask()
        except NoAnswer:
            raise
        except Unavailable:
            await ask()
    except TargetError as error:
        return error
    return None
