"""Asks the policy's resolvers whether they serve a DNS change, and journals the answers. Runs do not wait for this."""

import asyncio
from functools import partial

from failover.controller.state.context import Context
from failover.execution.runs.resolver_checks import ResolverQuery, due_resolver_queries
from failover.model.errors import StoreError
from failover.model.ids import RunId, StepId
from failover.model.journal import ResolversAsked
from failover.model.records import ServerAnswer
from failover.supervision import cancel_and_wait, start_task

RETRY_EVERY_S = 10.0
"""How often a resolver that still gives the old answer is asked again."""


class ResolverWatch:
    """Sends one DNS query at a time for each change. After a restart, unanswered queries are sent again."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._asking: dict[tuple[RunId, StepId], asyncio.Task[None]] = {}
        self._asked_at: dict[tuple[RunId, StepId], float] = {}

    def ask_due(self) -> None:
        """Starts the DNS queries that are due."""
        context, now = self._context, self._context.now()
        self._asking = {key: task for key, task in self._asking.items() if not task.done()}
        questions = due_resolver_queries(context.runs.values(), context.policy.zones, now.wall)
        open_ = {(item.run, item.step) for item in questions}
        self._asked_at = {key: at for key, at in self._asked_at.items() if key in open_}
        for question in questions:
            key = (question.run, question.step)
            if key in self._asking or now.mono - self._asked_at.get(key, float("-inf")) < RETRY_EVERY_S:
                continue
            self._asked_at[key] = now.mono
            self._asking[key] = start_task(partial(self._ask, question), context.report_defect)

    async def stop(self) -> None:
        """Cancels all DNS queries."""
        await cancel_and_wait(*self._asking.values())
        self._asking.clear()

    async def _ask(self, question: ResolverQuery) -> None:
        context = self._context
        zone = context.ports.zones.get(question.zone)
        if zone is None:
            return
        answers = await zone.ask_resolvers(question.record_sets)
        fine = all(answer.matches for answer in answers)
        if not answers or not (fine or context.now().wall >= question.until):
            return
        try:
            await context.append([(question.run, ResolversAsked(step=question.step, answers=answers))])
        except StoreError as error:
            context.note_store_error(error)
            return
        if not fine:
            self._report_stale_resolvers(question, answers)

    def _report_stale_resolvers(self, question: ResolverQuery, answers: tuple[ServerAnswer, ...]) -> None:
        wrong = [f"{item.server}: {item.detail or 'no answer'}" for item in answers if not item.matches]
        sentence = f"zone {question.zone}: some resolvers still give the old answer after its TTL: {'; '.join(wrong)}"
        self._context.emit_event("dns.resolver", sentence, run=question.run)
