"""Checks that a sweep of 1,000 seeds exercised every fault, verdict, refusal, oracle and step often enough.

A `mark` is the minimum count. Refusals that correct code never reaches are exempt; the tables here give the reason for each.
"""

from collections.abc import Iterable, Iterator, Mapping

from failover.execution.guards.rules import RULES
from failover.model.verdict import VerdictKind

from .faults.registry import drawn_faults, faults_of
from .oracles import ORACLES
from .oracles.databases import DATABASES

SEEDS = 1000
FAULTS_MARK = 50
MARK = 20
NOT_IN_INSTALLED = ("vantage-stuck", "vantage-clock-skewed", "vantage-suspended", "reports-doubled", "reports-reordered", "two-controllers")  # fmt: skip
"""These faults have no effect in a third of the seeds, so `MARK` suffices."""
RUNS = {"evacuation": 250, "steering": 120}
STEPS = {
    "evacuation": ("scale", "wait-ready", "change-records"),
    "steering": ("scale", "wait-ready", "change-records"),
    "drain": ("scale", "wait-ready", "change-records", "wait", "prove-gone"),
    "failback": ("scale", "wait-ready", "change-records", "wait", "prove-gone"),
    "rebalance": ("scale", "wait-ready"),
    "deploy": ("object", "scale", "wait-ready"),
}
"""The steps that each kind of run must have completed."""
ENFORCED_EARLIER = {
    "lease": "a controller without the lease stops before the guard is asked",
    "epoch": "a controller without the lease stops before the guard is asked",
    "hypothetical": "what-if plans have no run",
    "no-evidence": "every run carries the evidence that opened it",
    "quorum": "the detector has checked the quorum before",
    "halted": "a halted run sends no changes",
    "aborted": "a run that is being aborted sends no changes",
    "off-plan": "every change is built from an open step of its plan",
    "velocity": "the sender keeps the same limit",
    "share-per-step": "the planner splits steps by the same limit",
    "absolute": "every change is built with a precondition",
    "shed": "the planner sheds only what it may, and uses the room",
    "order": "the step machine starts only steps whose prerequisites are done",
    "add-before-remove": "the step machine starts only steps whose prerequisites are done",
    "control-plane": "the planner does not choose such a cluster as a target",
    "never-empty": "the planner does not change such a name",
    "own-names": "the policy loader checks this",
    "unknown-endpoint": "the policy loader checks this",
    "dead-endpoint": "the planner publishes only clusters that serve",
    "serving-member": "the planner removes only the sources of a run",
    "not-ours": "the step looks at the object before, and fails there",
    "conflict": "the step looks at the object before, and fails there",
    "one-writer": "the planner and the waits have seen the other members stopped before",
    "discard": "automation plans no rejoin, and no new source for a member with writes of its own",
    "due-elsewhere": "the plan suspends it first, and the step waits for that",
    "absence": "the planner takes replicas only from workloads that the manifests name",
    **dict.fromkeys(
        (
            "not-healthy",
            "cordoned",
            "inventory-too-old",
            "no-inventory",
            "no-capacity",
            "application-down",
            "source-unreachable",
            "zone-unreadable",
        ),
        "the planner notes it beside the cluster or the name, and plans with the others",
    ),
}
"""Second checks: rules that refuse only if an earlier part of the controller has a defect. Mutants and the rules' own
tests cover them.
"""
NOT_PLAYED = {
    "data": "no seed deletes an application",
    "needed": "the seeds have one application with manifests",
    "published": "no seed deletes an application",
    "job-unknown": "simulated applications have no Jobs",
    "job-unproven": "simulated applications have no Jobs",
    "failing-check": "few seeds break an application in the middle of a planned move; a story of the corpus does",
    "moved-on": "it refuses nothing",
    "version": "it needs a refused object in a cluster that missed a deploy",
    "soak": "it refuses nothing: it makes a deploy wait",
}
"""Rules that no seed reaches. Tests of the controller cover them."""
RARE = {
    "held-down": "needs a failback request between the end of the stable time and the end of a hold-down",
    "journal": "needs a store failure within a second of a decision",
    "still-answered": "needs a provider that falls back to a member for as long as a run waits",
    "stale-evidence": "needs a quorum to fall silent between a verdict and its first change",
}
"""Rules that 1,000 seeds reach at least once, but not twenty times."""
TOO_LONG = {
    "I4 OnlyAfterTenBadMinutes": "seeds are shorter than ten minutes; `make disasters` plays it",
    "I54 DrillsEndAtHome": "the seeds with drills have a range of their own",
}
"""Oracles that no ordinary seed exercises."""
DATABASE_SEEDS_MIN, DATABASE_SEEDS_FOR_RULES = 30, 200
OF_DATABASES = ("starts-empty", "writer-answers", "copy-behind")
"""Rules that only seeds with a database reach."""
DATABASE_STEPS = (
    *(
        f"{run}/{step}"
        for run in ("switch", "evacuation", "steering", "failback", "fencing")
        for step in ("database", "wait-database")
    ),
    "failback/wait-served",
)


