"""Judges an application by the request rates that Prometheus reports. Data that cannot be trusted is unknown, never failing."""

import math
from collections.abc import Iterable, Sequence

from failover.health.checks.significance import FAILURES_MIN, SIGNIFICANCE_LEVEL
from failover.model.checks import CheckFinding, FindingSource
from failover.model.service import FailureCause, ServiceState
from failover.model.traffic import NoData, QueryResults, Reading, RequestQueries, RequestRates, ResultSeries
from failover.model.values import replace, value_type

REQUESTS_MIN = 20
"""Fewer requests within the queries' range are too few to judge."""
SAMPLE_AGE_MAX_S = 90.0
"""Prometheus's default scrape interval, and half as much for remote write."""
EXCESS_MAX = 1.5
"""The two queries run a moment apart, so the failed requests may exceed all requests by a little."""
LASTING_S, JITTER_S = 60.0, 3.0
"""The reading that completes the minute may arrive a little early."""
UNSETTLED_S = 900.0
"""A failure that has paged is over once Prometheus has shown no request for this long, as after the cluster's drain."""
FADING_WITHIN_S, FADING_BELOW = 35.0, 0.8
"""A share this far below its recent peak may be the trace of errors that have ended, so no page begins."""
OUTLIER_FACTOR = 2.0
SPIKE_S, SCRAPE_S = 7.5, 30.0
"""The longest spike that moves no clients, and the longest interval between scrapes for which that holds at a range of a minute."""


@value_type
class TrafficState:
    """One application in one cluster. `rates`: the last usable reading, from `read_mono`. `gap`: why the latest is not usable.

    `since_mono` is set while it fails. `shares` then holds the recent failing shares with their times.
    """

    rates: RequestRates | None = None
    read_mono: float = 0.0
    gap: NoData | None = None
    since_mono: float | None = None
    shares: tuple[tuple[float, float], ...] = ()
    lasting: bool = False


def reading_of(results: QueryResults, queries: RequestQueries, label: str, cluster: str) -> Reading:
    """Sums the series in which `label` has the value `cluster`. Both are "" for a source with one cluster."""
    failed, total = _values(results.failed, cluster), _values(results.total, cluster)
    # `or vector(0)` adds a zero without labels, which hides nothing.
    if label and any(
        any(_values(series, "")) and not any(one.cluster for one in series)
        for series in (results.failed, results.total)
    ):
        return NoData(reason=f"a result lacks the label `{label}`: write `sum by ({label}) (…)`")
    if not total:
        where = f' with {label}="{cluster}"' if label else ""
        return NoData(reason=f"`allRequests` returns no series{where}", idle=True)
    rates = RequestRates(failed_per_s=sum(failed), total_per_s=sum(total))
    count = rates.total_per_s * queries.window_s
    if not all(math.isfinite(value) and value >= 0 for value in (*failed, *total, count)):
        return NoData(reason="a query returns NaN, infinity or a negative number")
    if results.ages_s is not None:
        ages = _values(results.ages_s, cluster) or _values(results.ages_s, "")
        if not any(age <= SAMPLE_AGE_MAX_S for age in ages):
            return NoData(reason="the samples are old: Prometheus receives no new ones", idle=True)
    if count < REQUESTS_MIN:
        reason = f"{rates.failed_per_s:.2f} of {rates.total_per_s:.2f} requests a second fail, which is too little traffic to judge"
        return NoData(reason=reason, idle=True, sparse=True)
    if rates.failed_per_s > rates.total_per_s * EXCESS_MAX:
        return NoData(reason="`failedRequests` returns more than `allRequests`")
    return rates


def _values(series: Iterable[ResultSeries], cluster: str) -> list[float]:
    return [one.value for one in series if one.cluster == cluster]


