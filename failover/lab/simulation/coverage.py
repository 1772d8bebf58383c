"""Checks that a batch of 1,000 random simulations exercised every fault, verdict, safety rule, oracle and run step often enough.

Otherwise the simulations could pass without testing anything. A "seed" is one simulation, and a "sweep" is the batch. An
"oracle" checks one numbered invariant, such as I44, and a "mark" is a minimum count. A safety rule is exercised when it refuses
a change. Rules that correct code never triggers are exempt; the tables here give the reason for each.
"""

from collections.abc import Iterable, Iterator, Mapping

from failover.execution.guards.rules import RULES
from failover.model.plan import RunKind
from failover.model.verdict import VerdictKind

from .faults.registry import drawn_faults, faults_of
from .oracles import ORACLES
from .oracles.databases import DATABASES
from .oracles.team_steps import TEAM_STEPS
from .oracles.volumes import VOLUMES

SEEDS = 1000
FAULTS_MARK = 50
MARK = 20
NOT_IN_INSTALLED = ("vantage-stuck", "vantage-clock-skewed", "vantage-suspended", "reports-doubled", "reports-reordered", "two-controllers")  # fmt: skip
"""Faults that have no effect in a third of the seeds. They need only `MARK` occurrences instead of `FAULTS_MARK`."""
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
    "lease": "a controller that is no longer the leader stops before this safety rule is checked",
    "epoch": "a controller that is no longer the leader stops before this safety rule is checked",
    "hypothetical": "a what-if plan never starts a run",
    "no-evidence": "every run records the health evidence that triggered it",
    "quorum": "the failure detector has already checked the quorum",
    "halted": "a halted run sends no changes",
    "aborted": "a run that is being aborted sends no changes",
    "off-plan": "every change is built from an unfinished step of the run's plan",
    "velocity": "the code that sends changes already enforces this safety rule's rate limit",
    "share-per-step": "the planner already splits scaling steps to stay within the `sharePerStep` limit",
    "absolute": "every change already carries the precondition that this safety rule requires, such as a resourceVersion",
    "shed": "the planner scales down other applications only if the policy allows it and the plan uses the freed capacity",
    "order": "a run starts a step only after the steps that it depends on are done",
    "add-before-remove": "a run starts a step only after the steps that it depends on are done",
    "control-plane": "the planner does not place replicas in a cluster whose control plane is unavailable",
    "never-empty": "the planner never plans a change that would leave a DNS name empty",
    "own-names": "the policy loader checks this",
    "unknown-endpoint": "the policy loader checks this",
    "dead-endpoint": "the planner adds only serving clusters to DNS",
    "serving-member": "the planner removes from DNS only the clusters that the run moves traffic away from",
    "not-ours": "a step on an object that failover does not manage fails before this safety rule is checked",
    "conflict": "a step on an object with conflicting fields fails before this safety rule is checked",
    "one-writer": "the planner and the wait steps have already verified that the other database members stopped accepting writes",
    "discard": "automation never turns a former primary into a standby database, and never "
    "changes the replication source of a diverged database member",
    "due-elsewhere": "a plan resumes a CronJob only after the CronJob is suspended in the other cluster",
    "not-adaptive": "automation orders suspensions only for adaptive applications",
    "absence": "the planner scales down only workloads that are in the manifests",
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
        "the planner reports the problem for the affected cluster or DNS name, and plans with the remaining ones",
    ),
}
"""Safety rules that refuse only if an earlier part of the controller has a defect.

They are covered by their own tests, and by mutants: controllers with a deliberate defect.
"""
NOT_SIMULATED = {
    "data": "no seed deletes an application",
    "needed": "no simulated fleet has more than one application with manifests",
    "steps-first": "only the seeds with steps reach it, and they have marks of their own",
    **dict.fromkeys(
        ("accept-loss", "no-backup", "backup-unproven", "restore-runs", "old-data"),
        "only the seeds with volumes reach it",
    ),
    "deletes-claims": "no simulated StatefulSet has `whenScaled: Delete`, so stories test this safety rule",
    "published": "no seed deletes an application",
    "host-missing": "the host names of simulated databases always exist",
    "foreign-record": "simulated DNS records point to the endpoints in the policy",
    "in-vain": "a simulated zone rarely refuses updates just when a drain begins, so stories test this safety rule",
    "job-unknown": "simulated applications have no Jobs",
    "job-unproven": "simulated applications have no Jobs",
    "failing-check": "random simulations rarely break an application during a planned move, so a saved scenario tests this safety rule",
    "runs-twice": "random simulations rarely isolate the cluster that runs the CronJob, so a saved story tests this safety rule",
    "moved-on": "this safety rule never refuses a change, so the simulation has no refusals to count",
    "version": "this safety rule triggers only if a cluster missed a deploy and also rejects an object",
    "step-unready": "every simulated cluster has the templates of steps",
    "older-controller": "all simulated controllers run the same release",
    "name-changes": "no seed has enough relapses, so a story tests this safety rule",
    "by-hand": "a refused suspension or restore opens no run, so the simulation has no refusals to count",
    "suspended": "this safety rule makes a step wait, so the simulation has hardly any refusals to count",
    "soak": "this rule never refuses a change: it only delays a deploy",
}
"""Rules that no seed reaches. Tests of the controller cover them."""
RARE = {
    "held-down": "this safety rule triggers only if a failback is requested to a cluster that is "
    "stable again, but still barred from new replicas after flapping",
    "journal": "this safety rule triggers only if the state store fails within a second of a controller's decision",
    "still-answered": "this safety rule triggers only if a DNS provider still serves a "
    "disabled routing record when the run stops waiting",
    "stale-evidence": "this safety rule triggers only if a quorum of vantages stops reporting "
    "between a verdict and the first resulting change",
}
"""Rules that 1,000 seeds reach at least once, but not twenty times."""
EXEMPT_ORACLES = {
    "I4 OnlyAfterTenBadMinutes": "ordinary simulations last less than the ten minutes that this check needs; `make disasters` tests it instead",
    "I54 DrillsEndAtHome": "ordinary simulations include no drills; a separate range of random seeds tests them",
    **{
        oracle.label(): "ordinary simulations include no steps; a separate range of random seeds tests them"
        for oracle in TEAM_STEPS
    },
}
"""Oracles that no ordinary seed exercises."""
DATABASE_SEEDS_MIN, DATABASE_SEEDS_FOR_RULES = 30, 200
DATABASE_ONLY_RULES = ("starts-empty", "writer-answers", "copy-behind")
"""Rules that only seeds with a database reach."""
DATABASE_STEPS = (
    *(
        f"{run}/{step}"
        for run in ("switch", "evacuation", "steering", "failback", "fencing")
        for step in ("database", "wait-database")
    ),
    "failback/wait-served",
)
STEP_SEEDS_MIN = 30
RUNS_WITH_TEAM_STEPS = (
    RunKind.EVACUATION,
    RunKind.STEERING,
    RunKind.DRAIN,
    RunKind.FAILBACK,
    RunKind.OWED_STEPS,
)
VOLUME_SEEDS_MIN = 30
VOLUME_RULES = ("accept-loss", "discard")
"""The other rules for volumes refuse too rarely for a mark. `tests/volumes` covers them."""


