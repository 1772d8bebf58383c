"""Makes a placement cheaper for the demands (workloads) with strategy `cost`, by moving or swapping their new replicas.

A move to a cheaper site (cluster) needs free capacity for the replica. A swap needs only the difference in size, and pays off
if one demand saves more than the other loses. Minimums and the replica count of each placement group, including warm standby
replicas, stay unchanged.

A row is a (demand, site) pair. A spread is a rule over failure domains, such as "at most 50 % in one region". No spread gets
worse: no domain exceeds its limit or is emptied.
"""

import numpy as np

from failover.planner.placement.engine.arrays import Bools, Floats, Ints, Rows
from failover.planner.placement.engine.repair import SiteIndex
from failover.planner.placement.engine.spread import NO_BOUND, Spreads, SpreadTable, percent_of
from failover.planner.placement.engine.state import EngineState, rows_of_demands

SWEEPS = 20
"""Measured on sixty small fleets: 2.0 % above the lowest possible cost with 6 sweeps, 1.7 % with 20."""
EXCHANGES_ROWS_MAX = 60_000
"""Exchanges compare pairs of rows, so only fleets up to this size try them."""
GAIN_MIN = 1e-9


def lower_cost(state: EngineState, spreads: Spreads, index: SiteIndex, demands: Ints) -> None:
    """Lowers the cost of these demands without leaving any placed replica unplaced."""
    prepared = state.prepared
    if not len(demands) or not (state.held > state.kept).any():
        return
    rows, _ = rows_of_demands(prepared, demands)
    cost = np.einsum("ij,ij->i", prepared.price[prepared.site[rows]], prepared.request[prepared.demand[rows]])
    table = np.full(len(prepared.site), np.inf)
    table[rows] = cost
    keeps = MoveConstraints(state, spreads)
    narrow, wide = keeps.parts_by_domain(rows), keeps.wide(rows)
    for _ in range(SWEEPS):
        moved = _move_to_cheaper(state, keeps, *narrow, table, crosses=False)
        moved += _move_to_cheaper(state, keeps, *wide, table, crosses=True)
        if len(rows) <= EXCHANGES_ROWS_MAX:
            moved += _exchange(state, keeps, index, rows, table)
        if not moved:
            return


