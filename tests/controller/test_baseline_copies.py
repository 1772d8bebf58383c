"""The leader copies the baseline replicas into the clusters, and a restored or lost journal takes them from there."""

from typing import Any

import pytest

from failover.controller.storage.baseline_keeper import READ_EVERY_S
from failover.execution.journal.checkpoint import frozen, state_in, text_of
from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.fakes.store import StoreDisk
from failover.lab.virtual import run_virtual
from failover.model.baselines import parse_baseline_copy
from failover.model.errors import LocalFault, Refused
from failover.model.fence_copies import CopyKey
from failover.model.ids import ClusterName
from failover.model.inventory import Autoscaler
from failover.model.journal import BaselinesRecovered, RunState
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet, runs
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB

EVACUATED = {"north-1": (6, 6), "south-1": (6, 9), "west-1": (6, 9)}


def copied(fleet: FakeFleet, cluster: str) -> dict[str, tuple[int, int]] | None:
    """By cluster: the baseline and failover's number, as this cluster's copy has them. None without a valid copy."""
    copy = parse_baseline_copy(fleet.clusters[ClusterName(cluster)].copies[CopyKey.BASELINES])
    if copy is None:
        return None
    return {name: (row.replicas, row.set_to) for one in copy.workloads for name, row in one.clusters.items()}


def wanted(fleet: FakeFleet) -> list[int]:
    return [number for number, _ in fleet.replicas(WEB).values()]


def recoveries(fleet: FakeFleet) -> int:
    return sum(isinstance(line.entry, BaselinesRecovered) for line in fleet.disk.journal)


def offered(fleet: FakeFleet) -> set[str]:
    assert fleet.controller is not None
    return {one["command"] for one in fleet.controller.status()["differences"]}


async def lose_north(fleet: FakeFleet) -> None:
    fleet.kill_cluster("north-1")
    await fleet.until(lambda: runs(fleet) and runs(fleet)[-1].state is RunState.DONE, seconds=60)


async def carry_out(fleet: FakeFleet, **request: Any) -> None:
    assert fleet.controller is not None
    context = fleet.controller.context
    answer = await fleet.controller.command({**PERSON, "verb": "start", **request})
    await fleet.until(lambda: context.runs[answer["run"]].state.final, seconds=300)
    assert context.runs[answer["run"]].state is RunState.DONE


async def restore(fleet: FakeFleet, backup: StoreDisk) -> None:
    """A new controller starts from this store, and a person lets it act."""
    await fleet.crash()
    fleet.disk = backup
    controller = fleet.boot()
    await fleet.until(lambda: controller.acting and controller.context.doubt, seconds=60)
    await controller.command({**PERSON, "verb": "resume"})


def test_a_copy_exists_from_the_first_move_and_is_emptied_by_the_failback() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        assert [one.copies[CopyKey.BASELINES] for one in fleet.clusters.values()] == ["", "", ""]
        await lose_north(fleet)
        await fleet.until(lambda: copied(fleet, "south-1") == copied(fleet, "west-1") == EVACUATED, seconds=5)
        fleet.revive_cluster("north-1")
        await fleet.until(lambda: copied(fleet, "north-1") == EVACUATED, seconds=60)

        await fleet.crash()
        fleet.boot()
        await fleet.clock.sleep(90)
        await carry_out(fleet, kind="failback", domain="region/north")
        await fleet.until(lambda: all(copied(fleet, name) == {} for name in fleet.clusters), seconds=5)
        assert recoveries(fleet) == 0, "a journal that is whole takes nothing from a copy"
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("journal", ["restored", "lost"])
def test_the_baseline_of_a_lost_cluster_survives_the_journal_in_the_other_clusters(journal: str) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        backup = fleet.disk.copy() if journal == "restored" else StoreDisk()
        await lose_north(fleet)
        await fleet.until(lambda: copied(fleet, "west-1") == EVACUATED, seconds=5)
        await restore(fleet, backup)
        assert fleet.controller is not None
        state = fleet.controller.context.journal
        assert state_in(text_of(frozen(state))).folded == state.folded  # type: ignore[union-attr]
        await fleet.clock.sleep(60)
        assert wanted(fleet) == [6, 9, 9], "the lost replicas are not replaced a second time"

        await fleet.crash()
        fleet.boot()
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(70)
        await carry_out(fleet, kind="failback", domain="region/north")
        assert (wanted(fleet), len(fleet.addresses("example-test", NAME))) == ([6, 6, 6], 3)
        assert recoveries(fleet) == 1
        await fleet.until(lambda: copied(fleet, "west-1") == {} and not offered(fleet), seconds=30, step=1.0)
        await fleet.stop()

    run_virtual(story())


