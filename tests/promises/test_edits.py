"""A controller reads the baselines from before a placement edit, as an earlier release has journaled them."""

import json
from pathlib import Path

from tests.promises import doors


def test_a_plan_with_unedited_baselines_opens_whole() -> None:
    (stored,) = json.loads((Path(__file__).parent / "edits/entries.json").read_text())
    assert '"unedited":' in stored
    assert doors.written_again(stored) == stored
