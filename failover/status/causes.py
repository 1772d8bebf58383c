"""Groups conditions into causes, so that one fault is reported once.

A lost region is one cause. Its silent vantage, its etcd member and the missing replicas are symptoms. Every condition that
pages or warns is the lead or a symptom of exactly one cause; `attribution.py` decides of which.
"""

from collections.abc import Iterable, Mapping, Sequence

from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type
from failover.status.attribution import FaultAttribution, ScopedCondition
from failover.status.cause_texts import (
    REQUESTS_FAIL,
    CauseFacts,
    advice_for,
    clauses_of,
    is_cluster_loss,
    summary_of,
)
from failover.status.condition import Condition, Rank, Severity, Shown
from failover.status.conditions import SEVERITIES
from failover.status.document import Status
from failover.status.kind import CausePart, PersonNeeded
from failover.status.missing_replicas import has_clients, is_about_capacity, missing_replicas
from failover.status.outages import MOVES_AWAY, lost_providers
from failover.status.scopes import Scopes
from failover.status.times import seconds_of

CAPACITY_RULES = ("capacity-floor", "no-target")
"""The rules that refuse a move because the other clusters cannot take its replicas."""
PLANNED_WAITS = ("approval", "recommended", "step-asks", "restore-waits")


@value_type
class IncidentCause:
    """One fault, with the conditions that it explains."""

    key: str
    """Stays the same over retries and changes of verdict: `region/north`, `application/shop`, `zone/example`."""
    lead: Condition
    symptoms: tuple[Condition, ...] = ()
    severity: Severity
    """The worst of its conditions."""
    summary: str
    """One line with the evidence, without a full stop."""
    clauses: tuple[str, ...] = ()
    """The parts of the summary: the fault, then its consequences."""
    doing: str = ""
    """What automation does or waits for, in whole sentences."""
    command: str = ""
    """The best next command."""
    runbook: str
    """The file in `runbooks/`, without `.md`."""
    since: str | None = None
    applications: tuple[str, ...] = ()
    clusters: tuple[str, ...] = ()
    regions: tuple[str, ...] = ()
    decision: str = ""
    """A stable key for what a person must decide now; "" if nothing pages, or automation can end it alone."""
    blocks_failover: bool = False
    """Clients cannot be moved until a person acts."""
    blocked_by: str = ""
    """The key of another cause that keeps its clients from moving."""
    planned_wait: bool = False
    """What blocks the failover is only the application's mode, or a question, which leaves the decision to a person."""
    lacks_replicas: bool = False
    """Replicas cannot start or cannot be placed, and the summary says so."""

    @property
    def conditions(self) -> tuple[Condition, ...]:
        return (self.lead, *self.symptoms)

    @property
    def rank(self) -> Rank:
        return min(one.rank for one in self.conditions)


def causes_of(status: Status, conditions: Sequence[Condition]) -> list[IncidentCause]:
    """The causes to show. The regions of a lost provider are one cause, unless they need different commands."""
    causes, shown = causes_by_region(status, conditions), list[IncidentCause]()
    for cause in causes:
        together = lost_together(status, cause, causes)
        if len({(other.command, other.lead.rank) for other in together}) > 1:
            shown.append(cause)
        elif cause is together[0]:
            shown.append(as_one_cause(status, together))
    return shown


def lost_together(
    status: Status, cause: IncidentCause, causes: Sequence[IncidentCause]
) -> list[IncidentCause]:
    """The losses of all regions of the cause's provider, if that is lost as a whole; otherwise only the cause."""

    def lies_in(other: IncidentCause, clusters: set[str]) -> bool:
        return is_cluster_loss(other.lead) and bool(other.clusters) and clusters.issuperset(other.clusters)

    for clusters in lost_providers(status).values() if is_cluster_loss(cause.lead) else ():
        if lies_in(cause, clusters):
            return [other for other in causes if lies_in(other, clusters)]
    return [cause]


