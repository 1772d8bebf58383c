"""Solves placement as a linear program, with fractions of replicas, by an interior-point method.

    maximise    sum of worth[d] * x[d, s]
    subject to  sum over s of x[d, s] <= missing[d],   0 <= x[d, s] <= bound[d, s],
                sum over d of request[d, r] * x[d, s] <= free[s, r]

`lp_rounding.py` and `beam_search.py` turn the fractions into whole replicas. Among equally good answers this method finds one
near the weights: the logarithmic barrier of each row is weighted by the row's weight. Demands are eliminated first, because
their block of the system is diagonal. What remains is one dense system of sites times resources for each step, which suits
hundreds of workloads in tens of clusters, not the largest fleets.

Sources: Mehrotra, "On the implementation of a primal-dual interior point method" (1992), for the steps; Kojima, Megiddo, Noma
and Yoshise (1991) for the weighted central path.
"""

from dataclasses import dataclass

import numpy as np

from failover.model.values import replace, value_type
from failover.planner.placement.engine.arrays import Floats, Ints
from failover.planner.placement.engine.prices import GROUP_PRICE
from failover.planner.placement.engine.spread import NO_BOUND, Spreads
from failover.planner.placement.engine.state import EngineState, rows_of_demands

ROWS_MAX = 12_000
DENSE_MAX = 25_000_000
"""Limit on demands times the square of (sites times resources), the multiplications of one step."""
STEPS_MAX = 60
WORTH_PER_TIER = 30.0
"""One replica is worth this many of the next tier. Higher tiers are always placed first; this decides how much capacity they leave
to lower tiers.
"""
SOFT_SPREAD_PENALTY = 0.05
"""Cost of a replica above a soft spread limit, in replicas of the lowest tier."""
WEIGHT_MIN = 1e-3
GAP_TOLERANCE = 0.1
"""The search stops this close to the optimum, in replicas of the lowest tier."""
STEP_FRACTION = 0.95
CENTRING_MIN = 1e-4
GRAIN = 1024
"""Answers are rounded to 1/1024 of a replica, so that they do not depend on a processor's last digits."""


@value_type
class Program:
    """Holds the linear program as arrays. A demand is a workload, and a site is a cluster.

    There is one row (variable) for each (demand, site) pair, then one for each limit on a failure domain that may be exceeded
    at a cost. `rows` gives the pairs' row numbers in the placement problem. `wanted` gives the replicas to place for each
    demand.

    For each row, `owner` is its demand, numbered without gaps; `bound` is its most replicas, `worth` the value of one replica,
    and `weight` its preference. `cell` lists the constraints that the row counts against, and `asked` the share of each that
    one replica uses. Constraints are numbered site * resources + resource, then by failure domain; the last of the `cells`
    means none.
    """

    rows: Ints
    owner: Ints
    cell: Ints
    asked: Floats
    wanted: Floats
    bound: Floats
    worth: Floats
    weight: Floats
    cells: int


def is_small_enough(state: EngineState, demands: Ints) -> bool:
    """Whether the program for these demands is small enough to be solved repeatedly."""
    prepared = state.prepared
    rows = int((prepared.start[demands + 1] - prepared.start[demands]).sum())
    return rows <= ROWS_MAX and len(demands) * state.free.size**2 <= DENSE_MAX


