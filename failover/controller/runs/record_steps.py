"""Carries out the DNS steps of runs: reads the zone, sends one atomic change, and verifies it at every authoritative server.

Each change also writes the fence, a TXT record that identifies the leader and plan, and blocks older changes. An `intent` is
the journal's record of a change about to be sent. If the response is lost, the fence shows whether the change was applied
(`landed`).
"""

from collections.abc import Sequence
from contextlib import AsyncExitStack

from failover.controller.runs.added_clusters import refuse_if_none_ready
from failover.controller.runs.apply_changes import (
    apply_change,
    apply_changes,
    effect_entry,
    is_permitted,
    read_back_entry,
)
from failover.controller.runs.ready_replicas import ReadinessReader
from failover.controller.runs.record_comparison import (
    read_back_outcome,
    record_key,
    records_match,
    refuse_if_stale,
    was_resent,
)
from failover.controller.runs.record_readiness import AddressReadiness
from failover.controller.runs.record_turns import RecordTurns
from failover.controller.runs.send import Effect
from failover.controller.runs.standby_errors import StandbyErrors
from failover.controller.runs.target_checks import PAUSE_S, TargetChecks
from failover.controller.state.backoff import Retries
from failover.controller.state.context import Context
from failover.dnszones.rate_budget import urgently
from failover.execution.guards.guard_context import NO_READINESS, ReadinessSnapshot
from failover.execution.guards.harm_rules import may_harm
from failover.execution.guards.owned_names import unmanaged_record_sets
from failover.execution.guards.record_rules import needs_ready_replicas, waits_for_floor
from failover.execution.guards.rules import refuse
from failover.execution.journal.suspended import is_overtaken
from failover.execution.runs.address_runs import records_sent_since, zone_steps
from failover.execution.runs.step_gate import ATTEMPTS_MAX, could_go_since
from failover.execution.runs.step_machine import Attempt, Observe, ReadBack
from failover.model.changes import EffectResult, Intent, RecordsChange
from failover.model.errors import TargetError
from failover.model.fences import fence_text
from failover.model.ids import Epoch, IntentId, RunId, StepId
from failover.model.ipv6_steps import is_ipv6_step, without_ipv6_steps
from failover.model.journal import EffectRecorded, Entry, Run, StepDone, StepFailed, StepState, fence_of
from failover.model.members import Fallback
from failover.model.owned_names import not_adopted_refusal
from failover.model.plan import RunKind
from failover.model.ports import DNSZone, RateLimited
from failover.model.reasons import Refusal
from failover.model.records import (
    FenceRecord,
    RecordChange,
    RecordSet,
    ServerAnswer,
    Verification,
    ZoneChange,
    ZoneState,
)
from failover.model.steps import ChangeRecordsStep, Step
from failover.model.suspensions import AddressReason
from failover.model.values import replace
from failover.planner.records.suspended_values import concurrent, rebased

VERIFY_EVERY_S, ANSWERED_EVERY_S = 0.1, 1.0
VERIFY_DEADLINE_S = 120.0
JUST_READ_S, PLANNED_FROM_S = 2.0, 3.5
RESEND_AFTER_S = 90.0
"""Providers serve a change within a minute. One that takes longer may never complete (this happens when the provider itself fails
over), so it is sent again.
"""


