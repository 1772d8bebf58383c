"""Detects node autoscaling (GKE Autopilot, Karpenter, cluster autoscaler), and computes how much capacity it can still add.

That capacity is the cluster's "growth": a node group with 3 of at most 5 nodes can grow by two nodes. It serves to propose and
check the policy's `assumedFree`, the capacity that plans expect from nodes which do not exist yet.
"""

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import yaml

from failover.kube.capacity.quantities import amounts, whole_units
from failover.kube.joining.owner import OwnedCluster
from failover.kube.permissions.table import AUTOSCALER_STATUS_MAP
from failover.model.errors import TargetError
from failover.model.resources import CPU, MEMORY, PODS

Item = Mapping[str, Any]
GIB = 1 << 30
ASSUMED_GROWTH = {CPU: 64_000, MEMORY: 256 * GIB, PODS: 640}
"""Assumed growth when no limit is known: sixteen typical nodes. CPU in millicores, memory in bytes."""
MIN_MEMORY_PER_CORE, MAX_MEMORY_PER_CORE, PODS_PER_CORE = 2 * GIB, 8 * GIB, 10
"""Ratios of common cloud machines, used to estimate resources that a limit does not specify."""
POOL_LABELS = (
    "eks.amazonaws.com/nodegroup",
    "alpha.eksctl.io/nodegroup-name",
    "cloud.google.com/gke-nodepool",
    "kubernetes.azure.com/agentpool",
    "kops.k8s.io/instancegroup",
)
"""Node labels whose value is part of the node group's name."""
_OLD_GROUP = re.compile(r"Name:\s+(\S+)\s+Health:.*?cloudProviderTarget=(\d+) \(minSize=\d+, maxSize=(\d+)\)")
"""Matches a node group in the plain-text status of cluster autoscalers before 1.30."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Growth:
    """The capacity that new nodes would add. `why`: a sentence naming the source.

    `guess`: estimated, because no limit is known. `certain`: ordinary pods do get new nodes; otherwise the amounts are only a
    proposal.
    """

    free: Mapping[str, int]
    why: str
    guess: bool = False
    certain: bool = True


async def find_growth(cluster: OwnedCluster) -> Growth | None:
    """The capacity that node autoscaling can add. None if no autoscaler is visible with the cluster owner's permissions."""
    nodes = await cluster.nodes() or []
    found = []
    for look in (_autopilot, _karpenter, _cluster_autoscaler):
        with suppress(TargetError, KeyError, TypeError, ValueError, AttributeError):
            if (growth := await look(cluster, nodes)) is not None:
                found.append(growth)
    return next((one for one in found if one.certain), found[0] if found else None)


def describe_overestimate(assumed: Mapping[str, int], growth: Growth | None) -> str:
    """Returns a warning if the policy's `assumedFree` exceeds what the autoscaler can still add, or if it is not certain that
    ordinary pods get new nodes; otherwise an empty string.
    """
    if growth is not None and not growth.certain:
        return f"the capacity that the policy expects from new nodes (`assumedFree`) cannot be confirmed: {growth.why}"
    if (
        growth is None
        or growth.guess
        or all(amount <= growth.free.get(name, 0) for name, amount in assumed.items())
    ):
        return ""
    left = ", ".join(f"{name}: {amount}" for name, amount in as_quantities(growth.free).items())
    return (
        f"plans assume more new nodes than the cluster can add. {growth.why}, so the cluster can "
        f"grow by only {{{left}}}: lower its `assumedFree` in the policy"
    )


async def _autopilot(cluster: OwnedCluster, nodes: Sequence[Item]) -> Growth | None:
    """Detects GKE Autopilot by the kind AllowlistedWorkload or the node name prefix `gk3-`."""
    named = any(node["metadata"]["name"].startswith("gk3-") for node in nodes)
    if named or await cluster.discovery.find("auto.gke.io/v1", "AllowlistedWorkload") is not None:
        return Growth(
            free=ASSUMED_GROWTH,
            why="GKE Autopilot adds nodes as far as your project's quotas allow",
            guess=True,
        )
    return None


async def _karpenter(cluster: OwnedCluster, _: Sequence[Item]) -> Growth | None:
    resource = await cluster.discovery.preferred("karpenter.sh", "NodePool")
    if resource is None:
        return None
    listed = await cluster.read(resource.list_path(""))
    if listed is None:
        return _uncertain_growth(
            "Karpenter is installed, but you do not have permission to read its NodePools"
        )
    return growth_of_node_pools(listed.get("items") or [])


def growth_of_node_pools(pools: Sequence[Item]) -> Growth | None:
    """The capacity that Karpenter's NodePools have left for pods without tolerations."""
    growing = [pool for pool in pools if (pool.get("spec") or {}).get("replicas") is None]
    usable = [pool for pool in growing if _takes_any_pod(pool)]
    if not usable:
        return _uncertain_growth("Karpenter's NodePools are all tainted or not ready") if growing else None
    left = [_remaining_capacity(pool) for pool in usable]
    free = _sum(ASSUMED_GROWTH if one is None else one for one in left)
    if None in left:
        return Growth(
            free=free,
            why="Karpenter adds nodes, and at least one NodePool has no CPU or memory limit",
            guess=True,
        )
    return Growth(free=free, why="Karpenter adds nodes up to the limits of its NodePools")


