"""Simulates the HorizontalPodAutoscalers of the application `ledger` under rising and falling load.

Each cluster's autoscaler follows that cluster's share of the traffic, so replica counts change without the controller's doing.
"""

from collections import defaultdict, deque
from dataclasses import replace
from math import ceil, sin

from failover.lab.fakes.workloads import InMemoryWorkload
from failover.lab.simulation.fleet import API
from failover.lab.simulation.lost_requests import answered_shares
from failover.lab.simulation.true_state import TrueState
from failover.model.ids import ClusterName

EVERY_S = 15.0
"""The default sync period of the Kubernetes autoscaler, in seconds."""
STABILIZATION = 8
"""The scale-down stabilization window in periods: two minutes, where Kubernetes uses five."""
RISE, PERIOD_S = 0.25, 40.0
"""The demand rises to a quarter above its first value, and falls back, about every four minutes."""
MANAGER = "horizontal-pod-autoscaler"


async def autoscale(world: TrueState) -> None:
    """Run the autoscalers forever. Workloads at 0 replicas are left alone. Deleting a workload does not reduce the total load."""
    recent: defaultdict[ClusterName, deque[int]] = defaultdict(lambda: deque(maxlen=STABILIZATION))
    demand = sum(world.initial_replicas(name, API) for name in world.clusters)
    while True:
        load = demand * (1 + RISE * max(0.0, sin(world.mono / PERIOD_S)))
        shares = answered_shares(world, "ledger")
        for name, cluster in world.clusters.items():
            workload = cluster.workloads.get(API)
            if world.is_dead(name) or workload is None or workload.autoscaler is None or not workload.wanted:
                continue
            recent[name].extend([workload.wanted] if not recent[name] else [])
            recent[name].append(ceil(load * shares.get(name, 0.0) - 0.01) if world.serves(name) else 0)
            _report_cpu(world, name, workload)
            limits = workload.autoscaler
            wanted = max(limits.min_replicas, min(limits.max_replicas, max(recent[name])))
            if wanted != workload.wanted:
                cluster.set_replicas(API, wanted, MANAGER)
        await world.clock.sleep(EVERY_S)


def _report_cpu(world: TrueState, cluster: ClusterName, workload: InMemoryWorkload) -> None:
    """The replicas reach their limit long before their CPU does, so this figure shows capacity that they lack."""
    at_limit, autoscaler = world.behaviour.cpu_at_limit, workload.autoscaler
    if at_limit is None or autoscaler is None or not workload.ready:
        return
    load = world.requests.load.get("ledger", {}).get(cluster, 0.0)
    cpu = round(at_limit * min(1.0, load / (world.behaviour.headroom * workload.ready)), 2)
    if cpu != autoscaler.utilisation:
        version = str(int(autoscaler.resource_version) + 1)
        workload.autoscaler = replace(autoscaler, utilisation=cpu, resource_version=version)
