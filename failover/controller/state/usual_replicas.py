"""Remembers each workload's `usual` replicas: those that served its clients when the fleet was last in a normal state.

`planner/desired/overload.py` compares with these to detect an overload.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TypeAlias

from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import WorkloadRef
from failover.planner.desired.overload import Load

OVERLOAD_MAX_S = 24 * 3600.0
"""Replicas that have looked overloaded for this long become the usual ones, as the demand follows the last 24 hours too."""
PROOF_S = 1800.0
"""Replicas that imply another load become the usual ones after this long. An experiment or a mistake is undone sooner."""

Key: TypeAlias = tuple[ApplicationName, WorkloadRef]


class UsualReplicas:
    """The usual replicas. Stored with the demand, so that neither a restart nor a restored backup makes an overload look normal."""

    def __init__(self) -> None:
        self.replicas: dict[Key, Mapping[ClusterName, int]] = {}
        self.has_new_workloads = False
        """Whether a workload was added since the last `dump`. The controller then saves at once."""
        self._overloaded_since: dict[Key, float] = {}
        self._unproven: dict[Key, tuple[Mapping[ClusterName, int], float]] = {}

    def note(self, loads: Mapping[Key, Load], known: Collection[Key], mono: float) -> None:
        """Updates the usual replicas from `loads`. `known`: the policy's workloads. A workload with unknown load keeps its entry."""
        for key, load in loads.items():
            self.has_new_workloads |= bool(load.usual) and not self.replicas.get(key)
            self.replicas[key] = self._proven(key, load, mono)
            if not load.overloaded:
                self._overloaded_since.pop(key, None)
            elif mono - self._overloaded_since.setdefault(key, mono) >= OVERLOAD_MAX_S:
                del self.replicas[key], self._overloaded_since[key]
        for key in self.replicas.keys() - set(known):
            del self.replicas[key]
            self._overloaded_since.pop(key, None)
            self._unproven.pop(key, None)

    def _proven(self, key: Key, load: Load, mono: float) -> Mapping[ClusterName, int]:
        before, since = self._unproven.pop(key, (None, mono))
        if load.unproven is None:
            return load.usual
        since = since if before == load.unproven else mono
        self._unproven[key] = (load.unproven, since)
        return load.unproven if mono - since >= PROOF_S else load.usual

    def dump(self) -> list[list[object]]:
        """Returns rows to store with the demand's rows. Each ends with a list, so an earlier release skips it."""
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
