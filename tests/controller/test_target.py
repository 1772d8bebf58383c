"""The controller shows the target, reaches it, and keeps clients from waiting for busy API servers. The fakes are the witnesses."""

from dataclasses import replace

import pytest

from failover.lab.virtual import run_virtual
from failover.model.errors import Refused
from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.journal import RunState
from failover.model.policy import OnShortage
from failover.status.conditions import conditions_of
from failover.status.off_target import format_ready_and_target
from tests.controller.test_intended_state import ended, start, told, wanted
from tests.controller.test_preparation import a_fleet
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet, runs
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB, policy


def conditions(fleet: FakeFleet) -> set[str]:
    """The codes of all conditions, with the notes."""
    assert fleet.controller is not None
    return {one.code for one in conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())}


def test_stuck_replicas_page_while_clients_fail_and_a_sync_moves_them() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        west = fleet.clusters["west-1"]
        west.faults.no_node = True
        west.set_replicas(WEB, 1, "kubectl")
        west.set_replicas(WEB, 6, "kubectl")
        await fleet.until(lambda: told(fleet)[1].get("uneven") == "page", seconds=120)
        assert told(fleet)[1]["stuck-replicas"] == "warn"
        status = fleet.controller.status()
        assert "west-1 1 (0 desired)" in format_ready_and_target(status, status["applications"][0])
        await start(fleet, "sync")
        await ended(fleet)
        assert (wanted(fleet), len(fleet.addresses("example-test", NAME))) == ([9, 9, 0], 2)
        assert told(fleet) == ("OK", {})
        await fleet.stop()

    run_virtual(story())


def test_replicas_of_ours_that_the_journal_does_not_know_are_a_surplus() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet(
            guards=GuardSettings(changes_per_second=100.0, add_replicas=AddReplicas.ON_VERDICT)
        )
        for kind in ("drain", "failback"):
            await start(fleet, kind, domain="region/west", overrides=["not-stable"])
            await ended(fleet)
        fleet.clusters["north-1"].set_replicas(WEB, 9, "failover-e7")
        fleet.clusters["south-1"].set_replicas(WEB, 7, "kubectl")
        await fleet.clock.sleep(40)
        assert told(fleet)[1]["surplus-replicas"] == "warn"
        await start(fleet, "sync")
        await ended(fleet)
        assert wanted(fleet) == [6, 7, 6]
        await fleet.stop()

    run_virtual(story())


def test_a_gitops_tool_that_starts_too_few_replicas_in_a_drained_cluster_changes_no_baseline() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await start(fleet, "drain", domain="region/west")
        await ended(fleet)
        fleet.clusters["west-1"].set_replicas(WEB, 2, "argocd-controller", whole_object=True)
        await fleet.until(lambda: "unclear-replicas" in conditions(fleet), seconds=60)
        await start(fleet, "failback", domain="region/west", overrides=["not-stable"])
        await ended(fleet)
        assert wanted(fleet) == [6, 6, 6]
        await fleet.until(lambda: "unclear-replicas" not in conditions(fleet), seconds=60)
        await fleet.stop()

    run_virtual(story())


