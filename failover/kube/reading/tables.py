"""In-memory caches ("tables") of one cluster's nodes and pods, from which its free capacity is computed.

They keep only the fields that planning needs. A list request fills a table, and watch events update it. Malformed objects do
not fail the table: `odd()` returns a warning for each.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from sys import intern
from typing import Any, ClassVar, Protocol, TypeVar
from urllib.parse import quote

from msgspec import json
from msgspec.structs import replace

from failover.kube.capacity.nodes import ReadyNode, ready_node
from failover.kube.capacity.pod_requests import pod_requests
from failover.kube.reading.pages import MalformedObject, PageDecoder
from failover.kube.reading.shapes import Node, ObjectIdentity, PlacedPod, Pod, PodMetadata, WatchedObject
from failover.kube.workloads.pods import Replica, ReplicaReader
from failover.model.errors import Unavailable
from failover.model.policy import WorkloadRef
from failover.model.rechecks import WatchSign
from failover.model.resources import CPU, MEMORY, PODS, Resources

T = TypeVar("T")
PodRequests = tuple[tuple[str, int], ...]
PODS_MAX = 200_000
"""Kubernetes itself is made for 150,000."""
FULL_NODE_REQUESTS: PodRequests = ((CPU, 1 << 40), (MEMORY, 1 << 60), (PODS, 1 << 20))
"""The requests of a pod that cannot be read: its node then counts as full."""
FINISHED_PHASES = ("Succeeded", "Failed")
"""Phases of pods that no longer use their node's resources."""

_IDENTIFIED, _PLACED = json.Decoder(WatchedObject), json.Decoder(PlacedPod)


class TooManyPods(Unavailable):
    """The cluster has more than `PODS_MAX` pods. It then counts as unreadable, never as empty."""


class ObjectTable(Protocol[T]):
    """A cache of one kind of object. `selector`: the query parameter that filters out irrelevant objects."""

    kind: ClassVar[str]
    selector: ClassVar[str]
    decoder: PageDecoder[T]

    def put(self, item: T | MalformedObject, *, gone: bool = False) -> None: ...
    def contents(self) -> Mapping[Any, Any]: ...
    def __len__(self) -> int: ...


def count_mismatches[T](one: ObjectTable[T], other: ObjectTable[T]) -> int:
    """Counts the objects that differ between two tables."""
    first, second = one.contents(), other.contents()
    return sum(first.get(key, one) != second.get(key, other) for key in first.keys() | second.keys())


class NodeTable:
    """A cluster's nodes by name. Each value is a `ReadyNode`, None if the node accepts no pods, or an error message if it cannot
    be parsed.
    """

    kind: ClassVar[str] = "nodes"
    selector: ClassVar[str] = ""
    decoder = PageDecoder(Node)

    def __init__(self) -> None:
        self._nodes: dict[str, ReadyNode | str | None] = {}

    def put(self, item: Node | MalformedObject, *, gone: bool = False) -> None:
        name = intern(
            (_identity(item).name or "?") if isinstance(item, MalformedObject) else item.metadata.name
        )
        if gone:
            self._nodes.pop(name, None)
            return
        try:
            self._nodes[name] = item.problem if isinstance(item, MalformedObject) else ready_node(item)
        except (KeyError, ValueError) as error:
            self._nodes[name] = str(error)

    def ready(self) -> dict[str, ReadyNode]:
        return {name: one for name, one in self._nodes.items() if isinstance(one, ReadyNode)}

    def odd(self) -> list[str]:
        return [
            f"node {name} cannot be read ({one}), so its capacity is not counted"
            for name, one in self._nodes.items()
            if isinstance(one, str)
        ]

    def contents(self) -> Mapping[str, object]:
        return self._nodes

    def __len__(self) -> int:
        return len(self._nodes)


