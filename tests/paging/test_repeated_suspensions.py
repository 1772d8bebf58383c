"""A cluster passes every check and fails every real request, so each suspension hides its fault. In virtual time."""

from collections import deque
from dataclasses import replace

import pytest

from failover.model.policy import Mode, Policy, TrafficOrder
from tests.controller.test_checks import pages
from tests.controller.test_traffic import QUERIES, SOURCES, measured_policy
from tests.support.database_fleet import NORTH, DatabaseFleet, play
from tests.support.policies import NAME

PAGE = f"suspension-repeats/shop@{NORTH}"
REQUESTS_PER_S, RATE_WINDOW_S = 30, 60


def adaptive_policy(ttl_s: int) -> Policy:
    policy = measured_policy()
    (shop,) = policy.applications
    names = tuple(replace(name, ttl=ttl_s) for name in shop.dns)
    shop = replace(shop, mode=Mode.AUTO, traffic=TrafficOrder.ADAPTIVE, dns=names)
    return replace(policy, applications=(shop,))


class Clients:
    """They follow DNS evenly over the TTL, and Prometheus reports their last minute."""

    def __init__(self, fleet: DatabaseFleet, ttl_s: int) -> None:
        self._fleet, self.north_is_broken, self.suspensions = fleet, True, 0
        self._answers = deque([fleet.published()] * ttl_s, maxlen=ttl_s)
        self._seconds = deque[tuple[dict[str, float], bool]](maxlen=RATE_WINDOW_S)
        zone = fleet.zones[fleet.policy.zones[0].name]
        zone.set_records(replace(zone.current.record_sets[NAME, "A"], ttl=ttl_s))

    async def ask_for(self, seconds: int) -> None:
        for _ in range(seconds):
            answer = self._fleet.published()
            self.suspensions += NORTH in self._answers[-1] and NORTH not in answer
            self._answers.append(answer)
            self._seconds.append(({name: self._rate_at(name) for name in SOURCES}, self.north_is_broken))
            for name, source in SOURCES.items():
                total = sum(rates[name] for rates, _ in self._seconds)
                failed = sum(rates[name] for rates, broken in self._seconds if broken and name == NORTH)
                self._fleet.metrics.answer(source, QUERIES.total, {"": total / len(self._seconds)})
                self._fleet.metrics.answer(source, QUERIES.failed, {"": failed / len(self._seconds)})
            await self._fleet.clock.sleep(1)

    def _rate_at(self, cluster: str) -> float:
        shares = sum(1 / len(answer) for answer in self._answers if cluster in answer)
        return REQUESTS_PER_S * shares / len(self._answers)


@pytest.mark.parametrize("ttl_s", [60, 300])
def test_it_pages_once_within_fifteen_minutes_and_resolves_after_the_repair(ttl_s: int) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        clients = Clients(fleet, ttl_s)
        await clients.ask_for(900)
        assert [event for _, event in pages(fleet)] == ["firing"]
        await clients.ask_for(600)
        assert clients.suspensions >= 3
        assert [event for _, event in pages(fleet)] == ["firing"]
        clients.north_is_broken = False
        for _ in range(40):
            if pages(fleet)[1:]:
                break
            await clients.ask_for(60)
        assert ([event for _, event in pages(fleet)], len(fleet.published())) == (["firing", "resolved"], 3)
        assert ttl_s > 60 or pages(fleet)[0][0] == PAGE

    play(story, adaptive_policy(ttl_s))
