"""Places the replicas of one tier (priority level) by solving a linear program and rounding its answer, largest replicas first.

The linear program assigns fractional replicas (`parts`) to rows, which are pairs of a demand (workload) and a site (cluster):
for example, 2.4 replicas of `web` in `east`. A site's budget is its free capacity, less what is assigned there to demands not
yet rounded. Each demand returns its assigned capacity to the budgets and takes whole replicas, rounding up where that exceeds a
budget least. Each demand thus corrects the previous rounding error, and a site is off by about one replica. Replicas that fit
no budget wait until the linear program is solved again.
"""

import numpy as np

from failover.planner.placement.engine import linear_program
from failover.planner.placement.engine.arrays import STRATEGIES, Floats, Ints
from failover.planner.placement.engine.preferences import PlacingContext, place_required, place_tier
from failover.planner.placement.engine.problem import EngineStrategy
from failover.planner.placement.engine.spread import Spreads
from failover.planner.placement.engine.state import EngineState

PACK = STRATEGIES.index(EngineStrategy.PACK)
ROUNDS = 4
LEFTOVER_SHARE_MAX = 0.5
"""Another round follows if the last one left at most this part of the missing replicas."""
BUDGET_OVERRUN_MAX = 0.3
"""Part of a replica by which a site's budget may be exceeded."""
SLACK = 2 / linear_program.GRAIN
EPSILON = 1e-9

Domains = list[tuple[Ints, Ints]]


def place_by_linear_program(plan: PlacingContext, demands: Ints, size: Floats) -> None:
    """Places the missing replicas of these demands of one tier, leaving later tiers the capacity that the program assigns them."""
    state, prepared = plan.state, plan.state.prepared
    at_once = prepared.whole | plan.spreads.with_hard | (prepared.strategy == PACK)
    later = np.flatnonzero((prepared.tier >= prepared.tier[demands[0]]) & (state.missing > 0))
    place_required(plan, demands[~at_once[demands]])
    for number in range(ROUNDS):
        missing = int(state.missing[demands].sum())
        asked = linear_program.build_program(
            state, plan.spreads, plan.weight, later[state.missing[later] > 0]
        )
        if not missing or asked is None:
            break
        parts = linear_program.solve(asked)
        plan.priced[:] = EPSILON * plan.weight
        plan.priced[asked.rows] += parts
        if number == 0:
            place_tier(plan, demands[at_once[demands]])
        _round(plan, asked, parts, demands[~at_once[demands]], size)
        if state.missing[demands].sum() > LEFTOVER_SHARE_MAX * missing:
            break
    place_tier(plan, demands)


def _round(
    plan: PlacingContext, asked: linear_program.Program, parts: Floats, demands: Ints, size: Floats
) -> None:
    """Rounds demand by demand, the largest first: small replicas fit into what those leave."""
    state, prepared = plan.state, plan.state.prepared
    budget = state.free.astype(np.float64)
    of = prepared.demand[asked.rows]
    np.subtract.at(budget, prepared.site[asked.rows], parts[:, None] * prepared.request[of])
    first = np.searchsorted(of, np.arange(len(prepared.demands) + 1))
    for demand in demands[np.argsort(-size[demands], kind="stable")].tolist():
        inside = slice(first[demand], first[demand + 1])
        if inside.start < inside.stop:
            rows = asked.rows[inside]
            domains = _domain_limits(state, plan.spreads, rows, parts[inside])
            _round_one(state, rows, parts[inside], budget, domains)


def _domain_limits(state: EngineState, spreads: Spreads, rows: Ints, parts: Floats) -> Domains:
    """For each spread of this demand: the domain of each row, and what each domain may still take."""
    if not spreads.with_any[state.prepared.demand[rows[0]]]:
        return []
    found: Domains = []
    for table in spreads.tables:
        slot = table.slot[rows]
        if (slot < 0).any():
            continue
        domains, of = np.unique(slot, return_inverse=True)
        left = table.bound[domains] - table.held(state)[domains]
        given = np.ceil(np.bincount(of, weights=parts) - SLACK).astype(np.int64)
        found.append((of, np.maximum(left, given)))
    return found


def _round_one(state: EngineState, rows: Ints, parts: Floats, budget: Floats, domains: Domains) -> None:
    """Places one demand's fractional `parts` at `rows` as whole replicas, and updates `budget`, which is indexed by site and
    resource.
    """
    prepared = state.prepared
    demand, site = int(prepared.demand[rows[0]]), prepared.site[rows]
    request = prepared.request[demand]
    budget[site] += parts[:, None] * request
    holds = (budget[site] / np.maximum(request, EPSILON)).min(axis=1)
    bound = np.minimum(state.places(rows), state.room(rows))
    wanted = min(int(state.missing[demand]), int(parts.sum() + 0.5))
    numbers = np.minimum(np.floor(parts + SLACK), np.maximum(np.floor(holds + SLACK), 0))
    numbers = np.minimum(numbers, bound).astype(np.int64)
    while numbers.sum() > wanted:
        numbers[np.argmax(numbers - parts)] -= 1
    while numbers.sum() < wanted:
        over = numbers + 1 - holds
        score = np.maximum(over, 0.0) + np.maximum(numbers + 1 - parts, 0.0)
        shut = (numbers >= bound) | (over > BUDGET_OVERRUN_MAX)
        for of, most in domains:
            shut |= (np.bincount(of, weights=numbers) >= most)[of]
        score[shut] = np.inf
        if shut.all():
            break
        # Add one replica at all rows with nearly the same score; one row at a time if domains are limited.
        alike = 1 if domains else int((score <= score.min() + 0.5).sum())
        number = min(wanted - int(numbers.sum()), alike)
        numbers[np.argsort(score, kind="stable")[:number]] += 1
    budget[site] -= numbers[:, None] * request
    took = numbers > 0
    state.take_away(rows[took], -numbers[took])
