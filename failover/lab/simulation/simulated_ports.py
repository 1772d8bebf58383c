"""A simulated controller's interfaces (`ports`) to clusters, DNS zones, the store and probes.

They extend the in-memory fakes with injected faults, and report reads and changes as `trace` events for the simulation to
check. `wait_while_frozen` marks where a controller process can be suspended, as by SIGSTOP, so that it later continues with
stale data. A process that is `cut_off` has no network. A `Permit` authorizes one journaled change.
"""

import contextlib
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple, TypeVar

from failover.kube.apply.client import MERGE
from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.fakes.objects import parse_api_path
from failover.lab.fakes.store import InMemoryStore
from failover.lab.fakes.workloads import InMemoryWorkload
from failover.lab.fakes.zone import InMemoryNameServer, InMemoryZone
from failover.model.changes import (
    CronJobChange,
    ObjectChange,
    RaiseFence,
    RestartChange,
    ScaleChange,
    StepJobChange,
)
from failover.model.cron_jobs import CronJobState
from failover.model.errors import LocalFault, OutcomeUnknown, StoreUnavailable, TargetError, Unavailable
from failover.model.fence_copies import CopyKey
from failover.model.ids import ApplicationName, Epoch
from failover.model.inventory import ClusterInventory, WorkloadState
from failover.model.journal import Entry, JournalEntry
from failover.model.objects import Listing, ObjectRef, ObjectState, OwnedObject, WantedObject
from failover.model.observation import Outcome, ProbeDefinition, ProbeResult
from failover.model.permit import Permit
from failover.model.policy import WorkloadRef
from failover.model.ports import Lease
from failover.model.records import RecordSet, ServerAnswer, ZoneChange, ZoneState
from failover.model.steps import ScaleField
from failover.model.team_steps import JobTemplate, StepJobState, TemplateState

from . import trace
from .controller_processes import SimProcess
from .requests_by_name import SimClient
from .simulated_targets import SimCluster, SimZone
from .true_state import LATENCY_S, TrueState

T = TypeVar("T")
CONNECT_TIMEOUT_S = 3.0
WRITE_TIMEOUT_S = 10.0
"""Both timeouts are those of `kube/connection/transport.py`."""
SILENT_RESOLVER = ProbeResult(outcome=Outcome.LOCAL, detail="the resolver gives no answer")

RIVAL_WRITER = "somebody"
"""The field manager of the client that adds a replica between the controller's read and its write."""


class UnansweredWrite(NamedTuple):
    """Why a write gets no answer, and after how many seconds the controller gives up."""

    why: str
    after_s: float


