"""One seed: three controllers, a region that is lost, faults of paths, members and processes, and what must hold."""

import asyncio
import json
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

from failover.controller.app import Controller
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.ids import RegionName, VantageName
from failover.model.policy import Policy, VantageEntry
from failover.model.records import RecordSet, RecordType
from failover.store.etcd.keyspace import parse_head
from failover.store.etcd.store import EtcdStore
from tests.simulation.replicated.etcd import REGIONS, InlineCopy, SimulatedClient, SimulatedEtcd
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB, policy

FAULTS_S, SETTLING_S = 90.0, 240.0
LEADER, HEAD = b"/sim/leader", b"/sim/head"
Undo = Callable[[], object]


class Witnessed(EtcdStore):
    """Notes what it acknowledges."""

    acknowledged: dict[int, set[str]]

    async def append_batch(self, epoch: Any, entries: Any) -> Any:
        written = await super().append_batch(epoch, entries)
        for one in written:
            self.acknowledged.setdefault(one.sequence, set()).add(one.hash)
        return written


def as_installed(written: Policy) -> Policy:
    """With the vantages of a default installation: a controller in each region, and no other."""
    vantages = tuple(
        VantageEntry(name=VantageName(one), region=RegionName(one), controller=True) for one in REGIONS
    )
    return replace(written, fleet=replace(written.fleet, vantages=vantages))


