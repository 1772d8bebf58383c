"""The Kubernetes objects that failover deploys: their desired state, live state and ownership.

A cluster's ledger lists the objects that failover manages there. `later(x)` is a field whose default x is left out of the JSON.
"""

from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum

from failover.model.codec import later
from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import WorkloadRef
from failover.model.resources import ONE_POD, Resources
from failover.model.scheduling import ANYWHERE, Scheduling
from failover.model.team_steps import JobTemplate
from failover.model.values import value_type
from failover.model.workload_kinds import DEFAULT_KINDS, WorkloadKind

WORKLOAD_KINDS = ("Deployment", "StatefulSet", "ReplicaSet")
"""Kinds of the group `apps` whose replicas are divided over clusters."""

GOVERNING_KINDS = ("PriorityClass", "RuntimeClass", "LimitRange", "ResourceQuota", "NetworkPolicy")
"""Kinds that govern pods, and must exist before the first pod starts."""
REGISTRATION_KINDS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration", "APIService")
"""Kinds that make the API server call a workload."""
WEBHOOK_CALL_FAILED = "failed calling webhook"
"""The API server's error text for a webhook that did not answer."""

STAGES = (
    ("Namespace",),
    ("CustomResourceDefinition",),
    GOVERNING_KINDS,
    ("ServiceAccount",),
    ("ClusterRole", "Role"),
    ("ClusterRoleBinding", "RoleBinding"),
    ("ConfigMap",),
    ("Secret",),
    ("StorageClass", "PersistentVolume"),
    ("PersistentVolumeClaim",),
    ("Service",),
    (*WORKLOAD_KINDS, "DaemonSet"),
    REGISTRATION_KINDS,
)
"""The order of creation. All other kinds come after these. Deletion goes backwards."""

_STAGE_OF = {kind: number for number, kinds in enumerate(STAGES) for kind in kinds}
_BUILT_IN_GROUPS = frozenset(
    f"{name}.k8s.io"
    for name in (
        *("admissionregistration", "apiextensions", "apiregistration", "certificates", "coordination", "discovery"),
        *("flowcontrol.apiserver", "networking", "node", "rbac.authorization", "resource", "scheduling", "storage"),
    )
)  # fmt: skip
_ROLLING_KINDS = (*WORKLOAD_KINDS, "DaemonSet", "ReplicationController", "Pod", "CustomResourceDefinition")
_WAITING_KINDS = ("Job", "PersistentVolumeClaim", "Service", "ResourceQuota", "APIService")


@value_type
class ObjectRef:
    """One object in a cluster. `group` "" for the core API; `namespace` "" for objects of the whole cluster."""

    group: str
    kind: str
    namespace: str
    name: str
    scaled: WorkloadKind | None = later(None, compare=False)
    """Set if the policy declares the object a workload, although its kind is not a workload by default."""
    template_only: bool = later(False, compare=False)
    """The object only supplies the pod template of a Rollout, so it does not count as a workload."""

    def __str__(self) -> str:
        """`Deployment/shop/web`; custom resources with their group: `Widget.example.com/shop/blue`."""
        kind = (
            f"{self.kind}.{self.group}"
            if "." in self.group and not self.group.endswith("k8s.io")
            else self.kind
        )
        return "/".join(part for part in (kind, self.namespace, self.name) if part)

    @property
    def stage(self) -> int:
        """Its place in the order of creation. Objects of one stage do not need each other."""
        if self.group != "apps" and self.workload is not None:
            return len(STAGES) + 1  # a Rollout is invalid without the routes and analyses that it names
        return _STAGE_OF.get(self.kind, len(STAGES))

    @property
    def rank(self) -> tuple[int, str, str, str]:
        """Sort key: the order of creation."""
        return (self.stage, self.kind, self.namespace, self.name)

    @property
    def is_default_account(self) -> bool:
        """Whether Kubernetes creates it in every namespace."""
        return (self.group, self.kind, self.name) == ("", "ServiceAccount", "default")

    @property
    def is_job(self) -> bool:
        return (self.group, self.kind) == ("batch", "Job")

    @property
    def is_cron_job(self) -> bool:
        return (self.group, self.kind) == ("batch", "CronJob")

    @property
    def is_keda_object(self) -> bool:
        return self.group == "keda.sh" and self.kind in ("ScaledJob", "ScaledObject")

    @property
    def is_custom(self) -> bool:
        """Whether the object's kind comes from a CRD or an APIService."""
        return "." in self.group and self.group not in _BUILT_IN_GROUPS

    @property
    def rolls_out(self) -> bool:
        """Whether a deploy waits until it is ready. Jobs have waits of their own."""
        return self.is_custom or self.kind in _ROLLING_KINDS

    @property
    def has_status(self) -> bool:
        """Whether its status decides if it is ready."""
        return self.rolls_out or self.kind in _WAITING_KINDS

    @property
    def workload(self) -> WorkloadRef | None:
        """The workload that this is; None for other kinds."""
        kind = self.scaled or DEFAULT_KINDS.get(self.kind)
        if kind is None or kind.group != self.group or self.template_only:
            return None
        return WorkloadRef(
            object_kind=self.kind, namespace=self.namespace, name=self.name, custom=self.scaled
        )


