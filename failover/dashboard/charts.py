"""Lays out a traffic history for `templates/charts.html`: the clusters' shares of traffic, stacked, and their failing shares.

Paths are drawn in a box of 1000 by 100 that stretches to any width. Text stays outside that box, so it keeps its size on a
phone.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import groupby
from math import ceil, floor, inf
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
VISIBLE_HEIGHT = 2.0
"""The least height of a failing share above zero."""
TICKS_MAX = 4
TICK_STEPS_S = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200, 86_400)
SOURCES = {
    (False,): "from the DNS records, which clients follow as their caches expire",
    (True,): "from Prometheus's request rates",
    (False, True): "from Prometheus's request rates, or else from the DNS records",
    (): "unknown without a readable DNS record or Prometheus's request rates",
}
PixelSpan = tuple[int, int]
"""A left and a right edge in the box."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ChartLane:
    """One cluster or region. `area`, its band of the traffic, and `line`, its failing share, are SVG paths.

    `traffic` and `failing` are its latest shares.
    """

    name: str
    area: str
    line: str
    traffic: str
    failing: str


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
    """`application` is "" for the chart of all. `failed` is the path of the failing share of all requests.

    `traffic_gaps` and `failing_gaps` are the paths of the times without a measurement. `failing_top` is the percentage at the
    top of that axis. `ticks` are the times on the other axis, each with its place in percent of the width.
    """

    application: str
    lanes: list[ChartLane]
    failed: str
    failed_now: str
    traffic_gaps: str
    failing_gaps: str
    failing_top: int
    ticks: list[tuple[float, str]]
    marks: list[ChartMark]
    source: str


def is_eventful(history: TrafficHistory) -> bool:
    """Whether a request has failed, or a cluster has lost or gained much of an application's traffic."""
    return any(_harm(series, history.until) or _swing(series) > 0.1 for series in history.series.values())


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
    lanes = {cluster: series for (_, cluster), series in part.series.items()}
    return _chart(application, lanes, part) if lanes else None


def fleet_chart(history: TrafficHistory, regions: Mapping[str, str]) -> TrafficChart | None:
    """The chart of all applications by region. Each application counts the same. `regions`: the region of each cluster."""
    measured = {
        place: series
        for place, series in history.series.items()
        if any(point.traffic is not None for point in series)
    }
    by_region: dict[str, list[ShareSeries]] = {}
    for (_, cluster), series in measured.items():
        by_region.setdefault(regions.get(cluster, cluster), []).append(series)
    weight = 1 / max(1, len({application for application, _ in measured}))
    lanes = {region: _joined(members, weight) for region, members in by_region.items()}
    return _chart("", lanes, history) if lanes else None


def _chart(application: str, lanes: Mapping[str, ShareSeries], history: TrafficHistory) -> TrafficChart:
    start, end = min(series[0].at for series in lanes.values()), history.until
    span_s = max(end - start, 1.0)
    lanes = _folded(lanes, end)

    def percent(at: float) -> float:
        return round(100 * (at - start) / span_s, 1)

    def clock(at: float) -> str:
        return datetime.fromtimestamp(at, UTC).strftime("%d %b %H:%M" if span_s > 43_200 else "%H:%M:%S")

    # All lanes get a point wherever one of them has a point, so that they can be stacked. Even the shortest span is visible.
    times = sorted({point.at for series in lanes.values() for point in series})
    lefts = [min(round(10 * percent(at)), 996) for at in times]
    spans = [(left, max(right, left + 4)) for left, right in zip(lefts, (*lefts[1:], 1000), strict=True)]
    rows = {name: [point_at(series, at) for at in times] for name, series in lanes.items()}
    columns = list(zip(*rows.values(), strict=True))
    top = 0.1 if 0 < max(point.failing or 0.0 for row in rows.values() for point in row) <= 0.1 else 1.0
    drawn, below = [], [0.0] * len(times)
    for name, row in rows.items():
        above = [
            min(100.0, base + 100 * (point.traffic or 0.0)) for base, point in zip(below, row, strict=True)
        ]
        unused = row[-1].failing is None and row[-1].traffic == 0
        drawn.append(
            ChartLane(
                name=name,
                area=_band(spans, below, above),
                line=_line(spans, [_height(point.failing, top) for point in row]),
                traffic=share_text(row[-1].traffic),
                failing="-" if unused else share_text(row[-1].failing),
            )
        )
        below = above
    failed, ground = [_failed_share(column) for column in columns], [0.0] * len(times)
    unrouted = [all(point.traffic is None for point in column) for column in columns]
    sources = {
        point.counted for series in history.series.values() for point in series if point.traffic is not None
    }
    return TrafficChart(
        application=application,
        lanes=drawn,
        failed=_band(spans, ground, [_height(share, top) or 0.0 for share in failed]),
        failed_now=share_text(failed[-1]),
        traffic_gaps=_band(spans, ground, [100.0 * gap for gap in unrouted]),
        failing_gaps=_band(spans, ground, [100.0 * (share is None) for share in failed]),
        failing_top=round(100 * top),
        ticks=[(percent(at), text) for at, text in _ticks(start, span_s)],
        marks=_lettered(history.marks, percent, clock),
        source=SOURCES[tuple(sorted(sources))],
    )


