"""Carries out the steps of a run that change replica counts, for example "scale `web` in `west` from 4 to 6".

Each round reads the workloads of one cluster, completes the steps that need no change any more, and sends the other changes. A
step that cannot proceed is *blocked*: its reason is remembered and a later round tries again. Steps of the phase `RELEASE`
remove replicas that are no longer needed.
"""

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Sequence

from failover.controller.runs.apply_changes import apply_changes, done, read_back_entry
from failover.controller.runs.kubernetes_events import EventWriter
from failover.controller.runs.raise_fence import FenceRaiser
from failover.controller.runs.ready_replicas import ReadinessReader
from failover.controller.runs.replica_holds import ReplicaHoldKeeper
from failover.controller.runs.send import Effect
from failover.controller.runs.target_checks import PAUSE_S, TargetChecks
from failover.controller.state.context import Context
from failover.execution.guards.guard_context import NO_READINESS, ReadinessSnapshot
from failover.execution.guards.scale_rules import is_same_object
from failover.execution.runs.borrowed_capacity import with_longer_return
from failover.execution.runs.step_gate import TARGET_ERROR, is_writer_restart, retry_order, stops_a_writer
from failover.execution.runs.step_machine import Attempt, Observe, ReadBack
from failover.model.changes import Intent, ScaleChange
from failover.model.errors import StoreError
from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.inventory import WorkloadState
from failover.model.journal import Entry, Run, RunWidened, StepFailed
from failover.model.plan import RunKind, releases_stuck
from failover.model.reasons import Refusal
from failover.model.replica_owner import Owner, SeenNumber, owner_of
from failover.model.steps import Phase, ScaleField, ScaleStep, is_shed
from failover.model.values import replace


