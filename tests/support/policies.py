"""Small policies for tests, built as values: three regions with a cluster each, five vantages, one application."""

from collections.abc import Sequence
from dataclasses import replace

from failover.model.guard_settings import AddReplicas, GuardSettings
from failover.model.ids import (
    ApplicationName,
    ClusterName,
    DatacenterName,
    ProviderName,
    RegionName,
    VantageName,
    ZoneName,
)
from failover.model.policy import (
    Application,
    ClusterEntry,
    FenceMode,
    Fleet,
    Mode,
    OnShortage,
    PlacementRule,
    Policy,
    VantageEntry,
    Workload,
    WorkloadRef,
)
from failover.model.records import RecordType
from failover.model.timing import Profile, Timing
from failover.model.zones import DNSName, Zone, ZoneServer

REGIONS = ("north", "south", "west")
WEB = WorkloadRef(object_kind="Deployment", namespace="shop", name="web")
NAME = "shop.example.test."
FAST = Timing(profile=Profile.FAST, interval_s=1.0, timeout_s=1.0, confirm_s=2.0, stable_s=10.0)
SLOW_PROBES = replace(FAST, interval_s=5.0, timeout_s=2.0, confirm_s=6.0)
"""For stories that last long and do not ask how soon a loss is noticed: most of a virtual second's cost is its probes."""


def cluster(region: str, number: int = 1, **changes: object) -> ClusterEntry:
    """`<region>-<number>` in its own datacenter."""
    place = REGIONS.index(region) + 1
    entry = ClusterEntry(
        name=ClusterName(f"{region}-{number}"),
        provider=ProviderName("alpha" if region != "west" else "beta"),
        region=RegionName(region),
        datacenter=DatacenterName(f"{region}-dc{number}"),
        ipv4=(f"198.51.100.{place * 10 + number}",),
        hostname=f"{region}-{number}.example.net",
        fence=FenceMode.POLICY,
    )
    return replace(entry, **changes)  # type: ignore[arg-type]


def policy(
    *, mode: Mode = Mode.AUTO, timing: Timing = FAST, clusters_per_region: int = 1, **changes: object
) -> Policy:
    """A fleet in which one application runs everywhere. Nothing is prepared on suspicion: that has tests of its own."""
    clusters = tuple(
        cluster(region, number + 1) for region in REGIONS for number in range(clusters_per_region)
    )
    vantages = (
        VantageEntry(name=VantageName("control"), controller=True),
        VantageEntry(name=VantageName("elsewhere"), token_sha256="0" * 64),
        *(
            VantageEntry(name=VantageName(f"v-{region}"), region=region, token_sha256="0" * 64)
            for region in REGIONS
        ),
    )
    names = tuple(entry.name for entry in clusters)
    shop = Application(
        name=ApplicationName("shop"),
        mode=mode,
        workloads=(
            Workload(ref=WEB, placement=tuple(PlacementRule(cluster=name, min_replicas=1) for name in names)),
        ),
        dns=(
            DNSName(
                name=NAME, zone=ZoneName("example-test"), record_type=RecordType.A, ttl=5, clusters=names
            ),
        ),
        on_shortage=OnShortage.HOLD,
    )
    zone = Zone(
        name=ZoneName("example-test"),
        apex="example.test.",
        primary=ZoneServer(address="192.0.2.53"),
        authoritative=(ZoneServer(address="192.0.2.53"), ZoneServer(address="192.0.2.54")),
    )
    made = Policy(
        generation="0123456789abcdef",
        fleet=Fleet(name="test", clusters=clusters, vantages=vantages, timing=timing),
        zones=(zone,),
        applications=(shop,),
        guards=GuardSettings(changes_per_second=100.0, add_replicas=AddReplicas.ON_VERDICT),
    )
    return replace(made, **changes)  # type: ignore[arg-type]


def with_others(made: Policy, names: Sequence[str]) -> Policy:
    """The policy with an application for each name. They have no workloads, and publish it as the first application does."""
    shop = made.applications[0]
    others = (
        replace(
            shop,
            name=ApplicationName(name.partition(".")[0]),
            workloads=(),
            dns=(replace(shop.dns[0], name=name),),
        )
        for name in names
    )
    return replace(made, applications=(*made.applications, *others))
