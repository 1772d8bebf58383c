"""Each background part is broken in turn. It recovers, or the controller ends and is restarted. Either way, a loss is failed over."""

import asyncio
import inspect
from collections.abc import Callable
from enum import Enum, auto
from operator import attrgetter
from typing import Any

import pytest

from failover.controller.app import Controller
from failover.controller.watchdog import WORK_S
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.errors import StoreUnavailable
from failover.model.records import RecordSet, RecordType
from tests.paging.stories import PAGER
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, SLOW_PROBES, WEB, policy

SURVIVORS = ("198.51.100.21", "198.51.100.31")


class Fault(Enum):
    FAILS_ONCE = auto()
    STRAY_CANCELLATION = auto()
    """Once: it has awaited a future that somebody else cancelled."""
    KEEPS_FAILING = auto()
    HANGS = auto()
    STORE_REFUSES = auto()


def breaking(call: Callable[..., Any], fault: Fault, met: list[Fault]) -> Callable[..., Any]:
    def fail() -> None:
        met.append(fault)
        if fault is Fault.STORE_REFUSES:
            raise StoreUnavailable("locked")
        if fault is Fault.KEEPS_FAILING or (fault is Fault.FAILS_ONCE and len(met) == 1):
            raise KeyError("a defect")
        if fault is Fault.STRAY_CANCELLATION and len(met) == 1:
            raise asyncio.CancelledError

    def broken(*arguments: Any, **named: Any) -> Any:
        fail()
        return call(*arguments, **named)

    async def broken_coroutine(*arguments: Any, **named: Any) -> Any:
        fail()
        if fault is Fault.HANGS:
            await asyncio.Event().wait()
        return await call(*arguments, **named)

    return broken_coroutine if inspect.iscoroutinefunction(call) else broken


class SupervisedFleet(FakeFleet):
    """Plays the process's watchdog thread, and the kubelet that restarts it. `restarts`: the reason for each."""

    serves = True

    def __init__(self) -> None:
        super().__init__(policy(timing=SLOW_PROBES, notifiers=(PAGER,)), VirtualClock(), seed=1)
        self.restarts: list[str] = []
        for world in self.clusters.values():
            world.add(WEB, 6)
        addresses = tuple(sorted(entry.ipv4[0] for entry in self.policy.fleet.clusters))
        (zone,) = self.zones.values()
        zone.set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=addresses))

    async def supervise_until(self, holds: Callable[[], object], seconds: int) -> None:
        for _ in range(seconds):
            if holds():
                return
            await self.clock.sleep(1.0)
            assert self.controller is not None
            assert self._task is not None
            if why := "ended" if self._task.done() else self.controller.ports.watchdog.count(1.0):
                self.restarts.append(why)
                await self.crash()
                self.boot()
        raise TimeoutError("\n".join(self.log.lines[-20:]))


async def started_and_broken(call: str, fault: Fault) -> tuple[SupervisedFleet, list[Fault]]:
    """`call`: the path from the controller to a method. It is broken in the first controller alone."""
    fleet, met = SupervisedFleet(), list[Fault]()
    controller: Controller = fleet.boot()
    fleet.start_vantages()
    if not call.startswith("ports.store.acquire"):
        await fleet.supervise_until(
            lambda: controller.acting and not controller.context.judgement.warm_up, 60
        )
    path, _, method = call.rpartition(".")
    owner = attrgetter(path)(controller) if path else controller
    if isinstance(owner, dict):  # the adapters of clusters or zones
        owner = list(owner.values())[-1]
    setattr(owner, method, breaking(getattr(owner, method), fault, met))
    return fleet, met


