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
from collections.abc import Collection, Coroutine, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from failover.lab.simulation.autoscalers import autoscale
from failover.lab.simulation.fleet import API
from failover.lab.simulation.settling import follow_status
from failover.lab.virtual import run_virtual
from failover.model.ids import StepId
from failover.model.journal import RunOpened, RunWidened, StepDone

from . import trace
from .databases.schedule import database_faults
from .drills import end_of_drill, keep_drilling, play_one_drill
from .exit_codes import CommandFollower
from .fault_layers import Undo
from .faults import FAULTS, Fault
from .faults.registry import NoEffect, drawn_faults, faults_of
from .findings import worst_first
from .fleet import DEPLOYS_EVERY, PLAIN_SEEDS, Shape, shape_of
from .judge.rules import judge, timeline
from .judge.witness import Witness
from .liveness import check_liveness
from .oracles import DATABASE_ORACLES, ORACLES, Violation
from .oracles.base import Oracle, OracleDispatcher, Runs
from .oracles.pages import wait_for_receivers
from .simulated_operators import (
    deploy_first_version,
    fail_back_regions,
    keep_pushing,
    maybe_rebalance,
    rebalance_after_manual_scaling,
    stop_spare_controllers,
)
from .timely_conditions import evaluate_in_time
from .vantages import STEP_S
from .waiting import (
    QUIET_PHASE_S,
    wait_for_open_runs,
    wait_until_healthy,
    wait_until_settled,
    wait_until_thawed,
)
from .world import SimulatedWorld

MIN_DURATION_S = 300.0
"""Shortest simulated duration of a seed, in seconds."""
ROUNDING_S = 0.001
"""Larger than the rounding errors of added virtual seconds."""
FAULT_PHASE_S = 170.0
"""Duration of the faults. Then all of them end, except lasting ones."""
EARLY_FAILBACK_S = 60.0
"""How long operators ask for failback before regions are stable."""
FAILBACK_S = 45.0
"""How long operators ask for failback afterwards; then a refusal counts as the answer."""
LOSSES = ("region-killed", "region-silent", "cluster-killed", "cluster-silent", "datacenter-killed", "region-isolated",
    "data-plane-refused", "data-plane-500", "drain-of-the-writer")  # fmt: skip
"""Every seed has one of these losses besides its own faults, since loss, recovery and failback matter most."""
PHASE_MAX_S = 7200.0
"""A phase that lasts longer than this counts as hung."""
KINDS_MAX = 8
FAULTS_MAX = 14
MANIFEST_FAULTS_MAX = 4
EDITS_MAX = 3
MEMBER_FAULTS_MAX = 4
PUSHES_AND_RESTART = ("policy-edited", "policy-edited", "controller-killed")
ROTATION_COUNT = 5
LASTING_LOSS_SHARE = 0.35
ANY_LASTS_SHARE = 0.3
"""The fraction of seeds in which one more fault of any kind lasts. No effect on a crash, which is instant."""
ACKS_SHARE = 0.7


@dataclass(frozen=True, slots=True, kw_only=True)
class ScheduledFault:
    """One fault of a schedule: it starts at `at`, in seconds since the phase began, and ends after `seconds` unless it
    `lasts`.

    `number` identifies it while a schedule is shrunk. Its random numbers depend only on `number`, `fault` and `dice`
    (seed and phase), so they stay the same when other faults are removed.
    """

    number: int
    fault: str
    at: float
    seconds: float
    lasts: bool = False
    dice: str = ""


@dataclass(slots=True)
class Result:
    """The result of one seed: violations, worst first, the hash of the log (`digest`), and counts of everything that was
    exercised.

    `lines` is the log. `timeline` describes what clients and operators experienced, in lines to merge into the log.
    """

    seed: int
    shape: str = ""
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


