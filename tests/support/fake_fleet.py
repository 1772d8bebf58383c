"""A whole fleet in memory: twins behind every port around the shipped controller, in virtual or real time."""

import asyncio
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from failover.controller.app import Controller
from failover.controller.assembly import Host, assemble
from failover.controller.clock import InlineCompute
from failover.controller.pace import Pace
from failover.controller.ports import ApiAddress, Identity, Ports
from failover.lab.fakes.cluster import InMemoryCluster
from failover.lab.fakes.cluster_world import ClusterWorld
from failover.lab.fakes.database import DatabaseWorld, InMemoryDatabaseDriver
from failover.lab.fakes.host_lookup import InMemoryHostLookup
from failover.lab.fakes.metrics import InMemoryMetrics
from failover.lab.fakes.receivers import Receivers
from failover.lab.fakes.resolver import InMemoryResolver
from failover.lab.fakes.source import InMemoryPolicySource
from failover.lab.fakes.store import InMemoryStore, StoreDisk
from failover.lab.fakes.zone import InMemoryZone, ZoneWorld
from failover.lab.virtual import VirtualClock
from failover.model.bursts import BurstOrder
from failover.model.ids import ClusterName, DatabaseName, ZoneName
from failover.model.observation import Observation, Outcome, VantageReport
from failover.model.policy import Policy, WorkloadRef
from failover.model.ports import Clock, Cluster, DatabaseDriver, Store
from failover.model.telemetry import TelemetryEvent
from failover.model.timing import Timing
from failover.probes import ProbeRunner
from tests.support.fake_prober import FakeProber, PathWorld


async def no_problems() -> str:
    """The live check opens real clusters."""
    return ""


def virtual_pace(timing: Timing) -> Pace:
    """On a virtual clock, which has no lag: fewer turns of the loop make long stories short.

    The loop turns four times between two probes, and at least once a second. Tests ask the controller for its status. It
    stores the status after a command that changes something, and every 15 s; only then does it read what other processes stored.
    """
    tick_s = min(1.0, timing.interval_s / 4)
    return replace(
        Pace(),
        tick_s=tick_s,
        status_every_s=15.0,
        facts_every_s=15.0,
        conditions_every_s=15.0,
        meters_its_loop=False,
    )


@dataclass(slots=True)
class Log:
    """Every telemetry event, as text with its (virtual) time: the log that the same seed repeats."""

    lines: list[str] = field(default_factory=list)
    pages: list[str] = field(default_factory=list)
    """Names of the events that wake somebody."""

    def emit(self, event: TelemetryEvent) -> None:
        self.lines.append(f"{event.at.isoformat()} {event.name} {event.sentence}")
        if event.page:
            self.pages.append(event.counts_as or event.name)


