"""Gives shed replicas back as soon as the borrower's clients no longer need their capacity (I61).

`planner/failback/give_back.py` decides what returns. This job waits until clients can have followed DNS.
"""

from collections.abc import Hashable, Iterable
from math import inf

from failover.controller.automation.attempts import Attempts
from failover.controller.automation.jobs import AutomationJob, Proposal
from failover.controller.state.context import Context
from failover.execution.guards.admission import automation_blockers
from failover.model.ids import StepId
from failover.planner.failback.give_back import GiveBack, ShedByBorrower, plan_give_back
from failover.planner.steps.builder import WAIT_MARGIN_S

SCAN_S, CATCH_UP_S = 2.0, 2.0
REPEAT_PAUSES = (5.0, 300.0)
"""Between runs for the same shed replicas, in case they fail or something reverts them."""


class GivingBack(AutomationJob[ShedByBorrower]):
    """Opens a `sync` that scales the borrower down and the owner up."""

    def __init__(self, context: Context) -> None:
        super().__init__(context, Attempts(after_run=REPEAT_PAUSES))
        self._scanned_at = -inf
        self._unneeded_since: dict[StepId, float] = {}
        """Since when each removal has been part of every plan. A new leader begins the wait anew."""

    def keys(self, shed: ShedByBorrower) -> Iterable[Hashable]:
        return (frozenset(row for rows in shed.values() for row in rows),)

    def due(self) -> ShedByBorrower | None:
        context, now = self.context, self.context.now().mono
        if now - self._scanned_at < SCAN_S:
            return None
        self._scanned_at, shed = now, context.history.shed
        self.attempts.keep_only(keys := self.keys(shed))
        if shed and all(self.attempts.allows(key, now) for key in keys):
            situation = context.guard_context()
            if not situation.doubt and not any(automation_blockers(situation)):
                return shed
        self._unneeded_since = {}
        return None

    async def plan(self, shed: ShedByBorrower) -> Proposal | None:
        context = self.context
        await context.observed.catch_up(context.policy, context.changes.latest(), CATCH_UP_S)
        snapshot = context.snapshot()
        give_back = await context.ports.compute.run(plan_give_back, snapshot, context.policy, shed)
        plan = give_back.plan
        if not self._have_clients_left(give_back) or not plan.steps:
            return None
        return Proposal(plan=plan, snapshot=snapshot, reason=plan.reasons[0], cited=plan.reasons)

    def _have_clients_left(self, give_back: GiveBack) -> bool:
        """Whether the replicas to remove have been unneeded for a whole TTL. Until then, old DNS answers lead there."""
        now = self.context.now().mono
        removals = [step for step in give_back.plan.scales if step.after < step.before]
        self._unneeded_since = {step.id: self._unneeded_since.get(step.id, now) for step in removals}
        return all(
            now - self._unneeded_since[step.id] >= give_back.ttl_s[step.application] + WAIT_MARGIN_S
            for step in removals
        )
