"""The names of an autoscaler and of its limits, which differ for KEDA's ScaledObject."""

SCALED_OBJECT = "scaledobject/"
KEDA = "KEDA"
"""Named in place of a field manager: the API server records none for a count of 0."""
IDLING_REMEDY = (
    "Use KEDA 2.18 or later, or replace the ScaledObject's `idleReplicaCount` with `minReplicaCount: 0`"
)


def autoscaler_text(namespace: str, name: str) -> str:
    """Return the autoscaler's name for messages, for example `horizontalpodautoscaler/shop/web`."""
    kind, _, name = name.rpartition("/")
    return f"{kind or 'horizontalpodautoscaler'}/{namespace}/{name}"


def limit_fields(name: str) -> tuple[str, str]:
    """The keys of the minimum and the maximum in the `spec` of the autoscaler of this name."""
    keda = name.startswith(SCALED_OBJECT)
    return ("minReplicaCount", "maxReplicaCount") if keda else ("minReplicas", "maxReplicas")
