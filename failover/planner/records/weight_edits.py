"""Edits the values and weights of one record set (`held`), and keeps its baseline weights."""

import math
from collections.abc import Collection, Mapping
from fractions import Fraction

from failover.model.members import BaselineWeight, Weight
from failover.model.record_families import WEIGHT_DIGITS
from failover.model.records import FULL_WEIGHT, RecordSet
from failover.model.values import replace


def with_weights(held: RecordSet, wanted: Mapping[str, Weight], new: Weight = FULL_WEIGHT) -> RecordSet:
    """Returns the record set with these weights, remembering the baseline weights. An added value gets the baseline `new`."""
    weights = dict(zip(held.values, held.weights, strict=True)) | dict(wanted)
    baseline = {one.value: one for one in held.resting if one.value not in wanted}
    for value, weight in wanted.items():
        own = held.baseline_weight(value) if value in held.values else new
        if weight != own:
            baseline[value] = BaselineWeight(value=value, weight=own)
    values = tuple(sorted(weights))
    return replace(
        held,
        values=values,
        weights=tuple(weights[value] for value in values),
        resting=tuple(baseline[value] for value in sorted(baseline)),
    )


def without(held: RecordSet, values: Collection[str]) -> RecordSet:
    """The record set without these values."""
    kept = [index for index, value in enumerate(held.values) if value not in values]
    return replace(
        held,
        values=tuple(held.values[index] for index in kept),
        weights=tuple(held.weights[index] for index in kept) if held.weights else (),
        resting=tuple(one for one in held.resting if one.value not in values),
    )


def scaled_weight(weight: Weight, share: Fraction) -> Weight:
    """A share of a weight; rounded down where the provider takes no fractions."""
    return (
        round(weight * float(share), WEIGHT_DIGITS)
        if isinstance(weight, float)
        else math.floor(weight * share)
    )


def switched_off(held: RecordSet, values: Collection[str]) -> dict[str, Weight]:
    """Returns weight 0 for each of these values that the record set has, as an int or float to suit the provider."""
    return {
        value: scaled_weight(held.weight_of(value), Fraction(0)) for value in values if value in held.values
    }
