"""A cluster with too few replicas for its clients pages, also while no cluster is lost. The twins are the witnesses."""

from failover.controller.state.usual_replicas import OVERLOAD_MAX_S, PROOF_S, UsualReplicas
from failover.lab.virtual import run_virtual
from failover.model.ids import ApplicationName, ClusterName
from failover.model.records import RecordSet, RecordType
from failover.planner.desired.overload import Load
from failover.planner.desired.replica_drift import OverloadedCluster
from failover.status.conditions import conditions_of
from tests.controller.test_intended_state import ended, start, told, wanted
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.controller.test_standby_takeover import a_standby, dies
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB


async def until_it_pages(fleet: FakeFleet) -> tuple[str, ...]:
    """Returns the commands that `status` offers for the overloaded cluster."""
    await fleet.until(lambda: told(fleet)[1].get("clients-fail") == "page", seconds=90, step=5)
    found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    return next(one.commands for one in found if one.code == "uneven")


def test_a_cluster_that_a_person_has_scaled_far_down_pages_also_after_a_restart() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await fleet.clock.sleep(30)
        await fleet.crash()
        fleet.clusters["west-1"].set_replicas(WEB, 1, "kubectl")
        fleet.boot()
        assert await until_it_pages(fleet) == ("failover rebalance --application shop",)
        await start(fleet, "rebalance", applications=["shop"])
        await ended(fleet)
        assert (sorted(wanted(fleet)), told(fleet)) == ([4, 4, 5], ("OK", {}))
        await fleet.stop()

    run_virtual(story())


def test_a_restart_does_not_begin_the_minute_before_the_page_anew() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await fleet.clock.sleep(30)
        fleet.clusters["west-1"].set_replicas(WEB, 1, "kubectl")
        await fleet.until(lambda: told(fleet)[1].get("clients-fail") == "warn", seconds=30, step=1)
        await fleet.clock.sleep(45)
        await fleet.crash()
        fleet.boot()
        await fleet.until(lambda: told(fleet)[1].get("clients-fail") == "page", seconds=40, step=2)
        await fleet.stop()

    run_virtual(story())


def test_a_standby_that_takes_over_does_not_begin_that_minute_anew() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        leader, standby = a_standby(fleet)
        await fleet.clock.sleep(30)
        fleet.clusters["west-1"].set_replicas(WEB, 1, "kubectl")
        await fleet.until(
            lambda: ("clients-fail", "shop") in leader.conditions.conditions, seconds=30, step=1
        )
        await fleet.clock.sleep(45)
        dies(fleet, leader)
        await fleet.until(lambda: standby.acting, seconds=20)
        await fleet.until(lambda: told(fleet)[1].get("clients-fail") == "page", seconds=30, step=2)
        await fleet.stop()

    run_virtual(story())


def test_an_overload_that_moves_to_another_cluster_does_not_begin_that_minute_anew() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await fleet.clock.sleep(30)
        first, second, *_ = fleet.clusters.values()
        first.set_replicas(WEB, 1, "kubectl")
        await fleet.until(lambda: told(fleet)[1].get("clients-fail") == "warn", seconds=30, step=1)
        await fleet.clock.sleep(35)
        first.set_replicas(WEB, 6, "kubectl")
        second.set_replicas(WEB, 1, "kubectl")
        await fleet.until(lambda: told(fleet)[1].get("clients-fail") == "page", seconds=40, step=2)
        await fleet.stop()

    run_virtual(story())


def test_a_zone_that_cannot_be_read_for_a_while_does_not_begin_that_minute_anew() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await fleet.clock.sleep(30)
        fleet.clusters["west-1"].set_replicas(WEB, 1, "kubectl")
        await fleet.until(lambda: told(fleet)[1].get("clients-fail") == "warn", seconds=30, step=1)
        primary = fleet.zones["example-test"].primary
        primary.stopped = True
        await fleet.until(lambda: "zone-unreadable" in told(fleet)[1], seconds=50, step=1)
        fleet.clusters["west-1"].set_replicas(WEB, 2, "kubectl")  # whether these suffice is unknown
        await fleet.until(lambda: "clients-fail" not in told(fleet)[1], seconds=50, step=1)
        await fleet.clock.sleep(55)
        primary.stopped = False
        await fleet.until(lambda: "clients-fail" in told(fleet)[1], seconds=40, step=1)
        assert told(fleet)[1]["clients-fail"] == "page"
        await fleet.stop()

    run_virtual(story())


