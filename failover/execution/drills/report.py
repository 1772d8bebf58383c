"""Collects the data for a drill's report. Journal entries after the drill's last are ignored, so the report is reproducible."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from enum import StrEnum

from failover.execution.drills.fold import DrillHistory, DrillRecord, fold_drills
from failover.execution.drills.keep_alive import KEEP_ALIVE_ADVICE, summarize_kept
from failover.execution.drills.standby import unproven_standbys
from failover.model.codec import later
from failover.model.drills import (
    DrillBegan,
    DrilledStep,
    DrillEnded,
    DrillMeasured,
    DrillMethod,
    DrillOutcome,
    DrillTurned,
    IncidentMeasured,
    Lag,
    Recovery,
    Requests,
    Span,
    UnprovenApplication,
)
from failover.model.journal import JournalEntry
from failover.model.kept_connections import KeptRequests
from failover.model.text import capitalised, counted, join_abbreviated
from failover.model.values import replace, value_type

UNDER_WAY, INCIDENT = "under way", "incident"
SAME_LOSS = timedelta(minutes=1)
"""Each run dates a loss by its own first failed probe, so two dates of one loss differ by less than this."""


class PassWithoutMove(StrEnum):
    """The outcome shown for a passed drill that must not suggest that traffic moved."""

    PLAN = "only planned"
    STANDBY = "standby started"


NOT_RECORDED = KeptRequests(
    unmeasured=(
        (
            "the journal has no request counts for these connections, for example "
            "because older vantages or controllers ran the drill"
        ),
    )
)


@value_type
class ObjectiveResult:
    """Compares an application's `rto` or a database's `rpo` (`promised_s`) with what was measured.

    `total_s`, the value that is compared, is `measured_s` (None if unknown) plus the predicted detection time `predicted_s`.
    `at_most` marks an upper bound. `kept` says whether the objective was met, and is None without an objective or measurement.
    `last` is the previous drill's result. `tested` is false if a drill left the application out, and `note` then says why.
    """

    subject: str
    objective: str
    promised_s: float | None
    measured_s: float | None
    total_s: float | None
    kept: bool | None
    predicted_s: float = 0.0
    at_most: bool = False
    note: str = ""
    last: ObjectiveResult | None = None
    tested: bool = True


@value_type
class PastDrillOrIncident:
    """A past drill, or a real run with the `outcome` `incident`. `worst`: an unknown recovery, or else the slowest relative to its
    `rto`.
    """

    id: str
    at: datetime
    domain: str
    outcome: str
    sentence: str
    worst: ObjectiveResult | None


@value_type
class DrillReport:
    """Everything that the report of one drill shows.

    * `outcome` is `under way` until the drill has ended. `home` says that it has failed back.
    * `result` is the outcome for people: `passed for 1 of 2 applications` if some were not tested or not proven.
    * `promises` are the `rto` and `rpo` objectives with their results.
    * `requests` is None if none were counted. `stop_at` is the percentage that may fail.
    * `kept_connections` counts requests on keep-alive connections. It is None if the drill moved no clients, or is under way
    without a failure on them. `remedy` advises on such failures, or is empty.
    * `not_proven` lists applications that took part without evidence that they serve; `unproven` describes the drill's limits.
    * `year` lists the drills and incidents since `year_from`.
    * `hash` is that of the journal entry `last_entry`.
    """

    id: str
    name: str
    fleet: str
    domain: str
    how: DrillMethod
    outcome: str
    result: str
    verdict: str
    home: bool
    began_at: datetime
    ended_at: datetime | None
    promises: tuple[ObjectiveResult, ...]
    not_proven: tuple[UnprovenApplication, ...]
    requests: Requests | None
    last_requests: Requests | None
    kept_connections: KeptRequests | None
    last_kept_connections: KeptRequests | None
    remedy: str
    stop_at: float
    spans: tuple[Span, ...]
    year_from: datetime
    year: tuple[PastDrillOrIncident, ...]
    unproven: tuple[str, ...]
    actor: str
    reason: str
    generation: str
    runs: tuple[str, ...]
    changes: int
    first_entry: int
    last_entry: int
    hash: str
    steps: tuple[DrilledStep, ...] = later(())


def drill_report(entries: Sequence[JournalEntry], drill: str) -> DrillReport:
    """Build the report of the drill with this id. `entries`: the journal entries whose `run` is `DRILLS`, including the drill's
    first.
    """
    history = _history_until(entries, drill)
    record = next(one for one in history.drills if one.id == drill)
    began, ended = record.began, record.ended
    earlier = [one for one in history.drills if one.first_entry < record.first_entry and one.ended]
    last = {(one.subject, one.objective): one for past in earlier for one in drill_objectives(past)}
    objectives = tuple(
        replace(one, last=last.get((one.subject, one.objective))) for one in drill_objectives(record)
    )
    year, month = divmod(record.began_at.year * 12 + record.began_at.month - 12, 12)
    year_from = datetime(year, month + 1, 1, tzinfo=UTC)
    kept = _keep_alive_requests(record)
    return DrillReport(
        id=drill,
        name=began.drill.name,
        fleet=began.fleet,
        domain=began.domain,
        how=began.drill.how,
        outcome=outcome_of(record),
        result=result_of(record),
        verdict=f"{capitalised(result_of(record))}: {drill_summary(record).rstrip('.')}.",
        home=ended is not None and ended.home,
        began_at=record.began_at,
        ended_at=record.ended_at,
        promises=(*objectives, *_untested_objectives(record, last)),
        not_proven=tuple(unproven_standbys(record.measured.standbys))
        if record.measured and began.standbys
        else began.not_proven,
        requests=_requests(record),
        last_requests=next(filter(None, map(_requests, reversed(earlier))), None),
        kept_connections=kept,
        last_kept_connections=next(filter(None, map(_keep_alive_requests, reversed(earlier))), None),
        remedy=KEEP_ALIVE_ADVICE if kept is not None and kept.failed else "",
        stop_at=began.drill.stop_at,
        spans=ended.spans if ended else (),
        year_from=year_from,
        year=tuple(
            sorted((one for one in _past_events(history) if one.at >= year_from), key=lambda one: one.at)
        ),
        unproven=tuple(_describe_limitations(record, objectives)),
        actor=began.actor,
        reason=began.reason,
        generation=began.generation,
        runs=ended.runs if ended else (),
        changes=ended.changes if ended else 0,
        first_entry=record.first_entry,
        last_entry=record.last_entry,
        hash=record.hash,
        steps=ended.steps if ended else (),
    )


def _history_until(entries: Sequence[JournalEntry], drill: str) -> DrillHistory:
    last = 0
    for one in entries:
        if (
            isinstance(one.entry, DrillBegan | DrillMeasured | DrillTurned | DrillEnded)
            and one.entry.id == drill
        ):
            last = one.sequence
            if isinstance(one.entry, DrillEnded):
                break
    return fold_drills(one for one in entries if one.sequence <= last)


def outcome_of(record: DrillRecord) -> str:
    return str(record.outcome or UNDER_WAY)


def result_of(record: DrillRecord) -> str:
    """The outcome, with a count if the drill passed without showing that every application in its domain recovers."""
    if record.outcome is not DrillOutcome.PASSED or record.measured is None:
        return outcome_of(record)
    began, measured = record.began, record.measured
    unproven = unproven_standbys(measured.standbys) if began.standbys else began.not_proven
    without_proof = {entry.application for entry in unproven}
    without_proof.update(entry.application for entry in measured.not_tested)
    if not without_proof:
        return outcome_of(record)
    proven = {recovery.application for recovery in measured.recoveries}
    proven.update(standby.application for standby in measured.standbys)
    proven -= without_proof
    result = f"passed for {len(proven)} of {counted(len(proven) + len(without_proof), 'application')}"
    checked = {step.application for step in (record.ended.steps if record.ended else ()) if step.stands_for}
    if checked == without_proof and not proven:
        return f"passed for the backups of {counted(len(checked), 'application')}"
    return f"{result}, and for the backups of {len(checked)}" if checked else result


def drill_summary(record: DrillRecord) -> str:
    """The reason for the drill's outcome, or its progress so far."""
    if (ended := record.ended) is not None:
        unsaid = ended.outcome is DrillOutcome.PASSED and ended.requests.asked and ended.kept is None
        return f"{ended.sentence}; {summarize_kept(None)}" if unsaid else ended.sentence
    if record.began.drill.how is DrillMethod.STANDBY:
        return f"{'stopping' if record.has_result else 'checking'} the standby in {record.began.domain}"
    if record.turned is not None:
        return f"the drill is stopping early and failing back, because {record.turned.reason}"
    return (
        f"clients have left {record.began.domain}" if record.measured else f"draining {record.began.domain}"
    )