def build_program(state: EngineState, spreads: Spreads, weight: Floats, demands: Ints) -> Program | None:
    """Builds the linear program for the missing replicas of these demands, or returns None if nothing can be placed.

    `weight` has an entry for every row of the placement problem, and must not be adjusted for scarce capacity (shadow prices).
    """
    prepared = state.prepared
    rows, _ = rows_of_demands(prepared, demands)
    bound = np.minimum(state.room(rows), state.places(rows))
    bound = np.minimum(bound, state.missing[prepared.demand[rows]])
    open_ = (bound > 0) & (weight[rows] > 0)
    rows, bound = rows[open_], bound[open_]
    if not len(rows):
        return None
    demand, site = prepared.demand[rows], prepared.site[rows].astype(np.int64)
    resources = state.free.shape[1]
    first = np.flatnonzero(np.concatenate(([True], demand[1:] != demand[:-1])))
    length = np.diff(np.concatenate((first, [len(rows)])))
    tier = prepared.tier[demand]
    part = weight[rows] * np.exp(-GROUP_PRICE * np.minimum(prepared.group[rows], 4))
    part /= np.repeat(np.maximum.reduceat(part, first), length)
    program = Program(
        rows=rows,
        owner=np.repeat(np.arange(len(first)), length),
        cell=site[:, None] * resources + np.arange(resources),
        asked=prepared.request[demand] / np.maximum(state.free[site], 1),
        wanted=state.missing[demand[first]].astype(np.float64),
        bound=bound.astype(np.float64),
        worth=WORTH_PER_TIER ** (tier.max() - tier).astype(np.float64),
        weight=np.maximum(part, WEIGHT_MIN),
        cells=state.free.size,
    )
    return _with_spreads(program, state, spreads)


def _with_spreads(program: Program, state: EngineState, spreads: Spreads) -> Program:
    """Adds a column for each table of spreads, and a row for each limit that may be exceeded at a cost."""
    cell, asked, cells = [program.cell], [program.asked], program.cells
    bought: list[tuple[int, float, float]] = []
    nothing = cells
    for table in spreads.tables:
        slot = table.slot[program.rows]
        left = np.maximum(table.bound - table.held(state), 0)
        bounded = (slot >= 0) & (left[slot] < NO_BOUND) & (table.bound[slot] < NO_BOUND)
        if not bounded.any():
            continue
        domains, column = np.unique(slot[bounded], return_inverse=True)
        of = np.full(len(slot), nothing)
        of[bounded] = nothing + 1 + column
        # A full domain gets a limit slightly above 0: the method needs a strictly feasible point.
        whole = np.maximum(left[domains], GAP_TOLERANCE / 10)
        share = np.zeros(len(slot))
        share[bounded] = 1.0 / whole[column]
        cell.append(of[:, None])
        asked.append(share[:, None])
        soft = ~table.hard[domains]
        most = state.missing[table.demand[domains]]
        bought += [
            (nothing + 1 + at, 1.0 / float(whole[at]), float(most[at]))
            for at in np.flatnonzero(soft).tolist()
        ]
        nothing += 1 + len(domains)
    return _with_penalty_rows(program, np.hstack(cell), np.hstack(asked), nothing + 1, bought)


def _with_penalty_rows(
    program: Program, cell: Ints, asked: Floats, cells: int, bought: list[tuple[int, float, float]]
) -> Program:
    """The program with these columns, and the rows of exceedable limits appended."""
    number, width = len(bought), cell.shape[1]
    more_cells = np.full((number, width), cells - 1)
    more_asked = np.zeros((number, width))
    more_cells[:, -1] = [column for column, _, _ in bought]
    more_asked[:, -1] = [-share for _, share, _ in bought]
    most = np.array([most for _, _, most in bought])
    return Program(
        rows=program.rows,
        owner=np.concatenate((program.owner, len(program.wanted) + np.arange(number))),
        cell=np.vstack((cell, more_cells)),
        asked=np.vstack((asked, more_asked)),
        wanted=np.concatenate((program.wanted, most)),
        bound=np.concatenate((program.bound, 2 * most)),
        worth=np.concatenate((program.worth, np.full(number, -SOFT_SPREAD_PENALTY))),
        weight=np.concatenate((program.weight, np.full(number, WEIGHT_MIN))),
        cells=cells,
    )


@dataclass(frozen=True, slots=True)
class Relaxation:
    """Holds the solution of the linear program.

    For each (demand, site) pair, `parts` gives the fractional replicas, and `gain` how much more a replica is worth there than
    elsewhere. For each site and resource, `price` gives the shadow price (the marginal value) of the entire free amount.
    """

    parts: Floats
    gain: Floats
    price: Floats


