"""Lists the active alerts: the pages of incidents and forecasts, the warnings that no page covers, and news of drills."""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from failover.execution.guards.rules import unexplained_overrides
from failover.model.drills import DrillMethod, DrillOutcome
from failover.model.text import join_abbreviated, one_line
from failover.model.values import replace
from failover.paging.alert import (
    DECISION_CODES,
    INCIDENT,
    MORE,
    SENTENCE_MAX,
    PagingAlert,
    alert_for_condition,
    alert_key,
)
from failover.paging.forecast_pages import forecast_pages, has_open_incident
from failover.paging.incident_pages import UNCONFIRMED_AFTER_S, incident_pages
from failover.status.causes import IncidentCause
from failover.status.condition import Condition, Severity
from failover.status.conditions import SEVERITIES
from failover.status.document import Status
from failover.status.kind import CausePart
from failover.status.scopes import Scopes
from failover.status.suggested_commands import suggest_commands
from failover.status.times import seconds_of

RESTART_CODES = frozenset(
    {"store-member", "standby", "vantage-silent", "loss-unseen", "unknown", "not-judged", "no-dissent"}
)
"""Each restart of a controller causes these. Unless they page, they are sent only after `RESTART_S`."""
RESTART_S = 300.0
NEVER_SENT = frozenset({"moving", "leader.lost", "drill", "drill-failed", "suspension-waits"})
"""Conditions without an alert of their own.

The incident covers `moving`, and a drill's `EVENT_CODES` covers the two drill codes. `leader.lost` ends when its controller leads
again, and becomes `no-controller` if none does. The page about the failure says why a suspension waits.
"""
MINOR_AFTER_S = 15.0
KEYS_PER_CODE = 10


def active_alerts(
    status: Status,
    conditions: Sequence[Condition],
    causes: Sequence[IncidentCause],
    opened: Collection[PagingAlert],
) -> list[PagingAlert]:
    """Return the currently active alerts. `opened`: alerts that were sent and are not yet resolved."""
    keys = {one.key for one in opened}
    pages = incident_pages(status, causes, opened)
    alerts = [
        *pages,
        *forecast_pages(status, conditions, opened),
        *_minor_alerts(status, conditions, causes, pages),
    ]
    return [
        _with_runnable_commands(status, one) if one.begins_after_s is not None or one.key in keys else one
        for one in (*_limit_per_code(alerts, keys), *_drill_notifications(status))
    ]


def _minor_alerts(
    status: Status,
    conditions: Sequence[Condition],
    causes: Sequence[IncidentCause],
    pages: Sequence[PagingAlert],
) -> Iterator[PagingAlert]:
    """Yield warnings and notes. A condition that has become worse keeps its former alert open."""
    scopes = Scopes(status)
    cause_of = {one.key: cause for cause in causes for one in cause.conditions}
    lost = {region for one in pages if one.code == INCIDENT for region in one.regions}
    for one in conditions:
        if one.code in NEVER_SENT:
            continue
        scope = scopes.of(one)
        follows = one.kind.part in (CausePart.DRIFT, CausePart.REPLICAS, CausePart.AFTERMATH)
        covered = lost and (lost.issuperset(scope.regions) if scope.regions else follows)
        alert = alert_for_condition(one, scope.applications)
        covered = covered or (one.kind.forecast and has_open_incident(status, alert))
        if one.severity is not Severity.PAGE:
            yield replace(
                alert, begins_after_s=None if covered else _minor_delay_s(one, cause_of.get(one.key))
            )
        for lesser in SEVERITIES[SEVERITIES.index(one.severity) + 1 :]:
            key = alert_key(one.code, one.subject, lesser)
            yield replace(alert, key=key, severity=lesser.value, begins_after_s=None)


def _minor_delay_s(condition: Condition, cause: IncidentCause | None) -> float | None:
    """A warning waits for the page that its cause may soon send."""
    if cause is not None and cause.severity is Severity.PAGE:
        return None
    if condition.code in RESTART_CODES:
        return RESTART_S
    may_page = cause is not None and cause.lead.code in ("loss", "clients-fail")
    return UNCONFIRMED_AFTER_S if may_page and condition.code != "suspended" else MINOR_AFTER_S


def _with_runnable_commands(status: Status, alert: PagingAlert) -> PagingAlert:
    """Return the alert with only the commands that can run now. Its details say what the other commands wait for, and explain each
    override.
    """
    offers = suggest_commands(status, alert.commands, seconds_of(status["at"]))
    later = [one.sentence for one in offers if one.unless]
    rules = unexplained_overrides(alert.commands, " ".join(alert.details))
    return replace(
        alert,
        commands=tuple(one.command for one in offers if not one.unless) or ("failover status",),
        details=tuple(dict.fromkeys((*alert.details, *later, *rules))),
    )


def _drill_notifications(status: Status) -> Iterator[PagingAlert]:
    """Yield notifications for the start and end of each drill. A refused manual drill gets none, because the person has seen the
    refusal.
    """
    if (drills := status.get("drills")) is None:
        return
    for one in (*drills["recent"], *filter(None, [drills["under_way"]])):
        outcome, what = one["outcome"], f"Drill {one['name']} of {one['domain']}"
        played = outcome is None or DrillOutcome(outcome).played
        does = (
            "starts a standby and stops it again"
            if one["how"] == DrillMethod.STANDBY
            else "moves traffic away and then back"
        )
        began = PagingAlert(
            key=f"drill/{one['id']}/began",
            code="drill-began",
            subject=one["name"],
            severity=Severity.INFO.value,
            title=f"{what} has begun",
            since=one["began_at"],
            details=(
                f"{one['actor']} started this drill. This is not an outage: the drill {does} automatically.",
            ),
            commands=("failover status", "failover drill stop"),
            applications=tuple(one["applications"]),
            runbook="drill",
        )
        if played and one["how"] != DrillMethod.PLAN:
            yield began
        if outcome is not None and (played or one["actor"].startswith("schedule/")):
            yield replace(
                began,
                key=f"drill/{one['id']}/ended",
                code="drill-ended",
                severity=(Severity.INFO if outcome == DrillOutcome.PASSED else Severity.WARN).value,
                title=f"{what} {'' if outcome in ('passed', 'failed') else 'was '}{outcome}",
                since=one["ended_at"],
                details=(one_line(f"Reason: {one['sentence']}.", SENTENCE_MAX),),
                commands=(f"failover drill report {one['id']}",),
            )


def _limit_per_code(alerts: Sequence[PagingAlert], opened: set[str]) -> Iterator[PagingAlert]:
    """Limit the alerts per code. For example, a thousand clusters with the same problem get ten alerts, plus one for the rest."""
    counts = Counter((one.code, one.severity) for one in alerts if one.key in opened)
    rest: dict[tuple[str, str], list[PagingAlert]] = {}
    for one in alerts:
        kind = (one.code, one.severity)
        if one.key in opened or one.begins_after_s is None or one.code in (INCIDENT, *DECISION_CODES):
            yield one
        elif counts[kind] < KEYS_PER_CODE:
            counts[kind] += 1
            yield one
        else:
            rest.setdefault(kind, []).append(one)
    for (code, severity), more in rest.items():
        yield replace(
            more[0],
            key=alert_key(code, MORE, Severity(severity)),
            subject="",
            title=f"{len(more)} more like this: {more[0].title}",
            details=(f"Affected: {join_abbreviated(one.subject for one in more)}.",),
            applications=tuple(sorted({name for one in more for name in one.applications})),
            regions=(),
            incident="",
            cause="",
        )
