"""Automation takes its own move of an adaptive application back: after a brief outage, or while clients fail elsewhere."""

from dataclasses import replace

import pytest

from failover.execution.guards.return_rules import return_refusals
from failover.lab.simulation.fleet import WEB
from failover.lab.virtual import run_virtual
from failover.model.plan import RunKind
from failover.model.policy import Mode
from tests.outages.shape import CLUSTERS
from tests.support.outage_stories import OutageStory

ALL, SURVIVORS = {"north", "south", "west"}, {"north", "south"}
FULL = {"kind": "full", "in": sorted(SURVIVORS)}


def outage(seconds: int) -> dict[str, object]:
    return {"kind": "dead", "in": ["west"], "until": seconds}


def check_limits(play: OutageStory) -> None:
    """After one return and two passing minutes, another would be allowed, but not for every application or any number of times."""
    leader = play.world.leader()
    assert leader is not None
    now = leader.context.guard_context()
    (back,) = (one for one in now.history if one.run_kind is RunKind.FAILBACK)
    for shop, situation, codes in (
        (play.shop, now, []),
        (replace(play.shop, mode=Mode.APPROVE), now, ["mode"]),
        (play.shop, replace(now, single_by_volume=frozenset({WEB})), []),
        (
            replace(play.shop, together=True),
            replace(now, single_by_volume=frozenset({WEB})),
            ["not-adaptive"],
        ),
        (play.shop, replace(now, history=(back,) * 2), ["not-stable"]),
        (play.shop, replace(now, history=(back,) * 3), ["rate", "not-stable"]),
    ):
        assert [one.code for one in return_refusals(shop, CLUSTERS["west"], situation)] == codes


def test_a_region_returns_after_a_cut_that_reaches_the_confirmation() -> None:
    seconds = 55

    async def story() -> None:
        async with OutageStory(outage(seconds)) as play:
            await play.until(lambda: play.in_dns == SURVIVORS, by=55)
            await play.holds(lambda: play.in_dns == SURVIVORS, until=seconds + 59)
            await play.until(lambda: play.in_dns == ALL, by=seconds + 80)
            await play.holds(lambda: play.ready == [6, 6, 4], until=play.at + 60)
            await play.until(lambda: play.wanted == [4, 4, 4], by=play.at + 30)
            assert not any(play.lost[seconds:])
            assert play.runs(RunKind.EVACUATION)
            check_limits(play)

    run_virtual(story())


@pytest.mark.parametrize("steered", [False, True])
def test_a_region_returns_after_its_bad_release_is_rolled_back(steered: bool) -> None:
    async def story() -> None:
        async with OutageStory({**outage(200), "kind": "dependency"}, on_verdict=steered) as play:
            await play.until(lambda: play.in_dns == SURVIVORS, by=90)
            await play.until(lambda: play.in_dns == ALL, by=280)
            await play.until(lambda: play.wanted == [4, 4, 4], by=play.at + 90)
            assert bool(play.runs(RunKind.STEERING)) == steered
            assert not any(play.lost[150:])

    run_virtual(story())


@pytest.mark.parametrize(("seconds", "adaptive"), [(200, True), (55, False)])
def test_a_lasting_loss_and_other_policies_keep_the_failback_by_hand(seconds: int, adaptive: bool) -> None:
    async def story() -> None:
        async with OutageStory(outage(seconds), adaptive=adaptive) as play:
            await play.until(lambda: play.in_dns == SURVIVORS, by=55)
            await play.holds(lambda: play.in_dns == SURVIVORS, until=seconds + 100)

    run_virtual(story())


@pytest.mark.parametrize("lack", ["full", "no-new-pods"])
def test_a_recovered_region_relieves_overloaded_survivors_at_once(lack: str) -> None:
    async def story() -> None:
        async with OutageStory(outage(200), {**FULL, "kind": lack}, headroom=1.1) as play:
            await play.until(lambda: play.at == 200, by=200)
            assert play.in_dns == SURVIVORS
            await play.until(lambda: play.in_dns == ALL, by=220)
            await play.until(lambda: not play.lost[-1], by=280)
            await play.until(lambda: play.wanted == [4, 4, 4], by=400)
            assert not any(play.lost[280:])
            assert play.answers[-2:] == [SURVIVORS, ALL], "no overloaded survivor leaves DNS"

    run_virtual(story())


@pytest.mark.parametrize(
    ("at", "command"),
    [
        (25, {"verb": "start", "kind": "evacuation", "domain": "region/west"}),
        (55, {"verb": "pause"}),
        (55, {"verb": "cordon", "target": "region/west"}),
    ],
    ids=["evacuation", "pause", "cordon"],
)
def test_a_persons_decision_stands_although_clients_fail(at: int, command: dict[str, str]) -> None:
    async def story() -> None:
        async with OutageStory(outage(60), FULL, headroom=1.1) as play:
            await play.until(lambda: play.at == at, by=at)
            assert "error" not in await play.world.command(**command, reason="I decide")
            await play.until(lambda: play.at == 60, by=60)
            await play.holds(lambda: play.in_dns == SURVIVORS and play.lost[-1], until=130)

    run_virtual(story())


def test_a_failback_in_stages_gives_way_once_clients_fail_in_the_other_clusters() -> None:
    async def story() -> None:
        errors = {"kind": "dependency", "in": sorted(SURVIVORS), "share": 0.5, "from": 150}
        async with OutageStory(outage(60), errors, fleet={"routing": "weighted", "ttl": 300}) as play:
            await play.until(lambda: play.at == 150, by=150)
            assert 0 < play.world.answer()["west"] < 0.1, "the first stage lasts for the TTL"
            await play.until(lambda: play.world.answer()["west"] > 0.3, by=200)

    run_virtual(story())