def solve(program: Program) -> Floats:
    """Returns the fractional replicas for each (demand, site) pair. After a numerical failure, returns the last feasible point."""
    return _round_to_grain(_follow_central_path(program).primal[: len(program.rows)])


def solve_with_prices(program: Program, cells: int) -> Relaxation:
    """Like `solve`, with shadow prices. The first `cells` constraints are the sites' resources.

    Made for programs over a few of the fleet's sites: constraints that no row loads are left out of the dense system.
    """
    used, at = np.unique(program.cell, return_inverse=True)
    path = _follow_central_path(replace(program, cell=at.reshape(program.cell.shape), cells=len(used)))
    rows, (demand, capacity) = len(program.rows), path.multipliers()
    price = np.zeros(program.cells)
    price[used] = capacity
    return Relaxation(
        _round_to_grain(path.primal[:rows]),
        _round_to_grain((program.worth - demand[program.owner])[:rows]),
        _round_to_grain(price[:cells]),
    )


def _follow_central_path(program: Program) -> _InteriorPoint:
    path = _InteriorPoint(program)
    for _ in range(STEPS_MAX):
        if path.gap() <= GAP_TOLERANCE or not path.step():
            break
    return path


def _round_to_grain(values: Floats) -> Floats:
    found: Floats = np.round(values * GRAIN) / GRAIN
    return found


@dataclass(frozen=True, slots=True)
class _Factors:
    """The factorisation that both directions of one step share."""

    theta: Floats
    diagonal: Floats
    cross: Floats
    matrix: Floats


