"""Reads a cluster's nodes, free capacity and workloads, page by page. A list is complete, or an error."""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any, TypeVar
from urllib.parse import quote

from msgspec import Raw, json

from failover.kube.fence import FENCE_PATH, epoch_of
from failover.kube.new_replicas import Surroundings
from failover.kube.nodes import DONE, NodesSeen, ReadyNode, RoomTaken, cpu_in_use, free_nodes
from failover.kube.objects import autoscaler_path, list_path, object_path, workload_state
from failover.kube.pages import Page, PageDecoder, in_turn
from failover.kube.pods import PodsSeen
from failover.kube.quotas import LIMIT_RANGES_PATH, QUOTAS_PATH, Quotas
from failover.kube.responses import AnswerTooLarge, ListExpired
from failover.kube.scheduling import NodePools
from failover.kube.shapes import Named, Node, NodeMetrics, Pod
from failover.kube.template_shapes import LimitRange, ResourceQuota
from failover.kube.transport import Transport
from failover.model.errors import NotFound, TargetError, Unavailable
from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory, WorkloadState
from failover.model.policy import WorkloadRef
from failover.model.resources import total
from failover.model.time import Now

T = TypeVar("T")

PAGE = 500
PAGE_BYTES = 8 * 1024 * 1024
INVENTORY_ATTEMPTS_MAX = 3
METADATA_ONLY = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=1,application/json"
SINGLE_GETS_MAX = 3
METRICS_PATH = "/apis/metrics.k8s.io/v1beta1/nodes"
RUNNING = quote(",".join(f"status.phase!={phase}" for phase in DONE))

NODES = PageDecoder(Node)
PODS = PageDecoder(Pod)
METRICS = PageDecoder(NodeMetrics)
QUOTAS = PageDecoder(ResourceQuota)
LIMIT_RANGES = PageDecoder(LimitRange)
RAW = PageDecoder(Raw)
_NAMED = json.Decoder(Named)


