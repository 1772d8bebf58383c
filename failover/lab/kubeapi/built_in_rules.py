"""Makes the lab's fake Kubernetes API server fill in defaults and validate built-in kinds as a real one does. Covers only the
common cases.
"""

import zlib
from typing import Any

from failover.lab.kubeapi.kinds import CRD_KIND, Kind
from failover.lab.kubeapi.objects import ApiError, Object, timestamp

REPLICATED = frozenset({"replicas", "selector", "template", "minReadySeconds"})
SPEC_FIELDS = {
    "Deployment": REPLICATED | {"strategy", "revisionHistoryLimit", "paused", "progressDeadlineSeconds"},
    "ReplicaSet": REPLICATED,
    "StatefulSet": REPLICATED
    | {
        "volumeClaimTemplates",
        "serviceName",
        "podManagementPolicy",
        "updateStrategy",
        "revisionHistoryLimit",
        "persistentVolumeClaimRetentionPolicy",
        "ordinals",
    },
    "DaemonSet": (REPLICATED - {"replicas"}) | {"updateStrategy", "revisionHistoryLimit"},
}
TOP_FIELDS = {
    "ConfigMap": frozenset({"data", "binaryData", "immutable"}),
    "Secret": frozenset({"data", "stringData", "type", "immutable"}),
}
IMMUTABLE = {
    **dict.fromkeys(("Deployment", "ReplicaSet", "DaemonSet", "StatefulSet"), ("selector",)),
    "Job": ("selector", "template", "completionMode"),
}
"""Fields of `spec` that never change."""


def with_defaults(kind: Kind, item: Object) -> Object:
    """The object with the fields that the API server fills in."""
    spec = item.get("spec") or {}
    if kind.scale and not kind.custom and "replicas" not in spec:
        return {**item, "spec": {**spec, "replicas": 1}}
    if kind.kind == "Service" and spec.get("type") != "ExternalName":
        return {**item, "spec": _with_service_defaults(item["metadata"]["name"], spec)}
    if kind is CRD_KIND and "status" not in item:
        since = {"status": "True", "lastTransitionTime": timestamp()}
        conditions = [{"type": name, **since} for name in ("NamesAccepted", "Established")]
        return {**item, "status": {"acceptedNames": spec["names"], "conditions": conditions}}
    if kind.kind == "Namespace" and "status" not in item:
        return {**item, "status": {"phase": "Active"}}
    if kind.kind == "Secret" and "type" not in item:
        return {**item, "type": "Opaque"}
    return item


def _with_service_defaults(name: str, spec: Object) -> Object:
    """Fills in a Service's cluster IP, and node ports if its type needs them. Existing values are kept."""
    number = zlib.crc32(name.encode())
    address = f"10.96.{number >> 8 & 255}.{number & 255}"
    ports = [{"protocol": "TCP", "targetPort": port.get("port"), **port} for port in spec.get("ports", [])]
    if spec.get("type") in ("NodePort", "LoadBalancer"):
        ports = [{"nodePort": 30000 + (number + place) % 2768, **port} for place, port in enumerate(ports)]
    return {"type": "ClusterIP", "clusterIP": address, **spec, "ports": ports}


def check_fields(kind: Kind, sent: Object) -> None:
    """Refuse an apply with a field that the kind does not have, or with a value of another type."""
    spec = sent.get("spec")
    if kind.custom:
        return
    if kind.kind in SPEC_FIELDS and isinstance(spec, dict):
        _refuse_unknown(kind, sent, sorted(spec.keys() - SPEC_FIELDS[kind.kind]), ".spec")
    if kind.kind in TOP_FIELDS:
        common = {"apiVersion", "kind", "metadata"}
        _refuse_unknown(kind, sent, sorted(sent.keys() - common - TOP_FIELDS[kind.kind]), "")
        for key, value in (sent.get("data") or {}).items():
            if not isinstance(value, str):
                raise _schema_error(kind, sent, f".data.{key}: expected string, got {value!r}")


def _refuse_unknown(kind: Kind, sent: Object, unknown: list[str], path: str) -> None:
    if unknown:
        raise _schema_error(kind, sent, f"{path}.{unknown[0]}: field not declared in schema")


def _schema_error(kind: Kind, sent: Object, why: str) -> ApiError:
    """The error for an apply that violates the schema. A real server answers with a 500 without a reason."""
    metadata = sent["metadata"]
    place = f"{metadata.get('namespace', '')}/{metadata['name']}; {kind.api_version}, Kind={kind.kind}"
    return ApiError(500, "", f"failed to create typed patch object ({place}): {why}")


def check(kind: Kind, before: Object | None, after: Object) -> None:
    """Refuse what a real API server refuses. `before`: the object that is changed, None for a new one."""
    spec = after.get("spec") or {}
    if before is not None:
        for field in IMMUTABLE.get(kind.kind, ()):
            old = (before.get("spec") or {}).get(field)
            if old is not None and spec.get(field) != old:
                raise _validation_error(kind, after, f"spec.{field}", spec.get(field), "field is immutable")
    if kind.scale:
        replicas = spec.get("replicas", 1)
        if not isinstance(replicas, int) or isinstance(replicas, bool) or replicas < 0:
            raise _validation_error(
                kind, after, "spec.replicas", replicas, "must be greater than or equal to 0"
            )
    if kind.kind in SPEC_FIELDS:
        _check_selector(kind, after, spec)
    if kind.kind == "HorizontalPodAutoscaler" and spec.get("maxReplicas", 0) < spec.get("minReplicas", 1):
        why = "must be greater than or equal to `minReplicas`"
        raise _validation_error(kind, after, "spec.maxReplicas", spec.get("maxReplicas"), why)
    if kind.kind == "Job":
        policy = ((spec.get("template") or {}).get("spec") or {}).get("restartPolicy")
        if policy not in ("OnFailure", "Never"):
            why = 'valid values: "OnFailure", "Never"'
            raise _validation_error(kind, after, "spec.template.spec.restartPolicy", policy, why)


def _check_selector(kind: Kind, item: Object, spec: Object) -> None:
    """Refuse a workload whose selector does not match its pod template's labels."""
    selector = (spec.get("selector") or {}).get("matchLabels")
    labels = ((spec.get("template") or {}).get("metadata") or {}).get("labels") or {}
    if selector and not selector.items() <= labels.items():
        why = "`selector` does not match template `labels`"
        raise _validation_error(kind, item, "spec.template.metadata.labels", labels, why)


def _validation_error(kind: Kind, item: Object, field: str, value: Any, why: str) -> ApiError:
    """The 422 of a real server."""
    group = f".{kind.group}" if kind.group else ""
    message = (
        f'{kind.kind}{group} "{item["metadata"]["name"]}" is invalid: {field}: Invalid value: {value}: {why}'
    )
    return ApiError(
        422, "Invalid", message, causes=({"reason": "FieldValueInvalid", "message": why, "field": field},)
    )
