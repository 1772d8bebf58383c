"""Applications of every ordinary shape follow their database: through a switch, a drain, a loss, and back."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from failover.controller.decisions.permissions import authorize_request
from failover.controller.state.caller import Caller
from failover.model import api
from failover.model.errors import NotPermitted
from failover.model.guard_settings import AddReplicas
from failover.model.ids import ClusterName
from failover.model.inventory import Autoscaler
from failover.model.journal import RunState
from failover.model.observation import Outcome
from failover.model.policy import DataProbe, Mode, Policy, TrafficOrder, WorkloadRef
from failover.model.user import Role, User
from failover.model.zones import Publish
from tests.controller.test_database_switches import with_cart
from tests.support.database_fleet import CLUSTERS, NORTH, SOUTH, DatabaseFleet, database_policy, play
from tests.support.manifests import NGINX, SITE, SiteFleet
from tests.support.policies import WEB

WORKER = WorkloadRef(object_kind="Deployment", namespace="shop", name="worker")


def shop_with(**fields: object) -> Policy:
    policy = database_policy(restart=True, shop=fields)
    return replace(policy, guards=replace(policy.guards, add_replicas=AddReplicas.ON_SUSPICION))


SHOP = database_policy().applications[0]
SHAPES: dict[str, Callable[[], Policy]] = {
    "recommend": lambda: shop_with(mode=Mode.RECOMMEND),
    "probe": lambda: shop_with(data_probe=DataProbe()),
    "traffic-first": lambda: shop_with(traffic=TrafficOrder.FIRST),
    "publish-first": lambda: shop_with(dns=(replace(SHOP.dns[0], publish=Publish.FIRST),)),
    "together": lambda: shop_with(
        together=True, workloads=(*SHOP.workloads, replace(SHOP.workloads[0], ref=WORKER))
    ),
    "autoscaler": shop_with,
}


async def there_and_back(
    fleet: DatabaseFleet, ref: WorkloadRef, at_work: Callable[[ClusterName], None]
) -> None:
    async def assert_rests_at(cluster: ClusterName, *, lost: bool = False) -> None:
        at_work(cluster)
        await fleet.clock.sleep(20)
        running = [
            name
            for name, (wanted, _) in fleet.replicas(ref).items()
            if wanted and not (lost and name == NORTH)
        ]
        assert (fleet.orders.writers(), fleet.published(), running) == ([cluster], [cluster], [cluster])
        assert lost or fleet.conditions() == {}

    await assert_rests_at(NORTH)
    for kind, domain, member, writer in (
        ("switch", "orders", SOUTH, SOUTH),
        ("drain", "south", "", NORTH),
        ("failback", "south", "", SOUTH),
        ("switch", "orders", NORTH, NORTH),
    ):
        assert (await fleet.carry_out(kind, domain, cluster=member)).state is RunState.DONE, kind
        await assert_rests_at(writer)
    fleet.kill(NORTH)
    await fleet.clock.sleep(20)
    assert (await fleet.type(*fleet.conditions()["no-writer"].commands)).state is RunState.DONE
    await assert_rests_at(SOUTH, lost=True)
    await fleet.revive(NORTH)
    fleet.orders.clone(NORTH, SOUTH)
    await fleet.clock.sleep(5)
    assert (await fleet.carry_out("failback", "north")).state is RunState.DONE
    await assert_rests_at(NORTH)


@pytest.mark.parametrize("shape", SHAPES)
def test_there_and_back(shape: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        for world in fleet.clusters.values() if shape == "autoscaler" else ():
            world.workloads[WEB].autoscaler = Autoscaler(
                name="web", min_replicas=2, max_replicas=9, resource_version="1"
            )

        def probes_pass_beside(writer: ClusterName) -> None:
            """The application's probe writes, so it fails on a copy and where nothing runs."""
            fleet.paths.applications = {
                ("shop", name): Outcome.REFUSED for name in CLUSTERS if name != writer
            }

        fleet.orders.on_change = lambda change: (
            probes_pass_beside(change.cluster) if change.action == "promote" else None
        )
        await there_and_back(fleet, WEB, probes_pass_beside)
        assert shape == "autoscaler" or fleet.wanted() == [6, 0, 0]

    play(story, SHAPES[shape]())


@pytest.mark.parametrize("autoscaler", [False, True])
def test_a_deploy_starts_the_application_beside_the_writer(autoscaler: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        site = SiteFleet(fleet)
        for world in fleet.clusters.values():
            del world.workloads[NGINX]
        await site.write(autoscaler=autoscaler)
        await site.deploy()
        await there_and_back(fleet, NGINX, lambda writer: None)

    play(story, shop_with(name=SITE, workloads=(replace(SHOP.workloads[0], ref=NGINX),)))


@pytest.mark.parametrize(
    ("role", "applications", "kind", "allowed"),
    [
        (Role.RESPONDER, ("shop",), "switch", False),
        (Role.RESPONDER, ("shop", "cart"), "switch", True),
        (Role.RESPONDER, (), "rejoin", False),
    ],
)
def test_who_may_move_a_writer(role: Role, applications: tuple[str, ...], kind: str, allowed: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        user, controller = (
            User(name="ada", role=role, token_sha256=(), applications=applications),
            fleet.controller,
        )

        async def start() -> None:
            request = authorize_request(
                controller.context,
                user,
                api.START,
                api.Starting(kind=kind, domain="orders", cluster=SOUTH, hash=""),
            )
            await fleet.finish(
                (await controller.execute(api.START, request, Caller(actor="ada", user=user)))["run"]
            )

        if allowed:
            await start()
        else:
            with pytest.raises(NotPermitted):
                await start()
        assert fleet.orders.writers() == [SOUTH if allowed else NORTH]

    play(story, with_cart(database_policy(), beside=False))


def test_clients_that_a_switch_by_other_tools_has_left_beside_a_copy_page() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.orders.configure(NORTH, fenced=False, source=SOUTH)
        await fleet.until(lambda: not fleet.orders.writers(), seconds=30)
        await fleet.clock.sleep(1)
        fleet.orders.configure(SOUTH, fenced=False, source=None)
        await fleet.until(lambda: "dead-address" in fleet.pages(), seconds=90)
        await fleet.type(fleet.conditions()["dead-address"].commands[0])
        await fleet.clock.sleep(40)
        assert (fleet.published(), fleet.named_writer(), fleet.conditions()) == ([SOUTH], SOUTH, {})

    play(story, database_policy())
