"""Words a page: who is hurt, why, what automation does, one command, and the runbook of the cause."""

from collections.abc import Iterator, Sequence

from failover.model.text import capitalised, join_abbreviated, one_line
from failover.model.values import replace
from failover.paging.alert import SENTENCE_MAX, TITLE_MAX, PagingAlert
from failover.status.causes import IncidentCause, as_one_cause, lost_together
from failover.status.condition import Condition, Rank, Severity
from failover.status.document import Status
from failover.status.incident_rows import IncidentRow
from failover.status.kind import CausePart, PersonNeeded
from failover.status.missing_replicas import is_about_capacity
from failover.status.outages import automation_hold

NAMED = 3


def worded(
    page: PagingAlert,
    status: Status,
    incident: IncidentRow,
    cause: IncidentCause,
    causes: Sequence[IncidentCause],
) -> PagingAlert:
    """Return the page with the present facts of its `cause`, which is one of the incident's `causes`."""
    together = lost_together(status, cause, causes)
    others = [
        one
        for one in causes
        if one not in together and (one.severity is Severity.PAGE or one.lead.code == "clients-fail")
    ]
    whole = as_one_cause(status, together)
    hurt, evidence = who_is_hurt(incident), list(_evidence(status, whole, page))
    # The reason why automation does not move the clients replaces every other word on what it does.
    refused = any(one.code == "not-moved" and one.brief in evidence for one in whole.conditions)
    doings = (part.doing for part in together if not (refused and part.doing == part.lead.doing))
    details = (
        hurt,
        *(one.removeprefix(hurt).strip() for one in evidence),
        *(doing for doing in doings if not any(doing.lower() in one.lower() for one in evidence)),
        *_expected_moves(status, whole, refused=refused),
        *(f"Also: {one.summary}." for one in others[:NAMED]),
    )
    is_name = whole.summary.startswith((*whole.applications, *whole.clusters))
    commands = [part.command for part in together if part.command and not _needs_nobody(status, part)]
    return replace(
        page,
        title=one_line(whole.summary if is_name else capitalised(whole.summary), TITLE_MAX),
        details=tuple(dict.fromkeys(one_line(one, SENTENCE_MAX) for one in details if one)),
        commands=tuple(dict.fromkeys(commands)) or ("failover status",),
        runbook=whole.runbook,
    )


def who_is_hurt(incident: IncidentRow) -> str:
    names = join_abbreviated(one["application"] for one in incident["clients"] if one["until"] is None)
    if not names:
        earlier = join_abbreviated(one["application"] for one in incident["clients"])
        return f"Clients of {earlier} failed earlier in this incident." if earlier else ""
    if incident["moved"]:
        return f"Clients of {names} were moved, but some fail until their cached DNS answers expire."
    return f"Clients of {names} fail."


def _evidence(status: Status, cause: IncidentCause, page: PagingAlert) -> Iterator[str]:
    if is_cluster_outage(cause.lead):
        if cause.lead.summary not in cause.summary and len(cause.regions) < 2 and not cause.lacks_replicas:
            yield f"{cause.lead.summary}."
        clusters = [one for one in status["clusters"] if one["name"] in cause.clusters]
        # The clusters of a lost provider all have the same story.
        for cluster in sorted(clusters, key=lambda row: not row["confirmed"])[
            : 1 if cause.regions[1:] else NAMED
        ]:
            name, sentence = cluster["name"], cluster["sentence"]
            yield f"{sentence}." if name in sentence else f"{name}: {sentence}."
    for one in cause.conditions:
        asks = one.kind.person is PersonNeeded.ALWAYS and cause.command in one.commands
        if cause.lacks_replicas and is_about_capacity(status, one, cause.clusters):
            continue  # the title says it in fewer words
        if (
            one is cause.lead
            or (asks and one.code != cause.lead.code)
            or one.key == (page.code, page.subject)
        ) and not is_cluster_outage(one):
            yield one.brief or one.sentence


def is_cluster_outage(condition: Condition) -> bool:
    return condition.kind.part is CausePart.LOSS and "@" not in condition.subject


def _needs_nobody(status: Status, cause: IncidentCause) -> bool:
    if cause.lead.code != "loss" or cause.lacks_replicas:
        return False
    modes = {one["mode"] for one in status["applications"] if one["name"] in cause.applications}
    confirmed = any(one["confirmed"] for one in status["clusters"] if one["name"] in cause.clusters)
    return confirmed and modes <= {"auto", "approve"} and not cause.decision and not automation_hold(status)


def left_to_people(status: Status, cause: IncidentCause) -> list[str]:
    """The applications of the cause that automation does not move."""
    held = status["pause"] or status["freeze"] or status["doubt"]
    return [
        one["name"]
        for one in status["applications"]
        if one["name"] in cause.applications and (held or one["mode"] in ("recommend", "observe"))
    ]


def _expected_moves(status: Status, cause: IncidentCause, *, refused: bool) -> Iterator[str]:
    """Says what automation will not do by itself. It announces no move, because a guard may yet refuse one."""
    if cause.lead.code == "clients-fail" and not cause.doing:
        yield "Automation has not moved these clients."
    if not is_cluster_outage(cause.lead):
        return
    if not refused and cause.lead.rank is not Rank.MOVED and (names := left_to_people(status, cause)):
        yield f"Automation does not move {join_abbreviated(names)}: you must start the failover manually."
    for one in status.get("databases", ()):
        if one["writer"] in cause.clusters and one["applications"]:
            yield f"Database {one['name']}, used by {join_abbreviated(one['applications'])}, has its writer there."
