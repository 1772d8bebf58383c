"""Estimates whether the other clusters can carry a dead address's clients until their new pods are ready.

Clients follow a DNS change evenly over the TTL, and no undo recalls an answer that is cached. So by the time an overload shows,
it is too late to end it at once. If pods start slowly, the address therefore leaves only shortly before they are due.
"""

from collections.abc import Iterator

from failover.planner.clients.floor import keeps_floor
from failover.planner.clients.ready_threshold import REPLICA_WAIT_S
from failover.planner.suspensions.situation import AddressPlace, AddressSituation, WorkloadSupply

ASSUMED_UTILISATION, UTILISATION_MAX = 0.8, 0.96
"""The first applies to a replica under its usual load, where no autoscaler measures it."""
ROUNDING = 1.1
"""Shares of clients and of replicas differ this much because replicas come whole."""
QUICK_START_S = 10.0
"""Pods that start within this time are not waited for."""


def relative_load(workload: WorkloadSupply, place: AddressPlace, clients: float) -> float:
    """The load of each ready replica with this share of the clients, as a multiple of the usual one."""
    needed = clients * workload.demand
    if place.usual_clients and (baseline := workload.baseline.get(place.cluster)):
        needed = min(needed, baseline * clients / place.usual_clients)
    ready = workload.ready(place.cluster)
    return needed / ready if ready else float("inf") if needed else 0.0


def highest_load(situation: AddressSituation, place: AddressPlace, clients: float) -> float:
    """The highest `relative_load` among the workloads that were read there."""
    known = (one for one in situation.workloads if place.cluster in one.states)
    return max((relative_load(one, place, clients) for one in known), default=0.0)


def has_taken_over(place: AddressPlace) -> bool:
    return place.clients > ROUNDING * place.usual_clients


def is_overloaded(situation: AddressSituation, place: AddressPlace) -> bool:
    """Whether the place has other clusters' clients, and too few replicas for them."""
    return has_taken_over(place) and any(
        one.ready(place.cluster) and relative_load(one, place, place.clients) > ROUNDING
        for one in situation.workloads
    )


def short_workloads(situation: AddressSituation, place: AddressPlace) -> list[WorkloadSupply]:
    """The workloads whose replacement replicas are not all ready in the other clusters."""
    others = situation.others(place)
    return [
        one
        for one in situation.workloads
        if one.replaced and sum(one.ready(other.cluster) for other in others) < one.demand
    ]


def pod_start_s(workload: WorkloadSupply) -> float | None:
    """The quickest cluster counts, because a pod that lost its readiness for a while looks like a slow start."""
    known = (one.longest_start_s for one in workload.states.values())
    return min((one for one in known if one is not None), default=None)


def head_start_s(situation: AddressSituation, place: AddressPlace) -> float:
    """How long after the request for new pods the address may leave."""
    waits = (wait for one in short_workloads(situation, place) for wait in _waits_s(situation, place, one))
    return min(REPLICA_WAIT_S, max((0.0, *waits)))


def _waits_s(situation: AddressSituation, place: AddressPlace, workload: WorkloadSupply) -> Iterator[float]:
    others, start_s = situation.others(place), pod_start_s(workload)
    if start_s is not None and start_s <= QUICK_START_S:
        return
    ready = sum(workload.ready(one.cluster) for one in others)
    if keeps_floor(ready=ready, demand=workload.demand, floor=situation.application.floor):
        return
    staying = sum(one.clients for one in others)
    for other in (one for one in others if workload.ready(one.cluster)):
        autoscaler = workload.states[other.cluster].autoscaler
        used = autoscaler.utilisation if autoscaler else None
        if used is None:
            if start_s is None:
                continue
            used = ASSUMED_UTILISATION * relative_load(workload, other, other.clients)
        if (peak := used / staying) > max(used, UTILISATION_MAX):
            bearable = max(0.0, UTILISATION_MAX - used) / (peak - used)
            yield (start_s or REPLICA_WAIT_S) - bearable * situation.ttl_s
