"""Decides whether each step of a run may start, must wait or fails, and why. The runner and `status` both call `may_go`.

The inputs are the journal and the reason why the last attempt was blocked. Safety rules ("guards") are evaluated only on an
attempt, so a blocked step is retried until its timeout. An aborted run continues to a "safe point", where nothing is left half
moved. A run is "superseded" if it was aborted so that another run can take over.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from enum import StrEnum
from typing import TypeGuard

from failover.execution.runs.fold import may_have_applied
from failover.execution.runs.team_step_gate import (
    NEEDED_STEP_FAILED,
    asks_person,
    cleanup_prerequisite,
    is_held,
    state_for_dependents,
)
from failover.model.database_steps import DatabaseAction, DatabaseStep, WaitServedStep
from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.ipv6_steps import shared_needs
from failover.model.journal import AUTOMATION, Run, RunState, StepProgress, StepState
from failover.model.objects import ObjectAction, object_of
from failover.model.plan import Plan, RunKind
from failover.model.reasons import FAILING_CHECK, STEP_FAILED, STEP_UNKNOWN, STEP_WAITS, Refusal
from failover.model.steps import (
    ChangeRecordsStep,
    ClusterStep,
    ConditionStep,
    CronJobMoveStep,
    ObjectStep,
    Phase,
    ProveGoneStep,
    ScaleStep,
    Step,
    WaitStep,
    target_of,
)
from failover.model.team_steps import TeamStep
from failover.model.text import short_duration
from failover.model.values import replace, value_type

TEMPORARY_REFUSALS = frozenset(
    {
        "aborted",
        "velocity",
        "add-before-remove",
        "capacity-floor",
        "control-plane",
        "dead-endpoint",
        "still-answered",
        "due-elsewhere",
        "runs-twice",
        "suspended",
    }
)
"""Refusals that may be temporary: the step waits up to `BLOCKED_TIMEOUT_S`. Any other refusal fails the step."""

MOMENTARY_REFUSALS = frozenset({"velocity", "aborted"})
"""Refusals that end within moments. They do not count towards `BLOCKED_TIMEOUT_S` or appear in `status`."""

TARGET_ERROR = "target-error"
"""Not a guard's refusal: the cluster could not be read. `SILENCE_MAX_S` limits that wait."""

FENCE_NOT_RAISED = "fence-not-raised"
"""The cluster can be read, but a guard or an error keeps its fence from being raised. `SILENCE_MAX_S` limits that wait too."""

NEXT_PROBE = "next-probe"
"""Not a guard's refusal: the controller's own probe contradicts the vantages, and a DNS change waits for their next probe."""

CODES_WITH_OWN_TIMEOUT = frozenset({NEXT_PROBE, TARGET_ERROR, FENCE_NOT_RAISED, FAILING_CHECK})
"""Reasons to wait that have a limit of their own, and use up none of `BLOCKED_TIMEOUT_S`."""

BLOCKED_TIMEOUT_S = 120.0
"""How long guards may block a step before it fails."""

REFUSAL_GAP_MAX_S = 15.0
"""At most this much of the time between two refusals counts as blocked: the guards were not asked in between."""

ATTEMPTS_MAX = 12
SILENCE_MAX_S = 600.0
"""How long a step waits for a cluster that does not answer. A zone has a limit of its own (`patience`)."""

SUPERSEDED_TIMEOUT_S = 15.0
"""The shorter limit for guards, clusters and zones in a superseded run, because the new run is waiting."""


class StepClearance(StrEnum):
    """Whether a step may go now."""

    GO = "go"
    WAIT = "wait"
    FAIL = "fail"


@value_type
class StepAnswer:
    """`reason`: why it waits or fails. `until`: when the wait ends; None for a blocked step, which is tried again each round."""

    may: StepClearance
    reason: Refusal | None = None
    until: datetime | None = None


