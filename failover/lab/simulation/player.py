"""Plays one random simulation of `failover simulate`: starts a fleet, injects faults, fails back, and returns the findings.

The `seed` determines every random choice, including the kind of fleet (`shape`) and the timed list of faults (`schedule`). A
`phase` is one round of faults, recovery and failback. A lasting fault stays active through the failback.

Findings come from oracles, which check every event against a safety rule, and from `judge`, which rates the `Witness`'s record
of what clients and operators experienced.
"""

import asyncio
import gc
import hashlib
import random
from collections import Counter
from collections.abc import Callable, Collection, Coroutine, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from failover.lab.simulation.autoscalers import autoscale
from failover.lab.simulation.fleet import API
from failover.lab.simulation.settling import follow_status
from failover.lab.virtual import run_virtual
from failover.model.ids import StepId
from failover.model.journal import RunOpened, RunWidened, StepDone

from . import trace
from .behaviour import PLAIN_BEHAVIOUR, Behaviour
from .client_load import follow_clients
from .drills import end_of_drill, keep_drilling, play_one_drill
from .exit_codes import CommandFollower
from .fault_layers import Undo
from .fault_schedule import (
    FAULT_PHASE_S,
    ScheduledFault,
    schedule_of,
)
from .faults import FAULTS, Fault
from .faults.registry import NoEffect
from .faults.volumes import SECOND_LOSS_S
from .findings import worst_first
from .fleet import Shape, shape_of
from .judge.balance import Balances, balances_of
from .judge.circumstances import ReferenceMeter
from .judge.cost import NO_COST, Cost, Intolerable, cost_of, intolerable
from .judge.record import Second
from .judge.rules import judge, timeline
from .judge.witness import Witness
from .liveness import check_liveness
from .oracles import DATABASE_ORACLES, ORACLES, VOLUME_ORACLES, Violation
from .oracles.base import Oracle, OracleDispatcher, Runs
from .oracles.pages import wait_for_receivers
from .simulated_operators import (
    deploy_first_version,
    fail_back_regions,
    keep_answering_steps,
    keep_pushing,
    maybe_rebalance,
    rebalance_after_manual_scaling,
    stop_spare_controllers,
)
from .timely_conditions import evaluate_in_time
from .vantages import STEP_S
from .volume_users import keep_moving_volumes, keep_writing
from .waiting import (
    QUIET_PHASE_S,
    wait_for_open_runs,
    wait_for_steps_down,
    wait_until_healthy,
    wait_until_settled,
    wait_until_thawed,
)
from .world import SimulatedWorld

MIN_DURATION_S = 300.0
"""Shortest simulated duration of a seed, in seconds."""
ROUNDING_S = 0.001
"""Larger than the rounding errors of added virtual seconds."""
EARLY_FAILBACK_S = 60.0
"""How long operators ask for failback before regions are stable."""
FAILBACK_S = 45.0
"""How long operators ask for failback afterwards; then a refusal counts as the answer."""
PHASE_MAX_S = 7200.0
"""A phase that lasts longer than this counts as hung."""
ACKS_SHARE = 0.7
ASKS_EVERY_S = 5

ShouldStop = Callable[[Second, Sequence[Violation]], bool]
"""Gets the latest snapshot and the findings so far, every `ASKS_EVERY_S`."""


