"""A cause lasts as long as its fault, over retries and a restart of the controller. In virtual time."""

from dataclasses import replace
from datetime import UTC, datetime

from failover.controller.state.zone_refusals import ZoneRefusals
from failover.status.causes import IncidentCause
from failover.status.condition import Severity
from tests.controller.test_checks import paged_policy
from tests.status.test_causes import causes
from tests.support.database_fleet import NORTH, DatabaseFleet, database_policy, play

ZONE = "zone/example-test"


def paging(fleet: DatabaseFleet) -> dict[str, IncidentCause]:
    assert fleet.controller is not None
    found = causes(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    return {one.key: one for one in found if one.severity is Severity.PAGE}


def test_a_refusing_zone_is_one_cause_until_it_accepts() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        faults = next(iter(fleet.zones.values())).primary.faults
        faults.refuse_updates = True
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: len(paging(fleet)) == 2, seconds=120, step=1.0)
        first = paging(fleet)[ZONE]
        assert (first.runbook, first.command, first.blocks_failover) == (
            "dns-refuses",
            "failover validate --live",
            True,
        )
        assert "REFUSED" in first.doing

        def has_retried_twice() -> bool:
            assert {key: one.decision for key, one in paging(fleet).items()} == {
                ZONE: first.decision,
                "region/north": "",
            }
            return sum(bool(one["refused_by"]) for one in fleet.controller.status()["runs"]) >= 3

        await fleet.until(has_retried_twice, seconds=200, step=1.0)
        await fleet.crash()
        fleet.boot()
        await fleet.until(
            lambda: [one["code"] for one in fleet.controller.status()["refusals"]] == ["retry-later"],
            seconds=90,
            step=1.0,
        )
        assert paging(fleet)[ZONE].since == first.since

        faults.refuse_updates = False
        await fleet.until(lambda: ZONE not in paging(fleet), seconds=15, step=1.0)
        assert NORTH in fleet.published(), "the test update has ended it, before any retry"

        def has_moved() -> bool:
            assert not any(one.decision for one in paging(fleet).values())
            return NORTH not in fleet.published()

        await fleet.until(has_moved, seconds=200, step=1.0)

    play(story, paged_policy())


def test_a_change_of_other_names_does_not_end_a_refusal() -> None:
    refusals = ZoneRefusals()
    refusals.note_refused("example", "shop", "403", datetime(2026, 1, 1, tzinfo=UTC))
    refusals.note_accepted("example", "blog")
    assert refusals.rows["example"]["applications"] == ["shop"]
    refusals.note_accepted("example", "shop")
    assert not refusals.rows


def test_a_lost_writer_is_one_decision_with_or_without_its_region() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(NORTH).dead = True
        await fleet.until(lambda: paging(fleet), seconds=120, step=1.0)
        (alone,) = paging(fleet).values()
        assert alone.key == "database/orders"
        fleet.kill(NORTH)
        await fleet.until(
            lambda: any(
                one.lead.key == ("loss", "region/north") and one.lead.severity is Severity.PAGE
                for one in paging(fleet).values()
            ),
            seconds=120,
            step=1.0,
        )
        (both,) = paging(fleet).values()
        assert both.summary.endswith("DOWN; database orders has no writer")
        assert both.command.startswith("failover database promote orders")
        assert "may be lost" in both.doing
        assert both.decision == alone.decision

    play(story, database_policy())


def test_an_http_provider_pages_only_while_a_needed_change_is_refused() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        faults = next(iter(fleet.zones.values())).primary.faults
        faults.refuse_updates = True
        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: ZONE in paging(fleet), seconds=120, step=1.0)
        for _ in range(20):
            await fleet.clock.sleep(3)
            assert ZONE in paging(fleet)
        fleet.revive_cluster(NORTH)
        await fleet.until(lambda: ZONE not in paging(fleet), seconds=120, step=1.0)
        await fleet.clock.sleep(10)

        faults.refuse_updates = False
        assert "refusal" in fleet.controller.status()["zones"][0], "no change has shown the repair"
        fleet.kill_cluster(NORTH)

        def has_moved() -> bool:
            assert ZONE not in paging(fleet)
            return NORTH not in fleet.published()

        await fleet.until(has_moved, seconds=300, step=1.0)

    policy = paged_policy()
    play(story, replace(policy, zones=(replace(policy.zones[0], provider="route53"),)))
