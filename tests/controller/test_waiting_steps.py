"""Steps that wait: patience counts from the time when a step could go, and no other step is held up."""

import asyncio
from typing import Any

import pytest

from failover.controller.runs import record_steps
from failover.lab.virtual import run_virtual
from failover.model.guard_settings import AddReplicas
from failover.model.journal import Run, RunState, StepState
from failover.model.observation import Outcome
from failover.model.policy import OnShortage
from failover.model.records import RecordSet, RecordType
from failover.model.steps import ChangeRecordsStep, Phase, ScaleStep
from failover.model.verdict import VerdictKind
from tests.controller.test_preparation import a_fleet
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet, runs
from tests.support.drains import (
    LEDGER,
    LEDGER_NAME,
    NORTH,
    SOUTH,
    WEST,
    ended,
    kind_of,
    opened,
    run_of,
    started,
    two_applications,
)
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB

LONG_TTL = 300


def with_long_ttl(fleet: FakeFleet) -> None:
    zone = next(iter(fleet.zones.values()))
    values = fleet.addresses("example-test", NAME)
    zone.set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=LONG_TTL, values=values))


def test_waiting_for_an_old_ttl_uses_up_no_patience() -> None:
    """Five minutes after a failback began, its last steps meet a control plane that is away for half a minute."""

    async def story() -> None:
        fleet = await a_healthy_fleet()
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: runs(fleet) and runs(fleet)[0].state is RunState.DONE, seconds=60)
        fleet.revive_cluster(NORTH)
        await fleet.until(lambda: kind_of(fleet, NORTH) is VerdictKind.HEALTHY, seconds=60)
        with_long_ttl(fleet)
        await fleet.clock.sleep(60)
        run = await started(fleet, "failback")
        await fleet.clock.sleep(LONG_TTL - 15)
        assert run_of(fleet, run).state is RunState.RUNNING
        fleet.paths.control[SOUTH] = Outcome.SERVER_ERROR
        await fleet.until(lambda: kind_of(fleet, SOUTH) is VerdictKind.CONTROL_PLANE_DOWN, seconds=60)
        await fleet.clock.sleep(30)
        assert fleet.replicas(WEB)[WEST][0] == 6, "the wait is over"
        assert fleet.replicas(WEB)[SOUTH][0] > 6
        assert run_of(fleet, run).state is RunState.RUNNING, "not yet is not never"
        del fleet.paths.control[SOUTH]
        assert (await ended(fleet, run)).state is RunState.DONE
        assert fleet.replicas(WEB)[SOUTH][0] == 6
        await fleet.stop()

    run_virtual(story())


def test_an_application_that_must_wait_holds_up_no_other_in_the_same_cluster() -> None:
    async def story() -> None:
        fleet = two_applications()
        await opened(fleet)
        run = await started(fleet, "drain")
        await fleet.until(lambda: len(fleet.addresses("example-test", LEDGER_NAME)) == 1, seconds=60)
        releases = [
            step
            for step in run_of(fleet, run).plan.steps
            if isinstance(step, ScaleStep) and step.phase is Phase.RELEASE
        ]
        assert [step.application for step in releases] == ["ledger", "shop"], (
            "the one that must wait is first"
        )
        fleet.clusters[SOUTH].faults.down = True  # nobody knows what is ready there
        await fleet.until(lambda: fleet.replicas(WEB)[NORTH][0] == 0, seconds=60)
        assert fleet.replicas(LEDGER)[NORTH][0] == 4, "the last copy stays"
        assert run_of(fleet, run).state is RunState.RUNNING, "it is still waited for"
        assert (await ended(fleet, run)).state is RunState.PARTIAL
        assert fleet.replicas(LEDGER)[NORTH][0] == 4
        await fleet.stop()

    run_virtual(story())