RECOVERING = {
    "election": "ports.store.acquire",
    "lease": "ports.store.renew",
    "cluster watch": "ports.clusters.inventory",
    "zone watch": "context.observed.zone_health.ask_servers",
    "own probes": "ports.prober.probe",
    "decision": "decider.outages.planner.plan",
    "run driver": "runner._dispatch",
    "run worker": "runner._round",
    "journal writer": "ports.store.append_batch",
    "status writer": "persistence._write_status",
    "outbox": "notifications._follow_policy",
    "stored outbox": "notifications._kept._decoded",
    "delivery": "notifications._follow_conditions",
    "outlook": "_outlook._compute",
}
ENDING = {
    "main loop": "_act",
    "scheduler": "calendar._follow_leadership",
    "checkpoints": "journal_reader.keep_checkpoint",
    "manifests": "in_force._load_changed_manifests",
    "kubeconfigs": "in_force._open_targets",
}
WATCHED = [
    ("_act", Fault.HANGS, "the main loop has been stuck"),
    ("ports.store.acquire", Fault.HANGS, "the election has been stuck"),
    ("ports.store.acquire", Fault.KEEPS_FAILING, "the election has not succeeded for 120 s (KeyError"),
    ("ports.store.renew", Fault.HANGS, "the renewal of the lease has been stuck"),
    ("ports.store.renew", Fault.KEEPS_FAILING, "the renewal of the lease has not succeeded"),
    ("ports.store.append_batch", Fault.HANGS, "has been stuck"),
    ("decider.outages.planner.plan", Fault.HANGS, "has been stuck"),
    ("decider.outages.planner.plan", Fault.KEEPS_FAILING, "the decision about north has not succeeded"),
    ("persistence._write_status", Fault.HANGS, "saving the status has been stuck"),
    ("notifications._follow_policy", Fault.KEEPS_FAILING, "sending notifications has not succeeded"),
    ("calendar._follow_leadership", Fault.HANGS, "the scheduler has been stuck"),
]


def restarts_after(call: str, fault: Fault, *, restarts: int) -> list[str]:
    async def story() -> list[str]:
        fleet, met = await started_and_broken(call, fault)
        fleet.kill_cluster("north-1")

        def is_failed_over() -> bool:
            has_paged = any(
                key.endswith(("/north", "not-judged")) for key in fleet.receivers.pages(PAGER.name)
            )
            return has_paged and fleet.addresses("example-test", NAME) == SURVIVORS

        def has_gone_on() -> bool:
            return len(fleet.restarts) >= restarts if restarts else len(met) > 1

        await fleet.supervise_until(lambda: has_gone_on() and is_failed_over(), int(2 * WORK_S))
        await fleet.stop()
        return fleet.restarts

    return run_virtual(story())


@pytest.mark.parametrize("fault", [Fault.FAILS_ONCE, Fault.STRAY_CANCELLATION], ids=lambda fault: fault.name)
@pytest.mark.parametrize("part", RECOVERING)
def test_the_part_recovers(part: str, fault: Fault) -> None:
    assert restarts_after(RECOVERING[part], fault, restarts=0) == []


@pytest.mark.parametrize("fault", [Fault.FAILS_ONCE, Fault.STRAY_CANCELLATION], ids=lambda fault: fault.name)
@pytest.mark.parametrize("part", ENDING)
def test_the_controller_gives_up_the_lead_and_ends(part: str, fault: Fault) -> None:
    async def story() -> None:
        fleet, _ = await started_and_broken(ENDING[part], fault)
        assert fleet._task is not None
        await fleet.until(fleet._task.done, seconds=60, step=1.0)
        assert isinstance(fleet._task.exception(), ExceptionGroup)
        assert fleet.disk.lease is None
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("call", "fault", "why"), WATCHED)
def test_the_watchdog_has_the_controller_restarted(call: str, fault: Fault, why: str) -> None:
    (reason,) = restarts_after(call, fault, restarts=1)
    assert why in reason


def test_a_controller_that_hangs_while_it_stops_after_an_error_is_ended() -> None:
    async def story() -> None:
        fleet, _ = await started_and_broken("_act", Fault.FAILS_ONCE)
        assert fleet.controller is not None
        fleet.controller.runner.stop = breaking(fleet.controller.runner.stop, Fault.HANGS, [])  # type: ignore[method-assign]
        await fleet.supervise_until(lambda: fleet.restarts, 60)
        assert "stopping" in fleet.restarts[0]
        await fleet.stop()

    run_virtual(story())


def test_a_store_that_refuses_causes_no_restart() -> None:
    """The controller must stay, to page about it."""

    async def story() -> None:
        fleet, _ = await started_and_broken("ports.store.acquire", Fault.STORE_REFUSES)
        await fleet.supervise_until(lambda: fleet.clock.now().mono > WORK_S + 10, int(2 * WORK_S))
        assert fleet.restarts == []
        assert fleet.receivers.pages(PAGER.name)
        await fleet.stop()

    run_virtual(story())