COMPARING_SEEDS = 200
COMPARED = {
    "I44 RestingTotal": 2.0,
    "I44 RestingDivision": 2.0,
    "I44 AutoscalersAreAsBefore": 0.025,
}
"""Minimum comparisons per seed, in sweeps of `COMPARING_SEEDS` or more. Needed because these oracles skip some workloads."""


def compared_too_seldom(seeds: int, checks: Mapping[str, int]) -> Iterator[str]:
    """Yield the oracles that made too few comparisons, with their counts."""
    for label, each in COMPARED.items() if seeds >= COMPARING_SEEDS else ():
        yield from _missing("oracle", [label], checks, int(each * seeds))


def below_the_mark(
    faults: Mapping[str, int],
    verdicts: Mapping[str, int],
    refusals: Mapping[str, int],
    steps: Mapping[str, int],
    checks: Mapping[str, int],
    runs: Mapping[str, int],
) -> Iterator[str]:
    """Yield everything that the seeds exercised too rarely, with its count."""
    everywhere = (name for name in drawn_faults() if name not in NOT_IN_INSTALLED)
    yield from _missing("fault", everywhere, faults, FAULTS_MARK)
    yield from _missing("fault", NOT_IN_INSTALLED, faults, MARK)
    yield from _missing("fault", (*faults_of("manifests"), *faults_of("members")), faults, MARK)
    yield from _missing("verdict", (kind.value for kind in VerdictKind), verdicts, MARK)
    codes = (code for code in RULES if code not in (*ENFORCED_EARLIER, *NOT_PLAYED, *RARE, *OF_DATABASES))
    yield from _missing("refusal", codes, refusals, MARK)
    yield from _missing("refusal", RARE, refusals, 1)
    yield from _missing(
        "oracle", (one.label() for one in ORACLES if one.label() not in TOO_LONG), checks, MARK
    )
    for kind, mark in RUNS.items():
        yield from _missing("run", {kind: mark}, runs, mark)
    wanted = (f"{run}/{step}" for run, kinds in STEPS.items() for step in kinds)
    yield from _missing("step", wanted, steps, MARK)


def databases_below_the_mark(
    seeds: int, refusals: Mapping[str, int], steps: Mapping[str, int], checks: Mapping[str, int]
) -> Iterator[str]:
    """Yield the oracles, steps and refusals that this many database seeds should have exercised, but never did."""
    if seeds >= DATABASE_SEEDS_MIN:
        yield from _missing("oracle", (one.label() for one in DATABASES), checks, 1)
        yield from _missing("step", DATABASE_STEPS, steps, 1)
    if seeds >= DATABASE_SEEDS_FOR_RULES:
        yield from _missing("refusal", OF_DATABASES, refusals, 1)


def _missing(what: str, wanted: Iterable[str], met: Mapping[str, int], mark: int) -> Iterator[str]:
    for name in wanted:
        if met.get(name, 0) < mark:
            yield f"{what} {name}: {met.get(name, 0)} of {mark}"
