"""Places the missing replicas of many demands (workloads) at once, by weight, in vectorised rounds.

A row is a pair of demand and site (cluster). In each round, every demand asks for replicas at its open rows, the sites accept
what fits, and the rest is requested elsewhere in the next round. Rows below their weighted share come first.

Shares are rounded by systematic sampling: cumulative sums, offset by a hash of the demand's key. Every row thus gets its exact
share on average, even with few replicas over many sites, where rounding by largest remainder would give everything to the
heaviest weights.
"""

from dataclasses import dataclass

import numpy as np

from failover.planner.placement.engine.arrays import STRATEGIES, Bools, Floats, Ints, Rows
from failover.planner.placement.engine.problem import EngineStrategy
from failover.planner.placement.engine.state import EngineState, rows_of_demands

ROUNDS_MAX = 60
GOLDEN_FRACTION = 0.6180339887498949
EPSILON = 1e-6
PACK = STRATEGIES.index(EngineStrategy.PACK)
COST = STRATEGIES.index(EngineStrategy.COST)


@dataclass(slots=True, kw_only=True)
class FillRequest:
    """Describes the replicas to place in one call of `fill`.

    One entry per demand: `demands` lists the demands in order, and `quota` their replicas to place. `order` decides who is
    served first if capacity is short; None sorts by hash. A `single` demand puts all replicas on one row: the heaviest if it is
    also marked `best`, else one drawn by weight.

    One entry per row: `rows` lists the demands' rows, `weight` their weights, and `cap` the most that each may still take. The
    rows of demand i are `rows[offset[i]:offset[i + 1]]`. `limits` bounds the replicas per failure domain.
    """

    demands: Ints
    quota: Ints
    rows: Ints
    offset: Ints
    cap: Ints
    weight: Floats
    single: Bools
    best: Bools
    limits: SpreadLimits | None = None
    order: Floats | None = None

    def owner(self, at: Ints) -> Ints:
        """The demand that each of these rows belongs to."""
        found: Ints = np.searchsorted(self.offset, at, side="right") - 1
        return found

    def narrowed(self, rows: Bools) -> FillRequest:
        """Returns a copy with only these rows, and the demands that still have a row."""
        at = np.flatnonzero(rows)
        number = np.diff(np.searchsorted(at, self.offset))
        has = number > 0
        return FillRequest(
            demands=self.demands[has],
            quota=self.quota[has],
            rows=self.rows.take(at),
            offset=np.concatenate(([0], np.cumsum(number[has]))),
            cap=self.cap.take(at),
            weight=self.weight.take(at),
            single=self.single[has],
            best=self.best[has],
            limits=self.limits,
            order=None if self.order is None else self.order[has],
        )


class SpreadLimits:
    """Enforces spread rules such as "at most 50 % in one region" as upper limits on groups of rows.

    Each table is a pair of arrays: `slot` gives each row's group, or -1 for none, and `left` the replicas that each group may
    still take.
    """

    def __init__(self, tables: list[tuple[Rows, Ints]]) -> None:
        self.tables = tables

    def clip(self, rows: Ints, numbers: Ints) -> Ints:
        """The numbers, reduced to what is left of each group; earlier rows come first."""
        for slot, left in self.tables:
            of = slot[rows]
            bound = np.flatnonzero((of >= 0) & (numbers > 0))
            if not len(bound):
                continue
            order = bound[np.argsort(of[bound], kind="stable")]
            wanted = numbers[order]
            group = of[order]
            first = np.flatnonzero(np.concatenate(([True], group[1:] != group[:-1])))
            before = np.cumsum(wanted) - wanted
            before -= np.repeat(before[first], np.diff(np.concatenate((first, [len(group)]))))
            numbers = numbers.copy()
            numbers[order] = np.clip(left[group] - before, 0, wanted)
        return numbers

    def open(self, rows: Ints) -> Bools:
        """Rows whose groups may all take one more."""
        result = np.ones(len(rows), dtype=bool)
        for slot, left in self.tables:
            of = slot.take(rows)
            result &= (of < 0) | (left.take(of, mode="wrap") > 0)
        return result

    def took(self, rows: Ints, numbers: Ints) -> None:
        """Subtract placed replicas from what is left."""
        for slot, left in self.tables:
            of = slot[rows]
            inside = of >= 0
            np.subtract.at(left, of[inside], numbers[inside])


def fill_request(
    state: EngineState,
    demands: Ints,
    quota: Ints,
    weight: Floats,
    *,
    limits: SpreadLimits | None = None,
    order: Floats | None = None,
) -> FillRequest:
    """Builds a `FillRequest` over all rows of these demands. `weight` covers all rows of the problem, and `order` all its demands."""
    demands, quota = demands[quota > 0], quota[quota > 0]
    rows, offset = rows_of_demands(state.prepared, demands)
    strategy = state.prepared.strategy[demands]
    return FillRequest(
        demands=demands,
        quota=quota,
        rows=rows,
        offset=offset,
        cap=state.room(rows),
        weight=weight.take(rows),
        single=state.prepared.whole[demands] | (strategy == PACK),
        best=(strategy == PACK) | (strategy == COST),
        limits=limits,
        order=None if order is None else order[demands],
    )


