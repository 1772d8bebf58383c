"""Words a cause for the person on call: the fault with its evidence, what automation does, and the one command to type."""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from failover.model.text import capitalised, join_abbreviated, one_line, without_name
from failover.model.values import value_type
from failover.status.condition import Condition, Rank, Severity
from failover.status.document import ApplicationRow, FailureRow, RefusalRow, Status
from failover.status.failback_readiness import rebuilt_note
from failover.status.kind import CausePart, PersonNeeded
from failover.status.missing_replicas import MissingReplicas, has_clients, is_about_capacity
from failover.status.of_applications import STOP_REVERTS, reverted_applications, sync_after_revert
from failover.status.of_cron_jobs import CRON_JOB_STRANDED
from failover.status.of_databases import NO_WRITER
from failover.status.of_outages import blocking_cordons
from failover.status.of_suspensions import REPEATS
from failover.status.service_texts import share_unit
from failover.status.shortage_remedies import shed_note, shortage_remedy
from failover.status.times import seconds_of

SUMMARY_MAX, NAMED = 200, 3
DEPLOY_SUSPECT_S = 300.0
"""A deploy is named if requests begin to fail within this time of its end."""
REQUESTS_FAIL = (CausePart.LOSS, CausePart.VERDICT, CausePart.CLIENTS)


@value_type
class CauseFacts:
    """What is known about one cause.

    `request`: the condition that asks a person to act. `everywhere`: its application fails in every cluster. `overloaded`: the
    applications that overload the remaining clusters. `zone`: the key of a DNS zone that keeps its clients from moving.
    `drains`: the commands that empty those of its clusters that serve worse than the others. `missing`: the replicas that
    its applications lack for good.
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
    drains: tuple[str, ...]
    missing: MissingReplicas | None


class CauseAdvice(NamedTuple):
    doing: str
    command: str
    runbook: str


class ScaledToZero(NamedTuple):
    fact: str
    advice: CauseAdvice


def is_cluster_loss(condition: Condition) -> bool:
    """Whether the condition is the loss of whole clusters, and not of one application."""
    return condition.code == "loss" and "@" not in condition.subject


def summary_of(clauses: Iterable[str]) -> str:
    return one_line("; ".join(clauses), SUMMARY_MAX)


def clauses_of(status: Status, facts: CauseFacts) -> tuple[str, ...]:
    """The fault, such as `shop fails in every cluster: HTTP 500 for /`, and then its consequences."""
    clauses = [_failure_summary(status, facts) or _brief(facts.lead)]
    if facts.missing:
        # A loss's summary ends with "and was evacuated", which would say that the work is done.
        clauses = [facts.lead.fault or clauses[0], facts.missing.fact]
    if scaled_down := _scaled_to_zero(facts):
        clauses.append(scaled_down.fact)
    if facts.lead.kind.part is CausePart.API_SERVER:
        paging = (one for one in facts.symptoms if one.severity is Severity.PAGE)
        clauses[:0] = [_brief(one) for one in paging if one.kind.part in REQUESTS_FAIL][:1]
    if facts.lead.code == NO_WRITER:
        rows = (one for one in status.get("databases", ()) if one["name"] == facts.lead.subject)
        clauses += [f"the last was {one['writer']}" for one in rows if one["writer"] and not one["writes"]]
    if facts.lead.kind.part < CausePart.DRIFT and facts.key.startswith("application/"):
        clauses += [_brief(one) for one in facts.symptoms if one.code == "rollout-stopped"][:1]
    if reverted := _reverted(status, facts):
        clauses.append(f"a delivery tool removed replacement replicas of {join_abbreviated(reverted, NAMED)}")
    elif facts.overloaded:
        failures = (
            _how_requests_fail(row, one)
            for row in status["applications"]
            if row["name"] in facts.overloaded
            for one in row.get("failures", ())
            if one["cluster"] not in facts.clusters
        )
        how = next((f": {one}" for one in failures), "")
        clauses.append(
            f"the remaining clusters of {join_abbreviated(facts.overloaded, NAMED)} seem overloaded{how}"
        )
    if facts.lead.kind.part is not CausePart.DATABASE:
        clauses += [
            _brief(one)
            for one in facts.symptoms
            if one.kind.part is CausePart.DATABASE and one.rank is Rank.OUTAGE
        ]
    clauses += [one.summary for one in _stranded_cron_jobs(facts)]
    return tuple(clauses)


def _scaled_to_zero(facts: CauseFacts) -> ScaledToZero | None:
    """The lack of any replica, if it explains why an application's requests fail."""
    if not facts.key.startswith("application/") or facts.lead.kind.part not in REQUESTS_FAIL:
        return None
    for symptom in facts.symptoms:
        if symptom.code == "no-replicas":
            # The planner's sentence is `SUMMARY; FACT. REMEDY.`
            fact, _, remedy = symptom.sentence.partition("; ")[2].partition(". ")
            return ScaledToZero(fact, CauseAdvice(remedy, _command(symptom), symptom.runbook))
    return None


