"""Models a "steered" DNS name in a fake zone, and how Route 53 chooses among its records.

A steered name has routing records (such as weighted ones) that another tool owns. failover takes `east` out by setting its
record's weight to 0 or attaching a health check that always fails, and saves the original values in a TXT record.

The choice follows "How Amazon Route 53 chooses records when health checking is configured" in the Developer Guide.
"""

from collections.abc import Callable, Iterator, Sequence

from failover.dnszones.steering.baseline_txt import parse_baselines, txt_values
from failover.dnszones.steering.routing_records import HealthCheckIds, RoutingRecord
from failover.dnszones.steering.steered_sets import Steering, steered_set
from failover.dnszones.steering.switching import records_after_change
from failover.model.members import Fallback, Routing
from failover.model.records import RecordChange, RecordSet
from failover.model.values import value_type

OFF_CHECK = "always-fails"
"""The health check that `dns prepare` has created."""

IsHealthy = Callable[[RoutingRecord], bool]
"""Whether the provider finds a record's target healthy."""


def all_healthy(record: RoutingRecord) -> bool:
    del record
    return True


@value_type
class RoutedName:
    """A DNS name with routing records. `remembered`: the values of failover's TXT record; empty if the zone has no such record."""

    name: str
    records: tuple[RoutingRecord, ...]
    remembered: tuple[str, ...] = ()

    def read(self, steering: Steering) -> RecordSet:
        """The record set that a DNS adapter would read from these records."""
        baseline = (str(line.resting) for line in parse_baselines(self.remembered).values())
        every = frozenset({OFF_CHECK, *baseline, *(one.check for one in self.records)})
        checks = HealthCheckIds(every=every, off=OFF_CHECK, failing=frozenset({OFF_CHECK}))
        return steered_set(self.name, self.records, self.remembered, steering, checks)

    def changed(self, change: RecordChange) -> RoutedName | None:
        """Return the records after a change. None if any routing record, weight, check or TXT line differs from the change's
        precondition.
        """
        before = change.before
        if before is None or not before.same_data(self.read(_steering_of(before))):
            return None
        found = records_after_change(change.after, self.records, parse_baselines(self.remembered), OFF_CHECK)
        return RoutedName(
            name=self.name,
            records=tuple(found.records.get(one.key, one) for one in self.records),
            remembered=txt_values(found.lines),
        )

    def shares(self, healthy: IsHealthy = all_healthy, record_type: str = "") -> dict[RoutingRecord, float]:
        """Return the fraction of DNS answers that each served record of `record_type` gets. The type defaults to that of the first
        record.

        Only a record with a health check, or one that evaluates its target, can be unhealthy. If all are, all count as healthy.
        Clients are assumed to be spread evenly over the regions of latency records.
        """
        group = [
            one for one in self.records if one.record_type == (record_type or self.records[0].record_type)
        ]
        chosen = [
            one
            for one in group
            if one.check != OFF_CHECK and (not (one.check or one.watches_target) or healthy(one))
        ] or group
        if group[0].routing is Routing.FAILOVER:
            chosen = [min(chosen, key=lambda one: one.secondary)]
        if group[0].routing is Routing.WEIGHTED and (total := sum(one.weight for one in chosen)):
            return {one: one.weight / total for one in chosen if one.weight}
        return {one: 1 / len(chosen) for one in chosen}

    def answered(self, healthy: IsHealthy = all_healthy) -> set[str]:
        """The set identifiers of the records that clients of any type get."""
        kinds = {one.record_type for one in self.records}
        return {one.identifier for kind in kinds for one in self.shares(healthy, kind)}


def _steering_of(held: RecordSet) -> Steering:
    """Rebuild the mapping of set identifiers to clusters with which this record set was read."""
    own = (member for member in held.members if not member.foreign)
    return Steering(
        zone="", identifiers={one.identifier: member.value for member in own for one in member.records}
    )


def fallbacks_of(held: RecordSet, answers: Sequence[tuple[str, set[str]]]) -> Iterator[Fallback]:
    """Yield the clusters that should get no traffic, but whose routing records are or may be served.

    `answers`: each responding name server, with the set identifiers that it returns.
    """
    for member in held.members if held.answered else ():
        if member.foreign or member.value in held.answered:
            continue
        own = {one.identifier for one in member.records}
        if giving := [server for server, given in answers if own & given]:
            yield Fallback(name=held.name, cluster=member.value, server=giving[0])
        elif not answers:
            yield Fallback(name=held.name, cluster=member.value, unknown="no name server answered")
