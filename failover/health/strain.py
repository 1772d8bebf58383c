"""Notices the first signs of overload in a cluster: answers that fail, or take much longer than they used to.

This is far weaker evidence than a failing check. It only stops a shift of clients, and never starts one.
"""

from collections import deque

from msgspec import Struct

from failover.model.observation import Observation, Outcome

WINDOW_S, ANSWERS_KEPT = 12.0, 64
SLOW_TIMES, SLOW_EXTRA_MS = 3.0, 250.0
"""An answer is slow beyond this multiple of its usual time, plus an allowance for a retransmitted packet."""
LEARNING_RATE = 0.02
"""The usual time follows about the last 50 answers."""
FAILED_MIN, FAILED_SHARE, SLOW_SHARE = 3, 0.05, 0.5


class _TimedAnswer(Struct, frozen=True, gc=False):
    at_mono: float
    vantage: str
    requests: int
    failed: bool
    slow: bool


class StrainGauge:
    """The latest answers of one application in one cluster. Each vantage's times are compared only with its own past."""

    __slots__ = ("_answers", "_usual_ms")

    def __init__(self) -> None:
        self._answers = deque[_TimedAnswer](maxlen=ANSWERS_KEPT)
        self._usual_ms: dict[tuple[str, str], float] = {}

    def take(self, observation: Observation, at_mono: float, *, served: bool) -> None:
        key, took_ms = (observation.vantage, observation.name), observation.latency_ms
        if observation.outcome is Outcome.LOCAL or not (served or key in self._usual_ms):
            return
        usual_ms = self._usual_ms.setdefault(key, took_ms)
        limit_ms = SLOW_TIMES * usual_ms + SLOW_EXTRA_MS
        if served and not observation.burst:
            self._usual_ms[key] += LEARNING_RATE * (min(took_ms, limit_ms) - usual_ms)
        self._answers.append(
            _TimedAnswer(at_mono, observation.vantage, observation.burst or 1, not served, took_ms > limit_ms)
        )
        while at_mono - self._answers[0].at_mono > WINDOW_S:
            self._answers.popleft()

    def is_strained(self, now_mono: float) -> bool:
        """One vantage's network is no sign, unless it is the only vantage that reports."""
        recent = [one for one in self._answers if now_mono - one.at_mono <= WINDOW_S]
        bad = [one for one in recent if one.failed or one.slow]
        if len({one.vantage for one in bad}) < min(2, len({one.vantage for one in recent})):
            return False
        requests, failed = sum(one.requests for one in recent), sum(one.requests for one in bad if one.failed)
        return failed >= max(FAILED_MIN, FAILED_SHARE * requests) or sum(one.requests for one in bad) >= max(
            FAILED_MIN, SLOW_SHARE * requests
        )
