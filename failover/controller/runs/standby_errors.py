"""Measures the errors of a cluster that a failover is about to add to DNS beside serving ones.

The vantages need ten seconds or more to measure replicas that have just started, and one passed probe proves little.
"""

import asyncio
from contextlib import suppress
from fractions import Fraction
from math import inf

from failover.controller.runs.added_clusters import added_clusters
from failover.controller.state.context import Context
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.observation import Outcome, ProbeDefinition
from failover.model.steps import ChangeRecordsStep

BURST, KEPT, ERRORS_MIN = 10, 100, 2
"""Several bursts count together, so that a waiting step does not pass by chance."""
EVERY_S, WITHIN_S, FORGET_S = 2.0, 0.5, 10.0


class StandbyErrors:
    """Counts only answers, because silence may be the controller's own network path."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._answers: dict[Subject, tuple[float, list[Outcome]]] = {}

    async def before(self, step: ChangeRecordsStep) -> dict[ClusterName, Fraction]:
        """The share of server errors in each added cluster that fails some requests and passes others."""
        since = self._context.now().mono - FORGET_S
        self._answers = {one: kept for one, kept in self._answers.items() if kept[0] > since}
        names = sorted(added_clusters(self._context, step))
        found = await asyncio.gather(*(self._ask(step.application, name) for name in names))
        return {
            name: Fraction(errors, len(answers))
            for name, answers in zip(names, found, strict=True)
            if ERRORS_MIN <= (errors := answers.count(Outcome.SERVER_ERROR)) < len(answers)
        }

    async def _ask(self, application: ApplicationName, cluster: ClusterName) -> list[Outcome]:
        context, subject = self._context, Subject(cluster=cluster, application=application)
        definition = next(
            (one for one in context.checks_at(application, cluster) if not one.certificate_only), None
        )
        at, answers = self._answers.get(subject, (-inf, []))
        if context.now().mono - at < EVERY_S or definition is None:
            return answers
        outcomes = await asyncio.gather(*(self._probe(definition) for _ in range(BURST)))
        answers = [*answers, *(one for one in outcomes if one in (Outcome.OK, Outcome.SERVER_ERROR))][-KEPT:]
        self._answers[subject] = context.now().mono, answers
        return answers

    async def _probe(self, definition: ProbeDefinition) -> Outcome:
        with suppress(TimeoutError):
            async with asyncio.timeout(WITHIN_S):
                return (await self._context.ports.prober.probe(definition)).outcome
        return Outcome.TIMEOUT
