"""Takes a running drill through its stages: wait for the drain, measure recovery, keep traffic away, fail back, and report.

About once a second, the `Conductor` collects the drill's state, lets `next_drill_action` decide, and carries out the decision.
Measurements come from the test requests that vantages send to the applications' DNS names. `runs` are the drill's own runs,
with the drain first. A drill has `turned` once it was told to fail back.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import assert_never

from failover.controller.drills.clients import (
    Switchovers,
    affected_by,
    applications_with_replicas,
    mono_of,
    recoveries_of,
    sample_max_age_s,
)
from failover.controller.drills.commands import Execute, drill_request_fields
from failover.controller.drills.incidents import measure_incidents
from failover.controller.drills.kept_connections import (
    excused_failures,
    failures_so_far,
    measure_kept,
    order_id,
)
from failover.controller.drills.leftovers import Leftover, leftovers, unfinished_moves, unreadable_zones
from failover.controller.drills.readiness import describe_unhealthy
from failover.controller.drills.service import failing_traffic
from failover.controller.drills.standby import LOOK_EVERY_S, StandbyDrill
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.execution.drills.ending import final_entry
from failover.execution.drills.fold import DrillRecord
from failover.execution.drills.measuring import add_samples, reportable_recoveries, too_many_failures
from failover.execution.drills.next_action import (
    AbortDrillRun,
    DrillSituation,
    EndDrill,
    KeepWaiting,
    MeasureDrill,
    StartDrillFailback,
    next_drill_action,
)
from failover.execution.drills.selection import untested_applications
from failover.execution.drills.team_steps import describe_unfinished
from failover.execution.runs.step_gate import steps_awaiting_person
from failover.health.detection_model import predicted_detection_s
from failover.health.suspension_model import reaction_s
from failover.model import api
from failover.model.databases import part_name
from failover.model.drills import (
    DRILLS,
    DrillEnded,
    DrillMeasured,
    DrillMethod,
    DrillOutcome,
    DrillTurned,
    Recovery,
    Requests,
)
from failover.model.errors import Conflict, Refused, StoreError, UsageError
from failover.model.journal import AbortRequested, Run
from failover.model.plan import RunKind
from failover.model.text import join_abbreviated, one_line
from failover.model.values import replace
from failover.supervision import cancel_and_wait, start_task

POLL_EVERY_S, RETRY_S, WINDOW_S = 1.0, 5.0, 60.0
FAILBACK_REFUSED_MAX_S = 120.0
"""How long a drill's failback may be refused before the drill gives up and pages."""


