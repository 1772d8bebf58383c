"""Builds the MutatingAdmissionPolicy that keeps the counts of held objects (`model/holds.py`) when a delivery tool updates them.

The policy rejects nothing, and is skipped on any error. Writes to the `scale` subresource do not pass through it.
"""

import json
from collections.abc import Iterable
from typing import Any

from failover.kube.fence import FENCE_NAME, FENCE_NAMESPACE, HOLDS_KEY
from failover.model.autoscaler_names import SCALED_OBJECT, limit_fields
from failover.model.holds import AUTOSCALERS, SCALED_OBJECTS
from failover.model.policy import WorkloadRef
from failover.model.workload_kinds import DEFAULT_KINDS

HOLDS_POLICY = "failover-holds"
HOLDS_API = ("admissionregistration.k8s.io/v1", "MutatingAdmissionPolicy")
PROOF_MANAGER, PROOF_ANNOTATION = "failover-holds-check", "failover/holds"
"""A dry run on the fence ConfigMap by this manager comes back with this annotation: the version of the ConfigMap that the policy
sees, followed by the resources that it covers.
"""
FREE_MANAGERS = "^(failover|failover-e[0-9]+|kubectl-edit|kubectl-patch)$"
"""Besides failover, a person must be able to change an autoscaler's limits during an outage."""


def holds_specs(workloads: Iterable[WorkloadRef]) -> dict[str, dict[str, Any]]:
    """The `spec` of the policy and of its binding, by kind. They cover the default kinds and those of these workloads."""
    kinds = (*DEFAULT_KINDS.values(), *(ref.api for ref in workloads))
    fields: dict[str, tuple[str, ...]] = {f"{one.plural}.{one.group}": (one.field,) for one in kinds}
    fields |= {AUTOSCALERS: limit_fields(""), SCALED_OBJECTS: limit_fields(SCALED_OBJECT)}
    resource = "request.resource.resource + '.' + request.resource.group"
    manager = "(has(request.options.fieldManager) ? request.options.fieldManager : '')"
    is_proof = "request.resource.resource == 'configmaps'"
    held = (
        f"has(params.data) && '{HOLDS_KEY}' in params.data && !{manager}.matches('{FREE_MANAGERS}') && "
        f"({resource} + '/' + request.namespace + '/' + request.name) in params.data.{HOLDS_KEY}.split(' ')"
    )
    keep = (
        f"{json.dumps(fields, sort_keys=True)}[{resource}].filter(field, field in dyn(oldObject.spec))"
        ".map(field, JSONPatch{op: 'add', path: '/spec/' + field, value: dyn(oldObject.spec)[field]})"
    )
    proof = f"{{'{PROOF_ANNOTATION}': params.metadata.resourceVersion + {json.dumps(' ' + ' '.join(sorted(fields)))}}}"
    answer = f"[JSONPatch{{op: 'add', path: '/metadata/annotations', value: {proof}}}]"
    rules = [*map(_updates_of, sorted(fields)), _updates_of("configmaps") | {"resourceNames": [FENCE_NAME]}]
    policy = {
        "failurePolicy": "Ignore",
        "reinvocationPolicy": "IfNeeded",
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
        "matchConstraints": {"resourceRules": rules},
        "matchConditions": [
            {"name": "held", "expression": f"{is_proof} ? {manager} == '{PROOF_MANAGER}' : {held}"}
        ],
        "mutations": [
            {"patchType": "JSONPatch", "jsonPatch": {"expression": f"{is_proof} ? {answer} : {keep}"}}
        ],
    }
    binding = {
        "policyName": HOLDS_POLICY,
        "paramRef": {"name": FENCE_NAME, "namespace": FENCE_NAMESPACE, "parameterNotFoundAction": "Allow"},
    }
    return {HOLDS_API[1]: policy, f"{HOLDS_API[1]}Binding": binding}


def _updates_of(resource: str) -> dict[str, Any]:
    plural, _, group = resource.partition(".")
    return {"apiGroups": [group], "apiVersions": ["*"], "operations": ["UPDATE"], "resources": [plural]}
