"""Mutants of limits, placement, failback and policy loading: each function returns the patches of one mutant.

`catalog.py` says what each mutant does wrong.
"""

from dataclasses import replace
from random import Random
from typing import Any

from failover.controller.automation import outage_planner
from failover.controller.policies import policy_in_force, policy_watcher
from failover.controller.runs import ready_replicas, wait_steps
from failover.controller.state import context, steady_clock
from failover.execution.guards import admission, blast_radius, check_rules, permits, record_rules, scale_rules
from failover.execution.runs import step_gate
from failover.lab.simulation.fleet import build_policy
from failover.model.errors import PolicyError
from failover.model.journal import StepDone, StepState
from failover.model.plan import RunKind
from failover.model.steps import ChangeRecordsStep, WaitReadyStep
from failover.planner import planning
from failover.planner.clients import failing_checks
from failover.planner.failback import failback
from failover.planner.failback import steps as failback_steps
from failover.planner.moves import losses, relocation
from failover.planner.placement import adapter, free_capacity
from failover.planner.records import ramp
from failover.planner.steps import split

from .health_and_execution import Patch, nothing, returns_none


def no_limits() -> list[Patch]:
    return [
        (blast_radius, "_rate_limit_refusals", nothing),
        (blast_radius, "_region_limit_refusals", nothing),
    ]


def wall_clock() -> list[Patch]:
    from datetime import timedelta

    return [
        (steady_clock.JumpFreeWallClock, "read", lambda self, now: now),
        (steady_clock.JumpFreeWallClock, "jump", lambda self, now: timedelta()),
        (blast_radius, "_region_limit_refusals", nothing),
    ]


def floor_ignored() -> list[Patch]:
    def ready(self: Any, run: Any, step: WaitReadyStep, states: Any) -> StepDone:
        return StepDone(step=step.id, note="surely")

    return [(wait_steps.WaitingSteps, "_ready", ready), (record_rules, "_capacity_refusals", nothing)]


def removes_first() -> list[Patch]:
    return [
        (step_gate, "prerequisite_state", lambda run, step: StepState.DONE),
        (permits, "_off_plan_refusals", nothing),
        (permits, "scale_refusals", nothing),
        (record_rules, "_capacity_refusals", nothing),
    ]


def prepares_too_much() -> list[Patch]:
    return [
        (planning, "only_additions", lambda fleet, part: part),
        (admission, "_single_writer_refusals", nothing),
        (relocation, "single_writer_refusal", returns_none),
    ]


def scales_up_any_cluster() -> list[Patch]:
    from failover.controller.automation.overloads import OverloadWatch
    from failover.planner.overload.situation import Errors

    usual = OverloadWatch._place

    def every_place(watch: Any, failing: Any) -> Any:
        applications = watch._context.policy.applications
        return {(own.name, cluster) for own in applications for cluster in own.clusters}

    def as_failing(*arguments: Any) -> Any:
        return replace(usual(*arguments), errors=Errors(share=0.3, since_mono=0.0, outlier=True))

    return [(OverloadWatch, "_places_to_watch", every_place), (OverloadWatch, "_place", as_failing)]


def keeps_what_it_prepared() -> list[Patch]:
    from failover.controller.automation import prescaling

    return [(prescaling.PreScalingJob, "_unneeded", returns_none)]


def two_writers() -> list[Patch]:
    return [
        (admission, "_single_writer_refusals", nothing),
        (scale_rules, "_single_writer_refusals", nothing),
        (relocation, "single_writer_refusal", returns_none),
        (losses, "may_move_writers", lambda fleet: True),
    ]


def into_the_source() -> list[Patch]:
    from failover.planner import plan as real

    def plan(*arguments: Any, **named: Any) -> Any:
        made = real(*arguments, **named)
        if not made.sources:
            return made
        parts = tuple(
            replace(part, placements=tuple(replace(row, cluster=made.sources[0]) for row in part.placements))
            for part in made.applications
        )
        return replace(made, applications=parts)

    return [(outage_planner, "make_plan", plan)]


def into_nothing() -> list[Patch]:
    from failover.planner import plan as real

    def emptied(changes: Any) -> Any:
        return tuple(replace(item, after=replace(item.after, values=())) for item in changes)

    def plan(*arguments: Any, **named: Any) -> Any:
        made = real(*arguments, **named)
        steps = tuple(
            replace(step, changes=emptied(step.changes)) if isinstance(step, ChangeRecordsStep) else step
            for step in made.steps
        )
        parts = tuple(replace(part, records=emptied(part.records)) for part in made.applications)
        return replace(made, steps=steps, applications=parts)

    return [(outage_planner, "make_plan", plan), (admission, "_no_target_refusals", nothing)]


def without_room() -> list[Patch]:
    return [
        (free_capacity.FreeCapacity, "places", lambda self, cluster, requests, rules=None: 10_000),
        (free_capacity.FreeCapacity, "take", lambda *arguments: 0),
    ]


