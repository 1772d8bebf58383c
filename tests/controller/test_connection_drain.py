"""Planned moves wait for open connections before they stop a cluster's last replicas, in virtual time."""

import re
from dataclasses import replace
from typing import Any

import pytest

from failover.model.drills import DrillOutcome
from failover.model.errors import Refused, UsageError
from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.journal import Run, RunState, StepState
from failover.model.plan import RunKind
from failover.model.policy import PlacementRule, Policy, Workload
from failover.model.steps import ProveGoneStep, WaitStep
from failover.planner.steps.builder import WAIT_MARGIN_S
from tests.controller.test_drills import MONTHLY, end, is_home, records, say
from tests.controller.test_writers_with_volumes import DATA, one_writer, with_writer, writer_at
from tests.support.database_fleet import CLUSTERS, NORTH, SOUTH, WEST, DatabaseFleet, database_policy, play
from tests.support.policies import WEB

AFTER_TTL_S = 5 + WAIT_MARGIN_S


def shop_policy(wait_s: float | None = 0.0, **shop: Any) -> Policy:
    """The shop runs two replicas in each region. It has no database, and the fleet's one database writes in the west."""
    stated = {"connection_drain_s": wait_s or 0.0, "ignores_connections": wait_s == 0}
    policy = database_policy(beside=False, members=3, dns=None, shop={"databases": (), **stated, **shop})
    (orders,) = policy.databases
    return replace(policy, databases=(replace(orders, members=orders.members[::-1]),))


def wait_of(run: Run) -> WaitStep:
    (wait,) = (one for one in run.plan.steps if isinstance(one, WaitStep) and one.for_connections)
    return wait


async def seconds_from_dns_to_stop(fleet: DatabaseFleet, cluster: str) -> float:
    await fleet.until(lambda: cluster not in fleet.published(), seconds=120)
    return await fleet.until(lambda: not fleet.replicas(WEB)[cluster][0], seconds=400)


async def ten_seconds_into_the_wait(fleet: DatabaseFleet) -> str:
    run = str((await fleet.ask("start", "drain", "north"))["run"])
    await fleet.until(lambda: NORTH not in fleet.published(), seconds=60)
    await fleet.clock.sleep(AFTER_TTL_S + 10)
    return run


def about_connections(answer: dict[str, Any]) -> list[str]:
    return [one for one in answer["blast_radius"] if one.startswith("open connections")]


@pytest.mark.parametrize(
    ("field_s", "flag_s", "wait_s"), [(0, None, 0), (25, None, 25), (0, 40, 40), (25, 8, 8), (25, 0, 0)]
)
def test_a_drain_waits_after_the_ttl_and_the_flag_overrides_the_field(
    field_s: float, flag_s: float | None, wait_s: float
) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        answer = await fleet.ask("start", "drain", "north", connection_drain_s=flag_s)
        assert await seconds_from_dns_to_stop(fleet, NORTH) == pytest.approx(AFTER_TTL_S + wait_s, abs=2)
        assert (await fleet.finish(answer["run"])).state is RunState.DONE
        (sentence,) = about_connections(answer)
        assert re.search(r"last replicas .*shop .*north-1 stop", sentence)
        assert (f"after a wait of {wait_s}s" if wait_s else "set `connectionDrain`") in sentence

    play(story, shop_policy(field_s))


def test_status_shows_the_wait_and_a_wait_longer_than_any_deadline_pages_nobody() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        run = await ten_seconds_into_the_wait(fleet)
        assert fleet.controller is not None
        assert "open connections to north-1 get 12m" in str(
            fleet.controller.status()["runs"][-1]["waits_for"]
        )
        await fleet.clock.sleep(700)
        assert (fleet.wanted(), fleet.conditions()) == ([2, 3, 3], {})
        assert (await fleet.finish(run)).state is RunState.DONE
        await fleet.clock.sleep(20)
        assert (fleet.wanted(), fleet.conditions(), fleet.log.pages) == ([0, 3, 3], {}, [])
        assert [one.replicas for one in fleet.controller.context.snapshot().demands] == [6]

    play(story, shop_policy(720))


def test_after_a_crash_the_wait_goes_on_and_ends_when_it_would_have() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        run = await ten_seconds_into_the_wait(fleet)
        due = fleet.clock.now().mono + 110
        await fleet.crash()
        await fleet.clock.sleep(20)
        await fleet.start()
        await fleet.until(lambda: not fleet.wanted()[0], seconds=200)
        assert fleet.clock.now().mono == pytest.approx(due, abs=2)
        assert (await fleet.finish(run)).state is RunState.DONE

    play(story, shop_policy(120))


def test_the_wait_gives_way_to_a_loss_and_the_evacuation_does_not_wait() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        run = await ten_seconds_into_the_wait(fleet)
        fleet.kill(SOUTH)
        await fleet.until(lambda: SOUTH not in fleet.published(), seconds=40)
        drain = await fleet.finish(run)
        assert (drain.state, drain.steps[wait_of(drain).id].state) == (RunState.ABORTED, StepState.PENDING)
        assert fleet.wanted()[0] >= 2
        (evacuation,) = (one for one in fleet.runs() if one.plan.run_kind is RunKind.EVACUATION)
        assert not [one for one in evacuation.plan.steps if isinstance(one, WaitStep)]

    guards = GuardSettings(changes_per_second=100.0, regions_at_once=2, add_replicas=AddReplicas.ON_VERDICT)
    play(story, replace(shop_policy(600), guards=guards))