def settled(fleet: FakeFleet) -> list[int]:
    copy = parse_baseline_copy(fleet.clusters[ClusterName("west-1")].copies[CopyKey.BASELINES])
    return [row.replicas for one in copy.settled for row in one.clusters.values()] if copy else []


async def rebalance_from(fleet: FakeFleet, *counts: int) -> None:
    for world, count in zip(fleet.clusters.values(), counts, strict=True):
        world.add(WEB, count)
    await fleet.clock.sleep(30)
    await carry_out(fleet, kind="rebalance", applications=["shop"])
    await fleet.until(lambda: settled(fleet) == wanted(fleet), seconds=5)


@pytest.mark.parametrize("journal", ["restored", "lost"])
def test_a_cluster_that_a_lost_rebalancing_grew_is_replaced_in_full(journal: str) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        backup = fleet.disk.copy() if journal == "restored" else StoreDisk()
        await rebalance_from(fleet, 6, 9, 9)
        assert wanted(fleet) == [8, 8, 8]
        fleet.kill_cluster("north-1")
        await restore(fleet, backup)
        await fleet.until(lambda: wanted(fleet) == [8, 12, 12], seconds=120, step=1.0)
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(100)
        await carry_out(fleet, kind="failback", domain="region/north")
        assert wanted(fleet) == [8, 8, 8]
        await fleet.stop()

    run_virtual(story())


def test_settled_counts_leave_the_copy_once_a_person_scales() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await rebalance_from(fleet, 6, 9, 9)
        await fleet.clock.sleep(30)
        fleet.clusters[ClusterName("north-1")].add(WEB, 10)
        await fleet.until(lambda: not settled(fleet), seconds=150, step=1.0)
        await fleet.stop()

    run_virtual(story())


def test_a_copy_alone_proves_that_the_journal_was_restored() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        backup = fleet.disk.copy()
        await lose_north(fleet)
        await fleet.until(lambda: copied(fleet, "west-1") == EVACUATED, seconds=5)
        await fleet.crash()
        fleet.disk = backup
        controller = fleet.boot()
        controller.journal_heads.hear = lambda report: None  # type: ignore[method-assign]
        await fleet.until(lambda: controller.context.doubt, seconds=60)
        assert "backup of the replica counts" in controller.context.doubt
        await fleet.clock.sleep(90)
        assert not runs(fleet)
        await controller.command({**PERSON, "verb": "resume"})

        await fleet.crash()
        controller = fleet.boot()
        await fleet.clock.sleep(60)
        assert (controller.acting, controller.context.doubt) == (True, "")
        await fleet.stop()

    run_virtual(story())


def test_an_autoscaler_gets_its_former_limits_back_after_a_restore() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        workloads = [one.workloads[WEB] for one in fleet.clusters.values()]
        for one in workloads:
            one.autoscaler = Autoscaler(name="web", min_replicas=2, max_replicas=8, resource_version="1")

        def limits() -> set[tuple[int, int]]:
            return {
                (scaler.min_replicas, scaler.max_replicas) for one in workloads if (scaler := one.autoscaler)
            }

        await fleet.clock.sleep(30)
        backup = fleet.disk.copy()
        await lose_north(fleet)
        assert limits() != {(2, 8)}
        fleet.revive_cluster("north-1")
        await fleet.until(lambda: copied(fleet, "north-1"), seconds=60)
        await restore(fleet, backup)
        await fleet.clock.sleep(60)
        await carry_out(fleet, kind="sync", applications=["shop"])
        assert limits() == {(2, 8)}
        await fleet.stop()

    run_virtual(story())


