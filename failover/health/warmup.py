"""Makes automation wait until a quorum of vantages has fresh probe results. This "warm-up" (invariant I7) follows a start, a
change of leader, a clock jump or a freeze of automation.

Acting earlier could mistake missing data for a fleet that is down. A vantage is ready when each of its probes has reported
`rise` times since then (the policy's number of successes for an "up" vote), and at least one of them without faults on the
vantage's own side.
"""

from msgspec import structs

from failover.health.state import HealthState
from failover.model.observation import Signal
from failover.model.policy import Policy
from failover.model.time import Now
from failover.model.verdict import WarmUp

JUDGED_SIGNALS = (Signal.DATA_PLANE.value, Signal.CONTROL_PLANE.value)


def restart(state: HealthState, now: Now, cause: str) -> HealthState:
    """Begins a new warm-up. Earlier probe counts are ignored and the confirm clocks restart."""
    return structs.replace(
        state,
        warm_since_mono=now.mono,
        warm_cause=cause,
        warm_up_id=state.warm_up_id + 1,
        judged_mono=now.mono,
        confirm_clocks={},
        judged={},
    )


def finish(state: HealthState, policy: Policy, now: Now) -> HealthState:
    """Ends the warm-up once a quorum of vantages is ready and the minimum time has passed."""
    if state.warm_cause is None:
        return state
    timing = policy.fleet.timing
    least_s = timing.rise * timing.interval_s * (1 - timing.jitter)
    if (
        now.mono - state.warm_since_mono < least_s
        or _count_ready_vantages(state, policy, now) < policy.fleet.quorum
    ):
        return state
    return structs.replace(state, warm_cause=None)


def describe(state: HealthState, policy: Policy, now: Now) -> WarmUp | None:
    """The warm-up under way, or None."""
    if state.warm_cause is None:
        return None
    return WarmUp(
        since=state.wall(state.warm_since_mono),
        cause=state.warm_cause,
        vantages_ready=_count_ready_vantages(state, policy, now),
        quorum=policy.fleet.quorum,
    )


def _count_ready_vantages(state: HealthState, policy: Policy, now: Now) -> int:
    timing = policy.fleet.timing
    judged = [by_vantage for key, by_vantage in state.series.items() if key[2] in JUDGED_SIGNALS]
    ready = 0
    for vantage in policy.fleet.vantages:
        fed = [
            series
            for by_vantage in judged
            if (series := by_vantage.get(vantage.name)) is not None
            and now.mono - series.heard_mono <= timing.evidence_max_age_s
        ]
        counts = [
            series for series in fed if series.warm_up_id == state.warm_up_id and series.seen >= timing.rise
        ]
        if fed and len(counts) == len(fed) and any(series.counted >= timing.rise for series in fed):
            ready += 1
    return ready
