"""Records a store while an address is suspended and its replacement replicas are held, and what the clusters and DNS had then.

Run it in a checkout of the release: `python -m tests.promises.record_suspension FOLDER`.
"""

import json
import lzma
import sys
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

from failover.controller.storage import journal_reader
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.guard_settings import GuardSettings
from failover.model.policy import Policy
from failover.store.sqlite import SQLiteStore
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.controller.test_replica_holds import WORKING
from tests.support.adaptive_fleet import adaptive, suspend_north
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB


def adaptive_with_holds() -> Policy:
    made = adaptive()
    clusters = tuple(replace(one, hold_replicas=True) for one in made.fleet.clusters)
    return replace(made, fleet=replace(made.fleet, clusters=clusters), guards=GuardSettings())


def world_of(fleet: FakeFleet) -> dict[str, Any]:
    return {
        "addresses": list(fleet.addresses("example-test", NAME)),
        "replicas": {name: wanted for name, (wanted, _) in fleet.replicas(WEB).items()},
        "holds": {name: " ".join(world.holds.held) for name, world in fleet.clusters.items()},
    }


async def suspend(state: Path) -> dict[str, Any]:
    store, made = await SQLiteStore.open(state, clock := VirtualClock()), adaptive_with_holds()
    fleet = await a_healthy_fleet(
        clock=clock, store=store, applications=made.applications, fleet=made.fleet, guards=made.guards
    )
    for world in fleet.clusters.values():
        world.holds = WORKING
    await clock.sleep(30)
    await suspend_north(fleet)
    await clock.sleep(60)
    await journal_reader.JournalReader(fleet.controller.context).keep_checkpoint()
    await fleet.stop()
    await store.close()
    return {"at": clock.now().wall.isoformat(), **world_of(fleet)}


if __name__ == "__main__":
    journal_reader.CHECKPOINT_EVERY = 1
    with tempfile.TemporaryDirectory() as folder:
        left = run_virtual(suspend(Path(folder)))
        with Path(sys.argv[1], "suspended.db.xz").open("xb") as file:
            file.write(lzma.compress(Path(folder, "failover.db").read_bytes()))
        Path(sys.argv[1], "suspended.json").write_text(json.dumps(left, indent=1) + "\n")
