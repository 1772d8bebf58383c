"""Derives the conditions about domains that applications were moved away from, and offers their failback."""

from collections.abc import Iterator

from failover.model.text import join_abbreviated
from failover.status.condition import Condition, Rank, Shown
from failover.status.document import MoveRow, Status
from failover.status.failback_readiness import SERVING, failback_blockers, failback_wait_reason, rebuilt_note
from failover.status.outages import (
    MOVED,
    UNFINISHED_STATES,
    automation_hold,
)
from failover.status.times import ago


def failback_conditions(status: Status, now: float) -> Iterator[Condition]:
    """Yields a condition for each domain that awaits failback and whose clusters serve, with the failback command."""
    returning = {
        run["domain"]
        for run in status["runs"]
        if run["run_kind"] == "failback" and run["state"] in UNFINISHED_STATES
    }
    serving = {one["name"] for one in status["clusters"] if one["serves"]}
    seen = {one["name"] for one in status["clusters"] if one["verdict"] in SERVING or one.get("reached")}
    back = dict(_recovered_domains(status))
    for move in status.get("moves", ()):
        domain, name = move["domain"], move["domain"].replace("/", " ")
        if domain in returning or not serving.issuperset(move["clusters"]):
            continue
        summary, stops = _describe_move(status, move, now)
        waits, _ = failback_wait_reason(status, domain, now, may_ack=False)
        failback = f"{waits}{', ' if waits else ''}`failover failback {domain}`"
        if move.get("used_again"):
            yield Condition.of(
                "drained" if move["run_kind"] == "drain" else "returned",
                domain,
                sentence=f"{summary}, but already receives traffic again; {failback} completes the failback",
                since=move["since"],
                commands=(f"failover failback {domain}",),
                shown=Shown.NOTE,
                rank=Rank.NONE,
                summary="",
            )
            continue
        planned = move["run_kind"] == "drain" and domain not in back
        if not planned and (failing := [one for one in failback_blockers(status, domain) if one.fails]):
            back.pop(domain, None)
            places = join_abbreviated(
                (f"application {one.application} fails its health check in {one.cluster}" for one in failing),
                3,
            )
            yield Condition.of(
                "moved",
                domain,
                sentence=f"{summary}, and {places}. Repair each failing application before you move traffic back to {name}.",
                since=move["since"],
                commands=(f"failover failback {domain}",),
                shown=Shown.TASK,
                move=summary,
            )
            continue
        if not planned and not seen.issuperset(move["clusters"]):
            back.pop(domain, None)
            yield Condition.of(
                "moved",
                domain,
                sentence=f"{summary}; too few vantages have confirmed that {name} can serve clients again",
                since=move["since"],
                move=summary,
            )
            continue
        serves = "serves again" if _has_recovered(status, domain) else "is healthy"
        rebuilt = rebuilt_note(status, move["clusters"])
        by_itself = "" if planned or rebuilt else _early_return_note(status, move)
        yield Condition.of(
            "drained" if planned else "returned",
            domain,
            sentence=f"{summary}; {failback} brings {', '.join(move['applications'])} back{stops}{rebuilt and '.'}{rebuilt}"
            if planned
            else f"{back.pop(domain, f'{summary}, and {serves}')}.{rebuilt or by_itself} To move traffic back to {name}:",
            since=move["since"],
            commands=(f"failover failback {domain}",),
            doing=by_itself.strip(),
            move=summary,
        )
    for domain, sentence in back.items():
        if domain not in returning:
            yield _recovered_condition(domain, sentence)


def _early_return_note(status: Status, move: MoveRow) -> str:
    """Says that the failback may need no command, after an automatic move of adaptive applications."""
    actors = [
        one["actor"]
        for one in status["runs"]
        if (one["run_kind"], one["domain"]) == (move["run_kind"], move["domain"])
    ]
    names = [
        one["name"]
        for one in status["applications"]
        if one.get("adaptive") and one["name"] in move["applications"]
    ]
    if not names or actors[-1:] != ["automation"] or automation_hold(status):
        return ""
    return f" If the outage was brief, or clients fail elsewhere, automation may fail {join_abbreviated(names, 3)} back by itself."


