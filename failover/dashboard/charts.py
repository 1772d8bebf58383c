"""Lays out an application's traffic history for `templates/charts.html`: two panels, each with one lane per cluster.

Lanes need no colour per cluster, and never hide each other. Paths are drawn in a box of 1000 by 100 that stretches to any
width. Text stays outside that box, so it keeps its size on a phone.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import groupby
from math import inf
from string import ascii_uppercase

from failover.model.traffic_history import (
    MarkKind,
    SharePoint,
    ShareSeries,
    TrafficHistory,
    TrafficMark,
    point_at,
)

LANES_MAX, MARK_LINES_MAX = 8, 4
MARK_GAP_PERCENT = 7.0
"""Marks that are closer share a letter, so that letters do not overlap on a phone."""
VISIBLE_HEIGHT = 6.0
"""The least height of a share above zero."""
SOURCES = {
    (False,): "from the DNS records as last read, which clients follow as their caches expire",
    (True,): "from Prometheus's request rates",
    (False, True): "from Prometheus's request rates, and from the DNS records where rates were missing",
    (): "unknown without a readable DNS record or Prometheus's request rates",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class ChartLane:
    """`area` and `known` are SVG paths: the share, and the times at which it is known. `description` is for screen readers."""

    name: str
    area: str
    known: str
    idle: str = ""
    """The part of a failing `area` in which the cluster has no share of the traffic."""
    latest: str
    description: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ChartMark:
    """Marks that share a letter. `x` is in percent of the width; `lines` has times and texts, apart from `more` of them."""

    letter: str
    x: float
    kind: MarkKind
    lines: list[tuple[str, str]]
    more: int


@dataclass(frozen=True, slots=True, kw_only=True)
class TrafficChart:
    """`scale` is the share of traffic that fills a lane, and `source` says how that share was measured."""

    application: str
    start: str
    end: str
    traffic: list[ChartLane]
    failing: list[ChartLane]
    scale: str
    marks: list[ChartMark]
    source: str


def worst_first(history: TrafficHistory) -> list[str]:
    """The applications: first those whose clients failed most, then those whose traffic has changed."""
    harm, changed = dict.fromkeys(history.applications, 0.0), set[str]()
    for (name, _), series in history.series.items():
        harm[name] += _harm(series, history.until)
        if _swing(series):
            changed.add(name)
    return sorted(harm, key=lambda name: (-harm[name], name not in changed))


def traffic_chart(
    history: TrafficHistory, application: str, start: float = -inf, end: float = inf
) -> TrafficChart | None:
    """The chart of one application, between two Unix times. None if nothing was recorded then."""
    part = history.between(start, end, [application])
    if not part.series:
        return None
    start, end = min(one[0].at for one in part.series.values()), part.until
    span_s = max(end - start, 1.0)
    lanes = _folded({cluster: one for (_, cluster), one in part.series.items()}, end)
    peak = max(one.traffic or 0.0 for series in lanes.values() for one in series)
    scale = next((one for one in (0.02, 0.05, 0.1, 0.25, 0.5) if 0 < peak <= one), 1.0)
    counted = {one.counted for series in part.series.values() for one in series if one.traffic is not None}

    def percent(at: float) -> float:
        return round(100 * (at - start) / span_s, 1)

    def clock(at: float) -> str:
        return datetime.fromtimestamp(at, UTC).strftime("%d %b %H:%M" if span_s > 43_200 else "%H:%M:%S")

    return TrafficChart(
        application=application,
        start=clock(start),
        end=clock(end),
        traffic=[
            _lane(name, [(percent(one.at), one.traffic) for one in series], scale, "unknown")
            for name, series in lanes.items()
        ],
        failing=[
            replace(
                _lane(name, [(percent(one.at), one.failing) for one in series], 1.0, unknown),
                idle=_lane(
                    name,
                    [(percent(one.at), one.failing if one.traffic == 0 else 0) for one in series],
                    1.0,
                    "",
                ).area,
            )
            for name, series in lanes.items()
            for unknown in ["unused" if series[-1].traffic == 0 else "unknown"]
        ],
        scale=_share_text(scale),
        marks=_lettered(part.marks, percent, clock),
        source=SOURCES[tuple(sorted(counted))],
    )


def _harm(series: ShareSeries, end: float) -> float:
    ends = (*(one.at for one in series[1:]), end + 1)
    return sum(
        (until - one.at) * (one.failing or 0.0) * max(one.traffic or 0.0, 0.001)
        for one, until in zip(series, ends, strict=True)
    )


def _swing(series: ShareSeries) -> float:
    known = [one.traffic for one in series if one.traffic is not None]
    return max(known) - min(known) if known else 0.0


def _folded(lanes: Mapping[str, ShareSeries], end: float) -> Mapping[str, ShareSeries]:
    """Of many clusters, those that failed or changed most keep a lane. The last lane has the highest share of any other."""
    if len(lanes) <= LANES_MAX:
        return lanes
    names = sorted(lanes, key=lambda name: (-_harm(lanes[name], end), -_swing(lanes[name])))
    rest = [lanes[name] for name in names[LANES_MAX - 1 :]]
    highest = tuple(
        SharePoint(
            at,
            _highest([one.traffic for one in points]),
            _highest([one.failing for one in points if one.failing is not None or one.traffic != 0]),
        )
        for at in sorted({one.at for series in rest for one in series})
        for points in [[point_at(series, at) for series in rest]]
    )
    return {name: lanes[name] for name in names[: LANES_MAX - 1]} | {f"max. of {len(rest)} more": highest}


def _highest(shares: Sequence[float | None]) -> float | None:
    return max(filter(None, shares), default=None if None in shares or not shares else 0.0)


def _share_text(share: float) -> str:
    return f"{100 * share:.{1 if 0 < share < 0.02 or 0.99 < share < 1 else 0}f} %"


def _lane(name: str, points: Sequence[tuple[float, float | None]], scale: float, unknown: str) -> ChartLane:
    steps = [next(same) for _, same in groupby(points, key=lambda one: one[1])]
    area, known = [], []
    for (x, share), until in zip(steps, (*(x for x, _ in steps[1:]), 100.0), strict=True):
        left = min(round(10 * x), 996)
        right = max(round(10 * until), left + 4)
        if share is not None:
            known.append(f"M{left} 100V0H{right}V100z")
        if share:
            area.append(f"M{left} 100V{100 - max(VISIBLE_HEIGHT, 100 * share / scale):.0f}H{right}V100z")
    shares = [share for _, share in steps if share is not None]
    latest = unknown if steps[-1][1] is None else _share_text(steps[-1][1])
    description = (
        f"at first {_share_text(shares[0])}, lowest {_share_text(min(shares))}, highest {_share_text(max(shares))}"
        if shares
        else "never measured"
    )
    return ChartLane(
        name=name, area="".join(area), known="".join(known), latest=latest, description=description
    )


def _lettered(
    marks: Iterable[TrafficMark], percent: Callable[[float], float], clock: Callable[[float], str]
) -> list[ChartMark]:
    groups: list[list[TrafficMark]] = []
    for one in (one for one in marks if percent(one.at) >= 0):
        if groups and percent(one.at) - percent(groups[-1][0].at) < MARK_GAP_PERCENT:
            groups[-1].append(one)
        else:
            groups.append([one])
    return [
        ChartMark(
            letter=letter,
            x=percent(group[0].at),
            kind=group[0].kind,
            lines=[(clock(one.at), one.text) for one in shown],
            more=len(group) - len(shown),
        )
        for letter, group in zip(ascii_uppercase, groups, strict=False)
        for shown in [sorted({*group[: MARK_LINES_MAX // 2], *group[-MARK_LINES_MAX // 2 :]})]
    ]
