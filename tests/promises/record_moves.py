"""Prints the store of a fleet with an open evacuation and an open drain. Run it in a checkout of the release to record."""

import json
from typing import Any

from failover.lab.virtual import run_virtual
from failover.model.codec import to_plain
from failover.model.journal import RunState
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet, runs
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB


async def carry_out(fleet: FakeFleet, kind: str, region: str, *overrides: str) -> None:
    """A person's command, to the end of its run."""
    assert fleet.controller is not None
    request = {"kind": kind, "domain": f"region/{region}", "overrides": list(overrides), "reason": "a test"}
    await fleet.controller.command({"verb": "start", "actor": "ada@desk", **request})
    await fleet.until(lambda: runs(fleet)[-1].state is RunState.DONE, seconds=120)


async def two_open_moves(**more: Any) -> FakeFleet:
    """West is drained, then north is lost and comes back."""
    fleet = await a_healthy_fleet(**more)
    await carry_out(fleet, "drain", "west")
    await fleet.clock.sleep(15)
    fleet.kill_cluster("north-1")
    await fleet.until(
        lambda: runs(fleet)[-1].plan.run_kind.answers_loss and runs(fleet)[-1].state is RunState.DONE,
        seconds=120,
    )
    fleet.revive_cluster("north-1")
    await fleet.clock.sleep(30)
    return fleet


def world_of(fleet: FakeFleet) -> dict[str, Any]:
    return {
        "replicas": {name: wanted for name, (wanted, _) in fleet.replicas(WEB).items()},
        "addresses": list(fleet.addresses("example-test", NAME)),
    }


async def record() -> None:
    fleet = await two_open_moves()
    await fleet.stop()
    disk = fleet.disk
    print(
        json.dumps({"world": world_of(fleet), "documents": disk.documents, "journal": to_plain(disk.journal)})
    )


if __name__ == "__main__":
    run_virtual(record())
