"""Computes the value of one application in each cluster, and of the application as a whole.

Any failure outweighs any pass: if Prometheus counts failed checkouts in `west`, `shop` fails there although its probe passes.
Replica counts are the exception for the status, because they only predict failed requests (`trusting_checks`).
"""

from collections.abc import Collection, Mapping, Sequence

from failover.health.service.evidence import PlaceEvidence, failed_requests, failures_in
from failover.health.service.onset import Onset, continued, faded
from failover.model.ids import ClusterName
from failover.model.service import (
    NEEDS,
    REQUEST_CAUSES,
    VERDICT_CAUSES,
    ApplicationHealth,
    FailureCause,
    FailureEvidence,
    ServiceHealth,
    ServiceReader,
    ServiceState,
    Strength,
)
from failover.model.values import replace

Onsets = Mapping[ClusterName, Onset]
NOT_EXPECTED = "this cluster is not expected to serve the application now"


def assess_place(
    cluster: ClusterName, seen: PlaceEvidence, onsets: Onsets, now: float
) -> tuple[ServiceHealth, Onset | None]:
    """Returns the value of one cluster, and its onset if it fails. `onsets`: those of all the application's clusters."""
    failures, expected = tuple(failures_in(seen)), seen.expected or seen.empty
    shown = [one for one in failures if expected and NEEDS[ServiceReader.STATUS].met_by(one)]
    has_clients = seen.has_clients or seen.empty or seen.shortage is not None
    if not (shown and has_clients) and (late := _failure_through_dns(seen, failures, shown, now)):
        shown, failures, has_clients = [late], (late, *failures), True
    passing = (
        one for one in (seen.own, seen.check, seen.traffic) if one and one.state is ServiceState.SERVING
    )
    best = next(passing, seen.own or seen.check)
    asked = expected or seen.own is not None
    serves = asked and best.state is ServiceState.SERVING
    value = ServiceHealth(
        state=ServiceState.SERVING if serves else ServiceState.UNVERIFIED,
        sentence=best.sentence if asked else NOT_EXPECTED,
        expected=expected,
        has_clients=has_clients,
        check=seen.check.state,
        passed_mono=_passed_mono(seen, now),
        passing_since_mono=None if failures else seen.passing_since_mono,
        flapping=seen.flapping,
        failures=failures,
    )
    if not shown:
        return value, None
    onset = continued(onsets.get(cluster), shown, now, has_clients=has_clients)
    return replace(
        value,
        state=ServiceState.FAILING,
        sentence=shown[0].sentence,
        cause=shown[0].cause,
        error=shown[0].error,
        strength=shown[0].strength,
        share=max((one.share for one in shown if one.share is not None), default=None),
        outlier=any(one.outlier for one in shown),
        since_mono=onset.since,
    ), onset


def _failure_through_dns(
    seen: PlaceEvidence, failures: Sequence[FailureEvidence], shown: Sequence[FailureEvidence], now: float
) -> FailureEvidence | None:
    """How the clients fail that resolvers send here. Within the TTL some do, even if the vantages' resolvers have moved on."""
    lost = [one for one in failures if one.cause in VERDICT_CAUSES]
    cached = seen.cached and not seen.has_clients
    if cached and (known := lost or [one for one in shown if one.cause in REQUEST_CAUSES]):
        return replace(known[0], cause=FailureCause.OLD_ANSWERS, strength=Strength.MEASURED)
    if seen.through_dns is None:
        return None
    found = failed_requests(seen.through_dns, Strength.MEASURED, passes_now=_passed_mono(seen, now) == now)
    return replace(found, cause=FailureCause.OLD_ANSWERS) if lost or cached else found


def _passed_mono(seen: PlaceEvidence, now: float) -> float | None:
    """Prometheus does not count here: its figures may be older than the change that a reader asks about."""
    if seen.own is not None and seen.own.state is ServiceState.SERVING:
        return now
    if seen.check.state is ServiceState.SERVING:
        return seen.check.passed_mono
    return seen.verdict.last_success_mono if seen.verdict and seen.verdict.kind.serves else None


