"""Defines the simulated fleets and their policies, and chooses a fleet for each "seed", the number that determines a random
simulation.

Every fleet runs the applications `shop` and `ledger` with one DNS zone, on up to five clusters, usually in three regions. A
`Shape` describes its size and features. A third of the seeds have three controllers that are also the only vantages. In the
others, the controller is one of three or five vantages.
"""

from dataclasses import dataclass, replace
from random import Random

from failover.model.drills import Drill, DrillMethod
from failover.model.guard_settings import GuardSettings
from failover.model.ids import (
    ApplicationName,
    ClusterName,
    DatacenterName,
    ProviderName,
    RegionName,
    ScheduleName,
    VantageName,
    ZoneName,
)
from failover.model.inventory import Autoscaler
from failover.model.notifier import Notifier, NotifierType
from failover.model.observation import ProbeKind, Reference
from failover.model.policy import (
    Application,
    ClusterEntry,
    DataProbe,
    FenceMode,
    Fleet,
    Mode,
    OnShortage,
    PlacementRule,
    Policy,
    TrafficOrder,
    VantageEntry,
    Workload,
    WorkloadRef,
    Writers,
)
from failover.model.records import RecordType
from failover.model.replicas import ReplicaMode
from failover.model.resources import Resources
from failover.model.schedule import JobKind, Schedule, Window
from failover.model.timing import Profile, Timing
from failover.model.traffic import StatedLoad
from failover.model.zones import DNSName, Zone, ZoneServer

from .behaviour import PLAIN_BEHAVIOUR, Behaviour, draw_behaviour, draw_hot_behaviour

