"""Blocked steps: `status` names the present reason, other steps go on, and patience ends after two minutes."""

import re
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from failover.controller.runs.apply_changes import halt
from failover.execution.guards.rules import refuse
from failover.lab.virtual import run_virtual
from failover.model.changes import ScaleChange
from failover.model.errors import Rejected, Throttled, Unavailable
from failover.model.journal import IntentRecorded, RunState
from failover.model.observation import Outcome
from failover.model.verdict import VerdictKind
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.support.drains import (
    LEDGER,
    LEDGER_NAME,
    NORTH,
    SOUTH,
    WEST,
    a_second_before,
    answers_no_more,
    ended,
    fenced,
    kind_of,
    opened,
    port_of,
    reads,
    run_of,
    started,
    two_applications,
    waits_for,
)
from tests.support.policies import WEB


def test_status_names_the_present_reason() -> None:
    async def story() -> None:
        fleet = two_applications()
        _, over = await a_second_before(fleet)
        answers_no_more(fleet)
        await fleet.until(over, seconds=5)
        await fleet.clock.sleep(3)
        assert "south-1 is unknown" in waits_for(fleet)
        fleet.clusters[SOUTH].faults.down = False
        fleet.clusters[NORTH].faults.down = True
        await fleet.clock.sleep(10)
        assert re.match(r"ledger in north-1: blocked: [^:]*workloads? cannot be read: ", waits_for(fleet))
        await fleet.stop()

    run_virtual(story())


def test_a_fence_that_is_blocked_blocks_every_change_in_its_cluster() -> None:
    async def story() -> None:
        fleet = fenced(two_applications())
        await opened(fleet)
        run = await started(fleet, "drain")
        await fleet.until(lambda: len(fleet.addresses("example-test", LEDGER_NAME)) == 1, seconds=60)
        fleet.paths.control[NORTH] = Outcome.SERVER_ERROR
        await fleet.until(lambda: kind_of(fleet, NORTH) is VerdictKind.CONTROL_PLANE_DOWN, seconds=60)
        await fleet.clock.sleep(60)
        assert fleet.controller is not None
        assert len(fleet.controller.context.blocked_steps.of(run)) == 2, (
            "a line for each change, however often the fence was tried"
        )
        await fleet.until(lambda: "north-1 is CONTROL_PLANE_DOWN" in waits_for(fleet), seconds=5)
        assert fleet.replicas(WEB)[WEST][0] > 0
        await fleet.stop()

    run_virtual(story())


def test_status_names_a_refused_fence() -> None:
    async def story() -> None:
        fleet = fenced(two_applications())
        _, over = await a_second_before(fleet)

        async def forbidden(permit: Any, change: Any) -> Any:
            raise Rejected("403: configmaps failover-fence is forbidden", target=NORTH)

        port_of(fleet, NORTH).raise_fence = forbidden
        fleet.clusters[NORTH].faults.down = True
        await fleet.until(over, seconds=5)
        await fleet.clock.sleep(3)
        assert re.search(r"workloads? cannot be read", waits_for(fleet))
        fleet.clusters[NORTH].faults.down = False
        await fleet.clock.sleep(10)
        assert re.search(r"blocked: [^:]*fence[^:]*: 403", waits_for(fleet)), waits_for(fleet)
        await fleet.stop()

    run_virtual(story())


def test_a_halted_run_leaves_no_blocked_steps() -> None:
    async def story() -> None:
        fleet = two_applications()
        run, _ = await a_second_before(fleet)
        assert fleet.controller is not None
        context = fleet.controller.context

        async def in_vain(number: int) -> None:
            await fleet.clock.sleep(5)
            raise Unavailable("connection refused", target=NORTH)

        reading = reads(fleet, NORTH, in_vain)
        await fleet.until(lambda: reading, seconds=8)
        await halt(context, context.runs[run], refuse("doubt", "for the story"))  # type: ignore[index]
        await fleet.clock.sleep(10)
        assert run_of(fleet, run).state is RunState.HALTED
        assert not context.blocked_steps.of(run)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("down", [False, True])
