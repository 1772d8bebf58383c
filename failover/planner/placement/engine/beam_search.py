"""Repacks a few sites (clusters) at a time, when the placement engine leaves replicas unplaced although the capacity may suffice.

Small sites waste capacity that no whole replica fills, and single moves do not help. So the search removes this plan's new
replicas from a few sites that share demands (workloads). A linear program then proposes fractional counts, such as 2.4 replicas
in `east`, and a beam search picks nearby integers that fill each site best. The result is kept if it is better, tier by tier,
or equal, because the next sites may gain from the new mix.

Running replicas, minimums, standby replicas, demands that must stay at one site (`whole`) and demands with a strict spread over
failure domains never move. Placement groups, weights and soft spreads guide the linear program. The result is deterministic:
sites are drawn from a fixed sequence, and work is counted in linear programs, not seconds.

A row is a (demand, site) pair. Brackets give array shapes: D demands, S sites, R resources, P rows, n rows at one site. Source:
Shaw, "Using constraint programming and local search methods to solve vehicle routing problems" (1998).
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

import numpy as np

from failover.model.values import value_type
from failover.planner.placement.engine import linear_program
from failover.planner.placement.engine.arrays import STRATEGIES, Bools, Floats, Ints, Rows
from failover.planner.placement.engine.problem import EngineStrategy
from failover.planner.placement.engine.repair import Repair, SiteIndex
from failover.planner.placement.engine.spread import Spreads
from failover.planner.placement.engine.state import EngineState, missing_by_tier

PACK = STRATEGIES.index(EngineStrategy.PACK)
WORK_BUDGET = 100_000_000
"""The limit on multiplications spent on linear programs, each of which also counts `WORK_EACH`. It lasts one or two seconds."""
WORK_EACH = 300_000
GAIN_SHARE_MIN = 0.01
"""The search starts only if the linear program places more replicas, by this share of all replicas. Most small fleets gain less."""
SITE_COUNT_RANGE = (3, 13)
"""Sites repacked at once: from the first number to below the second."""
SIMILARITY_BASE = 0.3
"""The constant part of the random factor that scales two sites' similarity when sites are chosen for repacking."""
BEAM_WIDTH = 32
DEVIATIONS = (0.02, 0.15)
"""The penalties for placing one replica more or less than the linear program proposes, as shares of the replica's price."""
SHORTAGE_PENALTY = 1.5
"""The penalty for capacity that later demands will lack, relative to capacity left over."""
REPAIR_ATTEMPTS = 30
EPSILON = 1e-9
SITE_ORDERINGS = 4