class Reader:
    """Reads through one transport."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._limits: dict[str, int] = {}
        """Objects on a page, by path, where they are so large that a whole page would hold up the event loop."""

    async def uid(self) -> str:
        """The identity of the cluster: the UID of its namespace kube-system."""
        found = await self._transport.get("/api/v1/namespaces/kube-system")
        metadata = found.get("metadata")
        uid = str(metadata.get("uid", "")) if isinstance(metadata, dict) else ""
        if not uid:
            raise Unavailable(
                f"{self._transport.target}: namespace kube-system has no UID", target=self._transport.target
            )
        return uid

    async def fence_epoch(self) -> int | None:
        """The epoch in the fence ConfigMap. None if there is none or it is not valid."""
        try:
            found = await self._transport.get(FENCE_PATH)
        except NotFound:
            return None
        return epoch_of(found)

    async def read_list(
        self,
        path: str,
        decoder: PageDecoder[T],
        take: Callable[[Page[T]], None],
        query: str = "",
        accept: str = "",
    ) -> None:
        """Give each page of a list to `take`, one page per iteration of the event loop. `accept`: another format than whole objects.

        Raises Unavailable if the list expires before its end: a part is never taken for the whole (I1).
        """

        def read(text: bytes) -> str:
            page = decoder.decode(text)
            take(page)
            return page.more

        more = ""
        while True:
            limit = self._limits.get(path, PAGE)
            after = f"&continue={quote(more)}" if more else ""
            try:
                text = await self._transport.read(f"{path}?limit={limit}{query}{after}", accept)
            except AnswerTooLarge:
                if limit == 1:
                    raise
                self._limits[path] = max(1, limit // 8)
                continue
            if len(text) > PAGE_BYTES:
                self._limits[path] = max(1, limit * PAGE_BYTES // len(text))
            try:
                more = await in_turn(partial(read, text))
            except ValueError as error:
                sentence = f"{path}: the answer is not a list of objects ({error})"
                raise Unavailable(sentence, target=self._transport.target) from None
            if not more:
                return

    async def read_named(self, path: str, names: Collection[str]) -> dict[str, dict[str, Any]]:
        """The metadata of the objects of these names in a list; nothing for those that do not exist."""
        found: dict[str, dict[str, Any]] = {}

        def take(page: Page[Raw]) -> None:
            for item in page.items:
                name = _NAMED.decode(item).metadata.name
                if name in names:
                    found[name] = json.decode(item)

        await self.read_list(path, RAW, take, accept=METADATA_ONLY)
        return found

    async def read_metadata(self, path: str) -> list[dict[str, Any]]:
        """The metadata of all objects in a list."""
        found: list[dict[str, Any]] = []

        def take(page: Page[Raw]) -> None:
            found.extend(json.decode(item)["metadata"] for item in page.items)

        await self.read_list(path, RAW, take, accept=METADATA_ONLY)
        return found

    async def inventory(
        self, name: ClusterName, workloads: Sequence[WorkloadRef], now: Now
    ) -> ClusterInventory:
        """A complete inventory. If a list expires before its end, reading starts again, a few times."""
        for attempt in range(INVENTORY_ATTEMPTS_MAX):
            try:
                return await self._inventory(name, workloads, now)
            except ListExpired:
                if attempt == INVENTORY_ATTEMPTS_MAX - 1:
                    raise
        raise AssertionError("unreachable")

    async def _inventory(
        self, name: ClusterName, workloads: Sequence[WorkloadRef], now: Now
    ) -> ClusterInventory:
        uid = await self.uid()
        nodes, taken, pods = NodesSeen(), RoomTaken(), PodsSeen(workloads, now)
        await self.read_list("/api/v1/nodes", NODES, nodes.add)
        await self.read_list(
            "/api/v1/pods", PODS, partial(_add_pods, taken, pods), f"&fieldSelector={RUNNING}"
        )
        used = taken.by_node()
        free = free_nodes(nodes.ready, used)
        quotas, unread = await self._quotas()
        pools = NodePools(nodes.ready, free)
        states = await self.workloads(workloads, Surroundings(pods, pools, quotas))
        return ClusterInventory(
            cluster=name,
            uid=uid,
            taken_mono=now.mono,
            nodes_total=nodes.total,
            nodes_ready=len(nodes.ready),
            nodes=pools.states(free),
            allocatable=total([node.whole for node in nodes.ready.values()]),
            requested=total([used[name] for name in nodes.ready if name in used]),
            utilisation=await self._utilisation(nodes.ready),
            workloads=states,
            fence_epoch=await self.fence_epoch(),
            odd=(*nodes.odd, *taken.odd, *unread),
        )

    async def _quotas(self) -> tuple[Quotas, tuple[str, ...]]:
        """The quotas and defaults of all namespaces, and a sentence if they cannot be read.

        An inventory without them is still complete: a replica that a quota refuses is then found when it does not start.
        """
        found = Quotas()
        try:
            await self.read_list(QUOTAS_PATH, QUOTAS, found.add_quotas)
            await self.read_list(LIMIT_RANGES_PATH, LIMIT_RANGES, found.add_defaults)
        except NotFound:
            return found, ()
        except ListExpired:
            raise
        except TargetError as error:
            return Quotas(), (f"quotas are not counted, because they cannot be read ({error})",)
        return found, ()

    async def _utilisation(self, nodes: Mapping[str, ReadyNode]) -> float | None:
        """CPU in use as a share of the ready nodes' capacity; None without a metrics API or the right to ask it.

        It is a hint for the strategy `most-free`. An inventory without it is still complete.
        """
        in_use: list[int] = []

        def take(page: Page[NodeMetrics]) -> None:
            if page.odd:
                raise ValueError(page.odd[0].problem)
            in_use.extend(cpu_in_use(one) for one in page.items if one.metadata.name in nodes)

        try:
            await self.read_list(METRICS_PATH, METRICS, take)
        except (TargetError, KeyError):
            return None
        whole = sum(node.whole.cpu_m for node in nodes.values())
        return min(1.0, sum(in_use) / whole) if whole else None

    async def workloads(
        self, refs: Sequence[WorkloadRef], seen: Surroundings | None = None
    ) -> tuple[WorkloadState, ...]:
        """States in the order of `refs`; `exists` is False for a missing object. Few are read one by one, many by list.

        `seen`: what was read of the cluster just before: without it, why replicas wait and where more may run is unknown.
        """
        groups: dict[tuple[str, str], list[WorkloadRef]] = defaultdict(list)
        for ref in refs:
            groups[ref.object_kind, ref.namespace].append(ref)
        autoscalers = {
            namespace: await self._list(autoscaler_path(namespace))
            for namespace in {ref.namespace for ref in refs}
        }
        found: dict[WorkloadRef, WorkloadState] = {}
        for (kind, namespace), wanted in groups.items():
            items = await (
                self._few(wanted) if len(wanted) <= SINGLE_GETS_MAX else self._many(kind, namespace, wanted)
            )
            for ref, item in items.items():
                found[ref] = self._state(ref, item, autoscalers[namespace], seen)
        return tuple(found.get(ref, WorkloadState(ref=ref, exists=False)) for ref in refs)

    def _state(
        self,
        ref: WorkloadRef,
        item: dict[str, Any],
        autoscalers: list[dict[str, Any]],
        seen: Surroundings | None,
    ) -> WorkloadState:
        """Raises Unavailable for an object that cannot be read: it is unknown, not missing."""
        try:
            state = workload_state(ref, item, autoscalers)
            return state if seen is None else seen.complete(state, item)
        except (KeyError, ValueError, TypeError, AttributeError) as error:
            sentence = f"{ref} cannot be read ({type(error).__name__}: {error})"
            raise Unavailable(sentence, target=self._transport.target) from None

    async def _few(self, wanted: Sequence[WorkloadRef]) -> dict[WorkloadRef, dict[str, Any]]:
        found = {}
        for ref in wanted:
            try:
                found[ref] = await self._transport.get(object_path(ref))
            except NotFound:
                continue
        return found

    async def _many(
        self, kind: str, namespace: str, wanted: Sequence[WorkloadRef]
    ) -> dict[WorkloadRef, dict[str, Any]]:
        names = {ref.name: ref for ref in wanted}
        found: dict[WorkloadRef, dict[str, Any]] = {}

        def take(page: Page[Raw]) -> None:
            for item in page.items:
                ref = names.get(_NAMED.decode(item).metadata.name)
                if ref is not None:
                    found[ref] = json.decode(item)

        await self.read_list(list_path(kind, namespace), RAW, take)
        return found

    async def _list(self, path: str) -> list[dict[str, Any]]:
        """The objects of a short list; none if the cluster has no such API."""
        found: list[dict[str, Any]] = []
        try:
            await self.read_list(
                path, RAW, lambda page: found.extend(json.decode(item) for item in page.items)
            )
        except NotFound:
            return []
        return found


def _add_pods(taken: RoomTaken, pods: PodsSeen, page: Page[Pod]) -> None:
    for odd in page.odd:
        taken.add_odd(odd)
    for pod in page.items:
        if pod.status is None or pod.status.phase not in DONE:
            taken.add(pod)
            pods.add(pod)
