"""A controller that stalls does not begin the wait for a page anew."""

from datetime import timedelta

import pytest

from failover.controller.status.unserved import Unserved
from failover.health.service.onset import Onset, after_stall, faded
from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName
from failover.model.values import replace
from failover.model.verdict import WarmUp
from failover.status.times import seconds_of
from tests.paging.stories import a_told_fleet


@pytest.mark.parametrize(("seen_at", "kept"), [(10.0, True), (8.0, False)])
def test_only_a_failure_that_lasted_until_the_stall_keeps_its_start(seen_at: float, kept: bool) -> None:
    onset = after_stall(Onset(since=0.0, seen_at=seen_at, possible_at=seen_at), stalled_at=10.0, now=50.0)
    assert (faded(onset, 60.0, replicas_hidden=False) is not None) == kept
    assert faded(onset, 91.0, replicas_hidden=False) is None


def test_a_cluster_that_is_found_dead_after_a_stall_counts_from_its_last_answer() -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        assert fleet.controller is not None
        context = fleet.controller.context
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(40)
        now = context.now()

        def unserved_s(cause: str, ago_s: float) -> float:
            warm_up = WarmUp(
                since=now.wall - timedelta(seconds=ago_s), cause=cause, vantages_ready=0, quorum=2
            )
            since = Unserved().since(replace(context.judgement, warm_up=warm_up), now)
            return now.wall.timestamp() - seconds_of(since[ClusterName("north-1")])

        assert unserved_s("stall", 5) == pytest.approx(40, abs=3)
        assert unserved_s("stall", 50) == unserved_s("policy", 5) == pytest.approx(0, abs=0.01)
        await fleet.stop()

    run_virtual(story())
