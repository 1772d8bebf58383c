"""Places the replicas of one tier (priority level), rule by rule: minimums, spread, standby replicas, then placement groups by
weight.

A demand is a workload, a site is a cluster, and a row is a (demand, site) pair. A spread is a rule over failure domains, such
as "at most 50 % in one region"; a soft one is exceeded only as a last resort. A shadow price measures how scarce a site's
resource is, and lowers that site's weight. Brackets give array lengths: [D] one entry per demand, [S] per site, [P] per row.
"""

from dataclasses import dataclass

import numpy as np

from failover.planner.placement.engine.arrays import STRATEGIES, Floats, Ints, PreparedProblem
from failover.planner.placement.engine.fill import SpreadLimits, fill, fill_request
from failover.planner.placement.engine.prices import EXPONENT_MAX, resource_mix, row_prices
from failover.planner.placement.engine.problem import EngineStrategy
from failover.planner.placement.engine.spread import Spreads, enforce_strict_spreads, seed_required_domains
from failover.planner.placement.engine.state import EngineState, rows_of_demands, segment_sums

MOST_FREE = STRATEGIES.index(EngineStrategy.MOST_FREE)
PACK = STRATEGIES.index(EngineStrategy.PACK)
COST = STRATEGIES.index(EngineStrategy.COST)
LEAST_SHARE = 0.01
COST_EXPONENT = 40.0
"""The exponent of the cost strategy's weights: a site that costs 10 % more gets e^-4 of the share."""
COST_RATIO_MAX = 1e9
"""The cap on a site's cost, as a multiple of the cheapest site's cost."""


@dataclass(slots=True)
class PlacingContext:
    """State shared by the placement phases.

    `weight` [P]: the strategy's weights; `priced` [P]: the same with shadow prices. `order` [D]: sort key if capacity is short;
    None sorts by hash.
    """

    state: EngineState
    spreads: Spreads
    weight: Floats
    priced: Floats
    order: Floats | None = None


def strategy_weights(state: EngineState) -> Floats:
    """[P]: each row's weight by its demand's strategy, before shadow prices."""
    prepared = state.prepared
    weight = prepared.weight.astype(np.float64)
    strategy = prepared.strategy[prepared.demand]
    if (strategy == MOST_FREE).any():
        rows = np.flatnonzero(strategy == MOST_FREE)
        unused = np.minimum(1.0, prepared.idle / np.maximum(requested_free_share(state), LEAST_SHARE))
        capacity = replicas_that_fit(state, rows) * unused[prepared.site[rows]]
        weight[rows] *= np.maximum(_share_of_largest(prepared, capacity, rows), LEAST_SHARE)
    if (strategy == PACK).any():
        rows = np.flatnonzero(strategy == PACK)
        capacity, missing = (
            replicas_that_fit(state, rows),
            np.maximum(state.missing[prepared.demand[rows]], 1),
        )
        free = np.minimum(requested_free_share(state), prepared.idle)[prepared.site[rows]]
        # The fullest of the sites that hold everything; if none does, the one that holds most.
        rank = np.where(capacity >= missing, 200.0 - 100.0 * free, 1.0 + 98.0 * capacity / missing)
        weight[rows] = np.where(weight[rows] > 0, rank + 1e-6 * weight[rows], 0.0)
    if (strategy == COST).any():
        rows = np.flatnonzero(strategy == COST)
        dear = relative_extra_cost(prepared, row_costs(prepared, rows), rows)
        weight[rows] = np.where(
            weight[rows] > 0, np.exp(-np.minimum(COST_EXPONENT * dear, 2 * EXPONENT_MAX)), 0.0
        )
    return weight