def object_of(workload: WorkloadRef) -> ObjectRef:
    """The object of a workload."""
    return ObjectRef(
        group=workload.api.group,
        kind=workload.object_kind,
        namespace=workload.namespace,
        name=workload.name,
        scaled=workload.custom,
    )


class ObjectAction(StrEnum):
    """What a change does with an object."""

    APPLY = "apply"
    DELETE = "delete"
    RELEASE = "release"
    """Remove failover's marks and stop managing the object, which otherwise stays unchanged."""
    REPLACE = "replace"
    """Delete the object, so that the next step can create it again."""


# -- what should stand in the clusters ---------------------------------------------------------------------------------


class JobScope(StrEnum):
    """Where a Job runs: in every cluster, or in one cluster of the fleet."""

    EACH = "each"
    ONCE = "once"


@value_type
class Hook:
    """When Helm would apply an object. `before`: ahead of the other objects, else after them.

    Hooks go one after the other, by `weight` and then by name. `install`, `upgrade`: the occasions that it is meant for.
    """

    before: bool
    weight: int = 0
    install: bool = True
    upgrade: bool = True


class WebhookRole(StrEnum):
    """The part that an object has in a webhook or an APIService of its own application."""

    SERVER = "server"
    """The API server calls its pods."""
    HELPER = "helper"
    """It may provide the certificate, so it starts with the server."""
    PATCHER = "patcher"
    """A Job that writes the certificate into the registration."""


@value_type
class Traits:
    """Facts about one object that planning needs, read from the manifests.

    `replicas_left_out`: a workload names no number and has no autoscaler, so it has Kubernetes' 1. `single_writer`: a workload
    mounts a claim of the manifests that only one node may write. `selected`: a Service of the manifests selects its pods.
    `job`: None for all but Jobs. `serves`: the registrations that call a webhook's server.
    """

    replicas_left_out: bool = False
    single_writer: bool = False
    selected: bool = False
    job: JobScope | None = None
    hook: Hook | None = None
    webhook: WebhookRole | None = later(None)
    serves: tuple[ObjectRef, ...] = later(())
    template: ObjectRef | None = later(None)
    """For an Argo Rollout: the object that its `workloadRef` names."""
    due_once: bool = later(False)
    """Set for a CronJob that must run in only one cluster of the fleet."""
    pauses_in_standby: bool = later(False)
    """Set for a ScaledJob, or a ScaledObject that scales to zero: these are paused in standby clusters."""
    has_steps: bool = later(False)
    """Set for a Rollout that tests a new version before promoting it."""
    rewritten: str = later("")
    """Says how the body departs from its manifest."""
    stops_autoscaler: bool = later(False)
    """Set for a workload that has both an autoscaler and `replicas: 0`."""


NO_TRAITS = Traits()
CREATED_FOR = "failover/created-for"
"""Annotation of a Namespace that was created when permissions were granted. It names the application whose next deploy takes it
over.
"""


@value_type
class Manifest:
    """One object from an application's manifest files, without `status` and without the replicas of a workload.

    `body` is canonical JSON, and `varied` holds the bodies for clusters with overrides. `replicas` is a workload's total over
    all clusters; None if it is autoscaled, and for other kinds. `requests` are per replica. `place` is the file and line. A
    `secret` body must never be stored or shown. `withheld` marks a pushed Secret, whose bodies hold only their digests.
    """

    ref: ObjectRef
    api_version: str
    body: str
    varied: tuple[tuple[ClusterName, str], ...] = ()
    replicas: int | None = None
    requests: Resources = ONE_POD
    place: str = ""
    traits: Traits = NO_TRAITS
    withheld: bool = later(False)

    @property
    def secret(self) -> bool:
        return self.ref.kind == "Secret" and not self.ref.group

    def body_at(self, cluster: ClusterName) -> str:
        """Return the object's body for one cluster, with that cluster's overrides."""
        return dict(self.varied).get(cluster, self.body)


