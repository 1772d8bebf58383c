"""A region fails: replacements start while this is being confirmed, and go again if the region comes back."""

from dataclasses import replace
from typing import Any

import pytest

from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.inventory import Autoscaler
from failover.model.journal import Run, RunState
from failover.model.observation import Outcome
from failover.model.plan import RunKind
from failover.model.policy import Mode, OnShortage
from failover.model.records import RecordSet, RecordType
from failover.model.timing import Timing
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB, policy

BALANCED = Timing(stable_s=10.0)
FAST = Timing(interval_s=1.0, timeout_s=1.0, confirm_s=2.0, stable_s=10.0)
ADA = "ada@desk"
MINUTE = 60.0


async def a_fleet(
    *,
    mode: Mode = Mode.AUTO,
    add: AddReplicas = AddReplicas.ON_SUSPICION,
    on_shortage: OnShortage = OnShortage.HOLD,
    timing: Timing = BALANCED,
    outside: bool = True,
) -> FakeFleet:
    """Three regions with six ready replicas each. New ones take 40 s to get ready. `outside`: two more vantages."""
    made = policy(timing=timing, mode=mode, guards=GuardSettings(changes_per_second=100.0, add_replicas=add))
    made = replace(made, applications=(replace(made.applications[0], on_shortage=on_shortage),))
    if not outside:
        *others, own = (one for one in made.fleet.vantages if one.region)
        vantages = (*others, replace(own, controller=True, token_sha256=""))
        made = replace(made, fleet=replace(made.fleet, vantages=vantages))
    fleet = FakeFleet(made, VirtualClock(), seed=1, ready_s=40.0)
    for world in fleet.clusters.values():
        world.add(WEB, 6)
    addresses = tuple(sorted(entry.ipv4[0] for entry in made.fleet.clusters))
    next(iter(fleet.zones.values())).set_records(
        RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=addresses)
    )
    controller = fleet.boot()
    fleet.start_vantages()
    await fleet.until(lambda: controller.context.judgement.warm_up is None, seconds=MINUTE)
    await fleet.until(lambda: len(controller.context.observed.inventories) == 3, seconds=MINUTE)
    await fleet.clock.sleep(20)
    return fleet


def runs(fleet: FakeFleet, kind: RunKind = RunKind.PREPARATION) -> list[Run]:
    assert fleet.controller is not None
    return [run for run in fleet.controller.context.runs.values() if run.plan.run_kind is kind]


def wanted(fleet: FakeFleet) -> list[int]:
    return [number for number, _ in fleet.replicas(WEB).values()]


def ready_elsewhere(fleet: FakeFleet) -> int:
    return sum(ready for name, (_, ready) in fleet.replicas(WEB).items() if name != "north-1")


def demand(fleet: FakeFleet) -> int:
    assert fleet.controller is not None
    (found,) = fleet.controller.context.snapshot().demands
    return found.replicas


@pytest.mark.parametrize(("outcome", "limit_s"), [(Outcome.REFUSED, 58.0), (Outcome.TIMEOUT, 62.0)])
def test_all_lost_replicas_are_ready_a_pod_start_after_the_suspicion(
    outcome: Outcome, limit_s: float
) -> None:
    async def story() -> None:
        fleet = await a_fleet()
        fleet.paths.kill("north-1", outcome=outcome)
        fleet.clusters["north-1"].faults.down = True
        took = await fleet.until(lambda: ready_elsewhere(fleet) == 18, seconds=120)
        assert took <= limit_s
        await fleet.until(lambda: any(run.state.final for run in runs(fleet, RunKind.EVACUATION)), seconds=60)
        (evacuation,) = runs(fleet, RunKind.EVACUATION)
        assert evacuation.state is RunState.DONE
        assert wanted(fleet) == [6, 9, 9], "nothing is added twice"
        assert len(fleet.addresses("example-test", NAME)) == 2
        (part,) = evacuation.plan.applications
        assert (part.lost, part.replaced, part.demand) == (6, 6, 18), "one run says what was displaced"
        assert demand(fleet) == 18
        await fleet.stop()

    run_virtual(story())


def test_a_failback_returns_what_was_prepared_as_well() -> None:
    async def story() -> None:
        fleet = await a_fleet()
        fleet.kill_cluster("north-1")
        await fleet.until(
            lambda: any(run.state.final for run in runs(fleet, RunKind.EVACUATION)), seconds=120
        )
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(90)
        assert fleet.controller is not None
        answer = await fleet.controller.command(
            {"verb": "start", "actor": ADA, "kind": "failback", "domain": "region/north"}
        )
        await fleet.until(lambda: runs(fleet, RunKind.FAILBACK)[0].state.final, seconds=600)
        assert answer["run"]
        assert wanted(fleet) == [6, 6, 6]
        assert demand(fleet) == 18
        await fleet.clock.sleep(15 * MINUTE)
        assert len(runs(fleet)) == 1, "nothing is left to take back"
        await fleet.stop()

    run_virtual(story())