def _stranded_cron_jobs(facts: CauseFacts) -> list[Condition]:
    return [one for one in facts.symptoms if one.code == CRON_JOB_STRANDED]


def _reverted(status: Status, facts: CauseFacts) -> list[str]:
    """The applications whose replacements for this loss were reverted."""
    names = reverted_applications(status) if facts.lead.kind.part in REQUESTS_FAIL else []
    return [
        one["name"]
        for one in status["applications"]
        if one["name"] in names and (facts.key.startswith("region/") or one["name"] in facts.applications)
        if any(place["cluster"] in facts.clusters for place in one["clusters"])
    ]


def _brief(condition: Condition) -> str:
    return condition.summary or _first_sentence(condition.sentence)


def _first_sentence(text: str) -> str:
    return text.partition(". ")[0].rstrip(".:")


def _rows(status: Status, facts: CauseFacts) -> list[ApplicationRow]:
    return [one for one in status["applications"] if one["name"] in facts.applications]


def _failure_summary(status: Status, facts: CauseFacts) -> str:
    """Says whose requests fail where, and how; "" if the lead says it better."""
    lead = facts.lead
    if lead.kind.part not in REQUESTS_FAIL or lead.code == REPEATS:
        return ""
    if lead.code == "suspended" and not _still_fails(status, facts):
        return ""
    evidence = {one["name"]: found for one in _rows(status, facts) if (found := _evidence(one, facts))}
    of_region = facts.key.startswith("region/")
    if not evidence or (of_region and is_cluster_loss(lead)) or lead.kind.runbook == "differences":
        return ""
    how = Counter(evidence.values()).most_common(1)[0][0]
    where = "every cluster" if facts.everywhere else join_abbreviated(facts.clusters, NAMED)
    if of_region:
        return f"requests to {where} fail: {how}"
    return f"{facts.key.partition('/')[2]} fails{f' in {where}' if where else ''}: {how}"


def _still_fails(status: Status, facts: CauseFacts) -> bool:
    places = (
        one for row in _rows(status, facts) for one in row["clusters"] if one["cluster"] in facts.clusters
    )
    return any("failure" in one or not one["serves"] for one in places)


def _evidence(application: ApplicationRow, facts: CauseFacts) -> str:
    places = [one for one in application["clusters"] if one["cluster"] in facts.clusters]
    found = (
        *(one.get("probe_failure") for one in places),
        *(
            _how_requests_fail(application, one)
            for one in application.get("failures", ())
            if one["cluster"] in ("", *facts.clusters)
        ),
        *(one["suspension"]["evidence"] for one in places if "suspension" in one),
    )
    return next(filter(None, found), "")


def _how_requests_fail(application: ApplicationRow, failure: FailureRow) -> str:
    """`HTTP 503 for 45 % of requests`. Evidence other than a check keeps its own sentence."""
    places = (one for one in application["clusters"] if one["cluster"] == failure["cluster"])
    found = next((one.get("failure") for one in places), None)
    if found is None or not found.get("error"):
        return failure["sentence"]
    percent = round(100 * (found["share"] or 0))
    return f"{found['error']} for {percent} % of {share_unit(found)}" if 0 < percent < 100 else found["error"]


