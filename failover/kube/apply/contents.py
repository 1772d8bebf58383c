"""Lists the objects that would be deleted with a namespace or a CustomResourceDefinition, and follows their owners by UID."""

from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from failover.kube.apply.concurrency import map_concurrently
from failover.kube.apply.discovery import KindDiscovery, Resource
from failover.kube.connection.responses import Forbidden
from failover.kube.fence import STEP_JOB_LABEL
from failover.kube.permissions import spare_roles
from failover.model.deletion import holds_data
from failover.model.errors import NotFound, TargetError
from failover.model.objects import ContainedObject, Listing, ObjectRef
from failover.model.text import join_abbreviated, one_line

RawMetadata = dict[str, Any]
ReadMetadata = Callable[[str], Awaitable[list[RawMetadata]]]
"""Reads the list under a path, and returns the metadata of each object."""

NAMESPACE_DEFAULT_OBJECTS = frozenset(
    {("", "ConfigMap", "kube-root-ca.crt"), ("", "ServiceAccount", "default")}
)
"""(group, kind, name) of the objects that Kubernetes puts into every namespace."""
EVENTS = frozenset({("", "Event"), ("events.k8s.io", "Event")})
"""Events are ignored: they only describe other objects, and expire by themselves."""
FAILOVER_RBAC_OBJECTS = frozenset(
    {("rbac.authorization.k8s.io", kind, "failover") for kind in ("Role", "RoleBinding")}
)
"""The Role and RoleBinding that `failover join` creates in a namespace."""
BUILT_IN_FINALIZERS = frozenset(
    {"customresourcecleanup.apiextensions.k8s.io", "foregroundDeletion", "orphan"}
)
"""Finalizers that Kubernetes sets and removes by itself."""
SINGLE_NAMESPACES_MAX = 8
"""For more namespaces than these, each kind is listed once in the whole cluster."""


def finalizers_of(metadata: Mapping[str, Any]) -> tuple[str, ...]:
    """The finalizers that a controller has to remove before the object can go."""
    return tuple(
        one_line(name) for name in metadata.get("finalizers") or () if name not in BUILT_IN_FINALIZERS
    )


class ContentsReader:
    """Reads the contents of namespaces and CustomResourceDefinitions, requesting each list only once."""

    def __init__(self, discovery: KindDiscovery, read_metadata: ReadMetadata) -> None:
        self._discovery, self._read_metadata = discovery, read_metadata
        self._lists: dict[tuple[Resource, str], dict[str, list[RawMetadata]] | TargetError] = {}
        """By kind and namespace ("" for all): the objects by namespace, or why they could not be listed."""
        self._kinds: dict[tuple[str, str], Resource | None] = {}
        self._everywhere = False

    async def read(self, refs: Sequence[ObjectRef], only: str) -> tuple[Listing, ...]:
        """Lists the contents of each namespace or definition in `refs`. `only` limits a namespace's listing to one core kind, if
        set. See `Cluster.contents_of`.
        """
        namespaces = sum(ref.kind == "Namespace" for ref in refs)
        self._everywhere = namespaces > SINGLE_NAMESPACES_MAX and not only
        kinds: list[Resource] = []
        silent: list[str] = []
        if namespaces and only:
            kinds = [one] if (one := await self._discovery.find("v1", only)) is not None else []
        elif namespaces:
            kinds, silent = await self._discovery.namespaced_kinds()
            kinds = [one for one in kinds if (one.group, one.kind) not in EVENTS]
        unknown = [f"the API group {join_abbreviated(silent, 3)} does not answer"] if silent else []
        return tuple(
            [
                await (
                    self._listing(kinds, ref.name, unknown)
                    if ref.kind == "Namespace"
                    else self._list_custom_resources(ref)
                )
                for ref in refs
            ]
        )

    async def _list_custom_resources(self, definition: ObjectRef) -> Listing:
        """The objects of a definition in all namespaces. Its name tells their kind: `widgets.example.com`."""
        plural, _, group = definition.name.partition(".")
        kinds = [one for one in await self._discovery.of_group(group) if one.plural == plural]
        if not kinds:
            return Listing(unknown=("the cluster serves no version of this CustomResourceDefinition",))
        return await self._listing(kinds, "", (), must_exist=True)

    async def _listing(
        self, kinds: Sequence[Resource], namespace: str, unknown: Iterable[str], *, must_exist: bool = False
    ) -> Listing:
        """Lists the objects of these kinds. With `must_exist`, a 404 means that the objects are unknown; otherwise, that the
        kind's definition was just deleted.
        """
        failed: dict[str, TargetError] = {}

        async def objects_of(kind: Resource) -> list[tuple[Resource, RawMetadata]]:
            try:
                return [(kind, item) for item in await self._list(kind, namespace)]
            except TargetError as error:
                if must_exist or not isinstance(error, NotFound):
                    failed[kind.name] = error
                return []

        found = [pair for pairs in await map_concurrently(kinds, objects_of) for pair in pairs]
        owners, gone = await self._owners([item for _, item in found])
        objects = (_occupant(kind, item) for kind, item in found if not _is_standard(kind, item))
        return Listing(
            objects=tuple(sorted(objects, key=lambda one: (not one.holds_data, one.ref.rank))),
            unknown=(*unknown, *_describe_list_errors(failed)),
            owners=owners,
            gone=gone,
        )

    async def _list(self, kind: Resource, namespace: str) -> list[RawMetadata]:
        """The objects of a kind in a namespace, or in all for "". Raises TargetError."""
        namespace = namespace if kind.namespaced else ""
        key = (kind, "" if self._everywhere else namespace)
        if key not in self._lists:
            path = kind.list_path(key[1]) if key[1] else f"{kind.prefix}/{kind.plural}"
            try:
                by_namespace = defaultdict(list)
                for item in await self._read_metadata(path):
                    by_namespace[key[1] or (item["namespace"] if kind.namespaced else "")].append(item)
                self._lists[key] = by_namespace
            except TargetError as error:
                self._lists[key] = error
        found = self._lists[key]
        if isinstance(found, TargetError):
            raise found
        return found.get(namespace, []) if namespace else [item for items in found.values() for item in items]

    async def _owners(self, items: list[RawMetadata]) -> tuple[dict[str, tuple[str, ...]], frozenset[str]]:
        """Follows the owner references. Returns each object's owners by UID, and the UIDs of owners that no longer exist."""
        owners = {item["uid"]: _owner_uids(item) for item in items}
        asked, gone, waiting = set(owners), set(), list(items)
        while waiting:
            item = waiting.pop()
            for owner in item.get("ownerReferences") or ():
                if owner["uid"] in asked:
                    continue
                asked.add(owner["uid"])
                with suppress(TargetError):
                    if (kind := await self._kind_of(owner)) is None:
                        continue  # nor can the garbage collector tell whether it exists
                    listed = await self._list(kind, item.get("namespace", ""))
                    found = next((one for one in listed if one["uid"] == owner["uid"]), None)
                    if found is None:
                        gone.add(owner["uid"])
                    else:
                        owners[found["uid"]] = _owner_uids(found)
                        waiting.append(found)
        return owners, frozenset(gone)

    async def _kind_of(self, owner: Mapping[str, Any]) -> Resource | None:
        key = (owner["apiVersion"].rpartition("/")[0], owner["kind"])
        if key not in self._kinds:
            self._kinds[key] = await self._discovery.preferred(*key)
        return self._kinds[key]


