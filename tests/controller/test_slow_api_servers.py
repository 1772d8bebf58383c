"""API servers that answer too slowly for a recent inventory: unknown capacity is no shortage, and a promotion goes through."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from failover.execution.runs.outcome import outcome_of
from failover.lab.virtual import run_virtual
from failover.model.accepted_loss import further_loss
from failover.model.database_steps import DatabaseMove, PromotionMethod
from failover.model.errors import Refused, UsageError
from failover.model.ids import ClusterName, Domain, DomainKind
from failover.model.journal import RunState
from failover.model.plan import RunKind
from failover.model.policy import OnShortage
from tests.support.database_fleet import (
    NORTH,
    ORDERS,
    SOUTH,
    WEST,
    DatabaseFleet,
    database_policy,
    play,
)
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import a_site

UNKNOWN = "could not be read recently, so the free capacity there is unknown"
POINT = datetime(2026, 1, 1, 12, 0, 0, 500_000, tzinfo=UTC)


async def slow_down(fleet: FakeFleet, *clusters: ClusterName) -> None:
    for name in clusters:
        fleet.clusters[name].faults.slow_s = 40.0
    await fleet.clock.sleep(fleet.policy.fleet.timing.inventory_max_age_s + 5)


def recover(fleet: FakeFleet) -> None:
    for world in fleet.clusters.values():
        world.faults.slow_s = 0.0


def test_survival_is_unknown_only_if_it_depends_on_an_old_inventory() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        context, west = fleet.controller.context, [Domain(kind=DomainKind.REGION, name="west")]
        await slow_down(fleet, SOUTH)
        assert (await context.survivability(west)).outcomes[0].survives
        await slow_down(fleet, NORTH)
        (found,) = (await context.survivability(west)).outcomes
        assert (found.survives, found.unplaced, found.short, found.broken) == (None, 0, (), ())
        assert (found.unseen, found.unshown) == ((NORTH, SOUTH), ("shop",))

    play(story, database_policy(beside=False, shop={"survives": DomainKind.REGION}))


@pytest.mark.parametrize("on_shortage", list(OnShortage))
def test_an_evacuation_names_the_old_inventories_and_completes_later(on_shortage: OnShortage) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        await slow_down(fleet, NORTH, SOUTH)
        fleet.kill_cluster(WEST)
        if on_shortage is OnShortage.HOLD:
            await fleet.until(lambda: "not-moved" in fleet.conditions(), seconds=120, step=5)
            assert UNKNOWN in fleet.conditions()["not-moved"].sentence
        else:
            await fleet.until(lambda: WEST not in fleet.published(), seconds=120, step=1)
            run = await fleet.finish(
                next(one.id for one in fleet.runs() if one.plan.run_kind is RunKind.EVACUATION)
            )
            outcome = outcome_of(run.plan, run)
            assert outcome.state is RunState.PARTIAL
            assert UNKNOWN in run.sentence
            assert "API server" in outcome.remedy
        recover(fleet)
        await fleet.until(lambda: sum(fleet.wanted()[:2]) >= 6, seconds=120, step=1)

    play(story, database_policy(beside=False, shop={"on_shortage": on_shortage}))


def test_a_deploy_does_not_ask_for_capacity_that_it_could_not_read() -> None:
    async def story() -> None:
        site = await a_site()
        for world in site.fleet.clusters.values():
            world.faults.slow_lists_s = 100.0
        await site.fleet.clock.sleep(60)
        outcome = (await site.command(verb="plan"))["expected_outcome"]
        assert UNKNOWN in str(outcome["missing"])
        assert "API server" in outcome["remedy"]
        await site.fleet.stop()

    run_virtual(story())


def test_a_promotion_is_held_to_the_accepted_loss_when_it_is_planned_again() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        async def promote(verb: str, **more: Any) -> dict[str, Any]:
            return await fleet.ask(verb, "switch", ORDERS, cluster=SOUTH, accept_loss=True, **more)

        await slow_down(fleet, SOUTH)
        fleet.kill(NORTH)
        await fleet.clock.sleep(30)
        first = await promote("plan")
        (accepted,) = first["accepted_loss"]
        recover(fleet)
        await fleet.clock.sleep(45)
        with pytest.raises(Refused, match="stale-plan"):
            await promote("start", hash=first["hash"], accepted_loss=[accepted])
        again = (await promote("plan"))["hash"]
        later = accepted | {"safe_until": fleet.clock.now().wall.isoformat()}
        with pytest.raises(Refused, match="more-loss"):
            await promote("start", hash=again, accepted_loss=[later])
        with pytest.raises(UsageError, match="accepted_loss"):
            await promote("start", hash=again, accepted_loss=[{"way": 1}])
        assert fleet.named_writer() == NORTH
        await fleet.finish((await promote("start", hash=again, accepted_loss=[accepted]))["run"])
        assert (fleet.named_writer(), fleet.published()) == (SOUTH, [SOUTH])

    play(story, database_policy())


@pytest.mark.parametrize(
    ("accepted", "planned", "worse"),
    [
        ({}, {"safe_until": POINT + timedelta(seconds=5)}, False),
        ({}, {"safe_until": POINT - timedelta(milliseconds=1)}, False),
        ({}, {"way": PromotionMethod.PLANNED, "safe_until": None}, False),
        ({"safe_until": None}, {}, False),
        ({"way": PromotionMethod.UNFENCED}, {}, False),
        ({}, {"safe_until": POINT - timedelta(seconds=1)}, True),
        ({}, {"safe_until": None}, True),
        ({}, {"way": PromotionMethod.UNFENCED}, True),
        ({}, {"target": WEST}, True),
        ({}, {"source": WEST}, True),
        ({"way": PromotionMethod.PLANNED, "safe_until": None}, {}, True),
    ],
)
def test_which_promotions_lose_more(
    *, accepted: dict[str, Any], planned: dict[str, Any], worse: bool
) -> None:
    move = DatabaseMove(
        database=ORDERS, source=NORTH, target=SOUTH, way=PromotionMethod.FENCED, safe_until=POINT
    )
    assert bool(further_loss(replace(move, **accepted), replace(move, **planned))) is worse


@pytest.mark.parametrize("slow_s", [6.0, 12.0])
def test_an_evacuation_goes_through_or_keeps_saying_why_it_waits(slow_s: float) -> None:
    """A permit lasts at most 10 s, and the fence is read under it."""

    async def story(fleet: DatabaseFleet) -> None:
        for name in (NORTH, SOUTH):
            fleet.clusters[name].faults.slow_s = slow_s
        fleet.kill_cluster(WEST)

        def says_why() -> bool:
            return any("the cluster's fence" in one["waits_for"] for one in fleet.controller.status()["runs"])

        if slow_s > 10:
            await fleet.until(says_why, seconds=90, step=2)
            for _ in range(10):
                await fleet.clock.sleep(3)
                assert says_why()
            recover(fleet)
        await fleet.until(lambda: WEST not in fleet.published(), seconds=60, step=1)

    play(story, database_policy(beside=False, shop={"on_shortage": OnShortage.HOLD}))
