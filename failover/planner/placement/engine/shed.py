"""Sheds (scales down) less important workloads, the `victims`, when a more important tier does not fit.

The lowest tier sheds first, and no more than needed. First the demand (workload) that lacks capacity, the `taker`, is
placed as if the victims' capacity were free, up to its limits for borrowing. Then each overloaded site (cluster) sheds
replicas one at a time: within a tier, from the demand furthest above its minimums, and below minimums only if no demand
of the tier is above them. Shed replicas are placed elsewhere, if possible, when their own tier is placed. A row is a
(demand, site) pair.
"""

from dataclasses import dataclass
from heapq import heapify, heappop, heappush

import numpy as np

from failover.planner.placement.engine.arrays import Bools, Ints, Rows
from failover.planner.placement.engine.preferences import PlacingContext, place_tier
from failover.planner.placement.engine.problem import EngineShed
from failover.planner.placement.engine.repair import SiteIndex
from failover.planner.placement.engine.state import EngineState, places_in, rows_of_demands


@dataclass(slots=True)
class ShedRecord:
    """A record that `replicas` were shed at `row` to free capacity for the demand of the row `taker`."""

    row: int
    replicas: int
    taker: int


def shed_for(plan: PlacingContext, index: SiteIndex, demands: Ints) -> list[ShedRecord]:
    """Place the missing replicas of these demands (of one tier) at the expense of lower tiers. Changes the plan's state."""
    state, prepared = plan.state, plan.state.prepared
    given: list[ShedRecord] = []
    tier = int(prepared.tier[demands[0]])
    most, forgone = _borrowing_limits(state, demands)
    state.missing[demands] -= forgone
    for lowest in [int(value) for value in prepared.distinct_tiers[::-1] if value > tier]:
        waiting = demands[(state.missing[demands] > 0) & prepared.may_shed[demands]]
        if not len(waiting):
            break
        rows, _ = rows_of_demands(prepared, waiting)
        state.most = most
        sites = np.unique(prepared.site[rows][state.room(rows) > 0])
        state.most = prepared.maximum
        victims = np.concatenate([index.at(int(site)) for site in sites]) if len(sites) else rows[:0]
        of = prepared.demand[victims]
        victims = victims[
            (prepared.tier[of] >= lowest)
            & prepared.may_be_shed[of]
            & (_scheduled_replicas(state, victims) > prepared.keeps[of])
        ]
        if not len(victims):
            continue
        pieces = _is_fragmented(state, rows)
        added = _trial_placement(plan, waiting, rows, victims, pieces, most)
        # With a strict spread, the better plan may hold fewer replicas at some rows.
        changed, took = added != 0, added > 0
        state.free[pieces & np.isin(np.arange(len(pieces)), prepared.site[rows[took]])[:, None]] = 0
        state.take_away(rows[changed], -added[changed])
        given += _shed_overload(state, victims, rows[took], added[took])
    state.missing[demands] += forgone
    return given


def _borrowing_limits(state: EngineState, demands: Ints) -> tuple[Rows, Ints]:
    """Returns the most replicas that shedding may bring each row to, and each demand's missing replicas for which nothing is shed."""
    prepared = state.prepared
    most, forgone = prepared.aided, np.zeros(len(demands), dtype=np.int64)
    for position, number in enumerate(demands.tolist()):
        demand = prepared.demands[number]
        if demand.borrows_up_to is not None:
            forgone[position] = np.clip(demand.replicas - demand.borrows_up_to, 0, state.missing[number])
        if demand.borrows_at is not None:
            most = most.copy() if most is prepared.aided else most
            for row in range(prepared.start[number], prepared.start[number + 1]):
                limit = demand.borrows_at.get(prepared.sites[prepared.site[row]].name, 0)
                most[row] = min(most[row], max(limit, state.held[row]))
    return most, forgone


def _scheduled_replicas(state: EngineState, rows: Ints) -> Ints:
    """The replicas at these rows that hold resources."""
    held: Ints = (state.held[rows] - state.prepared.pending[rows]).astype(np.int64)
    return held


def _trial_placement(
    plan: PlacingContext, waiting: Ints, rows: Ints, victims: Ints, pieces: Bools, most: Rows
) -> Ints:
    """Returns the replicas that each row would gain or lose if the victims' capacity were free. Leaves the state unchanged.

    `pieces` marks the free resources that are too fragmented to use.
    """
    state, prepared = plan.state, plan.state.prepared
    before = state.mark(waiting)
    state.free[pieces] = 0
    of = prepared.demand[victims]
    capacity = (
        prepared.freed[of]
        * (_scheduled_replicas(state, victims) - prepared.keeps[of]).astype(np.int64)[:, None]
    )
    np.add.at(state.free, prepared.site[victims], capacity)
    state.most = most
    place_tier(plan, waiting)
    state.most = prepared.maximum
    added: Ints = (state.held[rows] - before.held).astype(np.int64)
    state.rollback(before)
    return added


