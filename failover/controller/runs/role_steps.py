"""Carries out the steps of a database failover or switchover that change a member's role.

A member is the database's instance in one cluster. A step promotes it to primary (`WRITER`), demotes it to a standby database
(`COPY`), or fences it, which stops it. `FenceRaiser` is unrelated to that: it locks former controllers out of a cluster.

The member's state (a `look`) is read before and after every change, because an accepted request does not prove that the role
changed.
"""

from failover.controller.runs.apply_changes import apply_changes, done, read_back_entry
from failover.controller.runs.raise_fence import FenceRaiser
from failover.controller.runs.target_checks import PAUSE_S, TargetChecks
from failover.controller.state.context import Context
from failover.execution.runs.demoted_writers import (
    refuse_silent_target,
    unsent_promotions,
    with_demotion_undone,
)
from failover.execution.runs.step_gate import TARGET_ERROR
from failover.model.changes import DatabaseChange
from failover.model.database_steps import DatabaseAction, DatabaseStep, PromotionMethod
from failover.model.databases import Database, Driver
from failover.model.journal import Entry, Run, RunWidened, StepFailed, StepState
from failover.model.reasons import Refusal
from failover.model.replication import FRESH_S, MemberReport, MemberRole

POLL_S, RETRY_S = 0.2, 1.0
EFFECT_TIMEOUT_S = 30.0
"""How long an accepted change may take to show in the member's settings."""


