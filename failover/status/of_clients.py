"""Derives the condition `clients-fail`, which reports that requests to an application fail, whatever the cause.

If only replica counts suggest that, and the checks pass, it says so, and is no outage.
"""

from collections.abc import Iterator, Mapping

from failover.model.service import VERDICT_CAUSES
from failover.model.suspension_waits import SuspensionWaitCause
from failover.model.text import join_abbreviated
from failover.status.condition import DEFAULT, Condition, Rank, Severity
from failover.status.document import ApplicationRow, FailureRow, PlaceRow, Status
from failover.status.outages import (
    MOVES_AWAY,
    UNFINISHED_STATES,
    automation_hold,
    drain_may_hurt,
    move_command,
)
from failover.status.shortage_remedies import failback_remedy, shortage_remedy
from failover.status.suspension_rows import (
    SuspensionState,
)
from failover.status.suspension_texts import (
    SuspendedPlace,
    suspension_text,
)
from failover.status.times import seconds_of

REPORTED_ELSEWHERE = ("verdict", "no-replica")
"""Causes that the conditions `loss`, `dead-address` and `no-replicas` already report. An unconfirmed verdict ends no page."""
ENDS_BY_ITSELF = "old-answers"
"""The cause for cached DNS answers that still name a lost cluster. It never pages: the loss has paged, and nobody can shorten a
TTL.
"""
FAILURES_NAMED = 3
SAME_FAULT_S = 5.0
"""The checks of one fault begin to fail within this time."""
OTHERS_SEEN_S = 15.0
"""A fault that is everywhere shows in one cluster first, so no drain is offered for this long."""


def failing_client_conditions(status: Status) -> Iterator[Condition]:
    """One condition for each failing application. It warns at once, and pages after a minute."""
    regions = {one["name"]: one["region"] for one in status["clusters"]}
    for application in status["applications"]:
        # An endpoint can be known to be dead before any verdict, or without a probe.
        no_verdict = {("verdict", one["cluster"]) for one in application["clusters"] if one["serves"]}
        failures = [
            one
            for one in application.get("failures", ())
            if one["cause"] not in REPORTED_ELSEWHERE
            or one.get("pages")
            or (one["cause"], one["cluster"]) in no_verdict
        ]
        if not failures:
            continue
        name = application["name"]
        pages = any(one["lasting"] and one["cause"] != ENDS_BY_ITSELF for one in failures)
        clusters = join_abbreviated((one["cluster"] for one in failures if one["cluster"]), FAILURES_NAMED)
        causes = " ".join(_describe_failure(one, regions) for one in failures[:FAILURES_NAMED])
        if application.get("fails_everywhere"):
            clusters = "every cluster"
            causes = f"Every cluster that has clients fails alike: {failures[0]['sentence']}."
        causes += "".join(f" {text}" for text in _why_not_suspended(application)[:1])
        if why := _why_no_standby_serves(status, application):
            causes += f" Clients have not moved to a standby: {why}."
        commands = _move_commands(status, application)
        if remedy := shortage_remedy(status, application):
            commands.append(remedy.command)
        elif remedy := failback_remedy(status, application):
            causes += f"{remedy.advice} `{remedy.command}`."
            commands.insert(0, remedy.command)
        yield Condition.of(
            "clients-fail",
            name,
            sentence=f"Clients of {name} fail. {causes}",
            since=min(one["since"] for one in failures),
            commands=(*commands, f"failover explain {name}"),
            severity=DEFAULT if pages else Severity.WARN,
            rank=DEFAULT if pages or _continues_outage(application) else Rank.FAILING,
            where=f" in {clusters}" if clusters else "",
        )
    # These come last, because the first of two conditions with one key keeps its sentence.
    for application in status["applications"]:
        yield from _lacking_replica_conditions(status, application, regions)


def _lacking_replica_conditions(
    status: Status, application: ApplicationRow, regions: Mapping[str, str]
) -> Iterator[Condition]:
    """Pages after a minute too, because a few checks prove neither that every path works nor that the replicas bear the load."""
    if not (lacking := application.get("lacking_replicas")):
        return
    name, remedy = application["name"], shortage_remedy(status, application)
    where = " in " + join_abbreviated((row["cluster"] for row in lacking), FAILURES_NAMED)
    counts = " ".join(_describe_failure(row, regions) for row in lacking[:FAILURES_NAMED])
    yield Condition.of(
        "clients-fail",
        name,
        sentence=f"{name} passes its checks, but lacks replicas. {counts}",
        since=min(row["since"] for row in lacking),
        commands=(*([remedy.command] if remedy else []), f"failover explain {name}"),
        severity=DEFAULT if any(row["lasting"] for row in lacking) else Severity.WARN,
        rank=Rank.FAILING,
        summary=f"{name} passes its checks, but lacks replicas for its traffic{where}",
        where=where,
    )


