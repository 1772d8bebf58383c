"""`plan` and `explain` show each cluster's load, and where that figure comes from."""

import json
from typing import Any

import pytest

from failover.cli.render import Format
from failover.cli.views.explain import explain
from failover.cli.views.plan import show_plan
from failover.model.traffic import StatedLoad
from tests.cli.test_status_of_faults import current
from tests.controller.test_overloaded_clusters import a_measured_fleet, measured, report
from tests.controller.test_suspended_addresses import virtual
from tests.controller.test_traffic import SOURCES
from tests.support.adaptive_fleet import AdaptiveFleet, adaptive, an_adaptive_fleet
from tests.support.steered_fleet import latency, steered_policy

Capture = pytest.CaptureFixture[str]
STATED = StatedLoad(utilisation=0.4)


async def planned(fleet: AdaptiveFleet, kind: str, **fields: Any) -> Any:
    return await fleet.ask("plan", kind=kind, domain="region/north", **fields)


def plan_text(answer: Any, capsys: Capture) -> str:
    show_plan(json.loads(json.dumps(answer)), Format.TABLE)
    return " ".join(capsys.readouterr().out.split())


def explanation(fleet: AdaptiveFleet, capsys: Capture) -> str:
    explain(current(fleet), "shop", Format.TABLE)
    return " ".join(capsys.readouterr().out.split())


@virtual
async def test_a_plan_counts_the_replicas_that_it_waits_for(capsys: Capture) -> None:
    fleet = await an_adaptive_fleet(adaptive(load=STATED))
    drain = plan_text(await planned(fleet, "drain"), capsys)
    assert "north-1: load 40 % -> 0 % (stated in the policy)" in drain
    assert "south-1: load 40 % -> 40 % (stated in the policy)" in drain
    evacuation = plan_text(await planned(fleet, "evacuation"), capsys)
    assert "south-1: load 40 % -> 60 %, then 40 % once the plan is done (stated in the policy)" in evacuation
    assert "neither stated nor measured" not in evacuation
    await fleet.carry_out("drain", "north")
    await fleet.clock.sleep(30)
    assert "if it returned to DNS now: north-1 without a ready replica" in explanation(fleet, capsys)
    failback = plan_text(await planned(fleet, "failback", overrides=["not-stable"]), capsys)
    assert "north-1: load 0 % -> 40 %" in failback
    assert "south-1: load 40 % -> 27 %, then 40 % once the plan is done" in failback


@virtual
async def test_both_screens_say_that_a_load_is_only_assumed(capsys: Capture) -> None:
    fleet = await an_adaptive_fleet()
    for text in (plan_text(await planned(fleet, "drain"), capsys), explanation(fleet, capsys)):
        assert "67 % (only assumed)" in text
        assert "set `load` in the Application" in text


@virtual
async def test_explain_says_what_a_move_and_a_return_would_do(capsys: Capture) -> None:
    fleet = await an_adaptive_fleet(adaptive(load=STATED))
    await fleet.fail()
    await fleet.clock.sleep(3)
    assert "load if it left DNS now: south-1 60 %, west-1 60 %" in explanation(fleet, capsys)
    await fleet.suspend()
    await fleet.clock.sleep(10)
    text = explanation(fleet, capsys)
    assert "load 60 % (stated in the policy)" in text
    assert "load if it returned to DNS now: north-1 40 %, south-1 40 %, west-1 40 %" in text


@virtual
async def test_under_latency_records_any_neighbour_may_get_all_clients(capsys: Capture) -> None:
    fleet = await an_adaptive_fleet(adaptive(steered_policy(), load=STATED), routing=latency())
    await fleet.fail()
    await fleet.clock.sleep(3)
    assert "if it left DNS now: south-1 up to 80 %, west-1 up to 80 %" in explanation(fleet, capsys)


@virtual
async def test_a_lost_cluster_has_no_known_load(capsys: Capture) -> None:
    fleet = await an_adaptive_fleet(adaptive(load=STATED))
    fleet.kill_cluster("north-1")
    await fleet.clock.sleep(fleet.policy.fleet.timing.inventory_max_age_s + 10)
    assert "north-1: load unknown -> 0 %" in plan_text(await planned(fleet, "evacuation"), capsys)


@virtual
async def test_the_load_follows_the_request_rate_and_the_hash_does_not(capsys: Capture) -> None:
    fleet = await a_measured_fleet(measured(load=StatedLoad(requests_per_replica=20, utilisation=0.8)))
    first = await planned(fleet, "drain")
    assert "south-1: load 42 % -> 42 % (from Prometheus's request rates)" in plan_text(
        first, capsys
    )  # 50 / (6 * 20)
    for cluster in SOURCES:
        report(fleet, cluster, total=54)
    await fleet.clock.sleep(30)
    second = await planned(fleet, "drain")
    assert second["loads"]["shop"]["before"]["south-1"]["percent"] == 45
    assert second["hash"] == first["hash"]
    for source in SOURCES.values():
        fleet.metrics.answer(source, fleet.policy.applications[0].metrics.total, {})
    await fleet.clock.sleep(120)
    assert "load 80 % (stated in the policy)" in explanation(fleet, capsys)
