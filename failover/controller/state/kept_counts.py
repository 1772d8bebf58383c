"""Counts how requests on long-lived (`kept`) connections fare during a drill.

Vantages keep connections open, like clients that do not look up DNS again, and report running totals of successes and failures.
Every controller, also a standby, holds the latest totals. An `order` is the id of the drill's request for such connections; a
new id discards the earlier totals.
"""

from failover.execution.drills.keep_alive import KeptSeries
from failover.model.drills import DrillBegan
from failover.model.observation import Observation, Outcome
from failover.model.values import replace


class KeptCounts:
    """The request totals of one drill. `announced`: a drill that is about to begin, for which vantages open their connections."""

    def __init__(self) -> None:
        self.announced: DrillBegan | None = None
        self._order = ""
        self._series: dict[tuple[str, ...], KeptSeries] = {}

    def add(self, observation: Observation, at_mono: float, suspect: str) -> None:
        """Records new totals. If a request fails while the vantage fails its network check, all its counts for that target are ignored."""
        count = observation.kept
        assert count is not None
        if count.id != self._order:
            self._order, self._series = count.id, {}
        target = (str(observation.subject.application), observation.name, observation.subject.cluster)
        key = (observation.vantage, *target)
        series = self._series.get(key) or KeptSeries(vantage=observation.vantage, target=target)
        if suspect and observation.outcome.counts_as_failure:
            series = replace(series, doubt=f"vantage {observation.vantage} abstains: {suspect}")
        if count.succeeded >= series.succeeded and count.failed >= series.failed:  # a restart begins at 0
            series = replace(
                series, succeeded=count.succeeded, failed=count.failed, detail=observation.detail
            )
            if observation.outcome is not Outcome.LOCAL:
                series = replace(series, known_mono=max(at_mono, series.known_mono))
        self._series[key] = series

    def of(self, order: str) -> list[KeptSeries]:
        return list(self._series.values()) if order == self._order else []
