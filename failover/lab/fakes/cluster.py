"""A fake Kubernetes cluster in memory, for simulations and tests: node capacity, slowly starting pods, versions and faults.

`ClusterWorld` (in `cluster_world.py`) is the true state, and `InMemoryCluster` is one controller's client for it. The "fence"
holds the newest leader's number (epoch), and rejects writes with a lower one. There is no background task: reads compute states
from the injected clock.
"""

from collections.abc import Callable, Collection, Sequence
from typing import Any, TypeVar

from failover.kube.apply.client import ObjectClient
from failover.kube.apply.readiness import read_readiness
from failover.kube.apply.removal import ObjectRemover
from failover.kube.connection.responses import Forbidden
from failover.kube.fence import APPLICATION_LABEL
from failover.kube.workloads.cron_jobs import CronJobs
from failover.lab.fakes.cluster_world import ClusterWorld
from failover.lab.fakes.objects import InMemoryRequests
from failover.lab.fakes.waiting_replicas import waiting_replicas
from failover.lab.fakes.workloads import HPA_CONTROLLER, InMemoryWorkload
from failover.model.changes import (
    CronJobChange,
    ObjectChange,
    RaiseFence,
    RestartChange,
    ScaleChange,
    StepJobChange,
)
from failover.model.cron_jobs import CronJobState
from failover.model.errors import (
    Conflict,
    FencedOff,
    NotFound,
    OutcomeUnknown,
    Rejected,
    TargetError,
    Throttled,
    Unauthorized,
    Unavailable,
)
from failover.model.fence_copies import CopyKey
from failover.model.holds import HoldAbility, ReplicaHolds
from failover.model.ids import ApplicationName
from failover.model.inventory import (
    ClusterInventory,
    PermissionProblem,
    WorkloadState,
)
from failover.model.listings import ListedWorkload, WorkloadListing
from failover.model.objects import (
    Listing,
    Manifest,
    ObjectRef,
    ObjectState,
    OwnedObject,
    Readiness,
    WantedObject,
)
from failover.model.obstacles import ObstacleKind, ObstacleScope
from failover.model.permit import Permit
from failover.model.policy import WorkloadRef
from failover.model.steps import ScaleField
from failover.model.team_steps import JobTemplate, StepJobState, TemplateState, VolumeRecovery
from failover.model.values import replace
from failover.model.volume_backups import BackupReport

T = TypeVar("T")


