"""The client through which the controller reads and changes one Kubernetes cluster. It implements the `Cluster` interface.

An "inventory" is a snapshot of the cluster's nodes, free capacity and workloads. Every write takes a `permit`, the leader's
time-limited authorization, which carries the "epoch": a number that rises with each new leader. The "fence" is a ConfigMap with
the highest epoch, plus an admission policy that rejects writes with a lower one. A former leader thus cannot change the
cluster.
"""

import json
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any
from urllib.parse import quote

import msgspec

from failover.kube.apply.checks import check_object_permissions
from failover.kube.apply.client import ObjectClient
from failover.kube.apply.readiness import StatusReader, read_readiness
from failover.kube.apply.removal import ObjectRemover
from failover.kube.capacity.scheduling import NodePools
from failover.kube.connection.config import ClusterConfig
from failover.kube.connection.transport import Connection, Transport
from failover.kube.direct import DirectRequests
from failover.kube.fence import FENCE_NAME, FENCE_NAMESPACE, FENCE_PATH, epoch_of
from failover.kube.fence_copies import read_copy, write_copy
from failover.kube.holds import ClusterHolds
from failover.kube.holds_policy import HOLDS_API
from failover.kube.permissions.permission_checks import FenceProof, check_permissions, prove_fence
from failover.kube.reading.follower import Follower
from failover.kube.reading.inventory import assemble
from failover.kube.reading.listings import WorkloadLister
from failover.kube.reading.neighbours import sibling_workloads
from failover.kube.reading.reader import Reader
from failover.kube.reading.stream import NEVER
from failover.kube.reading.template_shapes import PodTemplate
from failover.kube.reading.watching import WorkloadWatches
from failover.kube.workloads.claims import Claims
from failover.kube.workloads.cron_jobs import CronJobs
from failover.kube.workloads.objects import object_path, path_of_autoscaler, selector_text, workload_state
from failover.kube.workloads.scale_bodies import conditional_scale_patch, scaled_event, state_after_scale
from failover.kube.workloads.scaled_objects import Item, Notes, activation_notes, notes_before_scaling
from failover.kube.workloads.step_jobs import StepJobs
from failover.model.autoscaler_names import SCALED_OBJECT, limit_fields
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
    Unavailable,
)
from failover.model.fence_copies import CopyKey
from failover.model.holds import ReplicaHolds
from failover.model.ids import ApplicationName, ClusterName, Epoch
from failover.model.inventory import RESTARTED_FOR, ClusterInventory, PermissionProblem, WorkloadState
from failover.model.listings import WorkloadListing
from failover.model.malformed import why_malformed
from failover.model.objects import (
    Listing,
    Manifest,
    ObjectRef,
    ObjectState,
    OwnedObject,
    Readiness,
    WantedObject,
)
from failover.model.permit import Permit
from failover.model.policy import WorkloadRef
from failover.model.ports import Clock
from failover.model.reasons import if_rebuilt
from failover.model.rechecks import WatchSign
from failover.model.steps import ScaleField
from failover.model.team_steps import JobTemplate, StepJobState, TemplateState, VolumeRecovery
from failover.model.volume_backups import BackupReport
from failover.supervision import Report

MERGE = "application/merge-patch+json"
JSON_PATCH = "application/json-patch+json"
TIME_FORMAT = "%Y-%m-%dT%H:%M:%SZ"
NEWLY_CREATED_S = 60.0
"""How long a workload counts as newly created."""
SCALE_ATTEMPTS_MAX = 4
"""Maximum attempts of a scale request whose conflicts come only from status updates."""
NOT_ENDED = quote("status.phase!=Succeeded,status.phase!=Failed")


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiServerAddress:
    """The address of an API server, without secrets. `path`: under which it answers, "" for the root."""

    address: str
    port: int
    server_name: str
    ca_pem: str
    path: str = ""


