"""Reads all clusters and DNS zones regularly, and keeps the latest state. A cluster's nodes and workloads are its *inventory*.

Each has its own task, so that none waits for another. A failed read keeps the last inventory, with its age (invariant I1).
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import nullcontext, suppress
from datetime import datetime
from functools import partial

from failover.controller.ports import Ports
from failover.controller.state.cron_jobs import with_cron_jobs
from failover.controller.state.fallbacks import Fallbacks
from failover.controller.state.former_clusters import FormerClusters
from failover.controller.state.own_writes import OwnWrites
from failover.controller.state.selection import read_listings
from failover.controller.state.served_zones import ServedZones
from failover.controller.state.withheld import WithheldRecords
from failover.controller.state.workload_lists import WorkloadLists
from failover.controller.state.zone_health import ZoneHealth
from failover.dnszones.rate_budget import urgently
from failover.dnszones.uncached import uncached
from failover.model.cron_jobs import CronJobState
from failover.model.dns_names import absolute_name
from failover.model.errors import LocalFault, Rejected, TargetError, Throttled
from failover.model.ids import ApplicationName, ClusterName, Subject, ZoneName
from failover.model.inventory import ClusterInventory, WorkloadState
from failover.model.objects import ObjectRef
from failover.model.observation import ProbeKind, ProbeResult
from failover.model.policy import Application, FenceMode, Policy, WorkloadRef
from failover.model.ports import Followable, InventoryFreshness
from failover.model.reasons import if_rebuilt
from failover.model.rechecks import WatchSign
from failover.model.records import OwnedName, ServerAnswer, ZoneState
from failover.model.served_records import with_possible_ipv6
from failover.model.values import replace, value_type
from failover.policy.selection import FleetListings
from failover.probes.cluster_state import nodes_result, read_error_result, workloads_result
from failover.supervision import start_task

FENCE_EVERY_S = 60.0
SILENT_AFTER_S, SILENT_FOR_S = 2.0, 30.0
"""A cluster is silent if a read failed after `SILENT_AFTER_S`. Commands then skip it for `SILENT_FOR_S`."""
ZONE_RETRY_S, ZONE_RETRIES = 5.0, 24
"""A zone that has just become unreadable is read more often, so that its page does not outlast a short failure."""
ZONE_QUIET_S = 2.0
"""A zone is read again this long after our last change there, so that the read does not compete with a run's changes."""
NEVER = float("-inf")
NEEDS_A_PERSON = (LocalFault, Rejected)
"""Errors that do not end by themselves."""
PROOF_S = 6.0
"""How much longer than an interval a watch may take to prove an inventory current."""
READS_PER_REGION = 4
"""Concurrent inventory reads per region. Limits memory use in large fleets, and the wait for a region that is down.

First reads have a separate limit of the same size.
"""


def workloads_at(policy: Policy, cluster: ClusterName) -> tuple[WorkloadRef, ...]:
    """The workloads that the policy places in a cluster, in policy order."""
    refs = (ref for application in policy.applications for ref in application.workloads_at(cluster))
    return tuple(dict.fromkeys(refs))


def entries_at(policy: Policy, cluster: ClusterName) -> tuple[WorkloadRef, ...]:
    """Those workloads, and a nameless one for each selector: what failover needs permissions for."""
    return tuple(dict.fromkeys(ref for one in policy.applications for ref in one.entries_at(cluster)))


def workloads_signal(refs: Sequence[WorkloadRef], seen: ClusterInventory) -> ProbeResult:
    """Returns the health of an application's workloads as a probe result, or the error if one of them is unreadable."""
    for ref in refs if seen.unread else ():
        if why := seen.why_unread(ref):
            return read_error_result(LocalFault(f"the state of {ref} is unknown: {why}"))
    return workloads_result(refs, seen)


@value_type
class ObjectTrouble:
    """Why an application's objects could not be read in a cluster. `right`: the missing permission, if that is the cause."""

    sentence: str
    right: str
    at_mono: float


