"""Finds and deletes the objects that `init`, `join`, `install` and `failover rbac` have made in a cluster.

Objects that failover has deployed for an application belong to that application, and are never among them.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from failover.kube.apply.concurrency import map_concurrently
from failover.kube.apply.contents import EVENTS, NAMESPACE_DEFAULT_OBJECTS
from failover.kube.apply.discovery import Resource
from failover.kube.fence import APPLICATION_LABEL, FENCE_NAMESPACE
from failover.kube.joining import responder
from failover.kube.joining.owner import ACCOUNT_PATH, FLEET_ANNOTATION, TOKEN, OwnedCluster
from failover.kube.permissions.rbac import LABELS
from failover.kube.permissions.spare_roles import ADMISSION
from failover.model.errors import TargetError
from failover.model.rbac import GROUP

_RBAC, _ADMISSION = f"/apis/{GROUP}/v1", f"/apis/{ADMISSION}"
ACCESS_KINDS = (
    Resource(_RBAC, "clusterrolebindings", False, "ClusterRoleBinding"),
    Resource(_RBAC, "rolebindings", True, "RoleBinding"),
    Resource(_RBAC, "clusterroles", False, "ClusterRole"),
    Resource(_RBAC, "roles", True, "Role"),
    Resource(_ADMISSION, "mutatingadmissionpolicybindings", False, "MutatingAdmissionPolicyBinding"),
    Resource(_ADMISSION, "mutatingadmissionpolicies", False, "MutatingAdmissionPolicy"),
    Resource(_ADMISSION, "validatingadmissionpolicybindings", False, "ValidatingAdmissionPolicyBinding"),
    Resource(_ADMISSION, "validatingadmissionpolicies", False, "ValidatingAdmissionPolicy"),
)
"""In the order of deletion: a controller that still runs somewhere loses its permissions before the fence goes."""
UNLABELLED = frozenset({("Secret", TOKEN), ("PersistentVolumeClaim", "failover-backups")})
NAMESPACE_PATH = f"/api/v1/namespaces/{FENCE_NAMESPACE}"
OWN_LABELS = {*LABELS.items(), (responder.LABEL, responder.NAME), ("app.kubernetes.io/part-of", "failover")}
"""An object in failover's namespace is failover's if it has one of these."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundObject:
    kind: str
    namespace: str
    name: str
    path: str

    @property
    def full_name(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


@dataclass(kw_only=True)
class Footprint:
    """`own`: failover's objects, in the order of deletion. `foreign`: other people's objects in failover's namespace.

    `retained`: PersistentVolumes that outlast their claims in that namespace. `unread`: the kinds that could not be listed.
    """

    own: list[FoundObject] = field(default_factory=list)
    foreign: list[FoundObject] = field(default_factory=list)
    retained: list[str] = field(default_factory=list)
    unread: list[str] = field(default_factory=list)

    @property
    def removable(self) -> list[FoundObject]:
        """Deleting the namespace would take along all that is in it, seen or not."""
        keeps_namespace = bool(self.foreign or self.unread)
        return [item for item in self.own if not (keeps_namespace and item.kind == "Namespace")]


async def joined_fleet(cluster: OwnedCluster) -> str:
    """The fleet that the cluster has joined; "" if none, or if the owner may not read that. Raises TargetError."""
    account = await cluster.read(ACCOUNT_PATH) or {}
    return str(account.get("metadata", {}).get("annotations", {}).get(FLEET_ANNOTATION, ""))


async def read_footprint(cluster: OwnedCluster) -> Footprint:
    """Raises TargetError."""
    footprint = Footprint()
    selector = ",".join([*(f"{key}%3D{value}" for key, value in LABELS.items()), f"!{APPLICATION_LABEL}"])
    for kind in ACCESS_KINDS:
        listed = await cluster.read(f"{kind.prefix}/{kind.plural}?labelSelector={selector}")
        if listed is None:
            footprint.unread.append(kind.name)
            continue
        for item in listed.get("items") or ():
            metadata = item["metadata"]
            # Somebody else's chart may be called `failover` too. Its objects name their manager, and ours do not.
            is_of_a_chart = "app.kubernetes.io/managed-by" in metadata["labels"]
            if metadata["name"].startswith("failover") and not is_of_a_chart:
                footprint.own.append(_found(kind, metadata))
    if (namespace := await cluster.read(NAMESPACE_PATH)) != {}:
        await _add_namespace_contents(cluster, footprint)
        if namespace and _has_own_label(namespace["metadata"]):
            footprint.own.append(
                FoundObject(kind="Namespace", namespace="", name=FENCE_NAMESPACE, path=NAMESPACE_PATH)
            )
    volumes = await cluster.items("/api/v1/persistentvolumes")
    if volumes is None:
        footprint.unread.append("persistentvolumes")
    for volume in volumes or ():
        spec = volume["spec"]
        is_ours = spec.get("claimRef", {}).get("namespace") == FENCE_NAMESPACE
        if is_ours and spec.get("persistentVolumeReclaimPolicy") == "Retain":
            footprint.retained.append(volume["metadata"]["name"])
    return footprint


async def _add_namespace_contents(cluster: OwnedCluster, footprint: Footprint) -> None:
    kinds, silent_groups = await cluster.discovery.namespaced_kinds()
    footprint.unread += silent_groups
    # Events and Endpoints only describe other objects.
    kinds = [kind for kind in kinds if (kind.group, kind.kind) not in {*EVENTS, ("", "Endpoints")}]
    lists = await map_concurrently(kinds, lambda kind: cluster.items(kind.list_path(FENCE_NAMESPACE)))
    known = {item.path for item in footprint.own}
    for kind, items in zip(kinds, lists, strict=True):
        if items is None:
            footprint.unread.append(kind.name)
        for metadata in (item["metadata"] for item in items or ()):
            found = _found(kind, metadata)
            is_standard = (kind.group, kind.kind, found.name) in NAMESPACE_DEFAULT_OBJECTS
            if is_standard or metadata.get("ownerReferences") or found.path in known:
                continue
            is_own = _has_own_label(metadata) or (found.kind, found.name) in UNLABELLED
            (footprint.own if is_own else footprint.foreign).append(found)


def _has_own_label(metadata: Mapping[str, Any]) -> bool:
    labels = metadata.get("labels") or {}
    return APPLICATION_LABEL not in labels and not OWN_LABELS.isdisjoint(labels.items())


def _found(kind: Resource, metadata: Mapping[str, Any]) -> FoundObject:
    namespace, name = metadata.get("namespace", ""), metadata["name"]
    path = f"{kind.list_path(namespace)}/{quote(name, safe='')}"
    return FoundObject(kind=kind.kind, namespace=namespace, name=name, path=path)


async def delete_footprint(cluster: OwnedCluster) -> None:
    """Deletes all that it can, and then raises the first TargetError."""
    errors = []
    for item in (await read_footprint(cluster)).removable:
        try:
            # Without a propagation policy, a Job would leave its pods behind.
            await cluster.delete(f"{item.path}?propagationPolicy=Background")
        except TargetError as error:
            errors.append(error)
    if errors:
        raise errors[0]