def test_a_region_that_was_failed_back_is_replaced_again_although_its_run_had_found_all_prepared() -> None:
    """Its names could not change then, so that run itself changed nothing at all."""

    async def story() -> None:
        fleet = await a_fleet()
        zone = next(iter(fleet.zones.values()))
        zone.primary.stopped = True
        fleet.kill_cluster("north-1")
        await fleet.until(
            lambda: any(run.state.final for run in runs(fleet, RunKind.EVACUATION)), seconds=120
        )
        zone.primary.stopped = False
        await fleet.until(lambda: len(fleet.addresses("example-test", NAME)) == 2, seconds=60)
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(90)
        assert fleet.controller is not None
        await fleet.controller.command(
            {"verb": "start", "actor": ADA, "kind": "failback", "domain": "region/north"}
        )
        await fleet.until(lambda: runs(fleet, RunKind.FAILBACK)[0].state.final, seconds=600)
        await fleet.clock.sleep(5)
        assert (wanted(fleet), demand(fleet)) == ([6, 6, 6], 18)
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: ready_elsewhere(fleet) == 18, seconds=120)
        await fleet.stop()

    run_virtual(story())


def test_what_was_prepared_for_nothing_goes_after_ten_minutes() -> None:
    async def story() -> None:
        fleet = await a_fleet()
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: runs(fleet), seconds=30)
        await fleet.clock.sleep(2)
        fleet.revive_cluster("north-1")
        assert wanted(fleet) == [6, 9, 9]
        await fleet.clock.sleep(9 * MINUTE)
        assert wanted(fleet) == [6, 9, 9], "the suspicion may come back"
        assert demand(fleet) == 18, "clients need no more than before"
        await fleet.clock.sleep(2 * MINUTE)
        assert wanted(fleet) == [6, 6, 6]
        assert [run.state for run in runs(fleet)] == [RunState.DONE, RunState.DONE]
        assert not runs(fleet, RunKind.EVACUATION)
        assert len(fleet.addresses("example-test", NAME)) == 3
        await fleet.clock.sleep(5 * MINUTE)
        assert len(runs(fleet)) == 2
        await fleet.stop()

    run_virtual(story())


def test_an_autoscaler_gets_its_limits_back() -> None:
    async def story() -> None:
        fleet = await a_fleet()
        limits = Autoscaler(name="web", min_replicas=2, max_replicas=8, resource_version="1")
        for world in fleet.clusters.values():
            world.workloads[WEB].autoscaler = limits
        await fleet.clock.sleep(15)
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: runs(fleet) and runs(fleet)[0].state.final, seconds=30)
        fleet.revive_cluster("north-1")
        scaled = [fleet.clusters[name].workloads[WEB].autoscaler for name in ("south-1", "west-1")]
        assert [(one.min_replicas, one.max_replicas) for one in scaled if one] == [(8, 8), (8, 8)]
        assert demand(fleet) == 18
        await fleet.clock.sleep(12 * MINUTE)
        scaled = [fleet.clusters[name].workloads[WEB].autoscaler for name in ("south-1", "west-1")]
        assert [(one.min_replicas, one.max_replicas) for one in scaled if one] == [(2, 8), (2, 8)]
        await fleet.stop()

    run_virtual(story())


def test_a_persons_evacuation_takes_over_what_was_prepared() -> None:
    async def story() -> None:
        fleet = await a_fleet()
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: runs(fleet) and runs(fleet)[0].state.final, seconds=30)
        assert fleet.controller is not None
        await fleet.controller.command(
            {"verb": "start", "actor": ADA, "kind": "evacuation", "domain": "region/north"}
        )
        (evacuation,) = runs(fleet, RunKind.EVACUATION)
        assert (evacuation.plan.applications[0].lost, evacuation.plan.applications[0].replaced) == (6, 6)
        await fleet.until(lambda: runs(fleet, RunKind.EVACUATION)[0].state is RunState.DONE, seconds=90)
        assert wanted(fleet) == [6, 9, 9]
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("mode", "add"),
    [(Mode.APPROVE, AddReplicas.ON_SUSPICION), (Mode.AUTO, AddReplicas.ON_VERDICT)],
)
def test_nothing_is_prepared_where_the_policy_does_not_let_automation(mode: Mode, add: AddReplicas) -> None:
    async def story() -> None:
        fleet = await a_fleet(mode=mode, add=add)
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(35)
        assert wanted(fleet) == [6, 6, 6]
        assert not runs(fleet)
        await fleet.stop()

    run_virtual(story())


def test_a_pause_stops_it_and_its_return() -> None:
    async def story() -> None:
        fleet = await a_fleet()
        assert fleet.controller is not None
        await fleet.controller.command({"verb": "pause", "actor": ADA, "reason": "look"})
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(35)
        assert not runs(fleet)
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(60)
        await fleet.controller.command({"verb": "resume", "actor": ADA})
        await fleet.clock.sleep(60)
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: runs(fleet) and runs(fleet)[0].state.final, seconds=30)
        fleet.revive_cluster("north-1")
        await fleet.controller.command({"verb": "pause", "actor": ADA, "reason": "look again"})
        await fleet.clock.sleep(12 * MINUTE)
        assert wanted(fleet) == [6, 9, 9]
        await fleet.controller.command({"verb": "resume", "actor": ADA})
        await fleet.clock.sleep(MINUTE)
        assert wanted(fleet) == [6, 6, 6]
        await fleet.stop()

    run_virtual(story())


