"""Orders the changes to Kubernetes objects in one cluster, so that each object is applied after everything it may depend on.

Kinds are grouped into stages (`STAGES`) that run one after another: a Namespace, for example, comes before a Deployment. A hook
is a Helm hook, such as a migration Job. A webhook server is a workload that the API server calls, so it must run before its
webhook is registered. The order is expressed in each step's `needs`: the steps that must finish first.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import groupby

from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.objects import (
    GOVERNING_KINDS,
    REGISTRATION_KINDS,
    STAGES,
    JobScope,
    ObjectAction,
    ObjectRef,
    WantedObject,
    WebhookRole,
    object_of,
)
from failover.model.plan import ObjectRow
from failover.model.policy import WorkloadRef
from failover.model.steps import DryRunStep, ObjectStep, Phase, WaitObjectStep, WaitReadyStep
from failover.model.values import replace, value_type

PARALLEL_CHAINS = 32
"""The number of parallel chains in which one stage's objects are changed. This bounds each step's list of dependencies."""
DEFINITIONS = STAGES.index(("CustomResourceDefinition",))
GOVERNING = STAGES.index(GOVERNING_KINDS)
"""The last stage that comes before Helm's hooks."""
REGISTRATIONS = STAGES.index(REGISTRATION_KINDS)
WORKLOADS = REGISTRATIONS - 1

ChainStep = ObjectStep | WaitObjectStep | WaitReadyStep | DryRunStep
Needs = tuple[StepId, ...]


def object_step(
    application: ApplicationName,
    row: ObjectRow,
    wanted: WantedObject,
    *,
    uid: str = "",
    force: bool = False,
    reason: str,
) -> ObjectStep:
    """Create or change one object."""
    what = str(row.object).replace("/", ".")
    return ObjectStep(
        id=StepId(f"object:{application}:{row.cluster}:{what}:{wanted.digest[:10]}"),
        application=application,
        phase=Phase.CAPACITY,
        cluster=row.cluster,
        object=row.object,
        api_version=wanted.api_version,
        digest=wanted.digest,
        uid=uid,
        force=force,
        reason=reason,
    )


def wait_step(application: ApplicationName, cluster: ClusterName, ref: ObjectRef) -> WaitObjectStep:
    """Wait until a Job has succeeded, or a quota is enforced."""
    return WaitObjectStep(
        id=StepId(f"await:{application}:{cluster}:{str(ref).replace('/', '.')}"),
        application=application,
        phase=Phase.CAPACITY,
        cluster=cluster,
        object=ref,
        reason="the Job must succeed"
        if ref.is_job
        else "the quota must be in effect before the first pod starts",
    )


@value_type
class ObjectWork:
    """Holds the steps for one object in one cluster, before they are ordered.

    `wanted` is the object from the manifests, and `change` the step that applies it. `replaces` is the UID of an existing
    object to delete first. `wait` waits for an unchanged Job, or for the Job being replaced. `untried` means that the object's
    dry run is possible only after an earlier step.
    """

    wanted: WantedObject
    change: ObjectStep | None = None
    replaces: str = ""
    wait: WaitObjectStep | None = None
    untried: bool = False

    @property
    def replaces_workload(self) -> bool:
        """Whether it takes running pods away before new ones start."""
        ref = self.wanted.ref
        return bool(self.replaces) and (ref.stage == WORKLOADS or ref.workload is not None)


@value_type
class ClusterSteps:
    """Holds the ordered steps of one cluster, and the points in that order that the rest of the plan can wait for.

    `hooks` marks the end of the Helm hooks that precede the other objects. `lead` holds all steps up to that point, if other
    clusters wait for them. Webhook servers may start after `early`, and the step `served` waits until they are ready. Other
    workloads may start after `workloads`. `objects` marks the end of all objects except Jobs and hooks.
    """

    steps: tuple[ChainStep, ...] = ()
    hooks: Needs = ()
    lead: frozenset[StepId] = frozenset()
    early: Needs = ()
    served: StepId | None = None
    workloads: Needs = ()
    objects: Needs = ()

    @property
    def applies(self) -> tuple[ObjectStep, ...]:
        """The steps that create or change an object."""
        return tuple(
            one for one in self.steps if isinstance(one, ObjectStep) and one.action is ObjectAction.APPLY
        )

    @property
    def replaced(self) -> frozenset[ObjectRef]:
        """The objects that are deleted and created again, without Jobs."""
        return frozenset(
            one.object
            for one in self.steps
            if isinstance(one, ObjectStep) and one.action is ObjectAction.REPLACE and not one.object.is_job
        )

    @property
    def ends(self) -> Needs:
        """The steps that no other one of the cluster needs."""
        needed = {need for step in self.steps for need in step.needs}
        return tuple(step.id for step in self.steps if step.id not in needed)

    def before_replicas(self, workload: WorkloadRef, *, resident: bool = False) -> Needs:
        """Returns the steps that must finish before a workload can run. `resident` means that the workload is a webhook server or
        its helper.
        """
        target = object_of(workload)
        own = tuple(step.id for step in self.applies if step.object == target)
        # A ScaledObject is created paused, and the first replicas end that.
        scalers = tuple(
            step.id for step in self.applies if step.object.kind == "ScaledObject" and not resident
        )
        return (*(own or (self.early if resident and self.served else self.workloads)), *scalers)


