"""Runs many random simulations on all cores (a `sweep`), and adds up what they exercised.

Each simulation follows from a `seed`, and injects a timed list of faults (`schedule`) while checkers (`oracles`) watch for
violations of the safety rules.
"""

import hashlib
import os
import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field

from . import coverage
from .fault_schedule import schedule_of, thinned
from .faults.databases import LOSS, TROUBLE
from .faults.registry import drawn_faults, faults_of
from .findings import Harm
from .fleet import SHAPES
from .judge.balance import Balances
from .judge.cost import Cost, Intolerable
from .oracles import DATABASE_ORACLES, ORACLES
from .player import MIN_DURATION_S, Result, play

OnProgress = Callable[["Sweep", int], None]
"""Called after each seed with the results so far and the total number of seeds."""


@dataclass(slots=True)
class Sweep:
    """Combined results of many seeds."""

    seeds: int = 0
    digests: list[str] = field(default_factory=list)
    simulated_s: float = 0.0
    seconds: float = 0.0
    failed: list[Result] = field(default_factory=list)
    costs: dict[int, Cost] = field(default_factory=dict)
    balances: dict[int, Balances] = field(default_factory=dict)
    shedding: set[int] = field(default_factory=set)
    """The seeds whose fleet is full, and sheds."""
    intolerable: dict[int, list[Intolerable]] = field(default_factory=dict)
    fleets: Counter[str] = field(default_factory=Counter)
    faults: Counter[str] = field(default_factory=Counter)
    verdicts: Counter[str] = field(default_factory=Counter)
    refusals: Counter[str] = field(default_factory=Counter)
    runs: Counter[str] = field(default_factory=Counter)
    steps: Counter[str] = field(default_factory=Counter)
    checks: Counter[str] = field(default_factory=Counter)

    def add(self, result: Result) -> None:
        self.seeds += 1
        self.digests.append(f"{result.seed} {result.digest}")
        self.simulated_s += result.simulated_s
        self.fleets[result.shape] += 1
        self.costs[result.seed] = result.cost
        self.balances[result.seed] = result.balances
        if SHAPES[result.shape].short:
            self.shedding.add(result.seed)
        if result.intolerable:
            self.intolerable[result.seed] = result.intolerable
        if result.violations:
            self.failed.append(result)
        for name in ("faults", "verdicts", "refusals", "runs", "steps", "checks"):
            getattr(self, name).update(getattr(result, name))

    @property
    def digest(self) -> str:
        """Hash over all logs in the order of the seeds. It must be the same on every machine."""
        return hashlib.sha256("\n".join(self.digests).encode()).hexdigest()

    @property
    def has_databases(self) -> bool:
        """True if the sweep's seeds have a database. Such seeds have their own faults, oracles and coverage minimums."""
        return any(SHAPES[name].database and not SHAPES[name].drilled for name in self.fleets)

    def by_class(self) -> dict[Harm, list[int]]:
        """Group the failed seeds by the kind of harm. Each seed counts once, under its worst finding."""
        return {harm: [one.seed for one in self.failed if one.violations[0].harm is harm] for harm in Harm}

    def never_met(self) -> list[str]:
        """Faults and oracles that no seed exercised."""
        faults = [*faults_of(LOSS), *faults_of(TROUBLE)] if self.has_databases else drawn_faults()
        oracles = DATABASE_ORACLES if self.has_databases else ORACLES
        kinds = [f"fault {name}" for name in faults if not self.faults[name]]
        return kinds + [f"oracle {one.label()}" for one in oracles if not self.checks[one.label()]]

    def below_the_mark(self) -> list[str]:
        """List everything that was exercised less often than the `coverage` module requires.

        A sweep of fewer than 1,000 seeds is checked only for how many comparisons its oracles made.
        """
        if self.has_databases:
            return list(coverage.database_coverage_gaps(self.seeds, self.refusals, self.steps, self.checks))
        if any(SHAPES[name].steps for name in self.fleets):
            return list(coverage.step_coverage_gaps(self.seeds, self.refusals, self.steps, self.checks))
        if any(SHAPES[name].volumes for name in self.fleets):
            return list(coverage.volume_coverage_gaps(self.seeds, self.refusals, self.steps, self.checks))
        seldom = list(coverage.comparison_gaps(self.seeds, self.checks))
        if self.seeds < coverage.SEEDS:
            return seldom
        return seldom + list(
            coverage.coverage_gaps(
                self.faults, self.verdicts, self.refusals, self.steps, self.checks, self.runs
            )
        )


def sweep(
    seeds: Sequence[int],
    *,
    only: Sequence[str] = (),
    fault_count: int | None = None,
    least_s: float = MIN_DURATION_S,
    processes: int | None = None,
    progress: OnProgress | None = None,
) -> Sweep:
    """Simulate all seeds, each for at least `least_s` simulated seconds. `only` limits the faults to those named.

    `fault_count` thins each seed to that many faults. The result does not depend on the number of processes.
    """
    began, found = time.monotonic(), Sweep()
    workers = processes or os.cpu_count() or 1
    tasks = [(seed, tuple(only), fault_count, least_s) for seed in seeds]
    if workers == 1 or len(tasks) == 1:
        results: Iterable[Result] = map(_play_seed, tasks)
        _gather(found, results, len(tasks), progress)
    else:
        with ProcessPoolExecutor(max_workers=workers) as pool:
            _gather(found, pool.map(_play_seed, tasks), len(tasks), progress)
    found.seconds = time.monotonic() - began
    return found


def _gather(found: Sweep, results: Iterable[Result], total: int, progress: OnProgress | None) -> None:
    """Add each result to `found`, and report the progress."""
    for result in results:
        found.add(result)
        if progress is not None:
            progress(found, total)


def _play_seed(task: tuple[int, tuple[str, ...], int | None, float]) -> Result:
    return play_seed(*task)


def play_seed(
    seed: int, only: Sequence[str], fault_count: int | None, least_s: float, *, tell: bool = False
) -> Result:
    """Play one seed as a sweep with these arguments does. `tell`: keep the log in the result."""
    if fault_count is None:
        return play(seed, schedule_of(seed, only=only), least_s=least_s, only=only, tell=tell)
    return play(seed, thinned(seed, fault_count), least_s=least_s, tell=tell)
