"""Freezes all automation when more regions begin to fail at once than the policy allows (I6).

Simultaneous failures suggest a fault in the monitoring. Regions that fail one after another do not start a freeze, nor do
regions that traffic has already left. Only failures that a vantage has seen count: missing data is no evidence (I1). A region
that loses only some requests does not count either, or it would keep a dead one in DNS.
"""

from collections.abc import Collection, Iterable, Mapping
from math import inf

from msgspec import structs

from failover.health.state import HealthState
from failover.health.suspicion import suspect_regions
from failover.model.ids import ClusterName, RegionName
from failover.model.policy import Policy
from failover.model.time import Now
from failover.model.values import replace, value_type
from failover.model.verdict import Freeze, Judgement, Verdict, VerdictKind, Vote


@value_type
class WrongRegion:
    """A region that appears to be failing. `began`: the first failures of its clusters (monotonic seconds); empty while its
    vantages still vote down but have begun to succeed again.
    """

    reason: str
    began: tuple[float, ...]


def failing_regions(
    judgement: Judgement,
    policy: Policy,
    up_votes: Mapping[ClusterName, int],
    answered: Mapping[ClusterName, float],
) -> dict[RegionName, WrongRegion]:
    """The regions that appear to be failing, each with the reason. A region counts once, however many of its clusters fail.

    `up_votes`: fresh "up" votes for each cluster; an UNKNOWN cluster with such a vote does not count.
    `answered`: when any request from outside last passed in each cluster.
    """
    region_of = policy.fleet.region_of
    found: dict[RegionName, WrongRegion] = {}
    victims: dict[RegionName, list[Verdict]] = {}
    for verdict in judgement.verdicts:
        cluster = verdict.subject.cluster
        region = region_of.get(cluster)
        if region is None or verdict.subject.application is not None:
            continue
        if verdict.kind.no_longer_serves:
            found[region] = _add_failing_cluster(found.get(region), verdict, f"{cluster} is {verdict.kind}")
            if verdict.confirmed:
                victims.setdefault(region, []).append(verdict)
        elif (
            verdict.kind is VerdictKind.UNKNOWN
            and not up_votes.get(cluster)
            and _fails_wholly(verdict, answered)
        ):
            reason = f"probes of {cluster} fail, but too few vantages report for a verdict"
            found[region] = _add_failing_cluster(found.get(region), verdict, reason)
    suspects = _suspects(judgement, policy, victims) if victims else {}
    for verdict in judgement.verdicts if suspects else ():
        region = region_of.get(verdict.subject.cluster)
        if region in suspects and verdict.subject.application is None and _seen_to_fail(verdict):
            reason = f"no probe of this region has succeeded since {suspects[region]} failed"
            found[region] = _add_failing_cluster(found.get(region), verdict, reason)
    return found


def _seen_to_fail(verdict: Verdict) -> bool:
    return verdict.first_failure_mono is not None


def _fails_wholly(verdict: Verdict, answered: Mapping[ClusterName, float]) -> bool:
    first = verdict.first_failure_mono
    return (
        first is not None
        and any(one.vote is Vote.DOWN for one in verdict.data.votes)
        and answered.get(verdict.subject.cluster, -inf) <= first
    )


def _add_failing_cluster(region: WrongRegion | None, verdict: Verdict, reason: str) -> WrongRegion:
    """The region with one more failing cluster. Keeps the first reason."""
    first = () if verdict.first_failure_mono is None else (verdict.first_failure_mono,)
    if region is None:
        return WrongRegion(reason=reason, began=first)
    return replace(region, began=(*region.began, *first))


def _suspects(
    judgement: Judgement, policy: Policy, victims: Mapping[RegionName, list[Verdict]]
) -> dict[RegionName, RegionName]:
    """Finds regions where no probe has succeeded since one of the confirmed outages (`victims`) began. Maps each to the region of
    that outage.
    """
    found: dict[RegionName, RegionName] = {}
    for victim, verdicts in victims.items():
        firsts = [item.first_failure_mono for item in verdicts if item.first_failure_mono is not None]
        for region in suspect_regions(judgement, policy.fleet, tuple(victims), min(firsts, default=None)):
            found.setdefault(region, victim)
    return found


