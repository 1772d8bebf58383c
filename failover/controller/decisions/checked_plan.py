"""Holds what is known about a plan before it starts: the safety rules that refuse it, and its expected outcome.

`operator_commands.py` reads the fleet and makes the plan, for commands such as `failover drain east`.
"""

from typing import Any

from failover.controller.decisions.conflicting_runs import with_last_run, with_runs_under_way
from failover.controller.decisions.deploying import with_last_deploy
from failover.controller.decisions.missing_permissions import DeployPermissions
from failover.controller.decisions.override_hints import PlanAndRefusals
from failover.controller.decisions.single_probe import ProbeWithResult
from failover.controller.drills.readiness import drill_conflict_refusals
from failover.controller.state.context import Context
from failover.controller.status.run_rows import outcome_row
from failover.execution.guards.admission import check_applications, check_run, with_overridden
from failover.execution.guards.guard_context import GuardContext
from failover.execution.runs.outcome import outcome_of
from failover.model import api
from failover.model.accepted_loss import (
    database_moves,
    further_loss_refusals,
    require_no_further_loss,
    require_no_older_backup,
    restored_backups,
)
from failover.model.codec import DecodeError, from_plain, to_plain
from failover.model.database_steps import DatabaseMove
from failover.model.errors import Refused, UsageError
from failover.model.journal import Run
from failover.model.plan import Plan, RunKind
from failover.model.reasons import Refusal
from failover.model.snapshot import Snapshot
from failover.model.values import replace, value_type
from failover.model.volumes import VolumeMove
from failover.planner import check_assumptions


@value_type
class CheckedPlan:
    """A plan together with the result of checking it against the safety rules.

    `asked` holds fresh probe results of the plan's source clusters, and `rights` the check of a deploy's Kubernetes
    permissions. `command` is the command line that would override the refusals, or "". `also_overridden` explains the rules
    that this command line overrides beyond those in `refusals`.
    """

    plan: Plan
    refusals: tuple[Refusal, ...]
    asked: tuple[ProbeWithResult, ...]
    command: str
    also_overridden: tuple[str, ...]
    rights: DeployPermissions
    not_permitted: str
    """Why the user could not start this refused plan even with overrides."""

    def require_allowed(self) -> None:
        """Raise Refused if any rule refuses the plan."""
        if self.refusals:
            raise Refused(self.refusals, command=self.command, also_overridden=self.also_overridden)


def check_plan(
    context: Context,
    plan: Plan,
    snapshot: Snapshot,
    situation: GuardContext,
    actor: str,
    *,
    read_only: bool = False,
) -> PlanAndRefusals:
    """Asks the guards about a new plan. Reads and changes nothing."""
    plan = with_runs_under_way(plan, context) if read_only else plan
    plan = check_applications(plan, situation, actor=actor, busy=() if read_only else snapshot.busy)
    left_out = [part.left_out for part in plan.applications if part.left_out is not None]
    # A what-if asks what would happen, not whether it may start.
    guards = () if plan.hypothetical else check_run(plan, situation, actor=actor)
    plan = with_last_deploy(with_overridden(plan, situation, actor=actor), context, actor)
    refusals = [*plan.refusals, *guards, *drill_conflict_refusals(context, plan, actor)]
    refusals += () if read_only else store_space_refusals(context, plan)
    if left_out and len(left_out) == len(plan.applications):
        refusals += left_out
    return plan, tuple(refusals)


def approval_refusals(context: Context, run: Run) -> tuple[Refusal, ...]:
    """The rules that keep a waiting run from being approved. A pause stops automation, and never a person (I23)."""
    if stale := check_assumptions(run.plan, context.snapshot(), context.policy):
        return (with_last_run(stale, context, run.plan),)
    situation, shown = context.guard_context(), database_moves(run.plan)
    current = (
        replace(one, safe_until=situation.databases[one.database].safe_until(one.target, situation.now))
        for one in shown
        if one.target is not None and one.database in situation.databases
    )
    remedy = f"Run `failover abort {run.id}`, and review a new plan with `failover database promote`"
    found = (*check_run(run.plan, situation, actor=run.actor), *further_loss_refusals(shown, current, remedy))
    return tuple(one for one in found if one.code not in ("busy", "paused"))


def store_space_refusals(context: Context, plan: Plan) -> tuple[Refusal, ...]:
    return (
        tuple(context.store_space.refusals()) if plan.run_kind is RunKind.DEPLOY and not plan.is_empty else ()
    )


def expected_outcome(plan: Plan, refusals: tuple[Refusal, ...], request: api.Said) -> api.Data:
    """The outcome of the plan if every step succeeds."""
    of_run = tuple(one for one in refusals if not one.application)
    refused = replace(plan, refusals=of_run) if of_run else plan
    strict = isinstance(request, api.Planning) and request.strict
    return {"expected_outcome": outcome_row(outcome_of(refused, strict=strict))}


def loss_to_accept(plan: Plan, request: api.Planning) -> api.Data:
    """The accepted loss, which a client sends back with `start`."""
    if request.accept_loss and request.kind == RunKind.EVACUATION:
        return {"accepted_loss": to_plain(restored_backups(plan))}
    promotes = request.accept_loss and request.kind == RunKind.SWITCH
    return {"accepted_loss": to_plain(database_moves(plan))} if promotes else {}


def require_accepted_loss(plan: Plan, request: api.Starting) -> None:
    """Raises Refused if a promotion or a restore may lose more than the one that was confirmed."""
    restores = request.kind == RunKind.EVACUATION
    try:
        accepted: list[Any] = [
            from_plain(VolumeMove if restores else DatabaseMove, move) for move in request.accepted_loss
        ]
    except DecodeError as error:
        raise UsageError(f"accepted_loss is not the value that came with a plan: {error}") from None
    if accepted:
        (require_no_older_backup if restores else require_no_further_loss)(accepted, plan)
