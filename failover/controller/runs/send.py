"""Sends one change to a cluster, DNS zone or database, and returns the outcome.

The `Intent` is the journal entry that announces the change, and the `Permit` shows that the safety rules allowed it. If the
change may or may not have been applied, the outcome is reported as unknown and never guessed (invariant I19).
"""

from typing import assert_never

from failover.controller.state.context import Context
from failover.controller.state.secret_bodies import body_of
from failover.execution.runs.address_runs import zone_steps
from failover.model.changes import (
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
from failover.model.database_steps import DatabaseAction
from failover.model.errors import (
    Conflict,
    FencedOff,
    LocalFault,
    NotFound,
    OutcomeUnknown,
    Rejected,
    TargetError,
    Throttled,
    Unavailable,
)
from failover.model.ids import ClusterName, ZoneName
from failover.model.ipv6_steps import is_ipv6_step
from failover.model.journal import Run
from failover.model.objects import ObjectAction, ObjectState
from failover.model.permit import Permit
from failover.model.records import ZoneChange
from failover.model.steps import ChangeRecordsStep
from failover.model.values import value_type


@value_type
class Effect:
    """The outcome of sending one change.

    `after` describes the new state, such as "replicas=6". `retry_after_s` is the pause that a throttling target asks for.
    `object` is the Kubernetes object after the change, and `version` is the resourceVersion of the applied or scaled object.
    `permit` is the permit that the change was sent under.
    """

    result: EffectResult
    detail: str = ""
    after: str = ""
    retry_after_s: float | None = None
    object: ObjectState | None = None
    version: str = ""
    permit: Permit | None = None


async def send(context: Context, intent: Intent, permit: Permit) -> Effect:
    """Send one change. Errors of the target are returned, never raised."""
    try:
        match change := intent.change:
            case ScaleChange():
                return await _send_scale(context, permit, change)
            case RaiseFence():
                return await _send_fence(context, permit, change)
            case ObjectChange():
                return await _send_object(context, permit, change)
            case RecordsChange():
                return await _send_records(context, permit, change, intent)
            case DatabaseChange():
                return await _send_role(context, permit, change)
            case RestartChange():
                return await _send_restart(context, permit, change)
            case CronJobChange():
                return await _send_cron_job(context, permit, change)
            case StepJobChange():
                return await _send_step_job(context, permit, change)
            case _:
                assert_never(change)
    except TargetError as error:
        return effect_of(error)


async def _send_scale(context: Context, permit: Permit, change: ScaleChange) -> Effect:
    if (cluster := context.ports.clusters.get(ClusterName(change.cluster))) is None:
        return _no_connection(change.cluster)
    context.changes.note(change.cluster, context.now().mono)
    state = await cluster.scale(permit, change)
    context.observed.own_writes.note(ClusterName(change.cluster), state, context.now().mono)
    context.observed.note_workloads(ClusterName(change.cluster), [state])
    scaled = state.autoscaler if change.autoscaler else state
    version = scaled.resource_version if scaled is not None else ""
    return Effect(result=EffectResult.APPLIED, after=f"replicas={change.after}", version=version)


async def _send_fence(context: Context, permit: Permit, change: RaiseFence) -> Effect:
    if (cluster := context.ports.clusters.get(ClusterName(change.cluster))) is None:
        return _no_connection(change.cluster)
    await cluster.raise_fence(permit, change)
    return Effect(result=EffectResult.APPLIED, after=f"epoch={change.epoch}")


async def _send_role(context: Context, permit: Permit, change: DatabaseChange) -> Effect:
    """Fences, promotes or demotes a member of a database."""
    if (driver := context.ports.databases.get(change.database)) is None:
        return _no_connection(change.database)
    methods = {DatabaseAction.FENCE: driver.fence, DatabaseAction.PROMOTE: driver.promote}
    await methods.get(change.action, driver.demote)(permit, change)
    return Effect(result=EffectResult.APPLIED, after=f"{change.action} accepted")


async def _send_restart(context: Context, permit: Permit, change: RestartChange) -> Effect:
    if (cluster := context.ports.clusters.get(change.cluster)) is None:
        return _no_connection(change.cluster)
    context.changes.note(change.cluster, context.now().mono)
    await cluster.restart(permit, change)
    return Effect(result=EffectResult.APPLIED, after=f"restarted for {change.mark}")


async def _send_cron_job(context: Context, permit: Permit, change: CronJobChange) -> Effect:
    if (cluster := context.ports.clusters.get(change.cluster)) is None:
        return _no_connection(change.cluster)
    context.changes.note(change.cluster, context.now().mono)
    context.observed.note_cron_job(change.cluster, await cluster.set_cron_job(permit, change))
    since = f" after {change.last_schedule:%Y-%m-%d %H:%M} UTC" if change.last_schedule else ""
    return Effect(
        result=EffectResult.APPLIED, after=state_word(change.object, suspended=change.suspend) + since
    )


async def _send_step_job(context: Context, permit: Permit, change: StepJobChange) -> Effect:
    if (cluster := context.ports.clusters.get(change.cluster)) is None:
        return _no_connection(change.cluster)
    context.changes.note(change.cluster, context.now().mono)
    await cluster.create_step_job(permit, change)
    return Effect(result=EffectResult.APPLIED, after=f"Job {change.template.namespace}/{change.name} created")


def _refused_other_family(run: Run | None, change: ZoneChange) -> bool:
    """Whether the zone has refused this run's AAAA records and now takes A records, or the reverse. Its refusal then stands."""
    if run is None:
        return False
    accepted = {item.after.record_type for item in change.changes}
    return any(
        isinstance(step, ChangeRecordsStep)
        and run.steps[step.id].result is EffectResult.REJECTED
        and accepted.isdisjoint(item.after.record_type for item in step.changes)
        for step in zone_steps(run, change.zone, change.application)
    )


async def _send_records(context: Context, permit: Permit, change: RecordsChange, intent: Intent) -> Effect:
    if (zone := context.ports.zones.get(ZoneName(change.target))) is None:
        return _no_connection(change.target)
    context.changes.note(change.target, context.now().mono)
    refusals, application = context.observed.zone_health.refusals, change.change.application
    try:
        await zone.change(permit, change.change)
        if not _refused_other_family(context.runs.get(intent.run), change.change):
            refusals.note_accepted(change.target, application)
    except (Rejected, NotFound, LocalFault) as error:
        refusals.note_refused(
            change.target, application, str(error), context.now().wall, is_ipv6=is_ipv6_step(intent.step)
        )
        raise
    finally:
        context.observed.zones_changed([ZoneName(change.target)])
    after = "; ".join(f"{item.after.label} {','.join(item.after.answered)}" for item in change.change.changes)
    return Effect(result=EffectResult.APPLIED, after=after)


async def _send_object(context: Context, permit: Permit, change: ObjectChange) -> Effect:
    """Applies or removes an object. The body is looked up by digest only now, because neither plan nor journal holds it."""
    cluster = context.ports.clusters.get(ClusterName(change.cluster))
    if cluster is not None and change.action is not ObjectAction.APPLY:
        context.changes.note(change.cluster, context.now().mono)
        note = await cluster.remove_object(permit, change)
        return Effect(result=EffectResult.APPLIED, after=f"{change.action}d", detail=note)
    body = await body_of(context, change.object, change.api_version, change.digest)
    if cluster is None:
        return _no_connection(change.cluster)
    if body is None:
        return Effect(
            result=EffectResult.REJECTED,
            detail=f"the controller no longer has the contents of {change.object}",
        )
    context.changes.note(change.cluster, context.now().mono)
    state = await cluster.apply_object(permit, change, body)
    word = "changed" if change.uid else "created"
    return Effect(result=EffectResult.APPLIED, after=word, object=state, version=state.resource_version)


def _no_connection(target: str) -> Effect:
    return Effect(
        result=EffectResult.UNAVAILABLE,
        detail=f"the controller has no connection to {target}; nothing was sent",
    )


def effect_of(error: TargetError) -> Effect:
    """The effect that an adapter's error stands for."""
    retry = error.retry_after_s if isinstance(error, Throttled) else None
    return Effect(result=_result_of(error), detail=str(error)[:500], retry_after_s=retry)


def _result_of(error: TargetError) -> EffectResult:
    table: tuple[tuple[type[TargetError], EffectResult], ...] = (
        (OutcomeUnknown, EffectResult.UNKNOWN),
        (Conflict, EffectResult.CONFLICT),
        (FencedOff, EffectResult.FENCED),
        (Throttled, EffectResult.THROTTLED),
        (Rejected, EffectResult.REJECTED),
        (NotFound, EffectResult.REJECTED),
        (LocalFault, EffectResult.UNAVAILABLE),
        (Unavailable, EffectResult.UNAVAILABLE),
    )
    for kind, result in table:
        if isinstance(error, kind):
            return result
    return EffectResult.UNKNOWN
