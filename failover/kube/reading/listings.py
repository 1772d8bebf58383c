"""Lists the names and labels of the workloads in the namespaces that selectors cover. One list that fails affects no other."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial

from msgspec import json

from failover.kube.connection.responses import Forbidden, NoSuchPath
from failover.kube.reading.inventory import RawObject, describe_read_error
from failover.kube.reading.neighbours import protectable
from failover.kube.reading.query_runner import ClusterQueryRunner, affects_all_requests
from failover.kube.reading.reader import METADATA_ONLY, RAW, Reader
from failover.kube.workloads.argo_rollouts import workload_ref_of
from failover.kube.workloads.objects import list_path
from failover.model.listings import LISTED_MAX, WorkloadListing
from failover.model.malformed import why_malformed
from failover.model.policy import WorkloadRef
from failover.model.workload_kinds import ROLLOUT


class WorkloadLister:
    def __init__(self, reader: Reader, cluster: str) -> None:
        self._reader, self._queries = reader, ClusterQueryRunner(cluster)

    async def listings(self, kinds: Sequence[WorkloadRef]) -> tuple[WorkloadListing, ...]:
        """See `Cluster.list_workloads`."""
        await self._reader.uid()  # so that a lost cluster costs one timeout
        rollouts = (_rollouts_beside(one) for one in kinds if one.object_kind == "Deployment")
        refs = {list_path(one): one for one in (*kinds, *rollouts)}
        items: dict[WorkloadRef, list[RawObject]] = {}
        undefined: set[str] = set()

        async def read(path: str, ref: WorkloadRef) -> None:
            try:
                items[ref] = [] if ref.object_kind in undefined else await self._read(path, ref)
            except NoSuchPath:
                if ref.api.group == "apps":
                    raise
                undefined.add(ref.object_kind)
                items[ref] = []

        errors = await self._queries.ask({path: partial(read, path, ref) for path, ref in refs.items()})
        for fatal in filter(affects_all_requests, errors.values()):
            raise fatal
        found = []
        for path, ref in refs.items():
            error, beside = errors.get(path), errors.get(list_path(_rollouts_beside(ref)))
            if ref.object_kind == "Deployment" and not isinstance(beside, Forbidden):
                error = error or beside
            if error is not None:
                found.append(replace(_listing(ref, (), ()), error=describe_read_error(error)))
            elif items[ref] or ref in kinds:
                found.append(_listing(ref, items[ref], items.get(_rollouts_beside(ref), ())))
        return tuple(found)

    async def _read(self, path: str, ref: WorkloadRef) -> list[RawObject]:
        found: list[RawObject] = []
        await self._reader.read_list(
            path,
            RAW,
            lambda page: found.extend(map(json.decode, page.items)),
            accept="" if ref.is_rollout else METADATA_ONLY,
        )
        return found


def _rollouts_beside(ref: WorkloadRef) -> WorkloadRef:
    return WorkloadRef(object_kind=ROLLOUT, namespace=ref.namespace, name="")


def _listing(
    ref: WorkloadRef, items: Collection[RawObject], rollouts: Collection[RawObject]
) -> WorkloadListing:
    listing = partial(WorkloadListing, object_kind=ref.object_kind, namespace=ref.namespace)
    try:
        holders = set(map(workload_ref_of, rollouts))
        found = [
            workload
            for workload in protectable(item["metadata"] for item in items)
            if (ref.object_kind, workload.name) not in holders
        ]
    except (KeyError, TypeError, AttributeError) as error:
        return listing(error=f"the answer cannot be read ({why_malformed(error)})")
    if len(found) > LISTED_MAX:
        return listing(
            error=f"it has over {LISTED_MAX} {ref.api.plural}, too many for a selector; use `names`"
        )
    return listing(workloads=tuple(found))
