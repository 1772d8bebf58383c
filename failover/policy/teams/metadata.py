"""Checks the labels, annotations and owner references of the objects that a team deploys with `failover app deploy`.

Annotations are restricted because they instruct other controllers, for example to publish a DNS name, assume a cloud role, or
add text to the ingress's configuration. The fleet's administrators can allow more in the Application's `team` field
(`boundary`).
"""

from collections.abc import Iterable, Iterator
from fnmatch import fnmatchcase
from typing import Any

from failover.model.cron_jobs import DUE_ONCE, PAUSES_IN_STANDBY
from failover.model.objects import ObjectRef
from failover.policy.manifests.configuration import ANNOTATION
from failover.policy.marked import Path_
from failover.policy.team_document import TeamDocument
from failover.policy.teams.push import walk

# fmt: off
HARMLESS_ANNOTATIONS = (
    "a8r.io/*", "app.kubernetes.io/*", "cert-manager.io/cluster-issuer", "cert-manager.io/issuer", "checksum*",
    "cluster-autoscaler.kubernetes.io/safe-to-evict", "description", "helm.sh/*", "kubectl.kubernetes.io/*",
    "kubernetes.io/change-cause", "kubernetes.io/description", "kubernetes.io/ingress.class", "kubernetes.io/tls-acme",
    "prometheus.io/*", "service.kubernetes.io/topology-mode", "sidecar.istio.io/rewriteAppHTTPProbers",
    "traefik.ingress.kubernetes.io/router.tls",
    *(
        f"nginx.ingress.kubernetes.io/{name}"
        for name in ("backend-protocol", "force-ssl-redirect", "proxy-body-size", "proxy-*-timeout", "ssl-redirect")
    ),
)
_FREELY_ANNOTATED = (
    "CronJob", "DaemonSet", "Deployment", "HorizontalPodAutoscaler", "Job", "PodDisruptionBudget", "ReplicaSet", "StatefulSet",
)
# fmt: on
_OWNER_MARKS = (
    "failover/*",
    "argocd.argoproj.io/instance",
    "argocd.argoproj.io/tracking-id",
    "*.toolkit.fluxcd.io/name*",
    "meta.helm.sh/*",
)
_ADDED_BY_FAILOVER = (ANNOTATION, DUE_ONCE, PAUSES_IN_STANDBY)


def metadata_faults(
    ref: ObjectRef, data: dict[str, Any], boundary: TeamDocument
) -> Iterator[tuple[Path_, str]]:
    """Yields (path, message) for each refused metadata field, including those in templates of pods and PersistentVolumeClaims."""
    for path, metadata in walk(data):
        if path[-1:] != ("metadata",) or not isinstance(metadata, dict):
            continue
        if metadata.get("ownerReferences"):
            yield (
                (*path, "ownerReferences"),
                "would give the object another owner, which a team may not do: remove this field",
            )
        is_free = len(path) == 1 and ref.kind in _FREELY_ANNOTATED and not ref.is_custom
        for field in ("labels", "annotations"):
            for key in metadata[field] if isinstance(metadata.get(field), dict) else ():
                if key in _ADDED_BY_FAILOVER:
                    continue
                if _matches(key, _OWNER_MARKS):
                    yield (
                        (*path, field, key),
                        "marks which tool owns the object, but failover sets its own ownership markers: remove this key",
                    )
                elif field == "annotations" and not (
                    is_free or _matches(key, (*HARMLESS_ANNOTATIONS, *boundary.annotations))
                ):
                    yield (
                        (*path, field, key),
                        f"is not allowed for this team: it needs `team.annotations: [{key}]` in the platform's policy",
                    )


def _matches(key: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(key, pattern) for pattern in patterns)
