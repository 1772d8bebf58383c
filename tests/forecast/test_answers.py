"""What the forecast says about each application, and what it says safety costs."""

from dataclasses import replace
from typing import Any

import pytest

from failover.cli.render import Format
from failover.cli.views.survivability import show
from failover.controller.status.placement import survives_row
from failover.controller.status.survivability import survivability_row
from failover.forecast import Survivability, batches_of, losses_of, situation_of, survivability
from failover.forecast.outcome import ApplicationForecast, ForecastAnswer
from failover.model.guard_settings import GuardSettings
from failover.model.ids import Domain, DomainKind, ProviderName, VantageName
from failover.model.policy import DataProbe, Mode, OnShortage, VantageEntry
from failover.model.traffic import StatedLoad
from failover.model.verdict import VerdictKind
from tests.forecast.test_survive import with_ledger
from tests.planner.fleet import (
    THREE,
    WALL,
    World,
    application,
    domain,
    entry,
    placed,
    ref,
    state,
    workload,
)

ALPHA = Domain(kind=DomainKind.PROVIDER, name="alpha")


def shop(**changes: Any) -> World:
    return World(applications=[application(**{"mode": Mode.AUTO, "survives": DomainKind.REGION, **changes})])


def two_providers(**changes: Any) -> World:
    """Provider alpha has east and north."""
    world = shop(survives=DomainKind.PROVIDER, **changes)
    world.entries = [
        replace(entry(name), provider=ProviderName("beta" if name == "west" else "alpha")) for name in THREE
    ]
    return world


def forecast(
    world: World, loss: Domain | None = None, **more: Any
) -> tuple[ApplicationForecast, Survivability]:
    result = survivability(world.snapshot, world.policy, [loss or domain("west")], **more)
    return result.outcomes[0].forecasts[0], result


def screen(result: Survivability, capsys: pytest.CaptureFixture[str], rto: Any = ()) -> tuple[int, str]:
    code = show(survivability_row(replace(result, witnesses=()), rto), Format.WIDE)
    return code, " ".join(capsys.readouterr().out.split())


def test_what_automation_does_alone_has_a_time_and_a_load() -> None:
    answer, _ = forecast(shop(load=StatedLoad(utilisation=0.5)), pods_s={"shop": 30.0})
    unmeasured, _ = forecast(shop())
    assert (answer.answer, answer.commands, answer.load_percent) == (ForecastAnswer.AUTOMATIC, (), 50)
    assert answer.recovery_s == pytest.approx((unmeasured.recovery_s or 0) + 30)


def test_a_freeze_needs_a_person_and_misses_the_objective(capsys: pytest.CaptureFixture[str]) -> None:
    answer, result = forecast(two_providers(), ALPHA)
    assert (answer.answer, answer.recovery_s) == (ForecastAnswer.PERSON, None)
    assert answer.commands == ("failover evacuate provider/alpha --override regions-at-once",)
    code, text = screen(result, capsys)
    assert code == 3
    assert "provider/alpha needs a person" in text
    assert "automation would freeze" in text


def test_both_limits_must_allow_two_regions() -> None:
    world = two_providers()
    world.guards = GuardSettings(correlated_limit=2)
    assert "`regionsAtOnce` is 1" in forecast(world, ALPHA)[0].why
    world.guards = GuardSettings(correlated_limit=2, regions_at_once=2)
    assert forecast(world, ALPHA)[0].answer is ForecastAnswer.AUTOMATIC


@pytest.mark.parametrize(
    ("mode", "command"),
    [(Mode.APPROVE, "failover approve"), (Mode.RECOMMEND, "failover evacuate region/west")],
)
def test_the_mode_alone_misses_no_objective(
    mode: Mode, command: str, capsys: pytest.CaptureFixture[str]
) -> None:
    answer, result = forecast(shop(mode=mode))
    assert (answer.answer, answer.commands, answer.recovery_s) == (ForecastAnswer.PERSON, (command,), None)
    rto = {
        "application": "shop",
        "rto_s": 60,
        "pods_s": 1,
        "needed_s": 11.1,
        "holds": True,
        "sentence": "needs 11.1 s",
    }
    code, text = screen(result, capsys, [rto])
    assert (code, result.outcomes[0].survives) == (0, True)
    assert "needs 11.1 s" not in text
    assert "once a person acts" in text


@pytest.mark.parametrize("mode", [Mode.AUTO, Mode.APPROVE])
def test_an_rto_is_missed_if_the_application_would_not_recover(
    mode: Mode, capsys: pytest.CaptureFixture[str]
) -> None:
    capped = workload(clusters=(*placed("east", "north", high=2), *placed("west")))
    world = shop(mode=mode, survives=None, workloads=(capped,))
    result = survivability(world.snapshot, world.policy, [domain("east"), domain("west")])
    assert [outcome.answer is ForecastAnswer.NO for outcome in result.outcomes] == [False, True]
    rto: Any = {
        "application": "shop",
        "rto_s": 60,
        "pods_s": 1,
        "needed_s": 11.1,
        "holds": True,
        "sentence": "",
    }
    (objective,) = survivability_row(result, [rto])["objective_results"]
    assert objective["state"] == "missed"
    assert "would not recover fully from the loss of region/west" in objective["why"]
    assert screen(result, capsys, [rto])[0] == 3