def _describe_move(status: Status, move: MoveRow, now: float) -> tuple[str, str]:
    """Returns a summary of the move, and a clause on how to stop the replicas that it left running ("" if there are none)."""
    domain, name = move["domain"], move["domain"].replace("/", " ")
    summary = f"{name} was {MOVED[move['run_kind']]} {ago(move['since'], now)} ago"
    if move["run_kind"] != "evacuation" and _others_stay(status, move):
        moved = move["applications"]
        who = (
            f"applications {join_abbreviated(moved, 3)} were" if moved[1:] else f"application {moved[0]} was"
        )
        how = "drained from" if move["run_kind"] == "drain" else "taken out of DNS in"
        summary = f"{who} {how} {name} {ago(move['since'], now)} ago"
    if unproven := move.get("maybe_in_dns"):
        summary = f"{name} may still be in DNS for {join_abbreviated(unproven, 3)} after an incomplete move {ago(move['since'], now)} ago"
    stops = ""
    if kept := move.get("keep_running"):
        summary = (
            f"{name} was drained of its traffic {ago(move['since'], now)} ago, and keeps "
            f"running the replicas of {join_abbreviated(kept)}"
        )
        stops = f", and `failover drain {domain}` stops the replicas that still run in {name}"
    return summary, stops


def _recovered_condition(domain: str, sentence: str) -> Condition:
    """Returns the condition that suggests a failback to the domain. `sentence` describes its recovery."""
    sentence, commands = (
        f"{sentence}. To move traffic back to {domain.replace('/', ' ')}:",
        (f"failover failback {domain}",),
    )
    return Condition.of("returned", domain, sentence=sentence, commands=commands, summary="", rank=Rank.NONE)


def _others_stay(status: Status, move: MoveRow) -> bool:
    """Whether DNS still sends clients there for an application that the move left out."""
    return any(
        place["cluster"] in move["clusters"] and place.get("published")
        for one in status["applications"]
        if one["name"] not in move["applications"]
        for place in one["clusters"]
    )


def _has_recovered(status: Status, domain: str) -> bool:
    """Whether a domain may be called "back": it had failed, and no moved application fails there now."""
    had_failed = all(
        one.get("had_failed", True) for one in status.get("moves", ()) if one["domain"] == domain
    )
    return had_failed and not any(one.fails for one in failback_blockers(status, domain))


def _recovered_domains(status: Status) -> Iterator[tuple[str, str]]:
    """Yields (domain, sentence) for recovered clusters that get no traffic yet, or whose replicas also have replacements
    elsewhere.
    """
    rows = [
        (cluster["name"], item) for cluster in status["clusters"] for item in cluster.get("not_returned", ())
    ]
    for domain in dict.fromkeys(item["domain"] for _, item in rows):
        clusters = ", ".join(name for name, item in rows if item["domain"] == domain)
        applications = ", ".join(
            sorted({one for _, item in rows if item["domain"] == domain for one in item["applications"]})
        )
        recovered = f"{clusters} can serve again, but DNS does not yet send the traffic of {applications} back to {clusters}"
        yield (
            domain,
            recovered
            if _has_recovered(status, domain)
            else f"DNS sends no clients of {applications} to {clusters}",
        )
    twice = [(cluster["name"], one) for cluster in status["clusters"] for one in cluster["duplicates"]]
    for domain in dict.fromkeys(one["domain"] for _, one in twice):
        names = list(dict.fromkeys(name for name, one in twice if one["domain"] == domain))
        replicas = sum(one["replicas"] for _, one in twice if one["domain"] == domain)
        singular, plural = (
            ("is back and runs", "are back and run")
            if _has_recovered(status, domain)
            else ("still runs", "still run")
        )
        verbs = singular if len(names) == 1 else plural
        yield (
            domain,
            f"{', '.join(names)} {verbs} {replicas} replicas whose replacements also run in other clusters",
        )
