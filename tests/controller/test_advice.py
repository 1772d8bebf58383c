"""What `status` and refusals say is true, and what they offer works."""

import pytest

from failover.controller.state.caller import Caller
from failover.lab.virtual import run_virtual
from failover.model import api
from failover.model.ids import ApplicationName
from failover.model.observation import Outcome
from failover.model.plan import RunKind
from failover.model.policy import DataProbe
from failover.model.user import Role, User
from failover.status.condition import Condition
from failover.status.conditions import conditions_of
from failover.status.document import Status
from failover.status.suggested_commands import suggest_commands
from failover.status.times import seconds_of
from tests.support.database_fleet import NORTH, DatabaseFleet, database_policy, play
from tests.support.outage_stories import OutageStory

NORTH_FAILS = {"kind": "dependency", "in": ["north"]}


def status_of(story: OutageStory) -> Status:
    process = story.world.acting
    assert process is not None
    assert process.controller is not None
    return process.controller.conditions.fresh_status()


def conditions(status: Status) -> list[Condition]:
    return conditions_of(status, seconds_of(status["at"]))


def said(story: OutageStory) -> str:
    return "\n".join(" ".join((one.sentence, *one.commands)) for one in conditions(status_of(story)))


def test_a_region_is_out_of_dns_only_once_that_was_read_back() -> None:
    async def story() -> None:
        async with OutageStory(NORTH_FAILS, {"kind": "dns-api", "until": 70}, adaptive=False) as fleet:
            await fleet.until(lambda: "may still be in DNS" in said(fleet), by=70)
            await fleet.until(lambda: "taken out of DNS" in said(fleet), by=300)
            assert "north" not in fleet.in_dns

    run_virtual(story())


def test_automations_own_run_is_no_obstacle() -> None:
    async def story() -> None:
        async with OutageStory({"kind": "pods", "in": ["north"]}, adaptive=False) as fleet:
            await fleet.holds(
                lambda: not any(map(said(fleet).count, ("did not act", "abort", "busy"))), until=110
            )
            assert fleet.runs(RunKind.STEERING)

    run_virtual(story())


def test_no_drain_is_advised_for_overloaded_survivors() -> None:
    async def story() -> None:
        faults = ({"kind": "dead", "in": ["north"]}, {"kind": "no-new-pods"})
        async with OutageStory(*faults, adaptive=False, headroom=1.25) as fleet:
            await fleet.until(lambda: "north" not in fleet.in_dns, by=200)
            await fleet.holds(lambda: fleet.at % 5 or "failover drain" not in said(fleet), until=280)
            assert fleet.in_dns == {"south", "west"}
            assert fleet.lost[-1]

    run_virtual(story())


def test_no_drain_is_advised_for_a_fault_that_is_everywhere() -> None:
    async def story() -> None:
        async with OutageStory({**NORTH_FAILS, "in": ["north", "south", "west"]}) as fleet:
            await fleet.holds(lambda: "failover drain" not in said(fleet), until=70)
            assert "every cluster" in said(fleet)

    run_virtual(story())


@pytest.mark.parametrize("cordoned", [(), ("south", "west")])
def test_a_drain_is_offered_as_runnable_only_if_the_real_command_starts(cordoned: tuple[str, ...]) -> None:
    async def story() -> None:
        async with OutageStory({**NORTH_FAILS, "share": 0.5}, adaptive=False) as fleet:
            for region in cordoned:
                await fleet.world.command("cordon", target=f"region/{region}")
            command = "failover drain cluster/north-a1 --application shop"
            await fleet.until(lambda: command in said(fleet), by=120)
            status = status_of(fleet)
            (offer,) = suggest_commands(status, [command], seconds_of(status["at"]))
            answer = await fleet.world.command(
                "start", kind="drain", domain="north-a1", applications=["shop"]
            )
            assert bool(offer.unless) == ("error" in answer) == bool(cordoned), (offer, answer)

    run_virtual(story())


def test_an_empty_standby_is_not_called_down() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        fleet.paths.applications["shop", "west-1"] = Outcome.SERVER_ERROR
        status = fleet.controller.status
        await fleet.until(lambda: any(one.code == "loss" for one in conditions(status())), seconds=60, step=1)
        found = {one.subject: one for one in conditions(status()) if one.code == "loss"}["shop@west-1"]
        assert (found.sentence, found.commands) == ("shop in west-1 is not in use.", ())

    play(story, database_policy(shop={"data_probe": DataProbe()}))


def test_only_a_user_who_may_start_a_plan_is_offered_its_override() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        for request in (
            api.Planning(kind="evacuation", domain="region/west", applications=["shop"]),
            api.Planning(kind="switch", domain="orders", cluster="south-1", accept_loss=True),
        ):
            for role, own, may in (
                (Role.ADMIN, "shop", True),
                (Role.ADMIN, "blog", False),
                (Role.VIEWER, "shop", False),
            ):
                user = User(name="ada", role=role, token_sha256="", applications=(ApplicationName(own),))
                answer = await fleet.controller.execute(api.PLAN, request, Caller(actor="ada", user=user))
                assert answer["refusals"]
                assert (bool(answer["override_command"]), "not_permitted" not in answer) == (may, may)

    play(story, database_policy(beside=False))


@pytest.mark.parametrize("promoted", [False, True])
def test_replicas_that_a_failed_evacuation_has_left_are_reported(promoted: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        (zone,) = fleet.zones.values()
        zone.primary.faults.refuse_updates = True
        fleet.kill(NORTH)
        await fleet.until(lambda: fleet.wanted() == [6, 6, 0], seconds=120, step=1)
        if promoted:
            await fleet.carry_out("switch", "orders", cluster="south-1", accept_loss=True)
        await fleet.revive(NORTH)
        zone.primary.faults.refuse_updates = False
        status = fleet.controller.status

        def is_reported() -> bool:
            found = conditions(status())
            return any("6 replicas" in one.sentence and one.commands for one in found)

        await fleet.until(lambda: sum(fleet.wanted()) == 6 or is_reported(), seconds=90, step=5)

    play(story, database_policy())