def widens_too_far() -> list[Patch]:
    from failover.controller.automation import outage_decisions as automation
    from failover.model.plan_request import PlanRequest
    from failover.planner import plan as make_plan

    real = automation.OutageDecider._widen

    async def widen(self: Any, run: Any, case: Any, plan: Any, snapshot: Any) -> None:
        """Widen the run to all clusters of the region."""
        fleet = self.context.policy.fleet.clusters
        region = tuple(sorted(entry.name for entry in fleet if entry.region == case.region))
        if set(run.plan.sources) < set(region):
            case = replace(case, sources=region)
            request = PlanRequest(
                run_kind=case.run_kind,
                domain=outage_planner.domain_of(self.context.policy.fleet, case.region, region),
                sources=region,
                applications=case.applications,
            )
            plan = make_plan(snapshot, self.context.policy, request)
        await real(self, run, case, plan, snapshot)

    return [(automation.OutageDecider, "_widen", widen), *widens_unasked()]


def widens_unasked() -> list[Patch]:
    from failover.controller.automation import outage_decisions as automation

    return [(automation, "check_widening", lambda plan, situation: ())]


def counts_on_what_was() -> list[Patch]:
    async def nobody_is_asked(self: Any, run: Any, steps: Any) -> Any:
        return self.as_last_read(run, steps[0].application)

    return [
        (ready_replicas.ReadinessReader, "before_removal", nobody_is_asked),
        (scale_rules, "unreached_cluster_refusal", nothing),
    ]


def waits_for_nothing() -> list[Patch]:
    real = wait_steps.WaitingSteps._ready

    def ready(self: Any, run: Any, step: WaitReadyStep, states: Any) -> Any:
        if run.plan.run_kind is RunKind.DRAIN:
            return StepDone(step=step.id, note="surely")
        return real(self, run, step, states)

    return [(wait_steps.WaitingSteps, "_ready", ready)]


def loses_count() -> list[Patch]:
    real = losses.measure_loss

    def measure(*arguments: Any) -> Any:
        found = real(*arguments)
        return replace(found, replicas=found.replicas // 2)

    return [(losses, "measure_loss", measure)]


def says_replaced() -> list[Patch]:
    real = split.split_large_steps

    def within(world: Any, part: Any) -> Any:
        plan = part.plan
        return real(world, replace(part, plan=replace(plan, replaced=plan.lost, unplaced=0)))

    return [(planning, "split_large_steps", within)]


def no_velocity() -> list[Patch]:
    return [
        (context.Context, "changes_allowed", lambda self, target: 10_000),
        (permits, "_rate_limit_refusals", nothing),
    ]


def moves_too_much() -> list[Patch]:
    return [
        (planning, "split_large_steps", lambda world, part: part),
        (admission, "_share_per_step_refusals", nothing),
        (scale_rules, "_share_per_step_refusals", nothing),
    ]


def sheds_nothing() -> list[Patch]:
    return [(adapter, "may_be_shed_from", lambda *_: False)]


# -- the way home ----------------------------------------------------------------------------------------------------------


def home_too_soon() -> list[Patch]:
    return [(admission, "failback_refusals", nothing), (admission, "app_failback_refusals", nothing)]


def home_at_once() -> list[Patch]:
    return [(ramp, "_stage_percents", lambda application: [])]


def home_unready() -> list[Patch]:
    return [(failback_steps, "_wait_for_originals", lambda *_, **__: [])]


def home_without_names() -> list[Patch]:
    return [(failback, "plan_ramp", lambda *_: ramp.Ramp())]


def moves_one_part() -> list[Patch]:
    """Plan for the first workload of an application that stays together, as if it were the only one."""
    real = planning.view_fleet

    def view(snapshot: Any, policy: Any, request: Any) -> Any:
        first = (
            replace(one, workloads=one.workloads[:1]) if one.together else one for one in policy.applications
        )
        return real(snapshot, replace(policy, applications=tuple(first)), request)

    return [(planning, "view_fleet", view)]


def empties_a_published_cluster() -> list[Patch]:
    """Stop the parts in a standby cluster at a failback, and leave its address in the name."""
    return [
        (failback, "emptied_clusters", lambda *_: frozenset()),
        (failback, "published_in", lambda *_: frozenset()),
    ]


# -- policies --------------------------------------------------------------------------------------------------------------


def half_a_policy() -> list[Patch]:
    real = policy_in_force.ActivePolicy._install

    def install(self: Any, policy: Any) -> None:
        real(self, replace(policy, generation="half"))

    return [(policy_in_force.ActivePolicy, "_install", install)]


def takes_in_half() -> list[Patch]:
    """Take the new policy's generation and fleet, but keep the old applications."""
    real = policy_in_force.ActivePolicy.use_policy

    async def use(self: Any, policy: Any) -> None:
        await real(self, replace(policy, applications=self._context.policy.applications))

    return [(policy_in_force.ActivePolicy, "use_policy", use)]


def takes_a_broken_file() -> list[Patch]:
    real = policy_watcher.PolicySource.load

    def load(self: Any) -> Any:
        try:
            return real(self)
        except PolicyError:
            return replace(build_policy(Random(1)), generation="broken", applications=())

    return [(policy_watcher.PolicySource, "load", load)]


def ignores_checks() -> list[Patch]:
    return [(failing_checks, "CHECKED_RUNS", ()), (check_rules, "CHECKED_RUNS", ())]
