"""Judges the control plane of a cluster whose API server is "hidden": some vantages cannot probe it.

Vantages request `/readyz` without credentials: 200 means ready, 500 not ready. 401 and 403 say nothing about readiness, because
K3s, RKE2 and hardened API servers send them even when etcd is down. A private endpoint may not answer at all. A vantage
abstains if it gets no readiness answer while the controller can read the same API server.

The controller's own inventory request (a `reading`), which takes the same path as changes, then replaces that vote. A success
counts as "up". A failure is ignored: a single location never makes a control plane "down" (I1, I3).
"""

from collections.abc import Collection, Mapping

from msgspec import structs

from failover.health.quorum import Tally
from failover.health.series import Series
from failover.health.state import HealthState, SignalKey
from failover.health.votes import HIDDEN, VantageVoter
from failover.model.ids import ClusterName, VantageName
from failover.model.observation import Outcome, Signal
from failover.model.timing import Timing
from failover.model.values import replace
from failover.model.verdict import SignalState, Vote

SILENT_INTERVALS = 2
"""A vantage that had an answer within this many intervals does not abstain yet: the controller's inventory may predate the outage."""

READINESS_OUTCOMES = (Outcome.OK, Outcome.SERVER_ERROR, Outcome.WRONG_ANSWER)


def note_hidden(
    state: HealthState, touched: Collection[SignalKey], readings: Mapping[ClusterName, float], now_mono: float
) -> HealthState:
    """Records which vantages cannot probe each API server. `readings`: when the controller last read each cluster (monotonic
    seconds).
    """
    assert state.layout is not None
    timing = state.layout.policy.fleet.timing
    found: dict[ClusterName, frozenset[VantageName]] = {}
    for key in touched:
        if key[2] != Signal.CONTROL_PLANE:
            continue
        cluster = ClusterName(key[0])
        known, read_mono = state.hidden.get(cluster, frozenset()), readings.get(cluster)
        if not known and read_mono is None:
            continue
        asked = state.series[key]
        if not known and all(map(_succeeded, asked.values())):
            continue
        again = {name for name in known & set(asked) if _votes_again(asked[name], now_mono, timing)}
        silent = {
            name
            for name, series in asked.items()
            if name not in known
            and read_mono is not None
            and _lacks_readiness_answer(series, read_mono, timing)
            and _reaches_the_cluster(state, key, name, now_mono)
        }
        if again or silent:
            found[cluster] = (known - again) | silent
    return structs.replace(state, hidden={**state.hidden, **found}) if found else state


def _succeeded(control: Series) -> bool:
    """Was the vantage's newest probe of any outcome a success?"""
    return control.successes > 0 and control.heard_mono <= control.measured_mono


def _lacks_readiness_answer(control: Series, read_mono: float, timing: Timing) -> bool:
    """Whether the vantage got no readiness answer, both before and after the controller read the API server."""
    if control.heard_mono - timing.timeout_s < read_mono:
        return False
    if (
        control.latest is None or control.heard_mono > control.measured_mono
    ):  # 401, 403, a name that does not resolve
        return read_mono - control.measured_mono >= SILENT_INTERVALS * timing.interval_s
    if control.latest.outcome in READINESS_OUTCOMES or control.down_since is None:
        return False
    return control.down_since <= read_mono


def _reaches_the_cluster(state: HealthState, key: SignalKey, name: VantageName, now_mono: float) -> bool:
    """Whether the vantage's own network can be ruled out: the vantage reaches the cluster's endpoint, or no vantage has ever
    probed this API server successfully.
    """
    assert state.layout is not None
    data = state.series.get((key[0], key[1], Signal.DATA_PLANE.value), {}).get(name)
    if data is not None and data.vote(now_mono, state.layout.policy.fleet.timing) is Vote.UP:
        return True
    return all(series.last_success is None for series in state.series[key].values())


def _votes_again(control: Series, now_mono: float, timing: Timing) -> bool:
    """Whether the vantage gets enough readiness answers to vote again."""
    return (
        control.latest is not None
        and control.latest.outcome in READINESS_OUTCOMES
        and control.vote(now_mono, timing) is not Vote.UNKNOWN
    )


def without_hidden(
    seats: tuple[VantageVoter, ...], hidden: Collection[VantageName]
) -> tuple[VantageVoter, ...]:
    """Returns the voters for a control plane, with the `hidden` vantages marked as abstaining."""
    return tuple(
        replace(seat, abstains=HIDDEN, hidden=True) if seat.vantage in hidden and not seat.abstains else seat
        for seat in seats
    )


def with_controller_read(counted: Tally, seats: tuple[VantageVoter, ...], read_until: float) -> Tally:
    """Returns the tally with an "up" vote for each hidden vantage, because the controller has read the API server. Valid until
    `read_until`.
    """
    view = counted.view
    instead = sum(seat.hidden for seat in seats)
    if view.state is not SignalState.DOWN and counted.up_votes + instead >= view.quorum:
        view = replace(view, state=SignalState.UP)
    return structs.replace(counted, view=view, read=True, fresh_until=min(counted.fresh_until, read_until))
