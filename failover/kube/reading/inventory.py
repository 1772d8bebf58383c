"""Assembles an "inventory": the snapshot of a cluster's nodes, free capacity and workloads on which plans are based.

This module sends no requests; it works on what was already fetched. An error in one namespace or kind makes only those
workloads unknown.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from failover.kube.capacity.new_replicas import PodEnvironment
from failover.kube.capacity.nodes import free_nodes
from failover.kube.capacity.quotas import QUOTAS_PATH, Quotas
from failover.kube.capacity.scheduling import NodePools
from failover.kube.connection.responses import Forbidden, NoAnswer
from failover.kube.reading.tables import NodeTable, PodTable
from failover.kube.workloads.objects import workload_state
from failover.kube.workloads.pods import PodSummaries
from failover.kube.workloads.services import ServiceObject
from failover.model.errors import TargetError, Unavailable
from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory, WorkloadState, missing_permission
from failover.model.malformed import why_malformed
from failover.model.policy import WorkloadRef
from failover.model.resources import total
from failover.model.time import Now

RawObject = dict[str, Any]


@dataclass(slots=True)
class WorkloadGroup:
    """The requested workloads of one kind in one namespace. `items` maps each to its object, or to the error from reading it. A
    workload that does not exist has no entry.
    """

    refs: list[WorkloadRef] = field(default_factory=list)
    items: dict[WorkloadRef, RawObject | TargetError] = field(default_factory=dict)
    autoscalers: list[RawObject] = field(default_factory=list)


@dataclass(slots=True)
class InventoryExtras:
    """Optional parts of an inventory. `cpu_m`: millicores in use, by node."""

    quotas: Quotas = field(default_factory=Quotas)
    services: dict[str, list[ServiceObject]] = field(default_factory=dict)
    cpu_m: Mapping[str, int] | None = None


@dataclass(frozen=True, slots=True)
class NodeAndPodTables:
    """A cluster's nodes and pods, including every change up to `proven_mono`. `notes`: warnings about how they are refreshed."""

    nodes: NodeTable
    pods: PodTable
    proven_mono: float
    notes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class FetchedInventoryParts:
    """The parts of an inventory other than nodes and pods. `groups` and `errors` are keyed by request path."""

    groups: Mapping[str, WorkloadGroup]
    extras: InventoryExtras
    errors: Mapping[str, TargetError]
    fence_epoch: int | None


def assemble(
    name: ClusterName,
    uid: str,
    workloads: Sequence[WorkloadRef],
    tables: NodeAndPodTables,
    answers: FetchedInventoryParts,
    now: Now,
) -> tuple[ClusterInventory, NodePools]:
    """Builds the inventory, which is as old as its oldest part. `now`: when fetching began."""
    ready, used, extras = tables.nodes.ready(), tables.pods.used(), answers.extras
    free = free_nodes(ready, used)
    pools = NodePools(ready, free)
    around = PodEnvironment(PodSummaries(tables.pods.replicas(), now), pools, extras.quotas, extras.services)
    found = {
        ref: answers.errors.get(key) or state_of(name, ref, group, around)
        for key, group in answers.groups.items()
        for ref in group.refs
    }
    allocatable, no_quotas = total([node.whole for node in ready.values()]), answers.errors.get(QUOTAS_PATH)
    in_use = sum(amount for node, amount in (extras.cpu_m or {}).items() if node in ready)
    uncounted = (
        [f"the free capacity ignores ResourceQuotas, because they cannot be read ({no_quotas})"]
        if no_quotas
        else []
    )
    seen = ClusterInventory(
        cluster=name,
        uid=uid,
        taken_mono=min(now.mono, tables.proven_mono),
        nodes_total=len(tables.nodes),
        nodes_ready=len(ready),
        zones=len({node.labels.get("topology.kubernetes.io/zone") for node in ready.values()} - {None}),
        nodes=pools.states(free),
        allocatable=allocatable,
        requested=total([used[node] for node in ready if node in used]),
        utilisation=min(1.0, in_use / allocatable.cpu_m)
        if extras.cpu_m is not None and allocatable.cpu_m
        else None,
        workloads=tuple(one for ref in workloads if isinstance(one := found[ref], WorkloadState)),
        fence_epoch=answers.fence_epoch,
        odd=(*tables.nodes.odd(), *tables.pods.odd(), *uncounted, *tables.notes),
        forbidden=tuple((ref, one.right) for ref in workloads if isinstance(one := found[ref], Forbidden)),
        unread=tuple(
            (ref, describe_read_error(one)) for ref in workloads if isinstance(one := found[ref], TargetError)
        ),
    )
    return seen, pools


def state_of(
    cluster: str, ref: WorkloadRef, group: WorkloadGroup, around: PodEnvironment | None
) -> WorkloadState | TargetError:
    """Returns one workload's state, with `exists` False if it is missing. An unreadable workload is unknown, not missing, so its
    error is returned. `around`, if given, adds details from the cluster's pods, nodes, quotas and Services.
    """
    item = group.items.get(ref)
    if item is None:
        return WorkloadState(ref=ref, exists=False)
    if isinstance(item, TargetError):
        return item
    try:
        state = workload_state(ref, item, group.autoscalers)
        return state if around is None else around.complete(state, item)
    except (KeyError, ValueError, TypeError, AttributeError, RecursionError) as error:
        sentence = f"{ref} cannot be read ({why_malformed(error)})"
        return Unavailable(sentence, target=cluster)


def describe_read_error(error: TargetError) -> str:
    """Why a workload is unknown, and the remedy."""
    if isinstance(error, Forbidden):
        return missing_permission(error.right)
    if isinstance(error, NoAnswer):
        return (
            "API server requests for the workload's namespace or kind time out; check "
            "the API server's load, and any proxy in front of it"
        )
    cause = str(error).removeprefix(f"{error.target}: ")
    return f"{cause}; check the workload with `kubectl get`, using the controller's kubeconfig"
