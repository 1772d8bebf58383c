"""Planned runs give way to a loss and to people, at their next safe point; no application is changed by two runs."""

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from failover.lab.virtual import run_virtual
from failover.model.errors import Refused
from failover.model.guard_settings import GuardSettings
from failover.model.journal import Run, RunState
from failover.model.plan import RunKind
from failover.model.policy import Mode, OnShortage, PlacementRule, Workload, Writers
from failover.model.steps import ScaleStep
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet, runs
from tests.execution.test_crash_properties import DATABASE
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB, policy

NORTH, SOUTH, WEST = "198.51.100.11", "198.51.100.21", "198.51.100.31"


GUARDS = GuardSettings(changes_per_second=100.0, regions_at_once=2)


async def said(fleet: FakeFleet, verb: str, **more: Any) -> dict[str, Any]:
    assert fleet.controller is not None
    return await fleet.controller.command({**PERSON, "verb": verb, **more})


def run_of(fleet: FakeFleet, kind: RunKind) -> Run | None:
    return next((run for run in reversed(runs(fleet)) if run.plan.run_kind is kind), None)


def over(fleet: FakeFleet, kind: RunKind) -> bool:
    run = run_of(fleet, kind)
    return run is not None and run.state.final


async def a_drain_that(fleet: FakeFleet, *, has_changed_names: bool) -> None:
    """Of the south; the others start their replicas slowly, or the old TTL is being waited for."""
    if not has_changed_names:
        for name in ("north-1", "west-1"):
            fleet.clusters[name].ready_s = 60.0
    await said(fleet, "start", kind="drain", domain="south")
    if has_changed_names:
        await fleet.until(lambda: SOUTH not in fleet.addresses("example-test", NAME), seconds=60)
    else:
        await fleet.clock.sleep(3)


@pytest.mark.parametrize("has_changed_names", [False, True])
def test_a_drain_gives_way_to_the_loss_of_another_region(has_changed_names: bool) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet(guards=GUARDS)
        await a_drain_that(fleet, has_changed_names=has_changed_names)
        fleet.kill_cluster("west-1")
        for world in fleet.clusters.values():
            world.ready_s = 1.0
        await fleet.until(lambda: over(fleet, RunKind.DRAIN), seconds=30)
        drain = run_of(fleet, RunKind.DRAIN)
        assert drain is not None
        assert drain.state is RunState.ABORTED
        assert "west-1 no longer serves" in drain.sentence
        await said(fleet, "ack")
        await fleet.until(lambda: over(fleet, RunKind.EVACUATION), seconds=120)
        assert WEST not in fleet.addresses("example-test", NAME)
        await fleet.clock.sleep(20)
        kept = [fleet.replicas(WEB)[name][0] for name in ("north-1", "south-1")]
        assert sum(kept) == 18, "demand is right after the abort"
        (demand,) = fleet.controller.context.snapshot().demands  # type: ignore[union-attr]
        assert demand.replicas == 18
        await fleet.stop()

    run_virtual(story())


def test_a_persons_evacuation_takes_over_from_a_drain_at_the_first_try() -> None:
    async def story() -> None:
        (shop,) = policy(mode=Mode.RECOMMEND).applications
        partly = replace(shop, on_shortage=OnShortage.PARTIAL)
        fleet = await a_healthy_fleet(applications=(partly,), guards=GUARDS)
        await a_drain_that(fleet, has_changed_names=False)
        drain = runs(fleet)[0]
        fleet.kill_cluster("west-1")
        await fleet.clock.sleep(1)
        await said(fleet, "pause", reason="I do it myself")
        await fleet.clock.sleep(20)
        assert not runs(fleet)[0].state.final, "during a pause automation stops no person's run"
        for world in fleet.clusters.values():
            world.ready_s = 1.0
        shown = await said(fleet, "plan", kind="evacuation", domain="west")
        assert any(drain.id in reason for reason in shown["plan"]["reasons"])
        answer = await said(fleet, "start", kind="evacuation", domain="west", hash=shown["hash"])
        assert answer["took_over"] == [drain.id]
        assert "evacuation of region/west supersedes it" in runs(fleet)[0].sentence
        row = fleet.controller.status()["runs"][0]  # type: ignore[union-attr]
        assert row["gives_way_to"] == "evacuation of region/west"
        await fleet.until(lambda: over(fleet, RunKind.EVACUATION), seconds=120)
        assert run_of(fleet, RunKind.EVACUATION).state is RunState.DONE  # type: ignore[union-attr]
        assert WEST not in fleet.addresses("example-test", NAME)
        await fleet.stop()

    run_virtual(story())


def test_busy_is_overridden_by_name_and_never_runs_beside() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await a_drain_that(fleet, has_changed_names=False)
        with pytest.raises(Refused) as refused:
            await said(fleet, "start", kind="drain", domain="south", overrides=["capacity-floor"])
        assert "busy" in [item.code for item in refused.value.refusals]
        answer = await said(
            fleet, "start", kind="drain", domain="south", overrides=["capacity-floor", "busy"]
        )
        first, second = runs(fleet)
        assert answer["run"] == second.id
        assert first.abort is not None
        assert first.abort.actor == PERSON["actor"]
        await fleet.stop()

    run_virtual(story())


def test_two_who_act_in_the_same_second_never_change_an_application_together() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        asked = [said(fleet, "start", kind="drain", domain=name) for name in ("south", "west", "north")]
        answers = await asyncio.gather(*asked, return_exceptions=True)
        won = [answer for answer in answers if isinstance(answer, dict)]
        lost = [answer for answer in answers if isinstance(answer, Refused)]
        assert (len(won), len(lost)) == (1, 2)
        assert len(runs(fleet)) == 1
        assert all(won[0]["run"] in str(error) for error in lost), "the others are told who won"
        await fleet.stop()

    run_virtual(story())


def test_a_writer_that_was_stopped_starts_again_at_its_source_if_its_target_is_lost() -> None:
    async def story() -> None:
        (shop,) = policy().applications
        rules = tuple(PlacementRule(cluster=entry.name) for entry in policy().fleet.clusters)
        database = Workload(ref=DATABASE, placement=rules, writers=Writers.SINGLE)
        fleet = await a_healthy_fleet(
            applications=(replace(shop, workloads=(*shop.workloads, database)),), guards=GUARDS
        )
        for name, world in fleet.clusters.items():
            world.add(DATABASE, int(name == "north-1"), single_writer=True)
        await fleet.clock.sleep(40)
        await said(fleet, "start", kind="drain", domain="north")
        await fleet.until(lambda: fleet.replicas(DATABASE)["north-1"][0] == 0, seconds=60, step=0.002)
        drain = run_of(fleet, RunKind.DRAIN)
        assert drain is not None
        (target,) = {
            step.cluster
            for step in drain.plan.steps
            if isinstance(step, ScaleStep) and step.workload == DATABASE and step.after
        }
        assert fleet.replicas(DATABASE)[target][0] == 0, "in mid-move"
        fleet.kill_cluster(target)
        await fleet.until(lambda: over(fleet, RunKind.DRAIN), seconds=200)
        assert fleet.replicas(DATABASE)["north-1"][0] == 1
        assert fleet.replicas(DATABASE)[target][0] == 0
        await fleet.stop()

    run_virtual(story())