class Conductor:
    """Advances drills in a separate task, since planning a failback takes time. Holds no state that a new leader needs."""

    def __init__(self, context: Context, execute: Execute, lock: asyncio.Lock) -> None:
        self._context, self._execute, self._lock = context, execute, lock
        self._task: asyncio.Task[None] | None = None
        self._next_mono = 0.0
        self._counted: tuple[str, float, Requests] = ("", 0.0, Requests())
        """A running total: the drill's id, the monotonic time up to which its test requests are counted, and the counts."""
        self._refused: tuple[float, str] | None = None
        """Since when the drill's failback has been refused, and why."""
        self._standby: StandbyDrill | None = None

    def consider(self) -> None:
        """Start the next step in the background, if one is due and the previous one has finished."""
        context, now = self._context, self._context.now().mono
        wanted = context.journal.drills.under_way is not None or context.policy.measures_clients
        idle = (self._task is None or self._task.done()) and not self._lock.locked()
        if wanted and idle and now >= self._next_mono and not context.doubt:
            self._next_mono = now + POLL_EVERY_S
            self._task = start_task(self._tick, context.report_defect)

    async def stop(self) -> None:
        await cancel_and_wait(self._task)
        self._standby = None

    async def _tick(self) -> None:
        """Advance the current drill, if any, and measure the recovery from recent real outages."""
        with suppress(StoreError, Conflict):  # told where it began, and tried again
            async with self._lock:
                if (record := self._context.journal.drills.under_way) is not None:
                    of_standby = record.began.drill.how is DrillMethod.STANDBY
                    await (self._advance_standby if of_standby else self._advance)(record)
            await measure_incidents(self._context)

    async def _advance(self, record: DrillRecord) -> None:
        context = self._context
        runs = tuple(run for run in context.runs.values() if run.actor == record.actor_of_runs)
        requests = self._count_requests(record, runs)
        move = next_drill_action(record, sight := self._collect_state(record, runs))
        if move == EndDrill() and runs:  # the failback's own changes may not have been read yet
            await context.observed.refresh(context.policy, (), context.ports.zones)
            move = next_drill_action(record, sight := self._collect_state(record, runs))
        self._refused = self._refused if isinstance(move, StartDrillFailback | EndDrill) else None
        match move:
            case KeepWaiting():
                context.drill_doing = move.doing
                if move.doing == sight.first and context.deciding:
                    # Automation reconsiders a lost region once a second, so a look at the same pace would always meet it.
                    self._next_mono = 0.0
            case DrillTurned():
                await context.append([(DRILLS, move)])
                self._next_mono = 0.0
            case AbortDrillRun():
                reason = record.turned.reason if record.turned else ""
                await context.append(
                    [(move.run.id, AbortRequested(actor=record.actor_of_runs, reason=reason))]
                )
            case MeasureDrill():
                recoveries = tuple(self._recoveries(record, runs[0]))
                drain = runs[0].plan
                still_there = applications_with_replicas(context, drain.sources)
                untested = tuple(untested_applications(record.began, drain, context.policy, still_there))
                all_read_it = all(peer.reads_untested_applications for peer in context.controllers())
                measured = DrillMeasured(
                    id=record.id,
                    recoveries=recoveries,
                    requests=requests,
                    kept=failures_so_far(context, record, runs),
                    not_tested=untested if all_read_it else (),
                )
                await context.append([(DRILLS, measured)])
            case StartDrillFailback():
                await self._fail_back(record, runs, self._remaining_changes(runs) if sight.left else [])
            case EndDrill():
                kept, excused = measure_kept(context, record, runs), excused_failures(context, record, runs)
                ended = final_entry(record, runs, requests, move.stranded, kept, excused)
                await self._end(record, ended)
            case _:
                assert_never(move)

    async def _advance_standby(self, record: DrillRecord) -> None:
        context = self._context
        if self._standby is None or self._standby.id != record.id:
            self._standby = StandbyDrill(context, record.id)
        move = await self._standby.next_action(record)
        if isinstance(move, KeepWaiting):
            context.drill_doing, self._next_mono = move.doing, context.now().mono + LOOK_EVERY_S
        elif isinstance(move, DrillEnded):
            await self._end(record, move)
        else:
            await context.append([(DRILLS, move)])

    async def _end(self, record: DrillRecord, ended: DrillEnded) -> None:
        context = self._context
        ended = with_losses(context, record, ended)
        await context.append([(DRILLS, ended)])
        context.drill_doing, self._refused = "", None
        context.emit_event("drill.ended", f"drill {record.id} {ended.outcome}: {ended.sentence}")

    def _collect_state(self, record: DrillRecord, runs: tuple[Run, ...]) -> DrillSituation:
        context, own = self._context, {run.id for run in runs}
        measures = bool(runs) and runs[0].state.final and record.measured is None and record.turned is None
        losses = [
            f"waiting for run {one.id}, which has priority"
            for one in context.runs_under_way()
            if one.id not in own
            if one.plan.run_kind is not RunKind.OWED_STEPS or not steps_awaiting_person(one)
        ]
        warms_up = context.judgement.warm_up is not None
        unfinished, staying = unfinished_moves(context, runs), self._staying(runs)
        away = any(
            not staying or not staying.issuperset((*one.moved, *one.plan.changed))
            for one in context.history.displacements
            if one.run in own
        )
        left = self._remaining_changes(runs) if runs and runs[-1].state.final and not away else []
        return DrillSituation(
            now=context.now().wall,
            runs=runs,
            away=away,
            left=join_abbreviated((sentence for _, sentence in left), 3),
            unfinished="; ".join(map(describe_unfinished, unfinished)),
            paused=context.operator_state.pause is not None,
            measurable=measures and self._is_measurable(record, runs[0]),
            failing=self._describe_failures(record, runs) if record.turned is None else "",
            unhealthy="" if warms_up else describe_unhealthy(context, "became"),
            barred=self._failback_blocker(runs) if runs else "",
            first=next(
                iter(losses),
                "waiting until a real outage has been handled, which has priority over the drill"
                * context.deciding,
            ),
        )

    def _staying(self, runs: Sequence[Run]) -> set[str]:
        """What must not fail back: applications with an unfinished move, their databases, and all beside those."""
        unfinished = {record.move.application for record in unfinished_moves(self._context, runs)}
        applications = self._context.policy.applications
        databases = {own.beside for own in applications if own.name in unfinished and own.beside}
        beside = (own.name for own in applications if own.beside in databases)
        return {*unfinished, *beside, *map(part_name, databases)}

    def _remaining_changes(self, runs: Sequence[Run]) -> list[Leftover]:
        changes = (*leftovers(self._context, runs[0]), *unreadable_zones(self._context, runs[0]))
        staying = self._staying(runs)
        return [change for change in changes if change[0] not in staying]

    def _failback_blocker(self, runs: Sequence[Run]) -> str:
        """Returns why the drill cannot fail back, or "". For example, the failback would also undo another run's evacuation."""
        context, sources = self._context, set(runs[0].plan.sources)
        for one in context.history.displacements:
            if one.run != runs[0].id and sources.intersection(one.plan.sources):
                return f"run {one.run} has also moved applications away from the drilled clusters, and a failback would undo that move"
        for verdict in filter(None, map(context.judgement.of_cluster, sorted(sources))):
            if verdict.kind.no_longer_serves and (verdict.confirmed or verdict.data_confirmed):
                return f"{verdict.subject.cluster} became {verdict.kind}"
        if self._refused is not None and context.now().mono - self._refused[0] > FAILBACK_REFUSED_MAX_S:
            return f"the failback is refused: {self._refused[1]}"
        return ""

    async def _fail_back(self, record: DrillRecord, runs: Sequence[Run], left: Sequence[Leftover]) -> None:
        """Starts the failback, or a `sync` of the applications in which changes of the drain remain."""
        context = self._context
        known = {
            *(one.name for one in context.policy.applications),
            *(part_name(one.name) for one in context.policy.databases),
        }
        returning = known - self._staying(runs)
        named = [one for one in record.began.moves if one in returning]
        fields = {**drill_request_fields(record.began), "kind": RunKind.FAILBACK.value, "applications": named}
        if left:
            names = sorted({name for name, _ in left})
            fields = {"kind": RunKind.SYNC.value, "applications": names, "reason": fields["reason"]}
        try:
            answer = await self._execute(
                api.START, api.Starting(**fields, hash=""), Caller(actor=record.actor_of_runs, brief=True)
            )
            why = "" if answer["run"] else "there is nothing to change"
        except (Refused, UsageError) as error:
            why = one_line(error, 500)
        since = self._refused[0] if self._refused is not None else context.now().mono
        self._refused = (since, why) if why else None
        waits = (
            f"the failback is not complete yet: {left[0][1]}" if left else f"the failback is refused: {why}"
        )
        context.drill_doing = waits if why else "the drill is failing back"
        self._next_mono = context.now().mono + (RETRY_S if why else POLL_EVERY_S)

    # -- requests by name ----------------------------------------------------------------------------------------------

    def _describe_failures(self, record: DrillRecord, runs: Sequence[Run]) -> str:
        """Describe the recent request failures if they are enough to stop the drill; otherwise return an empty string."""
        context, switches = self._context, Switchovers(self._context, runs)
        since = max(mono_of(context, record.began_at), context.now().mono - WINDOW_S)
        for name in affected_by(record.began, context.policy):
            samples = [
                one for one in context.name_samples.since(name, since) if not switches.covers_sample(one)
            ]
            if sentence := too_many_failures(samples, record.began.drill.stop_at):
                return sentence
            on_kept = context.kept_counts.samples_since(order_id(context), name, since)
            unexcused = [sample for sample in on_kept if not switches.covers_sample(sample)]
            if sentence := too_many_failures(unexcused, record.began.drill.stop_at):
                return f"on keep-alive connections, {sentence}"
        return failing_traffic(context, record.began)

    def _count_requests(self, record: DrillRecord, runs: Sequence[Run]) -> Requests:
        """Count the drill's test requests. Where a success would not show that the application serves, only failures count.

        The latest seconds are recounted each time, since reports arrive late. A new leader counts the reports that it has
        received.
        """
        context, excuse = self._context, Switchovers(self._context, runs).covers_sample
        if self._counted[0] != record.id:
            self._counted = (record.id, mono_of(context, record.began_at), Requests())
        _, since, settled = self._counted
        until = max(since, context.now().mono - sample_max_age_s(context.policy))
        affected = affected_by(record.began, context.policy)
        samples = [one for name in affected for one in context.name_samples.since(name, since)]
        samples = [
            one for one in samples if one.succeeded is False or record.began.can_prove(one.application)
        ]
        settled = add_samples(settled, [one for one in samples if one.at_mono <= until], excuse)
        self._counted = (record.id, until, settled)
        found = add_samples(settled, [one for one in samples if one.at_mono > until], excuse)
        journaled = record.measured.requests if record.measured is not None else found
        return found if found.asked >= journaled.asked and found.failed >= journaled.failed else journaled

    def _is_measurable(self, record: DrillRecord, drain: Run) -> bool:
        found = recoveries_of(self._context, drain, record.began_at)
        return all(one.seconds is not None for one in found if record.began.can_prove(one.application))

    def _recoveries(self, record: DrillRecord, drain: Run) -> list[Recovery]:
        """Return the measured recovery times, each with the predicted time that detecting a real outage would add."""
        policy, fleet = self._context.policy, self._context.policy.fleet
        predicted = max(
            (
                predicted_detection_s(fleet, fleet.region_of[one])
                for one in drain.plan.sources
                if one in fleet.region_of
            ),
            default=0.0,
        )
        found = reportable_recoveries(recoveries_of(self._context, drain, record.began_at), record.began)
        return [
            replace(
                one, predicted_s=round(reaction_s(policy, policy.application(one.application), predicted), 1)
            )
            for one in found
        ]


def with_losses(context: Context, record: DrillRecord, ended: DrillEnded) -> DrillEnded:
    """Prefixes the result of a drill that did not pass with any real loss, for example `region south was lost during the drill`.

    Failing requests stop a drill before any verdict exists, so the drill's own reason cannot name the loss.
    """
    regions = _lost_regions(context, record)
    if not regions or ended.outcome is DrillOutcome.PASSED:
        return ended
    lost = f"region {regions[0]} was" if len(regions) == 1 else f"regions {join_abbreviated(regions)} were"
    return replace(ended, sentence=f"{lost} lost during the drill; {ended.sentence}")


def _lost_regions(context: Context, record: DrillRecord) -> list[str]:
    """Returns the regions that do not serve now, or that a run has failed over from since the drill began, even if they recovered."""
    verdicts = [
        (one.subject.cluster, one.kind)
        for one in context.judgement.verdicts
        if one.subject.application is None
    ]
    for run in context.runs.values():
        if run.plan.run_kind.answers_loss and run.opened_at >= record.began_at:
            verdicts += run.plan.verdicts
    lost = {cluster for cluster, kind in verdicts if kind.no_longer_serves}
    return sorted({region for cluster, region in context.policy.fleet.region_of.items() if cluster in lost})
