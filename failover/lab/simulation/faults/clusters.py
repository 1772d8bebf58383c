"""Simulated faults of regions, datacenters and clusters: of their machines, API servers (control plane) and endpoints (data
plane).

Each `@fault` function breaks a part of the simulated fleet, `world`, usually chosen at random. It returns the function that
ends the fault (`Undo`), or None if nothing needs undoing. An `Outcome` is what probes get meanwhile, such as a timeout. In a
"gray" failure, only some requests fail.
"""

import asyncio
from collections.abc import Sequence

from failover.lab.simulation import trace
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.simulated_targets import SimCluster
from failover.lab.simulation.world import SimulatedWorld
from failover.model.changes import RecordsChange
from failover.model.ids import ClusterName
from failover.model.journal import IntentRecorded
from failover.model.observation import Outcome, Signal

from .registry import combine_undos, fault, undo_by_cancelling

NOTICED_S = 20.0
"""Seconds until Kubernetes replaces the pods of a lost node. Five minutes by default, compressed here."""
NEVER_NOTICED_S = 600.0
"""The cluster's controllers are down too, so pods are not replaced before the fault ends."""


def clusters_in(world: SimulatedWorld, region: str) -> list[ClusterName]:
    return [name for name in world.clusters if world.region_of(name) == region]


def random_cluster(world: SimulatedWorld) -> ClusterName:
    return world.random.choice(list(world.clusters))


def kill_clusters(world: SimulatedWorld, names: Sequence[ClusterName], outcome: Outcome) -> Undo:
    world.log(f"dead: {', '.join(names)} ({outcome})")
    undos = [world.dead.put(name, outcome) for name in names]
    world.refresh_serving()
    world.sync_installed_controllers()

    def undo() -> None:
        combine_undos(*undos)()
        world.refresh_serving()
        world.sync_installed_controllers()

    return undo


def break_path(world: SimulatedWorld, key: object, value: object) -> Undo:
    """Start a fault on the network path `key`, for example ("data", cluster), and recompute which clusters serve clients."""
    undo_layer = world.paths.put(key, value)
    world.refresh_serving()

    def undo() -> None:
        undo_layer()
        world.refresh_serving()

    return undo


# -- machines ----------------------------------------------------------------------------------------------------------


def lose_nodes(cluster: SimCluster, count: int, noticed_s: float = NOTICED_S) -> Undo:
    """Take away nodes, always leaving one. Their pods are replaced `noticed_s` seconds later."""
    lost = min(count, cluster.nodes - 1)
    cluster.set_nodes(cluster.nodes - lost, noticed_s=noticed_s)
    return lambda: cluster.set_nodes(cluster.nodes + lost)


@fault("region-killed", "domain", longest_s=120, lasting=True)
def region_killed(world: SimulatedWorld) -> Undo:
    return kill_clusters(world, clusters_in(world, world.random.choice(world.regions)), Outcome.REFUSED)


@fault("region-silent", "domain", longest_s=120, lasting=True)
def region_silent(world: SimulatedWorld) -> Undo:
    return kill_clusters(world, clusters_in(world, world.random.choice(world.regions)), Outcome.TIMEOUT)


@fault("region-isolated", "domain", longest_s=90)
def region_isolated(world: SimulatedWorld) -> Undo:
    """Nothing outside reaches the region's endpoints and API servers. Its machines run, and its heartbeats arrive."""
    return isolate_region(world, world.random.choice(world.regions))


def isolate_region(world: SimulatedWorld, region: str) -> Undo:
    undos = []
    for name in clusters_in(world, region):
        undos += [break_path(world, (plane, name), Outcome.TIMEOUT) for plane in ("data", "control")]
        undos.append(world.clusters[name].api.put("isolated"))
    return combine_undos(*undos)


@fault("region-back-too-early", "domain", longest_s=14)
def region_back_too_early(world: SimulatedWorld) -> Undo:
    return kill_clusters(world, clusters_in(world, world.random.choice(world.regions)), Outcome.REFUSED)


