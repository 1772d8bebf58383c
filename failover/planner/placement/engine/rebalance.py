"""Moves running replicas towards the ideal placement, for `failover rebalance` only.

The ideal placement is the one that the placement engine would choose if nothing ran yet. The budget limits how many replicas
move: if `east` runs 6 and `west` 0, and the ideal is 3 each, a budget of 2 gives 4 and 2. A demand is a workload, and a site is
a cluster. Single writers (`whole`) never move.
"""

import numpy as np

from failover.planner.placement.engine.arrays import Bools, Ints
from failover.planner.placement.engine.state import EngineState, places_in, segment_sums


def move_running(state: EngineState, ideal: EngineState, budget: int, together: Bools) -> None:
    """Moves at most `budget` running replicas to sites where `ideal` has more: by tier, then the demands furthest from `ideal`
    first.

    `together` marks the demands with a strict spread over failure domains, which move completely or not at all. Each move must
    fit before any old replica stops (add before remove), so no move depends on another.
    """
    prepared = state.prepared
    distance = segment_sums(np.maximum(state.held - ideal.held, 0), prepared.start)
    order = np.lexsort((prepared.tie_breaker, -distance / np.maximum(prepared.replicas, 1), prepared.tier))
    left, free = budget, state.free.copy()
    for demand in order[distance[order] > 0].tolist():
        if left <= 0:
            return
        left -= _move_demand(state, ideal, free, demand, left, bool(together[demand]))


def _move_demand(
    state: EngineState, ideal: EngineState, free: Ints, demand: int, budget: int, together: bool
) -> int:
    """Moves one demand's replicas and returns how many. Reduces `free`, each site's capacity before any old replica stops."""
    prepared = state.prepared
    if prepared.whole[demand]:
        return 0
    rows: Ints = np.arange(prepared.start[demand], prepared.start[demand + 1])
    surplus = np.maximum(state.held[rows] - ideal.held[rows], 0).astype(np.int64)
    lack = np.minimum(np.maximum(ideal.held[rows] - state.held[rows], 0), state.room(rows))
    site = prepared.site[rows]
    request = np.broadcast_to(prepared.request[demand], (len(rows), free.shape[1]))
    lack = np.minimum(lack, places_in(free[site], request))
    number = min(int(surplus.sum()), int(lack.sum()), budget)
    if together and number < int(surplus.sum()):
        return 0
    added, removed = _take_first(lack, number), _take_first(surplus, number)
    free[site] -= request * added[:, None]
    for row, amount in zip(rows.tolist(), (added - removed).tolist(), strict=True):
        if amount:
            state.put(row, amount)
    return number


def _take_first(amounts: Ints, number: int) -> Ints:
    """Takes a total of `number` from these amounts, in order: taking 4 from [3, 2, 5] gives [3, 1, 0]."""
    before = np.cumsum(amounts) - amounts
    found: Ints = np.clip(number - before, 0, amounts)
    return found
