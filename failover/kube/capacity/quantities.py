"""Converts Kubernetes quantities such as `100m` and `64Gi` to integers."""

from decimal import ROUND_CEILING, Decimal, InvalidOperation
from functools import lru_cache
from typing import Any

from failover.kube.reading.shapes import Quantities
from failover.model.resources import CPU, PODS

LARGEST = Decimal(1 << 80)
LENGTH_MAX = 40
CACHE_SIZE = 4096
"""Number of parsed quantities to cache. Thousands of pods use the same few quantities."""

_BINARY = {"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40, "Pi": 1 << 50, "Ei": 1 << 60}
_DECIMAL = {
    suffix: Decimal(f"1e{power}")
    for suffix, power in (
        ("n", -9),
        ("u", -6),
        ("m", -3),
        ("k", 3),
        ("M", 6),
        ("G", 9),
        ("T", 12),
        ("P", 15),
        ("E", 18),
    )
}


def quantity(text: Any) -> Decimal:
    """Parses a quantity such as `100m`, `1.5` or `64Gi`. Raises ValueError if it is invalid or implausibly large."""
    value = str(text)
    try:
        found = _number(value) if len(value) <= LENGTH_MAX else Decimal("NaN")
    except InvalidOperation, IndexError:
        found = Decimal("NaN")
    if not found.is_finite() or not 0 <= found <= LARGEST:
        raise ValueError(f"{value[:LENGTH_MAX]!r} is not a quantity")
    return found


def _number(value: str) -> Decimal:
    if value[-2:] in _BINARY:
        return Decimal(value[:-2]) * _BINARY[value[-2:]]
    if value[-1:] in _DECIMAL:
        return Decimal(value[:-1]) * _DECIMAL[value[-1:]]
    return Decimal(value)


@lru_cache(maxsize=CACHE_SIZE)
def millicores(text: str | int | float) -> int:
    """CPU, rounded up as Kubernetes does."""
    return int((quantity(text) * 1000).to_integral_value(ROUND_CEILING))


@lru_cache(maxsize=CACHE_SIZE)
def whole_units(text: str | int | float) -> int:
    """Bytes, or a number of pods, rounded up as Kubernetes does."""
    return int(quantity(text).to_integral_value(ROUND_CEILING))


def amounts(found: Quantities) -> dict[str, int]:
    """Converts all resources except `pods` to integers: CPU to millicores, the others to bytes or counts. Raises ValueError for an
    invalid quantity.
    """
    return {
        name: millicores(value) if name == CPU else whole_units(value)
        for name, value in found.items()
        if name != PODS
    }
