"""A push meets open moves, and names of ours outlive their application. The fakes are the witnesses."""

from dataclasses import replace
from typing import Any

import pytest

from failover.controller.decisions.policy_commands import PolicyCommands
from failover.controller.policies.stored_policy import StoredPolicySource, revisions_in
from failover.controller.state.caller import Caller
from failover.lab.virtual import run_virtual
from failover.model import api
from failover.model.errors import Refused
from failover.model.policy import Policy
from failover.policy import LoadResult
from failover.policy.bundle import Bundle
from failover.policy.confinement import Confinement
from failover.status.condition import Shown
from failover.status.conditions import conditions_of
from tests.controller.test_intended_state import ended, start, told
from tests.controller.test_preparation import a_fleet
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet, runs
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, policy

WITHOUT_SHOP = policy(applications=(), generation="fedcba9876543210")


class OnePolicy(StoredPolicySource):
    """Every bundle means this policy."""

    def __init__(self, meant: Policy) -> None:
        super().__init__(Confinement())
        self._meant = meant

    def validate(self, bundle: Bundle) -> LoadResult:
        return LoadResult(policy=self._meant, warnings=(), files=())


async def send(fleet: FakeFleet, route: api.Route[api.Pushing], meant: Policy) -> dict[str, Any]:
    assert fleet.controller is not None
    verbs = PolicyCommands(fleet.controller.context, OnePolicy(meant)).verbs
    return await verbs[route.name](api.Pushing(bundle={"files": {}}, base=0), Caller(actor="ada@desk"))


def renaming(name: str) -> Policy:
    fleet = policy().fleet
    clusters = tuple(replace(one, name="other") if one.name == name else one for one in fleet.clusters)
    return policy(fleet=replace(fleet, clusters=clusters))


async def release(fleet: FakeFleet, name: str) -> list[dict[str, str]]:
    assert fleet.controller is not None
    answer = await fleet.controller.command({"verb": "name-release", "actor": "ada@desk", "name": name})
    return list(answer["released"])


async def a_fleet_without_shop() -> FakeFleet:
    fleet = await a_healthy_fleet()
    await start(fleet, "drain", domain="region/west")  # it writes the name
    await ended(fleet)
    with pytest.raises(Refused, match="still-listed"):
        await release(fleet, NAME)
    fleet.policy = WITHOUT_SHOP
    await fleet.controller.in_force.use_policy(WITHOUT_SHOP)
    await fleet.until(lambda: told(fleet) == ("WARNING", {"name-dropped": "warn"}), seconds=30, step=1)
    return fleet


def test_no_push_renames_a_cluster_from_the_start_of_a_move_to_its_failback() -> None:
    async def refused(fleet: FakeFleet, move: str) -> None:
        for name, role in (("west-1", "a source cluster"), ("north-1", "a target cluster")):
            for route in (api.POLICY_CHECK, api.POLICY_PUSH):
                with pytest.raises(Refused) as error:
                    await send(fleet, route, renaming(name))
                (refusal,) = error.value.refusals
                assert refusal.code == "renamed-in-move"
                assert f"{name} is {role} of the {move}" in refusal.evidence[-1]

    async def story() -> None:
        fleet = await a_healthy_fleet()
        await start(fleet, "drain", domain="region/west")
        await refused(fleet, "unfinished drain of region/west")
        await ended(fleet)
        await refused(fleet, "drain of region/west (awaiting failback)")
        assert (await revisions_in(fleet.controller.ports.store))[1] == []
        found = (await send(fleet, api.POLICY_CHECK, WITHOUT_SHOP))["consequences"]
        assert [one["code"] for one in found] == ["application-leaves", "name-leaves", "move-touched"]
        await start(fleet, "failback", domain="region/west", overrides=["not-stable"])
        await ended(fleet)
        pushed = await send(fleet, api.POLICY_PUSH, renaming("west-1"))
        assert (pushed["revision"], [one["code"] for one in pushed["consequences"]]) == (
            1,
            ["cluster-renamed"],
        )
        await fleet.stop()

    run_virtual(story())


def test_the_name_of_a_departed_application_pages_until_a_person_releases_it() -> None:
    async def story() -> None:
        fleet = await a_fleet_without_shop()
        addresses = fleet.addresses("example-test", NAME)
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: told(fleet)[1].get("dead-address") == "page", seconds=60, step=1)
        found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
        (dead,) = (one for one in found if one.code == "dead-address")
        assert (dead.shown, dead.commands) == (Shown.TASK, ("failover dns release shop.example.test",))

        assert await release(fleet, "other.example.test") == []
        assert await release(fleet, "Shop.example.test") == [
            {"zone": "example-test", "type": "A", "application": "shop"}
        ]
        assert fleet.controller.status()["differences"] == []
        head = fleet.controller.context.journal.head
        assert (await release(fleet, NAME), fleet.controller.context.journal.head) == ([], head)

        await fleet.crash()
        controller = fleet.boot()
        await fleet.until(lambda: controller.acting and controller.context.observed.zones, seconds=60)
        assert (controller.context.journal.owned, controller.status()["differences"]) == (frozenset(), [])
        assert fleet.addresses("example-test", NAME) == addresses
        await fleet.stop()

    run_virtual(story())


def test_the_watch_outlasts_a_restart_and_ends_with_the_zone() -> None:
    async def story() -> None:
        fleet = await a_fleet_without_shop()
        await fleet.crash()
        controller = fleet.boot()
        await fleet.until(lambda: controller.acting and "name-dropped" in told(fleet)[1], seconds=60, step=1)
        await controller.in_force.use_policy(replace(WITHOUT_SHOP, zones=(), generation="0" * 16))
        assert controller.status()["differences"] == []
        await fleet.stop()

    run_virtual(story())


def test_no_push_renames_a_cluster_whose_replicas_were_started_on_suspicion() -> None:
    async def story() -> None:
        fleet = await a_fleet()
        fleet.kill_cluster("west-1")
        await fleet.until(lambda: any(run.plan.run_kind == "evacuation" for run in runs(fleet)), seconds=120)
        await ended(fleet)
        (move,) = fleet.controller.context.history.displacements
        assert not move.plan.scales, "the preparation has added all replicas"
        with pytest.raises(Refused, match="renamed-in-move"):
            await send(fleet, api.POLICY_PUSH, renaming("north-1"))
        await fleet.stop()

    run_virtual(story())
