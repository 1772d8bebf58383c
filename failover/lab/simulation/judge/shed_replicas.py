"""Measures the requests that fail because replicas are shed which the more important application does not need.

In a simulated fleet, only `ledger` (the lender) sheds, and only for `shop` (the borrower). Their replicas are of one size.
"""

from collections.abc import Mapping
from math import ceil

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import MAIN_WORKLOADS
from failover.lab.simulation.true_state import TrueState
from failover.model.ids import ClusterName

from . import truth
from .record import ClientTraffic, ServedPlace, failures_of
from .untouched import UntouchedTwin

BORROWER, LENDER = "shop", "ledger"


class ShedReplicas:
    """Call `note_shed` for each scale-down that may be shedding, and `needless_share` and `shed_share` each second."""

    def __init__(self, world: TrueState, twin: UntouchedTwin) -> None:
        self._world, self._twin = world, twin
        self._before_shedding: dict[ClusterName, int] = {}
        """The lender's replicas in each cluster that has yet to get them back."""
        self._lacking: dict[ClusterName, int] = {}
        """The same, until those replicas are ready again."""

    def note_shed(self, event: trace.Applied) -> None:
        if event.workload != str(MAIN_WORKLOADS[LENDER]) or not isinstance(event.seen, int):
            return
        self._before_shedding.setdefault(ClusterName(event.target), event.seen)
        self._lacking.setdefault(ClusterName(event.target), event.seen)

    def shed_share(self, lender: ClientTraffic, demand: float) -> float:
        """The share of the lender's requests that would not fail if no replica had been shed."""
        world, ref = self._world, MAIN_WORKLOADS[LENDER]
        unshed = dict(lender.endpoints)
        for name, before in list(self._lacking.items()):
            if name not in self._before_shedding and truth.ready_of(world, name, ref) >= world.wanted(
                name, ref
            ):
                del self._lacking[name]
                continue
            carries = truth.carried_by(world, min(before, self._twin.ready(name, ref)), demand)
            unshed[name] = unshed[name]._replace(carries=max(carries, unshed[name].carries))
        return lender.failing - ClientTraffic(lender.clients, unshed).failing

    def needless_share(
        self,
        clients: Mapping[str, Mapping[str, float]],
        endpoints: Mapping[str, Mapping[str, ServedPlace]],
        demands: Mapping[str, float],
    ) -> float:
        """The share of the lender's requests that would not fail if it had the replicas that the borrower does not need.

        It compares wanted replicas, so pods that were given back and still start count as returned. The arguments are by
        application; `clients` holds each cluster's share.
        """
        world, ref = self._world, MAIN_WORKLOADS[LENDER]
        as_it_is, given_back = dict(endpoints[LENDER]), dict(endpoints[LENDER])
        for name, before in list(self._before_shedding.items()):
            wanted = world.wanted(name, ref)
            if wanted >= before or not world.clusters[name].last_scaled_by(ref).startswith("failover"):
                del self._before_shedding[name]
                continue
            needed = self._needed_by_borrower(name, clients[BORROWER], endpoints[BORROWER], demands[BORROWER])
            borrowed = max(0, needed - self._twin.ready(name, MAIN_WORKLOADS[BORROWER]))
            deserved = max(wanted, min(before, self._twin.ready(name, ref) - borrowed))
            as_it_is[name] = as_it_is[name]._replace(carries=truth.carried_by(world, wanted, demands[LENDER]))
            given_back[name] = as_it_is[name]._replace(
                carries=truth.carried_by(world, deserved, demands[LENDER])
            )
        return sum(failures_of(clients[LENDER], as_it_is)) - sum(failures_of(clients[LENDER], given_back))

    def _needed_by_borrower(
        self,
        name: ClusterName,
        clients: Mapping[str, float],
        endpoints: Mapping[str, ServedPlace],
        demand: float,
    ) -> int:
        """The replicas that carry the borrower's clients in this cluster, including those that failing clusters have yet to send.

        For example, all clients need 12 replicas at their usual load, and one of three clusters fails. Each of the others gets
        a third / two thirds = half of the clients. At a utilisation of 80 %, that takes 12 * 0.5 * 0.8 = 4.8, so 5 replicas.
        A policy that states a higher utilisation than the true one asks for the replicas that follow from it.
        """
        behaviour = self._world.behaviour
        served = sum(
            share
            for cluster, share in clients.items()
            if cluster not in endpoints or endpoints[cluster].answers == 1
        )
        share = clients.get(name, 0.0)
        if endpoints[name].answers == 1:
            # Where no cluster with clients serves, this one may have to take them all.
            share = share / served if served else 1.0
        utilisation = max(1 / behaviour.headroom, behaviour.stated_utilisation or 0.0)
        return ceil(round(demand * share * utilisation, 6))
