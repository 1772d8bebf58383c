"""Holds the placement engine's working state: the replicas placed so far, and the resources that are still free.

Every phase of the engine changes this state. A demand is a workload, a site is a cluster, and a row is one (demand, site) pair,
such as `web` in `east`. All three are indices into the arrays of `PreparedProblem`.
"""

from dataclasses import dataclass

import numpy as np

from failover.planner.placement.engine.arrays import Bools, Floats, Ints, PreparedProblem, Rows


@dataclass(frozen=True, slots=True)
class EngineSavepoint:
    """A savepoint of some demands: their replicas, and all free resources."""

    demands: Ints
    rows: Ints
    held: Rows
    missing: Ints
    free: Ints


@dataclass(slots=True, kw_only=True)
class EngineState:
    """Holds the placement under construction, and belongs to one plan.

    For each row, `held` counts its replicas, `kept` those that ran before and may not move, and `most` is its maximum. For each
    demand, `missing` counts the replicas still to place. For each site, `free` gives the free resources, and `takes` whether it
    accepts new replicas.
    """

    prepared: PreparedProblem
    held: Rows
    kept: Rows
    missing: Ints
    free: Ints
    takes: Bools
    most: Rows

    @classmethod
    def begin(cls, prepared: PreparedProblem) -> EngineState:
        """Returns a state that keeps all running replicas, with the missing replicas still to be placed."""
        return cls(
            prepared=prepared,
            held=prepared.current.copy(),
            kept=prepared.current.copy(),
            missing=np.maximum(0, prepared.replicas - segment_sums(prepared.current, prepared.start)),
            free=prepared.free.copy(),
            takes=prepared.takes.copy(),
            most=prepared.maximum,
        )

    def copy(self) -> EngineState:
        """Returns a copy for a trial placement."""
        return EngineState(
            prepared=self.prepared,
            held=self.held.copy(),
            kept=self.kept,
            missing=self.missing.copy(),
            free=self.free.copy(),
            takes=self.takes,
            most=self.most,
        )

    def mark(self, demands: Ints) -> EngineSavepoint:
        """A savepoint of these demands."""
        rows, _ = rows_of_demands(self.prepared, demands)
        return EngineSavepoint(demands, rows, self.held[rows], self.missing[demands], self.free.copy())

    def rollback(self, mark: EngineSavepoint) -> None:
        """Return to a savepoint. Only its demands may have been placed since."""
        self.held[mark.rows] = mark.held
        self.missing[mark.demands] = mark.missing
        self.free[:] = mark.free

    def copy_from(self, other: EngineState) -> None:
        """Takes over the placement of `other`, a copy of this state."""
        self.held[:] = other.held
        self.missing[:] = other.missing
        self.free[:] = other.free

    def room(self, rows: Ints) -> Ints:
        """How many more replicas the rules allow at each row, regardless of free resources; 0 if its site takes none."""
        prepared = self.prepared
        left = self.most.take(rows)  # several times as fast as indexing
        left -= self.held.take(rows)
        np.maximum(left, 0, out=left)
        left *= prepared.fits.take(rows)
        left *= self.takes.take(prepared.site.take(rows))
        return left.astype(np.int64)

    def fits_one_more(self, rows: Ints) -> Bools:
        """The row's site has free resources for one more replica."""
        prepared = self.prepared
        # Convert to 64 bits once, not in every look-up.
        demand, site = (of.take(rows).astype(np.int64) for of in (prepared.demand, prepared.site))
        result = np.ones(len(rows), dtype=bool)
        for index, asked in enumerate(prepared.asks):
            result &= asked.take(demand) <= self.free[:, index].take(site)
        return result

    def places(self, rows: Ints) -> Ints:
        """How many more replicas the free resources of each row's site allow."""
        prepared = self.prepared
        return places_in(self.free[prepared.site[rows]], prepared.request[prepared.demand[rows]])

    def put(self, row: int, number: int) -> None:
        """Add replicas at one row, or remove them if `number` is negative. The caller has checked that they fit."""
        prepared = self.prepared
        demand, site = prepared.demand[row], prepared.site[row]
        self.held[row] += number
        self.missing[demand] -= number
        self.free[site] -= prepared.request[demand] * number

    def take_away(self, rows: Ints, numbers: Ints) -> None:
        """Remove these numbers of replicas at distinct rows."""
        prepared = self.prepared
        self.held[rows] -= numbers.astype(np.int32)
        np.add.at(self.missing, prepared.demand[rows], numbers)
        np.add.at(self.free, prepared.site[rows], prepared.request[prepared.demand[rows]] * numbers[:, None])

    def accept(self, rows: Ints, numbers: Ints, order: Floats | None = None) -> Ints:
        """Places as many of the replica counts `numbers` as fit, site by site, in the order of the rows or by the sort key
        `order`.

        Returns the replicas placed at each row. A demand that must stay at one site (`whole`) gets all or nothing.
        """
        prepared = self.prepared
        site = prepared.site.take(rows)
        if order is None:
            by_site = np.argsort(_as_uint16(site), kind="stable")
        else:
            by_site = np.lexsort((order, site))
        site, rows, wanted = site.take(by_site), rows.take(by_site), numbers.take(by_site)
        demand = prepared.demand.take(rows)
        request = prepared.request.take(demand, axis=0)
        asked = request * wanted[:, None]
        before = np.cumsum(asked, axis=0) - asked
        first = np.flatnonzero(np.concatenate(([True], site[1:] != site[:-1])))
        spans = np.diff(np.concatenate((first, [len(site)])))
        before -= np.repeat(before[first], spans, axis=0)
        placed = np.minimum(np.maximum(places_in(self.free.take(site, axis=0) - before, request), 0), wanted)
        placed[prepared.whole[demand] & (placed < wanted)] = 0
        self.held[rows] += placed.astype(np.int32)
        self.free[site[first]] -= np.add.reduceat(request * placed[:, None], first, axis=0)
        if len(demand) < len(self.missing):
            np.subtract.at(self.missing, demand, placed)
        else:
            self.missing -= np.bincount(demand, weights=placed, minlength=len(self.missing)).astype(np.int64)
        result: Ints = np.empty_like(placed)
        result[by_site] = placed
        return result


