"""West fails some requests and a person drains it. Then north stops serving, and south has room for only some replicas."""

from dataclasses import replace

from failover.model.journal import RunState
from failover.model.observation import Outcome
from failover.model.policy import OnShortage, Policy
from tests.support.database_fleet import CLUSTERS, DatabaseFleet, database_policy, play
from tests.support.policies import SLOW_PROBES, policy

NORTH, SOUTH, WEST = CLUSTERS


def with_room_in_south(replicas: int) -> Policy:
    made = policy()
    (shop,) = made.applications
    north, south, west = shop.workloads[0].placement
    web = replace(shop.workloads[0], placement=(north, replace(south, max_replicas=replicas), west))
    return replace(
        made,
        databases=database_policy().databases,
        fleet=replace(made.fleet, timing=replace(SLOW_PROBES, confirm_s=20.0)),
        applications=(replace(shop, workloads=(web,), floor=100, on_shortage=OnShortage.PARTIAL),),
    )


async def drain_west_and_lose_north(fleet: DatabaseFleet) -> None:
    fleet.paths.errors[WEST] = 0.2
    await fleet.clock.sleep(60)
    assert (await fleet.carry_out("drain", "cluster/west-1")).state is RunState.DONE
    fleet.paths.data[NORTH] = Outcome.REFUSED
    await fleet.until(lambda: NORTH not in fleet.published(), seconds=120, step=1.0)
    await fleet.clock.sleep(90)


def test_it_stays_drained_while_the_other_cluster_can_serve_all_clients() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await drain_west_and_lose_north(fleet)
        assert (fleet.published(), fleet.wanted()[1:]) == ([SOUTH], [5, 0])

    play(story, with_room_in_south(5))


def test_it_prevents_an_overload_until_the_person_drains_it_again() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await drain_west_and_lose_north(fleet)
        assert fleet.published() == [SOUTH, WEST]
        await fleet.carry_out("drain", "cluster/west-1", overrides=["capacity-floor"])
        assert fleet.published() == [SOUTH]
        await fleet.clock.sleep(120)
        assert (fleet.published(), fleet.wanted()[1:]) == ([SOUTH], [3, 0])

    play(story, with_room_in_south(3))
