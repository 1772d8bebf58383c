"""Draws pairs and triples of faults around a region's loss, and asks what clients lost and whether `status` says why.

Most combinations are in no story. This is how the next unknown one is found here and not by a customer.
"""

from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from random import Random
from statistics import median, quantiles
from typing import get_type_hints

from failover.lab.simulation.expectations import ChangeRecorder
from failover.lab.simulation.fault_layers import Undo
from failover.lab.simulation.faults import databases
from failover.lab.simulation.faults.registry import Fault, NoEffect
from failover.lab.simulation.scenario_file import KINDS, Expect, ScenarioSettings, Script, TimelineEntry
from failover.lab.simulation.scenario_player import simulate_scenario
from failover.lab.simulation.world import SimulatedWorld
from failover.status.condition import Shown
from failover.status.conditions import conditions_of
from failover.status.times import seconds_of

from .figures import TOLERANCE, Harm, measure_harm

PREFIX = "random-"
LOST_AT_S = 60.0
ENDS_AT_S = 300.0
LOOKS_S = (150.0, 210.0, 270.0, ENDS_AT_S)
"""When a person looks at `status`."""
LOSSES = ("region-killed", "region-silent")
OF_DATABASES = {name for name, one in KINDS.items() if one.begin.__module__ == databases.__name__}
"""These fleets have no database."""
STAYS_SHARE = 0.6
"""Faults that do not end before the story does."""
ANYTHING = Expect.model_validate({"lost-max": 1.0})
REGRET_MAX_S = 10.0
"""The limit for the median regret."""
INSTALLED_FROM = 1_000_000
"""Cases with higher numbers play three controllers that are the only vantages.

Their regret has no limit: there many second faults take the quorum, and leave the loss to a person.
"""
SHOWN = 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """One drawn case. `unexplained`: seconds at which clients failed needlessly and `status` gave no reason that a person
    can act on.
    """

    name: str
    faults: str
    harm: Harm
    unexplained: tuple[float, ...]
    violations: tuple[str, ...]
    log: tuple[str, ...]


def draw(number: int) -> Script:
    """The same number gives the same case."""
    dice = Random(f"disaster/{number}")
    others = dice.sample(sorted(set(KINDS) - set(LOSSES) - OF_DATABASES), dice.randint(1, 2))
    moments = [TimelineEntry(at=LOST_AT_S + round(dice.random(), 3), fault=dice.choice(LOSSES))]
    for name in others:
        at = round(dice.uniform(0.0, LOST_AT_S + 60.0), 3)
        ends = can_end(KINDS[name]) and dice.random() >= STAYS_SHARE
        moments.append(
            TimelineEntry(
                at=at, fault=name, lasts=round(dice.uniform(20.0, ENDS_AT_S - at)) if ends else None
            )
        )
    moments += [TimelineEntry(at=at, expect=ANYTHING) for at in LOOKS_S]
    return Script(
        story="A region is lost around other trouble.",
        does="Clients are served again soon, or `status` says why not.",
        seed=number,
        policy=ScenarioSettings(
            fleet="installed" if number > INSTALLED_FROM else "three-regions", timing="balanced", floor=100
        ),
        timeline=moments,
        rest=0.0,
        expect=ANYTHING,
    )


def can_end(fault: Fault) -> bool:
    """False if the fault is over at once, or may be."""
    return bool(get_type_hints(fault.begin).get("return") == Undo)


def play_case(number: int) -> Case | None:
    """Play one case; None if one of its faults has no effect."""
    script = draw(number)
    reasons: list[bool] = []

    def look(expect: Expect, world: SimulatedWorld, recorder: ChangeRecorder) -> None:
        del expect, recorder
        reasons.append(gives_reason(world))

    try:
        result = simulate_scenario(script, on_check=look)
    except NoEffect:
        return None
    seconds = {item.at: item for item in result.seconds}
    unexplained = []
    for at, reason in zip(LOOKS_S, reasons, strict=False):
        now = seconds.get(at, result.seconds[-1])
        needless = any(now.lost[name] > now.least[name] + TOLERANCE for name in now.lost)
        if needless and not reason:
            unexplained.append(at)
    return Case(
        name=f"{PREFIX}{number}",
        faults=", ".join(f"{item.fault} at {item.at:.0f} s" for item in script.timeline if item.fault),
        harm=measure_harm([item for item in result.seconds if item.at <= ENDS_AT_S], LOST_AT_S),
        unexplained=tuple(unexplained),
        violations=tuple(str(item) for item in result.violations),
        log=tuple(result.lines),
    )


def gives_reason(world: SimulatedWorld) -> bool:
    """True if `failover status` shows something that a person can act on. It always reports a missing leader."""
    process = world.acting
    if process is None or process.controller is None or not process.responsive:
        return True
    status = {**process.controller.status(), "controller": "acting"}
    waits = any(run["state"] == "running" and run["waits_for"] for run in status["runs"])
    found = conditions_of(status, seconds_of(status["at"]))
    told = any(
        one.shown is Shown.TASK or one.code in ("zone", "zone-unreadable", "name-server") for one in found
    )
    # While automation confirms a loss, warms up or decides, the headline has the command that moves traffic now.
    return told or waits or any("To move traffic now" in one.sentence for one in found)


def play_cases(numbers: Sequence[int], processes: int) -> Iterator[Case]:
    """Play them side by side, in order."""
    with ProcessPoolExecutor(max_workers=processes) as pool:
        yield from (case for case in pool.map(_without_log, numbers, chunksize=4) if case is not None)


def _without_log(number: int) -> Case | None:
    case = play_case(number)
    return (
        None
        if case is None
        else Case(
            name=case.name,
            faults=case.faults,
            harm=case.harm,
            unexplained=case.unexplained,
            violations=case.violations,
            log=(),
        )
    )


def summary(cases: Sequence[Case], regret_max_s: float | None) -> list[str]:
    """Lines that tell the regret of all cases, and the worst that nobody is told about."""
    regrets = [case.harm.regret_s for case in cases]
    unexplained = [case for case in cases if case.unexplained]
    unexplained.sort(key=lambda case: -case.harm.regret_s)
    tenth = quantiles(regrets, n=10)[-1] if len(regrets) > 1 else regrets[0]
    limit = "" if regret_max_s is None else f" (limit {regret_max_s:.0f} s)"
    lines = [
        f"{len(cases)} random pairs and triples: the median regret is {median(regrets):.0f} s{limit}",
        f"a tenth of them regrets {tenth:.0f} s or more",
        f"{len(unexplained)} fail without a reason in `status` that a person can act on (limit 0)",
    ]
    for case in unexplained[:SHOWN]:
        lines += [
            f"  {case.harm.regret_s:.0f} s: {case.faults}",
            f"    python -m tests.disasters {case.name} --log",
        ]
    return lines


def is_met(cases: Sequence[Case], regret_max_s: float | None) -> bool:
    """True if the median regret is low, and nobody fails without a reason."""
    low = regret_max_s is None or median(case.harm.regret_s for case in cases) <= regret_max_s
    return low and not any(case.unexplained for case in cases)
