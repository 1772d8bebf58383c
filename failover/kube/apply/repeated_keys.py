"""Writes manifests with a duplicate list key, such as one container port under two names.

The API server can store such a list, but rejects it in a server-side apply. A single create or merge patch therefore writes the
whole change, so pods roll only once. The write uses the field manager of failover's applies, because the admission policy
against former leaders checks no other. Its fields then pass to failover's apply entry in `managedFields`.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from failover.kube.apply.field_owners import (
    MANAGER,
    FieldPath,
    FieldSet,
    format_field_path,
    is_failover_manager,
    managed_field_entries,
    without,
)
from failover.kube.apply.handover import FieldHandover
from failover.kube.apply.preview import preview_patch
from failover.kube.fence import EPOCH_ANNOTATION
from failover.model.objects import FieldConflict

Item = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiWrite:
    """One request to an API server."""

    method: str
    path: str
    body: dict[str, Any]
    content_type: str


def is_duplicate_key_error(refusal: str) -> bool:
    """Whether the server has refused an apply for a repeated key. Only the server knows the keys of every list."""
    return "duplicate entries for key" in refusal


def fallback_write_for(
    path: str, live: Item, sent: Item, handover: FieldHandover | None, *, dry_run: bool
) -> ApiWrite:
    """Builds the create or patch request that has the effect of a forced apply of `sent`. The request fails with a conflict if the
    object has changed since `live` was read. An empty `live` means that the object does not exist.
    """
    query = f"?{'dryRun=All&' * dry_run}fieldManager={MANAGER}&fieldValidation=Strict"
    if not live:
        metadata = {key: value for key, value in sent["metadata"].items() if key != "resourceVersion"}
        body, collection = {**sent, "metadata": metadata}, path.rpartition("/")[0]
        return ApiWrite(method="POST", path=collection + query, body=body, content_type="application/json")
    patch = preview_patch(live, sent, handover or FieldHandover(entries=managed_field_entries(live)))
    patch["metadata"]["annotations"][EPOCH_ANNOTATION] = sent["metadata"]["annotations"].get(EPOCH_ANNOTATION)
    return ApiWrite(
        method="PATCH", path=path + query, body=patch, content_type="application/merge-patch+json"
    )


def taken_fields(live: Item, tried: Item, handover: FieldHandover | None) -> tuple[FieldConflict, ...]:
    """Returns the conflicts that an apply would have had: the fields that other managers lose in `tried`, the result of the
    write's dry run.
    """
    left = {_owner(entry): entry["fieldsV1"] for entry in managed_field_entries(tried)}
    taken = (
        FieldConflict(manager=entry["manager"], field=format_field_path(path))
        for entry in (handover.entries if handover else managed_field_entries(live))
        if not is_failover_manager(entry["manager"])
        for path in _leaves(without(entry["fieldsV1"], left.get(_owner(entry), {})), ())
    )
    return tuple(dict.fromkeys((*taken, *(handover.conflicts if handover else ()))))


def _owner(entry: Item) -> tuple[Any, ...]:
    return tuple(entry.get(key) for key in ("manager", "operation", "apiVersion", "subresource"))


def _leaves(fields: FieldSet, path: FieldPath) -> Iterator[FieldPath]:
    for key, below in fields.items():
        if not key.startswith(("f:", "k:")):
            yield path
        elif below:
            yield from _leaves(below, (*path, key))
        else:
            yield (*path, key)
