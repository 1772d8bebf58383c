"""Saves in the store the ids of the Route 53 health checks that disable routing records.

While us-east-1 is down, Route 53's accelerated recovery accepts record changes but cannot list health checks. A controller that
starts during such an outage uses the saved ids.
"""

import json
from contextlib import suppress
from dataclasses import replace

from failover.dnszones.steering.routing_records import HealthCheckIds
from failover.model.codec import digest
from failover.model.errors import Conflict, StoreError
from failover.model.ports import Store
from failover.model.zones import Zone


class StoredChecks:
    """One zone's saved health check ids. Saves nothing without a `store`, as in read-only commands."""

    def __init__(self, entry: Zone) -> None:
        self.store: Store | None = None
        self._key = f"checks-{digest((entry.provider, entry.hosted_zone))[:16]}"
        self._kept = ""

    async def keep(self, listed: HealthCheckIds) -> None:
        """Saves the ids if they changed. A failed save is retried at the next read."""
        text = json.dumps(
            {"off": listed.off, "failing": sorted(listed.failing), "controls": sorted(listed.controls)}
        )
        if self.store is None or text == self._kept:
            return
        with suppress(StoreError, Conflict):
            version, stored = await self.store.get(self._key) or (0, "")
            if stored != text:
                await self.store.cas(self._key, version, text)
            self._kept = text

    async def recall(self, unknown: HealthCheckIds) -> HealthCheckIds:
        """Adds the saved ids to `unknown`, which says why the checks could not be listed."""
        with suppress(StoreError, ValueError, KeyError, TypeError):
            if self.store is not None and (found := await self.store.get(self._key)):
                kept = json.loads(found[1])
                return replace(
                    unknown,
                    off=str(kept["off"]),
                    failing=frozenset(kept["failing"]),
                    controls=frozenset(kept["controls"]),
                )
        return unknown
