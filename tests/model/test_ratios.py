"""The fast arithmetic agrees with that of `Fraction`."""

from fractions import Fraction

from hypothesis import given
from hypothesis import strategies as st

from failover.model.ratios import Exact, product, quotient, sum_of

NUMBERS = st.integers() | st.fractions()


@given(NUMBERS, NUMBERS.filter(bool), st.lists(NUMBERS, max_size=5))
def test_results_are_exact(first: Exact, second: Exact, some: list[Exact]) -> None:
    assert product(first, second) == first * second
    assert quotient(first, second) == Fraction(first) / second
    assert sum_of(some) == sum(some)
