"""Simulates the controllers, scheduler and kubelets of a lab cluster: creates pods for replicas, binds them to nodes with free
capacity, and marks them ready after a delay. It also runs Jobs, by the rules in `jobs.py`.
"""

import asyncio
from dataclasses import dataclass, field
from typing import Any

from failover.kube.workloads.argo_rollouts import workload_ref_of
from failover.lab.kubeapi.jobs import exit_code_of, has_ended, is_finished, job_status
from failover.lab.kubeapi.kinds import KINDS, Kind
from failover.lab.kubeapi.objects import Object, ObjectStore, timestamp
from failover.lab.kubeapi.pod_status import ended, new_pod, quota_failure, running, starting, unschedulable
from failover.lab.kubeapi.rollouts import next_step, rollout_status, status_counts
from failover.lab.kubeapi.server_side_apply import note_scale

DAEMONS = KINDS["apps", "daemonsets"]
JOBS = KINDS["batch", "jobs"]
WORKLOADS = (*(kind for kind in KINDS.values() if kind.scale), DAEMONS, JOBS)
DEPLOYMENTS = KINDS["apps", "deployments"]
PODS = KINDS["", "pods"]
NODES = KINDS["", "nodes"]
AUTOSCALERS = KINDS["autoscaling", "horizontalpodautoscalers"]
STEP_S = 0.05
RETRY_S = 0.5
"""How often replicas without a pod, and pods without a node, are tried again."""


def milli(quantity: str | int | None) -> int:
    """Parse a CPU quantity into millicores."""
    text = str(quantity or 0)
    return int(text[:-1]) if text.endswith("m") else int(float(text) * 1000)


def memory(quantity: str | int | None) -> int:
    """Parse a memory quantity into bytes."""
    text = str(quantity or 0)
    for suffix, factor in (("Ki", 1 << 10), ("Mi", 1 << 20), ("Gi", 1 << 30), ("Ti", 1 << 40)):
        if text.endswith(suffix):
            return int(float(text[:-2]) * factor)
    return int(float(text))


@dataclass(slots=True)
class FreeResources:
    """Free resources of one node."""

    cpu_m: int
    memory: int
    pods: int

    def fits(self, cpu_m: int, bytes_: int) -> bool:
        return self.pods >= 1 and self.cpu_m >= cpu_m and self.memory >= bytes_

    def take(self, cpu_m: int, bytes_: int, count: int = 1) -> None:
        self.cpu_m -= cpu_m * count
        self.memory -= bytes_ * count
        self.pods -= count


