"""Applies spread rules in the placement engine, such as "at most 50 % of the replicas in one region" or "at least two regions".

During placement, the percentage is a limit for each failure domain, computed from the wanted replicas. If fewer are placed, a
strict limit (`hard`, `DoNotSchedule`) removes the excess afterwards; a soft one is only reported. A demand is a workload, a
site is a cluster, and a row is a (demand, site) pair.
"""

from dataclasses import dataclass
from fractions import Fraction
from math import ceil

import numpy as np

from failover.planner.placement.engine.arrays import Bools, Floats, Ints, PreparedProblem, Rows
from failover.planner.placement.engine.fill import SpreadLimits
from failover.planner.placement.engine.problem import EngineSpread, Unsatisfiable
from failover.planner.placement.engine.state import EngineState, rows_of_demands

CLUSTER = "cluster"
NO_BOUND = 2**31


@dataclass(frozen=True, slots=True)
class SpreadTable:
    """Holds one spread rule per demand: the first table has every demand's first rule, the second table the second, and so on.

    A slot is one failure domain of one demand. `slot` gives each row's slot, or -1 for none, and `inside` lists the rows that
    have one. For each slot, `demand` is its demand, `bound` its replica limit, computed from the desired total, and `hard`
    whether the limit is strict.
    """

    slot: Rows
    inside: Ints
    demand: Ints
    bound: Ints
    hard: Bools

    def held(self, state: EngineState, rows: Ints | None = None) -> Ints:
        """Returns the replicas in each slot. If `rows` is given, it must hold all rows of some demands, and only their slots are
        correct.
        """
        rows = self.inside if rows is None else rows[self.slot[rows] >= 0]
        weights = state.held[rows]
        return np.bincount(self.slot[rows], weights=weights, minlength=len(self.demand)).astype(np.int64)


@dataclass(frozen=True, slots=True)
class Spreads:
    """Holds all spread rules of a problem.

    The `with_` arrays say for each demand whether it has any rule, a soft limit, a strict rule, or a minimum number of domains
    (`at_least`).
    """

    tables: tuple[SpreadTable, ...]
    with_any: Bools
    with_soft: Bools
    with_hard: Bools
    with_least_domains: Bools

    def limits(self, state: EngineState, demands: Ints, *, hard_only: bool) -> SpreadLimits | None:
        """The limits of these demands, less what they hold; None without spreads."""
        rows, _ = rows_of_demands(state.prepared, demands[self.with_any[demands]])
        tables = []
        for table in self.tables:
            held = table.held(state, rows)
            bound = np.where(table.hard, table.bound, NO_BOUND) if hard_only else table.bound
            tables.append((table.slot, np.maximum(bound - held, 0)))
        return SpreadLimits(tables) if tables else None


def percent_of(percent: float, replicas: int) -> int:
    """`percent` of `replicas`, rounded up, exactly."""
    return ceil(Fraction(str(percent)) * replicas / 100)


def domain_at(prepared: PreparedProblem, site: int, kind: str) -> str:
    """The domain of this kind that contains a site; a site outside any is a domain of its own."""
    found = prepared.sites[site]
    return found.name if kind == CLUSTER else found.domains.get(kind, f"({found.name})")


def domain_indices(prepared: PreparedProblem, kind: str) -> Ints:
    """Returns, for each site, a number that identifies its failure domain of this kind."""
    names: dict[str, int] = {}
    return np.array(
        [
            names.setdefault(domain_at(prepared, site, kind), len(names))
            for site in range(len(prepared.sites))
        ],
        dtype=np.int64,
    )


def find_spreads(prepared: PreparedProblem) -> Spreads:
    """Reads the spreads of all demands."""
    with_any = np.zeros(len(prepared.demands), dtype=bool)
    with_soft, with_hard, with_least_domains = with_any.copy(), with_any.copy(), with_any.copy()
    by_position: list[list[tuple[int, EngineSpread]]] = []
    having = [
        (index, demand.rules.spread) for index, demand in enumerate(prepared.demands) if demand.rules.spread
    ]
    for index, spreads in having:
        for position, spread in enumerate(spreads):
            if position == len(by_position):
                by_position.append([])
            by_position[position].append((index, spread))
            with_any[index] = True
            with_least_domains[index] |= spread.at_least is not None
            hard = spread.when_unsatisfiable is Unsatisfiable.DO_NOT_SCHEDULE
            with_hard[index] |= hard
            with_soft[index] |= spread.at_most_percent is not None and not hard
    kinds = sorted({spread.kind for at_position in by_position for _, spread in at_position})
    domains = {kind: domain_indices(prepared, kind) for kind in kinds}
    tables = tuple(_build_table(prepared, at_position, domains) for at_position in by_position)
    return Spreads(tables, with_any, with_soft, with_hard, with_least_domains)


