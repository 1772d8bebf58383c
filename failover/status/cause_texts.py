"""Words a cause for the person on call: the fault with its evidence, what automation does, and the one command to type."""

from collections import Counter
from dataclasses import dataclass
from typing import NamedTuple

from failover.model.text import join_abbreviated, one_line
from failover.status.condition import Condition, Rank, Severity
from failover.status.document import ApplicationRow, Status
from failover.status.kind import CausePart, PersonNeeded

SUMMARY_MAX, NAMED = 200, 3


@dataclass(frozen=True, slots=True, kw_only=True)
class CauseFacts:
    """What is known about one cause.

    `request`: the condition that asks a person to act. `everywhere`: its application fails in every cluster. `overloaded`: the
    applications that overload the remaining clusters. `zone`: the key of a DNS zone that keeps its clients from moving.
    """

    key: str
    lead: Condition
    symptoms: tuple[Condition, ...]
    request: Condition | None
    applications: tuple[str, ...]
    clusters: tuple[str, ...]
    everywhere: bool
    overloaded: tuple[str, ...]
    zone: str


class CauseAdvice(NamedTuple):
    doing: str
    command: str
    runbook: str


def summary_of(status: Status, facts: CauseFacts) -> str:
    """One line, such as `shop fails in every cluster: HTTP 500 for /`."""
    clauses = [_failure_summary(status, facts) or _brief(facts.lead)]
    if facts.overloaded:
        clauses.append(
            f"the remaining clusters of {join_abbreviated(facts.overloaded, NAMED)} seem overloaded"
        )
    if facts.lead.kind.part is not CausePart.DATABASE:
        clauses += [
            _brief(one)
            for one in facts.symptoms
            if one.kind.part is CausePart.DATABASE and one.rank is Rank.OUTAGE
        ]
    return one_line("; ".join(clauses), SUMMARY_MAX)


def _brief(condition: Condition) -> str:
    return condition.summary or condition.sentence.partition(". ")[0].rstrip(".:")


def _rows(status: Status, facts: CauseFacts) -> list[ApplicationRow]:
    return [one for one in status["applications"] if one["name"] in facts.applications]


def _failure_summary(status: Status, facts: CauseFacts) -> str:
    """Says whose requests fail where, and how; "" if the lead says it better."""
    lead = facts.lead
    if lead.kind.part not in (CausePart.LOSS, CausePart.VERDICT, CausePart.CLIENTS):
        return ""
    evidence = {one["name"]: found for one in _rows(status, facts) if (found := _evidence(one, facts))}
    of_region = facts.key.startswith("region/")
    if (
        not evidence
        or (of_region and lead.code == "loss" and "@" not in lead.subject)
        or lead.kind.runbook == "differences"
    ):
        return ""
    how = Counter(evidence.values()).most_common(1)[0][0]
    where = "every cluster" if facts.everywhere else join_abbreviated(facts.clusters, NAMED)
    if of_region:
        return f"requests to {where} fail: {how}"
    return f"{facts.key.partition('/')[2]} fails{f' in {where}' if where else ''}: {how}"


def _evidence(application: ApplicationRow, facts: CauseFacts) -> str:
    places = [one for one in application["clusters"] if one["cluster"] in facts.clusters]
    found = (
        *(one.get("probe_failure") for one in places),
        *(
            one["sentence"]
            for one in application.get("failures", ())
            if one["cluster"] in ("", *facts.clusters)
        ),
        *(one["suspension"]["evidence"] for one in places if "suspension" in one),
    )
    return next(filter(None, found), "")


def advice_for(status: Status, facts: CauseFacts) -> CauseAdvice:
    lead, request = facts.lead, facts.request
    if request is not None and request.kind.person is PersonNeeded.SEPARATELY:
        return CauseAdvice(lead.doing, _command(request), request.kind.runbook)
    if facts.overloaded:
        return CauseAdvice(
            "Add capacity or shed load: a drain would make it worse.",
            f"failover explain {facts.overloaded[0]}",
            "not-enough-room",
        )
    if facts.everywhere:
        return CauseAdvice(
            "No failover can help: check its last release and what it depends on.",
            f"failover explain {facts.key.partition('/')[2]}",
            "clients-fail",
        )
    paging = (one for one in facts.symptoms if one.severity is Severity.PAGE)
    return CauseAdvice(lead.doing, _command(request or lead, lead, *paging), lead.kind.runbook)


def _command(*conditions: Condition) -> str:
    return next((one.commands[0] for one in conditions if one.commands), "")
