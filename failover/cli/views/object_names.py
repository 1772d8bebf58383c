"""Names a Kubernetes object the same way on every screen."""

from typing import Any


def object_name(found: dict[str, Any]) -> str:
    """Format an object reference, such as `ReplicaSet/shop/nginx`."""
    from failover.model.codec import from_plain
    from failover.model.objects import ObjectRef

    ref: ObjectRef = from_plain(ObjectRef, found)
    return str(ref)
