"""No plan changes a DNS name so that more clients fail than before, and clients always leave an address that is down."""

import re
from dataclasses import replace
from fractions import Fraction
from typing import Any

import pytest

from failover.model.ids import RegionName, VantageName
from failover.model.members import BaselineWeight, Member, Routing
from failover.model.observation import Outcome
from failover.model.plan import Plan, RunKind, clusters_relied_on
from failover.model.policy import Mode, OnShortage, VantageEntry
from failover.model.records import RecordChange
from failover.model.verdict import SignalState, VerdictKind, Vote, VoteView
from failover.planner.clients.latest_probes import LatestProbes
from failover.planner.clients.outlook import Outlook
from failover.planner.clients.served_shares import ServedShares
from failover.planner.clients.service import Need
from failover.planner.fleet_view import published_values
from failover.planner.records.clients import clients_of
from tests.planner.fleet import (
    EAST,
    NORTH,
    NOW,
    THREE,
    WEST,
    ZONE,
    World,
    address,
    application,
    dns,
    left_out,
    records,
    ref,
    state,
    verdict,
)
from tests.planner.whole.stage import App, Part, Stage

VANTAGES = (
    VantageEntry(name=VantageName("far")),
    VantageEntry(name=VantageName("near")),
    VantageEntry(name=VantageName("inside"), region=RegionName("east")),
)
OK, REFUSED = Outcome.OK, Outcome.REFUSED


def fleet() -> World:
    return World(applications=[application(on_shortage=OnShortage.PARTIAL)], vantages=VANTAGES)


def probed(world: World, cluster: str, kind: VerdictKind, *latest: Outcome, age_s: float = 1.0) -> World:
    """The cluster has this verdict, and these are the latest results of the vantages, in their order."""
    votes = tuple(
        VoteView(
            vantage=vantage.name,
            vote=Vote.UNKNOWN,
            outcome=outcome,
            measured_mono=NOW.mono - age_s,
            failures=int(outcome is not OK),
        )
        for vantage, outcome in zip(VANTAGES, latest, strict=False)
    )
    found = world.judge(cluster, kind).verdicts[cluster]
    world.verdicts[cluster] = replace(found, data=replace(found.data, votes=votes))
    return world


def published(made: Plan) -> list[str]:
    (after,) = made.after_records()
    return [name for name in THREE if address(name) in after.answered]


@pytest.mark.parametrize(
    ("kind", "latest", "age_s", "answers"),
    [
        (VerdictKind.DOWN, (OK, OK), 1, True),
        (VerdictKind.DOWN, (OK, REFUSED), 1, None),
        (VerdictKind.ISOLATED, (REFUSED, REFUSED, OK), 1, False),
        (VerdictKind.HEALTHY, (REFUSED, REFUSED), 1, False),
        (VerdictKind.HEALTHY, (REFUSED,), 1, True),
        (VerdictKind.PATH_PROBLEM, (OK, REFUSED), 1, None),
        (VerdictKind.UNKNOWN, (OK,), 1, True),
        (VerdictKind.UNKNOWN, (OK, OK), 600, None),
    ],
)
def test_recent_probes_from_outside_tell_whether_a_cluster_answers(
    kind: VerdictKind, latest: tuple[Outcome, ...], age_s: float, answers: bool | None
) -> None:
    world = probed(fleet(), EAST, kind, *latest, age_s=age_s)
    probes = LatestProbes(judgement=world.snapshot.judgement, fleet=world.policy.fleet, now_mono=NOW.mono)
    assert probes.answers(EAST) is answers


@pytest.mark.parametrize(("failures", "expected"), [(1, True), (30, False)])
def test_a_vantage_whose_path_stays_broken_reports_no_new_failure(failures: int, expected: bool) -> None:
    world = probed(fleet(), EAST, VerdictKind.PATH_PROBLEM, OK, REFUSED)
    found = world.verdicts[EAST]
    passing, failing = found.data.votes
    votes = (passing, replace(failing, measured_mono=NOW.mono, failures=failures))
    world.verdicts[EAST] = replace(found, data=replace(found.data, votes=votes))
    probes = LatestProbes(judgement=world.snapshot.judgement, fleet=world.policy.fleet, now_mono=NOW.mono)
    assert probes.has_just_failed(EAST) is expected


def test_a_person_does_not_evacuate_a_cluster_that_answers_while_a_dead_one_stays() -> None:
    world = probed(fleet(), EAST, VerdictKind.UNKNOWN, OK, OK).judge(WEST, VerdictKind.DOWN)
    refusal = world.plan(RunKind.EVACUATION, EAST, by_person=True).applications[0].left_out
    assert refusal is not None
    assert (refusal.code, refusal.evidence) == ("capacity-floor", (WEST,))
    assert "additional 17 % of the clients of shop.example.test." in refusal.sentence
    made = world.plan(RunKind.EVACUATION, EAST, by_person=True, overrides=("capacity-floor",))
    assert (published(made), made.overridden) == ([NORTH, WEST], ("capacity-floor",))