def fill(state: EngineState, ask: FillRequest, *, fresh: bool = False) -> None:
    """Place what fits, and change `state` accordingly. `fresh`: ignore replicas that a row already holds when sharing
    by weight.

    Ends after `ROUNDS_MAX` rounds or when no row is open. A closed row stays closed, because nothing is given back
    meanwhile.
    """
    for number in range(ROUNDS_MAX):
        if not ask.quota.any() or not (open_ := _open_rows(state, ask)).any():
            return
        if not open_.all():
            ask = ask.narrowed(open_)
        proposal = _propose(state, ask, fresh, number)
        asked = np.flatnonzero(proposal)
        if not len(asked):
            continue
        rows, numbers = ask.rows[asked], proposal[asked]
        placed = state.accept(rows, numbers, None if ask.order is None else ask.order[ask.owner(asked)])
        if ask.limits is not None:
            ask.limits.took(rows, placed)
        ask.cap[asked] -= placed
        owner = ask.owner(asked)
        ask.quota -= np.bincount(owner, weights=placed, minlength=len(ask.quota)).astype(np.int64)
        if ask.single[owner].any():
            refused = (placed == 0) & ask.single[owner]
            ask.cap[asked[refused]] = 0


def _open_rows(state: EngineState, ask: FillRequest) -> Bools:
    """Returns which rows can take one more replica of a demand that still has a quota.

    If the demand must stay at one site (`whole`), all of its replicas must fit.
    """
    prepared = state.prepared
    length = np.diff(ask.offset)
    result = (ask.cap > 0) & (ask.weight > 0)
    if not (live := ask.quota > 0).all():
        result &= np.repeat(live, length)
    whole = prepared.whole[ask.demands]
    times = np.where(whole, ask.quota, 1) if whole.any() else 1
    site = prepared.site.take(ask.rows).astype(np.int64)
    for index, asks in enumerate(prepared.asks):
        request, free = asks.take(ask.demands) * times, state.free[:, index].copy()
        if len(request) and request.max() > free.min():
            result &= free.take(site) >= np.repeat(request, length)
    if ask.limits is not None:
        result &= ask.limits.open(ask.rows)
    return result


def _propose(state: EngineState, ask: FillRequest, fresh: bool, number: int) -> Ints:
    """Replicas that each open row asks for in this round."""
    prepared = state.prepared
    held: Rows | None = None
    if not fresh:
        # Minimums do not count towards the weights.
        held = state.held.take(ask.rows)
        held -= prepared.minimum.take(ask.rows)
        np.maximum(held, 0, out=held)
    share = _shares(ask.weight, ask.quota.astype(np.float64), ask.offset, held)
    tie_breaker = prepared.tie_breaker[ask.demands]
    if ask.single.any():
        share = _on_one_row(ask, share, number, tie_breaker)
    proposal = np.minimum(dither(share, ask.offset, tie_breaker, number), ask.cap)
    return proposal if ask.limits is None else ask.limits.clip(ask.rows, proposal)


def _shares(weight: Floats, quota: Floats, offset: Ints, held: Rows | None) -> Floats:
    """Divides each demand's quota among its rows, by how far each row is below its weighted share.

    `held` gives the replicas that each row has already. If it is None, the rows count as empty.
    """
    length, first = np.diff(offset), offset[:-1]
    total = np.add.reduceat(weight, first)
    if held is None or not held.any():
        share = weight * np.repeat(quota / total, length)
    else:
        share = weight * np.repeat((np.add.reduceat(held, first) + quota) / total, length)
        share -= held
        np.maximum(share, 0.0, out=share)
    short = np.add.reduceat(share, first)
    share *= np.repeat(quota / np.where(short > 0, short, 1.0), length)
    return share


def dither(share: Floats, offset: Ints, tie_breaker: Floats, number: int) -> Ints:
    """Round `share` to whole numbers by cumulative sums that start between 0 and 1, depending on `tie_breaker` and the
    round's `number`.

    Each result differs from its share by less than one, their sum by rounding only. Over many demands the average is
    exact.
    """
    total = np.cumsum(share)
    first = offset[:-1]
    start = EPSILON + (1 - 2 * EPSILON) * ((tie_breaker + number * GOLDEN_FRACTION) % 1.0)
    start -= np.concatenate(([0.0], total))[first]
    total += np.repeat(start, np.diff(offset))
    np.floor(total, out=total)
    parts = np.empty(len(share), dtype=np.int64)
    np.subtract(total[1:], total[:-1], out=parts[1:], casting="unsafe")
    parts[first] = total[first]
    return np.maximum(parts, 0, out=parts)


def _on_one_row(ask: FillRequest, share: Floats, number: int, tie_breaker: Floats) -> Floats:
    """Puts everything of a `single` demand on one row: drawn by weight, or the first with the highest weight."""
    owner = np.repeat(np.arange(len(ask.demands)), np.diff(ask.offset))
    single, weight = ask.single[owner], ask.weight
    total = np.cumsum(weight)
    before = np.concatenate(([0.0], total))[ask.offset[:-1]]
    end = total[ask.offset[1:] - 1]
    mark = (before + (end - before) * ((tie_breaker + number * GOLDEN_FRACTION) % 1.0))[owner]
    hit = single & (total > mark) & (total - weight <= mark)
    if ask.best.any():
        best = ask.best[owner]
        top = weight == np.maximum.reduceat(weight, ask.offset[:-1])[owner]
        order = np.cumsum(top)
        earlier = np.concatenate(([0], order))[ask.offset[:-1]][owner]
        hit = np.where(best, single & top & (order - earlier == 1), hit)
    return np.where(single, np.where(hit, ask.quota[owner], 0), share)
