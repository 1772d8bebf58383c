"""Renders Helm charts and Kustomize folders in background threads of the controller, but never during an incident."""

import asyncio
from collections.abc import Callable, Iterable
from functools import partial
from threading import Event

from failover.controller.state.context import Context
from failover.policy.manifests.sources import RenderRequest
from failover.rendering import Renderer
from failover.supervision import Report, log_task_error, start_task

CONCURRENT_RENDERERS = 2
"""Concurrent renderers, so that one hanging renderer does not block other applications."""


def ongoing_incident(context: Context) -> str:
    """Describes a confirmed loss or an unfinished failover run, for example `east is lost`. "" if there is neither."""
    for verdict in context.judgement.verdicts:
        if verdict.subject.application is None and verdict.kind.no_longer_serves and verdict.confirmed:
            return f"{verdict.subject.cluster} is lost"
    return next(
        (
            f"run {run.id} is handling an outage"
            for run in context.open_runs()
            if run.plan.run_kind.answers_loss
        ),
        "",
    )


class Renderings:
    """Runs Helm and Kustomize in the background. An `order` is a request to render one chart or folder.

    Nothing starts while `incident()` describes an outage. `news` is set when a rendering has a new result; the caller clears
    it.
    """

    def __init__(self, renderer: Renderer) -> None:
        self.renderer = renderer
        self.incident: Callable[[], str] = str
        self.report: Report = log_task_error
        self.news = False
        self._tasks: dict[RenderRequest, asyncio.Task[None]] = {}
        self._turns = asyncio.Semaphore(CONCURRENT_RENDERERS)

    def begin(self, orders: Iterable[RenderRequest]) -> None:
        """Starts the renderings that are due, without waiting."""
        for order in orders:
            if order not in self._tasks and self.renderer.is_due(order) and not self.incident():
                self._tasks[order] = start_task(partial(self._render, order), self.report)

    async def finish(self, orders: Iterable[RenderRequest], within_s: float) -> None:
        """Waits up to `within_s` for the renderings that have no result yet. They continue after a timeout."""
        new = [order for order in orders if self.renderer.known(order) is None]
        self.begin(new)
        if tasks := [self._tasks[order] for order in new if order in self._tasks]:
            await asyncio.wait(tasks, timeout=within_s)

    def stop(self) -> None:
        """Cancel all renderings, which ends their Helm and Kustomize processes."""
        for task in self._tasks.values():
            task.cancel()

    async def _render(self, order: RenderRequest) -> None:
        stop = Event()
        try:
            async with self._turns:
                if not self.incident():
                    before = self.renderer.known(order)
                    if await asyncio.to_thread(self.renderer.render, order, stop) != before:
                        self.news = True
        finally:
            stop.set()
            del self._tasks[order]
