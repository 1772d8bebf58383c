"""Clients move when the estimate says that fewer will fail, and a move that overloads the others is undone once."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.lab.simulation.fleet import PAGER
from failover.lab.virtual import run_virtual
from failover.model.plan import RunKind
from failover.model.suspensions import AddressOrder
from failover.planner.suspensions.returning import decide_return
from tests.planner import test_address_decisions as facts
from tests.support.outage_stories import OutageStory

ALL = {"north", "south", "west"}
DEAD_WEST = {"kind": "dead", "in": ["west"]}
FULL = {"kind": "full"}


def test_replicas_that_are_stated_to_collapse_never_get_more_than_they_carry() -> None:
    async def story() -> None:
        async with OutageStory(DEAD_WEST, FULL, headroom=1.25, collapses=True, states="truth") as play:
            await play.holds(lambda: play.in_dns == ALL, until=240)
            assert play.runs(RunKind.EVACUATION) or "collapse" in play.world.status_text()
            assert play.world.receivers.pages(PAGER)

    run_virtual(story())


@pytest.mark.parametrize("loses_leader", [False, True])
def test_an_overload_after_the_evacuation_is_undone_once(loses_leader: bool) -> None:
    """With a long TTL, the others collapse long after the evacuation has taken the suspension over."""
    faults = [DEAD_WEST, FULL]
    if loses_leader:
        faults.append({"kind": "controller-dead", "in": ["north"], "from": 60, "until": 90})

    async def story() -> None:
        fleet = {"ttl": 300, "headroom": 1.25, "collapses": True}
        async with OutageStory(*faults, fleet=fleet) as play:
            await play.until(lambda: "west" not in play.in_dns, by=30)
            await play.holds(lambda: "west" not in play.in_dns, until=150)
            assert play.runs(RunKind.EVACUATION)
            await play.until(lambda: play.in_dns == ALL, by=220)
            await play.holds(lambda: play.in_dns == ALL, until=600)
            assert play.lost[-1] == pytest.approx(1 / 3, abs=0.01)
            assert play.world.receivers.pages(PAGER)

    run_virtual(story())


@pytest.mark.parametrize("kind", ["rollout", "node-upgrade"])
@pytest.mark.parametrize("states", ["nothing", "truth"])
def test_restarting_pods_move_no_client_while_nothing_fails(kind: str, states: str) -> None:
    async def story() -> None:
        fleet = {"replicas": 10, "headroom": 1.8, "start": 15, "collapses": True}
        async with OutageStory({"kind": kind}, fleet=fleet, states=states) as play:
            await play.holds(lambda: play.in_dns == ALL, until=200)
            assert not any(play.lost)
            assert not play.world.receivers.pages(PAGER)

    run_virtual(story())


def test_a_ready_standby_gets_the_clients_before_the_outage_is_confirmed() -> None:
    async def story() -> None:
        fleet = {"regions": 2, "routing": "standby", "standby": 4, "ttl": 5}
        async with OutageStory({"kind": "pods", "in": ["north"]}, fleet=fleet) as play:
            await play.until(lambda: play.in_dns == {"south"}, by=15)

    run_virtual(story())


@pytest.mark.parametrize(("seconds", "is_evacuated"), [(25, False), (55, True)])
@pytest.mark.parametrize("cordoned", [False, True])
def test_the_return_is_the_same_after_a_suspension_and_after_a_brief_evacuation(
    seconds: int, is_evacuated: bool, cordoned: bool
) -> None:
    async def story() -> None:
        async with OutageStory({**DEAD_WEST, "until": seconds}) as play:
            await play.until(lambda: "west" not in play.in_dns, by=25)
            if cordoned:
                assert "error" not in await play.world.command("cordon", target="west", reason="maintenance")
            await play.holds(lambda: "west" not in play.in_dns, until=seconds + (200 if cordoned else 59))
            assert bool(play.runs(RunKind.EVACUATION)) is is_evacuated
            if not cordoned:
                await play.until(lambda: play.in_dns == ALL, by=seconds + 80)

    run_virtual(story())


@given(
    passing_s=st.sampled_from([1, 59, 60, 119, 120, 500]),
    own_errors=st.sampled_from([0, 0, 0.2, 1]),
    other_errors=st.sampled_from([0, 0, 0.1, 0.6, 1]),
    ready=st.tuples(st.integers(0, 6), st.integers(2, 8), st.integers(2, 8)),
    relapses=st.integers(0, 2),
    cordoned=st.booleans(),
    other_version=st.sampled_from(["", "web:1"]),
    percent=st.sampled_from([30, 67, 90]),
    collapses=st.booleans(),
)
def test_the_same_facts_allow_the_same_return(
    passing_s: int,
    own_errors: float,
    other_errors: float,
    ready: tuple[int, int, int],
    relapses: int,
    cordoned: bool,
    other_version: str,
    percent: int,
    collapses: bool,
) -> None:
    north = (facts.fails(own_errors, 900) if own_errors else facts.passes(passing_s)) | {
        "cordoned": cordoned,
        "other_version": other_version,
        **facts.suspended(facts.DEAD, 900, relapses=relapses),
    }
    south = facts.fails(other_errors) if other_errors else {}
    decisions = []
    for fields in (north, facts.evacuated(north)):
        situation = facts.fleet(fields, south, ready=ready, load=facts.stated(percent, collapses=collapses))
        place = situation.places[0]
        decisions.append(decide_return(situation, place, place.absence))
    after_suspension, after_evacuation = decisions
    assert after_suspension == after_evacuation
    if isinstance(after_suspension, AddressOrder):
        assert not cordoned
        assert other_errors or (not own_errors and not other_version and passing_s >= 60 * 2**relapses)