class ScaleSteps:
    """Carries out scale steps: replicas of a workload, or the minimum of its autoscaler."""

    def __init__(
        self, context: Context, reader: ReadinessReader, fences: FenceRaiser, checks: TargetChecks
    ) -> None:
        self._context, self._checks = context, checks
        self._fences = fences
        self._reader = reader
        self._editing_plan = asyncio.Lock()
        self.events = EventWriter(context)
        self.holds = ReplicaHoldKeeper(context)

    async def round(
        self, run: Run, cluster: ClusterName, actions: Sequence[Attempt | ReadBack | Observe]
    ) -> None:
        """Carry out as many steps in one cluster as its rate limit allows now."""
        context = self._context
        steps = [action.step for action in actions if isinstance(action.step, ScaleStep)]
        if cluster not in context.ports.clusters:
            await self._fail_all(run, steps, f"the controller has no connection to {cluster}")
            return
        if not (steps := await self._steps_passing_checks(run, steps)):
            await context.ports.clock.sleep(PAUSE_S)
            return
        allowed = len(steps) if "velocity" in run.plan.overrides else context.changes_allowed(cluster)
        if allowed <= 0 or (run.plan.prepares and context.deciding):
            await context.ports.clock.sleep(0.05)
            return
        steps = retry_order(self._readable(run, cluster, steps), context.blocked_steps.of(run.id))[:allowed]
        reading = await self._reader.read(run, cluster, [step.workload for step in steps])
        if reading.error:
            self._block(run, steps, f"the cluster's workloads cannot be read: {reading.error}")
            await context.ports.clock.sleep(max(0.05, reading.until_mono - context.now().mono))
            return
        states = [reading.states[step.workload] for step in steps]
        context.blocked_steps.target_answers(run.id, (step.id for step in steps))
        unsettled = {action.step.id for action in actions if isinstance(action, ReadBack)}
        wanted, events = self._classify_steps(run, steps, states, unsettled)
        if events:
            await context.append([(run.id, event) for event in events])
        wanted = [one for one in wanted if not await self._split_again(run, *one)]
        if wanted and await self._fences.raise_fence(run, cluster, [step.id for step, _ in wanted]):
            await self.holds.before_scaling(run.id, cluster)
            await self._send(run, () if run.plan.prepares and context.deciding else wanted)

    async def _split_again(self, run: Run, step: ScaleStep, change: ScaleChange) -> bool:
        """Splits a return of borrowed capacity that has grown beyond `sharePerStep`. Returns whether the plan has changed."""
        if change.before <= step.before:
            return False
        context = self._context
        async with self._editing_plan:  # each cluster has its own worker
            latest, share = context.runs.get(run.id, run), context.policy.guards.share_per_step
            if (plan := with_longer_return(latest, step, change.before, share)) is not None:
                reason = f"{step.workload} has grown to {change.before} replicas in {step.cluster}, so its removal takes more steps"
                await context.append([(run.id, RunWidened(plan=plan, reason=reason))])
        return plan is not None

    async def _steps_passing_checks(self, run: Run, steps: list[ScaleStep]) -> list[ScaleStep]:
        """Returns the steps that may proceed. A step that stops a single writer (a workload that must never run in two places) is
        left out while the application's check fails in the destination cluster.
        """
        stops = [step for step in steps if stops_a_writer(step)]
        if not stops:
            return steps
        allowed = await asyncio.gather(*(self._checks.allow(run, step) for step in stops))
        held = {step.id for step, may_go in zip(stops, allowed, strict=True) if not may_go}
        return [step for step in steps if step.id not in held]

    def _readable(self, run: Run, cluster: ClusterName, steps: list[ScaleStep]) -> list[ScaleStep]:
        """Returns the steps whose workloads can be read and blocks the rest, because one error would fail the whole read.

        If no workload can be read, returns all steps.
        """
        unread = self._context.observed.unread(cluster, (step.workload for step in steps))
        others = [step for step in steps if step.workload not in unread]
        for step in steps if others else ():
            if step.workload in unread:
                self._block(run, [step], f"the workload cannot be read: {unread[step.workload]}")
        return others or steps

    def _block(self, run: Run, steps: Iterable[ScaleStep], why: str) -> None:
        """Note an error that blocks these steps."""
        for step in steps:
            self._context.block_step(run, step.id, Refusal(code=TARGET_ERROR, sentence=why))

    async def _send(self, run: Run, wanted: Sequence[tuple[ScaleStep, ScaleChange]]) -> None:
        """Send scale-ups at once, and at most `parallel_per_cluster` scale-downs a round.

        Each scale-down needs a fresh reading of the replicas that stay (I9, I10), which would expire in a queue.
        """
        parallel = self._context.policy.guards.parallel_per_cluster
        ups: list[tuple[ScaleStep, ScaleChange]] = []
        downs: list[tuple[ScaleStep, ScaleChange]] = []
        for step, change in wanted:
            removes = step.phase is Phase.RELEASE and change.after < change.before
            (downs if removes else ups).append((step, change))
        if ups:
            await self._apply(run, ups, parallel, NO_READINESS)
        by_application: dict[ApplicationName, list[tuple[ScaleStep, ScaleChange]]] = defaultdict(list)
        for step, change in downs[:parallel]:
            by_application[step.application].append((step, change))
        ended = await asyncio.gather(
            *(self._scale_down(run, items) for items in by_application.values()),
            return_exceptions=True,
        )
        self._report_errors(run, zip(by_application.values(), ended, strict=True))

    async def _scale_down(self, run: Run, wanted: Sequence[tuple[ScaleStep, ScaleChange]]) -> None:
        """Scale down one application, once the replicas that stay have been read. Others do not wait for that reading."""
        steps = [step for step, _ in wanted]
        answered = await why_still_in_dns(self._context, steps[0].application, steps[0].cluster)
        readiness = await self._reader.before_removal(run, steps)
        await self._apply(run, wanted, len(wanted), replace(readiness, answered=answered))

    def _report_errors(
        self, run: Run, ended: Iterable[tuple[Sequence[tuple[ScaleStep, ScaleChange]], BaseException | None]]
    ) -> None:
        """Block the steps that ended in an error, report the errors, and raise the first: a store's before any other."""
        errors = [(wanted, error) for wanted, error in ended if error is not None]
        for wanted, error in errors:
            self._block(run, [step for step, _ in wanted], f"{type(error).__name__}: {error}")
        errors.sort(key=lambda item: not isinstance(item[1], StoreError))
        for _, error in errors[1:]:
            if not isinstance(error, StoreError):
                self._context.report_defect(error)
        if errors:
            raise errors[0][1]

    async def _apply(
        self,
        run: Run,
        wanted: Sequence[tuple[ScaleStep, ScaleChange]],
        parallel: int,
        readiness: ReadinessSnapshot,
    ) -> None:
        changes = [(step.id, change) for step, change in wanted]
        await apply_changes(
            self._context, run, changes, parallel=parallel, completed=self._completed, readiness=readiness
        )

    def _classify_steps(
        self, run: Run, steps: Sequence[ScaleStep], states: Sequence[WorkloadState], unsettled: set[StepId]
    ) -> tuple[list[tuple[ScaleStep, ScaleChange]], list[Entry]]:
        """The steps that need a change, and journal entries for the others: already done, or their workload is gone.

        `unsettled`: steps whose change was sent without a known outcome. `states` shows whether it was applied.
        """
        wanted: list[tuple[ScaleStep, ScaleChange]] = []
        events: list[Entry] = []
        for step, state in zip(steps, states, strict=True):
            intent = run.steps[step.id].intent
            value = value_of(step, state)
            if not state.exists or value is None:
                sentence = f"{step.workload} does not exist in {step.cluster}"
                if not state.exists and (api := step.workload.custom) is not None:
                    sentence += (
                        f" among the {api.plural} of {api.api_version}: check its `plural` and `apiVersion`"
                    )
                events.append(
                    StepFailed(step=step.id, refusal=Refusal(code="missing-object", sentence=sentence))
                )
            elif value == step.after or is_past_target(step, value):
                if step.id in unsettled and intent is not None:
                    events.append(
                        read_back_entry(
                            intent, landed=True, note="read back: the scaling change had been applied"
                        )
                    )
                events.append(done(step.id, f"{step.field} is {value}"))
            elif step.id in unsettled and intent is not None:
                events.append(read_back_entry(intent, landed=False, note=f"read back: still {value}"))
            elif (
                run.plan.run_kind.answers_loss
                and step.cluster in run.plan.sources
                and not (stops_a_writer(step) or is_writer_restart(step))
            ):
                # The outage spread here after the change was sent, and it never arrived.
                events.append(
                    done(
                        step.id,
                        f"the outage has spread to cluster {step.cluster}, so it gets no more replicas",
                    )
                )
            elif releases_stuck(step, run.plan) and state.ready > step.after:
                events.append(
                    done(
                        step.id, f"{state.ready} replicas have become ready in the meantime, so they are kept"
                    )
                )
            elif self._was_raised_by_a_person(run, step, state):
                events.append(
                    done(
                        step.id,
                        f"a person has set {value} replicas since the plan was made, so that count is kept",
                    )
                )
            else:
                wanted.append((step, self._change(step, state, value)))
        return wanted, events

    def _was_raised_by_a_person(self, run: Run, step: ScaleStep, state: WorkloadState) -> bool:
        """Whether a person has scaled up a workload whose replacement replicas this step would remove.

        That number is the cluster's baseline now, so the cluster has no replacement replicas any more. A removal that has begun goes on.
        """
        gives_back = run.plan.run_kind in (RunKind.FAILBACK, RunKind.SYNC) and step.phase is Phase.RELEASE
        raised = step.field is ScaleField.REPLICAS and 0 < step.after < step.before < state.wanted
        record = self._context.history.moves.records.get(step.workload, {}).get(step.cluster)
        if not (gives_back and raised) or record is None:
            return False
        if any(run.steps[one.id].intent is not None for one in run.plan.scales if is_same_object(one, step)):
            return False
        seen = SeenNumber.replicas_of(state, self._context.now().wall)
        return owner_of(seen, record.set_to, record.replicas_write) is Owner.PERSON

    def _change(self, step: ScaleStep, state: WorkloadState, value: int) -> ScaleChange:
        autoscaler = state.autoscaler if step.field is ScaleField.AUTOSCALER_MIN else None
        return ScaleChange(
            cluster=step.cluster,
            cluster_uid=self._context.observed.identities.get(step.cluster, ""),
            workload=step.workload,
            field=step.field,
            before=value,
            after=step.after,
            resource_version=autoscaler.resource_version if autoscaler else state.resource_version,
            autoscaler=autoscaler.name if autoscaler else "",
            autoscaler_max=step.autoscaler_max,
            managers=autoscaler.managers if autoscaler else state.managers,
        )

    def _completed(self, intent: Intent, effect: Effect) -> list[Entry]:
        """Complete the step without a read-back: the API server's answer already shows the new state."""
        if isinstance(intent.change, ScaleChange) and effect.permit is not None:
            self.events.put(intent, intent.change, effect.permit)
        return [done(intent.step, effect.after)]

    async def _fail_all(self, run: Run, steps: Sequence[ScaleStep], sentence: str) -> None:
        refusal = Refusal(code="target-missing", sentence=sentence)
        await self._context.append([(run.id, StepFailed(step=step.id, refusal=refusal)) for step in steps])