class KubeCluster:
    """The client for one cluster. Writes fail if the object has changed since it was read, and carry the leader's epoch."""

    def __init__(self, name: ClusterName, config: ClusterConfig, clock: Clock) -> None:
        self.name = name
        self.config = config
        self.fenced = False
        """Whether the failover policy says that this cluster has an admission policy that rejects former leaders."""
        self._clock = clock
        self._transport = Transport(config, clock)
        self._reader = Reader(self._transport)
        self.direct = DirectRequests(self._transport, clock, self._verify_cluster_uid)
        self._send = self.direct.send
        self.holds = ClusterHolds(self._transport, self.direct, clock)
        self.follower: Follower | None = None
        self._pools: NodePools | None = None
        """The nodes of the last inventory."""
        self._watches = WorkloadWatches(self._transport, clock)
        self._claims = Claims(self._transport, clock)
        self._objects = ObjectClient(self._transport, self._reader.read_named, clock, self._send)
        self.keep_roles_of = self._objects.keep_roles_of
        self._statuses = StatusReader(
            self._transport, self._objects.discovery, partial(self._reader.read_named, whole=True)
        )
        self._remover = ObjectRemover(
            self._transport, self._objects.discovery, self._reader.read_metadata, self._send
        )
        self._cron_jobs = CronJobs(self._transport, self._reader.read_metadata, self._send)
        self._step_jobs = StepJobs(self._transport, clock, self._send)
        self._lister = WorkloadLister(self._reader, self.name)
        self._identified: dict[Epoch, str] = {}
        self._seen: dict[WorkloadRef, WorkloadState] = {}
        self._scaled_uids: dict[WorkloadRef, str] = {}
        self._created: dict[WorkloadRef, tuple[str, float]] = {}
        """Workloads that this process has created and not scaled yet: the UID, and when."""

    @property
    def connection(self) -> Connection:
        """The connection to the API server: address, path, proxy and identity."""
        return self._transport.connection

    @property
    def api_server(self) -> ApiServerAddress:
        """For the control-plane probe, which needs no credentials."""
        config = self.config
        return ApiServerAddress(
            address=config.host,
            port=config.port,
            server_name=config.server_name,
            ca_pem=config.ca_pem,
            path=config.path,
        )

    # -- reading -------------------------------------------------------------------------------------------------------

    def follow(
        self,
        workloads: Sequence[WorkloadRef],
        interval_s: float,
        tell: Callable[[str], None],
        report: Report,
        on_sign: Callable[[WatchSign], None] = lambda sign: None,
    ) -> Follower:
        """Switches to building inventories from watches instead of lists."""
        self.follower = self.follower or Follower(self._transport, self._reader, self._clock, tell, report)
        self.follower.interval_s, self.follower.on_sign = interval_s, on_sign
        self.follower.expect(workloads)
        return self.follower

    async def inventory(
        self, workloads: Sequence[WorkloadRef], *, not_before: float = NEVER
    ) -> ClusterInventory:
        """Nodes, free capacity and workloads. Raises TargetError; never returns a partial inventory."""
        now, uid = self._clock.now(), await self._reader.uid()
        if self.follower is None:
            tables = await self._reader.list_tables(workloads, now)
        else:
            tables, now = await self.follower.tables(uid, workloads, not_before), self._clock.now()
        seen, self._pools = assemble(
            self.name, uid, workloads, tables, await self._reader.read_other_parts(workloads), now
        )
        holds = await self.holds.state(self._reader.holds_text)
        return replace(seen, holds=holds, workloads=await self._add_claims_and_cache(seen.workloads))

    async def list_workloads(self, kinds: Sequence[WorkloadRef]) -> tuple[WorkloadListing, ...]:
        return await self._lister.listings(kinds)

    async def sibling_workloads(
        self, ref: WorkloadRef, rollouts: Sequence[WorkloadRef] = ()
    ) -> frozenset[str]:
        """The names of the workloads of this kind and namespace that an application could list."""
        return await sibling_workloads(self._reader, self.name, ref, rollouts)

    async def read_workloads(self, workloads: Sequence[WorkloadRef]) -> tuple[WorkloadState, ...]:
        """Reads only the given workloads, without a full inventory."""
        return await self._add_claims_and_cache(await self._reader.workloads(workloads))

    async def _add_claims_and_cache(self, states: Sequence[WorkloadState]) -> tuple[WorkloadState, ...]:
        """Adds volume claim information to the states, and caches them for the results of scale requests."""
        states = await self._claims.judge(states)
        self._seen.update({state.ref: state for state in states})
        return tuple(states)

    async def wait_for_change(self, states: Sequence[WorkloadState], within_s: float) -> None:
        """Watch workloads until one of them changes."""
        await self._watches.wait_for_change(states, within_s)

    async def has_pods(self, workload: WorkloadRef) -> bool:
        """Whether a pod that the workload selects has not ended yet. Raises NotFound without the object."""
        item = await self._transport.get(object_path(workload))
        try:
            if workload.api.group != "apps" and not (item["spec"].get("selector") or {}).get("matchLabels"):
                return workload_state(workload, item, []).may_run
            selector = quote(selector_text(item["spec"]["selector"]))
            path = f"/api/v1/namespaces/{workload.namespace}/pods?labelSelector={selector}"
            found = await self._transport.get(f"{path}&fieldSelector={NOT_ENDED}&limit=1")
            return bool(selector == "" or list(found["items"]))
        except (KeyError, TypeError, AttributeError) as error:
            sentence = f"{self.name}: the pods of {workload} cannot be read ({why_malformed(error)})"
            raise Unavailable(sentence, target=self.name) from None

    async def read_cron_job(self, ref: ObjectRef, *, with_jobs: bool = False) -> CronJobState:
        return await self._cron_jobs.read(ref, with_jobs=with_jobs)

    async def read_step_template(self, template: JobTemplate) -> TemplateState:
        return await self._step_jobs.read_template(template)

    async def read_step_job(self, namespace: str, name: str) -> StepJobState:
        return await self._step_jobs.read(namespace, name)

    async def read_backup_report(self, recovery: VolumeRecovery) -> BackupReport:
        return await self._step_jobs.read_report(recovery)

    async def read_scratch_claims(self, namespace: str, job_name: str) -> tuple[str, ...]:
        return await self._step_jobs.read_scratch_claims(namespace, job_name)

    async def step_obstacle(self, application: ApplicationName, template: JobTemplate) -> str:
        return await self._step_jobs.obstacle(application, template)

    async def compare_objects(
        self,
        application: ApplicationName,
        wanted: Sequence[tuple[WantedObject, str]],
        owned: Sequence[OwnedObject] = (),
    ) -> tuple[ObjectState, ...]:
        """Reads each wanted object, and finds by a server-side dry run what applying its manifest would change. `owned`: the
        objects that failover has deployed before.
        """
        states = await self._objects.compare(application, wanted, owned)
        states = await self._statuses.complete([item for item, _ in wanted], states)
        return tuple(self._with_scheduling(state, *pair) for state, pair in zip(states, wanted, strict=True))

    def _with_scheduling(self, state: ObjectState, wanted: WantedObject, body: str) -> ObjectState:
        """For a workload that does not exist yet, adds to its state the nodes on which its replicas could run."""
        if state.exists or state.ref.workload is None or self._pools is None:
            return state
        try:
            template = msgspec.convert(json.loads(body)["spec"]["template"], PodTemplate)
        except KeyError, TypeError, msgspec.MsgspecError:
            return state  # the dry run names the mistake
        return replace(
            state, scheduling=self._pools.for_new_workload(template, state.ref.namespace, wanted.requests)
        )

    async def read_applied_secret(self, owned: OwnedObject, api_version: str) -> str | None:
        """The body of a Secret as last applied; None if the Secret has changed since."""
        return await self._objects.read_applied_secret(owned, api_version)

    async def find_objects(self, owned: Sequence[OwnedObject]) -> tuple[ObjectState, ...]:
        """The current state of these objects in the cluster."""
        return await self._remover.find(owned)

    async def readiness_of(self, owned: OwnedObject) -> Readiness:
        """The readiness of an object, or the outcome of a Job."""
        return await read_readiness(self._transport, self._objects.discovery, owned, self.connection.lines)

    async def contents_of(self, refs: Sequence[ObjectRef], only: str = "") -> tuple[Listing, ...]:
        """The objects that would be deleted with each of these namespaces and CRDs."""
        return await self._remover.contents(refs, only)

    async def fence_holds(self, workload: WorkloadRef) -> bool | None:
        """Whether the admission policy of `failover rbac --fence` refuses earlier leaders. Changes nothing."""
        proof = await prove_fence(self._transport, self._reader, self._clock, workload)
        return None if proof is None else proof is FenceProof.HOLDS

    async def serves_holds(self) -> bool | None:
        """Whether the API server has the kind of admission policy that holds need; None if it does not answer."""
        with suppress(TargetError):
            return await self._objects.discovery.find(*HOLDS_API) is not None
        return None

    async def check_permissions(
        self, workloads: Sequence[WorkloadRef], *, fence: bool, manifests: Sequence[Manifest] = ()
    ) -> tuple[PermissionProblem, ...]:
        """Returns each permission that the controller needs and this cluster does not grant."""
        found = await check_permissions(
            self._transport, self._reader, self._clock, self.name, workloads, fence=fence
        )
        if not manifests or any(not problem.warning for problem in found):
            return found
        try:
            more = await check_object_permissions(self._transport, self.name, manifests, fence=fence)
        except TargetError as error:
            more = [PermissionProblem(target=self.name, sentence=str(error).removeprefix(f"{self.name}: "))]
        return (*found, *more)

    # -- writing -------------------------------------------------------------------------------------------------------

    async def scale(self, permit: Permit, change: ScaleChange) -> WorkloadState:
        """Set replicas, or minReplicas of an autoscaler, to an absolute number. Raises Conflict if somebody has written that number
        since, or changed the autoscaler.
        """
        await self._verify_cluster_uid(permit, change.cluster_uid)
        if change.field is ScaleField.AUTOSCALER_MIN:
            self._scaled_uids.pop(change.workload, None)
            return await self._scale_autoscaler(permit, change)
        notes_for = partial(notes_before_scaling, before=change.before, after=change.after)
        seen = self._seen.get(change.workload)
        is_annotated = await self._annotate_scaled_object(permit, change.cluster_uid, seen, notes_for)
        try:
            return await self._scale_replicas(permit, change)
        except Conflict:
            if not (is_annotated and change.after > change.before):
                raise
            # KEDA may answer the annotation faster than our request. Its replicas are then this change's, and need its cleanup.
            (state,) = await self.read_workloads([change.workload])
            if state.wanted < change.after:
                raise
            return state

    async def _scale_replicas(self, permit: Permit, change: ScaleChange) -> WorkloadState:
        path = f"{object_path(change.workload)}/scale?fieldManager={permit.field_manager}"
        if uid := self._uid_if_just_created(change.workload):
            # Refused if another number stands there. The request below then finds out whose it is.
            with suppress(Rejected, Conflict):
                patch = conditional_scale_patch(change, uid)
                answer = await self._send(permit, "PATCH", path, patch, content_type=JSON_PATCH)
                return self._record_scale_result(permit, change, answer)
        version, left = change.resource_version, SCALE_ATTEMPTS_MAX
        while True:
            body = {"metadata": {"resourceVersion": version}, "spec": {"replicas": change.after}}
            try:
                answer = await self._send(permit, "PATCH", path, body, content_type=MERGE)
                return self._record_scale_result(permit, change, answer)
            except Conflict:
                left -= 1
                version = await self._version_if_not_rescaled(change) if left else ""
                if not version:
                    raise

    async def force_activation(self, permit: Permit, uid: str, state: WorkloadState, *, forced: bool) -> None:
        await self._annotate_scaled_object(permit, uid, state, partial(activation_notes, forced=forced))

    async def _annotate_scaled_object(
        self, permit: Permit, uid: str, state: WorkloadState | None, notes_for: Callable[[Item], Notes]
    ) -> bool:
        """Changes the annotations of the workload's ScaledObject, if it has one. Returns whether any changed."""
        if state is None or state.autoscaler is None or not state.autoscaler.name.startswith(SCALED_OBJECT):
            return False
        path = path_of_autoscaler(state.ref.namespace, state.autoscaler.name)
        item = await self._transport.get(path)
        if notes := notes_for(item):
            metadata = {"resourceVersion": item["metadata"]["resourceVersion"], "annotations": notes}
            await self.direct.patch(permit, uid, path, {"metadata": metadata})
        return bool(notes)

    async def restart(self, permit: Permit, change: RestartChange) -> None:
        """Replace the pods as `kubectl rollout restart` does. A Rollout's template stays, since a change of it begins a canary."""
        await self._verify_cluster_uid(permit, change.cluster_uid)
        metadata: dict[str, Any] = {"resourceVersion": change.resource_version}
        marked = {"annotations": {RESTARTED_FOR: change.mark}}
        body = {"metadata": metadata, "spec": {"template": {"metadata": marked}}}
        if change.workload.is_rollout:
            body = {
                "metadata": metadata | marked,
                "spec": {"restartAt": f"{self._clock.now().wall:{TIME_FORMAT}}"},
            }
        path = f"{object_path(change.workload)}?fieldManager={permit.field_manager}"
        await self._send(permit, "PATCH", path, body, content_type=MERGE)

    async def set_cron_job(self, permit: Permit, change: CronJobChange) -> CronJobState:
        await self._verify_cluster_uid(permit, change.cluster_uid)
        return await self._cron_jobs.set(permit, change)

    async def create_step_job(self, permit: Permit, change: StepJobChange) -> None:
        await self._verify_cluster_uid(permit, change.cluster_uid)
        await self._step_jobs.create(permit, change)

    def _record_scale_result(
        self, permit: Permit, change: ScaleChange, answer: dict[str, Any]
    ) -> WorkloadState:
        self._scaled_uids[change.workload] = _uid_of(answer)
        return state_after_scale(change, answer, self._seen.get(change.workload), permit.field_manager)

    def _uid_if_just_created(self, workload: WorkloadRef) -> str:
        """The UID of a workload that this process has just created and now scales for the first time; otherwise "".

        The replica count and UID then suffice as preconditions, because the fence rejects former leaders. Single writers are
        excluded: a delayed request could start a second instance.
        """
        uid, at = self._created.pop(workload, ("", 0.0))
        seen = self._seen.get(workload)
        late = self._clock.now().mono - at > NEWLY_CREATED_S
        return "" if late or not self.fenced or seen is None or seen.single_writer else uid

    async def _version_if_not_rescaled(self, change: ScaleChange) -> str:
        """The version of a workload if its replicas were not written since it was read; "" otherwise.

        Controllers write the status of a new workload several times a second.
        """
        seen = self._seen.get(change.workload)
        try:
            item = await self._transport.get(object_path(change.workload))
            now = workload_state(change.workload, item, [])
        except TargetError, KeyError, ValueError, TypeError, AttributeError:
            return ""
        before = (change.before, seen.managers if seen is not None else ())
        return now.resource_version if (now.wanted, now.managers) == before else ""

    async def _scale_autoscaler(self, permit: Permit, change: ScaleChange) -> WorkloadState:
        """Sets only the limits that the plan names. failover would own any other field it wrote, and conflict with the owner's
        next apply.
        """
        path = path_of_autoscaler(change.workload.namespace, change.autoscaler)
        least, most = limit_fields(change.autoscaler)
        limits = {least: change.after}
        if change.autoscaler_max is not None:
            limits[most] = change.autoscaler_max
        metadata: dict[str, Any] = {"resourceVersion": change.resource_version}
        raises_keda = change.autoscaler.startswith(SCALED_OBJECT) and change.after > change.before
        if raises_keda and (notes := activation_notes(await self._transport.get(path), forced=True)):
            metadata["annotations"] = notes
        body = {"metadata": metadata, "spec": limits}
        answer = await self._send(
            permit, "PATCH", f"{path}?fieldManager={permit.field_manager}", body, content_type=MERGE
        )
        try:
            item = await self._transport.get(object_path(change.workload))
            (state,) = await self._add_claims_and_cache([workload_state(change.workload, item, [answer])])
            return state
        except (TargetError, KeyError, ValueError, TypeError, AttributeError) as error:
            sentence = f"{self.name}: the autoscaler change was sent, but its result cannot be read: {error}"
            raise OutcomeUnknown(sentence, target=self.name) from None

    async def apply_object(self, permit: Permit, change: ObjectChange, body: str) -> ObjectState:
        """Create or change one object by server-side apply."""
        await self._verify_cluster_uid(permit, change.cluster_uid)
        applied = await self._objects.apply(permit, change, body)
        if not change.uid and (workload := change.object.workload) is not None:
            self._created[workload] = (applied.uid, self._clock.now().mono)
        return applied

    async def remove_object(self, permit: Permit, change: ObjectChange) -> str:
        """Deletes one object, or stops managing it."""
        await self._verify_cluster_uid(permit, change.cluster_uid)
        if (workload := change.object.workload) is not None:
            self._created.pop(workload, None)
        return await self._remover.remove(permit, change)

    async def raise_fence(self, permit: Permit, change: RaiseFence) -> None:
        """Write our epoch into the fence ConfigMap, upwards only. Raises FencedOff if it holds a higher one."""
        await self._verify_cluster_uid(permit, change.cluster_uid)
        for _ in range(
            len(CopyKey) + 1
        ):  # the copies and the holds share the ConfigMap, and must not delay a run
            with suppress(Conflict):
                return await self._raise_fence(permit, change)
        return await self._raise_fence(permit, change)

    async def _raise_fence(self, permit: Permit, change: RaiseFence) -> None:
        try:
            current = await self._transport.get(FENCE_PATH)
        except NotFound:
            await self._create_fence(permit, change)
            return
        epoch = epoch_of(current)
        if epoch is None:
            raise Rejected(
                f"{self.name}: the ConfigMap {FENCE_NAMESPACE}/{FENCE_NAME} holds no valid "
                "epoch (the number that identifies the current leader)",
                target=self.name,
            )
        if epoch > change.epoch:
            raise FencedOff(
                f"{self.name}: a newer leader has taken over the cluster (epoch {epoch}), so this "
                f"controller (epoch {change.epoch}) may no longer change it",
                target=self.name,
            )
        if epoch == change.epoch:
            return
        metadata = current.get("metadata")
        version = str(metadata.get("resourceVersion", "")) if isinstance(metadata, dict) else ""
        if not version:
            raise Unavailable(
                f"{self.name}: the ConfigMap {FENCE_NAMESPACE}/{FENCE_NAME} has no resourceVersion",
                target=self.name,
            )
        body = {
            "metadata": {"resourceVersion": version},
            "data": {"epoch": str(int(change.epoch))},
        }
        await self._send(
            permit, "PATCH", f"{FENCE_PATH}?fieldManager={permit.field_manager}", body, content_type=MERGE
        )

    async def _create_fence(self, permit: Permit, change: RaiseFence) -> None:
        path = FENCE_PATH.rpartition("/")[0]
        body = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": FENCE_NAME, "namespace": FENCE_NAMESPACE},
            "data": {"epoch": str(int(change.epoch))},
        }
        try:
            await self._send(permit, "POST", f"{path}?fieldManager={permit.field_manager}", body)
        except NotFound:
            raise Rejected(
                f"{self.name}: namespace {FENCE_NAMESPACE} does not exist; apply the "
                "output of `failover rbac --fence` in this cluster",
                target=self.name,
            ) from None

    async def read_copy(self, key: CopyKey) -> str:
        return await read_copy(self.direct, key)

    async def write_copy(self, permit: Permit, uid: str, key: CopyKey, *, before: str, after: str) -> None:
        await write_copy(self.direct, permit, uid, key, before, after)

    async def change_holds(
        self, permit: Permit, uid: str, *, add: Collection[str], remove: Collection[str]
    ) -> ReplicaHolds:
        return await self.holds.change(permit, uid, add=add, remove=remove)

    async def record_event(self, permit: Permit, change: ScaleChange, message: str) -> None:
        """A Kubernetes Event on the changed object. `kubectl describe` finds it by the object's UID."""
        ref = change.workload
        uid = self._scaled_uids.get(ref) or _uid_of(await self._transport.get(object_path(ref)))
        body = scaled_event(ref, uid, message, f"{self._clock.now().wall:{TIME_FORMAT}}")
        await self._send(permit, "POST", f"/api/v1/namespaces/{quote(ref.namespace)}/events", body)

    async def _verify_cluster_uid(self, permit: Permit, expected: str) -> None:
        """Before the first write of an epoch, check that the kubeconfig still reaches the same cluster."""
        known = self._identified.get(permit.epoch)
        if known is None:
            known = await self._reader.uid()
            self._identified[permit.epoch] = known
        if expected and known != expected:
            del self._identified[permit.epoch]
            raise Rejected(
                f"{self.name}: the kubeconfig now reaches another cluster (UID {known} instead of {expected}); "
                f"nothing was written; {if_rebuilt(self.name)}",
                target=self.name,
            )

    async def close(self) -> None:
        if self.follower is not None:
            await self.follower.close()
        await self._watches.close()
        await self._transport.close()


def _uid_of(item: dict[str, Any]) -> str:
    metadata = item.get("metadata")
    return str(metadata.get("uid", "")) if isinstance(metadata, dict) else ""
