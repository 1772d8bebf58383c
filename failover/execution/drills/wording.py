"""Formats a drill report's figures, for both the terminal and the HTML page.

`promised` is the limit that an `rto` or `rpo` objective sets. `kept` requests are those on keep-alive connections, whereas an
objective is `kept` if it was met.
"""

from collections import Counter
from collections.abc import Sequence

from failover.execution.drills.report import (
    INCIDENT,
    DrillReport,
    ObjectiveResult,
    PassWithoutMove,
    PastDrillOrIncident,
)
from failover.model.drills import DrilledStep, DrillOutcome, Requests
from failover.model.kept_connections import KeptRequests
from failover.model.text import counted

OBJECTIVES = {"rto": "time until served elsewhere", "rpo": "age of the standby's data"}
PHASES = {
    "decide": "plan and checks",
    "shed": "capacity freed",
    "before-steps": "own steps before the move",
    "promote-steps": "own steps of the promotion",
    "capacity": "replicas ready elsewhere",
    "database": "database switched over",
    "dns-change": "DNS records changed",
    "dns-effective": "new DNS answers served",
    "release": "TTL expired, old replicas stopped",
    "clients-moved": "last vantage served elsewhere",
    "unfinished": "until the drain ended incomplete",
    "hold": "waiting before failback",
    "failback": "failed back",
}
NOTABLE_MAX = 24


def duration(seconds: float | None) -> str:
    """Formats as `0.4 s`, `2 min 16 s` or `3 min`. Tenths are kept so that a narrowly missed objective is visible."""
    if seconds is None:
        return "unknown"
    minutes, tenths = divmod(round(seconds * 10), 600)
    parts = (f"{minutes} min" * bool(minutes), f"{tenths / 10:g} s" * bool(tenths or not minutes))
    return " ".join(filter(None, parts))


def step_duration(step: DrilledStep) -> str:
    return "-" if step.seconds is None else duration(step.seconds)


def promised(one: ObjectiveResult) -> str:
    return "none" if one.promised_s is None else duration(one.promised_s)


def total(one: ObjectiveResult | None) -> str:
    if one is None or not one.tested:
        return "-"
    return "at most " * (one.at_most and one.total_s is not None) + duration(one.total_s)


def parts(one: ObjectiveResult) -> str:
    """The measured and the predicted part of a total, or the reason why it is unknown."""
    if one.measured_s is None or not one.predicted_s:
        return one.note
    return f"{duration(one.measured_s)} measured + {duration(one.predicted_s)} of predicted detection"


def result(one: ObjectiveResult) -> str:
    """Says in one word whether the objective was met. An upper bound above the limit is "inconclusive"."""
    if not one.tested:
        return "not tested"
    if one.promised_s is None:
        return "-"
    return (
        "unknown" if one.kept is None else "met" if one.kept else "inconclusive" if one.at_most else "missed"
    )


def failures(requests: Requests | None) -> str:
    if requests is None:
        return "-"
    return f"{requests.failed:,} of {requests.asked:,}" if requests.asked else "unknown"


def about_requests(requests: Requests) -> str:
    """Says how many vantages sent requests, and how many requests are not counted."""
    return "; ".join(
        (
            f"from {counted(len(requests.vantages), 'vantage')}",
            *[
                f"{requests.excused:,} more requests failed during a planned database switchover, and are not counted"
            ]
            * bool(requests.excused),
            *[f"{requests.unknown:,} could not be sent"] * bool(requests.unknown),
        )
    )


def kept_failures(kept: KeptRequests | None) -> str:
    """Format the failed requests on keep-alive connections as `64 of 120`, or "-" if the drill has no such count."""
    if kept is None:
        return "-"
    return "not measured" if kept.failed is None else f"{kept.failed:,} of {kept.asked:,}"


def about_kept(kept: KeptRequests) -> str:
    """Lists the number of vantages, one failed request, and the connections that were not measured."""
    gaps = "; ".join(kept.unmeasured)
    if kept.failed is None:
        return gaps
    parts = (
        f"from {counted(len(kept.vantages), 'vantage')}",
        kept.failure,
        gaps and f"not measured: {gaps}",
    )
    return "; ".join(filter(None, parts))


def period(made: DrillReport) -> str:
    """Formats the drill's start and end, as in `2026-03-01 09:00 to 09:20 UTC`."""
    begin, end = made.began_at, made.ended_at
    until = "" if end is None or f"{end:%F %R}" == f"{begin:%F %R}" else f" to {end:%H:%M}"
    if end is not None and end.date() != begin.date():
        until = f" to {end:%Y-%m-%d %H:%M}"
    return f"{begin:%Y-%m-%d %H:%M}{until} UTC"


def tally(year: Sequence[PastDrillOrIncident]) -> str:
    """Count the outcomes, as in `10 passed, 1 missed, 1 real incident`."""
    counts = Counter(one.outcome for one in year)
    real = counts.pop(INCIDENT, 0)
    drills = [f"{count} {word}" for word, count in counts.most_common()]
    return ", ".join([*drills, *[counted(real, "real incident")] * bool(real)])


def notable(made: DrillReport) -> list[PastDrillOrIncident]:
    """Real incidents, and the other drills that did not pass."""
    return [
        one
        for one in made.year
        if one.outcome not in (DrillOutcome.PASSED, *PassWithoutMove) and one.id != made.id
    ]
