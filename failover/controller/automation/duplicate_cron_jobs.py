"""Keeps a CronJob with `jobs: once` active in only one cluster, by suspending a duplicate as soon as a second cluster reports it."""

from failover.controller.automation.attempts import Attempts
from failover.controller.automation.jobs import AutomationJob, Proposal
from failover.controller.state.context import Context
from failover.model.cron_jobs import suspension_part_name
from failover.model.ids import ApplicationName, Domain, DomainKind
from failover.model.objects import ObjectRef
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.planner.fleet_view import view_fleet
from failover.planner.objects.cron_jobs import pending_suspensions


class DuplicateCronJobs(AutomationJob[ApplicationName]):
    def __init__(self, context: Context) -> None:
        super().__init__(context, Attempts(after_attempt=(1.0, 1.0), after_run=(5.0, 300.0)))

    def due(self) -> ApplicationName | None:
        context, now = self.context, self.context.now().mono
        if context.doubt:
            return None
        twice = self._find_duplicates()
        busy = dict(context.busy()) if twice else {}
        self.attempts.keep_only(twice)
        free = (name for name in twice if suspension_part_name(name) not in busy)
        return next((name for name in free if self.attempts.allows(name, now)), None)

    def _find_duplicates(self) -> list[ApplicationName]:
        """Return the applications with a CronJob that is active in more than one reachable cluster."""
        observed, seen, found = self.context.observed, set[ObjectRef](), list[ApplicationName]()
        for cluster, inventory in observed.inventories.items():
            for state in inventory.cron_jobs if inventory.cron_jobs and observed.reads(cluster) else ():
                row = self.context.ledger.owned.get(cluster, {}).get(state.ref)
                if state.due and state.marked and state.ref.is_cron_job and row is not None:
                    found += [row.application] * (state.ref in seen)
                    seen.add(state.ref)
        return found

    async def plan(self, name: ApplicationName) -> Proposal | None:
        context = self.context
        domain = Domain(kind=DomainKind.FLEET, name=context.policy.fleet.name)
        request = PlanRequest(run_kind=RunKind.SYNC, domain=domain, sources=())
        fleet = view_fleet(context.snapshot(), context.policy, request)
        if (
            name not in fleet.releases
            or not (part := pending_suspensions(fleet, fleet.policy.application(name))).steps
        ):
            return None
        plan = Plan(
            run_kind=RunKind.SUSPENSION,
            domain=domain,
            sources=(),
            policy_generation=context.policy.generation,
            verdicts=(),
            applications=(part.plan,),
            steps=part.steps,
        )
        reason = f"a CronJob of {name} is active in two clusters"
        return Proposal(plan=plan, snapshot=None, reason=reason, cited=part.plan.notes)
