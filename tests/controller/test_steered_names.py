"""A steered name stays its owner's through losses, drains and failbacks. The fake zone's raw records are the witness."""

from typing import Any

import pytest

from failover.lab.fakes.routed_name import OFF_CHECK
from failover.lab.fakes.store import StoreDisk
from failover.lab.virtual import run_virtual
from failover.model.journal import Run, RunState
from failover.model.members import Routing, Weight
from failover.model.observation import Outcome
from failover.model.policy import Mode
from failover.status.conditions import conditions_of
from tests.controller.test_intended_state import start, told, wanted
from tests.controller.test_region_loss_in_virtual_time import PERSON, runs
from tests.support.policies import NAME, REGIONS
from tests.support.steered_fleet import (
    Records,
    SteeredFleet,
    a_steered_fleet,
    latency,
    member,
    primary_and_secondary,
    weighted,
)


async def ended(fleet: SteeredFleet, count: int) -> Run:
    """The latest run, once so many have ended and the fleet has been read again."""
    await fleet.until(lambda: sum(run.state.final for run in runs(fleet)) >= count, seconds=900, step=0.5)
    await fleet.clock.sleep(20)
    return runs(fleet)[-1]


async def run_by_hand(fleet: SteeredFleet, kind: str, region: str, **request: Any) -> None:
    count = len(runs(fleet))
    await start(fleet, kind, domain=f"region/{region}", **request)
    assert (await ended(fleet, count + 1)).state is RunState.DONE


async def lose(fleet: SteeredFleet, region: str) -> None:
    count = len(runs(fleet))
    fleet.kill_cluster(f"{region}-1")
    assert (await ended(fleet, count + 1)).state is RunState.DONE


async def recover(fleet: SteeredFleet, region: str) -> None:
    fleet.revive_cluster(f"{region}-1")
    await fleet.clock.sleep(90)


async def stages(fleet: SteeredFleet, kind: str, region: str) -> list[tuple[Weight, ...]]:
    """Each set of weights that the zone gets from a run."""
    seen, count = [fleet.weights], len(runs(fleet))
    await start(fleet, kind, domain=f"region/{region}")
    while len(runs(fleet)) == count or not runs(fleet)[-1].state.final:
        await fleet.clock.sleep(0.5)
        seen += [fleet.weights] if fleet.weights != seen[-1] else []
    assert (await ended(fleet, count + 1)).state is RunState.DONE
    return seen[1:]


def sentence_of(fleet: SteeredFleet, code: str) -> str:
    assert fleet.controller is not None
    found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    return next(one.sentence for one in found if one.code == code)


@pytest.mark.parametrize("records", [weighted(50, 30, 20), latency()], ids=["weighted", "latency"])
def test_a_lost_member_goes_off_and_its_failback_leaves_the_owners_records(records: Records) -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(records)
        assert told(fleet) == ("OK", {})
        await lose(fleet, "north")
        assert fleet.answered == {"south", "west"}
        assert fleet.routed.records[2:] == records[2:]
        assert len(fleet.routed.remembered) == 2
        await recover(fleet, "north")
        await run_by_hand(fleet, "failback", "north")
        assert fleet.holds(records)
        assert (wanted(fleet), told(fleet)) == ([6, 6, 6], ("OK", {}))
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("resting", "returning"),
    [((50, 30, 20), [5, 25, 50]), ((2, 1, 1), [1, 2]), ((0.6, 0.2, 0.2), [0.06, 0.3, 0.6])],
    ids=["whole", "small", "fractions"],
)
def test_a_drain_waits_for_the_ttl_and_its_failback_returns_the_resting_weight_in_stages(
    resting: tuple[Weight, ...], returning: list[Weight]
) -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(weighted(*resting))
        await start(fleet, "drain", domain="region/north")
        await fleet.until(lambda: fleet.weights == (0, *resting[1:]), seconds=30)
        assert await fleet.until(lambda: wanted(fleet) == [0, 9, 9], seconds=120, step=1) >= 60
        await ended(fleet, 1)
        assert await stages(fleet, "failback", "north") == [(one, *resting[1:]) for one in returning]
        assert fleet.holds(weighted(*resting))
        await fleet.stop()

    run_virtual(story())