def is_past_target(step: ScaleStep, value: int) -> bool:
    """Whether somebody scaled further than the step wants: up where it adds, down where it sheds. Then nothing is left to do."""
    return (step.after > step.before and value > step.after) or (is_shed(step) and value < step.after)


def value_of(step: ScaleStep, state: WorkloadState) -> int | None:
    """The present value of the number that the step changes; None if its autoscaler is gone."""
    if step.field is ScaleField.REPLICAS:
        return state.wanted
    return state.autoscaler.min_replicas if state.autoscaler is not None else None


async def why_still_in_dns(context: Context, application: ApplicationName, cluster: ClusterName) -> str:
    """Returns why clients may still reach a cluster whose routing record should be disabled, or "" if nothing shows that.

    Called right before replicas are removed there. Covers the DNS names that use `steer`. For an enabled record, updates
    which others the provider withholds.
    """
    observed = context.observed
    names = [
        name
        for one in context.policy.applications
        if one.name == application
        for name in one.dns
        if name.steered
    ]
    for name in names:
        state = observed.zones_since_changes().get(name.zone) or await observed.read_zone(
            context.policy, name.zone
        )
        known = state.record_sets if state is not None else context.history.written
        held = next((one for one in known if one.key == (name.name, name.record_type.value)), None)
        if held is None or cluster not in held.values:
            continue
        if cluster in held.answered:
            if any(one.value == cluster and one.overwritten for one in held.resting):
                return f"somebody has re-enabled the routing record of {cluster} in {held.name}"
            await observed.withheld.ask(name.zone, held)
            continue
        for one in await observed.fallbacks.ask(name.zone, (held,)):
            if one.cluster == cluster and not one.unknown:
                return one.sentence
        if observed.fallbacks.seconds_since(name.zone, held.name, cluster) < held.ttl:
            return f"{held.name} still resolved to {cluster} within its TTL of {held.ttl} s, so resolvers may still cache that answer"
    return ""
