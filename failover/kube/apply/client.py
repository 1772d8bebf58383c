"""Compares an application's objects in one cluster with their manifests, by the API server's dry run.

`failover deploy` plans from the result. `live` is an object as it is in the cluster, and `sent` is the body that failover would
apply. `owned` lists the objects that failover has created or "adopted" (taken over). A "handover" transfers fields to failover
from another field manager, such as an "applier" like kubectl or Helm.
"""

import json
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from failover.kube.apply.bodies import (
    body_for_dry_run,
    is_unclaimed_account,
    read_state,
    with_preserved_values,
)
from failover.kube.apply.concurrency import map_concurrently
from failover.kube.apply.deleted_namespaces import NamespacedRequests, detect_deleted_namespace
from failover.kube.apply.differences import differing_fields, missing_metadata
from failover.kube.apply.discovery import KindDiscovery, ObjectGetter
from failover.kube.apply.field_owners import (
    FAILOVER_APPLY_MANAGER,
    MANAGER,
    managed_field_entries,
    manager_of,
    may_take_fields_from,
)
from failover.kube.apply.handover import handover_for, is_applier, unowned_keys
from failover.kube.apply.immutable import immutable_fields, immutable_sentence
from failover.kube.apply.prerequisites import after_prerequisites
from failover.kube.apply.preview import preview_patch
from failover.kube.apply.repeated_keys import fallback_write_for, is_duplicate_key_error, taken_fields
from failover.kube.apply.writer import (
    APPLY,
    ATTEMPTS_MAX,
    MERGE,
    ObjectWriter,
    RawObject,
    SendObject,
    describe_unserved_kind,
    without_values,
)
from failover.kube.connection.refusals import is_older_version_error
from failover.kube.connection.responses import AdmissionUndecided, FieldsOwned, Invalid, MissingPermission
from failover.kube.fence import DIGEST_ANNOTATION, MARKS
from failover.kube.permissions.permission_checks import NO_DRY_RUN
from failover.kube.reading.reader import SINGLE_GETS_MAX
from failover.kube.workloads.argo_rollouts import with_normalized_spec
from failover.model.changes import ObjectChange
from failover.model.errors import Conflict, FencedOff, NotFound, OutcomeUnknown, Rejected, Unavailable
from failover.model.malformed import why_malformed
from failover.model.objects import FieldConflict, ObjectRef, ObjectState, OwnedObject, WantedObject
from failover.model.permit import Permit
from failover.model.ports import Clock

__all__ = ["APPLY", "ATTEMPTS_MAX", "MERGE", "ObjectClient", "SendObject"]

AUTOSCALERS = ("HorizontalPodAutoscaler", "ScaledObject")
RUNS_AGAIN = "the Job's manifest has changed, so it runs again"
NO_DRY_RUN_NOTE = "fields that cannot be determined, because an admission webhook does not support dry runs"
HELD_MINIMUM_NOTE = (
    "the autoscaler's replica limits (a failover raised the minimum, which stays raised until the failback)"
)
UNTYPED = "failed to create typed patch object"
"""The error for a field that the kind does not have. Only server-side apply reports it."""
ReadNamed = Callable[[str, Collection[str]], Awaitable[dict[str, dict[str, Any]]]]
"""Reads the list under a path, and returns the metadata of the objects of these names."""

SECRET_DATA_FIELDS = ("data", "stringData")


