"""Fetches the objects for a cluster's "inventory", the snapshot on which plans are based: nodes, pods, workloads, autoscalers,
quotas and Services.

Lists are read page by page, and either complete or raise an error. A "table" is the in-memory cache of a cluster's nodes or
pods.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeVar
from urllib.parse import quote

from msgspec import Raw, json

from failover.kube.capacity.nodes import cpu_in_use
from failover.kube.capacity.quotas import LIMIT_RANGES_PATH, QUOTAS_PATH, Quotas
from failover.kube.connection.responses import (
    AnswerTooLarge,
    Forbidden,
    ListExpired,
    NoAnswer,
    NoSuchPath,
)
from failover.kube.connection.transport import READ_TIMEOUT_S, Transport
from failover.kube.fence import FENCE_PATH, HOLDS_KEY, epoch_of, text_in
from failover.kube.reading.inventory import (
    FetchedInventoryParts,
    InventoryExtras,
    NodeAndPodTables,
    RawObject,
    WorkloadGroup,
    state_of,
)
from failover.kube.reading.pages import ListPage, PageDecoder, run_in_own_iteration
from failover.kube.reading.query_runner import ClusterQuery, ClusterQueryRunner, affects_all_requests
from failover.kube.reading.shapes import NamedObject, NodeMetrics
from failover.kube.reading.tables import NodeTable, ObjectTable, PodTable
from failover.kube.reading.template_shapes import LimitRange, ResourceQuota
from failover.kube.workloads.argo_rollouts import with_template, workload_ref_path
from failover.kube.workloads.objects import autoscaler_path, list_path, object_path
from failover.kube.workloads.scaled_objects import scaled_objects_path
from failover.kube.workloads.services import ServiceObject, services_path
from failover.model.errors import NotFound, TargetError, Unavailable
from failover.model.inventory import WorkloadState
from failover.model.policy import WorkloadRef
from failover.model.time import Now
from failover.supervision import cancel_and_wait

T = TypeVar("T")
TableT = TypeVar("TableT", bound=ObjectTable[Any])

PAGE, SLOW_PAGE = 500, 50
PAGE_BYTES = 8 * 1024 * 1024
SMALL_PAGE_BYTES = 8 * 1024
"""Pages up to this size are decoded immediately: waiting for an event loop iteration would take far longer."""
GROUPS_AT_ONCE = 4
"""Namespaces whose workloads a run reads at the same time. Changes need connections too."""
LIST_ATTEMPTS_MAX = 3
METADATA_ONLY = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"
SINGLE_GETS_MAX = 3
KEDA_CHECKS_SKIPPED = 3
METRICS_PATH = "/apis/metrics.k8s.io/v1beta1/nodes"

METRICS = PageDecoder(NodeMetrics)
QUOTAS = PageDecoder(ResourceQuota)
LIMIT_RANGES = PageDecoder(LimitRange)
SERVICES = PageDecoder(ServiceObject)
RAW = PageDecoder(Raw)
_NAMED = json.Decoder(NamedObject)


@dataclass(slots=True)
class ListProgress:
    """How far a list has got. `more`: the token of its next page. `limit`: objects on a page; it falls after each page that was late."""

    more: str = ""
    version: int | None = None
    limit: int = PAGE


class Reader:
    """Reads lists, workloads and the other parts of an inventory from one cluster."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._questions = ClusterQueryRunner(transport.target)
        self.holds_text = ""
        """The list of replica holds, as `fence_epoch` last found it."""
        self._limits: dict[str, int] = {}
        """Reduced page sizes by path, for objects so large that a full page would block the event loop."""
        self._without_keda: dict[str, int] = {}
        """By namespace: how many more inventories skip the request for ScaledObjects."""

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
        """Reads the newest leader's number (epoch) from the ConfigMap that locks out former leaders. None if the ConfigMap is
        missing or invalid.
        """
        try:
            found = await self._transport.get(FENCE_PATH)
        except NotFound:
            self.holds_text = ""
            return None
        self.holds_text = text_in(found, HOLDS_KEY)
        return epoch_of(found)

    async def read_list(
        self,
        path: str,
        decoder: PageDecoder[T],
        take: Callable[[ListPage[T]], None],
        query: str = "",
        accept: str = "",
        *,
        timeout_s: float = READ_TIMEOUT_S,
        progress: ListProgress | None = None,
    ) -> int:
        """Reads a list, passes each page to `take` (one per event loop iteration), and returns the list's resourceVersion.

        `accept` requests another format than whole objects. `progress` resumes an earlier call that broke off. Raises
        Unavailable if the list expires before its end: a partial list never counts as complete (invariant I1).
        """

        def read(text: bytes) -> tuple[str, int]:
            page = decoder.decode(text)
            take(page)
            return page.more, page.version

        at = progress or ListProgress()
        while True:
            limit = min(at.limit, self._limits.get(path, PAGE))
            after = f"&continue={quote(at.more)}" if at.more else ""
            try:
                text = await self._transport.read(
                    f"{path}?limit={limit}{query}{after}", accept, timeout_s=timeout_s
                )
            except NoAnswer:
                at.limit = max(SLOW_PAGE, at.limit // 2)
                raise
            except AnswerTooLarge:
                if limit == 1:
                    raise
                self._limits[path] = max(1, limit // 8)
                continue
            if len(text) > PAGE_BYTES:
                self._limits[path] = max(1, limit * PAGE_BYTES // len(text))
            try:
                at.more, version = (
                    read(text)
                    if len(text) <= SMALL_PAGE_BYTES
                    else await run_in_own_iteration(partial(read, text))
                )
            except ValueError as error:
                sentence = f"{path}: the answer is not a list of objects ({error})"
                raise Unavailable(sentence, target=self._transport.target) from None
            at.version = version if at.version is None else at.version
            if not at.more:
                return at.version

    async def read_named(
        self, path: str, names: Collection[str], *, whole: bool = False
    ) -> dict[str, dict[str, Any]]:
        """Lists `path`, and returns the objects with these names that exist. Unless `whole` is set, reads only their metadata."""
        found: dict[str, dict[str, Any]] = {}

        def take(page: ListPage[Raw]) -> None:
            for item in page.items:
                name = _NAMED.decode(item).metadata.name
                if name in names:
                    found[name] = json.decode(item)

        await self.read_list(path, RAW, take, accept="" if whole else METADATA_ONLY)
        return found

    async def read_metadata(self, path: str) -> list[dict[str, Any]]:
        """The metadata of all objects in a list."""
        found: list[dict[str, Any]] = []

        def take(page: ListPage[Raw]) -> None:
            found.extend(json.decode(item)["metadata"] for item in page.items)

        await self.read_list(path, RAW, take, accept=METADATA_ONLY)
        return found

    async def read_table(self, make: Callable[[], TableT]) -> tuple[TableT, int]:
        """A new table from a whole list, and the list's version. If the list expires before its end, it begins again, a few times."""
        for left in reversed(range(LIST_ATTEMPTS_MAX)):
            table = make()
            try:
                return table, await self.fill_table(table, ListProgress())
            except ListExpired:
                if not left:
                    raise
        raise AssertionError("unreachable")

    async def fill_table(self, table: ObjectTable[Any], progress: ListProgress) -> int:
        """Puts the rest of a list into the table, and returns the list's version."""
        return await self.read_list(
            f"/api/v1/{table.kind}", table.decoder, partial(_fill, table), table.selector, progress=progress
        )

    async def list_tables(self, workloads: Sequence[WorkloadRef], now: Now) -> NodeAndPodTables:
        nodes, _ = await self.read_table(NodeTable)
        pods, _ = await self.read_table(partial(PodTable, self._transport.target, workloads))
        return NodeAndPodTables(nodes, pods, now.mono)

    async def read_other_parts(self, workloads: Sequence[WorkloadRef]) -> FetchedInventoryParts:
        """Fetches all parts of an inventory other than nodes and pods."""
        groups, extras = _groups(workloads), InventoryExtras()
        errors = await self._questions.ask(self._inventory_queries(groups, extras))
        for key in groups.keys() & errors.keys():
            if affects_all_requests(errors[key]):
                raise errors[key]
        # Read last: a cluster that has died meanwhile must keep its last inventory, with the workloads that it ran.
        return FetchedInventoryParts(groups, extras, errors, await self.fence_epoch())

    def _inventory_queries(
        self, groups: Mapping[str, WorkloadGroup], extras: InventoryExtras
    ) -> dict[str, ClusterQuery]:
        """The requests that may fail independently, keyed by path, with the workloads first."""
        timeout_s = self._transport.patience_s
        namespaces = dict.fromkeys(group.refs[0].namespace for group in groups.values())
        return {
            **{path: partial(self._read_group, path, group, timeout_s) for path, group in groups.items()},
            QUOTAS_PATH: partial(self._read_quotas, extras, timeout_s),
            METRICS_PATH: partial(self._read_load, extras, timeout_s),
            **{
                services_path(one): partial(self._read_services, extras, one, timeout_s) for one in namespaces
            },
        }

    async def _read_quotas(self, extras: InventoryExtras, timeout_s: float) -> None:
        """The quotas and defaults of all namespaces. Without them, a replica that a quota refuses is found when it does not start."""
        found = Quotas()
        with suppress(NotFound):
            await self.read_list(QUOTAS_PATH, QUOTAS, found.add_quotas, timeout_s=timeout_s)
            await self.read_list(LIMIT_RANGES_PATH, LIMIT_RANGES, found.add_defaults, timeout_s=timeout_s)
        extras.quotas = found

    async def _read_load(self, extras: InventoryExtras, timeout_s: float) -> None:
        """The CPU in use, by the metrics API: a hint for the strategy `most-free`."""
        in_use: dict[str, int] = {}

        def take(page: ListPage[NodeMetrics]) -> None:
            if page.odd:
                raise ValueError(page.odd[0].problem)
            in_use.update({one.metadata.name: cpu_in_use(one) for one in page.items})

        with suppress(KeyError):
            await self.read_list(METRICS_PATH, METRICS, take, timeout_s=timeout_s)
            extras.cpu_m = in_use

    async def _read_services(self, extras: InventoryExtras, namespace: str, timeout_s: float) -> None:
        """The Services of a namespace, if every one can be read."""
        pages: list[ListPage[ServiceObject]] = []
        await self.read_list(services_path(namespace), SERVICES, pages.append, timeout_s=timeout_s)
        if not any(page.odd for page in pages):
            extras.services[namespace] = [one for page in pages for one in page.items]

    async def workloads(self, refs: Sequence[WorkloadRef]) -> tuple[WorkloadState, ...]:
        """Reads the workloads' states in the order of `refs`, without details from pods and Services. Raises TargetError unless
        all can be read.
        """
        found: dict[WorkloadRef, WorkloadState] = {}
        groups = _groups(refs)
        unread = iter(groups.items())

        async def read_groups() -> None:
            for path, group in unread:
                await self._read_group(path, group, READ_TIMEOUT_S, always=True)

        workers = [asyncio.ensure_future(read_groups()) for _ in range(min(GROUPS_AT_ONCE, len(groups)))]
        try:
            await asyncio.gather(*workers)
        finally:
            await cancel_and_wait(*workers)
        for group in groups.values():
            for ref in group.refs:
                state = state_of(self._transport.target, ref, group, None)
                if isinstance(state, TargetError):
                    raise state
                found[ref] = state
        return tuple(found[ref] for ref in refs)

    async def _read_group(
        self, path: str, group: WorkloadGroup, timeout_s: float, *, always: bool = False
    ) -> None:
        """Reads the workloads of one kind and namespace, and their autoscalers. Uses single GETs for a few, and a list for many."""
        first = group.refs[0]
        try:
            if len(group.refs) <= SINGLE_GETS_MAX:
                group.items = await self._get_individually(group.refs, timeout_s)
            else:
                group.items = await self._get_by_list(path, group.refs, timeout_s)
        except NoSuchPath:
            if first.api.group == "apps":
                raise
            return  # the cluster lacks the kind's definition, and so all its objects
        for ref, item in group.items.items():
            if ref.is_rollout and isinstance(item, dict) and (holder := workload_ref_path(item)):
                with suppress(NotFound, Forbidden):
                    group.items[ref] = with_template(
                        item, await self._transport.get(holder, timeout_s=timeout_s)
                    )
        if any(isinstance(item, dict) for item in group.items.values()):
            group.autoscalers = await self._list(autoscaler_path(first.namespace), timeout_s)
            group.autoscalers += await self._scaled_objects(first.namespace, timeout_s, always=always)

    async def _scaled_objects(self, namespace: str, timeout_s: float, *, always: bool) -> list[RawObject]:
        """Lists a namespace's ScaledObjects. Unless `always`, a namespace that had none is checked only occasionally."""
        left = self._without_keda.get(namespace, 0)
        if left and not always:
            self._without_keda[namespace] = left - 1
            return []
        found: list[RawObject] = []
        with suppress(Forbidden):
            found = await self._list(scaled_objects_path(namespace), timeout_s)
        self._without_keda[namespace] = 0 if found else KEDA_CHECKS_SKIPPED
        return found

    async def _get_individually(
        self, wanted: Sequence[WorkloadRef], timeout_s: float
    ) -> dict[WorkloadRef, RawObject | TargetError]:
        found: dict[WorkloadRef, RawObject | TargetError] = {}
        for ref in wanted:
            try:
                found[ref] = await self._transport.get(object_path(ref), timeout_s=timeout_s)
            except (Forbidden, NoSuchPath) as error:
                if isinstance(error, NoSuchPath) and ref.api.group != "apps":
                    raise
                found[ref] = error
            except NotFound:
                continue
        return found

    async def _get_by_list(
        self, path: str, wanted: Sequence[WorkloadRef], timeout_s: float
    ) -> dict[WorkloadRef, RawObject | TargetError]:
        names = {ref.name: ref for ref in wanted}
        found: dict[WorkloadRef, RawObject | TargetError] = {}

        def take(page: ListPage[Raw]) -> None:
            for item in page.items:
                ref = names.get(_NAMED.decode(item).metadata.name)
                if ref is not None:
                    found[ref] = json.decode(item)

        await self.read_list(path, RAW, take, timeout_s=timeout_s)
        return found

    async def _list(self, path: str, timeout_s: float) -> list[RawObject]:
        """The objects of a short list; none if the cluster has no such API."""
        found: list[RawObject] = []
        try:
            await self.read_list(
                path,
                RAW,
                lambda page: found.extend(json.decode(item) for item in page.items),
                timeout_s=timeout_s,
            )
        except NotFound:
            return []
        return found


def _groups(refs: Sequence[WorkloadRef]) -> dict[str, WorkloadGroup]:
    """The workloads by the path of their list."""
    found: dict[str, WorkloadGroup] = defaultdict(WorkloadGroup)
    for ref in refs:
        found[list_path(ref)].refs.append(ref)
    return dict(found)


def _fill[T](table: ObjectTable[T], page: ListPage[T]) -> None:
    for item in page.items:
        table.put(item)
    for odd in page.odd:
        table.put(odd)
