"""Pages for a DNS name without replicas and for a single writer that runs twice, and silence for a stopped application."""

from dataclasses import replace
from typing import Any

import pytest

from failover.lab.virtual import run_virtual
from failover.model.checks import Answer
from failover.model.ids import ApplicationName
from failover.model.inventory import Autoscaler
from failover.model.journal import RunState
from failover.model.observation import Outcome
from failover.model.policy import DataProbe, Mode, PlacementRule, Workload, WorkloadRef, Writers
from failover.status.condition import Condition
from failover.status.conditions import conditions_of
from tests.controller.test_intended_state import ended, start, told
from tests.controller.test_status_document import shown
from tests.paging.stories import INCIDENT, PAGER, a_told_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import NGINX, SITE, SiteFleet, site
from tests.support.policies import FAST, WEB, policy

(SHOP,) = policy().applications
CLUSTERS = SHOP.clusters
DATA = WorkloadRef(object_kind="StatefulSet", namespace="shop", name="data")
CART = replace(WEB, name="cart")
TWICE = "writer-runs-twice"


def condition(fleet: FakeFleet, code: str) -> Condition:
    found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    (one,) = (one for one in found if one.code == code)
    return one


def row(fleet: FakeFleet, application: str) -> dict[str, Any]:
    return next(one for one in fleet.controller.status()["applications"] if one["name"] == application)


def scale_everywhere(fleet: FakeFleet, ref: WorkloadRef, replicas: int) -> None:
    for world in fleet.clusters.values():
        world.set_replicas(ref, replicas, "kubectl")
    # An ingress answers 503 for a Service without ready pods.
    for name, world in fleet.clusters.items():
        serves = replicas and not world.faults.never_ready
        fleet.paths.answers["shop" if ref == WEB else SITE, name] = (
            Answer.PASSED if serves else Answer.SERVER_ERROR
        )


def autoscale(fleet: FakeFleet, **fields: Any) -> None:
    scaler = Autoscaler(name="web", min_replicas=1, max_replicas=9, resource_version="1")
    for world in fleet.clusters.values():
        world.workloads[WEB].autoscaler = replace(scaler, **fields)


async def a_published_site(probe: DataProbe | None = None, **values: Any) -> SiteFleet:
    """The application `site` with manifests and a DNS name. It is not deployed yet."""
    name = replace(SHOP.dns[0], name="site.example.test.")
    application = replace(site(CLUSTERS, Mode.AUTO, Writers.MANY), dns=(name,))
    found = SiteFleet(await a_told_fleet(applications=(SHOP, replace(application, data_probe=probe))))
    await found.write(**values)
    return found


@pytest.mark.parametrize("autoscaled", [False, True])
def test_a_name_without_any_replica_pages_once_until_replicas_are_back(autoscaled: bool) -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        if autoscaled:
            autoscale(fleet)
        scale_everywhere(fleet, WEB, 0)
        await fleet.until(lambda: fleet.receivers.open, seconds=75)
        assert told(fleet) == ("OUTAGE", {"no-replicas": "page"})
        (difference,) = fleet.controller.status()["differences"]
        assert (difference["failing"], row(fleet, "shop")["stopped"]) == (list(CLUSTERS), False)
        scale_everywhere(fleet, WEB, 6)
        await fleet.until(lambda: not fleet.receivers.open, seconds=120)
        assert (fleet.receivers.pages(PAGER.name), told(fleet)) == (["no-replicas/shop"], ("OK", {}))
        await fleet.stop()

    run_virtual(story())


def test_the_first_screen_says_that_an_application_whose_probe_fails_was_scaled_to_zero() -> None:
    async def story() -> None:
        shop = replace(SHOP, mode=Mode.RECOMMEND, data_probe=DataProbe(server_name="shop.example.test"))
        fleet = await a_told_fleet(applications=(shop,))
        await fleet.clock.sleep(30)
        scale_everywhere(fleet, WEB, 0)
        fleet.paths.applications = {("shop", name): Outcome.WRONG_ANSWER for name in CLUSTERS}
        await fleet.clock.sleep(80)
        screen = shown(fleet.controller, wide=False)
        assert "fails in every cluster: wrong-answer; deployment/shop/web has 0 replicas in north-1" in screen
        assert "Scale the workload up." in screen
        assert "last release" not in screen
        await fleet.stop()

    run_virtual(story())