@dataclass(frozen=True, slots=True, kw_only=True)
class DryRunResult:
    """The result of a dry run. `item`: the object as it would be; None if the server refused or does not support the dry run."""

    item: dict[str, Any] | None = None
    conflicts: tuple[FieldConflict, ...] = ()
    refused: str = ""
    causes: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class ObjectComparison:
    """The context of one comparison. `listed`: metadata from list requests; None for an object missing from its list.
    `missing_namespaces`: desired namespaces that do not exist yet, so their objects need not be read. `created`: namespaces
    that failover has created.
    """

    application: str
    owned: Mapping[ObjectRef, OwnedObject]
    listed: Mapping[ObjectRef, dict[str, Any] | None]
    missing_namespaces: frozenset[str] = frozenset()
    created: frozenset[str] = frozenset()

    def is_managed(self, state: ObjectState) -> bool:
        """Whether failover manages the object: the ledger of applied objects has the same UID."""
        return state.ref in self.owned and self.owned[state.ref].uid == state.uid

    def is_as_applied(self, wanted: WantedObject, state: ObjectState, item: Mapping[str, Any]) -> bool:
        """Whether the object equals its manifest, so that no dry run is needed."""
        row = self.owned.get(wanted.ref)
        return (
            self.unchanged_since_apply(wanted, state)
            and row is not None
            and not _may_hide_drift(wanted, row, item)
        )

    def unchanged_since_apply(self, wanted: WantedObject, state: ObjectState) -> bool:
        """Whether both the object and its manifest are unchanged since the last apply."""
        row = self.owned.get(wanted.ref)
        return row is not None and (row.uid, row.resource_version, row.digest) == (
            state.uid,
            state.resource_version,
            wanted.digest,
        )


