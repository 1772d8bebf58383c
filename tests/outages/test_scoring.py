"""The yardsticks and the verdicts."""

from math import inf

import pytest

from tests.outages.playing import Result
from tests.outages.scoring import Score, judge_overload, score_of
from tests.outages.shape import FLEETS_FOLDER, FOLDER, read_shape
from tests.outages.yardsticks import do_nothing, ideal_operator, name_server, untouched_fleet
from tests.support.page_rules import PagerEvent, broken_page_rules


@pytest.mark.parametrize(
    ("name", "nothing", "ideal"), [("04", 1200, 608), ("10", 240, 11), ("15", 430, 238), ("16", 660, 101)]
)
def test_the_yardsticks_follow_from_the_shape(name: str, nothing: int, ideal: int) -> None:
    shape = read_shape(*FOLDER.glob(f"{name}*"))
    assert (round(do_nothing(shape)), round(ideal_operator(shape))) == (nothing, ideal)


def test_requests_saved_in_one_second_do_not_hide_those_harmed_in_another() -> None:
    shape = read_shape(*FLEETS_FOLDER.glob("f04*"))
    untouched = untouched_fleet(shape)
    result = Result(began=0, failed=untouched.failed.copy())
    saved = result.failed.pop((100, "shop"))
    result.failed[101, "shop"] += 0.25
    score = score_of(shape, result)
    assert saved > 0
    assert (score.saved, score.harmed) == pytest.approx((saved, 0.25))


@pytest.mark.parametrize(("name", "lost", "changes"), [("f01", 658, 31), ("f04", 10, 1), ("f06", 8, 1)])
def test_the_name_server_is_quick_and_knows_no_capacity(name: str, lost: int, changes: int) -> None:
    assert tuple(map(round, name_server(read_shape(*FLEETS_FOLDER.glob(f"{name}*"))))) == (lost, changes)


@pytest.mark.parametrize(
    ("lost", "ideal", "verdict"), [(20, 0, "ok"), (21, 0, "SHORT"), (110, 90, "ok"), (111, 90, "WORSE")]
)
def test_a_verdict_in_the_default_fleet(lost: int, ideal: int, verdict: str) -> None:
    score = Score(lost=lost, nothing=100, server=0, ideal=ideal, changes=5)
    assert score.verdict == verdict
    assert score.verdicts[-2:] == ["BEHIND", "FLAPS"]


@pytest.mark.parametrize(
    ("lost", "server", "changes", "verdict"),
    [
        (20, 10, 4, "ok"),
        (21, 10, 4, "BEHIND"),
        (96, 80, 4, "ok"),
        (97, 80, 4, "BEHIND"),
        (0, 10, 5, "FLAPS"),
        (110, 200, 0, "ok"),
        (111, 200, 0, "WORSE"),
    ],
)
def test_a_verdict_in_a_fleet_of_its_own(lost: int, server: int, changes: int, verdict: str) -> None:
    score = Score(lost=lost, nothing=100, server=server, ideal=0, changes=changes, own_fleet=True)
    assert score.verdict == verdict


@pytest.mark.parametrize(
    ("shares", "page", "faults_end", "verdicts"),
    [
        ([0.0] * 100, None, 0, []),
        ([0.5] * 65, None, 0, []),
        ([0.5] * 66, None, 0, ["UNPAGED"]),
        ([0.5] * 60 + [0.0] + [0.5] * 60, None, 0, []),
        ([0.04] * 100, None, 0, []),
        ([0.5] * 100, (70, 200), 0, []),
        ([0.5] * 100, (10, 20), 0, ["UNPAGED"]),
        ([0.5] * 100, (150, 200), 0, ["UNPAGED"]),
        ([0.5] * 100 + [0.0] * 50 + [0.5] * 100, (70, 120), 0, ["UNPAGED"]),
        ([0.04] * 400, None, 100, []),
        ([0.04] * 401, None, 100, ["LINGERS"]),
        ([0.04] * 401, None, inf, []),
    ],
)
def test_an_overload_must_page_and_end(
    shares: list[float], page: tuple[int, int] | None, faults_end: float, verdicts: list[str]
) -> None:
    pager = [PagerEvent(page[0], "firing", "key"), PagerEvent(page[1], "resolved", "key")] if page else []
    overload = judge_overload([*shares, 0.0], pager, faults_end=faults_end)
    assert Score(lost=0, nothing=0, server=0, ideal=0, overload=overload).verdicts == verdicts


def test_an_overload_is_not_called_unpaged_where_pages_mean_nothing() -> None:
    overload = judge_overload([0.5] * 100, None, faults_end=40)
    assert (
        str(overload)
        == "overload: longest 100 s, no page is judged, not ended at 100 s, 60 s after the last fault's end"
    )


@pytest.mark.parametrize(
    ("fired", "resolved", "broken"),
    [([60], 200, ""), ([50, 70], 200, "more pages"), ([60], 90, "resolved"), ([70], 200, "no page")],
)
def test_the_rules_about_pages(fired: list[int], resolved: int, broken: str) -> None:
    events = [*(PagerEvent(at, "firing", "key") for at in fired), PagerEvent(resolved, "resolved", "key")]
    found = broken_page_rules(events, causes=1, hurt=range(100), failing=[(0, 100)])
    assert [broken in one for one in found] == [True] * bool(broken)
