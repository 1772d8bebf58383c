"""Summarizes the pods of each workload: where they run, how long they took to start, and why some are not ready.

`ReplicaReader` reduces each pod to a small `Replica` record for the controller's cache, and `PodSummaries` adds these up per
workload. Reasons for waiting are quoted from the scheduler, the kubelet or the API server.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from sys import intern
from typing import Any

from msgspec import Raw, Struct, json
from msgspec.structs import replace

from failover.kube.reading.shapes import (
    AdmittedSpec,
    ContainerStatus,
    OwnerReference,
    Pod,
    PodMetadata,
    PodStatus,
    PodVolume,
    StatusCondition,
)
from failover.kube.workloads.argo_rollouts import POD_HASH
from failover.model.inventory import VOLUMES_PENDING, WaitCause, WaitingReplicas
from failover.model.policy import WorkloadRef
from failover.model.text import one_line
from failover.model.time import Now
from failover.model.workload_kinds import ROLLOUT

STARTS_NORMALLY = frozenset({None, "", "ContainerCreating", "PodInitializing"})
"""The waiting reasons of a container that is starting normally."""

QUOTA = "exceeded quota"
"""In the message of the API server's quota check."""

MESSAGE_CHARS_MAX = 200

WaitGroup = tuple[WaitCause, str, float]

CLUSTER_CA = "kube-root-ca.crt"
"""The ConfigMap that Kubernetes creates in every namespace, and mounts into every pod."""

_NO_VOLUMES = Raw(b"null")
_VOLUMES = json.Decoder(list[PodVolume] | None)
_CONTAINERS = json.Decoder(list[ContainerStatus] | None)


@dataclass(frozen=True, slots=True)
class Template:
    """The labels and the spec of a pod after admission, without its node."""

    labels: Mapping[str, str]
    spec: AdmittedSpec


class Replica(Struct, frozen=True, gc=False):
    """The age, template and readiness of one pod of a workload.

    `template` is None while the pod terminates. `told` says that the pod's status could be parsed. `waits` is (cause, reason,
    message) for a pod that is not ready. `since` is when the pod began to wait or became ready, and `scheduled` when it got a
    node; both are Unix times, or None if unknown.
    """

    workload: WorkloadRef
    created: str = ""
    template: Template | None = None
    told: bool = False
    waits: tuple[WaitCause, str, str] | None = None
    since: float | None = None
    scheduled: float | None = None

    @property
    def is_ready(self) -> bool:
        return self.told and self.waits is None


class ReplicaReader:
    """Makes a Replica of each pod of some workloads. Equal templates are kept once."""

    def __init__(self, refs: Iterable[WorkloadRef]) -> None:
        self._refs = {ref: ref for ref in refs}
        self._namespaces = {ref.namespace for ref in self._refs}
        self._by_owner: dict[tuple[str, str, str, str], WorkloadRef | None] = {}
        """Cache of workloads by namespace, owner and template hash. Thousands of pods share a few owners."""
        self._templates: dict[bytes, Template] = {}

    def cover(self, refs: Iterable[WorkloadRef]) -> bool:
        return all(ref in self._refs for ref in refs)

    def of(self, pod: Pod) -> Replica | None:
        """The Replica for a pod; None if the pod belongs to none of the workloads."""
        metadata, spec, status = pod.metadata, pod.spec, pod.status
        if metadata is None or spec is None or status is None or not metadata.owner_references:
            return None
        if (
            metadata.namespace not in self._namespaces
            or (ref := self._owner(metadata, metadata.owner_references)) is None
        ):
            return None
        if metadata.deletion_timestamp:
            return Replica(ref)
        known = Replica(ref, intern(metadata.creation_timestamp or ""), self._template(metadata, spec))
        conditions = {one.type: one for one in status.conditions or ()}
        try:
            if (ready := conditions.get("Ready")) is not None and ready.status == "True":
                return replace(
                    known,
                    told=True,
                    since=_transition_time(ready),
                    scheduled=_transition_time(conditions.get("PodScheduled")),
                )
            cause, reason, message, since = _not_ready_cause(pod, status, conditions)
            return replace(known, told=True, waits=(cause, intern(reason), intern(message)), since=since)
        except ValueError, RecursionError:
            return known

    def _owner(self, metadata: PodMetadata, owners: list[OwnerReference]) -> WorkloadRef | None:
        labels = metadata.labels or {}
        template = labels.get(POD_HASH) or labels.get("pod-template-hash", "")
        key = (metadata.namespace, owners[0].kind, owners[0].name, template)
        if key not in self._by_owner or len(owners) > 1:
            named = _owners(metadata.namespace, owners, template, of_rollout=POD_HASH in labels)
            found = (self._refs.get(one) for one in named)
            self._by_owner[key] = next(filter(None, found), None)
        return self._by_owner[key]

    def _template(self, metadata: PodMetadata, spec: AdmittedSpec) -> Template:
        key = json.encode((metadata.labels, spec := replace(spec, node_name=None, volumes=_NO_VOLUMES)))
        if key not in self._templates:
            self._templates[key] = Template(metadata.labels or {}, _detached_copy(spec))
        return self._templates[key]