@value_type
class BlockedStep:
    """Remembers why a step's last attempt was blocked. `refusal` is None if that reason no longer applies.

    Guards have blocked the step for `blocked_s` in total, most recently at `refused_mono`.
    """

    refusal: Refusal | None = None
    refused_mono: float | None = None
    blocked_s: float = 0.0

    def again(self, refusal: Refusal, now_mono: float) -> BlockedStep:
        """Returns the state after one more refusal. Only time blocked by guards counts towards `BLOCKED_TIMEOUT_S`."""
        if refusal.code in MOMENTARY_REFUSALS:
            return replace(self, refusal=None)
        if refusal.code in CODES_WITH_OWN_TIMEOUT:
            return replace(self, refusal=refusal)
        gap = 0.0 if self.refused_mono is None else min(now_mono - self.refused_mono, REFUSAL_GAP_MAX_S)
        return BlockedStep(refusal=refusal, refused_mono=now_mono, blocked_s=self.blocked_s + gap)


Blocked = Mapping[StepId, BlockedStep]
"""The blocked steps of one run, the most recently blocked last."""

NONE_BLOCKED: Blocked = {}
GO = StepAnswer(may=StepClearance.GO)


def may_go(
    run: Run, now: datetime, blocked: Blocked = NONE_BLOCKED, busy: Collection[str] = ()
) -> dict[StepId, StepAnswer]:
    """Decides go, wait or fail for every step whose turn has come, in plan order. Skips the steps of the `busy` workers.

    Left out are steps that are over, that need a step which is not done, or that an aborted run no longer begins; and all steps
    of a run that is over, halted or unapproved.
    """
    if run.state is not RunState.RUNNING:
        return {}
    finishing = _steps_to_safe_point(run) if is_stopping(run) else None
    heard: dict[str, datetime | None] = {}
    answers: dict[StepId, StepAnswer] = {}
    for step in _idle_steps(run.plan, busy) if busy else run.plan.steps:
        progress = run.steps[step.id]
        if progress.state is StepState.DONE or progress.state is StepState.FAILED:
            continue
        if finishing is not None and step.id not in finishing:
            continue
        needed = StepState.DONE if progress.state is not StepState.PENDING else prerequisite_state(run, step)
        if needed is StepState.FAILED:
            answers[step.id] = _fail(NEEDED_STEP_FAILED, "skipped because a step that it depends on failed")
        elif needed is StepState.DONE:
            answer = _answer_from_journal(run, step, progress, heard, now, blocked.get(step.id))
            patience_s = SUPERSEDED_TIMEOUT_S if is_superseded(run) else BLOCKED_TIMEOUT_S
            answers[step.id] = (
                answer if answer is not GO else _answer_from_guards(blocked.get(step.id), patience_s)
            )
    return answers


def _idle_steps(plan: Plan, busy: Collection[str]) -> Iterator[Step]:
    for worker, steps in plan.by_worker.items():
        if worker not in busy:
            yield from steps


