"""A controller reads the standby drill and the images that an earlier release has stored."""

import json
from pathlib import Path

from tests.controller.test_standby_drills import WEB, StandbyFleet, play
from tests.promises import doors
from tests.support.database_fleet import SOUTH

STORED = json.loads((Path(__file__).parent / "standbys/failed-drill.json").read_text())


def test_the_entries_of_a_standby_drill_open_whole() -> None:
    assert [doors.written_again(text) for text in STORED["entries"]] == STORED["entries"]


def test_a_standby_that_failed_its_drill_is_remembered() -> None:
    async def story(fleet: StandbyFleet) -> None:
        await fleet.crash()
        fleet.disk.documents |= {key: (1, text) for key, text in STORED["documents"].items()}
        fleet.boot()
        await fleet.until(lambda: fleet.controller.acting, seconds=40, step=1)
        assert "the check fails" in fleet.controller.context.note_images()[SOUTH][WEB].drill_failure

    play(story)
