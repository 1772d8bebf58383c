"""Each cluster's share of an application's traffic, and the share of its requests that fail, over time.

Times are Unix seconds, and shares run from 0 to 1. None is unknown. A series has a point only where a share changes.
"""

from bisect import bisect_right
from collections.abc import Collection, Iterable, Mapping
from dataclasses import field
from enum import StrEnum
from typing import Any, NamedTuple

from failover.model.values import replace, value_type

TRAFFIC_KEY = "traffic"
"""The stored document of the recent history. `traffic/SLOT` has that of an incident that has ended."""
TRAFFIC_SCHEMA = 1
RECENT_S = 3600.0
MARGIN_S = 60.0
"""An incident's history includes this much time before its start and after its end."""
POINTS_MAX, SERIES_POINTS_MAX, SERIES_POINTS_MIN = 12_000, 400, 6
"""The limits for a whole history and for one series. In a very large fleet, each series still keeps the minimum."""
MARKS_MAX = 400
NOISE = 0.05
"""A share that changes by less than this part of itself gets no new point."""
BACKDATE_MAX_S = 60.0


class SharePoint(NamedTuple):
    """Holds until the next point. `counted`: `traffic` comes from Prometheus's request rates, and not from DNS records."""

    at: float
    traffic: float | None = None
    failing: float | None = None
    counted: bool = False


class MarkKind(StrEnum):
    VERDICT = "verdict"
    CHANGE = "change"
    """A reading of the zone shows that a cluster has left or entered the DNS records."""
    RUN = "run"
    PAGE = "page"


class TrafficMark(NamedTuple):
    """A moment to mark in the charts of `applications`, or without those, in each chart that has `cluster`."""

    at: float
    kind: MarkKind
    text: str
    applications: tuple[str, ...] = ()
    cluster: str = ""


ShareSeries = tuple[SharePoint, ...]
SharePlace = tuple[str, str]
"""An application and a cluster."""


