"""Keeps bursts from causing the failure that they measure (invariant I5).

A rate limiter may answer a burst with 503, like a failing application. So a 503 that arrives while an endpoint is under a burst
proves nothing, and pauses the burst. It counts again once 503s have been seen to persist at the normal rate.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from http import HTTPStatus
from math import inf

from failover.health.checks.significance import BACKGROUND_SHARE, RequestTally, significantly_exceeds
from failover.health.endpoints.fleet import EndpointKey
from failover.model.bursts import ProbeKey, endpoint_of
from failover.model.observation import BLOCKING_STATUSES, Observation, Outcome
from failover.model.values import replace

REFILL_S = 3.0
AFTERMATH_S = 3.0 + REFILL_S
"""After an order ends, vantages need a second to hear of it and two to finish their round. The limiter then needs to refill."""
BLOCKED_PAUSE_S = 300.0
"""Firewalls count requests for five minutes, so an earlier burst would prolong their block."""
DOUBT_PAUSE_S = 45.0
PERSIST_S, TRUSTED_S = 5.0, 15.0
"""503s at the normal rate must span the first time. A burst's own then count for the second, after the latest of them."""
CLEAN_START = 24
"""A limiter lets the beginning of a burst through. If this many requests pass before the first 503, the calm ones misled."""
DOUBTED = "HTTP 503 during a burst of checks, which may have hit a rate limit"


@dataclass(slots=True)
class _Endpoint:
    """One application in one cluster. A request is *calm* if no burst can have affected it.

    `calm` counts the calm requests since `first_503_mono`, and as `failed` those that got a 503. `first_passes` counts
    the passes with which the present burst began, and is None after its first 503.
    """

    loaded_from: float = inf
    loaded_until: float = -inf
    blocked_until: float = -inf
    doubted_until: float = -inf
    calm_failure_mono: float = -inf
    first_503_mono: float = -inf
    last_503_mono: float = -inf
    calm: RequestTally = field(default_factory=RequestTally)
    first_passes: int | None = 0
    needs_look: bool = False

    def add_round(self, observation: Observation, now_mono: float) -> None:
        if observation.challenged or observation.status in BLOCKING_STATUSES:
            self.blocked_until = now_mono + BLOCKED_PAUSE_S
        if self.first_passes is None:
            return
        if _is_503(observation):
            if self.first_passes >= CLEAN_START:
                self.last_503_mono = -inf
            self.first_passes = None
        elif observation.outcome.is_success:
            self.first_passes += observation.burst

    def add_calm(self, observation: Observation, sent_mono: float) -> None:
        is_503 = _is_503(observation)
        if observation.outcome.counts_as_failure:
            self.calm_failure_mono = max(self.calm_failure_mono, sent_mono)
        if sent_mono - self.last_503_mono > DOUBT_PAUSE_S:
            self.calm, self.first_503_mono = RequestTally(), sent_mono
        if is_503:
            self.last_503_mono = max(self.last_503_mono, sent_mono)
        self.calm = self.calm.plus(RequestTally(int(is_503), 1))

    def persists(self, now_mono: float) -> bool:
        """Whether more calm requests get a 503 than a healthy application explains: 3 of 19, say, or 5 of 75."""
        return (
            now_mono - self.last_503_mono <= TRUSTED_S
            and self.last_503_mono - self.first_503_mono >= PERSIST_S
            and significantly_exceeds(*self.calm, 100 * BACKGROUND_SHARE)
        )

    @property
    def matters_until(self) -> float:
        latest = max(self.loaded_until, self.calm_failure_mono) + DOUBT_PAUSE_S
        return max(latest, self.blocked_until, self.doubted_until)


class BurstDoubts:
    """Knows only the endpoints that have lately had a burst or a failure."""

    def __init__(self) -> None:
        self._endpoints: dict[EndpointKey, _Endpoint] = {}

    def follow(self, targets: Iterable[ProbeKey], now_mono: float) -> list[EndpointKey]:
        """Notes the bursts that are ordered now. Returns the endpoints that have just calmed down after a doubted 503.

        These deserve a look, because they may really have died.
        """
        self._endpoints = {
            key: known for key, known in self._endpoints.items() if now_mono < known.matters_until
        }
        for target in targets:
            endpoint = self._endpoints.setdefault(endpoint_of(target), _Endpoint())
            if now_mono > endpoint.loaded_until:
                endpoint.loaded_from, endpoint.first_passes = now_mono, 0
            endpoint.loaded_until = now_mono + AFTERMATH_S
        calmed = []
        for key, endpoint in self._endpoints.items():
            if endpoint.needs_look and now_mono > endpoint.loaded_until:
                endpoint.needs_look = False
                calmed.append(key)
        return calmed

    def is_paused(self, key: EndpointKey, now_mono: float) -> bool:
        """Whether the endpoint gets no burst, and the results of its last rounds do not count."""
        if (endpoint := self._endpoints.get(key)) is None:
            return False
        is_doubted = now_mono < endpoint.doubted_until and not endpoint.persists(now_mono)
        return is_doubted or now_mono < endpoint.blocked_until

    def interpret(self, observation: Observation, now_mono: float, passed_mono: float) -> Observation:
        """Returns the result, or no evidence in its place. `passed_mono`: when a request last passed at that endpoint."""
        key = observation.endpoint
        if key not in self._endpoints and not observation.outcome.counts_as_failure:
            return observation
        endpoint, sent_mono = (
            self._endpoints.setdefault(key, _Endpoint()),
            now_mono - observation.started_age_s,
        )
        if not (observation.burst or endpoint.loaded_from <= sent_mono <= endpoint.loaded_until):
            if not observation.recheck and observation.outcome is not Outcome.LOCAL:
                endpoint.add_calm(observation, sent_mono)
            return observation
        if observation.burst:
            endpoint.add_round(observation, now_mono)
        if not _is_503(observation) or endpoint.persists(now_mono):
            return observation
        endpoint.doubted_until = now_mono + DOUBT_PAUSE_S
        # Nothing has passed since a calm request failed. That outage is older than the burst, and its proof must not wait.
        if passed_mono < endpoint.calm_failure_mono and not observation.burst:
            return observation
        endpoint.needs_look = True
        if observation.recheck:  # rechecks go on while they fail, and keep the limiter from refilling
            endpoint.loaded_until = max(endpoint.loaded_until, now_mono + REFILL_S)
        return replace(observation, outcome=Outcome.LOCAL, answer=None, detail=DOUBTED)


def _is_503(observation: Observation) -> bool:
    return observation.status == HTTPStatus.SERVICE_UNAVAILABLE and observation.outcome.counts_as_failure