def _takes_any_pod(pool: Item) -> bool:
    conditions = (pool.get("status") or {}).get("conditions") or ()
    broken = any((one.get("type"), one.get("status")) == ("Ready", "False") for one in conditions)
    return not broken and not _is_tainted((pool.get("spec") or {}).get("template") or {})


def _is_tainted(node: Item) -> bool:
    """Whether a node or node template has a taint that blocks scheduling."""
    return any(
        one.get("effect") != "PreferNoSchedule" for one in (node.get("spec") or {}).get("taints") or ()
    )


def _remaining_capacity(pool: Item) -> dict[str, int] | None:
    """The limits of a NodePool less its present nodes; None without a limit on CPU or memory."""
    limits = _amounts((pool.get("spec") or {}).get("limits") or {})
    used = _amounts((pool.get("status") or {}).get("resources") or {})
    left = {name: max(0, limit - used.get(name, 0)) for name, limit in limits.items()}
    if CPU not in left and MEMORY not in left:
        return None
    cpu_m = left.setdefault(CPU, left.get(MEMORY, 0) * 1000 // MAX_MEMORY_PER_CORE)
    return {MEMORY: cpu_m * MIN_MEMORY_PER_CORE // 1000, PODS: cpu_m * PODS_PER_CORE // 1000, **left}


def _amounts(quantities: Item) -> dict[str, int]:
    """Converts the resources that pods request to integers: millicores, bytes or counts."""
    found = amounts(
        {name: value for name, value in quantities.items() if name in (CPU, MEMORY) or "/" in name}
    )
    return found | ({PODS: whole_units(quantities[PODS])} if PODS in quantities else {})


async def _cluster_autoscaler(cluster: OwnedCluster, nodes: Sequence[Item]) -> Growth | None:
    """Detects the cluster autoscaler by the status ConfigMap in its namespace. If the cloud runs the autoscaler, there is no
    Deployment.
    """
    listed = (
        await cluster.read(f"/api/v1/configmaps?fieldSelector=metadata.name%3D{AUTOSCALER_STATUS_MAP}") or {}
    )
    for item in listed.get("items") or ():
        return growth_of_node_groups(str((item.get("data") or {}).get("status", "")), nodes)
    names = (str(item["name"]) for item in await cluster.reader.read_metadata("/apis/apps/v1/deployments"))
    if any("cluster-autoscaler" in name for name in names):
        return _uncertain_growth(
            "The cluster autoscaler is installed, but publishes no status with its limits"
        )
    return None


def growth_of_node_groups(status: str, nodes: Sequence[Item]) -> Growth | None:
    """Computes the capacity that the cluster autoscaler may still add, assuming that each new node equals the smallest of its
    group. None if `status` lists no node group.
    """
    groups = _groups(status)
    if not groups:
        return None
    more = []
    for name, size, most in groups:
        own = [node for node in nodes if any(pool in name for pool in _pools_of(node))]
        like = [node for node in own or (nodes if size else ()) if not _is_tainted(node)]
        if like:
            shape = min((_amounts(node["status"]["allocatable"]) for node in like), key=lambda one: one[CPU])
            more.append({key: amount * max(0, most - size) for key, amount in shape.items()})
    if not more:
        return _uncertain_growth(
            "The cluster autoscaler adds nodes, but their size is unknown because its groups have no untainted node"
        )
    return Growth(free=_sum(more), why="The cluster autoscaler adds nodes up to the maximum of each group")


def _groups(status: str) -> list[tuple[str, int, int]]:
    """Name, size and largest size of each node group."""
    if old := _OLD_GROUP.findall(status):
        return [(name, int(size), int(most)) for name, size, most in old]
    with suppress(yaml.YAMLError, AttributeError):
        return [
            (str(one["name"]), one["health"].get("cloudProviderTarget", 0), one["health"].get("maxSize", 0))
            for one in yaml.safe_load(status).get("nodeGroups") or ()
        ]
    return []


def _pools_of(node: Item) -> list[str]:
    labels = node["metadata"].get("labels") or {}
    return [labels[key] for key in POOL_LABELS if labels.get(key)]


def _sum(parts: Iterable[Mapping[str, int]]) -> dict[str, int]:
    total = Counter[str]()
    for part in parts:
        total.update(part)
    return dict(total)


def _uncertain_growth(why: str) -> Growth:
    return Growth(free=ASSUMED_GROWTH, why=why, guess=True, certain=False)


def as_quantities(free: Mapping[str, int]) -> dict[str, str]:
    """Amounts as a policy spells them, rounded down to cores and GiB."""
    units = {CPU: (1000, ""), MEMORY: (GIB, "Gi")}
    names = dict.fromkeys((CPU, MEMORY, PODS, *(name for name, amount in sorted(free.items()) if amount)))
    return {
        name: f"{free.get(name, 0) // size}{unit}"
        for name in names
        for size, unit in (units.get(name, (1, "")),)
    }
