"""Builds the first line of `failover status`: "OUTAGE: region north is DOWN. 2 of 5 applications fail. Failover is BLOCKED."

The lowest `Rank` of all conditions gives the first word. The sentence names the newest serious cause and the effect on clients.
"""

from collections.abc import Sequence

from failover.model.checks import FailureCause, ServiceState
from failover.model.text import capitalised, counted, join_abbreviated
from failover.status.attribution import failing_clusters
from failover.status.causes import IncidentCause, causes_of
from failover.status.condition import Condition, Rank
from failover.status.document import Status
from failover.status.kind import CausePart
from failover.status.of_databases import unable_to_write
from failover.status.outages import reachable

STATUS_WORDS = {
    Rank.OUTAGE: "OUTAGE",
    Rank.PAUSED: "PAUSED",
    Rank.RUNNING: "RUNNING",
    Rank.STARTING: "STARTING",
    Rank.MOVED: "OK",
    Rank.NONE: "OK",
}
"""The headline's first word for each rank. Every other rank gives WARNING."""
MOVES_NAMED = 2


def headline_of(status: Status, conditions: Sequence[Condition]) -> tuple[str, str]:
    """Returns the headline's first word (OUTAGE, WARNING, PAUSED, RUNNING, STARTING or OK) and its sentence.

    The sentence always mentions a running drill.
    """
    word, sentence = _describe_worst(status, conditions)
    drill = next((one.summary for one in conditions if one.code == "drill"), "")
    return word, sentence if drill in sentence else f"{sentence} {capitalised(drill)}."


def effect_of(status: Status, causes: Sequence[IncidentCause]) -> str:
    """Says whose clients fail, and whether failover is blocked: `2 of 5 applications fail. Failover is BLOCKED.`"""
    running = [one for one in status["applications"] if not one.get("stopped")]
    failing = [one for one in running if one.get("service") == ServiceState.FAILING or failing_clusters(one)]
    if len(failing) == 1:
        effect = f"Clients of {failing[0]['name']} fail"
    elif failing:
        effect = f"{len(failing)} of {len(running)} applications fail"
    elif names := unable_to_write(status):
        effect = f"Writes of {join_abbreviated(sorted(names), 3)} fail"
    elif any(one.rank is Rank.OUTAGE and one.lead.kind.part is not CausePart.LOSS for one in causes) or any(
        one.kind.part is CausePart.DATABASE and one.rank is Rank.OUTAGE
        for cause in causes
        for one in cause.symptoms
    ):
        effect = "Clients may be affected"
    elif not _serving_counts(status)[0]:
        effect = "The effect on clients is unknown"
    else:
        effect = capitalised(_describe_service(status))
    if {row["cause"] for one in failing for row in one.get("failures", ())} == {FailureCause.OLD_ANSWERS}:
        effect += " until cached DNS answers expire"
    blockers = [cause for cause in causes if cause.blocks_failover]
    if not blockers:
        return f"{effect}."
    planned = all(cause.planned_wait for cause in blockers)
    return f"{effect}. Failover {'waits for your decision' if planned else 'is BLOCKED'}."


def _describe_worst(status: Status, conditions: Sequence[Condition]) -> tuple[str, str]:
    ranked = sorted((one for one in conditions if one.rank is not Rank.NONE), key=lambda one: one.rank)
    rank = ranked[0].rank if ranked else Rank.NONE
    word = STATUS_WORDS.get(rank, "WARNING")
    if rank < Rank.PAUSED:
        causes = causes_of(status, conditions)
        serious = [one for one in causes if one.rank < Rank.PAUSED]
        first = serious[0].summary if serious else ranked[0].summary
        more = f" {counted(len(serious) - 1, 'more cause')} below." if serious[1:] else ""
        return word, f"{first}. {effect_of(status, causes)}{more}"
    moved = capitalised(_describe_moves([one for one in ranked if one.rank is Rank.MOVED]))
    well = f"{_describe_service(status)}. {moved}" if moved else _describe_healthy(status)
    if word == "OK":
        return word, well
    return word, f"{ranked[0].summary}. {capitalised(well) if rank is Rank.PAUSED else moved}".strip()


def _describe_service(status: Status) -> str:
    """The state of clients while none is known to fail."""
    serving, unverified = _serving_counts(status)
    if down := [row["name"] for row in status["applications"] if row.get("moves_volumes")]:
        state = "is down while its volumes move" if len(down) == 1 else "are down while their volumes move"
        return f"{join_abbreviated(down, 3)} {state}, as planned{unverified}"
    moved = {name for move in status.get("moves", ()) for name in move["applications"]}
    if unsteered := join_abbreviated(
        one["name"] for one in status["applications"] if one["name"] in moved and not one["records"]
    ):
        return f"the replicas of {unsteered} have moved, but the traffic is not managed by failover and must be moved separately{unverified}"
    return f"{'clients are served' if serving else 'no failure is known'}{unverified}"


def _describe_moves(found: Sequence[Condition]) -> str:
    more = f"; {len(found) - MOVES_NAMED} more below" if len(found) > MOVES_NAMED else ""
    return f"{'; '.join(one.summary for one in found[:MOVES_NAMED])}{more}." if found else ""


def _describe_healthy(status: Status) -> str:
    if any(row.get("moves_volumes") for row in status["applications"]):
        return f"{_describe_service(status)}."
    clusters = [item for item in status["clusters"] if not item.get("witness")]
    if hidden := [item["name"] for item in clusters if not reachable(item)]:
        who = f"{hidden[0]} has" if len(hidden) == 1 else f"{len(hidden)} clusters have"
        return (
            f"no failure is known. {who} no endpoint for clients yet (set one with "
            f"`failover join`){_serving_counts(status)[1]}."
        )
    serving, unverified = _serving_counts(status)
    serve = f" and serve {counted(serving, 'application')}" if serving or not unverified else ""
    healthy = "the only cluster is" if len(clusters) == 1 else f"all {len(clusters)} clusters are"
    return f"{healthy} healthy{serve}{unverified}."


def _serving_counts(status: Status) -> tuple[int, str]:
    """How many applications are seen to serve, and a clause that counts the others: `; 2 applications are unverified`."""
    states = [one.get("service") for one in status["applications"] if not one.get("stopped")]
    serving = states.count(ServiceState.SERVING)
    if not (others := len(states) - serving):
        return serving, ""
    return serving, f"; {counted(others, 'application')} {'is' if others == 1 else 'are'} unverified"