class ThreeControllers(FakeFleet):
    """`violations`: sentences that begin with the name of what was broken. `installed`: the controllers are the only vantages."""

    def __init__(self, seed: int, folder: Path, written: Policy | None = None) -> None:
        super().__init__(written or policy(), VirtualClock(), seed=seed)
        self.installed = all(one.controller for one in self.policy.fleet.vantages)
        self.lost: set[str] = set()
        self.folder, self.etcd = folder, SimulatedEtcd(self.random)
        self.etcd.on_put = self._put
        self.clocks = {region: VirtualClock() for region in REGIONS}
        self.running: dict[str, tuple[Controller, list[asyncio.Future[None]]]] = {}
        self.acknowledged: dict[int, set[str]] = {}
        self.violations: list[str] = []
        self._leader = ""
        for world in self.clusters.values():
            world.add(WEB, 6)
        addresses = tuple(sorted(entry.ipv4[0] for entry in self.policy.fleet.clusters))
        for zone in self.zones.values():
            zone.set_records(RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=addresses))

    def store_of(self, region: str) -> Witnessed:
        store = Witnessed(
            SimulatedClient(self.etcd, region), InlineCopy(self.folder / region), self.clocks[region]
        )
        store.acknowledged = self.acknowledged
        return store

    def start(self, region: str) -> None:
        store = self.store_of(region)
        controller = self.boot(store, clock=self.clocks[region], vantage=region if self.installed else "")
        controller.ports.shared_store = store
        parts = (
            store.follow(),
            controller.standby.follow_journal(),
            controller.peers.run(store, region),
            controller.fitness.run(),
        )
        assert self._task is not None
        self.running[region] = (controller, [self._task, *map(asyncio.ensure_future, parts)])

    async def end(self, region: str, *, cleanly: bool) -> None:
        controller, tasks = self.running.pop(region)
        if not cleanly:
            await controller.ports.store._client.close()  # type: ignore[attr-defined]
        for task in tasks:
            task.cancel()
        for outcome in await asyncio.gather(*tasks, return_exceptions=True):
            if isinstance(outcome, Exception):
                self.violations.append(f"crash: {outcome!r}")
        await controller.ports.store.close()

    async def lose(self, region: str) -> None:
        """Its cluster, its controller and its member of etcd die."""
        self.kill_cluster(f"{region}-1")
        self.lost.add(region)
        self.etcd.dead.add(region)
        if region in self.running:
            await self.end(region, cleanly=False)

    def _receivers_of_reports(self) -> Sequence[Controller]:
        return [controller for controller, _ in self.running.values()]

    def acting(self) -> list[str]:
        return [region for region, (controller, _) in self.running.items() if controller.acting]

    def _put(self, region: str, key: bytes, value: bytes) -> None:
        if key == LEADER and not json.loads(value)["released"]:
            self._leader = region
            if others := [one for one in self.acting() if one != region]:
                self.violations.append(f"two leaders: {region} takes over while {others[0]} acts")
        elif key == HEAD and region != self._leader:
            self.violations.append(f"succeeded: {region} appends, and {self._leader} took over")

    async def check_journal(self) -> None:
        """Against a copy that is made anew from etcd."""
        store = Witnessed(SimulatedClient(self.etcd, "north"), InlineCopy(self.folder / "new"), self.clock)
        await store._follower.sync()
        stored = {one.sequence: {one.hash} for one in await store.entries()}
        if lost := [number for number, hashes in self.acknowledged.items() if stored.get(number) != hashes]:
            self.violations.append(
                f"lost: entry {lost[0]} was acknowledged, and etcd ends at {parse_head(self.etcd.rows[HEAD][0])[0]}"
            )
        await store.close()

    async def fault(self) -> Undo:
        """Most faults strike the acting controller."""
        etcd, random = self.etcd, self.random
        region = random.choice([*self.acting() * 3, *self.running])
        others = [one for one in REGIONS if one != region]
        kind = random.choice(
            ("isolated", "one path", "member", "quorum", "lossy", "killed", "stopped", "clock")
        )
        self.log.lines.append(f"{self.clock.now().wall.isoformat()} fault {kind} {region}")
        if kind in ("killed", "stopped"):
            await self.end(region, cleanly=kind == "stopped")
            return lambda: self.start(region)
        if kind == "clock":
            self.clocks[random.choice(REGIONS)].wall_offset += timedelta(
                seconds=random.choice((-3600, 20, 3600))
            )
        etcd.cut = {
            frozenset((region, one)) for one in {"isolated": others, "one path": others[:1]}.get(kind, ())
        }
        etcd.dead = set({"member": [region], "quorum": others}.get(kind, ()))
        etcd.lossy = {region: random.choice(((0.5, 0.0), (0.0, 0.5), (0.0, 1.0)))} if kind == "lossy" else {}
        return lambda: (etcd.cut.clear(), etcd.dead.clear(), etcd.lossy.clear())

    def recovered(self) -> bool:
        ready = sum(ready for name, (_, ready) in self.replicas(WEB).items() if name != "north-1")
        return len(self.addresses("example-test", NAME)) == 2 and ready == 18 and len(self.acting()) == 1


async def _play(seed: int, folder: Path) -> ThreeControllers:
    world = ThreeControllers(seed, folder)
    for region in REGIONS:
        world.start(region)
    world.start_vantages()
    await world.clock.sleep(25)
    asyncio.get_running_loop().call_later(
        world.random.uniform(0, FAULTS_S / 2), world.kill_cluster, "north-1"
    )
    while world.clock.now().mono < 25 + FAULTS_S:
        undo = await world.fault()
        await world.clock.sleep(world.random.choice((1, 5, 12, 25)))
        undo()
        await world.clock.sleep(world.random.uniform(0, 6))
    try:
        await world.until(world.recovered, seconds=SETTLING_S, step=1)
    except TimeoutError:
        world.violations.append(f"liveness: {world.replicas(WEB)}, {world.addresses('example-test', NAME)}")
    world.violations += [f"defect: {line}" for line in world.log.lines if " defect " in line]
    for region in list(world.running):
        await world.end(region, cleanly=True)
    await world.stop()
    await world.check_journal()
    return world


def play(seed: int) -> ThreeControllers:
    with tempfile.TemporaryDirectory(prefix="replicated-") as folder:
        return run_virtual(_play(seed, Path(folder)))