class RoleSteps:
    """Carries out the steps that fence, demote and promote."""

    def __init__(self, context: Context, fences: FenceRaiser, checks: TargetChecks) -> None:
        self._context, self._fences, self._checks = context, fences, checks

    async def round(self, run: Run, step: DatabaseStep) -> None:
        """Make one attempt at the step. With the `manual` driver, only record what the person has declared."""
        context = self._context
        database = next((one for one in context.policy.databases if one.name == step.database), None)
        if database is None or step.cluster not in database.clusters:
            await self._fail(
                run,
                step,
                "target-missing",
                f"the policy no longer lists a member of database {step.database} in cluster {step.cluster}",
            )
        elif database.driver is Driver.MANUAL:
            await context.append(
                [(run.id, done(step.id, f"{run.actor} has named {step.cluster} as the database's writer"))]
            )
        elif self._begins_switchover(step, database) and not await self._checks.allow(run, step):
            await context.ports.clock.sleep(PAUSE_S)
        else:
            await self._read_and_apply(run, step, database)

    async def undo_demotion(self, run: Run) -> bool:
        """Add steps that restore a demoted writer whose successor cannot take over. Returns whether steps were added."""
        context = self._context
        for step in () if context.doubt else unsent_promotions(run):
            database = next((one for one in context.policy.databases if one.name == step.database), None)
            now = context.now()
            if database and (
                plan := with_demotion_undone(run, step, context.databases.state(database, now), now)
            ):
                reason = f"{step.cluster} cannot take over database {step.database}, so {step.other} becomes its writer again"
                await context.append([(run.id, RunWidened(plan=plan, reason=reason))])
                context.notice("run.widened", f"run {run.id}: {reason}", about=run.id, run=run.id)
                return True
        return False

    def _begins_switchover(self, step: DatabaseStep, database: Database) -> bool:
        """Whether the step is the first to disturb a working primary. False for an interrupted switchover, which must be
        completed.
        """
        first = DatabaseAction.DEMOTE if database.driver.demotes_first else DatabaseAction.PROMOTE
        if step.way is not PromotionMethod.PLANNED or step.action is not first:
            return False
        return self._context.databases.state(database, self._context.now()).record.demoted is None

    async def _read_and_apply(self, run: Run, step: DatabaseStep, database: Database) -> None:
        context, progress = self._context, run.steps[step.id]
        if progress.state is StepState.PENDING:
            if self._begins_switchover(step, database):
                await context.databases.hosts.look_up(database)
            await context.databases.poll_all_members(database, silent_too=False)
        member = context.databases.state(database, context.now()).member(step.cluster)
        if progress.state is not StepState.PENDING or member.error:
            member = await context.databases.look(step.database, step.cluster)
        if member.error and step in unsent_promotions(run):
            now = context.now()
            if silent := refuse_silent_target(run, context.databases.state(database, now), now):
                await self._fail(run, step, silent.code, silent.sentence)
                return
        if member.error or (
            member.look.configured is MemberRole.UNKNOWN and step.action is not DatabaseAction.FENCE
        ):
            await self._block(
                run, step, f"the database member does not answer: {member.error or member.look.detail}"
            )
            return
        context.blocked_steps.target_answers(run.id, [step.id])
        shows, entries = shows_change(step, member.look), list[Entry]()
        if progress.state is StepState.INTENDED and progress.intent is not None:
            note = (
                "read back: the role change had been applied"
                if shows
                else f"read back: the database member's configured role is {member.look.configured.text}"
            )
            entries.append(read_back_entry(progress.intent, landed=shows, note=note))
        if shows:
            entries.append(
                done(
                    step.id,
                    f"the configured role of the database member at {step.cluster} is {member.look.configured.text}",
                )
            )
        if entries:
            await context.append([(run.id, one) for one in entries])
        elif progress.state is not StepState.EFFECTED:
            await self._send(run, step, database, member.look)
        elif (context.now().wall - progress.since).total_seconds() > EFFECT_TIMEOUT_S:
            await self._fail(
                run,
                step,
                "no-effect",
                f"the database member at {step.cluster} accepted the role change, but the "
                f"change has not taken effect. {member.look.obstacle}".strip(),
            )
        else:
            await context.ports.clock.sleep(POLL_S)

    async def _send(self, run: Run, step: DatabaseStep, database: Database, look: MemberReport) -> None:
        context, fences = self._context, step.action is DatabaseAction.FENCE
        if look.obstacle and not fences:
            await self._fail(
                run,
                step,
                "member-not-ready",
                f"the database member at {step.cluster} cannot change its role: {look.obstacle}",
            )
            return
        if (
            step.way is PromotionMethod.PLANNED
            and not database.driver.demotes_first
            and step.other is not None
        ):
            # The writer's own region carries out Aurora's switchover.
            state = context.databases.state(database, context.now())
            if state.member(step.other).error and state.silent_s(context.now()) > FRESH_S:
                await self._fail(run, step, "no-writer", f"the writer at {step.other} no longer answers")
                return
        by_api_server = (
            database.driver is Driver.CLOUDNATIVE_PG or fences or look.configured is MemberRole.STOPPED
        )
        if by_api_server and not await self._fences.raise_fence(run, step.cluster, [step.id]):
            return
        now = context.now()
        state = context.databases.state(database, now)
        handover = (
            state.record.handover
            if step.way is PromotionMethod.PLANNED and step.action is DatabaseAction.PROMOTE
            else None
        )
        change = DatabaseChange(
            database=step.database,
            cluster=step.cluster,
            cluster_uid=context.observed.identities.get(step.cluster, ""),
            action=step.action,
            other=step.other,
            way=step.way,
            version=look.version,
            token=handover.token if handover is not None else "",
            position=max(look.position or 0, look.received or 0) or None,
            safe_until=state.safe_until(step.cluster, now) if step.way.lossy else None,
        )
        await apply_changes(
            context, run, [(step.id, change)], parallel=1, completed=lambda intent, effect: []
        )

    async def _block(self, run: Run, step: DatabaseStep, why: str) -> None:
        self._context.block_step(run, step.id, Refusal(code=TARGET_ERROR, sentence=why))
        await self._context.ports.clock.sleep(RETRY_S)

    async def _fail(self, run: Run, step: DatabaseStep, code: str, sentence: str) -> None:
        await self._context.append(
            [(run.id, StepFailed(step=step.id, refusal=Refusal(code=code, sentence=sentence)))]
        )


def shows_change(step: DatabaseStep, look: MemberReport) -> bool:
    """Whether the database member is configured as the step requires. The following wait step verifies the actual role."""
    if step.action is DatabaseAction.FENCE:
        return look.configured is MemberRole.STOPPED
    if step.action is DatabaseAction.PROMOTE:
        return look.configured is MemberRole.WRITER
    return look.configured is MemberRole.COPY and look.source == step.other
