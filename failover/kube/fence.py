"""Names and messages of a cluster's "fence", which keeps a former leader from changing the cluster.

Each new leader gets a higher number, its "epoch", and writes it into a ConfigMap. An admission policy rejects failover's writes
with a lower epoch: a fence at 8 rejects the leader of epoch 7.
"""

from typing import Any

EPOCH_DIGITS_MAX = 18
FENCE_NAMESPACE = "failover"
FENCE_NAME = "failover-fence"
"""Name of the ConfigMap, of the ValidatingAdmissionPolicy and of its binding."""
FENCE_PATH = f"/api/v1/namespaces/{FENCE_NAMESPACE}/configmaps/{FENCE_NAME}"
HOLDS_KEY = "holds"
"""The key of the ConfigMap that lists the replica holds."""
NEWER_EPOCH = f"{FENCE_NAME}: a newer epoch has acted here"
NO_EPOCH = f"{FENCE_NAME}: the writer names no epoch"
"""What the admission policy says when it refuses."""
OBJECTS_FENCE = "failover-objects"
"""Name of the admission policy for objects that are applied. It compares with the same ConfigMap."""
APPLICATION_LABEL = "failover/application"
EPOCH_ANNOTATION = "failover/epoch"
DIGEST_ANNOTATION = "failover/digest"
MARKS = frozenset({APPLICATION_LABEL, EPOCH_ANNOTATION, DIGEST_ANNOTATION})
"""What every applied object carries besides its manifest."""
STEP_JOB_LABEL = "failover/step-job"
"""On the Job of an application's own step and on its pods. The value is the Job's name."""


def epoch_of(fence: dict[str, Any]) -> int | None:
    """The epoch in a fence ConfigMap. 0 if it was never raised, None if it is not valid."""
    data = fence.get("data") or {}
    if not isinstance(data, dict):
        return None
    text = str(data.get("epoch", "0"))
    return int(text) if text.isdecimal() and len(text) <= EPOCH_DIGITS_MAX else None


def text_in(fence: dict[str, Any], key: str) -> str:
    """The text under a key of the ConfigMap, or an empty string."""
    data = fence.get("data")
    return str(data.get(key, "")) if isinstance(data, dict) else ""
