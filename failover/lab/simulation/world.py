"""Runs the real controller code, simulated vantages and operators' commands in a simulated fleet, in virtual time.

In an "installed" fleet, the controllers run inside the clusters, share etcd, and are the vantages themselves; `homes` maps each
such vantage to its cluster. In other fleets, `homes` is empty and the controllers run outside. `holder` is a controller
process's name. Events go to the `oracles`, which check the safety rules.
"""

import asyncio
from collections.abc import Callable
from copy import copy
from dataclasses import replace
from typing import Any

from failover.controller.app import Controller
from failover.controller.assembly import Host, StatusWatcher, assemble
from failover.controller.clock import InlineCompute
from failover.controller.pace import Pace
from failover.controller.ports import ApiAddress, Identity, Ports
from failover.lab.fakes.host_lookup import InMemoryHostLookup
from failover.model.errors import FailoverError, Refused
from failover.model.ids import VantageName
from failover.model.observation import Observation, Outcome
from failover.model.reasons import Refusal
from failover.model.telemetry import FIGURES, TelemetryEvent
from failover.supervision import start_task

from . import trace
from .controller_processes import ProcessClock, SimProcess, SimSource
from .databases.port import SimDriver
from .fleet import WHOLE, Shape
from .pushed_source import PushedSource
from .requests_by_name import SimClient
from .simulated_etcd import SimReplica
from .simulated_ports import SimClusterPort, SimProber, SimStorePort, SimZonePort
from .simulated_receivers import SimSender
from .true_state import TrueState
from .vantages import STEP_S, Probing, VantageState
from .volumes import TypedCommand

PERSON = "ada@desk"
ANSWER_TIMEOUT_S = 60.0
"""Seconds that an operator waits for a controller's answer."""
PACE = Pace(
    tick_s=1.0,
    reconsider_s=2.0,
    status_every_s=60.0,
    save_every_s=20.0,
    facts_every_s=15.0,
    conditions_every_s=15.0,
    manifests_every_s=5.0,
    notes_every_s=1.0,
    meters_its_loop=False,
    keeps_prepared_s=60.0,
)
"""Intervals of the simulated controllers. They are longer than the shipped ones, to save CPU; a virtual event loop
never lags.
"""


class ProcessLog:
    """Writes a controller's telemetry events to the log of the simulation."""

    def __init__(self, world: TrueState, holder: str) -> None:
        self._world, self._holder = world, holder

    def emit(self, event: TelemetryEvent) -> None:
        if event.name == FIGURES:
            return
        if event.name == "defect":
            self._world.log_defect(self._holder, event.sentence)
        else:
            self._world.log(f"{self._holder} {event.name} {event.sentence}")
        if event.name in ("defect", "verdict.changed"):
            self._world.note(
                trace.ControllerEvent(
                    at=self._world.mono, holder=self._holder, what=f"{event.name} {event.sentence}"
                )
            )


