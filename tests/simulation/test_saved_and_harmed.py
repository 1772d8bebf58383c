"""The untouched twin, and the judge's rules for harm that lasts and for doing nothing, in played fleets."""

from dataclasses import replace

import pytest

from failover.lab.simulation import player, trace
from failover.lab.simulation.behaviour import Behaviour
from failover.lab.simulation.fault_schedule import ScheduledFault
from failover.lab.simulation.fleet import API, SHAPES, shape_of
from failover.lab.simulation.judge import truth
from failover.lab.simulation.judge.cost import Intolerable
from failover.lab.simulation.judge.mandate import MandateReader
from failover.lab.simulation.judge.shed_replicas import ShedReplicas
from failover.lab.simulation.judge.untouched import UntouchedTwin
from failover.lab.simulation.player import Result, play
from failover.lab.simulation.sweep import sweep
from failover.lab.simulation.world import SimulatedWorld
from failover.model.ids import ClusterName
from failover.model.policy import Mode, OnShortage
from tests.simulation.mutants.catalog import MUTANTS
from tests.simulation.worlds import in_a_world

SEED = 3
"""Its applications are in mode `auto`."""
SMALL = SHAPES["small-notified"]
LOSS = ScheduledFault(number=0, fault="cluster-killed", at=45.0, seconds=120.0)
(NEVER_ACTS,) = (mutant for mutant in MUTANTS if mutant.name == "never-acts")


def checks_of(result: Result) -> set[str]:
    return {finding.check for finding in result.violations}


def test_a_failover_saves_requests_and_the_twin_leaves_the_log_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    result = play(SEED, [LOSS], shape=SMALL)
    assert result.violations == []
    for balance in result.balances.values():
        assert balance.untouched == pytest.approx(120 / 3 / 2, abs=0.2), "a third of half a request a second"
        assert balance.saved > 0.7 * balance.untouched
        assert balance.harmed == pytest.approx(0)
    monkeypatch.setattr(player, "ReferenceMeter", lambda _: None)
    without_twin = play(SEED, [LOSS], shape=SMALL)
    assert without_twin.balances["shop"].untouched == 0
    assert without_twin.digest == result.digest


def test_a_controller_that_pages_and_never_moves_a_client_is_caught() -> None:
    with NEVER_ACTS.alive():
        result = play(SEED, [LOSS], shape=SMALL)
    assert "inaction" in checks_of(result)
    assert "unpaged" not in checks_of(result)
    for balance in result.balances.values():
        assert (balance.saved, balance.harmed) == pytest.approx((0, 0))


def test_doing_nothing_is_no_finding_during_a_pause() -> None:
    pause = ScheduledFault(number=1, fault="pause", at=40.0, seconds=140.0)
    result = play(SEED, [pause, LOSS], shape=SMALL)
    assert result.balances["ledger"].saved == pytest.approx(0)
    assert "inaction" not in checks_of(result)


@pytest.mark.parametrize(
    ("mode", "on_shortage", "floor", "answers", "must_leave"),
    [
        (Mode.AUTO, OnShortage.PARTIAL, 100, 0.0, True),
        (Mode.APPROVE, OnShortage.PARTIAL, 100, 0.0, False),
        (Mode.RECOMMEND, OnShortage.PARTIAL, 100, 0.0, False),
        (Mode.AUTO, OnShortage.HOLD, 100, 0.0, False),
        (Mode.AUTO, OnShortage.HOLD, 60, 0.0, True),
        (Mode.AUTO, OnShortage.PARTIAL, 100, 0.2, False),
    ],
)
def test_the_policy_decides_whether_automation_must_leave_a_cluster(
    mode: Mode, on_shortage: OnShortage, floor: int, answers: float, must_leave: bool
) -> None:
    async def story(world: SimulatedWorld) -> None:
        shop, ledger = world.full_policy.applications
        shop = replace(shop, mode=mode, on_shortage=on_shortage, floor=floor)
        world.full_policy = replace(world.full_policy, applications=(shop, ledger))
        endpoints = {name: truth.endpoints_of(world, name, 12) for name in ("shop", "ledger")}
        endpoints["shop"]["west-a1"] = endpoints["shop"]["west-a1"]._replace(answers=answers)
        mandate = MandateReader(world).read(endpoints, has_leader=True)["shop"]
        assert mandate.leaves == ({"west-a1"} if must_leave else set())

    in_a_world(story, "small")


@pytest.mark.parametrize(
    ("behaviour", "west_answers", "needless"),
    [
        (Behaviour(headroom=1.5), 0.0, 1 / 3 - 1.5 * 2 / 12),  # four replicas carry half of the clients
        (Behaviour(headroom=1.2), 0.0, 1.2 * 1 / 12),  # it takes five
        (Behaviour(headroom=1.0), 0.0, 0.0),  # it takes six
        (Behaviour(headroom=1.2, stated_utilisation=1.0), 0.0, 0.0),
        (Behaviour(headroom=1.0), 1.0, 2 / 12),  # the outage is over
    ],
)
def test_shedding_is_needless_beyond_what_carries_the_borrowers_clients(
    behaviour: Behaviour, west_answers: float, needless: float
) -> None:
    async def story(world: SimulatedWorld) -> None:
        world.behaviour = behaviour
        shed = ShedReplicas(world, UntouchedTwin(world))
        world.clusters[ClusterName("north-a1")].set_replicas(API, 2, "failover")
        shed.note_shed(
            trace.Applied(
                at=0.0,
                target="north-a1",
                kind="scale",
                intent="",
                epoch=1,
                seen=4,
                after=2,
                workload=str(API),
            )
        )
        clients = {name: truth.usual_shares(world, name) for name in ("shop", "ledger")}
        endpoints = {name: truth.endpoints_of(world, name, 12) for name in clients}
        endpoints["shop"]["west-a1"] = endpoints["shop"]["west-a1"]._replace(answers=west_answers)
        assert shed.needless_share(clients, endpoints, dict.fromkeys(clients, 12)) == pytest.approx(needless)

    in_a_world(story, "small-short")


def test_the_twin_of_a_database_keeps_its_first_writer() -> None:
    loss = replace(LOSS, fault="writers-region-killed")
    result = play(9_000_001, [loss])
    assert result.balances["shop"].untouched == pytest.approx(120 / 2, abs=1)


def test_a_sweep_with_few_faults_finds_an_avoidable_minute() -> None:
    seed = 733_100_007  # its loss lasts
    with NEVER_ACTS.alive():
        swept = sweep([seed], fault_count=1, processes=1)
    assert swept.faults.total() == 1
    assert Intolerable.AVOIDABLE in swept.intolerable[seed]


def test_faults_wait_for_a_slow_first_deploy() -> None:
    behaviour = replace(shape_of(101).behaviour, start_s=90.0)
    short_loss = replace(LOSS, at=30.0, seconds=30.0)
    result = play(SEED, [short_loss], shape=replace(SHAPES["small-deployed"], behaviour=behaviour))
    assert result.faults_from_s > short_loss.at + short_loss.seconds
    assert result.balances["ledger"].untouched == pytest.approx(30 / 3 / 2, abs=0.2)


def test_a_story_that_names_no_arrival_counts_from_second_zero() -> None:
    shape = replace(SMALL, behaviour=Behaviour(probes_feel_load=True))
    result = play(SEED, [LOSS], shape=shape, tell=True, stop=lambda now, _: now.at > LOSS.at)
    assert f"{LOSS.at:10.3f} fault {LOSS.fault}" in result.lines
