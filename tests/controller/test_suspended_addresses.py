"""Addresses leave DNS and return on order, beside every other run, and nothing leaves them suspended."""

import asyncio
from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace
from functools import wraps
from typing import Any

import pytest

from failover.controller.state.policy_impact import policy_impact_of
from failover.controller.watches.drift import find_dns_drift
from failover.execution.journal.checkpoint import frozen, state_in, text_of
from failover.lab.virtual import run_virtual
from failover.model.errors import Refused
from failover.model.fitness import LiveControllerState
from failover.model.policy import Mode, OnShortage, Policy, TrafficOrder, Writers
from failover.model.records import RecordType
from failover.model.suspensions import NAME_CHANGES_MAX, AddressReason
from failover.model.traffic import StatedLoad
from failover.policy.consequences import consequences_of
from tests.controller.test_two_providers import SECOND, two_zones
from tests.support.adaptive_fleet import ALL, NORTH, SOUTH, WEST, AdaptiveFleet, adaptive, an_adaptive_fleet
from tests.support.policies import NAME, WEB, policy
from tests.support.steered_fleet import latency, primary_and_secondary, steered_policy, weighted

(SHOP,) = policy().applications
FRAGILE = StatedLoad(utilisation=0.8, collapses=True)
AT_ONCE = {"overrides": ["not-stable", "held-down"]}


def virtual(story: Callable[..., Any]) -> Callable[..., None]:
    @wraps(story)
    def test(**arguments: Any) -> None:
        run_virtual(story(**arguments))

    return test


def with_weights(ttl: int = 5, **fields: Any) -> Policy:
    made = adaptive(dns=(replace(SHOP.dns[0], weighted=True, ttl=ttl),), **fields)
    return replace(made, zones=(replace(made.zones[0], provider="route53"),))


async def assert_no_drift(fleet: AdaptiveFleet) -> None:
    for kind, domain in (("sync", ""), ("repair", "example-test")):
        plan = (await fleet.ask("plan", kind=kind, domain=domain))["plan"]
        assert not [one for part in plan["applications"] for one in part["records"]], kind
    assert not find_dns_drift(fleet.policy, fleet.context.runs.values(), fleet.context.observed.zones)


@pytest.mark.parametrize(
    ("weights", "staged"), [((), ()), ((100, 100, 100), (10, 100, 100)), ((70, 20, 20), (7, 20, 20))]
)
@virtual
async def test_an_address_leaves_and_returns_in_stages_without_drift(weights: tuple, staged: tuple) -> None:
    fleet = await an_adaptive_fleet(with_weights() if weights else None, weights=weights)
    before = fleet.held
    await fleet.suspend()
    assert await fleet.order(100) == "failing-check"
    await fleet.heal()
    await fleet.clock.sleep(30)
    assert fleet.held.answered == (SOUTH, WEST)
    await assert_no_drift(fleet)
    assert state_in(text_of(frozen(fleet.context.journal))).suspensions == fleet.context.journal.suspensions
    assert await fleet.order(10) == "done"
    assert (fleet.held.answered, fleet.held.weights) == (ALL, staged)
    await assert_no_drift(fleet)
    assert await fleet.order(100) == ("done" if weights else "unchanged")
    assert (fleet.held, fleet.suspended) == (before, [])


@pytest.mark.parametrize("records", [weighted(50, 30, 30), latency()], ids=["weighted", "latency"])
@virtual
async def test_routing_records_are_switched_off_again_after_their_owner_applies_them(records: tuple) -> None:
    fleet = await an_adaptive_fleet(adaptive(steered_policy()), routing=records)
    await fleet.suspend()
    assert fleet.answered == {"south", "west"}
    fleet.zone.set_routing(NAME, records)
    await fleet.until(lambda: fleet.answered == {"south", "west"}, seconds=60)
    await fleet.heal()
    await assert_no_drift(fleet)
    assert await fleet.order(100) == "done"
    assert fleet.holds(records)


