"""Keeps in the store which health checks switch members off.

While us-east-1 is down, Route 53's accelerated recovery takes changes of records, but lists no health checks. A controller that
starts in that time finds them here.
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
    """Without a `store`, as in commands that only look, it keeps nothing."""

    def __init__(self, entry: Zone) -> None:
        self.store: Store | None = None
        self._key = f"checks-{digest((entry.provider, entry.hosted_zone))[:16]}"
        self._kept = ""

    async def keep(self, listed: HealthCheckIds) -> None:
        """A failure is tried again with the next reading."""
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
        """`unknown`: says why the checks were never listed. It gains what the store has."""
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
