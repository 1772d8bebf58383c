"""Ports: the interfaces to clusters, DNS zones, the store and clocks. Adapters and in-memory twins implement them.

They raise only errors of `failover.model.errors`. A method that changes something takes a Permit and never applies
partly: it raises FencedOff or Conflict if nothing was changed, and OutcomeUnknown if a request was sent and no
trustworthy answer came.
"""

from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Any, Protocol, TypeVar, runtime_checkable

from failover.model.changes import (
    CronJobChange,
    DatabaseChange,
    ObjectChange,
    RaiseFence,
    RestartChange,
    ScaleChange,
)
from failover.model.cron_jobs import CronJobState
from failover.model.fence_copies import CopyKey
from failover.model.ids import ApplicationName, ClusterName, Epoch, ZoneName
from failover.model.inventory import ClusterInventory, RightProblem, WorkloadState
from failover.model.journal import Entry, JournalEntry
from failover.model.members import Fallback
from failover.model.notifier import Message, Notifier
from failover.model.objects import (
    Listing,
    Manifest,
    ObjectRef,
    ObjectState,
    OwnedObject,
    Readiness,
    WantedObject,
)
from failover.model.observation import ProbeDefinition, ProbeResult
from failover.model.permit import Permit
from failover.model.policy import WorkloadRef
from failover.model.records import Quota, RecordSet, ServerAnswer, ZoneCapabilities, ZoneChange, ZoneState
from failover.model.replication import Look
from failover.model.store_member import StoreMember
from failover.model.telemetry import TelemetryEvent
from failover.model.time import Now

T = TypeVar("T")


class Clock(Protocol):
    """Both clocks of this machine, and waiting."""

    def now(self) -> Now: ...

    async def sleep(self, seconds: float) -> None: ...


class Compute(Protocol):
    """Runs a pure function without holding up the loop: a process pool in the shell, inline in the simulation."""

    async def run(self, function: Callable[..., T], *arguments: Any) -> T: ...


class Prober(Protocol):
    """Runs one probe of the kinds it knows. Never raises for what the target does; cancellation is the caller's."""

    async def probe(self, definition: ProbeDefinition) -> ProbeResult: ...


class InventoryFreshness(Protocol):
    async def wait_for_proof(self, after_mono: float) -> None:
        """Until the next inventory is due: there is a later proof of freshness, a fault, or that proof is overdue."""
        ...


@runtime_checkable
class Followable(Protocol):
    """A cluster that can keep its nodes and pods by watches, until it is closed."""

    def follow(
        self,
        workloads: Sequence[WorkloadRef],
        interval_s: float,
        tell: Callable[[str], None],
        report: Callable[[Exception], None],
    ) -> InventoryFreshness:
        """`tell`: gets a sentence about changes that a watch has lost. `report`: gets defects."""
        ...


@runtime_checkable
class RateLimited(Protocol):
    """A zone whose provider limits requests. A change that queued with its permit would outlast it."""

    def turn(self) -> AbstractAsyncContextManager[None]:
        """Waits until one change can be sent without delay. The caller gets its permit inside."""
        ...