def replicas_that_fit(state: EngineState, rows: Ints) -> Floats:
    """How many more replicas each row holds, by its rules and by its site's free resources."""
    prepared = state.prepared
    request, free = prepared.request[prepared.demand[rows]], state.free[prepared.site[rows]]
    fit: Floats = np.where(request > 0, np.maximum(free, 0) // np.maximum(request, 1), np.inf).min(
        axis=1, initial=np.inf
    )
    allowed = state.room(rows)
    # A row that may hold the whole demand has no limit of its own.
    limited = (allowed < state.missing[prepared.demand[rows]]) | np.isinf(fit)
    return np.where(limited, np.minimum(allowed, fit), fit)


def _share_of_largest(prepared: PreparedProblem, capacity: Floats, rows: Ints) -> Floats:
    """Returns each row's free capacity as a share of the largest among its demand's rows."""
    most = np.ones(len(prepared.strategy))
    np.maximum.at(most, prepared.demand[rows], capacity)
    share: Floats = capacity / most[prepared.demand[rows]]
    return share


def requested_free_share(state: EngineState) -> Floats:
    """[S]: the share of the scarcest resource that no replica requests."""
    prepared = state.prepared
    share = np.where(
        prepared.capacity > 0,
        state.free / np.maximum(prepared.capacity, 1),
        np.where(state.free > 0, 1.0, 0.0),
    )
    used = prepared.capacity.sum(axis=0) > 0
    smallest = share[:, used].min(axis=1) if used.any() else np.ones(len(share))
    return np.clip(smallest, 0.0, 1.0)


def row_costs(prepared: PreparedProblem, rows: Ints) -> Floats:
    """Price of one replica at each row, for one hour."""
    cost: Floats = np.einsum(
        "ij,ij->i",
        prepared.price[prepared.site[rows]],
        prepared.request[prepared.demand[rows]].astype(np.float64),
    )
    return cost


def relative_extra_cost(prepared: PreparedProblem, cost: Floats, rows: Ints) -> Floats:
    """Returns each row's extra cost over its demand's cheapest site, for example 0.1 for 10 % more. `rows`: complete demands, in
    order.
    """
    demand = prepared.demand[rows]
    first = np.flatnonzero(np.concatenate(([True], demand[1:] != demand[:-1])))
    length = np.diff(np.concatenate((first, [len(demand)])))
    least = np.repeat(np.minimum.reduceat(cost, first), length)
    times = np.minimum(cost, least * COST_RATIO_MAX) / np.where(least > 0, least, 1.0) - 1.0
    result: Floats = np.where(least > 0, times, np.minimum(cost, COST_RATIO_MAX))
    return result


def set_prices(plan: PlacingContext, demands: Ints, prices: Floats) -> None:
    """Apply shadow prices to the weights of these demands."""
    prepared = plan.state.prepared
    rows, offset = rows_of_demands(prepared, demands)
    mix = resource_mix(prepared, prepared.free, demands)
    price = row_prices(mix, np.diff(offset), prices, prepared.site[rows])
    plan.priced[rows] = plan.weight[rows] * np.exp(-price)


def place_tier(plan: PlacingContext, demands: Ints) -> None:
    """Place the missing replicas of these demands, all of one tier."""
    state, spreads = plan.state, plan.spreads
    demands = demands[state.missing[demands] > 0]
    if not len(demands):
        return
    limits = place_required(plan, demands)
    _place_groups(plan, demands, limits)
    soft = demands[spreads.with_soft[demands] & (state.missing[demands] > 0)]
    if len(soft):
        _place_groups(plan, soft, spreads.limits(state, soft, hard_only=True))
    if limits is not None:
        enforce_strict_spreads(state, spreads, demands)


def place_required(plan: PlacingContext, demands: Ints) -> SpreadLimits | None:
    """Place minimums, one replica in each domain of a spread, and standby. Returns the limits of the spreads.

    Strict numbers of domains come before minimums: a demand in too few domains would lose all of its replicas again.
    """
    state, spreads = plan.state, plan.spreads
    hard = spreads.limits(state, demands, hard_only=True) if spreads.with_any[demands].any() else None
    must = spreads.with_least_domains & spreads.with_hard & state.prepared.with_minimum
    if must[demands].any():
        seed_required_domains(state, spreads, demands[must[demands]], plan.priced, hard, hard_only=True)
    _place_minimums(plan, demands, hard)
    limits = spreads.limits(state, demands, hard_only=False) if hard is not None else None
    if spreads.with_least_domains[demands].any():
        seed_required_domains(state, spreads, demands, plan.priced, limits)
    _place_standby(plan, demands, limits)
    return limits