def _answer_from_journal(
    run: Run,
    step: Step,
    progress: StepProgress,
    heard: dict[str, datetime | None],
    now: datetime,
    blocked: BlockedStep | None,
) -> StepAnswer:
    """The answer as far as the journal tells: waits that have an end, too many attempts, targets that do not answer."""
    if isinstance(step, ClusterStep) and step.cluster in lost_clusters(run):
        code = "outcome-unknown" if progress.state is StepState.INTENDED else "target-lost"
        return _fail(code, f"cluster {step.cluster} stopped answering, so this run gave way to another run")
    if isinstance(step, TeamStep):
        return _answer_for_team_step(run, step, now)
    if isinstance(step, WaitStep) and step.watched_cluster:
        return GO  # its worker keeps the limit, since a new leader starts over with a new connection
    if isinstance(step, WaitStep):
        until = wait_began(run, step) + timedelta(seconds=step.seconds)
        return GO if now >= until else _wait("wait", step.reason, until)
    if isinstance(step, ConditionStep):
        return GO
    if progress.not_before is not None and now < progress.not_before:
        return _wait("back-off", progress.note or str(progress.result), progress.not_before)
    if progress.state is StepState.EFFECTED and isinstance(step, ChangeRecordsStep):
        return GO
    zone = step.zone if isinstance(step, ChangeRecordsStep) else ""
    limit_s = step.patience_s if isinstance(step, ChangeRecordsStep) else SILENCE_MAX_S
    limit_s = min(limit_s, SUPERSEDED_TIMEOUT_S) if is_superseded(run) else limit_s
    silent_s = _silent_s(run, step, heard, now, limit_s)
    gives_up = silent_s > limit_s
    repair = f"; run `failover dns repair {zone}` later to correct the records" if zone else ""
    if progress.state is StepState.INTENDED:
        sentence = f"it is unknown whether the change was applied: {target_of(step)} could not be read for {silent_s:.0f} s{repair}"
        return _fail("outcome-unknown", sentence) if gives_up else GO
    if progress.attempts >= ATTEMPTS_MAX:
        last = progress.note or progress.result
        return _fail(
            "attempts-exhausted", f"given up after {progress.attempts} attempts; the last error: {last}"
        )
    if gives_up:
        sentence = f"no answer from {target_of(step)} for {silent_s:.0f} s{repair}"
        if blocked and blocked.refusal and blocked.refusal.code == FENCE_NOT_RAISED:
            sentence = f"given up after {silent_s:.0f} s: {blocked.refusal.sentence}"
        return _fail("target-silent", sentence)
    return GO


def _answer_for_team_step(run: Run, step: TeamStep, now: datetime) -> StepAnswer:
    """A Job's worker keeps its deadline. A question waits for as long as the policy allows, by default for ever."""
    progress = run.steps[step.id]
    if is_superseded(run):
        return _fail(STEP_UNKNOWN, "its result is unknown, because this run gave way to another run")
    if asks_person(run, step):
        limit_s = step.definition.timeout_s if step.definition.question else 0.0
        deadline = could_go_since(run, step) + timedelta(seconds=limit_s)
        if limit_s and now >= deadline:
            return _fail(STEP_FAILED, f"nobody has confirmed it within {short_duration(limit_s)}")
        return _wait(STEP_WAITS, step.question, deadline if limit_s else now + timedelta(days=1))
    if progress.not_before is not None and now < progress.not_before:
        return _wait("back-off", progress.note or str(progress.result), progress.not_before)
    if progress.state is StepState.PENDING and progress.attempts >= ATTEMPTS_MAX:
        return _fail(STEP_FAILED, f"its Job could not be created: {progress.note or progress.result}")
    return GO


def steps_awaiting_person(run: Run) -> list[TeamStep]:
    """The applications' own steps that have failed and hold their application, or that ask a question now."""
    if run.state not in (RunState.RUNNING, RunState.HALTED) or is_stopping(run):
        return []
    return [
        step
        for step in run.plan.team_steps
        if is_held(run, step)
        or (
            run.steps[step.id].state is StepState.PENDING
            and asks_person(run, step)
            and prerequisite_state(run, step) is StepState.DONE
        )
    ]


def _answer_from_guards(blocked: BlockedStep | None, patience_s: float) -> StepAnswer:
    """Decide from the refusal that blocked the step's last attempt, if any."""
    if blocked is None or blocked.refusal is None:
        return GO
    refusal = blocked.refusal
    waits = refusal.code in CODES_WITH_OWN_TIMEOUT or (
        refusal.code in TEMPORARY_REFUSALS and blocked.blocked_s <= patience_s
    )
    return StepAnswer(may=StepClearance.WAIT if waits else StepClearance.FAIL, reason=refusal)


