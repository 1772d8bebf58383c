"""The true state of a simulated fleet, which the controller can only infer from probes and API requests.

Injected faults change this state, and the checkers of the safety rules (`oracles`) compare the controller's actions with it.
The fleet runs the applications `shop` (main workload `WEB`) and `ledger` (`API`), and a single writer, `BOOKS`. In a gray
failure, a cluster fails for only some of its clients.
"""

import asyncio
import json
import random
from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from functools import cached_property
from typing import Any

from failover.controller.policies.stored_policy import REVISIONS_KEY
from failover.lab.fakes.store import StoreDisk
from failover.lab.virtual import VirtualClock
from failover.model.ids import ClusterName, Epoch, RegionName, Subject, VantageName
from failover.model.journal import IntentRecorded
from failover.model.observation import Outcome, ProbeDefinition, Signal
from failover.model.policy import WorkloadRef
from failover.model.records import RecordSet, RecordType

from . import trace
from .behaviour import HEALTH_PATH
from .controller_processes import SimProcess
from .databases.truth import database_of
from .fault_layers import AttributeOverrides, Layers
from .fleet import (
    API,
    AUTOSCALED,
    AUTOSCALER,
    BATCH,
    BOOKS,
    LARGE,
    MAIN_WORKLOADS,
    PARTS,
    REPLICAS,
    SLOW_PODS,
    STANDBY,
    TTL_S,
    WEB,
    WHOLE,
    WRITER_CLUSTERS,
    ZONE,
    Shape,
)
from .manifest_folder import ManifestFolder
from .policy_state import PolicyState
from .request_faults import BEHIND_INGRESS, LATE_FACTOR, RequestFault, RequestFaults
from .simulated_receivers import failing_receivers
from .simulated_targets import SimCluster, SimZone
from .team_steps import SimSteps
from .vantages import VantageState
from .volumes import SimVolumes

LATENCY_S = 0.02
"""Seconds that a probe takes on a path without faults."""
SLOW_START_S = 60.0