@value_type
class TrafficHistory:
    """Nothing is known after `until`. `incidents` has the slot of each ended incident that is stored, oldest first."""

    until: float = 0.0
    series: Mapping[SharePlace, ShareSeries] = field(default_factory=dict)
    marks: tuple[TrafficMark, ...] = ()
    incidents: tuple[tuple[str, int], ...] = ()

    @property
    def applications(self) -> list[str]:
        return list(dict.fromkeys(name for name, _ in self.series))

    def with_points(
        self, at: float, points: Mapping[SharePlace, SharePoint], failing_since: Mapping[SharePlace, float]
    ) -> TrafficHistory:
        """Adds the shares at one moment; other places become unknown. A new failure is dated from its first failed request."""
        unknown = SharePoint(at)
        longer: dict[SharePlace, ShareSeries] = {
            place: (point,)
            for place, point in points.items()
            if place not in self.series and point != unknown
        }
        for place, series in self.series.items():
            last, point = series[-1], points.get(place, unknown)
            if _alike(last, point):
                continue
            since = max(failing_since.get(place, at), last.at, at - BACKDATE_MAX_S)
            if point.failing and not last.failing and since < at:
                last = last._replace(at=since, failing=point.failing)
                longer[place] = (*series, last) if _alike(last, point) else (*series, last, point)
            else:
                longer[place] = (*series, point)
        return replace(self, until=at, series=_bounded({**self.series, **longer}) if longer else self.series)

    def with_marks(self, marks: Iterable[TrafficMark]) -> TrafficHistory:
        """Of too many marks, keeps the first and the last: they tell how an incident began and ended."""
        found = sorted({*self.marks, *marks})
        del found[MARKS_MAX // 2 : -MARKS_MAX // 2]
        return replace(self, marks=tuple(found))

    def between(self, start: float, end: float, applications: Collection[str] = ()) -> TrafficHistory:
        """The part from `start` to `end`, of these applications or of all."""
        series = {
            place: part
            for place, whole in self.series.items()
            if (not applications or place[0] in applications) and start <= self.until
            for part in [_clipped(whole, start, end)]
            if any(one.traffic is not None or one.failing is not None for one in part)
        }
        names, clusters = {name for name, _ in series}, {"", *(cluster for _, cluster in series)}
        marks = tuple(
            one
            for one in self.marks
            if start <= one.at <= end
            and (names.intersection(one.applications) if one.applications else one.cluster in clusters)
        )
        return replace(self, until=min(end, self.until), series=series, marks=marks)

    def shifted(self, by_s: float) -> TrafficHistory:
        """The same history after the wall clock has jumped."""
        return replace(
            self,
            until=self.until + by_s,
            series={
                place: tuple(one._replace(at=round(one.at + by_s, 1)) for one in series)
                for place, series in self.series.items()
            },
            marks=tuple(one._replace(at=one.at + by_s) for one in self.marks),
        )

    def to_document(self) -> dict[str, Any]:
        return {
            "schema": TRAFFIC_SCHEMA,
            "until": self.until,
            "series": [(*place, series) for place, series in self.series.items()],
            "marks": self.marks,
            "incidents": self.incidents,
        }


def traffic_history_from(document: Any) -> TrafficHistory:
    """Decodes a stored history. One that is absent, damaged or of another schema is empty: no decision depends on it."""

    def share(value: Any) -> float | None:
        return None if value is None else float(value)

    try:
        if document["schema"] != TRAFFIC_SCHEMA:
            return TrafficHistory()
        return TrafficHistory(
            until=float(document["until"]),
            series={
                (str(name), str(cluster)): tuple(
                    SharePoint(float(at), share(traffic), share(failing), bool(counted))
                    for at, traffic, failing, counted, *_ in points
                )
                for name, cluster, points in document["series"]
                if points
            },
            marks=tuple(
                TrafficMark(float(at), MarkKind(kind), str(text), tuple(map(str, names)), str(cluster))
                for at, kind, text, names, cluster, *_ in document["marks"]
            ),
            incidents=tuple((str(name), int(slot)) for name, slot in document["incidents"]),
        )
    except KeyError, TypeError, ValueError:
        return TrafficHistory()


def point_at(series: ShareSeries, at: float) -> SharePoint:
    index = bisect_right(series, at, key=lambda one: one.at)
    return series[index - 1]._replace(at=at) if index else SharePoint(at)


def _clipped(series: ShareSeries, start: float, end: float) -> ShareSeries:
    inside = tuple(one for one in series if start < one.at <= end)
    return (point_at(series, start), *inside) if series[0].at <= start else inside


def _alike(old: SharePoint, new: SharePoint) -> bool:
    return old[1:] == new[1:] or (
        old.counted == new.counted and _near(old.traffic, new.traffic) and _near(old.failing, new.failing)
    )


def _near(old: float | None, new: float | None) -> bool:
    if old is None or new is None or 1 in (old, new):
        return old == new
    return abs(old - new) <= NOISE * max(old, new)


def _bounded(series: dict[SharePlace, ShareSeries]) -> dict[SharePlace, ShareSeries]:
    """Thins the longest series, to well below their limit, so that this is rarely needed."""
    lengths, limit = [len(one) for one in series.values()], SERIES_POINTS_MAX
    while limit > SERIES_POINTS_MIN and sum(min(one, limit) for one in lengths) > POINTS_MAX:
        limit = max(SERIES_POINTS_MIN, limit * 3 // 4)
    return {
        place: _thinned(one, limit * 3 // 4) if len(one) > limit else one for place, one in series.items()
    }


def _thinned(series: ShareSeries, count: int) -> ShareSeries:
    """Joins the neighbours that differ least, for the shortest time. The latest point stays."""
    while len(series) > count:
        pairs = sorted((_cost(*series[at : at + 3]), at) for at in range(len(series) - 2))
        joined: set[int] = set()
        for _, at in pairs[: len(series) - count]:
            if joined.isdisjoint((at - 1, at + 1)):
                joined.add(at)
        series = tuple(
            _joined(*series[at : at + 3]) if at in joined else one
            for at, one in enumerate(series)
            if at - 1 not in joined
        )
    return series


def _joined(first: SharePoint, second: SharePoint, after: SharePoint) -> SharePoint:
    """A failure outweighs a gap, and a gap outweighs success: thinning never makes a cluster look better."""
    longer = first if second.at - first.at >= after.at - second.at else second
    worst = max(first.failing or 0.0, second.failing or 0.0)
    unknown = not worst and None in (first.failing, second.failing)
    return longer._replace(at=first.at, failing=None if unknown else worst)


def _cost(first: SharePoint, second: SharePoint, after: SharePoint) -> float:
    """The area by which joining two points changes the charts."""
    joined = _joined(first, second, after)
    return sum(
        (end.at - one.at) * (float(old != new) if old is None or new is None else abs(old - new))
        for one, end in ((first, second), (second, after))
        for old, new in ((one.traffic, joined.traffic), (one.failing, joined.failing))
    )