def test_clusters_whose_pods_start_later_keep_that_page_open_and_send_no_other() -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        scale_everywhere(fleet, WEB, 0)
        await fleet.until(lambda: fleet.receivers.open, seconds=75)
        for name in CLUSTERS[1:]:
            fleet.clusters[name].faults.never_ready = True
        scale_everywhere(fleet, WEB, 6)
        await fleet.until(lambda: told(fleet)[1].get("dead-address") == "page", seconds=75)
        await fleet.clock.sleep(60)
        assert [key.split("/", 2)[2] for name, key in fleet.receivers.open if name == PAGER.name] == [
            "no-replicas/shop"
        ]
        for world in fleet.clusters.values():
            world.faults.never_ready = False
        fleet.paths.answers.clear()
        await fleet.until(lambda: not fleet.receivers.open, seconds=120)
        assert fleet.receivers.pages(PAGER.name) == ["no-replicas/shop"]
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("autoscaler", [False, True])
def test_the_offered_deploy_restores_an_application_that_was_scaled_to_zero(autoscaler: bool) -> None:
    async def story() -> None:
        web = await a_published_site(autoscaler=autoscaler)
        await web.deploy()
        scale_everywhere(web.fleet, NGINX, 0)
        await web.fleet.until(lambda: web.fleet.receivers.open, seconds=75)
        assert condition(web.fleet, "no-replicas").commands == ("failover deploy site",)
        web.fleet.paths.answers.clear()
        await web.deploy()
        await web.fleet.until(lambda: not web.fleet.receivers.open, seconds=75)
        assert (list(web.replicas.values()), told(web.fleet)) == ([2, 2, 2], ("OK", {}))
        await web.fleet.stop()

    run_virtual(story())


def test_replicas_that_are_wanted_and_ready_nowhere_page() -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        for world in fleet.clusters.values():
            world.faults.never_ready = True
        scale_everywhere(fleet, WEB, 0)
        scale_everywhere(fleet, WEB, 6)
        await fleet.until(lambda: fleet.receivers.open, seconds=75)
        assert (told(fleet)[0], told(fleet)[1]["dead-address"]) == ("OUTAGE", "page")
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("case", ["idles", "minimum-0", "cold-start", "restart", "absent", "unread"])
def test_no_page_where_no_replica_is_expected_or_nothing_is_known(case: str) -> None:
    async def story() -> None:
        fleet = await a_told_fleet()
        if case in ("idles", "minimum-0", "cold-start"):
            autoscale(fleet, **({"min_replicas": 0} if case == "minimum-0" else {"idles": True}))
        scale_everywhere(fleet, WEB, 0)
        if case in ("restart", "unread"):
            await fleet.until(lambda: "no-replicas" in told(fleet)[1], seconds=30, step=1)
        for world in fleet.clusters.values():
            world.faults.revoked = case == "unread"
            world.ready_s = 60 if case == "cold-start" else 1
            if case == "absent":
                del world.workloads[WEB]
            elif case in ("restart", "cold-start", "unread"):
                world.set_replicas(WEB, 6, "kubectl")
        fleet.paths.answers.clear()
        await fleet.clock.sleep(90)
        assert not {"no-replicas", "dead-address"} & set(fleet.log.pages)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("probe", [None, DataProbe()], ids=["no-probe", "probe"])
def test_a_deploy_with_zero_replicas_stops_the_application_and_pages_nobody(probe: DataProbe | None) -> None:
    async def story() -> None:
        web = await a_published_site(probe, replicas=0)
        fleet = web.fleet

        def probes_follow_replicas() -> bool:
            for cluster, (_, ready) in fleet.replicas(NGINX).items():
                fleet.paths.applications[SITE, cluster] = Outcome.OK if ready else Outcome.SERVER_ERROR
            return not fleet.controller.context.open_runs()

        async def deploy(replicas: int) -> None:
            await web.write(replicas=replicas)
            answer = await web.command(verb="start")
            await fleet.until(probes_follow_replicas, seconds=200)
            assert fleet.controller.context.runs[answer["run"]].state is RunState.DONE
            await fleet.clock.sleep(60)

        assert not row(fleet, SITE)["stopped"], "it was never deployed"
        await deploy(6)
        await deploy(0)
        assert (sum(web.replicas.values()), row(fleet, SITE)["stopped"]) == (0, True)
        assert told(fleet) == ("OK", {})
        for world in fleet.clusters.values():
            world.ready_s = 45
        await deploy(6)
        assert (sum(web.replicas.values()), row(fleet, SITE)["stopped"]) == (6, False)
        assert (fleet.log.pages, told(fleet)) == ([], ("OK", {}))
        await fleet.stop()

    run_virtual(story())


