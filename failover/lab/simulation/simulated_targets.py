"""Simulated clusters and DNS zones, the `targets` that a controller changes.

They extend the in-memory fakes with a history of who changed what, for the simulation's checks of the safety rules (`oracles`).
A steered DNS name (`steer: true`) consists of routing records whose owner is another tool; failover changes only their weights
or health checks.
"""

from collections import defaultdict, deque
from collections.abc import Mapping
from typing import Any, Protocol

from failover.dnszones.steering.routing_records import RoutingRecord
from failover.lab.fakes.cluster_world import ClusterWorld
from failover.lab.fakes.objects import ObjectKey
from failover.lab.fakes.routed_name import IsHealthy, all_healthy
from failover.lab.fakes.zone import RecordKey, Version, ZoneWorld
from failover.model.ids import Epoch, IntentId
from failover.model.inventory import WorkloadState
from failover.model.objects import ObjectRef
from failover.model.permit import Permit
from failover.model.policy import WorkloadRef
from failover.model.ports import Clock
from failover.model.records import RecordChange, RecordSet, RecordType, ZoneChange
from failover.model.values import replace
from failover.model.zones import Zone

from . import trace
from .controller_processes import SimProcess
from .fault_layers import Layers
from .fleet import WEB
from .manifest_folder import NAMESPACE, PLURALS, WEB_DEPLOYMENT
from .steered_name import SteeredName

RESTORED = "restored"
"""Recorded in place of a field manager when a deleted workload is restored unchanged."""


class Recorder(Protocol):
    """The part of the `TrueState` that a zone needs to record its changes."""

    @property
    def clock(self) -> Clock: ...

    @property
    def mono(self) -> float: ...

    @property
    def steered(self) -> SteeredName | None: ...

    def serves(self, cluster: str, application: str = "") -> bool: ...

    def note(self, event: trace.Event) -> None: ...

    def leased_until(self, process: SimProcess, epoch: Epoch) -> float: ...

    def is_durable(self, intent: str) -> bool: ...


def key_of(ref: ObjectRef) -> ObjectKey:
    """The key under which the fake cluster stores an object of the application `shop`."""
    return (ref.group, PLURALS[ref], ref.namespace, ref.name)


class SimCluster(ClusterWorld):
    """One cluster's actual state. `api`: faults of its API server, in addition to those of `ClusterWorld`."""

    def __init__(self, name: str, clock: Any, **rest: Any) -> None:
        super().__init__(name, clock, **rest)
        self.api = Layers()
        self.history: defaultdict[WorkloadRef, deque[tuple[float, int, int]]] = defaultdict(
            lambda: deque(maxlen=16)
        )
        """By workload, oldest first: (time of the change, replicas wanted before it, replicas ready before it)."""
        self.scaled_by: list[tuple[float, WorkloadRef, int, str]] = []
        """Every change of replicas: its time, the workload, the new number, and the field manager."""
        self.scaled_without_owner: set[tuple[float, WorkloadRef]] = set()
        """The time and workload of each change that left the replica count without an owner in `managedFields`."""
        self.stale_read_at = float("-inf")
        """When its API server last answered a read from a stale cache. Its reader cannot know the current state."""
        self.removed: set[ObjectRef] = set()
        """Objects that people have deleted at some time."""
        self.removed_alone: set[ObjectRef] = set()
        """Objects deleted while their workload still existed. No inventory shows that they are gone."""
        self.edited: dict[str, tuple[str, str]] = {}
        """By UID of a ConfigMap: a key that another manager has set, and its value."""
        self.foreign: dict[str, float] = {}
        """By UID: when another client created an object in a managed namespace. No deletion by failover may cascade to these
        objects.
        """
        self.listings: list[tuple[float, str]] = []
        """When a controller began to list the contents of namespaces, and of which kind ("": all)."""
        self.disturbed_at = float("-inf")
        """When others last changed or deleted an object."""
        self.twin: ClusterWorld | None = None
        """Its copy in the fleet without a controller, which loses and regains the same nodes."""

    def last_scaled_by(self, ref: WorkloadRef) -> str:
        """The field manager that last changed the workload's replicas; "" if none has."""
        return next((manager for _, scaled, _, manager in reversed(self.scaled_by) if scaled == ref), "")

    def note_external_change(self) -> None:
        """Record that another client has just changed an object."""
        self.disturbed_at = self.clock.now().mono

    def remember(self, ref: WorkloadRef) -> None:
        """Add the workload's present desired and ready replica counts to `history`. Call this before a change."""
        workload = self.settle(ref)
        self.history[ref].append((self.clock.now().mono, workload.wanted, workload.ready))

    def set_replicas(
        self, ref: WorkloadRef, replicas: int, manager: str, *, whole_object: bool = False
    ) -> None:
        self.remember(ref)
        super().set_replicas(ref, replicas, manager, whole_object=whole_object)
        self.scaled_by.append((self.clock.now().mono, ref, replicas, manager))
        if not self.workloads[ref].managers:
            self.scaled_without_owner.add((self.clock.now().mono, ref))

    def set_nodes(self, nodes: int, *, noticed_s: float = 0.0) -> None:
        for ref in self.workloads:
            self.remember(ref)
        super().set_nodes(nodes, noticed_s=noticed_s)
        if self.twin is not None:
            self.twin.ready_s = self.ready_s
            self.twin.set_nodes(nodes, noticed_s=noticed_s)

    def remove_object(self, ref: ObjectRef) -> None:
        """Delete an object as another client would. Deleting a namespace also deletes its contents."""
        self.note_external_change()
        gone = {ref, *(one for one in PLURALS if ref == NAMESPACE and one.namespace == ref.name)}
        if WEB_DEPLOYMENT in gone and WEB in self.workloads:
            self.remember(WEB)
        self.objects.remove(key_of(ref))
        self.removed |= gone
        self.removed_alone = (
            self.removed_alone - gone if WEB_DEPLOYMENT in gone else self.removed_alone | gone
        )

    def rebuild(self) -> None:
        """Replace the cluster with a new one that has the same name and copies of the objects."""
        self.uid += "-rebuilt"
        self.objects.renew()
        self.note_external_change()

    def wanted_since(self, ref: WorkloadRef, since: float) -> set[int]:
        """Return every desired replica count that the workload has had since the given time."""
        there = {self.workloads[ref].wanted} if ref in self.workloads else set()
        return there | {wanted for until, wanted, _ in self.history[ref] if until >= since}

    def ready_since(self, ref: WorkloadRef, since: float) -> int:
        """The highest number of ready replicas since then."""
        there = self.settle(ref).ready if ref in self.workloads else 0
        return max([there, *(ready for until, _, ready in self.history[ref] if until >= since)])

    def current_states(self) -> dict[WorkloadRef, WorkloadState]:
        """The present state of all workloads, for an API server that will answer from a stale cache."""
        return {ref: self.state(ref) for ref in self.workloads}


