"""Finds dry-run errors that an earlier step of the same deploy may resolve. For example, an object uses a field that the deploy
first adds to its CRD.

The patterns match the admission plugins of `k8s.io/kubernetes` and `k8s.io/apiserver`.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from failover.model.objects import ObjectRef, ObjectState, WantedObject

CHANGED_MANIFEST = "its manifest has changed"
_CAUSE_PATTERNS = (
    (("Namespace",), re.compile(r'namespaces "([^"]+)" not found')),
    (("ServiceAccount",), re.compile(r"error looking up service account [^/]+/([^:]+):")),
    (("PriorityClass",), re.compile(r"no PriorityClass with name (\S+) was found")),
    (("RuntimeClass",), re.compile(r'RuntimeClass "([^"]+)" not found')),
    (("ResourceQuota",), re.compile(r"(?:exceeded|failed) quota: ([^,:]+)")),
    (("ValidatingAdmissionPolicy",), re.compile(r"ValidatingAdmissionPolicy '([^']+)'")),
    (("ValidatingAdmissionPolicyBinding",), re.compile(r"with binding '([^']+)'")),
    (("Service",), re.compile(r'failed calling webhook .*?"https://([^."]+)\.[^."]+\.svc')),
)
"""Error messages that name the object which causes them, as (possible kinds of that object, pattern that captures its name)."""
_WEBHOOK = re.compile(r'(?:admission|failed calling) webhook "([^"]+)"')
_WEBHOOK_KINDS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
_LIMITS = re.compile(r"(?:maximum|minimum) \S+ usage per |limit to request ratio per |must specify ")
_SCHEMA = re.compile(r" is invalid: |failed to create typed patch object|does not know the kind|404 NotFound")
_BINDING = re.compile(r'attempting to grant RBAC permissions|"[^"]+" not found')


def after_prerequisites(
    wanted: Sequence[tuple[WantedObject, str]], states: Mapping[ObjectRef, ObjectState]
) -> Iterator[ObjectState]:
    """Yields each object's dry-run result, marked as not yet validated instead of refused if an earlier step may resolve the
    error. `wanted` pairs each object with its JSON manifest, and gives the order of the results.
    """
    if not any(state.refused for state in states.values()):
        yield from (states[item.ref] for item, _ in wanted)
        return
    found = dict(states)
    changing: dict[ObjectRef, dict[str, Any]] = {}
    for item, body in sorted(wanted, key=lambda pair: pair[0].ref.stage):
        state = found[item.ref]
        if state.refused and not state.immutable:
            causes = _prerequisites_of(state.refused, item, json.loads(body), changing)
            if (cause := next(causes, None)) is not None:
                state = found[item.ref] = _defer_validation(state, item, found[cause])
        if not state.exists or state.differs:
            changing[item.ref] = json.loads(body)
    yield from (found[item.ref] for item, _ in wanted)


def _defer_validation(state: ObjectState, wanted: WantedObject, cause: ObjectState) -> ObjectState:
    """Replaces the object's dry-run error with a note that it can be validated only after `cause` is applied."""
    what = CHANGED_MANIFEST if state.digest != wanted.digest else "the object may have drifted"
    return replace(
        state,
        refused="",
        differs=(f"{what}; this object can be validated only after {cause.ref} is applied",)
        if state.exists
        else None,
        refused_until_changed=state.refused if cause.exists else "",
    )


def _prerequisites_of(
    refusal: str, wanted: WantedObject, body: Mapping[str, Any], changing: Mapping[ObjectRef, dict[str, Any]]
) -> Iterator[ObjectRef]:
    """Objects that are created or changed before this one, and on which its refusal depends."""
    ref = wanted.ref
    named = {
        (kind, name)
        for kinds, pattern in _CAUSE_PATTERNS
        for name in pattern.findall(refusal)
        for kind in kinds
    }
    if "violates PodSecurity" in refusal:
        named.add(("Namespace", ref.namespace))
    if ref.kind in ("RoleBinding", "ClusterRoleBinding") and _BINDING.search(refusal):
        role = body.get("roleRef") or {}
        named.add((str(role.get("kind")), role.get("name")))
    if ref.kind == "PersistentVolumeClaim" and "must support resize" in refusal:
        named.add(("StorageClass", (body.get("spec") or {}).get("storageClassName")))
    webhooks = set(_WEBHOOK.findall(refusal))
    for other, item in changing.items():
        near = other.namespace in ("", ref.namespace) or other.kind == "Service"
        if other.stage < ref.stage and (
            (near and (other.kind, other.name) in named)
            or (near and other.kind == "LimitRange" and _LIMITS.search(refusal))
            or (other.kind in _WEBHOOK_KINDS and webhooks & _webhooks(item))
            or (_provides_kind(item, wanted) and is_schema_error(refusal))
        ):
            yield other


def is_schema_error(refusal: str) -> bool:
    """Whether another version of the kind's definition might allow the object."""
    return _SCHEMA.search(refusal) is not None


def _webhooks(configuration: Mapping[str, Any]) -> set[str]:
    return {str(one.get("name")) for one in configuration.get("webhooks") or () if isinstance(one, dict)}


def _provides_kind(item: Mapping[str, Any], wanted: WantedObject) -> bool:
    """Whether `item` is a CRD or APIService that adds the kind of `wanted` to the cluster."""
    if item.get("kind") == "APIService":
        spec = item.get("spec") or {}
        return f"{spec.get('group')}/{spec.get('version')}" == wanted.api_version
    return item.get("kind") == "CustomResourceDefinition" and (
        (wanted.api_version, wanted.ref.kind) in defined_kinds(item)
    )


def defined_kinds(definition: Mapping[str, Any]) -> tuple[tuple[str, str], ...]:
    """(apiVersion, kind) of the objects that a CustomResourceDefinition brings; () for one that cannot be read."""
    try:
        spec = definition["spec"]
        kind, group = str(spec["names"]["kind"]), str(spec["group"])
        return tuple((f"{group}/{one['name']}", kind) for one in spec["versions"] if one.get("served"))
    except KeyError, TypeError, AttributeError:
        return ()
