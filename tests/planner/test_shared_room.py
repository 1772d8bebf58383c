"""Workloads that share a quota or a few nodes do not get more together than there is."""

from dataclasses import replace

import pytest

from failover.model.inventory import ClusterInventory
from failover.model.policy import OnShortage
from failover.model.scheduling import QuotaAllowance, Scheduling
from tests.planner.fleet import World, application, inventory, ref, state, totals, workload

TEAM = Scheduling(quotas=(QuotaAllowance(name="shop/team", replicas=4),))
FAST = Scheduling(pool=1, because="nodeSelector")


def two_workloads(east: Scheduling, north: Scheduling = Scheduling()) -> World:  # noqa: B008 - a frozen value
    """`web` and `api` run 6 replicas each in every cluster."""

    def holds(cluster: str, rules: Scheduling) -> ClusterInventory:
        return inventory(cluster, *(state(ref(name), 6, scheduling=rules) for name in ("web", "api")))

    shop = application(workloads=(workload(), workload("api")), on_shortage=OnShortage.PARTIAL)
    found = {"east": holds("east", east), "north": holds("north", north), "west": holds("west", TEAM)}
    return World(applications=[shop], inventories=found)


def added(world: World) -> dict[str, int]:
    made = world.lose("west")
    both = [totals(made), totals(made, "api")]
    return {cluster: sum(one[cluster][1] - one[cluster][0] for one in both) for cluster in ("east", "north")}


def test_a_quota_is_shared_and_the_rest_goes_elsewhere() -> None:
    assert added(two_workloads(TEAM)) == {"east": 4, "north": 8}


def test_without_another_cluster_the_plan_names_the_quota() -> None:
    world = two_workloads(TEAM, TEAM)
    assert added(world) == {"east": 4, "north": 4}
    rows = world.lose("west").applications[0].placements
    assert any("quota shop/team" in row.reason for row in rows)


@pytest.mark.parametrize(("fast", "fit"), [(50, 6), (3, 3), (0, 0)])
def test_workloads_that_need_the_same_nodes_share_them(fast: int, fit: int) -> None:
    """`fast`: more replicas that fit on the only such node in the east."""
    world = two_workloads(FAST)
    east = inventory("east", *world.inventories["east"].workloads, room=2 * fast)
    marked = (
        replace(east.nodes[0], pools=(1,)),
        replace(east.nodes[1], free=inventory("east", room=200).nodes[0].free),
    )
    world.inventories["east"] = replace(east, nodes=marked)
    assert added(world) == {"east": fit, "north": 12 - fit}


def test_a_reserved_node_is_room_only_for_those_who_may_use_it() -> None:
    world = two_workloads(Scheduling())
    east = world.inventories["east"]
    world.inventories["east"] = replace(
        east, nodes=tuple(replace(node, reserved=True, pools=(1,)) for node in east.nodes)
    )
    assert added(world) == {"east": 0, "north": 12}