def order_cluster_steps(
    work: Sequence[ObjectWork],
    *,
    awaits_jobs: bool = True,
    after: Needs = (),
    served: WaitReadyStep | None = None,
) -> ClusterSteps:
    """Orders the steps of one cluster: namespaces, definitions and objects that govern pods, Helm's hooks that come before, the
    other objects stage by stage, and the remaining hooks. Each hook waits for the one before it; no object waits for a plain Job.

    `awaits_jobs`: False waits only for Jobs that other steps need. `after`: steps of other clusters that come first, apart from
    namespaces and definitions. `served`: the wait for the servers of webhooks; their registrations and other workloads follow it.
    """
    hooks = sorted((one for one in work if _is_hook(one)), key=_hook_order)
    order = _ObjectStepBuilder(
        left=sorted((one for one in work if not _is_hook(one)), key=lambda one: one.wanted.ref.rank),
        hooks=hooks,
    )
    order.take(lambda one: one.wanted.ref.stage <= DEFINITIONS)
    order.dry_run_remaining("first")
    order.needs = (*order.needs, *after)
    if order.take(lambda one: one.wanted.ref.stage == GOVERNING):
        order.dry_run_remaining("governed")
    early = [one for one in hooks if (hook := one.wanted.traits.hook) is not None and hook.before]
    for one in early:
        order.then(_chain(one, order.needs, awaited=True))
    lead, hooked = frozenset(step.id for step in order.steps), order.needs if early or after else ()
    late_services = any(one.replaces_workload for one in work)
    order.take(lambda one: one.wanted.ref.stage < WORKLOADS and not (late_services and _changes_service(one)))
    before_servers = order.register(served, awaits_jobs=awaits_jobs) if served is not None else order.needs
    workloads = order.needs
    order.take(lambda one: one.wanted.ref.stage == WORKLOADS)
    order.take(lambda one: not one.wanted.ref.is_job)
    objects = order.needs
    for one in order.left:
        order.steps += _chain(one, objects, awaited=awaits_jobs)
    for one in hooks[len(early) :]:
        order.then(_chain(one, order.needs, awaited=awaits_jobs or one is not hooks[-1]))
    return ClusterSteps(
        steps=tuple(order.steps),
        hooks=hooked,
        lead=lead if has_fleet_wide_hook(work) else frozenset(),
        early=before_servers,
        served=served.id if served is not None else None,
        workloads=workloads,
        objects=objects,
    )