@dataclass(slots=True)
class PodsOfWorkload:
    """A summary of the pods of one workload.

    `waiting` maps (cause, reason, start time) to (pod count, message). `starts_s` holds each ready pod's startup time. `nodes`
    counts pods by node. `on_nodes` counts the pods that have a node, and `refused` those for which the scheduler finds none;
    both exclude terminating pods.
    """

    waiting: dict[WaitGroup, tuple[int, str]] = field(default_factory=dict)
    starts_s: list[float] = field(default_factory=list)
    newest: Replica | None = None
    nodes: Counter[str] = field(default_factory=Counter)
    on_nodes: int = 0
    refused: int = 0


class PodSummaries:
    """Sums up the pods of each workload at one moment. `replicas` holds pairs of node name and pod; the name is empty for an
    unscheduled pod.
    """

    def __init__(self, replicas: Iterable[tuple[str, Replica]], now: Now) -> None:
        self._now, self._wall = now, now.wall.timestamp()
        self._found: dict[WorkloadRef, PodsOfWorkload] = defaultdict(PodsOfWorkload)
        for node, replica in replicas:
            self._add(node, replica, self._found[replica.workload])

    def _add(self, node: str, replica: Replica, found: PodsOfWorkload) -> None:
        if node:
            found.nodes[node] += 1
        if replica.template is None:
            return
        found.on_nodes += bool(node)
        if replica.created > (found.newest.created if found.newest is not None else ""):
            found.newest = replica
        if replica.waits is not None:
            (cause, reason, message), since = replica.waits, self._to_monotonic(replica.since)
            found.refused += cause is WaitCause.NO_NODE
            count, told = found.waiting.get((cause, reason, since), (0, message))
            found.waiting[cause, reason, since] = (count + 1, told)
        elif replica.told:
            found.starts_s.append(self._to_monotonic(replica.since) - self._to_monotonic(replica.scheduled))

    def newest(self, ref: WorkloadRef) -> Template | None:
        """The labels and spec of the workload's newest pod; None without pods.

        A new replica will get the same additions from the cluster: service mesh sidecars, namespace defaults, runtime overhead,
        tolerations and selectors.
        """
        found = self._found.get(ref, PodsOfWorkload()).newest
        return found.template if found is not None else None

    def nodes(self, ref: WorkloadRef) -> Mapping[str, int]:
        """Its pods by node, those that terminate included."""
        return self._found.get(ref, PodsOfWorkload()).nodes

    def placed(self, ref: WorkloadRef) -> tuple[int, int]:
        """How many of its pods have a node, and for how many the scheduler finds none."""
        found = self._found.get(ref, PodsOfWorkload())
        return found.on_nodes, found.refused

    def waiting(self, ref: WorkloadRef) -> tuple[WaitingReplicas, ...]:
        """The workload's pods that are not ready, those that wait longest first."""
        groups = self._found.get(ref, PodsOfWorkload()).waiting
        return tuple(
            WaitingReplicas(replicas=count, cause=cause, since_mono=since, reason=reason, message=message)
            for (cause, reason, since), (count, message) in sorted(
                groups.items(), key=lambda item: (item[0][2], item[0])
            )
        )

    def refused(self, item: Mapping[str, Any], missing: int) -> tuple[WaitingReplicas, ...]:
        """Replicas of a workload whose pods the API server refuses to create. `missing`: wanted, and without a pod."""
        conditions = (item.get("status") or {}).get("conditions") or []
        failure = next((one for one in conditions if one.get("type") == "ReplicaFailure"), None)
        if failure is None or failure.get("status") != "True" or missing <= 0:
            return ()
        message = plain(failure.get("message"))
        return (
            WaitingReplicas(
                replicas=missing,
                cause=WaitCause.QUOTA if QUOTA in message else WaitCause.FAILING,
                since_mono=self._to_monotonic(_parse_time(failure.get("lastTransitionTime"))),
                reason=plain(failure.get("reason")),
                message=message,
            ),
        )

    def longest_start_s(self, ref: WorkloadRef, at_most_s: float) -> float | None:
        """The longest startup time among the workload's ready pods. Times above `at_most_s` are ignored: such pods lost and
        regained readiness later.
        """
        found = self._found.get(ref, PodsOfWorkload()).starts_s
        return max((start for start in found if start <= at_most_s), default=None)

    def _to_monotonic(self, moment: float | None) -> float:
        """Converts Unix time to monotonic seconds. None means now."""
        return self._now.mono - (0.0 if moment is None else max(0.0, self._wall - moment))


