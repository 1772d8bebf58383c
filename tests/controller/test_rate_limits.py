"""Checks behind rate limiters and firewalls cause no failure of their own, and still find real ones. In virtual time."""

from collections import defaultdict
from random import Random

import pytest

from failover.model.observation import ProbeDefinition, ProbeResult
from failover.status.conditions import conditions_of
from tests.controller.test_suspended_addresses import virtual
from tests.support.adaptive_fleet import ALL, SOUTH, WEST
from tests.support.fronted_fleet import FrontedFleet, fronted_fleet, fronted_policy, result_of


class Ingress:
    """`limit_req` as ingress-nginx configures it: a rate for each client, and a burst of five seconds of it.

    In north, `share` of the requests get `status` for `fault_s`.
    """

    def __init__(
        self, fleet: FrontedFleet, limit: float, status: int, fault_s: float, share: float = 1.0
    ) -> None:
        self._fleet, self._limit, self._fault = fleet, limit, (status, fault_s, share)
        self._excess: dict[tuple[str, str], tuple[float, float]] = {}
        self._dice = Random(1)
        self.rejected = 0
        self.sent_at = defaultdict[tuple[str, str], list[float]](list)

    def _admits(self, client: tuple[str, str]) -> bool:
        now = self._fleet.clock.now().mono
        self.sent_at[client].append(now)
        excess, at = self._excess.get(client, (0.0, now))
        excess = max(0.0, excess - self._limit * (now - at)) + 1
        if excess > 5 * self._limit + 1:
            self.rejected += 1
            return False
        self._excess[client] = (excess, now)
        return True

    async def __call__(self, vantage: str, request: ProbeDefinition) -> ProbeResult:
        (status, fault_s, share), cluster = self._fault, request.subject.cluster
        admitted = [self._admits((vantage, cluster)) for _ in range(request.requests)]
        is_hit = cluster == "north-1" and 0 <= self._fleet.seconds < fault_s and self._dice.random() < share
        await self._fleet.clock.sleep(0.02)
        return result_of(request, 503 if not all(admitted) else status if is_hit else 200)


@pytest.mark.parametrize(
    ("limit", "status", "fault_s"), [(3, 502, 1), (3, 503, 5), (2, 502, 2), (2, 503, 25)]
)
@virtual
async def test_brief_errors_behind_a_rate_limit_end_without_a_page(
    limit: int, status: int, fault_s: int
) -> None:
    fleet = fronted_fleet()
    await fleet.begin(ingress := Ingress(fleet, limit, status, fault_s))
    await fleet.watch(330)
    assert ingress.rejected, "the checks never met the limit"
    assert (fleet.pages(), fleet.published) == ([], ALL)
    assert [published for _, published in fleet.changes] in ([], [(SOUTH, WEST), ALL])


@pytest.mark.parametrize(("share", "within_s"), [(1.0, 10), (0.3, 45)])
@pytest.mark.parametrize("limit", [5, 1000])
@virtual
async def test_a_503_at_the_normal_rate_counts(limit: int, share: float, within_s: int) -> None:
    fleet = fronted_fleet()
    await fleet.begin(Ingress(fleet, limit, 503, 600, share))
    await fleet.watch(within_s)
    assert fleet.published == (SOUTH, WEST)
    await fleet.watch(200)
    assert len(fleet.changes) == 1


@virtual
async def test_the_policy_caps_the_rate_and_the_failure_is_still_found() -> None:
    fleet = fronted_fleet(fronted_policy(max_checks_per_s=1.5))
    await fleet.begin(ingress := Ingress(fleet, 2, 502, 600, 0.3))
    await fleet.watch(90)
    assert (fleet.published, ingress.rejected) == ((SOUTH, WEST), 0)
    busiest = max(
        sum(start <= at < start + 20 for at in times) for times in ingress.sent_at.values() for start in times
    )
    assert 20 < busiest <= 1.5 * 20 + 6, "regular probes do not wait for their turn"


@pytest.mark.parametrize(
    ("status", "headers"), [(403, {}), (429, {}), (202, {"x_amzn_waf_action": "challenge"})]
)
@virtual
async def test_a_burst_ends_at_a_block_which_is_no_pass(status: int, headers: dict[str, str]) -> None:
    fleet, dice, blocked = fronted_fleet(), Random(1), list[float]()

    async def firewall(vantage: str, request: ProbeDefinition) -> ProbeResult:
        await fleet.clock.sleep(0.02)
        if request.subject.cluster != "north-1" or fleet.seconds < 0:
            return result_of(request, 200)
        if fleet.seconds > 10:
            blocked.append(fleet.seconds)
            return result_of(request, status, **headers)
        return result_of(request, 502 if dice.random() < 0.3 else 200)

    await fleet.begin(firewall)
    await fleet.watch(11)
    assert fleet.controller.bursts is not None
    await fleet.watch(59)
    assert sum(at > 20 for at in blocked) < 50 * 5 * 0.5, "five vantages send under half a request a second"
    document = fleet.controller.status()
    assert document["applications"][0]["service"] == "unverified"
    codes = {condition.code for condition in conditions_of(document, fleet.clock.now().wall.timestamp())}
    assert ("checks-challenged" in codes) == bool(headers)
