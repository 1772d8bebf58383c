"""The placement engine's entry point: decides how many replicas each demand (workload) gets at each site (cluster).

Tiers are placed in order of importance. Shadow prices, which measure how scarce each site's resources are, steer replicas away
from sites that other demands need. If replicas do not fit, the engine repairs (moves other new replicas aside), sheds (scales
down less important tiers) or repacks (fills a few sites anew). Running replicas move only for a rebalance. A row is a (demand,
site) pair in the engine's arrays.
"""

from dataclasses import dataclass, field
from functools import cached_property

import numpy as np

from failover.model.values import replace, value_type
from failover.planner.placement.engine import exact
from failover.planner.placement.engine.arrays import Floats, Ints, PreparedProblem, prepare
from failover.planner.placement.engine.beam_search import Repack
from failover.planner.placement.engine.cost_pass import lower_cost
from failover.planner.placement.engine.linear_program import is_small_enough
from failover.planner.placement.engine.lp_rounding import place_by_linear_program
from failover.planner.placement.engine.preferences import (
    COST,
    PlacingContext,
    place_tier,
    set_prices,
    strategy_weights,
)
from failover.planner.placement.engine.prices import replica_sizes, shadow_prices
from failover.planner.placement.engine.problem import EngineProblem
from failover.planner.placement.engine.rebalance import move_running
from failover.planner.placement.engine.repair import Repair, SiteIndex
from failover.planner.placement.engine.shed import ShedRecord, restore_shed, shed_for
from failover.planner.placement.engine.solution import ArraySolution
from failover.planner.placement.engine.spread import Spreads, find_spreads
from failover.planner.placement.engine.state import EngineState, missing_by_tier, rows_of_demands
from failover.planner.placement.engine.validation import check

SMALL_ROWS = 250_000
ROUNDS_FACTOR_MAX = 6
"""Smaller problems get more rounds, up to this many times as many."""
REPAIR_DEPTH = 2


@value_type
class Effort:
    """Limits how much work one plan may take.

    Shadow prices are adjusted for `iterations` rounds before the first tier, and for `again` rounds before each further tier.
    Small problems get more rounds. If more than the share `tight` of a tier stays unplaced, the tier is
    placed again with small replicas first. `attempts` limits the repair searches, and `repacks` allows repacking.
    """

    iterations: int
    again: int
    tight: float
    attempts: int
    repacks: bool = True


PLAN_EFFORT = Effort(iterations=18, again=5, tight=0.005, attempts=400)