def places_in(free: Ints, request: Ints) -> Ints:
    """Returns, row by row, how many replicas of size `request` fit into `free`.

    Both arrays have one column per resource. A resource that is not requested sets no limit.
    """
    result = np.full(len(request), np.iinfo(np.int64).max // 4, dtype=np.int64)
    for index in range(request.shape[1]):
        asked = request[:, index]
        np.minimum(result, np.where(asked > 0, free[:, index] // np.maximum(asked, 1), result), out=result)
    return np.maximum(result, 0)


def segment_sums(values: Rows | Ints | Floats | Bools, start: Ints) -> Ints:
    """Sums over `start[i]:start[i + 1]`, 0 for an empty one."""
    sums = np.zeros(len(start) - 1, dtype=np.int64)
    some = np.flatnonzero(start[1:] > start[:-1])
    if len(some):
        sums[some] = np.add.reduceat(values, start[some], dtype=np.int64)
    return sums


def missing_by_tier(state: EngineState) -> list[int]:
    """Replicas without a place by tier, the first tier first. Of two plans, the one with the smaller list is better."""
    levels, of = np.unique(state.prepared.tier, return_inverse=True)
    sums: list[int] = np.bincount(of, weights=state.missing, minlength=len(levels)).astype(int).tolist()
    return sums


def rows_of_demands(prepared: PreparedProblem, demands: Ints) -> tuple[Ints, Ints]:
    """All rows of these demands, and where each demand's rows begin (length n + 1)."""
    begin = prepared.start[demands]
    length = prepared.start[demands + 1] - begin
    offset = np.concatenate(([0], np.cumsum(length)))
    rows = np.arange(offset[-1]) + np.repeat(begin - offset[:-1], length)
    return rows, offset


def _as_uint16(site: Rows) -> Rows | np.ndarray[tuple[int], np.dtype[np.uint16]]:
    """Converts site indices to 16 bits if they fit, because numpy then uses its faster radix sort."""
    return site.astype(np.uint16) if len(site) and int(site.max()) < 2**16 else site
