"""The traffic history is bounded, and never looks better than what was measured."""

import random
from typing import Any

import pytest

from failover.model.traffic_history import (
    MARKS_MAX,
    POINTS_MAX,
    SERIES_POINTS_MAX,
    MarkKind,
    SharePoint,
    TrafficHistory,
    TrafficMark,
    point_at,
    traffic_history_from,
)

NORTH = ("shop", "north-1")


def test_a_steady_share_has_one_point_and_a_failure_dates_from_its_first_request() -> None:
    history = TrafficHistory()
    for at in range(100):
        history = history.with_points(at, {NORTH: SharePoint(at, 0.5 + at % 2 / 100, 0.0)}, {})
    history = history.with_points(100, {NORTH: SharePoint(100, 0.5, 1.0)}, {NORTH: 92})
    assert history.series[NORTH] == (SharePoint(0, 0.5, 0.0), SharePoint(92, 0.5, 1.0))


@pytest.mark.parametrize(("clusters", "seconds"), [(1, 3000), (200, 120)])
def test_noise_is_thinned_but_a_short_failure_and_a_gap_stay(clusters: int, seconds: int) -> None:
    history, chance = TrafficHistory(), random.Random(1)
    for at in range(seconds):
        failing = {20: 0.9, 90: None}.get(at, 0.0)
        points = {("shop", str(one)): SharePoint(at, chance.random(), failing) for one in range(clusters)}
        history = history.with_points(at, points, {})
        assert sum(map(len, history.series.values())) <= min(POINTS_MAX, clusters * SERIES_POINTS_MAX)
    for series in history.series.values():
        assert [point_at(series, at).failing for at in (20, 55, 90)] == [0.9, 0.0, None]


def test_the_first_and_the_last_marks_stay() -> None:
    marks = TrafficHistory().with_marks(TrafficMark(at, MarkKind.RUN, "") for at in range(1000)).marks
    assert (len(marks), marks[0].at, marks[-1].at) == (MARKS_MAX, 0, 999)


@pytest.mark.parametrize("document", [None, [], {"schema": 2}, {"schema": 1, "until": 1, "series": [[1]]}])
def test_an_unreadable_document_is_an_empty_history(document: Any) -> None:
    assert traffic_history_from(document) == TrafficHistory()
