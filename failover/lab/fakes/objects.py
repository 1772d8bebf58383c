"""Stores a fake cluster's Kubernetes objects, and answers the requests of failover's real object client from memory.

Writes follow the rules of the lab's API server. Workloads' replica counts come from the `ClusterWorld`.
"""

import json
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any
from urllib.parse import parse_qs, unquote

from failover.kube.capacity.pod_requests import template_requests
from failover.kube.connection.responses import error_of_response
from failover.kube.workloads.objects import managers_of
from failover.lab.fakes.workloads import HPA_CONTROLLER, WorkloadHost
from failover.lab.kubeapi.discovery import VERBS
from failover.lab.kubeapi.kinds import CRD_KIND, KINDS, Kind, defined_kinds
from failover.lab.kubeapi.objects import ApiError, Object
from failover.lab.kubeapi.server_side_apply import with_scaled_by
from failover.lab.kubeapi.writes import WriteRequest, after_write, created
from failover.model.errors import NotFound
from failover.model.inventory import Autoscaler
from failover.model.objects import WORKLOAD_KINDS
from failover.model.policy import WorkloadRef

ObjectKey = tuple[str, str, str, str]
"""Group, plural, namespace, name."""
BUILT_IN_NAMESPACES = frozenset({"default", "kube-system", "failover"})
"""Namespaces of every cluster."""


@dataclass(frozen=True, slots=True)
class ApiPath:
    """What a path names: a kind, a list (`name` "") or an object."""

    group: str
    plural: str
    namespace: str
    name: str
    options: dict[str, str]
    subresource: str = ""

    @property
    def key(self) -> ObjectKey:
        return (self.group, self.plural, self.namespace, self.name)


def parse_api_path(path: str) -> ApiPath:
    """Read a path such as `/apis/apps/v1/namespaces/shop/deployments/web?force=true`."""
    plain, _, query = path.partition("?")
    parts = [unquote(part) for part in plain.split("/")[1:]]
    group, rest = ("", parts[2:]) if parts[0] == "api" else (parts[1], parts[3:])
    namespace = ""
    if rest[:1] == ["namespaces"] and len(rest) > 2:
        namespace, rest = rest[1], rest[2:]
    plural, name, subresource = (*rest, "", "", "")[:3]
    options = {key: value[0] for key, value in parse_qs(query).items()}
    return ApiPath(group, plural, namespace, name, options, subresource)


