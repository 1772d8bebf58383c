"""Detects whether a delivery tool (Argo CD, Flux or Helm) would revert a replica count that failover sets.

For example, if the manifest in Git says `replicas: 4`, the next sync undoes a scale-up to 6. The evidence is the object's field
managers and its "marks": the labels and annotations that the tools leave. A tool's "source" is the name of its Argo CD
Application, Flux Kustomization or Helm release.
"""

import json
from collections.abc import Mapping
from typing import Any

from failover.model.delivery import REPLICAS_IGNORED, Certainty, Delivery, Tool
from failover.model.replica_owner import AUTOSCALERS, DELIVERY_TOOLS, FAILOVER_MANAGER, RESTORE_TOOLS

ManagedFields = Mapping[str, Any]
"""One of `metadata.managedFields`."""

FAILOVER_MANAGER_PREFIX = "failover-e"
"""Prefix of the field manager that failover scales with."""
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
TRACKING_ID = "argocd.argoproj.io/tracking-id"
MANAGERS = {
    "argocd-controller": Tool.ARGO_CD,
    "argocd-application-controller": Tool.ARGO_CD,
    "kustomize-controller": Tool.FLUX_KUSTOMIZE,
    "helm-controller": Tool.FLUX_HELM,
    "helm": Tool.HELM,
}
KNOWN_MANAGERS = (
    *DELIVERY_TOOLS,
    *AUTOSCALERS,
    *RESTORE_TOOLS,
    FAILOVER_MANAGER,
    "kubectl",
    "before-first-apply",
)
"""These keep their names, although they may have copied a tool's marks."""
MARKS = {
    Tool.ARGO_CD: TRACKING_ID,
    Tool.FLUX_KUSTOMIZE: "kustomize.toolkit.fluxcd.io/name",
    Tool.FLUX_HELM: "helm.toolkit.fluxcd.io/name",
    Tool.HELM: "meta.helm.sh/release-name",
}
"""The annotation or label in which each tool names its source. A field manager that wrote this key counts as that tool, whatever
its own name.
"""
ARGO_LABELS = ("argocd.argoproj.io/instance", "app.kubernetes.io/instance")
FLUX_OPT_OUTS = {
    "kustomize.toolkit.fluxcd.io/reconcile": ("disabled",),
    "kustomize.toolkit.fluxcd.io/ssa": ("ifnotpresent", "ignore"),
}
"""Labels or annotations that stop a Flux Kustomization from changing an object."""


def tool_of(item: Mapping[str, Any]) -> tuple[Tool, str] | None:
    """The delivery tool that manages this object, and its source; None if there is none."""
    found = _latest_tool(item["metadata"])
    return None if found is None else (found[1], _source(found[1], _labels_and_annotations(item["metadata"])))


def manager_name(entry: ManagedFields) -> str:
    """The entry's field manager. A tool under another name, as when a program embeds Helm, gets its default name."""
    name = str(entry.get("manager", ""))
    if name.startswith(KNOWN_MANAGERS) or (tool := _tool(entry)) is None:
        return name
    return next(default for default, one in MANAGERS.items() if one is tool)


def _labels_and_annotations(metadata: Mapping[str, Any]) -> dict[str, str]:
    return {**(metadata.get("labels") or {}), **(metadata.get("annotations") or {})}


def _entries(metadata: Mapping[str, Any]) -> list[ManagedFields]:
    return [one for one in metadata.get("managedFields") or () if one.get("subresource") != "status"]


def _latest_tool(metadata: Mapping[str, Any]) -> tuple[ManagedFields, Tool] | None:
    tools = [(entry, tool) for entry in _entries(metadata) if (tool := _tool(entry)) is not None]
    # Operators copy the marks of their own objects to those that they make.
    if not tools or any(one.get("controller") for one in metadata.get("ownerReferences") or ()):
        return None
    # After a move from one tool to another, the entries of both stay.
    latest, tool = max(tools, key=lambda pair: (pair[0].get("time") or "", pair[1] is not Tool.HELM))
    marks = _labels_and_annotations(metadata)
    leaves = any(marks.get(key, "").lower() in on for key, on in FLUX_OPT_OUTS.items())
    return None if tool is Tool.FLUX_KUSTOMIZE and leaves else (latest, tool)


def delivery_of(item: Mapping[str, Any], field: str) -> Delivery | None:
    """The tool that would put this field of `spec` back; None if there is none."""
    metadata = item["metadata"]
    if (found := _latest_tool(metadata)) is None or (marks := _labels_and_annotations(metadata)).get(
        REPLICAS_IGNORED
    ) == "true":
        return None
    (latest, tool), entries = found, _entries(metadata)
    owned = [entry for entry in entries if _tool(entry) is tool and _owns(entry, field)]
    by_client = tool is Tool.ARGO_CD and latest.get("operation") != "Apply"
    applied = _last_applied(marks) if by_client else None
    if applied is not None:
        evidence = Certainty.NAMED if applied.get(field) is not None else None
    elif owned:
        # Without server-side apply, the creator of an object also owns its defaults.
        sure = item["spec"].get(field) != 1 or any(entry.get("operation") == "Apply" for entry in owned)
        evidence = Certainty.NAMED if sure else Certainty.DEFAULT
    else:
        managed = any(
            str(one.get("manager")).startswith(FAILOVER_MANAGER_PREFIX) and _owns(one, field)
            for one in entries
        )
        evidence = Certainty.HIDDEN if managed else None
    return None if evidence is None else Delivery(tool=tool, source=_source(tool, marks), evidence=evidence)


def _tool(entry: ManagedFields) -> Tool | None:
    """Returns the tool behind a `managedFields` entry, or None. An unknown manager that wrote only metadata, as `kubectl annotate`
    does, is not a tool.
    """
    fields = entry.get("fieldsV1") or {}
    if (named := MANAGERS.get(entry.get("manager", ""))) is not None or "f:spec" not in fields:
        return named
    metadata = fields.get("f:metadata") or {}
    written = {*(metadata.get("f:annotations") or ()), *(metadata.get("f:labels") or ())}
    return next((tool for tool, mark in MARKS.items() if f"f:{mark}" in written), None)


def _owns(entry: ManagedFields, field: str) -> bool:
    return f"f:{field}" in ((entry.get("fieldsV1") or {}).get("f:spec") or {})


def _last_applied(marks: Mapping[str, str]) -> Mapping[str, Any] | None:
    """The `spec` that a client-side apply has noted; None without a note that can be read."""
    try:
        return dict(json.loads(marks[LAST_APPLIED])["spec"])
    except KeyError, ValueError, TypeError, RecursionError:
        return None


def _source(tool: Tool, marks: Mapping[str, str]) -> str:
    keys = (MARKS[tool], *(ARGO_LABELS if tool is Tool.ARGO_CD else ()))
    return next((marks[key].partition(":")[0] for key in keys if marks.get(key)), "")