def as_one_cause(status: Status, together: Sequence[IncidentCause]) -> IncidentCause:
    """Joins causes that were `lost_together`. The most urgent one lends its key, its state and its advice."""
    if len(together) == 1:
        return together[0]
    first = min(together, key=lambda cause: (cause.lead.rank, not cause.decision, cause.key))
    provider = next(
        cluster["provider"] for cluster in status["clusters"] if cluster["name"] in first.clusters
    )
    regions = _sorted(region for cause in together for region in cause.regions)
    place = f"provider {provider} ({join_abbreviated(regions, 3)})"
    fault = first.clauses[0].replace(first.lead.subject.replace("/", " "), place, 1)
    clauses = (fault, *dict.fromkeys(clause for cause in together for clause in cause.clauses[1:]))
    return replace(
        first,
        symptoms=tuple(other for cause in together for other in cause.conditions if other is not first.lead),
        severity=min((cause.severity for cause in together), key=SEVERITIES.index),
        summary=summary_of(clauses),
        clauses=clauses,
        since=min(filter(None, (cause.since for cause in together)), key=seconds_of, default=None),
        applications=_sorted(name for cause in together for name in cause.applications),
        clusters=_sorted(name for cause in together for name in cause.clusters),
        regions=regions,
        blocks_failover=any(cause.blocks_failover for cause in together),
    )


def causes_by_region(status: Status, conditions: Sequence[Condition]) -> list[IncidentCause]:
    """The causes of all conditions that page or warn, the newest serious one first, but after the cause that blocks it.

    Incidents and pages follow these, because each region of a lost provider recovers and fails back by itself.
    """
    relevant = [one for one in conditions if one.severity is not Severity.INFO]
    if not relevant:
        return []
    scopes = Scopes(status)
    scoped = [(one, scopes.of(one)) for one in relevant]
    faults = FaultAttribution(status, scoped)
    hints = {one.subject: one.commands for one in conditions if one.code == "badly-served"}
    groups: dict[str, list[ScopedCondition]] = {}
    for pair in scoped:
        groups.setdefault(faults.key_of(*pair), []).append(pair)
    found = sorted((_cause(status, faults, key, group, hints) for key, group in groups.items()), key=_urgency)
    by_key = {one.key: _with_blocker(status, one, found) for one in found}
    order = dict.fromkeys(key for one in by_key.values() for key in (one.blocked_by, one.key))
    return [by_key[key] for key in order if key in by_key]


def _with_blocker(status: Status, cause: IncidentCause, causes: Sequence[IncidentCause]) -> IncidentCause:
    """If the cause's move is refused for lack of capacity, an API server that fails in another of its clusters blocks it."""
    if cause.blocked_by or status.get("refusing_rules", {}).get(cause.command) not in CAPACITY_RULES:
        return cause
    blockers = (
        one.key
        for one in causes
        if one.lead.kind.part is CausePart.API_SERVER
        and set(one.clusters).difference(cause.clusters)
        and set(one.applications).intersection(cause.applications)
    )
    return replace(cause, blocked_by=next(blockers, ""))


def _urgency(cause: IncidentCause) -> tuple[int, float]:
    """Outages come first, then decisions, then faults that spare clients. A loss that has been failed over follows them."""
    settled = cause.lead.rank is Rank.MOVED and cause.rank > Rank.FAILING
    tiers = (
        cause.rank is Rank.OUTAGE or cause.blocks_failover,
        cause.rank <= Rank.FAILING or bool(cause.decision),
        cause.rank is Rank.VERDICT and not settled,
        cause.severity is Severity.PAGE,
    )
    return tiers.index(True) if any(tiers) else len(tiers) + cause.rank, -seconds_of(cause.since)


def _cause(
    status: Status,
    faults: FaultAttribution,
    key: str,
    group: Sequence[ScopedCondition],
    hints: Mapping[str, tuple[str, ...]],
) -> IncidentCause:
    own = [
        pair for pair in group if pair[0].kind.part < CausePart.DRIFT and faults.home(*pair) == key
    ] or group
    lead = min(
        (one for one, _ in own), key=lambda one: (one.kind.part, SEVERITIES.index(one.severity), one.rank)
    )
    symptoms = tuple(one for one, _ in group if one is not lead)
    direct = [pair for pair in group if pair[0] is lead or pair[0].kind.part <= CausePart.API_SERVER]
    applications = _sorted(name for _, scope in direct for name in scope.applications)
    clusters = faults.clusters_of(key, direct)
    zone = next(
        (
            faults.blocked[name]
            for name in applications
            if name in faults.blocked and name in faults.failing and name not in faults.everywhere
        ),
        "",
    )
    facts = CauseFacts(
        key=key,
        lead=lead,
        symptoms=symptoms,
        request=_request(lead, symptoms, retries=bool(zone) or _retries_after_refusal(status, applications)),
        applications=applications,
        clusters=clusters,
        everywhere=any(key == f"application/{name}" for name in faults.everywhere),
        overloaded=tuple(name for name, lost in faults.overloaded.items() if lost == key),
        zone=zone,
        drains=tuple(one for name in clusters for one in hints.get(name, ())),
        missing=missing_replicas(status, applications, clusters)
        if is_cluster_loss(lead) or lead.code == "not-ready"
        else None,
    )
    severity = min((one.severity for one, _ in group), key=SEVERITIES.index)
    advice, clauses = advice_for(status, facts), clauses_of(status, facts)
    return IncidentCause(
        key=key,
        lead=lead,
        symptoms=symptoms,
        severity=severity,
        summary=summary_of(clauses),
        clauses=clauses,
        doing=advice.doing,
        command=advice.command,
        runbook=advice.runbook,
        since=min(filter(None, (one.since for one, _ in direct)), key=seconds_of, default=None)
        or _failing_since(status, facts),
        applications=applications,
        clusters=clusters,
        regions=_sorted(one["region"] for one in status["clusters"] if one["name"] in clusters),
        decision=_decision(facts) if severity is Severity.PAGE else "",
        blocks_failover=_blocks_failover(status, facts, faults),
        blocked_by=zone if lead.kind.part in REQUESTS_FAIL else "",
        planned_wait=bool(facts.request and facts.request.code in PLANNED_WAITS) and not _is_held(facts),
        lacks_replicas=facts.missing is not None,
    )


