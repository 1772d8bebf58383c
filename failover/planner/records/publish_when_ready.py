"""Splits record changes after a loss: dead addresses leave first, new ones come once their clusters can serve clients."""

from collections.abc import Collection

from failover.model.dns_names import canonical_value
from failover.model.ids import ZoneName
from failover.model.records import RecordChange, RecordSet
from failover.planner.records.switching import with_weights, without

Changes = tuple[tuple[ZoneName, RecordChange], ...]


def split_by_readiness(
    changes: Changes, unready: Collection[str], served: Collection[str]
) -> tuple[Changes, Changes]:
    """(changes that may go at once, changes that wait for the clusters behind the `unready` values).

    A change waits as a whole if none of its other values is `served`: clients would get no serving cluster until then.
    """
    now: list[tuple[ZoneName, RecordChange]] = []
    later: list[tuple[ZoneName, RecordChange]] = []
    for zone, change in changes:
        held = _values(change.before)
        waiting = {
            value for value in change.after.answered if _canonical(change.after, value) in set(unready) - held
        }
        first = _without(change, waiting)
        if not waiting:
            now.append((zone, change))
        elif (
            _values(first) == held
            or not waiting.isdisjoint(first.answered)
            or _values(first).isdisjoint(served)
        ):
            later.append((zone, change))
        else:
            now.append((zone, RecordChange(before=change.before, after=first)))
            later.append((zone, RecordChange(before=first, after=change.after)))
    return tuple(now), tuple(later)


def _canonical(item: RecordSet, value: str) -> str:
    return canonical_value(item.record_type, value)


def _values(item: RecordSet | None) -> frozenset[str]:
    return frozenset(_canonical(item, value) for value in item.answered) if item else frozenset()


def _without(change: RecordChange, values: Collection[str]) -> RecordSet:
    """The new record set without these values. Those that are switched by their weight keep the old one."""
    old = change.before.values if change.before is not None else ()
    first = without(change.after, [value for value in values if value not in old])
    stay = {value: change.before.weight_of(value) for value in values if change.before and value in old}
    return with_weights(first, stay) if stay else first
