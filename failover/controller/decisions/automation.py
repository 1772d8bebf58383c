"""Turns verdicts into runs: finds outages, has them planned, checks the guards, and opens or widens a run."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from math import inf

from failover.controller.decisions.by_hand import with_command
from failover.controller.decisions.drift_repair import DriftRepairer
from failover.controller.decisions.giving_way import stop_planned_runs
from failover.controller.decisions.intermittent import RECONSIDER_S, fails_now
from failover.controller.decisions.open_run import open_run
from failover.controller.decisions.outages import Outage, OutageFinder
from failover.controller.decisions.paying_debts import DebtPayer
from failover.controller.decisions.preparation import Preparer, Suspicion
from failover.controller.decisions.withdrawing import withdrawals
from failover.controller.state.context import Context
from failover.controller.watches.debts import Debt
from failover.execution.guards.admission import (
    check_applications,
    check_run,
    check_widening,
    select_applications,
)
from failover.execution.guards.evidence import evidence_for
from failover.execution.guards.open_losses import is_rest_of_an_order
from failover.execution.guards.rules import refuse
from failover.execution.runs.external_changes import with_sent_replicas
from failover.execution.runs.fold import AUTOMATION
from failover.model.errors import Refused, StoreError
from failover.model.ids import Domain, DomainKind, RunId, ZoneName
from failover.model.journal import Entry, Run, RunWidened, StepState
from failover.model.plan import Plan, RunKind, releases_stuck
from failover.model.plan_request import PlanRequest
from failover.model.policy import Mode
from failover.model.reasons import WORKLOAD_MISSING, Refusal
from failover.model.snapshot import Snapshot
from failover.model.steps import ScaleStep
from failover.model.verdict import Verdict
from failover.planner import plan as make_plan
from failover.planner import widen
from failover.supervision import cancel_and_wait, start_task

CATCH_UP_S = 2.0
BUSY_S = 0.1
"""How long a plan waits for the readings of clusters that a preparation is changing."""
REST_FACTOR, REST_MAX_S = 20.0, 5.0
"""While a run answers an outage, the next plan for it waits this many times as long as the last one took: planning stalls the run."""


@dataclass(slots=True)
class AutomationLoop:
    """Decides for automation, one decision at a time. The controller's tick starts it and does not wait."""

    context: Context
    reconsider_s: float = 1.0
    keeps_prepared_s: float = 600.0
    recommendations: dict[str, Plan] = field(default_factory=dict)
    _task: asyncio.Task[None] | None = None
    _considered: dict[str, tuple[object, float]] = field(default_factory=dict)
    _planning_s: float = 0.0
    _finder: OutageFinder = field(init=False)
    _repairer: DriftRepairer = field(init=False)
    _preparer: Preparer = field(init=False)
    _debt_payer: DebtPayer = field(init=False)

    def __post_init__(self) -> None:
        self._finder = OutageFinder(self.context)
        self._repairer = DriftRepairer(self.context)
        self._preparer = Preparer(self.context, self.keeps_prepared_s)
        self._debt_payer = DebtPayer(self.context)

    def consider(self) -> None:
        """Start a decision if an outage is new, or was tried at least `reconsider_s` ago."""
        context, preparer = self.context, self._preparer
        preparer.note_verdicts(context.judgement)
        if self._task is not None:
            if not self._task.done():
                return
            self._task = None
        cases = self._finder.find(context.judgement)
        current = {case.key for case in cases}
        for key in [key for key in context.refusals if key not in current]:
            del context.refusals[key]
            self.recommendations.pop(key, None)
            self._considered.pop(key, None)
        now = context.now().mono
        decisions: list[Callable[[], Awaitable[None]]] = []
        if any(withdrawals(context)):
            decisions.append(self._withdraw)
        if due := [case for case in cases if self._due(case, now)]:
            decisions.append(partial(self._decide_all, due))
        if (suspicion := preparer.suspicion()) is not None:
            decisions.append(partial(self._prepare, suspicion))
        elif (ended := (tuple(preparer.ended()), preparer.returning())) != ((), ()):
            decisions.append(partial(self._end_preparations, *ended))
        elif not cases and (zone := self._repairer.due()) is not None:
            decisions.append(partial(self._repair_zone, zone))
        if (zone := self._repairer.members_due()) is not None:
            decisions.append(partial(self._repair_zone, zone, members_only=True))
        if owed := self._debt_payer.due():
            decisions.append(partial(self._catch_up_cluster, owed))
        if decisions:
            self._task = start_task(partial(_one_after_the_other, decisions), context.report_defect)

    async def stop(self) -> None:
        await cancel_and_wait(self._task)

    def _due(self, case: Outage, now: float) -> bool:
        last = self._considered.get(case.key)
        if case.failing_percent < 100:
            fleet, judgement = self.context.policy.fleet, self.context.judgement
            rested = last is None or now - last[1] >= RECONSIDER_S
            return rested and fails_now(judgement, fleet, case.sources, now)
        rest_s = min(REST_MAX_S, REST_FACTOR * self._planning_s) if self._covering(case) else 0.0
        return last is None or last[0] != case or now - last[1] >= max(self.reconsider_s, rest_s)

    # -- automation ----------------------------------------------------------------------------------------------------

    async def _decide_all(self, cases: list[Outage]) -> None:
        for case in cases:
            self._considered[case.key] = (case, self.context.now().mono)
            self.context.deciding = True
            try:
                await self._decide(case)
            except StoreError as error:
                self.context.refusals[case.key] = (refuse("journal", str(error)),)
            except Refused as error:  # the fleet changed between the check and the opening
                self._record_refusals(case, error.refusals)
            finally:
                self.context.deciding = False

    async def _withdraw(self) -> None:
        with suppress(StoreError):  # it is tried again
            if entries := list(withdrawals(self.context)):
                await self.context.append(entries)

    async def _repair_zone(self, zone: ZoneName, *, members_only: bool = False) -> None:
        try:
            found = await self._repairer.plan(zone, members_only=members_only)
            if found is not None:
                plan, cited = found
                reason = (
                    "somebody switched a member on during an open move"
                    if members_only
                    else "the zone says repair: true"
                )
                await open_run(self.context, plan, actor=AUTOMATION, reason=reason, cited=cited)
        except StoreError as error:
            self.context.refusals[f"zone/{zone}"] = (refuse("journal", str(error)),)
        except Refused:
            return  # a run began meanwhile: the zone is checked again later

    async def _catch_up_cluster(self, owed: tuple[Debt, ...]) -> None:
        with suppress(Refused, StoreError):  # it is tried again
            found = await self._debt_payer.plan(owed)
            if found is not None:
                plan, reason = found
                await open_run(self.context, plan, actor=AUTOMATION, reason=reason, cited=(reason,))

    # -- replicas are prepared on suspicion ----------------------------------------------------------------------------

    async def _prepare(self, suspicion: Suspicion) -> None:
        plan = await self._preparer.prepare(suspicion)
        if plan is None:
            return
        with suppress(Refused, StoreError):  # it is tried again
            await self._open_automatic((plan, True))
            self._preparer.prepared(suspicion)

    async def _end_preparations(self, aborted: Sequence[tuple[str, Entry]], standing: Sequence[Run]) -> None:
        with suppress(Refused, StoreError):  # it is tried again
            runs = self.context.runs
            aborted = [item for item in aborted if not runs[RunId(item[0])].state.final]
            if aborted:
                await self.context.append(aborted)
            plan = await self._preparer.plan_unprepare(standing) if standing else None
            if plan is not None:
                await self._open_automatic((plan, True))

    async def _plan(self, request: PlanRequest) -> tuple[Plan, Snapshot]:
        """The plan for an outage. It waits for no API server that is busy with a preparation, and counts on what that has sent.

        The exception is a cluster in which the preparation has created a workload: no replicas can be planned there until it was read.
        """
        context = self.context
        prepared = bool(context.history.preparations)
        await context.observed.catch_up(
            context.policy, context.changes.latest(), BUSY_S if prepared else CATCH_UP_S
        )
        if unread := self._preparer.clusters_with_unread_workloads():
            await context.observed.catch_up(context.policy, dict.fromkeys(unread, inf), CATCH_UP_S)
        began = context.now().mono
        snapshot = with_sent_replicas(
            context.snapshot(), [run for run in context.open_runs() if run.plan.prepares]
        )
        plan: Plan = await context.ports.compute.run(make_plan, snapshot, context.policy, request)
        self._planning_s = context.now().mono - began
        return plan, snapshot

    async def _decide(self, case: Outage) -> None:
        context = self.context
        await context.observed.refresh(context.policy, (), context.ports.zones)
        request = PlanRequest(
            run_kind=case.run_kind,
            domain=self._domain(case),
            sources=case.sources,
            applications=case.applications,
            failing_percent=case.failing_percent,
        )
        plan, snapshot = await self._plan(request)
        _, known_since = self._times(
            [item for item in map(context.judgement.of_cluster, case.sources) if item]
        )
        confirmed = case.failing_percent == 100
        stopped = await stop_planned_runs(
            context, plan, known_since, confirmed=confirmed, cluster_lost=not case.applications
        )
        covering = self._covering(case)
        held = [item for running in covering for item in await self._widen(running, case, plan, snapshot)]
        snapshot = context.snapshot() if covering or stopped else snapshot
        plan = check_applications(plan, context.guard_context(), actor=AUTOMATION, busy=snapshot.busy)
        self._recommend(case, plan)
        under_way = {name for run in covering for name in run.applications}
        left_out = tuple(
            part.left_out
            for part in plan.applications
            if part.left_out is not None and part.application not in under_way
        )
        # A missing workload is no refusal: automation moves all that exists, and the run's outcome names the rest.
        held_back = tuple(
            one for part in plan.applications for one in part.held_back if one.code != WORKLOAD_MISSING
        )
        if plan.is_empty:
            waiting = (*held, *plan.refusals, *left_out, *held_back, *_waiting_for_room(plan))
            self._record_refusals(case, with_command(waiting, plan))
            return
        refusals = (*plan.refusals, *check_run(plan, context.guard_context(), actor=AUTOMATION))
        self._record_refusals(case, with_command((*held, *refusals, *left_out, *held_back), plan))
        if refusals or not await self._replicas_still_pending(plan):
            return
        for part in self._by_mode(plan):
            await self._open_automatic(part)

    async def _replicas_still_pending(self, plan: Plan) -> bool:
        """Whether the replicas that the plan releases are still pending, by a new inventory. If not, the plan is made anew."""
        observed = self.context.observed
        given_up = {
            (step.cluster, step.workload): step.after
            for step in plan.steps
            if isinstance(step, ScaleStep) and releases_stuck(step, plan)
        }
        await observed.refresh(self.context.policy, {cluster for cluster, _ in given_up}, ())
        return all((observed.ready_at(*key) or 0) <= after for key, after in given_up.items())

    def _domain(self, case: Outage) -> Domain:
        entries = [entry.name for entry in self.context.policy.fleet.clusters if entry.region == case.region]
        if len(case.sources) == 1 and len(entries) > 1:
            return Domain(kind=DomainKind.CLUSTER, name=case.sources[0])
        return Domain(kind=DomainKind.REGION, name=case.region)

    def _by_mode(self, plan: Plan) -> list[tuple[Plan, bool]]:
        """The part of the plan that may run now, and the part that needs approval; each with whether it is approved."""
        included = [part for part in plan.applications if part.left_out is None]
        situation = self.context.guard_context()
        at_once = frozenset(
            part.application
            for part in included
            if part.mode is Mode.AUTO or is_rest_of_an_order(part, plan, situation)
        )
        others = frozenset(part.application for part in included) - at_once
        found = []
        for names, approved in ((at_once, True), (others, False)):
            if names:
                which = "may go at once" if approved else "wait for approval"
                why = refuse("mode", f"belongs to a run of its own (this one holds those that {which})")
                chosen = select_applications(plan, names, why)
                if not chosen.is_empty:
                    found.append((chosen, approved))
        return found

    async def _open_automatic(self, part: tuple[Plan, bool]) -> None:
        plan, approved = part
        context = self.context
        verdicts = [context.judgement.of_cluster(name) for name in plan.sources]
        failed, confirmed = self._times([item for item in verdicts if item is not None])
        cited = tuple(
            f"{item.observation} {item.signal} {item.outcome}"
            for item in evidence_for(plan, context.guard_context())
        )
        await open_run(
            self.context,
            plan,
            actor=AUTOMATION,
            reason="",
            approved=approved,
            cited=cited,
            failed=failed,
            at=confirmed,
        )

    def _times(self, verdicts: list[Verdict]) -> tuple[datetime | None, datetime | None]:
        """Wall times of the first failure and of the last confirmed verdict."""
        now = self.context.now()
        firsts = [item.first_failure_mono for item in verdicts if item.first_failure_mono is not None]
        over = [
            item.confirming_s - item.confirm_needed_s for item in verdicts if item.confirming_s is not None
        ]
        failed = now.wall_of(min(firsts)) if firsts else None
        confirmed = now.wall_of(now.mono - max(0.0, min(over))) if over else None
        return failed, confirmed

    def _recommend(self, case: Outage, plan: Plan) -> None:
        shown = [
            part for part in plan.applications if part.left_out is not None and part.left_out.code == "mode"
        ]
        if shown and any(part.placements or part.records for part in shown):
            self.recommendations[case.key] = plan
        else:
            self.recommendations.pop(case.key, None)

    def _record_refusals(self, case: Outage, refusals: tuple[Refusal, ...]) -> None:
        """Keep the refusals for `status`, and report new ones once."""
        # One refusal may concern several runs.
        refusals = tuple(dict.fromkeys(refusals))
        before = {item.code for item in self.context.refusals.get(case.key, ())}
        self.context.refusals[case.key] = refusals
        for item in refusals:
            if item.code not in before:
                self.context.emit_event(
                    "guard.refused",
                    f"{case.key}: {item}",
                    code=item.code,
                )

    # -- widening ------------------------------------------------------------------------------------------------------

    def _covering(self, case: Outage) -> tuple[Run, ...]:
        """Unfinished automatic runs away from the same region, for the same reason.

        Applications that are in none of them (refused before, or waiting for approval) are decided separately.
        """
        if case.applications:
            return ()
        region_of = self.context.policy.fleet.region_of
        return tuple(
            run
            for run in self.context.open_runs()
            if run.actor == AUTOMATION
            and run.plan.run_kind.answers_loss
            and any(region_of.get(name) == case.region for name in run.plan.sources)
        )

    async def _widen(self, run: Run, case: Outage, plan: Plan, snapshot: Snapshot) -> tuple[Refusal, ...]:
        """Add clusters of the region to an unfinished run, or turn a steering into an evacuation; never the opposite.

        Returns why it must not happen now.
        """
        if case.failing_percent < 100 or any(
            part.database and part.database.way for part in run.plan.applications
        ):
            return ()  # the move of a writer is decided once
        wider = set(case.sources) - set(run.plan.sources)
        stronger = case.run_kind is RunKind.EVACUATION and run.plan.run_kind is RunKind.STEERING
        if not (wider or stronger) or not set(run.plan.sources) <= set(case.sources):
            return ()
        situation = self.context.guard_context()
        if refusals := check_widening(plan, situation):
            return refusals
        others = tuple(item for item in snapshot.busy if item[1] != run.id)
        plan = check_applications(plan, situation, actor=AUTOMATION, busy=others)
        plan = select_applications(
            plan, frozenset(run.applications), refuse("mode", "not part of the run that is widened")
        )
        begun = frozenset(
            step for step, item in run.steps.items() if item.attempts and item.state is not StepState.FAILED
        )
        plan = widen(run.plan, begun, plan, share=self.context.policy.guards.share_per_step)
        reason = f"now also {', '.join(sorted(wider))}" if wider else "steering becomes evacuation"
        await self.context.append([(run.id, RunWidened(plan=plan, reason=reason))])
        self.context.emit_event("run.widened", f"run {run.id}: {reason}", run=run.id)
        return ()


async def _one_after_the_other(decisions: Sequence[Callable[[], Awaitable[None]]]) -> None:
    for decide in decisions:
        await decide()


def _waiting_for_room(plan: Plan) -> Iterator[Refusal]:
    """Applications that were moved and still lack replicas: planned again as soon as there is capacity."""
    for part in plan.applications:
        if part.left_out is None and part.unplaced:
            yield replace(
                refuse(
                    "no-target",
                    f"{part.unplaced} of {part.lost} lost replicas of {part.application} cannot be placed yet; they are placed as "
                    "soon as there is capacity",
                ),
                application=part.application,
            )