def test_a_person_does_not_evacuate_a_cluster_that_answers_into_a_full_fleet() -> None:
    world = probed(fleet(), EAST, VerdictKind.UNKNOWN, OK, OK).hold(EAST, state(ref(), 18))
    assert published(world.plan(RunKind.EVACUATION, EAST, by_person=True)) == [NORTH, WEST]
    world.hold(NORTH, state(ref(), 6), room=0).hold(WEST, state(ref(), 6), room=0)
    assert left_out(world.plan(RunKind.EVACUATION, EAST, by_person=True)) == "capacity-floor"


def test_clients_leave_a_cluster_that_no_vantage_sees_unless_more_of_them_would_reach_a_dead_one() -> None:
    world = fleet().judge(EAST, VerdictKind.UNKNOWN).hold(NORTH, state(ref(), 1), room=0)
    world.hold(WEST, state(ref(), 1), room=0)
    assert published(world.plan(RunKind.EVACUATION, EAST, by_person=True)) == [NORTH, WEST]
    world.judge(WEST, VerdictKind.DOWN).hold(NORTH, state(ref(), 6))
    assert left_out(world.plan(RunKind.EVACUATION, EAST, by_person=True)) == "capacity-floor"


@pytest.mark.parametrize("kind", [VerdictKind.DOWN, VerdictKind.UNKNOWN])
def test_clients_leave_a_cluster_whose_probes_fail_whatever_stays(kind: VerdictKind) -> None:
    world = (
        probed(fleet(), EAST, kind, REFUSED)
        .judge(WEST, VerdictKind.DOWN)
        .hold(NORTH, state(ref(), 1), room=0)
    )
    assert published(world.plan(RunKind.EVACUATION, EAST, by_person=True)) == [NORTH, WEST]


def test_a_sync_keeps_an_unlisted_address_that_serves_while_a_dead_one_stays() -> None:
    world = World(applications=[application(dns=(dns(clusters=(NORTH, WEST)),), floor=30)])
    assert published(world.plan(RunKind.SYNC, by_person=True)) == [NORTH, WEST]
    world.judge(WEST, VerdictKind.DOWN)
    made = world.plan(RunKind.SYNC, by_person=True)
    assert not made.after_records()
    assert "capacity-floor" in [one.code for one in made.applications[0].held_back]


def test_a_sync_keeps_unlisted_addresses_while_the_others_have_too_few_replicas_for_all_clients() -> None:
    world = World(applications=[application(dns=(dns(clusters=(WEST,)),), floor=60)])
    made = world.hold(WEST, state(ref(), 6), room=2).plan(RunKind.SYNC, by_person=True)
    (refusal,) = made.applications[0].held_back
    assert (made.steps, refusal.code) == ((), "capacity-floor")
    assert re.search(r"8 replicas of deployment/shop/web\D*needs 18", refusal.sentence)
    assert published(world.plan(RunKind.SYNC, by_person=True, overrides=("capacity-floor",))) == [WEST]
    assert published(world.hold(WEST, state(ref(), 24)).plan(RunKind.SYNC, by_person=True)) == [WEST]


def test_a_cluster_that_has_just_stopped_answering_does_not_join_a_name() -> None:
    world = fleet()
    world.record_sets = [records(address(EAST), address(NORTH))]
    assert published(world.lose(EAST)) == [NORTH, WEST]
    assert published(probed(world, WEST, VerdictKind.HEALTHY, REFUSED, REFUSED).lose(EAST)) == [NORTH]


@pytest.mark.parametrize("can_wait", [True, False])
def test_a_run_waits_for_the_next_probe_of_a_gaining_cluster_whose_newest_one_has_failed(
    can_wait: bool,
) -> None:
    world = probed(fleet(), WEST, VerdictKind.HEALTHY, REFUSED)
    (shop,), values = world.applications, published_values(world.entries)
    (before,) = world.record_sets
    comparison = ServedShares(
        application=shop,
        outlook=Outlook(
            clients=clients_of(shop, {(ZONE, *before.key): before}, values, THREE), needs={}, ready={}
        ),
        probes=LatestProbes(judgement=world.snapshot.judgement, fleet=world.policy.fleet, now_mono=NOW.mono),
        ready_after={},
        after_loss=True,
        can_wait=can_wait,
    )
    change = RecordChange(before=before, after=records(address(NORTH), address(WEST)))
    assert (comparison.refusal([(ZONE, change)]) is not None) is can_wait


