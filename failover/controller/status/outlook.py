"""Periodically computes the `outlook` of the status: what the loss of each region would mean now. No condition depends on it."""

from failover.controller.state.context import Context
from failover.controller.status.survivability import brief_outcome, survivability_row
from failover.model.codec import to_plain
from failover.model.ids import Domain, DomainKind
from failover.model.journal import RunState
from failover.status.document import Details

EVERY_S = 30.0
AFTER_CHANGE_S = 3.0
PAUSE_FACTOR, PAUSE_FACTOR_AFTER_CHANGE = 100.0, 20.0
"""The computation competes for the CPU, so it uses at most 1/100 of the time, or 1/20 while there is no result."""


class LossOutlook:
    """Holds the latest outlook, which is valid until the health verdicts, runs, controllers, pauses, cordons or policy change."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._row: Details | None = None
        self._about: object = None

    def row(self) -> Details | None:
        """For the status; None while there is no current result."""
        return self._row if self._row is not None and self._about == self._situation() else None

    def _situation(self) -> object:
        """Returns a fingerprint of what the outlook depends on."""
        context = self._context
        verdicts = [(one.subject, one.kind) for one in context.judgement.verdicts]
        runs = [(run.id, run.state) for run in context.runs.values()][-3:]
        people = context.operator_state
        restraints = (people.pause, people.cordons, context.doubt, context.judgement.freeze is None)
        return (
            context.policy.generation,
            verdicts,
            runs,
            context.controllers(),
            restraints,
            context.step_templates.checks,
            context.obstacle_checks.problems,
            [report.problem or report.unread for report in context.backup_reports.reports.values()],
        )

    async def run(self) -> None:
        context, computed_at, took_s = self._context, float("-inf"), 0.0
        while True:
            await context.ports.clock.sleep(1.0)
            now = context.now()
            known = self.row() is not None and all(
                one["survives"] is not None for one in (self._row or {})["regions"]
            )
            factor = PAUSE_FACTOR_AFTER_CHANGE if self.row() is None else PAUSE_FACTOR
            due = now.mono - computed_at >= max(EVERY_S if known else AFTER_CHANGE_S, factor * took_s)
            if due and context.leadership.acting(now) and self._is_idle():
                await self._compute()
                computed_at, took_s = now.mono, context.now().mono - now.mono

    def _is_idle(self) -> bool:
        """No plan is about to be made."""
        judgement = self._context.judgement
        falling = any(one.kind.no_longer_serves and not one.confirmed for one in judgement.verdicts)
        running = any(run.state is RunState.RUNNING for run in self._context.open_runs())
        return not (falling or running or self._context.deciding or judgement.warm_up)

    async def _compute(self) -> None:
        context, about = self._context, self._situation()
        serving = dict.fromkeys(
            entry.region
            for entry in context.policy.fleet.clusters
            if not ((verdict := context.judgement.of_cluster(entry.name)) and verdict.kind.no_longer_serves)
        )
        domains = [Domain(kind=DomainKind.REGION, name=name) for name in serving]
        outcomes = survivability_row(await context.survivability(domains))["outcomes"] if domains else []
        regions = [
            {key: value for key, value in brief_outcome(one).items() if key != "short"} for one in outcomes
        ]
        self._row, self._about = {"at": to_plain(context.now().wall), "regions": regions}, about
