"""Ports: the interfaces to clusters, DNS zones, the store and clocks. Real adapters and in-memory fakes implement them.

Ports raise only errors of `failover.model.errors`. A method that changes something takes a `Permit`, the proof that the safety
rules allow it, and never applies partly: it raises FencedOff or Conflict if nothing was changed, and OutcomeUnknown if a
request was sent and no trustworthy answer came.

A fence is a marker in a cluster or zone that holds the leader's number (`epoch`), so that former leaders' changes are refused.
"""

from collections.abc import Callable, Collection, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Any, Protocol, TypeVar, runtime_checkable

from failover.model.changes import (
    CronJobChange,
    DatabaseChange,
    ObjectChange,
    RaiseFence,
    RestartChange,
    ScaleChange,
    StepJobChange,
)
from failover.model.cron_jobs import CronJobState
from failover.model.fence_copies import CopyKey
from failover.model.holds import ReplicaHolds
from failover.model.hosts import HostAnswer
from failover.model.ids import ApplicationName, ClusterName, Epoch, ZoneName
from failover.model.inventory import ClusterInventory, PermissionProblem, WorkloadState
from failover.model.journal import Entry, JournalEntry
from failover.model.listings import WorkloadListing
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
from failover.model.policy import Policy, WorkloadRef
from failover.model.rechecks import WatchSign
from failover.model.records import Quota, RecordSet, ServerAnswer, ZoneCapabilities, ZoneChange, ZoneState
from failover.model.replication import MemberReport
from failover.model.snapshot import Snapshot
from failover.model.store_member import StoreMember
from failover.model.team_steps import JobTemplate, StepJobState, TemplateState, VolumeRecovery
from failover.model.telemetry import TelemetryEvent
from failover.model.time import Now
from failover.model.traffic import Prometheus, ResultSeries
from failover.model.volume_backups import BackupReport

T = TypeVar("T")


class Clock(Protocol):
    """Reads the monotonic clock and the wall clock, and sleeps."""

    def now(self) -> Now: ...

    async def sleep(self, seconds: float) -> None: ...


class Compute(Protocol):
    """Runs a pure function without holding up the event loop. Raises the function's own error, or WorkerFailed."""

    async def run(
        self,
        function: Callable[..., T],
        snapshot: Snapshot,
        policy: Policy,
        /,
        *arguments: Any,
        can_wait: bool = False,
    ) -> T:
        """Makes a plan. `can_wait`: no run starts from it, so it must not delay a plan from which one does."""

    async def forecast(self, function: Callable[..., T], *arguments: Any) -> T:
        """Computes something of any size that never delays a plan."""


class Prober(Protocol):
    """Runs one probe. A failure of the target is returned as a result, never raised. The caller handles cancellation."""

    async def probe(self, definition: ProbeDefinition) -> ProbeResult: ...


class HostLookup(Protocol):
    """Tells within a few seconds whether a host name exists. A failed lookup is returned as unknown, never raised."""

    async def look_up(self, host: str) -> HostAnswer: ...


class MetricsReader(Protocol):
    """Runs an instant query. The caller sets the deadline. Raises TargetError, whose text holds no secret."""

    async def query(self, source: Prometheus, query: str) -> tuple[ResultSeries, ...]: ...


class InventoryFreshness(Protocol):
    """Tells when the cache that a cluster's watches fill is known to be up to date."""

    async def wait_for_proof(self, after_mono: float) -> None:
        """Wait until the next inventory is due: the watches were proven current after `after_mono`, have failed, or are overdue
        with that proof.
        """
        ...


@runtime_checkable
class Followable(Protocol):
    """A cluster that can cache its nodes and pods through watches, until it is closed."""

    def follow(
        self,
        workloads: Sequence[WorkloadRef],
        interval_s: float,
        tell: Callable[[str], None],
        report: Callable[[Exception], None],
        on_sign: Callable[[WatchSign], None],
    ) -> InventoryFreshness:
        """Start the watches. `tell` receives a sentence about changes that a watch has missed, `report` unexpected exceptions, and
        `on_sign` the reasons to check the cluster at once.
        """
        ...