def _fail(code: str, sentence: str) -> StepAnswer:
    return StepAnswer(may=StepClearance.FAIL, reason=Refusal(code=code, sentence=sentence, overridable=False))


def _wait(code: str, sentence: str, until: datetime) -> StepAnswer:
    reason = Refusal(code=code, sentence=sentence, overridable=False)
    return StepAnswer(may=StepClearance.WAIT, reason=reason, until=until)


def retry_order(steps: Sequence[ScaleStep], blocked: Blocked) -> list[ScaleStep]:
    """Retries blocked removals last, the most recently blocked at the end. Steps that replace lost replicas keep the plan's order."""
    last = {step: number for number, step in enumerate(blocked, 1)}
    return sorted(steps, key=lambda step: last.get(step.id, 0) if step.phase is Phase.RELEASE else 0)


# -- an aborted run stops at a safe point ------------------------------------------------------------------------------


def is_stopping(run: Run) -> bool:
    """Whether the run stops because of an abort.

    A person's abort stops any run at the next safe point, and so does giving way to another run. If the failed
    cluster recovers, automation stops an evacuation or steering only before its first record change; after that, the run is
    carried through (I21).
    """
    if run.abort is None:
        return False
    finishes = run.abort.actor == AUTOMATION and run.committed and not is_superseded(run)
    return not finishes or not run.plan.run_kind.answers_loss


def is_superseded(run: Run) -> bool:
    """Whether the run stops because another one supersedes it."""
    return run.abort is not None and bool(run.abort.gives_way_to)


def lost_clusters(run: Run) -> tuple[ClusterName, ...]:
    """The clusters that were unreachable when another run superseded this one."""
    return run.abort.lost if run.abort is not None else ()


def may_begin(run: Run, step: StepId) -> bool:
    """False for steps that an aborted run no longer begins."""
    return not is_stopping(run) or step in _steps_to_safe_point(run)


def steps_to_do(run: Run) -> Sequence[Step]:
    """The steps of the plan, without those that an aborted run no longer begins."""
    if not is_stopping(run):
        return run.plan.steps
    finishing = _steps_to_safe_point(run)
    return [step for step in run.plan.steps if step.id in finishing]


def unfinished_applications(run: Run) -> frozenset[ApplicationName]:
    """Applications that a stopping run still has to bring to a safe point. It changes no other one any more."""
    finishing = _steps_to_safe_point(run)
    over = (StepState.DONE, StepState.FAILED)
    open_ = [step for step in run.plan.steps if step.id in finishing and run.steps[step.id].state not in over]
    owners = {step.owner for step in open_ if isinstance(step, ScaleStep) and step.owner is not None}
    return frozenset({*owners, *(step.application for step in open_)})


def _steps_to_safe_point(run: Run) -> frozenset[StepId]:
    """The steps that an aborted run still completes to reach a safe point.

    Changes that were sent are read back. An application whose records changed in one zone changes in its other zones
    too, unless another run supersedes it. A single writer that was stopped is started where the plan says, or else
    where it ran. An object that was deleted to be replaced is created again, with its replicas. A database whose writer
    was demoted gets one again, and a CronJob that was suspended is resumed. Clients follow restored volumes. Of an
    application's own steps, a running Job ends, and the cleanups run.
    """
    begun = {
        step.id
        for step in run.plan.steps
        if run.steps[step.id].state in (StepState.INTENDED, StepState.EFFECTED)
        or (run.steps[step.id].state is StepState.DONE and run.steps[step.id].attempts)
    }
    siblings = {
        (step.application, shared_needs(step))
        for step in run.plan.steps
        if isinstance(step, ChangeRecordsStep) and step.id in begun and not is_superseded(run)
    }
    stops: set[StepId] = set()
    chain: set[StepId] = set()
    for step in run.plan.steps:
        needed = set(step.needs)
        if stops_a_writer(step) and (step.id in begun or needed & stops):
            stops.add(step.id)
        if (isinstance(step, ProveGoneStep) and needed & (begun | stops)) or (
            isinstance(step, ScaleStep) and (needed & chain or is_writer_restart(step))
        ):
            chain.add(step.id)
    finishing = begun | stops | chain | _recreation_steps(run.plan, begun) | database_steps_to_finish(run)
    finishing |= _cron_job_resume_steps(run, begun) | steps_after_a_restore(run)
    for own in run.plan.team_steps:
        if own.definition.always and not own.question and not is_superseded(run):
            finishing.add(own.id)
        elif own.id not in begun:
            finishing.discard(own.id)
    return frozenset(
        step.id
        for step in run.plan.steps
        if step.id in finishing
        or (isinstance(step, ChangeRecordsStep) and (step.application, shared_needs(step)) in siblings)
    )