def test_a_step_that_waits_for_the_world_has_its_cluster_read_now_and_then() -> None:
    """Twice a second: a cluster in trouble needs no controller that asks it twenty times a second how it is."""

    async def story() -> None:
        fleet = two_applications()
        await opened(fleet)
        run = await started(fleet, "drain")
        await fleet.until(lambda: len(fleet.addresses("example-test", LEDGER_NAME)) == 1, seconds=60)
        fleet.clusters[SOUTH].faults.down = True  # nobody knows what is ready there
        await fleet.until(lambda: fleet.replicas(WEB)[NORTH][0] == 0, seconds=60)
        assert fleet.controller is not None
        port: Any = fleet.controller.ports.clusters[NORTH]
        read, reads = port.read_workloads, []

        async def counting(*asked: Any) -> Any:
            reads.append(fleet.clock.now().mono)
            return await read(*asked)

        port.read_workloads = counting
        await fleet.clock.sleep(20)
        assert run_of(fleet, run).state is RunState.RUNNING, "it still waits"
        assert 20 <= len(reads) <= 45
        await fleet.stop()

    run_virtual(story())


def test_a_slow_answer_from_before_a_change_is_no_sign_that_somebody_took_it_back() -> None:
    async def story() -> None:
        fleet = await a_fleet(add=AddReplicas.ON_VERDICT, on_shortage=OnShortage.PARTIAL)
        assert fleet.controller is not None
        for port in fleet.controller.ports.clusters.values():
            answer_late(fleet, port, 0.8)
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: runs(fleet) and runs(fleet)[0].state.final, seconds=120)
        (run,) = runs(fleet)
        assert run.state is RunState.DONE, run.sentence
        await fleet.stop()

    run_virtual(story())


def answer_late(fleet: FakeFleet, port: Any, seconds: float) -> None:
    """Readings of workloads arrive so much after they were made."""
    read = port.read_workloads

    async def late(*asked: Any) -> Any:
        found = await read(*asked)
        await fleet.clock.sleep(seconds)
        return found

    port.read_workloads = late


def is_next(run: Run) -> bool:
    """Only its record change is still to do."""
    return {type(step) for step in run.plan.steps if run.steps[step.id].state is StepState.PENDING} == {
        ChangeRecordsStep
    }


def test_a_lease_that_is_lost_while_a_zone_is_read_is_no_defect(monkeypatch: pytest.MonkeyPatch) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        controller = fleet.controller
        assert controller is not None
        zone: Any = next(iter(controller.ports.zones.values()))
        read, lost = zone.read, []

        async def losing(*asked: Any) -> Any:
            found = await read(*asked)
            if not lost and any(map(is_next, controller.context.open_runs())):
                lost.append(True)
                controller.context.leadership.lose("another acts")
            return found

        zone.read = losing
        monkeypatch.setattr(record_steps, "PLANNED_FROM_S", -1.0)
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: lost, seconds=60)
        await fleet.until(
            lambda: any(run.state is RunState.DONE for run in controller.context.runs.values()), seconds=120
        )
        assert not [line for line in fleet.log.lines if " defect " in line]
        await fleet.stop()

    run_virtual(story())


def test_after_a_loss_the_names_change_on_the_reading_of_the_plan() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        controller = fleet.controller
        assert controller is not None
        zone: Any = next(iter(controller.ports.zones.values()))
        read, waited_for = zone.read, []

        async def counting(*asked: Any) -> Any:
            if NORTH in fleet.addresses("example-test", NAME):
                waited_for.extend(controller.context.open_runs())
            return await read(*asked)

        zone.read = counting
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: NORTH not in fleet.addresses("example-test", NAME), seconds=60)
        assert not waited_for
        await fleet.stop()

    run_virtual(story())


def test_commands_that_arrive_at_once_open_a_run_each() -> None:
    async def story() -> None:
        fleet = two_applications()
        await opened(fleet)
        controller = fleet.controller
        assert controller is not None
        store: Any = controller.ports.store
        append = store.append_batch

        async def slowly(*batch: Any) -> Any:
            await fleet.clock.sleep(0.2)
            return await append(*batch)

        store.append_batch = slowly
        drain = {**PERSON, "verb": "start", "kind": "drain", "domain": "north"}
        answers = await asyncio.gather(
            *(controller.command({**drain, "applications": [name]}) for name in ("shop", "ledger"))
        )
        assert len({answer["run"] for answer in answers}) == len(runs(fleet)) == 2
        await fleet.until(lambda: all(run.state is RunState.DONE for run in runs(fleet)), seconds=120)
        await fleet.stop()

    run_virtual(story())
