"""Holds the results of each vantage's latest requests to the applications' DNS names, in standby controllers too."""

from collections import defaultdict, deque
from itertools import takewhile

from failover.model.ids import ApplicationName
from failover.model.name_samples import NameSample

SAMPLES_KEPT = 1200
"""The number of samples kept per DNS name and vantage."""


class NameSamples:
    def __init__(self) -> None:
        self._series: dict[ApplicationName, dict[tuple[str, str], deque[NameSample]]] = defaultdict(dict)

    def add(self, sample: NameSample) -> None:
        """Appends a sample. Each vantage's samples for a DNS name must arrive in order, and only once."""
        series = self._series[sample.application]
        series.setdefault((sample.vantage, sample.name), deque(maxlen=SAMPLES_KEPT)).append(sample)

    def since(self, application: ApplicationName, mono: float) -> list[NameSample]:
        """Returns the application's samples after `mono`, oldest first."""
        series = self._series.get(application, {}).values()
        found = (one for each in series for one in takewhile(lambda one: one.at_mono > mono, reversed(each)))
        return sorted(found, key=lambda one: one.at_mono)
