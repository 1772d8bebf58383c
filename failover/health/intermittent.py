"""Finds regions that flap or fail some of their requests. Each success resets the normal confirmation, so this module adds up the
failures of ten minutes instead.

A vantage finds a cluster failing if the cluster failed repeatedly for a third of that time, while every other region failed
less than a tenth as much. A quorum must agree, and no outside vantage may see the cluster serve well.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from msgspec import Struct, structs

from failover.health.failing_share import WINDOW_S
from failover.health.series import Series
from failover.health.state import HealthState, JudgedCluster
from failover.health.votes import VantageVoter
from failover.model.ids import ClusterName, RegionName, VantageName
from failover.model.observation import Signal
from failover.model.time import Now
from failover.model.timing import Timing
from failover.model.verdict import Evidence, IntermittentFailure

FAILED_SHARE_MIN = 1 / 3
"""The fraction of ten minutes for which a cluster must fail."""
OTHER_REGIONS_RATIO_MAX = 1 / 10
"""Limit for failures of other regions, as a fraction of the cluster's own. More suggests a faulty vantage or a global fault."""
HEALTHY_FAILURE_SHARE = 1 / 6
"""A vantage sees a cluster serve well if less than this fraction of its probes failed, in ten minutes or in the last two."""
RECENT_WINDOW_S = 120.0
RELAPSES_MIN = 3
"""How often a cluster must fail again after a success. A single outage is not intermittent, and ends with the first success."""
HYSTERESIS = 0.5
"""Hysteresis: a detected failure lasts until it falls below this fraction of the limits."""
CHECK_EVERY_S = 1.0


class _VantageStats(Struct, frozen=True):
    """One vantage's statistics for one cluster. `failed_s`: seconds of failure in the last ten minutes. `share`: the fraction of
    failed probes, in ten minutes or in the last two, whichever is less.
    """

    vantage: VantageName
    series: Series
    failed_s: float = 0.0
    share: float = 0.0
    relapses: int = 0


_StatsByCluster = Mapping[ClusterName, tuple[_VantageStats, ...]]
_WorstRegions = Mapping[VantageName, tuple[tuple[RegionName, float], ...]]


def update_intermittent(state: HealthState, now: Now) -> HealthState:
    """Updates the intermittent failures, at most once a second: the statistics change slowly, and there may be a thousand
    clusters.
    """
    if now.mono - state.looked_mono < CHECK_EVERY_S and state.warm_cause is None:
        return state
    found = tuple(_find_failures(state, now)) if state.warm_cause is None else ()
    return structs.replace(state, intermittent=found, looked_mono=now.mono)


def _find_failures(state: HealthState, now: Now) -> Iterator[IntermittentFailure]:
    layout = state.layout
    assert layout is not None
    quorum = layout.policy.fleet.quorum
    failing = [watched for watched in layout.clusters if _count_seeing_failures(state, watched) >= quorum]
    if not any(_count_seeing_relapses(state, watched) >= quorum for watched in failing):
        return
    timing = layout.policy.fleet.timing
    sights = {
        watched.cluster: tuple(_vantage_stats(state, watched, timing, now)) for watched in layout.clusters
    }
    worst = _worst_regions(layout.clusters, sights)
    before = {item.cluster for item in state.intermittent}
    for region in dict.fromkeys(watched.region for watched in failing):
        clusters = [watched.cluster for watched in failing if watched.region == region]
        court = _RegionCheck(region=region, sights=sights, worst=worst, quorum=quorum, ease=1.0)
        begins = any(court.failure_witnesses(cluster, FAILED_SHARE_MIN) for cluster in clusters)
        if not begins and not before.intersection(clusters):
            continue
        if not begins:
            court = replace(court, ease=HYSTERESIS)
        # Clients of one cluster must not be sent to its neighbour that fails as well, only a little less.
        for cluster in clusters:
            if seen_by := court.failure_witnesses(cluster, FAILED_SHARE_MIN * HYSTERESIS):
                yield _failure(cluster, seen_by, len(layout.policy.fleet.vantages), ending=not begins)


def _count_seeing_failures(state: HealthState, watched: JudgedCluster) -> int:
    """How many vantages saw any failure lately."""
    by_vantage = state.series.get(watched.data_keys[0])
    return 0 if by_vantage is None else sum([item.failing is not None for item in by_vantage.values()])


