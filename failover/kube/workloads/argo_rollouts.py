"""Reads Argo Rollouts, and handles the fields of a Rollout and its Services that Argo's controller writes.

A Rollout may take its pod template from another object through `workloadRef`. That object is called the "holder" here. Nothing
here promotes or aborts a Rollout.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from failover.kube.capacity.quantities import quantity

CONTROLLER = "rollouts-controller"
"""Argo's field manager. It rewrites the whole Rollout, and so takes ownership of every value that it formats differently."""
POD_HASH = "rollouts-pod-template-hash"
TEMPLATE_HOLDERS = {
    "Deployment": "/apis/apps/v1/namespaces/{}/deployments/{}",
    "ReplicaSet": "/apis/apps/v1/namespaces/{}/replicasets/{}",
    "PodTemplate": "/api/v1/namespaces/{}/podtemplates/{}",
}
HOLDER_UNSEEN = "holderUnseen"
"""A key that `with_template` adds to the status: true if Argo has not yet seen the holder's latest generation."""

Item = Mapping[str, Any]


def workload_ref_of(rollout: Item) -> tuple[str, str] | None:
    """Kind and name of the object of its `workloadRef`."""
    found = (rollout.get("spec") or {}).get("workloadRef")
    return (str(found.get("kind")), str(found.get("name"))) if isinstance(found, dict) else None


def workload_ref_path(rollout: Item) -> str:
    """The API path of the `workloadRef` object; "" for a Rollout with its own template."""
    kind, name = workload_ref_of(rollout) or ("", "")
    return TEMPLATE_HOLDERS.get(kind, "").format(rollout["metadata"]["namespace"], name)


def with_template(rollout: Item, holder: Item) -> dict[str, Any]:
    """The Rollout with the template and the selector of its `workloadRef`."""
    held, status = holder.get("spec") or holder, rollout.get("status") or {}
    spec = {"selector": held.get("selector"), **rollout["spec"], "template": held.get("template")}
    unseen = str(status.get("workloadObservedGeneration")) != str(holder["metadata"].get("generation"))
    return {**rollout, "spec": spec, "status": {**status, HOLDER_UNSEEN: unseen}}


def is_unpromoted(rollout: Item) -> bool:
    """Whether the Rollout's template differs from its stable version. May miss a change that Argo's controller has not seen yet."""
    status = rollout.get("status") or {}
    return bool(status.get("stableRS")) and status.get("stableRS") != status.get("currentPodHash")


def is_restarting(rollout: Item) -> bool:
    asked = (rollout.get("spec") or {}).get("restartAt")
    return bool(asked) and asked != (rollout.get("status") or {}).get("restartedAt")


def with_live_hash(service: dict[str, Any], live: Item) -> dict[str, Any]:
    """Returns a Service's manifest with the pod template hash that Argo has put into the live Service's selector, so that an apply
    keeps it.
    """
    version = ((live.get("spec") or {}).get("selector") or {}).get(POD_HASH)
    spec = service["spec"]
    if version is None or not isinstance(spec.get("selector"), dict):
        return service
    return {**service, "spec": {**spec, "selector": {**spec["selector"], POD_HASH: version}}}


def with_normalized_spec(rollout: Item) -> dict[str, Any]:
    """Normalizes a Rollout or ScaledJob, so that the controller's formatting and the manifest's compare as equal."""
    return {**rollout, "spec": _normalized(rollout.get("spec") or {}, quantities=False)}


def _normalized(node: Any, *, quantities: bool) -> Any:
    """Normalizes values as Go serializes them: drops zero values, and makes quantities such as `0.1` and `100m` equal."""
    if isinstance(node, list):
        return [_normalized(one, quantities=quantities) for one in node]
    if isinstance(node, dict):
        found = {
            key: _normalized(one, quantities=quantities or key in ("resources", "sizeLimit", "divisor"))
            for key, one in node.items()
        }
        return {key: one for key, one in found.items() if one or key == "pause"}
    with suppress(ValueError, ArithmeticError):
        return f"{quantity(node).normalize():f}" if quantities else node
    return node
