"""Three controllers with credentials of their own: what one lacks is named beforehand, and the lease goes to one that can act."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.controller.app import Controller
from failover.controller.status.survivability import survivability_row
from failover.kube import AccessWarning
from failover.lab.virtual import run_virtual
from failover.model.errors import LocalFault
from failover.model.ids import ClusterName, DomainKind
from failover.model.inventory import PermissionProblem
from failover.model.notifier import Notifier, NotifierType
from failover.model.policy import Mode, Policy, Writers
from failover.model.rbac import MissingPermissions
from failover.status.conditions import conditions_of
from tests.simulation.replicated.etcd import REGIONS
from tests.simulation.replicated.world import ThreeControllers, as_installed
from tests.support.manifests import manifests, site
from tests.support.policies import NAME, SLOW_PROBES, policy

ZONE = "example-test"
Story = Callable[[ThreeControllers], Awaitable[None]]


class Restricted:
    """One controller's port, of which some methods answer otherwise."""

    def __init__(self, port: Any, **methods: Any) -> None:
        self.port = port
        vars(self).update(methods)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.port, name)


async def refused(*_: Any, **__: Any) -> Any:
    raise LocalFault("no credentials")


async def read_only(*_: Any, **__: Any) -> Any:
    return (PermissionProblem(target="", sentence="may only read"),)


def restrict(world: ThreeControllers, region: str, name: str, **methods: Any) -> Callable[[], None]:
    """Returns how to mend it."""
    ports = world.running[region][0].ports
    targets: Any = ports.zones if name == ZONE else ports.clusters
    port = targets[name]
    targets[name] = Restricted(port, **methods)
    return lambda: targets.update({name: port})


def leader(world: ThreeControllers) -> Controller:
    return world.running[world.acting()[0]][0]


def warnings(world: ThreeControllers) -> dict[str, str]:
    found = conditions_of(leader(world).status(), world.clock.now().wall.timestamp())
    return {one.subject: one.sentence for one in found if one.code == "controller-unfit"}


async def survives(world: ThreeControllers) -> dict[str, Any]:
    row = survivability_row(await leader(world).context.survivability())
    return {one["domains"][0]: one["survives"] for one in row["outcomes"]} | {"holds": row["holds"]}


def all_fit(world: ThreeControllers) -> bool:
    return [one.checked and not one.lacks for one in leader(world).peers.controllers()] == [True] * 3


def handovers(world: ThreeControllers) -> list[str]:
    return [line for line in world.log.lines if "handing over" in line]


def play(story: Story, folder: Path, **changes: Any) -> None:
    """North acts, and all three have passed their checks."""

    async def played() -> None:
        written: Policy = as_installed(policy(timing=SLOW_PROBES, **changes))
        promising = tuple(replace(one, survives=DomainKind.REGION) for one in written.applications)
        world = ThreeControllers(1, folder, replace(written, applications=promising))
        world.start("north")
        await world.until(world.acting, seconds=30)
        for region in REGIONS[1:]:
            world.start(region)
        await world.until(
            lambda: (
                all_fit(world)
                and not leader(world).context.judgement.warm_up
                and all(one.kind == "HEALTHY" for one in leader(world).context.judgement.verdicts)
            ),
            seconds=90,
            step=1,
        )
        try:
            await story(world)
        finally:
            for region in list(world.running):
                await world.end(region, cleanly=True)
        assert world.violations == []
        assert [line for line in world.log.lines if " defect " in line] == []

    run_virtual(played())


@pytest.mark.parametrize("pages", [False, True])
def test_the_end_of_a_standbys_credentials_warns_and_then_pages(pages: bool, tmp_path: Path) -> None:
    async def story(world: ThreeControllers) -> None:
        ending = AccessWarning(
            code="credentials-end",
            cluster=ClusterName("west-1"),
            sentence="its token ends",
            remedy="",
            page=pages,
        )
        world.running["south"][0].ports.access_warnings = (ending,)
        await world.until(lambda: warnings(world), seconds=60, step=1)
        found = conditions_of(leader(world).status(), world.clock.now().wall.timestamp())
        assert [(one.severity.value, one.sentence) for one in found if one.code == "controller-unfit"] == [
            ("page" if pages else "warn", "Controller south: its token ends.")
        ]

    play(story, tmp_path)


def test_a_standby_without_dns_credentials_is_named_and_the_other_one_moves_the_names(tmp_path: Path) -> None:
    async def story(world: ThreeControllers) -> None:
        restrict(world, "south", ZONE, read=refused, change=refused)
        await world.until(lambda: warnings(world), seconds=40, step=1)
        assert warnings(world) == {"south": "Controller south cannot use zone example-test: no credentials."}
        assert (await survives(world))["region/north"] is True
        await world.until(lambda: world.running["south"][0].peers.preferred_leader, seconds=40, step=1)
        await world.lose("north")
        await world.until(world.recovered, seconds=90, step=1)
        assert (world.acting(), handovers(world)) == (["west"], [])

    play(story, tmp_path)


