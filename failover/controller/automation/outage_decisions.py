"""Decides what automation does about outages.

For each outage (`case`), it has a plan made, checks the plan against the safety rules (guards), and records it as a new run.
If a run already handles that region, it widens the run instead: when `east-2` fails after `east-1`, the running evacuation
is extended to cover both. A steering is a run that moves traffic away but leaves the cluster's workloads running.
"""

from collections.abc import Callable, Collection, Iterator

from failover.controller.automation.cron_job_waits import lets_help_go_first
from failover.controller.automation.failing_places import FailingPlaces
from failover.controller.automation.manual_evacuation import with_evacuate_command
from failover.controller.automation.outage_planner import OutagePlanner
from failover.controller.automation.outages import RECONSIDER_S, Outage, OutageFinder
from failover.controller.automation.standby import standby_moves
from failover.controller.decisions.addresses import older_controller_refusals
from failover.controller.decisions.open_run import open_on_verdicts, outage_times
from failover.controller.decisions.preemption import await_closing, stop_blocking_runs
from failover.controller.pace import Pace
from failover.controller.state.context import Context
from failover.controller.watchdog import WORK_S
from failover.execution.guards.admission import (
    check_applications,
    check_run,
    check_widening,
    select_applications,
)
from failover.execution.guards.evidence import source_verdicts, still_failing
from failover.execution.guards.ongoing_outages import completes_manual_failover
from failover.execution.guards.repeated_scales import repeated_scale_refusals
from failover.execution.guards.rules import refuse
from failover.execution.runs.step_gate import is_superseded
from failover.model.errors import Refused, StoreError
from failover.model.ids import ApplicationName, Subject
from failover.model.inventory import describe_unknown_capacity
from failover.model.journal import AUTOMATION, AbortRequested, Entry, Run, RunState, RunWidened, StepState
from failover.model.plan import ApplicationPlan, Plan, RunKind, releases_stuck
from failover.model.policy import Mode
from failover.model.reasons import WORKLOAD_MISSING, Refusal
from failover.model.snapshot import Snapshot
from failover.model.steps import ScaleStep
from failover.model.suspension_waits import SuspensionWaitCause
from failover.model.values import replace
from failover.planner import widen

REPLAN_DELAY_FACTOR, REPLAN_DELAY_MAX_S = 20.0, 5.0
"""While a run handles an outage, replanning waits this multiple of the last planning time, because planning stalls the run."""