def failed_at_once(wrong: Mapping[RegionName, WrongRegion], apart_s: float) -> frozenset[RegionName]:
    """The largest group of regions that failed at once: each began to fail less than `apart_s` after the previous one.

    A region without a first failure may have failed at any time, so it always counts.
    """
    undated = frozenset(region for region, item in wrong.items() if not item.began)
    most, group, last = frozenset[RegionName](), frozenset[RegionName](), float("-inf")
    for at, region in sorted((at, region) for region, item in wrong.items() for at in item.began):
        group = group | {region} if at - last < apart_s else frozenset({region})
        most, last = max(most, group, key=len), at
    return most | undated


def note_recovered_regions(
    state: HealthState, judgement: Judgement, policy: Policy, moved_away: Collection[RegionName]
) -> HealthState:
    """Notes which of the regions that were moved away from have been healthy since: they count again when they fail."""
    if state.returned == frozenset(moved_away):
        return state
    returned = frozenset(moved_away) & (state.returned | _healthy_regions(judgement, policy))
    return state if returned == state.returned else structs.replace(state, returned=returned)


def _healthy_regions(judgement: Judgement, policy: Policy) -> frozenset[RegionName]:
    """Regions of which every cluster serves and is not held down."""
    region_of = policy.fleet.region_of
    clusters: Iterable[Verdict] = [item for item in judgement.verdicts if item.subject.application is None]
    lost = {
        region_of.get(item.subject.cluster)
        for item in clusters
        if not item.serves or item.hold_down_until is not None
    }
    return frozenset(policy.fleet.regions()) - lost


def _recovering_regions(
    state: HealthState, judgement: Judgement, policy: Policy, up_votes: Mapping[ClusterName, int], now: Now
) -> dict[RegionName, WrongRegion]:
    """The regions of the freeze that answer again, but not yet long enough for an "up" vote. A lossy one may never get it."""
    frozen, found = state.freeze.regions if state.freeze else (), dict[RegionName, WrongRegion]()
    for verdict in judgement.verdicts if frozen else ():
        cluster, last = verdict.subject.cluster, verdict.last_success_mono
        region = policy.fleet.region_of.get(cluster)
        answers = last is not None and now.mono - last <= policy.fleet.timing.evidence_max_age_s
        undecided = verdict.kind is VerdictKind.UNKNOWN and verdict.subject.application is None
        if any(one.missed or one.going_on for one in state.judged[verdict.subject].data.sights):
            continue
        if region is not None and region in frozen and answers and undecided and not up_votes.get(cluster):
            found[region] = WrongRegion(
                reason=f"cluster {cluster} answers probes again, but not yet for long enough to count as up",
                began=(),
            )
    return found


def update_freeze(
    state: HealthState,
    judgement: Judgement,
    policy: Policy,
    up_votes: Mapping[ClusterName, int],
    now: Now,
    moved_away: Collection[RegionName],
    answered: Mapping[ClusterName, float],
) -> HealthState:
    """Freezes above the limit, and unfreezes after `evidence_max_age_s` at or below it. Does nothing during warm-up.

    Only regions that began to fail at once start a freeze. During a freeze, every region that appears to be failing counts.
    `moved_away`: regions that runs have moved away from; they count only if they have been healthy since.
    """
    state = note_recovered_regions(state, judgement, policy, moved_away)
    if state.warm_cause is not None:
        return state if state.calm_since_mono is None else structs.replace(state, calm_since_mono=None)
    if state.freeze is None and all(verdict.kind.serves for verdict in judgement.verdicts):
        return state
    known = frozenset(moved_away) - state.returned
    found = _recovering_regions(state, judgement, policy, up_votes, now) | failing_regions(
        judgement, policy, up_votes, answered
    )
    wrong = {region: item for region, item in found.items() if region not in known}
    at_once = frozenset(wrong)
    limit = policy.correlated_limit
    if state.freeze is None and len(wrong) > limit:
        at_once = failed_at_once(wrong, policy.fleet.timing.evidence_max_age_s)
    if len(at_once) > limit:
        regions = tuple(sorted(at_once))
        grounds = "; ".join(f"{region} ({wrong[region].reason})" for region in regions)
        sentence = f"{len(regions)} regions appear to be failing at once, and the policy's `correlatedLimit` is {limit}: {grounds}"
        since = state.freeze.since if state.freeze else now.wall
        freeze = Freeze(since=since, regions=regions, sentence=sentence)
        return structs.replace(state, freeze=freeze, calm_since_mono=None)
    if state.freeze is None:
        return state
    if state.calm_since_mono is None:
        return structs.replace(state, calm_since_mono=now.mono)
    if now.mono - state.calm_since_mono < policy.fleet.timing.evidence_max_age_s:
        return state
    return structs.replace(state, freeze=None, calm_since_mono=None)
