"""A cluster's inventory: nodes with their free resources, workloads, and the time at which they were read.

The controller reads an inventory from each cluster's API server, and plans use it to decide where replicas fit. A `claim` is a
PersistentVolumeClaim, and a Rollout is the workload kind of Argo Rollouts. `later(x)` declares a field with the default x,
which is left out of the JSON while it has that value.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from functools import cached_property

from failover.model.codec import later
from failover.model.cron_jobs import CronJobState
from failover.model.delivery import Delivery
from failover.model.holds import NO_HOLDS, ReplicaHolds
from failover.model.ids import ApplicationName, ClusterName
from failover.model.images import Images
from failover.model.listings import WorkloadListing
from failover.model.objects import ObjectRef, Progress, Readiness
from failover.model.obstacles import ObstacleScope
from failover.model.policy import WorkloadRef
from failover.model.resources import NOTHING, ONE_POD, Resources, first_fit, minus, replicas_that_fit, total
from failover.model.scheduling import ANYWHERE, Scheduling
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type

__all__ = [
    "Activation",
    "Autoscaler",
    "ClusterInventory",
    "Demand",
    "NodeState",
    "PermissionProblem",
    "Resources",
    "WaitCause",
    "WaitingReplicas",
    "WorkloadState",
    "replicas_that_fit",
]


class Activation(StrEnum):
    """Whether KEDA's activation is forced. Only that keeps a workload with `idleReplicaCount` running without load."""

    NEEDLESS = "needless"
    """The autoscaler has no such setting, or its owner has forced the activation."""
    BY_TRIGGERS = "by-triggers"
    FORCED = "forced"
    """failover has set KEDA's annotation `force-activation`."""


@value_type
class Autoscaler:
    """The HorizontalPodAutoscaler or ScaledObject that controls a workload. Plans change its minimum instead of the replica count.

    `name`: prefixed with `SCALED_OBJECT` for a ScaledObject. `owner`: the object that created the autoscaler and sets its
    limits. `managers`: field managers that wrote the minimum, latest last.
    """

    name: str
    min_replicas: int
    max_replicas: int
    resource_version: str
    owner: str = later("")
    managers: tuple[str, ...] = later(())
    delivery: Delivery | None = later(None)
    """The delivery tool, such as Argo CD, that would revert a change of `minReplicas`."""
    idles: bool = later(False)
    """Without load, the autoscaler scales to zero regardless of its minimum."""
    activation: Activation = later(Activation.NEEDLESS)
    activation_obstacle: str = later("")
    """Why a forced activation would not keep the workload running, and the remedy; "" if no reason is known."""
    utilisation: float | None = later(None, compare=False)
    """The CPU that the pods use, as a share of their requests. None unless the autoscaler measures it."""


class WaitCause(StrEnum):
    """What keeps a replica from getting ready."""

    NO_NODE = "no-node"
    """The scheduler finds no node for it."""
    QUOTA = "quota"
    """A quota refuses its pod."""
    FAILING = "failing"
    """Its image cannot be pulled, it crashes, or the API server refuses its pod for another reason than a quota."""
    STARTING = "starting"
    """Nothing is wrong yet: it pulls its image or starts."""


@value_type
class WaitingReplicas:
    """Replicas of one workload in one cluster that are not ready, for the same reason and since the same moment.

    `reason`, `message`: one line each, in the words of the scheduler, the kubelet or the API server. `since_mono`: in
    the controller's monotonic seconds.
    """

    replicas: int
    cause: WaitCause
    since_mono: float
    reason: str = ""
    message: str = ""


VOLUMES_PENDING = "ContainerCreating"
"""The reason of a starting replica that may be waiting for a Secret or ConfigMap to mount."""
RESTARTED_FOR = "failover/restarted-for"
PROGRESS_DEADLINE_S = 600.0
"""Kubernetes' own default of `progressDeadlineSeconds`."""


