"""Describes delivery tools, such as Argo CD and Flux, that also set replica counts and would undo the scaling of a failover."""

from enum import StrEnum

from failover.model.values import value_type

REPLICAS_IGNORED = "failover/replicas-ignored"
"""Annotation by which a team says, with "true", that its delivery tool leaves the replicas of this object alone."""


class Tool(StrEnum):
    """A tool that applies objects again and again."""

    ARGO_CD = "argo-cd"
    FLUX_KUSTOMIZE = "flux-kustomize"
    FLUX_HELM = "flux-helm"
    HELM = "helm"


class Certainty(StrEnum):
    """How certain it is, judging by the live object, that the tool's manifest sets the replica count."""

    NAMED = "named"
    DEFAULT = "default"
    """The tool owns the replica count, but the count is 1, which may be just the API server's default."""
    HIDDEN = "hidden"
    """failover has since written the replica count, which hides the field's previous manager."""


@value_type
class Delivery:
    """The tool that would revert a replica count. `source`: the name of its Application, Kustomization or release; "" if unknown."""

    tool: Tool
    source: str
    evidence: Certainty
