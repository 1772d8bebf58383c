"""A cluster that dies while the controller restarts: what runs had sent there just before is lost as well."""

import json

from failover.controller.storage.persistence import INVENTORY_KEY
from failover.lab.virtual import run_virtual
from failover.model.journal import RunState
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet, runs
from tests.support.policies import WEB


def test_stand_ins_that_were_never_read_again_are_replaced_too() -> None:
    """The saved inventory is older than the evacuation that added them (simulation, seed 721 with a slower controller)."""

    async def story() -> None:
        fleet = await a_healthy_fleet()
        fleet.kill_cluster("north-1")
        before = fleet.disk.documents[INVENTORY_KEY + "south-1"]
        await fleet.until(lambda: runs(fleet) and runs(fleet)[0].state is RunState.DONE, seconds=60)
        assert fleet.replicas(WEB)["south-1"] == (9, 9)
        await fleet.crash()
        version = fleet.disk.documents[INVENTORY_KEY + "south-1"][0]
        fleet.disk.documents[INVENTORY_KEY + "south-1"] = (version, before[1])
        saved = json.loads(before[1])["inventory"]["workloads"]
        assert [item["wanted"] for item in saved] == [6]
        fleet.kill_cluster("south-1")

        controller = fleet.boot()
        await fleet.until(lambda: controller.context.judgement.warm_up is None, seconds=60)
        seen = controller.context.observed.inventories["south-1"].workload(WEB)
        assert seen is not None
        assert seen.wanted == 9
        request = {
            "actor": "ada@desk",
            "verb": "start",
            "kind": "evacuation",
            "domain": "region/south",
            "overrides": ["regions-at-once"],
        }
        answer = await controller.command(request)
        await fleet.until(lambda: controller.context.runs[answer["run"]].state.final, seconds=60)
        assert fleet.replicas(WEB)["west-1"] == (18, 18)
        await fleet.stop()

    run_virtual(story())