@value_type
class WorkloadSignal:
    """The latest health of a cluster's nodes, or of an application's workloads there, as the API server reports it."""

    probe: ProbeKind
    result: ProbeResult
    at_mono: float


class ObservedFleet:
    """The latest inventory of every cluster and state of every zone."""

    def __init__(self, ports: Ports) -> None:
        self._ports = ports
        self.inventories: dict[ClusterName, ClusterInventory] = {}
        self.read_at: dict[ClusterName, float] = {}
        """When this process began its latest complete read of each cluster (monotonic seconds)."""
        self.zones: dict[ZoneName, ZoneState] = {}
        self.served = ServedZones()
        self._folded: dict[ClusterName, tuple[ClusterInventory, ClusterInventory]] = {}
        """By cluster: the inventory updated with newer workload states, and the original that its node counts come from."""
        self.inventory_errors: dict[ClusterName, str] = {}
        self._silent_at: dict[ClusterName, float] = {}
        """When the latest read of a cluster ended without any answer (monotonic seconds)."""
        self.zone_reading_s: dict[ZoneName, float] = {}
        """How long the last successful read of each zone took."""
        self.zone_errors: dict[ZoneName, str] = {}
        self.refused_clusters: set[ClusterName] = set()
        """Clusters whose last read error needs a person: credentials, permissions, a certificate or a file."""
        self.throttling: set[ClusterName] = set()
        """Clusters whose latest read was answered with 429."""
        self.unfenced: set[ClusterName] = set()
        """Clusters with `fence: policy` that would not refuse a controller which no longer leads."""
        self.refused_zones: set[ZoneName] = set()
        """Like `refused_clusters`, for zones."""
        self.workload_signals: dict[Subject, WorkloadSignal] = {}
        self.object_troubles: dict[tuple[ClusterName, ApplicationName], ObjectTrouble] = {}
        """Where the latest read of an application's objects failed."""
        self._changed_at: dict[ZoneName, float] = {}
        self.zone_health = ZoneHealth(ports)
        self.fallbacks = Fallbacks(ports)
        self.withheld = WithheldRecords(ports)
        self.workload_lists = WorkloadLists(ports, self.reads, lambda: self.inventories)
        self.own_writes = OwnWrites()
        self.identities: dict[ClusterName, str] = {}
        """The identity of each cluster: the UID of its kube-system namespace when it was first read. Saved."""
        self.identity_mismatches: dict[ClusterName, str] = {}
        """Clusters whose kubeconfig now reaches another cluster, with its UID. Their data is ignored, and nothing is changed there."""
        self.on_inventory: Callable[[Policy], None] = lambda policy: None
        self.selected_with: Callable[[FleetListings], Policy | None] = lambda listings: None
        """Returns the policy as it would be with these newer listings."""
        self.select: Callable[[], Policy | None] = lambda: None
        """Resolves the active policy's selectors by the inventories, and returns that policy."""
        self.on_identity_mismatch: Callable[[ClusterName, str], None] = lambda cluster, sentence: None
        self.on_records: Callable[[], None] = lambda: None
        """Completes the active policy with `served`. Called before `on_zone`."""
        self.on_zone: Callable[[], None] = lambda: None
        self.on_server: Callable[[ZoneName, ServerAnswer], None] = lambda zone, answer: None
        self.owned_names: Callable[[], Iterable[OwnedName]] = frozenset
        self.former = FormerClusters()
        self.once_cron_jobs: Callable[[ClusterName], Iterable[ObjectRef]] = lambda cluster: ()
        self.on_lost_changes: Callable[[str], None] = lambda sentence: None
        self.on_sign: Callable[[ClusterName, WatchSign], None] = lambda cluster, sign: None
        self.on_defect: Callable[[Exception], None] = lambda error: None
        self.after_refresh: Callable[[Policy, Sequence[ClusterName]], Awaitable[None]] | None = None
        """Gets the clusters that `refresh_all` has asked, before that returns."""
        self._single: dict[ClusterName, tuple[ClusterInventory, frozenset[WorkloadRef]]] = {}
        """By cluster: workloads that mount a volume which only one node may write, and the inventory that told it."""
        self._gates: dict[tuple[str, bool], asyncio.Semaphore] = {}
        self._asked_fence: dict[ClusterName, float] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}

    def start(self, policy: Policy) -> None:
        """Start to read everything at the policy's pace, or start again after a policy change."""
        self.stop()
        self.inventories = {
            name: seen for name, seen in self.inventories.items() if name in self._ports.clusters
        }
        self.read_at = {name: at for name, at in self.read_at.items() if name in self._ports.clusters}
        closed = {
            entry.name: self._ports.closed.get(
                entry.name, "the controller could not set up a connection to this cluster"
            )
            for entry in policy.fleet.clusters
            if entry.name not in self._ports.clusters
        }
        failed = {
            name: error for name, error in self.inventory_errors.items() if name in self._ports.clusters
        }
        self.inventory_errors = failed | closed
        self.refused_clusters = {name for name in self.refused_clusters if name in failed} | set(closed)
        for name in (one for one in self._ports.clusters if one in policy.fleet.region_of):
            self._tasks[f"cluster/{name}"] = start_task(
                partial(self._watch_cluster, policy, name, self._follow(policy, name)),
                self.on_defect,
                restart=True,
            )
            self._tasks[f"workloads/{name}"] = start_task(
                partial(self.workload_lists.watch, policy, name), self.on_defect, restart=True
            )
        for zone in self._ports.zones:
            self._tasks[f"zone/{zone}"] = start_task(
                partial(self._watch_zone, policy, zone), self.on_defect, restart=True
            )
            sample = partial(self.withheld.watch, zone, self.zones, policy.fleet.timing.inventory_interval_s)
            self._tasks[f"answers/{zone}"] = start_task(sample, self.on_defect, restart=True)

    def stop(self) -> None:
        for task in self._tasks.values():
            task.cancel()
        self._tasks.clear()

    def _follow(self, policy: Policy, name: ClusterName) -> InventoryFreshness | None:
        """Starts watching the cluster. Returns None if its inventory must be polled instead."""
        cluster, timing = self._ports.clusters[name], policy.fleet.timing
        if (
            not isinstance(cluster, Followable)
            or timing.inventory_max_age_s - timing.inventory_interval_s < PROOF_S
        ):
            return None
        return cluster.follow(
            workloads_at(policy, name),
            timing.inventory_interval_s,
            self.on_lost_changes,
            self.on_defect,
            partial(self.on_sign, name),
        )

    async def _watch_cluster(
        self, policy: Policy, name: ClusterName, proofs: InventoryFreshness | None
    ) -> None:
        interval = policy.fleet.timing.inventory_interval_s
        # Spread the first readings of a large fleet: a hundred lists of pods at once would fill the memory.
        spread = min(interval, max(min(1.0, interval / 5), 0.05 * len(self._ports.clusters)))
        await self._ports.clock.sleep(self._ports.random.uniform(0, spread))
        while True:
            # First lists queue in the adapter, in another order. A second queue would hold back the clusters whose list is complete.
            queued = proofs is not None and name not in self.read_at
            async with nullcontext() if queued else self._read_semaphore(policy, name):
                seen = await self.read_cluster(policy, name, anew=proofs is None)
            if seen is not None and policy.fleet.cluster(name).fence is FenceMode.POLICY:
                await self._check_fence(name, seen)
            if seen is not None and proofs is not None:
                await proofs.wait_for_proof(seen.taken_mono)
            else:
                await self._ports.clock.sleep(interval * self._ports.random.uniform(0.9, 1.1))

    async def _check_fence(self, name: ClusterName, seen: ClusterInventory) -> None:
        """Ask now and then whether the cluster would refuse a stale controller."""
        now, ref = self._ports.clock.now().mono, next((one.ref for one in seen.workloads if one.exists), None)
        if ref is None or now - self._asked_fence.get(name, NEVER) < FENCE_EVERY_S:
            return
        self._asked_fence[name] = now
        holds = await self._ports.clusters[name].fence_holds(ref)
        if holds is not None:
            (self.unfenced.discard if holds else self.unfenced.add)(name)

    def _read_semaphore(self, policy: Policy, name: ClusterName) -> asyncio.Semaphore:
        key = (policy.fleet.region_of.get(name, ""), name in self.read_at)
        return self._gates.setdefault(key, asyncio.Semaphore(READS_PER_REGION))

    async def read_cluster(
        self, policy: Policy, name: ClusterName, *, anew: bool = True
    ) -> ClusterInventory | None:
        """Read a whole inventory; None if that fails (see `inventory_errors`). `anew`: it is no older than this call."""
        cluster = self._ports.clusters.get(name)
        if cluster is None:
            self.inventory_errors[name] = self._ports.closed.get(
                name, "the controller could not set up a connection to this cluster"
            )
            self.refused_clusters.add(name)
            return None
        began = self._ports.clock.now().mono
        try:
            if listings := await read_listings(policy, cluster, self.inventories.get(name)):
                policy = self.selected_with({name: listings}) or policy
            seen = await cluster.inventory(workloads_at(policy, name), not_before=began if anew else NEVER)
            seen = replace(seen, listings=listings) if listings else seen
            if self.identities.get(name) == seen.uid:  # a rebuilt cluster counts its versions anew
                self.own_writes.require_seen(name, seen.workloads, seen.taken_mono)
            seen = await with_cron_jobs(cluster, seen, self.once_cron_jobs(name))
        except TargetError as error:
            ended = self._ports.clock.now().mono
            if ended - began >= SILENT_AFTER_S:
                self._silent_at[name] = ended
            self.inventory_errors[name] = str(error)
            _add_or_discard(self.refused_clusters, name, isinstance(error, NEEDS_A_PERSON))
            _add_or_discard(self.throttling, name, isinstance(error, Throttled))
            self._note_workload_signals(policy, name, None, read_error_result(error))
            return None
        self.throttling.discard(name)
        if not self._is_known(name, seen):
            return None
        self.inventory_errors.pop(name, None)
        self._silent_at.pop(name, None)
        self.refused_clusters.discard(name)
        self._note_workload_signals(policy, name, seen, nodes_result(seen))
        self.former.note(policy, self.inventories.get(name), seen)
        self.inventories[name] = seen
        if changed := self.own_writes.made_during_read(name, seen.workloads, seen.taken_mono):
            self.note_workloads(name, changed)
        self.read_at[name] = seen.taken_mono
        self.on_inventory(self.select() or policy)
        await self.former.read(name, cluster, began)
        return seen

    def _is_known(self, name: ClusterName, seen: ClusterInventory) -> bool:
        """Whether this is the same cluster as before. The first inventory decides its identity."""
        known = self.identities.setdefault(name, seen.uid)
        if known == seen.uid:
            self.identity_mismatches.pop(name, None)
            return True
        sentence = (
            f"the kubeconfig of {name} now points to a different cluster (kube-system has UID "
            f"{seen.uid}, expected {known}): its data is ignored and nothing is changed there; {if_rebuilt(name)}"
        )
        self.inventory_errors[name] = sentence
        if self.identity_mismatches.get(name) != seen.uid:
            self.identity_mismatches[name] = seen.uid
            self.on_identity_mismatch(name, sentence)
        return False

    def accept_identity(self, name: ClusterName, uid: str) -> None:
        """A person confirms that the cluster with this UID is the right one."""
        self.identity_mismatches.pop(name, None)
        if self.identities.get(name) != uid:
            self.own_writes.forget(name)
        self.identities[name] = uid

    def highest_fence(self, owner: str = "") -> int:
        """The highest epoch of all fences that could be read; in zones only those of `owner`, if given."""
        fences = [seen.fence_epoch or 0 for seen in self.inventories.values()]
        fences += [
            int(fence.epoch)
            for zone in self.zones.values()
            for fence in zone.fences
            if not owner or fence.owner == owner
        ]
        return max(fences, default=0)

    def _note_workload_signals(
        self, policy: Policy, name: ClusterName, seen: ClusterInventory | None, result: ProbeResult
    ) -> None:
        now = self._ports.clock.now().mono
        self.workload_signals[Subject(cluster=name)] = WorkloadSignal(
            probe=ProbeKind.NODES, result=result, at_mono=now
        )
        for application in policy.applications:
            if name in application.clusters:
                refs = application.workloads_at(name)
                own = workloads_signal(refs, seen) if seen is not None else result
                subject = Subject(cluster=name, application=application.name)
                self.workload_signals[subject] = WorkloadSignal(
                    probe=ProbeKind.WORKLOADS, result=own, at_mono=now
                )

    async def _watch_zone(self, policy: Policy, name: ZoneName) -> None:
        interval, failures = policy.fleet.timing.inventory_interval_s, 0
        while True:
            failures = 0 if await self.read_zone(policy, name) else failures + 1
            names, _ = zone_names(self.served.complete(policy).publishers, name)
            for answer in await self.zone_health.ask_servers(name, self.zones.get(name)):
                self.on_server(name, answer)
            if (state := self.zones.get(name)) is not None:
                await self.fallbacks.watch(policy, state)
                await self.zone_health.test_refusal(name, names)
            await self.zone_health.ask_provider(name, names, self._changed_at.get(name, NEVER))
            pause_s = min(interval, ZONE_RETRY_S) if 0 < failures <= ZONE_RETRIES else interval
            await self._pause_watch(policy, name, pause_s * self._ports.random.uniform(0.9, 1.1))

    async def _pause_watch(self, policy: Policy, name: ZoneName, seconds: float) -> None:
        """Reads the zone once during the pause if we have changed it, so that status shows what clients get."""
        clock = self._ports.clock
        end = clock.now().mono + seconds
        while end - clock.now().mono > ZONE_QUIET_S:
            await clock.sleep(ZONE_QUIET_S)
            state, changed = self.zones.get(name), self._changed_at.get(name, NEVER)
            if state is not None and state.read_mono <= changed <= clock.now().mono - ZONE_QUIET_S:
                await self.read_zone(policy, name)
                break
        await clock.sleep(max(0.0, end - clock.now().mono))

    async def read_zone(self, policy: Policy, name: ZoneName) -> ZoneState | None:
        """Reads a zone's record sets that the policy names or failover manages. None on failure (see `zone_errors`)."""
        zone = self._ports.zones.get(name)
        if zone is None:
            self.zone_errors[name] = "the controller could not set up a connection to this zone"
            self.refused_zones.add(name)
            self.zones.pop(name, None)
            return None
        names, applications = zone_names(with_possible_ipv6(policy).publishers, name)
        listed = {(absolute_name(one), kind) for one, kind in names}
        names += sorted({(one, kind) for at, _, one, kind in self.owned_names() if at == name} - listed)
        try:
            state = await zone.read(names, applications)
        except Exception as error:  # an unexpected error of one adapter must not stop the other zones
            sentence = str(error)
            if not isinstance(error, TargetError):
                sentence = f"unexpected error: {error!r}"
                if self.zone_errors.get(name) != sentence:  # report it once, not at every reading
                    self.on_defect(error)
            self.zone_errors[name] = sentence
            _add_or_discard(self.refused_zones, name, isinstance(error, NEEDS_A_PERSON))
            self.zones.pop(name, None)
            return None
        self.zone_reading_s[name] = self._ports.clock.now().mono - state.read_mono
        self.zone_errors.pop(name, None)
        self.refused_zones.discard(name)
        known = self.zones.get(name)
        if known is None or known.read_mono <= state.read_mono:  # two readings may end in the other order
            self.zones[name] = state
            self.served.note(state)
            self.on_records()
            self.on_zone()
        return state

    def zones_changed(self, names: Iterable[ZoneName]) -> None:
        """Records that an attempt to change these zones has just ended, successful or not."""
        self._changed_at |= dict.fromkeys(names, self._ports.clock.now().mono)

    def zone_changed_at(self, name: ZoneName) -> float:
        """When the last attempt to change the zone ended, in monotonic seconds."""
        return self._changed_at.get(name, NEVER)

    def zones_since_changes(self) -> dict[ZoneName, ZoneState]:
        """Returns the zones whose latest read began after the latest change there. An older read would not show the change."""
        changed = self._changed_at
        return {
            name: state for name, state in self.zones.items() if state.read_mono > changed.get(name, NEVER)
        }

    def reads(self, cluster: ClusterName) -> bool:
        """Whether the latest read of a cluster succeeded."""
        return cluster in self.read_at and cluster not in self.inventory_errors

    def unread(self, cluster: ClusterName, refs: Iterable[WorkloadRef]) -> dict[WorkloadRef, str]:
        """Those of these workloads that the latest inventory could not read, each with the cause."""
        seen = self.inventories.get(cluster)
        if seen is None or not seen.unread:
            return {}
        return {ref: why for ref in refs if (why := seen.why_unread(ref))}

    def ready_at(self, cluster: ClusterName, workload: WorkloadRef) -> int | None:
        """Ready replicas in the latest inventory; None if there is none, or no such workload."""
        seen = self.inventories.get(cluster)
        state = seen.workload(workload) if seen is not None else None
        return state.ready if state is not None and state.exists else None

    def requested_replicas(self, cluster: ClusterName, workload: WorkloadRef) -> int | None:
        """Replicas that the workload asks for in the latest inventory; None if there is none, or no such workload."""
        seen = self.inventories.get(cluster)
        state = seen.workload(workload) if seen is not None else None
        return state.asked if state is not None and state.exists else None

    def single_by_volume(self) -> frozenset[WorkloadRef]:
        """Workloads that mount a volume which only one node may write, in any cluster."""
        for name, seen in self.inventories.items():
            if name not in self._single or self._single[name][0] is not seen:
                told = frozenset(state.ref for state in seen.workloads if state.single_writer)
                self._single[name] = (seen, told)
        return frozenset().union(*(self._single[name][1] for name in self.inventories))

    def deleting_claims(self) -> frozenset[tuple[ClusterName, WorkloadRef]]:
        """Where a scale-down would make Kubernetes delete volume claims."""
        return frozenset(
            (name, ref) for name, seen in self.inventories.items() for ref in seen.deleting_claims
        )

    def is_silent(self, cluster: ClusterName) -> bool:
        """Whether the cluster just failed to answer. Asking again would delay a person in an outage."""
        return self._ports.clock.now().mono - self._silent_at.get(cluster, NEVER) <= SILENT_FOR_S

    def may_answer(self, cluster: ClusterName) -> bool:
        """Whether the cluster is worth querying: it has the expected identity and is not silent."""
        return cluster not in self.identity_mismatches and not self.is_silent(cluster)

    async def refresh_all(self, policy: Policy) -> None:
        """Reads everything now, except clusters that have just failed to answer."""
        clusters = [name for name in self._ports.clusters if not self.is_silent(name)]
        with uncached():
            await self.refresh(policy, clusters, self._ports.zones)
        if self.after_refresh is not None:
            await self.after_refresh(policy, clusters)

    @property
    def first_readings(self) -> int:
        """The number of clusters whose first read has neither finished nor failed."""
        return sum(
            name not in self.read_at and name not in self.inventory_errors for name in self._ports.clusters
        )

    async def refresh(
        self, policy: Policy, clusters: Iterable[ClusterName], zones: Iterable[ZoneName]
    ) -> None:
        """Read these clusters and zones now, all at once. A workload that a selector finds in one is read in the others too."""
        clusters = list(clusters)
        with urgently():
            await asyncio.gather(
                *(self.read_cluster(policy, name) for name in clusters),
                *(self.read_zone(policy, name) for name in zones),
            )
            if clusters and (selected := self.select()) is not None:
                again = [name for name in clusters if self.reads(name) and self._omits_some(selected, name)]
                await asyncio.gather(*(self.read_cluster(selected, name) for name in again))

    def _omits_some(self, policy: Policy, name: ClusterName) -> bool:
        seen = self.inventories[name]
        return any(not (seen.workload(ref) or seen.why_unread(ref)) for ref in workloads_at(policy, name))

    async def catch_up(self, policy: Policy, changed: Mapping[str, float], within_s: float) -> None:
        """Read again the clusters that we changed after their last inventory: a plan needs their present state.

        `changed`: when we last changed each target (monotonic seconds). A cluster that does not answer in time keeps its
        inventory.
        """
        with suppress(TimeoutError):
            async with asyncio.timeout(within_s):
                await self.refresh(policy, self.behind(changed), ())

    def behind(self, changed: Mapping[str, float]) -> list[ClusterName]:
        """The clusters that were changed after their last inventory."""
        return [
            name for name, seen in self.inventories.items() if changed.get(name, NEVER) >= seen.taken_mono
        ]

    def cron_job(self, cluster: ClusterName, ref: ObjectRef) -> CronJobState | None:
        """Returns the CronJob's state as last read; None if it was never read."""
        seen = self.inventories.get(cluster)
        return seen.cron_job(ref) if seen is not None else None

    def note_cron_job(self, cluster: ClusterName, state: CronJobState) -> None:
        if (seen := self.inventories.get(cluster)) is not None and seen.cron_job(state.ref) != state:
            others = (one for one in seen.cron_jobs if one.ref != state.ref)
            self.inventories[cluster] = replace(seen, cron_jobs=(*others, state))

    def workload_since(self, cluster: ClusterName, ref: WorkloadRef, since: datetime) -> WorkloadState | None:
        """The workload's state, or None if its pods were last read before `since`."""
        seen = self.inventories.get(cluster)
        if seen is None or self._ports.clock.now().wall_of(seen.taken_mono) < since:
            return None
        return seen.workload(ref)

    def note_workloads(self, cluster: ClusterName, states: Sequence[WorkloadState]) -> None:
        """Update the inventory with newer states of some workloads."""
        seen = self.inventories.get(cluster)
        if seen is None:
            return
        folded, whole = self._folded.get(cluster, (None, seen))
        if folded is not seen:
            whole = seen
        newer = {state.ref: state for state in (*seen.workloads, *states)}
        self.inventories[cluster] = whole.with_newer(tuple(newer.values()))
        self._folded[cluster] = (self.inventories[cluster], whole)


def _add_or_discard[Name: str](marked: set[Name], name: Name, holds: bool) -> None:
    """Adds the name to the set if `holds`, else removes it."""
    (marked.add if holds else marked.discard)(name)


def zone_names(
    applications: Iterable[Application], zone: ZoneName
) -> tuple[list[tuple[str, str]], list[ApplicationName]]:
    """The (name, type) pairs that a zone publishes, and their applications."""
    pairs: dict[tuple[str, str], None] = {}
    owners: dict[ApplicationName, None] = {}
    for application in applications:
        for item in application.dns:
            if item.zone == zone:
                pairs[item.name, item.record_type.value] = None
                owners[application.name] = None
    return list(pairs), list(owners)
