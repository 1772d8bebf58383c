"""Carries out the steps of a database failover or switchover that wait for a member, the database's instance in one cluster.

For example, before `west` is promoted in a switchover, it must have replayed the log up to the final position of `east` (the
`handover`). A `look` is a member's report of its state. Neither a missing report nor one from before the wait counts.
"""

from failover.controller.state.context import Context
from failover.execution.runs.demoted_writers import refuse_silent_target
from failover.execution.runs.step_gate import wait_began
from failover.model.database_steps import AwaitedMemberState, WaitDatabaseStep
from failover.model.databases import Database, Driver
from failover.model.ids import RunId, StepId
from failover.model.journal import Run, StepDone, StepFailed
from failover.model.reasons import Refusal
from failover.model.replication import FRESH_S, DatabaseState, MemberRole, MemberState

POLL_S, SLOW_POLL_S, FAST_POLL_PERIOD_S = 0.2, 1.0, 60.0
STEADY_S = 1.0
"""A new primary must report that role for this long."""
PROMOTED_OUTSIDE_S = 30.0
"""How long a switchover waits for a target that already answers as a writer, in case that answer is stale."""


class RoleWaits:
    """Checks the steps that wait for a database member. `_since`: when each wait began, or since when the role has been stable."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._since: dict[tuple[RunId, StepId], float] = {}

    async def observe(self, run: Run, step: WaitDatabaseStep) -> None:
        """Poll the member once, and journal the step's result if the wait has ended."""
        context = self._context
        waited_s = (context.now().wall - wait_began(run, step)).total_seconds()
        database = next((one for one in context.policy.databases if one.name == step.database), None)
        event: StepDone | StepFailed | None = None
        if database is None:
            event = _failed(step, "target-missing", f"the policy no longer has database {step.database}")
        elif database.driver is Driver.MANUAL:
            event = StepDone(
                step=step.id,
                note=f"the database member's role was declared by {run.actor}; the manual driver cannot verify it",
            )
        else:
            event = await self._check_member(run, step, database, waited_s)
        if event is None:
            await context.ports.clock.sleep(POLL_S if waited_s < FAST_POLL_PERIOD_S else SLOW_POLL_S)
        else:
            await context.append([(run.id, event)])
            self._since.pop((run.id, step.id), None)

    async def _check_member(
        self, run: Run, step: WaitDatabaseStep, database: Database, waited_s: float
    ) -> StepDone | StepFailed | None:
        context, key = self._context, (run.id, step.id)
        since = self._since.setdefault(key, context.now().mono)
        writer = context.databases.state(database, context.now()).writer
        if step.until in (AwaitedMemberState.CAUGHT_UP, AwaitedMemberState.FOLLOWS) and writer is not None:
            await context.databases.look(step.database, writer)
        member, now = await context.databases.look(step.database, step.cluster), context.now()
        state = context.databases.state(database, now)
        lacks = member.error or _why_not_reached(step.until, member, state, since)
        if step.until is AwaitedMemberState.STEADY:
            self._since[key] = now.mono if lacks else since
            lacks = lacks or (
                "the database member became the writer too recently to count as stable"
                if (member.asked_mono or since) - since < STEADY_S
                else ""
            )
        if not lacks:
            handover = member.look.handover if step.until is AwaitedMemberState.DEMOTED else None
            seen = (
                "reports its final WAL position"
                if handover is not None
                else f"reports the role {member.look.role.text}"
            )
            return StepDone(step=step.id, note=f"{step.cluster} {seen}", handover=handover)
        if step.until is AwaitedMemberState.LAST_POSITION and (
            silent := refuse_silent_target(run, state, now)
        ):
            return StepFailed(step=step.id, refusal=silent)
        # These waits would keep a promotion out.
        needs_writer = step.until is AwaitedMemberState.CAUGHT_UP or (
            step.until is AwaitedMemberState.FOLLOWS and not state.may_be_electing(now)
        )
        if needs_writer and min(waited_s, state.silent_s(now)) > FRESH_S:
            return _failed(step, "no-writer", f"the writer at {writer} no longer answers")
        # A target that a person has promoted replays nothing more, and nothing pages until the run ends.
        was_promoted = step.until is AwaitedMemberState.LAST_POSITION and member.is_now(
            MemberRole.WRITER, now
        )
        if waited_s > (min(step.deadline_s, PROMOTED_OUTSIDE_S) if was_promoted else step.deadline_s):
            return _failed(step, f"not-{step.until}", f"{step.reason}, but after {waited_s:.0f} s: {lacks}")
        return None


def _failed(step: WaitDatabaseStep, code: str, sentence: str) -> StepFailed:
    return StepFailed(step=step.id, refusal=Refusal(code=code, sentence=sentence))


def _why_not_reached(
    until: AwaitedMemberState, member: MemberState, state: DatabaseState, since_mono: float
) -> str:
    """Returns why the database member is not in the state `until`, or "" if it is."""
    look = member.look
    wanted = {
        AwaitedMemberState.STOPPED: MemberRole.STOPPED,
        AwaitedMemberState.STEADY: MemberRole.WRITER,
        AwaitedMemberState.COMMITS: MemberRole.WRITER,
    }.get(until, MemberRole.COPY)
    # Writes pause meanwhile, so a last position beyond all that it was seen to write need not wait for its start as a copy.
    starting = (
        until is AwaitedMemberState.DEMOTED and look.role is MemberRole.UNKNOWN and member.written is not None
    )
    if not (look.role is wanted or starting) or look.configured is not wanted:
        return (
            look.obstacle
            or look.unsteady
            or look.detail
            or f"the database member reports the role {look.role.text}"
        )
    if until is AwaitedMemberState.CAUGHT_UP and not (
        member.follows and member.safe and member.safe.mono >= since_mono
    ):
        return "the standby database has not caught up with the writer's position"
    if until is AwaitedMemberState.DEMOTED and (
        look.handover is None or look.handover.position < (member.written or 0)
    ):
        return look.unsteady or look.detail or "the old writer has not reported its final WAL position"
    last = state.record.handover
    if until is AwaitedMemberState.LAST_POSITION and (
        last is None or look.position is None or look.position < last.position
    ):
        return "the standby database has not replayed up to the old writer's final WAL position"
    if until is AwaitedMemberState.FOLLOWS and not member.follows:
        return member.diverged or "the standby database is running, but is not replaying the writer's log"
    return {AwaitedMemberState.STEADY: look.unsteady, AwaitedMemberState.COMMITS: look.commit_obstacle}.get(
        until, ""
    )
