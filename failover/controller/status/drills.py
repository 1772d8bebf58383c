"""Builds the `drills` section of `failover status`: scheduled, running and recent drills, and the times they measured.

`promises` are the policy's objectives for recovery time (`rto`) and lost writes (`rpo`). A drill is `played` if it was carried
out rather than missed or refused, and `stranded` if it ended without a complete failback.
"""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import takewhile

from failover.controller.drills.leftovers import leftovers, unfinished_moves
from failover.controller.state.context import Context
from failover.controller.status.rto_estimates import estimate_rtos
from failover.execution.drills.ending import missed_objectives
from failover.execution.drills.fold import DrillHistory, DrillRecord
from failover.execution.drills.report import drill_summary, result_of
from failover.execution.drills.selection import next_domain
from failover.execution.drills.team_steps import finishing_command
from failover.model.codec import to_plain
from failover.model.drills import Drill, DrillOutcome, IncidentMeasured, Lag, Recovery
from failover.model.values import replace
from failover.policy.cron import CronError, first_due
from failover.status import drill_rows as rows

RECENT, RECENT_MAX = timedelta(hours=1), 20
"""How long after a drill's end a leader can still notify people of it, and for how many drills."""
ObjectiveSeconds = dict[tuple[str, str], float | None]
"""The objectives in seconds, keyed by ("rto", application) or ("rpo", database)."""


def drills_row(context: Context) -> rows.Drills | None:
    """Returns the `drills` section, or None for a fleet without drills, `rto` or `rpo`."""
    policy, history, now = context.policy, context.journal.drills, context.now().wall
    promised: ObjectiveSeconds = {("rto", one.name): one.rto_s for one in policy.applications}
    promised |= {("rpo", one.name): one.rpo_s for one in policy.databases}
    stranded, under_way = list(_not_failed_back(context)), history.under_way
    recent = [one for one in history.drills[-RECENT_MAX:] if one.ended_at and now - one.ended_at < RECENT]
    # `restored_volumes` shows these objectives. Here they only judge an incident.
    of_volumes: ObjectiveSeconds = {
        ("rpo", workload): seconds for workload, seconds in policy.volume_rpos_s.items()
    }
    if not (policy.drills or under_way or stranded or recent or any(promised.values())):
        return None
    return {
        "schedule": [_schedule_row(one, history, now) for one in policy.drills],
        "under_way": _record_row(under_way, context.drill_doing) if under_way else None,
        "holds_away": _drained_domain(context, under_way) if under_way else "",
        "stranded": stranded,
        "recent": [_record_row(one) for one in recent],
        "promises": list(_objective_rows(promised, history)),
        "incident": _incident_row(history.incidents[-1], promised | of_volumes)
        if history.incidents
        else None,
        "too_short": [one for one in estimate_rtos(context) if not one["holds"]],
    }


def _not_failed_back(context: Context) -> Iterator[rows.PlayedDrill]:
    """Yields the drills that ended without a complete failback, and still lack one."""
    away = {one.run for one in context.history.displacements}
    for record in context.journal.drills.drills:
        runs = record.ended.runs if record.ended is not None and not record.ended.home else ()
        if runs and (unfinished := unfinished_moves(context, filter(None, map(context.runs.get, runs)))):
            commands = [finishing_command(move, record.began.domain) for move in unfinished]
            yield {**_record_row(record), "to_finish": commands}
        elif away.intersection(runs):
            yield _record_row(record)
        elif runs and runs[0] in context.runs and (left := leftovers(context, context.runs[runs[0]])):
            yield {**_record_row(record), "to_sync": sorted({name for name, _ in left})}


def _drained_domain(context: Context, record: DrillRecord) -> str:
    own = {run.id for run in context.runs.values() if run.actor == record.actor_of_runs}
    others = {str(one.domain) for one in context.history.displacements if one.run not in own}
    return (
        ""
        if record.began.domain in others or not record.began.drill.how.moves_clients
        else record.began.domain
    )