def objective_results(recoveries: Sequence[Recovery], lags: Sequence[Lag]) -> tuple[ObjectiveResult, ...]:
    """The objectives and results of a drill or a real incident."""
    times = (
        ObjectiveResult(
            subject=one.application,
            objective="rto",
            promised_s=one.rto_s,
            measured_s=one.seconds,
            total_s=one.total_s and round(one.total_s, 1),
            kept=one.kept,
            predicted_s=one.predicted_s,
            at_most=one.at_most,
            note=one.note,
        )
        for one in recoveries
    )
    behind = (
        ObjectiveResult(
            subject=one.database,
            objective="rpo",
            promised_s=one.rpo_s,
            measured_s=one.seconds,
            total_s=one.seconds,
            kept=one.kept,
        )
        for one in lags
    )
    return (*times, *behind)


def drill_objectives(record: DrillRecord) -> tuple[ObjectiveResult, ...]:
    """A drill's objectives and results. Empty if the drill was never measured, because its database switchover may not have
    happened.
    """
    return objective_results(record.measured.recoveries, record.began.lags) if record.measured else ()


def _untested_objectives(
    record: DrillRecord, last: Mapping[tuple[str, str], ObjectiveResult]
) -> Iterator[ObjectiveResult]:
    for untested in record.not_tested:
        yield ObjectiveResult(
            subject=untested.application,
            objective="rto",
            promised_s=untested.rto_s,
            measured_s=None,
            total_s=None,
            kept=None,
            note=untested.reason,
            last=last.get((untested.application, "rto")),
            tested=False,
        )


