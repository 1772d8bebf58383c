"""Judges each address by itself. For example, the IPv6 address of `east` is dead, while its IPv4 address keeps the cluster up.

An address is dead once a quorum of outside vantages has seen it fail `fall` times in a row, and none reaches it. If fewer vantages
can probe it, as is common with IPv6, two are enough. It stays dead until it has passed `rise` times, so missing results change nothing.
"""

from collections.abc import Iterable, Iterator, Mapping

from msgspec import structs

from failover.health.series import Series
from failover.health.state import HealthState
from failover.model.endpoints import address_of, endpoint_subject
from failover.model.ids import Subject, VantageName
from failover.model.observation import Outcome, Received, Signal
from failover.model.policy import Policy
from failover.model.time import Now
from failover.model.timing import Timing
from failover.model.verdict import DeadAddress, Vote

WITNESSES_MIN = 2


def update_dead_addresses(
    state: HealthState, policy: Policy, received: Iterable[Received], now: Now
) -> HealthState:
    """Judges the addresses that are dead, and those that have just failed."""
    if not (failed := list(_just_failed(received))) and not state.dead_addresses:
        return state
    known = {(one.subject, one.address): one for one in state.dead_addresses}
    dead = []
    for subject, address in dict.fromkeys((*known, *failed)):
        if state.layout is None or (*subject.key, Signal.DATA_PLANE.value) not in state.layout.definitions:
            continue
        votes = list(_votes(state, policy, subject, address, now))
        ups, downs = votes.count(Vote.UP), votes.count(Vote.DOWN)
        if before := known.get((subject, address)):
            if 2 * ups <= len(votes):
                dead.append(before)
        elif not ups and downs >= min(policy.fleet.quorum, max(WITNESSES_MIN, len(votes))):
            missing = any(one.latest and one.latest.no_such_name for one in _series(state, subject).values())
            dead.append(DeadAddress(subject=subject, address=address, since=now.wall, no_such_name=missing))
    return structs.replace(state, dead_addresses=tuple(dead)) if dead or known else state


def _just_failed(received: Iterable[Received]) -> Iterator[tuple[Subject, str]]:
    for item in received:
        one = item.observation
        for address in one.failed_addresses:
            yield one.subject, address
        if not one.outcome.is_success and (address := address_of(one.subject)):
            yield one.subject, address


def _series(state: HealthState, subject: Subject) -> Mapping[VantageName, Series]:
    return state.series.get((*subject.key, Signal.DATA_PLANE.value), {})


def _votes(state: HealthState, policy: Policy, subject: Subject, address: str, now: Now) -> Iterator[Vote]:
    """The vote of each outside vantage that can tell this address from the rest of its cluster."""
    timing = policy.fleet.timing
    for seat in state.seats[policy.fleet.region_of[subject.cluster]]:
        series = _series(state, subject).get(seat.vantage)
        if not seat.outside or seat.abstains or series is None or not series.fresh(now.mono, timing):
            continue
        if address != address_of(subject):
            yield from _vote_among_others(series, address, timing)
        elif _has_a_way_in(state, policy, seat.vantage, subject):
            cluster = _series(state, Subject(cluster=subject.cluster)).get(seat.vantage)
            yield Vote.UNKNOWN if cluster is not None and cluster.failures else series.vote(now.mono, timing)


def _vote_among_others(series: Series, address: str, timing: Timing) -> Iterator[Vote]:
    """The vote on one of several addresses that one probe asks. An older vantage does not say which of them failed, and has none."""
    latest = series.latest
    if (
        latest is None
        or address in latest.unjudged_addresses
        or (latest.partly and not latest.failed_addresses)
    ):
        return
    streak = series.addresses.get(address)
    if latest.outcome is not Outcome.OK:
        yield Vote.UNKNOWN
    elif streak is None:
        yield Vote.UP
    else:
        yield Vote.DOWN if streak.failures >= timing.fall and not streak.successes else Vote.UNKNOWN


def _has_a_way_in(state: HealthState, policy: Policy, vantage: VantageName, subject: Subject) -> bool:
    """Whether the vantage has ever reached an endpoint of a DNS name that this probe judges.

    An internal ingress may admit no vantage, or admit them only on another application's port.
    """
    fleet, address = policy.fleet, address_of(subject)
    peers = (
        _series(state, endpoint_subject(application, fleet.cluster(cluster), other)).get(vantage)
        for application in policy.applications
        if endpoint_subject(application, fleet.cluster(subject.cluster), address) == subject
        for name in application.dns
        if any(address in way.probed for _, way in name.endpoints)
        for cluster, way in name.endpoints
        if cluster in fleet.region_of
        for other in way.probed
    )
    return any(one is not None and one.last_success is not None for one in peers)
