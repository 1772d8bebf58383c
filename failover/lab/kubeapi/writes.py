"""Computes the object that results from a write to the lab's fake Kubernetes API server. The caller stores the result.

Covers create, update, patch, server-side apply, and the subresources `status` and `scale`.
"""

import copy
from dataclasses import dataclass
from typing import Any

from failover.kube.apply.bodies import ONLY_CREATE
from failover.lab.kubeapi.built_in_rules import check, check_fields, with_defaults
from failover.lab.kubeapi.kinds import Kind
from failover.lab.kubeapi.objects import ApiError, Object, conflict, qualified
from failover.lab.kubeapi.patches import json_patch, merge, strategic_merge
from failover.lab.kubeapi.server_side_apply import ApplyConflict, apply, note_scale, note_update


@dataclass(frozen=True, slots=True, kw_only=True)
class WriteRequest:
    """One request that changes an object. `content`: its media type."""

    kind: Kind
    method: str
    content: str
    body: Any
    manager: str
    name: str
    namespace: str = ""
    subresource: str = ""
    force: bool = False

    @property
    def applies(self) -> bool:
        return self.method == "PATCH" and "apply-patch" in self.content


def after_write(write: WriteRequest, before: Object | None) -> Object:
    """The whole object after the write. `before`: the current object, which is not modified, or None. Raises ApiError."""
    kind = write.kind
    if write.applies and not write.subresource:
        after = _applied(write, before)
    elif before is None:
        raise ApiError(404, "NotFound", f'{qualified(kind)} "{write.name}" not found')
    else:
        after = _updated(write, before)
    after = with_defaults(kind, after)
    check(kind, before, after)
    return after


def created(kind: Kind, body: Object, manager: str) -> Object:
    """The object that a POST makes."""
    metadata = body.setdefault("metadata", {})
    metadata.setdefault("name", "")
    item = with_defaults(kind, {**body, "apiVersion": kind.api_version, "kind": kind.kind})
    check(kind, None, item)
    return note_update({"metadata": {}}, item, manager, keyed=not kind.custom)


def _applied(write: WriteRequest, before: Object | None) -> Object:
    kind, sent = (
        write.kind,
        {**write.body, "metadata": {**(write.body.get("metadata") or {}), "name": write.name}},
    )
    if kind.namespaced:
        sent["metadata"]["namespace"] = write.namespace
    check_fields(kind, sent)
    uid, version = (str(sent["metadata"].get(key, "")) for key in ("uid", "resourceVersion"))
    if before is None:
        if uid:
            found = f"the provided object specified uid {uid}, and no existing object was found"
            message = (
                f'Operation cannot be fulfilled on {qualified(kind)} "{write.name}": uid mismatch: {found}'
            )
            raise ApiError(409, "Conflict", message)
    elif version == ONLY_CREATE or version not in ("", "0", before["metadata"]["resourceVersion"]):
        raise conflict(kind, write.name)
    elif uid not in ("", before["metadata"]["uid"]):
        group = f".{kind.group}" if kind.group else ""
        why = f'metadata.uid: Invalid value: "{uid}": field is immutable'
        raise ApiError(422, "Invalid", f'{kind.kind}{group} "{write.name}" is invalid: {why}')
    try:
        return apply(before, sent, write.manager, force=write.force, keyed=not kind.custom)
    except ApplyConflict as error:
        raise _field_conflict(error) from None


def _field_conflict(error: ApplyConflict) -> ApiError:
    """The 409 for field conflicts, worded as by a real server."""
    count = len(error.fields)
    told = "; ".join(f"{owner}: {field}" for owner, field in error.fields)
    causes = [
        {"reason": "FieldManagerConflict", "message": owner, "field": field} for owner, field in error.fields
    ]
    message = f"Apply failed with {count} conflict{'s' if count > 1 else ''}: {told}"
    return ApiError(409, "Conflict", message, causes=tuple(causes))


def _updated(write: WriteRequest, before: Object) -> Object:
    """The result of an update or patch of an existing object."""
    view = scale_of(write.kind, before) if write.subresource == "scale" else copy.deepcopy(before)
    if write.method == "PUT":
        wanted = dict(write.body)
    elif "json-patch" in write.content:
        wanted = json_patch(view, write.body)
    else:
        named = write.body.get("metadata") or {}
        blend = strategic_merge if "strategic" in write.content and not write.kind.custom else merge
        wanted = blend(view, write.body)
        if not named.get("resourceVersion"):
            wanted["metadata"] = {**wanted["metadata"], "resourceVersion": ""}
    expected = (wanted.get("metadata") or {}).get("resourceVersion", "")
    if expected and expected != before["metadata"]["resourceVersion"]:
        raise conflict(write.kind, write.name)
    uid = (write.body.get("metadata") or {}).get("uid") if isinstance(write.body, dict) else None
    if uid and uid != before["metadata"]["uid"]:
        why = f"UID in precondition: {uid}, UID in object meta: {before['metadata']['uid']}"
        message = f'Operation cannot be fulfilled on {qualified(write.kind)} "{write.name}": Precondition failed: {why}'
        raise ApiError(409, "Conflict", message)
    after = _changed_part(write.kind, before, wanted, write.subresource)
    if write.subresource == "status":
        return after
    if write.subresource == "scale":
        return note_scale(before, after, write.manager, write.kind.replicas_field)
    return note_update(before, after, write.manager, write.subresource, keyed=not write.kind.custom)


def _changed_part(kind: Kind, before: Object, wanted: Object, subresource: str) -> Object:
    """Returns the whole object, taking from `wanted` only the part that a write to this subresource may change."""
    if subresource == "scale":
        replicas = (wanted.get("spec") or {}).get("replicas", 0)
        return {**before, "spec": {**(before.get("spec") or {}), kind.replicas_field: replicas}}
    if subresource == "status":
        return {**before, "status": wanted.get("status", {})}
    given = wanted.get("metadata") or {}
    fixed = ("uid", "creationTimestamp", "generation", "name", "namespace")
    metadata = {**given, **{key: before["metadata"][key] for key in fixed if key in before["metadata"]}}
    if not given.get("managedFields"):
        metadata["managedFields"] = before["metadata"].get("managedFields", [])
    elif given["managedFields"] == [{}]:  # how a client clears the list
        metadata["managedFields"] = []
    after = {**wanted, "apiVersion": before["apiVersion"], "kind": before["kind"], "metadata": metadata}
    return {**after, "status": before["status"]} if "status" in before else after


def scale_of(kind: Kind, value: Object) -> Object:
    """The Scale subresource of a workload. As in a real server, `spec.replicas` is left out at 0."""
    metadata = value["metadata"]
    replicas = value.get("spec", {}).get(kind.replicas_field, 1)
    keep = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
    return {
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": {key: metadata[key] for key in keep if key in metadata},
        "spec": {"replicas": replicas} if replicas else {},
        "status": {"replicas": value.get("status", {}).get("replicas", 0), "selector": ""},
    }
