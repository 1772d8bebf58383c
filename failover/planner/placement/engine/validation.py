"""Reports invalid input to the placement engine, as notes that accompany the solution.

A site (cluster) may have unknown capacity, or an impossible price or utilisation. A demand (workload) may lack resource
requests or clusters, appear twice, or have minimums above its total.
"""

from collections import Counter
from collections.abc import Iterator

import numpy as np

from failover.planner.placement.engine.arrays import PreparedProblem
from failover.planner.placement.engine.problem import EngineDemand, EngineNote, EngineSite
from failover.planner.placement.engine.state import segment_sums

UTILISATION_MAX = 1.0


def check(prepared: PreparedProblem) -> tuple[EngineNote, ...]:
    """All findings, ordered by code and name."""
    found = [finding for site in prepared.sites for finding in _check_site(site)]
    names = segment_sums(prepared.named, prepared.start)
    minimums = segment_sums(prepared.minimum, prepared.start)
    asks_nothing = prepared.request.max(axis=1, initial=0) <= 0
    odd = asks_nothing | (names == 0) | (minimums > prepared.replicas)
    for at in np.flatnonzero(odd).tolist():
        found += _check_demand(
            prepared.demands[at], bool(asks_nothing[at]), int(names[at]), int(minimums[at])
        )
    if len(prepared.demand_index) < len(prepared.demands):
        twice = [
            key for key, number in Counter(demand.key for demand in prepared.demands).items() if number > 1
        ]
        found += [
            EngineNote(
                code="demand-twice",
                subject=key,
                sentence=f"{key} appears more than once in the input of the placement engine",
            )
            for key in twice
        ]
    return tuple(sorted(found, key=lambda finding: (finding.code, finding.subject)))


def _check_site(site: EngineSite) -> Iterator[EngineNote]:
    if site.free is None:
        yield EngineNote(
            code="unknown-capacity",
            subject=site.name,
            sentence=f"the free capacity of {site.name} is unknown, so it takes no replicas",
        )
    for name, price in sorted(site.price.items()):
        if not np.isfinite(price) or price < 0:
            yield EngineNote(
                code="absurd-price",
                subject=site.name,
                sentence=f"the price {price} of resource {name} in cluster {site.name} is invalid; a price of 0 is used instead",
            )
    if site.utilisation is not None and not 0 <= site.utilisation <= UTILISATION_MAX:
        yield EngineNote(
            code="absurd-utilisation",
            subject=site.name,
            sentence=f"the utilisation of {site.name} is {site.utilisation}, which is not between 0 and 1",
        )


def _check_demand(
    demand: EngineDemand, asks_nothing: bool, names: int, minimums: int
) -> Iterator[EngineNote]:
    """Yields the notes on one invalid demand. `names` counts the existing clusters in its rules, and `minimums` is the sum of
    their minimums.
    """
    if asks_nothing:
        yield EngineNote(
            code="no-request",
            subject=demand.key,
            sentence=f"{demand.key} has no resource requests, so it is not placed",
            amount=demand.replicas,
        )
    if names == 0:
        yield EngineNote(
            code="no-site",
            subject=demand.key,
            sentence=f"the placement of {demand.key} lists no existing cluster",
            amount=demand.replicas,
        )
    if minimums > demand.replicas:
        yield EngineNote(
            code="minimum-above-total",
            subject=demand.key,
            sentence=f"the per-cluster minimums of {demand.key} add up to {minimums}, more than its {demand.replicas} replicas",
            amount=minimums - demand.replicas,
        )