class Cluster(Protocol):
    """One cluster's API server. One instance per cluster, one client inside."""

    name: ClusterName

    async def inventory(
        self, workloads: Sequence[WorkloadRef], *, not_before: float = ...
    ) -> ClusterInventory:
        """A complete inventory, or an error; `workloads` are those that the policies name (absent ones: exists=False).

        `not_before`: a monotonic second, at most the present one, that its `taken_mono` must reach. Without it, a cluster that is
        followed answers by its last proof.
        """
        ...

    async def workloads_beside(
        self, ref: WorkloadRef, rollouts: Sequence[WorkloadRef] = ()
    ) -> frozenset[str]:
        """The names of the workloads with the kind and namespace of `ref` that an application could list.

        Left out are children of other objects, failover's own, and those that hold the template of one of `rollouts`.
        """
        ...

    async def read_workloads(self, workloads: Sequence[WorkloadRef]) -> tuple[WorkloadState, ...]:
        """The named workloads only, cheaply (for waiting and read-back), in the order asked."""
        ...

    async def wait_for_change(self, states: Sequence[WorkloadState], within_s: float) -> None:
        """Return once a workload is no longer as it was read, or after `within_s`; it may also return for nothing.

        Never raises TargetError: the next reading tells what is wrong.
        """
        ...

    async def has_pods(self, workload: WorkloadRef) -> bool:
        """Whether a pod of the workload may still run. One that is being stopped counts, unlike in its status."""
        ...

    async def scale(self, permit: Permit, change: ScaleChange) -> WorkloadState:
        """Set replicas, or minReplicas, absolutely, if resourceVersion and cluster identity still hold.

        Raises Conflict on a stale resourceVersion, FencedOff where the fence refuses, Rejected on another identity.
        """
        ...

    async def restart(self, permit: Permit, change: RestartChange) -> None:
        """Set the annotation `RESTARTED_FOR` of the workload's template, and nothing else. Raises as `scale` does."""
        ...

    async def read_cron_job(self, ref: ObjectRef, *, with_jobs: bool = False) -> CronJobState:
        """`with_jobs`: also counts Jobs that its status does not tell yet."""
        ...

    async def set_cron_job(self, permit: Permit, change: CronJobChange) -> CronJobState:
        """Set `status.lastScheduleTime` and `spec.suspend`, and nothing else. Raises as `scale` does."""
        ...

    async def compare_objects(
        self,
        application: ApplicationName,
        wanted: Sequence[tuple[WantedObject, str]],
        owned: Sequence[OwnedObject] = (),
    ) -> tuple[ObjectState, ...]:
        """Each object as it is, and by the server's dry run how an apply of this body would change it. Changes nothing.

        `wanted`: objects with their bodies. `owned`: the ledger; an object that is as it was applied last needs no dry run.
        """
        ...

    async def read_applied_secret(self, owned: OwnedObject, api_version: str) -> str | None:
        """The body of a Secret as it was applied last. None: it is gone, or somebody has changed it since.

        The caller uses it at once, and neither keeps nor shows it.
        """
        ...

    async def apply_object(self, permit: Permit, change: ObjectChange, body: str) -> ObjectState:
        """Create or change one object by server-side apply, with the epoch in its annotation.

        Raises Conflict where it is no longer as `change` says, FencedOff where the fence refuses, Rejected where the server
        does (an immutable field, a quota, a webhook), or another manager owns a field.
        """
        ...

    async def find_objects(self, owned: Sequence[OwnedObject]) -> tuple[ObjectState, ...]:
        """What stands there of these objects, in their order. Raises TargetError if the cluster does not answer.

        An object that failover may not read, or whose API does not answer, is `refused`: it may exist.
        """
        ...

    async def readiness_of(self, owned: OwnedObject) -> Readiness:
        """How far a Job is. Of one that has cleaned itself up, how it ended, as long as the cluster remembers that."""
        ...

    async def contents_of(self, refs: Sequence[ObjectRef], only: str = "") -> tuple[Listing, ...]:
        """The objects that would go with each of these namespaces and definitions. Raises TargetError.

        `only`: list just this kind of the core API, such as `Pod`. A namespace without a name stands for all.
        """
        ...

    async def remove_object(self, permit: Permit, change: ObjectChange) -> str:
        """Delete one object, or take our marks off it, or mark it as its heir's. Returns what is worth a note, "" for nothing.

        Raises Conflict where it is another object than `change` says, FencedOff where the fence refuses.
        """
        ...

    async def fence_holds(self, workload: WorkloadRef) -> bool | None:
        """Whether the cluster refuses changes of earlier leaders to this workload; None if that cannot be told."""
        ...

    async def raise_fence(self, permit: Permit, change: RaiseFence) -> None:
        """Write the epoch into the fence ConfigMap, upwards only. FencedOff if it is higher already."""
        ...

    async def read_copy(self, key: CopyKey) -> str:
        """A copy in the fence ConfigMap, "" if there is none. Raises NotFound without the ConfigMap."""
        ...

    async def write_copy(self, permit: Permit, uid: str, key: CopyKey, *, before: str, after: str) -> None:
        """Replace that copy in the cluster of this `uid`, and leave the epoch as it is.

        Raises Conflict if the copy is no longer `before`, and FencedOff if the key is fenced and the fence has a later epoch than the permit.
        """
        ...

    async def record_event(self, permit: Permit, change: ScaleChange, message: str) -> None:
        """A Kubernetes Event on the touched object; best effort."""
        ...

    async def check_rights(
        self, workloads: Sequence[WorkloadRef], *, fence: bool, manifests: Sequence[Manifest] = ()
    ) -> tuple[RightProblem, ...]:
        """What a failover would need and this cluster refuses (SelfSubjectAccessReview and dry runs).

        `manifests`: objects that are created and changed there.
        """
        ...

    async def close(self) -> None: ...


