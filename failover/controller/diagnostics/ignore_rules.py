"""The one rule with which each delivery tool leaves all replica counts alone, for clusters that cannot hold them, and its price."""

from collections.abc import Sequence

from failover.model.delivery import Tool
from failover.model.values import ordered_value_type


@ordered_value_type
class ScaledKind:
    """A kind of workload or autoscaler, and the fields of its `spec` that a failover changes."""

    group: str
    kind: str
    fields: tuple[str, ...] = ("replicas",)

    @property
    def paths(self) -> str:
        return f"[{', '.join(f'/spec/{field}' for field in self.fields)}]"


DEPLOYMENT = ScaledKind(group="apps", kind="Deployment")
AUTOSCALER = ScaledKind(
    group="autoscaling", kind="HorizontalPodAutoscaler", fields=("minReplicas", "maxReplicas")
)
USUAL_KINDS = (DEPLOYMENT, ScaledKind(group="apps", kind="StatefulSet"), AUTOSCALER)
"""Every rule covers these, because `replicasIgnoredBy` also vouches for the workloads that a team adds later."""

INSTRUCTIONS = {
    Tool.ARGO_CD: "Add the rule below to the ApplicationSet's template, or to each Application",
    Tool.FLUX_KUSTOMIZE: "Add the rule below to each Kustomization (kustomize-controller 1.9 or later)",
    Tool.FLUX_HELM: "Add the rule below to each HelmRelease",
    Tool.HELM: "Take the line `replicas:` out of each chart, and keep an autoscaler's limits with `lookup`",
}
_ONLY_AT_CREATION = "counts and autoscaler limits in Git apply only to new objects"
_NO_COUNT = "each workload can drop to 1 replica once, and a new one starts with 1, also in a standby"
PRICES = {
    Tool.ARGO_CD: _ONLY_AT_CREATION,
    Tool.FLUX_KUSTOMIZE: _ONLY_AT_CREATION,
    Tool.FLUX_HELM: f"{_NO_COUNT}. An upgrade still resets an autoscaler, so suspend its HelmRelease until the failback",
    Tool.HELM: _NO_COUNT,
}


def ignore_rule(tool: Tool, kinds: Sequence[ScaledKind] = USUAL_KINDS) -> str:
    """YAML for the tool's own resource; "" for Helm, which has none."""
    match tool:
        case Tool.ARGO_CD:
            lines = [
                "ignoreDifferences:",
                *(
                    f"  - {{group: {one.group}, kind: {one.kind}, jsonPointers: {one.paths}}}"
                    for one in kinds
                ),
                "syncPolicy:",
                "  syncOptions: [RespectIgnoreDifferences=true]",
            ]
        case Tool.FLUX_KUSTOMIZE:
            lines = _flux_ignore(kinds)
        case Tool.FLUX_HELM:
            lines = ["postRenderers:", "  - kustomize:", "      patches:"]
            for one in kinds:
                if one.fields == DEPLOYMENT.fields:
                    lines += [
                        f"        - target: {{kind: {one.kind}}}",
                        "          patch: |",
                        # A `remove` alone fails for a workload whose template has no count.
                        "            - {op: add, path: /spec/replicas, value: 1}",
                        "            - {op: remove, path: /spec/replicas}",
                    ]
            lines += ["driftDetection:", *(f"  {line}" for line in _flux_ignore(kinds))]
        case Tool.HELM:
            return ""
    return "\n  ".join(["spec:", *lines])


def _flux_ignore(kinds: Sequence[ScaledKind]) -> list[str]:
    return ["ignore:", *(f"  - {{target: {{kind: {one.kind}}}, paths: {one.paths}}}" for one in kinds)]
