"""Does the same work for many objects of a cluster, a few of them at a time."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

T = TypeVar("T")
R = TypeVar("R")

AT_ONCE = 8
"""Objects of one cluster that are read together."""


async def at_once(items: Sequence[T], work: Callable[[T], Awaitable[R]]) -> list[R]:
    """Runs `work` on each item, `AT_ONCE` at a time, and returns the results in order. The first error cancels the rest."""
    found: dict[int, R] = {}
    waiting = iter(enumerate(items))

    async def follow() -> None:
        for number, item in waiting:
            found[number] = await work(item)

    try:
        async with asyncio.TaskGroup() as group:
            for _ in range(min(AT_ONCE, len(items))):
                group.create_task(follow())
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
    return [found[number] for number in range(len(items))]
