"""The loop of the simulation runs what asyncio's own would, in the same order, without waiting."""

import asyncio
from contextvars import ContextVar

import pytest

from failover.lab.virtual import PURGE_ABOVE, Deadlock, VirtualClock, run_virtual


def test_tasks_and_callbacks_take_turns_as_on_asyncios_own_loop() -> None:
    who: ContextVar[str] = ContextVar("who")

    async def story() -> list[str]:
        loop, seen = asyncio.get_running_loop(), list[str]()

        async def take_turns(name: str) -> None:
            who.set(name)
            for _ in range(3):
                loop.call_soon(lambda: seen.append(f"callback of {who.get()}"))
                loop.call_soon(seen.append, "cancelled").cancel()
                await asyncio.sleep(0)
                seen.append(who.get())

        loop.call_later(0, seen.append, "timer")
        await asyncio.gather(take_turns("a"), take_turns("b"))
        return seen

    assert run_virtual(story()) == asyncio.run(story())


def test_timers_fire_at_their_second_however_many_others_were_cancelled() -> None:
    seconds = range(1, 4 * PURGE_ABOVE)

    async def story() -> list[float]:
        loop, fired = asyncio.get_running_loop(), list[float]()
        for second in reversed(seconds):
            timer = loop.call_later(second, lambda: fired.append(loop.time()))
            if second % 7:
                timer.cancel()
        await asyncio.sleep(86_400)
        return fired

    assert run_virtual(story()) == [second for second in seconds if second % 7 == 0]


def test_a_timeout_ends_a_sleep() -> None:
    async def story() -> float:
        clock = VirtualClock()
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(60):
                await clock.sleep(3600)
        return clock.mono

    assert run_virtual(story()) == 60


def test_a_wait_that_nothing_can_end_is_a_deadlock() -> None:
    async def story() -> None:
        asyncio.get_running_loop().call_later(1, print).cancel()
        await asyncio.Event().wait()

    with pytest.raises(Deadlock):
        run_virtual(story())


def test_a_callback_that_raises_ends_the_simulation() -> None:
    async def story() -> None:
        asyncio.get_running_loop().call_later(1, int, "no number")
        await asyncio.sleep(2)

    with pytest.raises(ValueError, match="no number"):
        run_virtual(story())
