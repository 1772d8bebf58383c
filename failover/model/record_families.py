"""Translates between a member's one weight and the weights of its A and AAAA records, where their owner chose different ones.

A member's weight is that of its heaviest record. The provider divides the clients of each record type separately, and both types
are assumed to have equally many clients.
"""

from collections.abc import Mapping, Sequence
from fractions import Fraction

from failover.model.members import Member, Weight

WEIGHT_DIGITS = 6
"""The number of decimal places in a fractional weight."""


def has_uneven_families(members: Sequence[Member]) -> bool:
    return any(
        one.records[0].weight != one.records[-1].weight
        and one.records[0].record_type != one.records[-1].record_type
        for one in members
        if one.records
    )


def switched_off_weights(members: Sequence[Member], weights: Mapping[str, Weight]) -> dict[str, Weight]:
    """By record type: how much of the baseline weight these `weights` leave off."""
    found: dict[str, Weight] = {}
    for member in (one for one in members if not one.foreign):
        baseline = _baseline(member)
        for kind, weight in _in_proportion(weights.get(member.value, 0), baseline).items():
            found[kind] = found.get(kind, 0) + max(0, baseline[kind] - weight)
    return found


def record_weights(members: Sequence[Member], weights: Mapping[str, Weight]) -> dict[str, dict[str, Weight]]:
    """By value and record type: the weight to write. A standby takes over the proportion of the weight that is switched off."""
    gone = switched_off_weights(members, weights)
    return {
        one.value: _in_proportion(weights[one.value], own if any((own := _baseline(one)).values()) else gone)
        for one in members
        if one.value in weights
    }


def client_parts(members: Sequence[Member], weights: Mapping[str, Weight]) -> dict[str, Fraction]:
    """Numbers in proportion to the clients that these values get. Of a foreign member, only one record is known."""
    records, found = record_weights(members, weights), dict.fromkeys(weights, Fraction())
    for kind in {kind for own in records.values() for kind in own}:
        parts = {value: Fraction(own.get(kind, weights[value])) for value, own in records.items()}
        whole = sum(parts.values())
        for value, part in parts.items() if whole else ():
            found[value] += part / whole
    return found


def _baseline(member: Member) -> dict[str, Weight]:
    return {one.record_type: one.weight for one in member.records}


def _in_proportion(weight: Weight, parts: Mapping[str, Weight]) -> dict[str, Weight]:
    """The largest part gets the whole weight. No record is rounded to 0, because that would switch it off."""
    most = max(parts.values(), default=0)

    def scaled(part: Weight) -> Weight:
        if not weight or part == most:
            return weight
        if isinstance(weight, float):
            return max(10.0**-WEIGHT_DIGITS, round(weight * part / most, WEIGHT_DIGITS))
        return max(1, round(weight * part / most))

    return {kind: scaled(part) for kind, part in parts.items()}
