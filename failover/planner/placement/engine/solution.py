"""The placement engine's result: replicas by demand (workload) and site (cluster), unplaced and shed replicas, and reasons on
request.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from failover.planner.placement.engine.arrays import PreparedProblem
from failover.planner.placement.engine.problem import EngineNote, EngineShed, ReplicaCountReason
from failover.planner.placement.engine.reasons import Codes, DecidingRules, PlacementExplainer
from failover.planner.placement.engine.shed import ShedRecord, as_sheds
from failover.planner.placement.engine.shortfalls import shortfalls
from failover.planner.placement.engine.spread import Spreads
from failover.planner.placement.engine.state import EngineState


@dataclass(frozen=True)
class ArraySolution:
    """Answers questions about a finished placement.

    Each answer is computed from the arrays on request, so that a plan with millions of (demand, site) pairs writes no unneeded
    sentences. `given` records the replicas that were shed, that is, removed for a more important workload. `checked` holds the
    notes on invalid input.
    """

    prepared: PreparedProblem
    spreads: Spreads
    state: EngineState
    given: tuple[ShedRecord, ...]
    checked: tuple[EngineNote, ...]

    @cached_property
    def unplaced(self) -> Mapping[str, int]:
        """Replicas without a place, by demand; demands without any are absent."""
        missing = self.state.missing
        return {
            self.prepared.demands[index].key: int(missing[index])
            for index in np.flatnonzero(missing).tolist()
        }

    @cached_property
    def shed(self) -> tuple[EngineShed, ...]:
        """Replicas that were shed: where, how many, and for which demand."""
        return as_sheds(self.state, list(self.given))

    @cached_property
    def findings(self) -> tuple[EngineNote, ...]:
        """Invalid parts of the problem, and preferences that could not be kept."""
        return self.checked + shortfalls(self.state)

    def placed(self, demand: str) -> Mapping[str, int]:
        """Replicas by site after the plan, without zeros. Empty for an unknown demand."""
        index = self.prepared.demand_index.get(demand)
        if index is None:
            return {}
        rows = self.prepared.rows_of(index)
        held = self.state.held[rows]
        return {
            self.prepared.sites[site].name: int(number)
            for site, number in zip(self.prepared.site[rows].tolist(), held.tolist(), strict=True)
            if number
        }

    def rules(self) -> Codes:
        """Returns, for every (demand, site) pair, the rule that decided its replica count, as an index of `reasons.RULES`."""
        return self._deciding_rules.all()

    def why(self, demand: str, site: str) -> ReplicaCountReason:
        """Why the demand got its number of replicas there. Cached, because `solve_cache` returns one answer many times."""
        if (found := self._reason_cache.get((demand, site))) is None:
            found = self._reason_cache[demand, site] = self._reasons.why(demand, site)
        return found

    @cached_property
    def _reason_cache(self) -> dict[tuple[str, str], ReplicaCountReason]:
        return {}

    @cached_property
    def _deciding_rules(self) -> DecidingRules:
        return DecidingRules(self.state, self.spreads, [item.row for item in self.given if item.replicas])

    @cached_property
    def _reasons(self) -> PlacementExplainer:
        return PlacementExplainer(self.state, self.spreads, self._deciding_rules, self.shed)
