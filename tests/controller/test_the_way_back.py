"""Applications follow their writer out of a region, and `status` offers only commands that lead an old writer back."""

from dataclasses import replace

import pytest

from failover.cli.older_controllers import needs_clone_by_hand
from failover.controller.decisions.override_hints import override_command
from failover.model import api
from failover.model.databases import Driver, Promote
from failover.model.errors import Refused
from failover.model.ids import ClusterName, Domain, DomainKind
from failover.model.journal import RunState
from failover.model.observation import Outcome
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import PlacementRule, Policy
from failover.model.records import RecordSet, RecordType
from failover.model.replication import MemberReport, MemberRole
from failover.planner.databases.surviving import lost_writers
from failover.planner.fleet_view import view_fleet
from tests.support.database_fleet import NORTH, SOUTH, DatabaseFleet, database_policy, play
from tests.support.policies import NAME, WEB, cluster

FLEET = Domain(kind=DomainKind.FLEET, name="test")
NEIGHBOUR = ClusterName("north-2")
PROMOTE = "failover database promote orders --to south-1 --accept-loss"
REJOIN = "failover database rejoin orders --member north-1 --discard"


def with_a_neighbour(made: Policy) -> Policy:
    """The north has a second cluster, which runs the shop and has no member."""
    (shop,) = made.applications
    web = replace(
        shop.workloads[0], placement=(*shop.workloads[0].placement, PlacementRule(cluster=NEIGHBOUR))
    )
    name = replace(shop.dns[0], clusters=(*shop.dns[0].clusters, NEIGHBOUR))
    fleet = replace(made.fleet, clusters=(*made.fleet.clusters, cluster("north", 2)))
    return replace(made, fleet=fleet, applications=(replace(shop, workloads=(web,), dns=(name,)),))


async def spread_over_the_north(fleet: DatabaseFleet) -> None:
    for name in (NORTH, NEIGHBOUR):
        fleet.clusters[name].add(WEB, 3)
    addresses = tuple(fleet.policy.fleet.cluster(name).ipv4[0] for name in (NORTH, NEIGHBOUR))
    fleet.zones["example-test"].set_records(
        RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=addresses)
    )
    await fleet.clock.sleep(60)
    assert fleet.conditions() == {}


def wanted(fleet: DatabaseFleet, *names: ClusterName) -> list[int]:
    return [fleet.replicas(WEB)[name][0] for name in names]


@pytest.mark.parametrize("by", ["person", "fence", "switchover"])
def test_an_application_leaves_the_region_with_its_writer_and_returns_with_it(by: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await spread_over_the_north(fleet)
        fleet.paths.data[NORTH] = Outcome.REFUSED
        if by == "person":
            fleet.kill(NORTH)
            await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=60, step=1)
            await fleet.clock.sleep(30)
            assert wanted(fleet, NEIGHBOUR) == [3]
            assert (await fleet.type(*fleet.conditions()["no-writer"].commands)).state is RunState.DONE
        fleet.faults(NORTH).crashed = by == "fence"
        await fleet.until(lambda: fleet.published() == [SOUTH], seconds=120, step=1)
        await fleet.clock.sleep(90)
        assert (fleet.orders.writers(), wanted(fleet, SOUTH, NEIGHBOUR)) == ([SOUTH], [6, 3])
        assert not [one for one in fleet.conditions().values() if "sync" in str(one.commands)]

        fleet.faults(NORTH).crashed = False
        await fleet.revive(NORTH)
        if by != "switchover":
            fleet.orders.clone(NORTH, SOUTH)
        await fleet.clock.sleep(30)
        assert (await fleet.carry_out("failback", "cluster/north-1")).state is RunState.DONE
        assert (fleet.published(), wanted(fleet, NORTH, NEIGHBOUR, SOUTH)) == ([NORTH, NEIGHBOUR], [3, 3, 0])

    play(
        story,
        with_a_neighbour(database_policy(promote=Promote.WHEN_FENCED if by == "fence" else Promote.PERSON)),
    )


def test_a_demotion_that_hangs_is_named_within_30_s() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.faults(NORTH).hangs = True
        await fleet.ask("start", "switch", "orders", cluster=SOUTH)
        await fleet.until(lambda: fleet.orders.changes, seconds=60, step=0.5)
        await fleet.until(lambda: "member-not-ready" in fleet.conditions(), seconds=30, step=0.5)
        assert (
            "the demotion of database orders at north-1 has not finished"
            in fleet.conditions()["member-not-ready"].summary
        )

    play(story, database_policy())


