"""One clock for each application says for how long its clients have failed, in whichever cluster and for whichever cause.

If `east` is down for 40 s and `west` is then overloaded, `shop` pages 20 s later. Clients that only a DNS cache sends to a
failing cluster do not keep the clock running, because nobody can help them.
"""

from collections.abc import Mapping

from failover.health.checks.series import PAGE_AFTER_S
from failover.health.service.onset import GAP_S, RELEARN_S, Onset
from failover.model.ids import ClusterName
from failover.model.service import (
    NEEDS,
    ApplicationHealth,
    FailureCause,
    FailureEvidence,
    ServiceHealth,
    ServiceReader,
    Strength,
)
from failover.model.values import replace, value_type

BACKDATED_MAX_S = 20.0
"""How much of the wait for a page may precede the finding. The first failed request may have been a stray one."""
BACKDATED_MIN_S = 3.0
"""Leaves time to deliver the page within a minute of the finding."""
EMPTY_MIN_S = 20.0
"""Clusters are read at different moments, so a change to all of them can make one look empty for a while."""


@value_type
class FailureClock:
    """Times are monotonic seconds."""

    since: float
    due_at: float
    possible_at: float
    """The last time at which clients failed, or at which that could not be ruled out."""
    rang: bool = False
    """The failure has lasted long enough to page."""
    lasting: frozenset[ClusterName] = frozenset()
    paging: frozenset[ClusterName] = frozenset()
    """The clusters whose value is `lasting`, and those whose value `pages`."""
    outages: frozenset[ClusterName] = frozenset()
    """The clusters that have had an unconfirmed outage since the start."""


def resumed(own: FailureClock | None, since: float, due_at: float, now: float, *, rang: bool) -> FailureClock:
    """Continues the last leader's clock. It stops unless this controller sees clients fail soon."""
    own = own or FailureClock(since=since, due_at=due_at, possible_at=now)
    return replace(
        own, since=since, due_at=min(due_at, own.due_at), possible_at=now + RELEARN_S, rang=rang or own.rang
    )


def advanced(
    clock: FailureClock | None, health: ApplicationHealth, onsets: Mapping[ClusterName, Onset], now: float
) -> FailureClock | None:
    """The clock after this assessment; None while clients are served."""
    hurt = {name: health.places[name] for name in health.failing if not onsets[name].moved}
    if clock is not None and hurt and all(onsets[name].since - clock.possible_at > GAP_S for name in hurt):
        # The pause may have ended between two assessments.
        clock = None
    if clock is None:
        if not hurt:
            return None
        since = min(onsets[name].since for name in hurt)
        counted_from = min(max(since, now - BACKDATED_MAX_S), now - BACKDATED_MIN_S)
        clock = FailureClock(since=since, due_at=counted_from + PAGE_AFTER_S, possible_at=now)
    possible = (one.possible_at for one in onsets.values() if one.had_clients and not one.moved)
    possible_at = max((clock.possible_at, *possible))
    if now - possible_at > GAP_S:
        return None
    lasting = frozenset(
        name
        for name, place in hurt.items()
        if name in clock.lasting or any(_has_lasted(one, onsets[name], clock, now) for one in place.failures)
    )
    return replace(
        clock,
        possible_at=possible_at,
        rang=clock.rang or bool(lasting),
        lasting=lasting,
        paging=frozenset(name for name in lasting if _pages(hurt[name], paged=name in clock.paging)),
        outages=clock.outages.union(
            name
            for name, place in hurt.items()
            if place.cause is FailureCause.CLUSTER_DOWN and place.strength is Strength.QUORUM
        ),
    )


def _has_lasted(failure: FailureEvidence, onset: Onset, clock: FailureClock, now: float) -> bool:
    """A rate from Prometheus shows errors long after their end, so time alone proves nothing about it."""
    if failure.cause is FailureCause.NO_REPLICA and now - onset.since < EMPTY_MIN_S:
        return False
    due = now >= clock.due_at and failure.cause is not FailureCause.TRAFFIC
    return failure.recent and (due or clock.rang or failure.lasting)


def _pages(place: ServiceHealth, *, paged: bool) -> bool:
    """Whether a lasting failure pages as `clients-fail`. Lost and empty clusters have conditions of their own."""
    if place.strength is Strength.QUORUM:
        return paged or place.cause is FailureCause.APPLICATION_DOWN
    return place.cause in NEEDS[ServiceReader.PAGE].causes


def timed(health: ApplicationHealth, clock: FailureClock | None, now: float) -> ApplicationHealth:
    """Marks the failures that have lasted."""
    if clock is None:
        return health
    marked = {
        name: replace(health.places[name], lasting=True, pages=name in clock.paging) for name in clock.lasting
    }
    unseen = clock.rang and not health.failing and now <= clock.possible_at
    return replace(
        health, places={**health.places, **marked}, awaits_evidence=health.awaits_evidence or unseen
    )
