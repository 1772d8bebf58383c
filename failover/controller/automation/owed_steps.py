"""Runs an application's pending steps once their cluster has returned, and the cleanups that an interrupted run has left."""

from collections.abc import Sequence

from failover.controller.automation.attempts import Attempts
from failover.controller.automation.jobs import AutomationJob, Proposal
from failover.controller.state.context import Context
from failover.controller.state.owed_steps import owed_obstacle, owed_plan
from failover.model.ids import ApplicationName, ClusterName
from failover.model.step_ledger import StepRecord

Place = tuple[ApplicationName, ClusterName]


class OwedSteps(AutomationJob[Place]):
    def __init__(self, context: Context) -> None:
        super().__init__(context, Attempts(after_attempt=(1.0, 1.0), after_run=(5.0, 60.0)))

    def due(self) -> Place | None:
        context = self.context
        if context.doubt:
            return None
        ledgers = context.history.step_ledgers.items()
        places = [(name, record.step.cluster) for name, ledger in ledgers for record in ledger.owed]
        self.attempts.keep_only(places)
        now = context.now().mono
        return next(
            (place for place in places if self.attempts.allows(place, now) and self._ready(place)), None
        )

    def _ready(self, place: Place) -> Sequence[StepRecord]:
        """The pending steps of one cluster that may run now, in their order."""
        application, cluster = place
        ledger = self.context.history.step_ledgers.get(application)
        owed = [record for record in (ledger.owed if ledger else ()) if record.step.cluster == cluster]
        if any(record.step.is_in_owed_run and record.is_in_run for record in owed):
            return ()
        return [record for record in owed if not owed_obstacle(self.context, record.step)]

    async def plan(self, place: Place) -> Proposal | None:
        if not (records := self._ready(place)):
            return None
        reason = f"{place[0]} has pending steps in {place[1]}"
        cited = tuple(dict.fromkeys(f"run={record.run}" for record in records))
        return Proposal(plan=owed_plan(self.context, records), snapshot=None, reason=reason, cited=cited)
