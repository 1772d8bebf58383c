"""Builds the report of a fleet over a period: each application's objectives, forecast and last drill, and the incidents. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from failover.controller.status.survivability import FORECASTS_KEPT
from failover.dashboard.forecasts import ANSWERS, answer_of
from failover.dashboard.incident_report import incident_report, with_estimates
from failover.dashboard.incident_wording import dated, title
from failover.execution.drills.fold import DrillRecord, fold_drills
from failover.execution.drills.report import (
    ObjectiveResult,
    drill_objectives,
    drill_summary,
    objective_results,
    outcome_of,
    result_of,
)
from failover.model.drills import (
    DrillBegan,
    DrillEnded,
    DrillMeasured,
    DrillOutcome,
    DrillTurned,
    IncidentMeasured,
    Recovery,
)
from failover.model.ids import ApplicationName
from failover.model.journal import JournalEntry
from failover.model.traffic_history import TrafficHistory
from failover.status.document import ApplicationRow, Details, Status
from failover.status.incident_rows import IncidentRow
from failover.status.incidents import ENDED_MAX
from failover.status.times import is_current, leader_text

NOT_PROVEN = "not proven"


@dataclass(frozen=True, slots=True, kw_only=True)
class JournalExtent:
    """The first entry that the journal still has, and its last as `SEQUENCE:HASH`. `first_at` is None if it is empty."""

    first_entry: int
    first_at: datetime | None
    head: str


@dataclass(frozen=True, slots=True, kw_only=True)
class LossAnswer:
    """The forecast for one application and one loss. `answer` is a key of `ANSWERS`."""

    domain: str
    answer: str
    why: str
    commands: tuple[str, ...]
    recovery_s: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class LastDrill:
    """The latest drill that moved an application. `outcome` is the drill's, or `not proven` if it passed without evidence."""

    id: str
    at: datetime
    domain: str
    outcome: str
    in_period: bool
    recovery: ObjectiveResult | None


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditedApplication:
    """`rpo_s` is by database or workload. `answer` is the worst of `forecast`, which is worst first. `last_drill`: None
    if never tested.
    """

    name: str
    mode: str
    survives: str | None
    rto_s: float | None
    rpo_s: Mapping[str, float]
    answer: str
    forecast: tuple[LossAnswer, ...]
    last_drill: LastDrill | None


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditedDrill:
    id: str
    at: datetime
    domain: str
    how: str
    outcome: str
    result: str
    sentence: str


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditedIncident:
    """`id` is a run's if only the journal remembers the incident. `objectives` are those that were set."""

    id: str
    began_at: datetime
    is_open: bool
    causes: tuple[str, ...]
    effect: str
    applications: tuple[str, ...]
    objectives: tuple[ObjectiveResult, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class FleetReport:
    """The period runs from `since` to `until`. Objectives are those of the status at `as_of`, which may be `stale`.

    `incidents_known_from` is later than `since` if earlier incidents may be missing. `limits` say what the report cannot know.
    """

    fleet: str
    since: datetime
    until: datetime
    as_of: str
    stale: bool
    generation: str
    forecast_at: str | None
    applications: tuple[AuditedApplication, ...]
    drills: tuple[AuditedDrill, ...]
    incidents: tuple[AuditedIncident, ...]
    incidents_known_from: datetime
    limits: tuple[str, ...]
    journal: JournalExtent


def fleet_report(
    status: Status,
    forecast: Details | None,
    entries: Sequence[JournalEntry],
    journal: JournalExtent,
    *,
    since: datetime,
    until: datetime,
) -> FleetReport:
    """`forecast`: the leader's answer to `survivability`; without one, the status's own serves. `entries`: those of `DRILLS`."""
    outlook = status.get("outlook") or {}
    outcomes = (
        forecast["outcomes"] if forecast else [_completed(row, status) for row in outlook.get("regions", ())]
    )
    answers = _answers_by_application(outcomes)
    records = _drill_records([entry for entry in entries if entry.at <= until])
    last_drills = {name: drill for record in records for name, drill in _tested_by(record, since)}
    measured = [entry.entry for entry in entries if isinstance(entry.entry, IncidentMeasured)]
    forgotten_until, rtos, rpos = (
        _forgotten_until(status),
        _objectives(status, "rto"),
        _objectives(status, "rpo"),
    )
    return FleetReport(
        fleet=status["fleet"],
        since=since,
        until=until,
        as_of=status["at"],
        stale=not is_current(status),
        generation=status["generation"],
        forecast_at=status["at"] if forecast else outlook.get("at"),
        applications=tuple(
            _application(
                row,
                rto_s=rtos.get(row["name"]),
                rpo_s=_rpos_of(row["name"], status, rpos),
                answers=answers.get(row["name"], ()),
                last_drill=last_drills.get(row["name"]),
            )
            for row in status["applications"]
        ),
        drills=tuple(_drill(record) for record in records if record.began_at >= since),
        incidents=tuple(
            sorted(_incidents(status, measured, since, until), key=lambda incident: incident.began_at)
        ),
        incidents_known_from=max(since, journal.first_at or until, forgotten_until or since),
        limits=tuple(_limits(status, journal, is_fresh=forecast is not None, since=since)),
        journal=journal,
    )


def _objectives(status: Status, kind: str) -> dict[str, float]:
    rows = status["drills"]["promises"] if "drills" in status else []
    return {
        row["name"]: row["promised_s"]
        for row in rows
        if row["kind"] == kind and row["promised_s"] is not None
    }


def _rpos_of(application: str, status: Status, rpos: Mapping[str, float]) -> dict[str, float]:
    used = (
        database["name"]
        for database in status.get("databases", ())
        if application in database["applications"]
    )
    volumes = (row for row in status.get("restored_volumes", ()) if row["application"] == application)
    return {name: rpos[name] for name in used if name in rpos} | {
        row["workload"]: row["rpo_s"] for row in volumes
    }


def _application(
    row: ApplicationRow,
    *,
    rto_s: float | None,
    rpo_s: Mapping[str, float],
    answers: Sequence[LossAnswer],
    last_drill: LastDrill | None,
) -> AuditedApplication:
    forecast = tuple(sorted(answers, key=lambda loss: list(ANSWERS).index(loss.answer)))
    return AuditedApplication(
        name=row["name"],
        mode=row["mode"],
        survives=row.get("placement", {}).get("survives"),
        rto_s=rto_s,
        rpo_s=rpo_s,
        answer=forecast[0].answer if forecast else "unknown",
        forecast=forecast,
        last_drill=last_drill,
    )


def _completed(outcome: Details, status: Status) -> Details:
    """The status keeps only a loss's worst forecasts. For the applications that it may have dropped, the answer is unknown."""
    kept = outcome.get("forecast", [])
    if len(kept) < FORECASTS_KEPT:
        return outcome
    named = {entry["application"] for entry in kept}
    dropped = (row["name"] for row in status["applications"] if row["name"] not in named)
    unknown: list[Details] = [
        {"application": name, "why": "not stored", "commands": [], "recovery_s": None} for name in dropped
    ]
    return outcome | {"forecast": [*kept, *unknown]}


def _answers_by_application(outcomes: Sequence[Details]) -> dict[str, list[LossAnswer]]:
    answers: dict[str, list[LossAnswer]] = {}
    for outcome in outcomes:
        for entry in outcome.get("forecast", ()):
            answers.setdefault(entry["application"], []).append(
                LossAnswer(
                    domain=" + ".join(outcome["domains"]),
                    answer=answer_of(entry),
                    why=entry["why"],
                    commands=tuple(entry["commands"]),
                    recovery_s=entry["recovery_s"],
                )
            )
    return answers


def _drill_records(entries: Sequence[JournalEntry]) -> list[DrillRecord]:
    """Every drill, oldest first. Each is folded alone, because a fold of all would keep only the last year."""
    by_drill: dict[str, list[JournalEntry]] = {}
    for entry in entries:
        if isinstance(entry.entry, DrillBegan | DrillMeasured | DrillTurned | DrillEnded):
            by_drill.setdefault(entry.entry.id, []).append(entry)
    return [record for own in by_drill.values() for record in fold_drills(own).drills]


def _drill(record: DrillRecord) -> AuditedDrill:
    return AuditedDrill(
        id=record.id,
        at=record.began_at,
        domain=record.began.domain,
        how=record.began.drill.how.value,
        outcome=outcome_of(record),
        result=result_of(record),
        sentence=drill_summary(record),
    )


def _tested_by(record: DrillRecord, since: datetime) -> Iterator[tuple[str, LastDrill]]:
    """The applications that a drill has moved, or has failed to move."""
    began = record.began
    if record.outcome is None or not record.outcome.played or not began.drill.how.moves_clients:
        return
    recoveries = {result.subject: result for result in drill_objectives(record) if result.objective == "rto"}
    left_out = {untested.application for untested in record.not_tested}
    for name in began.moves:
        is_proven = began.can_prove(name)
        if name in left_out or (record.measured and is_proven and name not in recoveries):
            continue  # it had nothing in the domain to move
        unproven = record.outcome is DrillOutcome.PASSED and not is_proven
        yield (
            name,
            LastDrill(
                id=record.id,
                at=record.began_at,
                domain=began.domain,
                outcome=NOT_PROVEN if unproven else record.outcome.value,
                in_period=record.began_at >= since,
                recovery=recoveries.get(name),
            ),
        )


def _incidents(
    status: Status, measured: Sequence[IncidentMeasured], since: datetime, until: datetime
) -> Iterator[AuditedIncident]:
    """The incidents that overlap the period. The status keeps only the latest, but the journal has each measured failover."""
    rows = status.get("incidents", ())
    for row in rows:
        ended_at = datetime.fromisoformat(row["ended_at"]) if row["ended_at"] else until
        if datetime.fromisoformat(row["began_at"]) <= until and ended_at >= since:
            yield _kept_incident(row, status, [entry for entry in measured if entry.run in row["runs"]])
    told = {run for row in rows for run in row["runs"]}
    for entry in measured:
        if entry.run not in told and since <= entry.began_at <= until:
            results = objective_results(entry.recoveries, entry.lags)
            yield AuditedIncident(
                id=entry.run,
                began_at=entry.began_at,
                is_open=False,
                causes=(f"failover from {entry.domain}",),
                effect="Only the failover's measurement is still recorded",
                applications=tuple(recovery.application for recovery in entry.recoveries),
                objectives=tuple(result for result in results if result.promised_s is not None),
            )


def _kept_incident(row: IncidentRow, status: Status, measured: Sequence[IncidentMeasured]) -> AuditedIncident:
    report, rtos = incident_report(row, status, TrafficHistory(), ()), _objectives(status, "rto")
    results = [result for entry in measured for result in objective_results(entry.recoveries, entry.lags)]
    covered = {result.subject for result in results if result.objective == "rto"}
    hurt = [harm.application for harm in report.applications]
    unmeasured = [
        Recovery(application=ApplicationName(name), rto_s=rtos[name], note="no failover measured it")
        for name in hurt
        if name in rtos and name not in covered
    ]
    results += objective_results(unmeasured, ())
    return AuditedIncident(
        id=row["id"],
        began_at=datetime.fromisoformat(row["began_at"]),
        is_open=row["ended_at"] is None,
        causes=tuple(cause["summary"] for cause in report.causes),
        effect=title(report),
        applications=tuple(hurt),
        objectives=tuple(
            result for result in with_estimates(results, row, status["at"]) if result.promised_s is not None
        ),
    )


def _forgotten_until(status: Status) -> datetime | None:
    """The time before which the status may have dropped incidents, to keep the latest. None if it has dropped none."""
    if "incidents" not in status:
        return datetime.fromisoformat(status["at"])
    oldest = []
    for hurt, kept in ENDED_MAX.items():
        ends = [
            row["ended_at"]
            for row in status["incidents"]
            if row["ended_at"] and bool(row["failed_from"]) is hurt
        ]
        if len(ends) >= kept:
            oldest.append(min(map(datetime.fromisoformat, ends)))
    return max(oldest, default=None)


def _limits(status: Status, journal: JournalExtent, *, is_fresh: bool, since: datetime) -> Iterator[str]:
    if not is_current(status):
        yield f"No leader has updated the status since {dated(status['at'])} UTC (controller: {leader_text(status)}), so later incidents are unknown."
    if journal.first_at is None:
        yield "The journal is empty, so nothing is known about drills."
    elif journal.first_entry > 1:
        yield f'Retention has deleted the journal before {dated(journal.first_at)} UTC. "Never tested" means not since then.'
    elif journal.first_at > since:
        yield f"The journal begins at {dated(journal.first_at)} UTC, after the start of the period. Nothing is known about the time before."
    if (forgotten_until := _forgotten_until(status)) and forgotten_until > since:
        yield f"Incidents that ended before {dated(forgotten_until)} UTC are no longer recorded, unless a failover measured their recovery."
    outlook = status.get("outlook")
    if not is_fresh and outlook:
        yield f"No leader gave a forecast. This one was stored at {dated(outlook['at'])} UTC, covers only regions, and may be stale."
    elif not is_fresh:
        yield "No leader gave a forecast, and none is stored."
    yield "The applications, objectives and forecasts are the latest known, and may have differed during the period. A forecast is a prediction: only a drill or an incident is evidence."
    yield "Only a drill that moves clients counts as a test. It covers one domain, and tests neither outage detection nor the emergency promotion of a database."
    yield "An incident is recorded only while a controller runs. Its times are estimates, and an `rto` that no failover measured is judged by the latest policy."
