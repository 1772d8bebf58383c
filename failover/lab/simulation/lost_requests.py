"""Measures what clients lose in a simulated fleet: the share of each application's requests that fail, each second.

It reads the true state only. Clients spread over the addresses that their resolvers hold. A request fails where the
address's cluster does not serve the application, or has too few ready replicas for the clients that come.
"""

from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass

from failover.model.ids import ClusterName

from .fleet import APEX, MAIN_WORKLOADS, TTL_S, ZONE
from .true_state import TrueState

RequestShares = Mapping[ClusterName | None, float]
"""By cluster, the share of an application's clients that go there. None: they get no address, or a foreign one."""

UNRESOLVED: RequestShares = {None: 1.0}


@dataclass(frozen=True, slots=True)
class LostSecond:
    """The share of requests that failed in one second, by application.

    `least`: the same, had an operator acted who knows the truth (`ideal_operator.py`).
    """

    at: float
    lost: Mapping[str, float]
    least: Mapping[str, float]


class Resolvers[Target]:
    """The clients' DNS caches for one application. Each answer is kept for its TTL, and refreshes are spread evenly over that
    time.
    """

    def __init__(self, ttl_s: int = TTL_S) -> None:
        self._ttl_s = ttl_s
        self._answers: deque[Mapping[Target, float]] = deque(maxlen=ttl_s)

    def ask(self, answer: Mapping[Target, float]) -> Mapping[Target, float]:
        """Add the answer that name servers give now. Returns where clients go."""
        self._answers.extend([answer] * (1 if self._answers else self._ttl_s))
        if all(held is answer or held == answer for held in self._answers):
            return answer
        found: dict[Target, float] = {}
        for held in self._answers:
            for cluster, share in held.items():
                found[cluster] = found.get(cluster, 0.0) + share / len(self._answers)
        return found


def answered_shares(world: TrueState, application: str) -> RequestShares:
    """Where the name servers send an application's clients now, averaged over the servers that answer.

    This includes the provider's own health checks, which divert clients from the routing record of a dead cluster.
    """
    zone = world.zones[ZONE]
    answering = [server for server in zone.servers if server.answers]
    if not answering:
        return UNRESOLVED
    found: dict[ClusterName | None, float] = {}
    for server in answering:
        record_set = zone.answers(zone.seen_by(server), zone.is_healthy).get((f"{application}.{APEX}", "A"))
        if record_set is None or not record_set.values:
            found[None] = found.get(None, 0.0) + 1 / len(answering)
            continue
        weights = record_set.weights or (1,) * len(record_set.values)
        total = sum(weights) * len(answering)
        for address, weight in zip(record_set.values, weights, strict=True):
            cluster = world.cluster_at(address)
            found[cluster] = found.get(cluster, 0.0) + weight / total
    return found


def lost_share(
    world: TrueState, application: str, shares: RequestShares, ready: Mapping[ClusterName, int], demand: int
) -> float:
    """Return the share of an application's requests that fail.

    `shares` gives each cluster's share of the clients, and `ready` its ready replicas. `demand` is the number of replicas that
    all clients together need.
    """
    lost = 0.0
    for cluster, share in shares.items():
        if cluster is None or not world.serves(cluster, application):
            lost += share
        elif share > 0:
            carried = min(1.0, world.behaviour.headroom * ready[cluster] / (share * demand))
            lost += share * (1.0 - carried * (1.0 - world.failing_share(cluster, application)))
    return lost


class LostRequests:
    """Measures the requests that an application's clients lose in the fleet as it is."""

    def __init__(self, world: TrueState, application: str) -> None:
        self._world, self._application = world, application
        self._workload = MAIN_WORKLOADS[application]
        self._resolvers = Resolvers[ClusterName | None](world.ttl_s(application))
        self._demand = sum(cluster.workloads[self._workload].wanted for cluster in world.clusters.values())

    def measure(self) -> float:
        """The share that is lost now. Call it each second."""
        shares = self._resolvers.ask(answered_shares(self._world, self._application))
        ready = {name: self._world.ready(name, self._workload) for name in self._world.clusters}
        return lost_share(self._world, self._application, shares, ready, self._demand)
