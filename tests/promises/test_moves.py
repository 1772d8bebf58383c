"""Stores of earlier releases with an open evacuation and an open drain, one with a preparation too: both moves fail back."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from failover.lab.virtual import run_virtual
from failover.model.codec import from_plain
from failover.model.fence_copies import CopyKey
from failover.model.journal import JournalEntry
from tests.promises.record_moves import carry_out, two_open_moves, world_of
from tests.promises.record_preparation import two_moves_and_a_preparation
from tests.support.policies import WEB

STORIES = {"objects": two_open_moves, "etcd-release": two_moves_and_a_preparation}
RECORDED = {
    name: json.loads((Path(__file__).parent / name / "open-moves.json").read_text()) for name in STORIES
}


@pytest.mark.parametrize("order", [("north", "west"), ("west", "north")])
@pytest.mark.parametrize("release", STORIES)
def test_both_moves_fail_back_in_any_order(release: str, order: tuple[str, str]) -> None:
    recorded = RECORDED[release]

    async def story() -> None:
        fleet = await STORIES[release]()  # for the clusters, the zone and their fences
        await fleet.crash()
        for name, wanted in recorded["world"]["replicas"].items():
            fleet.clusters[name].set_replicas(WEB, wanted, "failover-e1")
            fleet.clusters[name].copies[CopyKey.BASELINES] = ""  # the earlier release wrote no copy
        zone, addresses = fleet.zones["example-test"], tuple(recorded["world"]["addresses"])
        (held,) = zone.current.record_sets.values()
        zone.set_records(replace(held, values=addresses))
        assert world_of(fleet) == recorded["world"]
        fleet.disk.documents = {key: tuple(value) for key, value in recorded["documents"].items()}
        fleet.disk.journal = [from_plain(JournalEntry, entry) for entry in recorded["journal"]]
        controller = fleet.boot()
        await fleet.clock.sleep(fleet.policy.fleet.timing.stable_s + 60)
        assert sorted(one["domain"] for one in controller.status()["moves"]) == [
            "region/north",
            "region/west",
        ]
        for region in order:
            await carry_out(fleet, "failback", region)
            await fleet.clock.sleep(15)
        assert set(world_of(fleet)["replicas"].values()) == {6}
        assert len(world_of(fleet)["addresses"]) == 3
        status = controller.status()
        assert (status["moves"], status["differences"], status["doubt"]) == ([], [], "")
        await fleet.stop()

    run_virtual(story())
