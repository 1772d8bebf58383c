"""Keeps the checks of steps' templates and the reports of backups up to date, and reports a step that could not run
before a move needs it.
"""

import asyncio
from collections.abc import Iterator
from functools import partial

from failover.controller.state.context import Context
from failover.controller.watches.cause import Cause
from failover.model.ids import Subject
from failover.supervision import cancel_and_wait, start_task


class StepTemplateWatch:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._task: asyncio.Task[None] | None = None
        self._reports: asyncio.Task[None] | None = None

    def check(self) -> None:
        """Starts the checks that are due, unless the last ones are still running."""
        context, templates = self._context, self._context.step_templates
        if (self._reports is None or self._reports.done()) and context.backup_reports.is_due(context.policy):
            self._reports = start_task(
                partial(context.backup_reports.refresh, context.policy), context.report_defect
            )
        if self._task is not None and not self._task.done():
            return
        if due := [place for place in templates.due(context.policy) if place[1] in context.observed.read_at]:
            self._task = start_task(partial(templates.refresh, context.policy, due), context.report_defect)

    async def stop(self) -> None:
        await cancel_and_wait(self._task, self._reports)

    def causes(self) -> Iterator[Cause]:
        """One cause for each application and cluster. A cluster that cannot be read has a cause of its own."""
        context, checks = self._context, self._context.step_templates.checks
        if not any(check.obstacle for check in checks.values()):
            return
        for application in context.policy.applications:
            for cluster in filter(context.observed.reads, application.clusters):
                sentences = [
                    check.describe(step.name, cluster)
                    for step in application.steps_in(cluster)
                    if step.job and (check := checks.get((application.name, cluster, step.job)))
                    if check.obstacle
                ]
                if sentences:
                    yield Cause(
                        code="step-unready",
                        subject=str(Subject(cluster=cluster, application=application.name)),
                        sentence=f"application {application.name}: {'; '.join(sentences)}",
                        remedy="Create the suspended CronJob in that cluster, or grant a missing permission with "
                        "`failover join CONTEXT`.",
                        commands=("failover validate --live",),
                    )
