"""Holds what is known about a plan before it starts: the safety rules that refuse it, and its expected outcome.

`operator_commands.py` makes the plan and runs the checks, for commands such as `failover drain east`.
"""

from dataclasses import dataclass, replace

from failover.controller.decisions.missing_permissions import DeployPermissions
from failover.controller.decisions.single_probe import ProbeWithResult
from failover.controller.state.context import Context
from failover.controller.status.run_rows import outcome_row
from failover.execution.runs.outcome import outcome_of
from failover.model import api
from failover.model.accepted_loss import database_moves, require_no_further_loss
from failover.model.codec import DecodeError, from_plain, to_plain
from failover.model.database_steps import DatabaseMove
from failover.model.errors import Refused, UsageError
from failover.model.plan import Plan, RunKind
from failover.model.reasons import Refusal


@dataclass(frozen=True, slots=True, kw_only=True)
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

    def require_allowed(self) -> None:
        """Raise Refused if any rule refuses the plan."""
        if self.refusals:
            raise Refused(self.refusals, command=self.command, also_overridden=self.also_overridden)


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
    """What the client of a promotion sends back with `start`."""
    promotes = request.accept_loss and request.kind == RunKind.SWITCH
    return {"accepted_loss": to_plain(database_moves(plan))} if promotes else {}


def require_accepted_loss(plan: Plan, request: api.Starting) -> None:
    """Raises Refused if a promotion may lose more than the one that was confirmed."""
    try:
        accepted = [from_plain(DatabaseMove, one) for one in request.accepted_loss]
    except DecodeError as error:
        raise UsageError(f"accepted_loss is not the value that came with a plan: {error}") from None
    if accepted:
        require_no_further_loss(accepted, plan)