@pytest.mark.parametrize(("weight", "expected"), [(4, [NORTH, WEST]), (90, [WEST])])
def test_a_cluster_that_awaits_its_failback_returns_after_a_loss_unless_its_weight_overloads_it(
    weight: int, expected: list[str]
) -> None:
    shop = application(on_shortage=OnShortage.PARTIAL, dns=(replace(dns(), weighted=True),), floor=60)
    held = replace(
        records(*map(address, THREE)),
        weights=(20, 0, 10),
        resting=(BaselineWeight(value=address(NORTH), weight=weight),),
    )
    world = World(applications=[shop], record_sets=[held], away={(NORTH, shop.name)})
    world.hold(NORTH, state(ref(), 4), room=0).hold(WEST, state(ref(), 10), room=0).hold(
        EAST, state(ref(), 2)
    )
    assert published(world.lose(EAST)) == expected


@pytest.mark.parametrize(("ready", "expected"), [(18, [WEST]), (12, [NORTH, WEST])])
def test_a_recovered_cluster_that_would_need_headroom_returns_only_while_the_others_lack_ready_replicas(
    ready: int, expected: list[str]
) -> None:
    """North would get half of the clients of 18 replicas, and runs 6."""
    stage = Stage([App((Part("web", 18),), more={"mode": Mode.AUTO})]).start()
    stage.lose(NORTH)
    stage.prepare(EAST)
    del stage.kinds[NORTH]
    assert stage.table()[WEST] == (18,)
    stage.ready[WEST, ref()] = ready
    plan = stage.plan(RunKind.EVACUATION, EAST)
    assert published(plan) == expected
    relied_on = clusters_relied_on(plan, plan.applications[0].application)
    assert relied_on == set(expected), "without clients, north still awaits its own failback"


@pytest.mark.parametrize(("primary", "refused"), [(OK, False), (REFUSED, True)])
def test_a_secondary_stays_on_while_its_primary_fails(primary: Outcome, refused: bool) -> None:
    world = probed(fleet(), EAST, VerdictKind.HEALTHY, primary, primary)
    (shop,), values = world.applications, published_values(world.entries)
    pair = records(address(EAST), address(WEST))
    members = tuple(Member(value=one, records=(), secondary=one == address(WEST)) for one in pair.values)
    before = replace(pair, routing=Routing.FAILOVER, weights=(1, 1), members=members)
    after = replace(before, weights=tuple(int(not one.secondary) for one in members))
    comparison = ServedShares(
        application=shop,
        outlook=Outlook(
            clients=clients_of(shop, {(ZONE, *before.key): before}, values, THREE), needs={}, ready={}
        ),
        probes=LatestProbes(judgement=world.snapshot.judgement, fleet=world.policy.fleet, now_mono=NOW.mono),
        ready_after={},
        after_loss=False,
    )
    refusal = comparison.refusal([(ZONE, RecordChange(before=before, after=after))])
    assert (refusal is not None and "secondary west" in refusal.sentence) is refused


def is_refused(
    world: World,
    had: tuple[str, ...],
    gets: tuple[str, ...],
    ready: dict[str, int],
    **fields: Any,
) -> bool:
    """Whether a name may not change from the clusters `had` to `gets`. Its clients need 18 replicas."""
    (shop,), before = world.applications, records(*map(address, had))
    counts = {(name, ref()): count for name, count in ready.items()}
    comparison = ServedShares(
        application=shop,
        outlook=Outlook(
            clients=clients_of(shop, {(ZONE, *before.key): before}, published_values(world.entries), THREE),
            needs={ref(): Need(demand=18, resting=dict.fromkeys(THREE, 6), follows_names=True)},
            ready=counts,
        ),
        probes=LatestProbes(judgement=world.snapshot.judgement, fleet=world.policy.fleet, now_mono=NOW.mono),
        ready_after=counts,
        **{"after_loss": True} | fields,
    )
    return (
        comparison.refusal([(ZONE, RecordChange(before=before, after=records(*map(address, gets))))])
        is not None
    )


@pytest.mark.parametrize(("west", "refused"), [(1, True), (6, False)])
def test_a_cluster_that_stays_still_serves_when_its_vantages_fall_silent(west: int, refused: bool) -> None:
    world = fleet().judge(NORTH, VerdictKind.UNKNOWN)
    assert is_refused(world, (NORTH,), (NORTH, WEST), {NORTH: 12, WEST: west}) is refused


def test_clients_do_not_leave_a_disputed_cluster_for_a_dead_one() -> None:
    world = probed(fleet(), EAST, VerdictKind.PATH_PROBLEM, OK, REFUSED)
    assert not is_refused(world, THREE, (NORTH, WEST), {})
    assert is_refused(world.judge(WEST, VerdictKind.DOWN), THREE, (NORTH, WEST), {})


