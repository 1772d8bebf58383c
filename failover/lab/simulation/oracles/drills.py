"""A simulation check ("oracle") that every drill leaves the fleet as it was before, or else pages somebody (invariant I54).

A drill rehearses an outage: it moves traffic out of a region and back. In names, `home` means that the drill has failed back.
"""

from collections.abc import Sequence

from failover.lab.simulation import trace
from failover.lab.simulation.drills import is_under_way
from failover.lab.simulation.faults.registry import FAULTS
from failover.lab.simulation.world import SimulatedWorld
from failover.model.drills import DRILL_PREFIX, DrillBegan, DrillEnded, DrillOutcome
from failover.model.journal import RunOpened
from failover.status.condition import Severity
from failover.status.conditions import conditions_of

from .base import Oracle, Runs

INTERFERING_FAULT_AREAS = (
    "edits",
    "manifests",
    "members",
    "people",
    "rebuilding",
    "workloads",
    "dns",
    "disk",
    "database",
)
"""Fault areas that can themselves change replicas, DNS records or the journal."""


class DrillsEndAtHome(Oracle):
    """Compares replica counts and DNS records before and after a drill, unless something else may have changed them.

    `meddling` holds the active faults that may have. `stranded` is a drill that could not fail back, until its page has been
    checked.
    """

    invariant, about = "I54", "every drill either restores the fleet to its previous state or triggers a page"

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.before: dict[str, dict[str, object]] = {}
        self.meddling: set[str] = set()
        self.stranded: DrillEnded | None = None
        self.left = False
        """Whether the drill that could not fail back has left the fleet changed."""

    def see(self, event: trace.Event) -> None:
        """Take a snapshot when a drill begins, discard it if a fault or another run interferes, and compare when the drill ends."""
        if not self.world.policy.drills:
            return
        if isinstance(event, trace.FaultSwitched) and FAULTS[event.fault].area in INTERFERING_FAULT_AREAS:
            self.before.clear()
            (self.meddling.add if event.on else self.meddling.discard)(event.fault)
        if self.stranded is not None:
            self._check_page(self.stranded, event.at)
        if not isinstance(event, trace.Journaled):
            return
        entry = event.entry.entry
        if isinstance(entry, DrillBegan) and not self.meddling:
            self.before[entry.id] = self._fleet()
        elif isinstance(entry, RunOpened) and entry.actor.startswith(DRILL_PREFIX):
            self.must(
                not entry.plan.overrides,
                event.at,
                f"{entry.actor} overrides the guards {entry.plan.overrides}, which a drill must never do",
            )
        elif isinstance(entry, RunOpened):
            self.before.clear()
        elif isinstance(entry, DrillEnded):
            self._check_end(entry, event.at)

    def _check_end(self, ended: DrillEnded, at: float) -> None:
        before = self.before.pop(ended.id, None)
        self.must(
            ended.home or ended.outcome is DrillOutcome.FAILED,
            at,
            f"drill {ended.id} did not fail back, but its outcome is {ended.outcome} instead of failed",
        )
        found = self._fleet().items() if before is not None and ended.runs else ()
        changed = {key: (was, now) for key, now in found if now != (was := (before or {}).get(key))}
        if not ended.home:
            self.stranded, self.left = ended, bool(changed)
        elif found:
            self.must(
                not changed,
                at,
                f"drill {ended.id} ended as {ended.outcome} and paged nobody, although it did not "
                f"restore the fleet. Values before and after the drill: {changed}",
            )

    def _check_page(self, ended: DrillEnded, at: float) -> None:
        process = self.world.acting
        controller = process.controller if process is not None else None
        if controller is None or not any(
            one.ended == ended for one in controller.context.journal.drills.drills
        ):
            return
        self.stranded = None
        conditions = conditions_of(controller.status(), self.world.clock.now().wall.timestamp())
        pages = any(one.code == "drill-away" and one.severity is Severity.PAGE for one in conditions)
        away = any(one.run in ended.runs for one in controller.context.history.displacements)
        self.must(
            pages or not (away or self.left), at, f"drill {ended.id} could not fail back, and no page fired"
        )

    def _fleet(self) -> dict[str, object]:
        """Return a snapshot of the DNS answers and of the replica counts that no autoscaler sets."""
        world = self.world
        found: dict[str, object] = {
            f"{ref} in {name}": workload.wanted
            for name, cluster in world.clusters.items()
            for ref, workload in cluster.workloads.items()
            if not world.is_autoscaled(ref)
        }
        for zone in world.zones.values():
            answers = zone.answers(zone.current).items()
            found |= {name: sorted(held.values) for (name, kind), held in answers if kind in ("A", "CNAME")}
        return found

    def unsettled(self) -> list[str]:
        return ["a drill is under way"] * is_under_way(self.world)

    def settled(self, typed: Sequence[str]) -> None:
        if self.world.policy.drills:
            self.must(
                not self.unsettled(),
                self.world.mono,
                f"a drill is still running at the end of the simulation, after the operator ran the commands {list(typed)}",
            )