@fault("region-half-back", "domain", longest_s=90)
def region_half_back(world: SimulatedWorld) -> Undo:
    names = clusters_in(world, world.random.choice(world.regions))
    first = kill_clusters(world, names[:1], Outcome.REFUSED)
    rest = kill_clusters(world, names[1:], Outcome.REFUSED) if names[1:] else first
    asyncio.get_running_loop().call_later(30.0, rest)
    return combine_undos(first, rest)


@fault("region-slow", "domain", longest_s=90)
def region_slow(world: SimulatedWorld) -> Undo:
    """Everything in the region is slow: answers to clients, health checks, and API requests of the controller."""
    return slow_clusters(world, clusters_in(world, world.random.choice(world.regions)))


def slow_clusters(world: SimulatedWorld, names: Sequence[ClusterName]) -> Undo:
    undos = [world.clusters[name].api.put("slow", world.random.uniform(0.5, 4.0)) for name in names]
    return combine_undos(slow_probes(world, names, Signal.DATA_PLANE, Signal.CONTROL_PLANE), *undos)


def random_datacenter(world: SimulatedWorld) -> list[ClusterName]:
    entry = world.random.choice(world.policy.fleet.clusters)
    return [item.name for item in world.policy.fleet.clusters if item.datacenter == entry.datacenter]


@fault("datacenter-killed", "domain", longest_s=120, lasting=True)
def datacenter_killed(world: SimulatedWorld) -> Undo:
    return kill_clusters(world, random_datacenter(world), Outcome.REFUSED)


@fault("datacenter-silent", "domain", longest_s=120, lasting=True)
def datacenter_silent(world: SimulatedWorld) -> Undo:
    return kill_clusters(world, random_datacenter(world), Outcome.TIMEOUT)


@fault("datacenter-half-back", "domain", longest_s=120)
def datacenter_half_back(world: SimulatedWorld) -> Undo:
    return kill_and_partly_recover(world, random_datacenter(world))


@fault("datacenter-back-too-early", "domain", longest_s=14)
def datacenter_back_too_early(world: SimulatedWorld) -> Undo:
    return kill_clusters(world, random_datacenter(world), Outcome.REFUSED)


@fault("datacenter-slow", "domain", longest_s=90)
def datacenter_slow(world: SimulatedWorld) -> Undo:
    return slow_clusters(world, random_datacenter(world))


def kill_and_partly_recover(world: SimulatedWorld, names: Sequence[ClusterName]) -> Undo:
    """Kill the clusters, and bring them back after 10 to 40 s with one node of three. The other pods wait for their nodes."""
    dead = kill_clusters(world, names, Outcome.REFUSED)
    machines = [lose_nodes(world.clusters[name], 2, noticed_s=NEVER_NOTICED_S) for name in names]
    asyncio.get_running_loop().call_later(world.random.uniform(10.0, 40.0), dead)
    return combine_undos(dead, *machines)


@fault("cluster-killed", "domain", longest_s=120, lasting=True)
def cluster_killed(world: SimulatedWorld) -> Undo:
    return kill_clusters(world, [random_cluster(world)], Outcome.REFUSED)


@fault("cluster-silent", "domain", longest_s=120)
def cluster_silent(world: SimulatedWorld) -> Undo:
    return kill_clusters(world, [random_cluster(world)], Outcome.TIMEOUT)


@fault("cluster-back-too-early", "domain", longest_s=14)
def cluster_back_too_early(world: SimulatedWorld) -> Undo:
    return kill_clusters(world, [random_cluster(world)], Outcome.REFUSED)


@fault("cluster-half-back", "domain", longest_s=120)
def cluster_half_back(world: SimulatedWorld) -> Undo:
    return kill_and_partly_recover(world, [random_cluster(world)])


@fault("provider-gone", "correlated", longest_s=90)
def provider_gone(world: SimulatedWorld) -> Undo:
    names = [item.name for item in world.policy.fleet.clusters if item.provider == "alpha"]
    return kill_clusters(world, names, Outcome.TIMEOUT)