def _build_table(
    prepared: PreparedProblem, spreads: list[tuple[int, EngineSpread]], domains: dict[str, Ints]
) -> SpreadTable:
    """Builds the table for one position. `spreads`: (demand index, spread) pairs. `domains`: each site's domain, by kind."""
    demands = np.array([index for index, _ in spreads], dtype=np.int64)
    kinds = sorted(domains)
    kind = np.array([kinds.index(spread.kind) for _, spread in spreads])
    rows, offset = rows_of_demands(prepared, demands)
    owner = np.repeat(np.arange(len(spreads)), np.diff(offset))
    sites = len(prepared.sites)
    domain = np.stack([domains[name] for name in kinds])[kind[owner], prepared.site[rows]]
    slots, slot_of_row = np.unique(owner * sites + domain, return_inverse=True)
    spread_of_slot = slots // max(1, sites)
    bound = [
        NO_BOUND
        if spread.at_most_percent is None
        else percent_of(spread.at_most_percent, int(prepared.replicas[index]))
        for index, spread in spreads
    ]
    hard = [spread.when_unsatisfiable is Unsatisfiable.DO_NOT_SCHEDULE for _, spread in spreads]
    slot = np.full(len(prepared.site), -1, dtype=np.int32)
    slot[rows] = slot_of_row
    return SpreadTable(
        slot,
        np.flatnonzero(slot >= 0),
        demands[spread_of_slot],
        np.array(bound, dtype=np.int64)[spread_of_slot],
        np.array(hard, dtype=bool)[spread_of_slot],
    )


def seed_required_domains(
    state: EngineState,
    spreads: Spreads,
    demands: Ints,
    weight: Floats,
    limits: SpreadLimits | None,
    *,
    hard_only: bool = False,
) -> None:
    """Place one replica in each of `at_least` domains before the rest of the tier: rows below their minimum first,
    then by group and weight.

    `hard_only`: for strict spreads only.
    """
    prepared = state.prepared
    demands = demands[spreads.with_least_domains[demands] & ~prepared.whole[demands]]
    for position, table in enumerate(spreads.tables):
        wanted = np.array(
            [
                _required_domains(prepared.demands[index].rules.spread, position, hard_only)
                for index in demands
            ]
        )
        rows, offset = rows_of_demands(prepared, demands)
        owner = np.repeat(np.arange(len(demands)), np.diff(offset))
        slot = table.slot[rows]
        ready = (state.room(rows) > 0) & (weight[rows] > 0) & (slot >= 0)
        for _ in range(int(wanted.max(initial=0))):
            held = table.held(state, rows)
            domains = np.bincount(table.demand[held > 0], minlength=len(prepared.demands))[demands]
            lacks = (domains < wanted) & (state.missing[demands] > 0)
            open_ = ready & lacks[owner] & (held[slot] == 0) & state.fits_one_more(rows)
            if limits is not None:
                open_ &= limits.open(rows)
            if not open_.any():
                break
            able = rows[open_]
            pending = state.held[able] < prepared.minimum[able]
            best = np.lexsort((-weight[able], prepared.group[able], ~pending, owner[open_]))
            chosen = np.flatnonzero(open_)[best]
            chosen = chosen[np.concatenate(([True], owner[chosen][1:] != owner[chosen][:-1]))]
            placed = state.accept(rows[chosen], np.ones(len(chosen), dtype=np.int64))
            if limits is not None:
                limits.took(rows[chosen], placed)
            ready[chosen[placed == 0]] = False


def _required_domains(spreads: tuple[EngineSpread, ...], position: int, hard_only: bool) -> int:
    if position >= len(spreads):
        return 0
    spread = spreads[position]
    if hard_only and spread.when_unsatisfiable is not Unsatisfiable.DO_NOT_SCHEDULE:
        return 0
    return spread.at_least or 0


def enforce_strict_spreads(state: EngineState, spreads: Spreads, demands: Ints) -> None:
    """Remove replicas that a strict spread does not allow for the number placed; those that ran before stay."""
    for index in demands[spreads.with_hard[demands]]:
        _enforce_for_demand(state, spreads, int(index))


def _enforce_for_demand(state: EngineState, spreads: Spreads, index: int) -> None:
    prepared = state.prepared
    rows = np.arange(prepared.start[index], prepared.start[index + 1])
    hard = [
        (spread, spreads.tables[position].slot[rows])
        for position, spread in enumerate(prepared.demands[index].rules.spread)
        if spread.when_unsatisfiable is Unsatisfiable.DO_NOT_SCHEDULE
    ]
    if not hard:
        return
    group, minimum = prepared.group[rows].astype(np.int64), prepared.minimum[rows].astype(np.int64)
    while True:
        held = state.held[rows].astype(np.int64)
        # First rows above their minimum, then later groups, then the fullest rows.
        above = held - minimum
        order = np.lexsort((-above, -group, above <= 0))
        # A row that was shed holds less than it kept, and gives nothing more.
        removable = np.maximum(held - state.kept[rows], 0)
        excess = _row_over_limit(hard, held, removable, order)
        if excess is None:
            return
        state.put(int(rows[excess]), -1)


def _row_over_limit(
    hard: list[tuple[EngineSpread, Rows]], held: Ints, removable: Ints, order: Ints
) -> int | None:
    """A row that must give up a replica to satisfy a limit: the first in `order` of the fullest offending domain.
    None if all limits hold.
    """
    total = int(held.sum())
    for spread, slot in hard:
        domains = slot - slot.min()
        sums = np.bincount(domains, weights=held).astype(np.int64)
        if spread.at_least is not None and 0 < int((sums > 0).sum()) < spread.at_least and removable.any():
            return int(order[np.argmax(removable[order] > 0)])
        if spread.at_most_percent is None:
            continue
        over = np.flatnonzero(sums > percent_of(spread.at_most_percent, total))
        for domain in over[np.argsort(-sums[over], kind="stable")]:
            inside = (domains == domain) & (removable > 0)
            if inside.any():
                return int(order[np.argmax(inside[order])])
    return None
