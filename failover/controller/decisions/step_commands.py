"""Handles `failover step retry`, `skip` and `confirm`: a person's decisions about an application's own steps."""

from failover.controller.decisions.open_run import open_run
from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.controller.state.pending_steps import owed_plan
from failover.execution.runs.step_gate import steps_awaiting_person
from failover.execution.runs.team_step_gate import IN_FLIGHT, failed_by_itself
from failover.model import api
from failover.model.errors import Refused, UsageError
from failover.model.ids import ApplicationName, RunId
from failover.model.journal import Entry, Run, StepDecided
from failover.model.policy import Policy
from failover.model.reasons import STEP_WAITS, Refusal
from failover.model.step_ledger import NO_STEPS, StepRecord
from failover.model.team_steps import StepDecision, TeamStep
from failover.model.text import join_abbreviated, one_line


class StepCommands:
    def __init__(self, context: Context) -> None:
        self._context = context
        self.verbs: Verbs = verb(api.DECIDE_STEP, self.decide)

    async def decide(self, request: api.DecidingStep, caller: Caller) -> api.Data:
        """Journal the decision. The run goes on by itself."""
        if request.decision not in set(StepDecision):
            raise UsageError(f"a decision is one of {', '.join(StepDecision)}")
        decision = StepDecision(request.decision)
        if not request.reason.strip():
            raise UsageError("give a reason with --reason: the journal and the report record it")
        async with self._context.step_lock:
            if waiting := self._waiting(request):
                return await self._decide_in_run(*waiting, decision, request, caller)
            return await self._skip_outside_run(decision, request, caller)

    def _waiting(self, request: api.DecidingStep) -> tuple[Run, TeamStep] | None:
        waiting = [
            (run, step)
            for run in self._context.open_runs()
            for step in steps_awaiting_person(run)
            if _is_meant(step, request)
        ]
        _require_one_cluster([step for _, step in waiting])
        return waiting[0] if waiting else None

    async def _decide_in_run(
        self, run: Run, step: TeamStep, decision: StepDecision, request: api.DecidingStep, caller: Caller
    ) -> api.Data:
        if decision is StepDecision.RETRY and not failed_by_itself(run.steps[step.id]):
            raise _refused(f"step {step.name} has not failed. It waits for `failover step confirm` or `skip`")
        for other in run.plan.team_steps:
            if other.application == step.application and run.steps[other.id].state in IN_FLIGHT:
                raise _refused(f"the cleanup step {other.name} is still running: try again when it has ended")
        answer = _answer(run.id, step, decision)
        decided = StepDecided(step=step.id, decision=decision, actor=caller.actor, reason=request.reason)
        await self._context.append([(run.id, decided), *caller.receipt(answer)])
        return answer

    async def _skip_outside_run(
        self, decision: StepDecision, request: api.DecidingStep, caller: Caller
    ) -> api.Data:
        """Skips a step that is pending, or gives up the promotion of a move that has ended half-made."""
        context = self._context
        ledger = context.history.step_ledgers.get(ApplicationName(request.application), NO_STEPS)
        owed = (record for record in ledger.owed if not (record.is_in_run and record.step.is_in_owed_run))
        candidates: list[StepRecord] = list(owed)
        if ledger.half_made:
            promotions = (record for record in ledger.half_made.steps.values() if record.step.promotes)
            candidates += (record for record in promotions if not record.is_in_run)
        records = [record for record in candidates if _is_meant(record.step, request)]
        _require_one_cluster([record.step for record in records])
        if not records:
            raise self._nothing_waits(request)
        step = records[0].step
        if decision is not StepDecision.SKIP:
            raise _refused(f"step {step.name} belongs to no run at present, so it can only be skipped")
        decided = StepDecided(step=step.id, decision=decision, actor=caller.actor, reason=request.reason)

        def with_decision(run: RunId) -> list[tuple[str, Entry]]:
            return [(run, decided), *caller.receipt(_answer(run, step, decision))]

        plan = owed_plan(context, [record for record in records if record.step.key == step.key])
        run = await open_run(context, plan, actor=caller.actor, reason=request.reason, beside=with_decision)
        return _answer(run, step, decision)

    def _nothing_waits(self, request: api.DecidingStep) -> UsageError | Refused:
        context, application = self._context, one_line(request.application, 80)
        for run in context.open_runs():
            for step in run.plan.team_steps:
                if _is_meant(step, request) and run.steps[step.id].state in IN_FLIGHT and step.definition.job:
                    return _refused(
                        f"step {step.name} is running in {step.cluster}, and could still take effect. Wait for its timeout, "
                        f"or end it there with `kubectl -n {step.definition.job.namespace} delete job {step.job_name}`"
                    )
        names = {known.name: [step.name for step in known.steps] for known in context.policy.applications}
        if request.application not in names:
            return UsageError(
                f"there is no application {application!r}: `failover step list` shows what waits"
            )
        restored = (known for known in context.policy.applications if known.name == request.application)
        if any(
            step.volume_job and step.name == request.step
            for known in restored
            for step in known.steps_in(None)
        ):
            return _refused(
                f"step {request.step} copies volumes, and takes no decision: repeat the move's command"
            )
        if request.step not in (own := names[ApplicationName(request.application)]):
            known = f"its steps are {', '.join(own)}" if own else "it has none"
            return UsageError(
                f"application {application} has no step {one_line(request.step, 80)!r}: {known}"
            )
        where = f" in {one_line(request.cluster, 80)}" if request.cluster else ""
        return _refused(
            f"step {request.step} of {application} waits for no decision{where}: see `failover step list`"
        )


def _is_meant(step: TeamStep, request: api.DecidingStep) -> bool:
    is_named = (step.move.application, step.name) == (request.application, request.step)
    return is_named and request.cluster in ("", step.cluster)


def _require_one_cluster(steps: list[TeamStep]) -> None:
    if len(clusters := sorted({step.cluster for step in steps})) > 1:
        raise UsageError(f"step {steps[0].name} waits in {' and '.join(clusters)}: choose one with --cluster")


def _refused(sentence: str) -> Refused:
    return Refused([Refusal(code=STEP_WAITS, sentence=sentence)])


def _answer(run: RunId, step: TeamStep, decision: StepDecision) -> api.Data:
    if decision is StepDecision.CONFIRM and step.question and step.definition.job:
        note = "is confirmed, and its Job runs next"
    elif decision is StepDecision.CONFIRM and step.definition.job:
        note = "counts as done by hand"
    else:
        note = {StepDecision.RETRY: "runs again", StepDecision.SKIP: "is skipped"}.get(
            decision, "is confirmed"
        )
    return {
        "run": run,
        "state": "running",
        "note": f"step {step.name} of {step.move.application} in {step.cluster} {note}",
    }


def refuse_steps_during_upgrade(context: Context, policy: Policy) -> None:
    """Raises UsageError if the policy has steps or a `recovery`, and a controller could read neither it nor the journal
    of its runs.
    """
    older = [peer.name for peer in context.controllers() if not peer.reads_steps]
    if older and any(application.steps for application in policy.applications):
        raise UsageError(f"upgrade {join_abbreviated(older)} first: older controllers cannot read `steps`")
    older = [peer.name for peer in context.controllers() if not peer.reads_recovery]
    if older and any(application.restored_workloads for application in policy.applications):
        raise UsageError(f"upgrade {join_abbreviated(older)} first: older controllers cannot read `recovery`")
