"""Reports when a person or another tool, such as Argo CD, overwrites a replica count that `failover` had set."""

from failover.controller.state.context import Context
from failover.execution.runs.external_changes import OverwrittenScale, find_overwritten_scales
from failover.model.time import Now


class OverwrittenScaleWatch:
    """Reports once each replica count that was overwritten."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._told: frozenset[OverwrittenScale] = frozenset()

    def check(self, now: Now) -> None:
        """Compare the latest inventories with what runs have set."""
        context = self._context
        found = find_overwritten_scales(
            context.history.scale_changes, context.observed.inventories.values(), now
        )
        for item in found:
            if item not in self._told:
                context.emit_event("workload.taken-back", str(item), cluster=item.cluster, run=item.run)
        self._told = frozenset(found)
