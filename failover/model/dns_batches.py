"""Splits DNS changes that are too large for one atomic update into batches: all additions first, then all removals.

For example, when many DNS names move from `east` to `west`, the first batches add the address of `west` to every name, and
later batches remove that of `east`. `able` holds the DNS provider's limits, `apex` is the zone's name, and a record set's
`resting` holds the original weights that a failback restores.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from failover.model.members import Weight
from failover.model.records import RecordChange, RecordSet, RecordType, ZoneCapabilities
from failover.model.values import replace

Changes = tuple[RecordChange, ...]

RECORD_HEADER = 10
"""Bytes of a record on the wire besides its name and data: type, class, TTL, length."""

POINTER = 2
"""Bytes of a compression pointer, which replaces a name or suffix that is already in the DNS message. The zone's name always is."""

MEMBER_BYTES = 160
"""Upper bound in bytes for a typical load balancer host name, and for one line of stored baseline weights."""

ADDRESS_BYTES = {RecordType.A: 4, RecordType.AAAA: 16}


def split_changes(changes: Changes, able: ZoneCapabilities, apex: str) -> tuple[Changes, ...]:
    """Split the changes into as few atomic batches as the provider allows. Each batch is sent with the leader's fence record.

    No name loses a value before every name has its new ones, so between batches clients see more values, never fewer. Weights
    and TTLs change with the removals; a new value starts with its final weight. If a name's old and new values together exceed
    the provider's limit, that name changes in a single step.
    """
    capacity = _BatchLimits(able, apex)
    if len(changes) < 2 or len(list(capacity.portions(changes))) == 1:
        return (changes,)
    adding = [(change, _union(change, able)) for change in changes]
    first = [
        RecordChange(before=change.before, after=union)
        for change, union in adding
        if change.before is None or set(union.values) != set(change.before.values)
    ]
    grown = {change.after.key: change.after for change in first}
    then = [
        RecordChange(before=grown.get(change.after.key, change.before), after=change.after)
        for change in changes
        if not change.after.same_data(grown.get(change.after.key))
    ]
    return (*capacity.portions(first), *capacity.portions(then))


@dataclass(frozen=True, slots=True)
class _BatchLimits:
    """Limits of one atomic change: number of names and of bytes."""

    able: ZoneCapabilities
    apex: str

    def portions(self, changes: Sequence[RecordChange]) -> Iterator[Changes]:
        """Group the changes, in order, into as few batches as fit both limits. A change that alone exceeds them gets its own
        batch.
        """
        portion: list[RecordChange] = []
        names, size = 0, 0
        for change in changes:
            names += _count_names(change)
            size += self._estimate_bytes(change)
            if portion and (names > self.able.atomic_names or size > self.able.atomic_bytes):
                yield tuple(portion)
                portion, names, size = [], _count_names(change), self._estimate_bytes(change)
            portion.append(change)
        if portion:
            yield tuple(portion)

    def _estimate_bytes(self, change: RecordChange) -> int:
        """Upper bound of a change's size: of its values, or of the prerequisites and updates of a DNS message (RFC 2136)."""
        before = change.before.values if change.before is not None else ()
        values = (*before, *change.after.values)
        if not self.able.message:
            return sum(len(value) for value in values) + _count_extra_values(change) * MEMBER_BYTES
        name = len(change.after.name) + 1  # as many bytes as its text without escapes, its root included
        inside = change.after.name == self.apex or change.after.name.endswith(f".{self.apex}")
        owner = max(POINTER, name - (len(self.apex) + 1) + POINTER) if inside else name
        # A prerequisite a value, or that there is none (and no CNAME); one deletion of the set; an addition a value.
        others = 1 + (0 if before else 2)
        data = sum(ADDRESS_BYTES.get(change.after.record_type, len(value) + 2) for value in values)
        return (len(values) + others) * (owner + RECORD_HEADER) + data


def _count_names(change: RecordChange) -> int:
    """Return how much the change counts against the limit `atomic_names`: one for every two values, old or new, and at least one."""
    before = len(change.before.values) if change.before is not None else 0
    return max(1, -(-(before + len(change.after.values) + _count_extra_values(change)) // 2))


def _count_extra_values(change: RecordChange) -> int:
    """Count the extra values that a change carries: the targets of routing records, and stored baseline weights."""
    both = [one for one in (change.before, change.after) if one is not None]
    records = [record for one in both for member in one.members for record in member.records]
    return sum(len(record.targets) for record in records) + sum(
        len(one.resting) * (1 + one.steered) for one in both
    )


def _union(change: RecordChange, able: ZoneCapabilities) -> RecordSet:
    """Return a record set with both the old and the new values.

    Return just the new set if it must change in one step: a CNAME, a change between plain and weighted, or a set that is
    switched by its weights.
    """
    before, after = change.before, change.after
    if before is None or bool(after.weights) != bool(before.weights) or before.resting or after.resting:
        return after
    if after.record_type.value == "CNAME" and not after.weights:
        return after
    values = tuple(sorted({*before.values, *after.values}))
    most = able.weighted_max if after.weights else able.values_max
    if most and len(values) > most:
        return after
    weights: tuple[Weight, ...] = ()
    if after.weights:
        of = dict(zip(after.values, after.weights, strict=True))
        of |= dict(zip(before.values, before.weights, strict=True))
        weights = tuple(of[value] for value in values)
    return replace(after, values=values, weights=weights)