class SimZone(ZoneWorld):
    """One zone's true state. `in_flight`: permit and sender of each change that is being applied, by the change's `id()`.
    `failing_checks`: the set identifiers of routing records that the provider finds unhealthy although their clusters may
    serve.
    """

    def __init__(self, world: Recorder, zone: Zone) -> None:
        super().__init__(zone, world.clock)
        self._sim = world
        self.in_flight: dict[int, tuple[Permit, SimProcess]] = {}
        self.failing_checks = Layers()
        self._writer = ""

    def is_healthy(self, record: RoutingRecord) -> bool:
        """True if the DNS provider's health check of the record passes: its cluster really serves, and no fault fails the check."""
        steered = self._sim.steered
        assert steered is not None
        cluster = steered.cluster_of(record)
        serves = cluster is None or self._sim.serves(cluster, steered.application)
        return serves and not self.failing_checks.has(record.identifier)

    def answers(self, version: Version, healthy: IsHealthy = all_healthy) -> Mapping[RecordKey, RecordSet]:
        """The record sets of a zone version, with a steered DNS name resolved to the addresses that clients get.

        By default the owner's health checks pass, so that they cannot hide a routing record that the controller left enabled.
        """
        steered = self._sim.steered
        if steered is None or steered.name not in version.routed:
            return version.record_sets
        found = steered.answers(version.routed[steered.name], healthy)
        return {**version.record_sets, found.key: found}

    def apply(self, change: ZoneChange) -> str:
        """Apply a change, and report it as a trace event. Return what differs from the change's preconditions; "" if it was
        accepted.
        """
        permit, process = self.in_flight.get(id(change), (None, None))
        holder = process.holder if process else ""
        before = self.answers(self.current)
        seen = tuple(self.as_planned(self.current, item.after) for item in change.changes)
        self._writer = holder or "?"
        try:
            different = super().apply(change)
        finally:
            self._writer = ""
        if not different:
            intent = IntentId(permit.intent if permit else "")
            self._sim.note(
                trace.Applied(
                    at=self._sim.mono,
                    holder=holder,
                    target=str(self.zone.name),
                    kind="records",
                    intent=intent,
                    epoch=int(change.fence_after.epoch),
                    expected=tuple(item.before for item in change.changes),
                    seen=seen,
                    after=tuple(item.after for item in change.changes),
                    change=change,
                    answers=tuple(self._answers_of(item, before) for item in change.changes),
                    leased_until=self._sim.leased_until(process, permit.epoch)
                    if permit and process
                    else float("-inf"),
                    durable=self._sim.is_durable(intent),
                )
            )
        return different

    def as_planned(self, version: Version, like: RecordSet) -> RecordSet | None:
        """A zone version's record set in the form that plans use. A steered set has the raw weight of each cluster's routing
        record.
        """
        steered = self._sim.steered
        if steered is None or not like.steered:
            return version.record_sets.get(like.key)
        raw = steered.switches(version.routed[like.name])
        return replace(like, weights=tuple(raw.get(one, like.weight_of(one)) for one in like.values))

    def _answers_of(self, item: RecordChange, before: Mapping[RecordKey, RecordSet]) -> RecordChange:
        """Express a record change as the addresses that clients got before and get now."""
        key = (item.after.name, RecordType.A.value)
        return (
            RecordChange(before=before[key], after=self.answers(self.current)[key])
            if item.after.steered
            else item
        )

    def _publish(self, **content: Any) -> None:
        super()._publish(**content)
        self._sim.note(
            trace.Published(
                at=self._sim.mono,
                zone=str(self.zone.name),
                record_sets=tuple(self.answers(self.current).values()),
                routed=self.current.routed,
                by=self._writer,
            )
        )