def test_a_standby_rests_while_the_others_can_carry_the_clients() -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(weighted(70, 30, 0), replicas=(6, 6, 2))
        assert told(fleet) == ("OK", {})
        await lose(fleet, "north")
        assert (fleet.weights, wanted(fleet)) == ((0, 30, 0), [6, 12, 2])
        await fleet.stop()

    run_virtual(story())


def test_a_standby_takes_the_weight_that_the_others_cannot_carry_and_gives_it_back_in_stages() -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(weighted(70, 30, 0), replicas=(6, 6, 2), max_replicas=6)
        await lose(fleet, "north")
        assert (fleet.weights, wanted(fleet)) == ((0, 30, 70), [6, 6, 8])
        await recover(fleet, "north")
        assert await stages(fleet, "failback", "north") == [(7, 30, 63), (35, 30, 35), (70, 30, 0)]
        assert fleet.holds(weighted(70, 30, 0))
        assert (wanted(fleet), told(fleet)) == ([6, 6, 2], ("OK", {}))
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("lost", "left"), [("north", "south"), ("south", "north")], ids=["primary", "secondary"]
)
def test_a_lost_failover_member_gets_the_failing_check_until_its_failback(lost: str, left: str) -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(primary_and_secondary(), replicas=(6, 2), regions=("north", "south"))
        assert (fleet.answered, told(fleet)) == ({"north"}, ("OK", {}))
        await lose(fleet, lost)
        assert {one.identifier for one in fleet.routed.records if one.check == OFF_CHECK} == {lost}
        assert fleet.answered == {left}
        await recover(fleet, lost)
        await run_by_hand(fleet, "failback", lost)
        assert fleet.holds(primary_and_secondary())
        assert (wanted(fleet), told(fleet)) == ([6, 2], ("OK", {}))
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("move", ["drain", "evacuation"])
def test_a_member_that_its_owner_switches_on_pages_goes_off_again_and_rests_at_its_new_weight(
    move: str,
) -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(weighted(50, 30, 20))
        await (run_by_hand(fleet, "drain", "north") if move == "drain" else lose(fleet, "north"))
        fleet.log.pages.clear()
        fleet.zone.set_routing(NAME, weighted(40, 35, 25))
        await fleet.until(lambda: fleet.weights == (0, 35, 25), seconds=30, step=1)
        await ended(fleet, 2)
        assert len([line for line in fleet.log.lines if "began somebody has re-enabled north-1" in line]) == 1
        assert fleet.log.pages
        assert "member-on" not in told(fleet)[1]
        await recover(fleet, "north")
        await run_by_hand(fleet, "failback", "north")
        assert fleet.holds(weighted(40, 35, 25))
        await fleet.stop()

    run_virtual(story())


def test_a_running_drain_stops_nothing_behind_a_member_that_its_owner_has_switched_on() -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(weighted(50, 30, 20))
        await start(fleet, "drain", domain="region/north")
        await fleet.clock.sleep(30)
        fleet.zone.set_routing(NAME, weighted(50, 30, 20))
        await ended(fleet, 2)
        assert [run.state for run in runs(fleet)] == [RunState.PARTIAL, RunState.DONE]
        assert (fleet.weights, wanted(fleet)) == ((0, 30, 20), [6, 9, 9])
        await fleet.stop()

    run_virtual(story())


def test_automation_leaves_a_member_on_that_serves_while_the_others_lack_the_floor() -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(weighted(50, 30, 20))
        await lose(fleet, "north")
        await recover(fleet, "north")
        fleet.clusters["south-1"].set_nodes(0, noticed_s=600)
        await fleet.clock.sleep(20)
        fleet.zone.set_routing(NAME, weighted(50, 30, 20))
        await fleet.clock.sleep(60)
        assert (fleet.weights, told(fleet)[1]["member-on"]) == ((50, 30, 20), "warn")
        fleet.clusters["south-1"].set_nodes(3)
        await fleet.until(lambda: fleet.weights == (0, 30, 20), seconds=60, step=1)
        await fleet.stop()

    run_virtual(story())


