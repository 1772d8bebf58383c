"""Breaks the shop while its clusters stay healthy, repairs it, and notes what the witnesses saw. Tests judge the notes."""

import json
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from tests.e2e.fleet import SHOP_OBJECTS, Fleet
from tests.e2e.rig.region import Region
from tests.e2e.rig.rig import REGIONS, Notification
from tests.e2e.traffic import Traffic

LASTS_S = 90
"""Zero replicas page early. The fault outlasts the minute after which failing requests could send a second page."""


@dataclass(frozen=True, kw_only=True)
class ShopFault:
    """`regions`: where it happens. The fleet's drill drains west, so it would send more clients to each of the others."""

    begin: Callable[[Region], object]
    end: Callable[[Region], object]
    regions: tuple[str, ...]


def _kubectl(arguments: str) -> Callable[[Region], object]:
    return lambda region: region.kubectl(f"-n shop {arguments}")


def _apply_shop(region: Region) -> None:
    region.apply(SHOP_OBJECTS.read_text())


def _use_certificate(name: str) -> Callable[[Region], object]:
    secret = f"-n shop create secret tls web-tls --cert {name}.crt --key {name}.key --dry-run=client -o json"
    return lambda region: region.kubectl("replace -f -", given=region.kubectl(secret))


SHOP_FAULTS = {
    "missing-ingress": ShopFault(begin=_kubectl("delete ingress/web"), end=_apply_shop, regions=("east",)),
    "wrong-certificate": ShopFault(
        begin=_use_certificate("other"), end=_use_certificate("shop"), regions=("central",)
    ),
    "zero-replicas": ShopFault(
        begin=_kubectl("scale deployment/web --replicas 0"), end=_apply_shop, regions=REGIONS
    ),
}


@dataclass(frozen=True, kw_only=True)
class Answered:
    """The exit code of a command, and the JSON that it printed."""

    exit_code: int
    answer: Any


@dataclass(frozen=True, kw_only=True)
class Failing:
    """What was seen after the page, before the repair. `traffic` runs from the fault. `screen` is what `status` printed."""

    traffic: Traffic
    records: list[str]
    status: Any
    screen: str
    exit_code: int
    drill: Answered
    drain: Answered


@dataclass(frozen=True, kw_only=True)
class ShopStory:
    """`traffic`, `pages` and `runs`: all from the fault until the fleet was calm again."""

    fault: ShopFault
    records_before: list[str]
    failing: Failing
    repaired_at: float
    traffic: Traffic
    pages: list[Notification]
    runs: list[str]


def break_and_repair(fleet: Fleet, fault: ShopFault) -> ShopStory:
    """Before the fault, the shop's check has passed everywhere, and the drill would be allowed."""
    wait_until_verified(fleet)
    drill = "failover drill run monthly --dry-run"
    fleet.wait_for("the drill to be allowed", lambda: fleet.laptop.attempt(drill).returncode == 0)
    records, runs, began = fleet.records(), fleet.runs(), time.time()
    try:
        for name in fault.regions:
            fault.begin(fleet.regions[name])
        fleet.wait_for("a page", lambda: fleet.pages(began))
        fleet.wait_for("the fault to last", lambda: fleet.traffic(began).failed_for_s >= LASTS_S)
        failing = _look(fleet, began)
    finally:
        repaired_at = time.time()
        for name in fault.regions:
            fault.end(fleet.regions[name])
    fleet.wait_until_served(repaired_at, for_s=5)
    fleet.wait_until_calm()
    return ShopStory(
        fault=fault,
        records_before=records,
        failing=failing,
        repaired_at=repaired_at,
        traffic=fleet.traffic(began),
        pages=fleet.pages(began),
        runs=[run for run in fleet.runs() if run not in runs],
    )


def wait_until_verified(fleet: Fleet) -> None:
    def passes_everywhere() -> bool:
        shop = application_row(fleet.status(), "shop")
        return all((one["service"], one["check"]) == ("serving", "passes") for one in shop["clusters"])

    fleet.wait_for("the shop's check to pass in every region", passes_everywhere)


def application_row(status: Any, name: str) -> Any:
    return next(one for one in status["applications"] if one["name"] == name)


def _look(fleet: Fleet, began: float) -> Failing:
    def attempt(line: str) -> Answered:
        done = fleet.laptop.attempt(f"{line} -o json")
        return Answered(exit_code=done.returncode, answer=json.loads(done.stdout or "null") or done.stderr)

    shown = fleet.laptop.attempt("failover status --exit-code")
    return Failing(
        status=fleet.status(),
        screen=shown.stdout,
        exit_code=shown.returncode,
        drill=attempt("failover drill run monthly --yes"),
        drain=attempt("failover drain region/west --reason maintenance --dry-run"),
        records=fleet.records(),
        traffic=fleet.traffic(began),
    )
