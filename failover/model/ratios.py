"""Exact arithmetic on shares and replica counts, for loops over clusters. The operators of `Fraction` take several times longer."""

from collections.abc import Iterable
from fractions import Fraction
from functools import lru_cache
from math import lcm

Exact = Fraction | int


@lru_cache(maxsize=4096)
def _fraction(numerator: int, denominator: int) -> Fraction:
    return Fraction(numerator, denominator)


def product(first: Exact, second: Exact) -> Fraction:
    (a, b), (c, d) = first.as_integer_ratio(), second.as_integer_ratio()
    return _fraction(a * c, b * d)


def quotient(dividend: Exact, divisor: Exact) -> Fraction:
    """Raises ZeroDivisionError."""
    (a, b), (c, d) = dividend.as_integer_ratio(), divisor.as_integer_ratio()
    return _fraction(a * d, b * c)


def sum_of(numbers: Iterable[Exact]) -> Fraction:
    pairs = [one.as_integer_ratio() for one in numbers]
    common = lcm(*{denominator for _, denominator in pairs})
    return _fraction(sum([numerator * common // denominator for numerator, denominator in pairs]), common)
