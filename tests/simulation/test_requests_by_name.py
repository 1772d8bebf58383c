"""The simulated vantages ask by name, and every controller keeps what they saw."""

from dataclasses import replace

import pytest

from failover.lab.simulation.fleet import SHAPES
from failover.lab.simulation.world import SimulatedWorld
from failover.model.name_samples import NameSample
from failover.model.observation import Outcome
from failover.model.verdict import VerdictKind
from tests.simulation.worlds import in_a_world

KINDS = {(shape.steered, shape.installed): name for name, shape in reversed(SHAPES.items())}


async def samples_of(world: SimulatedWorld, seconds: float) -> list[list[NameSample]]:
    """Of each controller."""
    since = world.mono
    await world.clock.sleep(seconds)
    controllers = [one.controller for one in world.processes if one.controller]
    return [one.context.name_samples.since(world.policy.applications[0].name, since) for one in controllers]


@pytest.mark.parametrize("shape", KINDS.values())
def test_only_requests_by_name_notice_a_fault_for_clients(shape: str) -> None:
    async def story(world: SimulatedWorld) -> None:
        first, *others = world.policy.applications
        world.enforce_policy(replace(world.policy, applications=(replace(first, rto_s=60.0), *others)))
        world.boot()
        world.start_vantages()
        await world.clock.sleep(20)
        for samples in await samples_of(world, 60):
            assert {one.vantage for one in samples} == set(world.vantages)
            assert all(one.succeeded for one in samples)
            assert len(samples) <= len(world.vantages) * (60 / world.policy.fleet.timing.interval_s + 3)
            assert any(one.leads_to for one in samples)
        for cluster in world.clusters:
            world.paths.put(("clients", first.name, cluster), Outcome.SERVER_ERROR)
        await world.clock.sleep(10)
        for samples in await samples_of(world, 60):
            assert {one.succeeded for one in samples if one.leads_to} == {False}
        assert world.acting
        assert world.acting.controller
        assert {one.kind for one in world.acting.controller.context.judgement.verdicts} == {
            VerdictKind.HEALTHY
        }
        await world.stop()

    in_a_world(story, shape)