def _not_ready_cause(
    pod: Pod, status: PodStatus, conditions: Mapping[str, StatusCondition]
) -> tuple[WaitCause, str, str, float | None]:
    """(cause, reason, message, since when) of a pod that is not ready."""
    scheduled = conditions.get("PodScheduled")
    created = pod.metadata.creation_timestamp if pod.metadata is not None else None
    if pod.spec is None or not pod.spec.node_name:
        if scheduled is None:
            return WaitCause.STARTING, "", "", _parse_time(created)
        cause = WaitCause.NO_NODE if scheduled.status == "False" else WaitCause.STARTING
        return cause, plain(scheduled.reason), plain(scheduled.message), _transition_time(scheduled)
    last = conditions.get("Ready") or scheduled
    since = _transition_time(last) if last is not None else _parse_time(created)
    for reason, message in _container_failures(status):
        return WaitCause.FAILING, plain(reason), plain(message), since
    sandbox = conditions.get("PodReadyToStartContainers")
    unmounted = sandbox.status == "False" if sandbox is not None else status.phase == "Pending"
    if unmounted and (mounts := ", ".join(dict.fromkeys(required_mounts(pod.spec)))):
        return WaitCause.STARTING, VOLUMES_PENDING, plain(f"the pod must first mount {mounts}"), since
    return WaitCause.STARTING, "", "", since


def required_mounts(spec: AdmittedSpec) -> Iterator[str]:
    """The Secrets and ConfigMaps that the pod's volumes need. A pod's status does not say which of them is missing."""
    for volume in _VOLUMES.decode(spec.volumes) or ():
        for source in (volume.projected.sources or ()) if volume.projected else (volume,):
            for kind, one in (("Secret", source.secret), ("ConfigMap", source.config_map)):
                if one is not None and not one.optional and one.name != CLUSTER_CA:
                    yield f"{kind} {one.secret_name or one.name}"


def _transition_time(condition: StatusCondition | None) -> float | None:
    return _parse_time(condition.last_transition_time if condition is not None else None)


def _parse_time(text: str | None) -> float | None:
    """Parses a timestamp to Unix time; None if there is none. Raises ValueError."""
    return datetime.fromisoformat(text).timestamp() if text else None


def _detached_copy(spec: AdmittedSpec) -> AdmittedSpec:
    """A copy to keep: raw fields would hold their whole page in memory."""
    return replace(
        spec,
        node_selector=spec.node_selector.copy(),
        affinity=spec.affinity.copy(),
        tolerations=spec.tolerations.copy(),
    )


def _owners(
    namespace: str, owners: list[OwnerReference], template: str, *, of_rollout: bool
) -> Iterator[WorkloadRef]:
    """The object that made the pod, and the Deployment or Rollout behind it if that is a ReplicaSet."""
    for owner in owners:
        if not owner.controller:
            continue
        if owner.kind == "ReplicaSet" and template and owner.name.endswith(f"-{template}"):
            name = owner.name.removesuffix(f"-{template}")
            yield WorkloadRef(
                object_kind=ROLLOUT if of_rollout else "Deployment", namespace=namespace, name=name
            )
        yield WorkloadRef(object_kind=owner.kind, namespace=namespace, name=owner.name)


def _container_failures(status: PodStatus) -> Iterator[tuple[str, str]]:
    """(reason, message) of each container that cannot start, or has ended with an error and runs again."""
    for text in (status.init_container_statuses, status.container_statuses):
        for container in _CONTAINERS.decode(text) or ():
            state, last = container.state, container.last_state
            waiting = state.waiting if state is not None else None
            if waiting is not None and waiting.reason not in STARTS_NORMALLY:
                yield waiting.reason or "", waiting.message or ""
                continue
            ended = (state.terminated if state is not None else None) or (
                last.terminated if last is not None else None
            )
            if ended is not None and ended.exit_code and not container.ready:
                yield ended.reason or "Error", ended.message or f"exit code {ended.exit_code}"


def plain(text: object) -> str:
    """Reduces untrusted text to one short line without control characters, so that it is safe to print."""
    return one_line(" ".join(str(text or "").split()), MESSAGE_CHARS_MAX)
