"""When holds begin and end. A delivery tool heals every count that its cluster does not hold, also right after each scale request."""

import asyncio
from collections.abc import Awaitable, Callable
from copy import deepcopy
from dataclasses import replace
from typing import Any

import pytest

from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.virtual import run_virtual
from failover.model.errors import Unavailable
from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.holds import HoldAbility, ReplicaHolds, hold_name
from failover.model.inventory import Autoscaler
from failover.model.policy import Writers
from tests.controller.test_baseline_copies import carry_out, lose_north, restore, wanted
from tests.controller.test_policy_behind import ask, conditions
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet, runs
from tests.support.drains import NORTH, SOUTH, WEST, started
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import FAST, WEB, policy

WORKING = ReplicaHolds(ability=HoldAbility.WORKS, resources=("deployments.apps",))
Git = dict[str, int]


class DeliveredCluster(InMemoryCluster):
    git: Git

    def heal(self) -> None:
        world = self._world
        if self.name in self.git and not world.holds.is_held(hold_name(WEB)):
            world.set_replicas(WEB, self.git[self.name], "argocd-controller", whole_object=True)

    async def scale(self, *request: Any) -> Any:
        state = await super().scale(*request)
        self.heal()
        return state

    async def change_holds(self, *request: Any, **names: Any) -> ReplicaHolds:
        holds = await super().change_holds(*request, **names)
        self.heal()
        return holds


def play(
    story: Callable[[FakeFleet, Git], Awaitable[None]], *, confirm_s: float = FAST.confirm_s, **changes: Any
) -> None:
    async def whole() -> None:
        usual = policy(timing=replace(FAST, confirm_s=confirm_s)).fleet
        clusters = tuple(replace(one, hold_replicas=True) for one in usual.clusters)
        fleet = await a_healthy_fleet(fleet=replace(usual, clusters=clusters), **changes)
        git: Git = dict.fromkeys(fleet.clusters, 6)
        for name, world in fleet.clusters.items():
            world.holds, port = WORKING, DeliveredCluster(world)
            port.git = git
            fleet.adapters[name] = fleet.controller.ports.clusters[name] = port
        await fleet.until(lambda: "holds-broken" not in conditions(fleet), seconds=30, step=1)
        await story(fleet, git)
        assert not [line for line in fleet.log.lines if " defect " in line]
        await fleet.stop()

    run_virtual(whole())


def holding(fleet: FakeFleet) -> list[str]:
    return [name for name, world in fleet.clusters.items() if world.holds.held]


async def released(fleet: FakeFleet) -> None:
    await fleet.until(lambda: not holding(fleet), seconds=120, step=1)
    await fleet.until(lambda: "replicas-held" not in conditions(fleet), seconds=30, step=1)


def test_holds_last_from_a_loss_to_the_failback_and_then_gits_new_count_applies() -> None:
    async def story(fleet: FakeFleet, git: Git) -> None:
        await lose_north(fleet)
        git[SOUTH] = 7
        assert "replicas-held" in conditions(fleet)
        fleet.revive_cluster(NORTH)
        fleet.clusters[WEST].holds = WORKING  # somebody has emptied the list
        await fleet.clock.sleep(60)
        assert (wanted(fleet), holding(fleet)) == ([6, 9, 9], [NORTH, SOUTH, WEST])
        await carry_out(fleet, kind="failback", domain="region/north")
        await released(fleet)
        await fleet.clock.sleep(15)
        assert (wanted(fleet), conditions(fleet)) == ([6, 7, 6], {})

    play(story)


@pytest.mark.parametrize("point", ["held", "scaled", "drained"])
def test_a_new_leader_keeps_the_holds_of_a_drain_and_ends_them(point: str) -> None:
    async def story(fleet: FakeFleet, git: Git) -> None:
        await started(fleet, "drain")
        reached = {
            "held": lambda: holding(fleet),
            "scaled": lambda: 9 in wanted(fleet),
            "drained": lambda: 0 in wanted(fleet),
        }
        await fleet.until(reached[point], seconds=120, step=0.002)
        await fleet.crash()
        fleet.boot()
        await fleet.until(lambda: runs(fleet) and runs(fleet)[0].state.final, seconds=300)
        await fleet.clock.sleep(20)
        assert wanted(fleet) == [0, 9, 9]
        await carry_out(fleet, kind="failback", domain="region/north")
        await fleet.crash()
        fleet.boot()
        await released(fleet)
        assert wanted(fleet) == [6, 6, 6]

    play(story)


def test_a_restored_journal_releases_nothing() -> None:
    async def story(fleet: FakeFleet, git: Git) -> None:
        backup = deepcopy(fleet.disk)
        await carry_out(fleet, kind="drain", domain="region/north")
        await fleet.clock.sleep(5)
        await restore(fleet, backup)
        await fleet.clock.sleep(20)
        assert wanted(fleet) == [0, 9, 9]

    play(story)


def test_prescaling_is_held_until_it_is_undone() -> None:
    async def story(fleet: FakeFleet, git: Git) -> None:
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: wanted(fleet) == [6, 9, 9], seconds=20)
        await fleet.clock.sleep(15)
        assert wanted(fleet) == [6, 9, 9]
        fleet.controller.decider._prescaling.kept_s = 10
        fleet.revive_cluster(NORTH)
        await released(fleet)
        assert wanted(fleet) == [6, 6, 6]

    play(story, confirm_s=60.0, guards=GuardSettings(add_replicas=AddReplicas.ON_SUSPICION))


