"""An application selects its namespace, and workloads come and go before, during and after an outage."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.schedule.jobs import check_survivability
from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.fakes.cluster_world import ClusterWorld
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.errors import Refused
from failover.model.ids import DomainKind
from failover.model.inventory import Autoscaler
from failover.model.labels import LabelRequirement
from failover.model.listings import WorkloadListing
from failover.model.observation import Outcome
from failover.model.policy import DataProbe, Mode, PlacementRule, Workload, WorkloadRef, WorkloadSelector
from failover.model.records import RecordSet, RecordType
from failover.model.replicas import ReplicaMode
from failover.model.timing import Timing
from failover.status.condition import Severity
from failover.status.conditions import is_healthy
from tests.controller.test_policy_behind import NORTH, SOUTH, ask, conditions
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, SLOW_PROBES, WEB, policy

API, WEB_2 = replace(WEB, name="api"), replace(WEB, name="web-v2")
OPT_OUT = LabelRequirement(key="unprotected", negated=True)
Story = Callable[[FakeFleet], Awaitable[None]]


def play(
    story: Story, *, active: bool = False, each: bool = False, timing: Timing = SLOW_PROBES, **changes: Any
) -> None:
    """`web` runs 4 replicas in north. South is a standby at 0, or `active` with 4."""
    (usual,) = policy().applications
    template = Workload(
        ref=replace(WEB, name=""),
        placement=(PlacementRule(cluster=NORTH), PlacementRule(cluster=SOUTH, group=int(not active))),
        replicas=ReplicaMode.EACH if each else None,
        by_selector=True,
    )
    dns = (replace(usual.dns[0], clusters=(NORTH, SOUTH)),)
    shop = replace(
        usual,
        workloads=(),
        selectors=(WorkloadSelector(template=template, labels=(OPT_OUT,)),),
        dns=dns,
        **changes,
    )

    async def whole() -> None:
        fleet = FakeFleet(policy(timing=timing, applications=(shop,)), VirtualClock(), seed=1)
        deliver(fleet, WEB, 4, 4 * active)
        values = tuple(fleet.policy.fleet.cluster(one).ipv4[0] for one in (NORTH, SOUTH)[: 1 + active])
        (zone,) = fleet.zones.values()
        zone.set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=values))
        fleet.boot()
        fleet.start_vantages()
        await fleet.clock.sleep(70)
        assert is_healthy(conditions(fleet).values()), conditions(fleet)
        await story(fleet)
        assert not [line for line in fleet.log.lines if " defect " in line]
        await fleet.stop()

    run_virtual(whole())


def deliver(fleet: FakeFleet, ref: WorkloadRef, north: int | None, south: int | None, **more: bool) -> None:
    for name, replicas in ((NORTH, north), (SOUTH, south)):
        if replicas is not None:
            fleet.clusters[name].add(ref, replicas, **more)


def ready(fleet: FakeFleet, ref: WorkloadRef) -> tuple[int | None, ...]:
    return tuple(fleet.replicas(ref).get(name, (0, None))[1] for name in (NORTH, SOUTH))


def published(fleet: FakeFleet) -> list[str]:
    found = fleet.addresses("example-test", NAME)
    return [one.name for one in fleet.policy.fleet.clusters if one.ipv4[0] in found]


async def settle(fleet: FakeFleet) -> None:
    await fleet.until(
        lambda: runs(fleet) and all(one.state.final for one in runs(fleet)), seconds=900, step=1
    )
    await fleet.clock.sleep(15)


async def lose_north(fleet: FakeFleet) -> None:
    fleet.kill_cluster(NORTH)
    await settle(fleet)
    assert published(fleet) == [SOUTH]


async def fail_back(fleet: FakeFleet) -> None:
    fleet.revive_cluster(NORTH)
    await fleet.clock.sleep(120)
    await ask(fleet, "start", kind="failback", domain="region/north", reason="it is back")
    await settle(fleet)
    assert NORTH in published(fleet)
    assert is_healthy(conditions(fleet).values()), conditions(fleet)


def test_a_new_and_a_renamed_workload_fail_over_even_after_a_restart_without_their_cluster() -> None:
    async def story(fleet: FakeFleet) -> None:
        assert fleet.controller is not None
        probes = fleet.controller.definitions
        deliver(fleet, API, 2, 0)
        deliver(fleet, WEB_2, 4, 0)
        delete_web(fleet, NORTH, SOUTH)
        for _ in range(10):
            await fleet.clock.sleep(4)
            assert fleet.controller.context.judgement.warm_up is None
        assert fleet.controller.definitions is probes
        assert is_healthy(conditions(fleet).values())
        await fleet.crash()
        fleet.kill_cluster(NORTH)
        fleet.boot()
        await lose_north(fleet)
        assert (ready(fleet, API)[1], ready(fleet, WEB_2)[1]) == (2, 4)

    play(story)


def delete_web(fleet: FakeFleet, *clusters: Any) -> None:
    for name in clusters:
        del fleet.clusters[name].workloads[WEB]


@pytest.mark.parametrize("changes", [{}, {"together": True}, {"each": True}], ids=str)
def test_a_workload_that_appears_in_the_serving_standby_is_started_and_fails_back(changes: Any) -> None:
    async def story(fleet: FakeFleet) -> None:
        await lose_north(fleet)
        deliver(fleet, API, None, 0)
        await fleet.until(lambda: ready(fleet, API)[1] == 1, seconds=45, step=1)
        deliver(fleet, API, 3, None)
        await fail_back(fleet)
        assert (ready(fleet, API), ready(fleet, WEB)) == ((3, 0), (4, 0))

    play(story, **changes)


@pytest.mark.parametrize(("active", "pruned_after_s"), [(False, 0), (False, 60), (True, 0)])
def test_a_workload_that_is_renamed_during_the_outage_gets_the_old_count(
    active: bool, pruned_after_s: int
) -> None:
    async def story(fleet: FakeFleet) -> None:
        await lose_north(fleet)
        deliver(fleet, WEB_2, None, 4 * active)
        await fleet.clock.sleep(pruned_after_s)
        delete_web(fleet, SOUTH)
        await fleet.until(lambda: ready(fleet, WEB_2)[1] == 4 + 4 * active, seconds=45, step=1)
        await fleet.crash()
        controller = fleet.boot()
        await fleet.clock.sleep(60)
        assert not controller.status()["differences"]
        delete_web(fleet, NORTH)
        deliver(fleet, WEB_2, 4, None)
        await fail_back(fleet)
        assert ready(fleet, WEB_2) == (4, 4 * active)
        assert not controller.context.history.moves.records

    play(story, active=active)


@pytest.mark.parametrize("together", [False, True])
def test_a_failback_waits_until_the_cluster_has_the_new_workload(together: bool) -> None:
    async def story(fleet: FakeFleet) -> None:
        await lose_north(fleet)
        deliver(fleet, API, None, 0)
        await fleet.clock.sleep(45)
        with pytest.raises(Refused, match=r"shop/api.*let your delivery tool"):
            await fail_back(fleet)
        deliver(fleet, API, 2, None)
        await fail_back(fleet)
        assert ready(fleet, API) == (2, 0)

    play(story, together=together)


@pytest.mark.parametrize(("kind", "autoscaled"), [("evacuation", False), ("drain", False), ("drain", True)])
def test_after_a_move_by_hand_a_page_gives_the_command_that_starts_it(kind: str, autoscaled: bool) -> None:
    async def story(fleet: FakeFleet) -> None:
        if kind == "evacuation":
            fleet.kill_cluster(NORTH)
            await fleet.clock.sleep(60)
        await ask(fleet, "start", kind=kind, domain="region/north", reason="by hand")
        await settle(fleet)
        deliver(fleet, API, 2, 0)
        for name in (NORTH, SOUTH) if autoscaled else ():
            scaler = Autoscaler(name="api", min_replicas=2, max_replicas=9, resource_version="1")
            fleet.clusters[name].workloads[API].autoscaler = scaler

        def pages() -> list[str]:
            return [
                each
                for one in conditions(fleet).values()
                if one.severity is Severity.PAGE
                for each in one.commands
            ]

        for _ in range(9):
            pages()
            await fleet.clock.sleep(10)
        assert ready(fleet, API)[1] == 0
        assert "failover sync shop" in pages()
        await ask(fleet, "start", kind="sync", applications=["shop"], reason="paged")
        await settle(fleet)
        assert ready(fleet, API)[1] == (2 if kind == "drain" else 1)
        assert not pages()
        await fail_back(fleet)
        assert ready(fleet, API) == (2, 0)

    play(story, mode=Mode.RECOMMEND)


def test_a_cluster_that_lost_only_its_ingress_shows_the_count_of_a_new_workload() -> None:
    async def story(fleet: FakeFleet) -> None:
        fleet.paths.kill(NORTH)
        await settle(fleet)
        deliver(fleet, API, 3, 0)
        await fleet.until(lambda: ready(fleet, API)[1] == 3, seconds=45, step=1)

    play(story)


@pytest.mark.parametrize("single", [False, True])
def test_neither_a_new_single_writer_nor_what_an_active_cluster_keeps_off_is_started(single: bool) -> None:
    async def story(fleet: FakeFleet) -> None:
        await lose_north(fleet)
        deliver(fleet, API, None, 0, single_writer=single)
        await fleet.clock.sleep(90)
        assert ready(fleet, API)[1] == 0
        if single:
            assert conditions(fleet)["refused"].severity is Severity.PAGE
            request = {"domain": "region/north", "overrides": ["single-writer"], "reason": "it is off"}
            await ask(fleet, "start", kind="evacuation", **request)
            await settle(fleet)
            assert ready(fleet, API)[1] == 1

    play(story, active=not single)


@pytest.mark.parametrize("kind", ["loss", "drain"])
def test_an_open_run_goes_on_while_workloads_come_and_go(kind: str) -> None:
    async def story(fleet: FakeFleet) -> None:
        fleet.clusters[SOUTH].ready_s = 40
        deliver(fleet, WEB_2, 0, 0)
        if kind == "loss":
            fleet.kill_cluster(NORTH)
        else:
            await ask(fleet, "start", kind=kind, domain="region/north", reason="upgrade")
        await fleet.until(lambda: runs(fleet), seconds=90, step=1)
        deliver(fleet, API, 2, 0)
        for name in (NORTH, SOUTH):
            del fleet.clusters[name].workloads[WEB_2]
        await settle(fleet)
        assert (runs(fleet)[0].state, published(fleet)) == ("done", [SOUTH]), "\n".join(fleet.log.lines[-12:])

    play(story)


@pytest.mark.parametrize("together", [False, True])
def test_a_workload_in_one_cluster_is_named_and_does_not_keep_clients_in_the_lost_one(together: bool) -> None:
    async def story(fleet: FakeFleet) -> None:
        assert (await ask(fleet, "survivability"))["holds"]
        deliver(fleet, API, 3, None)
        await fleet.clock.sleep(30)
        found = await ask(fleet, "survivability")
        assert not found["holds"]
        assert str(API) in str(found)
        await lose_north(fleet)
        assert "run-partial" in conditions(fleet)

    play(story, together=together, survives=DomainKind.REGION)


def test_a_namespace_that_cannot_be_listed_keeps_its_workloads() -> None:
    async def refused(kinds: Sequence[WorkloadRef]) -> tuple[WorkloadListing, ...]:
        return (WorkloadListing(object_kind="Deployment", namespace=WEB.namespace, error="forbidden"),)

    async def story(fleet: FakeFleet) -> None:
        assert fleet.controller is not None
        for port in fleet.controller.ports.clusters.values():
            port.list_workloads = refused  # type: ignore[method-assign]
        await fleet.clock.sleep(30)
        assert "selection-incomplete" in conditions(fleet)
        await lose_north(fleet)
        assert ready(fleet, WEB)[1] == 4

    play(story)


def test_a_selector_that_finds_nothing_warns_and_sends_no_client_to_the_standby() -> None:
    async def story(fleet: FakeFleet) -> None:
        delete_web(fleet, NORTH, SOUTH)
        await fleet.clock.sleep(30)
        assert "selection-incomplete" in conditions(fleet)
        assert not (await ask(fleet, "survivability"))["holds"]
        with pytest.raises(Refused):
            await ask(fleet, "start", kind="drain", domain="region/north", reason="upgrade")
        assert published(fleet) == [NORTH]

    play(story, survives=DomainKind.REGION)


def test_a_drained_workload_that_loses_its_label_is_still_failed_back() -> None:
    async def story(fleet: FakeFleet) -> None:
        deliver(fleet, API, 2, 0)
        await fleet.clock.sleep(30)
        await ask(fleet, "start", kind="drain", domain="region/north", reason="upgrade")
        await settle(fleet)
        for name in (NORTH, SOUTH):
            fleet.clusters[name].workloads[API].labels = ((OPT_OUT.key, "yes"),)
        await fail_back(fleet)
        assert ready(fleet, API) == (2, 0)
        assert "workload-unlisted" in conditions(fleet)

    play(story)


def test_a_workload_that_is_deleted_while_the_run_waits_for_it_keeps_no_client_waiting() -> None:
    async def story(fleet: FakeFleet) -> None:
        deliver(fleet, API, 2, 0)
        await fleet.clock.sleep(30)
        fleet.clusters[SOUTH].ready_s = 30
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: fleet.replicas(API)[SOUTH][0], seconds=90, step=1)
        del fleet.clusters[SOUTH].workloads[API]
        await fleet.until(lambda: published(fleet) == [SOUTH], seconds=75, step=1)

    play(story)


def test_a_new_leader_that_could_not_read_the_lost_cluster_takes_the_stored_list() -> None:
    async def story(fleet: FakeFleet) -> None:
        leader, task = fleet.controller, fleet._task
        unreachable = ClusterWorld(NORTH, fleet.clock)
        unreachable.faults.down = True
        fleet.adapters[NORTH] = InMemoryCluster(unreachable)
        standby = fleet.boot(), fleet._task
        fleet.controller, fleet._task = leader, task
        deliver(fleet, API, 3, 0)
        await fleet.clock.sleep(45)
        await fleet.crash()
        fleet.controller, fleet._task = standby
        await lose_north(fleet)
        assert ready(fleet, API)[1] == 3

    play(story)


@pytest.mark.parametrize("scaled", [False, True])
def test_a_workload_that_is_renamed_between_the_loss_and_the_move_serves(scaled: bool) -> None:
    async def story(fleet: FakeFleet) -> None:
        fleet.clusters[SOUTH].ready_s = 20
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: not scaled or fleet.replicas(WEB)[SOUTH][0], seconds=90, step=1)
        delete_web(fleet, SOUTH)
        deliver(fleet, WEB_2, None, 0)
        await fleet.until(lambda: published(fleet) == [SOUTH], seconds=100, step=1)
        await fleet.until(lambda: ready(fleet, WEB_2)[1] == 4, seconds=30, step=1)

    play(story)


def test_only_the_workload_with_its_image_gets_the_count_of_a_deleted_one() -> None:
    async def story(fleet: FakeFleet) -> None:
        sidecar = ("proxy", "envoy:1")
        for name in (NORTH, SOUTH):
            fleet.clusters[name].workloads[WEB].images = (("main", "web:1"), sidecar)
        await fleet.clock.sleep(30)
        await lose_north(fleet)
        await fleet.crash()
        fleet.boot()
        await fleet.clock.sleep(120)
        delete_web(fleet, SOUTH)
        for ref, image in ((API, "web:2"), (WEB_2, "reviews:2")):
            fleet.clusters[SOUTH].add(ref, 0).images = (("main", image), sidecar)
        await fleet.clock.sleep(45)
        assert (ready(fleet, API)[1], ready(fleet, WEB_2)[1]) == (4, 1)
        assert conditions(fleet)["loss"].summary.endswith("was evacuated 3 min ago")

    play(story)


@pytest.mark.parametrize("helps", [True, False])
def test_nobody_is_asked_to_move_an_application_while_its_new_workload_starts(helps: bool) -> None:
    async def story(fleet: FakeFleet) -> None:
        assert fleet.controller is not None
        await lose_north(fleet)
        fleet.clusters[SOUTH].ready_s = 80
        deliver(fleet, API, None, 0)
        fleet.paths.applications["shop", SOUTH] = Outcome.SERVER_ERROR
        await fleet.until(lambda: ready(fleet, API)[1], seconds=150, step=1)
        assert "no-target" in str(fleet.controller.status()["refusals"])
        assert conditions(fleet)["loss"].severity is Severity.PAGE
        if helps:
            fleet.paths.applications.clear()
        await fleet.clock.sleep(50)
        assert any("rule `no-target`" in line for line in fleet.log.lines) is not helps

    play(story, data_probe=DataProbe(path="/healthz"))


def test_a_survivability_result_from_before_the_failback_says_so() -> None:
    async def story(fleet: FakeFleet) -> None:
        assert fleet.controller is not None
        await lose_north(fleet)
        await check_survivability(fleet.controller.context)
        assert conditions(fleet)["promise"].sentence.startswith("shop ")
        await fail_back(fleet)
        assert conditions(fleet)["promise"].sentence.startswith("As checked before the failback: shop ")

    play(story, survives=DomainKind.REGION)


def test_a_new_workload_in_the_serving_standby_waits_for_no_inventory() -> None:
    async def story(fleet: FakeFleet) -> None:
        await lose_north(fleet)
        assert fleet.controller is not None
        observed, since = fleet.controller.context.observed, fleet.clock.now().mono
        await fleet.until(lambda: observed.read_at[SOUTH] > since, seconds=40)
        fleet.clusters[SOUTH].ready_s = 30
        deliver(fleet, API, None, 0)
        fleet.paths.applications["shop", SOUTH] = Outcome.SERVER_ERROR
        await fleet.until(lambda: fleet.replicas(API)[SOUTH][0], seconds=4)
        await fleet.until(lambda: ready(fleet, API)[1], seconds=40)
        fleet.paths.applications.clear()
        await settle(fleet)
        assert not [line for line in fleet.log.lines if "rule `no-target`" in line]

    timing = replace(
        SLOW_PROBES, interval_s=2.0, confirm_s=2.0, inventory_interval_s=30, inventory_max_age_s=90
    )
    play(story, timing=timing, data_probe=DataProbe(path="/healthz"))


def test_status_knows_what_the_lost_cluster_ran_after_all_workloads_were_renamed() -> None:
    async def story(fleet: FakeFleet) -> None:
        def north() -> list[object]:
            assert fleet.controller is not None
            row = fleet.controller.status()["applications"][0]["clusters"][0]
            return [row["cluster"], row["service"], row["last_seen"]]

        for name in (NORTH, SOUTH):
            fleet.clusters[name].workloads[WEB].images = (("main", "web:1"),)
        await fleet.clock.sleep(15)
        await lose_north(fleet)
        assert north() == [NORTH, "failing", 4]
        assert "other-release" not in conditions(fleet)
        delete_web(fleet, SOUTH)
        fleet.clusters[SOUTH].add(WEB_2, 0).images = (("main", "web:2"),)
        await fleet.until(lambda: ready(fleet, WEB_2)[1] == 4, seconds=45, step=1)
        await settle(fleet)
        assert north() == [NORTH, "failing", 4]
        assert f"{WEB} was in {NORTH}" in conditions(fleet)["other-release"].sentence

    play(story)


def test_a_refusal_to_move_an_application_ends_with_its_outage_although_a_decision_is_under_way() -> None:
    async def story(fleet: FakeFleet) -> None:
        controller = fleet.controller
        assert controller is not None
        await lose_north(fleet)
        fleet.paths.applications["shop", SOUTH] = Outcome.SERVER_ERROR
        await fleet.until(lambda: controller.context.refusals.get("south/shop"), seconds=90, step=1)
        (zone,) = controller.ports.zones.values()
        read = zone.read

        async def slowly(*asked: Any) -> Any:
            await fleet.clock.sleep(50)
            return await read(*asked)

        zone.read = slowly  # type: ignore[method-assign,assignment]
        await fleet.until(lambda: controller.context.deciding, seconds=5)
        fleet.paths.applications.clear()
        await fleet.clock.sleep(30)
        for _ in range(160):
            assert not controller.context.refusals.get("south/shop")
            await fleet.clock.sleep(0.5)

    play(story, data_probe=DataProbe(path="/healthz"))
