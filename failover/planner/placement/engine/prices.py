"""Computes shadow prices for the placement engine: how scarce each resource is at each site (cluster), given what is still to be
placed.

A row is a pair of a demand (workload) and a site. A row's share is its weight times e^(-price). So weights decide where nothing
is scarce, and scarce sites are left to demands that have no alternative. Prices cover all tiers before the first is placed: an
important tier may deviate from its weights, never from its rules, if a less important one fits nowhere else.

The method (multiplicative weights) raises the price of oversubscribed resources and lowers the others. A demand whose rows all
cost more than its tier is worth counts as unplaced, lowest tiers first. Brackets give array shapes: S sites, R resources, P
rows, n demands passed in.
"""

import numpy as np

from failover.planner.placement.engine.arrays import Floats, Ints, PreparedProblem, Rows
from failover.planner.placement.engine.state import EngineState, rows_of_demands

SAMPLE_ROWS = 400_000
EXPONENT_MAX = 30.0
STEP = 2.0
MOMENTUM = 0.5
"""Measured: after 20 rounds 0.1 % of the fleet's load is above capacity; without momentum that takes 100 rounds."""
STEP_LOG_MAX = 1.5
FULL_SHARE = 0.97
"""A site counts as full at this share of its free capacity, because rounding needs some slack."""
GROUP_PRICE = 5.0
"""The price of a later placement group, which gets e^-5 of its share until the earlier group is equally expensive."""
BASE_WORTH = 7.0
ALL_DEMANDS = slice(None)
WORTH_OF_SIZE = 14.0
WORTH_PER_TIER = 4.0


def resource_mix(prepared: PreparedProblem, free: Ints, demands: Ints) -> Floats:
    """[n, R]: each demand's request as shares of the fleet's free resources, scaled to sum 1."""
    total = np.maximum(free.sum(axis=0), 1)
    share = prepared.request[demands] / total
    mix: Floats = share / np.maximum(share.sum(axis=1, keepdims=True), 1e-300)
    return mix


def row_prices(mix: Floats, length: Ints, prices: Floats, site: Rows) -> Floats:
    """Returns the price of each row, capped at `EXPONENT_MAX`. `mix` comes from `resource_mix`, and `length` gives each demand's
    number of rows.
    """
    binding = np.flatnonzero(prices.any(axis=0)).tolist()
    mixed = [np.repeat(mix[:, index], length) for index in binding]
    return _weighted_prices(mixed, prices[:, binding], site)


def _weighted_prices(mixed: list[Floats], prices: Floats, site: Ints | Rows) -> Floats:
    """The price of each row. `mixed`: for each resource, its part in the row's request."""
    result = np.zeros(len(site))
    for index, mix in enumerate(mixed):
        if prices[:, index].any():
            result += mix * prices[:, index].take(site)
    np.minimum(result, EXPONENT_MAX, out=result)
    return result


def replica_sizes(prepared: PreparedProblem, demands: Ints | slice = ALL_DEMANDS) -> Floats:
    """The largest share of the fleet's free resources that one replica takes, over all resources."""
    total = np.maximum(prepared.free.sum(axis=0), 1)
    size: Floats = (prepared.request[demands] / total).max(axis=1, initial=0.0)
    return size


def price_limits(prepared: PreparedProblem, demands: Ints) -> Floats:
    """Returns the price above which each demand stays unplaced. Higher tiers pay more, as do small replicas within a tier.

    A tier that does not fit should place as many replicas as possible, and small replicas need the least capacity.
    """
    tier, size = prepared.tier[demands], replica_sizes(prepared, demands)
    rank = np.argsort(np.argsort(size, kind="stable"), kind="stable") / max(1, len(demands) - 1)
    worth: Floats = (
        BASE_WORTH
        + WORTH_OF_SIZE * (1 - rank)
        + (WORTH_PER_TIER + WORTH_OF_SIZE) * np.minimum(tier.max() - tier, 1)
    )
    return worth


def shadow_prices(
    state: EngineState, weight: Floats, demands: Ints, iterations: int, start: Floats | None = None
) -> Floats:
    """Computes the prices [S, R] from these demands' missing replicas and the free capacity.

    `weight` [P]: the strategy's weights. `start`: the initial prices.
    """
    prepared = state.prepared
    prices = np.zeros(state.free.shape) if start is None else start.copy()
    demands = demands[state.missing[demands] > 0]
    if not len(demands):
        return prices
    sampled, scale = _sample(state, demands)
    capacity = state.room(sampled)
    open_ = (capacity > 0) & state.fits_one_more(sampled)
    rows = sampled[open_]
    if not len(rows):
        return prices
    base = np.maximum(weight[rows], 1e-30) * np.exp(-GROUP_PRICE * np.minimum(prepared.group[rows], 4))
    demand = prepared.demand[rows]
    first = np.flatnonzero(np.concatenate(([True], demand[1:] != demand[:-1])))
    owner_length = np.diff(np.concatenate((first, [len(demand)])))
    base /= np.repeat(np.maximum(np.maximum.reduceat(base, first), 1e-30), owner_length)
    owners = demand[first].astype(np.int64)
    missing = state.missing[owners] * scale
    worth = np.exp(-price_limits(prepared, owners))
    request = [np.repeat(asks[owners].astype(np.float64), owner_length) for asks in prepared.asks]
    mix = resource_mix(prepared, state.free, owners)
    mixed = [np.repeat(mix[:, index], owner_length) for index in range(prices.shape[1])]
    site = prepared.site[rows].astype(np.int64)
    free = np.maximum(state.free, 1) * FULL_SHARE
    bound = np.minimum(capacity[open_], 2**31) * scale
    speed = np.zeros(prices.shape)
    owner = np.repeat(np.arange(len(first)), owner_length)
    asks, load = np.empty(len(site)), np.empty(prices.shape)
    for _ in range(iterations):
        share = _weighted_prices(mixed, prices, site)
        np.exp(np.negative(share, out=share), out=share)
        share *= base
        total = np.add.reduceat(share, first) + worth
        share *= (missing / total).take(owner)
        np.minimum(share, bound, out=share)
        for index, asked in enumerate(request):
            np.multiply(share, asked, out=asks)
            load[:, index] = np.bincount(site, weights=asks, minlength=len(free))
        excess = np.clip(np.log(np.maximum(load, 1e-9) / free), -STEP_LOG_MAX, STEP_LOG_MAX)
        raised = np.maximum(0.0, prices + STEP * excess + MOMENTUM * speed)
        if not raised.any() and not prices.any():
            break  # no resource is scarce, so further rounds change nothing
        speed = raised - prices
        prices = raised
    return prices


def _sample(state: EngineState, demands: Ints) -> tuple[Ints, float]:
    """Rows of all demands, or of every n-th if there are many, and the factor that scales them to all."""
    prepared = state.prepared
    total = int((prepared.start[demands + 1] - prepared.start[demands]).sum())
    stride = max(1, total // SAMPLE_ROWS)
    chosen = demands[::stride]
    scale = state.missing[demands].sum() / max(1, int(state.missing[chosen].sum()))
    rows, _ = rows_of_demands(prepared, chosen)
    return rows, float(scale)
