"""The simulated fleet in which outages are played: the default installation, with the regions and applications of a shape."""

import asyncio
from dataclasses import replace

from failover.controller.app import Controller
from failover.controller.pace import Pace
from failover.dnszones.steering.routing_records import RoutingRecord
from failover.lab.fakes.zone import ZoneWorld
from failover.lab.simulation.behaviour import Behaviour
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.faults.clusters import kill_clusters
from failover.lab.simulation.faults.registry import combine_undos
from failover.lab.simulation.faults.requests import fail_requests
from failover.lab.simulation.fleet import APEX, FIVE_REGIONS, INSTALLED, WHOLE, ZONE
from failover.lab.simulation.request_faults import RequestFault
from failover.lab.simulation.scenario_file import ScenarioSettings
from failover.lab.simulation.scenario_player import apply_settings
from failover.lab.simulation.timely_conditions import evaluate_in_time
from failover.lab.simulation.waiting import wait_until_healthy
from failover.lab.simulation.world import PACE, SimulatedWorld
from failover.model.ids import ClusterName, VantageName
from failover.model.members import Routing
from failover.model.observation import Outcome
from failover.model.policy import Application, DataProbe, OnShortage, PlacementRule, TrafficOrder
from failover.model.ports import Clock
from failover.model.records import RecordSet, RecordType
from failover.model.zones import Publish, Zone
from failover.status.condition import Rank
from failover.status.headline import STATUS_WORDS, headline_of

from .physics import WORKLOADS, Answer, Physics, usual_answer
from .shape import Shape

CALM_S = 30
WITH_SHARES = (*RequestFault, "false-alarm")
HIT_CONTROLLERS = ("controller-dead", "controller-cut-off", "etcd-cut-off")
SWITCHED = (*WITH_SHARES, *HIT_CONTROLLERS, "dead", "api-server", "dns-api")
"""The faults that the simulation must know. `Physics` alone plays the others."""
SHIPPED_PACE = Pace(meters_its_loop=False)
CHEAP_PACE = replace(PACE, keeps_prepared_s=SHIPPED_PACE.keeps_prepared_s)
QUICK_PACE = replace(CHEAP_PACE, conditions_every_s=240.0, status_every_s=600.0, save_every_s=60.0)
"""It builds the status so rarely that pages mean nothing."""
PACES = {"real": SHIPPED_PACE, "usual": CHEAP_PACE, "quick": QUICK_PACE}


def cluster_of(region: str) -> ClusterName:
    return ClusterName(f"{region}-a1")


class UncheckedZone(ZoneWorld):
    """A zone whose provider has no health checks of its own, so that only the controller moves clients."""

    def __init__(self, zone: Zone, clock: Clock) -> None:
        super().__init__(zone, clock)
        self.in_flight: dict[int, object] = {}
        """The controllers' simulated clients note their changes here."""


