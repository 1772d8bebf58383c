"""Creates and changes an application's objects in one cluster by server-side apply, as a step of a deploy.

`live` is the object in the cluster, and `sent` is the manifest to apply. A `permit` is the leader's time-limited authorization
to write. Around the apply, failover takes ownership of fields from other field managers, such as Helm, so that a field dropped
from the manifest is really removed. Values of Secrets are hidden in error messages.
"""

import base64
import binascii
import re
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, TypeVar

from failover.kube.apply.bodies import body_to_apply, is_unclaimed_account, read_state, with_preserved_values
from failover.kube.apply.deleted_namespaces import SpareRoleBinder, detect_deleted_namespace
from failover.kube.apply.discovery import KindDiscovery, ObjectGetter
from failover.kube.apply.field_owners import (
    MANAGER,
    after_adoption,
    is_failover_patch,
    managed_field_entries,
    may_take_fields_from,
)
from failover.kube.apply.handover import handover_for
from failover.kube.apply.prerequisites import defined_kinds, is_schema_error
from failover.kube.apply.repeated_keys import fallback_write_for, is_duplicate_key_error, taken_fields
from failover.kube.connection.refusals import is_older_version_error
from failover.kube.connection.responses import FieldsOwned, Forbidden, MissingPermission
from failover.kube.database_roles import with_live_role
from failover.kube.fence import APPLICATION_LABEL, DIGEST_ANNOTATION, EPOCH_ANNOTATION
from failover.kube.workloads import scaled_objects as keda
from failover.model.changes import ObjectChange
from failover.model.codec import digest
from failover.model.errors import Conflict, NotFound, OutcomeUnknown, Rejected, TargetError
from failover.model.objects import ObjectRef, ObjectState
from failover.model.permit import Permit
from failover.model.ports import Clock
from failover.model.workload_kinds import DEFAULT_KINDS, ROLLOUT

APPLY = "application/apply-patch+yaml"
MERGE = "application/merge-patch+json"
ATTEMPTS_MAX = 8
"""While pods start, controllers write the status of a workload many times a second. Each of these writes moves its version."""
WITH_BUSY_STATUS = ("DaemonSet", "HorizontalPodAutoscaler", "ScaledObject", "ScaledJob", "CronJob")
"""Other kinds whose controllers write their status as often."""
SERVED_WITHIN_S = 10.0
"""How long a new definition may take until its objects are served: 0.1 s on an idle API server."""
SCHEMA_WITHIN_S = 3.0
"""How long an API server may go on with the schema that a changed definition had before."""
SERVED_POLL_S = 0.05
RawObject = dict[str, Any]
SendObject = Callable[..., Awaitable[RawObject]]
"""`KubeCluster._send`, which checks the permit immediately before sending."""
T = TypeVar("T")

LEAK_CHARS_MIN = 8
"""Shortest substring that counts as a leak. Long values may be quoted in part."""


