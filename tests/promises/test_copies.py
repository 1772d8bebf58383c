"""A controller reads the copies of baseline replicas that earlier releases have left in the clusters."""

from pathlib import Path

import pytest

from tests.promises import doors


@pytest.mark.parametrize(
    ("name", "moved", "settled"), [("drained", [6, 6, 6], []), ("settled", [], [8, 8, 8])]
)
def test_a_copy_opens_with_its_counts(name: str, moved: list[int], settled: list[int]) -> None:
    text = (Path(__file__).parent / f"copies/{name}.txt").read_text()
    copy = doors.inside("parse_baseline_copy", "model.baselines")(text)
    for workloads, counts in ((copy.workloads, moved), (copy.settled, settled)):
        assert [row.replicas for one in workloads for row in one.clusters.values()] == counts