class FakeFleet:
    """The world (clusters, zones, paths, disk) and the controllers that run in it."""

    serves = False
    """Whether a controller runs all its loops, the scheduler included."""

    def __init__(self, policy: Policy, clock: Clock, *, seed: int, ready_s: float = 1.0) -> None:
        self.policy = policy
        self.clock = clock
        self.random = random.Random(seed)
        self.paths = PathWorld()
        self.disk = StoreDisk()
        self.clusters = {
            entry.name: ClusterWorld(entry.name, clock, ready_s=ready_s) for entry in policy.fleet.clusters
        }
        self.zones = {zone.name: ZoneWorld(zone, clock) for zone in policy.zones}
        self.host_lookup = InMemoryHostLookup()
        self.databases = {one.name: DatabaseWorld(one, clock) for one in policy.databases}
        self.drivers: dict[DatabaseName, DatabaseDriver] = {}
        """Real drivers, in place of the twins of these databases."""
        self.adapters: dict[ClusterName, Cluster] = {}
        """Real adapters, in place of the twins of these clusters."""
        self.metrics = InMemoryMetrics(clock)
        self.log = Log()
        self.receivers = Receivers(clock)
        self._pace = virtual_pace(policy.fleet.timing) if isinstance(clock, VirtualClock) else Pace()
        self.silent: set[str] = set()
        """Vantages that send nothing."""
        self.cut_off: set[str] = set()
        """Vantages that reach the controller and nothing else."""
        self.controller: Controller | None = None
        self._task: asyncio.Task[None] | None = None
        self._vantages: list[ProbeRunner] = []
        self._pulled: tuple[str, object] = (policy.generation, None)
        self._lives = 0
        self._bursts: BurstOrder | None = None

    # -- the world -----------------------------------------------------------------------------------------------------

    def kill_cluster(self, name: str) -> None:
        """The cluster, its endpoint and its API server are gone."""
        self.paths.kill(name)
        self.clusters[ClusterName(name)].faults.down = True

    def revive_cluster(self, name: str) -> None:
        self.paths.revive(name)
        self.clusters[ClusterName(name)].faults.down = False

    def break_for_clients(self, application: str, cluster: str) -> None:
        """Requests by name that arrive there fail, and every probe stays fine. `paths.clients.clear()` ends it."""
        self.paths.clients[application, cluster] = Outcome.SERVER_ERROR

    def addresses(self, zone: str, name: str, record_type: str = "A") -> tuple[str, ...]:
        """What the primary serves now."""
        found = self.zones[ZoneName(zone)].current.record_sets.get((name, record_type))
        return found.values if found else ()

    def replicas(self, ref: WorkloadRef) -> dict[str, tuple[int, int]]:
        """(wanted, ready) by cluster."""
        return {
            name: ((workload := world.settle(ref)).wanted, workload.ready)
            for name, world in self.clusters.items()
            if ref in world.workloads
        }

    # -- vantages and controllers --------------------------------------------------------------------------------------

    def start_vantages(self) -> None:
        """Every vantage but the controller's own; each reports what it saw a moment later."""
        for entry in self.policy.fleet.vantages:
            if not entry.controller:
                self._vantages.append(self._vantage(entry.name))

    def update_vantages(self) -> None:
        """The vantages pull the controller's list of probes."""
        assert self.controller is not None
        for runner in self._vantages:
            runner.update(self.controller.in_force.probes.all, self.controller.policy.generation)
        self._pulled = (self.controller.policy.generation, self.controller.in_force.probes.duties)

    def _follow_checks(self) -> None:
        """Checks come and go with replicas and DNS records. A new policy waits for `update_vantages`."""
        if self.controller is not None and self._pulled[0] == self.controller.policy.generation:
            duties = self.controller.in_force.probes.duties
            if duties and duties is not self._pulled[1]:
                self.update_vantages()

    def _follow_bursts(self) -> None:
        """A real vantage finds the leader's order in the receipt for a report."""
        order = next((one.bursts for one in self._receivers_of_reports() if one.bursts and one.acting), None)
        if order is not self._bursts:
            self._bursts = order
            for runner in self._vantages:
                runner.burst(order)
        for controller in self._receivers_of_reports():
            for runner in self._vantages:
                runner.look(controller.offered_looks)

    def _prober(self, vantage: str) -> FakeProber:
        dice = self.random if self.policy.measures_clients else random.Random(vantage)
        resolver = InMemoryResolver(self.zones.values(), self.policy.fleet.clusters, dice)
        return FakeProber(vantage, self.paths, self.clock, self.random, resolver=resolver)

    def _vantage(self, name: str) -> ProbeRunner:
        region = next(entry.region for entry in self.policy.fleet.vantages if entry.name == name)
        runner = ProbeRunner(
            vantage=name,  # type: ignore[arg-type]
            boot_id=f"boot-{name}",
            prober=self._prober(name),
            clock=self.clock,
            source_of_random=self.random,
            sink=lambda observation, ended: self._report(observation, region),
            jitter=self.policy.fleet.timing.jitter,
            meter=self._pace.meters_its_loop,
        )
        assert self.controller is not None
        runner.update(self.controller.in_force.probes.all, self.policy.generation)
        return runner

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        """Cached, because `get_running_loop` makes a system call."""
        return asyncio.get_running_loop()

    def _report(self, observation: Observation, region: str) -> None:
        self._loop.call_soon(self._follow_checks)
        self._follow_bursts()
        if observation.vantage in self.silent or self._dead_region(region):
            return
        if observation.vantage in self.cut_off:
            observation = replace(observation, outcome=Outcome.LOCAL)
        report = VantageReport(
            vantage=observation.vantage,
            boot_id=observation.boot_id,
            sequence=observation.sequence,
            generation=observation.generation,
        ).with_observations([observation])
        for controller in self._receivers_of_reports():
            self._loop.call_later(0.05, controller.receive, report)

    def _receivers_of_reports(self) -> Sequence[Controller]:
        return [self.controller] if self.controller else []

    def _dead_region(self, region: str) -> bool:
        entries = [entry for entry in self.policy.fleet.clusters if entry.region == region]
        return bool(entries) and all(self.clusters[entry.name].faults.down for entry in entries)

    def boot(
        self, store: Store | None = None, *, clock: Clock | None = None, vantage: str = ""
    ) -> Controller:
        """A new controller process over the same disk and world. `store`: another one than the twin over `disk`.

        `vantage`: its own, where the policy has several controllers.
        """
        self._lives += 1
        holder = f"controller-{self._lives}"
        own = vantage or next(
            (entry.name for entry in self.policy.fleet.vantages if entry.controller), "control"
        )
        zones = {name: InMemoryZone(world) for name, world in self.zones.items()}
        for zone in zones.values():
            zone.follow(self.policy)
        ports = Ports(
            clock=clock or self.clock,
            compute=InlineCompute(),
            store=store or InMemoryStore(self.disk, self.clock),
            telemetry=self.log,
            sender=self.receivers,
            prober=self._prober(own),
            metrics=self.metrics,
            hosts=self.host_lookup,
            clusters={
                name: self.adapters.get(name) or InMemoryCluster(world)
                for name, world in self.clusters.items()
            },
            zones=dict(zones),
            databases={
                name: self.drivers.get(name)
                or InMemoryDatabaseDriver(world, lambda cluster: not self.clusters[cluster].faults.down)
                for name, world in self.databases.items()
            },
            api_servers={
                name: ApiAddress(address="192.0.2.1", port=6443, server_name=str(name), ca_pem="")
                for name in self.clusters
            },
            identity=Identity(holder=holder, boot_id=holder, process=self._lives),
            random=self.random,
        )
        self.controller = assemble(
            ports,
            self.policy,
            Host(source=InMemoryPolicySource(), pace=self._pace, vantage=vantage, validate=no_problems),
        )
        self._task = asyncio.ensure_future(self.controller.serve() if self.serves else self.controller.run())
        return self.controller

    async def crash(self) -> None:
        """The controller process dies here: nothing is released, nothing more is written."""
        assert self._task is not None
        assert self.controller is not None
        holder = self.controller.ports.identity.holder
        self.controller.context.leadership.lease = None
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)
        self.disk.gone.add(holder)
        self.controller = None

    async def until(self, what: Callable[[], Any], *, seconds: float, step: float = 0.05) -> float:
        """Wait until something holds; returns how long it took. Raises TimeoutError with the log's tail."""
        began = self.clock.now().mono
        while not what():
            if self.clock.now().mono - began > seconds:
                raise TimeoutError(
                    f"not within {seconds} s; the log ends:\n" + "\n".join(self.log.lines[-30:])
                )
            await self.clock.sleep(step)
        return self.clock.now().mono - began

    async def stop(self) -> None:
        for runner in self._vantages:
            runner.stop()
        self._vantages.clear()
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