def _requests(record: DrillRecord) -> Requests | None:
    last = record.ended or record.measured
    return last.requests if last is not None and (last.requests.asked or last.requests.unknown) else None


def _keep_alive_requests(record: DrillRecord) -> KeptRequests | None:
    if record.ended is None:
        return record.measured.kept if record.measured else None
    return record.ended.kept or (NOT_RECORDED if _requests(record) else None)


def _worst_recovery(objectives: Sequence[ObjectiveResult]) -> ObjectiveResult | None:
    def badness(one: ObjectiveResult) -> tuple[bool, float, float]:
        seconds = one.total_s or 0.0
        return one.total_s is None, seconds / one.promised_s if one.promised_s else 0.0, seconds

    return max((one for one in objectives if one.objective == "rto"), key=badness, default=None)


def _past_events(history: DrillHistory) -> Iterator[PastDrillOrIncident]:
    for one in history.drills:
        yield PastDrillOrIncident(
            id=one.id,
            at=one.began_at,
            domain=one.began.domain,
            outcome=PassWithoutMove[one.began.drill.how.name].value
            if not one.began.drill.how.moves_clients and one.outcome == "passed"
            else outcome_of(one),
            sentence=drill_summary(one),
            worst=_worst_recovery(drill_objectives(one)),
        )
    for real in _one_for_each_loss(history.incidents):
        objectives = objective_results(real.recoveries, real.lags)
        yield PastDrillOrIncident(
            id=real.run,
            at=real.began_at,
            domain=real.domain,
            outcome=INCIDENT,
            sentence=summarize_objectives(objectives),
            worst=_worst_recovery(objectives),
        )


def _one_for_each_loss(incidents: Sequence[IncidentMeasured]) -> list[IncidentMeasured]:
    """Joins the measurements of runs that answered the same loss, such as automation's and then a person's."""
    losses: list[IncidentMeasured] = []
    for measured in incidents:
        last = losses[-1] if losses else None
        if last and last.domain == measured.domain and abs(measured.began_at - last.began_at) <= SAME_LOSS:
            remeasured = {recovery.application for recovery in measured.recoveries}
            earlier = (recovery for recovery in last.recoveries if recovery.application not in remeasured)
            losses[-1] = replace(
                last, recoveries=(*earlier, *measured.recoveries), lags=(*last.lags, *measured.lags)
            )
        else:
            losses.append(measured)
    return losses