CLUSTER_LOCATIONS = (
    ("alpha", "north", "north-a", "north-a1"),
    ("alpha", "north", "north-a", "north-b1"),
    ("alpha", "south", "south-a", "south-a1"),
    ("beta", "south", "south-b", "south-b1"),
    ("beta", "west", "west-a", "west-a1"),
    ("beta", "east", "east-a", "east-a1"),
    ("gamma", "centre", "centre-a", "centre-a1"),
)
"""Rows of (provider, region, datacenter, cluster). Random simulations use the first five; only scripted scenarios have five
regions.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    """The size, limits and features of a simulated fleet.

    * `vantage_regions`: regions with their own vantage. Unless `installed`, a fleet also has the controller's vantage and one
    outside all regions.
    * `installed`: as after `failover install`. Each regional vantage is a controller on etcd, and dies with its cluster.
    * `share`: the fraction of a workload's replicas that one change may move.
    * `short`: clusters have no free capacity, and a lower-priority tier sheds replicas for a higher one.
    * `deploys`: the application `shop` has manifests, which people change and deploy.
    * `parts`: `shop` has several workloads that stay together, and a standby cluster that starts empty.
    * `notifies`: the policy has a pager, and a chat as its `otherwise`.
    * `steered`: one application's DNS name has routing records that another tool owns.
    * `scheduled`: the policy has schedules and a time window, people push policy changes, and controllers run every loop.
    * `trait`: one of `TRAITS`, or none.
    * `database`: the applications use a database.
    * `drilled`: the policy has a drill, which people start and stop.
    * `steps`: `shop` has steps of its own.
    * `volumes`: `shop` is a single writer with `volumes: restored`.
    * `behaviour`: how the applications behave under load. The name does not show it.
    """

    name: str
    clusters: tuple[str, ...]
    vantage_regions: tuple[str, ...]
    installed: bool = False
    share: float = 1.0
    short: bool = False
    deploys: bool = False
    parts: bool = False
    notifies: bool = False
    steered: bool = False
    scheduled: bool = False
    trait: str = ""
    database: bool = False
    drilled: bool = False
    steps: bool = False
    volumes: bool = False
    behaviour: Behaviour = PLAIN_BEHAVIOUR

    def with_limits(self, *, share: float, short: bool) -> Shape:
        """The same fleet with other limits, which its name shows."""
        words = (self.name, *(("by-tenths",) if share < 1 else ()), *(("short",) if short else ()))
        return replace(self, name="-".join(words), share=share, short=short)

    def with_manifests(self) -> Shape:
        """The same fleet with an application that people deploy."""
        return replace(self, name=f"{self.name}-deployed", deploys=True)

    def with_parts(self) -> Shape:
        """The same fleet with an application of several workloads."""
        return replace(self, name=f"{self.name}-parts", parts=True)

    def with_notifiers(self) -> Shape:
        """The same fleet with notifiers."""
        return self if self.notifies else replace(self, name=f"{self.name}-notified", notifies=True)

    def with_steered_name(self) -> Shape:
        """The same fleet with a DNS name that has `steer: true`."""
        return replace(self, name=f"{self.name}-steered", steered=True)

    def with_timetable(self) -> Shape:
        """The same fleet with schedules, a time window and policy pushes. A fleet with manifests is returned unchanged."""
        return self if self.deploys else replace(self, name=f"{self.name}-scheduled", scheduled=True)

    def with_drills(self) -> Shape:
        return replace(self, name=f"{self.name}-drilled", drilled=True)

    def with_trait(self, trait: str) -> Shape:
        """The same fleet with one of `TRAITS`. A `short` fleet gets no autoscalers, because it lacks the capacity."""
        fits = trait and not (trait == AUTOSCALED and self.short)
        return replace(self, name=f"{self.name}-{trait}", trait=trait) if fits else self


AUTOSCALED, SLOW_PODS, WEIGHTED = TRAITS = ("autoscaled", "slow-pods", "weighted")
"""Optional variations of a fleet, in this order: autoscalers size `ledger` under a changing load; pods take at least a minute to
start; the first cluster has twice the weight of the others.
"""
TRAIT_SHARE = 0.08
"""The fraction of seeds that have each trait."""
MORE_DEPLOYS_SHARE = 0.15
"""The fraction that also gets manifests, among the seeds to which `seed % DEPLOYS_EVERY` assigns no feature."""
INSTALLED_SHARE = 1 / 3
"""The fraction of seeds that use the installed fleet."""
PLAIN_SEEDS = 100
"""Seeds up to this number get none of the variations above, because tests rely on particular ones to catch deliberate bugs
(mutants).
"""
AUTOSCALER = Autoscaler(name="api", min_replicas=2, max_replicas=5, resource_version="1")

WHOLE = Shape(
    name="whole",
    clusters=tuple(place[-1] for place in CLUSTER_LOCATIONS[:5]),
    vantage_regions=("north", "south", "west"),
)
FEW_VANTAGES = replace(WHOLE, name="few-eyes", vantage_regions=("south",))
SMALL = Shape(name="small", clusters=("north-a1", "south-a1", "west-a1"), vantage_regions=("south",))
INSTALLED = replace(SMALL, name="installed", vantage_regions=WHOLE.vantage_regions, installed=True)
FIVE_REGIONS = Shape(
    name="five-regions",
    clusters=("north-a1", "south-a1", "west-a1", "east-a1", "centre-a1"),
    vantage_regions=("north", "south", "west"),
)
SMALL_SHARE = 0.1
DEPLOYS_EVERY = 8
"""Every Nth seed has an application with manifests."""
PARTS_REMAINDER = 7
"""Seeds with this remainder modulo `DEPLOYS_EVERY` have an application of several workloads."""
NOTIFIES_REMAINDER = 5
"""Seeds with this remainder modulo `DEPLOYS_EVERY` have notifiers."""
MORE_NOTIFIERS_SHARE = 0.65
"""The fraction of the other seeds that also have notifiers. The rest represent teams that page only through Prometheus."""
STEERED_SHARE = 0.25
"""The fraction of seeds that have a steered DNS name."""
SCHEDULED_SHARE = 0.23
"""The fraction of the seeds without manifests that have schedules: about a fifth of all seeds."""
SHAPES = {
    shape.name: shape
    for size in (WHOLE, FEW_VANTAGES, SMALL, INSTALLED)
    for share in (1.0, SMALL_SHARE)
    for quiet in (
        size.with_limits(share=share, short=False),
        size.with_limits(share=share, short=True),
        size.with_limits(share=share, short=False).with_manifests(),
        size.with_limits(share=share, short=False).with_parts(),
        size.with_limits(share=share, short=True).with_parts(),
    )
    for plain in (quiet, quiet.with_notifiers())
    for named in (plain, plain.with_steered_name())
    for timed in (named, named.with_timetable())
    for shape in map(timed.with_trait, ("", *TRAITS))
}
DATABASE_SEEDS = range(9_000_001, 10_000_000)
"""These seeds have a database, and faults and oracles of their own."""
WITH_DATABASE = tuple(
    replace(one, name=f"{one.name}-database", database=True) for one in (SMALL, INSTALLED, FEW_VANTAGES)
)
SHAPES |= {one.name: one for quiet in WITH_DATABASE for one in (quiet, quiet.with_notifiers())}
DRILL_SEEDS = range(8_000_001, 9_000_000)
"""These seeds run drills under the ordinary faults. A tenth of them also have a database, with database faults."""
SHAPES |= {one.name: one for one in map(Shape.with_drills, list(SHAPES.values()))}
STEP_SEEDS = range(7_000_001, 8_000_000)
"""In these seeds `shop` has steps of its own, which have their own faults."""
WITH_STEPS = tuple(
    replace(size, name=f"{size.name}-steps", steps=True) for size in (SMALL, INSTALLED, FEW_VANTAGES)
)
SHAPES |= {shape.name: shape for quiet in WITH_STEPS for shape in (quiet, quiet.with_notifiers())}
VOLUME_SEEDS = range(6_000_001, 7_000_000)
"""In these seeds `shop` has a volume that is backed up and restored, with faults and oracles of its own."""
WITH_VOLUMES = tuple(
    replace(size, name=f"{size.name}-volumes", volumes=True) for size in (SMALL, INSTALLED, FEW_VANTAGES)
)
SHAPES |= {shape.name: shape for quiet in WITH_VOLUMES for shape in (quiet, quiet.with_notifiers())}
HOT_SEEDS = range(5_000_001, 6_000_000)
"""Ordinary fleets and faults, with replicas that carry less than the controller assumes, and suffer under overload."""
HOT_AUTOSCALED_EVERY = 3
PAGER, CHAT = "pager", "chat"
NOTIFIERS = (
    Notifier(name=CHAT, type=NotifierType.SLACK, severities=()),
    Notifier(name=PAGER, type=NotifierType.PAGERDUTY, otherwise=CHAT),
)
REFERENCES = tuple(
    Reference(name=address, probe=ProbeKind.TCP, address=address, port=443)
    for address in ("203.0.113.1", "203.0.113.2")
)
APEX = "example.test."
ZONE = ZoneName("example-test")
WEB = WorkloadRef(object_kind="Deployment", namespace="shop", name="web")
API = WorkloadRef(object_kind="Deployment", namespace="ledger", name="api")
BOOKS = WorkloadRef(object_kind="StatefulSet", namespace="ledger", name="books")
CART = WorkloadRef(object_kind="Deployment", namespace="shop", name="cart")
SEARCH = WorkloadRef(object_kind="Deployment", namespace="shop", name="search")
PARTS = (WEB, CART, SEARCH)
"""The workloads of `shop` in a fleet with `parts`. `CART` runs in each cluster; the others' replicas are divided among clusters."""
STANDBY = "west-a1"
"""The standby cluster of a fleet with `parts`. It has no replicas or traffic of `shop` until the other clusters are full."""
MAIN_WORKLOADS = {"shop": WEB, "ledger": API}
"""The workload that serves each application's clients."""
WRITER_CLUSTERS = ("north-a1", "south-a1", "west-a1")
"""Clusters in which the single writer may run. It starts in the first."""
HEARTBEAT_CLUSTERS = ("north-a1", "south-a1")
"""Clusters that push heartbeats."""
REPLICAS = 4
LARGE = Resources(cpu_m=5000, memory=128 << 20)
"""Requests of a replica in a `short` fleet. Three fit on a node, so nine fill a cluster."""
LARGE_PER_NODE = 3
BATCH = WorkloadRef(object_kind="Deployment", namespace="others", name="batch")
"""A workload outside the policy that uses up the last free capacity of a `short` cluster."""
TTL_S = 5
TIMING = Timing(
    profile=Profile.FAST,
    interval_s=5.0,
    timeout_s=2.0,
    confirm_s=6.0,
    confirm_without_dissent_s=20.0,
    hold_down_window_s=120.0,
    hold_down_base_s=20.0,
    hold_down_max_s=120.0,
    stable_s=60.0,
)


