"""Follows where DNS sends the clients of a simulated fleet, so that probes meet the same overload as clients."""

from failover.model.ids import ClusterName

from .fleet import MAIN_WORKLOADS
from .judge import truth
from .lost_requests import Resolvers
from .true_state import TrueState


async def follow_clients(world: TrueState) -> None:
    """Update the load of every cluster each second, forever."""
    resolvers = {name: Resolvers[str](world.ttl_s(name)) for name in MAIN_WORKLOADS}
    while True:
        versions = truth.served_versions(world)
        for application, caches in resolvers.items():
            shares, demand = (
                caches.ask(truth.shares_of(world, application, versions)),
                truth.demand_of(world, application),
            )
            world.requests.load[application] = {name: share * demand for name, share in shares.items()}
            for name in world.clusters:
                _pass_second(world, name, application)
        world.refresh_serving()
        await world.clock.sleep(1.0)


def _pass_second(world: TrueState, cluster: ClusterName, application: str) -> None:
    requests, place = world.requests, (cluster, application)
    world.strains[application].pass_second(
        cluster,
        load=requests.load[application].get(cluster, 0.0),
        capacity=world.behaviour.headroom * truth.ready_of(world, cluster, MAIN_WORKLOADS[application]),
        answers=truth.answered_share(world, cluster, application),
    )
    if world.carried_share(cluster, application) < 1:
        requests.failed_at[place] = world.mono
        requests.overloaded_since.setdefault(place, world.mono)
    else:
        requests.overloaded_since.pop(place, None)