class OutageWorld(SimulatedWorld):
    """The controllers run in north (the leader), south and west. With two regions, west has only the witness."""

    def __init__(
        self,
        shape: Shape,
        *,
        seed: int,
        pace: Pace = CHEAP_PACE,
        five_vantages: bool = False,
        traffic: TrafficOrder = TrafficOrder.ADAPTIVE,
    ) -> None:
        layout = replace(
            WHOLE if five_vantages else INSTALLED,
            clusters=(FIVE_REGIONS if shape.fleet.regions == 5 else INSTALLED).clusters,
            behaviour=Behaviour(
                headroom=shape.fleet.headroom, probes_feel_load=True, objective_ms=shape.objective
            ),
        )
        super().__init__(seed, layout.with_notifiers(), pace)
        self._shape, self._undos = shape, dict[tuple[str, str, float], Undo]()
        self.receivers.faults.clear()
        self.receivers.latency_s = 0.05
        for cluster in self.clusters.values():
            cluster.workloads.clear()
        self.physics = Physics(
            shape, {region: self.clusters[cluster_of(region)] for region in shape.fleet.region_names}
        )
        self._write_policy(traffic)
        self._write_zone()

    def _write_policy(self, traffic: TrafficOrder) -> None:
        shape = self._shape
        policy = apply_settings(self.policy, ScenarioSettings(timing="balanced", floor=shape.fleet.floor))
        template, timing = replace(policy.applications[0], traffic=traffic), policy.fleet.timing
        fleet = replace(
            policy.fleet,
            clusters=tuple(replace(cluster, heartbeat_sha256="") for cluster in policy.fleet.clusters),
            witnesses=(cluster_of("west"),) if shape.fleet.regions == 2 else (),
            timing=replace(timing, objective=replace(timing.objective, latency_ms=shape.objective)),
        )
        self.full_policy = replace(
            policy,
            fleet=fleet,
            applications=tuple(
                self._application(template, name) for name in sorted(shape.fleet.application_names)
            ),
            zones=tuple(
                replace(zone, provider="route53") if self._is_steered else zone for zone in policy.zones
            ),
        )
        self.enforce_policy(self.full_policy)

    @property
    def _is_steered(self) -> bool:
        return self._shape.fleet.routing in ("weighted", "latency")

    def _application(self, template: Application, name: str) -> Application:
        shape, fleet = self._shape, self._shape.fleet
        if hasattr(template, "load"):  # releases without this field can be compared, and ignore the statement
            template = replace(template, load=replace(template.load, **shape.statement.model_dump()))
        placement = tuple(  # the weights match the clients, as the manual advises
            PlacementRule(
                cluster=cluster_of(region),
                weight=max(1, round(100 * share)) if fleet.clients else 1,
                group=0 if share else 1,
            )
            for region, share in fleet.shares.items()
        )
        workload = replace(
            template.workloads[0], ref=WORKLOADS[name], placement=placement, standby=fleet.standby
        )
        dns_name = replace(
            template.dns[0],
            name=f"{name}.{APEX}",
            ttl=fleet.ttl,
            clusters=tuple(rule.cluster for rule in placement),
            record_type=RecordType.STEERED if self._is_steered else RecordType.A,
            publish=Publish.FIRST if fleet.routing == "standby" else Publish.ALL,
        )
        return replace(
            template,
            name=name,
            on_shortage=OnShortage(fleet.on_shortage),
            data_probe=None if shape.probe == "none" else DataProbe(path=shape.probe),
            workloads=(workload,),
            dns=(dns_name,),
        )

    def _write_zone(self) -> None:
        fleet, weighted = self._shape.fleet, self._shape.fleet.routing == "weighted"
        zone = self.zones[ZONE] = UncheckedZone(self.policy.zones[0], self.clock)
        addresses = {
            region: self.policy.fleet.cluster(cluster_of(region)).ipv4 for region in usual_answer(fleet)
        }
        values = tuple(sorted(targets[0] for targets in addresses.values()))
        routing_records = tuple(
            RoutingRecord(
                record_type="A",
                identifier=region,
                targets=targets,
                ttl=fleet.ttl,
                routing=Routing.WEIGHTED if weighted else Routing.LATENCY,
                weight=round(100 * fleet.shares[region]) if weighted else 1,
                region="" if weighted else region,
            )
            for region, targets in addresses.items()
        )
        for application in fleet.application_names:
            name = f"{application}.{APEX}"
            if self._is_steered:
                zone.set_routing(name, routing_records)
            else:
                zone.set_records(RecordSet(name=name, record_type=RecordType.A, ttl=fleet.ttl, values=values))

    async def start(self) -> None:
        """Start the controllers, and let them watch the healthy fleet for a while."""
        self.boot()
        self.start_vantages()
        if self._pace is not QUICK_PACE:
            self.background_tasks.append(asyncio.ensure_future(evaluate_in_time(self)))
        await wait_until_healthy(self)
        await self.clock.sleep(CALM_S)

    async def end(self) -> None:
        await self.stop()
        for task in self.background_tasks:
            task.cancel()

    def answer(self, application: str = "shop") -> Answer:
        """What the last name server tells clients. It answers even while the provider's API is silent."""
        zone, name = self.zones[ZONE], f"{application}.{APEX}"
        version = zone.seen_by(zone.servers[-1])
        if name in version.routed:
            answer = {
                record.identifier: share for record, share in version.routed[name].shares().items() if share
            }
        else:
            answer = {
                self.region_of(self.cluster_at(value)): 1.0 for value in version.record_sets[name, "A"].values
            }
        assert answer, f"{name} has no address"
        return answer

    def answers(self) -> dict[str, Answer]:
        return {name: self.answer(name) for name in self._shape.fleet.application_names}

    def carried_share(self, cluster: str, application: str) -> float:
        # The base class asks before `physics` exists.
        places = self.physics.places if hasattr(self, "physics") else {}
        place = places.get((application, self.region_of(cluster)))
        return place.carried if place else 1.0

    def play_second(self, second: int) -> float:
        """Let the faults of this second of the outage hold, and the clients send. Returns the failed requests."""
        self._switch_faults(second)
        lost = self.physics.step(second, self.answers())
        self.refresh_serving()
        return lost

    def _switch_faults(self, second: int) -> None:
        active = set()
        for fault in self._shape.faults:
            if fault.kind in SWITCHED and fault.holds(second):
                for region in set(fault.regions) & set(self.regions):
                    share = (
                        self._shape.share(second, region, [fault.kind]) if fault.kind in WITH_SHARES else 1.0
                    )
                    active.add((fault.kind, region, share))
        for key in [key for key in self._undos if key not in active]:
            self._undos.pop(key)()
        self._undos |= {key: self._begin(*key) for key in sorted(active) if key not in self._undos}

    def _begin(self, kind: str, region: str, share: float) -> Undo:
        name = cluster_of(region)
        if kind == "dead":
            return kill_clusters(self, [name], Outcome.TIMEOUT)
        if kind == "api-server":
            return combine_undos(
                self.paths.put(("control", name), Outcome.TIMEOUT), self.clusters[name].api.put("silent")
            )
        if kind == "false-alarm":  # `Physics` counts no client as failed
            return fail_requests(self, RequestFault.INGRESS, name, share)
        if kind == "dns-api":
            return self.attribute_overrides.set(self.zones[ZONE].primary.faults, "silent", True)
        if kind in HIT_CONTROLLERS:
            return self._hit_controller(kind, region)
        hit = self._shape.fleet.application_names if kind in ("dependency", "slow") else ("shop",)
        return combine_undos(
            *(fail_requests(self, RequestFault(kind), name, share, application) for application in hit)
        )

    def _hit_controller(self, kind: str, region: str) -> Undo:
        vantage = self.vantages.get(VantageName(f"v-{region}"))
        if vantage is None:  # east and centre run no controller
            return combine_undos()
        if kind == "controller-cut-off":
            return combine_undos(
                *(
                    process.disconnected.put(kind)
                    for process in self.processes
                    if process.vantage == vantage.name
                )
            )
        if kind == "etcd-cut-off":
            return vantage.faults.put("mute")
        undo = combine_undos(vantage.faults.put("dead"), vantage.faults.put("mute"))
        self.sync_installed_controllers()
        return combine_undos(undo, self.sync_installed_controllers)

    def leader(self) -> Controller | None:
        process = self.acting
        return process.controller if process and process.controller and process.controller.acting else None

    def status_word(self) -> str:
        if (leader := self.leader()) is None:
            return "no leader"
        ranks = (one.rank for one in leader.conditions.conditions.values())
        return STATUS_WORDS.get(min(ranks, default=Rank.NONE), "WARNING")

    def status_text(self) -> str:
        if (leader := self.leader()) is None:
            return "no leader"
        status, found = leader.conditions.fresh_status(), list(leader.conditions.conditions.values())
        rows = (
            f"{one.severity.value} {one.code}: {one.sentence} {list(one.commands) or ''}" for one in found
        )
        return "\n            ".join([": ".join(headline_of(status, found)), *rows])
