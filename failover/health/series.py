"""Counts one vantage's consecutive successes and failures of one probe, and derives its vote: up, down or unknown.

The vote turns "down" after the policy's `fall` failures in a row, and "up" after `rise` successes, also right after a start
(warm-up, invariant I7). A `local` fault, which is the vantage's own, neither extends nor ends a streak. Old and repeated
results, recognized by boot id and sequence, change nothing. After a gap longer than the "evidence limit" (`evidence_max_age_s`)
the count starts again, because what came before proves nothing (I1).
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from msgspec import Struct, structs

from failover.model.observation import BLOCKING_STATUSES, Observation, Outcome
from failover.model.timing import Timing
from failover.model.verdict import Vote

NEVER = float("-inf")

LOCAL_BRIDGE = 3
"""Local faults bridge a gap of at most this many evidence limits: a failure an hour ago is no evidence."""


class AddressStreak(NamedTuple):
    """The failures in a row of one of an endpoint's addresses, and the successes since."""

    failures: int = 0
    successes: int = 0


class Series(Struct, frozen=True):
    """One vantage's history of one probe. Times are the controller's monotonic seconds at which a probe ended.

    * `boot_id`, `sequence` identify the newest result, and `definition` is the hash of the probe's settings.
    * `heard_mono`: the newest probe. `measured_mono`: the newest that counts (`latest`). `began`: the first after a gap.
    * `failures`, `successes`: the current streak. `first_failure`, `down_since`: its first and `fall`-th failure.
    * `broken_at`: the first failure after `last_success`.
    * `up`: there were `rise` successes, and no `fall` failures since. `up_ended`: when that last stopped being true.
    * `seen`, `counted`: the numbers of all results and of those that count, since the warm-up `warm_up_id` began.
    * `bad`: the failed or slow probes in the window of the health objective.
    """

    boot_id: str
    definition: str
    sequence: int = -1
    heard_mono: float = NEVER
    latest: Observation | None = None
    measured_mono: float = NEVER
    failures: int = 0
    successes: int = 0
    first_failure: float | None = None
    down_since: float | None = None
    last_success: float | None = None
    broken_at: float | None = None
    up: bool = False
    up_ended: float | None = None
    warm_up_id: int = 0
    seen: int = 0
    counted: int = 0
    began: float = NEVER
    bad: tuple[float, ...] = ()
    first_failure_took_s: float = 0.0
    """How long the probe of `first_failure` had lasted."""
    addresses: Mapping[str, AddressStreak] = {}
    """The addresses that have failed while another answered, until they have passed `rise` times."""
    uncounted: Observation | None = None
    """The newest result, if it does not count."""

    @property
    def blocked(self) -> int:
        """The status with which the endpoint turned the newest probe away, or 0."""
        last = self.uncounted
        return last.status if last and (last.challenged or last.status in BLOCKING_STATUSES) else 0

    def fresh(self, now_mono: float, timing: Timing) -> bool:
        """Is the latest counted probe recent enough to be evidence?"""
        return now_mono - self.measured_mono <= timing.evidence_max_age_s

    def vote(self, now_mono: float, timing: Timing) -> Vote:
        """Down after `fall` failures in a row, up after `rise` successes; the first success ends a down vote.

        An "up" vote needs a recent success, not only a recent probe: a vantage whose failures are excused must not contradict the
        others with a success from minutes ago.
        """
        if not self.fresh(now_mono, timing):
            return Vote.UNKNOWN
        if self.failures >= timing.fall:
            return Vote.DOWN
        return Vote.UP if now_mono <= self.up_until(timing) else Vote.UNKNOWN

    def up_until(self, timing: Timing) -> float:
        """Until when the vantage votes up without further probes; -inf if it does not vote up."""
        if not self.up or self.last_success is None:
            return NEVER
        return self.last_success + timing.evidence_max_age_s

    def success_ended(self, timing: Timing) -> float:
        """When its newest success was followed by a failure or became too old (may be in the future; -inf: no success ever)."""
        if self.last_success is None:
            return NEVER
        stale = self.last_success + timing.evidence_max_age_s
        return stale if self.broken_at is None or self.broken_at > stale else self.broken_at