def advice_for(status: Status, facts: CauseFacts) -> CauseAdvice:
    """A pending decision comes first. No move is offered where it cannot help."""
    lead, request, name = facts.lead, facts.request, facts.key.partition("/")[2]
    if move := _move_during_freeze(status, facts):
        return CauseAdvice(lead.doing, move, lead.runbook)
    if request is not None and request.kind.person is PersonNeeded.SEPARATELY:
        command = request.commands[-1] if request.code == "approval" else _command(request)
        doing = _describe_decision(status, request, is_lead=request is lead)
        return CauseAdvice(doing, command or _explain(facts), request.runbook)
    if lead.kind.part is CausePart.ZONE:
        return _zone_advice(status, facts)
    if reverted := _reverted(status, facts):
        commands = (*sync_after_revert(status, reverted), _command(request or lead) or _explain(facts))
        return CauseAdvice(STOP_REVERTS, commands[0], "not-enough-room")
    if scaled_down := _scaled_to_zero(facts):
        return scaled_down.advice
    if facts.overloaded and (cordons := blocking_cordons(status, _refusals(status, facts.overloaded))):
        doing = f"The cordon of {cordons[0]} keeps replacement replicas from starting there."
        return CauseAdvice(doing, f"failover uncordon {cordons[0]}", "not-enough-room")
    if facts.overloaded:
        return _overload_advice(status, facts.overloaded[0])
    if facts.everywhere and lead.runbook != "differences":
        short = any(_is_scaled_too_low(one) for one in status["applications"] if one["name"] == name)
        return _overload_advice(status, name) if short else _release_advice(status, name)
    if advice := _missing_replicas_advice(status, facts):
        return advice
    if lead.kind.part in REQUESTS_FAIL:
        return _failure_advice(status, facts)
    if lead.code == "no-controller" and lead.commands and not status["leader"].get("pod"):
        doing = "Restart `failover run` with its usual options, such as `--listen`."
        return CauseAdvice(doing, f"failover runbook {lead.runbook}", lead.runbook)
    moved = {one for move in status.get("moves", ()) for one in move["clusters"]}.intersection(facts.clusters)
    if lead.kind.part is CausePart.API_SERVER and (note := rebuilt_note(status, moved)):
        return CauseAdvice(note.strip(), _command(lead) or _explain(facts), lead.runbook)
    if lead.code == "control-plane-down":
        return CauseAdvice(
            "Automation moves nothing while the cluster serves.", _explain(facts), lead.runbook
        )
    return CauseAdvice(lead.doing, _command(request or lead, lead, *facts.symptoms), lead.runbook)


def _move_during_freeze(status: Status, facts: CauseFacts) -> str:
    """The command that moves a lost region, in place of resuming automation or a run, which would freeze again; or ""."""
    if (
        not status["freeze"]
        or facts.zone
        or not facts.request
        or facts.request.code not in ("frozen", "run-halted")
    ):
        return ""
    moves = [one for one in facts.symptoms if one.code == "not-moved"]
    return _command(*moves, *filter(is_cluster_loss, [facts.lead]))


def _missing_replicas_advice(status: Status, facts: CauseFacts) -> CauseAdvice | None:
    """The advice for a loss whose replacement replicas are missing. None while the clients still wait for a command."""
    lead, request = facts.lead, facts.request
    if facts.missing is None or not is_cluster_loss(lead) or lead.commands or facts.zone:
        return None
    if request is not None and not is_about_capacity(status, request, facts.clusters):
        return None
    moved = not has_clients(status, facts.clusters)
    doing = "Its clients were moved, and fewer replicas now carry them." if moved else lead.doing
    # With a refusal, automation waits for capacity and goes on by itself.
    if request is not None and request.commands and not _refusals(status, facts.applications):
        doing += f" Fix the cause, then run `{request.commands[0]}`."
    doing = f"{doing} {facts.missing.evidence}".strip()
    return CauseAdvice(doing, "failover runbook not-enough-room", "not-enough-room")


def _refusals(status: Status, applications: tuple[str, ...]) -> list[RefusalRow]:
    return [one for one in status["refusals"] if one["application"] in applications]


def _is_scaled_too_low(application: ApplicationRow) -> bool:
    """Whether a cluster has too few replicas although all of them are ready, which no bad release explains."""
    desired = application.get("intended")
    short = {one["cluster"] for one in desired.get("starved", ())} if desired else set()
    return any(one["cluster"] in short and one["ready"] == one["wanted"] for one in application["clusters"])


def _overload_advice(status: Status, name: str) -> CauseAdvice:
    remedies = (shortage_remedy(status, one) for one in status["applications"] if one["name"] == name)
    shed = next((shed_note(one) for one in status["applications"] if one["name"] == name), "")
    if remedy := next(remedies, None):
        return CauseAdvice(shed, remedy.command, "not-enough-room")
    doing = (
        f"{shed} Add capacity, or fail back after the recovery."
        if shed
        else "Add capacity or shed load: moving more clients would make it worse."
    )
    return CauseAdvice(doing, f"failover explain {name}", "not-enough-room")


def _release_advice(status: Status, name: str) -> CauseAdvice:
    """For an application that fails everywhere. A rollback is offered only if an earlier deploy is known to have succeeded."""
    doing, command = "check its last release and what it depends on", f"failover explain {name}"
    failures = (
        one for row in status["applications"] if row["name"] == name for one in row.get("failures", ())
    )
    began = min((seconds_of(one["since"]) for one in failures), default=0.0)
    deploys = [
        one
        for one in status["runs"]
        if one["run_kind"] == "deploy" and name in one["applications"] and one["changes_done"]
    ]
    if deploys:
        *earlier, last = deploys
        opened = seconds_of(last["opened_at"])
        if opened <= began <= seconds_of(last["closed_at"] or status["at"]) + DEPLOY_SUSPECT_S:
            doing = f"it began {began - opened:.0f} s after {last['actor']} started a deploy"
            if last["closed_at"] and any(one["state"] == "done" for one in earlier):
                command = f"failover deploy {name} --previous --all-at-once"
    return CauseAdvice(f"No failover can help: {doing}.", command, "clients-fail")


