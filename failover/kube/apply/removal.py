"""Removes an application's objects from one cluster.

Objects that failover created are deleted. Objects that it adopted are "released": they stay, but failover stops managing them.

Each request names the UID and resourceVersion. The leader's number (epoch) is written into the object first. The cluster's
admission policy (the "fence") checks that write, so a former leader cannot delete anything.
"""

from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from failover.kube.apply.bodies import read_state
from failover.kube.apply.concurrency import map_concurrently
from failover.kube.apply.contents import ContentsReader, ReadMetadata, finalizers_of
from failover.kube.apply.deleted_namespaces import NamespacedRequests, detect_deleted_namespace
from failover.kube.apply.discovery import KindDiscovery, ObjectGetter, Resource
from failover.kube.apply.field_owners import MANAGER
from failover.kube.apply.immutable import deletes_claims
from failover.kube.connection.responses import Forbidden, NoSuchPath
from failover.kube.fence import APPLICATION_LABEL, DIGEST_ANNOTATION, EPOCH_ANNOTATION
from failover.kube.reading.reader import SINGLE_GETS_MAX
from failover.model.changes import ObjectChange
from failover.model.errors import Conflict, NotFound, Unavailable
from failover.model.malformed import why_malformed
from failover.model.objects import CREATED_FOR, Listing, ObjectAction, ObjectRef, ObjectState, OwnedObject
from failover.model.permit import Permit
from failover.model.text import one_line

MERGE = "application/merge-patch+json"
ATTEMPTS_MAX = 8
"""While pods stop, controllers write the status of a workload many times a second. Each of these writes moves its version."""
POD_OWNERS = frozenset({"apps", "batch"})
"""The groups whose objects are deleted in the foreground: they stay until their pods have stopped. Other kinds go in the
background, as with kubectl, because an operator may need the dependents to clean up."""
HELM_RESOURCE_POLICY = "helm.sh/resource-policy"

Send = Callable[..., Awaitable[dict[str, Any]]]


