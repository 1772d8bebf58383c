"""Each obstacle, and all who read the list, in virtual time. The shop has the obstacle, and the blog beside it has none."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.diagnostics.live_check import check_cluster, check_zone, workload_warnings
from failover.controller.state import obstacle_checks
from failover.lab.fakes.zone import ZoneWorld
from failover.model.delivery import Certainty, Delivery, Tool
from failover.model.errors import Refused
from failover.model.ids import ApplicationName, DomainKind
from failover.model.journal import RunState
from failover.model.obstacles import ObstacleKind
from failover.model.policy import Policy
from failover.model.records import RecordSet, RecordType
from tests.controller.test_connection_drain import shop_policy
from tests.controller.test_drills import MONTHLY, end, records, say
from tests.paging.stories import PAGER
from tests.support.database_fleet import CLUSTERS, NORTH, ORDERS, SOUTH, DatabaseFleet, database_policy, play
from tests.support.policies import NAME, WEB

BLOG, BLOG_NAME = replace(WEB, namespace="blog"), "blog.example.test."
EXTERNAL_DNS = '"heritage=external-dns,external-dns/owner=blue"'


def two_applications() -> Policy:
    policy = shop_policy(survives=DomainKind.REGION)
    (shop,) = policy.applications
    blog = replace(
        shop,
        name=ApplicationName("blog"),
        workloads=(replace(shop.workloads[0], ref=BLOG),),
        dns=(replace(shop.dns[0], name=BLOG_NAME),),
    )
    return replace(policy, applications=(shop, blog), drills=(MONTHLY,), notifiers=(PAGER,))


def zone_of(fleet: DatabaseFleet) -> ZoneWorld:
    return fleet.zones[fleet.policy.zones[0].name]


def deliver(fleet: DatabaseFleet, tool: Tool = Tool.ARGO_CD, evidence: Certainty = Certainty.NAMED) -> None:
    """The tool sets the shop's counts back, as soon as somebody reads them."""
    delivery = Delivery(tool=tool, source="shop", evidence=evidence)
    for name in CLUSTERS:
        world: Any = fleet.clusters[name]

        def state(ref: Any, world: Any = world, read: Any = world.state) -> Any:
            if ref != WEB:
                return read(ref)
            if (tool, evidence) == (Tool.ARGO_CD, Certainty.NAMED) and world.workloads[WEB].wanted > 2:
                world.set_replicas(WEB, 2, "argocd-controller")
            return replace(read(ref), delivery=delivery)

        world.state = state


def deny_scaling(fleet: DatabaseFleet) -> None:
    for world in fleet.clusters.values():
        world.faults.denies_scaling = (WEB,)


def refuse_updates(fleet: DatabaseFleet) -> None:
    zone_of(fleet).primary.faults.refuse_updates = True


def point_elsewhere(fleet: DatabaseFleet) -> None:
    zone_of(fleet).set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=("203.0.113.9",)))


def add_record(kind: str, value: str, name: str = NAME) -> Callable[[DatabaseFleet], None]:
    return lambda fleet: zone_of(fleet).other_records.update({(name, kind): (value,)})


CASES: dict[ObstacleKind, tuple[Callable[[DatabaseFleet], None], str]] = {
    ObstacleKind.REVERTED_REPLICAS: (deliver, "Argo CD would revert"),
    ObstacleKind.SCALING_REFUSED: (deny_scaling, "an admission policy denies"),
    ObstacleKind.OTHER_OWNER: (add_record("TXT", EXTERNAL_DNS), "belongs to external-dns"),
    ObstacleKind.UPDATES_REFUSED: (refuse_updates, "refuses updates"),
    ObstacleKind.DELEGATED: (add_record("NS", "gslb.example.net."), "is delegated to"),
    ObstacleKind.FOREIGN_RECORD: (point_elsewhere, "203.0.113.9"),
    ObstacleKind.UNMOVED_RECORD: (
        add_record("HTTPS", "1 . ipv4hint=198.51.100.11", f"_8443._https.{NAME}"),
        "remove its ipv4hint",
    ),
}
"""How to cause each obstacle, and the words with which every reader names it."""
every_obstacle = pytest.mark.parametrize(
    "kind", sorted(set(ObstacleKind) - {ObstacleKind.ROLE_CHANGE_REFUSED, ObstacleKind.NO_ZONE})
)
"""Those two need another policy, and have their own tests."""