@virtual
async def test_the_only_active_cluster_is_not_suspended(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("failover.controller.automation.outage_decisions.standby_moves", lambda *_: ())
    made = adaptive(steered_policy(regions=("north", "south")))
    fleet = await an_adaptive_fleet(made, routing=primary_and_secondary())
    await fleet.fail()
    assert await fleet.order(0) == "never-empty"


@virtual
async def test_both_families_leave_and_a_shared_address_only_with_all_its_clusters() -> None:
    made = policy(clusters_per_region=2)
    entries = tuple(
        replace(one, ipv4=(ALL[at // 2],), ipv6=(f"2001:db8::{at // 2 + 1}",))
        for at, one in enumerate(made.fleet.clusters)
    )
    (name,) = made.applications[0].dns
    own = replace(name, name="north.example.test.", clusters=name.clusters[:2])
    names = (name, replace(name, record_type=RecordType.AAAA), own)
    fleet = await an_adaptive_fleet(
        adaptive(replace(made, fleet=replace(made.fleet, clusters=entries)), dns=names)
    )
    before = fleet.zone.current.record_sets
    await fleet.fail()
    assert await fleet.order(0) == "serving-member"
    await fleet.fail("north-2")
    assert await fleet.order(0, "north-1", "north-2") == "done"
    assert [one.values for one in fleet.zone.current.record_sets.values()] == [
        (SOUTH, WEST),
        ("2001:db8::2", "2001:db8::3"),
        (NORTH,),
    ]
    await fleet.heal("north-1")
    assert await fleet.order(100) == "capacity-floor", "the address also leads to north-2"
    await fleet.heal("north-2")
    for cluster in ("north-1", "north-2"):
        assert await fleet.order(100, cluster) == "done"
    assert (fleet.zone.current.record_sets, fleet.suspended) == (before, [])


@virtual
async def test_a_provider_that_is_away_holds_back_no_other_and_catches_up() -> None:
    fleet = await an_adaptive_fleet(adaptive(two_zones()))
    for change, percent, wanted in ((fleet.fail, 0, (SOUTH, WEST)), (fleet.heal, 100, ALL)):
        await change()
        for server in fleet.zones[SECOND].servers:
            server.stopped = True
        await fleet.order(percent, wait=False)
        await fleet.clock.sleep(2)
        assert fleet.held.values == wanted != fleet.addresses(SECOND, NAME)
        await fleet.until(lambda: not fleet.context.open_runs(), seconds=200, step=1)
        for server in fleet.zones[SECOND].servers:
            server.stopped = False
        await fleet.until(lambda: fleet.addresses(SECOND, NAME) == fleet.held.values, seconds=90, step=1)
    await fleet.until(lambda: not fleet.suspended, seconds=5)


@virtual
async def test_the_guards_refuse() -> None:
    fleet = await an_adaptive_fleet()
    context = fleet.context
    assert await fleet.order(0) == "no-evidence"
    assert await fleet.order(100) == "stale-plan"
    await fleet.fail()
    for code, fields in (
        ("mode", {"mode": Mode.APPROVE}),
        ("not-adaptive", {"traffic": TrafficOrder.AFTER_CAPACITY}),
        ("not-adaptive", {"workloads": (replace(SHOP.workloads[0], writers=Writers.SINGLE),)}),
        ("capacity-floor", {"on_shortage": OnShortage.HOLD}),
        ("capacity-floor", {"load": FRAGILE}),
    ):
        context.use_policy(adaptive(**fields))
        assert await fleet.order(0) == code
    context.use_policy(fleet.policy)
    context.controllers = lambda: [
        LiveControllerState(name="old", region="", acting=False, checked=True, reads_suspensions=False)
    ]
    assert await fleet.order(0) == "older-controller"
    context.controllers, context.doubt = tuple, "restored"
    assert await fleet.order(0) == "doubt"
    context.doubt = ""
    await fleet.ask("pause", reason="maintenance")
    assert await fleet.order(0) == "paused"
    assert (fleet.held.values, context.runs) == (ALL, {})


@pytest.mark.parametrize("what", ["replicas", "pause", "mode"])
@virtual
async def test_the_permit_sees_what_changed_since_the_run_opened(what: str) -> None:
    fleet = await an_adaptive_fleet(adaptive(load=replace(FRAGILE, utilisation=0.4)))
    await fleet.fail()
    assert await fleet.order(0, wait=False) == "running"
    assert await fleet.order(0) == "busy"
    if what == "replicas":
        fleet.clusters["south-1"].set_replicas(WEB, 1, "kubectl")
    elif what == "pause":
        await fleet.ask("pause", reason="maintenance")
    else:
        fleet.context.use_policy(adaptive(mode=Mode.OBSERVE))
    await fleet.clock.sleep(5)
    assert fleet.held.values == ALL


@virtual
async def test_the_limit_of_changes_ends_with_the_address_published() -> None:
    fleet = await an_adaptive_fleet()
    before = fleet.zone.updates
    for _ in range(NAME_CHANGES_MAX // 2):
        await fleet.fail()
        assert await fleet.order(0, reason=AddressReason.OUTLIER) == "done"
        await fleet.heal()
        await fleet.until(
            lambda: fleet.context.services.of("shop", "north-1").passing_since_mono, seconds=120, step=1
        )
        assert await fleet.order(100) == "done"
    await fleet.fail()
    assert await fleet.order(0, reason=AddressReason.OUTLIER) == "name-changes"
    assert (fleet.held.values, fleet.zone.updates - before) == (ALL, NAME_CHANGES_MAX)


@pytest.mark.parametrize("by", ["automation", "evacuation", "drain"])
@virtual
async def test_a_move_takes_the_suspension_over_and_its_failback_restores_the_weights(by: str) -> None:
    fleet = await an_adaptive_fleet(
        with_weights(confirm_s=30 if by == "automation" else 3000), weights=(40, 30, 30)
    )
    before = fleet.held
    if by != "drain":
        fleet.kill_cluster("north-1")
    await fleet.suspend()
    if by != "automation":
        await fleet.clock.sleep(20)
        await fleet.carry_out(by, "north")
    await fleet.until(lambda: ("north-1", "shop") in fleet.context.history.away, seconds=200, step=1)
    # Only automation's own move can be undone, and only for an overload.
    assert await fleet.order(100, reason=AddressReason.UNDO) == (
        "capacity-floor" if by == "automation" else "stale-plan"
    )
    assert await fleet.order(100, reason=AddressReason.NEEDED) == "stale-plan"
    await fleet.ask("pause", reason="the failback is mine")
    await fleet.heal()
    await fleet.clock.sleep(60)
    assert (fleet.held.weights, fleet.suspended) == ((0, 30, 30), [])
    await fleet.carry_out("failback", "north", **AT_ONCE)
    assert fleet.held == before


@virtual
async def test_an_open_drain_neither_republishes_nor_fails() -> None:
    fleet = await an_adaptive_fleet(ready_s=60)
    run = await fleet.begin("drain", "south")
    await fleet.suspend()
    await fleet.heal()
    await fleet.until(lambda: fleet.context.blocked_steps.of(run), seconds=120, step=1)
    assert fleet.held.values == (SOUTH, WEST), "west alone has too few replicas"
    assert await fleet.order(100) == "done"
    assert (await fleet.ended(run)).state == "done"
    assert fleet.held.values == (NORTH, WEST)
    await assert_no_drift(fleet)


@virtual
async def test_a_ramp_goes_on_around_a_suspension_and_its_restore() -> None:
    fleet = await an_adaptive_fleet(with_weights(ttl=60), weights=(30, 30, 30))
    before = fleet.held
    await fleet.carry_out("drain", "north")
    run = await fleet.begin("failback", "north", **AT_ONCE)
    await fleet.until(lambda: fleet.held.weights == (15, 30, 30), seconds=200, step=1)
    await fleet.suspend("south-1")
    await fleet.heal("south-1")
    await fleet.until(lambda: fleet.held.weights[0] == 30, seconds=200, step=1)
    assert fleet.held.weights == (30, 0, 30)
    assert await fleet.order(100, "south-1") == "done"
    assert (await fleet.ended(run)).state == "done"
    assert fleet.held == before
    await assert_no_drift(fleet)


@virtual
async def test_a_ramp_does_not_republish_its_own_suspended_cluster() -> None:
    fleet = await an_adaptive_fleet(with_weights(ttl=60), weights=(30, 30, 30))
    await fleet.carry_out("drain", "north")
    run = await fleet.begin("failback", "north", **AT_ONCE)
    await fleet.until(lambda: fleet.held.weights[0], seconds=200, step=1)
    await fleet.suspend()
    await fleet.heal()
    await fleet.clock.sleep(180)
    assert fleet.held.weights == (0, 30, 30)
    assert fleet.replicas(WEB)["south-1"] == (9, 9), "the replicas stay where the clients are"
    assert await fleet.order(100) == "done"
    assert (await fleet.ended(run)).state == "done"
    assert fleet.held.weights == (30, 30, 30)


@virtual
async def test_a_later_evacuation_keeps_the_address_out_and_the_last_one_in() -> None:
    fleet = await an_adaptive_fleet()
    await fleet.suspend()
    await fleet.heal()
    fleet.kill_cluster("south-1")
    await fleet.clock.sleep(30)
    await fleet.carry_out("evacuation", "south")
    assert fleet.held.values == (WEST,)
    assert fleet.replicas(WEB)["west-1"][1] >= 12
    await fleet.fail("west-1")
    assert await fleet.order(0, "west-1") in ("never-empty", "frozen")
    await fleet.heal("west-1")
    assert await fleet.order(100) == "done"
    assert fleet.held.values == (NORTH, WEST)


@virtual
async def test_a_failback_restores_at_once_and_automation_leaves_it() -> None:
    fleet = await an_adaptive_fleet()
    await fleet.suspend()
    with pytest.raises(Refused, match="still fails"):
        await fleet.begin("failback", "north")
    await fleet.carry_out("failback", "north", overrides=["failing-check", "dead-endpoint"])
    assert (fleet.held.values, await fleet.order(0)) == (ALL, "by-hand")
    await fleet.heal()
    await fleet.clock.sleep(120)
    await fleet.suspend()
    await fleet.heal()
    await fleet.carry_out("failback", "north")
    assert (fleet.held.values, fleet.suspended) == (ALL, [])


@pytest.mark.parametrize(
    "fields", [{"mode": Mode.RECOMMEND}, {"traffic": TrafficOrder.AFTER_CAPACITY}], ids=["mode", "field"]
)
@virtual
async def test_an_address_returns_although_the_policy_no_longer_asks_for_suspensions(fields: dict) -> None:
    fleet = await an_adaptive_fleet()
    await fleet.suspend()
    fleet.context.use_policy(adaptive(**fields))
    del fleet.controller.decider._suspender.due  # automation decides from here on
    await fleet.clock.sleep(20)
    assert fleet.held.values == (SOUTH, WEST)
    await fleet.heal()
    await fleet.until(lambda: fleet.held.values == ALL, seconds=120, step=1)


@pytest.mark.parametrize("percent", [0, 100])
@pytest.mark.parametrize("entries", [1, 2, "sent", 3, 4])
@virtual
async def test_the_leader_dies_after_each_entry_and_after_the_write(percent: int, entries: int | str) -> None:
    fleet = await an_adaptive_fleet()
    await fleet.fail()
    if percent:
        await fleet.order(0)
        await fleet.heal()
    store, dead = fleet.context.ports.store, asyncio.Event()
    append, count = store.append_batch, 0

    async def append_until_death(*arguments: Any) -> Any:
        nonlocal count
        count += 1
        before = entries == "sent" and count == 3
        written = None if before else await append(*arguments)
        if before or count == entries:
            dead.set()
            await asyncio.Event().wait()
        return written

    store.append_batch = append_until_death
    ordering = asyncio.ensure_future(fleet.order(percent, wait=False))
    await dead.wait()
    ordering.cancel()
    await fleet.crash()
    context = fleet.boot().context
    await fleet.until(
        lambda: context.runs and not (context.open_runs() or context.judgement.warm_up), seconds=200, step=1
    )
    assert (fleet.held.values, fleet.suspended) == ((ALL, []) if percent else ((SOUTH, WEST), ["north-1"]))
    await fleet.heal()
    await fleet.order(100)
    assert (fleet.held.values, fleet.suspended) == (ALL, [])


@virtual
async def test_after_an_older_backup_the_missing_address_is_drift_that_a_sync_ends() -> None:
    fleet = await an_adaptive_fleet()
    backup = deepcopy(fleet.disk)
    await fleet.suspend()
    await fleet.heal()
    await fleet.crash()
    backup.gone, fleet.disk = fleet.disk.gone, backup
    await fleet.start()
    await fleet.ask("resume")
    await fleet.until(
        lambda: any(one["code"] == "name-lacks" for one in fleet.controller.status().get("differences", ())),
        seconds=200,
        step=5,
    )
    await fleet.ended((await fleet.ask("start", kind="sync", domain=""))["run"])
    assert fleet.held.values == ALL


@virtual
async def test_an_address_that_somebody_removed_first_is_not_automations_to_restore() -> None:
    fleet = await an_adaptive_fleet()
    await fleet.fail()
    await fleet.order(0, wait=False)
    fleet.zone.set_records(replace(fleet.held, values=(SOUTH, WEST)))
    await fleet.until(lambda: not fleet.context.open_runs(), seconds=30)
    assert fleet.suspended == []


@virtual
async def test_removing_the_application_warns_and_its_suspension_returns_with_it() -> None:
    fleet = await an_adaptive_fleet()
    await fleet.suspend()
    without = replace(fleet.policy, applications=())
    found = consequences_of(fleet.policy, without, policy_impact_of(fleet.context).moves, ())
    assert any("the address stays out" in one.sentence for one in found)
    fleet.context.use_policy(without)
    assert fleet.suspended == []
    fleet.context.use_policy(fleet.policy)
    assert fleet.suspended == ["north-1"]


@virtual
async def test_an_open_drain_waits_rather_than_remove_the_last_address() -> None:
    web = replace(SHOP.workloads[0], placement=SHOP.workloads[0].placement[:2])
    name = replace(SHOP.dns[0], clusters=SHOP.dns[0].clusters[:2])
    fleet = await an_adaptive_fleet(adaptive(workloads=(web,), dns=(name,)), ready_s=60)
    fleet.clusters["south-1"].set_replicas(WEB, 30, "kubectl")
    await fleet.clock.sleep(90)
    run = await fleet.begin("drain", "south", overrides=["capacity-floor", "failing-check"])
    await fleet.suspend()
    await fleet.heal()
    ended = await fleet.ended(run)
    assert "suspended" in [one.refusal.code for one in ended.steps.values() if one.refusal], ended.sentence
    assert fleet.held.values == (SOUTH,)


@virtual
async def test_an_undo_needs_a_measured_overload_and_no_probes_of_the_dead_address() -> None:
    fleet = await an_adaptive_fleet(ready_s=3000)
    fleet.kill_cluster("north-1")
    await fleet.suspend()
    assert await fleet.order(100, reason=AddressReason.UNDO) == "capacity-floor"
    fleet.paths.application_errors |= {("shop", "south-1"): 0.8, ("shop", "west-1"): 0.8}
    services = fleet.context.services
    await fleet.until(
        lambda: all(services.of("shop", name).measured_share for name in ("south-1", "west-1")), seconds=60
    )
    await fleet.order(100, reason=AddressReason.UNDO, wait=False)
    await fleet.until(lambda: fleet.held.values == ALL, seconds=2, step=0.25)
