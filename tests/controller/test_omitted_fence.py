"""A cluster whose entry omits `fence` is fenced if it has a fence, and no failover waits for that."""

from pathlib import Path

import pytest

from failover.lab.virtual import run_virtual
from failover.model.errors import LocalFault
from failover.model.ids import ClusterName
from failover.model.journal import RunState
from failover.model.policy import FenceMode
from failover.model.values import replace
from failover.policy import load
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet, runs
from tests.policy.test_changed_defaults import shop, write_policy
from tests.support.policies import policy

SOUTH, WEST = ClusterName("south-1"), ClusterName("west-1")


def fences_after_a_failover(mode: FenceMode, *, may_raise: bool = True) -> tuple[int | None, int | None]:
    """Only south-1 has a fence."""

    async def refuse(*_: object) -> None:
        raise LocalFault("403: configmaps is forbidden")

    async def story() -> tuple[int | None, int | None]:
        usual = policy().fleet
        clusters = tuple(replace(entry, fence=mode) for entry in usual.clusters)
        fleet = await a_healthy_fleet(fleet=replace(usual, clusters=clusters))
        assert fleet.controller is not None
        fleet.clusters[SOUTH].fence = 0
        await fleet.controller.context.observed.refresh_all(fleet.policy)
        if not may_raise:
            fleet.controller.ports.clusters[SOUTH].raise_fence = refuse  # type: ignore[method-assign, assignment]
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: runs(fleet) and runs(fleet)[0].state is RunState.DONE, seconds=30)
        await fleet.stop()
        return fleet.clusters[SOUTH].fence, fleet.clusters[WEST].fence

    return run_virtual(story())


@pytest.fixture
def omitted(tmp_path: Path) -> FenceMode:
    return load(write_policy(tmp_path, shop()), elsewhere=True).policy.fleet.clusters[0].fence


def test_the_fence_is_raised_where_it_exists(omitted: FenceMode) -> None:
    assert fences_after_a_failover(omitted) == (1, None)


def test_a_fence_that_cannot_be_raised_holds_up_no_failover(omitted: FenceMode) -> None:
    assert fences_after_a_failover(omitted, may_raise=False) == (0, None)


def test_best_effort_leaves_the_fence_alone() -> None:
    assert fences_after_a_failover(FenceMode.BEST_EFFORT) == (0, None)
