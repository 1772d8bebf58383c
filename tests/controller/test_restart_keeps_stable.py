"""A restart of the controller does not begin the wait for `stable` anew. A long absence or a failed probe does."""

import pytest

from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName
from failover.model.observation import Outcome
from failover.model.verdict import VerdictKind
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet


@pytest.mark.parametrize(
    ("away_s", "fails", "kept"), [(30, False, True), (300, False, False), (30, True, False)]
)
def test_the_time_since_a_cluster_is_healthy(away_s: float, fails: bool, kept: bool) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()

        def healthy_s() -> float:
            verdict = fleet.controller.context.judgement.of_cluster(ClusterName("north-1"))
            healthy = verdict is not None and verdict.kind is VerdictKind.HEALTHY
            return (fleet.clock.now().wall - verdict.since).total_seconds() + 0.001 if healthy else 0.0

        await fleet.clock.sleep(400)
        await fleet.crash()
        await fleet.clock.sleep(away_s)
        if fails:
            fleet.paths.data["north-1"] = Outcome.REFUSED
        fleet.boot()
        await fleet.clock.sleep(3)
        fleet.paths.data.clear()
        await fleet.until(healthy_s, seconds=60)
        assert (healthy_s() > 400) is kept
        await fleet.stop()

    run_virtual(story())