class SimClusterPort(InMemoryCluster):
    """One controller process's client for a simulated cluster's API server."""

    def __init__(self, world: TrueState, target: SimCluster, process: SimProcess) -> None:
        super().__init__(target)
        self._sim, self._target, self._process = world, target, process

    def states(self, workloads: Sequence[WorkloadRef]) -> tuple[WorkloadState, ...]:
        """Return the workloads' states, or outdated ones while the API server answers from a stale cache."""
        old = self._target.api.top("stale", {})
        states = super().states(workloads)
        if not old:
            return states
        self._target.stale_read_at = self._sim.mono
        return tuple(old.get(state.ref, state) for state in states)

    async def inventory(
        self, workloads: Sequence[WorkloadRef], *, not_before: float = 0.0
    ) -> ClusterInventory:
        seen = await super().inventory(workloads)
        await self._process.wait_while_frozen()
        if self._target.api.has("breaks-off"):
            raise Unavailable("the list request was interrupted after its first page", target=self.name)
        return seen

    async def read_workloads(self, workloads: Sequence[WorkloadRef]) -> tuple[WorkloadState, ...]:
        states = await super().read_workloads(workloads)
        self._sim.note(trace.TargetRead(at=self._sim.mono, holder=self._process.holder, target=self.name))
        await self._process.wait_while_frozen()
        return states

    async def wait_for_change(self, states: Sequence[WorkloadState], within_s: float) -> None:
        await super().wait_for_change(states, within_s)
        await self._process.wait_while_frozen()

    async def has_pods(self, workload: WorkloadRef) -> bool:
        found = await super().has_pods(workload)
        await self._process.wait_while_frozen()
        return found

    async def scale(self, permit: Permit, change: ScaleChange) -> WorkloadState:
        await self._process.wait_while_frozen()
        if self._target.faults.conflicts and change.workload in self._target.workloads:
            workload = self._target.settle(
                change.workload
            )  # another client writes between our read and our write
            self._target.set_replicas(change.workload, workload.wanted + 1, RIVAL_WRITER)
        try:
            return await super().scale(permit, change)
        finally:
            await self._process.wait_while_frozen()

    async def compare_objects(
        self,
        application: ApplicationName,
        wanted: Sequence[tuple[WantedObject, str]],
        owned: Sequence[OwnedObject] = (),
    ) -> tuple[ObjectState, ...]:
        return await self._read_objects(await super().compare_objects(application, wanted, owned))

    async def find_objects(self, owned: Sequence[OwnedObject]) -> tuple[ObjectState, ...]:
        return await self._read_objects(await super().find_objects(owned))

    async def contents_of(self, refs: Sequence[ObjectRef], only: str = "") -> tuple[Listing, ...]:
        self._target.listings.append((self._sim.mono, only))
        return await super().contents_of(refs, only)

    async def _read_objects(self, states: tuple[ObjectState, ...]) -> tuple[ObjectState, ...]:
        """Report that objects were read, and return `states` once the process is not frozen."""
        self._sim.note(
            trace.TargetRead(at=self._sim.mono, holder=self._process.holder, target=self.name, objects=True)
        )
        await self._process.wait_while_frozen()
        return states

    async def apply_object(self, permit: Permit, change: ObjectChange, body: str) -> ObjectState:
        await self._process.wait_while_frozen()
        try:
            return await super().apply_object(permit, change, body)
        finally:
            await self._process.wait_while_frozen()

    async def remove_object(self, permit: Permit, change: ObjectChange) -> str:
        await self._process.wait_while_frozen()
        try:
            return await super().remove_object(permit, change)
        finally:
            await self._process.wait_while_frozen()

    async def read_cron_job(self, ref: ObjectRef, *, with_jobs: bool = False) -> CronJobState:
        state = await super().read_cron_job(ref, with_jobs=with_jobs)
        self._sim.note(
            trace.TargetRead(at=self._sim.mono, holder=self._process.holder, target=self.name, objects=True)
        )
        return state

    async def set_cron_job(self, permit: Permit, change: CronJobChange) -> CronJobState:
        await self._process.wait_while_frozen()
        try:
            return await super().set_cron_job(permit, change)
        finally:
            await self._process.wait_while_frozen()

    async def read_step_template(self, template: JobTemplate) -> TemplateState:
        state = await super().read_step_template(template)
        await self._process.wait_while_frozen()
        return state

    async def read_step_job(self, namespace: str, name: str) -> StepJobState:
        state = await super().read_step_job(namespace, name)
        await self._read_objects(())
        return state

    async def create_step_job(self, permit: Permit, change: StepJobChange) -> None:
        await self._process.wait_while_frozen()
        try:
            await super().create_step_job(permit, change)
        finally:
            await self._process.wait_while_frozen()

    def _create_step_job(self, permit: Permit, change: StepJobChange) -> None:
        super()._create_step_job(permit, change)
        self._sim.log(f"Job {change.name} is created in {self.name}")
        self._sim.note(
            trace.Applied(
                at=self._sim.mono,
                holder=self._process.holder,
                target=self.name,
                kind=change.kind,
                intent=permit.intent,
                epoch=int(permit.epoch),
                after=change,
                leased_until=self._sim.leased_until(self._process, permit.epoch),
                durable=self._sim.is_durable(permit.intent),
            )
        )

    async def raise_fence(self, permit: Permit, change: RaiseFence) -> None:
        await self._process.wait_while_frozen()
        await super().raise_fence(permit, change)

    async def read_copy(self, key: CopyKey) -> str:
        text = await super().read_copy(key)
        await self._process.wait_while_frozen()
        return text

    def _apply_fence(self, permit: Permit, change: RaiseFence) -> None:
        super()._apply_fence(permit, change)
        self._sim.note(
            trace.Applied(
                at=self._sim.mono,
                holder=self._process.holder,
                target=self.name,
                kind="fence",
                intent=permit.intent,
                epoch=int(permit.epoch),
                after=int(change.epoch),
                leased_until=self._sim.leased_until(self._process, permit.epoch),
                durable=self._sim.is_durable(permit.intent),
            )
        )

    async def restart(self, permit: Permit, change: RestartChange) -> None:
        await self._process.wait_while_frozen()
        await super().restart(permit, change)

    async def reach(self) -> None:
        """Raises what any request to this API server would raise now."""
        await self._reach()

    async def _reach(self) -> None:
        """Wait for a request's latency, then raise the error that the active faults cause, if any."""
        faults = self._target.api
        await self._world.clock.sleep(self._latency_s + faults.top("slow", 0.0))
        if self._drops_requests or self._sim.is_dead(self._target.name) or faults.has("silent"):
            await self._world.clock.sleep(CONNECT_TIMEOUT_S)
            raise Unavailable("no answer in time", target=self.name)
        if faults.has("local"):
            raise LocalFault(faults.top("local", ""), target=self.name)
        for layer in ("refuses", "fails"):
            if faults.has(layer):
                raise Unavailable(faults.top(layer, ""), target=self.name)
        await super()._reach()

    async def _write(self, permit: Permit, uid: str, execute: Callable[[], T]) -> T:
        """Send a write. If its answer is lost, raise OutcomeUnknown, as `kube/connection/responses.py` does (I19).

        A read precedes every write, so a connection exists. A write without an answer takes effect in half of the
        cases.
        """
        unanswered = self._why_unanswered()
        if unanswered is None:
            return await super()._write(permit, uid, execute)
        await self._world.clock.sleep(self._latency_s + self._target.api.top("slow", 0.0))
        self._check_before_send(permit, uid)
        if not self._drops_requests and self._sim.random.random() < 0.5:
            with contextlib.suppress(TargetError):
                execute()
        await self._world.clock.sleep(unanswered.after_s)
        raise OutcomeUnknown(unanswered.why, target=self.name)

    @property
    def _drops_requests(self) -> bool:
        """True if requests vanish without an error: in the network, or at a machine that is down."""
        name = self._target.name
        silent = self._sim.is_dead(name) and self._sim.dead.top(name, None) is not Outcome.REFUSED
        return silent or self._target.api.has("isolated") or self._process.cut_off

    def _why_unanswered(self) -> UnansweredWrite | None:
        """Why a write sent now would have an unknown outcome. None: it is answered, or fails before it is sent."""
        name, faults = self._target.name, self._target.api
        if self._drops_requests:
            return UnansweredWrite("no answer in time", WRITE_TIMEOUT_S)
        if self._sim.is_dead(name):
            return None  # no connection: it is refused
        if faults.has("silent"):
            return UnansweredWrite("no answer in time", WRITE_TIMEOUT_S)
        if faults.has("local") or faults.has("refuses") or not faults.has("fails"):
            return None
        return UnansweredWrite(faults.top("fails", ""), 0.0)

    def _apply(self, permit: Permit, change: ScaleChange, workload: InMemoryWorkload) -> None:
        """Scale the workload, and report the change as a trace event."""
        minimum = change.field is ScaleField.AUTOSCALER_MIN
        seen = workload.autoscaler.min_replicas if minimum and workload.autoscaler else workload.wanted
        super()._apply(permit, change, workload)
        self._sim.note(
            trace.Applied(
                at=self._sim.mono,
                holder=self._process.holder,
                target=self.name,
                kind="scale",
                intent=permit.intent,
                epoch=int(permit.epoch),
                expected=change.before,
                seen=seen,
                after=change.after,
                workload=str(change.workload),
                leased_until=self._sim.leased_until(self._process, permit.epoch),
                durable=self._sim.is_durable(permit.intent),
            )
        )

    def _execute(
        self, permit: Permit, method: str, path: str, body: Any, content_type: str
    ) -> dict[str, Any]:
        """Execute a write request for an object, and report the change as a trace event even if the answer is lost."""
        if content_type == MERGE and "suspend" in body.get("spec", {}):
            return self._set_suspend(permit, path, body)
        if content_type == MERGE:  # the second half of a forced apply: who owns its fields
            return super()._execute(permit, method, path, body, content_type)
        objects, key = self._target.objects, parse_api_path(path).key
        before, stored = objects.find(key), objects.stored() if method == "DELETE" else {}

        def note() -> None:
            # For the oracles an object is deleted with the request, though a finalizer may hold it for a while.
            """Report the object's new state, and all objects that the request deleted."""
            after = objects.find(key) if method != "DELETE" else None
            deleted = tuple(item for one, item in stored.items() if objects.find(one) is None)
            self._note_object(permit, path, before, after, deleted)

        try:
            item = super()._execute(permit, method, path, body, content_type)
        except OutcomeUnknown:
            note()
            raise
        note()
        return item

    def _set_suspend(self, permit: Permit, path: str, body: Any) -> dict[str, Any]:
        objects, key = self._target.objects, parse_api_path(path).key
        before = objects.find(key)
        try:
            return super()._execute(permit, "PATCH", path, body, MERGE)
        finally:
            if before is not None and objects.find(key) != before:
                self._sim.note(
                    trace.Applied(
                        at=self._sim.mono,
                        holder=self._process.holder,
                        target=self.name,
                        kind="cron-job",
                        intent=permit.intent,
                        epoch=int(permit.epoch),
                        expected=not body["spec"]["suspend"],
                        seen=before["spec"]["suspend"],
                        after=body["spec"]["suspend"],
                        workload=path.partition("?")[0],
                        leased_until=self._sim.leased_until(self._process, permit.epoch),
                        durable=self._sim.is_durable(permit.intent),
                    )
                )

    def _note_object(
        self, permit: Permit, path: str, before: object, after: object, deleted: tuple[dict[str, Any], ...]
    ) -> None:
        self._sim.note(
            trace.Applied(
                at=self._sim.mono,
                holder=self._process.holder,
                target=self.name,
                kind="object",
                intent=permit.intent,
                epoch=int(permit.epoch),
                seen=before,
                after=after,
                workload=path.partition("?")[0],
                deleted=deleted,
                leased_until=self._sim.leased_until(self._process, permit.epoch),
                durable=self._sim.is_durable(permit.intent),
            )
        )