def test_a_single_writer_whose_drain_was_lost_is_offered_a_failback() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        for name, world in fleet.clusters.items():
            world.add(WEB, int(name == "north-1"), single_writer=True)
        await fleet.clock.sleep(30)
        backup = fleet.disk.copy()
        await carry_out(fleet, kind="drain", domain="region/north", overrides=["starts-empty"])
        assert wanted(fleet)[0] == 0
        await fleet.until(lambda: (copied(fleet, "west-1") or {}).get("north-1") == (1, 0), seconds=5)
        await restore(fleet, backup)
        await fleet.until(lambda: "failover failback cluster/north-1" in offered(fleet), seconds=60, step=1.0)
        await fleet.clock.sleep(60)
        await carry_out(fleet, kind="failback", domain="cluster/north-1", overrides=["starts-empty"])
        assert wanted(fleet) == [1, 0, 0]
        await fleet.stop()

    run_virtual(story())


def test_a_rebalancing_waits_until_a_person_has_refilled_a_cluster_whose_drain_was_lost() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        backup = fleet.disk.copy()
        await carry_out(fleet, kind="drain", domain="region/north")
        await fleet.until(lambda: (copied(fleet, "west-1") or {}).get("north-1") == (6, 0), seconds=5)
        await restore(fleet, backup)
        await fleet.clock.sleep(40)
        with pytest.raises(Refused, match=r"north-1 was emptied .*`failover sync shop`"):
            await carry_out(fleet, kind="rebalance", applications=["shop"])
        await carry_out(fleet, kind="sync", applications=["shop"])
        assert (wanted(fleet), len(fleet.addresses("example-test", NAME))) == ([6, 6, 6], 3)
        await fleet.stop()

    run_virtual(story())


def test_an_edited_copy_is_ignored_and_replaced() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await lose_north(fleet)
        await fleet.until(lambda: copied(fleet, "west-1") == EVACUATED, seconds=5)
        west = fleet.clusters[ClusterName("west-1")]
        west.copies[CopyKey.BASELINES] = (
            west.copies[CopyKey.BASELINES]
            .replace('"replicas":6', '"replicas":1')
            .replace('"head":', '"head":9')
        )
        await fleet.until(lambda: copied(fleet, "west-1") == EVACUATED, seconds=READ_EVERY_S + 5, step=1.0)
        assert recoveries(fleet) == 0
        assert sum("west-1 is damaged" in line for line in fleet.log.lines) == 1
        await fleet.stop()

    run_virtual(story())


def test_no_run_waits_for_a_copy_and_a_refusal_is_logged_once() -> None:
    class Silent(InMemoryCluster):
        async def write_copy(self, *arguments: Any, **options: Any) -> None:
            await self._world.clock.sleep(3600)

    class Forbidding(InMemoryCluster):
        async def write_copy(self, *arguments: Any, **options: Any) -> None:
            raise LocalFault("403 Forbidden", target=self.name)

    async def story() -> None:
        fleet = await a_healthy_fleet()
        await fleet.crash()
        south, west = ClusterName("south-1"), ClusterName("west-1")
        fleet.adapters = {south: Silent(fleet.clusters[south]), west: Forbidding(fleet.clusters[west])}
        controller = fleet.boot()
        await fleet.until(lambda: controller.acting, seconds=60)
        await fleet.clock.sleep(60)
        await lose_north(fleet)
        await fleet.clock.sleep(30)
        assert (wanted(fleet), copied(fleet, south), copied(fleet, west)) == ([6, 9, 9], None, None)
        (logged,) = (line for line in fleet.log.lines if "baselines.trouble" in line and "west-1" in line)
        assert "403 Forbidden" in logged
        await fleet.stop()

    run_virtual(story())
