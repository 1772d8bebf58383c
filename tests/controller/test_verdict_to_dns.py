"""DNS changes right after the verdict, by a plan from the confirmation. Whatever changes in between is not overlooked."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.ids import ZoneName
from failover.model.plan import RunKind
from failover.model.policy import OnShortage, Policy
from failover.model.records import RecordSet, RecordType
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import FAST, NAME, WEB, policy, with_others

ZONE, NORTH = ZoneName("example-test"), "198.51.100.11"


def a_policy(add: AddReplicas = AddReplicas.ON_SUSPICION) -> Policy:
    made = policy(timing=replace(FAST, confirm_s=6.0), guards=GuardSettings(add_replicas=add))
    return replace(
        made, applications=(replace(made.applications[0], floor=66, on_shortage=OnShortage.PARTIAL),)
    )


async def losing_north(made: Policy) -> FakeFleet:
    """Each cluster has six ready replicas, and new ones take 40 s."""
    fleet = FakeFleet(made, VirtualClock(), seed=1, ready_s=40.0)
    for world in fleet.clusters.values():
        world.add(WEB, 6)
    for name in (name for application in made.applications for name in application.dns):
        values = tuple(made.fleet.cluster(cluster).ipv4[0] for cluster in name.clusters)
        fleet.zones[name.zone].set_records(
            RecordSet(name=name.name, record_type=RecordType.A, ttl=5, values=values)
        )
    context = fleet.boot().context
    fleet.start_vantages()
    await fleet.until(
        lambda: context.judgement.warm_up is None and len(context.observed.inventories) == 3, seconds=60
    )
    fleet.kill_cluster("north-1")
    return fleet


async def before_verdict(fleet: FakeFleet, seconds: float) -> None:
    def is_near() -> bool:
        verdict = fleet.controller.context.judgement.of_cluster("north-1")
        return verdict.confirming_s is not None and verdict.confirm_needed_s - verdict.confirming_s <= seconds

    await fleet.until(is_near, seconds=30, step=0.01)


async def until_north_has_left(fleet: FakeFleet) -> float:
    names = [name.name for application in fleet.policy.applications for name in application.dns]
    return await fleet.until(
        lambda: all(NORTH not in fleet.addresses(ZONE, name) for name in names), seconds=120, step=0.01
    )


def slow_reads(fleet: FakeFleet, zone: ZoneName, seconds: float) -> None:
    port = fleet.controller.ports.zones[zone]
    read = port.read

    async def slowly(*arguments: Any) -> Any:
        state = await read(*arguments)
        await fleet.clock.sleep(seconds)
        return state

    port.read = slowly


def has_logged(fleet: FakeFleet, words: str) -> bool:
    return any(words in line for line in fleet.log.lines)


@pytest.mark.parametrize("add", AddReplicas)
def test_clients_wait_for_no_reading_no_plan_and_no_tick(add: AddReplicas) -> None:
    async def story() -> None:
        made = a_policy(add)
        unused = replace(made.zones[0], name=ZoneName("unused"), apex="unused.test.")
        fleet = await losing_north(replace(made, zones=(*made.zones, unused)))
        slow_reads(fleet, ZONE, 0.8)
        await fleet.controller.context.observed.read_zone(fleet.policy, ZONE)
        slow_reads(fleet, unused.name, 20.0)
        await before_verdict(fleet, 0.3)
        assert fleet.zones[ZONE].updates == 0, "nothing is sent before the verdict"
        await before_verdict(fleet, 0.0)
        assert await until_north_has_left(fleet) < 0.1
        assert has_logged(fleet, "confirmed is still valid"), fleet.log.lines[-2]
        await fleet.until(lambda: fleet.log.pages, seconds=1.5)
        await fleet.until(
            lambda: fleet.replicas(WEB)["south-1"] == fleet.replicas(WEB)["west-1"] == (9, 9), seconds=60
        )
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    "interfere",
    [
        pytest.param(
            lambda fleet: fleet.controller.command({"verb": "pause", "actor": "ada@desk", "reason": "wait"}),
            id="a pause",
        ),
        pytest.param(
            lambda fleet: fleet.revive_cluster("north-1") or fleet.clock.sleep(0),
            id="the region answers again",
        ),
    ],
)
def test_an_early_plan_still_needs_the_verdict_and_the_guards(interfere: Callable[[FakeFleet], Any]) -> None:
    async def story() -> None:
        fleet = await losing_north(a_policy())
        await before_verdict(fleet, 1.2)
        await interfere(fleet)
        await fleet.clock.sleep(10)
        assert fleet.zones[ZONE].updates == 0
        assert {run.plan.run_kind for run in fleet.controller.context.runs.values()} == {RunKind.PREPARATION}
        await fleet.stop()

    run_virtual(story())


def test_a_cluster_that_is_cordoned_at_the_last_moment_gets_no_replicas() -> None:
    async def story() -> None:
        fleet = await losing_north(a_policy(AddReplicas.ON_VERDICT))
        await before_verdict(fleet, 0.6)
        await fleet.controller.command(
            {"verb": "cordon", "actor": "ada@desk", "target": "cluster/west-1", "reason": "upgrade"}
        )
        await fleet.until(lambda: fleet.replicas(WEB)["south-1"][0] == 12, seconds=5)
        assert fleet.replicas(WEB)["west-1"][0] == 6
        assert has_logged(fleet, "planning again")
        await fleet.stop()

    run_virtual(story())


def test_a_record_that_is_edited_at_the_last_moment_keeps_the_edit_and_still_fails_over() -> None:
    async def story() -> None:
        fleet = await losing_north(a_policy())
        await before_verdict(fleet, 0.6)
        edited = (*fleet.addresses(ZONE, NAME), "203.0.113.9")
        fleet.zones[ZONE].set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=edited))
        assert await until_north_has_left(fleet) < 5
        assert fleet.addresses(ZONE, NAME) == edited[1:]
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("limit", "least_s", "most_s"), [({}, 0.0, 0.1), ({"changes_per_second": 2.0}, 1.9, 2.5)]
)
def test_a_zone_has_its_own_rate_limit(limit: dict[str, float], least_s: float, most_s: float) -> None:
    async def story() -> None:
        made = with_others(a_policy(), [f"app-{number}.example.test." for number in range(5)])
        fleet = await losing_north(
            replace(
                made, zones=(replace(made.zones[0], **limit),), guards=GuardSettings(changes_per_second=1.0)
            )
        )
        await before_verdict(fleet, 0.0)
        assert least_s <= await until_north_has_left(fleet) <= most_s
        await fleet.stop()

    run_virtual(story())
