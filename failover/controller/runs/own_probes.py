"""Sends the controller's own probes of clusters and applications, and shares each result among all DNS changes of that moment."""

import asyncio
from dataclasses import dataclass, field

from failover.controller.state.context import Context
from failover.model.ids import Subject
from failover.model.observation import Outcome
from failover.supervision import cancel_and_wait, start_task

SHARED_S = 1.5
"""How long after it was sent a probe counts as fresh."""
AHEAD_EVERY_S = 1.0
QUICK_S = 0.1
"""A probe that fails this quickly costs no time to repeat, so its result is shared for only this long."""


@dataclass(slots=True)
class _SentProbe:
    sent_mono: float
    task: asyncio.Task[None] = field(init=False)
    outcome: Outcome = Outcome.TIMEOUT
    failed_quickly: bool = False


class OwnProbes:
    """These results are no votes, and change no verdict."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._sent: dict[Subject, list[_SentProbe]] = {}

    def send_ahead(self, subject: Subject) -> None:
        """Keeps a fresh probe under way, so that `passes` need not wait for an endpoint that is silent."""
        fresh = self._fresh(subject)
        if not fresh or self._context.now().mono - fresh[-1].sent_mono >= AHEAD_EVERY_S:
            self._send(subject)

    async def passes(self, subject: Subject, within_s: float) -> bool | None:
        """Whether a fresh probe passes in time. None if the subject has no probe, or the controller cannot send it."""
        fresh = [one for one in self._fresh(subject) if not self._is_outdated(one)] or [self._send(subject)]
        left_s = fresh[0].sent_mono + within_s - self._context.now().mono
        if left_s > 0 and not fresh[0].task.done():
            await asyncio.wait([fresh[0].task], timeout=left_s)
        outcome = next((one.outcome for one in reversed(fresh) if one.task.done()), Outcome.TIMEOUT)
        return None if outcome is Outcome.LOCAL else outcome.is_success

    async def stop(self) -> None:
        await cancel_and_wait(*(one.task for sent in self._sent.values() for one in sent))
        self._sent.clear()

    def _is_outdated(self, sent: _SentProbe) -> bool:
        return sent.failed_quickly and self._context.now().mono - sent.sent_mono > QUICK_S

    def _fresh(self, subject: Subject) -> list[_SentProbe]:
        since = self._context.now().mono - SHARED_S
        kept = [one for one in self._sent.get(subject, ()) if one.sent_mono > since or not one.task.done()]
        self._sent[subject] = kept
        return [one for one in kept if one.sent_mono > since]

    def _send(self, subject: Subject) -> _SentProbe:
        context = self._context
        sent, definition = _SentProbe(context.now().mono), context.probe_of(subject)

        async def probe() -> None:
            sent.outcome = (
                (await context.ports.prober.probe(definition)).outcome if definition else Outcome.LOCAL
            )
            sent.failed_quickly = (
                sent.outcome.counts_as_failure and context.now().mono - sent.sent_mono < QUICK_S
            )

        sent.task = start_task(probe, context.report_defect)
        self._sent[subject].append(sent)
        return sent
