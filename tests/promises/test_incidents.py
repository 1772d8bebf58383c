"""A controller continues the incident and the clock that an earlier release has stored."""

import json
from datetime import datetime
from pathlib import Path

from failover.model.checks import Answer
from failover.model.traffic_history import traffic_history_from
from tests.controller.test_checks import SHOP, paged_policy
from tests.controller.test_incident_log import incident
from tests.support.database_fleet import NORTH, DatabaseFleet, play

STORED = (Path(__file__).parent / "incidents/open-incident.json").read_text()


def test_an_open_incident_goes_on() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        stored = json.loads(STORED)
        await fleet.clock.sleep(
            (datetime.fromisoformat(stored["at"]) - fleet.clock.now().wall).total_seconds()
        )
        await fleet.crash()
        fleet.disk.documents["incidents"] = (1, STORED)
        fleet.paths.answers[SHOP, NORTH] = Answer.SERVER_ERROR
        fleet.boot()
        await fleet.until(lambda: fleet.controller.acting and incident(fleet)["hurts"], seconds=40, step=1)
        for key in ("id", "began_at", "failed_from", "lasting", "clients", "applications", "regions"):
            assert incident(fleet)[key] == stored["incidents"][0][key]

    play(story, paged_policy())


def test_the_traffic_history_opens_whole() -> None:
    document = json.loads((Path(__file__).parent / "incidents/traffic-history.json").read_text())
    assert json.loads(json.dumps(traffic_history_from(document).to_document())) == document