def incident_of(entries: Sequence[JournalEntry], run: str) -> IncidentMeasured | None:
    """The measurement of a run that answered a real loss, however old."""
    found = (one.entry for one in entries if isinstance(one.entry, IncidentMeasured))
    return next((one for one in found if one.run == run), None)


def summarize_objectives(objectives: Sequence[ObjectiveResult]) -> str:
    """A one-sentence summary of the objectives. An unknown result does not count as met."""
    made = [one for one in objectives if one.promised_s is not None]
    parts = [
        f"{word}: {join_abbreviated(names)}"
        for word, kept in (("objective missed", False), ("unknown", None))
        if (names := [f"{one.objective} of {one.subject}" for one in made if one.kept is kept])
    ]
    return "; ".join(parts) or ("all objectives were met" if made else "no `rto` or `rpo` objective was set")


def _describe_limitations(record: DrillRecord, objectives: Sequence[ObjectiveResult]) -> Iterator[str]:
    began, ended = record.began, record.ended
    if record.outcome is not None and not record.outcome.played:
        yield "The drill did not run, so it proves nothing."
        return
    if began.drill.how is DrillMethod.STANDBY:
        yield "No clients moved, so outage detection, DNS changes and the recovery time were not tested."
        yield "One replica of a workload does not show that the standby can carry the full load."
        if ended is not None and any(not step.stands_for for step in ended.steps):
            yield "A rehearsal shows that a step's Job can run, but not that it does its work in a real move."
        return
    if began.drill.how is DrillMethod.PLAN:
        yield (
            "Nothing moved, because this drill only made a plan. A plan does not show that pods start, "
            "DNS records change or clients follow, nor how long that takes."
        )
        yield "The drill caused no outage, so outage detection was not tested."
        return
    yield (
        "A drill causes no outage, so outage detection is not tested. The "
        "detection time is predicted from the policy's timings."
    )
    if record.measured is None:
        yield (
            "The drill "
            f"{'ended before recovery was measured' if ended else 'has not measured recovery yet'}, "
            "so it does not show that any objective is met."
        )
    else:
        yield (
            f"{began.domain} kept running until clients had left it. In a real outage, "
            "their requests would fail until they had moved."
        )
    if began.drill.how is DrillMethod.TRAFFIC:
        yield (
            f"The replicas in {began.domain} kept running, so the drill does not show "
            "that the applications work without those replicas."
        )
    if began.drill.applications:
        yield (
            f"Only {join_abbreviated(began.drill.applications)} took part. The drill did not test whether "
            "there is enough capacity for the other applications."
        )
    for sentence in began.stays:
        yield f"Not moved: {sentence}."
    if switched := [one.subject for one in objectives if one.objective == "rpo"]:
        yield (
            f"The drill moved database {join_abbreviated(switched)} by a planned switchover. It did not "
            "test promoting a standby database after the writer has failed."
        )
    if proxied := [one.subject for one in objectives if one.at_most]:
        yield (
            f"It is unknown which cluster serves the requests for {join_abbreviated(proxied)}, for example "
            "because of a proxy. The recovery time is an upper bound."
        )
    if unknown := [one.subject for one in objectives if one.measured_s is None]:
        yield f"No measurement exists for {join_abbreviated(unknown)}."
    yield (
        "Vantages look up the DNS name through a resolver. A client that caches a "
        "DNS answer beyond its TTL moves later than measured."
    )
    kept = _keep_alive_requests(record)
    if kept is None or kept.failed is None or kept.unmeasured:
        yield (
            "The drill says nothing about keep-alive connections that it did not measure: "
            "their requests may have failed until the failback."
        )
    if kept is not None and kept.failed is not None:
        yield (
            "The measured keep-alive connections sent the application's check, and were opened as the drill "
            "began. Later connections, streams and WebSockets may last longer."
        )
        yield (
            "Connections that clients opened to the other clusters during the drill were not measured. Such a connection "
            "breaks if the failback empties its cluster after too short a `connectionDrain`."
        )