@value_type
class Manifests:
    """All objects of one application, in the order of creation, and the clusters that hold them."""

    application: ApplicationName
    objects: tuple[Manifest, ...]
    clusters: tuple[ClusterName, ...]


@value_type
class WantedObject:
    """An object that one cluster should have. `digest` identifies its body. `replicas`, `requests`: as in `Manifest`."""

    ref: ObjectRef
    api_version: str
    digest: str
    replicas: int | None = None
    requests: Resources = ONE_POD
    traits: Traits = later(NO_TRAITS)
    held_minimum: int = later(0)
    """For an autoscaler that is being compared: the replicas that a failover needs. `minReplicas` is not lowered below this."""

    @property
    def needs_a_deploy(self) -> bool:
        """Whether only a person's deploy creates the object: a Job that runs once in the fleet, or an upgrade-only hook."""
        hook = self.traits.hook
        return self.traits.job is JobScope.ONCE or (hook is not None and not hook.install)


@value_type
class Release:
    """One version of an application: each cluster's objects, in creation order. Equal objects give an equal `version`."""

    application: ApplicationName
    version: str
    clusters: Mapping[ClusterName, tuple[WantedObject, ...]]
    knows_together: bool = later(False)
    """False for an application that was first deployed without `together` and `replicas`. Such an application keeps its earlier
    behavior.
    """

    @property
    def workloads(self) -> dict[WorkloadRef, WantedObject]:
        """Its workloads. Overrides change neither their replicas nor their traits, so any cluster's copy will do."""
        distinct = {id(items): items for items in self.clusters.values()}.values()
        return {ref: item for items in distinct for item in items if (ref := item.ref.workload) is not None}

    @property
    def has_zero_replicas(self) -> bool:
        """Whether it gives every workload `replicas: 0`."""
        return {item.replicas for item in self.workloads.values()} == {0}


# -- what stands there ---------------------------------------------------------------------------------------------------


class Progress(StrEnum):
    """An object's progress towards readiness. A Job is ready once it has succeeded."""

    READY = "ready"
    APPLIED = "applied"
    """It exists, and no rule tells whether it works."""
    PENDING = "pending"
    WAITING = "waiting"
    """It is not ready, for a cause that no deploy waits for, such as a load balancer."""
    PAUSED = "paused"
    TERMINATING = "terminating"
    FAILED = "failed"
    UNKNOWN = "unknown"
    """The object's readiness could not be determined, or the object was deleted before its outcome was seen."""


@value_type
class Readiness:
    """An object's progress, and the cause as its Kubernetes controller reports it.

    `runs_template`: ready pods run the current template. `keeps_old_pods`: no ready pod does, and the controller will not start
    any. `tentative`: the controller may not have seen the latest change yet. `needs_patience`: the controller is known to need
    some seconds to report a first status, or to clear this failure.
    """

    progress: Progress
    detail: str = ""
    runs_template: bool = later(False)
    keeps_old_pods: bool = later(False)
    tentative: bool = later(False)
    needs_patience: bool = later(False)

    @property
    def blocks_deploy(self) -> bool:
        """Whether this state blocks a deploy."""
        return self.progress not in (Progress.READY, Progress.APPLIED, Progress.WAITING)


@value_type
class FieldConflict:
    """A field that another manager owns and that the manifest would change."""

    manager: str
    field: str


@value_type
class ObjectState:
    """The live state of one object in one cluster. `exists` is False if the cluster answered that the object is absent.

    * `digest`, `application`: the values of failover's annotation and label; "" if absent.
    * `differs`: the fields that an apply would change, according to the server's dry run; None without a dry run.
    * `refused`: the server's reason for refusing that apply.
    * `owns_replicas`: only failover's apply has set a workload's `replicas`, so the next apply must include them.
    * `finalizers`: a deletion waits for these. `deletes_claims`: deleting this StatefulSet deletes its volume claims.
    """

    ref: ObjectRef
    exists: bool
    uid: str = ""
    resource_version: str = ""
    digest: str = ""
    application: str = ""
    differs: tuple[str, ...] | None = None
    conflicts: tuple[FieldConflict, ...] = ()
    refused: str = ""
    replicas: int | None = None
    owns_replicas: bool = False
    finalizers: tuple[str, ...] = ()
    deletes_claims: bool = False
    deleting: bool = False
    """Somebody has deleted it, and it is not gone yet."""
    held_by: str = ""
    """Why a Namespace that is being deleted is not gone yet, in the words of its controller."""
    keep: bool = False
    """It has the annotation by which a Helm chart keeps an object."""
    readiness: Readiness | None = None
    scheduling: Scheduling = ANYWHERE
    """For a workload that does not exist yet: where its replicas could run."""
    created_for: str = ""
    """The application for which this Namespace was created when permissions were granted. Set until that application's first
    deploy.
    """
    immutable: tuple[str, ...] = ()
    """The immutable fields that cause `refused`. Only a recreated object can have the manifest's values."""
    refused_until_changed: str = ""
    """A refusal that lasts until another object of the manifests is changed. A deploy makes that change first; a failover does
    not.
    """
    adoption: tuple[str, ...] | None = None
    """The fields that `--adopt` would change, with those that only kubectl or Helm has set; None if it would take nothing from these."""