class RecordSteps:
    """Carries out the record steps of runs."""

    def __init__(self, context: Context, reader: ReadinessReader, checks: TargetChecks) -> None:
        self._context, self._checks = context, checks
        self._retries = Retries()
        self._reader, self._turns = reader, RecordTurns()
        self._address_readiness = AddressReadiness(context, reader)
        self._standby_errors = StandbyErrors(context)
        self._lags: dict[tuple[RunId, StepId], dict[str, float]] = {}

    async def round(self, run: Run, actions: Sequence[Attempt | ReadBack | Observe]) -> None:
        """An application's changes to one zone are made one at a time, A records first.

        An AAAA record is sent while the name servers are still checked for the A record, which can take a minute.
        """
        first = next((action for action in actions if not is_ipv6_step(action.step.id)), None)
        ipv6 = next((action for action in actions if is_ipv6_step(action.step.id)), None)
        with urgently():
            if first is not None:
                await self._act(run, first)
            if ipv6 is None or not (first is None or isinstance(first, Observe)):
                return
            if await self._may_follow(run, ipv6.step):
                await self._act(run, ipv6)
            else:
                await self._context.ports.clock.sleep(PAUSE_S)

    async def _may_follow(self, run: Run, step: Step) -> bool:
        """Whether an IPv6 step may have its turn."""
        assert isinstance(step, ChangeRecordsStep)
        context = self._context
        for other in without_ipv6_steps(zone_steps(run, step.zone, step.application)):
            if run.steps[other.id].state is StepState.INTENDED:
                # Only the fence can tell whether that change landed, and this step writes the same.
                return False
        # A new process learns from the zone that the policy includes the AAAA record.
        if step.zone in context.observed.served.states or step.zone not in context.ports.zones:
            return True
        return await context.observed.read_zone(context.policy, step.zone) is not None

    async def _act(self, run: Run, action: Attempt | ReadBack | Observe) -> None:
        step = action.step
        if not isinstance(step, ChangeRecordsStep):
            return
        self._turns.begin_read(run, step)
        zone = self._context.ports.zones.get(step.zone)
        if zone is None:
            refusal = Refusal(
                code="target-missing", sentence=f"the controller has no connection to zone {step.zone}"
            )
            await self._context.append([(run.id, StepFailed(step=step.id, refusal=refusal))])
        elif isinstance(action, Observe):
            await self._verify(run, step, zone)
        elif isinstance(action, ReadBack) or await self._checks.allow(run, step):
            await self._attempt(run, step, zone, settling=isinstance(action, ReadBack))
        else:
            await self._context.ports.clock.sleep(PAUSE_S)

    async def _attempt(self, run: Run, step: ChangeRecordsStep, zone: DNSZone, *, settling: bool) -> None:
        """Send the step's change if it is still needed and valid. With `settling`, find out if an earlier one was applied."""
        context, state = (
            self._context,
            self._reusable_zone_state(run, step) or await self._read(run, step, zone),
        )
        if state is None:
            return
        intent, step = run.steps[step.id].intent, self._rebased(run, step, state)
        if settling and intent is not None:
            landed, note = read_back_outcome(intent, step, state)
            if not landed and _is_final_attempt(run, step):
                intent, note = await self._fence_abandoned_change(run, step, state, intent, note)
            if intent is not None:
                await context.append([(run.id, read_back_entry(intent, landed=landed, note=note))])
        elif self._is_already_applied(run, step, state) and not self._meets_suspension(run, step):
            await self._record_unchanged(run, step)
        elif (
            stale := refuse_if_stale(step, state)
            or self._refuse_if_unmanaged(step, state)
            or refuse_if_none_ready(context, run, step)
        ):
            await context.append([(run.id, StepFailed(step=step.id, refusal=stale))])
        else:
            # Record sets that are already as intended still get our fence, so that no older plan can change them later.
            await self._change(run, step, state, again=records_match(step, state))

    def _rebased(self, run: Run, step: ChangeRecordsStep, state: ZoneState) -> ChangeRecordsStep:
        """The planned step, merged with suspensions and with the weights that a record's owner has set since."""
        known, fleet = self._context.history.suspensions, self._context.policy.fleet
        planned = run.plan.by_id[step.id]
        assert isinstance(planned, ChangeRecordsStep)
        changes = (
            rebased(one, state.find(*record_key(one)), run, step, known, fleet) for one in planned.changes
        )
        return replace(step, changes=tuple(changes))

    def _meets_suspension(self, run: Run, step: ChangeRecordsStep) -> bool:
        context = self._context
        return step.application in run.plan.addresses or bool(
            concurrent(run, step.application, context.history.suspensions, context.policy.fleet)
        )

    def _expected(self, run: Run, step: ChangeRecordsStep) -> list[RecordSet]:
        """The record sets that the name servers must serve: the step's, or those that another run has since built on them."""
        runs = self._context.runs.values() if self._meets_suspension(run, step) else ()
        sent = records_sent_since(runs, step.zone, run.opened_at, step.application)
        return [sent.get(one.after.key, one.after) for one in step.changes]

    async def _fence_abandoned_change(
        self, run: Run, step: ChangeRecordsStep, state: ZoneState, intent: Intent, note: str
    ) -> tuple[Intent | None, str]:
        """Writes a newer fence, so that an abandoned change cannot be applied later: its sender may merely be suspended.

        Returns the intent to settle and a note. The intent is None while the outcome is unknown.
        """
        epoch, standing = self._context.leadership.epoch, state.fence(step.application)
        held = [item for change in step.changes if (item := state.find(*record_key(change))) is not None]
        if epoch is None:
            return None, ""
        fence = self._fence(run, step, epoch)
        if not held or fence_text(standing) == FenceRecord.parse(fence.text).text:
            return intent, note
        change = ZoneChange(
            zone=step.zone,
            application=step.application,
            changes=tuple(RecordChange(before=item, after=item) for item in held),
            fence_before=standing,
            fence_after=fence,
            adopt=step.adopt,
        )
        sent = await apply_change(self._context, run, step.id, RecordsChange(change=change))
        if isinstance(sent, Refusal):
            return (
                intent,
                (
                    f"{note}; the abandoned DNS change may still be applied later, because the fence "
                    f"record that would block it could not be written: {sent.sentence}"
                ),
            )
        intent, effect = sent
        if effect.result.landed:
            return (
                intent,
                f"{note}; the zone's fence record was updated, so the abandoned DNS change cannot be applied later",
            )
        if effect.result is EffectResult.UNKNOWN:
            await self._context.append([(run.id, effect_entry(self._context, intent, effect))])
            return None, ""  # read back like any other
        return (
            intent,
            f"{note}; the fence record that would block the abandoned DNS change could not be written: {effect.detail}",
        )

    def _reusable_zone_state(self, run: Run, step: ChangeRecordsStep) -> ZoneState | None:
        """Returns the zone state used for planning, if a failover's first attempt can reuse it. That spares clients a second read.

        The change is a compare-and-swap, so any edit since then causes a conflict, and the next attempt reads the zone.
        """
        state = self._context.observed.zones_since_changes().get(step.zone)
        if state is None or run.steps[step.id].attempts or not run.plan.run_kind.answers_loss:
            return None
        recent = self._context.now().mono - state.read_mono <= PLANNED_FROM_S
        as_planned = all(one.before and one.before == state.find(*record_key(one)) for one in step.changes)
        return state if recent and as_planned and not records_match(step, state) else None

    async def _read(self, run: Run, step: ChangeRecordsStep, zone: DNSZone) -> ZoneState | None:
        """The present record sets of a step. None, after a pause, if the zone cannot be read."""
        context = self._context
        try:
            state = await zone.read([change.after.key for change in step.changes], [step.application])
        except TargetError as error:
            context.emit_event("target.trouble", f"zone {step.zone}: {error}", target=step.zone, run=run.id)
            await context.ports.clock.sleep(self._retries.wait_s(step.zone, error))
            return None
        self._retries.reset(step.zone)
        return state

    async def _change(
        self, run: Run, step: ChangeRecordsStep, state: ZoneState, *, again: bool = False
    ) -> None:
        context, readiness = self._context, await self._readiness(run, step)
        epoch, zone = context.leadership.epoch, context.ports.zones.get(step.zone)
        if epoch is None:  # the lease was lost while the zone was read
            return
        whole = again or step.adopt or self._meets_suspension(run, step)
        change = RecordsChange(change=self._zone_change(run, step, state, epoch, whole=whole))
        async with AsyncExitStack() as turn:
            # A change that the guards hold back must not make others wait.
            if isinstance(zone, RateLimited) and is_permitted(context, run, step.id, change, readiness):
                since = context.now().mono
                await turn.enter_async_context(zone.turn())
                if context.now().mono - since > JUST_READ_S:
                    readiness = await self._readiness(run, step)
            if context.leadership.epoch != epoch:
                return
            if (
                not self._turns.may_write(run, step, context.open_runs())
                or self._rebased(run, step, state) != step
            ):
                await context.ports.clock.sleep(VERIFY_EVERY_S)
                return
            # A step that is held back sleeps in `apply_changes`, and must not keep the turn meanwhile.
            held_back = step.id in context.blocked_steps.of(run.id)
            if not held_back or is_permitted(context, run, step.id, change, readiness):
                turn.enter_context(self._turns.writing(step))
            await apply_changes(
                context, run, [(step.id, change)], parallel=1, completed=_completed, readiness=readiness
            )

    async def _readiness(self, run: Run, step: ChangeRecordsStep) -> ReadinessSnapshot:
        """Returns the ready replicas in the remaining clusters, when traffic leaves a cluster that still serves.

        The result does not expire, because the source cluster keeps running for now.
        """
        if step.application in run.plan.addresses:
            return await self._address_readiness.of(run, step.application)
        removes = any(
            one.before and set(one.before.answered) - set(one.after.answered) for one in step.changes
        )
        if not needs_ready_replicas(run.plan):
            asked = any(
                (removes and waits_for_floor(run.plan, application))
                or may_harm(run.plan, application, step.changes, self._context.guard_context())
                for application in self._context.policy.applications
                if application.name == step.application
            )
            if not asked:
                return NO_READINESS
            reading = self._reader.as_last_read(run, step.application)
            if removes and not (reading.clients and reading.clients.withheld):
                return reading  # clients at a dead address wait for no measurement
            return replace(reading, errors=await self._standby_errors.before(step))
        if not removes and (not run.plan.sources or run.plan.run_kind is RunKind.FAILBACK):
            return self._reader.as_last_read(run, step.application)
        return replace(await self._reader.before_removal(run, [step]), good_until=float("inf"))

    def _is_already_applied(self, run: Run, step: ChangeRecordsStep, state: ZoneState) -> bool:
        """Whether the records and the fence already are as this step would leave them."""
        fence, epoch = state.fence(step.application), self._context.leadership.epoch
        if step.adopt or fence is None or epoch is None or not records_match(step, state):
            return False  # an adoption writes the records again as they are
        return fence.text == FenceRecord.parse(self._fence(run, step, epoch).text).text

    async def _record_unchanged(self, run: Run, step: ChangeRecordsStep) -> None:
        event = EffectRecorded(
            intent=IntentId(f"{run.id}/{step.id}/none"),
            step=step.id,
            result=EffectResult.UNCHANGED,
            detail="the DNS records and their fence (leader marker) are already up to date",
        )
        await self._context.append([(run.id, event)])

    def _zone_change(
        self, run: Run, step: ChangeRecordsStep, state: ZoneState, epoch: Epoch, *, whole: bool
    ) -> ZoneChange:
        """The atomic change, with the record sets that were just read as its preconditions.

        `whole`: include record sets that already are as intended.
        """
        changes = tuple(
            RecordChange(before=state.find(*record_key(change)), after=change.after)
            for change in step.changes
            if whole or not change.after.same_data(state.find(*record_key(change)))
        )
        return ZoneChange(
            zone=step.zone,
            application=step.application,
            changes=changes,
            fence_before=state.fence(step.application),
            fence_after=self._fence(run, step, epoch),
            adopt=step.adopt,
        )

    def _fence(self, run: Run, step: ChangeRecordsStep, epoch: Epoch) -> FenceRecord:
        """The fence record that this run writes into the zone."""
        context = self._context
        return fence_of(
            run,
            owner=context.policy.fleet.name,
            application=step.application,
            epoch=epoch,
            holder=context.ports.identity.holder,
        )

    def _refuse_if_unmanaged(self, step: ChangeRecordsStep, state: ZoneState) -> Refusal | None:
        if step.adopt or self._context.policy.zone(step.zone).adopt:
            return None
        standing = [replace(change, before=state.find(*record_key(change))) for change in step.changes]
        fence = state.fence(step.application)
        strange = unmanaged_record_sets(
            standing, step.zone, step.application, fence, self._context.journal.owned
        )
        return not_adopted_refusal(step.application, step.zone, strange) if strange else None

    def _with_lags(
        self, run: Run, step: ChangeRecordsStep, answers: Sequence[ServerAnswer], seconds: float
    ) -> tuple[ServerAnswer, ...]:
        """The answers, each with the time that its server took to serve the change."""
        seen = self._lags.setdefault((run.id, step.id), {})
        for answer in answers:
            if answer.matches:
                seen.setdefault(answer.server, round(max(0.0, seconds), 3))
        return tuple(replace(answer, lag_s=seen.get(answer.server)) for answer in answers)

    async def _verify(self, run: Run, step: ChangeRecordsStep, zone: DNSZone) -> None:
        """Ask every authoritative server. The step is done when at least one answers and all that answer serve the change
        (I15).
        """
        context = self._context
        progress = run.steps[step.id]
        answers = await zone.verify(self._expected(run, step))
        if reversed_ := self._refuse_if_reversed(run, step):
            await context.append([(run.id, StepFailed(step=step.id, refusal=reversed_))])
            return
        now = context.now().wall
        answers = self._with_lags(run, step, answers, (now - progress.since).total_seconds())
        verification = Verification(zone=step.zone, servers=answers, checked_at=now)
        fallbacks = await self._fallbacks(run, step) if verification.effective else ()
        answered = [one.sentence for one in fallbacks if not one.unknown]
        if verification.effective and not answered:
            self._lags.pop((run.id, step.id), None)
            note = f"acked={progress.since.isoformat()}"
            verification = replace(verification, unknown=tuple(one.sentence for one in fallbacks))
            await context.append([(run.id, StepDone(step=step.id, note=note, verification=verification))])
            if silent := ", ".join(verification.silent):
                listed = any(not item.answered and not item.delegated for item in answers)
                tell = context.notice if listed else context.emit_event
                tell("dns.silent", f"zone {step.zone}: no answer from {silent}", run=run.id)
            return
        waited = (now - could_go_since(run, step)).total_seconds()
        pending = any(item.pending for item in answers)
        if pending and waited > RESEND_AFTER_S and not was_resent(progress):
            await self._resend_stalled_change(run, step, zone, waited)
        elif any(item.lost for item in answers) and waited <= VERIFY_DEADLINE_S:
            await self._resend_lost_change(run, step, zone)
        elif waited > VERIFY_DEADLINE_S:
            refusal = (
                refuse("still-answered", answered[0], *answered)
                if answered
                else _not_served(step, answers, waited, pending=pending)
            )
            await context.append([(run.id, StepFailed(step=step.id, refusal=refusal))])
        else:
            await context.ports.clock.sleep(ANSWERED_EVERY_S if answered else VERIFY_EVERY_S)

    def _refuse_if_reversed(self, run: Run, step: ChangeRecordsStep) -> Refusal | None:
        """Once a later run has reversed a suspension or a restore, the name servers can no longer show that it was served."""
        for change in run.plan.addresses.get(step.application, ()):
            order, latest = change.order, self._context.history.suspensions.get(change.order.place)
            if latest is None or not is_overtaken(run, latest) or latest.reason is AddressReason.MOVED:
                continue
            if bool(latest.percent) != bool(order.percent):
                sentence = f"run {latest.run} reversed the change of the address of {order.cluster} before it was verified"
                return refuse("stale-plan", sentence)
        return None

    async def _fallbacks(self, run: Run, step: ChangeRecordsStep) -> tuple[Fallback, ...]:
        """Returns the routing records that the step disabled but that name servers still serve, or may still serve."""
        left = {
            (one.after.name, value)
            for one in step.changes
            if one.after.steered and one.before is not None
            for value in set(one.before.answered) - set(one.after.answered)
        }
        if not left or "still-answered" in run.plan.overrides:
            return ()
        found = await self._context.observed.fallbacks.ask(step.zone, self._expected(run, step))
        return tuple(one for one in found if (one.name, one.cluster) in left)

    async def _resend_lost_change(self, run: Run, step: ChangeRecordsStep, zone: DNSZone) -> None:
        """Send a change again that the provider accepted and has lost, if the records still are as the plan saw them."""
        context, state = self._context, await self._read(run, step, zone)
        if state is None:
            return
        step = self._rebased(run, step, state)
        if stale := refuse_if_stale(step, state):
            await context.append([(run.id, StepFailed(step=step.id, refusal=stale))])
        elif records_match(step, state) or run.steps[step.id].attempts >= ATTEMPTS_MAX:
            await context.ports.clock.sleep(VERIFY_EVERY_S)
        else:
            sentence = (
                f"zone {step.zone}: the provider accepted the change but then lost it; sending it again"
            )
            context.emit_event("dns.lost", sentence, target=step.zone, run=run.id)
            await self._change(run, step, state)

    async def _resend_stalled_change(
        self, run: Run, step: ChangeRecordsStep, zone: DNSZone, waited_s: float
    ) -> None:
        """Send a change again that the provider accepted long ago and still has not completed."""
        context, state = self._context, await self._read(run, step, zone)
        if state is None:
            return
        step = self._rebased(run, step, state)
        if not records_match(step, state):
            # Somebody edited the records: the step fails at its deadline.
            await context.ports.clock.sleep(VERIFY_EVERY_S)
            return
        sentence = f"zone {step.zone}: the provider accepted the change {waited_s:.0f} s ago and has not completed it; it is sent again"
        context.notice("dns.stranded", sentence, about=step.zone, run=run.id)
        await self._change(run, step, state, again=True)


def _completed(intent: Intent, effect: Effect) -> list[Entry]:
    """Returns no entries, because an acknowledged DNS change must still be verified."""
    del intent, effect
    return []


def _is_final_attempt(run: Run, step: ChangeRecordsStep) -> bool:
    """Whether a change that has not landed will not be sent again: the run is aborted, or all attempts are used up."""
    return run.abort is not None or run.steps[step.id].attempts >= ATTEMPTS_MAX


def _not_served(
    step: ChangeRecordsStep, answers: Sequence[ServerAnswer], waited_s: float, *, pending: bool
) -> Refusal:
    """The refusal for an acknowledged change that the servers do not serve in time. A pending one may still be served later."""
    wrong = tuple(
        f"{item.server}: {item.detail or 'returns a different answer'}"
        for item in answers
        if not item.matches
    )
    sentence = f"zone {step.zone} does not serve the change after {waited_s:.0f} s: {'; '.join(wrong)}"
    if not pending:
        return Refusal(code="dns-not-effective", sentence=sentence, evidence=wrong)
    sentence += f"; the provider has accepted the change and may serve it later: check with `failover dns verify {step.zone}`"
    return Refusal(code="dns-pending", sentence=sentence, evidence=wrong)