class PodTable:
    """Holds each pod's node and resource requests, and their totals per node. Pods of the given `workloads` are kept in more
    detail.

    A terminating pod counts until it is gone. `put` raises TooManyPods. `on_sign` hears when a workload loses one of its last
    two ready replicas.
    """

    kind: ClassVar[str] = "pods"
    selector: ClassVar[str] = "&fieldSelector=" + quote(
        ",".join(f"status.phase!={phase}" for phase in FINISHED_PHASES)
    )
    decoder = PageDecoder(Pod)

    def __init__(
        self,
        cluster: str,
        workloads: Iterable[WorkloadRef],
        on_sign: Callable[[WatchSign], None] = lambda sign: None,
    ) -> None:
        self._cluster, self.reading, self._on_sign = cluster, ReplicaReader(workloads), on_sign
        self._ready = Counter[WorkloadRef]()
        self._pods: dict[Hashable, tuple[str, PodRequests]] = {}
        self._replicas: dict[Hashable, Replica] = {}
        self._odd: dict[Hashable, str] = {}
        self._requests: dict[PodRequests, PodRequests] = {}
        self._sums: dict[str, dict[str, int]] = {}

    def put(self, item: Pod | MalformedObject, *, gone: bool = False) -> None:
        key = _key(_identity(item) if isinstance(item, MalformedObject) else item.metadata)
        before = self._replicas.get(key)
        self._replace(key, item, gone=gone)
        if (after := self._replicas.get(key)) is not None and after.is_ready:
            self._ready[after.workload] += 1
        if before is not None and before.is_ready:
            self._ready[before.workload] -= 1
            left = self._ready[before.workload]
            if left <= 1 and not (after and after.is_ready):
                has_failed = after is not None and after.waits is not None
                self._on_sign(WatchSign(workload=before.workload, last_one_failed=has_failed and not left))

    def _replace(self, key: Hashable, item: Pod | MalformedObject, *, gone: bool) -> None:
        if (old := self._pods.pop(key, None)) is not None:
            self._count(*old, -1)
            self._replicas.pop(key, None)
            self._odd.pop(key, None)
        if gone or (
            not isinstance(item, MalformedObject)
            and item.status is not None
            and item.status.phase in FINISHED_PHASES
        ):
            return
        if len(self._pods) >= PODS_MAX:
            raise TooManyPods(
                f"{self._cluster} has more than {PODS_MAX:,} pods, which is more than failover can read",
                target=self._cluster,
            )
        self._pods[key] = row = (
            self._malformed_row(key, item) if isinstance(item, MalformedObject) else self._row(key, item)
        )
        self._count(*row, 1)

    def _row(self, key: Hashable, pod: Pod) -> tuple[str, PodRequests]:
        """Returns the pod's node and requests, and stores its details if it belongs to one of the workloads."""
        if (replica := self.reading.of(pod)) is not None:
            self._replicas[key] = replica
        if pod.spec is None or not (node := pod.spec.node_name):
            return "", ()
        try:
            requests = tuple(pod_requests(pod.spec).items())
        except ValueError as error:
            return self._full_node_row(key, node, error)
        return intern(node), self._requests.setdefault(requests, requests)

    def _malformed_row(self, key: Hashable, odd: MalformedObject) -> tuple[str, PodRequests]:
        try:
            spec = _PLACED.decode(odd.text).spec
        except ValueError, RecursionError:
            self._odd[key] = (
                f"a pod cannot be read ({odd.problem}), so its node may have less free capacity than reported"
            )
            return "", ()
        return (
            self._full_node_row(key, spec.node_name, odd.problem)
            if spec is not None and spec.node_name
            else ("", ())
        )

    def _full_node_row(self, key: Hashable, node: str, problem: object) -> tuple[str, PodRequests]:
        self._odd[key] = f"a pod on {node} cannot be read ({problem}), so the node counts as full"
        return node, FULL_NODE_REQUESTS

    def _count(self, node: str, requests: PodRequests, sign: int) -> None:
        """Adds the requests to the node's totals, or subtracts them if `sign` is -1."""
        if not node:
            return
        sums = self._sums.setdefault(node, {})
        for name, amount in requests:
            sums[name] = sums.get(name, 0) + sign * amount
            if not sums[name]:
                del sums[name]
        if not sums:
            del self._sums[node]

    def used(self) -> dict[str, Resources]:
        """The summed requests of the pods on each node."""
        return {node: Resources.of(sums) for node, sums in self._sums.items()}

    def replicas(self) -> Iterator[tuple[str, Replica]]:
        """The workloads' pods, each with its node."""
        return ((self._pods[key][0], one) for key, one in self._replicas.items())

    def odd(self) -> list[str]:
        return list(self._odd.values())

    def contents(self) -> Mapping[Hashable, object]:
        """The data by which tables are compared. Of a template only the labels count, because whitespace in its raw JSON can vary."""
        replicas = {
            key: (replace(one, template=None), one.template and one.template.labels)
            for key, one in self._replicas.items()
        }
        return {key: (node, sorted(asked), replicas.get(key)) for key, (node, asked) in self._pods.items()}

    def __len__(self) -> int:
        return len(self._pods)


def _identity(odd: MalformedObject) -> ObjectIdentity:
    try:
        return _IDENTIFIED.decode(odd.text).metadata or ObjectIdentity()
    except ValueError, RecursionError:
        return ObjectIdentity()


def _key(metadata: ObjectIdentity | PodMetadata | None) -> Hashable:
    """A 64-bit key, to avoid storing the UID's 36 characters. A pod without UID and name gets a unique key."""
    if metadata is None or not (metadata.uid or metadata.name):
        return object()
    return hash(metadata.uid or (metadata.namespace, metadata.name))
