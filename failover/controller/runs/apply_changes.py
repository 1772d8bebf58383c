"""Makes the changes of runs so that each is permitted and journaled before it is sent.

For each change: composes the intent (the record of what will be sent), gets a permit from the guards, journals the intent,
sends the change, and journals the effect (the outcome). A change has `landed` when the target has applied it.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from datetime import timedelta
from typing import assert_never

from failover.controller.runs.send import Effect, send
from failover.controller.state.change_rate import RateReservation
from failover.controller.state.context import Context
from failover.execution.guards.admission import is_automatic
from failover.execution.guards.evidence import evidence_for
from failover.execution.guards.guard_context import NO_READINESS, ReadinessSnapshot
from failover.execution.guards.permits import CHECKED_RULES, DATABASE_ROLE_RULES, HALTING_RULES, grant
from failover.execution.guards.rules import refuse
from failover.execution.runs.step_gate import is_stopping, may_begin
from failover.execution.runs.step_machine import back_off
from failover.model.changes import (
    Change,
    CronJobChange,
    DatabaseChange,
    EffectResult,
    Intent,
    ObjectChange,
    RaiseFence,
    RecordsChange,
    RestartChange,
    ScaleChange,
    StepJobChange,
)
from failover.model.cron_jobs import state_word
from failover.model.ids import IntentId, StepId
from failover.model.journal import (
    EffectRecorded,
    Entry,
    IntentRecorded,
    Run,
    RunHalted,
    RunState,
    StepDone,
    StepFailed,
    StepState,
)
from failover.model.objects import ObjectState
from failover.model.permit import Permit
from failover.model.reasons import Refusal
from failover.model.steps import ScaleStep
from failover.model.values import replace

Completed = Callable[[Intent, Effect], Sequence[Entry]]
"""Further journal entries for a change that landed. A scale step is done at once, a record change must be verified first."""

PERMIT_EXPIRED = "this controller's leadership or its latest readiness check expired just before the change, so nothing was sent"

RUN_STOPPED = "the run was stopped before the change was sent; nothing was sent"

RATE_PAUSE_S, BLOCKED_PAUSE_S = 0.05, 0.5
"""Pauses before the next attempt: for the rate limit, and for guards that wait for the fleet (each attempt reads the cluster)."""


def compose_intent(context: Context, run: Run, step: StepId, change: Change) -> Intent:
    """The intent: the durable record of a change that is about to be sent."""
    epoch = context.leadership.epoch
    assert epoch is not None
    progress = run.steps.get(step)
    attempt = (progress.attempts if progress else 0) + 1
    # A retry counts its intents from 1 again, so the Job's name keeps their IDs apart.
    job = f"{change.name}/" if isinstance(change, StepJobChange) else ""
    return Intent(
        id=IntentId(f"{run.id}/{step}/{job}{attempt}-e{int(epoch)}"),
        run=run.id,
        step=step,
        attempt=attempt,
        epoch=epoch,
        change=change,
        actor=run.actor,
        reason=run.reason or run.plan.title,
        evidence=_evidence(context, run),
        rules=(*CHECKED_RULES, *DATABASE_ROLE_RULES) if isinstance(change, DatabaseChange) else CHECKED_RULES,
        overrides=run.plan.overrides,
    )


def _evidence(context: Context, run: Run) -> tuple[str, ...]:
    """Returns the evidence that justifies a change (I2): the person's probe, or recent observations for automation.

    After the first DNS change, the evidence is the run itself and the observations for which it was opened.
    """
    if not is_automatic(run.actor):
        return run.citations or (f"run={run.id}",)
    beginning = (f"run={run.id}", *run.citations)
    if run.dns_landed:
        return beginning
    now = context.now().mono
    cited = [
        f"{item.observation} {item.signal} {item.outcome} {now - item.measured_mono:.1f}s"
        for item in evidence_for(run.plan, context.guard_context())
    ]
    if not cited:
        return beginning
    return (f"run={run.id}", *cited) if run.committed else tuple(cited)


async def apply_changes(
    context: Context,
    run: Run,
    wanted: Sequence[tuple[StepId, Change]],
    *,
    parallel: int,
    completed: Completed,
    readiness: ReadinessSnapshot = NO_READINESS,
) -> Mapping[StepId, str]:
    """Carry out several changes at one target: one durable batch of intents, then the sends, then the effects.

    A step that the guards refuse is blocked and holds up no other. `readiness`: ready replicas in the clusters that stay, read
    just before a removal. Returns why changes did not land, by step. Without a lease it does nothing.
    """
    if context.leadership.epoch is None:
        return {}
    run = context.runs.get(run.id, run)  # it may have been halted or aborted while the target was read
    permitted: list[tuple[Intent, Permit]] = []
    refused: dict[StepId, Refusal] = {}
    situation = context.guard_context(context.judgement_for(run), readiness=readiness)
    with context.changes.permits() as permits:
        for step, change in wanted:
            intent = compose_intent(context, run, step, change)
            answer = grant(intent, run, situation)
            if isinstance(answer, Permit):
                permitted.append((intent, answer))
                _reserve_rate(permits, intent)
                situation = situation.with_change_sent(change.target)
                context.blocked_steps.remove(run.id, step)
            elif _halts(context.runs.get(run.id, run), answer):
                await halt(context, run, answer)
                return {}
            else:
                refused[step] = answer
                context.block_step(run, step, answer)
        if not permitted:
            context.journal_changed.set()  # the runner fails steps that must not wait any longer
            by_rate = any(answer.code == "velocity" for answer in refused.values())
            await context.ports.clock.sleep(RATE_PAUSE_S if by_rate else BLOCKED_PAUSE_S)
            return {step: answer.sentence for step, answer in refused.items()}
        await context.append([(run.id, IntentRecorded(intent=intent)) for intent, _ in permitted])
        gate = asyncio.Semaphore(parallel)
        sends = (_send_one(context, run, intent, permit, gate, permits) for intent, permit in permitted)
        effects = await asyncio.gather(*sends)
    await _record_effects(context, run, [intent for intent, _ in permitted], effects, completed)
    landed = zip(permitted, effects, strict=True)
    return {step: answer.sentence for step, answer in refused.items()} | {
        intent.step: effect.detail for (intent, _), effect in landed if not effect.result.landed
    }


def is_permitted(
    context: Context, run: Run, step: StepId, change: Change, readiness: ReadinessSnapshot
) -> bool:
    """Whether the guards would permit the change now. The caller must hold the lease."""
    run = context.runs.get(run.id, run)
    return isinstance(
        grant(
            compose_intent(context, run, step, change),
            run,
            context.guard_context(context.judgement_for(run), readiness=readiness),
        ),
        Permit,
    )


async def apply_change(
    context: Context, run: Run, step: StepId, change: Change
) -> tuple[Intent, Effect] | Refusal:
    """Carries out one change, or returns the guards' refusal. The caller journals the effect."""
    run = context.runs.get(run.id, run)
    intent = compose_intent(context, run, step, change)
    answer = grant(intent, run, context.guard_context(context.judgement_for(run)))
    if not isinstance(answer, Permit):
        return answer
    with context.changes.permits() as permits:
        _reserve_rate(permits, intent)
        await context.append([(run.id, IntentRecorded(intent=intent))])
        return intent, await _send_one(context, run, intent, answer, asyncio.Semaphore(1), permits)


