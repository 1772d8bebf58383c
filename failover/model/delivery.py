"""Delivery tools that write the number of replicas too, and would undo a failover's change of it."""

from dataclasses import dataclass
from enum import StrEnum

REPLICAS_IGNORED = "failover/replicas-ignored"
"""Annotation by which a team says, with "true", that its delivery tool leaves the replicas of this object alone."""


class Tool(StrEnum):
    """A tool that applies objects again and again."""

    ARGO_CD = "argo-cd"
    FLUX_KUSTOMIZE = "flux-kustomize"
    FLUX_HELM = "flux-helm"
    HELM = "helm"


class Certainty(StrEnum):
    """How well an object shows that the tool's manifest names the number."""

    NAMED = "named"
    DEFAULT = "default"
    """The tool owns the number, which is 1: that may be the API server's default."""
    HIDDEN = "hidden"
    """failover has written the number since, and so has taken it from whichever manager owned it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Delivery:
    """The tool that would put a number back. `source`: the name of its Application, Kustomization or release; "" if unknown."""

    tool: Tool
    source: str
    evidence: Certainty
