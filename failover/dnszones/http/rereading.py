"""The base class for DNS providers that cannot make a whole change conditional on the old values (Azure DNS, Cloudflare).

Right before each change, the adapter reads the records again and refuses the change if they differ from what the plan saw. It
does the same for the *fence*, the TXT record that names the leading controller and that every change rewrites.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from failover.dnszones.http.api_readback import ChangeProgress
from failover.dnszones.http.delta import Delta
from failover.dnszones.http.provider_records import ProviderRecords, RecordKey, fence_key, fences_of
from failover.dnszones.http.zone import ProviderZone
from failover.dnszones.steering.routing_records import RoutingRecord
from failover.dnszones.wire.names import canonical_record_set
from failover.model.errors import Conflict, Rejected
from failover.model.fences import fence_text
from failover.model.permit import Permit
from failover.model.records import WIRE_TYPES, RecordChange, RecordSet, ZoneChange


@dataclass(frozen=True, slots=True, kw_only=True)
class ProviderRows:
    """The records of one name and type, with `values` as in a zone file. `held`: the provider's objects, if they were read."""

    name: str
    kind: str
    ttl: int
    values: tuple[str, ...]
    held: tuple[Any, ...] = ()

    def listed(self) -> ProviderRecords:
        routed = RoutingRecord(record_type=self.kind, identifier="", targets=self.values, ttl=self.ttl)
        return ProviderRecords(
            name=self.name,
            kind=self.kind,
            ttl=self.ttl,
            values=self.values,
            raw=(self,),
            routed=(routed,) if self.kind in WIRE_TYPES else (),
        )


def old_and_new_rows(delta: Delta) -> Iterator[tuple[ProviderRows | None, ProviderRows | None]]:
    """Yields (old records, new records) for each name and type. Raises Conflict if the old records were not read."""
    old, new = ({(one.name, one.kind): one for one in side} for side in (delta.deletions, delta.additions))
    for key in {**new, **old}:
        if key in old and not old[key].held:
            raise Conflict(f"the record set {' '.join(key)} has changed since it was read")
        yield old.get(key), new.get(key)


class RereadingZone(ProviderZone):
    """Reads the fence and the records again right before each change. Its objects are `ProviderRows`.

    `rereads`: a selftest sets it to False, so that only the provider can refuse a stale change.
    """

    rereads = True

    async def _change_once(self, permit: Permit, change: ZoneChange, *, with_hints: bool) -> None:
        self._require_valid(permit)
        self._refuse_oversize(change, Delta())
        if self.rereads:
            readings, found = self._readings(change), dict[RecordKey, ProviderRecords]()
            for keys in readings:
                found |= await self._fetch(keys, urgent=True)
            names = {name for keys in readings for name, _ in keys}
            self._last_read = {key: one for key, one in self._last_read.items() if key[0] not in names}
            self._last_read |= {key: one for key, one in found.items() if key[0] in names}
        await super()._change_once(permit, self._compared(change), with_hints=with_hints)

    def _readings(self, change: ZoneChange) -> list[list[RecordKey]]:
        """The keys to reread, in order. The fence is first, because any later change replaces the fence and is thus detected."""
        records = [canonical_record_set(item.after).key for item in change.changes]
        return [[fence_key(change.application, self._apex)], records]

    def _compared(self, change: ZoneChange) -> ZoneChange:
        """Compares the change with the records read last, and returns it with those records as its `before`.

        Raises Conflict if they differ in more than their TTL, and Rejected if they have become unwritable.
        """
        fence = next(iter(fences_of(self._last_read, [change.application], self._apex)), None)
        if fence_text(fence) != fence_text(change.fence_before):
            raise Conflict("failover's ownership TXT record (fence) has changed since it was read")
        changes = []
        for item in change.changes:
            after = canonical_record_set(item.after)
            found = self._as_read(after.key)
            if found is not None and found.unwritable:
                raise Rejected(f"{self.where}: {after.label}: {found.unwritable}", target=self.name)
            if (found and found.values) != (item.before and canonical_record_set(item.before).values):
                raise Conflict(f"the record set {after.label} has changed since it was read")
            changes.append(RecordChange(before=found, after=after))
        return replace(change, changes=tuple(changes))

    def _oversize_error(self, change: ZoneChange, detail: str) -> Rejected:
        return Rejected(
            f"{self.where}, application {change.application}: {len(change.changes)} "
            f"DNS names do not fit in one change: {detail}",
            target=self.name,
        )

    def objects_of(self, record_set: RecordSet) -> tuple[Any, ...]:
        name, kind = record_set.key
        return (ProviderRows(name=name, kind=kind, ttl=record_set.ttl, values=record_set.values),)

    def with_values(self, held: Any, values: Sequence[str]) -> Any:
        return replace(held, values=tuple(values))

    def txt_object(self, name: str, values: Sequence[str], ttl: int) -> Any:
        return ProviderRows(name=name, kind="TXT", ttl=ttl, values=tuple(values))

    def switch(self, held: ProviderRecords, records: Mapping[RecordKey, RoutingRecord]) -> Delta:
        raise Rejected(
            f"{self.where}: {self.entry.provider} does not support routing records", target=self.name
        )

    def _progress(self, change: str) -> ChangeProgress:
        """These providers tell nothing about a change after they have accepted it."""
        return ChangeProgress.SETTLED


def txt_value(strings: Sequence[str]) -> str:
    """The strings of a TXT record as in a zone file."""
    return " ".join('"' + one.replace("\\", "\\\\").replace('"', '\\"') + '"' for one in strings)
