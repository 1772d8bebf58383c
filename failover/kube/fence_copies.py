"""Reads and writes "copies": backups of controller state, such as baseline replica counts, that are kept in a cluster.

Each copy is an extra key in the fence ConfigMap. That ConfigMap's main job is to hold the newest leader's number (epoch), so
that former leaders are rejected. This module never changes the epoch.
"""

from typing import Any

from failover.kube.direct import DirectRequests
from failover.kube.fence import FENCE_NAME, FENCE_PATH, epoch_of, text_in
from failover.model.errors import Conflict, FencedOff
from failover.model.fence_copies import CopyKey
from failover.model.permit import Permit


async def read_copy(requests: DirectRequests, key: CopyKey) -> str:
    """Returns the copy under `key`, or an empty string. Raises NotFound without the ConfigMap."""
    return text_in(await requests.get(FENCE_PATH), key)


async def write_copy(
    requests: DirectRequests, permit: Permit, cluster_uid: str, key: CopyKey, before: str, after: str
) -> None:
    """Replaces the copy `before` with `after`; see `Cluster.write_copy`. No admission policy checks this write, so the epoch is
    compared here, and `resourceVersion` ensures that it has not changed since.
    """
    fence, name = await requests.get(FENCE_PATH), permit.target
    if key.fenced:
        require_epoch(fence, permit)
    if text_in(fence, key) != before:
        raise Conflict(f"{name}: the ConfigMap {FENCE_NAME} has changed since it was read", target=name)
    body = {"metadata": {"resourceVersion": version_of(fence, name)}, "data": {key.value: after}}
    await requests.patch(permit, cluster_uid, FENCE_PATH, body)


def require_epoch(fence: dict[str, Any], permit: Permit) -> None:
    """Raises FencedOff if the ConfigMap has a later epoch than the permit."""
    if (epoch := epoch_of(fence) or 0) > permit.epoch:
        raise FencedOff(
            f"{permit.target}: a newer leader has taken over the cluster (epoch {epoch}), so this "
            f"controller (epoch {permit.epoch}) may no longer change it",
            target=permit.target,
        )


def version_of(fence: dict[str, Any], cluster: str) -> str:
    """The ConfigMap's resourceVersion. Raises Conflict without one."""
    metadata = fence.get("metadata")
    if not isinstance(metadata, dict) or not metadata.get("resourceVersion"):
        raise Conflict(f"{cluster}: the ConfigMap {FENCE_NAME} has no resourceVersion", target=cluster)
    return str(metadata["resourceVersion"])