def assess_application(
    evidence: Mapping[ClusterName, PlaceEvidence],
    onsets: Onsets,
    now: float,
    *,
    unchecked: str = "",
    replicas_hidden: bool = False,
) -> tuple[ApplicationHealth, Onsets]:
    """Returns the application's values, and the onsets for the next call. `unchecked`: why it gets no checks, if so."""
    places, after = dict[ClusterName, ServiceHealth](), dict[ClusterName, Onset]()
    for cluster, seen in evidence.items():
        places[cluster], onset = assess_place(cluster, seen, onsets, now)
        if onset is not None:
            after[cluster] = onset
    unseen = {
        cluster: kept
        for cluster, onset in onsets.items()
        if cluster not in after and (kept := faded(onset, now, replicas_hidden=replicas_hidden))
    }
    used = {name: one for name, one in places.items() if one.has_clients and one.expected}
    failing = [name for name, one in places.items() if one.has_clients and one.state is ServiceState.FAILING]
    # Requests through a proxy (cluster "") add nothing once a cluster is known to fail.
    failing = sorted(filter(None, failing), key=lambda name: not evidence[name].has_clients) or failing
    everywhere = bool(failing) and _fail_alike(used)
    state, sentence = _summary(places, failing, everywhere=everywhere, unchecked=unchecked)
    return ApplicationHealth(
        state=state,
        sentence=sentence,
        places=places,
        failing=tuple(failing),
        everywhere=everywhere,
        awaits_evidence=any(_failed_until_data_ended(evidence[name]) for name in used),
    ), after | unseen


def trusting_checks(health: ApplicationHealth, *, unless_in: Collection[str]) -> ApplicationHealth:
    """The values for the status: a cluster whose checks pass serves, however few replicas it has.

    Something that the policy does not count may answer, or fewer replicas may be enough. The evidence stays in `failures`, so
    drills and rollouts still heed it. `unless_in`: clusters with a fault that no check can see.
    """
    served = [
        name for name in health.failing if name not in unless_in and health.places[name].is_seen_to_serve
    ]
    if not served:
        return health
    places = dict(health.places)
    for name in served:
        sentence = f"the check passes, although {places[name].sentence}"
        places[name] = replace(places[name], state=ServiceState.SERVING, sentence=sentence, cause=None)
    failing = tuple(name for name in health.failing if name not in served)
    state, sentence = _summary(places, failing, everywhere=False, unchecked="")
    return replace(health, state=state, sentence=sentence, places=places, failing=failing, everywhere=False)


def _summary(
    places: Mapping[ClusterName, ServiceHealth],
    failing: Sequence[ClusterName],
    *,
    everywhere: bool,
    unchecked: str,
) -> tuple[ServiceState, str]:
    if not failing:
        used = {name: place for name, place in places.items() if place.has_clients and place.expected}
        return _without_failure(used, unchecked)
    where = "in every cluster, " if everywhere else f"in {failing[0]}, " if failing[0] else ""
    return ServiceState.FAILING, where + places[failing[0]].sentence


def _failed_until_data_ended(seen: PlaceEvidence) -> bool:
    found = seen.traffic
    return found is not None and found.state is ServiceState.UNVERIFIED and found.cause is not None


def _fail_alike(used: Mapping[ClusterName, ServiceHealth]) -> bool:
    """Whether several clusters have clients, and all fail for one cause: completely, or to a degree that was compared."""
    causes = {one.cause for one in used.values()}
    if len(used) < 2 or len(causes) > 1 or None in causes:
        return False
    return all(one.share == 1 or one.failures[0].everywhere for one in used.values())


def _without_failure(used: Mapping[ClusterName, ServiceHealth], unchecked: str) -> tuple[ServiceState, str]:
    if not used:
        return ServiceState.UNVERIFIED, unchecked or "no cluster is expected to serve the application now"
    for name, one in used.items():
        if one.state is ServiceState.UNVERIFIED:
            return ServiceState.UNVERIFIED, unchecked or f"in {name}, {one.sentence}"
    checked = all(one.check is ServiceState.SERVING for one in used.values())
    return (
        ServiceState.SERVING,
        f"{'the check passes' if checked else 'requests succeed'} in every cluster that has clients",
    )