def steps_after_a_restore(run: Run) -> set[StepId]:
    """The DNS changes that follow a workload's start on restored volumes, and the steps that they need.

    Without them, clients would stay with the source, whose pod is stopped or has old data (I70).
    """
    targets = {(move.workload, move.target) for part in run.plan.applications for move in part.volumes}
    if not targets or is_superseded(run):
        return set()
    started = {
        step.application
        for step in run.plan.scales
        if (step.workload, step.cluster) in targets and step.after > step.before
        if may_have_applied(run.steps[step.id])
    }
    names = (step for step in run.plan.steps if isinstance(step, ChangeRecordsStep))
    open_, finishing = [step.id for step in names if step.application in started], set[StepId]()
    while open_:
        if (name := open_.pop()) not in finishing:
            finishing.add(name)
            open_ += run.plan.by_id[name].needs
    return finishing


def _cron_job_resume_steps(run: Run, begun: Collection[StepId]) -> set[StepId]:
    """The steps that finish moving suspended CronJobs, unless they need other unfinished steps or would delay another run."""
    steps = [one for one in run.plan.steps if isinstance(one, CronJobMoveStep)]
    found: set[StepId] = set()
    for ref in {one.object for one in steps if one.id in begun and not is_superseded(run)}:
        own = {one.id for one in steps if one.object == ref}
        needed = {name for one in steps if one.id in own for name in one.needs} - own
        found |= own if all(run.steps[name].state is StepState.DONE for name in needed) else set()
    return found


def _recreation_steps(plan: Plan, begun: Collection[StepId]) -> set[StepId]:
    """The steps that bring back the objects whose replacement has begun, and those that send clients to their new pods."""
    replaces = [
        step
        for step in plan.steps
        if isinstance(step, ObjectStep) and step.action is ObjectAction.REPLACE and not step.object.is_job
    ]
    clusters = {step.cluster for step in replaces if step.id in begun and step.object.group == "apps"}
    deleted = {
        (step.cluster, step.object) for step in replaces if step.id in begun or step.cluster in clusters
    }
    if not deleted:
        return set()
    found = {
        step.id
        for step in plan.steps
        if (isinstance(step, ObjectStep) and (step.cluster, step.object) in deleted)
        or (isinstance(step, ObjectStep) and step.cluster in clusters and step.object.kind == "Service")
        or (
            isinstance(step, ScaleStep)
            and step.phase is Phase.CAPACITY
            and (step.cluster, object_of(step.workload)) in deleted
        )
    }
    open_ = list(found)
    while open_:
        more = set(plan.by_id[open_.pop()].needs) - found
        found |= more
        open_ += more
    return found


def stops_a_writer(step: Step) -> bool:
    """Whether the step scales down a single writer, a workload that must stop before it may start elsewhere."""
    return isinstance(step, ScaleStep) and step.after < step.before and step.phase is Phase.CAPACITY


RESTART = "restart"
"""The first word in the id of a step that starts a single writer again where the run had stopped it."""