def schedule_of(
    seed: int, *, only: Sequence[str] = (), fault_phase_s: float = FAULT_PHASE_S, phase: int = 0
) -> tuple[ScheduledFault, ...]:
    """Draw the faults of one phase.

    Each seed uses a random subset of all faults (swarm testing). One fault is chosen in rotation, so that every fault
    occurs in some seed. `phase`: long simulations have several, each with its own faults.
    """
    dice = random.Random(f"schedule/{seed}" + (f"/{phase}" if phase else ""))  # noqa: S311 - reproducible, not secret
    if shape_of(seed).database:
        drawn = (
            ScheduledFault(
                number=number, fault=name, at=at, seconds=seconds, lasts=lasts, dice=f"{seed}/{phase}"
            )
            for number, (name, at, seconds, lasts) in enumerate(database_faults(dice, seed + phase, only))
        )
        return _finalize_schedule(list(drawn), seed, phase, one_may_last=not only)
    names = drawn_faults()
    rotation = [] if only else [names[(seed + phase) % len(names)]] * ROTATION_COUNT
    kinds = sorted(only) if only else dice.sample(names, dice.randint(1, KINDS_MAX))
    found: list[ScheduledFault] = [] if only else [_schedule_loss(dice)]
    lasting = any(item.lasts for item in found)
    for number in range(len(rotation) + dice.randint(2, FAULTS_MAX - ROTATION_COUNT)):
        kind = FAULTS[rotation[number] if number < len(rotation) else dice.choice(kinds)]
        at = dice.uniform(25.0, 25.0 + fault_phase_s * 0.85)
        lasts = kind.lasting and not lasting and dice.random() < 0.25
        lasting = lasting or lasts
        found.append(
            ScheduledFault(
                number=number,
                fault=kind.name,
                at=at,
                seconds=dice.uniform(min(3.0, kind.longest_s), kind.longest_s),
                lasts=lasts,
            )
        )
    if not only:
        found += _faults_of_areas(seed, phase, fault_phase_s)
    found = [replace(item, dice=f"{seed}/{phase}") for item in found]
    return _finalize_schedule(found, seed, phase, one_may_last=not only)


def _finalize_schedule(
    drawn: list[ScheduledFault], seed: int, phase: int, *, one_may_last: bool
) -> tuple[ScheduledFault, ...]:
    """Sort the faults by their start. In some seeds, let one of any kind last to the end."""
    dice = random.Random(f"lasting/{seed}/{phase}")  # noqa: S311 - reproducible, not secret
    ending = [item for item in drawn if not item.lasts]
    if one_may_last and ending and seed > PLAIN_SEEDS and dice.random() < ANY_LASTS_SHARE:
        chosen = dice.choice(ending)
        drawn = [replace(item, lasts=True) if item is chosen else item for item in drawn]
    return tuple(sorted(drawn, key=lambda item: item.at))


