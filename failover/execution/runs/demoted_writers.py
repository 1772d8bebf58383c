"""Undoes the demotion of a database's writer if the switchover's target cannot take over, so that writes resume.

For example, a drain demotes `east`, and `west` dies before its promotion is sent. `east` has every write and no other member was
told to write, so the run makes `east` the writer again.
"""

from collections.abc import Iterator

from failover.model.database_steps import (
    AwaitedMemberState,
    DatabaseAction,
    DatabaseStep,
    PromotionMethod,
    WaitDatabaseStep,
)
from failover.model.ids import StepId
from failover.model.journal import Run, StepState
from failover.model.plan import Plan, RunKind
from failover.model.reasons import Refusal
from failover.model.replication import DatabaseState, MemberRole
from failover.model.time import Now
from failover.model.values import replace

UNDO = "undo-demotion"
"""The first word in the id of the step that makes a demoted member the writer again."""
TARGET_SILENCE_MAX_S = 20.0
"""How long writes stay paused for a target that does not answer."""
UNDO_WITHIN_S = 180.0
"""After this long without a writer, a person may have promoted the unreachable target by hand."""
STEADY_DEADLINE_S = 600.0


def is_undo(step: DatabaseStep) -> bool:
    return step.id.startswith(f"{UNDO}:")


def unsent_promotions(run: Run) -> Iterator[DatabaseStep]:
    """The promotions of a planned move that were certainly never sent. A journal that has lost entries cannot show that."""
    taken_over = run.abort is not None and run.abort.gives_way_to.startswith(RunKind.SWITCH)
    if not run.role_written or run.doubted or taken_over or run.plan.run_kind.answers_loss:
        return
    for step in run.plan.steps:
        if isinstance(step, DatabaseStep) and step.action is DatabaseAction.PROMOTE:
            progress = run.steps[step.id]
            unsent = not progress.attempts and progress.state in (StepState.PENDING, StepState.FAILED)
            if unsent and step.way is PromotionMethod.PLANNED:
                yield step


def _can_undo(promotion: DatabaseStep, state: DatabaseState, now: Now) -> bool:
    record = state.record
    if record.demoted is None or record.handover is None or record.pending or record.at is None:
        return False
    return (
        (record.database, record.demoted) == (promotion.database, promotion.other)
        and 0 <= (now.wall - record.at).total_seconds() <= UNDO_WITHIN_S
        and state.member(record.demoted).is_now(MemberRole.COPY, now)
        and not any(MemberRole.WRITER in (one.look.role, one.look.configured) for one in state.seen.members)
    )


def refuse_silent_target(run: Run, state: DatabaseState, now: Now) -> Refusal | None:
    """Ends the wait for a target that has stopped answering, provided that the demotion can be undone."""
    for step in (one for one in unsent_promotions(run) if _can_undo(one, state, now)):
        target = state.member(step.cluster)
        if target.error and (
            target.asked_mono is None or now.mono - target.asked_mono >= TARGET_SILENCE_MAX_S
        ):
            sentence = f"the standby database at {step.cluster} no longer answers: {target.error}"
            return Refusal(code="target-silent", sentence=sentence)
    return None


def with_demotion_undone(run: Run, promotion: DatabaseStep, state: DatabaseState, now: Now) -> Plan | None:
    """The plan with steps that restore the old writer if `promotion`, one of `unsent_promotions`, has failed; otherwise None."""
    old, name = promotion.other, StepId(f"{UNDO}:{promotion.database}:{promotion.other}")
    failed = run.steps[promotion.id].state is StepState.FAILED
    if old is None or not failed or name in run.steps or not _can_undo(promotion, state, now):
        return None
    restore = replace(
        promotion,
        id=name,
        cluster=old,
        other=None,
        way=PromotionMethod.RESTORED,
        needs=(),
        reason=f"{old} becomes the writer again",
    )
    steady = WaitDatabaseStep(
        id=StepId(f"{AwaitedMemberState.STEADY}:{promotion.database}:{old}"),
        application=promotion.application,
        phase=promotion.phase,
        database=promotion.database,
        cluster=old,
        until=AwaitedMemberState.STEADY,
        deadline_s=STEADY_DEADLINE_S,
        needs=(name,),
        reason=f"the database at {old} must be stable and answer as the writer",
    )
    return replace(run.plan, steps=(*run.plan.steps, restore, steady))
