"""Translates the results of each collector into `FailureEvidence`s, the one form in which readers see them."""

from collections.abc import Iterator

from failover.health.service.suspension import SuspensionRule
from failover.model.checks import CheckFinding
from failover.model.service import FailureCause, FailureEvidence, ServiceState, Strength
from failover.model.values import replace, value_type
from failover.model.verdict import IntermittentFailure, Verdict, Vote


@value_type
class PlaceEvidence:
    """Everything that is known about one application in one cluster."""

    check: CheckFinding
    expected: bool
    """The cluster is in DNS, or has ready replicas."""
    has_clients: bool
    cluster_verdict: Verdict | None = None
    verdict: Verdict | None = None
    traffic: CheckFinding | None = None
    through_dns: CheckFinding | None = None
    """Failed requests that resolvers have sent here, even if the zone no longer names the cluster."""
    cached: bool = False
    """The cluster has left a DNS record less than its TTL ago."""
    own: CheckFinding | None = None
    """A request that the controller has just sent."""
    empty: bool = False
    """The cluster is in DNS without a ready replica."""
    shortage: tuple[int, int] | None = None
    """The ready and the needed replicas, if too few are ready."""
    flapping: IntermittentFailure | None = None
    rule: SuspensionRule | None = None
    passing_since_mono: float | None = None
    """These two are set only for an application with `traffic: adaptive`."""


def outage_of(verdict: Verdict | None) -> FailureEvidence | None:
    """The failure that a down verdict stands for. That of a cluster is part of the value of each of its applications."""
    if verdict is None or not verdict.kind.no_longer_serves:
        return None
    return FailureEvidence(
        cause=FailureCause.APPLICATION_DOWN if verdict.subject.application else FailureCause.CLUSTER_DOWN,
        strength=Strength.CONFIRMED if verdict.confirmed or verdict.data_confirmed else Strength.QUORUM,
        sentence=f"vantages agree that the {'application' if verdict.subject.application else 'cluster'} is down",
        share=1.0,
        since_mono=verdict.first_failure_mono,
        recent=not any(one.vote is Vote.DOWN and one.successes for one in verdict.data.votes),
        dead=True,
        observations=verdict.evidence,
    )


def failures_in(seen: PlaceEvidence) -> Iterator[FailureEvidence]:
    """Yields the failures, beginning with the one that best explains the others."""
    passes_now = seen.own is not None and seen.own.state is ServiceState.SERVING
    check, rule = seen.check, seen.rule
    lost, down = outage_of(seen.cluster_verdict), outage_of(seen.verdict)
    if rule is not None:
        lost, down = (
            rule.outage(FailureCause.CLUSTER_DOWN, lost),
            rule.outage(FailureCause.APPLICATION_DOWN, down),
        )
    if lost:
        yield replace(lost, passes_now=True) if passes_now else lost
    if down:
        detail = f": {check.sentence}" if check.state is ServiceState.FAILING else ""
        yield replace(down, sentence=down.sentence + detail, error=check.error, passes_now=passes_now)
    if seen.empty:
        yield FailureEvidence(
            cause=FailureCause.NO_REPLICA,
            strength=Strength.MEASURED,
            sentence="DNS sends clients to this cluster, but no replica is ready",
            share=1.0,
            passes_now=passes_now,
        )
    if check.state is ServiceState.FAILING:
        # One request that passes does not disprove the vantages, who may see a third of theirs fail.
        found = failed_requests(check, Strength.MEASURED, passes_now=passes_now and not check.partial)
        yield rule.outlier(found) if rule and check.agreed and check.recent else found
    if rule and not (check.agreed and check.recent) and (shared := rule.shared_loss()):
        yield rule.outlier(failed_requests(shared, Strength.MEASURED))
    if seen.traffic is not None and seen.traffic.state is ServiceState.FAILING:
        found = failed_requests(seen.traffic, Strength.MEASURED)
        yield rule.outlier(found) if rule and seen.traffic.agreed and found.recent else found
    if seen.shortage is not None:
        ready, needed = seen.shortage
        yield FailureEvidence(
            cause=FailureCause.TOO_FEW_REPLICAS,
            strength=Strength.INFERRED,
            sentence=f"only {ready} of the {needed} replicas that its clients need are ready",
        )
    if seen.own is not None and seen.own.state is ServiceState.FAILING:
        yield failed_requests(seen.own, Strength.SEEN)


def failed_requests(found: CheckFinding, strength: Strength, *, passes_now: bool = False) -> FailureEvidence:
    return FailureEvidence(
        cause=found.cause or FailureCause.WRONG_ANSWER,
        strength=strength,
        sentence=found.sentence,
        error=found.error,
        share=found.share,
        since_mono=found.since_mono,
        lasting=found.lasting,
        recent=found.recent,
        outlier=found.outlier,
        everywhere=found.everywhere,
        passes_now=passes_now,
    )
