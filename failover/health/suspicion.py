"""Finds "suspect" regions, which may have failed together with the regions known to be down (`victims`).

For example, `east` began to fail at 12:00, and no probe of `west` has succeeded since. Then `west` may be down without a
verdict yet, and automation does not rely on it.
"""

from collections.abc import Collection, Mapping

from failover.model.endpoints import is_reachable
from failover.model.ids import RegionName
from failover.model.policy import Fleet
from failover.model.verdict import Judgement

NEVER = float("-inf")


def suspect_regions(
    judgement: Judgement, fleet: Fleet, victims: Collection[RegionName], first_failure: float | None
) -> tuple[RegionName, ...]:
    """Regions, other than the victims, in which no cluster answered after `first_failure` (monotonic seconds).

    Only data-plane probes from outside the region count. Without a first failure no region is suspect.
    """
    if first_failure is None:
        return ()
    newest = newest_success(judgement, fleet)
    probed = {entry.region for entry in fleet.clusters if is_reachable(entry)}
    return tuple(
        region
        for region in fleet.regions()
        if region in probed and region not in victims and newest.get(region, NEVER) <= first_failure
    )


def newest_success(judgement: Judgement, fleet: Fleet) -> Mapping[RegionName, float]:
    """The newest successful outside probe of each region (monotonic seconds); a region without one is absent."""
    region_of = fleet.region_of
    newest: dict[RegionName, float] = {}
    for verdict in judgement.verdicts:
        region = region_of.get(verdict.subject.cluster)
        if region is None or verdict.subject.application is not None or verdict.last_success_mono is None:
            continue
        newest[region] = max(newest.get(region, NEVER), verdict.last_success_mono)
    return newest
