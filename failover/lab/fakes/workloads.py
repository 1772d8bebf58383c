"""The workloads and injected faults of a fake cluster, and `WorkloadHost`, the interface through which the fake's parts reach
them.
"""

from dataclasses import dataclass, field
from typing import Protocol

from failover.model.ids import ClusterName
from failover.model.images import Images
from failover.model.inventory import Autoscaler, Resources
from failover.model.policy import WorkloadRef
from failover.model.ports import Clock

HPA_CONTROLLER = "horizontal-pod-autoscaler"
"""The HPA controller is part of kube-controller-manager, and appears under that name in `managedFields`."""


@dataclass(slots=True)
class InMemoryWorkload:
    """One scalable object. `starting`: scheduled replicas that are not ready yet, as (time at which they become ready,
    number); `stopping`: those that are being stopped, as (time at which they are gone, number). `unplaced_since`: when others began to wait for a node.
    """

    wanted: int
    requests: Resources = field(default_factory=lambda: Resources(cpu_m=100, memory=128 << 20))
    version: int = 100
    managers: tuple[str, ...] = ("kubectl",)
    autoscaler: Autoscaler | None = None
    single_writer: bool = False
    ready: int = 0
    stopping: list[tuple[float, int]] = field(default_factory=list)
    starting: list[tuple[float, int]] = field(default_factory=list)
    unplaced_since: float | None = None
    longest_start_s: float | None = None
    claims: tuple[str, ...] = ()
    has_volumes: bool | None = None
    scale_down_deletes_claims: bool = False
    restarted_for: str = ""
    labels: tuple[tuple[str, str], ...] = ()
    images: Images = ()

    @property
    def placed(self) -> int:
        """Replicas that are scheduled on a node, ready or not."""
        return self.ready + sum([count for _, count in self.starting])

    def note_manager(self, manager: str, *, whole_object: bool) -> None:
        """Record who has changed `wanted`, as an API server does in `managedFields`.

        A write through the `scale` subresource leaves the number without an owner if it is 0, or if it had no owner before.
        """
        name = "kube-controller-manager" if manager == HPA_CONTROLLER else manager
        self.managers = (name,) if whole_object or (self.wanted and self.managers) else ()

    def shrink(self, replicas: int) -> None:
        """Remove surplus replicas, the newest first."""
        while self.starting and self.placed > replicas:
            at, count = self.starting.pop()
            left = replicas - self.placed
            if left > 0:
                self.starting.append((at, min(count, left)))
        self.ready = min(self.ready, replicas)


@dataclass(slots=True)
class ClusterFaults:
    """Faults of the cluster.

    * `down`: the API server refuses connections.
    * `slow_s`: every request takes this much longer. `slow_lists_s`: only an inventory does.
    * `revoked`: the API server rejects failover's credentials.
    * `throttle`: this many requests get a 429.
    * `lose_answers`: this many writes are applied but not answered.
    * `conflicts`: this many writes find a newer version.
    * `denies_scaling`: an admission policy rejects every change of these workloads' replicas.
    * `never_ready`: new pods do not become ready.
    * `no_node`: the selector of new pods matches no node, regardless of free capacity.
    """

    down: bool = False
    revoked: bool = False
    throttle: int = 0
    lose_answers: int = 0
    conflicts: int = 0
    denies_scaling: tuple[WorkloadRef, ...] = ()
    never_ready: bool = False
    no_node: bool = False
    slow_s: float = 0.0
    slow_lists_s: float = 0.0


class WorkloadHost(Protocol):
    """The part of a `ClusterWorld` that runs workloads."""

    name: ClusterName
    clock: Clock
    nodes: int
    ready_s: float
    limits: list[int]
    faults: ClusterFaults
    workloads: dict[WorkloadRef, InMemoryWorkload]

    def add(self, ref: WorkloadRef, replicas: int, *, single_writer: bool = False) -> InMemoryWorkload: ...

    def set_replicas(
        self, ref: WorkloadRef, replicas: int, manager: str, *, whole_object: bool = False
    ) -> None: ...
