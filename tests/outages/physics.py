"""Clients, pods and autoscalers, second by second. The controller and all three yardsticks meet this same code.

Loads and capacities are in replicas at their usual load.
"""

from collections import Counter, deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from math import ceil
from statistics import fmean

from failover.lab.fakes.cluster_world import ClusterWorld
from failover.lab.fakes.workloads import HPA_CONTROLLER
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.faults.workloads import fill_cluster
from failover.lab.simulation.load_effects import CollapsingPods, following_share
from failover.model.inventory import Autoscaler
from failover.model.policy import WorkloadRef
from failover.model.resources import Resources

from .shape import (
    APPLICATIONS,
    BEFORE_PODS,
    BLOCK_PODS,
    IN_PODS,
    REPLACED_AFTER_S,
    ROLLING,
    Fault,
    Fleet,
    Shape,
)

WORKLOADS = {name: WorkloadRef(object_kind="Deployment", namespace=name, name="web") for name in APPLICATIONS}
STICKY_S = 900
"""Clients that ignore the TTL ask again within this time."""
COLD_CAPACITY, COOLS_S, WARMS_S = 0.5, 120, 60
"""Empty caches halve the capacity. They empty without clients, and fill under the usual load."""
AUTOSCALER_EVERY_S, SCALE_DOWN_AFTER_S, AUTOSCALER_TOLERANCE = 15, 300, 0.1
"""The defaults of Kubernetes."""
Answer = Mapping[str, float]
"""The regions in DNS, with their weights."""
HeldAnswers = Sequence[tuple[Answer, float]]
"""Each answer that clients hold, with their share."""