class InMemoryObjects:
    """The objects of one cluster. Callers must not change the objects that it returns."""

    def __init__(self, world: WorkloadHost) -> None:
        self._world = world
        self._items: dict[ObjectKey, Object] = {}
        self._made = 100  # no object ever has version 1
        self._custom: dict[tuple[str, str], Kind] = {}
        self.applied: list[str] = []
        """Every object that failover's requests created or changed, in order."""
        self.deleted: list[str] = []
        """Every object that failover's requests deleted, in order."""
        self.refused: dict[ObjectKey, str] = {}
        """Objects that an admission webhook rejects, each with the webhook's message."""

    def kind(self, group: str, plural: str) -> Kind | None:
        """A kind that the cluster serves."""
        return KINDS.get((group, plural)) or self._custom.get((group, plural))

    def resources(self, api_version: str) -> list[Object]:
        """The kinds of one API version, as discovery gives them."""
        return [
            {"name": kind.plural, "kind": kind.kind, "namespaced": kind.namespaced, "verbs": VERBS}
            for kind in (*KINDS.values(), *self._custom.values())
            if kind.api_version == api_version
        ]

    def groups(self) -> list[Object]:
        """The groups of the API, as discovery gives them."""
        versions = {kind.group: kind.api_version for kind in (*KINDS.values(), *self._custom.values())}
        return [
            {
                "name": group,
                "preferredVersion": {"groupVersion": version},
                "versions": [{"groupVersion": version}],
            }
            for group, version in versions.items()
            if group
        ]

    def select(self, group: str, plural: str, namespace: str) -> list[Object]:
        """All objects of a kind, in one namespace if it names one."""
        kinds = {kind.kind: kind.plural for kind in KINDS.values() if kind.group == "apps"}
        running = [("apps", kinds[ref.object_kind], ref.namespace, ref.name) for ref in self._world.workloads]
        known = dict.fromkeys((*self._items, *running))
        keys = [key for key in known if key[:2] == (group, plural) and namespace in ("", key[2])]
        return [item for key in keys if (item := self.find(key)) is not None]

    def stored(self) -> dict[ObjectKey, Object]:
        """All objects that requests have written."""
        return dict(self._items)

    def find(self, key: ObjectKey) -> Object | None:
        """The object as a read gives it now."""
        item, ref = self._items.get(key), _workload(key)
        if ref is None:
            return item
        if ref not in self._world.workloads:
            return None
        workload = self._world.workloads[ref]
        if item is None:  # it was there before anybody deployed
            made = {
                "metadata": {
                    "name": ref.name,
                    "namespace": ref.namespace,
                    "uid": f"uid-{self._world.name}-{ref}",
                }
            }
            item = {"apiVersion": "apps/v1", "kind": ref.object_kind, **made, "spec": {}}
        if (item["spec"]).get("replicas") != workload.wanted:
            after = {**item, "spec": {**item["spec"], "replicas": workload.wanted}}
            item = with_scaled_by(item, after, workload.managers[-1] if workload.managers else None)
            self._items[key] = item
        return {**item, "metadata": {**item["metadata"], "resourceVersion": str(workload.version)}}

    def write(self, address: ApiPath, method: str, content: str, body: Object) -> Object:
        """Apply a write request and return the resulting object. Raises ApiError where a real API server would return an error."""
        kind = self.kind(address.group, address.plural)
        if kind is None:
            raise ApiError(404, "NotFound", "the server could not find the requested resource")
        manager = address.options.get("fieldManager", "kubectl")
        name = address.name or body["metadata"]["name"]
        key = (address.group, address.plural, address.namespace, name)
        if key in self.refused:
            sentence = f'admission webhook "rules.example.com" denied the request: {self.refused[key]}'
            raise ApiError(403, "Forbidden", sentence)
        before = self.find(key)
        if method == "POST":
            after = created(kind, dict(body), manager)
        else:
            write = WriteRequest(
                kind=kind,
                method=method,
                content=content,
                body=body,
                manager=manager,
                name=name,
                namespace=address.namespace,
                subresource=address.subresource,
                force=address.options.get("force") == "true",
            )
            after = after_write(write, before)
        if before is None and kind.namespaced and not self._has_namespace(address.namespace):
            raise ApiError(404, "NotFound", f'namespaces "{address.namespace}" not found')
        if address.options.get("dryRun") == "All" or after == before:
            return after
        if after["metadata"].get("deletionTimestamp") and not after["metadata"].get("finalizers"):
            self.remove(key)
            return after
        return self._keep(kind, key, before, after, manager)

    def renew(self) -> None:
        """Give every object a new UID, as if it had been copied to a new cluster."""
        for key, item in self._items.items():
            metadata = {**item["metadata"], "uid": f"{item['metadata']['uid']}-copy"}
            self._items[key] = {**item, "metadata": metadata}

    def _has_namespace(self, name: str) -> bool:
        return (
            name in BUILT_IN_NAMESPACES
            or ("", "namespaces", "", name) in self._items
            or any(ref.namespace == name for ref in self._world.workloads)
        )

    def _keep(self, kind: Kind, key: ObjectKey, before: Object | None, after: Object, manager: str) -> Object:
        """Store the object under its next version, and update the workload, autoscaler or custom kind that it defines."""
        self._made += 1
        uid = before["metadata"]["uid"] if before else f"uid-{self._world.name}-{self._made}"
        version = str(self._made)
        ref = _workload(key)
        if ref is not None:
            version = str(self._upsert_workload(ref, after["spec"], manager))
        metadata = {**after["metadata"], "uid": uid, "resourceVersion": version}
        item = self._items[key] = {**after, "metadata": metadata}
        if kind is CRD_KIND:
            definitions = [one for (_, plural, _, _), one in self._items.items() if plural == CRD_KIND.plural]
            self._custom = defined_kinds(definitions, 0.0)
        if kind.kind == "HorizontalPodAutoscaler":
            self._attach_autoscaler(item)
        return item

    def _upsert_workload(self, ref: WorkloadRef, spec: Object, manager: str) -> int:
        """Create or update the workload with this spec's replicas and template. Returns the workload's version."""
        world, replicas = self._world, spec["replicas"]
        workload = world.workloads.get(ref)
        if workload is None:
            workload = world.add(ref, replicas, single_writer=ref.object_kind == "StatefulSet")
            workload.managers = (manager,)
        elif workload.wanted != replicas:
            world.set_replicas(ref, replicas, manager, whole_object=True)
        else:
            workload.version += 1
        workload.requests = template_requests((spec.get("template") or {}).get("spec") or {})
        return workload.version

    def _attach_autoscaler(self, item: Object) -> None:
        """Attach this autoscaler to its workload, and raise the replicas to `minReplicas` unless they are 0."""
        spec, metadata = item["spec"], item["metadata"]
        target = spec["scaleTargetRef"]
        ref = WorkloadRef(object_kind=target["kind"], namespace=metadata["namespace"], name=target["name"])
        workload = self._world.workloads.get(ref)
        if workload is not None:
            # Scale steps count the autoscaler's version up without the stored object, and a version never goes back.
            scaled = int(workload.autoscaler.resource_version) if workload.autoscaler is not None else 0
            workload.autoscaler = Autoscaler(
                name=metadata["name"],
                min_replicas=spec.get("minReplicas", 1),
                max_replicas=spec["maxReplicas"],
                resource_version=str(max(int(metadata["resourceVersion"]), scaled + 1)),
                managers=managers_of(metadata, "minReplicas"),
            )
            if 0 < workload.wanted < workload.autoscaler.min_replicas:
                self._world.set_replicas(ref, workload.autoscaler.min_replicas, HPA_CONTROLLER)

    def delete(self, address: ApiPath, options: Object) -> Object:
        """The answer to a request that deletes an object. Raises ApiError."""
        item = self.find(address.key)
        if item is None:
            raise ApiError(404, "NotFound", f'{address.plural} "{address.name}" not found')
        if address.key in self.refused:
            sentence = (
                f'admission webhook "rules.example.com" denied the request: {self.refused[address.key]}'
            )
            raise ApiError(403, "Forbidden", sentence)
        for field, value in (options.get("preconditions") or {}).items():
            if item["metadata"].get(field) != value:
                raise ApiError(409, "Conflict", f"the {field} in the precondition does not match")
        if item["metadata"].get("finalizers"):
            held = {**item["metadata"], "deletionTimestamp": "2000-01-01T00:00:00Z"}
            self._items[address.key] = {**item, "metadata": held}
            return self._items[address.key]
        self.remove(address.key)
        return {"kind": "Status", "status": "Success", "metadata": {}}

    def remove(self, key: ObjectKey) -> None:
        """Delete an object as another client would, along with a namespace's contents and any dependents that have no other owner."""
        gone = [key, *(one for one in self._items if key[:2] == ("", "namespaces") and one[2] == key[3])]
        for one in gone:
            self._items.pop(one, None)
            ref = _workload(one)
            if ref is not None:
                self._world.workloads.pop(ref, None)
        uids = {item["metadata"]["uid"] for item in self._items.values()}
        for one, item in list(self._items.items()):
            owners = {owner["uid"] for owner in item["metadata"].get("ownerReferences") or ()}
            if owners and not owners & uids and not item["metadata"].get("finalizers"):
                self.remove(one)


