"""Clients leave two regions that lose packets if a third serves them, and stay where all three do."""

from pathlib import Path

import pytest

from failover.lab.virtual import run_virtual
from tests.outages.playing import Options, play
from tests.outages.scoring import score_of
from tests.outages.shape import read_shape

SHAPE = """\
story: Regions share a peering point that degrades.
fleet: {regions: 3, headroom: 2.5}
minutes: 6
played: 6
faults:
  - {kind: network, in: [%s], share: 0.4}
"""


@pytest.mark.parametrize(("regions", "moves"), [("north, south", True), ("north, south, west", False)])
def test_lossy_regions(regions: str, moves: bool, tmp_path: Path) -> None:
    (file := tmp_path / "lossy.yaml").write_text(SHAPE % regions)
    shape = read_shape(file)
    score = score_of(shape, run_virtual(play(shape, Options())))
    assert not {"WORSE", "FLAPS"} & set(score.verdicts), score
    assert (score.lost < score.nothing / 2, bool(score.changes)) == (moves, moves), score