def test_a_pause_needs_a_person_and_misses_no_objective() -> None:
    world = shop()
    paused = replace(situation_of(world.snapshot, world.policy), paused="paused by ada")
    answer, result = forecast(world, situation=paused)
    assert (answer.answer, answer.why, result.broken) == (ForecastAnswer.PERSON, "paused by ada", ())


def test_a_second_loss_needs_a_person_and_sends_no_second_page() -> None:
    world = shop(on_shortage=OnShortage.PARTIAL)
    world.finished(world.lose("north")).judge("north", VerdictKind.DOWN, confirmed=True)
    answer, result = forecast(world)
    assert (answer.answer, "2 regions would be out of service" in answer.why) == (ForecastAnswer.PERSON, True)
    assert not survivability_row(result)["holds"]
    assert (survives_row((WALL, result), ()) or {})["broken"] == []


def test_a_loss_without_an_endpoint_is_never_noticed() -> None:
    world = shop(dns=())
    world.entries = [replace(one, ipv4=(), ipv6=(), hostname="") for one in world.entries]
    answer, result = forecast(world)
    assert (answer.answer, result.outcomes[0].survives) == (ForecastAnswer.PERSON, False)
    assert "no `endpoint` for west" in answer.why


def test_the_only_controller_cannot_answer_the_loss_of_its_region() -> None:
    world = shop()
    outside = tuple(VantageEntry(name=VantageName(name)) for name in "ab")
    world.vantages = (VantageEntry(name=VantageName("control"), region="west", controller=True), *outside)
    assert "every controller would be lost" in forecast(world)[0].why
    assert forecast(world, domain("east"))[0].answer is ForecastAnswer.AUTOMATIC


def test_a_loss_beside_a_silent_controller_ends_the_quorum() -> None:
    world = shop()
    world.vantages = tuple(
        VantageEntry(name=VantageName(name), region=name, controller=True) for name in THREE
    )
    snapshot = world.snapshot
    judgement = replace(snapshot.judgement, silent_vantages=(VantageName("north"),))
    result = survivability(replace(snapshot, judgement=judgement), world.policy, [domain("west")])
    (answer,) = result.outcomes[0].forecasts
    assert "while controller north is silent" in answer.why
    assert answer.commands[0] == "failover store detach"
    assert "quorum" not in forecast(world)[0].why


def test_a_single_writer_moves_by_command_unless_its_data_stays_behind() -> None:
    world = with_ledger()
    answer, _ = forecast(world)
    assert (answer.answer, answer.commands) == (
        ForecastAnswer.PERSON,
        ("failover evacuate region/west --override single-writer",),
    )
    world.hold("west", state(ref(), 6), state(ref("db", "StatefulSet"), 1, claim_templates=True))
    answer, _ = forecast(world)
    assert (answer.answer, answer.commands) == (ForecastAnswer.NO, ())
    assert "empty volumes" in answer.why


def test_survivors_that_would_be_overloaded_are_no_yes() -> None:
    """East may not grow, and gets half of the clients with a third of the replicas."""
    limited = (workload(clusters=(*placed("east", high=6), *placed("north", "west"))),)
    stated, _ = forecast(shop(workloads=limited, load=StatedLoad(utilisation=0.8, collapses=False)))
    assert (stated.answer, stated.load_percent) == (ForecastAnswer.NO, 120)
    assumed, result = forecast(shop(workloads=limited))
    assert (assumed.answer, result.broken, result.unshown) == (ForecastAnswer.UNKNOWN, (), ())
    assert "state the application's `load`" in assumed.why


def test_clients_without_a_managed_name_are_not_promised_a_move() -> None:
    assert forecast(shop(dns=()))[0].answer is ForecastAnswer.AUTOMATIC
    assert forecast(shop(dns=(), data_probe=DataProbe(path="/")))[0].answer is ForecastAnswer.UNKNOWN


def test_it_says_what_each_cluster_must_keep_free_even_if_it_does_not(
    capsys: pytest.CaptureFixture[str],
) -> None:
    world = shop().hold("west", state(ref(), 10), room=0).hold("east", state(ref(), 6), room=2)
    world.hold("north", state(ref(), 6), room=2)
    result = survivability(world.snapshot, world.policy)
    needs = {
        (cluster["cluster"], need["resource"]): (need["needed"], need["free"], need["loss"])
        for cluster in survivability_row(result)["reserve"]
        for need in cluster["needs"]
    }
    assert needs["east", "cpu"] == (500, 200, "region/west")
    assert needs["north", "pods"] == (5, 2, "region/west")
    assert "east cpu 500m 200m 300m region/west" in screen(result, capsys)[1]


def test_without_objectives_none_is_said_to_be_met(capsys: pytest.CaptureFixture[str]) -> None:
    code, text = screen(forecast(shop(survives=None))[1], capsys)
    assert (code, "no objectives are set" in text, "every objective" in text) == (0, True, False)


def test_a_large_fleet_is_forecast_in_batches_that_keep_equal_losses_together() -> None:
    policy = shop(workloads=tuple(workload(f"w{number}") for number in range(150))).policy
    batches = batches_of(policy, losses_of(policy))
    assert [len(batch) for batch in batches] == [1, 3, 3, 3]