def is_writer_restart(step: Step) -> TypeGuard[ScaleStep]:
    """Whether the step undoes the stop of a single writer."""
    return isinstance(step, ScaleStep) and step.id.startswith(f"{RESTART}:")


# -- since when it waits -------------------------------------------------------------------------------------------------


def _last_progress_at(run: Run, target: str) -> datetime | None:
    """The last time that a step for this cluster or zone made progress."""
    heard: datetime | None = None
    for step in run.plan.by_target.get(target, ()):
        progress = run.steps[step.id]
        if (progress.attempts or progress.state is StepState.DONE) and (
            heard is None or progress.since > heard
        ):
            heard = progress.since
    return heard


def could_go_since(run: Run, step: Step) -> datetime:
    """Since when nothing in the run held up the step: its needs are done, no halt, and its last attempt is over."""
    times = [run.steps[step.id].since, wait_began(run, step), run.resumed_at]
    return max(time for time in times if time is not None)


def wait_began(run: Run, step: Step) -> datetime:
    """The time from which a wait is counted: when the last step that it needs was done.

    Waits with a deadline start again after a halt. The wait for an old TTL does not.
    """
    times = [run.steps[needed].since for needed in step.needs]
    if isinstance(step, ConditionStep) and run.resumed_at is not None:
        times.append(run.resumed_at)
    return max(times, default=run.opened_at)


def _silent_s(
    run: Run, step: Step, heard: dict[str, datetime | None], now: datetime, limit_s: float
) -> float:
    """Seconds for which the step was ready but its target did not answer; 0 while the step's wait is within the limit.

    `heard`: a cache of each target's last progress, which takes a scan of its steps to find.
    """
    since = could_go_since(run, step)
    if (now - since).total_seconds() <= limit_s:
        return 0.0
    target = target_of(step)
    if target not in heard:
        heard[target] = _last_progress_at(run, target)
    last = heard[target]
    return (now - (since if last is None else max(since, last))).total_seconds()


def prerequisite_state(run: Run, step: Step) -> StepState:
    """Whether the step's turn has come (DONE), has yet to come (PENDING), or never will (FAILED)."""
    needed = state_of_needs(run, step)
    if isinstance(step, TeamStep) and step.definition.always:
        return cleanup_prerequisite(run, step, needed, stopping=is_stopping(run))
    return needed


def state_of_needs(run: Run, step: Step) -> StepState:
    """What became of all steps that a step needs: FAILED if one has failed, DONE if all are done, else PENDING."""
    found = StepState.DONE
    for name in step.needs:
        state = run.steps[name].state
        if state is not StepState.DONE and isinstance(needed := run.plan.by_id[name], TeamStep):
            state = state_for_dependents(run, needed, stopping=is_stopping(run))
        if state is StepState.FAILED:
            return state
        if state is not StepState.DONE:
            found = StepState.PENDING
    return found


def database_steps_to_finish(run: Run) -> set[StepId]:
    """The steps that a stopping run must finish so that no database is left halfway through a change of writer.

    A fence alone need not be continued, because the next step loses writes. A person's switchover takes over at any stage.
    """
    superseded = run.abort.gives_way_to if run.abort is not None else ""
    if not run.role_written or superseded.startswith(RunKind.SWITCH):
        return set()
    parts = {
        step.application
        for step in run.plan.steps
        if isinstance(step, DatabaseStep) and step.action in (DatabaseAction.DEMOTE, DatabaseAction.PROMOTE)
        if may_have_applied(run.steps[step.id])
    }
    own = {
        step.id
        for step in run.plan.steps
        if step.application in parts and not isinstance(step, WaitServedStep)
    }
    names = (step for step in run.plan.steps if isinstance(step, ChangeRecordsStep) and not superseded)
    open_, found = [*own, *(step.id for step in names if own.intersection(step.needs))], set[StepId]()
    while open_:
        if (name := open_.pop()) not in found:
            found.add(name)
            open_ += run.plan.by_id[name].needs
    return found
