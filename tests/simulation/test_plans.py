"""The comparison of plans notices a change in each thing that it claims to cover, and none in the same code."""

from functools import partial

import pytest

from tests.simulation import plans
from tests.simulation.mutants.catalog import MUTANTS, play_for

BY_NAME = {mutant.name: mutant for mutant in MUTANTS}


def test_the_same_code_gives_the_same_record(tmp_path) -> None:
    plans.record(tmp_path, "seed-204")
    assert plans.compare(tmp_path, "seed-204") == "same"


@pytest.mark.parametrize(
    ("name", "seed", "kinds"),
    [
        ("changes-dns-before-the-promotion", 7_000_001, {"plan"}),
        ("accepts-loss-unasked", 6_000_001, {"status", "condition"}),
        ("pages-for-notices", 5, {"page"}),
    ],
)
def test_a_mutant_differs_from_the_record(name, seed, kinds) -> None:
    play = partial(play_for, BY_NAME[name], seed)
    before = plans.lines_of(play)
    with BY_NAME[name].alive():
        assert kinds <= plans.differing_kinds(before, plans.lines_of(play))