class ObjectClient:
    """Compares and applies the objects of one cluster. All write requests go through `send`."""

    def __init__(
        self, transport: ObjectGetter, read_named: ReadNamed, clock: Clock, send: SendObject
    ) -> None:
        self._transport, self._read_named = NamespacedRequests(transport), read_named
        self.discovery = KindDiscovery(transport)
        self._writer = ObjectWriter(self._transport, self.discovery, clock, send)
        self._target = transport.target

    def keep_roles_of(self, members: Collection[ObjectRef]) -> None:
        """Makes comparisons and applies preserve the role and fence of these database Cluster objects."""
        self._writer.members = members

    # -- comparing -----------------------------------------------------------------------------------------------------

    async def compare(
        self, application: str, wanted: Sequence[tuple[WantedObject, str]], owned: Sequence[OwnedObject]
    ) -> tuple[ObjectState, ...]:
        """The states in the order of `wanted`. Raises TargetError if an object cannot be read."""
        comparison = ObjectComparison(
            application=application,
            owned={row.ref: row for row in owned},
            listed=await self._list_many([item for item, _ in wanted]),
        )
        namespaces = [pair for pair in wanted if pair[0].ref.kind == "Namespace"]
        states = await map_concurrently(namespaces, lambda pair: self._compare(comparison, *pair))
        made = {row.ref.name for row in owned if row.ref.kind == "Namespace" and not row.adopted}
        made -= {state.ref.name for state in states if not comparison.is_managed(state)}
        comparison = replace(
            comparison,
            missing_namespaces=frozenset(state.ref.name for state in states if not state.exists),
            created=frozenset(made | {state.ref.name for state in states if state.created_for}),
        )
        others = [pair for pair in wanted if pair[0].ref.kind != "Namespace"]
        states += await map_concurrently(others, lambda pair: self._compare(comparison, *pair))
        return tuple(after_prerequisites(wanted, {state.ref: state for state in states}))

    async def _list_many(self, wanted: Iterable[WantedObject]) -> dict[ObjectRef, dict[str, Any] | None]:
        """Reads the metadata of objects with list requests, where that is cheaper than single requests.

        Workloads are read singly for their replicas, Jobs for their status, and Secrets because a list needs permission to read
        all Secrets.
        """
        groups: dict[tuple[str, str, str], list[ObjectRef]] = defaultdict(list)
        for item in wanted:
            if (
                item.ref.workload is None
                and not item.ref.template_only
                and item.ref.kind not in ("Secret", "Job")
            ):
                groups[item.api_version, item.ref.kind, item.ref.namespace].append(item.ref)
        found: dict[ObjectRef, dict[str, Any] | None] = {}
        for (version, kind, namespace), refs in groups.items():
            if len(refs) <= SINGLE_GETS_MAX:
                continue
            resource = await self.discovery.find(version, kind)
            if resource is not None:
                reading = self._read_named(resource.list_path(namespace), {ref.name for ref in refs})
                with suppress(NotFound):  # the objects are then read one by one
                    listed = await detect_deleted_namespace(self._transport, namespace, reading)
                    found |= {ref: listed.get(ref.name) for ref in refs}
        return found

    async def _compare(self, comparison: ObjectComparison, wanted: WantedObject, body: str) -> ObjectState:
        ref = wanted.ref
        absent = ObjectState(ref=ref, exists=False, differs=())
        resource = await self.discovery.find(wanted.api_version, ref.kind)
        if resource is None:
            found = await self._in_another_version(ref) or absent
            return replace(found, differs=None, refused=describe_unserved_kind(wanted.api_version, ref))
        path, item = resource.path(ref), comparison.listed.get(ref)
        if item is not None and comparison.is_as_applied(wanted, state := self._read(ref, item), item):
            return replace(state, differs=())
        if ref.namespace in comparison.missing_namespaces or (ref in comparison.listed and item is None):
            return await self._compare_by_dry_run(comparison, path, wanted, body, absent, {})
        for _ in range(ATTEMPTS_MAX):
            try:
                item = await self._transport.get(path)
            except NotFound:
                return await self._compare_by_dry_run(comparison, path, wanted, body, absent, {})
            state = self._read(ref, item)
            if comparison.is_as_applied(wanted, state, item):
                return replace(state, differs=())
            if ref.is_default_account and ref.namespace in comparison.created and is_unclaimed_account(item):
                return await self._compare_by_dry_run(comparison, path, wanted, body, absent, {})
            if ref.is_job and state.application == comparison.application:  # it is replaced, never changed
                return replace(state, differs=() if state.digest == wanted.digest else (RUNS_AGAIN,))
            try:
                return await self._compare_by_dry_run(comparison, path, wanted, body, state, item)
            except Conflict:
                continue  # it moved between the two requests
        sentence = f"{self._target}: {ref} keeps changing, so it cannot be compared with its manifest"
        raise Unavailable(sentence, target=self._target)

    async def _in_another_version(self, ref: ObjectRef) -> ObjectState | None:
        """The object, if it exists under a version of its kind that its manifest does not name."""
        resource = await self.discovery.preferred(ref.group, ref.kind)
        if resource is None:
            return None
        try:
            return self._read(ref, await self._transport.get(resource.path(ref)))
        except NotFound:
            return None

    async def _compare_by_dry_run(
        self,
        comparison: ObjectComparison,
        path: str,
        wanted: WantedObject,
        body: str,
        state: ObjectState,
        live: RawObject,
    ) -> ObjectState:
        """Adds the result of a dry run to the state. Raises Conflict if the object has changed meanwhile."""
        ref, managed = wanted.ref, comparison.is_managed(state)
        sent = with_preserved_values(
            body_for_dry_run(body, comparison.application, wanted.digest, state), live, wanted.held_minimum
        )
        sent = self._writer.keeping_role(ref, sent, live)
        try:
            trial = await self._preview_apply(path, live, sent, adopts=False)
            differs, adoption = _differences(wanted, state, live, trial), None
            if _has_an_applier(live) and (not managed or comparison.owned[ref].adopted):
                adopted = await self._preview_apply(path, live, sent, adopts=True)
                adoption = _differences(wanted, state, live, adopted)
                if not managed:
                    trial = replace(adopted, conflicts=trial.conflicts)
                    differs = adoption if differs is None else differs
                elif adopted.conflicts or (adoption == differs and not trial.conflicts):
                    adoption = None
        except NotFound as error:
            if ref.namespace not in comparison.missing_namespaces:
                self.discovery.forget(wanted.api_version)
            trial, differs, adoption = DryRunResult(refused=str(error)), None, None
        if live and (fields := immutable_fields(trial.causes, live, sent)):
            refused = immutable_sentence(ref, fields, live)
            return replace(state, differs=None, conflicts=trial.conflicts, refused=refused, immutable=fields)
        if live and ref.kind == "Namespace" and (not managed or state.application != comparison.application):
            differs = missing_metadata(live, sent)
        return replace(
            state, differs=differs, adoption=adoption, conflicts=trial.conflicts, refused=trial.refused
        )

    async def _preview_apply(
        self, path: str, live: RawObject, sent: RawObject, *, adopts: bool
    ) -> DryRunResult:
        """The object as it would be after a forced apply, and the fields of other managers that need the force."""
        plain, path = path, f"{path}?dryRun=All&fieldManager={MANAGER}"
        trial = await self._dry_run(path, sent, sent, APPLY)
        if is_duplicate_key_error(trial.refused):
            return await self._preview_fallback_write(plain, live, sent, adopts=adopts)
        migrates = is_older_version_error(trial.refused)
        handover = handover_for(live, sent, adopts=adopts, migrates=migrates) if live else None
        conflicts = trial.conflicts
        if handover is not None and UNTYPED not in trial.refused:
            trial = await self._dry_run(path, sent, preview_patch(live, sent, handover), MERGE)
            stay = {entry["manager"] for entry in handover.entries}
            left = (
                one for one in conflicts if one.manager in stay and one.field not in handover.owned_by_right
            )
            conflicts = (*left, *handover.conflicts)
        elif conflicts:
            trial = await self._dry_run(f"{path}&force=true", sent, sent, APPLY)
        foreign = tuple(one for one in conflicts if not may_take_fields_from(one.manager, sent))
        return replace(
            trial, conflicts=foreign, refused=trial.refused and without_values(trial.refused, live)
        )

    async def _preview_fallback_write(
        self, path: str, live: RawObject, sent: RawObject, *, adopts: bool
    ) -> DryRunResult:
        """Like `_preview_apply`, for a manifest with a duplicate list key."""
        handover = handover_for(live, sent, adopts=adopts) if live else None
        write = fallback_write_for(path, live, sent, handover, dry_run=True)
        trial = await self._dry_run(write.path, sent, write.body, write.content_type, write.method)
        conflicts = taken_fields(live, trial.item, handover) if trial.item else ()
        return replace(
            trial, conflicts=conflicts, refused=trial.refused and without_values(trial.refused, live)
        )

    async def _dry_run(
        self, path: str, sent: RawObject, patch: RawObject, content_type: str, method: str = "PATCH"
    ) -> DryRunResult:
        """Sends one dry run. Raises NotFound if a prerequisite of the object is missing, Conflict, and Unavailable."""
        try:
            item = await self._writer.under_new_schema(
                sent, lambda: self._transport.send(method, path, patch, content_type=content_type)
            )
        except FieldsOwned as error:
            return DryRunResult(conflicts=error.conflicts)
        except (Rejected, MissingPermission, AdmissionUndecided, FencedOff) as error:
            if NO_DRY_RUN in str(error):
                return DryRunResult()
            causes = error.causes if isinstance(error, Invalid) else ()
            return DryRunResult(refused=without_values(str(error), sent), causes=causes)
        except OutcomeUnknown as error:
            raise Unavailable(without_values(str(error), sent), target=self._target) from None
        return DryRunResult(item=item)

    async def read_applied_secret(self, owned: OwnedObject, api_version: str) -> str | None:
        """Returns the Secret's body as failover last applied it; None if it is gone or was changed. See
        `Cluster.read_applied_secret`.
        """
        resource = await self.discovery.find(api_version, owned.ref.kind)
        if resource is None:
            return None
        try:
            return applied_secret(await self._transport.get(resource.path(owned.ref)), owned)
        except NotFound:
            return None
        except KeyError, TypeError, AttributeError:
            sentence = f"{self._target}: {owned.ref} cannot be read (the API server's response is malformed)"
            raise Unavailable(sentence, target=self._target) from None

    async def apply(self, permit: Permit, change: ObjectChange, body: str) -> ObjectState:
        """Create or change one object. See `Cluster.apply_object`."""
        return await self._writer.apply(permit, change, body)

    # -- reading -------------------------------------------------------------------------------------------------------

    def _read(self, ref: ObjectRef, item: dict[str, Any]) -> ObjectState:
        try:
            state = read_state(ref, item)
            self._writer.note_read(state, item)
            return state
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            sentence = f"{self._target}: {ref} cannot be read ({why_malformed(error)})"
            raise Unavailable(sentence, target=self._target) from None