def test_a_person_who_sets_our_number_again_before_any_inventory_sets_the_baseline() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await start(fleet, "drain", domain="region/west")
        await ended(fleet)
        assert wanted(fleet) == [9, 9, 0]
        for replicas in (10, 9):
            fleet.clusters["north-1"].set_replicas(WEB, replicas, "kubectl")
        await start(fleet, "failback", domain="region/west", overrides=["not-stable"])
        await ended(fleet)
        assert wanted(fleet) == [9, 6, 6]
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("kind", "after"), [("drain", [15, 9, 0]), ("failback", [15, 6, 6])])
def test_a_person_who_scales_up_during_a_run_keeps_that_number_and_the_run_ends(
    kind: str, after: list[int]
) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet(applications=(replace(policy().applications[0], floor=100),))
        await start(fleet, "drain", domain="region/west")
        if kind == "failback":
            await ended(fleet)
            await start(fleet, "failback", domain="region/west", overrides=["not-stable"])
        addresses = 2 if kind == "drain" else 3
        await fleet.until(lambda: len(fleet.addresses("example-test", NAME)) == addresses, seconds=60)
        assert not runs(fleet)[-1].state.final
        fleet.clusters["north-1"].set_replicas(WEB, 15, "kubectl")
        await ended(fleet)
        assert (runs(fleet)[-1].state, wanted(fleet)) == (RunState.DONE, after)
        await fleet.clock.sleep(40)
        assert told(fleet) == ("OK", {})
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("replicas", "warns"), [(1, True), (4, False)])
def test_a_failback_needs_an_override_after_a_baseline_was_lowered_far(replicas: int, warns: bool) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await start(fleet, "drain", domain="region/west")
        await ended(fleet)
        fleet.clusters["west-1"].set_replicas(WEB, replicas, "kubectl")
        await fleet.clock.sleep(15)
        if warns:
            with pytest.raises(Refused, match="only 1 of its usual 6 replicas"):
                await start(fleet, "failback", domain="region/west", overrides=["not-stable"])
        await start(
            fleet, "failback", domain="region/west", overrides=["not-stable", *["capacity-floor"] * warns]
        )
        notes = " ".join(runs(fleet)[-1].plan.applications[0].notes)
        assert (f"in west-1 was lowered from 6 to {replicas} replicas" in notes) == warns
        await fleet.stop()

    run_virtual(story())


def test_status_is_not_ok_after_a_drain_that_could_not_empty_its_cluster() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await start(fleet, "drain", domain="region/west")
        await fleet.until(lambda: len(fleet.addresses("example-test", NAME)) == 2, seconds=60)
        fleet.clusters["west-1"].set_replicas(WEB, 15, "kubectl")
        await fleet.until(lambda: "run-partial" in told(fleet)[1], seconds=300, step=0.5)
        assert (told(fleet)[0], wanted(fleet)[2]) == ("WARNING", 15)
        await fleet.stop()

    run_virtual(story())


def test_a_smoke_test_in_a_drained_cluster_and_a_sync_overload_nothing() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await start(fleet, "drain", domain="region/west")
        await ended(fleet)
        fleet.clusters["west-1"].set_replicas(WEB, 1, "kubectl")
        await fleet.until(lambda: "surplus-replicas" in conditions(fleet), seconds=120)
        await start(fleet, "sync")
        await ended(fleet)
        with pytest.raises(Refused, match="scale the workload to 6"):
            await start(fleet, "failback", domain="region/west", overrides=["not-stable"])
        fleet.clusters["west-1"].set_replicas(WEB, 6, "kubectl")
        await start(fleet, "failback", domain="region/west", overrides=["not-stable"])
        await ended(fleet)
        assert (wanted(fleet), len(fleet.addresses("example-test", NAME))) == ([6, 6, 6], 3)
        await fleet.stop()

    run_virtual(story())


def test_a_workload_that_is_deleted_during_a_move_and_restored_later_keeps_its_baseline() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await start(fleet, "drain", domain="region/west")
        await ended(fleet)
        backup = fleet.clusters["north-1"].workloads.pop(WEB)
        await start(fleet, "failback", domain="region/west", overrides=["not-stable"])
        await ended(fleet)
        fleet.clusters["north-1"].workloads[WEB] = backup
        await fleet.until(lambda: "surplus-replicas" in told(fleet)[1], seconds=120)
        await start(fleet, "sync")
        await ended(fleet)
        assert wanted(fleet) == [6, 6, 6]
        await fleet.stop()

    run_virtual(story())


def test_clients_do_not_wait_for_a_new_reading_of_replicas_that_are_ready() -> None:
    async def story() -> None:
        fleet = await a_fleet(on_shortage=OnShortage.PARTIAL)
        for cluster in fleet.clusters.values():
            cluster.ready_s = 1.0
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: wanted(fleet)[1:] == [9, 9], seconds=40)
        await fleet.until(lambda: fleet.controller.context.observed.ready_at("west-1", WEB) == 9, seconds=20)
        for port in fleet.controller.context.ports.clusters.values():
            port._latency_s = 4.0
        await fleet.until(lambda: runs(fleet)[-1].plan.run_kind.answers_loss, seconds=60)
        await fleet.until(lambda: len(fleet.addresses("example-test", NAME)) == 2, seconds=1)
        await fleet.stop()

    run_virtual(story())