async def validated(fleet: DatabaseFleet) -> dict[ObstacleKind, str]:
    """The obstacles that `validate --live` prints."""
    assert fleet.controller is not None
    ports, policy = fleet.controller.ports, fleet.policy
    problems = await check_zone(policy, ports.zones[policy.zones[0].name])
    for name, cluster in ports.clusters.items():
        problems += await check_cluster(policy, name, cluster)
        problems += workload_warnings(policy, await cluster.inventory([WEB, BLOG]), serves_holds=False)
    return {scope.kind: problem.sentence for problem in problems for scope in problem.defeats}


async def forecast(fleet: DatabaseFleet, domain: str = "region/north") -> dict[str, Any]:
    (outcome,) = (await say(fleet, "survivability", domains=[domain]))["outcomes"]
    return {row["application"]: row for row in outcome["forecast"]}


async def left_out(fleet: DatabaseFleet, kind: str, domain: str = "north", **more: Any) -> dict[str, Any]:
    parts = (await fleet.ask("plan", kind, domain, **more))["plan"]["applications"]
    return {part["application"]: part["left_out"] for part in parts if part["left_out"]}


def sent_pages(fleet: DatabaseFleet) -> str:
    return " ".join(str(received.message) for received in fleet.receivers.received)


@every_obstacle
def test_every_reader_knows_it(kind: ObstacleKind) -> None:
    cause, words = CASES[kind]
    concerned = {"shop", "blog"} if kind is ObstacleKind.UPDATES_REFUSED else {"shop"}

    async def story(fleet: DatabaseFleet) -> None:
        assert not await validated(fleet)
        assert not await left_out(fleet, "drain")
        cause(fleet)
        await fleet.clock.sleep(fleet.policy.fleet.timing.inventory_interval_s + 15)
        assert words in (await validated(fleet))[kind]

        answers = await forecast(fleet)
        assert {name for name, row in answers.items() if row["answer"] == "no"} == concerned
        assert words in answers["shop"]["why"]
        assert {row["application"] for row in (await say(fleet, "survivability"))["broken"]} == concerned

        warning = fleet.conditions()["obstacle"].sentence
        assert words in warning
        assert ("blog" in warning, fleet.pages()) == ("blog" in concerned, set())

        refusals = await left_out(fleet, "drain")
        assert refusals.keys() == concerned
        assert words in refusals["shop"]["sentence"]
        rule = refusals["shop"]["code"]
        assert rule == ("foreign-record" if kind is ObstacleKind.FOREIGN_RECORD else "in-vain")
        with pytest.raises(Refused):
            await fleet.ask("start", "drain", "north", applications=["shop"])
        assert not await left_out(fleet, "drain", overrides=[rule])

    play(story, two_applications())


@every_obstacle
def test_after_a_loss_it_refuses_nothing_and_pages(kind: ObstacleKind) -> None:
    cause, words = CASES[kind]
    own_pages = {
        ObstacleKind.UPDATES_REFUSED: ("zone-refuses", words),
        ObstacleKind.REVERTED_REPLICAS: ("set-back", "First stop the tool"),
    }
    page, words = own_pages.get(kind, ("in-vain", words))

    async def story(fleet: DatabaseFleet) -> None:
        cause(fleet)
        await fleet.clock.sleep(15)
        await forecast(fleet)
        fleet.kill(NORTH)
        await fleet.until(lambda: [run for run in fleet.runs() if run.plan.answers_loss], seconds=60, step=1)
        (run, *_) = (run for run in fleet.runs() if run.plan.answers_loss)
        assert [(part.application, part.left_out) for part in run.plan.applications] == [
            ("shop", None),
            ("blog", None),
        ]
        await fleet.until(lambda: page in fleet.pages(), seconds=120, step=5)
        await fleet.until(lambda: words in sent_pages(fleet), seconds=120, step=5)
        if page == "in-vain":
            sentence = fleet.conditions()[page].sentence
            assert (NORTH in sentence, "blog" in sentence) == (True, False)
            await fleet.until(lambda: NORTH not in fleet.published(BLOG_NAME), seconds=60, step=1)
            await fleet.revive(NORTH)
            assert page not in fleet.pages()

    play(story, two_applications())


def test_every_reader_knows_of_a_name_without_a_zone() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        words = "no DNSZone contains shop.example.test"
        await fleet.clock.sleep(15)
        answers = await forecast(fleet)
        assert (answers["shop"]["answer"], words in answers["shop"]["why"]) == ("no", True)
        assert words in fleet.conditions()["obstacle"].sentence
        assert (await left_out(fleet, "drain")).keys() == {"shop"}
        fleet.kill(NORTH)
        await fleet.until(lambda: "in-vain" in fleet.pages() and fleet.wanted()[1] > 2, seconds=120, step=5)

    policy = two_applications()
    shop, blog = policy.applications
    draft = replace(shop, dns=(), dns_without_zone=(replace(shop.dns[0], zone=""),))
    play(story, replace(policy, applications=(draft, blog)))


