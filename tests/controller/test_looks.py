"""A sign of failure makes all vantages look at once, and only what they see moves clients. In virtual time."""

import pytest

from failover.model.observation import Outcome, ProbeDefinition, ProbeResult
from failover.model.rechecks import WatchSign
from tests.controller.test_suspended_addresses import virtual
from tests.support.adaptive_fleet import ALL, SOUTH, WEST
from tests.support.fronted_fleet import FrontedFleet, fronted_fleet, result_of
from tests.support.policies import WEB

CRASHED, DELETED = WatchSign(workload=WEB, last_one_failed=True), WatchSign(workload=WEB)


class Pods:
    """In north, these vantages get 502 for `fault_s`. `asked`: who has sent a request there since the start."""

    def __init__(self, fleet: FrontedFleet, fault_s: float, spared: tuple[str, ...] = ()) -> None:
        self._fleet, self._fault_s, self._spared = fleet, fault_s, spared
        self.asked = list[str]()

    async def __call__(self, vantage: str, request: ProbeDefinition) -> ProbeResult:
        is_north = request.subject.cluster == "north-1" and self._fleet.seconds >= 0
        fails = is_north and self._fleet.seconds < self._fault_s and vantage not in self._spared
        self.asked += [vantage] * is_north
        await self._fleet.clock.sleep(0.02)
        return result_of(request, 502 if fails else 200)


async def after_sign(
    sign: WatchSign | None, fault_s: float, spared: tuple[str, ...] = ()
) -> tuple[FrontedFleet, Pods]:
    fleet = fronted_fleet()
    fleet._pace = type(fleet._pace)(meters_its_loop=False)  # seconds count here
    await fleet.begin(pods := Pods(fleet, fault_s, spared), calm_s=45)
    if sign is not None:
        fleet.controller.context.observed.on_sign("north-1", sign)
    return fleet, pods


@pytest.mark.parametrize(("sign", "earliest_s", "latest_s"), [(CRASHED, 1, 2.5), (DELETED, 3, 4.5)])
@virtual
async def test_a_sign_saves_the_wait_for_the_next_probe(
    sign: WatchSign | None, earliest_s: float, latest_s: float
) -> None:
    fleet, _ = await after_sign(sign, 600)
    await fleet.watch(10)
    ((at, published),) = fleet.changes
    assert published == (SOUTH, WEST)
    assert earliest_s <= at <= latest_s


@pytest.mark.parametrize(
    ("sign", "fault_s", "spared"),
    [
        (CRASHED, 0, ()),
        (CRASHED, 0.6, ()),
        (DELETED, 2.5, ()),
        (CRASHED, 8, ("elsewhere", "v-south", "v-west")),
    ],
)
@virtual
async def test_the_vantages_still_decide(sign: WatchSign, fault_s: float, spared: tuple[str, ...]) -> None:
    fleet, pods = await after_sign(sign, fault_s, spared)
    await fleet.watch(1)
    assert len(set(pods.asked)) == len(fleet.policy.fleet.vantages)
    await fleet.watch(30)
    assert (fleet.published, fleet.changes) == (ALL, [])


@virtual
async def test_a_vantage_that_falls_silent_or_a_broken_watch_has_its_region_checked_once() -> None:
    fleet, _ = await after_sign(WatchSign(), 0)
    assert [(look.cluster, look.application) for look in fleet.controller.offered_looks][-1] == (
        "north-1",
        "",
    )
    await fleet.clock.sleep(5)
    fleet.silent.add("v-south")
    looks = set()
    for _ in range(120):
        await fleet.clock.sleep(0.25)
        looks |= {look for look in fleet.controller.offered_looks if look.cluster == "south-1"}
    assert (len(looks), fleet.published) == (1, ALL)


@virtual
async def test_a_look_at_a_silent_cluster_waits_for_the_whole_timeout() -> None:
    fleet, _ = await after_sign(None, 0)
    fleet.paths.kill("north-1", outcome=Outcome.TIMEOUT)
    fleet.controller.context.observed.on_sign("north-1", WatchSign())
    await fleet.watch(10)
    ((at, _),) = fleet.changes
    assert fleet.policy.fleet.timing.timeout_s < at <= 5.5
