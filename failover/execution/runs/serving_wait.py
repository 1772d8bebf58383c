"""Decides whether a version that has rolled out in a cluster serves there, so that its deploy may continue."""

from enum import IntEnum, auto

from failover.model.service import CHECK_CAUSES, ServiceHealth, ServiceReader, ServiceState, Strength
from failover.model.values import value_type

GIVE_UP_AFTER_S = 60.0
"""How long a check may fail before a run gives up. An ingress or a cloud load balancer needs time to pick up new endpoints."""
STRAY_S = 15.0
"""Failed requests of the controller alone restart a soak only after this long."""


class Proof(IntEnum):
    """From best to worst."""

    SERVES = auto()
    UNVERIFIABLE = auto()
    """No request can show whether it serves. The deploy continues, and says so."""
    AWAITED = auto()
    FAILS = auto()
    HOPELESS = auto()
    """Clients keep failing. The deploy ends, so that the application is free for a rollback or a failover."""


@value_type
class ServingTrial:
    """One version in one cluster. Times are monotonic seconds."""

    rolled_out_at: float
    asked: bool
    """The controller has had the result of its own request since then."""
    refused_since: float | None
    """Since when all its requests have failed."""
    suspended: bool = False
    """The cluster's address is suspended."""
    lost_clients: bool = False
    """That suspension began with this version. Without clients, a pass does not clear it."""


def proof_of(value: ServiceHealth, trial: ServingTrial, now: float) -> Proof:
    """Only a pass after the rollout counts, because earlier ones came from the old version."""
    failure = value.failure_for(ServiceReader.ROLLOUT)
    measured = failure is not None and failure.strength > Strength.SEEN
    refused_s = 0.0 if trial.refused_since is None else now - trial.refused_since
    if trial.lost_clients and failure is None:
        return Proof.FAILS
    # The vantages' passes also outweigh a controller that cannot reach the cluster.
    if not measured and trial.asked and value.has_passed_since(trial.refused_since or trial.rolled_out_at):
        return Proof.SERVES
    if not measured and value.check is ServiceState.SERVING:
        return Proof.AWAITED  # the vantages will soon check again
    if failure is None:
        return Proof.UNVERIFIABLE if trial.asked else Proof.AWAITED
    if (value.has_clients or trial.suspended) and max(
        refused_s, _checks_failed_s(value, trial, now)
    ) >= GIVE_UP_AFTER_S:
        return Proof.HOPELESS
    return Proof.FAILS if measured or refused_s >= STRAY_S else Proof.AWAITED


def _checks_failed_s(value: ServiceHealth, trial: ServingTrial, now: float) -> float:
    """For how long since the rollout the vantages have seen too many requests fail; 0 if none has failed lately.

    Prometheus does not count, because a rate shows the old version's errors for minutes.
    """
    starts = (
        max(one.since_mono, trial.rolled_out_at)
        for one in value.failures
        if one.cause in CHECK_CAUSES and one.recent and one.since_mono is not None
    )
    return now - min(starts, default=now)
