"""Computes the routing records to write when traffic of a DNS name with `steer` moves.

To take `east` out, failover sets the weight of its record to 0, or gives a latency or failover record a health check that
always fails (`off_check`). The owner's original value, the baseline (`resting`), is saved for the failback as a line of a TXT
record (`memory`).
"""

from collections.abc import Sequence

from failover.dnszones.steering.baseline_txt import Memory, SavedBaseline, line_of
from failover.dnszones.steering.routing_records import RoutingRecord
from failover.model.members import MemberRecord, Routing, Weight
from failover.model.record_families import record_weights
from failover.model.records import RecordSet
from failover.model.values import replace, value_type


@value_type
class SteeredRecords:
    """The desired records of a steered DNS name after a change.

    `records` has the routing records of all clusters, changed or not, by type and identifier. `lines` is the new content of the
    baseline TXT record.
    """

    records: dict[tuple[str, str], RoutingRecord]
    lines: tuple[SavedBaseline, ...]


def records_after_change(
    after: RecordSet, records: Sequence[RoutingRecord], memory: Memory, off_check: str
) -> SteeredRecords:
    """The records and TXT lines after a change, given the zone's current `records` and `memory`.

    A routing record that somebody has overwritten stays unchanged, with its lines. So does the record of a cluster that left
    the policy while disabled, because only its A and AAAA lines still have the owner's weights.
    """
    present, baseline = {one.key: one for one in records}, {one.value: one for one in after.resting}
    found: dict[tuple[str, str], RoutingRecord] = {}
    of_clusters = {
        (own.record_type, own.identifier) for one in after.members if not one.foreign for own in one.records
    }
    lines = [line for key, line in memory.items() if key in present and key not in of_clusters]
    weights = record_weights(after.members, after.weights_by_value)
    for member in (one for one in after.members if not one.foreign):
        remembered = baseline.get(member.value)
        for own in member.records:
            key = (own.record_type, own.identifier)
            if remembered is not None and remembered.overwritten:
                found[key] = present[key]
                lines += filter(None, [line_of(memory, key, member.value)])
            elif remembered is None:
                found[key] = _with_weight_or_check(present[key], own.weight, own.check)
            else:
                line = _baseline_line(own, after, weights[member.value][own.record_type], off_check)
                lines.append(replace(line, cluster=member.value))
                found[key] = (
                    _with_weight_or_check(present[key], own.weight, line.set_to)
                    if isinstance(line.set_to, str)
                    else _with_weight_or_check(present[key], line.set_to, own.check)
                )
    return SteeredRecords(records=found, lines=tuple(lines))


def _with_weight_or_check(record: RoutingRecord, weight: Weight, check: str) -> RoutingRecord:
    return (
        replace(record, weight=weight) if record.routing is Routing.WEIGHTED else replace(record, check=check)
    )


def _baseline_line(own: MemberRecord, after: RecordSet, weight: Weight, off_check: str) -> SavedBaseline:
    """The TXT line for a record."""
    if after.routing is not Routing.WEIGHTED:
        return SavedBaseline(
            record_type=own.record_type, identifier=own.identifier, resting=own.check, set_to=off_check
        )
    return SavedBaseline(
        record_type=own.record_type, identifier=own.identifier, resting=own.weight, set_to=weight
    )