def extend(
    series: Series | None,
    observation: Observation,
    measured_mono: float,
    timing: Timing,
    *,
    warm_up_id: int = 0,
    warm_since_mono: float = NEVER,
    excused: bool = False,
) -> Series:
    """The series with one more observation, or unchanged if the observation is not newer.

    `excused`: the vantage failed its self-check, so a failure counts as `local`; a success still counts.
    The caller drops observations from older boots, so a different boot id is a newer one.
    """
    if series is None or series.definition != observation.definition:
        series = Series(boot_id=observation.boot_id, definition=observation.definition)
    elif series.boot_id == observation.boot_id and observation.sequence <= series.sequence:
        return series
    outcome = observation.outcome
    succeeded = outcome is Outcome.OK
    counts = succeeded or (not excused and outcome.counts_as_failure)
    if counts and _has_long_gap(series, measured_mono, timing):
        series = _reset_streaks(series, timing)
    seen, counted = (series.seen, series.counted) if series.warm_up_id == warm_up_id else (0, 0)
    since_cause = measured_mono >= warm_since_mono
    changes: dict[str, Any] = {}
    if counts:
        streak = _changes_on_success if succeeded else _changes_on_failure
        changes = streak(series, measured_mono, timing)
        began = measured_mono if series.began == NEVER else series.began
        changes["latest"], changes["measured_mono"], changes["began"] = observation, measured_mono, began
        if not succeeded and series.first_failure is None:
            changes["first_failure_took_s"] = max(0.0, observation.started_age_s - observation.age_s)
        if succeeded and (observation.failed_addresses or series.addresses):
            changes["addresses"] = _address_streaks(series.addresses, observation, timing)
        missed = not succeeded or observation.partly or _is_slow(observation, timing)
        if missed or series.bad:
            changes["bad"] = _missed_probe_times(series, measured_mono, timing, missed=missed)
    return structs.replace(
        series,
        boot_id=observation.boot_id,
        sequence=observation.sequence,
        heard_mono=max(series.heard_mono, measured_mono),
        warm_up_id=warm_up_id,
        seen=seen + since_cause,
        counted=counted + (since_cause and counts),
        uncounted=None if counts else observation,
        **changes,
    )


def _address_streaks(
    before: Mapping[str, AddressStreak], observation: Observation, timing: Timing
) -> dict[str, AddressStreak]:
    after = {
        address: one._replace(successes=one.successes + 1)
        for address, one in before.items()
        if one.successes + 1 < timing.rise
    }
    for address in observation.failed_addresses:
        last = before.get(address, AddressStreak())
        after[address] = AddressStreak(failures=1 if last.successes else last.failures + 1)
    return after


def _is_slow(observation: Observation, timing: Timing) -> bool:
    limit_ms = timing.objective.latency_ms
    return limit_ms is not None and observation.latency_ms > limit_ms


def _missed_probe_times(
    series: Series, measured_mono: float, timing: Timing, *, missed: bool
) -> tuple[float, ...]:
    """The probes within the objective's window that missed it, by failing or by being slow. `missed`: this one did."""
    oldest = measured_mono - timing.objective.window_s
    bad = tuple([at for at in series.bad if at > oldest])
    if missed:
        return (*bad, measured_mono)
    # A streak of failures that gave a "down" vote was an outage and is not counted as an error share afterwards.
    outage = min(len(bad), series.failures) if series.failures >= timing.fall else 0
    return bad[: len(bad) - outage]


def discard_failures(series: Series) -> Series:
    """Drops the current failures: the vantage has found that it is itself at fault (I5)."""
    return structs.replace(series, failures=0, first_failure=None, down_since=None, bad=())


def _has_long_gap(series: Series, measured_mono: float, timing: Timing) -> bool:
    """Is the gap between this probe and the previous one too long?"""
    limit = timing.evidence_max_age_s
    return (
        measured_mono - series.heard_mono > limit
        or measured_mono - series.measured_mono > LOCAL_BRIDGE * limit
    )


def _reset_streaks(series: Series, timing: Timing) -> Series:
    return structs.replace(
        series,
        failures=0,
        successes=0,
        first_failure=None,
        down_since=None,
        up=False,
        up_ended=series.up_until(timing) if series.up else series.up_ended,
        began=NEVER,
        bad=(),
    )


def _changes_on_success(series: Series, measured_mono: float, timing: Timing) -> dict[str, Any]:
    successes = series.successes + 1
    last = series.last_success
    return {
        "failures": 0,
        "successes": successes,
        "first_failure": None,
        "down_since": None,
        "last_success": measured_mono if last is None else max(last, measured_mono),
        "broken_at": None,
        "up": series.up or successes >= timing.rise,
    }


def _changes_on_failure(series: Series, measured_mono: float, timing: Timing) -> dict[str, Any]:
    failures = series.failures + 1
    down = failures >= timing.fall
    changes: dict[str, Any] = {
        "failures": failures,
        "successes": 0,
        "first_failure": measured_mono if series.first_failure is None else series.first_failure,
        "broken_at": measured_mono if series.broken_at is None else series.broken_at,
    }
    if down:
        changes["up"] = False
        if series.down_since is None:
            changes["down_since"] = measured_mono
        if series.up:
            changes["up_ended"] = min(measured_mono, series.up_until(timing))
    return changes