class ObjectRemover:
    """Removes objects of one cluster. All write requests go through `send`."""

    def __init__(
        self, transport: ObjectGetter, discovery: KindDiscovery, read_metadata: ReadMetadata, send: Send
    ) -> None:
        self._transport, self._discovery = NamespacedRequests(transport), discovery
        self._read_metadata, self._send = read_metadata, send

    # -- looking -------------------------------------------------------------------------------------------------------

    async def find(self, owned: Sequence[OwnedObject]) -> tuple[ObjectState, ...]:
        """Reads the present state of each object, including whether it still exists. See `Cluster.find_objects`."""
        groups: dict[tuple[str, str, str], list[ObjectRef]] = defaultdict(list)
        for row in owned:
            groups[row.ref.group, row.ref.kind, row.ref.namespace].append(row.ref)
        known: dict[ObjectRef, ObjectState] = {}
        resources: dict[tuple[str, str], Resource | None] = {}
        for (group, kind, namespace), refs in groups.items():
            try:
                if (group, kind) not in resources:
                    resources[group, kind] = await self._discovery.preferred(group, kind)
            except Unavailable as error:
                await self._transport.get("/apis")  # raises if the trouble is not this group's alone
                why = f"the API group {group} does not answer ({error})"
                known |= {ref: ObjectState(ref=ref, exists=False, refused=why) for ref in refs}
                continue
            resource = resources[group, kind]
            # A list has neither the StatefulSet's `spec` nor the Namespace's `status`, and would show all Secrets.
            if (
                resource
                and len(refs) > SINGLE_GETS_MAX
                and kind not in ("StatefulSet", "Namespace", "Secret")
            ):
                with suppress(Forbidden, NotFound):
                    items = await self._read_metadata(resource.list_path(namespace))
                    found = {item["name"]: item for item in items}
                    known |= {ref: self._state(ref, {"metadata": found.get(ref.name)}) for ref in refs}

        async def state_of(row: OwnedObject) -> ObjectState:
            return known.get(row.ref) or await self._find(row.ref, resources[row.ref.group, row.ref.kind])

        return tuple(await map_concurrently(owned, state_of))

    async def _find(self, ref: ObjectRef, resource: Resource | None) -> ObjectState:
        if resource is None:
            return ObjectState(ref=ref, exists=False)
        try:
            return self._state(ref, await self._transport.get(resource.path(ref)))
        except Forbidden as error:
            return ObjectState(ref=ref, exists=False, refused=str(error))
        except NoSuchPath:  # its definition is gone, or serves another version now
            self._discovery.forget(resource.prefix.split("/", 2)[2])
            now = await self._discovery.preferred(ref.group, ref.kind)
            return await self._find(ref, now if now != resource else None)
        except NotFound:
            return ObjectState(ref=ref, exists=False)

    def _state(self, ref: ObjectRef, item: dict[str, Any]) -> ObjectState:
        """Parses an object, with the details that matter for a deletion, such as finalizers. Raises Unavailable if it is
        malformed.
        """
        metadata = item["metadata"]
        if not metadata:
            return ObjectState(ref=ref, exists=False)
        try:
            return replace(
                read_state(ref, item),
                finalizers=finalizers_of(metadata),
                deleting=bool(metadata.get("deletionTimestamp")),
                held_by=_deletion_blockers(item) if ref.kind == "Namespace" else "",
                keep=str((metadata.get("annotations") or {}).get(HELM_RESOURCE_POLICY, "")).strip().lower()
                == "keep",
                deletes_claims=ref.kind == "StatefulSet" and deletes_claims(item),
            )
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            sentence = f"{self._transport.target}: {ref} cannot be read ({why_malformed(error)})"
            raise Unavailable(sentence, target=self._transport.target) from None

    async def contents(self, refs: Sequence[ObjectRef], only: str) -> tuple[Listing, ...]:
        """Lists the objects that would be deleted along with these namespaces or CRDs. See `Cluster.contents_of`."""
        try:
            return await ContentsReader(self._discovery, self._read_metadata).read(refs, only)
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            sentence = f"{self._transport.target}: a list of objects from the API server cannot be read ({why_malformed(error)})"
            raise Unavailable(sentence, target=self._transport.target) from None

    # -- removing ------------------------------------------------------------------------------------------------------

    async def remove(self, permit: Permit, change: ObjectChange) -> str:
        """Deletes or releases an object, without waiting for it to disappear. Returns a note such as "was gone already", or "".

        Raises Conflict if the object was replaced, or another manager has adopted it.
        """
        resource = await self._discovery.preferred(change.object.group, change.object.kind)
        if resource is None:
            return "is already gone: the cluster's API server no longer serves this resource kind"
        path, version = resource.path(change.object), change.resource_version
        for attempt in range(ATTEMPTS_MAX):
            try:
                marking = self._write_epoch(permit, change, path, version)
                marked = await detect_deleted_namespace(self._transport, change.object.namespace, marking)
                if change.action is not ObjectAction.RELEASE:
                    await self._delete(permit, change.object, path, marked["metadata"])
                elif change.heir is None:
                    await self._release(permit, path, marked)
                return ""
            except NotFound:
                return "was gone already"
            except Conflict:
                if attempt == ATTEMPTS_MAX - 1:
                    raise
                version = await self._version_now(change, path)
        raise AssertionError("unreachable")

    async def _write_epoch(
        self, permit: Permit, change: ObjectChange, path: str, version: str
    ) -> dict[str, Any]:
        """Writes the epoch into the object, and the application that takes the object over (`heir`). The fence rejects this write
        from a former leader.
        """
        marks = {"annotations": {EPOCH_ANNOTATION: str(int(permit.epoch))}}
        if change.heir is not None:
            marks["labels"] = {APPLICATION_LABEL: change.heir}
        body = {"metadata": {"uid": change.uid, "resourceVersion": version, **marks}}
        return await self._send(permit, "PATCH", f"{path}?fieldManager={MANAGER}", body, content_type=MERGE)

    async def _delete(self, permit: Permit, ref: ObjectRef, path: str, metadata: Mapping[str, Any]) -> None:
        if metadata.get("deletionTimestamp"):
            return  # a second request would replace the first one's choice about dependents
        body = {
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "propagationPolicy": "Foreground" if ref.group in POD_OWNERS else "Background",
            "preconditions": {"uid": metadata["uid"], "resourceVersion": metadata["resourceVersion"]},
        }
        await self._send(permit, "DELETE", path, body)

    async def _release(self, permit: Permit, path: str, marked: dict[str, Any]) -> None:
        """Removes failover's markers and field ownership. The field manager's name contains the epoch, as when scaling."""
        metadata = marked["metadata"]
        others = [
            entry
            for entry in metadata.get("managedFields") or ()
            if not str(entry.get("manager", "")).startswith(MANAGER)
        ]
        body = {
            "metadata": {
                "resourceVersion": metadata["resourceVersion"],
                "labels": {APPLICATION_LABEL: None},
                "annotations": {EPOCH_ANNOTATION: None, DIGEST_ANNOTATION: None, CREATED_FOR: None},
                "managedFields": others or [{}],  # an empty list would change nothing
            }
        }
        await self._send(
            permit, "PATCH", f"{path}?fieldManager={permit.field_manager}", body, content_type=MERGE
        )

    async def _version_now(self, change: ObjectChange, path: str) -> str:
        """The version to try again with. Raises Conflict if it is another object, or another application's, and NotFound."""
        state = self._state(change.object, await self._transport.get(path))
        if (state.uid, state.application) != (change.uid, change.application):
            sentence = (
                f"{self._transport.target}: {change.object} was recreated or no longer "
                "belongs to this application; it was left alone"
            )
            raise Conflict(sentence, target=self._transport.target)
        return state.resource_version


def _deletion_blockers(namespace: Mapping[str, Any]) -> str:
    conditions = (namespace.get("status") or {}).get("conditions") or ()
    found = [one_line(one.get("message", ""), 200) for one in conditions if one.get("status") == "True"]
    others = [name for name in (namespace.get("spec") or {}).get("finalizers") or () if name != "kubernetes"]
    return "; ".join([*found, *(f"the finalizer {one_line(name)} blocks the deletion" for name in others)])
