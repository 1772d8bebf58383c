"""Plays a shape without the controller: doing nothing, a name server that checks health, and an ideal operator.

Autoscalers work under all three.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from random import Random
from statistics import fmean
from typing import Self

from failover.lab.fakes.cluster_world import ClusterWorld

from .physics import WORKLOADS, Answer, Physics, usual_answer
from .shape import BEFORE_PODS, IN_PODS, Fleet, Shape

CHECK_EVERY_S, CHECKS_IN_A_ROW, NAME_SERVER_SEEDS = 2, 3, 3
REACTION_S, DECIDES_EVERY_S = 35, 5
"""The ideal operator needs one probe interval and `confirm`."""


@dataclass(slots=True)
class _Clock:
    mono: int = 0

    def now(self) -> Self:
        return self


def _bare_fleet(shape: Shape) -> tuple[_Clock, Physics, dict[str, Answer]]:
    clock, fleet = _Clock(), shape.fleet
    physics = Physics(shape, {region: ClusterWorld(region, clock) for region in fleet.region_names})
    return clock, physics, dict.fromkeys(fleet.application_names, usual_answer(fleet))


def _publish(fleet: Fleet, regions: Sequence[str]) -> Answer:
    if fleet.routing == "standby":
        return {regions[0]: 1.0}
    return {region: fleet.shares[region] for region in regions}


def do_nothing(shape: Shape) -> float:
    return untouched_fleet(shape).lost


def untouched_fleet(shape: Shape) -> Physics:
    clock, physics, answers = _bare_fleet(shape)
    for clock.mono in range(shape.seconds):
        physics.step(clock.mono, answers)
    return physics


def name_server(shape: Shape) -> tuple[float, float]:
    """Failed requests and DNS changes, as the means of several seeds. If every address is down, it answers as usual."""
    plays = [_play_name_server(shape, Random(seed)) for seed in range(NAME_SERVER_SEEDS)]
    return fmean(lost for lost, _ in plays), fmean(changes for _, changes in plays)


def _play_name_server(shape: Shape, dice: Random) -> tuple[float, int]:
    clock, physics, answers = _bare_fleet(shape)
    fleet, changes = shape.fleet, 0
    up = {key: bool(place.carried) for key, place in physics.places.items()}
    contrary_checks = dict.fromkeys(up, 0)
    for clock.mono in range(shape.seconds):
        physics.step(clock.mono, answers)
        if (clock.mono + 1) % CHECK_EVERY_S:
            continue
        for key, place in physics.places.items():
            passes = dice.random() >= place.failing
            contrary_checks[key] = 0 if passes == up[key] else contrary_checks[key] + 1
            if contrary_checks[key] == CHECKS_IN_A_ROW:
                up[key], contrary_checks[key] = passes, 0
        for application in fleet.application_names:
            passing = [region for region in fleet.region_names if up[application, region]]
            answer = _publish(fleet, passing) if passing else usual_answer(fleet)
            changes += application == "shop" and answer != answers[application]
            answers[application] = answer
    return physics.lost, changes


def ideal_operator(shape: Shape) -> float:
    """Orders replicas at once wherever they fit, learns the faults REACTION_S late, and publishes the best regions."""
    clock, physics, answers = _bare_fleet(shape)
    fleet, unscaled = shape.fleet, set(shape.fleet.region_names)
    choices: list[Answer] = []
    for size in (1,) if fleet.routing == "standby" else range(fleet.regions, 0, -1):
        choices += [_publish(fleet, regions) for regions in combinations(fleet.region_names, size)]
    for second in range(shape.seconds):
        clock.mono = second
        for region in sorted(unscaled) if second else ():  # in second 0, a cluster is not `full` yet
            if not shape.share(second, region, ("dead", "api-server")):
                _order_replicas(physics, region)
                unscaled.remove(region)
        decides = second >= REACTION_S and second % DECIDES_EVERY_S == 0
        if decides and not any(shape.share(second, region, ("dns-api",)) for region in fleet.region_names):
            for application, present in answers.items():
                candidates = [present, *choices]  # among equals, the present answer stays
                losses = [
                    _expected_loss(physics, application, answer, second - REACTION_S) for answer in candidates
                ]
                answers[application] = candidates[losses.index(min(losses))]
        physics.step(second, answers)
    return physics.lost


def _order_replicas(physics: Physics, region: str) -> None:
    """Three times the whole demand covers every surge of the samples."""
    fleet, cluster = physics.fleet, physics.clusters[region]
    wanted = min(3 * fleet.demand, fleet.pods_max(region) // fleet.applications)
    for application in fleet.application_names:
        workload = cluster.workloads[WORKLOADS[application]]
        if workload.autoscaler:
            workload.autoscaler = replace(workload.autoscaler, min_replicas=wanted, max_replicas=wanted)
        cluster.set_replicas(WORKLOADS[application], wanted, "operator")


def _expected_loss(physics: Physics, application: str, answer: Answer, second: int) -> float:
    """The share of requests that would fail under the faults of that second, with the replicas that are ready now."""
    shape, lost = physics.shape, 0.0
    loads = physics.loads(second, [(answer, 1.0)])
    for region, load in loads.items():
        arriving = load * (1 - shape.share(second, region, BEFORE_PODS))
        carried = min(arriving, physics.capacity(second, physics.places[application, region]))
        works = 1 - shape.share(second, region, IN_PODS, application)
        lost += load - carried * works * physics.spared_by_bad_clients(second, region, loads)
    return round(lost / shape.fleet.demand, 3)