class OutageDecider:
    """`recommendations`: by outage, the plan, and the applications in it that only their `mode` keeps from moving."""

    def __init__(
        self, context: Context, pace: Pace, places: FailingPlaces, on_opened: Callable[[], None]
    ) -> None:
        self.context, self.reconsider_s = context, pace.reconsider_s
        self.planner = OutagePlanner(context, pace.tick_s)
        self.recommendations: dict[str, tuple[Plan, tuple[ApplicationName, ...]]] = {}
        self._finder, self._places, self._on_opened = OutageFinder(context), places, on_opened
        self._considered: dict[str, tuple[Outage, float]] = {}
        self._answered: set[str] = set()

    def outages(self) -> list[Outage]:
        """The present outages. Those that have ended are forgotten."""
        context = self.context
        cases = self._finder.find(context.judgement)
        cases += standby_moves(context, self._places, tuple(cases))
        current = {case.key for case in cases}
        self._answered &= current
        for key in [key for key in context.refusals if key not in current]:
            del context.refusals[key]
            self.recommendations.pop(key, None)
            self._considered.pop(key, None)
        return cases

    def is_new(self, case: Outage) -> bool:
        return case.key not in self._considered

    def drop_outdated_refusals(self) -> None:
        """While no decision can be made, `status` must not show refusals for an application that serves again."""
        context = self.context
        for key, (case, _) in self._considered.items():
            if context.refusals.get(key) and _application_may_serve(context, case):
                context.refusals[key] = ()

    def is_due(self, case: Outage, now: float) -> bool:
        """Return whether to decide on this outage now: it is new, has changed, or was last decided long enough ago."""
        last = self._considered.get(case.key)
        if case.failing_percent < 100:
            rested = last is None or now - last[1] >= RECONSIDER_S
            return rested and not case.quiet
        rest_s = (
            min(REPLAN_DELAY_MAX_S, REPLAN_DELAY_FACTOR * self.planner.planning_s)
            if self._covering_runs(case)
            else 0.0
        )
        return last is None or last[0] != case or now - last[1] >= max(self.reconsider_s, rest_s)

    async def decide_all(self, cases: list[Outage]) -> None:
        for case in cases:
            self._considered[case.key] = (case, self.context.now().mono)
            with self.context.ports.watchdog.turn(f"the decision about {case.key}", WORK_S):
                self.context.deciding = True
                try:
                    await self._decide(case)
                except StoreError as error:
                    self.context.refusals[case.key] = (refuse("journal", str(error)),)
                except Refused as error:  # the fleet changed between the check and the opening
                    self._record_refusals(case, error.refusals)
                finally:
                    self.context.deciding = False

    async def _decide(self, case: Outage) -> None:
        """Plan the response to one outage, then open or widen runs for what the guards allow and record what they refuse."""
        context = self.context
        plan, snapshot = await self.planner.plan(case)
        is_answered = _is_answered_by_suspension(context, case, plan) or _is_help_coming(context, case)
        if is_answered or self._finder.is_recovering(case):
            self._record_refusals(case, ())
            return
        if plan.own_failure and (older := tuple(older_controller_refusals(context))):
            self._record_refusals(case, older)
            return
        _, known_since = outage_times(context, case.sources)
        confirmed = case.failing_percent == 100
        stopped = await stop_blocking_runs(
            context, plan, known_since, confirmed=confirmed, cluster_lost=not case.applications
        )
        if failovers := [run for run in stopped if run.plan.run_kind.answers_loss]:
            await await_closing(context, failovers)
            plan, snapshot = await self.planner.plan(case)
        covering = self._covering_runs(case)
        held = [item for running in covering for item in await self._widen(running, case, plan, snapshot)]
        snapshot = context.snapshot() if covering or stopped else snapshot
        plan = check_applications(plan, context.guard_context(), actor=AUTOMATION, busy=snapshot.busy)
        moved = _moved_by_hand(context, plan)
        self._recommend(case, plan, moved)
        under_way = {name for run in covering for name in run.applications}
        left_out = tuple(
            part.left_out
            for part in plan.applications
            if part.left_out is not None and part.application not in under_way | moved
        )
        # A missing workload is no refusal: automation moves all that exists, and the run's outcome names the rest.
        held_back = tuple(
            refusal
            for part in plan.applications
            for refusal in part.held_back
            if refusal.code != WORKLOAD_MISSING
        )
        if plan.is_empty:
            waiting = (*held, *plan.refusals, *left_out, *held_back, *_waiting_for_capacity(plan))
            self._record_refusals(case, with_evacuate_command(waiting, plan))
            return
        refusals = (*plan.refusals, *check_run(plan, context.guard_context(), actor=AUTOMATION))
        refusals = refusals or tuple(repeated_scale_refusals(plan, context.history.runs, context.now().wall))
        self._record_refusals(case, with_evacuate_command((*held, *refusals, *left_out, *held_back), plan))
        if refusals or lets_help_go_first(context, plan) or not await self._replicas_still_pending(plan):
            return
        for part, approved in self._split_by_mode(plan):
            await open_on_verdicts(context, part, approved=approved)
            # A later run may undo a person's edit. It starts with the next tick, after the status has shown that edit.
            if case.key not in self._answered:
                self._answered.add(case.key)
                self._on_opened()

    async def _replicas_still_pending(self, plan: Plan) -> bool:
        """Read the clusters again, and return whether the stuck replicas that the plan removes are still not ready.

        If some have become ready, a new plan is needed.
        """
        observed = self.context.observed
        given_up = {
            (step.cluster, step.workload): step.after
            for step in plan.steps
            if isinstance(step, ScaleStep) and releases_stuck(step, plan)
        }
        await observed.refresh(self.context.policy, {cluster for cluster, _ in given_up}, ())
        return all((observed.ready_at(*key) or 0) <= after for key, after in given_up.items())

    def _split_by_mode(self, plan: Plan) -> list[tuple[Plan, bool]]:
        """Split the plan into what may run now and what needs approval. Returns (plan, approved) pairs."""
        included = [part for part in plan.applications if part.left_out is None]
        situation = self.context.guard_context()
        at_once = frozenset(
            part.application
            for part in included
            if part.mode is Mode.AUTO or completes_manual_failover(part, plan, situation)
        )
        others = frozenset(part.application for part in included) - at_once
        found = []
        for names, approved in ((at_once, True), (others, False)):
            if names:
                which = "need no approval" if approved else "wait for approval"
                why = refuse(
                    "mode",
                    f"is handled by a separate run, because this run covers only the applications that {which}",
                )
                chosen = select_applications(plan, names, why)
                if not chosen.is_empty:
                    found.append((chosen, approved))
        return found

    def _recommend(self, case: Outage, plan: Plan, moved: Collection[ApplicationName]) -> None:
        """Keep the plan for `status` if it has changes for applications whose `mode` does not let automation act."""
        shown = [part for part in _refused_for_mode(plan) if part.application not in moved]
        if any(part.placements or part.records for part in shown):
            self.recommendations[case.key] = (plan, tuple(part.application for part in shown))
        else:
            self.recommendations.pop(case.key, None)

    def _record_refusals(self, case: Outage, refusals: tuple[Refusal, ...]) -> None:
        """Keep the refusals for `status`, and report new ones once."""
        if _application_may_serve(self.context, case) or (
            any(one.code == "still-serving" for one in refusals) and _has_ended(self.context, case)
        ):
            refusals = ()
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

    def _covering_runs(self, case: Outage) -> tuple[Run, ...]:
        """Return the unfinished automatic runs that already respond to an outage of the same region.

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
            and not is_superseded(run)
            and any(region_of.get(name) == case.region for name in run.plan.sources)
        )

    async def _widen(self, run: Run, case: Outage, plan: Plan, snapshot: Snapshot) -> tuple[Refusal, ...]:
        """Add more of the region's clusters to an unfinished run, or turn a steering into an evacuation; never the reverse.

        Returns the refusals, if the guards prevent this now.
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
            plan, frozenset(run.applications), refuse("mode", "not part of the run that is being extended")
        )
        begun = frozenset(
            step for step, item in run.steps.items() if item.attempts and item.state is not StepState.FAILED
        )
        begun |= {step.id for step in run.plan.team_steps if run.steps[step.id].state is StepState.DONE}
        plan = widen(run.plan, begun, plan, share=self.context.policy.guards.share_per_step)
        reason = (
            f"now also covers {', '.join(sorted(wider))}"
            if wider
            else "the run now evacuates the clusters instead of only moving their traffic"
        )
        await self.context.append([(run.id, RunWidened(plan=plan, reason=reason))])
        self.context.emit_event("run.widened", f"run {run.id}: {reason}", run=run.id)
        return ()


