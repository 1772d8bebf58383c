"""Remembers the replicas that served each workload's clients when the fleet was last in order (see `planner/intended/overload.py`)."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TypeAlias

from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import WorkloadRef
from failover.planner.intended.overload import Load

OVERLOAD_MAX_S = 24 * 3600.0
"""Replicas that have looked overloaded for this long become the usual ones, as the demand follows the last 24 hours too."""

Key: TypeAlias = tuple[ApplicationName, WorkloadRef]


class UsualReplicas:
    """It is stored with the demand, so that neither a restart nor a restored backup turns an overload into the usual state."""

    def __init__(self) -> None:
        self.replicas: dict[Key, Mapping[ClusterName, int]] = {}
        self.has_new_workloads = False
        """Whether it has learnt of a workload since the last `dump`. The controller then stores it at once."""
        self._overloaded_since: dict[Key, float] = {}

    def note(self, loads: Mapping[Key, Load], known: Collection[Key], mono: float) -> None:
        """Takes the result of a comparison. `known`: the workloads of the policy. One whose load is unknown keeps its replicas."""
        for key, load in loads.items():
            self.has_new_workloads |= key not in self.replicas
            self.replicas[key] = load.usual
            if not load.overloaded:
                self._overloaded_since.pop(key, None)
            elif mono - self._overloaded_since.setdefault(key, mono) >= OVERLOAD_MAX_S:
                del self.replicas[key], self._overloaded_since[key]
        for key in self.replicas.keys() - set(known):
            del self.replicas[key]
            self._overloaded_since.pop(key, None)

    def dump(self) -> list[list[object]]:
        """Rows beside those of the demand. They end with a list, so an earlier release skips them."""
        self.has_new_workloads = False
        return [
            [name, ref.object_kind, ref.namespace, ref.name, sorted(replicas.items())]
            for (name, ref), replicas in self.replicas.items()
        ]

    def restore(self, rows: Iterable[Sequence[object]]) -> None:
        """The inverse of `dump`. It skips the rows of the demand."""
        for name, kind, namespace, workload, replicas in rows:
            if isinstance(replicas, list):
                ref = WorkloadRef(object_kind=str(kind), namespace=str(namespace), name=str(workload))
                self.replicas[ApplicationName(str(name)), ref] = dict(replicas)
