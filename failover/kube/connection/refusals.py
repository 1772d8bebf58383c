"""Works out from an API server's error message who refused a request.

A missing permission, an admission webhook, a quota and the "fence" all give 403 or 422, and differ only in the text of the
Status. The fence is failover's own admission policy, which rejects a former leader by its outdated number (epoch). The patterns
are those of `k8s.io/apiserver` (packages `responsewriters`, `admission` and `util/webhook`).
"""

import re
from enum import StrEnum

from failover.kube.fence import FENCE_NAME, NEWER_EPOCH, OBJECTS_FENCE


class RefusedBy(StrEnum):
    """Who refused a request, or could not decide about it."""

    RIGHTS = "rights"
    """The user lacks a permission."""
    NEWER_LEADER = "newer-leader"
    """Our admission policy has seen a newer epoch."""
    FENCE = "fence"
    """Our admission policy, for any other reason: it is in force, and cannot read an epoch."""
    ADMISSION = "admission"
    """A webhook, a policy or a quota of the cluster refuses this change for good."""
    UNDECIDED = "undecided"
    """A webhook does not answer, or a policy cannot judge yet. Nothing was changed, and a later attempt may pass."""
    UNKNOWN = "unknown"
    """The message matches no known API server Status. A proxy in front of the server may have refused."""


_UNTYPED = "failed to create typed patch object "
_OLDER_VERSION = re.compile(r"failed to prune fields|field not declared in schema")
_WEBHOOK = re.compile(r'^admission webhook "[^"]*" denied the request')
_MISSING_PERMISSION = re.compile(r'User "[^"]*" cannot \w+ (resource|path) ')
_FENCE_POLICY = re.compile(rf"ValidatingAdmissionPolicy '({FENCE_NAME}|{OBJECTS_FENCE})'")
_UNDECIDED = re.compile(
    r"failed calling webhook |not yet ready to handle request|denied request: failed to configure (policy|binding): "
)
_DENIED = re.compile(
    rf"denied (the )?request|exceeded quota|failed quota| is forbidden: |^{_UNTYPED}|{_OLDER_VERSION.pattern}"
)
"""The last patterns come with HTTP 500, when an apply has a field that the kind, or its older version, lacks."""


def is_older_version_error(message: str) -> bool:
    """Whether an apply fails because `managedFields` names a version of a custom kind that lacks a field of the manifest."""
    return _UNTYPED not in message and _OLDER_VERSION.search(message) is not None


def refused_by(message: str) -> RefusedBy:
    """Who refused, by the whole message of the Status."""
    if _WEBHOOK.search(message):
        return RefusedBy.ADMISSION
    if _MISSING_PERMISSION.search(message):
        return RefusedBy.RIGHTS
    if _UNDECIDED.search(message):
        return RefusedBy.UNDECIDED
    if _FENCE_POLICY.search(message):
        return RefusedBy.NEWER_LEADER if NEWER_EPOCH in message else RefusedBy.FENCE
    return RefusedBy.ADMISSION if _DENIED.search(message) else RefusedBy.UNKNOWN