def _count_seeing_relapses(state: HealthState, watched: JudgedCluster) -> int:
    """How many vantages saw the cluster fail after a success at least `RELAPSES_MIN` times."""
    shares = [item.failing for item in state.series[watched.data_keys[0]].values()]
    return sum([share is not None and share.relapses >= RELAPSES_MIN for share in shares])


def _vantage_stats(
    state: HealthState, watched: JudgedCluster, timing: Timing, now: Now
) -> Iterator[_VantageStats]:
    """The statistics of each outside vantage that may vote and has a recent probe since the latest warm-up began."""
    by_vantage = state.series.get(watched.data_keys[0], {})
    for seat in state.seats[watched.region]:
        found = by_vantage.get(seat.vantage)
        if (
            found is None
            or not _is_eligible(seat, found, state.warm_up_id)
            or not found.fresh(now.mono, timing)
        ):
            continue
        if found.failing is None:
            yield _VantageStats(seat.vantage, found)
            continue
        whole, lately = found.failing.over(now.mono), found.failing.over(now.mono, RECENT_WINDOW_S)
        shares = [part.failed / (part.failed + part.answered) for part in (whole, lately) if sum(part[1:3])]
        yield _VantageStats(
            seat.vantage,
            found,
            failed_s=min(WINDOW_S, whole.failed * timing.interval_s),
            share=min(shares, default=0.0),
            relapses=whole.relapses,
        )


def _is_eligible(seat: VantageVoter, found: Series, warm_up_id: int) -> bool:
    return seat.outside and not seat.abstains and found.warm_up_id == warm_up_id


def _worst_regions(clusters: Collection[JudgedCluster], sights: _StatsByCluster) -> _WorstRegions:
    """For each vantage, how long it saw each region fail, by the region's worst cluster; the two worst regions are enough."""
    by_vantage: dict[VantageName, dict[RegionName, float]] = {}
    for watched in clusters:
        for sight in sights[watched.cluster]:
            if sight.failed_s:
                regions = by_vantage.setdefault(sight.vantage, {})
                regions[watched.region] = max(sight.failed_s, regions.get(watched.region, 0.0))
    return {
        vantage: tuple(sorted(regions.items(), key=lambda item: -item[1])[:2])
        for vantage, regions in by_vantage.items()
    }


@dataclass(frozen=True, slots=True, kw_only=True)
class _RegionCheck:
    """Judges the clusters of one region. `ease` multiplies the limits, and is below 1 for a region already found to be failing."""

    region: RegionName
    sights: _StatsByCluster
    worst: _WorstRegions
    quorum: int
    ease: float

    def failure_witnesses(self, cluster: ClusterName, limit: float) -> tuple[_VantageStats, ...]:
        """The vantages that saw the cluster fail for the fraction `limit` of ten minutes. Empty without a quorum, or if any
        vantage sees the cluster serve well.
        """
        sights = self.sights[cluster]
        if any(sight.share < HEALTHY_FAILURE_SHARE * self.ease for sight in sights):
            return ()
        seen_by = tuple(
            sight
            for sight in sights
            if sight.failed_s >= limit * WINDOW_S
            and sight.relapses >= RELAPSES_MIN
            and self._other_regions_failed_s(sight.vantage) * self.ease
            < sight.failed_s * OTHER_REGIONS_RATIO_MAX
        )
        return seen_by if len(seen_by) >= self.quorum else ()

    def _other_regions_failed_s(self, vantage: VantageName) -> float:
        """For how long a vantage saw the worst other region fail."""
        return next(
            (failed_s for region, failed_s in self.worst.get(vantage, ()) if region != self.region), 0.0
        )


def _failure(
    cluster: ClusterName, seen_by: tuple[_VantageStats, ...], configured: int, *, ending: bool
) -> IntermittentFailure:
    percent = 100 * sum(sight.failed_s for sight in seen_by) / len(seen_by) / WINDOW_S
    return IntermittentFailure(
        cluster=cluster,
        percent=round(percent, 1),
        seen_by=tuple(sight.vantage for sight in seen_by),
        sentence=f"{cluster} failed {percent:.0f} % of the time in the last {WINDOW_S / 60:.0f} min, seen by {len(seen_by)} of "
        f"{configured} vantages",
        evidence=tuple(_evidence(sight) for sight in seen_by),
        ending=ending,
    )


def _evidence(sight: _VantageStats) -> Evidence:
    failing = sight.series.failing
    assert failing is not None
    return Evidence(
        observation=failing.latest.id,
        vantage=sight.vantage,
        signal=Signal.DATA_PLANE,
        outcome=failing.latest.outcome,
        measured_mono=failing.latest_mono,
    )
