"""Checks whether the fleet has the capacity to survive the loss of each failure domain, such as a region.

For each domain, the placement engine removes its sites (clusters) and places their replicas elsewhere. The result says which
demands (workloads) would be left short. All losses share one set of prepared arrays.
"""

from collections.abc import Iterable

import numpy as np

from failover.planner.placement.engine.arrays import Ints, PreparedProblem
from failover.planner.placement.engine.problem import EngineProblem, SiteGroup, Survival
from failover.planner.placement.engine.solution import ArraySolution
from failover.planner.placement.engine.solve import Engine
from failover.planner.placement.engine.state import rows_of_demands


def survivability(
    problem: EngineProblem, domains: Iterable[SiteGroup], *, losses: bool = False
) -> tuple[Survival, ...]:
    """One result for each domain, in their order. `losses`: also list the lost replicas by demand."""
    engine = Engine.of(problem)
    return tuple([lose_domain(engine, domain, losses=losses) for domain in domains])


def lose_domain(engine: Engine, domain: SiteGroup, *, losses: bool = False) -> Survival:
    """The result of losing this domain. Unknown sites are ignored."""
    prepared = engine.prepared
    sites = [name for name in domain.sites if name in prepared.site_index]
    gone = [prepared.site_index[name] for name in sites]
    rows = np.concatenate([engine.index.at(at) for at in gone]) if gone else np.zeros(0, dtype=np.int64)
    lost = np.bincount(
        prepared.demand[rows], weights=prepared.current[rows], minlength=len(prepared.demands)
    ).astype(np.int64)
    placement = engine.lose_reusing_state(sites)
    missing = placement.state.missing
    unplaced = np.minimum(missing, lost)
    shed = missing - unplaced
    tightest, headroom = _tightest_resource(placement)
    return Survival(
        domain=domain,
        lost=int(lost.sum()),
        replaced=int((lost - unplaced).sum()),
        unplaced=int(unplaced.sum()),
        shed=int(shed.sum()),
        tightest=tightest,
        headroom=headroom,
        victims=_by_key(prepared, missing),
        losses=_by_key(prepared, lost) if losses else (),
        crowded_out=_crowded_out(placement),
    )


def _crowded_out(placement: ArraySolution) -> tuple[str, ...]:
    if not placement.given:
        return ()
    state, prepared = placement.state, placement.prepared
    shed = [item.row for item in placement.given if item.replicas]
    rows, _ = rows_of_demands(prepared, np.setdiff1d(np.flatnonzero(state.missing), prepared.demand[shed]))
    rows = rows[np.isin(prepared.site[rows], prepared.site[shed]) & (state.room(rows) > 0)]
    return tuple(prepared.demands[at].key for at in np.unique(prepared.demand[rows]).tolist())


def _by_key(prepared: PreparedProblem, replicas: Ints) -> tuple[tuple[str, int], ...]:
    """Returns sorted (demand key, count) pairs for the demands whose entry in `replicas` is not 0."""
    return tuple(
        sorted((prepared.demands[at].key, int(replicas[at])) for at in np.flatnonzero(replicas).tolist())
    )


def _tightest_resource(placement: ArraySolution) -> tuple[str, float]:
    """The resource with the least free share over the sites that take replicas; ("", 0) if there are none."""
    state, prepared = placement.state, placement.prepared
    capacity = prepared.capacity[state.takes].sum(axis=0)
    if not capacity.any():
        return "", 0.0
    share = np.where(capacity > 0, state.free[state.takes].sum(axis=0) / np.maximum(capacity, 1), np.inf)
    at = int(np.argmin(share))
    return prepared.resources[at], float(np.clip(share[at], 0.0, 1.0))
