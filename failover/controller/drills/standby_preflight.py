"""Plans a drill with `how: standby`, and finds the reasons why it must not start."""

from collections.abc import Iterator

from failover.controller.decisions.checked_plan import check_plan, expected_outcome
from failover.controller.state.context import Context
from failover.execution.drills.standby import unproven_standbys
from failover.model import api
from failover.model.codec import to_plain
from failover.model.drills import DRILL_PREFIX, DrillBegan
from failover.model.ids import Domain
from failover.model.plan import Plan
from failover.model.reasons import Refusal
from failover.model.values import replace
from failover.planner.standby_start import StandbyStart, plan_standby_start


async def plan_standby_drill(
    context: Context, began: DrillBegan, domain: Domain
) -> tuple[DrillBegan, Plan, list[Refusal]]:
    await context.observed.refresh_all(context.policy)
    snapshot, actor = context.snapshot(), f"{DRILL_PREFIX}{began.id}"
    start: StandbyStart = await context.ports.compute.run(
        plan_standby_start, snapshot, context.policy, domain, began
    )
    plan, guards = check_plan(context, start.plan, snapshot, context.guard_context(), actor)
    began = replace(
        began,
        moves=tuple(dict.fromkeys(one.application for one in start.standbys)),
        stays=(),
        standbys=start.standbys,
        not_proven=tuple(unproven_standbys(start.standbys)),
    )
    left_out = (one.left_out for one in plan.applications if one.left_out is not None)
    refusals = [*guards, *left_out] or list(_own_refusals(context, began, plan))
    return began, plan, [replace(one, overridable=False) for one in refusals]


def _own_refusals(context: Context, began: DrillBegan, plan: Plan) -> Iterator[Refusal]:
    for name in context.history.preparations:
        yield Refusal(code="busy", sentence=f"pre-scaled replicas of {name} are still running")
    if plan.is_empty and not any(one.faults for one in began.standbys):
        usual = f"none of its applications has a standby with 0 replicas in {began.domain}, or they are in mode observe"
        why = next((one.reason for one in began.not_proven), usual)
        yield Refusal(code="nothing-moves", sentence=f"the drill has nothing to start: {why}")


def shown_plan(plan: Plan, request: api.Said) -> api.Data:
    """The plan in the form of the `plan` command's response."""
    return {
        **expected_outcome(plan, (), request),
        "plan": to_plain(plan),
        "hash": plan.hash,
        "empty": plan.is_empty,
        "owes_more": False,
        "refusals": [],
        "blast_radius": [],
        "notes": [],
    }
