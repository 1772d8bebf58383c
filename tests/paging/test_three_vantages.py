"""The default installation, whose only vantages are its three controllers: what is sent, and what `status` says first."""

from dataclasses import replace

import pytest

from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName, VantageName
from failover.model.policy import VantageEntry
from failover.model.timing import Timing
from failover.model.user import Role, User
from failover.status.conditions import conditions_of
from failover.status.headline import headline_of
from failover.status.outages import verdict_shown
from failover.status.suggested_commands import tasks_of
from tests.controller.test_region_loss_in_virtual_time import PERSON, runs
from tests.paging.stories import CHAT, INCIDENT, PAGER, a_told_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import REGIONS, WEB, policy

TIMING = Timing(stable_s=300.0)
FAILBACK = "failover failback region/north"


async def three_vantages(timing: Timing = TIMING) -> FakeFleet:
    """The controller in south acts. The notifier `chat` gets warnings too."""
    vantages = tuple(
        VantageEntry(name=VantageName(f"v-{region}"), region=region, controller=region == "south")
        for region in REGIONS
    )
    fleet = replace(policy(timing=timing).fleet, vantages=vantages)
    return await a_told_fleet(PAGER, replace(CHAT, severities=("page", "warn")), fleet=fleet)


def first_line(fleet: FakeFleet) -> str:
    status = fleet.controller.status()
    return ": ".join(headline_of(status, conditions_of(status, fleet.clock.now().wall.timestamp())))


def offered(fleet: FakeFleet, user: User | None = None) -> tuple[list[str], list[str]]:
    """The commands that pass now, and the sentences about the others."""
    status, now = fleet.controller.status(), fleet.clock.now().wall.timestamp()
    tasks = tasks_of(status, conditions_of(status, now), now, user)
    return [one for task in tasks for one in task.commands], [one for task in tasks for one in task.later]


def fired(fleet: FakeFleet, notifier: str) -> list[str]:
    found = (one.message for one in fleet.receivers.received if one.notifier == notifier)
    return [one.key.split("/", 2)[2] for one in found if one.event == "firing"]


async def lose_north(fleet: FakeFleet) -> None:
    before = len(runs(fleet))
    fleet.kill_cluster("north-1")
    await fleet.until(lambda: runs(fleet)[before:] and runs(fleet)[-1].state.final, seconds=120, step=1)


async def fail_back(fleet: FakeFleet) -> None:
    """Types what `status` offers, as soon as it does. None of it may be refused."""
    await fleet.until(lambda: FAILBACK in offered(fleet)[0], seconds=400, step=1)
    if offered(fleet)[0] == ["failover ack north-1", FAILBACK]:
        await fleet.controller.command({**PERSON, "verb": "ack", "target": "north-1"})
        await fleet.until(lambda: offered(fleet)[0] == [FAILBACK], seconds=5)
    request = {**PERSON, "verb": "start", "kind": "failback", "domain": "region/north"}
    run = (await fleet.controller.command(request))["run"]
    await fleet.until(lambda: fleet.controller.context.runs[run].state == "done", seconds=600, step=1)


def test_two_losses_with_their_failbacks_send_two_pages_and_nothing_else() -> None:
    async def story() -> None:
        fleet = await three_vantages()
        for _ in range(2):
            await lose_north(fleet)
            await fleet.clock.sleep(100)
            assert first_line(fleet).startswith("WARNING: region north is DOWN and was evacuated")
            clusters = fleet.controller.status()["clusters"]
            assert [(one["verdict"], verdict_shown(one)) for one in clusters[1:]] == [
                ("UNKNOWN", "SERVING")
            ] * 2
            assert offered(fleet) == ([], [])
            fleet.revive_cluster("north-1")
            await fleet.until(lambda: "Only from" in "".join(offered(fleet)[1]), seconds=90, step=1)
            assert offered(fleet)[0] == []
            await fail_back(fleet)
            await fleet.until(lambda: not fleet.receivers.open, seconds=5)
        assert fired(fleet, "pager") == fired(fleet, "chat") == [INCIDENT, INCIDENT]
        await fleet.stop()

    run_virtual(story())


def test_a_failback_ends_the_incident_so_that_a_loss_right_after_it_pages() -> None:
    async def story() -> None:
        fleet = await three_vantages()
        await lose_north(fleet)
        fleet.revive_cluster("north-1")
        await fleet.until(lambda: "Only from" in "".join(offered(fleet)[1]), seconds=90, step=1)
        request = {"verb": "start", "kind": "failback", "domain": "region/north", "overrides": ["not-stable"]}
        run = (await fleet.controller.command(PERSON | request))["run"]
        await fleet.until(lambda: fleet.controller.context.runs[run].state == "done", seconds=600, step=1)
        await lose_north(fleet)
        await fleet.until(lambda: fired(fleet, "pager") == [INCIDENT, INCIDENT], seconds=1)
        fleet.revive_cluster("north-1")
        await fail_back(fleet)
        await fleet.until(lambda: not fleet.receivers.open, seconds=5)
        await fleet.stop()

    run_virtual(story())


def north(fleet: FakeFleet) -> str:
    return verdict_shown(fleet.controller.status()["clusters"][0])


