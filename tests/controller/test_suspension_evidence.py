"""How soon the leader of a default installation has the evidence for a suspension, and when it has none. Nothing acts on it here."""

import shutil
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from failover.lab.simulation.waiting import wait_until_healthy
from failover.lab.virtual import run_virtual
from failover.model.observation import Outcome
from failover.model.policy import Mode, TrafficOrder
from failover.model.service import ServiceReader, failures_for
from failover.model.timing import Timing
from failover.policy import load
from tests.outages.shape import CLUSTERS, Shape
from tests.outages.world import PACES, OutageWorld
from tests.policy.test_broken_input import POLICIES
from tests.support.adaptive_fleet import adaptive, an_adaptive_fleet


@dataclass
class Timeline:
    """By region, the seconds in which the leader had each finding. `passing`: the checks had passed for a minute."""

    dead: dict[str, list[int]] = field(default_factory=dict)
    outlier: dict[str, list[int]] = field(default_factory=dict)
    passing: dict[str, list[int]] = field(default_factory=dict)
    confirmed: dict[str, list[int]] = field(default_factory=dict)


def fault(kind: str, region: str = "west", **more: float) -> dict[str, Any]:
    return {"kind": kind, "in": [region], **more}


def watch(
    seconds: int,
    *faults: dict[str, Any],
    probe: str = "/",
    seed: int = 1,
    confirm_s: float = 0,
    real_pace: bool = False,
) -> Timeline:
    async def story() -> Timeline:
        shape = Shape.model_validate({"faults": faults, "probe": probe})
        world, seen = OutageWorld(shape, seed=seed, pace=PACES["real" if real_pace else "usual"]), Timeline()
        policy = world.full_policy
        shop = replace(policy.applications[0], traffic=TrafficOrder.ADAPTIVE, mode=Mode.RECOMMEND)
        fleet = replace(policy.fleet, timing=replace(policy.fleet.timing, suspend_after_s=confirm_s))
        world.full_policy = replace(policy, applications=(shop,), fleet=fleet)
        world.enforce_policy(world.full_policy)
        world.boot()
        world.start_vantages()
        await wait_until_healthy(world)
        for second in range(seconds):
            world.play_second(second)
            for region, cluster in CLUSTERS.items() if (leader := world.leader()) else ():
                context = leader.context
                value = context.services.of(shop.name, cluster)
                if found := value.failure_for(ServiceReader.SUSPENSION):
                    assert (shop.name, cluster) in context.services.failing()
                    (seen.dead if found.dead else seen.outlier).setdefault(region, []).append(second)
                if value.passing_since_mono and context.now().mono - value.passing_since_mono >= 60:
                    seen.passing.setdefault(region, []).append(second)
                if context.judgement.of_cluster(cluster).data_confirmed:
                    seen.confirmed.setdefault(region, []).append(second)
            await world.clock.sleep(1)
        await world.stop()
        return seen

    return run_virtual(story())


@pytest.mark.parametrize(
    ("kind", "region", "probe", "limit_s"),
    [
        ("pods", "west", "/", 10),
        ("pods", "west", "none", 14),
        ("dead", "west", "none", 13),
        ("dead", "north", "/", 17),
    ],
)
def test_a_dead_endpoint_is_known_in_seconds_and_confirmed_no_sooner(
    kind: str, region: str, probe: str, limit_s: int
) -> None:
    seen = watch(40, fault(kind, region), probe=probe)
    assert seen.dead.keys() == {region}
    assert seen.dead[region][0] >= 3
    assert set(seen.dead[region]) >= set(range(limit_s, 40))
    assert not seen.confirmed


def test_an_explicit_confirm_is_waited_for() -> None:
    seen = watch(32, fault("pods"), confirm_s=20)
    assert seen.dead["west"][0] >= 23
    assert min(seen.outlier.get("west", [20])) >= 20


def test_two_seconds_of_errors_suspend_nothing() -> None:
    seen = watch(20, fault("pods", until=2))
    assert not seen.dead | seen.outlier


@pytest.mark.parametrize("kind", ["pods", "ingress", "network"])
def test_a_cluster_that_fails_three_requests_in_ten_is_an_outlier_and_not_dead(kind: str) -> None:
    seen = watch(45, fault(kind, share=0.3))
    assert seen.outlier.keys() == {"west"}
    assert not seen.dead


@pytest.mark.parametrize("share", [1.0, 0.5])
def test_the_first_region_to_recover_condemns_no_other(share: float) -> None:
    faults = (fault("pods", one, share=share, until=50 + 10 * turn) for turn, one in enumerate(CLUSTERS))
    seen = watch(100, *faults)
    assert not seen.dead | seen.outlier


def test_a_region_that_does_not_follow_the_recovery_is_dead() -> None:
    seen = watch(65, fault("pods", "north", until=20), fault("pods", "south", until=20), fault("pods"))
    assert seen.dead["west"][0] >= 50


def test_checks_do_not_count_as_passing_while_a_tenth_of_them_fail() -> None:
    seen = watch(260, fault("pods", until=10), fault("pods", share=0.1, until=170))
    assert seen.passing["west"][0] >= 220


def test_a_confirm_is_explicit_even_if_it_equals_the_default(tmp_path: Path) -> None:
    fleet = shutil.copytree(POLICIES, tmp_path / "policies") / "fleet.yaml"
    assert load(fleet.parent).policy.fleet.timing.suspend_after_s == 0
    fleet.write_text(fleet.read_text().replace("    stable: 30m", "    confirm: 30s"))
    assert load(fleet.parent).policy.fleet.timing.suspend_after_s == 30


def test_a_lossy_ingress_is_known_for_more_applications_than_bursts_reach() -> None:
    async def story() -> None:
        made = adaptive(timing=Timing(), mode=Mode.RECOMMEND)
        shop = made.applications[0]
        many = tuple(replace(shop, name=f"a{number}", dns=()) for number in range(50))
        fleet = await an_adaptive_fleet(replace(made, applications=(shop, *many)))
        fleet.paths.errors["north-1"] = 0.3
        fleet.paths.applications["a0", "north-1"] = Outcome.OK
        await fleet.clock.sleep(30)
        found = failures_for(ServiceReader.SUSPENSION, fleet.context.services.failing())
        assert found.keys() == {(one.name, "north-1") for one in (shop, *many[1:])}
        await fleet.stop()

    run_virtual(story())
