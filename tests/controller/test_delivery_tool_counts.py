"""A delivery tool that restores or repeats a replica count has not chosen a new one. The fakes are the witnesses."""

from dataclasses import replace

import pytest

from failover.lab.fakes.workloads import HPA_CONTROLLER
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.errors import Refused
from failover.model.inventory import Autoscaler
from failover.model.policy import Mode, OnShortage, PlacementRule, Workload, WorkloadRef
from failover.model.records import RecordSet, RecordType
from tests.controller.test_intended_state import ended, start, told, wanted
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.controller.test_status_document import shown
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, SLOW_PROBES, WEB, policy

NORTH, SOUTH, WEST = "north-1", "south-1", "west-1"
API = replace(WEB, name="api")
ARGO = "argocd-controller"
LIMITS = Autoscaler(name="web", min_replicas=2, max_replicas=8, resource_version="1", managers=(ARGO,))


async def delivered(
    *counts: int,
    refs: tuple[WorkloadRef, ...] = (WEB,),
    mode: Mode = Mode.RECOMMEND,
    autoscaler: Autoscaler | None = None,
    dead: bool = False,
    on_shortage: OnShortage = OnShortage.PARTIAL,
) -> FakeFleet:
    """A fleet whose first clusters have these replicas. If north is `dead`, no controller has ever read it."""
    made = policy(mode=mode, timing=SLOW_PROBES)
    entries, (shop,) = made.fleet.clusters[: len(counts)], made.applications
    rules = tuple(PlacementRule(cluster=one.name) for one in entries)
    shop = replace(
        shop,
        together=True,
        on_shortage=on_shortage,
        workloads=tuple(Workload(ref=ref, placement=rules) for ref in refs),
        dns=(replace(shop.dns[0], clusters=tuple(one.name for one in entries)),),
    )
    fleet = FakeFleet(replace(made, applications=(shop,)), VirtualClock(), seed=1)
    for world, count in zip(fleet.clusters.values(), (*counts, 0), strict=False):
        for ref in refs:
            world.add(ref, count)
            world.workloads[ref].managers, world.workloads[ref].autoscaler = (ARGO,), autoscaler
    addresses = tuple(one.ipv4[0] for one, count in zip(entries, counts, strict=True) if count)
    fleet.zones["example-test"].set_records(
        RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=addresses)
    )
    if dead:
        fleet.kill_cluster(NORTH)
    fleet.boot()
    fleet.start_vantages()
    await fleet.clock.sleep(60)
    return fleet


async def lose_north(fleet: FakeFleet) -> None:
    fleet.kill_cluster(NORTH)
    await fleet.clock.sleep(30)
    if not runs(fleet):
        await start(fleet, "evacuation", domain="region/north")
    await ended(fleet)


async def fail_back(fleet: FakeFleet) -> None:
    fleet.revive_cluster(NORTH)
    await fleet.clock.sleep(60)
    await start(fleet, "failback", domain="region/north")
    await ended(fleet)
    assert not fleet.controller.context.history.moves.records, "nothing is left to restore"


def apply(fleet: FakeFleet, cluster: str, replicas: int, manager: str = ARGO) -> None:
    """The manager becomes the only owner even of the same number, as after a scale to 0, or under a hold."""
    world = fleet.clusters[cluster]
    for ref, workload in world.workloads.items():
        world.set_replicas(ref, replicas, manager, whole_object=True)
        workload.managers, workload.version = (manager,), workload.version + 1


def apply_limits(fleet: FakeFleet, cluster: str, least: int, most: int) -> None:
    workload = fleet.clusters[cluster].workloads[WEB]
    version = str(int(workload.autoscaler.resource_version) + 1)
    workload.autoscaler = replace(LIMITS, min_replicas=least, max_replicas=most, resource_version=version)
    fleet.clusters[cluster].set_replicas(WEB, min(workload.wanted, most), HPA_CONTROLLER)


def limits(fleet: FakeFleet, cluster: str) -> tuple[int, int]:
    found = fleet.clusters[cluster].workloads[WEB].autoscaler
    return found.min_replicas, found.max_replicas


async def counted(fleet: FakeFleet) -> tuple[int, int]:
    """The ready and the needed replicas in the status table, after the next inventories."""
    await fleet.clock.sleep(30)
    (shop,) = fleet.controller.status()["applications"]
    return shop["ready"], shop["wanted"]


