"""A condition that pages ends when its cause does."""

import time
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.schedule.calendar import REPEAT_S
from failover.controller.state.published import published_clusters
from failover.lab.fakes.store import StoreDisk
from failover.lab.virtual import run_virtual
from failover.model.ids import DomainKind
from failover.model.records import RecordSet, RecordType
from failover.model.schedule import JobKind
from failover.status.conditions import conditions_of
from failover.status.of_automation import run_conditions
from tests.cli.statuses import RUN, at, healthy_fleet, lose, run
from tests.controller.test_calendar import schedule
from tests.controller.test_intended_state import ended, told
from tests.controller.test_missed_schedules import at_work, change, results, stop
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.controller.test_standby_takeover import a_standby, dies
from tests.paging.test_replicas import SHOP, a_fleet_with_a_writer
from tests.status.test_causes import fail, served
from tests.support.policies import NAME, SLOW_PROBES, policy

Row = dict[str, Any]


def pages(status: Any) -> set[str]:
    return {one.code for one in conditions_of(status, time.time()) if one.severity == "page"}


def with_empty_standby(status: Row) -> Row:
    """`shop` has neither replicas nor clients in south-1, so its probe fails there."""
    status["applications"][1]["clusters"][1] |= {"verdict": "DATA_PLANE_DOWN", "wanted": 0, "ready": 0}
    return status


@pytest.mark.parametrize("kind", ["evacuation", "steering"])
def test_an_empty_standby_cluster_does_not_page_after_its_region_returns(kind: str) -> None:
    assert pages(with_empty_standby(run(healthy_fleet(), "done", kind=kind))) == set()


def test_an_emptied_cluster_pages_while_its_clients_are_steered_away() -> None:
    status = with_empty_standby(run(healthy_fleet(), "done", kind="steering"))
    move = {"domain": "region/south", "run_kind": "steering", "clusters": ["south-1"], "since": at(9)}
    assert pages(status | {"moves": [move | {"applications": ["shop"]}]}) == {"loss"}


@pytest.mark.parametrize(("published", "paging"), [(False, set()), (True, {"loss"}), (None, {"loss"})])
def test_an_application_that_fails_where_it_has_no_clients_pages_nobody(
    published: bool | None, paging: set[str]
) -> None:
    status = healthy_fleet()
    north, south, *_ = status["applications"][1]["clusters"]
    north["published"] = True
    south |= {"verdict": "DATA_PLANE_DOWN", "published": published}
    assert pages(status) == paging


def test_replicas_that_were_set_back_do_not_page_because_of_an_empty_standby_cluster() -> None:
    status = with_empty_standby(run(healthy_fleet(), "done", region="west"))
    status["clusters"][0]["taken_back"] = [f"argocd set deployment/shop/web back to 4 after run {RUN}"]
    assert pages(status) == set()
    assert "set-back" in pages(lose(status, "west"))


def test_an_incomplete_run_pages_until_its_replicas_are_ready() -> None:
    status = run(lose(healthy_fleet()), "partial")
    status["runs"][0]["closed_at"] = at(120)
    assert "run-partial" in pages(status)
    for application in status["applications"]:
        application["ready"] = application["wanted"]
    assert "run-partial" not in pages(status)
    status["clusters"][0]["inventory_fresh"] = False
    assert "run-partial" in pages(status), "an old inventory proves nothing"


@pytest.mark.parametrize(
    ("change", "missing", "severity"),
    [
        ({}, 0, "warn"),
        ({}, 1, "page"),
        ({"writes": None}, 0, "page"),
        ({"findings": [{"code": "unfenced"}]}, 0, "page"),
    ],
)
def test_an_incomplete_move_of_a_writer_pages_until_database_and_applications_lack_nothing(
    change: Row, missing: int, severity: str
) -> None:
    status: Any = run(healthy_fleet(), "partial")
    status["runs"][0].update(actor="ada@desk", closed_at=at(120), applications=["database/orders"])
    status["databases"] = [{"name": "orders", "writes": True, "findings": []} | change]
    for application in status["applications"]:
        application["ready"] = application["wanted"] - missing
    assert [one.severity for one in run_conditions(status, time.time())] == [severity]


@pytest.mark.parametrize(
    ("actor", "ago_s", "paged"), [("automation", 5, True), ("ada@desk", 5, False), ("ada@desk", 90, True)]
)
def test_a_persons_incomplete_run_pages_only_once_the_clusters_were_read_again(
    actor: str, ago_s: int, paged: bool
) -> None:
    status = run(lose(healthy_fleet()), "partial")
    status["runs"][0].update(actor=actor, closed_at=at(ago_s))
    assert ("run-partial" in pages(status)) == paged