@value_type
class WorkloadState:
    """One workload in one cluster. If `exists` is False, all counts are 0.

    `wanted`: spec.replicas. `ready`: status.readyReplicas. `pods`: status.replicas. `stopping`: terminating pods that `pods`
    omits, if the cluster counts them. `settled`: observedGeneration >= generation. `requests`: of a new replica. `managers`:
    field managers that wrote `spec.replicas`, latest last. `single_writer`: a StatefulSet, or has a volume that only one node
    may write. `claims`: mounted volume claims. `updated`: pods of the current template; None if the kind does not replace its
    pods.

    `waiting`: unready replicas, with the cause; None if no pods were read. `longest_start_s`: the slowest start of a ready
    replica; None if unknown. `scheduling`: where new replicas may run. `on_nodes`: replicas that had a node when free capacity
    was read; None if unknown. `refused`: replicas that had none, because no node fits or their pod may not be created.
    """

    ref: WorkloadRef
    exists: bool
    wanted: int = 0
    ready: int = 0
    pods: int = 0
    settled: bool = True
    resource_version: str = ""
    requests: Resources = ONE_POD
    autoscaler: Autoscaler | None = None
    managers: tuple[str, ...] = ()
    single_writer: bool = False
    waiting: tuple[WaitingReplicas, ...] | None = None
    longest_start_s: float | None = None
    progress_deadline_s: float = PROGRESS_DEADLINE_S
    scheduling: Scheduling = later(ANYWHERE)
    stopping: int = later(0)
    claims: tuple[str, ...] = later(())
    on_nodes: int | None = later(None)
    refused: int = later(0)
    updated: int | None = later(None)
    selected: bool | None = later(None)
    """Whether a Service selects its pods; None: the Services were not read."""
    addresses: tuple[str, ...] = later(())
    """Outside addresses and host names of the Services that select its pods."""
    delivery: Delivery | None = later(None)
    """The delivery tool, such as Argo CD, that would revert a change of `spec.replicas`."""
    readiness: Readiness | None = later(None)
    """The rollout's progress; None if only the replica counts are known."""
    claim_templates: bool = later(False)
    """It is a StatefulSet that makes a volume claim for each replica."""
    first_claims: tuple[str, ...] = later(())
    """The names of the claims that such a StatefulSet makes for its first replica."""
    has_volumes: bool | None = later(None)
    """For a workload without replicas: whether one of its volume claims is bound in this cluster. None if unknown."""
    restarted_for: str = later("")
    """The value of the annotation `RESTARTED_FOR` on the pod template or, for a Rollout, on the object itself."""
    sized: bool = later(True)
    """Whether `requests` is known, from either a pod template or a pod."""
    unpromoted: bool = later(False)
    """It is a Rollout whose template is not its stable version: a canary or a preview is open, or was aborted."""
    unscalable: str = later("")
    """Why the workload's controller would ignore a new replica count."""
    uncounted: str = later("")
    """A required scheduling rule of the pods, such as `podAffinity`, that failover ignores when it computes where replicas fit."""
    admission_adds_rules: bool = later(False)
    """Its newest pod has a node selector, a node affinity or an anti-affinity that its template lacks."""
    images: Images = later(())
    template_written_at: datetime | None = later(None, compare=False)
    """The last write by a field manager of the pod template. The images are at least this old."""
    read_only_claims: tuple[str, ...] = later(())
    """Those of `claims` and `first_claims` that it cannot write: every mount is read-only, or they are ReadOnlyMany."""
    scale_down_deletes_claims: bool = later(False)
    """It is a StatefulSet with `whenScaled: Delete`: Kubernetes deletes the claims of each replica that is removed."""

    @property
    def writes_claims(self) -> bool:
        """Whether its pods may write to a volume that outlasts them."""
        if not (self.claims or self.first_claims):
            return self.claim_templates
        return any(claim not in self.read_only_claims for claim in (*self.claims, *self.first_claims))

    @property
    def has_old_pods(self) -> bool:
        """Whether pods of an earlier template are known to run."""
        return bool(self.ready) and (
            self.unpromoted or (self.updated is not None and self.updated < self.pods)
        )

    @property
    def runs_images(self) -> bool:
        """Whether a replica is ready, and all pods have the template's `images`."""
        if not (self.settled and self.wanted and self.ready) or self.has_old_pods:
            return False
        return self.updated is not None or self.rollout.progress is Progress.READY

    @property
    def rollout(self) -> Readiness:
        """The progress of the workload's rollout."""
        if self.readiness is not None:
            return self.readiness
        if not self.exists:
            return Readiness(progress=Progress.UNKNOWN, detail="the workload does not exist")
        if self.settled and self.ready >= self.wanted:
            return Readiness(progress=Progress.READY, runs_template=self.wanted > 0)
        return Readiness(progress=Progress.PENDING, detail=f"{self.ready} of {self.wanted} replicas ready")

    @property
    def asked(self) -> int:
        """The desired replicas, including those that the autoscaler is about to add to reach its minimum."""
        least = self.autoscaler.min_replicas if self.autoscaler is not None and self.wanted else 0
        return max(self.wanted, least)

    @property
    def counted(self) -> int:
        """Replicas whose requests are already subtracted from the nodes' free capacity."""
        ready = min(self.ready, self.wanted)
        return ready if self.on_nodes is None else max(ready, self.on_nodes)

    @property
    def arriving(self) -> int:
        """Requested replicas that will use free capacity as soon as they are scheduled."""
        return max(0, self.asked - self.counted - self.refused)

    @property
    def pending(self) -> int:
        """Replicas that were refused a node, and so hold no resources."""
        return max(0, min(self.refused, self.wanted - self.counted))

    @property
    def unready(self) -> int:
        """Replicas that are not ready, including the new pods that a rollout starts beside ready old ones."""
        return max(0, (max(self.wanted, self.pods) if self.has_old_pods else self.wanted) - self.ready)

    @property
    def may_run(self) -> bool:
        """Whether the workload has replicas, or pods that have not terminated yet."""
        return bool(self.wanted or self.ready or self.pods or self.stopping)

    def with_pods_of(self, before: WorkloadState) -> WorkloadState:
        """Return this state, with missing facts about pods and Services filled in from the earlier state `before`."""
        state = self
        if self.exists and self.selected is None and before.selected is not None:
            state = replace(self, selected=before.selected, addresses=before.addresses)
        if self.waiting is not None or self is before:
            return state
        return replace(
            state,
            waiting=before.waiting,
            longest_start_s=before.longest_start_s,
            requests=before.requests if before.exists else self.requests,
            sized=before.sized or self.sized,
            scheduling=before.scheduling,
            uncounted=before.uncounted,
            admission_adds_rules=before.admission_adds_rules,
            on_nodes=before.on_nodes,
            refused=before.refused,
        )