def _is_fragmented(state: EngineState, rows: Ints) -> Bools:
    """Returns, by site and resource, whether the free amount is too fragmented to help: no node fits one more replica, even after
    shedding.
    """
    prepared = state.prepared
    at_bound = (state.held[rows] >= prepared.maximum[rows]) & (prepared.aided[rows] > state.held[rows])
    site = prepared.site[rows[at_bound]]
    lacks = prepared.request[prepared.demand[rows[at_bound]]] > prepared.largest_free[site]
    lacks[~lacks.any(axis=1)] = True
    result = np.zeros(state.free.shape, dtype=bool)
    np.logical_or.at(result, site, lacks)
    return result


def _shed_overload(state: EngineState, victims: Ints, takers: Ints, added: Ints) -> list[ShedRecord]:
    """Sheds victims' replicas until no site is overloaded, and returns the sheds."""
    prepared = state.prepared
    ladder = _MinimumMargins.of(state, victims)
    of = prepared.demand[victims]
    victims = victims[np.lexsort((prepared.tie_breaker[of], -prepared.tier[of], prepared.site[victims]))]
    first = np.searchsorted(prepared.site[victims], np.arange(len(prepared.sites) + 1))
    given: list[ShedRecord] = []
    for site in np.flatnonzero((state.free < 0).any(axis=1)).tolist():
        here = np.flatnonzero(prepared.site[takers] == site)
        if len(here):
            taken = _shed_at_site(state, ladder, site, victims[first[site] : first[site + 1]])
            given += _attribute_sheds(state, taken, takers[here], added[here])
    return given


@dataclass(slots=True)
class _MinimumMargins:
    """Tracks, while replicas are shed, how far each demand is above and below its minimums, summed over all sites."""

    state: EngineState
    above: Ints
    below: Ints

    @classmethod
    def of(cls, state: EngineState, victims: Ints) -> _MinimumMargins:
        prepared = state.prepared
        rows, _ = rows_of_demands(prepared, np.unique(prepared.demand[victims]).astype(np.int64))
        distance = (state.held[rows] - prepared.minimum[rows]).astype(np.int64)
        of, number = prepared.demand[rows], len(prepared.demands)
        return cls(
            state,
            np.bincount(of, weights=np.maximum(distance, 0), minlength=number).astype(np.int64),
            np.bincount(of, weights=np.maximum(-distance, 0), minlength=number).astype(np.int64),
        )

    def give(self, row: int, number: int) -> None:
        """Count replicas given up at a row; negative: returned."""
        prepared = self.state.prepared
        demand, before = prepared.demand[row], int(self.state.held[row] - prepared.minimum[row])
        after = before - number
        self.above[demand] += max(after, 0) - max(before, 0)
        self.below[demand] += max(-after, 0) - max(-before, 0)
        _apply_shed(self.state, row, number)