class DNSZone(Protocol):
    """One zone at one provider."""

    name: ZoneName
    private: bool
    """The provider has said that only the zone's own networks can ask it. `check` and `verify` find that out."""

    @property
    def capabilities(self) -> ZoneCapabilities: ...

    async def read(
        self, names: Sequence[RecordSet | tuple[str, str]], applications: Sequence[ApplicationName]
    ) -> ZoneState:
        """The record sets of the (name, type) pairs and the applications' fences, whole, at the primary; or an error."""
        ...

    async def change(self, permit: Permit, change: ZoneChange) -> None:
        """One atomic compare-and-swap, fence included. Conflict: some precondition did not hold, nothing changed."""
        ...

    async def verify(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Ask every authoritative address, and those that clients are sent to besides; silent ones are answered=False."""
        ...

    async def ask_resolvers(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Ask the recursive servers that the policy names; a TTL may have run down there. Never raises TargetError."""
        ...

    async def fallbacks(self, record_sets: Sequence[RecordSet]) -> tuple[Fallback, ...]:
        """The members of steered names that should get no clients, and are answered or may be. Never raises TargetError."""
        ...

    async def check(self, names: Sequence[tuple[str, str]]) -> tuple[RightProblem, ...]:
        """What a failover would need and this zone refuses (served, key good, updates allowed), changing nothing."""
        ...

    async def quotas(self) -> tuple[Quota, ...]:
        """What the provider counts of the zone and its account, asked now; () where it counts nothing. Raises TargetError."""
        ...

    def forget(self) -> None:
        """Forget our own last change: another controller may have led, and changed the zone, since."""
        ...

    async def close(self) -> None: ...


class DatabaseDriver(Protocol):
    """All members of one database. No sentence of it holds a password.

    A change returns once it is accepted. That proves nothing: the caller looks afterwards, and before it repeats one.
    """

    async def look(self, cluster: ClusterName) -> Look:
        """Asks the member now. Raises LocalFault for credentials and rights, and another TargetError if nothing answers there."""
        ...

    async def fence(self, permit: Permit, change: DatabaseChange) -> None:
        """Stop all instances of the member, so that they stay stopped. It erases nothing."""
        ...

    async def demote(self, permit: Permit, change: DatabaseChange) -> None:
        """Make the member a copy of `change.other`: the actions `demote`, `follow` and `discard`."""
        ...

    async def promote(self, permit: Permit, change: DatabaseChange) -> None:
        """Make the member the writer, and lift its fence. Only `change.way.lossy` allows that to lose a write."""
        ...

    async def check(self) -> tuple[RightProblem, ...]:
        """The rights that a move lacks, and the tools that would put a role back. Changes nothing."""
        ...

    async def close(self) -> None: ...


class Lease(Protocol):
    """Acting leadership as the store holds it: who, in which epoch, until when (monotonic seconds of this machine)."""

    holder: str
    epoch: Epoch
    expires_mono: float


class Store(Protocol):
    """Durable state: small keyed documents, the journal, and leadership. No SQL shape.

    Every write raises StoreUnavailable when it is not durably on disk on return (I20), StaleEpoch when `epoch` is not
    the acting one. On a full disk, writes use a reserve; `disk_warning` then says so and names the remedy ("" otherwise).
    """

    @property
    def disk_warning(self) -> str: ...

    async def get(self, key: str) -> tuple[int, str] | None:
        """(version, JSON text) of a document."""
        ...

    async def cas(self, key: str, expected_version: int, value: str, *, epoch: Epoch | None = None) -> int:
        """Write if the version still holds (0: absent); returns the new version. Conflict otherwise."""
        ...

    async def append_batch(
        self, epoch: Epoch, entries: Sequence[tuple[str, Entry]]
    ) -> tuple[JournalEntry, ...]:
        """Append (run id or "", entry) pairs in one durable transaction, guarded by the epoch."""
        ...

    async def entries(
        self, *, after: int = 0, run: str | None = None, limit: int = 100_000
    ) -> tuple[JournalEntry, ...]:
        """Journal entries in order."""
        ...

    async def acquire(
        self,
        holder: str,
        *,
        boot_id: str,
        process: int,
        seconds: float,
        minimum_epoch: int = 0,
        take_over: bool = False,
    ) -> Lease:
        """Become the acting leader with a new epoch (one more than the highest known). NotLeader where another acts."""
        ...

    async def renew(self, lease: Lease, *, seconds: float) -> Lease:
        """Extend; NotLeader where it was lost."""
        ...

    async def release(self, lease: Lease) -> None: ...

    async def leader(self) -> Lease | None:
        """The row as it stands, expired or not."""
        ...

    async def close(self) -> None: ...


@runtime_checkable
class ReplicatedStore(Protocol):
    """The further operations of a store on several machines. Reads come from this machine's copy, so they need no quorum."""

    @property
    def trouble(self) -> str:
        """Why the copy does not follow the store now; "" while it does."""
        ...

    async def follow(self) -> None:
        """Keeps the copy up to date. It returns once an attach has replaced the store: the controller then has to start anew."""
        ...

    def leave(self, why: str) -> None:
        """From now on the copy does not follow, and this process gets no lease. `why` becomes its trouble."""
        ...

    async def exchange(self, name: str, note: str) -> dict[str, str]:
        """Leaves this controller's note for the others, and returns theirs by name. Raises StoreError."""
        ...

    async def members(self) -> tuple[StoreMember, ...]:
        """Asks each member for its state."""
        ...

    async def show_locally(self, key: str, text: str) -> None:
        """Puts a document into the copy alone, until the store answers again. Raises StoreError."""
        ...


class StoreReader(Protocol):
    """Reads a store without a controller and without changing it, for read-only commands. Use it in a `with`, or close it.

    Everything is plain JSON data, so that no command has to decode what it only shows. Every method raises NoStore
    (`failover.store.errors`) where the store cannot be read.
    """

    def document(self, key: str) -> Any:
        """The JSON data of a document, None where there is none."""
        ...

    def leader(self) -> dict[str, Any] | None:
        """Who leads: `holder`, `epoch`, `process`, `expires_wall`, `released`, and `gone` where its process is known to be dead."""
        ...

    def entries(self, *, after: int = 0, run: str | None = None, limit: int = 10_000) -> list[dict[str, Any]]:
        """Journal entries in order. `entry` is the event, `text` the same as it was written and hashed."""
        ...

    def tail(self, count: int) -> list[dict[str, Any]]:
        """The last entries of the journal, oldest first."""
        ...

    def head(self) -> tuple[int, str]:
        """(sequence, hash) of the last entry; (0, "") of an empty journal."""
        ...

    def install_id(self) -> str:
        """Id of this installation: the journal's hash chain begins with it."""
        ...

    def close(self) -> None: ...

    def __enter__(self) -> "StoreReader": ...

    def __exit__(self, *_: object) -> None: ...


class Sender(Protocol):
    """Sends messages to the receivers of notifiers. No sentence of it holds a secret."""

    async def send(self, notifier: Notifier, message: Message) -> None:
        """Returns once the receiver has accepted the message.

        Raises Rejected if it refuses for good, LocalFault if the notifier's files cannot be used, or another TargetError.
        """
        ...

    async def is_cut_off(self, notifier: Notifier) -> bool:
        """Whether the network has no way to the receiver. False if that is unknown. Sends no message."""
        ...

    async def check(self, notifier: Notifier) -> str:
        """Reads the notifier's files, and sends nothing. Returns a warning, or "". Raises LocalFault."""
        ...


class Telemetry(Protocol):
    """Where events go: metrics and logs. Never raises, never blocks."""

    def emit(self, event: TelemetryEvent) -> None: ...