class TrueState(PolicyState):
    """The clusters, zones, store and policy of one simulated fleet. `shape` selects the kind of fleet.

    `paths` holds the active faults of network paths, and `dead` the clusters whose machines are down. `mono` is the simulated
    time in seconds. `dice_of_checks` is a separate random generator for application checks.
    """

    def __init__(self, seed: int, shape: Shape = WHOLE) -> None:
        self.random, self.dice_of_checks = random.Random(seed), random.Random(f"checks/{seed}")  # noqa: S311
        self.clock = VirtualClock()
        super().__init__(seed, shape, self.random)
        self.disk = StoreDisk()
        self.receivers = failing_receivers(seed, self.clock)
        self.backups: list[StoreDisk] = []
        self.paths = Layers()
        self.behaviour, self.requests = shape.behaviour, RequestFaults(seed)
        self.strains = {name: shape.behaviour.new_strain() for name in MAIN_WORKLOADS}
        self.dead = Layers()
        self.attribute_overrides = AttributeOverrides()
        self.watchers: list[Callable[[trace.Event], None]] = []
        self.observation_watchers: list[Callable[[trace.ObservationReceived], None]] = []
        self.lines: list[str] = []
        self.defects: list[str] = []
        self.durable_upto = 0
        self.durable_intents: set[str] = set()
        self.processes: list[SimProcess] = []
        self.journal_heads: dict[str, tuple[int, str]] = {}
        """By vantage: sequence number and hash of the latest journal entry that a controller reported to it."""
        self.background_tasks: list[asyncio.Future[Any]] = []
        self.clusters = {
            entry.name: SimCluster(
                entry.name, self.clock, nodes=3, ready_s=shape.behaviour.start_s, stop_s=8.0
            )
            for entry in self.policy.fleet.clusters
        }
        self.zones = {zone.name: SimZone(self, zone) for zone in self.policy.zones}
        self.vantages = {
            entry.name: VantageState(name=entry.name, region=entry.region)
            for entry in self.policy.fleet.vantages
        }
        self._region = self.policy.fleet.region_of
        self._clusters_of_region: dict[str, list[ClusterName]] = {}
        for entry in self.policy.fleet.clusters:
            self._clusters_of_region.setdefault(entry.region, []).append(entry.name)
        self._cluster_by_address = {entry.ipv4[0]: entry.name for entry in self.policy.fleet.clusters}
        self._was_serving: dict[tuple[ClusterName, str], bool] = {}
        self.recovered: list[tuple[str, str, float, float]] = []
        """Ended outages: cluster, application ("" for the whole cluster), time of recovery, duration in seconds."""
        self._down_since: dict[tuple[str, str], float] = {}
        self.deleted: set[tuple[str, WorkloadRef]] = set()
        """Workloads that a person deleted, by cluster. Their replicas are not part of demand."""
        self.without_pods_at: dict[tuple[str, WorkloadRef], float] = {}
        """When each deleted workload was last seen without a ready replica."""
        self.heartbeats_received: dict[tuple[str, str], deque[float]] = defaultdict(lambda: deque(maxlen=4))
        """By controller and cluster: times of the latest heartbeats received."""
        self.lost_runs: set[str] = set()
        """Runs that are missing, wholly or partly, since the store was restored from a backup. No controller knows what they
        moved.
        """
        self.thawed_at = float("-inf")
        """When a frozen controller process last continued."""
        self.folder = ManifestFolder(clusters=tuple(self.clusters), seed=seed) if shape.deploys else None
        """The manifests of `shop`; None in a fleet without deploys."""
        self.database = database_of(self.policy, self.clock, self.dead, self.clusters)
        self.steps = SimSteps(self.policy, self.clock, self.dead, self.clusters) if shape.steps else None
        self.volumes = (
            SimVolumes(self.policy, seed, self.clock, self.dead, self.clusters) if shape.volumes else None
        )
        is_in_one_region = shape.volumes or (self.database and self.database.beside)
        self.parts = PARTS if shape.parts else (WEB,) if is_in_one_region else ()
        """The workloads that a cluster needs to serve `shop`. Empty if `shop` is one workload in every cluster."""
        self._heartbeat_number, self.trait = 0, shape.trait
        self._create_workloads_and_records(shape, seed)

    def _create_workloads_and_records(self, shape: Shape, seed: int) -> None:
        for name, cluster in self.clusters.items():
            for ref in (API,) if shape.deploys else (WEB, API):
                workload = cluster.add(ref, self.initial_replicas(name, ref))
                workload.requests = LARGE if shape.short else workload.requests
            cluster.workloads[API].autoscaler = AUTOSCALER if shape.trait == AUTOSCALED else None
            cluster.ready_s = (
                max(SLOW_START_S, cluster.ready_s) if shape.trait == SLOW_PODS else cluster.ready_s
            )
            for ref in self.parts[1:]:
                cluster.add(ref, int(self._initially_runs_in(name, ref)))
            if shape.short:
                cluster.add(BATCH, 1).requests = LARGE
            if name in WRITER_CLUSTERS:
                cluster.add(BOOKS, 1 if name == WRITER_CLUSTERS[0] else 0, single_writer=True)
            for application in ("", "shop"):
                self._was_serving[name, application] = True
        addresses = {
            name: tuple(
                sorted(
                    value
                    for value, cluster in self._cluster_by_address.items()
                    if self._initially_runs_in(cluster, ref)
                )
            )
            for name, ref in MAIN_WORKLOADS.items()
        }
        self.zones[ZONE].set_records(
            *(
                RecordSet(name=item.name, record_type=RecordType.A, ttl=TTL_S, values=addresses[app.name])
                for app in self.policy.applications
                for item in app.dns
                if not item.steered
            ),
            RecordSet(name="mail.example.test.", record_type=RecordType.A, ttl=300, values=("203.0.113.9",)),
        )
        if self.steered is not None:
            self.zones[ZONE].set_routing(self.steered.name, self.steered.records)
        if self.database is not None:
            self.database.install(seed, self.zones)
        if self.volumes is not None:
            self.volumes.mount()

    def _initially_runs_in(self, cluster: str, ref: WorkloadRef) -> bool:
        steered = self.steered
        if (
            steered is not None
            and ref == MAIN_WORKLOADS[steered.application]
            and cluster not in steered.members
        ):
            return False
        if self.database is not None:
            return self.database.begins_in(cluster, ref)
        if self.volumes is not None:
            return ref != WEB or cluster == self.volumes.setup.first_holder
        return cluster != STANDBY or ref not in self.parts

    def initial_replicas(self, cluster: str, ref: WorkloadRef) -> int:
        """The replicas of a workload in a cluster before anything breaks."""
        if ref == WEB and self.volumes is not None:
            return int(cluster == self.volumes.setup.first_holder)
        if ref == BOOKS:
            return int(cluster == WRITER_CLUSTERS[0])
        return (REPLICAS if ref in (WEB, API) else 1) * self._initially_runs_in(cluster, ref)

    def is_autoscaled(self, ref: WorkloadRef) -> bool:
        return ref == API and self.trait == AUTOSCALED

    def demand(self, ref: WorkloadRef) -> int:
        """The replicas of a main workload that clients need: those it began with, except where a person deleted it."""
        return sum(
            self.initial_replicas(name, ref) for name in self.clusters if (name, ref) not in self.deleted
        )

    def standbys(self, application: str) -> set[ClusterName]:
        """The clusters to which the owner of the application's routing records sends no traffic."""
        steered = self.steered
        return steered.standbys if steered is not None and steered.application == application else set()

    def idle_standbys(self, application: str) -> set[ClusterName]:
        """The standby clusters whose replicas count in `demand`."""
        ref = MAIN_WORKLOADS[application]
        return {
            name
            for name in self.standbys(application)
            if self._initially_runs_in(name, ref) and (name, ref) not in self.deleted
        }

    def ttl_s(self, application: str) -> int:
        """How long resolvers cache an answer for the application's DNS name."""
        steered = self.steered
        return steered.ttl_s if steered is not None and steered.application == application else TTL_S

    # -- events and state ----------------------------------------------------------------------------------------------

    @property
    def zones_changed_at(self) -> float:
        """When the records of a zone last changed."""
        return max(zone.current.since_mono for zone in self.zones.values())

    @property
    def mono(self) -> float:
        return self.clock.mono

    def note(self, event: trace.Event) -> None:
        """Pass an event to the oracles and to faults that wait for it."""
        for watcher in self.watchers:
            watcher(event)

    def note_observation(self, event: trace.ObservationReceived) -> None:
        """Pass an observation that a controller received to the observation log of the oracles."""
        for watcher in self.observation_watchers:
            watcher(event)

    def log_defect(self, holder: str, sentence: str) -> None:
        self.log(f"{holder} defect {sentence}")
        self.defects.append(self.lines[-1])

    def log(self, sentence: str) -> None:
        """Add a line to the log. The same seed must always produce the same lines."""
        self.lines.append(f"{self.mono:10.3f} {sentence}")

    @property
    def regions(self) -> tuple[str, ...]:
        return tuple(self._clusters_of_region)

    def region_of(self, cluster: str) -> RegionName:
        return self._region[ClusterName(cluster)]

    def cluster_at(self, value: str) -> ClusterName | None:
        """The cluster for an address, or for a routing record in the plan for a steered DNS name."""
        return ClusterName(value) if value in self.clusters else self._cluster_by_address.get(value)

    def is_dead(self, cluster: str) -> bool:
        """True if the cluster's machines are down: endpoint, API server and pods."""
        return self.dead.has(cluster)

    @cached_property
    def homes(self) -> dict[str, ClusterName]:
        """By vantage: the cluster that runs its controller and etcd member. Empty unless the controllers are installed in the
        clusters.
        """
        placed = (one for one in self.policy.fleet.vantages if one.controller and one.region)
        return {one.name: self._clusters_of_region[one.region][0] for one in placed}

    def vantage_of(self, process: SimProcess) -> VantageState:
        return self.vantages[VantageName(process.vantage)]

    def etcd_trouble(self, vantage: str) -> str:
        """Why the controller of this vantage cannot use etcd; "" if it can, or if the fleet has none."""
        if not self.homes:
            return ""
        joined = [
            name
            for name, home in self.homes.items()
            if not self.is_dead(home) and not self.vantages[VantageName(name)].faults.has("mute")
        ]
        usable = vantage in joined and 2 * len(joined) > len(self.homes)
        return "" if usable else "etcd has no quorum"

    def serves(self, cluster: str, application: str = "") -> bool:
        """True if the cluster serves clients; with `application`, whether it serves that application's clients."""
        found = self._outcome(cluster, application, Signal.DATA_PLANE)
        return found is Outcome.OK and self._answered_share(cluster, application) > 0

    def control_is_up(self, cluster: str) -> bool:
        return self._outcome(cluster, "", Signal.CONTROL_PLANE) is Outcome.OK

    def wanted(self, cluster: str, ref: WorkloadRef) -> int:
        """The replicas that a workload asks for in a cluster; 0 if it is not there."""
        workload = self.clusters[ClusterName(cluster)].workloads.get(ref)
        return workload.wanted if workload is not None else 0

    def ready(self, cluster: str, ref: Any) -> int:
        """Ready replicas of a workload in a cluster; 0 if the cluster is down."""
        target = self.clusters[ClusterName(cluster)]
        if self.dead.has(cluster) or (workload := target.workloads.get(ref)) is None:
            return 0
        return (target.settle(ref) if workload.starting or workload.stopping else workload).ready

    def refresh_serving(self) -> None:
        """Record outages that began or ended, and announce those of whole clusters."""
        if self.database is not None:
            self.database.sync_with_fleet()
        self.without_pods_at |= {place: self.mono for place in self.deleted if not self.ready(*place)}
        for (name, application), before in list(self._was_serving.items()):
            serving = self.serves(name, application)
            if serving == before:
                continue
            self._was_serving[name, application] = serving
            if serving:
                down_since = self._down_since.get((name, application), 0.0)
                self.recovered.append((name, application, self.mono, self.mono - down_since))
            else:
                self._down_since[name, application] = self.mono
            if not application:
                self.note(trace.ServingChanged(at=self.mono, cluster=name, serving=serving))

    def was_failing_within(self, cluster: str, application: str, seconds: float) -> bool:
        """True if clients saw errors within the last `seconds`: an outage or a gray failure."""
        failed_at = max(
            self.requests.failed_at.get((cluster, one), float("-inf")) for one in ("", application)
        )
        partly = self.failing_share(cluster, application) > 0 or self.mono - failed_at <= seconds
        return partly or self.was_down_within(cluster, application, seconds)

    def was_down_within(self, cluster: str, application: str, seconds: float) -> bool:
        """True if the cluster served no client at some moment of the last `seconds`."""
        noticed = self._was_serving.get(
            (ClusterName(cluster), application), True
        )  # pods get ready between two steps
        if not noticed or not self.serves(cluster, application):
            return True
        return any(
            self.mono - at <= seconds
            for name, app, at, _ in reversed(self.recovered)
            if name == cluster and app in ("", application)
        )

    def is_gray(self, cluster: str) -> bool:
        """True if the cluster fails for a part of its clients: they get errors or time out."""
        return self.gray_share(cluster) > 0

    def gray_share(self, cluster: str, timeout_s: float | None = None) -> float:
        """The share of the cluster's clients that get errors or time out, 0 to 1, whatever their application."""
        least_s, most_s = self.slowness(cluster, Signal.DATA_PLANE)
        timeout_s = timeout_s or self.policy.fleet.timing.timeout_s
        late = min(1.0, (most_s - timeout_s) / (most_s - least_s)) if most_s > timeout_s else 0.0
        errors: float = self.paths.top(("errors", cluster), 0.0)
        return 1.0 - (1.0 - errors) * (1.0 - late) * self._arriving_share(cluster)

    @property
    def patience_s(self) -> float:
        """How long clients wait for an answer."""
        objective_ms = self.behaviour.objective_ms
        return objective_ms / 1000 if objective_ms else self.policy.fleet.timing.timeout_s

    def failing_share(self, cluster: str, application: str) -> float:
        """The share of an application's clients that get errors or wait too long in a cluster that is up, without overload."""
        gray = self.gray_share(cluster, self.patience_s)
        return gray + (1.0 - gray) * (1.0 - self.requests.spared(cluster, application, *BEHIND_INGRESS))

    def failing_probe_share(self, cluster: str, application: str) -> float:
        """The share of the application's probes, or else of the cluster's, that get errors or time out in a cluster that is up."""
        gray, path = self.gray_share(cluster), self.behaviour.probe_path
        answered = self.requests.without_error(cluster, application, path) * self.carried_share(
            cluster, application
        )
        if path != HEALTH_PATH and LATE_FACTOR * self.patience_s >= self.policy.fleet.timing.timeout_s:
            answered *= self.requests.spared(cluster, application, RequestFault.SLOW)
        return gray + (1.0 - gray) * (1.0 - answered)

    def carried_share(self, cluster: str, application: str) -> float:
        """The share of an application's requests for which the cluster has ready replicas; 1 unless probes feel load."""
        if application not in self.requests.load:
            return 1.0
        load = self.requests.load[application].get(cluster)
        ready = self.ready(cluster, MAIN_WORKLOADS[application])
        useful = ready * self.strains[application].useful_share(cluster)
        share = self.behaviour.headroom * useful / load if load else float(useful > 0)
        return round(share, 9) if share < 1.0 else 1.0

    def _arriving_share(self, cluster: str) -> float:
        network = self.requests.spared(self.region_of(cluster), "", RequestFault.NETWORK)
        return network * self.requests.spared(cluster, "", RequestFault.INGRESS)

    def _answered_share(self, cluster: str, application: str) -> float:
        """The share of clients that neither `RequestFaults` nor overload fails."""
        spared = self.requests.spared(cluster, application, *BEHIND_INGRESS)
        return self._arriving_share(cluster) * spared * self.carried_share(cluster, application)

    def end_gray_failure(self, cluster: str) -> None:
        """Record the end of a gray failure. It was no outage, so its duration is 0."""
        self.recovered.append((cluster, "", self.mono, 0.0))

    def slowness(self, cluster: str, signal: Signal) -> tuple[float, float]:
        """Added latency in seconds, minimum and maximum."""
        mean_s = self.paths.top(("slow", signal, cluster), 0.0) if self.paths else 0.0
        return 0.5 * mean_s, 1.5 * mean_s

    def outage_s(self, cluster: str, application: str = "") -> float:
        """Seconds since the current outage of the cluster, or of the application there, began; 0 while it serves."""
        served = self._was_serving.get((ClusterName(cluster), application), True)
        return 0.0 if served else self.mono - self._down_since[cluster, application]

    def longest_service_s(self, cluster: str, since: float) -> float:
        """The longest time without an outage of the cluster since then, in seconds."""
        outages = [
            (at - lasted, at)
            for name, application, at, lasted in self.recovered
            if name == cluster and not application and lasted > 0 and at > since
        ]
        if not self.serves(cluster):
            outages.append((self.mono - self.outage_s(cluster), self.mono))
        longest, ended = 0.0, since
        for begun, end in outages:
            longest, ended = max(longest, begun - ended), end
        return max(longest, self.mono - ended)

    def blind_vantages(self, cluster: str) -> set[str]:
        """Vantages outside the cluster's region that cannot reach it although it may serve."""
        region = self.region_of(cluster)
        return {
            entry.name
            for entry in self.policy.fleet.outside_vantages(region)
            if self.paths.has(("dark", entry.name, cluster))
            or self.vantages[entry.name].faults.has("blind")
            or any(process.cut_off for process in self.processes if process.vantage == entry.name)
        }

    def serving_since(self, cluster: str, applications: Iterable[str]) -> float:
        """When the last outage of these applications in the cluster ended; now during an outage, -inf if there was
        none.

        Ignores outages that are too short for `timing.fall` consecutive probes to fail.
        """
        concerned = {"", *applications}
        timing = self.policy.fleet.timing
        blink = (timing.fall - 1) * timing.interval_s
        if not all(self.serves(cluster, application) for application in concerned):
            return self.mono
        times = (
            at
            for name, application, at, lasted in self.recovered
            if name == cluster and application in concerned and lasted >= blink
        )
        return max(times, default=float("-inf"))

    def stored_revision(self) -> tuple[int, str]:
        """Number and generation of the latest pushed policy on the disk. Before the first push: 0, and the first policy."""
        known = json.loads(self.disk.documents.get(REVISIONS_KEY, (0, "[]"))[1])
        return (known[-1]["number"], known[-1]["generation"]) if known else (0, next(iter(self.in_force)))

    def restore_disk(self, disk: StoreDisk) -> None:
        """Replace the controllers' store by a backup. Runs that it lacks, or whose changes it lacks, are recorded in `lost_runs`."""
        runs = {line.run for line in self.disk.journal}
        sent = [line for line in self.disk.journal if isinstance(line.entry, IntentRecorded)]
        self.disk.restore(disk)
        self.lost_runs |= runs - {line.run for line in self.disk.journal}
        self.lost_runs |= {line.run for line in sent if line not in self.disk.journal}
        self.durable_upto, self.durable_intents = 0, set()
        self.note(trace.ControllerEvent(at=self.mono, holder="", what="restored"))

    def leased_until(self, process: SimProcess, epoch: Epoch) -> float:
        """Until when a process may send changes in this epoch, by the store's record of its lease."""
        return process.leases.get(epoch, float("-inf")) - self.policy.fleet.timing.lease_margin_s

    def is_durable(self, intent: str) -> bool:
        """True if an intent is on disk, so that it would survive a power cut."""
        journal = self.disk.synced().journal
        if self.durable_upto > len(journal):  # a power cut removed the journal's last entries
            self.durable_upto, self.durable_intents = 0, set()
        if not self.disk.lying:
            for line in journal[self.durable_upto :]:
                if isinstance(line.entry, IntentRecorded):
                    self.durable_intents.add(line.entry.intent.id)
            self.durable_upto = len(journal)
        return intent in self.durable_intents

    # -- probes --------------------------------------------------------------------------------------------------------

    def _outcome(self, cluster: str, application: str, signal: Signal) -> Outcome:
        """Return the true outcome of a request to the cluster, without random errors or the faults of any one vantage."""
        if self.dead.has(cluster):
            return Outcome(self.dead.top(cluster, Outcome.REFUSED))
        outcome = self._outcome_of_path(cluster, application, signal)
        asks_parts = application == "shop" and signal is Signal.DATA_PLANE and outcome is Outcome.OK
        if asks_parts and self.parts and not all(self.ready(cluster, ref) for ref in self.parts):
            return Outcome.SERVER_ERROR
        return outcome

    def _outcome_of_path(self, cluster: str, application: str, signal: Signal) -> Outcome:
        if not self.paths:
            return Outcome.OK
        if self.slowness(cluster, signal)[0] >= self.policy.fleet.timing.timeout_s:
            return Outcome.TIMEOUT
        path: tuple[str, ...] = ("data", cluster)
        if signal is Signal.CONTROL_PLANE:
            path = ("control", cluster)
        elif application and self.paths.has(("application", application, cluster)):
            path = ("application", application, cluster)
        return Outcome(self.paths.top(path, None)) if self.paths.has(path) else Outcome.OK

    def probe_outcome(
        self, vantage: str, subject: Subject, signal: Signal, dice: random.Random | None = None
    ) -> tuple[Outcome, float]:
        """Outcome and added latency, in seconds, of a probe that is sent now."""
        cluster, dice = subject.cluster, dice or self.random
        state = self.vantages[vantage]  # type: ignore[index]
        throttle = self.clusters[cluster].faults.throttle > 0 and signal is Signal.CONTROL_PLANE
        if not (self.paths or self.dead or state.faults or throttle or self.parts):
            return Outcome.OK, 0.0
        if self.paths.has(("dark", vantage, cluster)) or state.faults.has("blind"):
            return Outcome.TIMEOUT, 0.0
        if state.faults.has("local") or self.paths.has(("local", vantage, cluster)):
            return Outcome.LOCAL, 0.0
        outcome = self._outcome(cluster, subject.application or "", signal)
        if throttle and outcome is Outcome.OK:  # 429 Too Many Requests hits probes too
            self.clusters[cluster].faults.throttle -= 1
            outcome = Outcome.LOCAL
        least_s, most_s = self.slowness(cluster, signal)
        slow_s = dice.uniform(least_s, most_s) if most_s else 0.0
        served = signal is Signal.DATA_PLANE and outcome is Outcome.OK
        if served and dice.random() < self.paths.top(("errors", cluster), 0.0):
            outcome = Outcome.SERVER_ERROR
        return outcome, slow_s

    def run_probe(self, vantage: str, definition: ProbeDefinition) -> tuple[Outcome, float]:
        """Run one probe: its outcome, and how many seconds it takes."""
        dice = self.dice_of_checks if definition.quickest_s else self.random
        outcome, slow_s = self.probe_outcome(vantage, definition.subject, definition.signal, dice)
        latency_s = LATENCY_S + slow_s
        if outcome is Outcome.OK:
            outcome, late_s = self._request_outcome(vantage, definition)
            latency_s += late_s
        if outcome is Outcome.TIMEOUT or latency_s >= definition.timeout_s:
            return Outcome.TIMEOUT, definition.timeout_s
        return outcome, latency_s

    def _request_outcome(self, vantage: str, definition: ProbeDefinition) -> tuple[Outcome, float]:
        """Outcome and added latency, in seconds, of one request under `RequestFaults` and overload."""
        requests, (cluster, application) = self.requests, definition.subject.key
        region, home = self.region_of(cluster), self.vantages[VantageName(vantage)].region
        arrives = requests.spared(home, "", RequestFault.NETWORK) if home != region else 1.0
        if definition.signal is Signal.DATA_PLANE:
            arrives *= self._arriving_share(cluster)
        elif home != region:
            arrives *= requests.spared(region, "", RequestFault.NETWORK)
        if not requests.passes(arrives):
            return Outcome.TIMEOUT, 0.0
        if not application or definition.certificate_only:
            return Outcome.OK, 0.0
        carried = self.carried_share(cluster, application)
        if not requests.passes(carried * requests.without_error(cluster, application, definition.path)):
            return Outcome.SERVER_ERROR, 0.0
        late = requests.is_late(cluster, application, definition.path)
        return Outcome.OK, LATE_FACTOR * self.patience_s if late else 0.0

    def reported_outcome(self, vantage: str, definition: ProbeDefinition, outcome: Outcome) -> Outcome:
        """The outcome that the vantage reports. A vantage with the fault `always-up` reports success."""
        del definition
        return Outcome.OK if self.vantages[vantage].faults.has("always-up") else outcome  # type: ignore[index]