def shape_of(seed: int) -> Shape:
    """Choose the fleet of a seed."""
    if seed in VOLUME_SEEDS:
        shape = _maybe_add_notifiers(seed, WITH_VOLUMES[seed % len(WITH_VOLUMES)])
        return replace(shape, behaviour=draw_behaviour(seed))
    if seed in HOT_SEEDS:
        shape = _undrilled_shape(seed)
        # Only an autoscaler reports the CPU.
        if not shape.trait and seed % HOT_AUTOSCALED_EVERY == 0:
            shape = shape.with_trait(AUTOSCALED)
        return replace(shape, behaviour=draw_hot_behaviour(seed))
    if seed in STEP_SEEDS:
        # An adaptive application cannot have a promotion, so few are adaptive.
        behaviour = replace(draw_behaviour(seed), adaptive=() if seed % 4 else ("shop",))
        return replace(_maybe_add_notifiers(seed, WITH_STEPS[seed % len(WITH_STEPS)]), behaviour=behaviour)
    shape = _undrilled_shape(seed).with_drills() if seed in DRILL_SEEDS else _undrilled_shape(seed)
    return replace(shape, behaviour=draw_behaviour(seed)) if seed > PLAIN_SEEDS else shape


def _undrilled_shape(seed: int) -> Shape:
    if seed in DATABASE_SEEDS or (seed in DRILL_SEEDS and seed % 10 == 0):
        return _maybe_add_notifiers(seed, Random(f"fleet/{seed}").choices(WITH_DATABASE, (3, 2, 1))[0])  # noqa: S311 - reproducible, not secret
    steered = Random(f"owners/{seed}").random() < STEERED_SHARE  # noqa: S311 - reproducible, not secret
    scheduled = Random(f"timetable/{seed}").random() < SCHEDULED_SHARE  # noqa: S311 - reproducible, not secret
    shape = _maybe_add_notifiers(seed, _plain_shape(seed))
    shape = shape.with_steered_name() if steered else shape
    drawn = int(Random(f"trait/{seed}").random() / TRAIT_SHARE)  # noqa: S311 - reproducible, not secret
    trait = TRAITS[drawn] if drawn < len(TRAITS) and seed > PLAIN_SEEDS else ""
    return (shape.with_timetable() if scheduled else shape).with_trait(trait)


