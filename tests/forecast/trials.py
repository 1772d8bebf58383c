"""Asks a calm simulated fleet for the forecast of one loss, causes that loss, and records what the clients then get.

Two of three seeds play a fleet of `failover simulate`, and the third one of the samples of `tests.outages`.
"""

import asyncio
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any

from failover.controller.decisions.offered_commands import request_of_command
from failover.lab.simulation.autoscalers import autoscale
from failover.lab.simulation.client_load import follow_clients
from failover.lab.simulation.faults.clusters import kill_clusters
from failover.lab.simulation.fleet import API, BOOKS, DATABASE_SEEDS, MAIN_WORKLOADS, shape_of
from failover.lab.simulation.judge.witness import Witness
from failover.lab.simulation.oracles.base import Runs
from failover.lab.simulation.simulated_operators import deploy_first_version, end_of_run
from failover.lab.simulation.waiting import wait_until_healthy
from failover.lab.simulation.world import SimulatedWorld
from failover.lab.virtual import run_virtual
from failover.model.ids import DomainKind
from failover.model.journal import RunState
from failover.model.observation import Outcome
from failover.model.policy import Mode, TrafficOrder
from tests.outages.sample import draw_sample
from tests.outages.shape import Fault
from tests.outages.world import QUICK_PACE, OutageWorld

FAILING_MIN = 0.01
"""Clients keep failing if this share of their requests does."""
CALM_S, SERVED_S = 20.0, 30
"""The calm before the loss, and how long clients must be served before a play ends."""
PATIENCE_S = 180.0
"""How long clients may fail beyond the TTL and two starts of pods."""
KINDS = {DomainKind.REGION: 11, DomainKind.CLUSTER: 4, DomainKind.DATACENTER: 2, DomainKind.PROVIDER: 3}
"""How often each kind of domain is lost."""


@dataclass(slots=True, kw_only=True)
class Trial:
    """`forecast`: each application's answer; one that the loss does not touch counts as automatic.

    `handled`: whether its clients were served again, with no person needed. `helped`: the same after the forecast's commands.
    `is_complete`: as many replicas of the workloads that serve clients are ready as before the loss.
    """

    seed: int
    fleet: str
    loss: str
    forecast: dict[str, str] = field(default_factory=dict)
    reasons: dict[str, str] = field(default_factory=dict)
    handled: dict[str, bool] = field(default_factory=dict)
    helped: dict[str, bool] = field(default_factory=dict)
    is_complete: bool = False

    @property
    def broken_promises(self) -> list[str]:
        return [
            name for name, answer in self.forecast.items() if answer == "automatic" and not self.handled[name]
        ]

    @property
    def useless_commands(self) -> list[str]:
        return [name for name, helped in self.helped.items() if not helped]

    @property
    def was_served(self) -> bool:
        return all(self.handled.values())

    @property
    def was_handled(self) -> bool:
        """An evacuation that leaves replicas missing ends `partial`, and asks a person for capacity."""
        return self.was_served and self.is_complete

    @property
    def was_promised(self) -> bool:
        return set(self.forecast.values()) == {"automatic"}


def play_trial(seed: int) -> Trial:
    return run_virtual(_sampled_trial(seed) if seed % 3 == 0 else _simulated_trial(seed))


def _ready(world: SimulatedWorld) -> list[int]:
    """For each application, the ready replicas of the workload that serves its clients."""
    refs = (application.workloads[0].ref for application in world.policy.applications)
    return [sum(world.ready(cluster, ref) for cluster in world.clusters) for ref in refs]


def _is_complete(world: SimulatedWorld, before: list[int]) -> bool:
    return all(now >= then for now, then in zip(_ready(world), before, strict=True))


async def _ask(world: SimulatedWorld, trial: Trial) -> list[dict[str, Any]]:
    (outcome,) = (await world.command("survivability", domains=[trial.loss]))["outcomes"]
    trial.forecast = {application.name: "automatic" for application in world.policy.applications}
    trial.forecast |= {row["application"]: row["answer"] for row in outcome["forecast"]}
    trial.reasons = {row["application"]: row["why"] for row in outcome["forecast"] if row["why"]}
    return list(outcome["forecast"])