@dataclass
class Engine:
    """One problem's arrays and what is derived from them once, shared by all plans for it."""

    prepared: PreparedProblem
    spreads: Spreads
    weight: Floats
    priced: Floats = field(init=False)

    def __post_init__(self) -> None:
        self.priced = self.weight.copy()

    @cached_property
    def index(self) -> SiteIndex:
        """Rows by site. Built on demand, because a plan in which everything fits does not need the index."""
        return SiteIndex.of(self.prepared)

    @cached_property
    def size(self) -> Floats:
        """For each demand, one replica's share of the fleet's free capacity."""
        return replica_sizes(self.prepared)

    @classmethod
    def of(cls, problem: EngineProblem) -> Engine:
        prepared = prepare(problem)
        weight = strategy_weights(EngineState.begin(prepared))
        return cls(prepared, find_spreads(prepared), weight)

    def solve(self) -> ArraySolution:
        """Place everything that is missing. If the problem allows `moves`, also move running replicas to better places."""
        state = EngineState.begin(self.prepared)
        given = self._place(state, PLAN_EFFORT)
        if self.prepared.problem.moves:
            move_running(state, self._ideal(), self.prepared.problem.moves, self.spreads.with_hard)
        return ArraySolution(self.prepared, self.spreads, state, tuple(given), check(self.prepared))

    @cached_property
    def _tiers(self) -> list[tuple[int, int]]:
        """Where each tier's demands begin and end."""
        tier, levels = self.prepared.tier, self.prepared.distinct_tiers
        begins, ends = np.searchsorted(tier, levels), np.searchsorted(tier, levels, side="right")
        return list(zip(begins.tolist(), ends.tolist(), strict=True))

    def _ideal(self) -> EngineState:
        """The placement of everything from scratch, as if nothing ran: the goal of a rebalancing."""
        state = EngineState.begin(self.prepared)
        state.most = self.prepared.aided
        rows = np.flatnonzero(state.held > 0)
        state.take_away(rows, state.held[rows].astype(np.int64))
        state.kept[:] = 0
        self._place(state, PLAN_EFFORT)
        return state

    def _place(self, state: EngineState, effort: Effort) -> list[ShedRecord]:
        """Places by shadow prices. If replicas stay unplaced in a small fleet, also tries the linear program, and repacks sites if
        that fits more.
        """
        begun = state.copy() if is_small_enough(state, np.flatnonzero(state.missing > 0)) else None
        given = self._place_tiers(state, self.weight, effort)
        if begun is None:
            return given
        guided = replace(effort, iterations=0)
        tries = [(self.weight, guided)]
        if (self.prepared.strategy == COST).any():
            # Cheap sites may lead into a dead end: also try the weights of the rules alone.
            tries += [(self._weights_ignoring_cost(), effort), (self._weights_ignoring_cost(), guided)]
        for weight, one in tries:
            if not state.missing.any():
                break
            other = begun.copy()
            given_there = self._place_tiers(other, weight, one)
            if missing_by_tier(other) < missing_by_tier(state):
                state.copy_from(other)
                given = given_there
        # Sheds are reported by place, so a plan with sheds is not repacked.
        if effort.repacks and not given and state.missing.any() and self._repack(state).run():
            self._lower_cost(state)
        return given

    def _repack(self, state: EngineState) -> Repack:
        return Repack(state=state, spreads=self.spreads, index=self.index, weight=self.weight, size=self.size)

    def _weights_ignoring_cost(self) -> Floats:
        """Returns each row's weight, with the rules' own weights instead of cost-based ones for demands with strategy `cost`."""
        by_cost = (self.prepared.strategy == COST)[self.prepared.demand]
        return np.where(by_cost, self.prepared.weight, self.weight)

    def _place_tiers(self, state: EngineState, weight: Floats, effort: Effort) -> list[ShedRecord]:
        """Place tier after tier: by shadow prices, or by the linear program if `effort.iterations` is 0."""
        plan = PlacingContext(state, self.spreads, weight, self.priced)
        repair: Repair | None = None
        given: list[ShedRecord] = []
        begun = state.copy() if exact.may_apply(state) else None
        prices: Floats | None = None
        for begin, end in self._tiers:
            # Shedding takes replicas from lower tiers, so each tier checks again what is missing.
            demands = begin + np.flatnonzero(state.missing[begin:end] > 0)
            if not len(demands):
                continue
            if not effort.iterations:
                place_by_linear_program(plan, demands, self.size)
            else:
                later = begin + np.flatnonzero(state.missing[begin:] > 0)
                rounds = effort.iterations if prices is None else effort.again
                if rounds or prices is None:
                    rounds *= self._rounds_factor(later)
                    prices = shadow_prices(state, weight, later, rounds, prices)
                set_prices(plan, demands, prices)
                _place_best(plan, demands, self.size, effort.tight)
            if state.missing[demands].any():
                repair = repair or Repair(
                    state=state,
                    spreads=self.spreads,
                    index=self.index,
                    size=self.size,
                    attempts=effort.attempts,
                )
                repair.place(demands, REPAIR_DEPTH)
                repair.exchange(demands)
                repair.place(demands, REPAIR_DEPTH)
            if state.missing[demands].any():
                given += shed_for(plan, self.index, demands)
            _apply_hold(plan, demands)
        restore_shed(state, given)
        if begun is not None and not given and state.missing.any():
            exact.place_exactly(state, begun)
        self._lower_cost(state)
        return given

    def _lower_cost(self, state: EngineState) -> None:
        if (by_cost := np.flatnonzero(self.prepared.strategy == COST)).size:
            lower_cost(state, self.spreads, self.index, by_cost)

    def _rounds_factor(self, demands: Ints) -> int:
        rows = int((self.prepared.start[demands + 1] - self.prepared.start[demands]).sum())
        return rounds_factor(rows)


def rounds_factor(rows: int) -> int:
    """Returns the factor by which a plan with this many rows may exceed the rounds of a large plan."""
    return int(np.clip(SMALL_ROWS // max(1, rows), 1, ROUNDS_FACTOR_MAX))


def solve(problem: EngineProblem) -> ArraySolution:
    """One plan for the whole problem. The order of its parts does not change the answer."""
    return Engine.of(problem).solve()


def _place_best(plan: PlacingContext, demands: Ints, size: Floats, tight: float) -> None:
    """Places one tier's demands in the order of their hashes.

    If more than the share `tight` stays unplaced, also tries small replicas first, and keeps the better result.
    """
    state = plan.state
    wanted = int(state.missing[demands].sum())
    before = state.mark(demands)
    place_tier(plan, demands)
    if state.missing[demands].sum() <= tight * wanted:
        return
    first = state.mark(demands)
    state.rollback(before)
    plan.order = size
    place_tier(plan, demands)
    plan.order = None
    if first.missing.sum() <= state.missing[demands].sum():
        state.rollback(first)


def _apply_hold(plan: PlacingContext, demands: Ints) -> None:
    """Applies `onShortage: hold`: a demand that does not fit completely gets no new replicas, and others may use the capacity."""
    state, prepared = plan.state, plan.state.prepared
    held = demands[prepared.hold[demands] & (state.missing[demands] > 0)]
    if not len(held):
        return
    rows, _ = rows_of_demands(prepared, held)
    added = (state.held[rows] - state.kept[rows]).astype(np.int64)
    if not (added > 0).any():
        return
    state.take_away(rows[added > 0], added[added > 0])
    place_tier(plan, demands[~prepared.hold[demands]])