def furnish(cluster: ClusterWorld, fleet: Fleet, region: str) -> None:
    """Give a cluster its node, workloads and autoscalers."""
    cluster.nodes = 1
    cluster.node_size = Resources(cpu_m=100 * fleet.pods_max(region), memory=1 << 42, pods=10_000)
    usual, active = fleet.baseline[region], fleet.shares[region] > 0
    cluster.ready_s = (
        fleet.start if fleet.start_known else 1.0
    )  # a new workload records this as its start time
    for application in fleet.application_names:
        workload = cluster.add(WORKLOADS[application], usual)
        if fleet.autoscaler:
            workload.autoscaler = Autoscaler(
                name="web",
                min_replicas=max(min(2, usual), usual // 2) if active else max(1, usual),
                max_replicas=ceil(fleet.autoscaler * (usual if active else fleet.demand)),
                resource_version="1",
                utilisation=active / fleet.headroom,
            )
    cluster.ready_s = fleet.start


def usual_answer(fleet: Fleet) -> Answer:
    return {region: share for region, share in fleet.shares.items() if share}


def route(fleet: Fleet, answer: Answer, origin: str) -> Answer:
    """Where one region's clients go. Latency records send all to the nearest region in DNS; the regions lie on a line."""
    if fleet.routing == "latency":
        position = fleet.region_names.index
        nearest = min(answer, key=lambda region: (abs(position(region) - position(origin)), position(region)))
        return {nearest: 1.0}
    total = sum(answer.values())
    return {region: weight / total for region, weight in answer.items()}


class Caches:
    """Resolvers, whose answers expire evenly over the TTL. At first they all hold the same answer."""

    def __init__(self, ttl_s: int) -> None:
        self._ttl_s = ttl_s
        self._queue = deque[tuple[tuple[str, float], ...]]()
        self._holders = Counter[tuple[tuple[str, float], ...]]()

    def ask(self, answer: Answer, *, clients: float) -> HeldAnswers:
        """Let a second pass in which name servers give this answer. `clients`: the share that uses these resolvers."""
        key, asking = tuple(answer.items()), 1 if self._queue else self._ttl_s + 1
        self._queue.extend([key] * asking)
        self._holders[key] += asking
        self._holders[self._queue.popleft()] -= 1
        return [(dict(held), count / self._ttl_s * clients) for held, count in self._holders.items() if count]


@dataclass(slots=True, kw_only=True)
class Place:
    """One application in one region, in the latest second. Shares are of single requests, before any retry."""

    application: str
    region: str
    warmth: float
    """How full its caches are, from 0 to 1."""
    advised: deque[int]
    """The replicas that its autoscaler computed lately."""
    cpu: deque[float] = field(default_factory=lambda: deque([0.0], maxlen=AUTOSCALER_EVERY_S))
    pods: CollapsingPods = field(default_factory=CollapsingPods)
    load: float = 0.0
    overload: float = 0.0
    """The share of the arriving requests that fail for lack of capacity, or in collapsed pods."""
    carried: float
    """The share of the arriving requests that neither an overload nor bad clients fail. Probes feel it too."""
    failing: float = 0.0
    """The share that fails for any reason."""


class Physics:
    def __init__(self, shape: Shape, clusters: Mapping[str, ClusterWorld]) -> None:
        """`clusters`: by region, without workloads."""
        self.shape, self.fleet, self.clusters = shape, shape.fleet, clusters
        fleet = self.fleet
        self.places: dict[tuple[str, str], Place] = {}
        """By application and region."""
        for region, cluster in clusters.items():
            furnish(cluster, fleet, region)
        for application in fleet.application_names:
            for region in fleet.region_names:
                self.places[application, region] = Place(
                    application=application,
                    region=region,
                    warmth=float(fleet.shares[region] > 0),
                    carried=float(fleet.baseline[region] > 0),
                    advised=deque([fleet.baseline[region]], maxlen=SCALE_DOWN_AFTER_S // AUTOSCALER_EVERY_S),
                )
        self.lost = 0.0
        self.failed = Counter[tuple[int, str]]()
        """The failed requests by second and application."""
        """The failed requests so far."""
        self._caches = {name: (Caches(fleet.ttl), Caches(STICKY_S)) for name in fleet.application_names}
        self._bad_origins = {
            region for fault in shape.faults if fault.kind == "bad-clients" for region in fault.regions
        } & set(clusters)
        self._blocks: dict[tuple[str, str], Undo] = {}

    def ready(self, place: Place) -> int:
        return self.clusters[place.region].settle(WORKLOADS[place.application]).ready

    def capacity(self, second: int, place: Place) -> float:
        warm = COLD_CAPACITY + (1 - COLD_CAPACITY) * place.warmth if self.fleet.cold else 1
        strong = 1 - self.shape.share(second, place.region, ("weak",))
        return self.fleet.headroom * self.ready(place) * warm * strong

    def loads(self, second: int, held: HeldAnswers) -> dict[str, float]:
        """By region, the load that one application's clients send there."""
        loads = dict.fromkeys(self.fleet.region_names, 0.0)
        for origin, share in usual_answer(self.fleet).items():
            sent = self.fleet.demand * share * self.shape.surge(second, origin)
            for answer, holders in held:
                for region, weight in route(self.fleet, answer, origin).items():
                    loads[region] += sent * holders * weight
        return loads

    def spared_by_bad_clients(self, second: int, region: str, loads: Mapping[str, float]) -> float:
        spared = 1.0
        for origin in self._bad_origins:
            share = self.shape.share(second, origin, ("bad-clients",))
            usual = self.fleet.demand * self.fleet.shares[origin]
            spared *= 1 - following_share(share, region, origin=origin, usual=usual, load=loads)
        return spared

    def step(self, second: int, answers: Mapping[str, Answer]) -> float:
        """Play one second, and return its failed requests. Clients usually send one a second, over all applications."""
        fleet, lost = self.fleet, 0.0
        self._block_new_pods(second)
        for fault in self.shape.faults:
            self._restart_pods(second, fault)
        for application, (obeying, sticky) in self._caches.items():
            held = [*obeying.ask(answers[application], clients=1 - fleet.sticky)]
            if fleet.sticky:
                held += sticky.ask(answers[application], clients=fleet.sticky)
            loads = self.loads(second, held)
            for region in loads:
                place = self.places[application, region]
                self._serve(second, place, loads)
                # A request is lost if its first attempt and every retry fail.
                failed = place.load * place.failing ** (fleet.retries + 1) / fleet.demand / fleet.applications
                self.failed[second, application] += failed
                lost += failed
                # Each autoscaler acts in the middle of its period, and not in the second in which a fault begins.
                due = fleet.autoscaler and second % AUTOSCALER_EVERY_S == AUTOSCALER_EVERY_S // 2
                if due and not self.shape.share(second, region, ("dead",)):
                    self._autoscale(place)
        self.lost += lost
        return lost

    def _serve(self, second: int, place: Place, loads: Mapping[str, float]) -> None:
        fleet, region = self.fleet, place.region
        place.load, capacity = loads[region], self.capacity(second, place)
        arrives = 1 - self.shape.share(second, region, BEFORE_PODS)
        # If half of the attempts fail, two retries make 1 + 1/2 + 1/4 attempts for each request.
        attempts = sum(place.failing**retry for retry in range(fleet.retries + 1))
        offered = arrives * place.load * attempts
        fits = min(1.0, round(capacity / offered, 9)) if offered else float(capacity > 0)
        if fleet.collapses:
            place.pods.pass_second(region, load=offered, capacity=capacity)
            fits *= region not in place.pods.down
        place.overload = 1 - fits if offered else 0.0
        place.carried = fits * self.spared_by_bad_clients(second, region, loads)
        works = 1 - self.shape.share(second, region, IN_PODS, place.application)
        place.failing = 1 - arrives * place.carried * works
        place.cpu.append(min(1.0, offered / capacity) if capacity else 0.0)

        # As a multiple of the usual load. Under a twentieth of that keeps no cache warm.
        served = place.load * (1 - place.failing) / (fleet.demand * (fleet.shares[region] or 1))
        warming = min(1, served) / WARMS_S if served > 0.05 else -1 / COOLS_S
        place.warmth = min(1.0, max(0.0, place.warmth + warming))

    def _autoscale(self, place: Place) -> None:
        """Aim at the usual load of a replica. One step adds at most as many pods as there are, or four."""
        cluster, ref = self.clusters[place.region], WORKLOADS[place.application]
        workload, cpu = cluster.settle(ref), fmean(place.cpu)
        autoscaler = workload.autoscaler
        assert autoscaler is not None
        if abs(cpu - (autoscaler.utilisation or 0)) > 0.02:
            version = str(int(autoscaler.resource_version) + 1)
            workload.autoscaler = replace(autoscaler, utilisation=round(cpu, 2), resource_version=version)
        if not workload.wanted:
            return
        of_target, advice = cpu * self.fleet.headroom, workload.wanted
        if workload.ready and abs(of_target - 1) > AUTOSCALER_TOLERANCE:
            advice = ceil(round(workload.ready * of_target, 6))
            if of_target > 1:  # pods that are still starting are not taken back under load
                advice = max(advice, workload.wanted)
        place.advised.append(advice)
        if advice > workload.wanted:
            wanted = min(advice, max(2 * workload.wanted, workload.wanted + 4))
        else:
            wanted = min(workload.wanted, max(place.advised))
        wanted = max(autoscaler.min_replicas, min(autoscaler.max_replicas, wanted))
        if wanted != workload.wanted:
            cluster.set_replicas(ref, wanted, HPA_CONTROLLER)

    def _block_new_pods(self, second: int) -> None:
        for region, cluster in self.clusters.items():
            for kind in BLOCK_PODS:
                holds, held = bool(self.shape.share(second, region, (kind,))), (kind, region) in self._blocks
                if holds and not held:
                    self._blocks[kind, region] = (fill_cluster if kind == "full" else _hold_pods)(cluster)
                elif held and not holds:
                    self._blocks.pop((kind, region))()

    def _restart_pods(self, second: int, fault: Fault) -> None:
        if fault.kind == "pods-lost" and second == ceil(fault.begins):
            for place in self.places.values():
                if place.region in fault.regions:
                    self._restart(place, fault.share, wait_s=REPLACED_AFTER_S)
        if fault.kind not in ROLLING or not fault.begins <= second < self.shape.end_of(fault):
            return
        batches, pause_s = ROLLING[fault.kind]
        batch, since_s = divmod(second - fault.begins, self.fleet.start + pause_s)
        if since_s >= 1:
            return
        region = [name for name in self.fleet.region_names if name in fault.regions][int(batch // batches)]
        if fault.kind == "rollout":  # Kubernetes rounds `maxUnavailable` down
            self._restart(self.places["shop", region], 1 / batches, round_up=False)
        else:
            for application in self.fleet.application_names:
                self._restart(self.places[application, region], 1 / batches)

    def _restart(self, place: Place, share: float, *, wait_s: float = 0, round_up: bool = True) -> None:
        """Restart a share of the pods, but never the last one."""
        cluster = self.clusters[place.region]
        workload = cluster.settle(WORKLOADS[place.application])
        exact = round(workload.wanted * share, 6)
        count = min(ceil(exact) if round_up else int(exact), workload.ready - 1)
        if count > 0:
            workload.ready -= count
            workload.starting.append((cluster.clock.now().mono + wait_s + cluster.ready_s, count))


def _hold_pods(cluster: ClusterWorld) -> Undo:
    cluster.faults.never_ready = True
    return lambda: setattr(cluster.faults, "never_ready", False)
