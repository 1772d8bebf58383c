"""A steered name stays its owner's through losses, drains and failbacks. The twin zone's raw records are the witness."""

from typing import Any, TypeVar

import pytest

from failover.lab.virtual import run_virtual
from failover.model.journal import Run, RunState
from tests.controller.test_intended_state import start, told, wanted
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.support.steered_fleet import Records, SteeredFleet, a_steered_fleet, latency, weighted

Seen = TypeVar("Seen")


async def ended(fleet: SteeredFleet, count: int) -> Run:
    """The latest run, once so many have ended and the fleet has been read again."""
    await fleet.until(lambda: sum(run.state.final for run in runs(fleet)) >= count, seconds=900, step=0.5)
    await fleet.clock.sleep(20)
    return runs(fleet)[-1]


async def run_by_hand(fleet: SteeredFleet, kind: str, region: str, **request: Any) -> None:
    count = len(runs(fleet))
    await start(fleet, kind, domain=f"region/{region}", **request)
    assert (await ended(fleet, count + 1)).state is RunState.DONE


async def lose(fleet: SteeredFleet, region: str) -> None:
    count = len(runs(fleet))
    fleet.kill_cluster(f"{region}-1")
    assert (await ended(fleet, count + 1)).state is RunState.DONE


async def recover(fleet: SteeredFleet, region: str) -> None:
    fleet.revive_cluster(f"{region}-1")
    await fleet.clock.sleep(90)


@pytest.mark.parametrize("records", [weighted(50, 30, 20), latency()], ids=["weighted", "latency"])
def test_a_lost_member_goes_off_and_its_failback_leaves_the_owners_records(records: Records) -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(records)
        assert told(fleet) == ("OK", {})
        await lose(fleet, "north")
        assert fleet.answered == {"south", "west"}
        assert fleet.routed.records[2:] == records[2:]
        assert len(fleet.routed.remembered) == 2
        await recover(fleet, "north")
        await run_by_hand(fleet, "failback", "north")
        assert fleet.holds(records)
        assert (wanted(fleet), told(fleet)) == ([6, 6, 6], ("OK", {}))
        await fleet.stop()

    run_virtual(story())