@dataclass(slots=True)
class Result:
    """The result of one seed: violations, worst first, the hash of the log (`digest`), and counts of everything that was
    exercised.

    `lines` is the log. `timeline` describes what clients and operators experienced, in lines to merge into the log.
    `without_effect`: the faults that found nothing to break. `stopped`: whether `stop` ended the simulation.
    `faults_from_s`: the second from which the times of `schedule` count. `balances`: the requests saved and harmed.
    """

    seed: int
    shape: str = ""
    behaviour: Behaviour = PLAIN_BEHAVIOUR
    simulated_s: float = 0.0
    violations: list[Violation] = field(default_factory=list)
    digest: str = ""
    lines: list[str] = field(default_factory=list)
    timeline: list[str] = field(default_factory=list)
    schedule: tuple[ScheduledFault, ...] = ()
    faults: Counter[str] = field(default_factory=Counter)
    verdicts: Counter[str] = field(default_factory=Counter)
    refusals: Counter[str] = field(default_factory=Counter)
    runs: Counter[str] = field(default_factory=Counter)
    steps: Counter[str] = field(default_factory=Counter)
    checks: Counter[str] = field(default_factory=Counter)
    cost: Cost = NO_COST
    balances: Balances = field(default_factory=dict)
    faults_from_s: float = 0.0
    without_effect: list[ScheduledFault] = field(default_factory=list)
    stopped: bool = False

    @property
    def intolerable(self) -> list[Intolerable]:
        return intolerable(self.violations, self.cost, self.faults.total())


def play(
    seed: int,
    schedule: Sequence[ScheduledFault] | None = None,
    *,
    fault_phase_s: float = FAULT_PHASE_S,
    least_s: float = MIN_DURATION_S,
    only: Sequence[str] = (),
    shape: Shape | None = None,
    tell: bool = False,
    until: Collection[str] = (),
    stop: ShouldStop | None = None,
) -> Result:
    """Play one seed in virtual time. The same seed, schedule and fleet produce the same log, byte for byte.

    `least_s`: a longer simulation repeats phases of faults, drawn from `only` if given. `shape`: the fleet; the seed
    decides by default. `tell`: keep the log in the result. `until`: stop as soon as all these invariants are broken.
    `stop`: ends the simulation when it returns True; up to then, the log is that of a whole simulation.
    """
    planned = tuple(schedule) if schedule is not None else schedule_of(seed, fault_phase_s=fault_phase_s)
    shape = shape or shape_of(seed)
    result = Result(seed=seed, shape=shape.name, behaviour=shape.behaviour, schedule=planned)
    fault_phase_s += SECOND_LOSS_S if shape.volumes else 0.0
    collecting = gc.isenabled()
    gc.disable()
    try:
        run_virtual(_play_world(result, shape, fault_phase_s, least_s, only, until, stop))
    except Exception as error:
        error.add_note(f"while simulating seed {seed}")
        raise
    finally:
        if collecting:
            gc.enable()
    result.digest = hashlib.sha256("\n".join(result.lines).encode()).hexdigest()
    if not tell:
        result.lines, result.timeline = [], []
    return result


async def _play_world(
    result: Result,
    shape: Shape,
    fault_phase_s: float,
    least_s: float,
    only: Sequence[str],
    until: Collection[str],
    stop: ShouldStop | None,
) -> None:
    """Build the simulated fleet, play its phases, run the final checks, and fill in `result`."""
    world = SimulatedWorld(result.seed, shape)
    runs = Runs()
    kinds = DATABASE_ORACLES if shape.database else VOLUME_ORACLES if shape.volumes else ORACLES
    oracles = [kind(world, runs) for kind in kinds]
    counts = CoverageCounts(result)
    world.observation_watchers = [runs.observations.add]
    world.watchers = [runs.see, counts.see, OracleDispatcher(oracles).see, CommandFollower(world).see]
    # The reference operator would start replicas without their data.
    witness = Witness(world, runs, None if shape.volumes else ReferenceMeter(world))
    world.watchers.append(witness.see)
    lasting: list[tuple[ScheduledFault, Undo]] = []
    phases = _play_phases(world, witness, result, fault_phase_s, least_s, only, lasting)
    found: list[Violation] = []
    limit = asyncio.timeout(None)

    def ask_whether_to_stop() -> None:
        """Runs on the witness's timer, since one more timer would reorder those of the same moment."""
        if stop is not None and len(witness.record.seconds) % ASKS_EVERY_S == 0 and not result.stopped:
            so_far = [*result.violations, *found, *(one for oracle in oracles for one in oracle.found)]
            if stop(witness.record.seconds[-1], so_far + judge(replace(witness.record, ending=None))):
                result.stopped = True
                limit.reschedule(world.mono)

    witness.each_second.append(ask_whether_to_stop)
    try:
        async with limit:
            if await _play_to_the_end(phases, oracles, until):
                found += check_liveness(world)
                await _settle(world, shape, oracles, lasting)
                await witness.wait_for_the_end()
    except TimeoutError:
        if not result.stopped:
            raise
        witness.record.ending = None
    witness.each_second.clear()
    for oracle in oracles:
        result.violations += oracle.found
        result.checks[oracle.label()] += oracle.checked
    result.violations = worst_first([*result.violations, *found, *judge(witness.record)])
    result.timeline = list(timeline(witness.record))
    result.cost = cost_of(witness.record)
    result.balances = balances_of(witness.record)
    counts.finish(world)
    result.simulated_s = world.mono
    await world.stop()
    for task in world.background_tasks:
        task.cancel()
    result.lines = world.lines


