"""Says what an application's pending step waits for, and plans the run for it."""

from collections.abc import Sequence

from failover.controller.state.context import Context
from failover.model.ids import ClusterName, Domain, DomainKind
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.policy import Mode
from failover.model.step_ledger import NO_STEPS, StepRecord
from failover.model.team_steps import StepPlace, TeamStep, owed_part_name
from failover.model.values import replace
from failover.planner.steps.builder import ids


def owed_obstacle(context: Context, step: TeamStep) -> str:
    """Why the pending step cannot run now, as a clause; "" if it can."""
    application, observed = step.move.application, context.observed
    inventory = observed.inventories.get(step.cluster)
    if inventory is None or not observed.reads(step.cluster):
        return f"{step.cluster} does not answer"
    if not inventory.nodes_ready:
        return f"{step.cluster} has no ready node"
    if step.definition.always and application in dict(context.busy()):
        return f"a run is changing {application}"
    if not step.in_source or step.definition.always:
        return ""
    if step.definition.at is StepPlace.AFTER and step.cluster in context.services.published(application):
        return f"{step.cluster} still gets clients"
    # The step may stop the returning cluster's store, or erase it. That must not be the last one that works.
    target = _present_target(context, step)
    verdict = context.judgement.of_cluster(target)
    if verdict is None or verdict.kind.no_longer_serves or not observed.reads(target):
        return f"{target}, which took over, does not answer"
    return ""


def _present_target(context: Context, step: TeamStep) -> ClusterName:
    """The cluster that a source has to follow now. It may have been promoted after the step's own move."""
    ledger = context.history.step_ledgers.get(step.move.application, NO_STEPS)
    move_ids = [record.move.id for record in ledger.moves]
    promoted = ledger.last_promoting_move
    is_later = promoted is not None and move_ids.index(promoted.move.id) > move_ids.index(step.move.id)
    return promoted.move.target if promoted is not None and is_later and step.in_source else step.move.target


def owed_plan(context: Context, records: Sequence[StepRecord]) -> Plan:
    """A plan with these steps of one application and cluster, which keep their Jobs and attempts."""
    first = records[0].step
    part = owed_part_name(first.move.application, first.cluster)
    steps: list[TeamStep] = []
    for record in records:
        move = replace(record.step.move, target=_present_target(context, record.step), lost=())
        was_sent = record.has_begun and not record.step.question
        steps.append(
            replace(record.step, application=part, move=move, needs=ids(steps), job_was_sent=was_sent)
        )
    return Plan(
        run_kind=RunKind.OWED_STEPS,
        domain=Domain(kind=DomainKind.CLUSTER, name=first.cluster),
        sources=(),
        policy_generation=context.policy.generation,
        verdicts=(),
        applications=(ApplicationPlan(application=part, mode=Mode.AUTO),),
        steps=tuple(steps),
    )