@value_type
class NodeState:
    """Free resources of one ready, schedulable node: allocatable less its pods' requests, never below 0.

    `whole`: its allocatable resources; None: unknown, so `free` is the limit. `pools`: numbers of the
    pools that it belongs to (`Scheduling.pool`). `reserved`: a taint keeps away the pods that do not tolerate it.
    """

    name: str
    free: Resources
    whole: Resources | None = None
    pools: tuple[int, ...] = later(())
    reserved: bool = later(False)

    def admits(self, scheduling: Scheduling) -> bool:
        """Whether a replica with these scheduling rules may run on this node."""
        if scheduling.nodes is not None:
            return self.name in scheduling.nodes
        return not self.reserved if scheduling.pool is None else scheduling.pool in self.pools

    @property
    def most(self) -> Resources:
        """Resources that would be free if the node were empty."""
        return self.free if self.whole is None else self.whole


def lacks_permission(right: str) -> str:
    return f"failover lacks permission to {right}"


def missing_permission(right: str, application: str = "") -> str:
    """Return a sentence that names a missing permission and how to grant it. Pass `application` only if it has manifests."""
    deploy = f"`failover deploy {application} --grant` or " if application else ""
    return f"{lacks_permission(right)}; {deploy}`failover join` grants it"


@dataclass(frozen=True, kw_only=True)
class ClusterInventory:
    """A snapshot of a cluster, read from its API server. An incomplete list of nodes or pods raises an error instead (I1).

    `uid`: the UID of kube-system, which identifies the cluster. `taken_mono`: when the read began, in the controller's
    monotonic seconds. `allocatable`, `requested`: sums over the ready nodes. `utilisation`: CPU in use as a share of
    allocatable, 0 to 1; None if the cluster has no metrics. `odd`: sentences about objects that could not be parsed, and are
    not part of `nodes`.
    """

    cluster: ClusterName
    uid: str
    taken_mono: float
    nodes_total: int = 0
    nodes_ready: int = 0
    nodes: tuple[NodeState, ...] = ()
    allocatable: Resources = NOTHING
    requested: Resources = NOTHING
    utilisation: float | None = None
    workloads: tuple[WorkloadState, ...] = ()
    fence_epoch: int | None = None
    odd: tuple[str, ...] = ()
    unread: tuple[tuple[WorkloadRef, str], ...] = later(())
    """Workloads that could not be read, each with the cause and its remedy. They are unknown, and not among `workloads`."""
    forbidden: tuple[tuple[WorkloadRef, str], ...] = later(())
    """Those of `unread` that failover may not read, each with the missing permission."""

    zones: int = later(0)
    """The number of availability zones in which the cluster has ready nodes."""
    cron_jobs: tuple[CronJobState, ...] = later(())
    """The CronJobs that must run in only one cluster of the fleet, as far as they could be read."""
    holds: ReplicaHolds = later(NO_HOLDS)
    listings: tuple[WorkloadListing, ...] = later(())

    @cached_property
    def deleting_claims(self) -> tuple[WorkloadRef, ...]:
        """The workloads whose scale-down would make Kubernetes delete volume claims."""
        return tuple(state.ref for state in self.workloads if state.scale_down_deletes_claims)

    def listing(self, kind: str, namespace: str) -> WorkloadListing | None:
        return self._listings.get((kind, namespace))

    def lists_without(self, ref: WorkloadRef) -> bool:
        """Whether the workload's namespace was listed for a selector, and did not have it."""
        found = self.listing(ref.object_kind, ref.namespace)
        return found is not None and not found.error and ref.name not in found.names

    def predates(self, ref: WorkloadRef) -> bool:
        """Whether a selector found the workload only after this inventory, in another cluster."""
        return self.workload(ref) is None and self.lists_without(ref)

    @cached_property
    def _listings(self) -> Mapping[tuple[str, str], WorkloadListing]:
        return {(one.object_kind, one.namespace): one for one in self.listings}

    def cron_job(self, ref: ObjectRef) -> CronJobState | None:
        return next((one for one in self.cron_jobs if one.ref == ref), None)

    def workload(self, ref: WorkloadRef) -> WorkloadState | None:
        return self._by_ref.get(ref)

    def why_unread(self, ref: WorkloadRef) -> str:
        """Why the workload could not be read, with the remedy; "" if it was read, or not asked for."""
        return self._unread.get(ref, "")

    @cached_property
    def _unread(self) -> Mapping[WorkloadRef, str]:
        return dict(self.unread)

    @cached_property
    def _by_ref(self) -> Mapping[WorkloadRef, WorkloadState]:
        return {state.ref: state for state in self.workloads}

    @property
    def free(self) -> Resources:
        """Free resources, summed over all ready nodes."""
        return total([node.free for node in self.nodes])

    @property
    def capacity_unknown(self) -> bool:
        """True if the cluster has no nodes, as when they are created on demand. Its capacity is then unknown, neither 0 nor
        infinite.
        """
        return not self.nodes and not self.nodes_total

    def with_newer(self, states: Sequence[WorkloadState]) -> ClusterInventory:
        """Return the inventory with newer states of its workloads.

        Newly ready replicas use up free capacity, unless they already had a node. Removed replicas free nothing until the next
        inventory, because they may still be terminating.
        """
        newer = {state.ref: state for state in states}
        newer |= {
            before.ref: newer[before.ref].with_pods_of(before)
            for before in self.workloads
            if before.ref in newer
        }
        nodes = list(self.nodes)
        for before in self.workloads:
            after = newer.get(before.ref, before)
            _subtract_requests(nodes, after, after.counted - before.counted)
        return replace(
            self,
            nodes=tuple(nodes),
            workloads=tuple(newer.get(state.ref, state) for state in self.workloads),
        )