def _continues_outage(application: ApplicationRow) -> bool:
    """Whether clients that were not moved fail beside a lost cluster, or after another failure. The end of the first fault
    must not turn OUTAGE into WARNING.
    """
    starts = [seconds_of(one["since"]) for one in application["failures"] if one["cause"] != ENDS_BY_ITSELF]
    if not starts:
        return False
    first = application.get("failing_since")
    return bool(first and min(starts) - seconds_of(first) >= SAME_FAULT_S) or any(
        not one["serves"] and one["wanted"] != 0 for one in application["clusters"]
    )


def _why_not_suspended(application: ApplicationRow) -> list[str]:
    return [
        suspension_text(SuspendedPlace(application["name"], place["cluster"], row))
        for place in application["clusters"]
        if (row := place.get("suspension")) and row["state"] == SuspensionState.WAITING
    ]


def _why_no_standby_serves(status: Status, application: ApplicationRow) -> str:
    """The reason why an adaptive application waits, if it fails in its only active cluster and has a standby; otherwise ""."""
    name, places = application["name"], application["clusters"]
    active = [one for one in places if one.get("published")]
    if not application.get("adaptive") or len(active) != 1 or "failure" not in active[0]:
        return ""
    left = {
        one for move in status.get("moves", ()) if name in move["applications"] for one in move["clusters"]
    }
    standbys = [one for one in places if not one.get("published") and one["cluster"] not in left]
    if not standbys or any("suspension" in one for one in places):
        return ""
    for run in status["runs"]:
        if (
            run["run_kind"] in MOVES_AWAY
            and run["state"] in UNFINISHED_STATES
            and name in run["applications"]
        ):
            return f"run {run['id']} has not changed DNS yet"
    if hold := automation_hold(status):
        return f"automation {hold}"
    if refusal := next((one for one in status["refusals"] if one["application"] == name), None):
        return refusal["sentence"].rstrip(".")
    started = [_describe_standby(one) for one in standbys if one["wanted"] != 0]
    return "; ".join(started[:FAILURES_NAMED]) or "none is running"


def _describe_standby(place: PlaceRow) -> str:
    cluster, ready, wanted = place["cluster"], place["ready"], place["wanted"]
    if ready is None or wanted is None:
        return f"the ready replicas in {cluster} are unknown"
    if ready < wanted:
        return f"{cluster} has {ready} of {wanted} replicas ready"
    return f"the checks have not shown that {cluster} does better"


def _move_commands(status: Status, application: ApplicationRow) -> list[str]:
    """The command that empties an outlier or a dead endpoint, if the other clusters serve and automation has no sign that a move would hurt."""
    places = [one for one in application["clusters"] if one.get("published")]
    failing = [one for one in places if "failure" in one]
    if len(failing) != 1 or (len(places) == 1 and not failing[0]["failure"]["outlier"]):
        return []
    if not (failing[0]["failure"]["outlier"] or failing[0]["failure"]["cause"] in VERDICT_CAUSES):
        return []
    row = failing[0].get("suspension")
    if row is not None and row["waits_for"] != SuspensionWaitCause.REFUSED:
        return []
    age_s = seconds_of(status["at"]) - seconds_of(failing[0]["failure"]["since"])
    if age_s < OTHERS_SEEN_S or drain_may_hurt(status, application, failing[0]["cluster"]):
        return []
    return [move_command(failing[0]["cluster"], application["name"])]


def _describe_failure(failure: FailureRow, regions: Mapping[str, str]) -> str:
    if failure["cause"] == ENDS_BY_ITSELF:
        return f"DNS resolvers still send some clients to {failure['cluster']}, until the old TTL has passed."
    region = f" (region {regions[failure['cluster']]})" if failure["cluster"] in regions else ""
    return (
        f"In {failure['cluster']}{region}, {failure['sentence']}."
        if failure["cluster"]
        else f"{failure['sentence']}."
    )
