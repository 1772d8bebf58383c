"""No background task dies in silence."""

import asyncio
from itertools import pairwise

import pytest

from failover.lab.virtual import run_virtual
from failover.supervision import start_task


@pytest.mark.parametrize(("restart", "began"), [(False, [0.0]), (True, [0.0, 1.0, 3.0])])
def test_an_error_is_reported_and_a_lasting_task_begins_again_after_a_pause(
    restart: bool, began: list[float]
) -> None:
    async def story() -> None:
        loop, times, reported = asyncio.get_running_loop(), list[float](), list[Exception]()
        start = loop.time()

        async def work() -> None:
            times.append(loop.time() - start)
            if len(times) < 3:
                raise KeyError(len(times))

        await start_task(work, reported.append, restart=restart)
        assert times == pytest.approx(began)
        assert [error.args for error in reported] == [(1,), (2,)][: len(began)]

    run_virtual(story())


def test_a_task_that_had_recovered_begins_again_after_the_first_pause_even_if_its_report_fails() -> None:
    async def story() -> None:
        loop, times = asyncio.get_running_loop(), list[float]()
        loop.set_exception_handler(lambda *_: None)

        async def work() -> None:
            times.append(loop.time())
            if len(times) < 5:
                await asyncio.sleep(100)
                raise KeyError

        def report(error: Exception) -> None:
            raise OSError("the log is broken")

        await start_task(work, report, restart=True)
        assert [later - earlier for earlier, later in pairwise(times)] == pytest.approx([101.0] * 4)

    run_virtual(story())
