"""Lists the "siblings" of a workload: the workloads of the same kind and namespace that a policy could also protect.

Workloads that do not belong in a policy's `workloads`, such as those that an operator owns, are left out.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from failover.kube.fence import APPLICATION_LABEL, FENCE_NAMESPACE
from failover.kube.reading.reader import Reader
from failover.kube.workloads.argo_rollouts import workload_ref_of
from failover.kube.workloads.objects import list_path
from failover.kube.workloads.owners import has_operator, template_of
from failover.model.errors import Unavailable
from failover.model.listings import ListedWorkload
from failover.model.policy import WorkloadRef


async def sibling_workloads(
    reader: Reader, cluster: str, ref: WorkloadRef, rollouts: Sequence[WorkloadRef]
) -> frozenset[str]:
    """The names of the workloads with the kind and namespace of `ref`, from one list of metadata. Raises TargetError.

    `rollouts`: Rollouts of that namespace. A Deployment that only holds the template of one of them is left out.
    """
    try:
        names = {workload.name for workload in protectable(await reader.read_metadata(list_path(ref)))}
        if rollouts and not ref.is_rollout:
            found = await reader.read_named(
                list_path(rollouts[0]), {one.name for one in rollouts}, whole=True
            )
            holders = filter(None, map(workload_ref_of, found.values()))
            names -= {name for kind, name in holders if kind == ref.object_kind}
    except (KeyError, TypeError, AttributeError, ValueError) as error:
        sentence = f"{cluster}: the list of workloads at {list_path(ref)} cannot be read ({type(error).__name__}: {error})"
        raise Unavailable(sentence, target=cluster) from None
    return frozenset(names)


def protectable(listed: Iterable[Mapping[str, Any]]) -> list[ListedWorkload]:
    """The workloads that a policy could protect, by name, from the metadata of all of one kind and namespace.

    Flagger's primary takes the place of its template. It counts with the template's labels, which Flagger does not copy, and
    only if the template would count.
    """
    by_name = {metadata["name"]: metadata for metadata in listed}
    templates = set(map(template_of, by_name.values()))
    workloads = []
    for name, metadata in sorted(by_name.items()):
        template = template_of(metadata)
        original = by_name.get(template, metadata)
        if name not in templates and _is_standalone(metadata) and _is_standalone(original):
            labels = tuple(sorted((original.get("labels") or {}).items()))
            workloads.append(ListedWorkload(name=name, labels=labels, template=template))
    return workloads


def _is_standalone(metadata: Mapping[str, Any]) -> bool:
    """False for an operator's workload, one that is being deleted, one that failover has deployed, and failover itself."""
    labels = metadata.get("labels") or {}
    return not (
        has_operator(metadata)
        or metadata.get("deletionTimestamp")
        or APPLICATION_LABEL in labels
        or labels.get("app.kubernetes.io/part-of") == "failover"
        or metadata.get("namespace") == FENCE_NAMESPACE
    )