def test_a_known_overload_pages_on_time_while_the_zone_cannot_be_read() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await fleet.clock.sleep(30)
        fleet.clusters["west-1"].set_replicas(WEB, 1, "kubectl")
        await fleet.until(lambda: told(fleet)[1].get("clients-fail") == "warn", seconds=30, step=1)
        fleet.zones["example-test"].primary.stopped = True
        await fleet.until(lambda: told(fleet)[1]["clients-fail"] == "page", seconds=62, step=2)
        fleet.clusters["west-1"].set_replicas(WEB, 6, "kubectl")
        await fleet.until(lambda: "clients-fail" not in told(fleet)[1], seconds=30, step=2)
        await fleet.stop()

    run_virtual(story())


def test_changes_to_the_zone_do_not_begin_that_minute_anew() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await fleet.clock.sleep(30)
        fleet.clusters["west-1"].set_replicas(WEB, 1, "kubectl")
        await until_it_pages(fleet)
        observed = fleet.controller.context.observed
        for _ in range(120):
            observed.zones_changed(list(observed.zones))
            await fleet.clock.sleep(0.25)
        await fleet.until(lambda: "clients-fail" in told(fleet)[1], seconds=30, step=1)
        assert told(fleet)[1]["clients-fail"] == "page"
        await fleet.stop()

    run_virtual(story())


def test_a_dns_name_that_has_lost_two_of_three_clusters_pages_until_a_sync() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        for kind in ("drain", "failback"):  # now failover manages the name
            await start(fleet, kind, domain="region/west", overrides=["not-stable"])
            await ended(fleet)
        last = fleet.addresses("example-test", NAME)[-1:]
        fleet.zones["example-test"].set_records(
            RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=last)
        )
        await fleet.until(lambda: "name-lacks" in told(fleet)[1], seconds=90, step=5)
        assert await until_it_pages(fleet) == ("failover sync shop",)
        await start(fleet, "sync")
        await ended(fleet)
        assert told(fleet) == ("OK", {})
        await fleet.stop()

    run_virtual(story())


def test_more_replicas_in_one_cluster_overload_no_other() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        fleet.clusters["west-1"].set_replicas(WEB, 20, "kubectl")
        await fleet.until(lambda: fleet.controller.context.observed.ready_at("west-1", WEB) == 20, seconds=30)
        assert told(fleet) == ("OK", {})
        await fleet.stop()

    run_virtual(story())


def test_the_usual_replicas_are_forgotten_after_a_day_of_overload() -> None:
    key, west, usual = (ApplicationName("shop"), WEB), ClusterName("west-1"), UsualReplicas()
    load = Load(
        overloaded=(OverloadedCluster(cluster=west, ready=1, needed=4, stuck=False),), usual={west: 6}
    )
    for mono in (0.0, OVERLOAD_MAX_S - 1):
        usual.note({key: load}, {key}, mono)
    assert usual.replicas == {key: {west: 6}}
    usual.note({key: load}, {key}, OVERLOAD_MAX_S)
    assert not usual.replicas


def test_replicas_that_imply_another_load_become_usual_once_they_have_lasted() -> None:
    key, west, usual = (ApplicationName("shop"), WEB), ClusterName("west-1"), UsualReplicas()
    for mono, count, expected in ((0, 5, 4), (1, 6, 4), (PROOF_S, 6, 4), (PROOF_S + 1, 6, 6)):
        usual.note({key: Load(overloaded=(), usual={west: 4}, unproven={west: count})}, {key}, mono)
        assert usual.replicas == {key: {west: expected}}