def _describe_decision(status: Status, request: Condition, *, is_lead: bool) -> str:
    """What the person must know before typing the command: for a promotion, which writes it may lose."""
    if request.kind.part is CausePart.DATABASE:
        return _first_sentence(request.sentence.removeprefix(f"{request.summary}. ")) + "."
    if request.runbook in ("steps", "volumes"):
        return request.doing if is_lead else request.sentence
    if request.code == "in-vain":
        return capitalised(request.sentence)
    if request.code == "approval":
        return f"{capitalised(request.summary)}; `{request.commands[0]}` shows its plan."
    halted = next((one["halted"] for one in status["runs"] if one["id"] == request.subject), None)
    return f"{capitalised(request.summary)}{': ' + halted['sentence'] if halted else ''}."


def _zone_advice(status: Status, facts: CauseFacts) -> CauseAdvice:
    lead = facts.lead
    zone = next((one for one in status["zones"] if one["name"] == lead.subject), None)
    error = (
        ""
        if zone is None
        else without_name(zone["error"], lead.subject)
        or (zone["refusal"]["error"] if "refusal" in zone else "")
    )
    return CauseAdvice(
        f"{capitalised(error.rstrip('.'))}." if error else "",
        _command(lead) or ("failover validate --live" if error else "failover dns verify"),
        "dns-refuses" if facts.zone else lead.runbook,
    )


def _failure_advice(status: Status, facts: CauseFacts) -> CauseAdvice:
    lead, conditions = facts.lead, (facts.lead, *facts.symptoms)
    runbook = (
        "clients-fail" if "@" in lead.subject and lead.kind.part is not CausePart.CLIENTS else lead.runbook
    )
    if facts.zone:
        return CauseAdvice(
            f"Its clients cannot be moved until DNS {facts.zone.replace('/', ' ')} is repaired.", "", runbook
        )
    suspensions = (one for one in conditions if one.runbook == "address-suspended")
    doing = lead.doing or next(
        (f"{one.summary if one.code == 'suspended' else capitalised(one.summary)}." for one in suspensions),
        "",
    )
    if lead.rank is Rank.MOVED and "@" in lead.subject:
        doing = "Its clients have been moved to other clusters."
    elif lead.code == "suspended" and not _still_fails(status, facts):
        doing = ""
    doing = " ".join(filter(None, (doing, _reused_after_drain(status, facts))))
    if facts.request is not None and facts.request.severity is Severity.PAGE and facts.request.commands:
        return CauseAdvice(doing, facts.request.commands[0], runbook)
    if is_cluster_loss(lead):
        if lead.rank is Rank.MOVED and (stranded := _stranded_cron_jobs(facts)):
            return CauseAdvice(f"{doing} {stranded[0].doing}".strip(), _command(stranded[0]), runbook)
        return CauseAdvice(doing, _command(lead), runbook)
    drains = facts.drains if facts.key.startswith("region/") else ()
    failing = (one for one in conditions if one.kind.part in REQUESTS_FAIL)
    command = drains[0] if drains else _command(*failing)
    dissenters = [one.subject.partition("/")[0] for one in conditions if one.code == "lone-dissenter"]
    if dissenters and not (command or doing):
        doing = (
            f"Only vantage {dissenters[0]} reaches it, so probe it from your machine. If it answers, repair the "
            f"other vantages' network path. If not, `failover cordon vantage/{dissenters[0]}` lets automation act."
        )
        return CauseAdvice(doing, "failover probe", runbook)
    return CauseAdvice(doing, command or _explain(facts), runbook)


def _reused_after_drain(status: Status, facts: CauseFacts) -> str:
    drained = {
        (name, cluster)
        for move in status.get("moves", ())
        if move["run_kind"] == "drain" and move.get("used_again")
        for name in move["applications"]
        for cluster in set(move["clusters"]).intersection(facts.clusters)
    }
    back = {
        one["cluster"]
        for row in _rows(status, facts)
        for one in row["clusters"]
        if one.get("published") and (row["name"], one["cluster"]) in drained
    }
    return (
        f"A later run has put the drained {join_abbreviated(sorted(back), NAMED)} back into DNS."
        if back
        else ""
    )


def _explain(facts: CauseFacts) -> str:
    names = facts.clusters if facts.key.startswith("region/") else facts.applications
    return f"failover explain {names[0]}" if names else ""


def _command(*conditions: Condition) -> str:
    return next((one.commands[0] for one in conditions if one.commands), "")
