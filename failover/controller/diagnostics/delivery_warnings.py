"""Warns of workloads whose replica counts Argo CD, Flux or Helm would revert, and gives the remedy for each tool.

For example, a failover scales `web` in `west` from 4 to 6, but Git says `replicas: 4`, so Argo CD's next sync would undo that.
A `Delivery` says which tool manages an object. `failover validate --live` prints these warnings.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from failover.kube.workloads.scaled_objects import GROUP, KIND
from failover.model.autoscaler_names import SCALED_OBJECT, limit_fields
from failover.model.delivery import REPLICAS_IGNORED, Certainty, Delivery, Tool
from failover.model.inventory import WorkloadState

TOOL_TERMS = {
    Tool.ARGO_CD: ("Argo CD", "Application", "at its next sync"),
    Tool.FLUX_KUSTOMIZE: ("Flux", "Kustomization", "at its next reconciliation"),
    Tool.FLUX_HELM: ("Flux", "HelmRelease", "at its next upgrade or drift correction"),
    Tool.HELM: ("Helm", "release", "at its next upgrade, or fail that upgrade with a conflict"),
}
"""For each tool: its name, its word for a source, and when it writes."""
UNCERTAINTY_REASONS = {
    Certainty.DEFAULT: "1 is also the default",
    Certainty.HIDDEN: "failover was the last to write the field",
}
"""Reasons why a live object does not show whether its manifest sets the replica count."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ScaledResource:
    """A workload or autoscaler that a failover scales. `fields`: the `spec` fields that may change; the first always does."""

    group: str
    kind: str
    name: str
    fields: tuple[str, ...]

    @property
    def paths(self) -> str:
        return f"[{', '.join(f'/spec/{field}' for field in self.fields)}]"

    @property
    def target(self) -> str:
        return f"target: {{kind: {self.kind}, name: {self.name}}}"


def revert_warnings(state: WorkloadState) -> Iterator[str]:
    """Yields one warning if a tool would revert the workload's replicas, and one if a tool would revert its autoscaler."""
    ref, scaler = state.ref, state.autoscaler
    # A chart with an autoscaler usually leaves the replicas out.
    if state.delivery is not None and (scaler is None or state.delivery.evidence is Certainty.NAMED):
        number = ScaledResource(
            group=ref.api.group, kind=ref.object_kind, name=ref.name, fields=(ref.api.field,)
        )
        yield _describe_revert(state.delivery, f"the replicas of {ref}", number)
    if scaler is not None and scaler.delivery is not None:
        fields, name = limit_fields(scaler.name), scaler.name.removeprefix(SCALED_OBJECT)
        group, kind = ("autoscaling", "HorizontalPodAutoscaler") if name == scaler.name else (GROUP, KIND)
        number = ScaledResource(group=group, kind=kind, name=name, fields=fields)
        yield _describe_revert(scaler.delivery, f"{fields[0]} of the autoscaler {name} of {ref}", number)


def _describe_revert(delivery: Delivery, what: str, number: ScaledResource) -> str:
    tool, word, when = TOOL_TERMS[delivery.tool]
    source = f"the {word} {delivery.source}" if delivery.source else f"its {word}"
    doubt = UNCERTAINTY_REASONS.get(delivery.evidence)
    unsure = (
        f", if the manifest sets `{number.fields[0]}` (which cannot be told from the live object, because {doubt})"
        if doubt
        else ""
    )
    return (
        f"{tool} would revert {what} {when}{unsure}. To prevent that, "
        f"{_remedy(delivery.tool, source, number)}. Then set the annotation `{REPLICAS_IGNORED}: "
        f'"true"` on the {number.kind} to silence this warning (docs/guides/gitops.md)'
    )


def _remedy(tool: Tool, source: str, number: ScaledResource) -> str:
    """Return instructions that stop `tool` from reverting the fields of the resource `number`.

    `replicas` can be left out of a workload's manifest, but an autoscaler needs its limits, so its remedies differ.
    """
    ignore = f"ignore: [{{paths: {number.paths}, {number.target}}}]"
    of_workload = number.fields == ("replicas",)
    match tool:
        case Tool.ARGO_CD:
            rule = f"group: {number.group}, kind: {number.kind}, name: {number.name}, jsonPointers: {number.paths}"
            return f"give {source} `ignoreDifferences: [{{{rule}}}]` and the sync option `RespectIgnoreDifferences=true`"
        case Tool.FLUX_KUSTOMIZE:
            other = ", or take `replicas` out of the manifest" if of_workload else ""
            return f"give {source} the setting `{ignore}` (needs kustomize-controller 1.9 or later){other}"
        case Tool.FLUX_HELM if of_workload:
            patch = f'{number.target}, patch: "[{{op: remove, path: /spec/replicas}}]"'
            return f"give {source} `postRenderers: [{{kustomize: {{patches: [{{{patch}}}]}}}}]`"
        case Tool.FLUX_HELM:
            return (
                f"give {source} the setting `driftDetection.{ignore}`, and keep that "
                "HelmRelease suspended between a failover and the failback"
            )
        case Tool.HELM if of_workload:
            return f"take the line `replicas:` out of the template in the chart of {source}"
        case Tool.HELM:
            return f"use `lookup` in the chart of {source} to keep the autoscaler's current limits"
