"""Keeps the record of an incident's causes: each fault once, with its own summary and period."""

from collections.abc import Collection, Sequence

from failover.status.cause_texts import REQUESTS_FAIL
from failover.status.causes import IncidentCause
from failover.status.condition import Rank, Severity
from failover.status.document import Status
from failover.status.incident_rows import IncidentCauseRow, IncidentRow
from failover.status.kind import CausePart
from failover.status.times import seconds_of

PAST_CAUSES_MAX = 20
BLIP_S = 15.0
"""A warning that ends sooner is no cause."""
RETURNS_WITHIN_S = 90.0
"""A new leader may need this long to find a warning again."""


def recorded_causes(
    row: IncidentRow, causes: Sequence[IncidentCause], serious: Collection[str], status: Status
) -> list[IncidentCauseRow]:
    """The incident's record with its present `causes`. `serious`: the keys of those that page or hurt clients."""
    at, down = status["at"], {one["name"] for one in status["clusters"] if one["verdict"] == "DOWN"}
    listed: list[IncidentCauseRow] = [{**one, "until": one["until"] or at} for one in row["causes"]]
    latest = {one["key"]: index for index, one in enumerate(listed)}
    acute = not row["failed_from"] or (row["hurts"] and not row["moved"])
    for cause in causes:
        new, index = _row_of(cause, at, down, minor=cause.key not in serious), latest.get(cause.key)
        if index is None or _is_another_fault(row["causes"][index], new, at):
            listed.append(new)
        else:
            telling = acute and cause.severity is Severity.PAGE and cause.lead.rank is not Rank.MOVED
            telling |= cause.lacks_replicas and cause.severity is Severity.PAGE
            listed[index] = _continued(listed[index], new, telling=telling)
    listed = [one for one in listed if not _is_blip(one)]
    past = sorted([one for one in listed if one["until"]][1:], key=lambda one: not one.get("minor"))
    return [one for one in listed if one not in past[:-PAST_CAUSES_MAX]]


def _row_of(cause: IncidentCause, at: str, down: set[str], *, minor: bool) -> IncidentCauseRow:
    part = cause.lead.kind.part
    lost = part is CausePart.LOSS and cause.key.startswith("region/")
    settled = cause.lead.rank is Rank.MOVED and not cause.lacks_replicas
    return IncidentCauseRow(
        key=cause.key,
        summary=cause.summary,
        since=min(cause.since or at, at, key=seconds_of),
        until=None,
        minor=minor,
        errors_in=list(cause.clusters) if part in REQUESTS_FAIL and not (lost or minor) else [],
        down=lost and not settled and set() < set(cause.clusters) <= down,
    )


def _is_another_fault(before: IncidentCauseRow, new: IncidentCauseRow, at: str) -> bool:
    """A warning lends neither its words nor its date to a later fault in the same place. Nor do errors that have ended."""
    if not before.get("minor"):
        ended = seconds_of(new["since"]) - _end_s(before) >= BLIP_S
        return ended and bool(before.get("errors_in")) and not (before.get("down") or new["errors_in"])
    if before["until"]:
        gap_s = seconds_of(at) - seconds_of(before["until"])
        return before["summary"] != new["summary"] or gap_s > RETURNS_WITHIN_S
    return not new["minor"] and seconds_of(new["since"]) - seconds_of(before["since"]) >= BLIP_S


def _continued(before: IncidentCauseRow, new: IncidentCauseRow, *, telling: bool) -> IncidentCauseRow:
    """A summary never just shrinks, and stays once clients are safe, so that the record names the fault rather than its aftermath."""
    minor = before.get("minor", False)
    recedes = set() < set(new["errors_in"]) < set(before.get("errors_in", ()))
    reworded = (minor and not new["minor"]) or (
        telling and not recedes and not before["summary"].startswith(new["summary"])
    )
    was_down = before.get("down", False)
    if was_down != new["down"]:  # a cluster passes through milder verdicts as it dies, and as it boots
        reworded = new["down"]
    return {
        **new,
        "summary": (new if reworded else before)["summary"],
        "since": before["since"],
        "down": was_down or new["down"],
        "minor": minor and new["minor"],
        "errors_in": sorted({*before.get("errors_in", ()), *new["errors_in"]}),
    }


def _is_blip(cause: IncidentCauseRow) -> bool:
    return cause.get("minor", False) and _end_s(cause) - seconds_of(cause["since"]) < BLIP_S


def _end_s(cause: IncidentCauseRow) -> float:
    return seconds_of(cause["until"]) if cause["until"] else float("inf")


def distinct_causes(row: IncidentRow) -> list[IncidentCauseRow]:
    """The causes to report. While a cluster's verdict wavers, its errors count in turn as the region's and an application's."""
    causes, found = [one.copy() for one in row["causes"]], []
    for one in causes:
        if (region := next((other for other in causes if _is_part_of(one, other)), None)) is None:
            found.append(one)
        else:
            region["since"] = min(region["since"], one["since"], key=seconds_of)
            region["until"] = max(region, one, key=_end_s)["until"]
    return found


def _is_part_of(cause: IncidentCauseRow, region: IncidentCauseRow) -> bool:
    return (
        cause["key"].startswith("application/")
        and region["key"].startswith("region/")
        and set() < set(cause.get("errors_in", ())) <= set(region.get("errors_in", ()))
        and max(seconds_of(cause["since"]), seconds_of(region["since"])) <= min(_end_s(cause), _end_s(region))
    )
