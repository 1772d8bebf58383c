"""When the in-memory cluster runs the program of a step's Job."""

import pytest

from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.fakes.cluster_world import ClusterWorld
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.changes import StepJobChange
from failover.model.errors import OutcomeUnknown
from failover.model.ids import ApplicationName
from failover.model.team_steps import JobTemplate
from tests.kube.places import permit

TEMPLATE = JobTemplate(namespace="shop", name="promote")


@pytest.mark.parametrize(("down_s", "ran_at"), [(0, [2.0]), (4.5, [5.0]), (20, [])])
def test_an_unread_job_runs_once_in_a_live_cluster_before_its_deadline(
    down_s: float, ran_at: list[float]
) -> None:
    async def play() -> list[float]:
        clock, moments = VirtualClock(), []
        world = ClusterWorld("west", clock)
        world.step_jobs.install(TEMPLATE, lambda _: moments.append(clock.mono))
        change = StepJobChange(
            cluster=world.name,
            cluster_uid=world.uid,
            application=ApplicationName("shop"),
            template=TEMPLATE,
            digest=world.step_jobs.template_state(TEMPLATE).digest,
            name="promote-1",
            timeout_s=10.0,
            environment=(),
        )
        world.faults.lose_answers = 1
        with pytest.raises(OutcomeUnknown):
            await InMemoryCluster(world, latency_s=0).create_step_job(permit(), change)
        assert world.step_jobs.created == [change]
        world.faults.down = True
        await clock.sleep(down_s)
        world.faults.down = False
        await clock.sleep(60)
        return moments

    assert run_virtual(play()) == ran_at