def _shed_at_site(
    state: EngineState, ladder: _MinimumMargins, site: int, victims: Ints
) -> list[tuple[int, int]]:
    """Sheds replicas until the site is no longer overloaded, then restores any excess, latest first. Returns (row, replicas shed)
    pairs.
    """
    prepared = state.prepared
    free = [int(value) for value in state.free[site]]
    taken: list[tuple[int, int]] = []
    ends = np.flatnonzero(np.diff(prepared.tier[prepared.demand[victims]])) + 1
    for tier in np.split(victims, ends):
        for spare in (True, False):
            if min(free) < 0:
                _shed_from_tier(state, ladder, free, tier, taken, spare=spare)
    kept: dict[int, int] = {}
    for row, number in reversed(taken):
        freed = prepared.freed[prepared.demand[row]].tolist()
        fits = [value // each for value, each in zip(free, freed, strict=True) if each > 0]
        back = max(0, min([number, *fits]))
        for index, each in enumerate(freed):
            free[index] -= back * each
        ladder.give(row, -back)
        if number > back:
            kept[row] = kept.get(row, 0) + number - back
    return [*kept.items()][::-1]


def _shed_from_tier(
    state: EngineState,
    ladder: _MinimumMargins,
    free: list[int],
    rows: Ints,
    taken: list[tuple[int, int]],
    *,
    spare: bool,
) -> None:
    """Sheds replicas from the rows of one tier at one site, and updates `free` and `taken`.

    With `spare`, only replicas above the minimums are shed, from the demand furthest above them. Otherwise the demand least
    below its minimums sheds first.
    """
    prepared = state.prepared
    more = _scheduled_replicas(state, rows) - np.maximum(
        prepared.minimum[rows] if spare else 0, prepared.keeps[prepared.demand[rows]]
    )
    rows, more = rows[more > 0], more[more > 0]
    of = prepared.demand[rows]
    levels = -ladder.above[of] if spare else ladder.below[of]
    heap = list(zip(levels.tolist(), prepared.tie_breaker[of].tolist(), rows.tolist(), strict=True))
    left: dict[int, int] = dict(zip(rows.tolist(), more.tolist(), strict=True))
    heapify(heap)
    while heap and min(free) < 0:
        level, tie_breaker, row = heappop(heap)
        demand = int(prepared.demand[row])
        freed = prepared.freed[demand].tolist()
        needs = [-(value // each) for value, each in zip(free, freed, strict=True) if value < 0 < each]
        if not needs:
            continue  # it frees no resource that is short, and no resource becomes short again
        lead = max(1, heap[0][0] - level) if heap else left[row]
        number = min(left[row], max(needs), lead)
        for index, each in enumerate(freed):
            free[index] += number * each
        ladder.give(row, number)
        taken.append((row, number))
        left[row] -= number
        if left[row]:
            heappush(heap, (level + number, tie_breaker, row))


def _apply_shed(state: EngineState, row: int, number: int) -> None:
    """A victim gives up replicas, or gets them back if `number` is negative."""
    prepared = state.prepared
    demand = prepared.demand[row]
    state.held[row] -= number
    state.missing[demand] += number
    state.free[prepared.site[row]] += prepared.freed[demand] * number


def _attribute_sheds(
    state: EngineState, taken: list[tuple[int, int]], takers: Ints, added: Ints
) -> list[ShedRecord]:
    """Attributes each victim to a demand that needed the capacity, in proportion to that need."""
    prepared = state.prepared
    scale = np.maximum(prepared.free.sum(axis=0), 1)
    weight = np.cumsum((prepared.request[prepared.demand[takers]] / scale).sum(axis=1) * added)
    victims = np.array([row for row, _ in taken], dtype=np.int64)
    numbers = np.array([number for _, number in taken], dtype=np.int64)
    part = (prepared.request[prepared.demand[victims]] / scale).sum(axis=1) * numbers
    middle = (np.cumsum(part) - part / 2) * (weight[-1] / max(part.sum(), 1e-300)) if len(part) else part
    at = np.minimum(np.searchsorted(weight, middle), len(takers) - 1)
    return [
        ShedRecord(row, number, int(takers[place]))
        for (row, number), place in zip(taken, at.tolist(), strict=True)
    ]


def restore_shed(state: EngineState, given: list[ShedRecord]) -> None:
    """Return shed replicas to their old place if they fit there after all, highest tier first."""
    prepared = state.prepared
    for item in _restore_order(state, given):
        demand, site = int(prepared.demand[item.row]), int(prepared.site[item.row])
        fits = int(places_in(state.free[site : site + 1], prepared.freed[demand : demand + 1])[0])
        back = min(item.replicas, int(state.missing[demand]), fits)
        if back > 0 and state.takes[site]:
            _apply_shed(state, item.row, -back)
            item.replicas -= back


def _restore_order(state: EngineState, given: list[ShedRecord]) -> list[ShedRecord]:
    """Highest tier first, and within a tier the latest first."""
    prepared = state.prepared
    order = range(len(given) - 1, -1, -1)
    return [
        given[at] for at in sorted(order, key=lambda at: int(prepared.tier[prepared.demand[given[at].row]]))
    ]


def as_sheds(state: EngineState, given: list[ShedRecord]) -> tuple[EngineShed, ...]:
    """Returns the sheds for display: each victim and site, with the demand that benefited. Restored replicas are left out."""
    prepared = state.prepared
    net: dict[int, int] = {}
    found: list[EngineShed] = []
    for item in given:
        row = item.row
        left = net.setdefault(row, max(0, int(prepared.current[row] - state.held[row])))
        number = min(left, item.replicas)
        if number > 0:
            net[row] = left - number
            found.append(
                EngineShed(
                    victim=prepared.demands[prepared.demand[row]].key,
                    site=prepared.sites[prepared.site[row]].name,
                    replicas=number,
                    made_room_for=prepared.demands[prepared.demand[item.taker]].key,
                )
            )
    return tuple(sorted(found, key=lambda shed: (shed.victim, shed.site, shed.made_room_for)))