@pytest.mark.parametrize(
    ("counts", "moved", "tool"), [((6, 6, 6), 9, ARGO), ((6, 0), 6, "kustomize-controller")]
)
def test_reverted_replicas_are_missing_until_a_sync(counts: tuple[int, ...], moved: int, tool: str) -> None:
    async def story() -> None:
        fleet, total = await delivered(*counts, refs=(WEB, API)), 2 * sum(counts)
        await lose_north(fleet)
        apply(fleet, SOUTH, counts[1], tool)
        assert await counted(fleet) == (total - 2 * (moved - counts[1]), total)
        assert "too-few-replicas" in told(fleet)[1]
        assert "failover sync shop" in shown(fleet.controller, wide=False)
        await start(fleet, "sync")
        assert await counted(fleet) == (total, total)
        assert fleet.replicas(WEB)[SOUTH] == fleet.replicas(API)[SOUTH] == (moved, moved)
        await fail_back(fleet)
        assert tuple(wanted(fleet)[: len(counts)]) == counts
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("replicas", "manager", "during", "after"),
    [(9, ARGO, 9, 6), (6, "helm", 9, 6), (7, ARGO, 7, 7), (6, "kubectl", 6, 6)],
    ids=["repeated", "restored", "changed in Git", "scaled by a person"],
)
def test_automation_keeps_only_a_chosen_count(replicas: int, manager: str, during: int, after: int) -> None:
    async def story() -> None:
        fleet = await delivered(6, 6, 6, mode=Mode.AUTO)
        await lose_north(fleet)
        apply(fleet, SOUTH, replicas, manager)
        assert await counted(fleet) == (9 + during, 9 + during)
        assert wanted(fleet) == [6, during, 9]
        await fail_back(fleet)
        assert wanted(fleet) == [6, after, 6]
        await fleet.stop()

    run_virtual(story())


def test_a_count_that_git_changes_in_the_lost_cluster_or_after_the_failback_stays() -> None:
    async def story() -> None:
        fleet = await delivered(6, 6, 6)
        await lose_north(fleet)
        apply(fleet, NORTH, 5)
        await fail_back(fleet)
        assert wanted(fleet) == [5, 6, 6]
        apply(fleet, SOUTH, 7)
        assert await counted(fleet) == (18, 18)
        assert "reverted" not in shown(fleet.controller)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("usual", [6, 0], ids=["active", "standby"])
@pytest.mark.parametrize("case", ["repeated", "restored", "restored and synced", "changed in Git"])
def test_an_autoscaler_ends_with_the_limits_in_git(case: str, usual: int) -> None:
    async def story() -> None:
        fleet = await delivered(6, usual, autoscaler=LIMITS)
        await lose_north(fleet)
        raised, in_git = limits(fleet, SOUTH), (3, 10) if case == "changed in Git" else (2, 8)
        assert raised[0] == 6 + usual
        apply_limits(fleet, SOUTH, *(raised if case == "repeated" else in_git))
        if case != "repeated" and not usual:
            fleet.clusters[SOUTH].set_replicas(WEB, 4, HPA_CONTROLLER)
        ready, needed = await counted(fleet)
        assert (ready < needed == 6 + usual) == case.startswith("restored")
        if case == "restored and synced":
            await start(fleet, "sync")
            await ended(fleet)
            assert limits(fleet, SOUTH) == raised
        await fail_back(fleet)
        assert limits(fleet, SOUTH) == in_git
        assert bool(wanted(fleet)[1]) == bool(usual)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("usual", "ready_s"), [(6, 1), (0, 20)], ids=["after each run", "during each run"])
def test_automation_slows_down_against_self_heal_and_status_names_the_cause(usual: int, ready_s: int) -> None:
    async def story() -> None:
        fleet = await delivered(6, usual, mode=Mode.AUTO)
        fleet.clusters[SOUTH].ready_s = ready_s
        fleet.kill_cluster(NORTH)
        for _ in range(40):
            await fleet.clock.sleep(5)
            apply(fleet, SOUTH, usual)
        assert 3 <= len(runs(fleet)) <= 7
        await fleet.until(
            lambda: "a delivery tool removed" in shown(fleet.controller, wide=False), seconds=30, step=5
        )
        screen = shown(fleet.controller, wide=False)
        assert f" {usual}/{6 + usual} " in screen
        assert ("failover sync shop" if usual else "failover evacuate region/north") in screen
        assert "south-1 and the wait" not in shown(fleet.controller)
        await fleet.until(lambda: fleet.replicas(WEB)[SOUTH][1] == 6 + usual, seconds=300, step=5)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("on_shortage", [OnShortage.PARTIAL, OnShortage.HOLD])
def test_a_person_starts_the_standby_of_a_cluster_that_was_never_read(on_shortage: OnShortage) -> None:
    async def story() -> None:
        fleet = await delivered(6, 0, refs=(WEB, API), dead=True, on_shortage=on_shortage)
        if holds := on_shortage is OnShortage.HOLD:
            with pytest.raises(Refused, match="capacity-floor"):
                await start(fleet, "evacuation", domain="region/north")
        await start(fleet, "evacuation", domain="region/north", overrides=["capacity-floor"] * holds)
        await ended(fleet)
        assert fleet.addresses("example-test", NAME) == ("198.51.100.21",)
        assert fleet.replicas(WEB)[SOUTH] == fleet.replicas(API)[SOUTH] == (1, 1)
        assert not (await start(fleet, "sync")).get("run")
        await fail_back(fleet)
        assert wanted(fleet) == [6, 0, 0]
        await fleet.stop()

    run_virtual(story())