class ObjectWriter:
    """Applies objects in one cluster. All write requests go through `send`."""

    def __init__(
        self, transport: ObjectGetter, discovery: KindDiscovery, clock: Clock, send: SendObject
    ) -> None:
        self._transport, self._discovery, self._clock, self._send = transport, discovery, clock, send
        self._target = transport.target
        self._binder = SpareRoleBinder(transport, clock, send)
        self.members: Collection[ObjectRef] = ()
        """The CloudNativePG Cluster objects of the databases that failover manages. An apply keeps their role (primary or
        standby), and does not restart a stopped former primary.
        """
        self._read_last: dict[ObjectRef, tuple[str, str, str]] = {}
        """(UID, resourceVersion, spec fingerprint) of workloads as last read."""
        self._redefined: dict[tuple[str, str], float] = {}
        """When failover last changed the CRD of each (apiVersion, kind), in monotonic seconds."""

    def note_read(self, state: ObjectState, item: Mapping[str, Any]) -> None:
        """Remembers a workload as a comparison saw it, so that the apply can proceed if only the status has changed since."""
        busy = state.ref.kind in WITH_BUSY_STATUS or state.ref in self.members or state.ref.template_only
        if state.ref.workload is not None or (busy and "spec" in item):
            self._read_last[state.ref] = (state.uid, state.resource_version, _spec_fingerprint(item))

    def keeping_role(self, ref: ObjectRef, sent: RawObject, live: Mapping[str, Any]) -> RawObject:
        return with_live_role(sent, live) if ref in self.members else sent

    async def apply(self, permit: Permit, change: ObjectChange, body: str) -> ObjectState:
        """Create or change one object. See `Cluster.apply_object`."""
        ref = change.object
        resource = await self._discovery.find(change.api_version, ref.kind)
        if resource is None:
            raise Rejected(
                f"{self._target}: {describe_unserved_kind(change.api_version, ref)}", target=self._target
            )
        path, sent = resource.path(ref), body_to_apply(body, change, permit.epoch)
        write = self._change if change.uid else self._create_with_permissions
        try:
            item = await self.under_new_schema(sent, lambda: write(permit, path, sent, change))
        except NotFound as error:
            self._discovery.forget(change.api_version)
            raise Rejected(str(error), target=self._target) from None
        except TargetError as error:
            error.args = (without_values(str(error), sent),)
            raise
        if change.uid or any(map(is_failover_patch, managed_field_entries(item))):
            item = await self._adopt_fields(permit, change, path, item)
        if ref.kind == "CustomResourceDefinition":
            await self._wait_until_served(sent)
            self._redefined |= dict.fromkeys(
                defined_kinds(sent) if change.uid else (), self._clock.now().mono
            )
        try:
            return replace(read_state(ref, item), differs=())
        except KeyError, TypeError, ValueError, AttributeError:
            sentence = f"{self._target}: {ref} was applied, but the API server's response does not contain that object"
            raise OutcomeUnknown(sentence, target=self._target) from None

    async def under_new_schema(self, sent: RawObject, request: Callable[[], Awaitable[T]]) -> T:
        """Sends a request, and retries schema errors for a short time after failover has changed the kind's definition."""
        changed_at = self._redefined.get((sent["apiVersion"], sent["kind"]), float("-inf"))
        while True:
            try:
                return await request()
            except Rejected as error:
                if self._clock.now().mono > changed_at + SCHEMA_WITHIN_S or not is_schema_error(str(error)):
                    raise
            await self._clock.sleep(4 * SERVED_POLL_S)

    async def _create_with_permissions(
        self, permit: Permit, path: str, sent: RawObject, change: ObjectChange
    ) -> RawObject:
        """Creates an object. In a new namespace, also binds the role that was installed in advance to give the controller its
        permissions there. If that was interrupted, creating the namespace's first object binds the role.
        """
        ref = change.object
        try:
            item = await detect_deleted_namespace(
                self._transport, ref.namespace, self._create(permit, path, sent, change)
            )
        except MissingPermission:
            if not (ref.namespace and await self._binder.bind(permit, ref.namespace)):
                raise
            return await self._create(permit, path, sent, change)
        if ref.kind == "Namespace":
            with suppress(TargetError):
                await self._binder.bind(permit, ref.name)
        return item

    async def _create(self, permit: Permit, path: str, sent: RawObject, change: ObjectChange) -> RawObject:
        """Creates an object. Raises Conflict if it exists, unless it is the ServiceAccount that Kubernetes puts into every
        namespace.
        """
        if (
            keda.is_scaled_object(change.object)
            and keda.needs_a_pause(sent)
            and await self._target_has_no_replicas(change.object, sent)
        ):
            sent = keda.paused(sent)
        try:
            return await self._write(
                permit, path, {}, with_preserved_values(sent, {}, change.held_minimum), force=change.force
            )
        except Conflict:
            if not change.object.is_default_account:
                raise
            live = await self._read(change, path)
            if not is_unclaimed_account(live):
                raise
        return await self._write(permit, path, live, _at_version_of(live, sent), force=False)

    async def _target_has_no_replicas(self, ref: ObjectRef, scaled_object: RawObject) -> bool:
        """Whether the workload of a ScaledObject has no replicas, or is yet to be created."""
        kind, name = keda.target_of(scaled_object)
        if (api := DEFAULT_KINDS.get(kind)) is None:
            return False
        try:
            item = await self._transport.get(
                f"/apis/{api.api_version}/namespaces/{ref.namespace}/{api.plural}/{name}"
            )
        except NotFound:
            return kind == ROLLOUT
        except Forbidden:
            return False
        return (
            APPLICATION_LABEL in (item["metadata"].get("labels") or {}) and item["spec"].get("replicas") == 0
        )

    async def _change(self, permit: Permit, path: str, sent: RawObject, change: ObjectChange) -> RawObject:
        """Updates an existing object: transfers field ownership, then applies. Retries if only the workload's own controller has
        written meanwhile; raises Conflict otherwise.
        """
        uid, version, seen = self._read_last.get(change.object, ("", "", ""))
        known = (uid, version) == (change.uid, change.resource_version)
        for _ in range(ATTEMPTS_MAX):
            live = await self._read(change, path)
            if live["metadata"].get("uid") != change.uid:
                raise self._conflict_error(change, "was deleted and recreated after failover read it")
            if live["metadata"].get("resourceVersion") != change.resource_version and not (
                known and _spec_fingerprint(live) == seen
            ):
                raise self._conflict_error(change, "was changed after failover read it")
            sent = self.keeping_role(change.object, sent, live)
            try:
                live = await self._transfer_fields(permit, path, live, sent, change)
                seen = _spec_fingerprint(live) if known else seen
                return await self._apply_over(permit, path, live, sent, change)
            except Conflict:
                if not known or not permit.is_valid_at(self._clock.now().mono):
                    raise
        raise self._conflict_error(change, "cannot be updated because its status keeps changing")

    async def _apply_over(
        self, permit: Permit, path: str, live: RawObject, sent: RawObject, change: ObjectChange
    ) -> RawObject:
        """Apply over the live object. Migrates its owners to the manifest's `apiVersion` only if the server needs that."""
        sent = with_preserved_values(sent, live, change.held_minimum)
        try:
            return await self._write(permit, path, live, _at_version_of(live, sent), force=change.force)
        except Rejected as error:
            if not is_older_version_error(str(error)):
                raise
        live = await self._transfer_fields(permit, path, live, sent, change, migrates=True)
        return await self._write(permit, path, live, _at_version_of(live, sent), force=change.force)

    async def _read(self, change: ObjectChange, path: str) -> RawObject:
        """Reads the live object. Raises Conflict if it is gone or malformed."""
        try:
            live = await self._transport.get(path)
        except NotFound:
            raise self._conflict_error(change, "was deleted after failover read it") from None
        if not isinstance(live.get("metadata"), dict):
            raise self._conflict_error(change, "cannot be read")
        return live

    def _conflict_error(self, change: ObjectChange, how: str) -> Conflict:
        return Conflict(f"{self._target}: {change.object} {how}; nothing was changed", target=self._target)

    async def _transfer_fields(
        self,
        permit: Permit,
        path: str,
        live: RawObject,
        sent: RawObject,
        change: ObjectChange,
        *,
        migrates: bool = False,
    ) -> RawObject:
        """Transfers the fields that the apply must remove to failover's field manager. Changes no values, so it is safe to repeat."""
        handover = handover_for(live, sent, adopts=change.adopts, migrates=migrates)
        if handover is None:
            return live
        if handover.conflicts and not change.force:
            raise FieldsOwned(handover.conflicts, target=self._target)
        metadata = {"resourceVersion": live["metadata"]["resourceVersion"], "managedFields": handover.entries}
        if APPLICATION_LABEL in (live["metadata"].get("labels") or {}):  # the fence judges it
            metadata["annotations"] = {EPOCH_ANNOTATION: str(int(permit.epoch))}
        return await self._patch_metadata(permit, path, metadata)

    async def _write(
        self, permit: Permit, path: str, live: RawObject, sent: RawObject, *, force: bool
    ) -> RawObject:
        """Applies the object. If the manifest has duplicate keys in a list, sends one equivalent write instead."""
        try:
            return await self._apply(permit, path, sent, force=force)
        except Rejected as error:
            if not is_duplicate_key_error(str(error)):
                raise
        if live and not force:
            trial = fallback_write_for(path, live, sent, None, dry_run=True)
            tried = await self._send(
                permit, trial.method, trial.path, trial.body, content_type=trial.content_type
            )
            if foreign := taken_fields(live, tried, None):
                raise FieldsOwned(foreign, target=self._target)
        write = fallback_write_for(path, live, sent, None, dry_run=False)
        return await self._send(permit, write.method, write.path, write.body, content_type=write.content_type)

    async def _apply(self, permit: Permit, path: str, sent: RawObject, *, force: bool) -> RawObject:
        """Sends the apply, forcing automatically if all conflicts are with managers that `may_take_fields_from` accepts. The
        resourceVersion in `sent` excludes concurrent writes.
        """
        path = f"{path}?fieldManager={MANAGER}"
        if not force:
            try:
                return await self._send(permit, "PATCH", path, sent, content_type=APPLY)
            except FieldsOwned as error:
                if foreign := tuple(
                    one for one in error.conflicts if not may_take_fields_from(one.manager, sent)
                ):
                    raise FieldsOwned(foreign, target=self._target) from None
        return await self._send(permit, "PATCH", f"{path}&force=true", sent, content_type=APPLY)

    async def _patch_metadata(self, permit: Permit, path: str, metadata: RawObject) -> RawObject:
        path = f"{path}?fieldManager={MANAGER}"
        return await self._send(permit, "PATCH", path, {"metadata": metadata}, content_type=MERGE)

    async def _adopt_fields(
        self, permit: Permit, change: ObjectChange, path: str, item: RawObject
    ) -> RawObject:
        """Makes failover the only manager of the applied fields. Raises OutcomeUnknown on failure, as the object was already
        applied.
        """
        try:
            for _ in range(ATTEMPTS_MAX):
                managed = after_adoption(item["metadata"], forced=change.force)
                if managed is None:
                    return item
                owners = {"resourceVersion": item["metadata"]["resourceVersion"], "managedFields": managed}
                try:
                    return await self._patch_metadata(permit, path, owners)
                except Conflict:
                    item = await self._transport.get(path)
            why = "other clients keep changing the object"
        except (TargetError, KeyError, TypeError, AttributeError) as error:
            why = str(error)
        sentence = f"{self._target}: {change.object} was applied, but other field managers still own some of its fields: {why}"
        raise OutcomeUnknown(sentence, target=self._target)

    async def _wait_until_served(self, definition: RawObject) -> None:
        """Waits until the kinds of a new CRD are served. On a timeout, the first apply of such an object reports the error."""
        deadline = self._clock.now().mono + SERVED_WITHIN_S
        for version, kind in defined_kinds(definition):
            while self._clock.now().mono < deadline:
                try:
                    resource = await self._discovery.find(version, kind)
                    if resource is not None:
                        await self._transport.get(f"{resource.prefix}/{resource.plural}?limit=1")
                        break
                except NotFound:
                    pass
                except TargetError:
                    return
                await self._clock.sleep(SERVED_POLL_S)