@pytest.mark.parametrize(
    ("rule", "paging"), [("warm-up", set()), ("stale-evidence", set()), ("rate", {"run-halted"})]
)
def test_a_halted_run_pages_only_if_it_does_not_go_on_by_itself(rule: str, paging: set[str]) -> None:
    status = run(healthy_fleet(), "halted")
    status["runs"][0]["halted"] = {"code": rule, "sentence": "a guard refuses"}
    assert pages(status) == paging


def test_a_persons_incomplete_run_pages_at_once_if_clients_fail() -> None:
    status = run(lose(healthy_fleet()), "partial")
    status["runs"][0].update(actor="ada@desk", closed_at=at(5))
    failure = {"cluster": "west-1", "cause": "too-few-replicas", "sentence": "2 of 6", "since": at(3)}
    status["applications"][1]["failures"] = [failure | {"lasting": False}]
    assert "run-partial" in pages(status)


@pytest.mark.parametrize(
    ("kind", "paging"), [("prune", set()), ("deletion", set()), ("drain", {"run-partial"})]
)
def test_objects_that_were_left_behind_page_nobody(kind: str, paging: set[str]) -> None:
    status = run(healthy_fleet(), "partial", kind=kind)
    assert "run-partial" in {one.code for one in conditions_of(status, time.time())}
    assert pages(status) == paging


def test_an_incomplete_deploy_pages_only_while_replicas_are_missing() -> None:
    status = run(healthy_fleet(), "partial", kind="deploy")
    for application in status["applications"]:
        application["ready"] = application["wanted"]
    assert "run-partial" in {one.code for one in conditions_of(status, time.time())}
    assert pages(status) == set()
    status["applications"][1]["ready"] -= 1
    assert "run-partial" in pages(status)


@pytest.mark.parametrize("kind", ["sync", "rebalance"])
def test_an_incomplete_sync_or_rebalance_pages_only_if_clients_suffer(kind: str) -> None:
    status = run(healthy_fleet(), "partial", kind=kind)
    status["runs"][0].update(actor="ada@desk", closed_at=at(120))
    status["applications"][1]["ready"] -= 1
    assert pages(status) == set()
    failure = {"cluster": "west-1", "cause": "too-few-replicas", "sentence": "2 of 6", "since": at(3)}
    status["applications"][1]["failures"] = [failure | {"lasting": False}]
    assert "run-partial" in pages(status)


def test_an_incomplete_steering_does_not_page_once_its_region_serves_again() -> None:
    status = run(healthy_fleet(), "partial", kind="steering")
    status["runs"][0]["closed_at"] = at(5)
    assert pages(status) == set()
    assert "run-partial" in pages(lose(status))


def test_a_member_that_its_owner_switches_on_during_the_failback_pages_nobody() -> None:
    row = {"code": "member-on", "subject": "shop.example.com", "application": "shop", "since": at(5)}
    found = {
        "differences": [
            row | {"sentence": "north-1 is on again", "command": "failover explain shop", "failing": []}
        ]
    }
    assert pages(healthy_fleet() | found) == {"member-on"}
    assert pages(run(healthy_fleet(), "running", kind="failback") | found) == set()


@pytest.mark.parametrize("first", [True, False])
def test_an_empty_cluster_in_dns_pages_except_during_the_first_deploy(first: bool) -> None:
    row = {"code": "name-holds", "subject": "shop.example.com", "application": "shop", "since": at(50)}
    status = healthy_fleet() | {
        "differences": [row | {"sentence": "north-1 is empty", "command": "", "failing": ["north-1"]}]
    }
    status["applications"][1]["first_deploy"] = first
    assert pages(status) == (set() if first else {"dead-address"})


def test_an_incomplete_failback_is_forgotten_once_another_has_brought_the_rest_home() -> None:
    status = run(healthy_fleet(), "partial", kind="failback")
    status["runs"][0]["applications"] = ["ledger"]
    assert "run-partial" in {one.code for one in conditions_of(status, time.time())}
    status["runs"].append(status["runs"][0] | {"id": "second", "state": "done", "applications": ["shop"]})
    assert "run-partial" not in {one.code for one in conditions_of(status, time.time())}