@dataclass(slots=True, kw_only=True)
class Repack:
    """Runs one repacking search on the placement in `state`.

    `weight` [P] is the preference for each row, and `size` [D] the size of each demand's replicas. `movable` [D] marks the
    demands whose replicas may move one by one. `work` is what is left of `WORK_BUDGET`.
    """

    state: EngineState
    spreads: Spreads
    index: SiteIndex
    weight: Floats
    size: Floats
    movable: Bools = field(init=False)
    work: int = WORK_BUDGET
    _draw: Iterator[float] = field(init=False)

    def __post_init__(self) -> None:
        prepared = self.state.prepared
        fixed = prepared.whole | prepared.hold | (prepared.standby > 0) | (prepared.strategy == PACK)
        self.movable = ~(fixed | self.spreads.with_hard)
        self._draw = _pseudo_random_numbers()

    def run(self) -> bool:
        """Search for a plan that places more; returns True, and changes `state`, if there is one.

        Ends when the work is used up, or after as many failures in a row as there are sites.
        """
        state = self.state
        if not self._may_gain():
            return False
        begun, best = missing_by_tier(state), state.copy()
        missing, near, in_vain = begun, _shared_demand_counts(state, self.weight), 0
        while self.work > 0 and in_vain < len(near):
            waiting = np.flatnonzero((best.missing > 0) & self.movable)
            if not len(waiting):
                break
            tried = self._without_movable(best, self._choose_sites(near, waiting))
            self._pack(tried)
            if (found := missing_by_tier(tried)) > missing:
                tried.takes = state.takes
                self._place_leftovers(tried)
                found = missing_by_tier(tried)
            in_vain = 0 if found < missing else in_vain + 1
            if found <= missing:
                tried.takes = state.takes
                best, missing = tried, found
        if missing < begun:
            state.copy_from(best)
        return missing < begun

    def _may_gain(self) -> bool:
        """Whether the linear program places noticeably more replicas when all movable replicas may move."""
        state = self.state
        if not ((state.missing > 0) & self.movable).any():
            return False
        whole = self._without_movable(state, np.flatnonzero(state.takes))
        asked = self._read(whole)
        if asked is None:
            return False
        prepared, demands = state.prepared, self.movable
        parts = linear_program.solve(asked)
        level = np.searchsorted(prepared.distinct_tiers, prepared.tier)
        there = np.bincount(
            level[prepared.demand[asked.rows]], weights=parts, minlength=len(prepared.distinct_tiers)
        )
        placed = (whole.missing - state.missing)[demands]
        here = np.bincount(level[demands], weights=placed, minlength=len(prepared.distinct_tiers))
        more = np.maximum(there - here, 0).sum()
        return bool(more >= max(1.0, GAIN_SHARE_MIN * float(prepared.replicas.sum())))

    def _choose_sites(self, near: Ints, waiting: Ints) -> Ints:
        """Chooses the sites to repack: one where an unplaced replica could run, and some that could take that site's replicas."""
        draw, prepared = self._draw, self.state.prepared
        demand = int(waiting[int(next(draw) * len(waiting))])
        rows = np.arange(prepared.start[demand], prepared.start[demand + 1])
        rows = rows[prepared.fits[rows] & self.state.takes[prepared.site[rows]]]
        if not len(rows):
            return rows
        first = int(prepared.site[rows[int(next(draw) * len(rows))]])
        number = int(SITE_COUNT_RANGE[0] + next(draw) * (SITE_COUNT_RANGE[1] - SITE_COUNT_RANGE[0]))
        score = near[first] * (SIMILARITY_BASE + np.array([next(draw) for _ in range(len(near))]))
        score[first] = np.inf
        score[~self.state.takes] = 0
        order = np.argsort(-score, kind="stable")[:number]
        chosen: Ints = order[score[order] > 0]
        return chosen

    def _without_movable(self, state: EngineState, sites: Ints) -> EngineState:
        """Returns a copy of the state in which only these sites are open, and this plan's movable replicas are removed from them."""
        prepared, stripped = state.prepared, state.copy()
        stripped.takes = np.zeros(len(prepared.sites), dtype=bool)
        stripped.takes[sites] = True
        removed = np.maximum(state.held - np.maximum(state.kept, prepared.minimum), 0).astype(np.int64)
        removed[~(self.movable[prepared.demand] & stripped.takes[prepared.site])] = 0
        rows = np.flatnonzero(removed)
        stripped.take_away(rows, removed[rows])
        return stripped

    def _read(self, state: EngineState) -> linear_program.Program | None:
        demands = np.flatnonzero((state.missing > 0) & self.movable)
        self.work -= len(demands) * (int(state.takes.sum()) * state.free.shape[1]) ** 2 + WORK_EACH
        return linear_program.build_program(state, self.spreads, self.weight, demands)

    def _pack(self, state: EngineState) -> None:
        """Packs one site after the other."""
        prepared = state.prepared
        order, deviation = (
            int(next(self._draw) * SITE_ORDERINGS),
            DEVIATIONS[int(next(self._draw) * len(DEVIATIONS))],
        )
        todo = state.takes.copy()
        while (asked := self._read(state)) is not None:
            answer = linear_program.solve_with_prices(asked, state.free.size)
            site = prepared.site[asked.rows]
            open_ = np.unique(site[todo[site]])
            if not len(open_):
                return
            at = int(open_[np.argmin(_site_sort_keys(answer, site, len(prepared.sites), order)[open_])])
            todo[at] = False
            inside = np.flatnonzero(site == at)
            rows = asked.rows[inside]
            mix = _SitePackingInput(
                parts=answer.parts[inside],
                asked=asked.asked[inside, : state.free.shape[1]],
                price=answer.price.reshape(-1, state.free.shape[1])[at],
                gain=answer.gain[inside],
                bound=asked.bound[inside].astype(np.int64),
                deviation=deviation,
            )
            state.accept(rows, _fill(mix))

    def _place_leftovers(self, state: EngineState) -> None:
        """Tries to place the replicas that are left after repacking, by single moves."""
        prepared = state.prepared
        repair = Repair(
            state=state, spreads=self.spreads, index=self.index, size=self.size, attempts=REPAIR_ATTEMPTS
        )
        for tier in prepared.distinct_tiers.tolist():
            repair.place(np.flatnonzero((prepared.tier == tier) & (state.missing > 0) & self.movable), 1)


