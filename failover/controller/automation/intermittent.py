"""Finds flapping regions, whose traffic should move although no single failure lasts long enough to be confirmed."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from failover.model.ids import ClusterName, RegionName
from failover.model.policy import Fleet
from failover.model.verdict import IntermittentFailure, Judgement

RECONSIDER_S = 10.0
"""The interval between decisions on a flapping region, which may flap for hours after its traffic has moved."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FailingRegion:
    """A region's intermittently failing clusters. `percent`: their lowest request failure rate, rounded down to tens."""

    region: RegionName
    clusters: tuple[ClusterName, ...]
    percent: int


def failing_regions(
    judgement: Judgement, fleet: Fleet, handled: Collection[RegionName]
) -> Iterator[FailingRegion]:
    """Regions with an intermittent failure, without those whose outage is `handled` already."""
    found: dict[RegionName, list[IntermittentFailure]] = {}
    for item in judgement.intermittent:
        found.setdefault(fleet.cluster(item.cluster).region, []).append(item)
    for region, items in found.items():
        if region not in handled:
            yield FailingRegion(
                region=region,
                clusters=tuple(sorted(item.cluster for item in items)),
                percent=min(90, *(int(item.percent) // 10 * 10 for item in items)),
            )


def fails_now(judgement: Judgement, fleet: Fleet, clusters: Sequence[ClusterName], now_mono: float) -> bool:
    """Whether a quorum saw each cluster fail within the evidence age limit. A cluster that just recovered keeps its traffic."""
    since = now_mono - fleet.timing.evidence_max_age_s
    found = [judgement.intermittent_at(name) for name in clusters]
    return all(
        item is not None and not item.ending and len(item.seen_since(since)) >= fleet.quorum for item in found
    )
