"""Keeps track of the routing records that a DNS provider withholds because its own health checks fail.

Their clients go to the other records, whatever the weights say.
"""

import asyncio
from collections.abc import Mapping

from failover.controller.ports import Ports
from failover.model.dns_names import absolute_name
from failover.model.ids import ClusterName, ZoneName
from failover.model.members import WithheldValues
from failover.model.policy import Application
from failover.model.records import RecordSet, ZoneState

SHARED_S = 5.0
"""How long a sample serves for an unchanged DNS name. Providers charge for questions."""
NAMES_AT_ONCE = 4
LASTING_S = 30.0
"""A record that was just enabled may be missing for this long, until the change reaches the name servers."""


class WithheldRecords:
    """The latest sample of each steered DNS name. Without a clear sample, clients are taken to follow the weights."""

    def __init__(self, ports: Ports) -> None:
        self._ports = ports
        self._asked: dict[tuple[ZoneName, str], tuple[float, RecordSet]] = {}
        self._since: dict[tuple[ZoneName, str], dict[str, float]] = {}

    @property
    def values(self) -> WithheldValues:
        return {key: frozenset(found) for key, found in self._since.items() if found}

    def lasting(self, zone: ZoneName, held: RecordSet) -> list[str]:
        """The enabled values that have been withheld for a while."""
        now, found = self._ports.clock.now().mono, self._since.get((zone, held.name))
        return [one for one in held.answered if now - found.get(one, now) >= LASTING_S] if found else []

    def lasting_clusters(self, application: Application) -> set[ClusterName]:
        """The clusters that any of the application's DNS names has withheld for a while."""
        return {
            ClusterName(value)
            for name in application.dns
            if (asked := self._asked.get((name.zone, absolute_name(name.name))))
            for value in self.lasting(name.zone, asked[1])
            if value in name.clusters
        }

    async def ask(self, zone: ZoneName, held: RecordSet) -> None:
        """Samples one DNS name, unless that was just done."""
        port, now, key = self._ports.zones.get(zone), self._ports.clock.now().mono, (zone, held.name)
        last = self._asked.get(key)
        if port is None or (last is not None and last[1] == held and now - last[0] < SHARED_S):
            return
        found = await port.withheld(held)
        if key not in self._asked or self._asked[key][0] <= now:  # two samples may end in the other order
            since = self._since.get(key, {})
            self._asked[key], self._since[key] = (now, held), {one: since.get(one, now) for one in found}

    async def watch(self, zone: ZoneName, states: Mapping[ZoneName, ZoneState], interval_s: float) -> None:
        """Samples a zone's steered names forever. `states`: the zones as last read."""
        while True:
            steered = [one for one in states[zone].record_sets if one.steered] if zone in states else []
            names = {one.name for one in steered}
            for key in [key for key in self._asked if key[0] == zone and key[1] not in names]:
                del self._asked[key], self._since[key]
            for at in range(0, len(steered), NAMES_AT_ONCE):
                await asyncio.gather(*(self.ask(zone, one) for one in steered[at : at + NAMES_AT_ONCE]))
            await self._ports.clock.sleep(interval_s)
