"""Takes an automatic evacuation or steering of an adaptive application back, by a failback.

That happens at once while clients fail elsewhere, even if a failback in stages has begun. Otherwise it happens only
after a brief outage or the application's own, or while clients fail for lack of the replicas that were shed for it.
It never happens where one cluster is active. `planner/suspensions/returning.py` holds the rule for the return.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import timedelta
from math import inf

from failover.controller.automation.address_situation import address_situation
from failover.controller.automation.attempts import Attempts
from failover.controller.automation.jobs import AutomationJob, Proposal
from failover.controller.automation.outages import domain_of
from failover.controller.automation.standby import has_one_active_cluster
from failover.controller.decisions.addresses import fleet_as_sent
from failover.controller.state.context import Context
from failover.execution.guards.admission import automation_blockers, select_applications
from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.return_rules import clients_fail_elsewhere, clients_fail_in, return_refusals
from failover.execution.guards.rules import refuse
from failover.execution.runs.displaced import moves_whole_clusters
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import AUTOMATION, AbortRequested, Run, StepState
from failover.model.plan import RunKind, releases_stuck
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, TrafficOrder
from failover.model.steps import ChangeRecordsStep, is_change
from failover.model.suspensions import AddressOrder, AddressReason
from failover.model.values import replace
from failover.planner import plan as make_plan
from failover.planner.suspensions.returning import decide_return, is_staying_risky
from failover.planner.suspensions.situation import AddressSituation

BRIEF = timedelta(minutes=2)
"""An outage was brief if the checks passed again this soon after its move began."""
SCAN_S, READ_S = 1.0, 2.0
RETRY_PAUSES = (2.0, 15.0)


@dataclass(frozen=True, slots=True, kw_only=True)
class DueReturn:
    application: ApplicationName
    sources: tuple[ClusterName, ...]
    at_once: bool
    is_needed: bool
    """Clients fail elsewhere."""


class EarlyReturn(AutomationJob[tuple[DueReturn, ...]]):
    """Opens one failback for the applications that are due to return to the same clusters."""

    def __init__(self, context: Context) -> None:
        super().__init__(context, Attempts(after_attempt=RETRY_PAUSES))
        self._scanned_at = -inf

    def keys(self, returns: tuple[DueReturn, ...]) -> Iterable[Hashable]:
        return returns

    def due(self) -> tuple[DueReturn, ...] | None:
        now = self.context.now().mono
        if now - self._scanned_at < SCAN_S:
            return None
        self._scanned_at, found = now, list(self._returns())
        self.attempts.keep_only(found)
        due = sorted(
            (one for one in found if self.attempts.allows(one, now)), key=lambda one: not one.at_once
        )
        return (
            tuple(one for one in due if (one.sources, one.at_once) == (due[0].sources, due[0].at_once))
            or None
        )

    def _returns(self) -> Iterator[DueReturn]:
        adaptive = [one for one in self.context.policy.applications if one.traffic is TrafficOrder.ADAPTIVE]
        if not adaptive or not (moves := self._moves()):
            return
        situation = self.context.guard_context()
        if situation.doubt or any(automation_blockers(situation)):
            return
        for application in adaptive:
            for runs in moves.get(application.name, {}).values():
                if found := self._return_from(application, runs, situation):
                    yield found

    def _moves(self) -> dict[ApplicationName, dict[str, list[Run]]]:
        """The moves in force whose sources are not all down, by application and region."""
        context, region_of = self.context, self.context.policy.fleet.region_of
        moves = [(context.runs[one.run], one.moved) for one in context.history.displacements]
        moves += [(run, run.applications) for run in self._waiting_moves()]
        found = defaultdict[ApplicationName, dict[str, list[Run]]](dict)
        for run, names in moves:
            verdicts = [context.judgement.of_cluster(one) for one in run.plan.sources if one in region_of]
            if back := next((one for one in verdicts if one and not one.kind.no_longer_serves), None):
                for name in names:
                    found[name].setdefault(region_of[back.subject.cluster], []).append(run)
        return found

    def _waiting_moves(self) -> list[Run]:
        """The automatic moves that have made all their changes, and only wait for replicas."""
        return [
            run
            for run in self.context.open_runs()
            if run.actor == AUTOMATION and run.plan.run_kind.answers_loss
            if all(
                run.steps[step.id].state is StepState.DONE
                for step in run.plan.steps
                if is_change(step) and not releases_stuck(step, run.plan)
            )
            if not any(part.database for part in run.plan.applications)
        ]

    def _failbacks_between_stages(self, sources: Sequence[ClusterName]) -> list[Run]:
        """The automatic failbacks to these clusters that have finished a stage, and wait for the next."""
        return [
            run
            for run in self.context.open_runs()
            if run.actor == AUTOMATION and run.plan.run_kind is RunKind.FAILBACK
            if run.dns_landed and set(run.plan.sources) == set(sources)
            if any(
                isinstance(step, ChangeRecordsStep) and run.steps[step.id].state is StepState.PENDING
                for step in run.plan.steps
            )
        ]

    def _return_from(
        self, application: Application, runs: Sequence[Run], situation: GuardContext
    ) -> DueReturn | None:
        sources = tuple(sorted({name for run in runs for name in run.plan.sources}))
        own = [name for name in sources if name in application.clusters]
        if self.context.checks.duty(application.name).unlisted.issuperset(own):
            return None  # no client would return
        if has_one_active_cluster(self.context, application):
            return None
        if any(any(return_refusals(application, name, situation)) for name in own):
            return None
        is_left_to_a_person = not _is_simple_to_undo(application, runs, situation) or not (
            _was_passing_fault(application, own, runs, situation)
            or starves_others(self.context, application.name)
        )
        if is_left_to_a_person and not clients_fail_elsewhere(application, own[0], situation):
            return None
        facts = address_situation(self.context, fleet_as_sent(self.context), application)
        reasons = self._reasons_to_return(facts, own)
        is_needed = AddressReason.NEEDED in reasons
        if not reasons or (is_left_to_a_person and not is_needed):
            return None
        at_once = is_needed or is_staying_risky(facts)
        return DueReturn(application=application.name, sources=sources, at_once=at_once, is_needed=is_needed)

    def _reasons_to_return(
        self, facts: AddressSituation, clusters: Sequence[ClusterName]
    ) -> set[AddressReason]:
        """Asks the rule for the return about each cluster. Empty if one of them has to wait."""
        places = [place for place in facts.places if place.cluster in clusters]
        # A failback first restores the baseline of an autoscaler that has shrunk for want of clients.
        restored = {
            (cluster, ref): max(count, facts.outlook.needs[ref].resting.get(cluster, 0))
            for (cluster, ref), count in facts.outlook.ready.items()
            if count
            and cluster in clusters
            and ref in facts.outlook.needs
            and facts.outlook.needs[ref].autoscaled
        }
        facts = replace(facts, outlook=replace(facts.outlook, ready={**facts.outlook.ready, **restored}))
        decisions = [decide_return(facts, place, place.absence) for place in places if place.absence]
        reasons = [decision.reason for decision in decisions if isinstance(decision, AddressOrder)]
        return set(reasons) if len(reasons) == len(decisions) else set()

    async def plan(self, returns: tuple[DueReturn, ...]) -> Proposal | None:
        context, sources, at_once = self.context, returns[0].sources, returns[0].at_once
        names = frozenset(due.application for due in returns)
        reason, blocking = f"{', '.join(sources)} has recovered", self._waiting_moves()
        if any(due.is_needed for due in returns):
            reason += ", and clients fail elsewhere"
            blocking += self._failbacks_between_stages(sources)
        abort = AbortRequested(actor=AUTOMATION, reason=reason, gives_way_to="failback")
        if blocking := [run for run in blocking if run.abort is None and names & set(run.applications)]:
            await context.append([(run.id, abort) for run in blocking])
        if names <= {name for name, _ in context.busy()}:
            return None
        await context.observed.catch_up(context.policy, dict.fromkeys(sources, context.now().mono), READ_S)
        zones = {one.zone for own in context.policy.applications if own.name in names for one in own.dns}
        await context.observed.refresh(context.policy, (), sorted(zones))
        snapshot, fleet = context.snapshot(), context.policy.fleet
        if not fleet.region_of.keys() >= set(sources):
            return None
        request = PlanRequest(
            run_kind=RunKind.FAILBACK,
            domain=domain_of(fleet, fleet.region_of[sources[0]], sources),
            sources=sources,
            applications=tuple(sorted(names)),
            keeps_databases=True,
            at_once=at_once,
        )
        plan = await context.ports.compute.run(make_plan, snapshot, context.policy, request)
        plan = select_applications(plan, names, refuse("mode", "its failback is left to a person"))
        return (
            None if plan.refusals else Proposal(plan=plan, snapshot=snapshot, reason=reason, cited=(reason,))
        )


def starves_others(context: Context, borrower: ApplicationName) -> bool:
    """Whether clients fail where replicas were shed for this application. A busy owner could not take them back."""
    return any(
        clients_fail_in(row.owner, row.cluster, context.guard_context())
        for row in context.history.borrowed.get(borrower, ())
        if all(name != row.owner for name, _ in context.busy())
    )


def _is_simple_to_undo(application: Application, runs: Sequence[Run], situation: GuardContext) -> bool:
    """Whether the moves left the application's databases where they were, and answered no intermittent fault."""
    states = (situation.databases.get(one.database) for one in application.databases)
    if any(state is None or state.record.homes for state in states):
        return False
    return not any(run.plan.intermittent for run in runs)


def _was_passing_fault(
    application: Application, clusters: Iterable[ClusterName], runs: Sequence[Run], situation: GuardContext
) -> bool:
    """Whether the moves answered a brief outage or the application's own."""
    values = (situation.service_of(application.name, name, None) for name in clusters)
    back = situation.now.wall_of(max(one.passing_since_mono or situation.now.mono for one in values))
    return all(not moves_whole_clusters(run.plan) or back - run.opened_at <= BRIEF for run in runs)