def _record_row(record: DrillRecord, doing: str = "") -> rows.PlayedDrill:
    began = record.began
    return {
        "id": record.id,
        "name": began.drill.name,
        "domain": began.domain,
        "how": began.drill.how.value,
        "actor": began.actor,
        "applications": [one for one in began.moves or began.drill.applications if "/" not in one],
        "began_at": to_plain(record.began_at),
        "ended_at": to_plain(record.ended_at),
        "outcome": record.ended.outcome.value if record.ended else None,
        "result": result_of(record),
        "sentence": drill_summary(record) if record.ended else doing,
    }


def _schedule_row(drill: Drill, history: DrillHistory, now: datetime) -> rows.DrillRow:
    ended = [one for one in reversed(history.of(drill.name)) if one.ended is not None]
    unplayed = len(list(takewhile(lambda one: not (one.outcome and one.outcome.played), ended)))
    passed = (one.ended_at for one in ended if one.outcome is DrillOutcome.PASSED)
    return {
        "name": drill.name,
        "how": drill.how.value,
        "suspended": drill.suspended,
        "next": to_plain(_due(drill, now)),
        "next_domain": next_domain(drill, history),
        "last": _record_row(ended[0]) if ended else None,
        "last_played": _record_row(ended[unplayed]) if ended[unplayed:] else None,
        "last_success_at": to_plain(next(passed, None)),
        "unplayed": unplayed,
    }


def _due(drill: Drill, now: datetime) -> datetime | None:
    try:
        due = first_due(drill.cron, drill.timezone, now) if drill.cron and not drill.suspended else None
    except CronError:  # the calendar tells of it
        return None
    return due.astimezone(UTC) if due else None


def _key(one: Recovery | Lag) -> tuple[str, str]:
    return ("rto", one.application) if isinstance(one, Recovery) else ("rpo", one.database)


def _with_current_objective(one: Recovery | Lag, promised: ObjectiveSeconds) -> Recovery | Lag:
    seconds = promised.get(_key(one))
    return replace(one, rto_s=seconds) if isinstance(one, Recovery) else replace(one, rpo_s=seconds)


def _objective_rows(promised: ObjectiveSeconds, history: DrillHistory) -> Iterator[rows.ObjectiveRow]:
    latest: dict[tuple[str, str], dict[str, tuple[str, datetime, Recovery | Lag]]] = {}
    sources: list[tuple[str, str, datetime, tuple[Recovery | Lag, ...]]] = [
        ("drill", one.id, one.began_at, (*one.measured.recoveries, *one.began.lags))
        for one in history.drills
        if one.measured is not None
    ]
    sources += [
        ("incident", one.run, one.began_at, (*one.recoveries, *one.lags)) for one in history.incidents
    ]
    for source, of, at, values in sources:
        for value in values:
            latest.setdefault(_key(value), {})[source] = (of, at, value)
    for key in (key for key, seconds in promised.items() if seconds is not None or key in latest):
        measured: list[rows.Measurement] = [
            {
                "source": source,
                "of": of,
                "at": to_plain(at),
                "seconds": value.seconds,
                "predicted_s": value.predicted_s if isinstance(value, Recovery) else 0.0,
                "at_most": isinstance(value, Recovery) and value.at_most,
                "kept": _with_current_objective(value, promised).kept,
            }
            for source, (of, at, value) in latest.get(key, {}).items()
        ]
        yield {"kind": key[0], "name": key[1], "promised_s": promised[key], "measured": measured}


def _incident_row(incident: IncidentMeasured, promised: ObjectiveSeconds) -> rows.Incident:
    """Returns the incident with its missed objectives. A miss no longer counts if the current policy would allow it."""

    def broke(one: Recovery | Lag) -> bool:
        return one.kept is False and _with_current_objective(one, promised).kept is False

    broken = missed_objectives(
        [one for one in incident.recoveries if broke(one)], [one for one in incident.lags if broke(one)]
    )
    return {
        "run": incident.run,
        "domain": incident.domain,
        "began_at": to_plain(incident.began_at),
        "broken": list(broken),
    }
