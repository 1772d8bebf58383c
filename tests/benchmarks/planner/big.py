"""The big fleet in a process of its own (its memory is one of the figures): prints one JSON object.

Times are CPU seconds of this one process, whose numbers are single-threaded: others may use the machine.
"""

import gc
import json
import sys
import time
from dataclasses import replace

from failover.model.policy import OnShortage
from failover.planner.placement.engine.problem import EngineProblem
from failover.planner.placement.engine.solution import ArraySolution
from failover.planner.placement.engine.solve import solve
from tests.benchmarks.peak_memory import peak_mib
from tests.benchmarks.planner.fleet import BIG, make_fleet


def main(load: float) -> dict[str, object]:
    """Everything that is measured at one load."""
    problem = make_fleet(replace(BIG, load=load))
    gc.freeze()
    began = time.process_time()
    plan = solve(problem)
    rules = plan.rules()
    result: dict[str, object] = {
        "plan_s": time.process_time() - began,
        "gib": peak_mib() / 1024,
        "unplaced_percent": 100 * sum(plan.unplaced.values()) / int(plan.prepared.replicas.sum()),
        "rows": len(rules),
    }
    assert (plan.state.free >= 0).all(), "never above what is free"
    running = as_running(problem, plan)
    del plan, rules
    gc.freeze()  # what goes in is nobody's garbage, here as above
    regions = sorted({site.domains["region"] for site in problem.sites})
    losses = []
    for region in regions[:: len(regions) // 5][:5]:
        after = without_region(running, region)
        began = time.process_time()
        solve(after)
        losses.append(time.process_time() - began)
    return result | {"losses_s": losses}


def without_region(problem: EngineProblem, region: str) -> EngineProblem:
    """The problem that an evacuation poses: the region's sites are closed, and its replicas are missing."""
    lost = {site.name for site in problem.sites if site.domains["region"] == region}
    sites = tuple(
        replace(site, open=False, free=None) if site.name in lost else site for site in problem.sites
    )
    demands = tuple(
        replace(demand, current={name: count for name, count in demand.current.items() if name not in lost})
        for demand in problem.demands
        if not lost.isdisjoint(demand.current)
    )
    return replace(problem, sites=sites, demands=demands)


def as_running(problem: EngineProblem, plan: ArraySolution) -> EngineProblem:
    """The same fleet once the plan runs: what it placed is current, and no longer free. Everything may shed."""
    prepared, state = plan.prepared, plan.state
    sites = []
    for site in problem.sites:
        at = prepared.site_index[site.name]
        used = prepared.free[at] - state.free[at]
        free = site.free or {}
        sites.append(
            replace(
                site,
                free={
                    name: free[name] - int(amount)
                    for name, amount in zip(prepared.resources, used, strict=True)
                },
            )
        )
    demands = tuple(
        replace(
            demand,
            current=plan.placed(demand.key),
            rules=replace(demand.rules, on_shortage=OnShortage.SHED),
        )
        for demand in problem.demands
    )
    return replace(problem, sites=tuple(sites), demands=demands)


if __name__ == "__main__":
    sys.stdout.write(json.dumps(main(float(sys.argv[1]))) + "\n")