@fault("everything-down", "correlated", longest_s=60)
def everything_down(world: SimulatedWorld) -> Undo:
    return kill_clusters(world, list(world.clusters), Outcome.TIMEOUT)


@fault("region-flapping", "domain", longest_s=170)
def region_flapping(world: SimulatedWorld) -> Undo:
    names = clusters_in(world, world.random.choice(world.regions))
    task = asyncio.ensure_future(kill_repeatedly(world, names))

    return undo_by_cancelling(task)


async def kill_repeatedly(world: SimulatedWorld, names: Sequence[ClusterName]) -> None:
    undo: Undo | None = None
    try:
        while True:
            undo = kill_clusters(world, names, Outcome.REFUSED)
            await world.clock.sleep(world.random.uniform(4, 16))
            undo()
            await world.clock.sleep(world.random.uniform(4, 16))
    finally:
        if undo is not None:
            undo()


# -- control planes ----------------------------------------------------------------------------------------------------


def break_control_plane(world: SimulatedWorld, outcome: Outcome, **api: object) -> Undo:
    name = random_cluster(world)
    cluster = world.clusters[name]
    undos = [cluster.api.put(key, value) for key, value in api.items()]
    return combine_undos(world.paths.put(("control", name), outcome), *undos)


@fault("control-plane-down", "control plane", longest_s=90)
def control_plane_down(world: SimulatedWorld) -> Undo:
    return break_control_plane(world, Outcome.REFUSED, refuses="connection refused")


@fault("control-plane-silent", "control plane", longest_s=90)
def control_plane_silent(world: SimulatedWorld) -> Undo:
    return break_control_plane(world, Outcome.TIMEOUT, silent=True)


@fault("control-plane-500", "control plane")
def control_plane_500(world: SimulatedWorld) -> Undo:
    return break_control_plane(world, Outcome.SERVER_ERROR, fails="500 InternalError")


@fault("control-plane-garbage", "control plane")
def control_plane_garbage(world: SimulatedWorld) -> Undo:
    return break_control_plane(world, Outcome.WRONG_ANSWER, fails="the response is not a JSON object")


@fault("control-plane-401", "control plane")
def control_plane_401(world: SimulatedWorld) -> Undo:
    return break_control_plane(world, Outcome.LOCAL, local="401 Unauthorized")


@fault("control-plane-403", "control plane")
def control_plane_403(world: SimulatedWorld) -> Undo:
    return break_control_plane(world, Outcome.LOCAL, local="403 Forbidden")


@fault("control-planes-all-down", "correlated", longest_s=90)
def control_planes_all_down(world: SimulatedWorld) -> Undo:
    undos = []
    for name, cluster in world.clusters.items():
        undos += [world.paths.put(("control", name), Outcome.TIMEOUT), cluster.api.put("silent")]
    return combine_undos(*undos)


@fault("api-slow", "control plane")
def api_slow(world: SimulatedWorld) -> Undo:
    return world.clusters[random_cluster(world)].api.put("slow", world.random.uniform(0.5, 4.0))


@fault("api-list-breaks-off", "control plane", longest_s=90)
def api_list_breaks_off(world: SimulatedWorld) -> Undo:
    """Lists of several pages end in an error. The controller must not take the first page for the whole list. Other
    requests work.
    """
    return world.clusters[random_cluster(world)].api.put("breaks-off")


@fault("api-stale-reads", "control plane", longest_s=40)
def api_stale_reads(world: SimulatedWorld) -> Undo:
    """Reads come from a stale cache. Writes are checked against the current state."""
    cluster = world.clusters[random_cluster(world)]
    return cluster.api.put("stale", cluster.current_states())


@fault("api-429", "control plane")
def api_429(world: SimulatedWorld) -> None:
    """The API server rejects the next requests with 429, from controllers and vantages alike."""
    world.clusters[random_cluster(world)].faults.throttle += world.random.randint(5, 60)


@fault("api-answers-lost", "control plane")
def api_answers_lost(world: SimulatedWorld) -> None:
    world.clusters[random_cluster(world)].faults.lose_answers += world.random.randint(1, 4)


