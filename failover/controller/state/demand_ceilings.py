"""Keeps replicas that an autoscaler has yet to remove out of the demand.

An autoscaler shrinks a workload only minutes after its load has dropped. If `west` grew from 2 to 4 replicas for the clients of
`east`, the fleet therefore runs 2 + 4 after the failback, for the load of 4. Another loss at that time would ask for 6, the next
for 8. So when a cluster returns, the demand until then becomes a ceiling for as long as autoscalers need to settle.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta

from failover.controller.state.usual_replicas import Key
from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import WorkloadRef
from failover.model.values import replace, value_type

SETTLING = timedelta(minutes=10)
"""Kubernetes waits five minutes before it scales down, and the clients first need a TTL to leave."""


@value_type
class MovedDemand:
    """An autoscaled workload's demand during a move. `displaced`: the clusters that it has left, or whose minimum is raised."""

    replicas: int
    displaced: frozenset[ClusterName]
    returned_at: datetime | None = None
    """When a cluster last ceased to be displaced. From then on, `replicas` is a ceiling."""


class DemandCeilings:
    """Stored with the demand, because the next loss may take the leader with it."""

    def __init__(self) -> None:
        self.moved: dict[Key, MovedDemand] = {}

    def cap(self, key: Key, replicas: int) -> int:
        """Returns `replicas`, or the workload's ceiling if that is lower."""
        moved = self.moved.get(key)
        return replicas if moved is None or moved.returned_at is None else min(replicas, moved.replicas)

    def note(
        self, key: Key, displaced: frozenset[ClusterName], demand: int, ready: int, at: datetime
    ) -> None:
        """Follows one workload. `demand`: as computed without a ceiling. `ready`: its replicas where clients are."""
        moved = self.moved.pop(key, None)
        if moved is not None and moved.displaced - displaced:
            moved = replace(moved, returned_at=at)
        if moved is None or moved.returned_at is None:
            if displaced:
                self.moved[key] = MovedDemand(replicas=demand, displaced=displaced)
        elif at - moved.returned_at < SETTLING:
            self.moved[key] = replace(moved, displaced=displaced)
        elif displaced:
            # A move that began meanwhile took the leftover replicas for baselines, so only real growth lifts its ceiling.
            self.moved[key] = replace(moved, displaced=displaced, replicas=max(moved.replicas, ready))

    def dump(self) -> list[list[object]]:
        """Returns rows to store with the demand's rows. Each ends with a text, so an earlier release skips it."""
        rows: list[list[object]] = []
        for (application, ref), moved in self.moved.items():
            returned_at = moved.returned_at.isoformat() if moved.returned_at else ""
            text = ";".join((str(moved.replicas), returned_at, *sorted(moved.displaced)))
            rows.append([application, ref.object_kind, ref.namespace, ref.name, text])
        return rows

    def restore(self, rows: Iterable[Sequence[object]]) -> None:
        """The inverse of `dump`. It skips the other rows of the demand."""
        self.moved.clear()
        for application, kind, namespace, name, text in rows:
            if isinstance(text, str):
                replicas, returned_at, *displaced = text.split(";")
                ref = WorkloadRef(object_kind=str(kind), namespace=str(namespace), name=str(name))
                self.moved[ApplicationName(str(application)), ref] = MovedDemand(
                    replicas=int(replicas),
                    displaced=frozenset(map(ClusterName, displaced)),
                    returned_at=datetime.fromisoformat(returned_at) if returned_at else None,
                )
