"""Formats drills and `rto` and `rpo` objectives for `failover status` and the live page."""

from failover.status.drill_rows import DrillRow, ObjectiveRow
from failover.status.times import ago


def next_text(drill: DrillRow) -> str:
    due = f"{drill['next'][:16].replace('T', ' ')} UTC" if drill["next"] else "by hand"
    return f"{drill['next_domain']}, {'suspended' if drill['suspended'] else due}"


def last_text(drill: DrillRow, now: float) -> str:
    if (last := drill["last"]) is None:
        return "-"
    return f"{last.get('result', last['outcome'])} {ago(last['ended_at'], now)} ago: {last['sentence']}"


def success_text(drill: DrillRow, now: float) -> str:
    return f"{ago(drill['last_success_at'], now)} ago" if drill["last_success_at"] else "none"


def objective_text(objective: ObjectiveRow) -> str:
    return "-" if objective["promised_s"] is None else f"{objective['kind']} {objective['promised_s']:g} s"


def measured_text(objective: ObjectiveRow, source: str) -> str:
    """Formats the measurement from `source`, such as `41 s + 12 s predicted`, or "-" if there is none."""
    one = next((one for one in objective["measured"] if one["source"] == source), None)
    if one is None or one["seconds"] is None:
        return "-" if one is None else "unknown"
    predicted = f" + {one['predicted_s']:g} s predicted" * bool(one["predicted_s"])
    bound = "about " if one.get("estimated") else "at most " * one["at_most"]
    return f"{bound}{one['seconds']:g} s{predicted}{', too long' * (one['kept'] is False)}"


def is_broken(objective: ObjectiveRow) -> bool:
    return any(one["kept"] is False for one in objective["measured"])
