"""The jobs that a schedule can run. They pass the same guards as a person's commands."""

from collections import Counter
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any

from failover.controller.diagnostics.live_check import check_cluster, check_live, passed_sentence
from failover.controller.schedule.drill_times import drill_of
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.controller.state.observed import zone_names
from failover.controller.status.survivability import event_of, sentence_of
from failover.execution.guards.admission import SCHEDULE_PREFIX
from failover.execution.runs.displaced import displacements
from failover.model import api
from failover.model.errors import FailoverError
from failover.model.schedule import JobKind, Schedule
from failover.status.document import Status

Execute = Callable[[api.Route[Any], Any, Caller], Awaitable[api.Data]]


class JobRefused(FailoverError):
    """A job must not start now, for this reason."""


def require_idle(context: Context) -> None:
    """Raises JobRefused during a pause or a run."""
    if context.operator_state.pause is not None:
        raise JobRefused(f"paused by {context.operator_state.pause.by}")
    if runs := context.runs_under_way():
        raise JobRefused(f"run {runs[0].id} is under way")


async def live_problems(context: Context, status: Callable[[], Status]) -> str:
    """The problems that `validate --live` would find, or ""."""
    problems = await check_live(
        context.policy, status(), context.releases.manifests.values(), context.document
    )
    return "; ".join(f"{item['target']}: {item['sentence']}" for item in problems if not item["warning"])


async def run_job(
    context: Context, schedule: Schedule, command: Execute, validate: Callable[[], Awaitable[str]]
) -> str:
    """Run one job and return a sentence about its result. Raises JobRefused, Refused, and the adapters' errors."""
    if not context.leadership.acting(context.now()):
        raise JobRefused("this controller is not the leader")
    if schedule.job is JobKind.SURVIVABILITY:
        return await check_survivability(context)
    caller = Caller(actor=f"{SCHEDULE_PREFIX}{schedule.name}")
    if (drill := drill_of(context.policy, schedule.name)) is not None:
        answer = await command(api.DRILL_RUN, api.Drilling(name=drill.name), caller)
        return f"drill {answer['drill']}: {answer['outcome'] or 'begun'}"
    require_idle(context)
    if schedule.job is JobKind.DEEP_PROBE:
        return await deep_probe(context)
    if schedule.job is JobKind.VALIDATE:
        wrong = await validate()
        if wrong:
            raise FailoverError(wrong)
        return passed_sentence(context.policy)
    if schedule.job is JobKind.REPORT:
        return report_sentence(context)
    reason = schedule.reason or f"schedule {schedule.name}"
    request = api.Starting(kind=schedule.job.value, domain=schedule.domain, reason=reason, hash="")
    answer = await command(api.START, request, caller)
    return f"run {answer['run']} opened" if answer["run"] else "nothing to do"


async def check_survivability(context: Context) -> str:
    """Compute survivability. It changes nothing, so it also runs during a pause or a run."""
    found = await context.survivability()
    context.survives = (context.now().wall, found)
    context.ports.telemetry.emit(event_of(found, context.now().wall))
    return sentence_of(found)


async def deep_probe(context: Context) -> str:
    """Checks the inventories, permissions and DNS zones of the whole fleet. Raises FailoverError with all problems."""
    policy, ports = context.policy, context.ports
    await context.observed.refresh(policy, ports.clusters, ports.zones)
    wrong = [f"{name}: {text}" for name, text in context.observed.inventory_errors.items()]
    wrong += [f"{name}: {text}" for name, text in context.observed.zone_errors.items()]
    for name, cluster in ports.clusters.items():
        found = await check_cluster(policy, name, cluster, context.releases.manifests.values())
        wrong += [f"{name}: {item.sentence}" for item in found if not item.warning]
    for zone_name, zone in ports.zones.items():
        problems = await zone.check(zone_names(policy.publishers, zone_name)[0])
        wrong += [f"{zone_name}: {item.sentence}" for item in problems if not item.warning]
    if wrong:
        raise FailoverError("; ".join(wrong))
    return f"{len(ports.clusters)} clusters and {len(ports.zones)} zones checked"


def report_sentence(context: Context) -> str:
    """The state of the fleet in one sentence."""
    verdicts = Counter(
        item.kind.value for item in context.judgement.verdicts if item.subject.application is None
    )
    runs = list(context.runs.values())
    recent = [run for run in runs if context.now().wall - run.opened_at < timedelta(days=1)]
    away = sorted({str(item.domain) for item in displacements(runs)})
    counted = ", ".join(f"{count} {kind}" for kind, count in sorted(verdicts.items()))
    return (
        f"clusters: {counted}; {len(recent)} runs in 24 h; awaiting failback: {', '.join(away) or 'nothing'}"
    )