def test_it_holds_no_application_and_counts_for_no_limit() -> None:
    """Another region is lost while the replicas that a suspicion left behind still stand: they replace its own."""

    async def story() -> None:
        fleet = await a_fleet()
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: runs(fleet) and runs(fleet)[0].state.final, seconds=30)
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(2 * MINUTE)
        fleet.kill_cluster("south-1")
        await fleet.until(
            lambda: any(run.state.final for run in runs(fleet, RunKind.EVACUATION)), seconds=120
        )
        found = fleet.replicas(WEB)
        assert found["north-1"][1] + found["west-1"][1] == 18
        assert demand(fleet) == 18
        await fleet.clock.sleep(15 * MINUTE)
        assert sum(number for name, (number, _) in fleet.replicas(WEB).items() if name != "south-1") == 18
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("slow_s", [1.0, 1.5, 2.0, 2.5])
def test_what_is_still_being_prepared_is_not_placed_twice(slow_s: float) -> None:
    """The loss is confirmed while an API server has the change of the preparation, and has not carried it out yet.

    By then another cluster is the better target.
    """

    async def story() -> None:
        fleet = await a_fleet(timing=FAST)
        controller = fleet.controller
        assert controller is not None
        for port in controller.context.ports.clusters.values():
            scale = port.scale

            async def slowly(permit: Any, change: Any, scale: Any = scale) -> Any:
                await fleet.clock.sleep(slow_s)
                return await scale(permit, change)

            port.scale = slowly  # type: ignore[method-assign]
        west = {"target": "region/west", "actor": ADA, "reason": "an upgrade"}
        await controller.command({**west, "verb": "cordon"})
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: bool(runs(fleet)), seconds=MINUTE, step=0.1)
        await controller.command({**west, "verb": "uncordon"})
        await fleet.until(
            lambda: [run.state.final for run in runs(fleet, RunKind.EVACUATION)] == [True], seconds=120
        )
        assert sum(wanted(fleet)) == 6 + 18, "the dead region still asks for its six"
        await fleet.stop()

    run_virtual(story())


def test_an_evacuation_claims_prepared_replicas_in_clusters_that_too_few_vantages_judge() -> None:
    """One vantage in each of three regions, as `install` leaves it: after a loss the other two clusters are UNKNOWN."""

    async def story() -> None:
        fleet = await a_fleet(outside=False)
        assert fleet.controller is not None
        fleet.kill_cluster("north-1")
        await fleet.until(
            lambda: any(run.state.final for run in runs(fleet, RunKind.EVACUATION)), seconds=200
        )
        await fleet.clock.sleep(MINUTE)
        status = fleet.controller.status()
        assert runs(fleet), "replicas were prepared"
        assert [one["verdict"] for one in status["clusters"]] == ["DOWN", "UNKNOWN", "UNKNOWN"]
        assert [(one["ready"], one["wanted"]) for one in status["applications"]] == [(18, 18)]
        assert ready_elsewhere(fleet) == 18
        assert not status["preparations"]
        await fleet.stop()

    run_virtual(story())


def test_a_new_leader_does_not_call_an_outage_that_it_has_not_judged_a_false_alarm() -> None:
    async def story() -> None:
        fleet = await a_fleet()
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: runs(fleet), seconds=MINUTE, step=0.005)
        await fleet.crash()
        await fleet.clock.sleep(MINUTE)
        context = fleet.boot().context
        await fleet.until(lambda: runs(fleet) and context.judgement.warm_up is None, seconds=MINUTE, step=0.1)
        await fleet.until(
            lambda: wanted(fleet) == [6, 9, 9], seconds=0.5, step=0.1
        )  # only the warm-up delays it
        await fleet.until(lambda: ready_elsewhere(fleet) == 18, seconds=3 * MINUTE, step=1)
        abort = runs(fleet)[0].abort
        assert abort is not None
        assert "warming up" in abort.reason
        await fleet.stop()

    run_virtual(story())


def test_replicas_in_a_cluster_that_is_down_at_the_cleanup_go_when_it_is_back() -> None:
    async def story() -> None:
        fleet = await a_fleet(timing=replace(BALANCED, confirm_s=300.0))
        controller = fleet.controller
        assert controller is not None
        await controller.command({"verb": "cordon", "target": "region/west", "actor": ADA, "reason": "full"})
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: wanted(fleet) == [6, 12, 6], seconds=30)
        fleet.revive_cluster("north-1")
        await controller.command({"verb": "cordon", "target": "region/north", "actor": ADA, "reason": "full"})
        await fleet.clock.sleep(9 * MINUTE)
        fleet.kill_cluster("south-1")
        await fleet.clock.sleep(3 * MINUTE)
        fleet.revive_cluster("south-1")
        await fleet.until(lambda: wanted(fleet) == [6, 6, 6], seconds=12 * MINUTE, step=5)
        await fleet.stop()

    run_virtual(story())