def _place_minimums(plan: PlacingContext, demands: Ints, limits: SpreadLimits | None) -> None:
    """Places minimums as far as capacity allows; the rest is reported as a shortfall. With too few replicas, earlier groups come
    first.
    """
    prepared = plan.state.prepared
    demands = demands[prepared.with_minimum[demands]]
    if not len(demands):
        return
    rows, offset = rows_of_demands(prepared, demands)
    pending = np.maximum(prepared.minimum[rows] - plan.state.held[rows], 0)
    sums = segment_sums(pending, offset)
    some = (sums > 0) & ~prepared.whole[demands]
    if not some.any():
        return
    too_many = some & (sums > plan.state.missing[demands])
    for group in np.unique(prepared.group[rows[pending > 0]]) if too_many.any() else ():
        _fill_to_minimums(plan, demands[too_many], limits, int(group))
    _fill_to_minimums(plan, demands[some & ~too_many], limits, None)


def _fill_to_minimums(
    plan: PlacingContext, demands: Ints, limits: SpreadLimits | None, group: int | None
) -> None:
    """Fills the rows of these demands up to their minimums, optionally in one placement group only."""
    state = plan.state
    prepared = state.prepared
    rows, offset = rows_of_demands(prepared, demands)
    pending = np.maximum(prepared.minimum[rows] - state.held[rows], 0)
    if group is not None:
        pending[prepared.group[rows] != group] = 0
    quota = np.minimum(segment_sums(pending, offset), state.missing[demands])
    ask = fill_request(state, demands, quota, plan.priced, limits=limits)
    kept = np.repeat(quota > 0, np.diff(offset))
    ask.weight = pending[kept].astype(np.float64)
    ask.cap = np.minimum(ask.cap, ask.weight.astype(np.int64))
    ask.single = np.zeros(len(ask.demands), dtype=bool)
    fill(state, ask, fresh=True)


def _place_standby(plan: PlacingContext, demands: Ints, limits: SpreadLimits | None) -> None:
    """Place warm replicas in the groups after the first."""
    state = plan.state
    prepared = state.prepared
    waiting = demands[(prepared.standby[demands] > 0) & ~prepared.whole[demands]]
    if not len(waiting):
        return
    rows, offset = rows_of_demands(prepared, waiting)
    warm = segment_sums(state.held[rows] * (prepared.group[rows] > 0), offset)
    quota = np.minimum(np.maximum(prepared.standby[waiting] - warm, 0), state.missing[waiting])
    ask = fill_request(state, waiting, quota, plan.priced, limits=limits)
    ask.weight = np.where(prepared.group[ask.rows] > 0, ask.weight, 0.0)
    fill(state, ask, fresh=True)


def _place_groups(plan: PlacingContext, demands: Ints, limits: SpreadLimits | None) -> None:
    """Fill group after group: a later one takes only what the earlier ones cannot."""
    state = plan.state
    prepared = state.prepared
    demands = demands[state.missing[demands] > 0]
    first, last = prepared.first_group[demands], prepared.last_group[demands]
    several = first < last
    rows, offset = rows_of_demands(prepared, demands[several])
    for group in np.union1d(np.unique(first), prepared.group[rows]).tolist():
        inside = first == group
        inside[several] = segment_sums(prepared.group[rows] == group, offset) > 0
        has = demands[inside]
        ask = fill_request(state, has, state.missing[has], plan.priced, limits=limits, order=plan.order)
        if several[inside].any():
            ask.weight = np.where(prepared.group[ask.rows] == group, ask.weight, 0.0)
        fill(state, ask)