def _at_version_of(live: RawObject, sent: RawObject) -> RawObject:
    version = {key: live["metadata"][key] for key in ("uid", "resourceVersion")}
    return {**sent, "metadata": {**sent["metadata"], **version}}


def _spec_fingerprint(item: Mapping[str, Any]) -> str:
    """Hash of the spec and our annotations. A workload's own controller writes neither."""
    notes = item["metadata"].get("annotations") or {}
    return digest([item["spec"], notes.get(EPOCH_ANNOTATION), notes.get(DIGEST_ANNOTATION)])


def describe_unserved_kind(api_version: str, ref: ObjectRef) -> str:
    """The error message for a kind that the cluster does not serve."""
    return f"the cluster does not know the kind {ref.kind} of {api_version}"


def without_values(sentence: str, sent: Mapping[str, Any]) -> str:
    """The error message with any Secret values hidden."""
    return hide_values(sentence, sent) if sent.get("kind") == "Secret" else sentence


def hide_values(sentence: str, item: Mapping[str, Any]) -> str:
    """Returns the message, or a placeholder if the message quotes a value of this Secret.

    API servers, quotas and webhooks may quote the values that they refuse.
    """
    parts = {sentence[start : start + LEAK_CHARS_MIN] for start in range(len(sentence) - LEAK_CHARS_MIN + 1)}
    for value in _values(item):
        quoted = (
            bool(value) and re.search(rf"(?<!\w){re.escape(value)}(?!\w)", sentence) is not None
            if len(value) < LEAK_CHARS_MIN
            else any(part in value for part in parts)
        )
        if quoted:
            return (
                f"{sentence.partition(':')[0]}: the cluster refuses this Secret; the response is "
                "not shown because it quotes a value from the Secret"
            )
    return sentence


def _values(item: Mapping[str, Any]) -> Iterator[str]:
    """Every value, as it is written and decoded."""
    for part in ("data", "stringData"):
        for value in (item.get(part) or {}).values():
            text = str(value)
            yield text
            if part == "data":
                try:
                    yield base64.b64decode(text, validate=True).decode("utf-8", "replace")
                except binascii.Error, ValueError:
                    continue
