"""Recognises two regions that lose packets, although their vantages make every cluster look lossy.

A request between two regions passes only if both networks let it through. If north and south each lose 40 %:

    north and west, or south and west:   0.6 * 1   = 60 % pass
    north and south:                     0.6 * 0.6 = 36 % pass

So the path between the two is clearly the worst. If all networks lost alike, all three paths would, and if only west did, that
path would be the best. The third network's own passing share follows from the three: sqrt(0.6 * 0.6 / 0.36) = 1.
"""

from collections import defaultdict
from collections.abc import Mapping
from itertools import combinations
from math import inf, sqrt

from failover.health.checks.passes import CheckKey
from failover.health.checks.samples import LIMIT_PERCENT, REQUESTS_KEPT
from failover.health.checks.series import CheckSeries
from failover.health.checks.significance import RequestTally, deviations_between
from failover.health.checks.vantage_places import VantagePlaces
from failover.model.checks import CheckFinding
from failover.model.ids import ClusterName
from failover.model.service import FailureCause, ServiceState
from failover.model.values import replace, value_type

FOUND_DEVIATIONS, KEPT_DEVIATIONS = 2.5, 0.0
"""How clearly the path between the two must be worse than both others, for a new finding and for a known one."""
THIRD_LOSS_PART = 1 / 3
"""For a new finding, the third network may lose at most this part of what each of the two loses."""
JUDGE_EVERY_S = 1.0
Tallies = Mapping[ClusterName, Mapping[str, RequestTally]]
"""By cluster and vantage."""


@value_type
class LossyPair:
    """`seen_from_outside`: each cluster's requests from the vantages in neither of the `regions`."""

    regions: tuple[str, str]
    spared: frozenset[ClusterName]
    """The clusters in other regions."""
    seen_from_outside: Mapping[ClusterName, RequestTally]


def find_lossy_pair(tallies: Tallies, places: VantagePlaces, known: LossyPair | None) -> LossyPair | None:
    """None unless the vantages outside the two regions see the clusters outside them serve."""
    for regions in combinations(sorted(set(places.region_of_vantage.values())), 2):
        paths = defaultdict[frozenset[str], RequestTally](RequestTally)
        outside = dict.fromkeys(tallies, RequestTally())
        for cluster, by_vantage in tallies.items():
            for vantage, tally in by_vantage.items():
                ends = (places.region_of_vantage.get(vantage), places.region_of_cluster.get(cluster))
                path = frozenset(end if end in regions and end else "" for end in ends)
                paths[path] = paths[path].plus(tally)
                if ends[0] not in regions:
                    outside[cluster] = outside[cluster].plus(tally)
        between, elsewhere = paths[frozenset(regions)], paths[frozenset({""})]
        first, second = (paths[frozenset({region, ""})] for region in regions)
        is_known = known is not None and known.regions == regions
        needed = KEPT_DEVIATIONS if is_known else FOUND_DEVIATIONS
        if elsewhere.share > LIMIT_PERCENT / 100 or not between.passed:
            continue
        if min(deviations_between(between, first), deviations_between(between, second)) < needed:
            continue
        third_loss = 1 - sqrt((1 - first.share) * (1 - second.share) / (1 - between.share))
        if is_known or third_loss <= THIRD_LOSS_PART * min(first.share, second.share):
            spared = frozenset(name for name in tallies if places.region_of_cluster.get(name) not in regions)
            return LossyPair(regions=regions, spared=spared, seen_from_outside=outside)
    return None


class LossyPairWatch:
    """Follows one application's check while it loses requests in three clusters or more."""

    def __init__(self) -> None:
        self._pair: LossyPair | None = None
        self._host = ""
        self._losing: dict[CheckKey, CheckSeries] = {}
        self._judged_mono = -inf

    def follow(
        self, host: str, suspects: Mapping[CheckKey, CheckSeries], places: VantagePlaces, now_mono: float
    ) -> bool:
        """Judges the check of this host after a new result. Returns whether a finding has begun or ended."""
        if (self._losing and host != self._host) or now_mono - self._judged_mono < JUDGE_EVERY_S:
            return False
        known, self._host, self._judged_mono = self._pair, host, now_mono
        losing = {
            key: series for key, series in suspects.items() if key.host == host and series.loses_requests
        }
        watched = {places.region_of_cluster.get(key.cluster) for key in losing} & set(
            places.region_of_vantage.values()
        )
        self._losing = losing if len(losing) >= 3 and len(watched) >= 2 else {}
        tallies = {key.cluster: series.tallies_by_vantage() for key, series in self._losing.items()}
        self._pair = find_lossy_pair(tallies, places, known) if tallies else None
        return (known is None) != (self._pair is None)

    def needs_requests(self, key: CheckKey) -> bool:
        """Whether a burst could still show such a pair."""
        series = self._losing.get(key)
        return self._pair is None and series is not None and series.tally.among < 0.9 * REQUESTS_KEPT

    def explains(self, cluster: ClusterName) -> bool:
        return self._pair is not None and cluster in self._pair.seen_from_outside

    def spares(self, cluster: ClusterName) -> bool:
        return self._pair is not None and cluster in self._pair.spared

    def correct(self, cluster: ClusterName, finding: CheckFinding) -> CheckFinding:
        """The finding of a cluster that the pair `explains`, without the losses in the vantages' own networks."""
        if self._pair is None or finding.cause is not FailureCause.NO_ANSWER:
            return finding
        regions, seen = " and ".join(self._pair.regions), self._pair.seen_from_outside[cluster]
        if cluster in self._pair.spared:
            sentence = (
                f"the check passes, except from the vantages in {regions}, whose networks lose requests"
            )
            return CheckFinding(
                state=ServiceState.SERVING, sentence=sentence, passed_mono=finding.passed_mono
            )
        sentence = f"the networks of {regions} lose requests ({seen.failed} of {seen.among} from other regions got no answer)"
        return replace(
            finding, sentence=sentence, share=seen.share, outlier=True, agreed=True, everywhere=False
        )