class SimulatedWorld(TrueState):
    """The true state of a fleet, and the controllers and vantages that run in it."""

    def __init__(self, seed: int, shape: Shape = WHOLE, pace: Pace | None = None) -> None:
        super().__init__(seed, shape)
        self._pace = pace or PACE
        self._probed: dict[str, tuple[float, Outcome]] = {}
        """By observation of an installed controller: when its probe ended, and the true outcome."""
        self._notes: dict[str, str] = {}
        self._volumes: dict[str, str] = {}
        self.status_watchers: list[StatusWatcher] = []

    # -- vantages ------------------------------------------------------------------------------------------------------

    def start_vantages(self) -> None:
        """Start all vantages except the controller's own, which starts with the controller."""
        for entry in self.policy.fleet.vantages:
            if not entry.controller:
                self.start_vantage(entry.name)
        self.send_heartbeats()
        self._step()

    def _step(self) -> None:
        """Let every vantage send its due probes and reports, and repeat after `STEP_S`."""
        now = self.mono
        if self.parts:  # pods come and go without a fault
            self.refresh_serving()
        for state in self.vantages.values():
            if state.probing is not None:
                state.probing.step(now)
        asyncio.get_running_loop().call_later(STEP_S, self._step)

    def start_vantage(self, name: str) -> None:
        """Start or restart a vantage, with a new boot id. In an installed fleet that restarts its controller."""
        if self.homes:
            self._restart_controllers({name})
            return
        state = self.vantages[VantageName(name)]
        if state.probing is not None:
            state.probing.stop()
        state.boot += 1
        state.probing = Probing(self, state, SimClient(self, name).ask)

    @property
    def probe_list_source(self) -> Controller | None:
        """The controller from which vantages get their probe list: the leader, or else any controller that answers."""
        first = None
        for process in self.processes:
            if process.controller is not None and process.responsive and not process.cut_off:
                if process.controller.acting:
                    return process.controller
                first = first or process.controller
        return first

    def is_cut_off(self, state: VantageState) -> bool:
        """True if the vantage's reports cannot reach any controller."""
        faults = state.faults
        if faults.has("dead") or faults.has("mute") or self.paths.has("own-network"):
            return True
        if not self.dead:
            return False
        region = self._clusters_of_region.get(state.region)
        return region is not None and all(self.dead.has(name) for name in region)

    def send_heartbeats(self) -> None:
        """Send a heartbeat from each cluster that is up and configured to send them, even while probes from outside fail. Repeats
        at every probe interval.
        """
        self._heartbeat_number += 1
        for entry in self.policy.fleet.clusters:
            if not entry.heartbeat_sha256 or self.is_dead(entry.name):
                continue
            for process in self.processes:
                if process.controller is not None and process.responsive and not process.cut_off:
                    process.controller.beat(entry.name, f"{entry.name}-1", self._heartbeat_number)
                    self.heartbeats_received[process.holder, str(entry.name)].append(self.mono)
        interval = self.policy.fleet.timing.interval_s
        asyncio.get_running_loop().call_later(interval, self.send_heartbeats)

    # -- lives ---------------------------------------------------------------------------------------------------------

    def boot(self) -> SimProcess:
        """Start a controller process on the shared store. If controllers are installed in the clusters, start each missing one
        that can run.

        Returns the process that started last.
        """
        if not self.homes:
            self._start(next(entry.name for entry in self.policy.fleet.vantages if entry.controller))
        elif not self.processes:  # the first one gets the lease, so that a scenario can name its region
            self._start(next(iter(self.homes)))
            asyncio.get_running_loop().call_later(STEP_S, self.boot)
        else:
            running = {process.vantage for process in self.processes if process.alive}
            for vantage in self.homes:
                if vantage not in running and self._can_run(vantage):
                    self._start(vantage)
        return self.processes[-1]

    def revive(self) -> None:
        """Start the controllers that a supervisor would start."""
        if self.homes or not any(process.alive for process in self.processes):
            self.boot()

    def sync_installed_controllers(self) -> None:
        """Stop installed controllers whose cluster or vantage is down, and restart those that can run again."""
        if self.homes:
            self._restart_controllers({name for name in self.homes if not self._can_run(name)})

    def _can_run(self, vantage: str) -> bool:
        dead = self.vantages[VantageName(vantage)].faults.has("dead")
        return not dead and not self.is_dead(self.homes[vantage])

    def _restart_controllers(self, vantages: set[str]) -> None:
        """Stop the controllers of these vantages at once, then start every controller that can run."""
        ending = [process for process in self.processes if process.alive and process.vantage in vantages]
        for process in ending:
            process.clock.running.clear()

        async def replace_them() -> None:
            await asyncio.gather(*map(self.kill, ending))
            self.boot()

        self.background_tasks.append(asyncio.ensure_future(replace_them()))

    def _start(self, vantage: str) -> None:
        """Start a controller process at this vantage, connected to the simulated clusters, zones and store."""
        number = len(self.processes) + 1
        process = SimProcess(
            holder=f"controller-{number}",
            vantage=vantage,
            clock=ProcessClock(self.clock),
            paths=self.paths,
            started_at=self.mono,
        )
        prober = SimProber(self, process)
        ports = Ports(
            clock=process.clock,
            compute=InlineCompute(),
            store=SimStorePort(self, process),
            shared_store=SimReplica(self, process, self._notes, self._volumes) if self.homes else None,
            telemetry=ProcessLog(self, process.holder),
            prober=prober,
            may_have_obstacles=False,
            hosts=InMemoryHostLookup(),
            sender=SimSender(self.receivers, process),
            clusters={name: SimClusterPort(self, target, process) for name, target in self.clusters.items()},
            zones={name: SimZonePort(self, target, process) for name, target in self.zones.items()},
            databases={one.name: SimDriver(self, process) for one in self.policy.databases},
            api_servers={
                name: ApiAddress(address="192.0.2.1", port=6443, server_name=str(name), ca_pem="")
                for name in self.clusters
            },
            identity=Identity(holder=process.holder, boot_id="machine-1", process=number),
            random=self.random,
        )

        host = Host(
            source=SimSource(self.folder, process.holder),
            pace=self._pace,
            vantage=vantage if self.homes else "",
            on_observation=self._observation_callback(process, prober),
            status_watchers=self.status_watchers,
        )
        if self.to_push is not None:
            process.task = start_task(
                lambda: self._serve(process, ports, host),
                lambda error: self.log_defect(process.holder, repr(error)),
            )
        else:
            process.controller = controller = assemble(ports, self.policy, host)
            process.task = asyncio.ensure_future(
                self._run_with_loops(controller) if self.folder or self.homes else controller.run()
            )
        self.processes.append(process)
        self.note(trace.ControllerEvent(at=self.mono, holder=process.holder, what="boot"))

    def _observation_callback(self, process: SimProcess, prober: SimProber) -> Callable[[Observation], None]:
        """Return a callback that passes each observation to the oracles once, whether this process made it or got it from another
        controller.
        """
        taken: set[str] = set()

        def heard(observation: Observation) -> None:
            """Pass the observation on, with the time and the true outcome of its probe."""
            if observation.vantage == process.vantage:
                truth = (self.mono, prober.actual[(*observation.subject.key, observation.signal)])
                if self.homes:
                    self._probed[observation.id] = truth
            elif observation.id in taken:
                return
            else:
                taken.add(observation.id)
                truth = self._probed[observation.id]
            self.note_observation(trace.ObservationReceived(self.mono, process.holder, observation, *truth))

        return heard

    async def _run_with_loops(self, controller: Controller) -> None:
        """Run the controller with the loops that manifests and etcd need."""
        async with asyncio.TaskGroup() as group:
            if self.folder:
                group.create_task(controller.in_force.follow_manifests(self._pace.manifests_every_s))
            group.create_task(controller.run())
            for loop in controller.standby_loops() if self.homes else ():
                group.create_task(loop)

    async def _serve(self, process: SimProcess, ports: Ports, host: Host) -> None:
        """Start from the policy in the store, and run every loop."""
        source = PushedSource(self, process)
        source.store = ports.store
        await source.fetch()
        process.controller = assemble(ports, source.load(), replace(host, source=source))
        await process.controller.serve()

    async def kill(self, process: SimProcess) -> None:
        """Kill the process like SIGKILL: it releases no lease and writes nothing more."""
        if process.task is None or (process.controller is None and not (self.homes and process.alive)):
            return
        if process.controller is not None:
            process.controller.context.leadership.lease = None
        process.task.cancel()
        process.clock.running.set()
        await asyncio.gather(process.task, return_exceptions=True)
        if not self.homes:  # etcd knows nothing of processes: there the lease has to run out
            self.disk.gone.add(process.holder)
        incomplete = self.disk.torn
        self.disk.crash()
        for entry in incomplete:
            late_s = self.mono - self.disk.torn_mono
            self.note(trace.Journaled(at=self.mono, holder=process.holder, entry=entry, late_s=late_s))
        process.controller = None
        self.note(trace.ControllerEvent(at=self.mono, holder=process.holder, what="killed"))

    @property
    def acting(self) -> SimProcess | None:
        """The leader's process, or else any running one. Frozen processes come last."""
        alive = [process for process in self.processes if process.alive and process.controller is not None]
        alive.sort(key=lambda process: not process.clock.running.is_set())
        leading = [
            process for process in alive if process.controller is not None and process.controller.acting
        ]
        return next(iter(leading or alive), None)

    @property
    def own_vantage(self) -> VantageState:
        """The leader's vantage, or else that of the controller that started last."""
        return self.vantage_of(self.acting or self.processes[-1])

    async def command(self, verb: str, **request: Any) -> dict[str, Any]:
        """Send an operator's command to the leader, and return its answer or `{"error": ...}`.

        After `ANSWER_TIMEOUT_S` the operator stops waiting. A controller that was frozen may still execute the command when it
        continues.
        """
        process = self.acting
        if process is None or process.controller is None or not process.clock.running.is_set():
            return {"error": "no controller answers"}
        asking = asyncio.ensure_future(self._run_command(process, process.controller, verb, request))
        self.background_tasks.append(asking)
        done, _ = await asyncio.wait([asking], timeout=ANSWER_TIMEOUT_S)
        return asking.result() if done else {"error": "no answer in time"}

    async def _run_command(
        self, process: SimProcess, controller: Controller, verb: str, request: dict[str, Any]
    ) -> dict[str, Any]:
        asked = {"actor": PERSON, "verb": verb, **request}
        refusals: tuple[Refusal, ...] = ()
        sent_at, folder = self.mono, copy(self.folder)
        typed = TypedCommand(request, sent_at)
        if self.volumes is not None:
            self.volumes.typed.append(typed)
        try:
            answer = await controller.command(asked)
        except Refused as error:
            refusals = error.refusals
            answer = {"error": str(error), "refused": [one.code for one in refusals]}
        except FailoverError as error:
            answer = {"error": f"{type(error).__name__}: {error}"}
        typed.answered_at = self.mono
        self.log(f"person {verb} {request} -> {answer.get('error') or str(answer)[:100]}")
        self.note(
            trace.CommandAnswered(
                at=self.mono,
                holder=process.holder,
                verb=verb,
                request=asked,
                answer=answer,
                refused=tuple(item.code for item in refusals),
                overridable=tuple(item.code for item in refusals if item.overridable),
                sent_at=sent_at,
                folder=folder if folder and self.folder and folder.stamp == self.folder.stamp else None,
            )
        )
        return answer

    async def stop(self) -> None:
        """Stop all vantages and kill all controllers."""
        for state in self.vantages.values():
            if state.probing is not None:
                state.probing.stop()
        for process in self.processes:
            if process.alive:
                await self.kill(process)
