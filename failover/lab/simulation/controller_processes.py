"""Models a controller's process in the simulation, so that faults can freeze it, kill it or cut it off from the network.

The real controller runs as an asyncio task. "Frozen" means suspended, as by SIGSTOP: the task makes no progress while time
passes for everybody else.
"""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from failover.controller.app import Controller
from failover.lab.fakes.source import InMemoryPolicySource
from failover.model.ids import ApplicationName, Epoch
from failover.model.objects import Manifests
from failover.model.ports import Clock
from failover.model.time import Now

from .fault_layers import Layers
from .manifest_folder import ManifestFolder


class SimSource(InMemoryPolicySource):
    """One controller's source of application manifests. It rereads the simulated manifest folder, if any, after each change."""

    def __init__(self, folder: ManifestFolder | None, holder: str) -> None:
        super().__init__()
        self._folder, self._holder = folder, holder
        self._stamp: object = None

    def latest_manifests(self) -> Mapping[ApplicationName, Manifests]:
        if self._folder is not None and self._folder.stamp != self._stamp:
            self._stamp, self.manifests = self._folder.stamp, self._folder.read(self._holder)
        return self.manifests


class ProcessClock:
    """The clock of one process. While the process is frozen, `sleep` does not return."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.now: Callable[[], Now] = clock.now
        self.running = asyncio.Event()
        self.running.set()

    async def sleep(self, seconds: float) -> None:
        await self._clock.sleep(seconds)
        if not self.running.is_set():
            await self.running.wait()


@dataclass(eq=False)
class SimProcess:
    """A controller process. `holder` is its name in leases and in the log. `vantage` names its built-in vantage."""

    holder: str
    clock: ProcessClock
    paths: Layers
    """The active network faults of the whole fleet. The key `own-network` cuts off every controller."""
    vantage: str = "control"
    controller: Controller | None = None
    task: asyncio.Task[None] | None = None
    started_at: float = 0.0
    leases: dict[Epoch, float] = field(default_factory=dict)
    """When this process's lease expires according to the store, by epoch."""
    disconnected: Layers = field(default_factory=Layers)
    """Faults that cut off this process alone."""

    @property
    def cut_off(self) -> bool:
        """True if the process has no network: it reaches no cluster and no name server, and receives no heartbeats."""
        return bool(self.disconnected) or self.paths.has("own-network")

    async def wait_while_frozen(self) -> None:
        """Return once the process is not frozen."""
        if not self.clock.running.is_set():
            await self.clock.running.wait()

    @property
    def alive(self) -> bool:
        return self.task is not None and not self.task.done()

    @property
    def responsive(self) -> bool:
        """True if the process runs and is not frozen."""
        return self.alive and self.clock.running.is_set()