COMPARING_SEEDS = 200
MIN_COMPARISONS_PER_SEED = {
    "I44 RestingTotal": 2.0,
    "I44 RestingDivision": 2.0,
    "I44 AutoscalersAreAsBefore": 0.025,
}
"""Minimum comparisons per seed, in sweeps of `COMPARING_SEEDS` or more. Needed because these oracles skip some workloads."""


def comparison_gaps(seeds: int, checks: Mapping[str, int]) -> Iterator[str]:
    """Yield the oracles that made too few comparisons, with their counts."""
    for label, each in MIN_COMPARISONS_PER_SEED.items() if seeds >= COMPARING_SEEDS else ():
        yield from _missing("oracle", [label], checks, int(each * seeds))


def coverage_gaps(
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
    yield from _missing(
        "fault", (*faults_of("manifests"), *faults_of("members"), *faults_of("requests")), faults, MARK
    )
    yield from _missing("verdict", (kind.value for kind in VerdictKind), verdicts, MARK)
    codes = (
        code for code in RULES if code not in (*ENFORCED_EARLIER, *NOT_SIMULATED, *RARE, *DATABASE_ONLY_RULES)
    )
    yield from _missing("refusal", codes, refusals, MARK)
    yield from _missing("refusal", RARE, refusals, 1)
    yield from _missing(
        "oracle", (one.label() for one in ORACLES if one.label() not in EXEMPT_ORACLES), checks, MARK
    )
    for kind, mark in RUNS.items():
        yield from _missing("run", {kind: mark}, runs, mark)
    wanted = (f"{run}/{step}" for run, kinds in STEPS.items() for step in kinds)
    yield from _missing("step", wanted, steps, MARK)


def database_coverage_gaps(
    seeds: int, refusals: Mapping[str, int], steps: Mapping[str, int], checks: Mapping[str, int]
) -> Iterator[str]:
    """Yield the oracles, steps and refusals that this many database seeds should have exercised, but never did."""
    if seeds >= DATABASE_SEEDS_MIN:
        yield from _missing("oracle", (one.label() for one in DATABASES), checks, 1)
        yield from _missing("step", DATABASE_STEPS, steps, 1)
    if seeds >= DATABASE_SEEDS_FOR_RULES:
        yield from _missing("refusal", DATABASE_ONLY_RULES, refusals, 1)


def step_coverage_gaps(
    seeds: int, refusals: Mapping[str, int], steps: Mapping[str, int], checks: Mapping[str, int]
) -> Iterator[str]:
    """Like `database_coverage_gaps`, for the seeds in which an application has steps of its own."""
    if seeds >= STEP_SEEDS_MIN:
        yield from _missing("oracle", (oracle.label() for oracle in TEAM_STEPS), checks, MARK)
        yield from _missing("step", (f"{kind}/team-step" for kind in RUNS_WITH_TEAM_STEPS), steps, 1)
        yield from _missing("refusal", ["steps-first"], refusals, 1)


def volume_coverage_gaps(
    seeds: int, refusals: Mapping[str, int], steps: Mapping[str, int], checks: Mapping[str, int]
) -> Iterator[str]:
    """Like `database_coverage_gaps`, for the seeds with volumes."""
    if seeds >= VOLUME_SEEDS_MIN:
        yield from _missing("oracle", (oracle.label() for oracle in VOLUMES), checks, MARK)
        yield from _missing(
            "step", (f"{kind}/team-step" for kind in ("evacuation", "drain", "failback")), steps, 1
        )
        yield from _missing("refusal", VOLUME_RULES, refusals, 1)


def _missing(what: str, wanted: Iterable[str], met: Mapping[str, int], mark: int) -> Iterator[str]:
    for name in wanted:
        if met.get(name, 0) < mark:
            yield f"{what} {name} occurred too rarely in the simulations: {met.get(name, 0)} of {mark} required occurrences"