def test_a_drain_that_is_given_again_after_an_abort_waits_again() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await say(fleet, "abort", run=(run := await ten_seconds_into_the_wait(fleet)))
        await fleet.finish(run)
        await fleet.ask("start", "drain", "north")
        assert await seconds_from_dns_to_stop(fleet, NORTH) == pytest.approx(60, abs=2)

    play(story, shop_policy(60))


def test_a_failback_waits_only_if_it_empties_a_cluster() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.carry_out("drain", "north", connection_drain_s=0)
        answer = await fleet.ask("start", "failback", "north")
        run = await fleet.finish(answer["run"])
        assert not [one for one in run.plan.steps if isinstance(one, WaitStep) and one.for_connections]
        assert (is_home(fleet), about_connections(answer)) == (True, [])

    play(story, shop_policy(25))


def test_a_failback_waits_before_it_empties_the_standby_of_a_database() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await fleet.carry_out("drain", "north")
        await fleet.clock.sleep(15)
        answer = await fleet.ask("start", "failback", "north")
        assert await seconds_from_dns_to_stop(fleet, SOUTH) == pytest.approx(AFTER_TTL_S + 25, abs=2)
        assert (await fleet.finish(answer["run"])).state is RunState.DONE
        assert "shop in cluster south-1 stop after a wait of 25s" in about_connections(answer)[0]

    play(story, database_policy(shop={"connection_drain_s": 25.0}))


def test_a_database_switch_waits_before_it_empties_the_old_region() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        answer = await fleet.ask("start", "switch", "orders", cluster=SOUTH)
        assert await seconds_from_dns_to_stop(fleet, NORTH) == pytest.approx(AFTER_TTL_S + 25, abs=2)
        assert (await fleet.finish(answer["run"])).state is RunState.DONE

    play(story, database_policy(shop={"connection_drain_s": 25.0}))


def test_a_sync_waits_before_it_stops_the_replicas_that_an_aborted_switch_has_left() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        run = (await fleet.ask("start", "switch", "orders", cluster=SOUTH))["run"]
        await fleet.until(lambda: fleet.published() == [SOUTH], seconds=120)
        await say(fleet, "abort", run=run)
        await fleet.finish(run)
        await fleet.ask("start", "sync", "", connection_drain_s=40)
        assert await seconds_from_dns_to_stop(fleet, NORTH) == pytest.approx(40, abs=2)

    play(story, database_policy())


def test_a_rebalance_waits_before_it_empties_a_cluster() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        answer = await fleet.ask("start", "rebalance", "", connection_drain_s=30)
        assert await seconds_from_dns_to_stop(fleet, NORTH) == pytest.approx(AFTER_TTL_S + 30, abs=2)
        assert (await fleet.finish(answer["run"])).state is RunState.DONE

    rules = tuple(PlacementRule(cluster=name, group=1 + (name == NORTH)) for name in CLUSTERS)
    play(story, shop_policy(workloads=(Workload(ref=WEB, placement=rules),)))


def test_a_single_writer_moves_at_once_and_the_other_replicas_wait() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await one_writer(fleet)
        answer = await fleet.ask("start", "drain", "north", connection_drain_s=300)
        await fleet.until(lambda: fleet.published() == [SOUTH, WEST], seconds=30)
        assert (writer_at(fleet), fleet.wanted()[0]) == ([SOUTH], 2)
        run = await fleet.finish(answer["run"])
        assert [one.workload for one in run.plan.steps if isinstance(one, ProveGoneStep)] == [DATA]
        writer, others = about_connections(answer)
        assert re.search(f"{DATA} .*stops in north-1 before it starts", writer)
        assert "after a wait of 5m" in others

    play(story, with_writer(together=False, volumes_follow=True))


def test_the_flag_is_part_of_the_plan_that_was_shown() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        shown = await fleet.ask("plan", "drain", "north", connection_drain_s=30)
        with pytest.raises(Refused, match="stale-plan"):
            await fleet.ask("start", "drain", "north", hash=shown["hash"])
        run = await fleet.finish((await say(fleet, "apply", plan=shown["plan"], hash=shown["hash"]))["run"])
        assert wait_of(run).seconds == 30

    play(story, shop_policy())


@pytest.mark.parametrize(
    ("kind", "seconds", "said"), [("evacuation", 5, "is for a drain"), ("drain", -1, "between 0s and")]
)
def test_a_flag_that_could_not_hold_is_refused(kind: str, seconds: float, said: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        with pytest.raises(UsageError, match=said):
            await fleet.ask("plan", kind, "north", connection_drain_s=seconds)

    play(story, shop_policy())


def test_a_drill_waits_too_and_the_wait_is_no_part_of_the_recovery_time() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await say(fleet, "drill-run")
        assert await seconds_from_dns_to_stop(fleet, NORTH) == pytest.approx(AFTER_TTL_S + 150, abs=2)
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        measured = records(fleet)[-1].measured
        assert measured is not None
        assert [one.kept for one in measured.recoveries] == [True]
        assert is_home(fleet)

    play(story, replace(shop_policy(150, rto_s=60.0), drills=(MONTHLY,)))


@pytest.mark.parametrize(
    ("wait_s", "cron", "code", "said"),
    [
        (300, "*/5 * * * *", "next-drill", "after 5 min of `connectionDrain`"),
        (900, "", "unmeasured", "`connectionDrain`"),
    ],
)
def test_a_drill_is_refused_if_its_wait_is_too_long(wait_s: float, cron: str, code: str, said: str) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        refusals = (await say(fleet, "drill-plan"))["refusals"]
        assert [one for one in refusals if one["code"] == code and said in one["sentence"]], refusals

    play(story, replace(shop_policy(wait_s), drills=(replace(MONTHLY, cron=cron),)))