async def a_fleet_with_a_writer(*running: str, said: bool = False) -> FakeFleet:
    """`said`: the policy says `writers: single`. Otherwise the workload is a single writer because it is a StatefulSet."""
    rules = tuple(PlacementRule(cluster=name) for name in CLUSTERS)
    writer = Workload(ref=DATA, placement=rules, writers=Writers.SINGLE, writers_said=said)
    shop = replace(SHOP, workloads=(*SHOP.workloads, writer))
    cart = replace(
        SHOP, name=ApplicationName("cart"), workloads=(Workload(ref=CART, placement=rules),), dns=()
    )
    fleet = await a_told_fleet(applications=(shop, cart), timing=replace(FAST, stable_s=600))
    for name, world in fleet.clusters.items():
        world.add(CART, 2)
        world.add(DATA, int(name in running), single_writer=True)
    await fleet.clock.sleep(15)
    return fleet


def test_a_single_writer_that_returns_with_its_region_pages_until_one_copy_is_stopped() -> None:
    async def story() -> None:
        fleet = await a_fleet_with_a_writer("north-1")
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: fleet.controller.context.runs, seconds=30)
        await fleet.until(lambda: not fleet.controller.context.open_runs(), seconds=60)
        await start(fleet, "evacuation", domain="region/north", overrides=["single-writer"])
        for _ in range(int(FAST.inventory_max_age_s)):
            assert TWICE not in told(fleet)[1], "the last inventory of a dead cluster proves nothing"
            await fleet.clock.sleep(1)
        (new,) = (name for name, (wanted, _) in fleet.replicas(DATA).items() if wanted and name != "north-1")

        fleet.revive_cluster("north-1")
        await fleet.until(lambda: f"{TWICE}/{DATA}" in fleet.receivers.pages(PAGER.name), seconds=75)
        assert any(key.endswith(INCIDENT) for _, key in fleet.receivers.open)
        page = condition(fleet, TWICE)
        assert f"runs in north-1 and {new}" in page.sentence
        assert page.commands == (
            "kubectl --context north-1 --namespace shop scale statefulset/data --replicas=0",
        )

        await fleet.clock.sleep(30)
        answer = await start(fleet, "failback", domain="region/north", overrides=["not-stable"])
        assert answer["expected_outcome"]["state"] == "partial"
        for _ in range(60):
            assert (told(fleet)[0], told(fleet)[1][TWICE]) == ("OUTAGE", "page")
            await fleet.clock.sleep(1)

        fleet.clusters["north-1"].set_replicas(DATA, 0, "kubectl")
        await fleet.until(lambda: all(TWICE not in key for _, key in fleet.receivers.open), seconds=75)
        assert TWICE not in told(fleet)[1]
        await fleet.stop()

    run_virtual(story())


def test_a_planned_move_of_a_single_writer_pages_nobody() -> None:
    async def story() -> None:
        fleet = await a_fleet_with_a_writer("north-1")
        for kind, home in (("drain", 0), ("failback", 1)):
            await start(fleet, kind, domain="region/north", overrides=["not-stable"])
            await ended(fleet)
            assert fleet.replicas(DATA)["north-1"][0] == home
        assert (fleet.log.pages, [line for line in fleet.log.lines if "only one cluster, but" in line]) == (
            [],
            [],
        )
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("said", [False, True])
def test_a_stateful_set_in_several_clusters_pages_only_if_the_policy_says_single(said: bool) -> None:
    async def story() -> None:
        fleet = await a_fleet_with_a_writer("north-1", "south-1", said=said)
        await fleet.clock.sleep(60)
        assert fleet.receivers.pages(PAGER.name) == [f"{TWICE}/{DATA}"] * said
        await fleet.stop()

    run_virtual(story())


def test_the_offered_command_stops_the_copy_in_the_standby_cluster() -> None:
    async def story() -> None:
        rules = tuple(PlacementRule(cluster=name, group=int(name == "west-1")) for name in CLUSTERS)
        writer = Workload(ref=DATA, placement=rules, writers=Writers.SINGLE, writers_said=True)
        fleet = await a_told_fleet(applications=(replace(SHOP, workloads=(*SHOP.workloads, writer)),))
        for name, world in fleet.clusters.items():
            world.add(DATA, int(name != "south-1"), single_writer=True)
        await fleet.until(lambda: TWICE in told(fleet)[1], seconds=60, step=1)
        assert "--context west-1 " in condition(fleet, TWICE).commands[0]
        await fleet.stop()

    run_virtual(story())
