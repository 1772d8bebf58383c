"""Counts how requests on long-lived (`kept`) connections fare during a drill.

Vantages keep connections open, like clients that do not look up DNS again, and report running totals of successes and failures.
Every controller, also a standby, holds the latest totals. An `order` is the id of the drill's request for such connections; a
new id discards the earlier totals.
"""

from failover.controller.state.name_samples import NameSamples
from failover.execution.drills.keep_alive import KeptSeries
from failover.model.drills import DrillBegan
from failover.model.ids import ApplicationName
from failover.model.name_samples import NameSample
from failover.model.observation import Observation, Outcome
from failover.model.values import replace


class KeptCounts:
    """The request totals of one drill. `announced`: a drill that is about to begin, for which vantages open their connections."""

    def __init__(self) -> None:
        self.announced: DrillBegan | None = None
        self._order = ""
        self._series: dict[tuple[str, ...], KeptSeries] = {}
        self._samples = NameSamples()

    def add(self, observation: Observation, at_mono: float, suspect: str) -> None:
        """Records new totals. If a request fails while the vantage fails its network check, all its counts for that target are ignored."""
        count = observation.kept
        assert count is not None
        if count.id != self._order:
            self._order, self._series, self._samples = count.id, {}, NameSamples()
        target = (str(observation.subject.application), observation.name, observation.subject.cluster)
        key = (observation.vantage, *target)
        series = self._series.get(key) or KeptSeries(vantage=observation.vantage, target=target)
        if suspect and observation.outcome.counts_as_failure:
            series = replace(series, doubt=f"vantage {observation.vantage} abstains: {suspect}")
        if count.succeeded >= series.succeeded and count.failed >= series.failed:  # a restart begins at 0
            is_new = count.succeeded + count.failed > series.succeeded + series.failed
            if is_new and not series.doubt and observation.outcome is not Outcome.LOCAL:
                self._samples.add(_sample_of(observation, at_mono))
            series = replace(
                series, succeeded=count.succeeded, failed=count.failed, detail=observation.detail
            )
            if observation.outcome is not Outcome.LOCAL:
                series = replace(series, known_mono=max(at_mono, series.known_mono))
        self._series[key] = series

    def of(self, order: str) -> list[KeptSeries]:
        return list(self._series.values()) if order == self._order else []

    def samples_since(self, order: str, application: ApplicationName, mono: float) -> list[NameSample]:
        """The single requests whose reports this controller has received, oldest first."""
        return self._samples.since(application, mono) if order == self._order else []


def _sample_of(observation: Observation, at_mono: float) -> NameSample:
    assert observation.subject.application is not None
    return NameSample(
        vantage=observation.vantage,
        application=observation.subject.application,
        name=observation.name,
        at_mono=at_mono,
        succeeded=observation.outcome.is_success,
        detail=observation.detail,
    )
