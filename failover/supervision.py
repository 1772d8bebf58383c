"""Starts background tasks and reports their errors, so that none fails unnoticed. A task that its caller awaits does not need
this.
"""

import asyncio
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Any

RESTART_FIRST_S, RESTART_MAX_S = 1.0, 30.0
Report = Callable[[Exception], None]


def log_task_error(error: Exception) -> None:
    """Reports through the event loop, which writes the traceback to stderr."""
    asyncio.get_running_loop().call_exception_handler(
        {"message": "a background task failed", "exception": error}
    )


def start_task(
    work: Callable[[], Awaitable[object]], report: Report = log_task_error, *, restart: bool = False
) -> asyncio.Task[None]:
    """Runs `work` as a task and reports unexpected errors. With `restart`, reruns it after an error, with exponential backoff."""
    return asyncio.ensure_future(_supervise(work, report, restart))


async def cancel_and_wait(*tasks: asyncio.Future[Any] | None) -> None:
    """Cancels the tasks that exist, and waits until they have ended."""
    started = [task for task in tasks if task is not None]
    for task in started:
        task.cancel()
    await asyncio.gather(*started, return_exceptions=True)


def start_thread[T](call: Callable[[], T]) -> Future[T]:
    """Runs a blocking call in a thread that does not keep the process from ending."""
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(call())
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


async def unless_stray_cancellation(work: Awaitable[object]) -> None:
    """Awaits `work`. Raises RuntimeError if it ends as cancelled although nobody has cancelled this task.

    That happens when it awaits a future that somebody else cancels. The task would then end without a trace.
    """
    try:
        await work
    except asyncio.CancelledError as error:
        if (task := asyncio.current_task()) is None or task.cancelling():
            raise
        raise RuntimeError("a background task waited for something that was cancelled") from error


async def _supervise(work: Callable[[], Awaitable[object]], report: Report, restart: bool) -> None:
    loop, pause_s = asyncio.get_running_loop(), RESTART_FIRST_S
    while True:
        began = loop.time()
        try:
            await (unless_stray_cancellation(work()) if restart else work())
            return
        except Exception as error:
            try:
                report(error)
            except Exception as report_error:  # a broken report must not end the restarts
                log_task_error(report_error)
        if not restart:
            return
        if loop.time() - began > RESTART_MAX_S:  # it had recovered, so this is a new fault
            pause_s = RESTART_FIRST_S
        await asyncio.sleep(pause_s)
        pause_s = min(2 * pause_s, RESTART_MAX_S)
