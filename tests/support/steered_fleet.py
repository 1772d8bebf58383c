"""A twin fleet whose application has a steered name at Route 53: A and AAAA aliases of its three clusters."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from failover.dnszones.steering.routing_records import ALIAS_TTL_S, RoutingRecord
from failover.lab.fakes.routed_name import RoutedName
from failover.lab.fakes.zone import ZoneWorld
from failover.lab.virtual import VirtualClock
from failover.model.guard_settings import AddReplicas
from failover.model.ids import ClusterName
from failover.model.members import Routing, Weight
from failover.model.policy import DataProbe, Mode, Policy
from failover.model.records import RecordType
from failover.model.verdict import VerdictKind
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, REGIONS, SLOW_PROBES, WEB, policy

Records = tuple[RoutingRecord, ...]


def member(region: str, routing: Routing, /, **fields: Any) -> Records:
    """The aliases of a region's cluster. Their set identifier is the region, and they evaluate their target's health."""
    usual: dict[str, Any] = {"targets": (f"dualstack.{region}-1.example.net.",), "watches_target": True}
    return tuple(
        RoutingRecord(
            record_type=kind,
            identifier=region,
            ttl=ALIAS_TTL_S,
            routing=routing,
            alias=True,
            **usual | fields,
        )
        for kind in ("A", "AAAA")
    )


def weighted(*weights: Weight) -> Records:
    """The members of north, south and west."""
    return tuple(
        one
        for region, weight in zip(REGIONS, weights, strict=True)
        for one in member(region, Routing.WEIGHTED, weight=weight)
    )


def latency() -> Records:
    """The members of north, south and west, each with its owner's health check."""
    return tuple(
        one
        for region in REGIONS
        for one in member(region, Routing.LATENCY, region=region, check=f"{region}-check")
    )


def primary_and_secondary() -> Records:
    """North, with its owner's health check, and south."""
    return (
        *member("north", Routing.FAILOVER, check="north-check"),
        *member("south", Routing.FAILOVER, secondary=True),
    )


def steered_policy(
    *,
    mode: Mode = Mode.AUTO,
    regions: Sequence[str] = REGIONS,
    named: bool = False,
    max_replicas: int | None = None,
    prescales: bool = False,
) -> Policy:
    """`regions`: where the application runs. `named`: `steer` names its members, and it has a probe. `max_replicas`: of north and south."""
    made = policy(mode=mode, timing=SLOW_PROBES)
    if prescales:
        made = replace(made, guards=replace(made.guards, add_replicas=AddReplicas.ON_SUSPICION))
    (shop,), (zone,) = made.applications, made.zones
    clusters = tuple(ClusterName(f"{region}-1") for region in regions)
    rules = tuple(
        rule if rule.cluster == "west-1" else replace(rule, max_replicas=max_replicas)
        for rule in shop.workloads[0].placement
        if rule.cluster in clusters
    )
    name = replace(
        shop.dns[0],
        record_type=RecordType.STEERED,
        clusters=clusters,
        identifiers=tuple(zip(clusters, regions, strict=True)) if named else (),
    )
    shop = replace(
        shop,
        workloads=(replace(shop.workloads[0], placement=rules),),
        dns=(name,),
        data_probe=DataProbe(path="/healthz") if named else None,
    )
    return replace(made, applications=(shop,), zones=(replace(zone, provider="route53", adopt=False),))


class SteeredFleet(FakeFleet):
    """A twin fleet with one zone, in which `NAME` has routing records."""

    @property
    def zone(self) -> ZoneWorld:
        return next(iter(self.zones.values()))

    @property
    def routed(self) -> RoutedName:
        """The records and the TXT lines that the zone holds."""
        return self.zone.current.routed[NAME]

    @property
    def weights(self) -> tuple[Weight, ...]:
        """Of the A records."""
        return tuple(one.weight for one in self.routed.records if one.record_type == "A")

    @property
    def answered(self) -> set[str]:
        """The set identifiers with which the provider answers."""
        return self.routed.answered(self.zone.is_healthy)

    def holds(self, records: Records) -> bool:
        """Whether the zone has exactly these records, and no TXT record beside them."""
        return self.routed == RoutedName(name=NAME, records=records)

    async def start(self) -> None:
        """Boot a controller, and wait until it finds every cluster healthy."""
        context = self.boot().context
        await self.until(lambda: context.observed.zones, seconds=10)
        if not self._vantages:
            self.start_vantages()
        await self.until(lambda: context.judgement.warm_up is None, seconds=120, step=1)
        await self.until(
            lambda: all(one.kind is VerdictKind.HEALTHY for one in context.judgement.verdicts),
            seconds=120,
            step=1,
        )
        await self.clock.sleep(15)


async def a_steered_fleet(
    records: Records, replicas: Sequence[int] = (6, 6, 6), **changes: Any
) -> SteeredFleet:
    """`replicas`: in north, south and west. `changes`: see `steered_policy`."""
    fleet = SteeredFleet(steered_policy(**changes), VirtualClock(), seed=1)
    for cluster, count in zip(fleet.clusters.values(), replicas, strict=False):
        cluster.add(WEB, count)
    fleet.zone.set_routing(NAME, records)
    await fleet.start()
    return fleet
