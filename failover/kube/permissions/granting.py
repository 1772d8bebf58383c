"""Grants the controller its RBAC permissions in a cluster, with the credentials of the cluster's administrator (the "owner").

`grant` also revokes what is no longer needed, while `plan_addition` and `apply_addition` only add. A "spare role" is an unbound
ClusterRole with the rules of one namespace's Role. The controller binds it to get its permissions in a namespace that it has
created or recreated. A namespace with a spare role is "restorable".
"""

import asyncio
import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import quote

from failover.kube.apply.checks import missing_apply_permissions
from failover.kube.fence import APPLICATION_LABEL, FENCE_NAMESPACE
from failover.kube.joining.owner import MANAGER, OwnedCluster
from failover.kube.permissions import spare_roles
from failover.kube.permissions.rbac import ACCOUNT, LABELS, NAMESPACE_ROLE, OBJECTS_ROLE
from failover.model.errors import Conflict, LocalFault, NotFound
from failover.model.objects import CREATED_FOR, Manifest, Manifests, ObjectRef
from failover.model.rbac import GROUP, ROLES, RbacPermission, is_role_or_binding, rules_of

RbacObject = dict[str, Any]
RBAC = f"/apis/{GROUP}/v1"
NAMESPACE_DELETION_S = 60.0
"""How long to wait for a terminating namespace to disappear."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GrantResult:
    """The outcome of `grant`. `missing`: namespaces that do not exist, so that nothing was granted there."""

    missing: tuple[str, ...] = ()
    removed: tuple[RbacPermission, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class MissingGrant:
    """Permissions that a cluster does not grant yet, and the `documents` that add them.

    The other fields list namespaces. `namespaces`: must be created first. `missing`: do not exist, and no manifest creates
    them. `unrestorable`: created by manifests, but without a spare role.
    """

    rights: tuple[RbacPermission, ...]
    documents: tuple[RbacObject, ...]
    namespaces: tuple[RbacObject, ...]
    missing: tuple[str, ...]
    unrestorable: tuple[str, ...]


def namespace_creators(applications: Iterable[Manifests]) -> dict[str, str]:
    """For each namespace that manifests create, the first application that does."""
    found: dict[str, str] = {}
    for each in applications:
        for item in each.objects:
            if (item.ref.group, item.ref.kind) == ("", "Namespace"):
                found.setdefault(item.ref.name, str(each.application))
    return found


async def grant(cluster: OwnedCluster, documents: Sequence[RbacObject]) -> GrantResult:
    """Sets failover's permissions to exactly these, adding before revoking. Raises MissingPermission, TargetError."""
    before = await _application_roles(cluster)
    missing: dict[str, None] = {}
    for item in documents:
        namespace = item["metadata"].get("namespace", "")
        try:
            await cluster.apply(item)
        except NotFound:
            if namespace in ("", FENCE_NAMESPACE):
                raise
            missing[namespace] = None
    wanted = {_path(item) for item in documents}
    for item in before:
        if _path(item) not in wanted:
            await cluster.delete(_binding_path(item))
            await cluster.delete(_path(item))
    return GrantResult(
        missing=tuple(missing),
        removed=_not_covered(before, documents),
    )


async def _application_roles(cluster: OwnedCluster) -> list[RbacObject]:
    """failover's roles that depend on the applications, as far as the owner may read them."""
    selector = ",".join([*(f"{key}%3D{value}" for key, value in LABELS.items()), f"!{APPLICATION_LABEL}"])
    found = []
    for kind, name in (("Role", NAMESPACE_ROLE), ("ClusterRole", OBJECTS_ROLE)):
        listed = await cluster.read(f"{RBAC}/{kind.lower()}s?labelSelector={selector}") or {}
        found += [
            {**item, "kind": kind}
            for item in listed.get("items") or ()
            if item["metadata"]["name"] == name or _spare_role_namespace({**item, "kind": kind})
        ]
    return found


async def without_future_namespaces(
    cluster: OwnedCluster, documents: Sequence[RbacObject]
) -> list[RbacObject]:
    """Returns the documents without those in absent namespaces that have a spare role. The controller will create these namespaces
    itself, with the labels from their manifests.
    """
    future = {
        name
        for item in documents
        if (name := _spare_role_namespace(item)) and await _is_absent(cluster, name)
    }
    return [item for item in documents if item["metadata"].get("namespace") not in future - {FENCE_NAMESPACE}]