class MoveConstraints:
    """Checks that moves respect groups and spreads."""

    def __init__(self, state: EngineState, spreads: Spreads) -> None:
        self._state, self._spreads = state, spreads
        self._held: list[Ints] = [table.held(state) for table in spreads.tables]
        self._bound: list[Ints] = [
            _domain_limits(state, table, position) for position, table in enumerate(spreads.tables)
        ]

    def parts_by_domain(self, rows: Ints) -> tuple[Ints, Ints]:
        """Partitions the rows of demands with a spread by group and domains, and returns (rows, offset).

        A move within one part changes no spread.
        """
        prepared = self._state.prepared
        rows = rows[self._spreads.with_any[prepared.demand[rows]]]
        return self._parts(rows, *(table.slot[rows] for table in self._spreads.tables))

    def wide(self, rows: Ints) -> tuple[Ints, Ints]:
        """Partitions the rows by group, and returns (rows, offset). Omits demands with a strict spread, which never leave a
        domain.
        """
        prepared = self._state.prepared
        return self._parts(rows[~self._spreads.with_hard[prepared.demand[rows]]])

    def _parts(self, rows: Ints, *domains: Rows) -> tuple[Ints, Ints]:
        """Groups the rows by demand, placement group and `domains`. Returns the sorted rows, and the offsets that delimit the
        parts.
        """
        prepared = self._state.prepared
        keys = [
            np.asarray(key, dtype=np.int64) for key in (*domains, prepared.group[rows], prepared.demand[rows])
        ]
        order = np.lexsort(keys)
        differs = np.zeros(max(0, len(rows) - 1), dtype=bool)
        for key in keys:
            differs |= np.diff(key[order]) != 0
        first = np.flatnonzero(np.concatenate(([len(rows) > 0], differs)))
        return rows[order], np.concatenate((first, [len(rows)])).astype(np.int64)

    def may_leave(self, rows: Ints) -> Bools:
        """Whether a replica may leave each row. If the spread requires a number of domains, the domain must keep another replica."""
        result = np.ones(len(rows), dtype=bool)
        needs_domains = self._spreads.with_least_domains[self._state.prepared.demand[rows]]
        for table, held in zip(self._spreads.tables, self._held, strict=True):
            slot = table.slot[rows]
            result &= (slot < 0) | ~needs_domains | (held[slot] > 1)
        return result

    def may_enter(self, rows: Ints) -> Bools:
        """The row's domain is below its limit."""
        result = np.ones(len(rows), dtype=bool)
        for table, held, bound in zip(self._spreads.tables, self._held, self._bound, strict=True):
            slot = table.slot[rows]
            result &= (slot < 0) | (held[slot] < bound[slot])
        return result

    def most(self, sources: Ints, targets: Ints) -> Ints:
        """How many replicas may go from each source row to its target row, of the same demand and group."""
        result = np.full(len(sources), NO_BOUND, dtype=np.int64)
        needs_domains = self._spreads.with_least_domains[self._state.prepared.demand[sources]]
        for table, held, bound in zip(self._spreads.tables, self._held, self._bound, strict=True):
            out, into = table.slot[sources], table.slot[targets]
            leaves = (out >= 0) & (out != into)
            left = np.minimum(bound[into] - held[into], np.where(needs_domains, held[out] - 1, NO_BOUND))
            result = np.where(leaves, np.minimum(result, np.maximum(left, 0)), result)
        return result

    def allows(self, source: int, target: int) -> bool:
        """Whether one replica may move from row `source` to row `target`."""
        prepared = self._state.prepared
        if prepared.group[source] != prepared.group[target]:
            return False
        demand = prepared.demand[source]
        if not self._spreads.with_any[demand]:
            return True
        if self._spreads.with_hard[demand]:
            return all(table.slot[source] == table.slot[target] for table in self._spreads.tables)
        return bool(self.most(np.array([source]), np.array([target]))[0] > 0)

    def moved(self, sources: Ints, targets: Ints, numbers: Ints) -> None:
        """Updates each domain's replica count after `numbers` replicas moved from the rows `sources` to the rows `targets`."""
        for table, held in zip(self._spreads.tables, self._held, strict=True):
            inside = table.slot[sources] >= 0
            np.subtract.at(held, table.slot[sources[inside]], numbers[inside])
            np.add.at(held, table.slot[targets[inside]], numbers[inside])


def _domain_limits(state: EngineState, table: SpreadTable, position: int) -> Ints:
    """The limit of each domain, for the replicas that are placed, not for those wanted."""
    prepared = state.prepared
    bound = table.bound.copy()
    short = (state.missing[table.demand] > 0) & (bound < NO_BOUND)
    for slot in np.flatnonzero(short).tolist():
        demand = int(table.demand[slot])
        percent = prepared.demands[demand].rules.spread[position].at_most_percent
        if percent is not None:
            bound[slot] = percent_of(percent, int(state.held[prepared.rows_of(demand)].sum()))
    return bound


def _move_to_cheaper(
    state: EngineState, keeps: MoveConstraints, rows: Ints, offset: Ints, table: Floats, *, crosses: bool
) -> int:
    """Moves the most expensive movable replicas to the cheapest site with free capacity, and returns how many moved.

    `offset` splits `rows` into parts, which are handled at once; a replica stays within its part. `table` holds the cost of one
    replica for each row. With `crosses`, a move may lead into another failure domain.
    """
    prepared = state.prepared
    total = 0
    if not len(rows):
        return total
    owner = np.repeat(np.arange(len(offset) - 1), np.diff(offset))
    first = offset[:-1]
    for _ in range(SWEEPS):
        movable = np.maximum(state.held[rows] - np.maximum(state.kept[rows], prepared.minimum[rows]), 0)
        movable[prepared.whole[prepared.demand[rows]]] = 0
        open_ = (state.room(rows) > 0) & (state.places(rows) > 0) & (prepared.weight[rows] > 0)
        if crosses:
            movable[~keeps.may_leave(rows)] = 0
            open_ &= keeps.may_enter(rows)
        dearest = np.maximum.reduceat(np.where(movable > 0, table[rows], -np.inf), first)
        cheapest = np.minimum.reduceat(np.where(open_, table[rows], np.inf), first)
        gains = np.flatnonzero(cheapest < dearest - GAIN_MIN)
        if not len(gains):
            return total
        source = _first_row(rows, owner, (movable > 0) & (table[rows] == dearest[owner]), gains)
        target = _first_row(rows, owner, open_ & (table[rows] == cheapest[owner]), gains)
        # One part of a demand at a time: two parts could fill the same domain.
        once = np.unique(prepared.demand[source], return_index=True)[1]
        source, target = source[once], target[once]
        number = np.minimum(
            state.held[source] - np.maximum(state.kept[source], prepared.minimum[source]), state.room(target)
        )
        number = np.minimum(number, keeps.most(source, target)).astype(np.int64)
        placed = state.accept(target, number, -(table[source] - table[target]))
        state.take_away(source, placed)
        keeps.moved(source, target, placed)
        moved = int(placed.sum())
        total += moved
        if not moved:
            return total
    return total


