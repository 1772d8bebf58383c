"""Pages that an earlier release has sent stay open while their fault lasts, resolve after it, and are not sent again."""

import json
from pathlib import Path

import pytest

from failover.lab.virtual import run_virtual
from tests.paging.stories import a_told_fleet

PROMISES = Path(__file__).parents[1] / "promises"


@pytest.mark.parametrize(
    ("release", "pages"), [("0.3.0", 2), ("before-incidents", 2), ("0.4.0", 1), ("0.5.0", 1)]
)
def test_an_incident_takes_over_the_open_pages(release: str, pages: int) -> None:
    text = (PROMISES / release / "outbox.json").read_text()
    keys = {("pager", f"failover/test/{one['topic']['key']}") for one in json.loads(text)["threads"]}

    async def story() -> None:
        fleet = await a_told_fleet()
        await fleet.controller.command({"actor": "ada@desk", "verb": "pause", "reason": "upgrade"})
        await fleet.crash()
        fleet.kill_cluster("north-1")
        fleet.disk.documents["outbox"] = (100, text)
        fleet.receivers.open |= keys
        fleet.boot()
        await fleet.clock.sleep(130)
        assert (len(keys), fleet.receivers.received) == (pages, [])
        fleet.revive_cluster("north-1")
        await fleet.until(lambda: not fleet.receivers.open, seconds=400, step=5)
        assert fleet.receivers.pages("pager") == []
        await fleet.stop()

    run_virtual(story())