def _maybe_add_notifiers(seed: int, shape: Shape) -> Shape:
    drawn = Random(f"notifiers/{seed}").random() < MORE_NOTIFIERS_SHARE  # noqa: S311 - reproducible, not secret
    return shape.with_notifiers() if drawn and seed > PLAIN_SEEDS else shape


def _plain_shape(seed: int) -> Shape:
    """Choose a seed's fleet size and limits, and at most one of: manifests, notifiers, or several workloads for `shop`."""
    size = Random(f"fleet/{seed}").choices((WHOLE, FEW_VANTAGES, SMALL), (1, 1, 1))[0]  # noqa: S311 - reproducible, not secret
    if seed > PLAIN_SEEDS and Random(f"vantages/{seed}").random() < INSTALLED_SHARE:  # noqa: S311 - reproducible, not secret
        size = INSTALLED
    dice = Random(f"rules/{seed}")  # noqa: S311 - reproducible, not secret
    share = dice.choices((1.0, SMALL_SHARE), (0.7, 0.3))[0]
    plain = seed > PLAIN_SEEDS and seed % DEPLOYS_EVERY not in (NOTIFIES_REMAINDER, PARTS_REMAINDER)
    if seed % DEPLOYS_EVERY == 0 or (plain and Random(f"deploys/{seed}").random() < MORE_DEPLOYS_SHARE):  # noqa: S311 - reproducible, not secret
        return size.with_limits(share=share, short=False).with_manifests()
    shape = size.with_limits(share=share, short=dice.random() < 0.3)
    if seed % DEPLOYS_EVERY == NOTIFIES_REMAINDER:
        return shape.with_notifiers()
    return shape.with_parts() if seed % DEPLOYS_EVERY == PARTS_REMAINDER else shape


