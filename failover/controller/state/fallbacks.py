"""Detects name servers that still send clients to a cluster whose DNS record `failover` has disabled.

This covers DNS names with `steer: true`, where another tool owns one routing record per cluster. For example, a drain sets the
weight of the record for `east` to 0. If the name servers return `east` anyway, that answer is called a *fallback*.
"""

from collections.abc import Sequence

from failover.controller.ports import Ports
from failover.model.ids import ZoneName
from failover.model.members import Fallback
from failover.model.policy import Policy
from failover.model.records import RecordSet, ZoneState

SHARED_S = 1.0
"""Steps that ask at nearly the same time share one answer."""


class Fallbacks:
    """Keeps the latest answer for each zone and name."""

    def __init__(self, ports: Ports) -> None:
        self._ports = ports
        self._found: dict[tuple[ZoneName, str], tuple[float, RecordSet, tuple[Fallback, ...]]] = {}
        self._last_seen: dict[tuple[ZoneName, str, str], float] = {}

    async def ask(self, zone: ZoneName, record_sets: Sequence[RecordSet]) -> tuple[Fallback, ...]:
        """Queries the name servers now, for those record sets that use `steer`."""
        port, now = self._ports.zones.get(zone), self._ports.clock.now().mono
        steered = [held for held in record_sets if held.steered]
        due = [
            held
            for held in steered
            if (known := self._found.get((zone, held.name))) is None
            or known[1] != held
            or now - known[0] >= SHARED_S
        ]
        if port is None:
            return ()
        found = await port.fallbacks(due) if due else ()
        for held in due:
            self._found[zone, held.name] = (now, held, tuple(one for one in found if one.name == held.name))
        self._last_seen |= {(zone, one.name, one.cluster): now for one in found if not one.unknown}
        return tuple(one for held in steered for one in self._found[zone, held.name][2])

    async def watch(self, policy: Policy, state: ZoneState) -> None:
        """Queries the policy's `steer` names in a zone, and forgets DNS names that have left the policy."""
        names = {
            name.name
            for one in policy.applications
            for name in one.dns
            if name.steered and name.zone == state.zone
        }
        self._found = {
            key: one for key, one in self._found.items() if key[0] != state.zone or key[1] in names
        }
        await self.ask(state.zone, [held for held in state.record_sets if held.name in names])

    def known(self, zone: ZoneName, record_sets: Sequence[RecordSet]) -> tuple[Fallback, ...]:
        """Returns the confirmed fallbacks from the latest answers, for routing records that are still disabled in these record
        sets.
        """
        return tuple(
            one
            for held in record_sets
            for one in self._found.get((zone, held.name), (0.0, held, ()))[2]
            if held.steered and not one.unknown and one.cluster not in held.answered
        )

    def seconds_since(self, zone: ZoneName, name: str, cluster: str) -> float:
        """Returns the seconds since a name server last returned the disabled routing record; infinite if none ever did."""
        return self._ports.clock.now().mono - self._last_seen.get((zone, name, cluster), float("-inf"))
