"""The user's YAML policy after parsing and validation: the fleet, its applications and their rules, as immutable values.

Durations are in seconds (`_s`). `later(x)` declares a field with the default x, which is left out of the JSON, and so of the
policy's hash, while it has that value. I3, I9 and the like are rules in docs/development/invariants.md.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property

from failover.model.codec import later
from failover.model.databases import Database, DatabaseUse, part_name
from failover.model.drills import Drill
from failover.model.guard_settings import GuardSettings
from failover.model.ids import (
    ApplicationName,
    ClusterName,
    DatabaseName,
    DatacenterName,
    Domain,
    DomainKind,
    ProviderName,
    RegionName,
    VantageName,
    ZoneName,
)
from failover.model.issuer import Issuer
from failover.model.labels import LabelRequirement
from failover.model.notifier import Notifier
from failover.model.observation import ProbeKind, Reference
from failover.model.probe_options import ProbeOptions
from failover.model.replicas import ReleasedWorkload, ReplicaMode
from failover.model.resources import Resources
from failover.model.schedule import Schedule, Window
from failover.model.team_steps import JobTemplate, StepDefinition, VolumeRecovery
from failover.model.timing import Timing
from failover.model.traffic import Prometheus, RequestQueries, StatedLoad
from failover.model.user import User
from failover.model.values import value_type
from failover.model.workload_kinds import DEFAULT_KINDS, ROLLOUT, WorkloadKind
from failover.model.zones import DNSName, NameEndpoint, Zone

TIER_DEFAULT = 5


class Mode(StrEnum):
    """How much automation may do for an application: observe < recommend < approve < auto."""

    OBSERVE = "observe"
    RECOMMEND = "recommend"
    APPROVE = "approve"
    AUTO = "auto"

    @cached_property
    def rank(self) -> int:
        return list(Mode).index(self)


class OnShortage(StrEnum):
    """If the remaining clusters cannot carry the demand: move what fits, move nothing, or make later tiers give up
    replicas.
    """

    PARTIAL = "partial"
    HOLD = "hold"
    SHED = "shed"


class Strategy(StrEnum):
    """Which clusters get more of a workload: by weight, the emptiest, the fullest, or the cheapest."""

    BALANCE = "balance"
    MOST_FREE = "most-free"
    PACK = "pack"
    COST = "cost"


class WhenUnsatisfiable(StrEnum):
    """If a spread cannot be satisfied: ignore it, or leave replicas without a place (Kubernetes' words)."""

    SCHEDULE_ANYWAY = "ScheduleAnyway"
    DO_NOT_SCHEDULE = "DoNotSchedule"


class FenceMode(StrEnum):
    """How a cluster refuses a stale leader: the admission policy, or resourceVersion and lease margin alone."""

    POLICY = "policy"
    BEST_EFFORT = "best-effort"
    WHERE_INSTALLED = "where-installed"
    """The policy does not say. Each leader raises the cluster's fence if it has one, but no change waits for that."""


class Writers(StrEnum):
    """Whether a workload may run in several places at once. Automation never moves a `single` writer."""

    SINGLE = "single"
    MANY = "many"


class TrafficOrder(StrEnum):
    """DNS changes after the remaining clusters have enough capacity (I9), or before, if the policy says so."""

    AFTER_CAPACITY = "after-capacity"
    FIRST = "first"
    ADAPTIVE = "adaptive"
    """Evacuates like `AFTER_CAPACITY`. Automation also suspends and restores the addresses of failing clusters."""


@value_type
class DataProbe:
    """How clients reach something: one data-plane probe. `address`: "" for those of the cluster's endpoint."""

    probe: ProbeKind = ProbeKind.HTTPS
    port: int = 443
    server_name: str = ""
    host: str = ""
    path: str = "/"
    statuses: tuple[int, ...] = ()
    body_contains: str = ""
    ca_file: str = ""
    address: str = later("")
    options: ProbeOptions | None = later(None)


@value_type
class ClusterAccess:
    """How the controller reaches the API server: a kubeconfig context, or the cluster that it runs in."""

    kubeconfig: str = ""
    context: str = ""
    in_cluster: bool = False
    exec_allowed: tuple[str, ...] = ()


@value_type
class ClusterEntry:
    """One cluster of the fleet and its place in the failure-domain tree.

    `ipv4`, `ipv6`: endpoint addresses that DNS publishes. `hostname`: the target for CNAMEs. `heartbeat_sha256`: hex digest of
    the cluster's heartbeat token, "" without heartbeats. `more_heartbeat_sha256`: that of a second token during rotation.
    `labels`: the cluster's own, merged over those of its domains. `price`: hourly price of one core, GiB of memory, pod or unit
    of another resource. `assumed_free`: the extra capacity of nodes that the cluster creates on demand; None if it creates
    none.
    """

    name: ClusterName
    provider: ProviderName
    region: RegionName
    datacenter: DatacenterName
    ipv4: tuple[str, ...] = ()
    ipv6: tuple[str, ...] = ()
    hostname: str = ""
    access: ClusterAccess = field(default_factory=ClusterAccess)
    fence: FenceMode = FenceMode.POLICY
    data_probe: DataProbe = field(default_factory=DataProbe)
    heartbeat_sha256: str = ""
    more_heartbeat_sha256: tuple[str, ...] = later(())
    labels: tuple[tuple[str, str], ...] = ()
    price: tuple[tuple[str, float], ...] = ()
    assumed_free: Resources | None = None
    prometheus: Prometheus | None = later(None)
    """Its own, or else the fleet's."""
    prometheus_value: str = later("")
    """The value of that Prometheus's cluster label in this cluster's series."""
    hold_replicas: bool = later(False)
    name_endpoints: tuple[NameEndpoint, ...] = later(())
    """The endpoints that DNS names have of their own in this cluster."""

    @property
    def endpoint(self) -> NameEndpoint:
        return NameEndpoint(ipv4=self.ipv4, ipv6=self.ipv6, hostname=self.hostname)

    @property
    def targets(self) -> tuple[str, ...]:
        """Every address and host name that leads to this cluster."""
        return tuple(
            dict.fromkeys(one for way in (self.endpoint, *self.name_endpoints) for one in way.targets)
        )

    def domains(self) -> tuple[Domain, ...]:
        """This cluster and its ancestors, widest first."""
        return (
            Domain(kind=DomainKind.PROVIDER, name=self.provider),
            Domain(kind=DomainKind.REGION, name=self.region),
            Domain(kind=DomainKind.DATACENTER, name=self.datacenter),
            Domain(kind=DomainKind.CLUSTER, name=self.name),
        )


@value_type
class VantageEntry:
    """A place that probes are sent from. `region` "" lies outside every region. `controller`: this is the controller itself.

    `token_sha256`: hex digest of its bearer token; empty for the controller's own. `more_token_sha256`: of a second one that is
    valid while the token is replaced.
    """

    name: VantageName
    region: str = ""
    controller: bool = False
    token_sha256: str = ""
    more_token_sha256: tuple[str, ...] = later(())
    references: tuple[Reference, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Fleet:
    """All clusters that one installation manages, and the vantages that watch them.

    `headroom_percent`: the share of a cluster's free capacity that plans leave unused, to allow for fragmentation. `witnesses`:
    clusters that run a controller and never an application.
    """

    name: str
    clusters: tuple[ClusterEntry, ...]
    vantages: tuple[VantageEntry, ...]
    timing: Timing = field(default_factory=Timing)
    probe_allow_cidrs: tuple[str, ...] = ()
    headroom_percent: float = 5.0
    dashboard_url: str = later("")
    journal_retention_days: int | None = later(None)
    witnesses: tuple[ClusterName, ...] = later(())
    replicas_ignored_by: tuple[str, ...] = later(())
    """Delivery tools (values of `Tool`) that have a rule to leave replica counts and autoscaler limits alone."""

    def cluster(self, name: ClusterName) -> ClusterEntry:
        """The entry of a cluster. Raises KeyError."""
        return self._by_name[name]

    @cached_property
    def _by_name(self) -> Mapping[ClusterName, ClusterEntry]:
        return {entry.name: entry for entry in self.clusters}

    def regions(self) -> tuple[RegionName, ...]:
        return self._regions

    @cached_property
    def _regions(self) -> tuple[RegionName, ...]:
        return tuple(dict.fromkeys(self.region_of.values()))

    @cached_property
    def region_of(self) -> Mapping[ClusterName, RegionName]:
        """The region of each cluster."""
        return {entry.name: entry.region for entry in self.clusters}

    def domains(self) -> Iterator[Domain]:
        """Every node of the tree once, widest first."""
        paths = [entry.domains() for entry in self.clusters]
        yield from dict.fromkeys(path[level] for level in range(4) for path in paths)

    def clusters_in(self, domain: Domain) -> tuple[ClusterEntry, ...]:
        return tuple(entry for entry in self.clusters if domain in entry.domains())

    def find_domains(self, text: str) -> tuple[Domain, ...]:
        """Every domain that `eu-west` or `region/eu-west` may mean; a caller refuses none and several."""
        return tuple(domain for domain in self.domains() if text in (domain.name, str(domain)))

    def outside_vantages(self, region: RegionName) -> tuple[VantageEntry, ...]:
        """Return the vantages outside the region. Only these vote on the region's data planes."""
        return self._outside.get(region, self.vantages)

    @cached_property
    def _outside(self) -> Mapping[str, tuple[VantageEntry, ...]]:
        """By region with a vantage: the vantages outside it."""
        return {
            region: tuple(vantage for vantage in self.vantages if vantage.region != region)
            for region in {vantage.region for vantage in self.vantages}
        }

    @cached_property
    def quorum(self) -> int:
        """A strict majority of the configured vantages (I3)."""
        return len(self.vantages) // 2 + 1


@value_type
class WorkloadRef:
    """One scalable object in a cluster. Kind, namespace and name identify it."""

    object_kind: str
    namespace: str
    name: str
    custom: WorkloadKind | None = later(None, compare=False)
    """Set for a kind that is not a workload by default."""

    @property
    def api(self) -> WorkloadKind:
        return self.custom or DEFAULT_KINDS[self.object_kind]

    @property
    def is_rollout(self) -> bool:
        return self.custom is None and self.object_kind == ROLLOUT

    @property
    def can_restart(self) -> bool:
        """Whether we know how to make it replace its pods."""
        return self.custom is None and self.object_kind != "ReplicaSet"

    def __str__(self) -> str:
        return f"{self.object_kind.lower()}/{self.namespace}/{self.name}"


@value_type
class PlacementRule:
    """One cluster that may run an application's workloads. `max_replicas` None: unbounded.

    `group`: clusters of a later group take only what those of the earlier ones cannot.
    """

    cluster: ClusterName
    weight: int = 1
    min_replicas: int = 0
    max_replicas: int | None = None
    group: int = 0


@value_type
class Spread:
    """Over how many domains of a kind a workload is spread, and the largest share that one domain may hold.

    `at_least`: domains; 0 for no minimum. `at_most_percent`: of the placed replicas, rounded up; None for no limit.
    """

    over: DomainKind
    at_least: int = 0
    at_most_percent: int | None = None
    when: WhenUnsatisfiable = WhenUnsatisfiable.SCHEDULE_ANYWAY


@value_type
class Workload:
    """A workload of an application, with one placement rule for each cluster.

    `fence_gate`: always "", but part of the policy's digest. `writers_said`: the policy sets `writers` explicitly, so the
    workload's volumes are ignored. `requests`: of one replica, if the object itself sets none. `standby`: replicas kept warm in
    a cluster that would otherwise have none.
    """

    ref: WorkloadRef
    placement: tuple[PlacementRule, ...]
    writers: Writers = Writers.MANY
    fence_gate: str = ""
    requests: Resources | None = None
    spread: tuple[Spread, ...] = ()
    strategy: Strategy = Strategy.BALANCE
    standby: int = 0
    writers_said: bool = later(False)
    replicas: ReplicaMode | None = later(None)
    """How replicas are counted across clusters. None leaves that to the deployed manifest, which `released` summarizes."""
    released: ReleasedWorkload | None = later(None)
    volumes_follow: bool = later(False)
    """Its volumes are shared, replicated or restored, so it finds its data in each."""
    recovery: VolumeRecovery | None = later(None)
    """Set with `volumes: restored`."""
    by_selector: bool = later(False)
    """The policy does not name it: a selector has found it in the clusters."""
    assumed: tuple[tuple[ClusterName, int], ...] = later(())
    """Its assumed baseline in each cluster that was lost before the workload appeared."""

    def has_single_writer(self, *, by_volume: bool) -> bool:
        """Whether two replicas must never run at once. `by_volume`: it mounts a volume that only one node may write."""
        if self.writers_said or self.ref.object_kind == "StatefulSet":
            return self.writers is Writers.SINGLE
        claimed = self.released is not None and self.released.single_writer
        return by_volume or claimed or self.writers is Writers.SINGLE

    @property
    def mode(self) -> ReplicaMode:
        """How its replicas are counted, unless it has a single writer."""
        return self.replicas or (self.released.mode if self.released is not None else ReplicaMode.DIVIDED)


@value_type
class WorkloadSelector:
    """Selects workloads of one kind and namespace. Each gets the rules of `template`, whose name is empty."""

    template: Workload
    labels: tuple[LabelRequirement, ...] = ()

    @property
    def clusters(self) -> tuple[ClusterName, ...]:
        return tuple(rule.cluster for rule in self.template.placement)

    def matches(self, labels: Mapping[str, str]) -> bool:
        return all(one.is_met_by(labels) for one in self.labels)

    def __str__(self) -> str:
        ref, labels = self.template.ref, ",".join(map(str, self.labels))
        return f"{ref.api.plural} in {ref.namespace}" + (f" with {labels}" if labels else "")


@value_type
class SelectionGap:
    """Why selectors may have missed workloads that an application needs. `cluster`: only there."""

    sentence: str
    cluster: ClusterName | None = None


@dataclass(frozen=True, kw_only=True)
class Application:
    """The unit of protection. `floor`: percent of demand that must be ready elsewhere before traffic moves (I9).

    `tier`: the priority, 1 is highest; later tiers may have to give up replicas (`onShortage: shed`). `survives`: the kind of
    domain whose loss the application must survive at full demand; None for no objective. `moves_on_after_s`: how long a replica
    may crash, or fail to pull its image, before it is placed elsewhere.
    """

    name: ApplicationName
    mode: Mode = Mode.RECOMMEND
    workloads: tuple[Workload, ...] = ()
    dns: tuple[DNSName, ...] = ()
    floor: int = 100
    on_shortage: OnShortage
    traffic: TrafficOrder = TrafficOrder.AFTER_CAPACITY
    data_probe: DataProbe | None = None
    failback_steps: tuple[int, ...] = (10, 50, 100)
    tier: int = TIER_DEFAULT
    survives: DomainKind | None = None
    windows: tuple[Window, ...] = ()
    moves_on_after_s: float = later(90.0)
    together: bool = later(False)
    """Of the workloads that share the same clusters, a cluster runs either a replica of each or none."""
    together_said: bool = later(False)
    """The policy names `together` or `replicas`."""
    predates_together: bool = later(False)
    """The application was deployed by a failover release without `together`, so its workloads are still placed separately."""
    placement: tuple[PlacementRule, ...] = later(())
    replicas: ReplicaMode | None = later(None)
    """`placement` and `replicas` apply to workloads in the manifests that the policy does not list."""
    databases: tuple[DatabaseUse, ...] = later(())
    rto_s: float | None = later(None)
    connection_drain_s: float = later(0.0)
    """How long a planned move waits, after the old TTL, before it stops the last replicas in a cluster."""
    dns_without_zone: tuple[DNSName, ...] = later(())
    """The names of a draft that no DNSZone contains. They are not in `dns`, and their `zone` is empty."""
    ignores_connections: bool = later(False)
    """`connectionDrain: 0s`. With neither this nor `connection_drain_s`, a move waits until it sees a connection close."""
    resumes_cron_jobs_when_silent: bool = later(False)
    """`resumeCronJobs: when-silent`: a `once` CronJob leaves a cluster that shows no sign of life, without being suspended."""
    checked: bool = later(True)
    """Whether vantages check that its clients are served."""
    max_checks_per_s: float = later(0.0)
    """The most requests a second that one vantage sends to it in one cluster; 0 for no cap."""
    metrics: RequestQueries | None = later(None)
    load: StatedLoad = later(StatedLoad())
    steps: tuple[StepDefinition, ...] = later(())
    ignored_workloads: tuple[str, ...] = later(())
    """Patterns for the names of workloads in its namespaces that are unprotected on purpose."""
    team_may_adopt: bool = later(True)
    """Whether a user who is limited to this application may take over objects and fields that failover does not manage."""
    awaits_team_push: bool = later(False)
    """It has no manifests until its team pushes them."""
    selectors: tuple[WorkloadSelector, ...] = later(())
    """`policy/selection.py` adds the workloads that these find to `workloads`."""
    deleted: tuple[WorkloadRef, ...] = later(())
    """Selected workloads that only a lost cluster still has, because a release has deleted or renamed them since."""
    selection_gaps: tuple[SelectionGap, ...] = later(())
    left_out: tuple[str, ...] = later(())
    """A sentence for each workload or DNS name of the team's stored push that the platform did not give to the team."""

    @property
    def entries(self) -> tuple[Workload, ...]:
        """Its workloads and the nameless templates of its selectors: all kinds, namespaces and placements that it may use."""
        return (*self.workloads, *(one.template for one in self.selectors))

    def entries_at(self, cluster: ClusterName | None) -> tuple[WorkloadRef, ...]:
        """The workloads that need permissions in a cluster, or in any for None. An empty name stands for every name."""
        if cluster is None:
            return tuple(one.ref for one in self.entries)
        selected = (one.template.ref for one in self.selectors if cluster in one.clusters)
        return (*self.workloads_at(cluster), *selected)

    def step_templates_at(self, cluster: ClusterName | None) -> tuple[JobTemplate, ...]:
        """The CronJobs from which its steps may create Jobs in a cluster, or in any for None."""
        if cluster not in (None, *self.clusters, *(rule.cluster for rule in self.placement)):
            return ()
        return tuple(dict.fromkeys(step.job for step in self.steps_in(cluster) if step.job is not None))

    def steps_in(self, cluster: ClusterName | None) -> tuple[StepDefinition, ...]:
        """Its `steps`, and the volume Jobs of its workloads in a cluster, or in any for None."""
        return (*self.steps, *(step for recovery in self.recoveries_in(cluster) for step in recovery.steps))

    def recoveries_in(self, cluster: ClusterName | None) -> tuple[VolumeRecovery, ...]:
        return tuple(
            workload.recovery
            for workload in self.workloads
            if workload.recovery and cluster in (None, *(rule.cluster for rule in workload.placement))
        )

    @property
    def restored_workloads(self) -> tuple[Workload, ...]:
        """Its workloads with `volumes: restored`."""
        return tuple(workload for workload in self.workloads if workload.recovery)

    @property
    def beside(self) -> DatabaseName | None:
        """The database with `beside: true`, if any. The application is served only in the region of that database's writer."""
        return next((one.database for one in self.databases if one.beside), None)

    @property
    def has_zero_replicas(self) -> bool:
        """Whether its manifests give every workload `replicas: 0`."""
        return bool(self.workloads) and all(
            one.released is not None and one.released.replicas == 0 for one in self.workloads
        )

    @cached_property
    def clusters(self) -> tuple[ClusterName, ...]:
        """Every cluster that it may run or be published in, sorted."""
        placed = {rule.cluster for workload in self.entries for rule in workload.placement}
        return tuple(sorted(placed | {cluster for name in self.dns for cluster in name.clusters}))

    def workloads_at(self, cluster: ClusterName) -> tuple[WorkloadRef, ...]:
        """The workloads that may run in a cluster, in policy order."""
        return self._workloads_by_cluster.get(cluster, ())

    @cached_property
    def _workloads_by_cluster(self) -> Mapping[ClusterName, tuple[WorkloadRef, ...]]:
        found: dict[ClusterName, dict[WorkloadRef, None]] = {}
        for workload in self.workloads:
            for rule in workload.placement:
                found.setdefault(rule.cluster, {})[workload.ref] = None
        return {cluster: tuple(refs) for cluster, refs in found.items()}


@value_type
class Policy:
    """Everything that the policy files say. `generation`: 16 hex digits over the compiled content."""

    generation: str
    fleet: Fleet
    zones: tuple[Zone, ...] = ()
    applications: tuple[Application, ...] = ()
    guards: GuardSettings = field(default_factory=GuardSettings)
    schedules: tuple[Schedule, ...] = ()
    notifiers: tuple[Notifier, ...] = later(())
    users: tuple[User, ...] = later(())
    databases: tuple[Database, ...] = later(())
    drills: tuple[Drill, ...] = later(())
    issuers: tuple[Issuer, ...] = later(())

    @property
    def has_selectors(self) -> bool:
        return any(one.selectors for one in self.applications)

    @property
    def measures_clients(self) -> bool:
        """Whether requests to applications' DNS names must measure recovery times, and so go out at every probe interval."""
        return bool(self.drills) or any(one.rto_s for one in self.applications)

    @property
    def volume_rpos_s(self) -> dict[str, float]:
        """The `rpo` of each workload with `volumes: restored`."""
        workloads = (workload for application in self.applications for workload in application.workloads)
        return {str(workload.ref): workload.recovery.rpo_s for workload in workloads if workload.recovery}

    def database(self, name: DatabaseName) -> Database:
        """Return the database with this name. Raises KeyError."""
        return {one.name: one for one in self.databases}[name]

    @property
    def publishers(self) -> tuple[Application, ...]:
        """The possible owners of DNS names: all applications, plus a pseudo-application for each database with a DNS name."""
        named = (
            Application(name=part_name(one.name), dns=(one.dns.as_name(),), on_shortage=OnShortage.PARTIAL)
            for one in self.databases
            if one.dns is not None
        )
        return (*self.applications, *named)

    def applications_of(self, database: DatabaseName) -> tuple[Application, ...]:
        """Return the applications that use the database."""
        return tuple(
            one for one in self.applications if any(use.database == database for use in one.databases)
        )

    def application(self, name: ApplicationName) -> Application:
        """Return the application with this name. Raises KeyError."""
        for application in self.applications:
            if application.name == name:
                return application
        raise KeyError(name)

    def zone(self, name: ZoneName) -> Zone:
        """Return the DNS zone with this name. Raises KeyError."""
        return {zone.name: zone for zone in self.zones}[name]

    @property
    def correlated_limit(self) -> int:
        """How many regions may look wrong at once before automation freezes (I6)."""
        if self.guards.correlated_limit is not None:
            return self.guards.correlated_limit
        regions = len(self.fleet.regions())
        return 1 if regions <= 5 else int(regions * 0.34)