def test_a_successor_that_lost_its_credentials_with_the_region_hands_over(tmp_path: Path) -> None:
    async def story(world: ThreeControllers) -> None:
        await world.lose("north")
        await world.until(world.acting, seconds=60)
        (unfit,) = world.acting()
        restrict(world, unfit, ZONE, read=refused, change=refused)
        await world.until(lambda: len(world.addresses(ZONE, NAME)) == 2, seconds=120, step=1)
        assert world.acting() == list({"south", "west"} - {unfit})
        assert "can use zone example-test" in handovers(world)[0]

    play(story, tmp_path)


def test_the_leaders_region_is_not_survived_if_no_standby_can_use_the_zone(tmp_path: Path) -> None:
    async def story(world: ThreeControllers) -> None:
        mend = [restrict(world, region, ZONE, read=refused) for region in ("south", "west")]
        await world.until(lambda: len(warnings(world)) == 2, seconds=40, step=1)
        found = await survives(world)
        assert (found["region/north"], found["region/south"], found["holds"]) == (False, True, False)
        for one in mend:
            one()
        await world.until(lambda: all_fit(world), seconds=20, step=1)
        assert warnings(world) == {}
        assert (await survives(world))["holds"]

    play(story, tmp_path)


def test_a_zone_that_fails_for_all_causes_no_handover_and_names_no_standby(tmp_path: Path) -> None:
    async def story(world: ThreeControllers) -> None:
        for stopped in (True, False, True, False):
            world.zones[ZONE].primary.stopped = stopped  # type: ignore[index]
            for _ in range(22):
                await world.clock.sleep(2)
                assert warnings(world) == {}
        assert (world.acting(), handovers(world)) == (["north"], [])

    play(story, tmp_path)


def test_a_key_that_may_not_update_is_one_warning_for_all_and_no_handover(tmp_path: Path) -> None:
    async def story(world: ThreeControllers) -> None:
        world.zones[ZONE].primary.faults.refuse_updates = True  # type: ignore[index]
        leader(world).fitness.doubt(("zone", ZONE))  # its regular check comes first
        await world.until(lambda: list(warnings(world)) == [""], seconds=40, step=1)
        await world.clock.sleep(40)
        assert warnings(world)[""].startswith("No controller can use zone example-test: the primary refuses")
        assert handovers(world) == []

    play(story, tmp_path)


def test_rights_and_files_of_a_standby_are_checked(tmp_path: Path) -> None:
    async def story(world: ThreeControllers) -> None:
        west = world.running["west"][0]
        restrict(world, "west", "south-1", check_permissions=read_only)
        west.fitness.doubt(("cluster", "south-1"))
        west.ports.sender = Restricted(west.ports.sender, check=refused)  # type: ignore[assignment]
        await world.until(
            lambda: "notifier pager, cluster south-1" in warnings(world).get("west", ""), seconds=40, step=1
        )
        assert (await survives(world))["region/north"] is None
        assert handovers(world) == []

    play(story, tmp_path, notifiers=(Notifier(name="pager", type=NotifierType.PAGERDUTY),))


def test_a_standby_that_proves_nothing_is_never_fit(tmp_path: Path) -> None:
    async def story(world: ThreeControllers) -> None:
        for region in ("south", "west"):
            controller, tasks = world.running[region]
            tasks[-1].cancel()
            controller.fitness.checked = False
        await world.clock.sleep(2)
        assert ((await survives(world))["region/north"], warnings(world)) == (None, {})
        await world.until(lambda: len(warnings(world)) == 2, seconds=90, step=1)
        assert "not confirmed" in warnings(world)["west"]

    play(story, tmp_path)


def test_a_standby_knows_of_the_leader_until_it_is_alone(tmp_path: Path) -> None:
    async def story(world: ThreeControllers) -> None:
        assert all(controller.election.knows_leader() for controller, _ in world.running.values())
        await world.lose("north")
        await world.lose("south")
        await world.until(lambda: not world.running["west"][0].election.knows_leader(), seconds=10)

    play(story, tmp_path)


@pytest.mark.parametrize("namespaces", [("site",), ("site", "shop")])
def test_a_new_application_without_permissions_is_offered_a_grant(
    tmp_path: Path, namespaces: tuple[str, ...]
) -> None:
    clusters = tuple(one.name for one in policy().fleet.clusters)

    async def denied(*_: Any, **__: Any) -> Any:
        rights = {one: f"create events in namespace {one}" for one in namespaces}
        return [
            MissingPermissions(target="south-1", sentence=one, rights=one, namespace=name)
            for name, one in rights.items()
        ]

    async def story(world: ThreeControllers) -> None:
        for region in REGIONS:
            await world.running[region][0].in_force.use_manifests(manifests(clusters))
            restrict(world, region, "south-1", check_permissions=denied)
            world.running[region][0].fitness.doubt(("cluster", "south-1"))
        await world.clock.sleep(40)
        found = {
            one.code: one for one in conditions_of(leader(world).status(), world.clock.now().wall.timestamp())
        }
        if "shop" in namespaces:
            assert found["controller-unfit"].commands == ("failover validate --live",)
        else:
            assert found["not-deployed"].commands == ("failover deploy site --grant",)
            assert found["controller-unfit"].commands == ("failover deploy site --grant",)
            assert "site" in found["controller-unfit"].summary

    play(story, tmp_path, applications=(*policy().applications, site(clusters, Mode.AUTO, Writers.MANY)))