def _owner_uids(item: RawMetadata) -> tuple[str, ...]:
    return tuple(owner["uid"] for owner in item.get("ownerReferences") or ())


def _occupant(kind: Resource, item: RawMetadata) -> ContainedObject:
    """Summarizes an object that would be deleted: its finalizers, its grace period, and whether it holds data."""
    ref = ObjectRef(
        group=kind.group, kind=kind.kind, namespace=item.get("namespace", ""), name=one_line(item["name"])
    )
    ephemeral = any(owner["kind"] == "Pod" for owner in item.get("ownerReferences") or ())
    return ContainedObject(
        ref=ref,
        uid=item["uid"],
        finalizers=finalizers_of(item),
        grace_s=int(item.get("deletionGracePeriodSeconds") or 0),
        holds_data=holds_data(ref) and not ephemeral,
    )


def _is_standard(kind: Resource, item: RawMetadata) -> bool:
    """Whether Kubernetes, `failover join` or a step has created the object, and it is of no use without its namespace."""
    key, labels = (kind.group, kind.kind, item["name"]), item.get("labels") or {}
    if key[:2] in (("batch", "Job"), ("", "Pod")):
        return STEP_JOB_LABEL in labels
    if key in FAILOVER_RBAC_OBJECTS or (
        kind.kind == "RoleBinding" and spare_roles.namespace_of(item["name"])
    ):
        return labels.get("app.kubernetes.io/name") == "failover"
    if key[:2] == ("", "Endpoints"):  # they name no owner, and go with their Service
        managers = {entry.get("manager") for entry in item.get("managedFields") or ()}
        marks = (*labels, *(item.get("annotations") or ()))
        return managers == {"kube-controller-manager"} or any(
            mark.startswith("endpoints.kubernetes.io/") for mark in marks
        )
    return key in NAMESPACE_DEFAULT_OBJECTS


def _describe_list_errors(failed: Mapping[str, TargetError]) -> list[str]:
    """Why these kinds could not be listed."""
    forbidden = sorted(name for name, error in failed.items() if isinstance(error, Forbidden))
    others = sorted(failed.keys() - set(forbidden))
    found = (
        [
            f"failover lacks permission to list {join_abbreviated(forbidden, 3)} (see `failover rbac --namespaces`)"
        ]
        if forbidden
        else []
    )
    return found + (
        [f"{join_abbreviated(others, 3)} cannot be listed ({failed[others[0]]})"] if others else []
    )