def test_lost_replicas_are_replaced_in_plan_order_after_an_error(down: bool) -> None:
    """The ledger is first in the plan. South's API is away for a second just as it is to be changed."""

    async def story() -> None:
        fleet = two_applications(SOUTH)
        fleet.policy = replace(fleet.policy, guards=replace(fleet.policy.guards, changes_per_second=1.0))
        await opened(fleet, SOUTH)
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: runs(fleet), seconds=60)
        if down:
            answers_no_more(fleet)
            await fleet.clock.sleep(1)
            fleet.clusters[SOUTH].faults.down = False
        await fleet.until(lambda: runs(fleet)[0].state.final, seconds=60)
        wanted = [
            entry.entry.intent.change.workload
            for entry in fleet.disk.journal
            if isinstance(entry.entry, IntentRecorded) and isinstance(entry.entry.intent.change, ScaleChange)
        ]
        assert wanted == [LEDGER, WEB]
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("at_first", [False, True])
def test_only_refusals_by_guards_use_up_patience(at_first: bool) -> None:
    """The source cannot be read for two minutes: a 429 of the refuge before that, and one after it, are no reason to give up."""

    async def story() -> None:
        fleet = two_applications()
        run, over = await a_second_before(fleet)
        throttled = []

        async def throttled_once(number: int) -> None:
            if not throttled:
                throttled.append(number)
                raise Throttled("429 Too Many Requests", target=SOUTH, retry_after_s=1.0)

        asked = reads(fleet, SOUTH, throttled_once)
        if at_first:
            await fleet.until(lambda: throttled, seconds=10)
        fleet.clusters[NORTH].faults.down = True
        await fleet.until(over, seconds=5)
        await fleet.clock.sleep(125)
        throttled.clear()
        fleet.clusters[NORTH].faults.down = False
        assert (await ended(fleet, run)).state is RunState.DONE
        assert len(asked) > 1 + at_first
        await fleet.stop()

    run_virtual(story())


def test_a_blocked_step_fails_after_two_minutes() -> None:
    async def story() -> None:
        fleet = two_applications()
        run, over = await a_second_before(fleet)
        answers_no_more(fleet)
        await fleet.until(over, seconds=5)
        began = fleet.clock.now().mono
        assert (await ended(fleet, run)).state is RunState.PARTIAL
        assert 115 < fleet.clock.now().mono - began < 150
        assert fleet.replicas(LEDGER)[NORTH][0] == 4
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("hours", [-1, 1])
def test_patience_ignores_jumps_of_the_wall_clock(hours: int) -> None:
    async def story() -> None:
        fleet = two_applications()
        run, over = await a_second_before(fleet)
        answers_no_more(fleet)
        await fleet.until(over, seconds=5)
        began = fleet.clock.now().mono
        await fleet.clock.sleep(10)
        fleet.clock.wall_offset += timedelta(hours=hours)  # type: ignore[attr-defined]
        assert (await ended(fleet, run)).state is RunState.PARTIAL
        assert 115 < fleet.clock.now().mono - began < 150
        assert "replicas in cluster south-1 is unknown" in run_of(fleet, run).sentence
        await fleet.stop()

    run_virtual(story())


def test_a_long_retry_after_does_not_use_up_patience() -> None:
    async def story() -> None:
        fleet = two_applications()
        run, _ = await a_second_before(fleet)

        async def throttled_once(number: int) -> None:
            if number == 1:
                raise Throttled("429 Too Many Requests", target=SOUTH, retry_after_s=300.0)

        reads(fleet, SOUTH, throttled_once)
        assert (await ended(fleet, run)).state is RunState.DONE
        await fleet.stop()

    run_virtual(story())