async def _simulated_trial(seed: int) -> Trial:
    dice = Random(f"forecast/{seed}")
    # An eighth has a database. A time window would end the calm.
    shape = replace(shape_of(dice.choice(DATABASE_SEEDS) if dice.random() < 1 / 8 else seed), scheduled=False)
    world, runs = SimulatedWorld(seed, shape), Runs()
    witness = Witness(world, runs)
    world.watchers = [runs.see, witness.see]
    world.boot()
    world.start_vantages()
    if world.is_autoscaled(API):
        world.background_tasks.append(asyncio.ensure_future(autoscale(world)))
    await wait_until_healthy(world)
    if world.folder is not None:
        await deploy_first_version(world)
    if world.behaviour.probes_feel_load:
        world.background_tasks.append(asyncio.ensure_future(follow_clients(world)))
    witness.begin()
    await world.clock.sleep(CALM_S)
    (kind,) = dice.choices(list(KINDS), list(KINDS.values()))
    domain = dice.choice([one for one in world.policy.fleet.domains() if one.kind is kind])
    trial = Trial(seed=seed, fleet=shape.name, loss=str(domain))
    rows, before = await _ask(world, trial), _ready(world)
    lost = [entry.name for entry in world.policy.fleet.clusters_in(domain)]
    kill_clusters(world, lost, dice.choice((Outcome.TIMEOUT, Outcome.REFUSED)))
    trial.handled = await _await_service(world, witness)
    if trial.was_served and not _is_complete(world, before):
        await world.clock.sleep(world.behaviour.start_s)
    trial.is_complete = _is_complete(world, before)
    waiting = [row for row in rows if row["answer"] == "person"]
    # `store detach` needs a real machine.
    if waiting and not any("failover store detach" in row["commands"] for row in waiting):
        for command in dict.fromkeys(command for row in waiting for command in row["commands"]):
            await _type(world, command)
        served = await _await_service(world, witness)
        trial.helped = {row["application"]: served[row["application"]] for row in waiting}
    await world.stop()
    for task in world.background_tasks:
        task.cancel()
    return trial


def _awaiting_approval(world: SimulatedWorld) -> list[Any]:
    controller = world.acting.controller if world.acting else None
    return (
        [run for run in controller.context.open_runs() if run.state is RunState.AWAITING_APPROVAL]
        if controller
        else []
    )


async def _type(world: SimulatedWorld, command: str) -> None:
    for run in _awaiting_approval(world)[:1] if command == "failover approve" else ():
        command = f"{command} {run.id}"
    if request := request_of_command(command):
        deadline, answer = world.mono + PATIENCE_S, await world.command(**request)
        while "busy" in answer.get("refused", ()) and world.mono < deadline:
            await world.clock.sleep(1)
            answer = await world.command(**request)
        if answer.get("run"):
            await end_of_run(world, str(answer["run"]))


async def _await_service(world: SimulatedWorld, witness: Witness) -> dict[str, bool]:
    """Waits until all applications have been served for a while, or patience ends."""

    def is_served(name: str) -> bool:
        failing = (sum(second.failures[name]) for second in witness.record.seconds[-SERVED_S:])
        has_writer = name != "ledger" or any(world.ready(cluster, BOOKS) for cluster in world.clusters)
        waits = any(name in run.applications for run in _awaiting_approval(world))
        return max(failing) < FAILING_MIN and (has_writer or not _has_books(world)) and not waits

    deadline = world.mono + PATIENCE_S + 2 * world.behaviour.start_s
    # A loss that hurts nobody at once is watched until automation has had its say.
    await world.clock.sleep(2 * SERVED_S)
    while world.mono < deadline and not all(map(is_served, MAIN_WORKLOADS)):
        await world.clock.sleep(5)
    return {name: is_served(name) for name in MAIN_WORKLOADS}


def _has_books(world: SimulatedWorld) -> bool:
    return any(one.ref == BOOKS for application in world.policy.applications for one in application.workloads)


async def _sampled_trial(seed: int) -> Trial:
    dice = Random(f"forecast/{seed}")
    ((name, drawn),) = draw_sample(1, seed, hot=dice.random() < 0.3).items()
    region = dice.choice(drawn.fleet.region_names)
    # Clients that never ask DNS again fail whatever anybody does.
    fleet = drawn.fleet.model_copy(update={"sticky": 0.0})
    fault = Fault.model_validate({"kind": "dead", "in": [region]})
    shape = drawn.model_copy(update={"fleet": fleet, "faults": (fault,)})
    traffic = dice.choice((TrafficOrder.ADAPTIVE, TrafficOrder.AFTER_CAPACITY))
    world = OutageWorld(shape, seed=seed, pace=QUICK_PACE, traffic=traffic)
    assert {application.mode for application in world.policy.applications} == {Mode.AUTO}
    await world.start()
    trial = Trial(seed=seed, fleet=f"{name} {traffic} {fleet!r} {shape.statement!r}", loss=f"region/{region}")
    await _ask(world, trial)
    served_s, before = 0, _ready(world)
    for second in range(int(PATIENCE_S + 2 * fleet.start + fleet.ttl)):
        served_s = served_s + 1 if world.play_second(second) < FAILING_MIN else 0
        await world.clock.sleep(1)
        if served_s >= SERVED_S and second >= 2 * SERVED_S + fleet.start:
            break
    # The physics counts all applications together, so a failure is put down to those that were not promised, if there are any.
    is_served = served_s >= SERVED_S
    trial.handled = {
        name: is_served or (not trial.was_promised and answer == "automatic")
        for name, answer in trial.forecast.items()
    }
    trial.is_complete = _is_complete(world, before)
    await world.end()
    return trial
