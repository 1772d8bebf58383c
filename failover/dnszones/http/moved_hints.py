"""Updates the address hints (`ipv4hint`, `ipv6hint`) of HTTPS records when the name's A or AAAA records change.

Clients may connect to a hinted address directly, so an outdated hint would keep them at a lost cluster.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from failover.dnszones.address_hints import HINTS, HTTPS, with_addresses
from failover.dnszones.http.provider_records import ProviderRecords, RecordKey
from failover.dnszones.wire.names import canonical_record_set
from failover.model.records import ZoneChange


@dataclass(frozen=True, slots=True, kw_only=True)
class MovedHints:
    """The HTTPS records at the changed DNS names. `held`: all of them as they are now. `moved`: those that change, with their new
    hints.
    """

    held: Mapping[RecordKey, ProviderRecords] = field(default_factory=dict)
    moved: Mapping[RecordKey, ProviderRecords] = field(default_factory=dict)

    @property
    def deletions(self) -> list[Any]:
        return [raw for key in self.moved for raw in self.held[key].raw]

    @property
    def additions(self) -> list[Any]:
        return [raw for item in self.moved.values() for raw in item.raw]

    @property
    def after(self) -> dict[RecordKey, ProviderRecords]:
        """Returns all of these HTTPS records as they will be after the change."""
        return {**self.held, **self.moved}


NO_HINTS = MovedHints()


def hints_of(
    change: ZoneChange,
    last_read: Mapping[RecordKey, ProviderRecords],
    with_values: Callable[[Any, Sequence[str]], Any],
) -> MovedHints:
    """The hints that must change with these addresses. Newly created record sets leave hints unchanged."""
    held: dict[RecordKey, ProviderRecords] = {}
    moved: dict[RecordKey, ProviderRecords] = {}
    for item in change.changes:
        after = canonical_record_set(item.after)
        key = (after.name, HTTPS)
        if key not in last_read:
            continue
        held[key] = last_read[key]
        now = moved.get(key, held[key])
        if item.before is None or now.weights or after.record_type not in HINTS:
            continue
        values = tuple(with_addresses(text, after) for text in now.values)
        if values != now.values:
            moved[key] = replace(now, values=values, raw=(with_values(now.raw[0], values),))
    return MovedHints(held=held, moved=moved)