def _reserve_rate(permits: RateReservation, intent: Intent) -> None:
    """Count a permitted change as sent (I12), except the raising of a fence."""
    if not isinstance(intent.change, RaiseFence):
        permits.hold(intent.change.target)


async def _send_one(
    context: Context,
    run: Run,
    intent: Intent,
    permit: Permit,
    gate: asyncio.Semaphore,
    permits: RateReservation,
) -> Effect:
    async with gate:
        permits.spend(intent.change.target)
        if not permit.is_valid_at(context.now().mono):
            return Effect(result=EffectResult.UNAVAILABLE, detail=PERMIT_EXPIRED)
        if _stopped_since_permit(context, run, intent.step):
            return Effect(result=EffectResult.UNAVAILABLE, detail=RUN_STOPPED)
        return replace(await send(context, intent, permit), permit=permit)


def _stopped_since_permit(context: Context, run: Run, step: StepId) -> bool:
    """Whether the run was stopped, or the step failed, after the permit was granted. `run`: the state at that time."""
    current = context.runs.get(run.id, run)
    if step not in current.steps:
        return False  # a fence belongs to no step
    if run.plan.prepares and current.abort is not None and isinstance(run.plan.by_id.get(step), ScaleStep):
        return True  # the general answer takes a pass over all steps, just when DNS is about to change
    given_up = current.steps[step].state is StepState.FAILED
    return given_up or not may_begin(replace(run, abort=current.abort), step)


