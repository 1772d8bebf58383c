"""Translates one atomic DNS change into the objects that a provider's API must delete and create.

Besides the records themselves, a change replaces two kinds of TXT record. The *fence* names the leading controller. The
*baseline* record saves the original (`resting`) weights for the failback, for example when a drain sets `east` to 0. A
`steered` record set belongs to another tool, so only its weights or health checks change.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import dns.name

from failover.dnszones.change_rules import FENCE_TTL_S
from failover.dnszones.http.listing import Listed, routing_records, saved_baseline
from failover.dnszones.http.moved_hints import MovedHints
from failover.dnszones.http.provider_records import ProviderRecords, RecordKey, fence_key
from failover.dnszones.steering.baseline_txt import (
    BASELINE_TTL_S,
    SavedBaseline,
    baseline_txt_key,
    lines_of_values,
    txt_values,
)
from failover.dnszones.steering.routing_records import HealthCheckIds, RoutingRecord
from failover.dnszones.steering.switching import records_after_change
from failover.dnszones.wire.names import canonical_record_set, fence_rdata
from failover.model.errors import Conflict
from failover.model.fences import fence_text
from failover.model.records import WIRE_TYPES, FenceRecord, RecordChange, RecordSet, RecordType, ZoneChange


@dataclass(frozen=True, slots=True, kw_only=True)
class Delta:
    """One atomic change in the provider's own objects. A deletion names the object exactly as the provider holds it."""

    deletions: tuple[Any, ...] = ()
    additions: tuple[Any, ...] = ()


class ProviderObjects(ABC):
    """Builds records in a provider's own format."""

    @abstractmethod
    def objects_of(self, record_set: RecordSet) -> tuple[Any, ...]:
        """Returns the provider's objects for a record set that failover writes."""

    @abstractmethod
    def with_values(self, held: Any, values: Sequence[str]) -> Any:
        """Returns a copy of the unweighted record object `held`, with its values replaced."""

    @abstractmethod
    def txt_object(self, name: str, values: Sequence[str], ttl: int) -> Any:
        """The object of a TXT record."""

    @abstractmethod
    def switch(self, held: ProviderRecords, records: Mapping[RecordKey, RoutingRecord]) -> Delta:
        """Gives routing records the weights or health checks of `records`, and leaves every other field as it is."""


def keys_of(record_sets: Iterable[RecordKey]) -> Iterator[RecordKey]:
    """The provider's records that belong to these record sets, with the TXT records that remember their weights."""
    for name, kind in record_sets:
        yield from (
            ((name, one.value) for one in WIRE_TYPES) if kind == RecordType.STEERED else ((name, kind),)
        )
        yield baseline_txt_key(name, kind)


def delta_of(
    change: ZoneChange,
    hints: MovedHints,
    *,
    objects: ProviderObjects,
    listed: Listed,
    as_read: Callable[[RecordKey], RecordSet | None],
    checks: HealthCheckIds,
    apex: dns.name.Name,
) -> Delta:
    """Returns the deletions and additions for a change, including the address `hints` of HTTPS records.

    A deletion names the records as last read (`listed`), or else as failover would have written them. Raises Conflict if a
    record set that is steered or has baseline weights differs from what was last read.
    """
    parts = [
        part for item in change.changes for part in _record_set_deltas(item, objects, listed, as_read, checks)
    ]
    key = fence_key(change.application, apex)

    def fence(record: FenceRecord) -> tuple[Any, ...]:
        return (objects.txt_object(key[0], (fence_rdata(record).to_text(),), FENCE_TTL_S),)

    if change.fence_before is not None:
        read = listed.get(key)
        same = read is not None and fence_text(read.fence(change.application)) == fence_text(
            change.fence_before
        )
        parts.append(Delta(deletions=read.raw if read and same else fence(change.fence_before)))
    parts.append(Delta(additions=fence(change.fence_after)))
    return Delta(
        deletions=(*(one for part in parts for one in part.deletions), *hints.deletions),
        additions=(*(one for part in parts for one in part.additions), *hints.additions),
    )


def _record_set_deltas(
    item: RecordChange,
    objects: ProviderObjects,
    listed: Listed,
    as_read: Callable[[RecordKey], RecordSet | None],
    checks: HealthCheckIds,
) -> Iterator[Delta]:
    after, before = canonical_record_set(item.after), item.before and canonical_record_set(item.before)
    read = as_read(after.key)
    known = before is not None and read is not None and before.same_data(read) and not read.unwritable
    if before is not None and not known and (before.steered or before.resting):
        raise Conflict(f"the record set {after.label} has changed since it was read")
    memory = saved_baseline(after.key, listed) if known and before and before.weights else {}
    lines: Sequence[SavedBaseline]
    if after.steered:
        found = records_after_change(after, routing_records(after.name, listed), memory, checks.off)
        held = (listed.get((after.name, kind)) for kind in WIRE_TYPES)
        yield from (objects.switch(one, found.records) for one in held if one is not None)
        lines = found.lines
    else:
        if before is not None:
            yield Delta(deletions=listed[after.key].raw if known else objects.objects_of(before))
        yield Delta(additions=objects.objects_of(after))
        lines = lines_of_values(after, memory)
    name, _ = key = baseline_txt_key(*after.key)
    yield Delta(
        deletions=listed[key].raw if key in listed else (),
        additions=(objects.txt_object(name, txt_values(lines), BASELINE_TTL_S),) if lines else (),
    )