async def _settle(
    world: SimulatedWorld,
    shape: Shape,
    oracles: Sequence[Oracle],
    lasting: Sequence[tuple[ScheduledFault, Undo]],
) -> None:
    """End the lasting faults, run the commands that `status` suggests, and let the oracles check the outcome."""
    for oracle in oracles:
        oracle.finish()
    for planned, undo in lasting:
        _end_fault(world, planned, undo)
    await asyncio.sleep(0)  # a task undoes an edit of the policy, and the oracles must see that policy
    await wait_until_thawed(world)
    typed = await follow_status(world, lambda: not any(one.unsettled() for one in oracles))
    if shape.drilled:
        await play_one_drill(world)
        typed += await follow_status(world, lambda: not any(one.unsettled() for one in oracles))
    await wait_for_steps_down(world)
    await wait_for_receivers(world)
    await wait_for_open_runs(world)  # a time window may have opened one meanwhile
    for oracle in oracles:
        oracle.settled(typed)


async def _play_to_the_end(
    phases: Coroutine[Any, Any, None], oracles: Sequence[Oracle], until: Collection[str]
) -> bool:
    """Play the phases. Return False if they were stopped because all invariants of `until` were broken."""
    if not until:
        await phases
        return True
    playing = asyncio.ensure_future(phases)
    while not playing.done():
        if {oracle.invariant for oracle in oracles if oracle.found}.issuperset(until):
            playing.cancel()
            await asyncio.wait([playing])
            return False
        await asyncio.wait([playing], timeout=1.0)
    playing.result()
    return True


