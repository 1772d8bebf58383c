"""Does the same work for many objects of a cluster, a few of them at a time."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

CONCURRENCY_MAX = 8
"""Objects of one cluster that are read together."""


async def map_concurrently[T, R](items: Sequence[T], work: Callable[[T], Awaitable[R]]) -> list[R]:
    """Runs `work` on each item, `CONCURRENCY_MAX` at a time, and returns the results in order. The first error cancels the rest."""
    found: dict[int, R] = {}
    waiting = iter(enumerate(items))

    async def follow() -> None:
        for number, item in waiting:
            found[number] = await work(item)

    try:
        async with asyncio.TaskGroup() as group:
            for _ in range(min(CONCURRENCY_MAX, len(items))):
                group.create_task(follow())
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
    return [found[number] for number in range(len(items))]