@pytest.mark.parametrize(("stable_s", "quiet_s"), [(30.0, 60.0), (120.0, 120.0)])
def test_an_incident_is_resolved_once_the_region_has_been_healthy_for_stable(
    stable_s: float, quiet_s: float
) -> None:
    """The 25 s in which the vantages collect their successes, and `status` says SERVING, do not count.

    After clients have failed, the wait is at least a minute.
    """

    async def story() -> None:
        fleet = await three_vantages(Timing(stable_s=stable_s))
        await lose_north(fleet)
        fleet.revive_cluster("north-1")
        await fleet.until(lambda: north(fleet) == "SERVING", seconds=30, step=1)
        await fleet.until(lambda: north(fleet) == "HEALTHY", seconds=60, step=1)
        # In virtual time the conditions are evaluated every 15 s, which can delay both ends of the wait.
        waited_s = await fleet.until(lambda: not fleet.receivers.open, seconds=quiet_s + 30, step=1)
        assert waited_s >= quiet_s - 1
        assert offered(fleet)[0] == [FAILBACK]
        await fleet.stop()

    run_virtual(story())


def test_an_incident_is_resolved_where_too_few_vantages_are_left_for_a_verdict() -> None:
    async def story() -> None:
        fleet = await three_vantages(Timing(stable_s=30.0))
        await lose_north(fleet)
        fleet.revive_cluster("north-1")
        await fleet.clock.sleep(12)
        fleet.kill_cluster("west-1")  # its vantage falls silent while it collects successes of north
        await fleet.until(
            lambda: ("pager", f"failover/test/{INCIDENT}") not in fleet.receivers.open, seconds=90, step=1
        )
        assert north(fleet) == "SERVING"
        await fleet.stop()

    run_virtual(story())


def test_new_leaders_do_not_restart_the_wait_for_a_resolution() -> None:
    async def story() -> None:
        fleet = await three_vantages()
        await lose_north(fleet)
        fleet.revive_cluster("north-1")
        await fleet.until(lambda: "Only from" in "".join(offered(fleet)[1]), seconds=90, step=1)

        def is_resolved() -> bool:
            fleet.controller.conditions.fresh_status()  # in virtual time, this would wait for up to 15 s
            return not fleet.receivers.open

        assert not is_resolved()
        for _ in range(2):
            await fleet.clock.sleep(100)
            await fleet.crash()
            fleet.boot()
        assert await fleet.until(is_resolved, seconds=110, step=1) > 60
        assert fired(fleet, "pager") == fired(fleet, "chat") == [INCIDENT]
        await fleet.stop()

    run_virtual(story())


def test_an_absent_controller_warns_after_five_minutes_and_pages_once_a_failure_is_seen() -> None:
    async def story() -> None:
        fleet = await three_vantages()
        fleet.silent = {"v-west"}
        await fleet.clock.sleep(280)
        assert fleet.receivers.received == []
        await fleet.until(lambda: len(fired(fleet, "chat")) == 2, seconds=90, step=1)
        assert sorted(fired(fleet, "chat")) == ["loss-unseen/warn", "vantage-silent/v-west/warn"]
        assert fired(fleet, "pager") == []
        fleet.paths.kill("north-1")
        await fleet.until(lambda: fired(fleet, "pager") == ["not-judged/north"], seconds=70, step=1)
        await fleet.stop()

    run_virtual(story())


def test_a_notice_and_a_scale_up_by_hand_page_nobody() -> None:
    async def story() -> None:
        fleet = await three_vantages()
        await lose_north(fleet)
        fleet.revive_cluster("north-1")
        await fail_back(fleet)
        fleet.clusters[ClusterName("south-1")].workloads[WEB].wanted = 12
        fleet.controller.context.notice("change.fenced", "a change was refused")
        await fleet.clock.sleep(60)
        assert not any(one["taken_back"] for one in fleet.controller.status()["clusters"])
        assert fired(fleet, "pager") == [INCIDENT]
        assert "change.fenced/warn" in fired(fleet, "chat")
        await fleet.stop()

    run_virtual(story())


def test_a_name_server_pages_only_after_a_minute() -> None:
    async def story() -> None:
        fleet = await three_vantages()
        next(iter(fleet.zones.values())).servers[-1].stopped = True
        assert await fleet.until(lambda: fleet.receivers.received, seconds=130, step=1) >= 60
        assert fired(fleet, "pager")[0].startswith("name-server/")
        await fleet.stop()

    run_virtual(story())


def test_a_command_is_offered_once_and_only_to_a_user_who_may_give_it() -> None:
    def user(role: Role, *applications: str) -> User:
        return User(name="ada", role=role, token_sha256=(), applications=applications)

    async def story() -> None:
        fleet = await three_vantages()
        await lose_north(fleet)
        fleet.revive_cluster("north-1")
        await fleet.controller.command({**PERSON, "verb": "pause", "reason": "drill"})
        await fleet.until(lambda: FAILBACK in offered(fleet)[0], seconds=400, step=1)
        assert first_line(fleet).startswith("PAUSED: automation is paused")
        assert offered(fleet, user(Role.RESPONDER)) == (["failover resume", FAILBACK], [])
        assert offered(fleet, user(Role.VIEWER)) == (
            [],
            [f"Only for the role responder: `{command}`" for command in ("failover resume", FAILBACK)],
        )
        assert offered(fleet, user(Role.ADMIN, "shop"))[0] == [FAILBACK]
        assert offered(fleet, user(Role.ADMIN, "other"))[0] == []
        await fleet.stop()

    run_virtual(story())
