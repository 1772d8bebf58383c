"""One cluster of a region is drained while another region awaits its failback. The zone and the clusters are the witnesses."""

from dataclasses import replace

import pytest

from failover.lab.virtual import run_virtual
from failover.model.errors import Refused, UsageError
from failover.model.journal import RunState
from tests.controller.test_drains_and_failbacks import move
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet, runs
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, SLOW_PROBES, WEB, policy

NORTH = ("north-1", "north-2")
ACCEPT = {**PERSON, "verb": "ack", "target": "cluster/north-1", "identity": True}


def published(fleet: FakeFleet) -> set[str]:
    addresses = fleet.addresses("example-test", NAME)
    return {one.name for one in fleet.policy.fleet.clusters if one.ipv4[0] in addresses}


@pytest.mark.parametrize("together", [False, True])
def test_a_drain_inside_a_region_needs_no_override_and_leaves_the_evacuated_region_alone(
    together: bool,
) -> None:
    async def story() -> None:
        shop = replace(policy(clusters_per_region=2).applications[0], together=together)
        fleet = await a_healthy_fleet(timing=SLOW_PROBES, clusters_per_region=2, applications=(shop,))
        for name in NORTH:
            fleet.kill_cluster(name)
        await fleet.until(
            lambda: published(fleet).isdisjoint(NORTH) and runs(fleet)[-1].state.final, seconds=200, step=1
        )
        for name in NORTH:
            fleet.revive_cluster(name)
        await fleet.clock.sleep(60)

        assert (await move(fleet, "drain", domain="cluster/south-1")).state is RunState.DONE
        assert published(fleet) == {"south-2", "west-1", "west-2"}
        assert [ready for _, ready in fleet.replicas(WEB).values()] == [6, 6, 0, 12, 12, 12]
        assert not (await fleet.controller.command({**PERSON, "verb": "start", "kind": "sync"})).get("run")

        with pytest.raises(Refused) as refused:
            await move(fleet, "drain", domain="cluster/south-2")
        assert [one.code for one in refused.value.refusals] == ["regions-at-once"]
        await move(fleet, "drain", domain="cluster/south-2", overrides=["regions-at-once"])
        assert published(fleet) == {"west-1", "west-2"}
        await move(fleet, "failback")
        assert published(fleet) == {*NORTH, "west-1", "west-2"}
        await fleet.stop()

    run_virtual(story())


def test_only_the_named_identity_is_accepted_and_the_new_cluster_is_fenced() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet(timing=SLOW_PROBES)
        north = fleet.clusters["north-1"]
        await move(fleet, "drain")
        north.uid = fleet.clusters["west-1"].uid
        with pytest.raises(UsageError, match="the member west-1"):
            await fleet.controller.command(ACCEPT)
        north.uid, north.fence = "rebuilt", 0
        with pytest.raises(UsageError, match="UID rebuilt"):
            await fleet.controller.command(ACCEPT | {"uid": "another"})
        for _ in range(2):
            await fleet.controller.command(ACCEPT | {"uid": "rebuilt"})
        await move(fleet, "failback")
        assert north.fence == fleet.clusters["west-1"].fence > 0
        await fleet.stop()

    run_virtual(story())