@dataclass(slots=True, kw_only=True)
class _ObjectStepBuilder:
    """Builds the list of steps. `left`: the work not yet added. `needs`: the steps that the next step depends on."""

    left: list[ObjectWork]
    hooks: Sequence[ObjectWork]
    steps: list[ChainStep] = field(default_factory=list)
    needs: Needs = ()

    def then(self, links: Sequence[ChainStep]) -> None:
        self.steps += links
        self.needs = (links[-1].id,) if links else self.needs

    def _pick(self, chosen: Callable[[ObjectWork], bool]) -> list[ObjectWork]:
        picked = [one for one in self.left if chosen(one)]
        self.left = [one for one in self.left if not chosen(one)] if picked else self.left
        return picked

    def take(self, chosen: Callable[[ObjectWork], bool]) -> bool:
        """Appends the chosen work stage by stage. Returns whether there was any."""
        picked = self._pick(chosen)
        for _, stage in groupby(picked, key=lambda one: one.wanted.ref.stage):
            lanes: list[StepId] = []
            for number, one in enumerate(stage):
                links = _chain(
                    one,
                    self.needs if number < PARALLEL_CHAINS else (lanes[number - PARALLEL_CHAINS],),
                    awaited=True,
                )
                self.steps += links
                lanes.append(links[-1].id)
            self.needs = tuple(lanes[-PARALLEL_CHAINS:])
        return bool(picked)

    def dry_run_remaining(self, name: str) -> None:
        """Append a dry run of the remaining objects if the steps so far may have made one possible. A rejection stops all further
        changes.
        """
        rest = [one for one in (*self.left, *self.hooks) if one.change is not None]
        replaces = name == "first" and any(one.replaces and not one.wanted.ref.is_job for one in rest)
        if replaces or (self.steps and any(one.untried for one in rest)):
            assert rest[0].change is not None
            self._dry_run(
                rest[0].change,
                name,
                "if the dry run rejects any object, the rest of the version is not applied",
            )

    def _dry_run(self, beside: ObjectStep, name: str, reason: str, *, webhooks: bool = False) -> None:
        """Appends a dry run in the cluster of the step `beside`. With `webhooks`, the dry run waits for the webhooks to answer."""
        step = DryRunStep(
            id=StepId(f"try:{beside.application}:{beside.cluster}:{name}"),
            application=beside.application,
            phase=Phase.CAPACITY,
            cluster=beside.cluster,
            needs=self.needs,
            reason=reason,
            awaits_webhooks=webhooks,
        )
        self.then([step])

    def register(self, served: WaitReadyStep, *, awaits_jobs: bool) -> Needs:
        """Appends the servers of webhooks with their helpers, the wait for them, and their registrations. Returns the steps that
        the servers' replicas need.
        """
        before = self.needs
        for one in self._pick(lambda one: one.wanted.ref.is_job and _role(one) is WebhookRole.HELPER):
            self.steps += _chain(one, before, awaited=awaits_jobs)
        self.take(lambda one: _role(one) in (WebhookRole.SERVER, WebhookRole.HELPER))
        self.then([replace(served, needs=self.needs)])
        count = len(self.steps)
        self.take(lambda one: one.wanted.ref.stage == REGISTRATIONS)
        self.take(lambda one: _role(one) is WebhookRole.PATCHER)
        changes = (*self.steps[count:], *(one.change for one in self.left))
        if beside := next((one for one in changes if isinstance(one, ObjectStep)), None):
            self._dry_run(beside, "registered", "the webhooks must answer", webhooks=True)
        return before


def has_fleet_wide_hook(work: Iterable[ObjectWork]) -> bool:
    """Whether `work` has a once-per-fleet hook, such as a migration, that must precede the objects of all clusters."""
    return any(
        one.wanted.traits.job is JobScope.ONCE and (hook := one.wanted.traits.hook) and hook.before
        for one in work
    )


def _role(work: ObjectWork) -> WebhookRole | None:
    return work.wanted.traits.webhook


def _changes_service(work: ObjectWork) -> bool:
    """Whether `work` changes a Service. Services change after a replaced workload, so the old pods keep their clients if the
    deletion fails.
    """
    return (
        work.wanted.ref.kind == "Service"
        and work.change is not None
        and bool(work.change.uid or work.replaces)
    )


def _is_hook(work: ObjectWork) -> bool:
    return work.wanted.traits.hook is not None and work.wanted.ref.stage > DEFINITIONS


def _hook_order(work: ObjectWork) -> tuple[bool, int, int, str]:
    hook, ref = work.wanted.traits.hook, work.wanted.ref
    assert hook is not None
    return not hook.before, hook.weight, ref.stage, ref.name


def _chain(work: ObjectWork, needs: Needs, *, awaited: bool) -> list[ObjectStep | WaitObjectStep]:
    """The steps of one object, each after the one before."""
    change = work.change
    links: list[ObjectStep | WaitObjectStep] = []
    if work.wait is not None:
        links.append(
            replace(work.wait, id=StepId(f"{work.wait.id}:old")) if change is not None else work.wait
        )
    if change is not None:
        if work.replaces:
            name = StepId(change.id.replace("object:", "replace:", 1))
            links.append(
                replace(change, id=name, uid=work.replaces, force=False, action=ObjectAction.REPLACE)
            )
        links.append(change)
        if (awaited and change.object.is_job) or change.object.kind == "ResourceQuota":
            links.append(wait_step(change.application, change.cluster, change.object))
    return [
        replace(step, needs=(links[number - 1].id,) if number else needs) for number, step in enumerate(links)
    ]
