"""Corrects a cluster's object inventory for objects that a failover has created since the inventory was read."""

from collections.abc import Mapping

from failover.model.ids import ClusterName
from failover.model.objects import ClusterObjects, ObjectRef
from failover.model.values import replace


def without_created(
    seen: ClusterObjects, created: Mapping[tuple[ClusterName, ObjectRef], float]
) -> ClusterObjects:
    """Returns the inventory without "missing" entries for objects `created` later, so that no other run creates them again."""
    since = {
        ref
        for (cluster, ref), at in created.items()
        if cluster == seen.cluster and seen.taken_mono is not None and at >= seen.taken_mono
    }
    states = tuple(state for state in seen.states if state.exists or state.ref not in since)
    return replace(seen, states=states) if len(states) < len(seen.states) else seen
