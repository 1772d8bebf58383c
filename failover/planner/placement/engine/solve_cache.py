"""Caches the placement engine's latest solutions. While a failover waits for capacity or a person, the same problem is solved
every second, and the outlook asks about the same losses twice a minute.
"""

from collections.abc import Callable, Sequence
from typing import Any, TypeVar, cast

from failover.planner.placement.engine.problem import EngineProblem, SiteGroup, Survival
from failover.planner.placement.engine.solution import ArraySolution
from failover.planner.placement.engine.solve import solve
from failover.planner.placement.engine.survivability import survivability

T = TypeVar("T")

CACHE_SIZE = 48
"""The number of cached solutions. One plan solves a further problem for each application that it leaves out."""
PAIRS_MAX = 100_000
"""Limit on demands times sites over all kept answers, to bound their memory."""

_latest: list[tuple[EngineProblem, object, Any]] = []
"""The problem, the question about it, and the answer. Least recently used first."""


def solve_cached(asked: EngineProblem) -> ArraySolution:
    """`solve` with a cache. The answer depends on nothing but the problem and is never changed, so it can be returned
    again.
    """
    return _answer(asked, None, lambda: solve(asked))


def survivability_cached(
    asked: EngineProblem, domains: Sequence[SiteGroup], *, losses: bool
) -> tuple[Survival, ...]:
    """`survivability` with the same cache."""
    return _answer(asked, (tuple(domains), losses), lambda: survivability(asked, domains, losses=losses))


def _answer(asked: EngineProblem, question: object, compute: Callable[[], T]) -> T:
    for place in reversed(range(len(_latest))):
        problem, earlier, known = _latest[place]
        if earlier == question and problem == asked:
            _latest.append(_latest.pop(place))
            return cast(T, known)
    answer = compute()
    _latest.append((asked, question, answer))
    while len(_latest) > CACHE_SIZE or sum(_pairs(problem) for problem, *_ in _latest) > PAIRS_MAX:
        del _latest[0]
    return answer


def _pairs(problem: EngineProblem) -> int:
    return len(problem.demands) * len(problem.sites)