def _may_hide_drift(wanted: WantedObject, row: OwnedObject, item: Mapping[str, Any]) -> bool:
    """Whether an object can differ from its manifest although neither has changed since our apply."""
    if wanted.ref.kind == "Secret" and unowned_keys(item):
        return True
    return wanted.ref.kind in AUTOSCALERS or (row.adopted and _has_an_applier(item))


def _has_an_applier(item: Mapping[str, Any]) -> bool:
    return item.get("kind") != "Namespace" and any(map(is_applier, managed_field_entries(item)))


def _differences(
    wanted: WantedObject, state: ObjectState, live: RawObject, trial: DryRunResult
) -> tuple[str, ...] | None:
    """The fields that an apply would change; None if that is unknown."""
    if not live:
        return None if trial.item is None else ()
    if trial.item is None:
        return None if trial.refused else () if state.digest == wanted.digest else (NO_DRY_RUN_NOTE,)
    is_scaled_job = wanted.ref.is_keda_object and wanted.ref.kind == "ScaledJob"
    if is_scaled_job or (wanted.ref.workload is not None and wanted.ref.workload.is_rollout):
        return differing_fields(with_normalized_spec(live), with_normalized_spec(trial.item))
    found = differing_fields(live, trial.item)
    return (*found, HELD_MINIMUM_NOTE) if wanted.held_minimum and state.digest != wanted.digest else found


