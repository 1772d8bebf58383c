"""Finds amounts that are typed wrong: `512m` of memory is half a byte, and `500M` of CPU are 500 million cores."""

from collections.abc import Iterator, Mapping
from decimal import Decimal

from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.marked import Path_

MIB = 1 << 20
BYTE_RESOURCES = ("memory", "storage", "ephemeral-storage")
CORES_MAX = 1_000_000
"""A CPU amount from this size on is rejected, because no cluster is that large."""
POD_CORES_WARNING = 256
"""A pod that requests more cores than this gets a warning, because few machines are that large."""


def check_amounts(
    item: Parsed, place: Path_, amounts: Mapping[str, Decimal], *, of_a_pod: bool
) -> Iterator[Problem]:
    """Yields errors for impossible amounts and warnings for unlikely ones. `of_a_pod` is false for a whole cluster's amounts."""
    for name, amount in amounts.items():
        here = (*place, name)
        if name in BYTE_RESOURCES and amount != int(amount):
            number = f"{(amount * 1000).normalize():f}"
            sentence = f"{number}m means {amount.normalize():f} bytes, because the suffix m stands for milli; write {number}Mi for MiB"
            yield item.marked.problem(here, sentence)
        elif name in BYTE_RESOURCES and 0 < amount < MIB:
            sentence = f"is only {amount:f} bytes; write {amount:f}Mi for MiB"
            yield item.marked.problem(here, sentence, warning=True)
        elif name == "cpu" and amount >= CORES_MAX:
            yield item.marked.problem(
                here, f"is {amount:,.0f} cores, which is too many; check the unit: 500m is half a core"
            )
        elif name == "cpu" and of_a_pod and amount > POD_CORES_WARNING:
            sentence = f"is {amount:,.0f} cores for each replica; check the unit: {amount:.0f}m is {amount / 1000:g} cores"
            yield item.marked.problem(here, sentence, warning=True)
