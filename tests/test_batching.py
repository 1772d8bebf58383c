"""Concurrent callers share requests."""

import asyncio
from collections.abc import Sequence

import pytest

from failover.batching import Batcher


@pytest.mark.parametrize(
    ("cancelled", "expected"), [((), [[0, 1], [2]]), ((0,), [[1], [2]]), ((0, 1), [[2]]), ((0, 1, 2), [])]
)
async def test_a_caller_that_is_cancelled_while_it_waits_sends_nothing(
    cancelled: tuple[int, ...], expected: list[list[int]]
) -> None:
    batches, lock = [], asyncio.Lock()

    async def negate(values: Sequence[int]) -> list[int]:
        batches.append(list(values))
        return [-value for value in values]

    batcher = Batcher(negate, size_max=2, lock=lock)
    async with lock:
        calls = {value: asyncio.ensure_future(batcher.submit(value)) for value in range(3)}
        await asyncio.sleep(0)
        for value in cancelled:
            calls.pop(value).cancel()
        await asyncio.sleep(0)
    assert await asyncio.gather(*calls.values()) == [-value for value in calls]
    assert await batcher.submit(9) == -9
    assert batches == [*expected, [9]]
