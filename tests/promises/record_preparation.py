"""Prints the store of a fleet with an open evacuation, an open drain and a preparation. Run it in a checkout of the release to record."""

import json

from failover.lab.virtual import run_virtual
from failover.model.codec import to_plain
from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.plan import RunKind
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import WEB

from .record_moves import two_open_moves, world_of


async def two_moves_and_a_preparation() -> FakeFleet:
    """West is drained, north is lost and comes back, a person stops its duplicates, and south fails for a moment."""
    fleet = await two_open_moves(
        guards=GuardSettings(changes_per_second=100.0, add_replicas=AddReplicas.ON_SUSPICION)
    )
    fleet.clusters["north-1"].set_replicas(WEB, 0, "kubectl")
    await fleet.clock.sleep(fleet.policy.fleet.timing.stable_s)
    fleet.kill_cluster("south-1")
    await fleet.until(lambda: runs(fleet)[-1].plan.run_kind is RunKind.PREPARATION, seconds=60)
    fleet.revive_cluster("south-1")
    await fleet.until(lambda: runs(fleet)[-1].state.final, seconds=60)
    await fleet.clock.sleep(30)
    return fleet


async def record() -> None:
    fleet = await two_moves_and_a_preparation()
    await fleet.stop()
    disk = fleet.disk
    print(
        json.dumps({"world": world_of(fleet), "documents": disk.documents, "journal": to_plain(disk.journal)})
    )


if __name__ == "__main__":
    run_virtual(record())
