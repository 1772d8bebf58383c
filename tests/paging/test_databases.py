"""Who is paged about a database. The receivers are the witnesses."""

from dataclasses import replace

from failover.model.databases import Promote
from failover.model.notifier import Notifier, NotifierType
from failover.model.observation import Outcome
from failover.model.replication import MemberRole
from tests.paging.stories import INCIDENT, PAGER
from tests.support.database_fleet import NORTH, SOUTH, DatabaseFleet, database_policy, play

ROUTER = replace(PAGER, routes_by_code=True)


def told(story, *notifiers: Notifier, **database) -> None:
    policy = database_policy(**database)
    play(story, replace(policy, notifiers=notifiers or (PAGER,)))


def is_open(fleet: DatabaseFleet, key: str) -> bool:
    return ("pager", f"failover/test/{key}") in fleet.receivers.open


def test_a_lost_writer_pages_with_the_time_and_the_command_and_is_resolved_by_the_promotion() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.clock.sleep(120)
        assert fleet.receivers.pages("pager") == [INCIDENT, "no-writer/orders"]
        message = next(one.message for one in fleet.receivers.received if one.message.code == "no-writer")
        assert "may be lost" in message.details[0]
        assert (message.applications, message.runbook) == (("shop",), "runbooks/database-waits.md")
        await fleet.type(*message.commands)
        await fleet.until(lambda: not is_open(fleet, "no-writer/orders"), seconds=60, step=1.0)
        assert fleet.receivers.pages("pager") == [INCIDENT, "no-writer/orders"]
        assert fleet.receivers.pages("manager") == [INCIDENT, "no-writer/orders"]
        assert fleet.receivers.pages("hook") == [INCIDENT, "no-writer/orders"]
        assert fleet.receivers.pages("one-team") == [INCIDENT]

    told(
        story,
        ROUTER,
        Notifier(name="manager", type=NotifierType.ALERTMANAGER),
        Notifier(name="hook", type=NotifierType.WEBHOOK),
        Notifier(name="one-team", type=NotifierType.WEBHOOK, routes_by_code=False),
    )


def test_a_region_lost_with_its_writer_pages_once_also_under_a_new_leader() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.clock.sleep(60)
        await fleet.crash()
        fleet.boot()
        await fleet.clock.sleep(120)
        (page,) = (one.message for one in fleet.receivers.received)
        assert "may be lost" in " ".join(page.details)
        await fleet.type(*page.commands)
        assert fleet.orders.writers() == [SOUTH]

    told(story)


def test_a_writer_that_is_lost_again_is_a_new_decision() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: is_open(fleet, INCIDENT), seconds=60, step=1.0)
        await fleet.revive(NORTH)
        await fleet.until(lambda: "no-writer" not in fleet.conditions(), seconds=60, step=1.0)
        fleet.kill(NORTH)
        await fleet.until(lambda: is_open(fleet, "no-writer/orders"), seconds=90, step=1.0)

    told(story)


def test_a_new_leader_resolves_no_writer_once_it_sees_the_promoted_writer() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: is_open(fleet, "no-writer/orders"), seconds=120, step=1.0)
        await fleet.type("failover database promote orders --to south-1 --accept-loss")
        await fleet.crash()
        assert is_open(fleet, "no-writer/orders")
        fleet.boot()
        await fleet.until(lambda: not is_open(fleet, "no-writer/orders"), seconds=50, step=1.0)

    told(story, ROUTER)


def test_a_promotion_while_dns_refuses_pages_again_only_once_the_name_can_be_changed() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        for zone in fleet.zones.values():
            zone.primary.faults.refuse_updates = True
        fleet.kill(NORTH)
        await fleet.until(lambda: is_open(fleet, "no-writer/orders"), seconds=120, step=1.0)
        await fleet.type("failover database promote orders --to south-1 --accept-loss")
        await fleet.until(lambda: not is_open(fleet, "no-writer/orders"), seconds=90, step=1.0)
        await fleet.clock.sleep(120)
        assert sorted(fleet.receivers.pages("pager")) == [
            INCIDENT,
            "no-writer/orders",
            "zone-refuses/example-test",
        ]
        zone_page = next(
            one.message for one in fleet.receivers.received if one.message.code == "zone-refuses"
        )
        assert " ".join(zone_page.details).count("(REFUSED)") == 1
        (incident,) = fleet.controller.conditions.fresh_status()["incidents"]
        assert "has no writer" in incident["causes"][0]["summary"]

        for zone in fleet.zones.values():
            zone.primary.faults.refuse_updates = False
        await fleet.until(lambda: is_open(fleet, "writer-name/orders"), seconds=90, step=1.0)
        await fleet.until(lambda: not is_open(fleet, "zone-refuses/example-test"), seconds=90, step=1.0)

        page = next(one.message for one in fleet.receivers.received if one.message.code == "writer-name")
        assert (fleet.named_writer(), page.commands) == (NORTH, fleet.conditions()["writer-name"].commands)
        await fleet.type(*page.commands)
        assert fleet.named_writer() == SOUTH
        await fleet.until(lambda: not is_open(fleet, "writer-name/orders"), seconds=90, step=1.0)

    told(story, ROUTER)


def test_a_promotion_by_automation_adds_no_page_to_the_incident() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(NORTH).crashed, fleet.paths.data[NORTH] = True, Outcome.REFUSED
        await fleet.until(lambda: fleet.published() == [SOUTH], seconds=200, step=1.0)
        await fleet.clock.sleep(30)
        assert fleet.receivers.pages("pager") == [INCIDENT]

    told(story, promote=Promote.WHEN_FENCED)


def test_two_writers_page_with_the_next_status() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        south = fleet.orders.members[SOUTH]
        south.source, south.role = None, MemberRole.WRITER
        await fleet.until(lambda: fleet.receivers.pages("pager") == ["two-writers/orders"], seconds=20)

    told(story)
