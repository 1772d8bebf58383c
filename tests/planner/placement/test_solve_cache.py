"""The same question is answered once: while a loss is held, it is asked every second."""

from dataclasses import replace

import pytest
from hypothesis import given, settings

from failover.planner.placement.engine import solve_cache
from failover.planner.placement.engine.problem import EngineProblem
from failover.planner.placement.engine.solve import solve
from failover.planner.placement.engine.solve_cache import solve_cached
from tests.planner.placement.problems import anywhere, demand, fleet, problems, site


@pytest.fixture(autouse=True)
def nothing_was_asked_before() -> None:
    solve_cache._latest.clear()


def asked(replicas: int, cpu: int = 100) -> EngineProblem:
    """Built anew each time, as a planner does."""
    return fleet([site("a1", cpu), site("b1", cpu)], [demand("web", replicas, anywhere("a1", "b1"))])


def test_a_question_that_is_asked_again_is_answered_without_another_search() -> None:
    assert solve_cached(asked(8)) is solve_cached(asked(8))


def test_whatever_else_is_asked_is_another_question() -> None:
    first = solve_cached(asked(8))
    assert solve_cached(asked(9)) is not first
    assert solve_cached(asked(8, cpu=3)).unplaced == {"web": 2}
    assert solve_cached(replace(asked(8), headroom=0.5)) is not first
    assert solve_cached(asked(8)) is first


def test_only_the_last_questions_are_remembered_and_no_large_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(solve_cache, "CACHE_SIZE", 2)
    first, second = solve_cached(asked(8)), solve_cached(asked(9))
    assert solve_cached(asked(8)) is first
    solve_cached(asked(10))
    assert solve_cached(asked(8)) is first, "it was asked later than the other"
    assert solve_cached(asked(9)) is not second
    monkeypatch.setattr(solve_cache, "PAIRS_MAX", 1)
    assert solve_cached(asked(50)) is not solve_cached(asked(50))


@settings(deadline=None, max_examples=60)
@given(problem=problems(running=True))
def test_what_is_answered_again_is_what_would_be_found_again(problem: EngineProblem) -> None:
    fresh, once = solve(problem), solve_cached(problem)
    assert fresh.shed == once.shed  # reasons are asked of the first answer before it is given again
    twice = solve_cached(problem)
    for one in problem.demands:
        assert twice.placed(one.key) == fresh.placed(one.key)
        for place in problem.sites:
            assert twice.why(one.key, place.name) == fresh.why(one.key, place.name)
    assert (twice.unplaced, twice.findings) == (fresh.unplaced, fresh.findings)
