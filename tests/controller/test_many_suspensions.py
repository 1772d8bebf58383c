"""The suspension of many names gets the CPU first, but only for seconds."""

import asyncio
from dataclasses import replace

import pytest

from failover.controller.automation import outages, suspension_priority
from failover.controller.pace import Pace
from failover.controller.runs.ready_replicas import ReadinessReader
from failover.controller.runs.record_readiness import AddressReadiness
from failover.controller.runs.record_steps import RecordSteps
from failover.lab.virtual import run_virtual
from failover.model.bursts import BurstOrder
from failover.model.guard_settings import AddReplicas
from failover.model.plan import RunKind
from failover.model.policy import OnShortage
from failover.model.suspensions import AddressReason
from tests.support.adaptive_fleet import SOUTH, WEST, AdaptiveFleet, adaptive, an_adaptive_fleet
from tests.support.policies import WEB, policy

HOLD = {"floor": 100, "on_shortage": OnShortage.HOLD}


@pytest.fixture(autouse=True)
def many_names_at_the_real_pace(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.support.fake_fleet.virtual_pace", lambda _: Pace(meters_its_loop=False))
    monkeypatch.setattr(suspension_priority, "MANY_NAMES", 1)


@pytest.mark.parametrize(
    ("slowdown", "stuck_in", "wait_s"),
    [(1, "round", 5), (4, "round", 20), (4, "_verify", 5)],
    ids=["slow provider", "short of CPU", "short of CPU, and all is sent"],
)
def test_a_stuck_suspension_delays_other_decisions_only_briefly(
    monkeypatch: pytest.MonkeyPatch, slowdown: int, stuck_in: str, wait_s: float
) -> None:
    async def story() -> None:
        fleet, searches = await an_adaptive_fleet(), []
        pace = fleet.controller.pace
        fleet.controller.pace = replace(pace, tick_s=pace.tick_s * slowdown)
        await fleet.clock.sleep(5)
        await fleet.fail()
        monkeypatch.setattr(RecordSteps, stuck_in, lambda *_: asyncio.sleep(60))
        assert await fleet.order(0, wait=False) == "running"
        monkeypatch.setattr(
            outages.OutageFinder, "find", lambda _, judgement: searches.append(judgement) or []
        )
        await fleet.clock.sleep(wait_s - 1)
        assert not searches
        assert fleet.controller.decider.dns_comes_first == (wait_s == 5), "the status waits only for 5 s"
        await fleet.until(lambda: bool(searches), seconds=3)

    run_virtual(story())


@pytest.mark.parametrize("needs_replicas", [False, True])
def test_pre_scaling_follows_the_suspension_unless_that_needs_its_replicas(
    monkeypatch: pytest.MonkeyPatch, needs_replicas: bool
) -> None:
    monkeypatch.delattr(AdaptiveFleet, "boot")  # so that automation gives the orders
    made = replace(policy(), guards=replace(policy().guards, add_replicas=AddReplicas.ON_SUSPICION))

    async def story() -> None:
        fleet = await an_adaptive_fleet(adaptive(made, **(HOLD if needs_replicas else {})))
        fleet.kill_cluster("north-1")
        await fleet.until(
            lambda: bool(fleet.controller.decider._suspender.dead_endpoints), seconds=60, step=0.05
        )
        found_at = fleet.context.now().wall
        await fleet.clock.sleep(60)
        first = {run.plan.run_kind: run for run in reversed(fleet.context.runs.values())}
        scaled_at = first[RunKind.PREPARATION].opened_at
        if needs_replicas:
            assert (scaled_at - found_at).total_seconds() < 1
        else:
            assert scaled_at > first[RunKind.ADDRESS_SUSPENSION].closed_at
        assert fleet.held.answered == (SOUTH, WEST)
        assert [fleet.context.observed.ready_at(name, WEB) for name in ("south-1", "west-1")] == [9, 9]

    run_virtual(story())


@pytest.mark.parametrize(
    ("applications", "reason", "shared_s"),
    [
        (1, AddressReason.DEAD, 0.5),
        (40, AddressReason.DEAD, 2),
        (1000, AddressReason.DEAD, 5),
        (40, AddressReason.OUTLIER, 0.5),
    ],
)
def test_only_many_dead_addresses_share_a_readiness_read_for_seconds(
    monkeypatch: pytest.MonkeyPatch, applications: int, reason: AddressReason, shared_s: float
) -> None:
    async def story() -> None:
        fleet = await an_adaptive_fleet()
        await fleet.fail()
        monkeypatch.setattr(RecordSteps, "round", lambda *_: asyncio.sleep(60))
        await fleet.order(0, wait=False)
        (run,) = fleet.context.open_runs()
        (part,) = run.plan.applications
        part = replace(
            part,
            addresses=tuple(replace(one, order=replace(one.order, reason=reason)) for one in part.addresses),
        )
        others = (replace(part, application=f"other-{number}") for number in range(1, applications))
        run = replace(run, plan=replace(run.plan, applications=(part, *others)))
        readiness = AddressReadiness(fleet.context, ReadinessReader(fleet.context))

        async def ready_after(seconds: float) -> object:
            await fleet.clock.sleep(seconds)
            return (await readiness.of(run, part.application)).ready["south-1", WEB]

        assert await ready_after(0) == 6
        fleet.clusters["south-1"].set_replicas(WEB, 1, "kubectl")
        assert (await ready_after(shared_s - 0.1), await ready_after(0.2)) == (6, 1)

    run_virtual(story())


@pytest.mark.parametrize(
    ("slowdown", "stuck_in", "reason", "pauses"),
    [
        (4, "round", AddressReason.DEAD, True),
        (1, "round", AddressReason.DEAD, False),
        (4, "_verify", AddressReason.DEAD, False),
        (4, "round", AddressReason.OUTLIER, False),
    ],
    ids=["short of CPU", "slow provider", "all is sent", "an outlier needs their evidence"],
)
def test_a_slow_leader_pauses_its_own_bursts_until_a_dead_address_has_left(
    monkeypatch: pytest.MonkeyPatch, slowdown: int, stuck_in: str, reason: AddressReason, pauses: bool
) -> None:
    async def story() -> None:
        fleet, followed = await an_adaptive_fleet(), []
        controller, order = fleet.controller, BurstOrder(targets=())
        controller.pace = replace(controller.pace, tick_s=controller.pace.tick_s * slowdown)
        await fleet.clock.sleep(5)
        await fleet.fail()
        monkeypatch.setattr(RecordSteps, stuck_in, lambda *_: asyncio.sleep(60))
        assert await fleet.order(0, reason=reason, wait=False) == "running"
        monkeypatch.setattr(fleet.context.checks, "order_bursts", lambda: order)
        monkeypatch.setattr(controller.vantage, "burst", followed.append)
        await fleet.clock.sleep(8)
        assert followed[-1] == (None if pauses else order)
        assert controller.bursts == order, "the other vantages go on"
        await fleet.until(lambda: followed[-1] == order, seconds=4)

    run_virtual(story())