@pytest.mark.parametrize("by_hand", [False, True])
def test_after_an_abort_only_the_changed_counts_stay_held_until_they_are_undone(*, by_hand: bool) -> None:
    async def story(fleet: FakeFleet, git: Git) -> None:
        run = await started(fleet, "drain")
        await fleet.until(lambda: wanted(fleet) == [6, 9, 9], seconds=20)
        await ask(fleet, "abort", run=run, reason="mistake")
        await fleet.clock.sleep(15)
        assert (wanted(fleet), holding(fleet)) == ([6, 9, 9], [SOUTH, WEST])
        if by_hand:
            for name in (SOUTH, WEST):
                fleet.clusters[name].set_replicas(WEB, 6, "kubectl")
        else:
            await carry_out(fleet, kind="sync", applications=["shop"])
        await released(fleet)

    play(story)


def test_an_autoscaler_is_held_with_its_workload() -> None:
    async def story(fleet: FakeFleet, git: Git) -> None:
        south = fleet.clusters[SOUTH]
        south.workloads[WEB].autoscaler = Autoscaler(
            name="scaler", min_replicas=2, max_replicas=7, resource_version="1"
        )
        await fleet.clock.sleep(15)
        await carry_out(fleet, kind="drain", domain="region/north")
        await fleet.clock.sleep(15)
        assert south.holds.held == (hold_name(WEB), hold_name(WEB, "scaler"))
        await carry_out(fleet, kind="failback", domain="region/north")
        await released(fleet)

    play(story)


def test_an_application_that_leaves_the_policy_is_released() -> None:
    async def story(fleet: FakeFleet, git: Git) -> None:
        await lose_north(fleet)
        await fleet.crash()
        fleet.policy = replace(fleet.policy, applications=())
        fleet.boot()
        await released(fleet)

    play(story)


def test_replacements_stay_held_with_a_warning_when_their_source_leaves_the_fleet() -> None:
    async def story(fleet: FakeFleet, git: Git) -> None:
        await lose_north(fleet)
        await fleet.crash()
        made, (shop,) = fleet.policy, fleet.policy.applications
        web = replace(shop.workloads[0], placement=shop.workloads[0].placement[1:])
        shop = replace(shop, workloads=(web,), dns=(replace(shop.dns[0], clusters=(SOUTH, WEST)),))
        fleet.policy = replace(
            made, applications=(shop,), fleet=replace(made.fleet, clusters=made.fleet.clusters[1:])
        )
        del fleet.clusters[NORTH]
        fleet.boot()
        await fleet.clock.sleep(60)
        assert wanted(fleet) == [9, 9]
        assert "holds-orphaned" in conditions(fleet)
        for name, world in fleet.clusters.items():
            git[name], world.holds = 9, WORKING
        await fleet.until(lambda: not conditions(fleet), seconds=30, step=1)
        await fleet.clock.sleep(15)
        assert not holding(fleet)

    play(story)


def test_a_cluster_cannot_leave_while_a_hold_keeps_a_single_writer_stopped() -> None:
    async def story(fleet: FakeFleet, git: Git) -> None:
        git |= {NORTH: 1, SOUTH: 0, WEST: 0}
        for port in fleet.adapters.values():
            port.heal()
        await fleet.clock.sleep(15)
        await carry_out(fleet, kind="drain", domain="region/north")
        await fleet.clock.sleep(15)
        assert (wanted(fleet)[0], sum(wanted(fleet))) == (0, 1)
        assert len((await ask(fleet, "leave", cluster=NORTH))["needed"]) == 1
        del git[NORTH]
        fleet.clusters[NORTH].holds = ReplicaHolds()
        await fleet.clock.sleep(15)
        assert not (await ask(fleet, "leave", cluster=NORTH))["needed"]

    (shop,) = policy().applications
    anywhere = tuple(replace(one, min_replicas=0) for one in shop.workloads[0].placement)
    web = replace(shop.workloads[0], writers=Writers.SINGLE, writers_said=True, placement=anywhere)
    play(story, applications=(replace(shop, workloads=(web,), dns=()),))


@pytest.mark.parametrize("hangs_s", [0, 30])
def test_a_failure_to_hold_is_reported_and_retried_and_stops_no_failover(hangs_s: float) -> None:
    async def fail(*_: Any, **__: Any) -> None:
        await asyncio.sleep(hangs_s)
        raise Unavailable("no answer", target=SOUTH)

    async def story(fleet: FakeFleet, git: Git) -> None:
        git.clear()
        fleet.adapters[SOUTH].change_holds = fail
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: wanted(fleet) == [6, 9, 9], seconds=15)
        await fleet.until(lambda: "holds.failed" in conditions(fleet), seconds=40, step=1)
        del fleet.adapters[SOUTH].change_holds
        await fleet.until(lambda: SOUTH in holding(fleet), seconds=60)

    play(story)


@pytest.mark.parametrize("ability", [HoldAbility.OFF, HoldAbility.BROKEN, HoldAbility.STALE])
def test_a_cluster_that_cannot_hold_is_reported(ability: HoldAbility) -> None:
    async def story(fleet: FakeFleet, git: Git) -> None:
        fleet.clusters[SOUTH].holds = ReplicaHolds(ability=ability)
        await fleet.until(lambda: "holds-broken" in conditions(fleet), seconds=30, step=1)

    play(story)