@pytest.mark.parametrize(
    ("latest", "api", "refused"),
    [
        ((REFUSED, OK), SignalState.UNKNOWN, True),
        ((REFUSED, OK), SignalState.UP, False),
        ((REFUSED, OK, OK), SignalState.UNKNOWN, False),
    ],
)
def test_served_clients_move_to_a_disputed_cluster_only_with_a_second_sign_of_life(
    latest: tuple[Outcome, ...], api: SignalState, refused: bool
) -> None:
    world = probed(fleet(), WEST, VerdictKind.PATH_PROBLEM, *latest)
    found = world.verdicts[WEST]
    votes = tuple(replace(one, failures=9 * one.failures) for one in found.data.votes)
    world.verdicts[WEST] = replace(
        found, data=replace(found.data, votes=votes), control=replace(found.control, state=api)
    )
    assert is_refused(world, THREE, (NORTH, WEST), {}) is refused
    assert not is_refused(world.judge(EAST, VerdictKind.DOWN), THREE, (NORTH, WEST), {})


def test_a_cluster_that_answers_without_the_application_gains_no_served_clients() -> None:
    world = fleet()
    assert not is_refused(world, THREE, (NORTH, WEST), {WEST: 0}, after_loss=False)
    assert is_refused(world, THREE, (NORTH, WEST), {WEST: 0}, after_loss=False, failing_checks={WEST})
    world.verdicts["shop"] = verdict(WEST, VerdictKind.DATA_PLANE_DOWN, "shop")
    assert is_refused(world, THREE, (NORTH, WEST), {WEST: 0}, after_loss=False)


@pytest.mark.parametrize(("count", "refused"), [(6, True), (9, False)])
def test_clients_leave_a_recovered_cluster_only_for_all_their_replicas(count: int, refused: bool) -> None:
    ready = {EAST: 6, NORTH: count, WEST: count}
    assert not is_refused(fleet(), THREE, (NORTH, WEST), ready)
    assert is_refused(fleet(), THREE, (NORTH, WEST), ready, is_over=True) is refused


@pytest.mark.parametrize(("passes", "waits"), [((1, 2), True), ((1, 9), False), ((3, 3), False)])
def test_a_planned_move_adds_a_cluster_only_after_several_passes_in_a_row(
    passes: tuple[int, int], waits: bool
) -> None:
    world = probed(fleet(), WEST, VerdictKind.HEALTHY, OK, OK)
    found = world.verdicts[WEST]
    votes = tuple(
        replace(one, vote=Vote.UP, successes=count)
        for one, count in zip(found.data.votes, passes, strict=True)
    )
    world.verdicts[WEST] = replace(found, data=replace(found.data, votes=votes))
    planned = {"can_wait": True, "after_loss": False}
    assert is_refused(world, (EAST,), (WEST,), {}, **planned) is waits
    assert not is_refused(world, (EAST,), (WEST,), {}, can_wait=True)
    assert not is_refused(world.judge(EAST, VerdictKind.DOWN), (EAST,), (WEST,), {}, **planned)


@pytest.mark.parametrize(
    ("withheld", "north_ready", "percents", "refused"),
    [
        (True, 12, {WEST: 50}, True),
        (False, 12, {WEST: 50}, False),
        (True, 12, {}, False),
        (True, 4, {WEST: 50}, False),
        (True, 12, {WEST: 50, NORTH: 60}, False),
    ],
)
def test_clients_that_the_provider_has_moved_go_to_a_failing_standby_only_if_they_do_better_there(
    withheld: bool, north_ready: int, percents: dict[str, int], refused: bool
) -> None:
    world = fleet().judge(EAST, VerdictKind.DOWN)
    (shop,), held = world.applications, records(*map(address, THREE))
    before, after = (
        replace(held, weights=tuple(int(one != address(off)) for one in held.values)) for off in (WEST, EAST)
    )
    clients = clients_of(shop, {(ZONE, *before.key): before}, published_values(world.entries), THREE)
    ready = {(NORTH, ref()): north_ready, (WEST, ref()): 9}
    comparison = ServedShares(
        application=shop,
        outlook=Outlook(
            clients=replace(clients, withheld={shop.dns[0]: frozenset({address(EAST)})} if withheld else {}),
            needs={ref(): Need(demand=18, resting=dict.fromkeys(THREE, 6), follows_names=True)},
            ready=ready,
        ),
        probes=LatestProbes(judgement=world.snapshot.judgement, fleet=world.policy.fleet, now_mono=NOW.mono),
        ready_after=ready,
        after_loss=True,
        measured={name: Fraction(percents[name], 100) for name in THREE if name in percents},
    )
    assert (comparison.refusal([(ZONE, RecordChange(before=before, after=after))]) is not None) is refused
