"""Caches the placement engine's latest solutions. While a failover waits for capacity or a person, the same problem is solved
every second, and the outlook asks about the same losses twice a minute.
"""

from failover.planner.placement.engine.problem import EngineProblem
from failover.planner.placement.engine.solution import ArraySolution
from failover.planner.placement.engine.solve import solve

CACHE_SIZE = 48
"""The number of cached solutions. One plan solves a further problem for each application that it leaves out."""
PAIRS_MAX = 100_000
"""Limit on demands times sites over all kept answers, to bound their memory."""

_latest: list[tuple[EngineProblem, ArraySolution]] = []
"""Each problem with its solution. Least recently used first."""


def solve_cached(asked: EngineProblem) -> ArraySolution:
    """`solve` with a cache. The answer depends on nothing but the problem and is never changed, so it can be returned
    again.
    """
    for place in reversed(range(len(_latest))):
        if _latest[place][0] == asked:
            _latest.append(_latest.pop(place))
            return _latest[-1][1]
    answer = solve(asked)
    _latest.append((asked, answer))
    while len(_latest) > CACHE_SIZE or sum(_pairs(problem) for problem, _ in _latest) > PAIRS_MAX:
        del _latest[0]
    return answer


def _pairs(problem: EngineProblem) -> int:
    return len(problem.demands) * len(problem.sites)
