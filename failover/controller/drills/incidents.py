"""Measures how long clients took to recover from a real outage, and journals the result once for each failover run.

As in a drill, the evidence is the test requests that vantages send to the applications' DNS names. Resolvers cache the old
answer, so the measurement may have to wait after the run has ended. The result includes how many seconds of writes
were at risk.
"""

from collections.abc import Iterator
from datetime import datetime, timedelta

from failover.controller.drills.clients import mono_of, recoveries_of
from failover.controller.state.context import Context
from failover.execution.drills.next_action import MEASUREMENT_WAIT_S
from failover.execution.journal.volume_records import volume_moves
from failover.model.checks import ServiceState
from failover.model.drills import DRILLS, IncidentMeasured, Lag, Recovery
from failover.model.ids import DatabaseName
from failover.model.journal import Run
from failover.model.service import ServiceReader
from failover.model.values import replace
from failover.model.volumes import VolumeTransfer

RESOLVER_WAIT_S, TOO_OLD_S = 600.0, 900.0
"""Seconds after a run's end: how long to wait for resolvers, and the age at which the run is no longer measured."""


async def measure_incidents(context: Context) -> None:
    if not context.policy.measures_clients:
        return
    measured, now = {one.run for one in context.journal.drills.incidents}, context.now().wall
    for run in list(context.runs.values()):
        if not (run.plan.answers_loss and run.committed and run.closed_at) or run.id in measured:
            continue
        if (age_s := (now - run.closed_at).total_seconds()) > TOO_OLD_S:
            continue
        fleet, seen = context.policy.fleet, run.failed_at or _first_failure(context, run) or run.opened_at
        began = seen - timedelta(seconds=_time_to_fail_s(context, run, seen))
        regions = {fleet.region_of.get(name) for name in run.plan.sources}
        lost = {one.name for one in fleet.vantages if one.region in regions}
        found = tuple(recoveries_of(context, run, began, ignored=lost))
        if not any(_should_keep_waiting(context, one, age_s) for one in found):
            found = tuple(_discard_if_failing(context, run, one) for one in found)
            lags = (*_lags(context, run, seen), *_backup_ages(context, run, seen))
            event = IncidentMeasured(
                run=run.id, domain=str(run.plan.domain), began_at=began, recoveries=found, lags=lags
            )
            await context.append([(DRILLS, event)])


def _should_keep_waiting(context: Context, recovery: Recovery, age_s: float) -> bool:
    """Return whether to keep waiting for a recovery time, `age_s` seconds after the run ended.

    The wait is shorter if no test request has shown that the application serves, because its requests may never succeed.
    """
    health = context.services.of_application(context.policy.application(recovery.application))
    states = {one.check for one in health.places.values() if one.expected and one.has_clients}
    unverified = states <= {ServiceState.UNVERIFIED} or health.state is ServiceState.UNVERIFIED
    return recovery.seconds is None and age_s <= (MEASUREMENT_WAIT_S if unverified else RESOLVER_WAIT_S)


def _discard_if_failing(context: Context, run: Run, recovery: Recovery) -> Recovery:
    """Discards the recovery time if DNS still sends some clients to a surviving cluster that fails their requests."""
    health = context.services.of_application(context.policy.application(recovery.application))
    for cluster in health.failing:
        found = health.places[cluster].failure_for(ServiceReader.REPORT)
        if found and cluster and cluster not in run.plan.sources:
            return replace(
                recovery, seconds=None, note=f"client requests still failed in {cluster}: {found.sentence}"
            )
    return recovery


def _first_failure(context: Context, run: Run) -> datetime | None:
    """Returns when probes first failed, for a manual run: the outage began before the command."""
    verdicts = filter(None, map(context.judgement.of_cluster, run.plan.sources))
    firsts = [
        context.now().wall_of(one.first_failure_mono)
        for one in verdicts
        if one.first_failure_mono is not None
    ]
    return min([*firsts, run.opened_at]) if firsts else None


def _time_to_fail_s(context: Context, run: Run, seen: datetime) -> float:
    """How long the outage had lasted at `seen`, when its first probe failed; 0 if the outage is over."""
    failures = [
        (abs(verdict.first_failure_mono - mono_of(context, seen)), verdict.first_failure_took_s)
        for verdict in context.judgement.verdicts
        if verdict.subject.cluster in run.plan.sources and verdict.first_failure_mono is not None
    ]
    return min(failures)[1] if failures else 0.0


def _lags(context: Context, run: Run, began: datetime) -> Iterator[Lag]:
    """Yields the seconds of writes at risk per database. A lossy promotion may lose the writes from `safe_until` to the outage."""
    promised = {one.name: one.rpo_s for one in context.policy.databases}
    for move in (part.database for part in run.plan.applications if part.database and part.left_out is None):
        if move.way is not None:
            safe = move.safe_until
            behind = None if safe is None else round(max(0.0, (began - safe).total_seconds()), 1)
            yield Lag(
                database=move.database,
                rpo_s=promised.get(move.database),
                seconds=behind if move.way.lossy else 0.0,
            )


def _backup_ages(context: Context, run: Run, began: datetime) -> Iterator[Lag]:
    """Yields the seconds of lost writes for each workload that the run has started on restored volumes."""
    promised = context.policy.volume_rpos_s
    for _, move in volume_moves(run):
        record = context.history.volume_records.get(move.workload)
        if record is None or (record.run, record.holder) != (run.id, move.target):
            continue
        seconds = 0.0 if move.transfer is VolumeTransfer.LAST_BACKUP else None
        if move.backup is not None:
            seconds = round(max(0.0, (began - move.backup.recovery_point).total_seconds()), 1)
        name = str(move.workload)
        yield Lag(database=DatabaseName(name), rpo_s=promised.get(name), seconds=seconds)
