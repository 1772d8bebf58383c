"""Recognises a refusal to change an immutable field, and names the remedy."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from failover.model.deletion import holds_data, is_namespace_or_crd
from failover.model.objects import ObjectRef
from failover.model.rbac import GROUP
from failover.model.text import join_abbreviated

_IMMUTABLE = re.compile(
    r"(?i)immutable|may not (be )?change|can ?not (be )?(change|modif|update)|updates to .* are forbidden"
    r"|can not be less than (previous|status)"
)
"""Matches the "immutable" error, which each kind words differently."""
_INDEX = re.compile(r"\[\d+\]$")
_ALIASES = {"spec.clusterIPs": "spec.clusterIP"}
_MUTABLE = re.compile(r"'(\w+)'|except (\w+)|and (\w+) for")
"""The fields that a refusal of the whole `spec` names as the exceptions."""


def immutable_fields(
    causes: Iterable[tuple[str, str]], live: Mapping[str, Any], sent: Mapping[str, Any]
) -> tuple[str, ...]:
    """The immutable fields among the (field, message) of a refusal."""
    found = ["roleRef"] if _role_of(live) != _role_of(sent) else []
    for field, message in causes:
        if not _IMMUTABLE.search(message) or field.startswith("metadata."):
            continue
        name = _INDEX.sub("", field)
        inside = list(_changed_in_spec(message, live, sent)) if name == "spec" else []
        found += inside or [_ALIASES.get(name, name)]
    return tuple(dict.fromkeys(found))


def _role_of(binding: Mapping[str, Any]) -> tuple[Any, Any] | None:
    """The kind and name of a binding's role. The server looks up the role before validating, so its error may not mention
    `roleRef`.
    """
    role = binding.get("roleRef")
    if binding.get("apiVersion") != f"{GROUP}/v1" or not isinstance(role, dict):
        return None
    return role.get("kind"), role.get("name")


def _changed_in_spec(message: str, live: Mapping[str, Any], sent: Mapping[str, Any]) -> Iterator[str]:
    """The immutable `spec` fields that changed. For StatefulSets, claims and Pods, the server's error names only `spec`."""
    mutable = {name for names in _MUTABLE.findall(message) for name in names}
    for key, value in (sent.get("spec") or {}).items():
        if key not in mutable and not matches_ignoring_defaults(value, (live.get("spec") or {}).get(key)):
            yield f"spec.{key}"


def matches_ignoring_defaults(sent: Any, live: Any) -> bool:
    """Whether the live value is the sent one, apart from the server's defaults."""
    if isinstance(sent, dict) and isinstance(live, dict):
        return all(matches_ignoring_defaults(value, live.get(key)) for key, value in sent.items())
    if isinstance(sent, list) and isinstance(live, list):
        return len(sent) == len(live) and all(map(matches_ignoring_defaults, sent, live, strict=False))
    return bool(sent == live or not (sent or live))


def deletes_claims(item: Mapping[str, Any]) -> bool:
    """Whether deleting this StatefulSet also deletes its volume claims."""
    kept = (item.get("spec") or {}).get("persistentVolumeClaimRetentionPolicy") or {}
    return bool(kept.get("whenDeleted") == "Delete")


def immutable_sentence(ref: ObjectRef, fields: tuple[str, ...], live: Mapping[str, Any]) -> str:
    """A short error message with the remedy. The server's own message quotes whole templates."""
    fact = f"{join_abbreviated(fields)} {'is' if len(fields) == 1 else 'are'} immutable"
    if holds_data(ref) or is_namespace_or_crd(ref) or ref.kind == "PersistentVolume" or deletes_claims(live):
        return f"{fact}, and recreating the object would delete its data: revert the change, or move the data to a new object"
    return f"{fact}; to delete and recreate the object, deploy with `--replace {ref.kind}/{ref.name}`"