class InMemoryRequests:
    """Answers the API requests of failover's real object client from memory. `reach` simulates the network before each request,
    and raises if the cluster is unreachable.
    """

    def __init__(self, objects: InMemoryObjects, target: str, reach: Callable[[], Any]) -> None:
        self._objects, self._target, self._reach = objects, target, reach

    @property
    def target(self) -> str:
        return self._target

    async def get(self, path: str) -> Object:
        await self._reach()
        if path == "/apis":
            return {"groups": self._objects.groups()}
        address = parse_api_path(path)
        if not address.plural:
            version = path.removeprefix("/apis/").removeprefix("/api/")
            return {"resources": self._objects.resources(version)}
        if not address.name:
            return {"items": []}
        found = self._objects.find(address.key)
        if found is None:
            raise NotFound(f'{self._target}: 404 NotFound: {address.plural} "{address.name}" not found')
        return found

    async def send(self, method: str, path: str, body: Object, *, content_type: str) -> Object:
        """Answer a dry-run request."""
        await self._reach()
        return self.execute(method, path, body, content_type)

    def execute(self, method: str, path: str, body: Object, content_type: str) -> Object:
        """Answer a write. Raises the same errors as the client does for a real API server's responses."""
        try:
            if method == "DELETE":
                return self._objects.delete(parse_api_path(path), body)
            return self._objects.write(parse_api_path(path), method, content_type, body)
        except ApiError as error:
            text = json.dumps(error.status()).encode()
            raise error_of_response(self._target, error.code, {}, text, write=True) from None

    async def read_metadata(self, path: str) -> list[Object]:
        """See `Reader.read_metadata`."""
        await self._reach()
        place = parse_api_path(path)
        return [item["metadata"] for item in self._objects.select(place.group, place.plural, place.namespace)]

    async def read_named(self, path: str, names: Collection[str]) -> dict[str, Object]:
        """See `Reader.read_named`."""
        await self._reach()
        place = parse_api_path(path)
        found = {
            name: self._objects.find((place.group, place.plural, place.namespace, name)) for name in names
        }
        return {name: item for name, item in found.items() if item is not None}


def _workload(key: ObjectKey) -> WorkloadRef | None:
    """Return the workload for an object's key, or None if the object is not a workload."""
    kind = KINDS.get(key[:2])
    if kind is None or kind.group != "apps" or kind.kind not in WORKLOAD_KINDS:
        return None
    return WorkloadRef(object_kind=kind.kind, namespace=key[2], name=key[3])
