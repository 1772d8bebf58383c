"""Warns of replica counts that Argo CD, Flux or Helm would revert, with one remedy for each tool and cluster.

For example, a failover scales `web` in `west` from 4 to 6, but Git says `replicas: 4`, so Argo CD's next sync would undo that.
"""

from collections.abc import Collection, Iterator

from failover.controller.diagnostics.ignore_rules import (
    AUTOSCALER,
    INSTRUCTIONS,
    PRICES,
    USUAL_KINDS,
    ScaledKind,
    ignore_rule,
)
from failover.kube.workloads.scaled_objects import GROUP, KIND
from failover.model.autoscaler_names import SCALED_OBJECT, autoscaler_text, limit_fields
from failover.model.delivery import Certainty, Delivery, Tool
from failover.model.holds import HoldAbility
from failover.model.inventory import ClusterInventory, PermissionProblem
from failover.model.obstacles import Likelihood, ObstacleKind, ObstacleScope
from failover.model.reverts import reverts_of
from failover.model.values import value_type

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
_JOIN = "run `failover join CONTEXT --hold-replicas`"
HOLD_REMEDIES = {
    HoldAbility.OFF: f"To hold the counts during a move, without a change in Git, {_JOIN} (Kubernetes 1.36 or later)",
    HoldAbility.BROKEN: f"The admission policy that holds counts is missing: {_JOIN}",
    HoldAbility.WORKS: f"The admission policy that holds counts does not cover this kind: {_JOIN}",
    HoldAbility.STALE: "The admission policy that holds counts acts on an outdated list: restart the API server",
    HoldAbility.UNKNOWN: "A hold may prevent that, but could not be tested: run this check again",
}


@value_type
class _RevertedObject:
    name: str
    kind: ScaledKind
    delivery: Delivery
    defeats: tuple[ObstacleScope, ...]


def revert_warnings(
    seen: ClusterInventory, ignoring: Collection[str], *, serves_holds: bool | None
) -> Iterator[PermissionProblem]:
    """A warning for each workload and autoscaler. `serves_holds`: whether the API server could hold counts; None if unknown."""
    found = list(_reverted(seen, ignoring))
    kinds = [*USUAL_KINDS, *sorted({one.kind for one in found} - set(USUAL_KINDS))]
    for one in found:
        tool, field = one.delivery.tool, one.kind.fields[0]
        name, word, when = TOOL_TERMS[tool]
        source = f" ({word} {one.delivery.source})" if one.delivery.source else ""
        doubt = UNCERTAINTY_REASONS.get(one.delivery.evidence)
        unsure = f", if the manifest sets `{field}` (unknown, because {doubt})" if doubt else ""
        remedy = _rule_remedy(tool) if serves_holds is False else HOLD_REMEDIES[seen.holds.ability]
        yield PermissionProblem(
            target=seen.cluster,
            sentence=f"{name} would revert the {field} of {one.name}{source} {when}{unsure}. {remedy}",
            warning=True,
            snippet=ignore_rule(tool, kinds) if serves_holds is False else "",
            cause=f"where a manifest sets the replica count, {name} would revert a failover {when}. {remedy}",
            subject=one.name,
            defeats=one.defeats,
        )


def _reverted(seen: ClusterInventory, ignoring: Collection[str]) -> Iterator[_RevertedObject]:
    for state in seen.workloads:
        ref = state.ref
        for revert in reverts_of(seen, state, ignoring):
            name, kind = (
                str(ref),
                ScaledKind(group=ref.api.group, kind=ref.object_kind, fields=(ref.api.field,)),
            )
            if revert.autoscaler:
                name, kind = autoscaler_text(ref.namespace, revert.autoscaler), AUTOSCALER
            if revert.autoscaler.startswith(SCALED_OBJECT):
                kind = ScaledKind(group=GROUP, kind=KIND, fields=limit_fields(revert.autoscaler))
            scope = ObstacleScope(kind=ObstacleKind.REVERTED_REPLICAS, subject=str(ref))
            defeats = (scope,) if revert.likelihood is Likelihood.CERTAIN else ()
            yield _RevertedObject(name=name, kind=kind, delivery=revert.delivery, defeats=defeats)


def _rule_remedy(tool: Tool) -> str:
    return (
        f"Kubernetes before 1.36 cannot hold counts. {INSTRUCTIONS[tool]}, then write `replicasIgnoredBy: [{tool}]` "
        f"in the Fleet (docs/guides/gitops.md). The price: {PRICES[tool]}"
    )