@runtime_checkable
class RateLimited(Protocol):
    """A zone whose provider limits the request rate. Changes queue before they get a permit, which would otherwise expire in the
    queue.
    """

    def turn(self) -> AbstractAsyncContextManager[None]:
        """Waits until one change can be sent without delay. The caller gets its permit inside."""
        ...


class Cluster(Protocol):
    """One cluster's API server. One instance per cluster, one client inside."""

    name: ClusterName

    async def inventory(
        self, workloads: Sequence[WorkloadRef], *, not_before: float = ...
    ) -> ClusterInventory:
        """Return a complete inventory, or raise. `workloads`: those in the policy; absent ones get exists=False.

        `not_before`: the earliest acceptable `taken_mono`, not in the future. Without it, a watched cluster answers from its
        cache, as of the last proof that the cache was current.
        """
        ...

    async def list_workloads(self, kinds: Sequence[WorkloadRef]) -> tuple[WorkloadListing, ...]:
        """One listing for the kind and namespace of each of `kinds`, and one of the Rollouts that exist beside Deployments.

        It leaves out what `sibling_workloads` does. A list that fails has an `error`. Raises if the cluster cannot be read at all.
        """
        ...

    async def sibling_workloads(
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
        """Wait until a workload differs from its state in `states`, or for `within_s`. May also return early without a change.

        Never raises TargetError: the next read reports any problem.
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
        """Read a CronJob. `with_jobs`: also count Jobs that its status does not list yet."""
        ...

    async def set_cron_job(self, permit: Permit, change: CronJobChange) -> CronJobState:
        """Set `status.lastScheduleTime` and `spec.suspend`, and nothing else. Raises as `scale` does."""
        ...

    async def read_step_template(self, template: JobTemplate) -> TemplateState:
        """Read the CronJob that a step's Job is made from."""
        ...

    async def create_step_job(self, permit: Permit, change: StepJobChange) -> None:
        """Create a step's Job. Raises Conflict if it exists or the template has changed, and otherwise as `scale` does."""
        ...

    async def read_step_job(self, namespace: str, name: str) -> StepJobState:
        """Read a step's Job, and its pods for the cause of a failure."""
        ...

    async def read_backup_report(self, recovery: VolumeRecovery) -> BackupReport:
        """The backups that the newest Job of `recovery.report` lists. Raises if the cluster cannot be read."""
        ...

    async def read_scratch_claims(self, namespace: str, job_name: str) -> tuple[str, ...]:
        """The names of a step's scratch claims that still exist."""
        ...

    async def step_obstacle(self, application: ApplicationName, template: JobTemplate) -> str:
        """Why no Job could be created from the template and read back, or "". Changes nothing. Raises if that is unknown."""
        ...

    async def compare_objects(
        self,
        application: ApplicationName,
        wanted: Sequence[tuple[WantedObject, str]],
        owned: Sequence[OwnedObject] = (),
    ) -> tuple[ObjectState, ...]:
        """Return each object's live state, and what an apply would change according to the server's dry run. Changes nothing.

        `wanted`: objects with their bodies. `owned`: the managed objects; one that is unchanged since its last apply needs no
        dry run.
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
        """Return the live state of these objects, in order. Raises TargetError if the cluster does not answer.

        An object that failover may not read, or whose API does not answer, is `refused`: it may exist.
        """
        ...

    async def readiness_of(self, owned: OwnedObject) -> Readiness:
        """Return a Job's progress. For a Job that was already cleaned up, return its outcome if the cluster still has a record of
        it.
        """
        ...

    async def contents_of(self, refs: Sequence[ObjectRef], only: str = "") -> tuple[Listing, ...]:
        """List the objects that would be deleted with each of these namespaces and CRDs. Raises TargetError.

        `only`: list just this kind of the core API, such as `Pod`. A namespace without a name means all namespaces.
        """
        ...

    async def remove_object(self, permit: Permit, change: ObjectChange) -> str:
        """Delete one object, stop managing it, or pass it to the application `change.heir`. Returns a note, or "".

        Raises Conflict if the live object is not the one in `change`, and FencedOff if the fence refuses.
        """
        ...

    async def fence_holds(self, workload: WorkloadRef) -> bool | None:
        """Whether the cluster refuses changes of earlier leaders to this workload; None if that cannot be told."""
        ...

    async def raise_fence(self, permit: Permit, change: RaiseFence) -> None:
        """Write the epoch into the fence ConfigMap, upwards only. FencedOff if it is higher already."""
        ...

    async def read_copy(self, key: CopyKey) -> str:
        """Read a backup of controller state from the fence ConfigMap; "" if there is none. Raises NotFound without the ConfigMap."""
        ...

    async def write_copy(self, permit: Permit, uid: str, key: CopyKey, *, before: str, after: str) -> None:
        """Replace that copy in the cluster of this `uid`, and leave the epoch as it is.

        Raises Conflict if the copy is no longer `before`, and FencedOff if the key is fenced and the fence has a later epoch than the permit.
        """
        ...

    async def change_holds(
        self, permit: Permit, uid: str, *, add: Collection[str], remove: Collection[str]
    ) -> ReplicaHolds:
        """Add and release replica holds, unless a person has switched them off. Returns once the API server applies them, or has
        failed to. Raises FencedOff if the fence has a later epoch than the permit.
        """
        ...

    async def force_activation(self, permit: Permit, uid: str, state: WorkloadState, *, forced: bool) -> None:
        """Keep KEDA from idling the workload, or end that. `scale` does so itself for a scale-up, and for a stop."""
        ...

    async def record_event(self, permit: Permit, change: ScaleChange, message: str) -> None:
        """A Kubernetes Event on the touched object; best effort."""
        ...

    async def check_permissions(
        self, workloads: Sequence[WorkloadRef], *, fence: bool, manifests: Sequence[Manifest] = ()
    ) -> tuple[PermissionProblem, ...]:
        """Return the permissions that a failover needs and this cluster denies, by SelfSubjectAccessReview and dry runs.

        `manifests`: objects that are created and changed there.
        """
        ...

    async def close(self) -> None: ...


class DNSZone(Protocol):
    """One zone at one provider."""

    name: ZoneName
    private: bool
    """The provider reports that only the zone's own networks can query it. Set by `check` and `verify`."""

    @property
    def capabilities(self) -> ZoneCapabilities: ...

    async def read(
        self, names: Sequence[RecordSet | tuple[str, str]], applications: Sequence[ApplicationName]
    ) -> ZoneState:
        """Read these record sets and the applications' fences at the primary. Raises rather than return a partial result."""
        ...

    async def change(self, permit: Permit, change: ZoneChange) -> None:
        """One atomic compare-and-swap, fence included. Conflict: some precondition did not hold, nothing changed."""
        ...

    async def verify(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Query every authoritative address, and any other name server to which clients are delegated. A silent server gets
        answered=False.
        """
        ...

    async def ask_resolvers(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Ask the recursive servers that the policy names; a TTL may have run down there. Never raises TargetError."""
        ...

    async def withheld(self, held: RecordSet) -> frozenset[str]:
        """Return the values of a steered DNS name that answers prove to be unhealthy for the provider. Never raises TargetError."""
        ...

    async def fallbacks(self, record_sets: Sequence[RecordSet]) -> tuple[Fallback, ...]:
        """Return the steered routing records that should get no clients, but are or may be in DNS answers. Never raises
        TargetError.
        """
        ...

    async def check(self, names: Sequence[tuple[str, str]]) -> tuple[PermissionProblem, ...]:
        """Check that the zone is served, the key works and updates are allowed. Returns the problems, and changes nothing."""
        ...

    async def quotas(self) -> tuple[Quota, ...]:
        """Read the provider's quotas for the zone and its account; () if there are none. Raises TargetError."""
        ...

    def forget(self) -> None:
        """Forget our own last change: another controller may have led, and changed the zone, since."""
        ...

    async def close(self) -> None: ...


class DatabaseDriver(Protocol):
    """Reads and changes the members of one database. Its messages never contain a password.

    A change returns once it is accepted, which does not prove an effect. The caller calls `look` afterwards, and before any
    retry.
    """

    async def look(self, cluster: ClusterName) -> MemberReport:
        """Read a member's state. Raises LocalFault for bad credentials or permissions, and another TargetError if the member does
        not answer.
        """
        ...

    async def fence(self, permit: Permit, change: DatabaseChange) -> None:
        """Stop all instances of the database member and keep them stopped. No data is erased."""
        ...

    async def demote(self, permit: Permit, change: DatabaseChange) -> None:
        """Make the member a standby database of `change.other`: the actions `demote`, `follow` and `discard`."""
        ...

    async def promote(self, permit: Permit, change: DatabaseChange) -> None:
        """Make the member the writer, and lift its fence. Only `change.way.lossy` allows that to lose a write."""
        ...

    async def check(self) -> tuple[PermissionProblem, ...]:
        """Return the permissions that a move lacks, and the tools that would revert a role change. Changes nothing."""
        ...

    async def close(self) -> None: ...


class Lease(Protocol):
    """The leader's lease in the store: its holder, epoch and expiry (in this machine's monotonic seconds)."""

    holder: str
    epoch: Epoch
    expires_mono: float


class Store(Protocol):
    """Durable state: small keyed documents, the journal, and leadership. The interface does not assume SQL.

    A write raises StoreUnavailable if it could not be made durable (I20), and StaleEpoch if `epoch` is not the leader's. On a
    full disk, writes use reserved space; `disk_warning` then says so and names the remedy ("" otherwise).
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
        """Become the leader, with an epoch one above the highest known. Raises NotLeader if another controller leads."""
        ...

    async def renew(self, lease: Lease, *, seconds: float) -> Lease:
        """Extend the lease. Raises NotLeader if it was lost."""
        ...

    async def release(self, lease: Lease) -> None: ...

    async def leader(self) -> Lease | None:
        """Return the stored lease, even if it has expired."""
        ...

    async def close(self) -> None: ...


@runtime_checkable
class ReplicatedStore(Protocol):
    """The further operations of a store on several machines. Reads come from this machine's copy, so they need no quorum."""

    @property
    def trouble(self) -> str:
        """Why the local copy is not being updated from the store; "" while it is."""
        ...

    async def follow(self) -> None:
        """Keep the local copy up to date. Returns once `store attach` has replaced the store; the controller must then restart."""
        ...

    @property
    def has_left(self) -> bool:
        """Whether `leave` was called."""
        ...

    def leave(self, why: str) -> None:
        """Stop updating the local copy, and deny this process any lease. `trouble` then returns `why`."""
        ...

    async def exchange(self, name: str, note: str) -> dict[str, str]:
        """Leaves this controller's note for the others, and returns theirs by name. Raises StoreError."""
        ...

    async def members(self) -> tuple[StoreMember, ...]:
        """Ask each etcd member for its state."""
        ...

    async def local_pages(self) -> str:
        """The text last given to `keep_local_pages` on this machine, or "". Raises StoreError."""
        ...

    async def keep_local_pages(self, text: str) -> None:
        """Keep a list of open pages on this machine only, through restarts. Needs no quorum. Raises StoreError."""
        ...

    async def show_locally(self, key: str, text: str) -> None:
        """Write a document only to the local copy, until the store answers again. Raises StoreError."""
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

    def __enter__(self) -> StoreReader: ...

    def __exit__(self, *_: object) -> None: ...


class Sender(Protocol):
    """Sends messages to the receivers of notifiers. Its errors and warnings never contain a secret."""

    async def send(self, notifier: Notifier, message: Message) -> None:
        """Returns once the receiver has accepted the message.

        Raises Rejected if it refuses for good, LocalFault if the notifier's files cannot be used, or another TargetError.
        """
        ...

    async def is_cut_off(self, notifier: Notifier) -> bool:
        """Whether there is no network path to the receiver. False if that is unknown. Sends no message."""
        ...

    async def check(self, notifier: Notifier) -> str:
        """Reads the notifier's files, and sends nothing. Returns a warning, or "". Raises LocalFault."""
        ...


class Telemetry(Protocol):
    """Where events go: metrics and logs. Never raises, never blocks."""

    def emit(self, event: TelemetryEvent) -> None: ...
