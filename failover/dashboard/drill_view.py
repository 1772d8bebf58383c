"""Lays out the charts of a drill report: a timeline of phases and a twelve-month trend."""

from dataclasses import dataclass
from datetime import timedelta

from failover.dashboard.run_view import BAR_MIN, Bar
from failover.execution.drills import wording
from failover.execution.drills.report import INCIDENT, DrillReport, PastDrillOrIncident

MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
"""Not `strftime`, whose words follow the locale."""
STEPS_S = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600)
TOP, BOTTOM, UNTIMED = 12, 124, 146
"""Pixels from the top of the chart: the longest duration, zero seconds, and the row for entries without a duration."""
LATER_PHASES = ("hold", "failback")
TREND_MONTHS_MIN = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Mark:
    """One drill or incident on the trend chart. `own` is true for the drill that the report is about.

    `x` is in percent. `y` (the measured time) and `objective_y` (its limit) are in pixels.
    """

    shape: str
    x: float
    y: float
    objective_y: float | None
    title: str
    own: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Trend:
    marks: list[Mark]
    levels: list[tuple[float, str]]
    months: list[tuple[float, str]]


def bars_of(made: DrillReport) -> list[tuple[str, list[Bar]]]:
    """Titled bar charts of the phases. The move away gets its own chart, because a hold of minutes would dwarf its phases."""
    out = [(one.phase, one.begin_s, one.end_s) for one in made.spans if one.phase not in LATER_PHASES]
    later = [(one.phase, one.begin_s, one.end_s) for one in made.spans if one.phase in LATER_PHASES]
    away = [("failover", 0.0, later[0][1])] if later else []
    return [
        (title, _bars(spans))
        for title, spans in (("The failover", out), ("The whole drill", away + later))
        if spans
    ]


def _bars(spans: list[tuple[str, float, float]]) -> list[Bar]:
    total_s, found = max(0.001, *(end for _, _, end in spans)), []
    for phase, begin, end in spans:
        width = max(BAR_MIN, 100 * (end - begin) / total_s)
        found.append(
            Bar(
                name=phase,
                about=wording.PHASES.get(phase, ""),
                state="done",
                start=round(min(100 * begin / total_s, 100 - width), 1),
                width=round(width, 1),
                word=wording.duration(end - begin),
            )
        )
    return found


def trend_of(made: DrillReport) -> Trend | None:
    """None until the drills and incidents fall in enough months to show a trend. The report lists them instead."""
    if len({(past.at.year, past.at.month) for past in made.year}) < TREND_MONTHS_MIN:
        return None
    timed = [one.worst for one in made.year if one.worst is not None and one.worst.total_s is not None]
    longest = max((max(one.total_s or 0.0, one.promised_s or 0.0) for one in timed), default=0.0)
    step = next((one for one in STEPS_S if 4 * one >= longest), 3600 * (int(longest) // 14400 + 1))
    steps = max(1, -int(-longest // step))
    year = made.year_from.replace(year=made.year_from.year + 1) - made.year_from

    def height(seconds: float) -> float:
        return round(BOTTOM - (BOTTOM - TOP) * seconds / (steps * step), 1)

    def mark(one: PastDrillOrIncident) -> Mark:
        seconds, promised = (one.worst.total_s, one.worst.promised_s) if one.worst else (None, None)
        took = f", {one.worst.subject} {wording.total(one.worst)}" if one.worst else ""
        return Mark(
            shape=one.outcome if one.outcome in ("passed", "failed", "stopped", INCIDENT) else "unplayed",
            x=round(2 + 96 * min(1.0, (one.at - made.year_from) / year), 1),
            y=UNTIMED if seconds is None else height(seconds),
            objective_y=None if seconds is None or promised is None else height(promised),
            title=f"{one.at:%Y-%m-%d}, {one.domain}: {one.outcome}{took}",
            own=one.id == made.id,
        )

    middles = (made.year_from + year * (number / 12) + timedelta(days=15) for number in range(12))
    return Trend(
        marks=[mark(one) for one in made.year],
        levels=[(height(at * step), wording.duration(at * step)) for at in range(steps + 1) if timed],
        months=[(round(2 + 96 * ((at - made.year_from) / year), 1), MONTHS[at.month - 1]) for at in middles],
    )
