"""Finds the load of an application's replicas. The first source that is available counts:

1. An overload within the last hour, for which a dead address had to return.
2. Prometheus's request rates, with the policy's `requestsPerReplica`.
3. The policy's `utilisation`.
4. The CPU that autoscalers measure.
5. `ASSUMED_UTILISATION`.

A count that has failed in the last days outranks the last three, if it shows a higher load.
"""

from collections.abc import Callable, Collection, Mapping
from fractions import Fraction

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.overloads import FailedCount
from failover.model.policy import Application, WorkloadRef
from failover.model.service import ApplicationPlace
from failover.model.suspensions import RELAPSE_WINDOW_S, AddressReason, Suspension, Suspensions
from failover.model.time import Now
from failover.model.traffic import StatedLoad
from failover.model.values import replace, value_type
from failover.planner.clients.replica_load import AFTER_OVERLOAD, LoadSource, ReplicaLoad
from failover.planner.records.clients import Clients

CPU_UTILISATION_MIN = Fraction(1, 2)
"""An idle CPU proves capacity for at most double the usual load, because memory or connections may run out first."""
READING_LAG_S = 60.0
"""Rates and CPU readings are averages over about this long."""
UNSTATED = StatedLoad()


@value_type
class WorkloadFacts:
    demand: int
    baseline: Mapping[ClusterName, int]
    states: Mapping[ClusterName, WorkloadState]
    failed: Collection[FailedCount] = ()


def replica_loads(
    application: Application,
    clients: Clients,
    workloads: Mapping[WorkloadRef, WorkloadFacts],
    *,
    fails: Callable[[ClusterName], bool],
    requests_per_s: Mapping[ApplicationPlace, float],
    suspensions: Suspensions,
    now: Now,
) -> dict[WorkloadRef, ReplicaLoad]:
    """The load of each workload. `requestsPerReplica` describes the one with the most replicas."""
    places = [(application.name, cluster) for cluster in application.clusters]
    suspended = [suspensions[place] for place in places if place in suspensions]
    if not workloads or any(_was_undone_for_overload(suspension, now) for suspension in suspended):
        return dict.fromkeys(workloads, AFTER_OVERLOAD)

    def for_all_clients(
        readings: Mapping[ClusterName, float], baseline: Mapping[ClusterName, int]
    ) -> float | None:
        """Extrapolates: if clusters with two thirds of the clients get 200 requests a second, all clients send 300.

        Failing clusters do not count, because they may get no requests, or burn CPU on errors.
        """
        counted = [cluster for cluster in readings if not fails(cluster)]
        if not counted:
            return None
        # While clients still follow a suspension, the readings are those of the usual shares, or above.
        moving = _are_clients_moving(clients, suspended, now)
        shares = clients.baseline_shares(baseline) if moving else clients.observed.shares(baseline)
        share = sum(shares.get(cluster, 0) for cluster in counted)
        return sum(readings[cluster] for cluster in counted) / float(share) if share else None

    stated = application.load
    collapses = None if stated == UNSTATED else stated.collapses
    largest = max(workloads.values(), key=lambda workload: workload.demand)
    rates = {place[1]: requests_per_s[place] for place in places if place in requests_per_s}
    if stated.requests_per_replica and largest.demand and (rate := for_all_clients(rates, largest.baseline)):
        utilisation = _in_percents(rate / stated.requests_per_replica / largest.demand)
        load = ReplicaLoad(utilisation=utilisation, source=LoadSource.REQUESTS, collapses=collapses)
        return dict.fromkeys(workloads, load)
    if stated.utilisation:
        utilisation = Fraction(stated.utilisation).limit_denominator(1000)
        load = ReplicaLoad(utilisation=utilisation, source=LoadSource.POLICY, collapses=collapses)
        return {ref: _by_failed_counts(load, workload) for ref, workload in workloads.items()}

    loads = dict.fromkeys(workloads, ReplicaLoad(collapses=collapses))
    for ref, workload in workloads.items():
        busy_replicas = {
            cluster: state.autoscaler.utilisation * state.ready
            for cluster, state in workload.states.items()
            if state.autoscaler is not None and state.autoscaler.utilisation is not None
        }
        if workload.demand and (busy := for_all_clients(busy_replicas, workload.baseline)) is not None:
            # Pods may use more CPU than they request, so a reading above 100 % does not say that they fail.
            utilisation = min(Fraction(1), max(CPU_UTILISATION_MIN, _in_percents(busy / workload.demand)))
            loads[ref] = ReplicaLoad(
                utilisation=utilisation, source=LoadSource.AUTOSCALER, collapses=collapses
            )
    return {ref: _by_failed_counts(loads[ref], workload) for ref, workload in workloads.items()}


def _by_failed_counts(load: ReplicaLoad, workload: WorkloadFacts) -> ReplicaLoad:
    """If 4 replicas failed under half of the clients of a demand of 12, those need at least 5: a utilisation of 5/6."""
    for failed in workload.failed:
        if not workload.demand:
            break
        least = min(Fraction(1), _in_percents((failed.replicas + 1) / (failed.share * workload.demand)))
        if least > load.utilisation:
            load = replace(load, utilisation=least, source=LoadSource.FAILED_COUNT)
    return load


def _in_percents(utilisation: float) -> Fraction:
    """Whole percents keep a plan the same while a reading wavers."""
    return Fraction(max(1, round(100 * utilisation)), 100)


def _was_undone_for_overload(suspension: Suspension, now: Now) -> bool:
    return (
        suspension.cause is AddressReason.DEAD
        and suspension.undone_at is not None
        and (now.wall - suspension.undone_at).total_seconds() < RELAPSE_WINDOW_S
    )


def _are_clients_moving(clients: Clients, suspended: Collection[Suspension], now: Now) -> bool:
    return any(
        (now.wall - suspension.since).total_seconds() < clients.ttl_s + READING_LAG_S
        for suspension in suspended
    )
