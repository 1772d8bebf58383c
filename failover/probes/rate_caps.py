"""Keeps one vantage's requests to an application in one cluster within the policy's `maxChecksPerSecond`.

Regular probes never wait, because votes depend on their interval. They are counted, and bursts and rechecks get what is left.
"""

from failover.model.observation import ProbeDefinition
from failover.model.ports import Clock


class RateCaps:
    """Remembers when each capped endpoint may get its next request."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._free_mono: dict[tuple[str, str], float] = {}

    def count(self, definition: ProbeDefinition, cluster: str) -> None:
        """Counts one probe. At a cap of 4 a second, a probe of two paths uses up half a second."""
        if definition.max_per_s:
            key, now = (cluster, definition.subject.key[1]), self._clock.now().mono
            used_s = definition.requests / definition.max_per_s
            self._free_mono[key] = max(now, self._free_mono.get(key, now)) + used_s

    async def wait_for_turn(self, definition: ProbeDefinition) -> None:
        key = definition.subject.key
        while (
            definition.max_per_s and (wait_s := self._free_mono.get(key, 0.0) - self._clock.now().mono) > 1e-6
        ):
            await self._clock.sleep(wait_s)