def build_policy(random: Random, shape: Shape = WHOLE) -> Policy:
    """Build the fleet's policy. Modes, floors and limits are random."""
    clusters = tuple(
        ClusterEntry(
            name=ClusterName(name),
            provider=ProviderName(provider),
            region=RegionName(region),
            datacenter=DatacenterName(datacenter),
            ipv4=(f"198.51.100.{number + 11}",),
            hostname=f"{name}.example.net",
            fence=FenceMode.POLICY,
            heartbeat_sha256="0" * 64 if name in HEARTBEAT_CLUSTERS else "",
        )
        for number, (provider, region, datacenter, name) in enumerate(CLUSTER_LOCATIONS)
        if name in shape.clusters
    )
    names = tuple(entry.name for entry in clusters)
    even = tuple(PlacementRule(cluster=name) for name in names)
    rules = (replace(even[0], weight=2), *even[1:]) if shape.trait == WEIGHTED else even
    mode = random.choices((Mode.AUTO, Mode.APPROVE, Mode.RECOMMEND), (0.86, 0.1, 0.04))[0]
    # A team that states its load also knows whether its replicas collapse.
    utilisation = shape.behaviour.stated_utilisation
    load = StatedLoad(utilisation=utilisation, collapses=bool(utilisation) and shape.behaviour.collapses)
    shop = Application(
        name=ApplicationName("shop"),
        mode=mode,
        workloads=_shop_workloads(shape)
        if shape.parts
        else (Workload(ref=WEB, placement=even if shape.deploys else rules),),
        together=shape.parts,
        dns=(_dns_name("shop", names),),
        floor=shape.behaviour.safe_floor(random.choice((60, 100))),
        on_shortage=_on_shortage(random, shape),
        tier=1,
        load=load,
        data_probe=DataProbe(path=shape.behaviour.probe_path),
        ignores_connections=True,  # simulated clients keep none
        # Most fleets keep the default. Tying the option to a limit spares a further name for each shape.
        resumes_cron_jobs_when_silent=shape.deploys and shape.share < 1,
    )
    ledger = Application(
        name=ApplicationName("ledger"),
        mode=Mode.AUTO,
        workloads=(
            Workload(ref=API, placement=rules),
            Workload(
                ref=BOOKS,
                placement=tuple(PlacementRule(cluster=ClusterName(name)) for name in WRITER_CLUSTERS),
                writers=Writers.SINGLE,
            ),
        ),
        dns=(_dns_name("ledger", names),),
        floor=shape.behaviour.safe_floor(60),
        on_shortage=OnShortage.PARTIAL,
        tier=2,
        load=load,
        ignores_connections=True,
    )
    zone = Zone(
        name=ZONE,
        apex=APEX,
        primary=ZoneServer(address="192.0.2.53"),
        authoritative=(ZoneServer(address="192.0.2.53"), ZoneServer(address="192.0.2.54")),
    )
    timing = replace(TIMING, objective=replace(TIMING.objective, latency_ms=shape.behaviour.objective_ms))
    return Policy(
        generation="000000000000f001",
        fleet=Fleet(name="simulated", clusters=clusters, vantages=_vantages(shape), timing=timing),
        zones=(zone,),
        applications=tuple(
            replace(one, traffic=TrafficOrder.ADAPTIVE) if one.name in shape.behaviour.adaptive else one
            for one in (shop, ledger)
        ),
        notifiers=NOTIFIERS if shape.notifies else (),
        guards=GuardSettings(
            per_hour=random.choice((1, 2, 4)),
            per_day=random.choice((2, 8)),
            changes_per_second=random.choice((1.0, 100.0)),
            share_per_step=shape.share,
        ),
    )