@value_type
class OwnedObject:
    """One row of a cluster's ledger: an object that failover created or adopted, by its UID.

    `digest`: of what was applied last; `resource_version`: after that.
    """

    ref: ObjectRef
    uid: str
    application: ApplicationName
    digest: str
    resource_version: str = ""
    adopted: bool = False
    outcome: Progress | None = later(None)
    """How a Job has ended, if a run waited for that."""


@value_type
class ContainedObject:
    """An object that would be deleted along with its namespace or its CRD."""

    ref: ObjectRef
    uid: str
    finalizers: tuple[str, ...] = ()
    grace_s: int = 0
    """How long a pod that is being deleted may take to stop."""
    holds_data: bool = False


@value_type
class Listing:
    """The objects in a namespace or of a CRD, except those that Kubernetes creates by itself and failover's own RBAC objects."""

    objects: tuple[ContainedObject, ...] = ()
    unknown: tuple[str, ...] = ()
    """Why it may be incomplete, such as `failover may not list secrets`."""
    owners: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The UIDs of the owners of each object and of each owner, by UID. An owner that could not be read has no entry."""
    gone: frozenset[str] = frozenset()
    """The UIDs of owners that no longer exist."""


@value_type
class RemovalFacts:
    """The facts that decide whether managed objects may be deleted in one cluster."""

    contents: Mapping[ObjectRef, Listing] = field(default_factory=dict)
    """The contents of the namespaces and CRDs to be deleted."""
    claims: tuple[Listing, ...] = ()
    """The volume claims in the namespaces of the objects to be deleted."""
    heirs: Mapping[ObjectRef, ApplicationName] = field(default_factory=dict)
    """For each object that another application's manifests also list: that application, which can take the object over."""
    tenants: Mapping[ObjectRef, ApplicationName] = field(default_factory=dict)
    """For each Namespace or CRD in which another application's manifests have objects: that application."""
    unread: tuple[ApplicationName, ...] = ()
    """Other applications whose manifests cannot be read, and may name any object."""
    behind: tuple[tuple[ApplicationName, str], ...] = ()
    """For a prune: (application, explanation) for each object that has not rolled out in the deployed version."""
    unanswered: tuple[OwnedObject, ...] = ()
    """Objects to be deleted that may exist: their creation got no response, and has not been read back yet."""


@value_type
class ClusterObjects:
    """A snapshot of a cluster's objects, and the ledger of the managed objects there.

    `taken_mono`: None if the cluster could not be read; then `states` is empty.
    """

    cluster: ClusterName
    taken_mono: float | None
    states: tuple[ObjectState, ...] = ()
    owned: tuple[OwnedObject, ...] = ()
    removal: RemovalFacts = field(default_factory=RemovalFacts)
    obstacles: tuple[tuple[ObjectRef, str], ...] = ()
    """Why an object has no state, unless the cluster is simply unreachable."""


class ObjectSyncStatus(StrEnum):
    """How an object in a cluster compares with its manifest."""

    MISSING = "missing"
    SAME = "same"
    DIFFERS = "differs"
    CONFLICT = "conflict"
    """It differs, and a field belongs to another manager."""
    NOT_OURS = "not-ours"
    """An object of that name exists that failover neither created nor adopted."""
    EXTRA = "extra"
    """failover manages the object, but no manifest lists it."""
    FAILED = "failed"
    """A Job that failed, or whose outcome is unknown."""
    REFUSED = "refused"
    """The server would refuse it."""
    UNKNOWN = "unknown"
    """The cluster could not be read. According to the ledger, this version was applied there."""
    OWED = "owed"
    """The object could not be read or compared, and this version is still pending there."""


def cron_job_of(template: JobTemplate) -> ObjectRef:
    return ObjectRef(group="batch", kind="CronJob", namespace=template.namespace, name=template.name)