def after_reading(
    state: TrafficState, reading: Reading, queries: RequestQueries, mono: float
) -> TrafficState:
    """A failure begins when chance does not explain the share, and ends when the share is within the limit.

    A second of errors stays in a rate for the rate's whole range, so only a failure that outlives the range is `lasting`.
    """
    if isinstance(reading, NoData):
        return replace(state, gap=reading)
    limit = queries.errors_percent / 100
    proven = reading.failed_per_s * queries.window_s >= FAILURES_MIN and _differs(reading, limit, queries)
    if reading.share <= limit or (state.since_mono is None and not proven):
        return TrafficState(rates=reading, read_mono=mono)
    since = mono if state.since_mono is None else state.since_mono
    shares = (*(one for one in state.shares if mono - one[0] <= FADING_WITHIN_S), (mono, reading.share))
    lasts = proven and mono - since + JITTER_S >= max(LASTING_S, queries.window_s) and not _is_fading(shares)
    return TrafficState(
        rates=reading, read_mono=mono, since_mono=since, shares=shares, lasting=state.lasting or lasts
    )


def after_time(state: TrafficState, mono: float, valid_s: float) -> TrafficState:
    """Forgets a reading that is older than `valid_s`. A lasting failure then becomes unknown, and stays so while Prometheus fails."""
    age_s = mono - state.read_mono
    if age_s <= valid_s or (state.rates is None and not state.lasting):
        return state
    gap = state.gap or NoData(reason="Prometheus answers too slowly")
    if not state.lasting or gap.sparse or (gap.idle and age_s > UNSETTLED_S):
        return TrafficState(gap=gap)
    return state if state.rates is None else replace(state, rates=None, gap=gap)


def finding_of(state: TrafficState, peers: Sequence[RequestRates], queries: RequestQueries) -> CheckFinding:
    """`peers`: the same application's rates in the other clusters that have usable data."""
    if (rates := state.rates) is None:
        reason = state.gap.reason if state.gap else "Prometheus has not answered yet"
        return CheckFinding(
            state=ServiceState.UNVERIFIED,
            sentence=f"real requests are unknown: {reason}",
            cause=FailureCause.TRAFFIC if state.lasting else None,
        )
    limit = queries.errors_percent / 100
    sentence = f"Prometheus reports that {describe_rates(rates)}"
    if state.since_mono is None:
        found = ServiceState.SERVING if rates.share <= limit else ServiceState.UNVERIFIED
        return CheckFinding(state=found, sentence=sentence, share=rates.share, source=FindingSource.TRAFFIC)
    better = [
        peer.share
        for peer in peers
        if peer.share * OUTLIER_FACTOR <= rates.share
        and _differs(peer, rates.share, queries)
        and _differs(rates, peer.share, queries)
    ]
    everywhere = bool(peers) and not better and all(peer.share > limit for peer in peers)
    if better:
        sentence += f", against {min(better):.1%} in another cluster"
    elif everywhere:
        sentence += ", much as in every other cluster with data"
    return CheckFinding(
        state=ServiceState.FAILING,
        sentence=sentence,
        since_mono=state.since_mono,
        lasting=state.lasting,
        recent=state.gap is None and not _is_fading(state.shares),
        partial=rates.share < 1,
        cause=FailureCause.TRAFFIC,
        source=FindingSource.TRAFFIC,
        share=rates.share,
        outlier=bool(better),
        agreed=bool(better) and (state.lasting or _exceeds_spike(rates, queries)),
        everywhere=everywhere,
    )


def describe_rates(rates: RequestRates) -> str:
    return (
        f"{rates.share:.1%} of requests fail ({rates.failed_per_s:.2f} of {rates.total_per_s:.2f} a second)"
    )


def _exceeds_spike(rates: RequestRates, queries: RequestQueries) -> bool:
    """Whether more requests have failed than a spike explains, which stays in a rate for its whole range.

    The samples within a range of 60 s span at least 30 s. If all requests fail for 7.5 s of those, the share is 25 %.
    """
    return rates.share > SPIKE_S / max(queries.window_s - SCRAPE_S, queries.window_s / 2)


def _is_fading(shares: Sequence[tuple[float, float]]) -> bool:
    return shares[-1][1] < FADING_BELOW * max(share for _, share in shares)


def _differs(rates: RequestRates, share: float, queries: RequestQueries) -> bool:
    """Whether a true share of `share` would hardly give these rates. Chernoff's bound costs the same for any number of requests."""
    pairs = ((rates.share, share), (1 - rates.share, 1 - share))
    divergence = sum(seen * math.log(seen / true) if true else math.inf for seen, true in pairs if seen)
    return rates.total_per_s * queries.window_s * divergence > -math.log(SIGNIFICANCE_LEVEL)