def _has_ended(context: Context, case: Outage) -> bool:
    """Whether the verdicts that confirmed the outage have ended, as they may while it is planned."""
    subjects = (
        Subject(cluster=cluster, application=name)
        for cluster in case.sources
        for name in case.applications or (None,)
    )
    verdicts = map(context.judgement.of, subjects)
    return case.failing_percent == 100 and not any(one and one.kind.no_longer_serves for one in verdicts)


def _refused_for_mode(plan: Plan) -> list[ApplicationPlan]:
    return [part for part in plan.applications if part.left_out is not None and part.left_out.code == "mode"]


def _moved_by_hand(context: Context, plan: Plan) -> set[ApplicationName]:
    """The applications that automation may not move, but that a person has moved, while others stay behind."""
    moved = set()
    for part in _refused_for_mode(plan):
        is_away = any((source, part.application) in context.history.away for source in plan.sources)
        has_changes = bool(part.records) or any(row.after != row.before for row in part.placements)
        if is_away and not has_changes:
            moved.add(part.application)
    return moved


def _application_may_serve(context: Context, case: Outage) -> bool:
    """Whether one application's outage has ceased to be confirmed, which outdates its refusals."""
    if not case.applications or case.failing_percent < 100:
        return False
    verdict = context.judgement.of(Subject(cluster=case.sources[0], application=case.applications[0]))
    return verdict is None or not verdict.confirmed


def _is_answered_by_suspension(context: Context, case: Outage, plan: Plan) -> bool:
    """Whether an application's own outage needs no steering: its address is suspended, and the plan would add no replica."""
    found = [
        context.history.suspensions.get((name, one)) for name in case.applications for one in case.sources
    ]
    return (
        bool(found)
        and all(one is not None and one.active and not one.percent for one in found)
        and all(
            step.after <= (context.observed.requested_replicas(step.cluster, step.workload) or 0)
            for step in plan.scales
        )
        and not any(releases_stuck(step, plan) for step in plan.scales)
    )


def _is_help_coming(context: Context, case: Outage) -> bool:
    """Whether an application's own outage is taken for an overload that is about to end. Its clients then stay."""
    waits = (
        context.suspension_waits.get((name, source)) for name in case.applications for source in case.sources
    )
    return any(wait is not None and wait.cause is SuspensionWaitCause.HELP_COMING for wait in waits)


def _waiting_for_capacity(plan: Plan) -> Iterator[Refusal]:
    """Yield a refusal for each moved application that still lacks replicas. They are placed as soon as there is capacity."""
    for part in plan.applications:
        if part.left_out is None and part.unplaced:
            yield replace(
                refuse(
                    "no-target",
                    f"{part.unplaced} of {part.lost} lost replicas of {part.application} cannot be placed yet; they are placed as "
                    f"soon as there is capacity{describe_unknown_capacity(part.unknown_capacity)}",
                ),
                application=part.application,
            )


def obsolete_run_aborts(context: Context) -> Iterator[tuple[str, Entry]]:
    """Yield (run id, abort request) for each automatic run that awaits approval although its clusters serve again.

    Such a run could no longer be approved, and would block a failback.
    """
    for run in context.open_runs():
        waits = run.state is RunState.AWAITING_APPROVAL and run.actor == AUTOMATION
        if waits and run.plan.run_kind.answers_loss and _serves_again(context, run):
            reason = (
                f"the run is no longer needed: {', '.join(run.plan.sources)} began to "
                "serve clients again before the run was approved"
            )
            yield run.id, AbortRequested(actor=AUTOMATION, reason=reason)


def _serves_again(context: Context, run: Run) -> bool:
    situation = context.guard_context()
    return all(
        verdict is not None and verdict.kind.serves and still_failing(run.plan, name, situation) is None
        for name, verdict in source_verdicts(run.plan, situation)
    )
