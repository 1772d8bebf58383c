"""What one contender's clients got during one fault, and the figures that follow from many such results."""

import json
import math
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median

from tests.benchmarks.figures import Figure
from tests.benchmarks.peers.arena import Contender
from tests.e2e.rig.rig import REGIONS

STEP_S = 10
DNS_LIMITS_S = {"pods-crash": 5, "standby-killed": 6.5, "leader-killed": 20, "errors": 45}
UNDER_LOAD = ("shedding", "collapsing")


@dataclass(frozen=True, kw_only=True)
class Result:
    """Times are seconds since the fault began in `region`. `run` names the rig in which it happened.

    `answers`: each change of the DNS answer. `percent_failed`: of the requests in each STEP_S.
    `load`: the machine's load average of the last minute.
    """

    run: str
    fault: str
    contender: str
    region: str
    began: float
    lasted_s: float
    sent: int
    failed: int
    last_failure_s: float
    percent_failed: Sequence[int]
    answers: Sequence[tuple[float, Sequence[str]]]
    load: float

    @property
    def left_dns_s(self) -> float:
        return next((at for at, regions in self.answers if self.region not in regions), math.inf)

    @property
    def missing_at_end(self) -> int:
        return len(REGIONS) - len(self.answers[-1][1]) if self.answers else 0

    @property
    def survivors_removed(self) -> int:
        return len(
            {name for _, given in self.answers for name in REGIONS if name not in given} - {self.region}
        )

    @property
    def still_fails(self) -> bool:
        return self.lasted_s - self.last_failure_s < STEP_S

    def __str__(self) -> str:
        changes = "; ".join(f"{at:.1f} s {'+'.join(regions)}" for at, regions in self.answers[:8])
        return (
            f"{self.fault} in {self.region}, {self.contender}: {self.failed} of {self.sent} requests failed "
            f"in {self.lasted_s:.0f} s, at a load average of {self.load:.1f}\n"
            f"  percent in each {STEP_S} s: {' '.join(map(str, self.percent_failed))}\n"
            f"  {len(self.answers)} DNS changes: {changes}"
        )


def save(results: Sequence[Result], file: Path) -> None:
    with file.open("a") as lines:
        lines.write("".join(json.dumps(asdict(result)) + "\n" for result in results))


def read(file: Path) -> list[Result]:
    return [Result(**json.loads(line)) for line in file.read_text().splitlines()] if file.exists() else []


def figures_of(results: Sequence[Result]) -> list[Figure]:
    """What `traffic: adaptive` must meet, for the faults that were played."""
    own = [one for one in results if one.contender == Contender.ADAPTIVE]
    plain = {(one.run, one.fault): one for one in results if one.contender == Contender.PLAIN}
    figures = []

    def add(
        fault: str, what: str, value: Callable[[Result], float], limit: float = 0, unit: str = ""
    ) -> None:
        if values := tuple(float(value(one)) for one in own if one.fault == fault):
            figures.append(
                Figure(benchmark=f"peers {fault}", what=what, unit=unit, limit=limit, values=values)
            )

    for fault, limit_s in DNS_LIMITS_S.items():
        add(fault, "until the region leaves DNS", lambda one: one.left_dns_s, limit_s, "s")
    for fault in ("cut", "bad-release"):
        add(fault, "regions that do not return to DNS", lambda one: one.missing_at_end)
    add(
        "shedding",
        "more failed requests than plain",
        lambda one: one.failed - plain[one.run, one.fault].failed,
    )
    add("shedding", "survivors that leave DNS", lambda one: one.survivors_removed)
    add(
        "collapsing",
        "lasting collapses that plain avoids",
        lambda one: one.still_fails and not plain[one.run, one.fault].still_fails,
    )
    fewer = _total_failed(results, Contender.POWERDNS) - _total_failed(results, Contender.ADAPTIVE)
    what = "fewer failed requests than PowerDNS, as the sum of the faults' medians"
    return [*figures, Figure(benchmark="peers", what=what, unit="", limit=1, values=(fewer,), at_most=False)]


def comparison(results: Sequence[Result]) -> list[list[str]]:
    """A row for each fault and contender, with medians and ranges."""
    rows = []
    for fault, contender in dict.fromkeys((one.fault, one.contender) for one in results):
        runs = [one for one in results if (one.fault, one.contender) == (fault, contender)]
        columns = (
            [one.left_dns_s for one in runs],
            [one.failed for one in runs],
            [math.inf if one.still_fails else one.last_failure_s for one in runs],
            [len(one.answers) for one in runs],
        )
        cells = [f"{median(values):g} ({min(values):g} .. {max(values):g})" for values in columns]
        rows.append([fault, contender, str(len(runs)), *(cell.replace("inf", "never") for cell in cells)])
    light = [one for one in results if one.fault not in UNDER_LOAD]
    for name, some in (("all", results), ("all at light load", light)):
        rows += [[name, one, "", "", f"{_total_failed(some, one):g}", "", ""] for one in Contender]
    return rows


def _total_failed(results: Sequence[Result], contender: Contender) -> float:
    own = [one for one in results if one.contender == contender]
    return sum(
        median(one.failed for one in own if one.fault == fault) for fault in {one.fault for one in own}
    )