def _first_row(rows: Ints, owner: Ints, chosen: np.ndarray, owners: Ints) -> Ints:
    """The first chosen row of each of `owners`."""
    at = np.flatnonzero(chosen)
    found: Ints = rows[at[np.searchsorted(owner[at], owners)]]
    return found


def _exchange(state: EngineState, keeps: MoveConstraints, index: SiteIndex, rows: Ints, table: Floats) -> int:
    """Exchange a replica of one demand with one of another at a different site, if that is cheaper in sum and both fit."""
    prepared = state.prepared
    site_row = {(int(prepared.demand[row]), int(prepared.site[row])): int(row) for row in rows.tolist()}
    costs = table.tolist()
    moved = 0
    movable = np.flatnonzero(state.held[rows] > np.maximum(state.kept[rows], prepared.minimum[rows]))
    regret = (
        table[rows]
        - np.minimum.reduceat(table, prepared.start[:-1][prepared.start[:-1] < len(table)])[
            prepared.demand[rows]
        ]
    )
    order = movable[np.argsort(-regret[movable], kind="stable")]
    for row in rows[order].tolist():
        demand, site = int(prepared.demand[row]), int(prepared.site[row])
        if prepared.whole[demand] or state.held[row] <= max(state.kept[row], prepared.minimum[row]):
            continue
        others = np.arange(prepared.start[demand], prepared.start[demand + 1])
        others = others[(table[others] < costs[row] - GAIN_MIN) & (state.room(others) > 0)]
        others = others[(prepared.group[others] == prepared.group[row]) & (prepared.weight[others] > 0)]
        for other in others[np.argsort(table[others], kind="stable")].tolist():
            if not keeps.allows(row, other):
                continue
            partner = _find_swap_partner(state, keeps, index, site_row, costs, (demand, site, row, other))
            if partner is not None:
                back_from, back_to = partner
                state.put(row, -1)
                state.put(back_from, -1)
                state.put(other, 1)
                state.put(back_to, 1)
                keeps.moved(np.array([row, back_from]), np.array([other, back_to]), np.array([1, 1]))
                moved += 1
                break
    return moved


def _find_swap_partner(
    state: EngineState,
    keeps: MoveConstraints,
    index: SiteIndex,
    site_row: dict[tuple[int, int], int],
    costs: list[float],
    asking: tuple[int, int, int, int],
) -> tuple[int, int] | None:
    """Finds the cheapest replica to swap with. Returns that replica's rows at the wanted site and at the asking site, or None."""
    prepared = state.prepared
    demand, site, row, other = asking
    wanted = int(prepared.site[other])
    rows = index.at(wanted)
    rows = rows[
        (state.held[rows] > np.maximum(state.kept[rows], prepared.minimum[rows]))
        & (prepared.demand[rows] != demand)
    ]
    if not len(rows):
        return None
    of = prepared.demand[rows]
    request = prepared.request[demand]
    fits = (state.free[wanted] + prepared.request[of] >= request).all(axis=1)
    fits &= (state.free[site] + request >= prepared.request[of]).all(axis=1) & ~prepared.whole[of]
    best: tuple[float, int, int] | None = None
    for candidate in rows[fits].tolist():
        here = site_row.get((int(prepared.demand[candidate]), site))
        if here is None or not state.room(np.array([here]))[0] or prepared.weight[here] <= 0:
            continue
        gain = costs[row] - costs[other] + costs[candidate] - costs[here]
        if gain > GAIN_MIN and (best is None or gain > best[0]) and keeps.allows(candidate, here):
            best = (gain, candidate, here)
    return None if best is None else best[1:]