@value_type
class _SitePackingInput:
    """The input for packing one site.

    By row: `parts` [n], the linear program's fractional replicas; `asked` [n, R], requests as shares of the free capacity;
    `gain` [n], how much more a replica is worth here than elsewhere; `bound` [n], the most replicas. `price` [R] is the price
    of the site's whole free capacity.
    """

    parts: Floats
    asked: Floats
    price: Floats
    gain: Floats
    bound: Ints
    deviation: float


def _fill(mix: _SitePackingInput) -> Ints:
    """[n]: whole replica counts near `parts` that waste the least scarce capacity. Uses a beam search, largest replicas first."""
    order = np.argsort(-mix.asked.max(axis=1), kind="stable")
    parts = (mix.parts[:, None] * mix.asked)[order]
    to_come = np.concatenate((np.cumsum(parts[::-1], axis=0)[::-1][1:], np.zeros((1, parts.shape[1]))))
    left, lost = np.ones((1, len(mix.price))), np.zeros(1)
    numbers = np.zeros((1, len(order)), dtype=np.int64)
    paid = (mix.asked * mix.price).sum(axis=1)
    for place, at in enumerate(order.tolist()):
        whole = int(mix.parts[at] + EPSILON)
        options = np.arange(max(0, whole - 1), min(int(mix.bound[at]), whole + 2) + 1)
        options = options if options[:1] == 0 else np.concatenate(([0], options))
        after = (left[:, None, :] - options[None, :, None] * mix.asked[at]).reshape(-1, len(mix.price))
        fits = np.flatnonzero((after >= -EPSILON).all(axis=1))
        parent, chosen = fits // len(options), options[fits % len(options)]
        off = mix.deviation * paid[at] * np.abs(chosen - mix.parts[at])
        lost = lost[parent] + off + (paid[at] - mix.gain[at]) * chosen
        left, numbers = after[fits], numbers[parent]
        numbers[:, at] = chosen
        over = left - to_come[place]
        score = lost + (np.where(over >= 0, over, -SHORTAGE_PENALTY * over) * mix.price).sum(axis=1)
        if len(score) > BEAM_WIDTH:
            keep = np.argsort(np.round(score * linear_program.GRAIN), kind="stable")[:BEAM_WIDTH]
            left, numbers, lost = left[keep], numbers[keep], lost[keep]
    best: Ints = numbers[
        int(np.argmin(np.round((lost + (left * mix.price).sum(axis=1)) * linear_program.GRAIN)))
    ]
    return best


def _site_sort_keys(answer: linear_program.Relaxation, site: Ints | Rows, sites: int, order: int) -> Floats:
    """[S]: sort key of the sites, smallest first. By `order`: fewest replicas, most replicas, most rounding, or
    highest price first.
    """
    if order == 3:
        dear: Floats = answer.price.reshape(sites, -1).sum(axis=1)
        return -dear
    parts = answer.parts
    if order == 2:
        parts = np.abs(parts - np.round(parts)) * answer.gain
    turn: Floats = np.bincount(site, weights=parts, minlength=sites).astype(np.float64)
    return -turn if order == 1 else turn


def _shared_demand_counts(state: EngineState, weight: Floats) -> Ints:
    """[S, S]: how many demands may run at both sites."""
    prepared = state.prepared
    may = np.zeros((len(prepared.demands), len(prepared.sites)), dtype=np.int64)
    rows = np.flatnonzero(prepared.fits & (weight > 0))
    may[prepared.demand[rows], prepared.site[rows]] = 1
    found: Ints = may.T @ may
    return found


def _pseudo_random_numbers() -> Iterator[float]:
    """A fixed sequence of numbers between 0 and 1 (Knuth's MMIX generator), so that every plan draws the same."""
    number = 12345
    while True:
        number = (number * 6364136223846793005 + 1442695040888963407) % 2**64
        yield (number >> 33) / 2**31