@pytest.mark.parametrize(
    ("seen", "words"),
    [({"timeline": 5}, "both on timeline 5"), ({"may_rewind": False}, "use_pg_rewind"), ({}, "")],
)
def test_status_offers_a_rewind_only_where_it_can_work(seen: dict[str, int], words: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        look = fleet.orders.look
        fleet.orders.look = lambda at: replace(look(at), **seen)
        await fleet.type(f"{PROMOTE} --override writer-answers")
        assert fleet.conditions()["unfenced"].commands == (REJOIN + " --print-commands" * bool(words),)
        (row,) = fleet.controller.status()["databases"]
        older = {key: value for key, value in row["members"][0].items() if key != "by_hand"}
        assert row["members"][0]["by_hand"] == needs_clone_by_hand(row, older) == bool(words)
        if words:
            with pytest.raises(Refused, match=words):
                await fleet.type(REJOIN)
        else:
            assert (await fleet.type(REJOIN)).state is RunState.DONE

    play(story, database_policy(driver=Driver.PATRONI))


def test_a_rewind_that_has_failed_is_not_offered_again() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.type(f"{PROMOTE} --override writer-answers")
        fleet.orders.clone = lambda at, source: fleet.orders.configure(at, fenced=False, source=source)
        assert (await fleet.type(REJOIN)).state is not RunState.DONE
        offered = [line for one in fleet.conditions().values() for line in one.commands if "rejoin" in line]
        assert offered == [f"{REJOIN} --print-commands"]
        with pytest.raises(Refused, match="needs a new clone"):
            await fleet.type(REJOIN)

    play(story, database_policy(driver=Driver.PATRONI))


def test_aurora_gets_no_switchover_out_of_a_lost_region_and_the_page_has_the_failover() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.paths.data[NORTH] = Outcome.REFUSED
        await fleet.clock.sleep(120)
        assert "writer-stranded" in fleet.pages()
        offered = set(fleet.conditions()["writer-stranded"].commands)
        assert (fleet.orders.changes, offered) == ([], {f"{PROMOTE} --override writer-answers"})
        assert (await fleet.type(*offered)).state is RunState.DONE
        assert (fleet.published(), [one.way.lossy for one in fleet.orders.changes]) == ([SOUTH], [True])

    play(story, database_policy(driver=Driver.AURORA_GLOBAL))


@pytest.mark.parametrize("writer_lives", [False, True])
def test_applications_follow_a_secondary_that_somebody_has_detached(writer_lives: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        if not writer_lives:
            fleet.kill(NORTH)
            await fleet.clock.sleep(60)
        look, outside = (
            fleet.orders.look,
            MemberReport(obstacle="it is no member", detail="it is no member", detached=True),
        )
        fleet.orders.look = lambda at: outside if at == SOUTH else look(at)
        await fleet.clock.sleep(60)
        if writer_lives:
            assert (fleet.published(), "two-writers" in fleet.pages()) == ([NORTH], True)
        command = PROMOTE if writer_lives else fleet.conditions()["writer-name"].commands[0]
        assert (await fleet.type(command)).state is RunState.DONE
        assert (fleet.published(), fleet.named_writer(), fleet.orders.changes) == ([SOUTH], SOUTH, [])

    play(story, database_policy(driver=Driver.AURORA_GLOBAL))


def test_the_override_of_a_rejoin_repeats_its_member_and_its_consent() -> None:
    request = api.Planning(kind="rejoin", domain="orders", cluster=NORTH, accept_loss=True)
    assert override_command(RunKind.REJOIN, request, ["busy"]) == f"{REJOIN} --override busy"


def test_survivability_names_the_time_that_auroras_metric_needs() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        assert fleet.controller is not None
        context = fleet.controller.context
        view = view_fleet(
            context.snapshot(), context.policy, PlanRequest(run_kind=RunKind.SYNC, domain=FLEET, sources=())
        )
        (lost,) = lost_writers(view, (NORTH,))
        assert "automation promotes south-1 after 30 to 300 s" in lost.sentence

    play(story, database_policy(driver=Driver.AURORA_GLOBAL, promote=Promote.UNFENCED, after_s=30.0))


def test_a_clone_that_falls_silent_while_it_starts_is_not_fenced_again() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.type(f"{PROMOTE} --override writer-answers")
        look = fleet.orders.look
        for seen in (
            MemberReport(configured=MemberRole.COPY),
            MemberReport(),
            MemberReport(configured=MemberRole.COPY),
            MemberReport(),
        ):
            fleet.orders.look = lambda at, seen=seen: seen if at == NORTH else look(at)
            await fleet.clock.sleep(20)
        assert [run.plan.run_kind for run in fleet.runs()] == [RunKind.SWITCH]
        fleet.orders.look = look
        fleet.orders.configure(NORTH, fenced=False, source=None)
        await fleet.clock.sleep(20)
        assert fleet.orders.writers() == [SOUTH]

    play(story, database_policy())


@pytest.mark.parametrize("again", [PROMOTE, "failover database switch orders --to south-1"])
def test_only_a_switch_keeps_the_writer_from_its_failback_and_its_plan_says_so(again: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.kill(NORTH)
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=60, step=1)
        await fleet.type(PROMOTE)
        plan = await fleet.ask("plan", "switch", "orders", cluster=SOUTH, accept_loss=again == PROMOTE)
        assert ("no longer move the writer back to north-1" in str(plan)) == (again != PROMOTE)
        await fleet.ask("start", "switch", "orders", cluster=SOUTH, accept_loss=again == PROMOTE)
        await fleet.clock.sleep(20)
        assert fleet.controller is not None
        assert fleet.controller.status()["databases"][0]["returns_to"] == (
            NORTH if again == PROMOTE else None
        )

    play(story, database_policy())
