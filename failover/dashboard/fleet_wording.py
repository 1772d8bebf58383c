"""The words of the fleet's report that its text and its HTML share."""

from failover.dashboard.fleet_report import (
    AuditedApplication,
    AuditedIncident,
    FleetReport,
    LastDrill,
    LossAnswer,
)
from failover.dashboard.incident_wording import dated as dated
from failover.execution.drills import wording
from failover.execution.drills.report import ObjectiveResult
from failover.model.text import counted, join_abbreviated

NEVER_TESTED = "never tested"


def period(report: FleetReport) -> str:
    stale = (
        f" STALE: no leader has updated the status since {dated(report.as_of)} UTC." if report.stale else ""
    )
    return f"Fleet {report.fleet}, from {dated(report.since)[:16]} to {dated(report.until)[:16]} UTC.{stale}"


def has_passed(drill: LastDrill | None) -> bool:
    return drill is not None and drill.outcome == "passed" and drill.in_period


def headline(report: FleetReport) -> str:
    passed = sum(has_passed(application.last_drill) for application in report.applications)
    return f"{passed} of {counted(len(report.applications), 'application')} passed a drill in this period."


def summary(report: FleetReport) -> str:
    automatic = sum(application.answer == "automatic" for application in report.applications)
    results = [wording.result(result) for incident in report.incidents for result in incident.objectives]
    missed, unknown = results.count("missed"), len(results) - results.count("missed") - results.count("met")
    incidents = f"Recorded: {counted(len(report.incidents), 'incident')}"
    if report.incidents:
        incidents += (
            f", with {counted(missed, 'missed objective')}"
            + f" and {unknown} of unknown result" * bool(unknown)
        )
    if report.incidents_known_from > report.since:
        incidents += f"; the record is incomplete before {dated(report.incidents_known_from)[:16]} UTC"
    forecast = f"{automatic} of {len(report.applications)} would recover automatically from every loss in the forecast"
    if unanswered := sum(application.answer == "unknown" for application in report.applications):
        forecast += f"; for {unanswered}, that is unknown"
    return f"{forecast if report.forecast_at else 'No forecast is known'}. {incidents}."


def tone(report: FleetReport) -> str:
    """Green only if every application is tested and would recover alone, and every incident met its objectives."""
    results = [result.kept for incident in report.incidents for result in incident.objectives]
    if False in results or any(application.answer == "no" for application in report.applications):
        return "lost"
    safe = [
        has_passed(application.last_drill) and application.answer == "automatic"
        for application in report.applications
    ]
    is_open = any(incident.is_open for incident in report.incidents)
    return "good" if safe and all(safe) and all(results) and not (report.stale or is_open) else "wait"


def objectives(application: AuditedApplication) -> list[str]:
    texts = [f"survives: {application.survives}"] if application.survives else []
    if application.rto_s is not None:
        texts.append(f"rto {wording.duration(application.rto_s)}")
    texts += (f"rpo {wording.duration(seconds)} ({name})" for name, seconds in application.rpo_s.items())
    return texts or ["none set"]


def forecast_groups(application: AuditedApplication) -> list[tuple[LossAnswer, str]]:
    """For each answer, worst first: its first loss, and a sentence about all of its losses."""
    by_answer: dict[str, list[LossAnswer]] = {}
    for loss in application.forecast:
        by_answer.setdefault(loss.answer, []).append(loss)
    groups = []
    for losses in by_answer.values():
        # People ask about regions first.
        losses.sort(key=lambda loss: loss.domain.partition("/")[0] != "region")
        first, times = losses[0], [loss.recovery_s for loss in losses if loss.recovery_s is not None]
        text = f"Loss of {join_abbreviated((loss.domain for loss in losses), 3)}"
        if len(times) == len(losses):
            text += f": served again within about {wording.duration(max(times))}"
        elif first.why:
            text += f". For {first.domain}: {first.why}" if losses[1:] else f": {first.why}"
        groups.append((first, text.rstrip(".") + "."))
    return groups


def drill_details(drill: LastDrill) -> str:
    text = f"{drill.at:%Y-%m-%d}{'' if drill.in_period else ', before this period'}, {drill.domain}"
    return f"{text}: {measurement(drill.recovery)}" if drill.recovery else text


def measurement(result: ObjectiveResult) -> str:
    """For example `3 min 21 s, rto 3 min missed`."""
    against = f", {result.objective} {wording.promised(result)} {wording.result(result)}"
    return wording.total(result) + against * (result.promised_s is not None)


def objective_line(result: ObjectiveResult) -> str:
    measured = f": {wording.total(result)}" if result.total_s is not None else ""
    return f"{result.objective} of {result.subject} ({wording.promised(result)}) {wording.result(result)}{measured}"


def effect(incident: AuditedIncident) -> str:
    names = f" ({join_abbreviated(incident.applications)})" if incident.applications else ""
    return f"{incident.effect}{names}.{' The incident is still open.' if incident.is_open else ''}"