def test_every_reader_knows_of_a_standby_database_that_may_not_be_promoted() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        assert (await forecast(fleet))["shop"]["answer"] == "person"
        fleet.faults(SOUTH).read_only, words = True, "lacks the permission to change"
        await fleet.clock.sleep(15)
        (problem,) = await fleet.controller.ports.databases[ORDERS].check()
        assert [scope.kind for scope in problem.defeats] == [ObstacleKind.ROLE_CHANGE_REFUSED]
        answer = (await forecast(fleet))["shop"]
        assert (answer["answer"], words in answer["why"]) == ("no", True)
        assert words in fleet.conditions()["obstacle"].sentence
        for kind, domain, more in (("drain", "north", {}), ("switch", "orders", {"cluster": SOUTH})):
            with pytest.raises(Refused, match=words):
                await fleet.ask("start", kind, domain, **more)
            assert not await left_out(fleet, kind, domain, overrides=["in-vain"], **more)

        fleet.kill(NORTH)
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=120, step=5)
        assert not await left_out(fleet, "switch", "orders", cluster=SOUTH, accept_loss=True)

    play(story, database_policy())


def test_the_controller_learns_of_it_and_of_its_repair_without_a_command(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(obstacle_checks, "CHECK_EVERY_S", 60.0)
    monkeypatch.setattr(obstacle_checks, "RECHECK_S", 10.0)

    async def story(fleet: DatabaseFleet) -> None:
        add_record("TXT", EXTERNAL_DNS)(fleet)
        await fleet.until(lambda: "obstacle" in fleet.conditions(), seconds=70, step=10)
        zone_of(fleet).other_records.clear()
        await fleet.until(lambda: not fleet.conditions(), seconds=20, step=5)

    play(story, two_applications())


def test_a_repair_counts_at_the_next_command() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        deny_scaling(fleet)
        await fleet.clock.sleep(15)
        assert await left_out(fleet, "drain")
        for world in fleet.clusters.values():
            world.faults.denies_scaling = ()
        assert not await left_out(fleet, "drain")

    play(story, two_applications())


def test_a_record_that_leads_to_another_cluster_is_no_obstacle_to_leaving_this_one() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        CASES[ObstacleKind.UNMOVED_RECORD][0](fleet)
        await fleet.clock.sleep(15)
        assert (await forecast(fleet, "region/south"))["shop"]["answer"] == "automatic"
        assert not await left_out(fleet, "drain", "south")

    play(story, two_applications())


@pytest.mark.parametrize(
    ("tool", "evidence"), [(Tool.HELM, Certainty.NAMED), (Tool.ARGO_CD, Certainty.DEFAULT)]
)
def test_a_suspected_revert_refuses_nothing(tool: Tool, evidence: Certainty) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        deliver(fleet, tool, evidence)
        assert not await left_out(fleet, "drain")
        assert "may revert" in (await forecast(fleet))["shop"]["why"]
        assert not fleet.conditions()

    play(story, two_applications())


def test_a_rebalancing_is_refused_too() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        for name, replicas in zip(CLUSTERS, (4, 1, 1), strict=True):
            fleet.clusters[name].set_replicas(WEB, replicas, "kubectl")
        await fleet.clock.sleep(30)
        assert not await left_out(fleet, "rebalance", "")
        deny_scaling(fleet)
        await fleet.clock.sleep(15)
        assert (await left_out(fleet, "rebalance", ""))["shop"]["code"] == "in-vain"

    play(story, two_applications())


def test_a_failback_is_refused_only_if_it_could_not_be_made() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert (await fleet.carry_out("drain", "north")).state is RunState.DONE
        deliver(fleet, Tool.FLUX_KUSTOMIZE)
        add_record("TXT", EXTERNAL_DNS)(fleet)
        await fleet.clock.sleep(15)
        assert not await left_out(fleet, "failback")
        fleet.clusters[NORTH].faults.denies_scaling = (WEB,)
        await fleet.clock.sleep(15)
        assert (await left_out(fleet, "failback")).keys() == {"shop"}

    play(story, two_applications())


def test_a_drill_tests_the_other_applications() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        add_record("TXT", EXTERNAL_DNS)(fleet)
        await fleet.clock.sleep(30)
        assert (answer := await say(fleet, "drill-run", domain="region/north"))["outcome"] is None, answer
        await end(fleet)
        began = records(fleet)[-1].began
        assert began.moves == ("blog",)
        assert "shop stayed, because its move would be in vain" in " ".join(began.stays)

    play(story, two_applications())
