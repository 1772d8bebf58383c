"""Makes simulated controllers evaluate their conditions (the findings behind alerts) when the timing of a page depends on it.

A real controller evaluates every 2 s. To save CPU, a simulated one does so every 15 s. Without extra evaluations, each page
would last at least 15 s, and a page that is due after a minute would be up to 15 s late. The simulation would then wrongly
report pages as needless or late.
"""

from failover.controller.pace import Pace
from failover.controller.state.observed import ObservedFleet
from failover.health.checks.series import PAGE_AFTER_S
from failover.lab.simulation.world import SimulatedWorld
from failover.status.condition import Severity

PRODUCTION_INTERVAL_S = Pace().conditions_every_s
PAGE_RECHECK_S = 10.0


async def evaluate_in_time(world: SimulatedWorld) -> None:
    """Evaluate the conditions ten seconds after a page begins, and when a warning about failing clients is due to become a page.

    Also evaluate them when a controller sees its DNS provider withhold other records, or reads a count that a person has set,
    since an overload counts from its first evaluation.
    """
    withheld: dict[int, object] = {}
    scalings: dict[int, int] = {}
    first_seen: dict[tuple[int, tuple[str, str], Severity], float] = {}
    while True:
        await world.clock.sleep(PRODUCTION_INTERVAL_S)
        before, first_seen = first_seen, {}
        for number, process in enumerate(world.processes):
            if process.controller is None or not process.alive or not process.clock.running.is_set():
                continue
            watch, is_due = process.controller.conditions, False
            if (values := process.controller.context.observed.withheld.values) != withheld.get(number, {}):
                withheld[number], is_due = values, True
            if (read := _scalings_read(world, process.controller.context.observed)) > scalings.get(number, 0):
                scalings[number], is_due = read, True
            for one in watch.conditions.values():
                key = (number, one.key, one.severity)
                age_s = world.mono - first_seen.setdefault(key, before.get(key, world.mono))
                if one.severity is Severity.PAGE:
                    is_due |= PAGE_RECHECK_S <= age_s < PAGE_RECHECK_S + PRODUCTION_INTERVAL_S
                elif one.code == "clients-fail":
                    is_due |= PAGE_AFTER_S <= age_s < PAGE_AFTER_S + PRODUCTION_INTERVAL_S
            if is_due:
                process.controller.facts.take()
                watch.fresh_status()


def _scalings_read(world: SimulatedWorld, observed: ObservedFleet) -> int:
    """How many changes by `kubectl scale` are older than the inventory of their cluster."""
    return sum(
        manager == "kubectl" and at <= observed.read_at[name]
        for name, cluster in world.clusters.items()
        if name in observed.read_at
        for at, _, _, manager in cluster.scaled_by
    )
