"""The controllers that the status lists."""

from failover.controller.leading.notes import Note
from failover.lab.virtual import run_virtual
from failover.model.ids import VantageName
from failover.model.observation import VantageReport
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet


def test_the_note_of_a_controller_that_has_left_the_policy_is_not_listed() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        assert fleet.controller is not None
        peers = fleet.controller.peers
        peers.own_report = None
        for name in ("control", "replaced"):
            report = VantageReport(vantage=VantageName(name), boot_id=name, sequence=1, generation="")
            peers._read(
                name, Note(holder=name, turn=1, heard=(), acting=False, vantages=0, clusters=0, report=report)
            )
        assert [one["vantage"] for one in peers.rows() if one["state"] == "silent"] == ["control"]
        await fleet.stop()

    run_virtual(story())