def _subtract_requests(nodes: list[NodeState], state: WorkloadState, replicas: int) -> None:
    """Subtract these replicas' requests from any nodes that admit them and have enough free capacity."""
    open_to = (
        [index for index, node in enumerate(nodes) if node.admits(state.scheduling)] if replicas > 0 else []
    )
    for at, number in first_fit([nodes[index].free for index in open_to], state.requests, replicas):
        node = nodes[open_to[at]]
        nodes[open_to[at]] = replace(node, free=minus(node.free, state.requests, number))


@value_type
class Demand:
    """Replicas that clients need of one workload, fleet-wide: highest ready count of 24 h, at most the replicas wanted."""

    application: ApplicationName
    workload: WorkloadRef
    replicas: int


@dataclass(frozen=True, slots=True, kw_only=True)
class PermissionProblem:
    """A permission or setting that a failover needs and a cluster or zone lacks (`validate --live`).

    `snippet`: lines of configuration that would mend it.
    """

    target: str
    sentence: str
    warning: bool = False
    snippet: str = later("")
    about_placement: bool = later(False)
    """failover has access to the cluster, but its verdict or capacity keeps replicas away."""
    cause: str = later("")
    """The sentence without its `subject`. Problems with the same cause are printed as one."""
    subject: str = later("")
    """The object concerned, as `kind/namespace/name`."""
    defeats: tuple[ObstacleScope, ...] = later(())
    """The moves that are certainly in vain because of this problem."""


def describe_unknown_capacity(clusters: tuple[ClusterName, ...]) -> str:
    """A clause to append to a shortage that these clusters might end; "" without any."""
    if not clusters:
        return ""
    return (
        f"; {join_abbreviated(clusters, 3)} could not be read recently, so the free capacity there is unknown"
    )