async def _play_phases(
    world: SimulatedWorld,
    witness: Witness,
    result: Result,
    fault_phase_s: float,
    least_s: float,
    only: Sequence[str],
    lasting: list[tuple[ScheduledFault, Undo]],
) -> None:
    """Start the fleet, and play phase after phase. `lasting` gets the faults that outlast the last one."""
    world.boot()
    if world.to_push is not None:
        world.background_tasks.append(asyncio.ensure_future(keep_pushing(world)))
        await world.clock.sleep(
            STEP_S
        )  # the controller reads its policy before vantages ask for their probes
    world.start_vantages()
    world.background_tasks.append(asyncio.ensure_future(evaluate_in_time(world)))
    if world.is_autoscaled(API):
        world.background_tasks.append(asyncio.ensure_future(autoscale(world)))
    await wait_until_healthy(world)
    if world.folder is not None:
        await deploy_first_version(world)
    if world.behaviour.probes_feel_load:
        world.log(f"clients arrive: {world.behaviour}")
        world.background_tasks.append(asyncio.ensure_future(follow_clients(world)))
    witness.begin()
    result.faults_from_s = since = world.mono if world.behaviour.faults_wait_for_clients else 0.0
    if world.policy.drills:
        dice = random.Random(f"drills/{result.seed}")  # noqa: S311 - reproducible, not secret
        world.background_tasks.append(
            asyncio.ensure_future(keep_drilling(world, dice, since + fault_phase_s))
        )
    if world.steps is not None:
        world.background_tasks.append(asyncio.ensure_future(keep_answering_steps(world, result.seed)))
    for user in (keep_writing, keep_moving_volumes) if world.volumes is not None else ():
        world.background_tasks.append(asyncio.ensure_future(user(world, result.seed)))
    world.backups[:] = [world.disk.copy()]
    lasting[:] = await _play_phase(world, result, result.schedule, since=since, fault_phase_s=fault_phase_s)
    phase = 0
    while world.mono < least_s - 1.0:
        phase += 1
        result.violations += check_liveness(world)
        for planned, undo in lasting:
            _end_fault(world, planned, undo)
        await stop_spare_controllers(world)
        schedule = schedule_of(result.seed, only=only, fault_phase_s=fault_phase_s, phase=phase)
        lasting[:] = await _play_phase(world, result, schedule, since=world.mono, fault_phase_s=fault_phase_s)


async def _play_phase(
    world: SimulatedWorld,
    result: Result,
    schedule: Sequence[ScheduledFault],
    *,
    since: float,
    fault_phase_s: float,
) -> list[tuple[ScheduledFault, Undo]]:
    """Play faults, recovery and failback. Return the faults that last."""
    lasting: list[tuple[ScheduledFault, Undo]] = []
    # What people do in the first phase must not depend on how soon this release of the controller was ready.
    dice = f"{result.seed}/{since - result.faults_from_s}"
    try:
        async with asyncio.timeout(fault_phase_s + PHASE_MAX_S):
            lasting = await _play_faults(world, result, schedule, since=since, fault_phase_s=fault_phase_s)
            acks = random.Random(f"ack/{dice}").random() < ACKS_SHARE  # noqa: S311 - reproducible, not secret
            await _end_operator_restrictions(world, {one.fault for one, _ in lasting}, acks=acks)
            await end_of_drill(world)
            await maybe_rebalance(world, random.Random(f"balance/{dice}"))  # noqa: S311 - reproducible, not secret
            asks = world.database is None  # else once: a failback waits for the commands of `status`
            await fail_back_regions(world, EARLY_FAILBACK_S if asks else 0.0)
            await wait_until_settled(world)
            await fail_back_regions(world, FAILBACK_S if asks else 1.0)
            await rebalance_after_manual_scaling(world, random.Random(f"even/{dice}"))  # noqa: S311 - reproducible, not secret
            await wait_until_settled(
                world, max(QUIET_PHASE_S / 10, since + MIN_DURATION_S + ROUNDING_S - world.mono)
            )
    except TimeoutError:
        result.violations.append(
            Violation(
                invariant="liveness",
                at=world.mono,
                sentence="the simulation phase did not end within its time limit: a task appears to be stuck",
            )
        )
    return lasting


async def _play_faults(
    world: SimulatedWorld,
    result: Result,
    schedule: Sequence[ScheduledFault],
    *,
    since: float,
    fault_phase_s: float,
) -> list[tuple[ScheduledFault, Undo]]:
    """Start and end the faults of a schedule; their times count from `since`. Return the faults that last."""
    pending: list[tuple[float, ScheduledFault, Undo]] = []
    lasting: list[tuple[ScheduledFault, Undo]] = []
    moments = sorted(schedule, key=lambda item: item.at)
    end = since + 25.0 + fault_phase_s
    while moments or pending:
        due = min([since + item.at for item in moments[:1]] + [item[0] for item in pending])
        if due > end:
            break
        await world.clock.sleep(max(0.0, due - world.mono))
        if moments and since + moments[0].at <= due:
            planned = moments.pop(0)
            try:
                undo = await _start_fault(world, planned)
            except NoEffect:
                result.without_effect.append(planned)
                world.note(trace.FaultSwitched(at=world.mono, fault=planned.fault, on=False))
                continue
            result.faults[planned.fault] += 1
            if undo is not None and planned.lasts:
                lasting.append((planned, undo))
            elif undo is not None:
                pending.append((due + planned.seconds, planned, undo))
            continue
        for item in [one for one in pending if one[0] <= due]:
            pending.remove(item)
            _end_fault(world, item[1], item[2])
    await world.clock.sleep(max(0.0, end - world.mono))
    for _, planned, undo in pending:
        _end_fault(world, planned, undo)
    return lasting