def _retries_after_refusal(status: Status, applications: Sequence[str]) -> bool:
    """Whether automation only waits for its next attempt, after a zone has refused the last one."""
    rules = {one["code"] for one in status["refusals"] if one["application"] in ("", *applications)}
    runs = (
        one
        for one in reversed(status["runs"])
        if one["run_kind"] in MOVES_AWAY and not set(applications).isdisjoint(one["applications"])
    )
    return rules <= {"retry-later", "no-writer"} and next(
        (bool(one.get("refused_by")) and one["actor"] == "automation" for one in runs), False
    )


def _request(lead: Condition, symptoms: Sequence[Condition], *, retries: bool) -> Condition | None:
    """The condition that asks a person for the most specific decision. `retries`: the move has failed only because of DNS."""
    asking = [
        one
        for one in (lead, *symptoms)
        if (
            one.kind.person is PersonNeeded.SEPARATELY
            or (one.kind.person is PersonNeeded.ALWAYS and not retries)
        )
        and one.shown is not Shown.NOWHERE
        if one.severity is Severity.PAGE or one.kind.severity is Severity.WARN
    ]
    return min(
        asking,
        key=lambda one: (
            one.kind.person is PersonNeeded.ALWAYS,
            one.kind.part is not CausePart.RESPONSE,
            one.shown is not Shown.TASK,
        ),
        default=None,
    )


def _decision(facts: CauseFacts) -> str:
    request = facts.request
    if request is not None and request.kind.person is PersonNeeded.SEPARATELY:
        if request.kind.part is CausePart.DATABASE:
            return f"{request.kind.runbook}/{request.subject.partition('@')[0]}"
        return "/".join(request.key)
    if (
        request is not None
        or facts.everywhere
        or facts.overloaded
        or facts.lead.kind.person is not PersonNeeded.NEVER
    ):
        return f"repair/{facts.key}"
    return ""


def _is_held(facts: CauseFacts) -> bool:
    return any(one.rank in (Rank.HELD, Rank.JOURNAL, Rank.PAUSED) for one in (facts.lead, *facts.symptoms))


def _blocks_failover(status: Status, facts: CauseFacts, faults: FaultAttribution) -> bool:
    if facts.lead.kind.part is CausePart.ZONE:
        return facts.key == facts.zone
    if _is_held(facts):
        return bool(faults.failing.keys() - faults.everywhere)
    if (
        facts.request is None
        or facts.everywhere
        or facts.overloaded
        or faults.failing.keys().isdisjoint(facts.applications)
    ):
        return False
    if facts.missing and is_about_capacity(status, facts.request, facts.clusters):
        # Once the clients have moved, only replicas are missing.
        return facts.request.shown is Shown.TASK and has_clients(status, facts.clusters)
    return facts.request.shown is Shown.TASK and facts.request.kind.part in (
        CausePart.RESPONSE,
        CausePart.DATABASE,
    )


def _failing_since(status: Status, facts: CauseFacts) -> str | None:
    if facts.lead.kind.part > CausePart.CLIENTS or facts.lead.kind.part is CausePart.DATABASE:
        return None
    failures = (
        one
        for row in status["applications"]
        if row["name"] in facts.applications
        for one in row.get("failures", ())
    )
    return min(
        (one["since"] for one in failures if one["cluster"] in facts.clusters or not facts.clusters),
        key=seconds_of,
        default=None,
    )


def _sorted(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(set(names)))
