"""Has the leader try the commands that its status offers, so that no screen or page presents a refused one as runnable (I64)."""

import asyncio
from collections.abc import Iterable, Sequence
from typing import Any

from failover.controller.decisions.offered_commands import dry_run_in_background, request_of_command
from failover.controller.decisions.override_hints import ROUNDS_MAX
from failover.controller.state.context import Context
from failover.model.plan import RunKind
from failover.model.reasons import Refusal
from failover.model.values import replace
from failover.status.condition import Condition
from failover.status.document import Status
from failover.status.suggested_commands import suggest_commands
from failover.status.times import seconds_of

REUSED_S = 5.0
"""How long a result is reused, unless the journal or the offers change."""
BUDGET_S, REST_FACTOR, PLACES_MAX = 0.1, 10.0, 5000
"""These limit one round of tries, its share of the time, and workloads times clusters."""


class OfferChecks:
    """Remembers the result of each offered command. One that could not be tried stays on offer."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._results: dict[str, Refusal | None] = {}
        """Why each command is refused, or None. The oldest result comes first."""
        self._basis: object = None
        self._tried_at = self._rests_until = float("-inf")
        self._trying: asyncio.Task[None] | None = None

    def refused(self, status: Status, conditions: Iterable[Condition]) -> dict[str, Refusal]:
        """Returns the reason for each offered command that would be refused, unless the status already tells."""
        context, now = self._context, self._context.now()
        offers = {(one.code, command): None for one in conditions for command in one.commands}
        if not offers or not context.leadership.acting(now) or not self._can_plan():
            self._results, self._basis = {}, None
            return {}
        runnable = [
            command
            for command in dict.fromkeys(command for _, command in offers)
            if (first := suggest_commands(status, [command], seconds_of(status["at"]))[0]).command == command
            and not first.unless
        ]
        self._results = {command: why for command, why in self._results.items() if command in runnable}
        if self._trying is None or self._trying.done():
            basis = (offers, runnable, context.journal.head, context.people_version)
            # An eager task has a small fleet's results at once. Those of a large fleet are in a later status.
            loop = asyncio.get_running_loop()
            self._trying = asyncio.Task(self._try_due(runnable, basis), loop=loop, eager_start=True)
        return {command: why for command, why in self._results.items() if why}

    async def _try_due(self, runnable: Sequence[str], basis: object) -> None:
        context, now = self._context, self._context.now()
        due = [command for command in runnable if command not in self._results]
        if now.mono >= self._rests_until and (basis != self._basis or now.mono - self._tried_at >= REUSED_S):
            due += self._results
            self._basis, self._tried_at = basis, now.mono
        for command in due:
            refusal = await self._try(command)
            self._results.pop(command, None)
            self._results[command] = refusal
            spent_s = context.now().mono - now.mono
            self._rests_until = now.mono + REST_FACTOR * spent_s
            if spent_s >= BUDGET_S:
                break

    def _can_plan(self) -> bool:
        """During a warm-up, a command decides by probes of its own."""
        places = sum(len(one.workloads) * len(one.clusters) for one in self._context.policy.applications)
        return self._context.judgement.warm_up is None and places <= PLACES_MAX

    async def _try(self, command: str) -> Refusal | None:
        message = request_of_command(command)
        if not message or message.get("kind") == RunKind.DEPLOY:  # a deploy needs the live objects
            return None
        try:
            refusals = await dry_run_in_background(self._context, message)
            rules = await self._overrides_against(refusals, message)
            return replace(refusals[0], overridable=bool(rules), causes=rules) if refusals else None
        except Exception as error:  # a defect of the planner must not stop the status and its pages
            self._context.report_defect(error)
            return None

    async def _overrides_against(self, refusals: list[Refusal], message: dict[str, Any]) -> tuple[str, ...]:
        """The further overrides with which the command is accepted, if any. One override can reveal another refusal."""
        rules: tuple[str, ...] = ()
        for _ in range(ROUNDS_MAX if "overrides" in message else 0):
            more = dict.fromkeys(code for one in refusals for code in one.to_override if code not in rules)
            if not more:
                break
            rules += tuple(more)
            overridden = message | {"overrides": [*message["overrides"], *rules]}
            refusals = await dry_run_in_background(self._context, overridden)
        return () if refusals else rules