async def _record_effects(
    context: Context, run: Run, intents: Sequence[Intent], effects: Sequence[Effect], completed: Completed
) -> None:
    entries: list[Entry] = []
    fenced = ""
    for intent, effect in zip(intents, effects, strict=True):
        entries.append(effect_entry(context, intent, effect))
        if effect.result.landed:
            entries += completed(intent, effect)
        elif effect.result is EffectResult.REJECTED:
            refusal = Refusal(
                code="target-rejects", sentence=effect.detail or "the target refuses this change"
            )
            entries.append(StepFailed(step=intent.step, refusal=refusal))
        elif effect.result is EffectResult.FENCED:
            fenced = effect.detail
            # Reported before the append, which fails if another leader has taken over.
            context.notice("change.fenced", fenced, run=run.id, step=intent.step)
    if entries:
        await context.append([(run.id, entry) for entry in entries])
    if fenced:
        await halt(
            context,
            run,
            refuse(
                "epoch",
                f"the change was rejected, because a fence (leader marker) has locked this controller out: {fenced}",
            ),
        )
        context.require_operator_review(
            "another controller may have made changes: a fence (leader marker) has locked this controller out: "
            f"{fenced}; check the other controller, then run `failover resume`",
            run=run.id,
        )


def effect_entry(context: Context, intent: Intent, effect: Effect) -> EffectRecorded:
    """The journal entry for an effect, with the time of the next attempt."""
    retry = effect.result in (EffectResult.CONFLICT, EffectResult.UNAVAILABLE, EffectResult.THROTTLED)
    wait = back_off(intent.attempt, effect.retry_after_s) if retry else timedelta()
    if effect.result is EffectResult.UNKNOWN:
        wait = back_off(intent.attempt, None)
    return EffectRecorded(
        intent=intent.id,
        step=intent.step,
        result=effect.result,
        before=_describe_before(intent),
        after=effect.after,
        detail=effect.detail,
        not_before=context.now().wall + wait if wait else None,
        object_uid=effect.object.uid if effect.object is not None else "",
        object_version=effect.version,
    )


def _describe_before(intent: Intent) -> str:
    match change := intent.change:
        case ScaleChange():
            return f"replicas={change.before}"
        case ObjectChange():
            return "present" if change.uid else "absent"
        case RecordsChange():
            return "; ".join(
                f"{item.after.name} {','.join(item.before.answered) if item.before else 'absent'}"
                for item in change.change.changes
            )
        case DatabaseChange():
            return f"position={change.position}" if change.position is not None else ""
        case CronJobChange():
            return state_word(change.object, suspended=not change.suspend)
        case RaiseFence() | RestartChange() | StepJobChange():
            return ""
        case _:
            assert_never(change)


def _halts(run: Run, refusal: Refusal) -> bool:
    """An aborted run whose source has recovered would stay halted for good, so only its step is refused."""
    return refusal.code in HALTING_RULES and not (refusal.code == "still-serving" and is_stopping(run))


async def halt(context: Context, run: Run, refusal: Refusal) -> None:
    """Halt the run once, with the reason."""
    current = context.runs[run.id]
    if current.state is RunState.RUNNING and context.leadership.acting(context.now()):
        await context.append([(run.id, RunHalted(refusal=refusal))])
        context.emit_event("run.halted", f"run {run.id} is halted: {refusal.sentence}", run=run.id)


def read_back_entry(
    intent: Intent, *, landed: bool, note: str, found: ObjectState | None = None
) -> EffectRecorded:
    """The journal entry for an intent whose effect was found by reading back (I19)."""
    return EffectRecorded(
        intent=intent.id,
        step=intent.step,
        result=EffectResult.APPLIED if landed else EffectResult.UNAVAILABLE,
        before=_describe_before(intent),
        detail=note,
        object_uid=found.uid if landed and found is not None else "",
        object_version=found.resource_version if landed and found is not None else "",
    )


def done(step: StepId, note: str) -> StepDone:
    """The journal entry for a step that is done."""
    return StepDone(step=step, note=note)
