"""Keeps the checks for obstacles up to date while the controller has nothing urgent to do."""

import asyncio
from functools import partial

from failover.controller.state.context import Context
from failover.model.journal import RunState
from failover.supervision import cancel_and_wait, start_task


class ObstacleWatch:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._task: asyncio.Task[None] | None = None

    def check(self) -> None:
        """Starts the checks that are due. A run needs the providers' few requests, so it cancels them."""
        context, checks = self._context, self._context.obstacle_checks
        is_urgent = context.deciding or any(run.state is RunState.RUNNING for run in context.open_runs())
        if self._task is not None and not self._task.done():
            if is_urgent:
                self._task.cancel()
        elif not is_urgent and (due := checks.due(context.policy)):
            self._task = start_task(partial(checks.refresh, context.policy, due), context.report_defect)

    async def stop(self) -> None:
        await cancel_and_wait(self._task)