@dataclass(slots=True)
class Kubelets:
    """Reconciles every workload of a cluster.

    `ready_s`: seconds from scheduled to ready; `stop_s`: seconds that a pod takes to end. Faults: `never_ready`: images of new pods cannot be pulled;
    `quota_full`: no new pods are created.
    """

    store: ObjectStore
    ready_s: float = 1.0
    never_ready: bool = False
    quota_full: bool = False
    stop_s: float = 0.3
    _due: dict[tuple[str, str], float] = field(default_factory=dict)
    _unplaced: dict[tuple[str, str, str], float] = field(default_factory=dict)
    """Workloads with replicas that have no pod or no node, unfinished Jobs, and when to try them again."""
    _stopping: dict[tuple[str, str], float] = field(default_factory=dict)
    """Pods that are being stopped, and when they are gone."""
    _free: dict[str, FreeResources] = field(default_factory=dict)
    _dirty: set[tuple[str, str, str]] = field(default_factory=set)
    _owned: dict[tuple[str, str, str], dict[str, None]] = field(default_factory=dict)
    _kinds: dict[str, Kind] = field(default_factory=lambda: {kind.plural: kind for kind in WORKLOADS})
    """Workload kinds, including custom kinds with replicas. Those behave like Deployments, so a Rollout has no steps here."""
    _pod_count: int = 0
    _wake: asyncio.Event = field(default_factory=asyncio.Event)

    def start(self) -> None:
        """Begin to follow changes of the store."""
        self.store.on_change = self._on_change
        for kind in WORKLOADS:
            for item in self.store.select(kind, None):
                self._dirty.add((kind.plural, item["metadata"]["namespace"], item["metadata"]["name"]))
        self.recount_free()
        self._wake.set()

    def skip_startup(self) -> None:
        """Make the pods of all present workloads ready at once. Call it after `start`."""
        now = asyncio.get_running_loop().time()
        for key in sorted(self._dirty):
            self._reconcile(*key, now=now)
        self._mark_due_pods_ready(now + self.ready_s)

    def recount_free(self) -> None:
        """Compute the free resources of every node from scratch."""
        self._free = {}
        for node in self.store.select(NODES, None):
            allocatable = node.get("status", {}).get("allocatable", {})
            self._free[node["metadata"]["name"]] = FreeResources(
                milli(allocatable.get("cpu")),
                memory(allocatable.get("memory")),
                int(allocatable.get("pods", 110)),
            )
        for pod in self.store.select(PODS, None):
            capacity = self._free.get(pod.get("spec", {}).get("nodeName", ""))
            if capacity is not None and not has_ended(pod):
                cpu_m, bytes_ = requests_of(pod["spec"])
                capacity.take(cpu_m, bytes_)

    async def run(self) -> None:
        """Reconcile changed workloads and mark pods as ready, until cancelled."""
        loop = asyncio.get_running_loop()
        while True:
            timeout = STEP_S if self._due or self._unplaced or self._stopping else None
            try:
                async with asyncio.timeout(timeout):
                    await self._wake.wait()
            except TimeoutError:
                pass
            self._wake.clear()
            self._dirty |= {key for key, at in self._unplaced.items() if at <= loop.time()}
            for key in sorted(self._dirty):
                self._reconcile(*key, now=loop.time())
            self._dirty.clear()
            self._mark_due_pods_ready(loop.time())
            self._remove_stopped_pods(loop.time())
            await asyncio.sleep(0.005)

    def _on_change(self, change: Any) -> None:
        metadata = change.object["metadata"]
        if change.kind.scale or change.kind in (DAEMONS, JOBS):
            self._kinds[change.kind.plural] = change.kind
            self._dirty.add((change.kind.plural, metadata["namespace"], metadata["name"]))
            if change.kind is DEPLOYMENTS and (rollouts := self._kinds.get("rollouts")):
                for item in self.store.select(rollouts, metadata["namespace"]):  # it may hold their template
                    self._dirty.add((rollouts.plural, metadata["namespace"], item["metadata"]["name"]))
            self._wake.set()
        elif change.kind is AUTOSCALERS and change.type != "DELETED":
            self._autoscale(change.object)
        elif change.kind is NODES:
            self.recount_free()
            for kind in WORKLOADS:
                for item in self.store.select(kind, None):
                    self._dirty.add((kind.plural, item["metadata"]["namespace"], item["metadata"]["name"]))
            self._wake.set()

    def _autoscale(self, autoscaler: Object) -> None:
        """Keep a workload between the limits of its autoscaler, unless it has 0 replicas. Load is not simulated."""
        spec = autoscaler["spec"]
        target = spec.get("scaleTargetRef", {})
        kind = next((kind for kind in self._kinds.values() if kind.kind == target.get("kind")), None)
        if kind is None:
            return
        item = self.store.peek(kind, autoscaler["metadata"]["namespace"], target.get("name", ""))
        if item is None:
            return
        current = item["spec"].get("replicas", 1)
        wanted = max(spec.get("minReplicas", 1), min(current, spec["maxReplicas"]))
        if current and wanted != current:
            after = {**item, "spec": {**item["spec"], "replicas": wanted}}
            self.store.replace(kind, note_scale(item, after, "kube-controller-manager", "replicas"))

    def _reconcile(self, plural: str, namespace: str, name: str, *, now: float) -> None:
        kind = self._kinds[plural]
        for autoscaler in list(self.store.select(AUTOSCALERS, namespace)):
            target = autoscaler["spec"].get("scaleTargetRef", {})
            if (target.get("kind"), target.get("name")) == (kind.kind, name):
                self._autoscale(autoscaler)
        item = self.store.peek(kind, namespace, name)
        pods = self._pods_of(kind, namespace, name)
        if item is None:
            self._unplaced.pop((plural, namespace, name), None)
            for pod in pods:
                self._stop_pod(pod, now)
            return
        if kind is JOBS:
            self._run_job(item, now)
            return
        wanted = self._desired_pods(kind, item)
        template = item["spec"].get("template", {}).get("spec", {})
        cpu_m, bytes_ = requests_of(template)
        step = next_step(kind, item, pods, wanted)
        for surplus in step.stop:
            self._stop_pod(surplus, now)
        for _ in range(0 if self.quota_full else step.create):
            self._pod_count += 1
            self._create_pod(kind, item, f"{name}-{self._pod_count:06d}")
        pods = self._pods_of(kind, namespace, name)
        for pod in pods:
            if not pod["spec"].get("nodeName"):
                here = {one["spec"].get("nodeName") for one in self._pods_of(kind, namespace, name)}
                self._schedule(pod, cpu_m, bytes_, now, without=here if kind is DAEMONS else set())
        pods = self._pods_of(kind, namespace, name)
        self._unplaced.pop((plural, namespace, name), None)
        if len(pods) < wanted or not all(pod["spec"].get("nodeName") for pod in pods):
            self._unplaced[plural, namespace, name] = now + RETRY_S
        self._update_status(kind, namespace, name)

    def _run_job(self, job: Object, now: float) -> None:
        """Take a Job and its pod one step further."""
        namespace, name = job["metadata"]["namespace"], job["metadata"]["name"]
        self._unplaced.pop((JOBS.plural, namespace, name), None)
        if is_finished(job) or job["spec"].get("suspend"):
            return
        self._unplaced[JOBS.plural, namespace, name] = now + STEP_S
        pods = self._pods_of(JOBS, namespace, name)
        status = job_status(job, pods, len(self._pods_of(JOBS, namespace, name, stopping=True)))
        is_ending = "conditions" in status
        pod = next((pod for pod in pods if not has_ended(pod)), None)
        if pod is None:
            if not (is_ending or self.quota_full):
                self._pod_count += 1
                self._create_pod(JOBS, job, f"{name}-{self._pod_count:06d}")
        elif is_ending:
            self._stop_pod(pod, now)
        elif not pod["spec"].get("nodeName"):
            self._schedule(pod, *requests_of(pod["spec"]), now, without=set())
        elif pod["status"]["phase"] == "Running" and (exit_code := exit_code_of(pod)) is not None:
            self.store.replace(PODS, {**pod, "status": ended(pod, exit_code)})
            self.recount_free()
        self.store.replace(JOBS, {**job, "status": status})

    def _desired_pods(self, kind: Kind, item: Object) -> int:
        """How many pods the workload should have: a DaemonSet has one on each node."""
        return len(self._free) if kind is DAEMONS else int(item["spec"].get(kind.replicas_field, 1))

    def _schedule(self, pod: Object, cpu_m: int, bytes_: int, now: float, *, without: set[str]) -> None:
        """Bind a pod to the fitting node with the most free pod slots, or mark the pod unschedulable. `without`: excluded nodes."""
        node = next(
            (
                name
                for name, capacity in sorted(self._free.items(), key=lambda pair: -pair[1].pods)
                if name not in without and capacity.fits(cpu_m, bytes_)
            ),
            "",
        )
        if not node:
            if not pod["status"]["conditions"]:
                self.store.replace(PODS, {**pod, "status": unschedulable(len(self._free))})
            return
        self._free[node].take(cpu_m, bytes_)
        metadata = pod["metadata"]
        self._due[metadata["namespace"], metadata["name"]] = now + self.ready_s
        self.store.replace(PODS, {**pod, "spec": {**pod["spec"], "nodeName": node}, "status": starting(pod)})

    def _pods_of(self, kind: Kind, namespace: str, name: str, *, stopping: bool = False) -> list[Object]:
        """The workload's pods, either those that are being stopped or the others."""
        names = self._owned.get((kind.plural, namespace, name), {})
        found = [self.store.peek(PODS, namespace, item) for item in names]
        return [pod for pod in found if pod and stopping == ("deletionTimestamp" in pod["metadata"])]

    def _create_pod(self, kind: Kind, owner: Object, name: str) -> Object:
        metadata = owner["metadata"]
        self._owned.setdefault((kind.plural, metadata["namespace"], metadata["name"]), {})[name] = None
        return self.store.create(PODS, metadata["namespace"], new_pod(kind, owner, name))

    def _stop_pod(self, pod: Object, now: float) -> None:
        """Begin to stop a pod. It holds its resources until it is gone; a pod without a node goes at once."""
        metadata = pod["metadata"]
        key = (metadata["namespace"], metadata["name"])
        self._due.pop(key, None)
        self._stopping[key] = now + self.stop_s if pod["spec"].get("nodeName") else now
        self.store.replace(PODS, {**pod, "metadata": {**metadata, "deletionTimestamp": timestamp()}})

    def _remove_stopped_pods(self, now: float) -> None:
        owners = set()
        for (namespace, name), due in list(self._stopping.items()):
            if due > now:
                continue
            del self._stopping[namespace, name]
            pod = self.store.peek(PODS, namespace, name)
            if pod is None:
                continue
            capacity = self._free.get(pod["spec"].get("nodeName", ""))
            if capacity is not None and not has_ended(pod):
                capacity.take(*requests_of(pod["spec"]), -1)
            plural, owner = pod["metadata"]["labels"]["lab/owner"].split(".", 1)
            self._owned.get((plural, namespace, owner), {}).pop(name, None)
            self.store.delete(PODS, namespace, name)
            owners.add((plural, namespace, owner))
        for plural, namespace, owner in sorted(owners):
            self._update_status(self._kinds[plural], namespace, owner)

    def _mark_due_pods_ready(self, now: float) -> None:
        owners = set()
        for (namespace, name), due in list(self._due.items()):
            if due <= now:
                pod = self.store.peek(PODS, namespace, name)
                if self.never_ready and pod is not None:
                    trouble = starting(pod, "ImagePullBackOff", "Back-off pulling image")
                    self.store.replace(
                        PODS, {**pod, "status": trouble}
                    )  # writes nothing if it says so already
                    continue
                del self._due[namespace, name]
                if pod is None:
                    continue
                self.store.replace(PODS, {**pod, "status": running(pod)})
                plural, owner = pod["metadata"]["labels"]["lab/owner"].split(".", 1)
                owners.add((plural, namespace, owner))
        for plural, namespace, owner in sorted(owners):
            self._update_status(self._kinds[plural], namespace, owner)

    def _update_status(self, kind: Kind, namespace: str, name: str) -> None:
        item = self.store.peek(kind, namespace, name)
        if item is None or kind is JOBS:
            return
        pods = self._pods_of(kind, namespace, name)
        stopping = len(self._pods_of(kind, namespace, name, stopping=True))
        counts = status_counts(kind, item, pods, len(self._free))
        if kind.kind == "StatefulSet":
            counts["replicas"] += stopping
        status: Object = {
            key: count for key, count in counts.items() if count
        }  # a real server leaves out zeros
        if kind.kind not in ("StatefulSet", "DaemonSet"):
            status["terminatingReplicas"] = stopping
        if kind.kind == "Rollout":
            status |= rollout_status(item, counts)
            if holder := self.store.peek(DEPLOYMENTS, namespace, (workload_ref_of(item) or ("", ""))[1]):
                status["workloadObservedGeneration"] = str(holder["metadata"]["generation"])
        if self.quota_full and len(pods) < self._desired_pods(kind, item):
            before = item.get("status", {}).get("conditions")
            status["conditions"] = before or [quota_failure(name, len(pods))]
        if item.get("status") != status:
            self.store.replace(kind, {**item, "status": status})


def requests_of(spec: Object) -> tuple[int, int]:
    """The requests of a pod spec, as (millicores, bytes)."""
    containers = spec.get("containers", [])
    found = [container.get("resources", {}).get("requests", {}) for container in containers]
    return sum(milli(item.get("cpu")) for item in found), sum(memory(item.get("memory")) for item in found)