def test_outside_mode_auto_a_member_that_its_owner_switches_on_pages_until_a_person_repairs_it() -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(latency(), mode=Mode.APPROVE)
        await run_by_hand(fleet, "drain", "north")
        off = fleet.routed
        fleet.zone.set_routing(NAME, latency())
        await fleet.clock.sleep(90)
        assert (fleet.routed.records, told(fleet)[1]["member-on"]) == (latency(), "page")
        await start(fleet, "repair", domain="example-test")
        await ended(fleet, 2)
        assert (fleet.routed, told(fleet)) == (off, ("OK", {}))
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("records", [weighted(50, 30, 20), latency()], ids=["weighted", "latency"])
def test_after_a_lost_journal_the_zone_tells_what_the_members_rest_at(records: Records) -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(records)
        await lose(fleet, "north")
        await fleet.crash()
        fleet.disk = StoreDisk()
        fleet.revive_cluster("north-1")
        await fleet.start()
        assert fleet.controller is not None
        await fleet.controller.command({**PERSON, "verb": "resume"})
        await fleet.clock.sleep(30)
        assert fleet.answered == {"south", "west"}
        assert told(fleet)[1] == {"name-lacks": "warn", "surplus-replicas": "warn"}
        await start(fleet, "sync")
        await ended(fleet, 1)
        assert fleet.holds(records)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("after_s", [0, 30], ids=["at-the-change", "during-the-ttl"])
def test_a_drain_stops_nothing_while_the_provider_falls_back_to_its_member(after_s: float) -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(weighted(50, 30, 20))
        await start(fleet, "drain", domain="region/north")
        await fleet.clock.sleep(after_s)
        fleet.zone.unhealthy = {"south", "west"}
        await fleet.clock.sleep(80)
        assert (fleet.weights, fleet.answered, wanted(fleet)) == ((0, 30, 20), {"north"}, [6, 9, 9])
        assert "provider falls back" in sentence_of(fleet, "still-answered")
        fleet.zone.unhealthy = set()
        assert await fleet.until(lambda: wanted(fleet) == [0, 9, 9], seconds=120, step=1) >= 55
        assert (await ended(fleet, 1)).state is RunState.DONE
        assert told(fleet) == ("OK", {})
        await fleet.stop()

    run_virtual(story())


def test_named_members_are_probed_at_their_targets_and_go_off_where_the_application_fails() -> None:
    def own_balancers(suffix: str) -> Records:
        return tuple(
            one
            for region in REGIONS
            for one in member(
                region, Routing.WEIGHTED, weight=10, targets=(f"shop-{region}{suffix}.elb.example.",)
            )
        )

    def probed(fleet: SteeredFleet) -> set[tuple[str, str, str]]:
        assert fleet.controller is not None
        own = (one for one in fleet.controller.definitions if one.subject.application)
        return {(one.subject.cluster, one.address, one.host) for one in own}

    async def story() -> None:
        fleet = await a_steered_fleet(own_balancers(""), named=True)
        host = NAME.rstrip(".")
        assert probed(fleet) == {(f"{one}-1", f"shop-{one}.elb.example", host) for one in REGIONS}
        fleet.zone.set_routing(NAME, own_balancers("-new"))
        await fleet.clock.sleep(30)
        assert probed(fleet) == {(f"{one}-1", f"shop-{one}-new.elb.example", host) for one in REGIONS}
        fleet.update_vantages()
        fleet.paths.applications["shop", "south-1"] = Outcome.SERVER_ERROR
        assert (await ended(fleet, 1)).state is RunState.DONE
        assert fleet.weights == (10, 0, 10)
        await fleet.stop()

    run_virtual(story())


def test_a_drain_under_latency_records_sizes_each_neighbour_for_all_its_clients() -> None:
    async def story() -> None:
        fleet = await a_steered_fleet(latency(), replicas=(14, 4, 2))
        await run_by_hand(fleet, "drain", "north")
        await fleet.clock.sleep(90)
        assert (wanted(fleet), fleet.answered) == ([0, 15, 14], {"south", "west"})
        assert told(fleet) == ("OK", {})
        await run_by_hand(fleet, "failback", "north")
        assert wanted(fleet) == [14, 4, 2]
        await fleet.stop()

    run_virtual(story())