def _vantages(shape: Shape) -> tuple[VantageEntry, ...]:
    regional = [
        VantageEntry(name=VantageName(f"v-{region}"), region=region) for region in shape.vantage_regions
    ]
    if shape.installed:
        return tuple(replace(one, controller=True, references=REFERENCES) for one in regional)
    return (
        VantageEntry(name=VantageName("control"), controller=True),
        VantageEntry(name=VantageName("elsewhere"), token_sha256="0" * 64),
        *(replace(one, token_sha256="0" * 64) for one in regional),
    )


def _shop_workloads(shape: Shape) -> tuple[Workload, ...]:
    """The workloads of `shop` in a fleet with `parts`.

    The first placement group cannot absorb a lost cluster's replicas of `WEB`: its maximum prevents that, or in a `short` fleet
    its node capacity.
    """
    rules = tuple(
        PlacementRule(cluster=ClusterName(name), group=int(name == STANDBY)) for name in shape.clusters
    )
    limited = tuple(
        rule if rule.group or shape.short else replace(rule, max_replicas=REPLICAS + 1) for rule in rules
    )
    return (
        Workload(ref=WEB, placement=limited),
        Workload(ref=CART, placement=rules, replicas=ReplicaMode.EACH),
        Workload(ref=SEARCH, placement=rules),
    )


def add_timetable(policy: Policy, random: Random) -> Policy:
    """Add a report every minute, one more scheduled job, and a time window that doubles one cluster's weight for `ledger`."""
    job = random.choice((JobKind.DEEP_PROBE, JobKind.SURVIVABILITY, JobKind.REBALANCE))
    schedules = (
        Schedule(name=ScheduleName("report"), cron="* * * * *", jitter_s=10.0, job=JobKind.REPORT),
        Schedule(name=ScheduleName("chore"), cron="*/2 * * * *", job=job),
    )
    favoured = random.choice(policy.fleet.clusters)
    window = Window(
        name="peak",
        cron=f"{random.randint(0, 4)} * * * *",
        timezone="UTC",
        duration_s=random.choice((60.0, 120.0)),
        weights=tuple((one.name, 2 if one is favoured else 1) for one in policy.fleet.clusters),
    )
    shop, ledger = policy.applications
    return replace(policy, schedules=schedules, applications=(shop, replace(ledger, windows=(window,))))


def edit_policy(policy: Policy, random: Random, behaviour: Behaviour) -> Policy:
    """The policy after an operator changed a capacity floor."""
    shop = replace(policy.applications[0], floor=behaviour.safe_floor(random.choice((60, 80, 100))))
    return replace(policy, applications=(shop, *policy.applications[1:]))


def _on_shortage(random: Random, shape: Shape) -> OnShortage:
    drawn = random.choice((OnShortage.HOLD, OnShortage.PARTIAL))
    return OnShortage.SHED if shape.short else drawn


def _dns_name(application: str, clusters: tuple[ClusterName, ...]) -> DNSName:
    return DNSName(
        name=f"{application}.{APEX}", zone=ZONE, record_type=RecordType.A, ttl=TTL_S, clusters=clusters
    )


def with_drill(policy: Policy, seed: int) -> Policy:
    """Add a random drill to the policy. `ledger` has a single writer in the north, so only `shop` can leave that region."""
    dice = Random(f"drill/{seed}")  # noqa: S311 - reproducible, not secret
    whole = bool(policy.databases) or dice.random() < 0.5
    regions = ["south", "west", *(["north"] * (not whole or bool(policy.databases)))]
    drill = Drill(
        name="monthly",
        domains=tuple(f"region/{name}" for name in dice.sample(regions, len(regions))),
        how=DrillMethod.REGION if whole else DrillMethod.APPLICATION,
        applications=() if whole else (ApplicationName("shop"),),
        databases=tuple(one.name for one in policy.databases if dice.random() < 0.7),
        hold_s=dice.choice((10.0, 30.0, 90.0)),
    )
    return replace(policy, drills=(drill,))
