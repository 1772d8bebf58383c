"""The fleets of tests/outages/fleets, whose policies state their load truly, wrongly, or not at all."""

from pathlib import Path

import pytest

from failover.lab.virtual import run_virtual
from tests.outages.playing import Options, play
from tests.outages.scoring import Score, score_of
from tests.outages.shape import FLEETS_FOLDER, Shape, read_shape

pytestmark = pytest.mark.parametrize("path", sorted(FLEETS_FOLDER.glob("*.yaml")), ids=lambda path: path.stem)


def played(shape: Shape) -> Score:
    return score_of(shape, run_virtual(play(shape, Options())))


def test_a_fleet_that_states_its_load_is_not_worse_nor_behind_and_does_not_flap(path: Path) -> None:
    score = played(read_shape(path, states="truth"))
    assert not {"WORSE", "BEHIND", "FLAPS"} & set(score.verdicts), score


@pytest.mark.parametrize("states", ["nothing", "double"])
def test_without_a_true_statement_an_overload_pages_and_ends(path: Path, states: str) -> None:
    score = played(read_shape(path, states=states).repaired())
    assert not {"UNPAGED", "LINGERS"} & set(score.verdicts), score