def test_a_single_writer_that_an_evacuation_left_behind_keeps_its_run_paging() -> None:
    async def story() -> None:
        fleet = await a_fleet_with_a_writer("north-1")
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(30)
        await ended(fleet)
        first = told(fleet)
        assert "page" in {first[1].get(code) for code in ("run-partial", "not-moved", "refused")}
        await fleet.clock.sleep(90)
        assert told(fleet) == first
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("job", "following", "age_s", "paging"),
    [
        ("drain", None, 60, True),
        ("drain", None, 1000, False),
        ("validate", None, 1000, True),
        ("validate", "suspended", 60, False),
    ],
)
def test_a_failed_job_that_is_never_repeated_stops_paging(
    job: str, following: str | None, age_s: float, paging: bool
) -> None:
    row = {"name": "nightly", "job": job, "next": following, "result": "unknown (failed)", "sentence": ""}
    assert pages(healthy_fleet() | {"schedules": [row | {"at": at(age_s)}]}) == (
        {"schedule"} if paging else set()
    )


@pytest.mark.parametrize(("job", "result"), [("report", "unknown (missed)"), ("window", "unknown (waits)")])
def test_a_job_that_the_calendar_catches_up_on_pages_nobody(job: str, result: str) -> None:
    row = {"name": "nightly", "job": job, "next": None, "result": result, "sentence": ""}
    assert pages(healthy_fleet() | {"schedules": [row | {"at": at(60)}]}) == set()


def test_a_failed_check_is_repeated_until_it_passes() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet(timing=SLOW_PROBES)
        problems, nightly = ["", "north-1: may not patch deployments/scale"], schedule(JobKind.VALIDATE)

        async def validate() -> str:
            return problems.pop()

        calendar = await at_work(fleet, nightly, validate=validate)
        await calendar.run_now(nightly)
        await fleet.clock.sleep(2 * REPEAT_S + 10)
        assert results(fleet) == [("nightly", "failed"), ("nightly", "done")]
        stop(calendar)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("end", ["capacity", "suspension"])
def test_a_broken_objective_stops_paging_before_the_next_scheduled_check(end: str) -> None:
    async def story() -> None:
        shop = replace(SHOP, survives=DomainKind.REGION)
        fleet = await a_healthy_fleet(timing=SLOW_PROBES, applications=(shop,))
        nightly, nodes = schedule(JobKind.SURVIVABILITY), fleet.clusters["north-1"].nodes
        for world in fleet.clusters.values():
            world.nodes = 0
        calendar = await at_work(fleet, nightly)
        await fleet.until(lambda: told(fleet)[1].get("promise") == "page", seconds=90, step=5)
        if end == "suspension":
            await change(fleet, replace(nightly, suspended=True))
        else:
            for world in fleet.clusters.values():
                world.nodes = nodes
        await fleet.until(lambda: "promise" not in told(fleet)[1], seconds=REPEAT_S + 20, step=10)
        stop(calendar)
        await fleet.stop()

    run_virtual(story())


def test_a_former_leader_stops_paging_once_the_store_answers_again() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        leader, standby = a_standby(fleet)
        store: Any = leader.ports.store
        store._disk = StoreDisk(trouble="the store does not answer")
        await fleet.until(
            lambda: standby.acting and ("journal", "") in leader.conditions.conditions, seconds=120
        )
        store._disk = fleet.disk
        await fleet.until(lambda: ("journal", "") not in leader.conditions.conditions, seconds=30)
        assert (standby.acting, leader.acting) == (True, False)
        dies(fleet, leader)
        await fleet.stop()

    run_virtual(story())


def test_a_name_server_stops_paging_once_its_zone_has_no_name_of_ours() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        observed, (zone,) = fleet.controller.context.observed, fleet.zones
        assert observed.zone_health.servers[zone]
        await observed.zone_health.ask_servers(zone, replace(observed.zones[zone], record_sets=()))
        assert fleet.controller.status()["zones"][0]["servers"] == []
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("lossy", "measured"), [(True, True), (True, False), (False, True)])
def test_votes_that_partial_errors_split_leave_the_page_to_the_clients_minute(
    lossy: bool, measured: bool
) -> None:
    status = fail(served(), "shop", "west-1") if measured else served()
    status["clusters"][2]["verdict"] = "PATH_PROBLEM"
    alert = {"code": "path-problem", "subject": "west-1", "sentence": "they disagree", "page": True}
    status["alerts"] = [alert, *[alert | {"code": "degraded", "page": False}] * lossy]
    assert pages(status) - {"clients-fail"} == (set() if lossy and measured else {"path-problem"})


def test_a_delisted_cluster_with_all_the_clients_can_show_that_they_are_served() -> None:
    (shop,) = policy().applications
    delisted = replace(shop, dns=(replace(shop.dns[0], clusters=shop.clusters[1:]),))
    held = RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=("198.51.100.11",))
    assert published_clusters(replace(policy(), applications=(delisted,)), [held], {}) == {
        "shop": {"north-1"}
    }