class InMemoryCluster:
    """Implements the controller's `Cluster` interface on a `ClusterWorld`. `latency_s`: duration of every request."""

    def __init__(self, world: ClusterWorld, latency_s: float = 0.005) -> None:
        self.name = world.name
        self._world = world
        self._latency_s = latency_s
        self._read: dict[WorkloadRef, tuple[object, WorkloadState]] = {}
        """By workload: the inputs of its last reported state, and that state."""
        self._requests = InMemoryRequests(world.objects, world.name, self._reach)
        self._objects = ObjectClient(
            self._requests, self._requests.read_named, world.clock, self._send_object
        )
        self._cron_jobs = CronJobs(self._requests, self._requests.read_metadata, self._send_object)
        self._remover = ObjectRemover(
            self._requests, self._objects.discovery, self._requests.read_metadata, self._send_object
        )

    async def inventory(
        self, workloads: Sequence[WorkloadRef], *, not_before: float = 0.0
    ) -> ClusterInventory:
        began = self._world.clock.now().mono
        await self._reach()
        world = self._world
        if world.faults.slow_lists_s:
            await world.clock.sleep(world.faults.slow_lists_s)
        report = world.node_report()
        return ClusterInventory(
            cluster=self.name,
            uid=world.uid,
            taken_mono=began,
            nodes_total=world.nodes,
            nodes_ready=world.nodes,
            nodes=report.nodes,
            allocatable=report.allocatable,
            requested=report.requested,
            utilisation=world.utilisation,
            workloads=tuple(self._with_pods(state) for state in self.states(workloads)),
            fence_epoch=world.fence,
            holds=world.holds,
        )

    def _with_pods(self, state: WorkloadState) -> WorkloadState:
        """Add pod details to a workload's state. Only an inventory reads pods."""
        workload = self._world.workloads.get(state.ref)
        if workload is None or not state.exists:
            return state
        placed = workload.placed
        pods: dict[str, Any] = {
            "waiting": waiting_replicas(self._world, workload),
            "longest_start_s": workload.longest_start_s,
            "on_nodes": placed,
            "refused": max(0, workload.wanted - placed),
        }
        known = self._read.get(state.ref)
        if known is None or known[0] != (state, pods):
            known = self._read[state.ref] = (state, pods), replace(state, **pods)
        return known[1]

    async def list_workloads(self, kinds: Sequence[WorkloadRef]) -> tuple[WorkloadListing, ...]:
        await self._reach()
        found = []
        for ref in kinds:
            listed = tuple(
                ListedWorkload(name=name, labels=self._world.workloads[replace(ref, name=name)].labels)
                for name in sorted(await self.sibling_workloads(ref))
            )
            found.append(
                WorkloadListing(object_kind=ref.object_kind, namespace=ref.namespace, workloads=listed)
            )
        return tuple(found)

    async def sibling_workloads(
        self, ref: WorkloadRef, rollouts: Sequence[WorkloadRef] = ()
    ) -> frozenset[str]:
        """Name the workloads of the same kind and namespace that failover did not deploy. Does not use up the `throttle` fault."""
        del rollouts  # a fake's workloads have no templates
        if self._world.faults.down or self._world.faults.revoked:
            await self._reach()
        stored = self._world.objects.stored().items()
        deployed = {key for key, item in stored if APPLICATION_LABEL in item["metadata"].get("labels", {})}
        return frozenset(
            one.name
            for one in self._world.workloads
            if (one.object_kind, one.namespace) == (ref.object_kind, ref.namespace)
            if (one.api.group, one.api.plural, one.namespace, one.name) not in deployed
        )

    async def read_workloads(self, workloads: Sequence[WorkloadRef]) -> tuple[WorkloadState, ...]:
        await self._reach()
        return self.states(workloads)

    def states(self, workloads: Sequence[WorkloadRef]) -> tuple[WorkloadState, ...]:
        """The states of these workloads as a read returns them now."""
        return tuple(self._world.state(ref) for ref in workloads)

    async def wait_for_change(self, states: Sequence[WorkloadState], within_s: float) -> None:
        until = self._world.clock.now().mono + within_s
        known = [replace(state, waiting=None, longest_start_s=None) for state in states]
        while self._world.clock.now().mono < until:
            await self._world.clock.sleep(min(0.1, within_s))
            if any(self._world.state(state.ref) != state for state in known):
                return

    async def has_pods(self, workload: WorkloadRef) -> bool:
        await self._reach()
        found = self._world.settle(workload)
        return bool(found.placed or found.stopping)

    async def scale(self, permit: Permit, change: ScaleChange) -> WorkloadState:
        if change.workload in self._world.faults.denies_scaling:
            await self._reach()
            raise Rejected(f"{self.name}: an admission policy denies the request", target=self.name)
        return await self._write(permit, change.cluster_uid, lambda: self._apply_scale(permit, change))

    async def restart(self, permit: Permit, change: RestartChange) -> None:
        def mark() -> None:
            self._check_fence(int(permit.epoch))
            if change.workload not in self._world.workloads:
                raise NotFound(f"{change.workload} does not exist", target=self.name)
            workload = self._world.settle(change.workload)
            self._check_version(change.resource_version, str(workload.version), "the object")
            workload.restarted_for, workload.version = change.mark, workload.version + 1

        await self._write(permit, change.cluster_uid, mark)

    async def read_cron_job(self, ref: ObjectRef, *, with_jobs: bool = False) -> CronJobState:
        return await self._cron_jobs.read(ref, with_jobs=with_jobs)

    async def set_cron_job(self, permit: Permit, change: CronJobChange) -> CronJobState:
        self._check_identity(change.cluster_uid)
        return await self._cron_jobs.set(permit, change)

    async def read_step_template(self, template: JobTemplate) -> TemplateState:
        await self._reach()
        self._check_step_permissions()
        return self._world.step_jobs.template_state(template)

    async def create_step_job(self, permit: Permit, change: StepJobChange) -> None:
        def create() -> None:
            self._check_step_permissions()
            self._commit(permit, lambda: self._create_step_job(permit, change))

        await self._write(permit, change.cluster_uid, create)

    def _create_step_job(self, permit: Permit, change: StepJobChange) -> None:
        del permit  # the simulation reports it
        self._world.step_jobs.create(change)

    async def read_step_job(self, namespace: str, name: str) -> StepJobState:
        await self._reach()
        self._check_step_permissions()
        return self._world.step_jobs.job_state(namespace, name)

    async def read_backup_report(self, recovery: VolumeRecovery) -> BackupReport:
        await self._reach()
        return self._world.step_jobs.backup_report(recovery)

    async def read_scratch_claims(self, namespace: str, job_name: str) -> tuple[str, ...]:
        await self._reach()
        return self._world.step_jobs.scratch_claims(namespace, job_name)

    async def step_obstacle(self, application: ApplicationName, template: JobTemplate) -> str:
        del application  # a fake refuses no dry run
        await self._reach()
        return self._world.step_jobs.obstacle(template)

    def _check_step_permissions(self) -> None:
        if self._world.step_jobs.forbidden:
            raise Forbidden(f"{self.name}: 403 Forbidden: no permission for Jobs", target=self.name)

    async def _write(self, permit: Permit, uid: str, execute: Callable[[], T]) -> T:
        """Send a write: reach the server, check the permit once more (I22), then execute it."""
        await self._reach()
        self._check_before_send(permit, uid)
        return execute()

    def _check_before_send(self, permit: Permit, uid: str) -> None:
        self._check_identity(uid)
        if not permit.is_valid_at(self._world.clock.now().mono):
            raise Conflict(
                f"{self.name}: the controller's time limit for sending this change expired before the request was sent",
                target=self.name,
            )

    def _apply_scale(self, permit: Permit, change: ScaleChange) -> WorkloadState:
        world = self._world
        self._check_fence(int(permit.epoch))
        if change.workload not in world.workloads:
            raise NotFound(f"{change.workload} does not exist", target=self.name)
        workload = world.settle(change.workload)
        if world.faults.conflicts:
            world.faults.conflicts -= 1
            workload.version += 1
        self._apply(permit, change, workload)
        world.writes.append((permit.field_manager, str(change.workload), change.after))
        if world.faults.lose_answers:
            world.faults.lose_answers -= 1
            raise OutcomeUnknown("the connection broke after the request was sent", target=self.name)
        return world.state(change.workload)

    def _apply(self, permit: Permit, change: ScaleChange, workload: InMemoryWorkload) -> None:
        world = self._world
        if change.field is ScaleField.REPLICAS:
            self._check_version(change.resource_version, str(workload.version), "the object")
            world.set_replicas(change.workload, change.after, permit.field_manager)
            return
        owner = workload.autoscaler
        if owner is None or owner.name != change.autoscaler:
            raise NotFound(f"autoscaler {change.autoscaler} does not exist", target=self.name)
        self._check_version(change.resource_version, owner.resource_version, "the autoscaler")
        highest = owner.max_replicas if change.autoscaler_max is None else change.autoscaler_max
        if highest < change.after:
            raise Rejected("maxReplicas must be greater than or equal to minReplicas", target=self.name)
        workload.autoscaler = replace(
            owner,
            min_replicas=change.after,
            max_replicas=highest,
            resource_version=str(int(owner.resource_version) + 1),
            managers=owner.managers if change.after == owner.min_replicas else (permit.field_manager,),
        )
        if 0 < workload.wanted < change.after:  # at 0 replicas, an autoscaler does nothing
            world.set_replicas(change.workload, change.after, HPA_CONTROLLER)

    async def compare_objects(
        self,
        application: ApplicationName,
        wanted: Sequence[tuple[WantedObject, str]],
        owned: Sequence[OwnedObject] = (),
    ) -> tuple[ObjectState, ...]:
        return await self._objects.compare(application, wanted, owned)

    async def read_applied_secret(self, owned: OwnedObject, api_version: str) -> str | None:
        return await self._objects.read_applied_secret(owned, api_version)

    async def apply_object(self, permit: Permit, change: ObjectChange, body: str) -> ObjectState:
        self._check_identity(change.cluster_uid)
        return await self._objects.apply(permit, change, body)

    async def find_objects(self, owned: Sequence[OwnedObject]) -> tuple[ObjectState, ...]:
        return await self._remover.find(owned)

    async def readiness_of(self, owned: OwnedObject) -> Readiness:
        return await read_readiness(self._requests, self._objects.discovery, owned)

    async def contents_of(self, refs: Sequence[ObjectRef], only: str = "") -> tuple[Listing, ...]:
        return await self._remover.contents(refs, only)

    async def remove_object(self, permit: Permit, change: ObjectChange) -> str:
        self._check_identity(change.cluster_uid)
        return await self._remover.remove(permit, change)

    async def _send_object(
        self, permit: Permit, method: str, path: str, body: Any, *, content_type: str = "application/json"
    ) -> dict[str, Any]:
        return await self._write(permit, "", lambda: self._execute(permit, method, path, body, content_type))

    def _execute(
        self, permit: Permit, method: str, path: str, body: Any, content_type: str
    ) -> dict[str, Any]:
        def store() -> dict[str, Any]:
            item = self._requests.execute(method, path, body, content_type)
            done = self._world.objects.deleted if method == "DELETE" else self._world.objects.applied
            done.append(path.partition("?")[0])
            return item

        return self._commit(permit, store)

    def _commit(self, permit: Permit, store: Callable[[], T]) -> T:
        """Call `store` unless the fence or an injected conflict refuses the write. The answer may then be lost."""
        faults = self._world.faults
        self._check_fence(int(permit.epoch))
        if faults.conflicts:
            faults.conflicts -= 1
            raise Conflict("the object has been modified", target=self.name)
        item = store()
        if faults.lose_answers:
            faults.lose_answers -= 1
            raise OutcomeUnknown("the connection broke after the request was sent", target=self.name)
        return item

    async def fence_holds(self, workload: WorkloadRef) -> bool | None:
        try:
            await self._reach()
        except TargetError:
            return None
        return self._world.fence_installed if workload in self._world.workloads else None

    async def raise_fence(self, permit: Permit, change: RaiseFence) -> None:
        await self._write(permit, change.cluster_uid, lambda: self._apply_fence(permit, change))

    def _apply_fence(self, permit: Permit, change: RaiseFence) -> None:
        del permit
        self._check_fence(int(change.epoch))
        self._world.fence = max(self._world.fence or 0, int(change.epoch))

    async def read_copy(self, key: CopyKey) -> str:
        if self._world.faults.throttle:  # it stays for the inventories and changes that it is meant for
            raise Throttled("too many requests", target=self.name, retry_after_s=1.0)
        await self._reach()
        return self._world.copies[key]

    async def write_copy(self, permit: Permit, uid: str, key: CopyKey, *, before: str, after: str) -> None:
        await self.read_copy(key)
        self._check_before_send(permit, uid)
        if key.fenced and (self._world.fence or 0) > permit.epoch:
            raise FencedOff(
                f"the write was rejected: a newer leader (epoch {self._world.fence}) has taken over the cluster",
                target=self.name,
            )
        if self._world.copies[key] != before:
            raise Conflict("the ConfigMap has been modified", target=self.name)
        self._world.copies[key] = after

    async def change_holds(
        self, permit: Permit, uid: str, *, add: Collection[str], remove: Collection[str]
    ) -> ReplicaHolds:
        await self._reach()
        self._check_before_send(permit, uid)
        self._check_fence(int(permit.epoch))
        holds = self._world.holds
        if holds.ability is not HoldAbility.OFF:
            self._world.holds = replace(holds, held=tuple(sorted({*holds.held, *add}.difference(remove))))
        return self._world.holds

    async def force_activation(self, permit: Permit, uid: str, state: WorkloadState, *, forced: bool) -> None:
        """Changes nothing, as for any workload without a ScaledObject: this cluster has no KEDA."""
        del permit, uid, state, forced

    async def record_event(self, permit: Permit, change: ScaleChange, message: str) -> None:
        del permit, change, message
        await self._reach()

    async def check_permissions(
        self, workloads: Sequence[WorkloadRef], *, fence: bool, manifests: Sequence[Manifest] = ()
    ) -> tuple[PermissionProblem, ...]:
        del manifests  # a fake grants every permission
        await self._reach()
        missing = [ref for ref in workloads if ref not in self._world.workloads]
        problems = [
            PermissionProblem(
                target=self.name,
                sentence=f"workload {ref} does not exist in this cluster; create it with 0 replicas",
                warning=True,
            )
            for ref in missing
        ]
        problems += (
            PermissionProblem(
                target=self.name,
                sentence=f"refuses to scale {ref}: an admission policy denies the request",
                defeats=(ObstacleScope(kind=ObstacleKind.SCALING_REFUSED, subject=str(ref)),),
            )
            for ref in self._world.faults.denies_scaling
            if ref in workloads
        )
        if fence and not self._world.fence_installed:
            problems.append(PermissionProblem(target=self.name, sentence="the admission policy is missing"))
        return tuple(problems)

    async def close(self) -> None:
        return

    async def _reach(self) -> None:
        """Wait for the request's latency, then raise the error of any injected connection fault."""
        await self._world.clock.sleep(self._latency_s + self._world.faults.slow_s)
        faults = self._world.faults
        if faults.down:
            raise Unavailable("connection refused", target=self.name)
        if faults.revoked:
            raise Unauthorized(f"{self.name}: 401 Unauthorized: renew the token", target=self.name)
        if faults.throttle:
            faults.throttle -= 1
            raise Throttled("too many requests", target=self.name, retry_after_s=1.0)

    def _check_version(self, given: str, current: str, what: str) -> None:
        """Refuse a stale resource version, as an API server does. An empty one is not checked."""
        if given and given != current:
            raise Conflict(f"{what} has been modified", target=self.name)

    def _check_identity(self, expected: str) -> None:
        if expected and expected != self._world.uid:
            raise Rejected(
                f"{self.name}: the kubeconfig reaches another cluster (UID {self._world.uid} instead of {expected})",
                target=self.name,
            )

    def _check_fence(self, epoch: int) -> None:
        fence = self._world.fence
        if self._world.fence_installed and fence is not None and epoch < fence:
            raise FencedOff(
                f"the write was rejected: it comes from a former leader (epoch {epoch}), and a "
                f"newer leader (epoch {fence}) has taken over the cluster",
                target=self.name,
            )