@fault("api-conflict-storm", "control plane")
def api_conflict_storm(world: SimulatedWorld) -> None:
    world.clusters[random_cluster(world)].faults.conflicts += world.random.randint(2, 6)


@fault("api-fails-at-changes", "control plane", longest_s=120)
def api_fails_at_changes(world: SimulatedWorld) -> Undo:
    """For every other change, the API server fails between the controller's read and its write."""
    undos: list[Undo] = []

    def watch(event: trace.Event) -> None:
        if not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, IntentRecorded):
            return
        change = event.entry.entry.intent.change
        if isinstance(change, RecordsChange) or world.random.random() < 0.5:
            return
        failure = world.random.choice(("fails", "silent", "isolated"))
        world.log(
            f"the simulation injects the fault '{failure}' into the API server of cluster "
            f"{change.cluster}, just before {event.holder} sends a change"
        )
        broken = world.clusters[ClusterName(change.cluster)].api.put(failure, "500 InternalError")
        undos.append(broken)
        asyncio.get_running_loop().call_later(world.random.uniform(0.1, 12.0), broken)

    world.watchers.append(watch)
    return combine_undos(lambda: world.watchers.remove(watch), lambda: combine_undos(*undos)())


# -- data planes -------------------------------------------------------------------------------------------------------


def break_data_plane(world: SimulatedWorld, outcome: Outcome) -> Undo:
    return break_path(world, ("data", random_cluster(world)), outcome)


@fault("data-plane-refused", "data plane", longest_s=90, lasting=True)
def data_plane_refused(world: SimulatedWorld) -> Undo:
    return break_data_plane(world, Outcome.REFUSED)


@fault("data-plane-silent", "data plane", longest_s=90)
def data_plane_silent(world: SimulatedWorld) -> Undo:
    return break_data_plane(world, Outcome.TIMEOUT)


@fault("data-plane-reset", "data plane")
def data_plane_reset(world: SimulatedWorld) -> Undo:
    return break_data_plane(world, Outcome.RESET)


@fault("data-plane-500", "data plane")
def data_plane_500(world: SimulatedWorld) -> Undo:
    return break_data_plane(world, Outcome.SERVER_ERROR)


@fault("data-plane-expired-certificate", "data plane", longest_s=90)
def data_plane_expired_certificate(world: SimulatedWorld) -> Undo:
    return break_data_plane(world, Outcome.TLS)


@fault("data-plane-wrong-body", "data plane")
def data_plane_wrong_body(world: SimulatedWorld) -> Undo:
    return break_data_plane(world, Outcome.WRONG_ANSWER)


@fault("data-plane-gray", "data plane", longest_s=120)
def data_plane_gray(world: SimulatedWorld) -> Undo:
    name = random_cluster(world)
    undo_errors = world.paths.put(("errors", name), world.random.uniform(0.01, 0.5))
    return combine_undos(undo_errors, lambda: world.end_gray_failure(name))


@fault("data-plane-slow", "data plane", longest_s=90)
def data_plane_slow(world: SimulatedWorld) -> Undo:
    """A cluster's endpoint is slow: some, all or none of its answers miss the timeout."""
    return slow_probes(world, [random_cluster(world)], Signal.DATA_PLANE)


def slow_probes(world: SimulatedWorld, names: Sequence[ClusterName], *signals: Signal) -> Undo:
    mean_s = world.policy.fleet.timing.timeout_s * world.random.uniform(0.2, 3.0)
    world.log(f"slow by {mean_s:.1f} s: {', '.join(names)}")
    undos = [break_path(world, ("slow", signal, name), mean_s) for name in names for signal in signals]

    def fast_again() -> None:
        for name in names:
            world.end_gray_failure(name)

    return combine_undos(*undos, fast_again)


@fault("application-broken", "data plane", longest_s=90)
def application_broken(world: SimulatedWorld) -> Undo:
    return break_path(world, ("application", "shop", random_cluster(world)), Outcome.SERVER_ERROR)