async def _start_fault(world: SimulatedWorld, planned: ScheduledFault) -> Undo | None:
    """Start a fault with its own random numbers. Return the function that ends it, if there is one."""
    fault: Fault = FAULTS[planned.fault]
    state = world.random.getstate()
    world.random.seed(
        f"fault/{planned.number}/{planned.fault}" + (f"/{planned.dice}" if planned.dice else "")
    )
    try:
        world.log(f"fault {planned.fault}")
        world.note(trace.FaultSwitched(at=world.mono, fault=planned.fault, on=True))
        undo = fault.begin(world)
        if asyncio.iscoroutine(undo):
            undo = await undo
    finally:
        world.random.setstate(state)
    return undo  # type: ignore[return-value]


def _end_fault(world: SimulatedWorld, planned: ScheduledFault, undo: Undo) -> None:
    world.log(f"fault {planned.fault} ends")
    world.note(trace.FaultSwitched(at=world.mono, fault=planned.fault, on=False))
    undo()


async def _end_operator_restrictions(world: SimulatedWorld, lasting: Collection[str], *, acks: bool) -> None:
    """Start a controller if none runs, and resume automation, unless that would end a `lasting` fault. `acks`: release
    hold-downs too, which not every operator does.
    """
    if "controller-killed-and-away" not in lasting:
        world.revive()
    for _ in range(0 if "pause" in lasting else 30):
        answer = await world.command("resume")
        if "error" not in answer:
            break
        await world.clock.sleep(1.0)
    if acks:
        await world.command("ack")


class CoverageCounts:
    """Counts refusals, runs, steps and verdicts for the coverage report."""

    def __init__(self, result: Result) -> None:
        self._result = result
        self._steps: dict[tuple[str, StepId], str] = {}
        """By run and step: "RUN KIND/STEP KIND"."""

    def see(self, event: trace.Event) -> None:
        """Count the refusal, new run or finished step that the event reports."""
        if isinstance(event, trace.CommandAnswered):
            self._result.refusals.update(set(event.refused))
        if not isinstance(event, trace.Journaled):
            return
        entry = event.entry.entry
        if isinstance(entry, RunOpened):
            self._result.runs[entry.plan.run_kind.value] += 1
        if isinstance(entry, RunOpened | RunWidened):
            kind = entry.plan.run_kind.value
            self._steps |= {(event.entry.run, step.id): f"{kind}/{step.kind}" for step in entry.plan.steps}
        elif isinstance(entry, StepDone):
            self._result.steps[self._steps[event.entry.run, entry.step]] += 1
        elif entry.kind in ("run-halted", "step-failed"):
            self._result.refusals[
                (entry.refusal).code  # type: ignore[union-attr]
            ] += 1

    def finish(self, world: SimulatedWorld) -> None:
        """Count the verdict changes and guard refusals in the simulation's log."""
        for line in world.lines:
            words = line.split(" ")
            if "verdict.changed" in words:
                self._result.verdicts[line.split(" is ", 1)[1].split(":", 1)[0]] += 1
            elif "guard.refused" in words:
                self._result.refusals[line.split(": ", 2)[1]] += 1