def _failed_share(points: Sequence[SharePoint]) -> float | None:
    """The failing share of all requests. It is 0 only if every cluster that may have traffic is measured."""
    failed = sum((point.failing or 0.0) * (point.traffic or 0.0) for point in points)
    unmeasured = any(
        point.failing is None if point.traffic else point.traffic is None and point.failing != 0
        for point in points
    )
    return None if unmeasured and not failed else min(1.0, failed)


def _height(share: float | None, top: float) -> float | None:
    return max(VISIBLE_HEIGHT, 100 * share / top) if share else share


def _band(spans: Sequence[PixelSpan], lows: Sequence[float], highs: Sequence[float]) -> str:
    boxes = []
    for (low, high), group in groupby(zip(spans, lows, highs, strict=True), key=lambda step: step[1:]):
        steps = [span for span, _, _ in group]
        if high > low:
            boxes.append(f"M{steps[0][0]} {100 - low:.0f}V{100 - high:.0f}H{steps[-1][1]}V{100 - low:.0f}z")
    return "".join(boxes)


def _line(spans: Sequence[PixelSpan], heights: Sequence[float | None]) -> str:
    """A line of steps, which breaks where the height is unknown."""
    path, is_drawing = [], False
    for height, group in groupby(zip(spans, heights, strict=True), key=lambda step: step[1]):
        steps = [span for span, _ in group]
        if height is not None:
            path.append(f"{'V' if is_drawing else f'M{steps[0][0]} '}{100 - height:.0f}H{steps[-1][1]}")
        is_drawing = height is not None
    return "".join(path)


def _ticks(start: float, span_s: float) -> list[tuple[int, str]]:
    """Round times within the span, with their labels."""
    least_s = span_s / TICKS_MAX
    step_s = next((step for step in TICK_STEPS_S if step > least_s), 86_400 * ceil(least_s / 86_400))
    pattern = (
        "%H:%M:%S"
        if step_s < 60
        else "%H:%M"
        if step_s < 43_200
        else "%d %b"
        if step_s >= 86_400
        else "%a %H:%M"
    )
    times = range(ceil(start / step_s) * step_s, floor(start + span_s) + 1, step_s)
    return [(at, datetime.fromtimestamp(at, UTC).strftime(pattern)) for at in times]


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
    """Of many clusters, those that failed or changed most keep a lane. The others share the last."""
    if len(lanes) <= LANES_MAX:
        return lanes
    names = sorted(lanes, key=lambda name: (-_harm(lanes[name], end), -_swing(lanes[name])))
    rest = [lanes[name] for name in names[LANES_MAX - 1 :]]
    return {name: lanes[name] for name in names[: LANES_MAX - 1]} | {f"{len(rest)} more": _joined(rest, 1.0)}


def _joined(members: Sequence[ShareSeries], weight: float) -> ShareSeries:
    """One series for several: the sum of their traffic times `weight`, and the share of that traffic that fails."""
    changes = sorted(
        (point.at, index, order) for index, series in enumerate(members) for order, point in enumerate(series)
    )
    # Counting the members by their present shares takes each point once, even for thousands of members.
    present = Counter[tuple[float | None, float | None]]()
    joined = []
    for at, group in groupby(changes, key=lambda change: change[0]):
        for _, index, order in group:
            present[members[index][order][1:3]] += 1
            if order:
                present[members[index][order - 1][1:3]] -= 1
        present = +present
        parts = [
            SharePoint(at, traffic and traffic * count, failing)
            for (traffic, failing), count in present.items()
        ]
        if all(part.traffic is None for part in parts):
            joined.append(SharePoint(at))
            continue
        total = sum(part.traffic or 0.0 for part in parts)
        shares = [part._replace(traffic=part.traffic and part.traffic / total) for part in parts]
        joined.append(SharePoint(at, total * weight, _failed_share(shares) if total else None))
    return tuple(joined)


def share_text(share: float | None) -> str:
    if share is None:
        return "unknown"
    return f"{100 * share:.{1 if 0 < share < 0.02 or 0.99 < share < 0.9995 else 0}f} %"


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
