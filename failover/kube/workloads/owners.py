"""Tells from a workload's `ownerReferences` whether failover may scale it.

Most owners are operators, which set the replicas back, or run a database. `controller: true` does not tell them apart, because
some operators omit it. So only owners that are known to leave the count alone are accepted.
"""

from collections.abc import Mapping
from typing import Any

CANARY = ("flagger.app", "Canary")
"""Flagger copies the Deployment `web`, its template, to `web-primary`, which the Canary owns and the Service selects. The
template runs only while a release is analysed. Flagger writes the primary's count only when it promotes a release.
"""
PRIMARY_SUFFIX = "-primary"
GROUPING = ("app.k8s.io", "Application")
"""With `addOwnerRef` it owns its components, but only so that they are deleted with it."""


def has_operator(metadata: Mapping[str, Any]) -> bool:
    """Whether an owner may set the replicas of this workload or autoscaler at any time."""
    harmless = (GROUPING, CANARY) if template_of(metadata) else (GROUPING,)
    return any(_group_and_kind(owner) not in harmless for owner in metadata.get("ownerReferences") or ())


def template_of(metadata: Mapping[str, Any]) -> str:
    """For Flagger's primary, the name of the Deployment that it copies; otherwise ""."""
    name: str = metadata["name"]
    owners = map(_group_and_kind, metadata.get("ownerReferences") or ())
    return name.removesuffix(PRIMARY_SUFFIX) if CANARY in owners and name.endswith(PRIMARY_SUFFIX) else ""


def _group_and_kind(owner: Mapping[str, Any]) -> tuple[str, str]:
    return owner.get("apiVersion", "").partition("/")[0], owner.get("kind", "")
