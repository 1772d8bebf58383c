"""Keeps the latest requests by name of every vantage. A standby keeps them too."""

from collections import defaultdict, deque
from itertools import takewhile

from failover.model.ids import ApplicationName
from failover.model.name_samples import NameSample

KEPT = 1200
"""Of one name at one vantage."""


class NameSamples:
    def __init__(self) -> None:
        self._series: dict[ApplicationName, dict[tuple[str, str], deque[NameSample]]] = defaultdict(dict)

    def add(self, sample: NameSample) -> None:
        """Each vantage's samples of a name come in order, and once."""
        series = self._series[sample.application]
        series.setdefault((sample.vantage, sample.name), deque(maxlen=KEPT)).append(sample)

    def since(self, application: ApplicationName, mono: float) -> list[NameSample]:
        """In the order of time."""
        series = self._series.get(application, {}).values()
        found = (one for each in series for one in takewhile(lambda one: one.at_mono > mono, reversed(each)))
        return sorted(found, key=lambda one: one.at_mono)