def _faults_of_areas(seed: int, phase: int, fault_phase_s: float) -> Iterator[ScheduledFault]:
    """Draw the additional faults that concern manifests, edits, routing records (`members`) and policy pushes.

    Each of these areas has its own random generator, so that all other faults stay the same.
    """
    shape, first = shape_of(seed), FAULTS_MAX + 1

    def dice_of(area: str) -> random.Random:
        return random.Random(f"{area}/{seed}/{phase}")  # noqa: S311 - reproducible, not secret

    def drawn(dice: random.Random, number: int, name: str, share: float = 0.85) -> ScheduledFault:
        """Schedule the named fault at a random time within the first `share` of the fault phase."""
        at = dice.uniform(25.0, 25.0 + fault_phase_s * share)
        return ScheduledFault(
            number=number, fault=name, at=at, seconds=dice.uniform(3.0, FAULTS[name].longest_s)
        )

    if shape.deploys:
        dice, names = dice_of("manifests"), faults_of("manifests")
        rotation = names[(seed // DEPLOYS_EVERY + phase) % len(names)]
        kinds = [rotation, *(dice.choice(names) for _ in range(dice.randint(1, MANIFEST_FAULTS_MAX - 1)))]
        yield from (drawn(dice, number, name) for number, name in enumerate(kinds, first))
    dice, first = dice_of("edits"), first + MANIFEST_FAULTS_MAX
    for number in range(dice.choice((0, 0, 0, 1, 2, EDITS_MAX))):
        yield drawn(dice, first + number, dice.choice(faults_of("edits")))
    dice, first = dice_of("members"), first + EDITS_MAX
    for number in range(dice.randint(0, MEMBER_FAULTS_MAX) if shape.steered else 0):
        yield drawn(dice, first + number, dice.choice(faults_of("members")), dice.choice((0.2, 0.85)))
    if shape.scheduled:
        dice, first = dice_of("pushes"), first + MEMBER_FAULTS_MAX
        yield from (drawn(dice, number, name) for number, name in enumerate(PUSHES_AND_RESTART, first))


def _schedule_loss(dice: random.Random) -> ScheduledFault:
    """Draw the loss that every seed has. Some losses last, so that replicas must stay elsewhere."""
    kind = FAULTS[dice.choice(LOSSES)]
    return ScheduledFault(
        number=FAULTS_MAX,
        fault=kind.name,
        at=dice.uniform(28.0, 80.0),
        seconds=dice.uniform(45.0, 100.0),
        lasts=kind.lasting and dice.random() < LASTING_LOSS_SHARE,
    )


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
) -> Result:
    """Play one seed in virtual time. The same seed, schedule and fleet produce the same log, byte for byte.

    `least_s`: a longer simulation repeats phases of faults, drawn from `only` if given. `shape`: the fleet; the seed
    decides by default. `tell`: keep the log in the result. `until`: stop as soon as all these invariants are broken.
    """
    planned = tuple(schedule) if schedule is not None else schedule_of(seed, fault_phase_s=fault_phase_s)
    shape = shape or shape_of(seed)
    result = Result(seed=seed, shape=shape.name, schedule=planned)
    collecting = gc.isenabled()
    gc.disable()
    try:
        run_virtual(_play_world(result, shape, fault_phase_s, least_s, only, until))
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
) -> None:
    """Build the simulated fleet, play its phases, run the final checks, and fill in `result`."""
    world = SimulatedWorld(result.seed, shape)
    runs = Runs()
    oracles = [kind(world, runs) for kind in (DATABASE_ORACLES if shape.database else ORACLES)]
    counts = CoverageCounts(result)
    world.observation_watchers = [runs.observations.add]
    world.watchers = [runs.see, counts.see, OracleDispatcher(oracles).see, CommandFollower(world).see]
    witness = Witness(world, runs)
    world.watchers.append(witness.see)
    lasting: list[tuple[ScheduledFault, Undo]] = []
    phases = _play_phases(world, witness, result, fault_phase_s, least_s, only, lasting)
    found: list[Violation] = []
    if await _play_to_the_end(phases, oracles, until):
        found = check_liveness(world)
        for oracle in oracles:
            oracle.finish()
        for planned, undo in lasting:
            _end_fault(world, planned, undo)
        await wait_until_thawed(world)
        typed = await follow_status(world, lambda: not any(one.unsettled() for one in oracles))
        if shape.drilled:
            await play_one_drill(world)
            typed += await follow_status(world, lambda: not any(one.unsettled() for one in oracles))
        await wait_for_receivers(world)
        await wait_for_open_runs(world)  # a time window may have opened one meanwhile
        for oracle in oracles:
            oracle.settled(typed)
        await witness.wait_for_the_end()
    for oracle in oracles:
        result.violations += oracle.found
        result.checks[oracle.label()] += oracle.checked
    result.violations = worst_first([*result.violations, *found, *judge(witness.record)])
    result.timeline = list(timeline(witness.record))
    counts.finish(world)
    result.simulated_s = world.mono
    await world.stop()
    for task in world.background_tasks:
        task.cancel()
    result.lines = world.lines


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
    witness.begin()
    if world.policy.drills:
        dice = random.Random(f"drills/{result.seed}")  # noqa: S311 - reproducible, not secret
        world.background_tasks.append(asyncio.ensure_future(keep_drilling(world, dice, fault_phase_s)))
    world.backups[:] = [world.disk.copy()]
    lasting[:] = await _play_phase(world, result, result.schedule, since=0.0, fault_phase_s=fault_phase_s)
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
    try:
        async with asyncio.timeout(fault_phase_s + PHASE_MAX_S):
            lasting = await _play_faults(world, result, schedule, since=since, fault_phase_s=fault_phase_s)
            acks = random.Random(f"ack/{result.seed}/{since}").random() < ACKS_SHARE  # noqa: S311 - reproducible, not secret
            await _end_operator_restrictions(world, {one.fault for one, _ in lasting}, acks=acks)
            await end_of_drill(world)
            await maybe_rebalance(world, random.Random(f"balance/{result.seed}/{since}"))  # noqa: S311 - reproducible, not secret
            asks = world.database is None  # else once: a failback waits for the commands of `status`
            await fail_back_regions(world, EARLY_FAILBACK_S if asks else 0.0)
            await wait_until_settled(world)
            await fail_back_regions(world, FAILBACK_S if asks else 1.0)
            await rebalance_after_manual_scaling(world, random.Random(f"even/{result.seed}/{since}"))  # noqa: S311 - reproducible, not secret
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