async def _is_absent(cluster: OwnedCluster, namespace: str) -> bool:
    """True also for a terminating namespace, and False if the owner may not read it."""
    found = await cluster.read(f"/api/v1/namespaces/{namespace}")
    return found is not None and (not found or bool(found["metadata"].get("deletionTimestamp")))


async def _absent_namespaces(
    cluster: OwnedCluster, documents: Iterable[RbacObject], creators: Mapping[str, str]
) -> tuple[tuple[RbacObject, ...], tuple[str, ...]]:
    """Finds the absent namespaces of these Roles. Returns Namespace objects for those that manifests create, and the names of the
    rest.
    """
    create, missing = [], []
    for name in dict.fromkeys(item["metadata"]["namespace"] for item in documents if item["kind"] == "Role"):
        if not await _is_absent(cluster, name):
            continue
        if name in creators:
            metadata = {"name": name, "annotations": {CREATED_FOR: creators[name]}}
            create.append({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        elif name != FENCE_NAMESPACE:
            missing.append(name)
    return tuple(create), tuple(missing)


async def _create_namespace(cluster: OwnedCluster, item: RbacObject) -> None:
    """Creates a namespace, after waiting for a terminating one of the same name. Leaves a namespace alone that somebody else has
    just created.
    """
    name = item["metadata"]["name"]
    for _ in range(int(NAMESPACE_DELETION_S / 0.5)):
        with suppress(Conflict):
            await cluster.transport.send("POST", f"/api/v1/namespaces?fieldManager={MANAGER}", item)
            return
        found = await cluster.read(f"/api/v1/namespaces/{name}")
        if found and not found["metadata"].get("deletionTimestamp"):
            return
        await asyncio.sleep(0.5)
    raise LocalFault(
        f"the namespace {name} is still being deleted: `kubectl describe namespace {name}` says what it waits for",
        target=cluster.config.name,
    )


# -- adding only ---------------------------------------------------------------------------------------------------------


async def controller_subject(cluster: OwnedCluster) -> RbacObject:
    """The user or ServiceAccount that holds failover's permissions in the cluster."""
    found = await cluster.read(f"{RBAC}/clusterrolebindings/failover") or {}
    account = {"kind": "ServiceAccount", "name": ACCOUNT, "namespace": FENCE_NAMESPACE}
    return dict(next(iter(found.get("subjects") or ()), account))


async def restorable_namespaces(
    cluster: OwnedCluster, used: Iterable[str], shipped: Collection[str]
) -> set[str]:
    """Returns the namespaces among `used` that have a spare role, or get one because manifests create them (`shipped`). Empty if
    the admission policy that confines spare roles is missing.
    """
    if not all([await cluster.read(path) for path in spare_roles.POLICY_PATHS]):
        return set()
    return {name for name in used if name in shipped or await cluster.read(spare_roles.role_path(name))}


async def with_present_rules(cluster: OwnedCluster, documents: Sequence[RbacObject]) -> list[RbacObject]:
    """The documents, extended so that `grant` takes no permission of an application away."""
    present = {_path(item): item for item in await _application_roles(cluster)}
    found = []
    for item in documents:
        if (live := present.pop(_path(item), None)) is None:
            found.append(item)
        else:
            found.append({**item, "rules": [*item["rules"], *_new_rules(live, item)]})
    for live in present.values():
        metadata = {
            key: value for key, value in live["metadata"].items() if key in ("name", "namespace", "labels")
        }
        found.append({**live, "apiVersion": f"{GROUP}/v1", "metadata": metadata})
    return found


def _new_rules(role: RbacObject, beyond: RbacObject) -> list[RbacObject]:
    return [rule for rule in role.get("rules") or () if _not_covered([{**role, "rules": [rule]}], [beyond])]


async def plan_addition(
    cluster: OwnedCluster, documents: Sequence[RbacObject], creators: Mapping[str, str]
) -> MissingGrant:
    """Plans what must be added to grant these roles while keeping all current permissions. Changes nothing.

    `documents`: roles and their bindings. A spare role has no binding.
    """
    namespaces, missing = await _absent_namespaces(cluster, documents, creators)
    anew = {item["metadata"]["name"] for item in namespaces}
    permissions: list[RbacPermission] = []
    changed: list[RbacObject] = []
    by_path = {_path(item): item for item in documents}
    for role in (item for item in documents if item["kind"] in ROLES):
        gone = role["metadata"].get("namespace") in anew
        live = {} if gone else await cluster.read(_path(role)) or {}
        held = [{**role, "rules": live.get("rules") or []}]
        new = _new_rules(role, held[0])
        merged = {**role, "rules": [*held[0]["rules"], *new]}
        if live:  # somebody else's grant in the meantime is not overwritten
            merged["metadata"] = {**role["metadata"], "resourceVersion": live["metadata"]["resourceVersion"]}
        changed += [merged] if new else []
        if (binding := by_path.get(_binding_path(role))) is None:
            continue
        bound = ({} if gone else await cluster.read(_path(binding)) or {}).get("subjects") or []
        unbound = binding["subjects"][0] not in bound
        permissions += _not_covered([merged], [] if unbound else held)
        changed += [{**binding, "subjects": [*bound, *binding["subjects"]]}] if unbound else []
    unrestorable = (creators.keys() & map(_scope, documents)) - set(map(_spare_role_namespace, documents))
    return MissingGrant(
        rights=tuple(permissions),
        documents=tuple(changed),
        namespaces=namespaces,
        missing=missing,
        unrestorable=tuple(sorted(unrestorable)),
    )


async def lacking_to_add(cluster: OwnedCluster, addition: MissingGrant) -> list[RbacPermission]:
    """The permissions that the owner lacks to apply the addition."""
    objects = [_as_manifest(item) for item in addition.documents]
    found = await missing_apply_permissions(
        cluster.transport, [*map(_as_manifest, addition.namespaces), *objects]
    )
    return [right for right in found if right[2] != "namespaces" or right[0] != "patch"]


async def apply_addition(cluster: OwnedCluster, addition: MissingGrant) -> None:
    """Creates the namespaces, roles and bindings that `plan_addition` planned. Raises TargetError."""
    for item in addition.namespaces:
        await _create_namespace(cluster, item)
    for item in addition.documents:
        await cluster.apply(item)


async def with_live_bodies(cluster: OwnedCluster, manifests: Manifests) -> Manifests:
    """Fills in the bodies of roles and bindings from the cluster, where no file or earlier deploy provides them."""
    found = []
    for item in manifests.objects:
        ref = item.ref
        if item.body or not is_role_or_binding(ref):
            found.append(item)
            continue
        live = await cluster.read(
            _path({"kind": ref.kind, "metadata": {"namespace": ref.namespace, "name": ref.name}})
        )
        labels = ((live or {}).get("metadata") or {}).get("labels") or {}
        managed = labels.get(APPLICATION_LABEL) == manifests.application
        found.append(replace(item, body=json.dumps(live if managed else {})))
    return replace(manifests, objects=tuple(found))


def _not_covered(documents: Iterable[RbacObject], by: Iterable[RbacObject]) -> tuple[RbacPermission, ...]:
    """The permissions that the roles in `documents` grant and the roles in `by` do not."""
    rules: dict[str, list[Any]] = {}
    for item in by:
        if item["kind"] in ROLES:
            rules.setdefault(_scope(item), []).extend(rules_of(item["rules"]))
    return tuple(
        dict.fromkeys(
            right
            for item in documents
            for namespace in (_scope(item),)
            for rule in rules_of(item.get("rules"))
            for right in rule.rights(namespace)
            if not any(one.allows(right) for where in {"", namespace} for one in rules.get(where, ()))
        )
    )


def _spare_role_namespace(role: RbacObject) -> str:
    """The namespace of a spare role; "" for any other role."""
    return spare_roles.namespace_of(role["metadata"]["name"]) if role["kind"] == "ClusterRole" else ""


def _scope(role: RbacObject) -> str:
    """The namespace in which a role's rules hold; "" for the whole cluster."""
    return _spare_role_namespace(role) or str(role["metadata"].get("namespace", ""))


def _binding_path(role: RbacObject) -> str:
    if namespace := _spare_role_namespace(role):
        return spare_roles.binding_path(namespace)
    return _path({**role, "kind": f"{role['kind']}Binding"})


def _path(item: Mapping[str, Any]) -> str:
    """The API path of a role or binding."""
    metadata = item["metadata"]
    inside = f"/namespaces/{metadata['namespace']}" if metadata.get("namespace") else ""
    return f"{RBAC}{inside}/{item['kind'].lower()}s/{quote(metadata['name'], safe='')}"


def _as_manifest(item: RbacObject) -> Manifest:
    version, metadata = item["apiVersion"], item["metadata"]
    group, namespace = version.rpartition("/")[0], metadata.get("namespace", "")
    ref = ObjectRef(group=group, kind=item["kind"], namespace=namespace, name=metadata["name"])
    return Manifest(ref=ref, api_version=version, body=json.dumps(item))