class _InteriorPoint:
    """A strictly feasible point that moves along the weighted central path.

    `primal`: replicas by row, then the slack of demands, of capacity (as shares) and of bounds. `dual`: their
    multipliers, in the same order. Both stay positive and feasible, so `gap` limits the distance to the optimum.
    """

    def __init__(self, program: Program) -> None:
        self._program = program
        rows, demands = len(program.owner), len(program.wanted)
        ends = np.cumsum([rows, demands, program.cells, rows]).tolist()
        self._parts = (
            slice(0, ends[0]),
            slice(ends[0], ends[1]),
            slice(ends[1], ends[2]),
            slice(ends[2], ends[3]),
        )
        width = program.cell.shape[1]
        self._pairs = (program.cell[:, :, None] * program.cells + program.cell[:, None, :]).ravel()
        self._products = (program.asked[:, :, None] * program.asked[:, None, :]).reshape(rows, width * width)
        self._weight = np.concatenate((program.weight, np.ones(ends[3] - rows)))
        begin = 0.5 * np.minimum(program.bound, (program.wanted / np.bincount(program.owner))[program.owner])
        x = begin / np.maximum(1.0, 2.0 * self._load(begin))[program.cell].max(axis=1)
        load = self._load(x)
        self.primal = np.concatenate(
            (x, program.wanted - self._sum_by_demand(x), 1.0 - load, program.bound - x)
        )
        highest = float(program.worth.max())
        centre = highest * float(np.mean(x))
        capacity, bounds = centre / (1.0 - load), centre / (program.bound - x)
        below = np.zeros(demands)
        np.maximum.at(below, program.owner, -self._row_prices(below, capacity))
        demand = 2.0 * highest + below
        slack = self._row_prices(demand, capacity) + bounds - program.worth
        self.dual = np.concatenate((slack, demand, capacity, bounds))

    def multipliers(self) -> tuple[Floats, Floats]:
        """Returns the dual multipliers of the demand constraints and of the capacity constraints."""
        _, demands, capacity, _ = self._parts
        return self.dual[demands], self.dual[capacity]

    def gap(self) -> float:
        """Distance between this point and the proven bound, in replicas of the lowest tier."""
        return float(self.primal @ self.dual)

    def step(self) -> bool:
        """One predictor-corrector step (Mehrotra). Returns False, and changes nothing, if the numerics do not allow one."""
        measure = float(self._weight.sum())
        mean = self.gap() / measure
        factors = self._factors()
        product = self.primal * self.dual
        try:
            primal, dual = self._direction(factors, -product)
        except np.linalg.LinAlgError:
            return False
        reach, reach_dual = _max_step_length(self.primal, primal), _max_step_length(self.dual, dual)
        then = float((self.primal + reach * primal) @ (self.dual + reach_dual * dual)) / measure
        target = max((then / mean) ** 3, CENTRING_MIN) * mean
        primal, dual = self._direction(factors, target * self._weight - product - primal * dual)
        primal = self.primal + STEP_FRACTION * _max_step_length(self.primal, primal) * primal
        dual = self.dual + STEP_FRACTION * _max_step_length(self.dual, dual) * dual
        if not (np.isfinite(primal).all() and np.isfinite(dual).all() and primal.min() > 0 < dual.min()):
            return False
        self.primal, self.dual = primal, dual
        return True

    def _sum_by_demand(self, values: Floats) -> Floats:
        return np.bincount(self._program.owner, weights=values).astype(np.float64)

    def _load(self, x: Floats) -> Floats:
        program = self._program
        loads = (program.asked * x[:, None]).ravel()
        return np.bincount(program.cell.ravel(), weights=loads, minlength=program.cells).astype(np.float64)

    def _row_prices(self, demand: Floats, capacity: Floats) -> Floats:
        """The price of one replica of each row at these multipliers."""
        program = self._program
        paid: Floats = demand[program.owner] + (program.asked * capacity[program.cell]).sum(axis=1)
        return paid

    def _factors(self) -> _Factors:
        program, (rows, demands, capacity, bounds) = self._program, self._parts
        primal, dual = self.primal, self.dual
        theta = 1.0 / (dual[rows] / primal[rows] + dual[bounds] / primal[bounds])
        diagonal = primal[demands] / dual[demands] + self._sum_by_demand(theta)
        cross = np.zeros((len(program.wanted), program.cells))
        np.add.at(cross, (program.owner[:, None], program.cell), program.asked * theta[:, None])
        products = (self._products * theta[:, None]).ravel()
        sums = np.bincount(self._pairs, weights=products, minlength=program.cells**2).astype(np.float64)
        matrix = sums.reshape(program.cells, program.cells)
        matrix -= (cross / diagonal[:, None]).T @ cross
        matrix[np.diag_indices(program.cells)] += primal[capacity] / dual[capacity]
        return _Factors(theta, diagonal, cross, matrix)

    def _direction(self, factors: _Factors, wanted: Floats) -> tuple[Floats, Floats]:
        """(primal, dual) changes that change each product of the two by `wanted`, to first order."""
        rows, demands, capacity, bounds = self._parts
        primal, dual = self.primal, self.dual
        pull = wanted[rows] / primal[rows] - wanted[bounds] / primal[bounds]
        moved = factors.theta * pull
        of_demand = wanted[demands] / dual[demands] + self._sum_by_demand(moved)
        of_capacity = wanted[capacity] / dual[capacity] + self._load(moved)
        priced = np.linalg.solve(
            factors.matrix, of_capacity - factors.cross.T @ (of_demand / factors.diagonal)
        )
        worth = (of_demand - factors.cross @ priced) / factors.diagonal
        paid = self._row_prices(worth, priced)
        x = factors.theta * (pull - paid)
        bound = (wanted[bounds] + dual[bounds] * x) / primal[bounds]
        return (
            np.concatenate((x, -self._sum_by_demand(x), -self._load(x), -x)),
            np.concatenate((paid + bound, worth, priced, bound)),
        )


def _max_step_length(values: Floats, change: Floats) -> float:
    """The largest part of `change`, at most all of it, that keeps the values positive."""
    return float(1.0 / max(1.0, float((-change / values).max())))
