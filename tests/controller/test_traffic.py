"""What Prometheus reports reaches the status and the page, and its own failures do not page. In virtual time."""

import asyncio
from dataclasses import replace

import pytest

from failover.controller.state.traffic import TrafficWatch
from failover.controller.state.traffic_queries import QUERIES_PER_S
from failover.model.ids import ApplicationName
from failover.model.policy import Policy
from failover.model.traffic import Prometheus, RequestQueries
from failover.status.conditions import conditions_of
from tests.controller.test_checks import SHOP, paged_policy, pages, seen
from tests.support.database_fleet import CLUSTERS, NORTH, SOUTH, DatabaseFleet, play

QUERIES = RequestQueries(failed="rate(failed[1m])", total="rate(total[1m])")
SOURCES = {name: Prometheus(url=f"https://{name}.test") for name in CLUSTERS}


def measured_policy(*, checked: bool = True) -> Policy:
    made = paged_policy(metrics=QUERIES, checked=checked)
    clusters = tuple(replace(one, prometheus=SOURCES[one.name]) for one in made.fleet.clusters)
    return replace(made, fleet=replace(made.fleet, clusters=clusters))


def fail_in(fleet: DatabaseFleet, *clusters: str) -> None:
    for name, source in SOURCES.items():
        fleet.metrics.answer(source, QUERIES.total, {"": 50})
        fleet.metrics.answer(source, QUERIES.failed, {"": 15} if name in clusters else {})


def conditions(fleet: DatabaseFleet) -> dict[str, str]:
    assert fleet.controller is not None
    found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    return {one.code: one.sentence for one in found}


@pytest.mark.parametrize(("failing", "checked"), [((NORTH,), True), ((NORTH,), False), (CLUSTERS, True)])
def test_failing_requests_page_once_and_get_one_rise(failing: tuple[str, ...], checked: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fail_in(fleet, *failing)
        expected = ["failing" if name in failing else "serving" for name in CLUSTERS]
        await fleet.until(lambda: seen(fleet)[2] == expected, seconds=15, step=1)
        assert await fleet.until(lambda: pages(fleet), seconds=90, step=1) >= 55
        page = str(fleet.receivers.received[0].message)
        assert "30.0%" in page
        assert failing == CLUSTERS or (NORTH in page and SOUTH not in page)
        assert fleet.controller is not None
        found = fleet.controller.context.traffic.finding(SHOP, NORTH)
        assert found is not None
        assert (found.outlier, found.everywhere) == (failing != CLUSTERS, failing == CLUSTERS)
        fail_in(fleet)
        await fleet.until(lambda: pages(fleet)[1:], seconds=90, step=1)
        assert pages(fleet) == [("clients-fail/shop", "firing"), ("clients-fail/shop", "resolved")]
        assert ([run.plan.risen_places for run in fleet.runs()], seen(fleet)[1]) == (
            [{(SHOP, NORTH)}],
            "serving",
        )

    play(story, measured_policy(checked=checked))


def test_a_source_that_dies_or_hangs_is_noted_and_pages_nobody() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fail_in(fleet, NORTH)
        await fleet.clock.sleep(50)
        fleet.metrics.down.add(SOURCES[NORTH].url)
        fleet.metrics.delays_s[SOURCES[SOUTH].url] = 3600
        await fleet.clock.sleep(120)
        assert [name for name in CLUSTERS if name in conditions(fleet)["metrics-unknown"]] == [NORTH, SOUTH]
        assert (pages(fleet), seen(fleet)[0][:2], seen(fleet)[1]) == ([], "OK", "serving")
        fleet.metrics.down.clear()
        fleet.metrics.delays_s.clear()
        await fleet.until(lambda: "metrics-unknown" not in conditions(fleet), seconds=20, step=1)

    play(story, measured_policy())


def test_a_standby_reads_too_and_a_new_leader_keeps_the_page_open() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fail_in(fleet, NORTH)
        leader, standby = fleet._task, fleet.boot()
        await fleet.until(lambda: pages(fleet), seconds=100, step=1)
        found = standby.context.traffic.finding(SHOP, NORTH)
        assert found is not None
        assert (standby.acting, found.state) == (False, "failing")
        assert leader is not None
        leader.cancel()
        await asyncio.gather(leader, return_exceptions=True)
        await fleet.clock.sleep(90)
        assert (standby.acting, pages(fleet)) == (True, [("clients-fail/shop", "firing")])

    play(story, measured_policy())


def test_the_page_stays_open_through_a_restart_of_prometheus_or_the_controller() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fail_in(fleet, NORTH)
        await fleet.until(lambda: pages(fleet), seconds=100, step=1)
        fleet.metrics.down.add(SOURCES[NORTH].url)
        await fleet.clock.sleep(180)
        assert "clients-fail" not in conditions(fleet)
        fleet.metrics.down.clear()
        await fleet.clock.sleep(40)
        await fleet.crash()
        await fleet.start()
        await fleet.clock.sleep(120)
        assert pages(fleet) == [("clients-fail/shop", "firing")]

    play(story, measured_policy())


def test_a_thousand_applications_are_all_read_within_the_rate_until_the_policy_drops_them() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        policy, defects = measured_policy(), list[BaseException]()
        many = tuple(replace(policy.applications[0], name=ApplicationName(f"a{n}")) for n in range(1000))
        policy = replace(policy, applications=many)
        watch = TrafficWatch(fleet.controller.ports, lambda: policy, defects.append)
        fail_in(fleet, NORTH)
        watch.keep_up()
        await fleet.clock.sleep(109.95)
        watch.keep_up()
        assert (asked := fleet.metrics.asked) <= 110 * QUERIES_PER_S * len(SOURCES)
        assert all((found := watch.finding(one.name, NORTH)) and found.outlier for one in many)
        policy = paged_policy()
        watch.keep_up()
        await fleet.clock.sleep(20)
        assert (fleet.metrics.asked, watch.finding(many[0].name, NORTH), defects) == (asked, None, [])

    play(story, paged_policy())