class SimZonePort(InMemoryZone):
    """One controller process's client for a simulated DNS zone."""

    def __init__(self, world: TrueState, target: SimZone, process: SimProcess) -> None:
        super().__init__(target)
        self._sim, self._target, self._process = world, target, process
        self._generation = ""

    async def read(
        self, names: Sequence[RecordSet | tuple[str, str]], applications: Sequence[ApplicationName]
    ) -> ZoneState:
        controller = self._process.controller
        if controller is not None and controller.policy.generation != self._generation:
            self._generation = controller.policy.generation
            self.follow(controller.policy)
        state = await super().read(names, applications)
        self._sim.note(trace.TargetRead(at=self._sim.mono, holder=self._process.holder, target=self.name))
        await self._process.wait_while_frozen()
        return state

    async def change(self, permit: Permit, change: ZoneChange) -> None:
        await self._process.wait_while_frozen()
        self._target.in_flight[id(change)] = (permit, self._process)
        try:
            await super().change(permit, change)
        finally:
            self._target.in_flight.pop(id(change), None)
            await self._process.wait_while_frozen()

    async def verify(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        if self._process.cut_off:
            await self._clock.sleep(self._zone.timeout_s)
            return tuple(
                ServerAnswer(server=server.name, answered=False, matches=False, detail="no answer")
                for server in self._world.servers
            )
        answers = await super().verify(record_sets)
        self._sim.note(trace.TargetRead(at=self._sim.mono, holder=self._process.holder, target=self.name))
        await self._process.wait_while_frozen()
        return answers

    def _answering(self) -> list[InMemoryNameServer]:
        return [] if self._process.cut_off else super()._answering()

    async def _reach(self, *, sent_changes: bool) -> None:
        """Simulate contacting the DNS provider, which fails while the process has no network."""
        if self._process.cut_off:
            if sent_changes:
                # The connection of the read before is still open, so the change may have arrived.
                await self._lose_answer(f"zone {self.name}")
            await self._clock.sleep(self._zone.timeout_s)
            raise Unavailable(f"zone {self.name}: no connection in time; nothing was sent", target=self.name)
        await super()._reach(sent_changes=sent_changes)


class SimStorePort(InMemoryStore):
    """The store as one controller process uses it. Without a quorum of etcd it reads an old copy, and writes nothing."""

    def __init__(self, world: TrueState, process: SimProcess) -> None:
        super().__init__(world.disk, world.clock)
        self._sim, self._process = world, process

    def _check_open(self) -> None:
        """Check that the store is open, and switch to a copy that gets no updates while etcd has no quorum."""
        super()._check_open()
        if not self._sim.etcd_trouble(self._process.vantage):
            self._disk = self._sim.disk
        elif self._disk is self._sim.disk:
            self._disk = self._sim.disk.copy()

    def _check_writable(self) -> None:
        super()._check_writable()
        if trouble := self._sim.etcd_trouble(self._process.vantage):
            raise StoreUnavailable(trouble)

    async def append_batch(
        self, epoch: Epoch, entries: Sequence[tuple[str, Entry]]
    ) -> tuple[JournalEntry, ...]:
        decided = self._sim.mono
        await self._process.wait_while_frozen()
        late_s = self._sim.mono - decided
        written = await super().append_batch(epoch, entries)
        for entry in written:
            self._sim.note(
                trace.Journaled(at=self._sim.mono, holder=self._process.holder, entry=entry, late_s=late_s)
            )
        return written

    async def acquire(self, holder: str, **asked: Any) -> Lease:
        lease = await super().acquire(holder, **asked)
        self._process.leases[lease.epoch] = lease.expires_mono
        return lease

    async def renew(self, lease: Lease, *, seconds: float) -> Lease:
        renewed = await super().renew(lease, seconds=seconds)
        self._process.leases[renewed.epoch] = renewed.expires_mono
        return renewed

    async def release(self, lease: Lease) -> None:
        await super().release(lease)
        self._process.leases[lease.epoch] = self._sim.mono


class SimProber:
    """Sends the probes of the controller's own vantage. `actual` holds each probe's latest true outcome, which a faulty vantage
    may misreport.
    """

    def __init__(self, world: TrueState, process: SimProcess) -> None:
        self._world = world
        self._vantage = process.vantage
        self._process = process
        self.actual: dict[tuple[str, str, str], Outcome] = {}
        self._client = SimClient(world, process.vantage)

    async def probe(self, definition: ProbeDefinition) -> ProbeResult:
        """Send one probe."""
        world = self._world
        if definition.signal.is_for_checks:
            result = SILENT_RESOLVER if self._process.cut_off else self._client.ask(definition)
            await world.clock.sleep(result.latency_ms / 1000)
            return result
        if definition.subject.cluster not in world.clusters:  # a reference
            silent = self._process.cut_off or world.vantage_of(self._process).faults.has("suspect")
            await world.clock.sleep(definition.timeout_s if silent else LATENCY_S)
            return ProbeResult(outcome=Outcome.TIMEOUT if silent else Outcome.OK, latency_ms=LATENCY_S * 1000)
        outcome, latency_s = Outcome.TIMEOUT, definition.timeout_s
        if not self._process.cut_off:
            outcome, latency_s = world.run_probe(self._vantage, definition)
        await world.clock.sleep(latency_s)
        self.actual[definition.key] = outcome
        return ProbeResult(
            outcome=world.reported_outcome(self._vantage, definition, outcome), latency_ms=latency_s * 1000
        )
