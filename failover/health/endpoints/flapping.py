"""Reads from the logs which endpoints fail again and again, although each success restarts the confirmation of an outage.

A quorum must have seen the probe fail for a third of ten minutes, and less than a tenth as long in every other region. No outside
vantage may see it serve well. Only regular probes count, so each failure stands for one interval.
"""

from bisect import bisect
from collections.abc import Collection, Iterator, Mapping

from failover.health.endpoints.log import REMEMBERED_S, VantageLog
from failover.model.ids import ApplicationName, ClusterName, VantageName
from failover.model.policy import Fleet
from failover.model.values import value_type
from failover.model.verdict import IntermittentFailure

FAILED_SHARE_MIN, OTHER_REGIONS_RATIO_MAX = 1 / 3, 1 / 10
HEALTHY_FAILURE_SHARE, RECENT_WINDOW_S = 1 / 6, 120.0
"""A vantage sees an endpoint serve well if a smaller share of its probes failed, in ten minutes or in the last two."""
RELAPSES_MIN = 3
HYSTERESIS = 0.5
"""A finding lasts until it falls below this fraction of the limits. The same fraction suffices for a neighbour in its region."""


@value_type
class FlappingRule:
    """`logs`: those of one application, or of the clusters themselves. Probes before `since_mono` do not count."""

    logs: Mapping[ClusterName, Mapping[VantageName, VantageLog]]
    application: ApplicationName | None
    fleet: Fleet
    since_mono: float
    now_mono: float

    def findings(self, before: Collection[ClusterName]) -> Iterator[IntermittentFailure]:
        region_of = self.fleet.region_of
        begun = {region_of[one] for one in self.logs if self._witnesses(one, FAILED_SHARE_MIN, 1.0)}
        regions = begun | {region_of.get(one) for one in before}
        for cluster in sorted(one for one in self.logs if region_of[one] in regions):
            ending = region_of[cluster] not in begun
            if seen := self._witnesses(cluster, FAILED_SHARE_MIN * HYSTERESIS, HYSTERESIS if ending else 1.0):
                percent = 100 * sum(map(self.failed_s, seen.values())) / len(seen) / REMEMBERED_S
                name = f"{self.application}@{cluster}" if self.application else cluster
                yield IntermittentFailure(
                    cluster=cluster,
                    percent=round(percent, 1),
                    seen_by=tuple(seen),
                    sentence=f"{name} failed {percent:.0f} % of the time in the last {REMEMBERED_S / 60:.0f} min, "
                    f"seen by {len(seen)} of {len(self.fleet.vantages)} vantages",
                    evidence=tuple(one.failed_probe for one in seen.values() if one.failed_probe),
                    ending=ending,
                )

    def failed_s(self, log: VantageLog, window_s: float = REMEMBERED_S) -> float:
        return min(window_s, self._count(log.failed_at, window_s) * self.fleet.timing.interval_s)

    def _count(self, times: tuple[float, ...], window_s: float) -> int:
        return len(times) - bisect(times, max(self.since_mono, self.now_mono - window_s))

    def _witnesses(self, cluster: ClusterName, share: float, ease: float) -> dict[VantageName, VantageLog]:
        logs = self.logs[cluster]
        found = {
            name: log
            for name, log in sorted(logs.items())
            if self.failed_s(log) >= share * REMEMBERED_S
            and self._count(log.relapsed_at, REMEMBERED_S) >= RELAPSES_MIN
            and self._failed_elsewhere_s(cluster, name) * ease < self.failed_s(log) * OTHER_REGIONS_RATIO_MAX
        }
        if len(found) < self.fleet.quorum or any(
            self.failed_s(log, window_s) < HEALTHY_FAILURE_SHARE * ease * window_s
            for log in logs.values()
            for window_s in (min(REMEMBERED_S, self.now_mono - log.began_mono), RECENT_WINDOW_S)
        ):
            return {}
        return found

    def _failed_elsewhere_s(self, cluster: ClusterName, vantage: VantageName) -> float:
        region_of = self.fleet.region_of
        others = (logs for at, logs in self.logs.items() if region_of[at] != region_of[cluster])
        return max((self.failed_s(logs[vantage]) for logs in others if vantage in logs), default=0.0)