def applied_secret(item: Mapping[str, Any], row: OwnedObject) -> str | None:
    """Rebuilds the last applied body of a Secret from the live object, so that it can be copied to another cluster.

    Returns None if the Secret was replaced, or somebody has changed a value since.
    """
    metadata = item["metadata"]
    entries = [
        (manager_of(entry), entry.get("fieldsV1") or {}) for entry in metadata.get("managedFields") or ()
    ]
    managed = next((fields for manager, fields in entries if manager == FAILOVER_APPLY_MANAGER), None)
    if metadata["uid"] != row.uid or managed is None or _digest(metadata) != row.digest:
        return None
    if any(
        f"f:{part}" in fields
        for manager, fields in entries
        if manager != FAILOVER_APPLY_MANAGER
        for part in SECRET_DATA_FIELDS
    ):
        return None
    kept = {key: item[key] for key in ("apiVersion", "kind", "type", "immutable", "data") if key in item}
    named = {"name": metadata["name"], "namespace": metadata["namespace"]}
    return json.dumps({**kept, "metadata": {**named, **_applied_metadata(metadata, managed)}}, sort_keys=True)


def _digest(metadata: Mapping[str, Any]) -> Any:
    return (metadata.get("annotations") or {}).get(DIGEST_ANNOTATION)


def _applied_metadata(metadata: Mapping[str, Any], managed: Mapping[str, Any]) -> dict[str, dict[str, str]]:
    """The labels and annotations that failover applied, without the markers that every apply sets again."""
    found = {}
    for part in ("labels", "annotations"):
        named = (managed.get("f:metadata") or {}).get(f"f:{part}") or {}
        notes = {
            key: value
            for key, value in (metadata.get(part) or {}).items()
            if f"f:{key}" in named and key not in MARKS
        }
        if notes:
            found[part] = notes
    return found
