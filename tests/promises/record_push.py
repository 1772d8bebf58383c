"""Prints the store's documents after a push of a policy folder. Run it in a checkout of the release to record."""

import json
import sys
from pathlib import Path

from failover.controller.policies.stored_policy import PolicyRevision, save_revision
from failover.lab.fakes.store import InMemoryStore, StoreDisk
from failover.lab.virtual import VirtualClock, run_virtual
from failover.policy import load
from failover.policy.bundle import bundle_of
from failover.policy.confinement import load_bundle


async def record(folder: Path) -> None:
    disk, clock = StoreDisk(), VirtualClock()
    bundle = bundle_of(load(folder, elsewhere=True), folder, b"key")
    result = load_bundle(bundle)
    revision = PolicyRevision(number=1, by="admin", at=clock.now().wall, generation=result.policy.generation)
    await save_revision(InMemoryStore(disk, clock), bundle, revision, None)
    print(json.dumps(disk.documents))


if __name__ == "__main__":
    run_virtual(record(Path(sys.argv[1])))
