"""Decides from the simulated world whether automation may act, so that the judge blames a wait only on a controller that was free.

It reads the policy, the faults and people's commands. Nothing that the controller says is an excuse.
"""

from collections.abc import Mapping

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import MAIN_WORKLOADS
from failover.lab.simulation.liveness import is_hindered
from failover.lab.simulation.world import SimulatedWorld
from failover.model.policy import Application, Mode, OnShortage, TrafficOrder, Writers
from failover.model.team_steps import StepPlace

from . import truth
from .record import Mandate, ServedPlace

ADAPTIVE_LEAVES_AT = 0.5
"""An adaptive application must leave a cluster that answers at most this share of its requests."""


class MandateReader:
    """Call `see` with every event, and `read` each second."""

    def __init__(self, world: SimulatedWorld) -> None:
        self._world = world
        self._paused = False
        self._cordoned: set[str] = set()
        self._moved_by_hand: set[str] = set()
        """The domains that a person has drained or evacuated, until their failback."""
        self._aborted = False
        """A person has aborted a run, and so taken over until the next failback."""
        self._failing_regions: set[str] = set()
        self._outages: list[str] = []
        """The region of each outage so far."""

    def see(self, event: trace.Event) -> None:
        """Follow people's orders. One without an answer counts too, since the controller may have carried it out."""
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            self._paused = True  # a store from a backup stops automation until `resume`
        if not isinstance(event, trace.CommandAnswered) or event.refused:
            return
        verb, answered = event.verb, "error" not in event.answer
        started = event.request.get("kind") if verb == "start" else None
        if verb == "pause":
            self._paused = True
        elif verb == "resume" and answered:
            self._paused = False
        elif verb == "cordon":
            self._cordoned.add(str(event.request["target"]))
        elif verb == "uncordon" and answered:
            self._cordoned.discard(str(event.request["target"]))
        elif verb == "abort":
            self._aborted = True
        elif verb == "drill-run" or started in ("drain", "evacuation"):
            self._moved_by_hand.add(str(event.request.get("domain")))
        elif started == "failback" and event.answer.get("run"):
            self._moved_by_hand.discard(str(event.request.get("domain")))
            self._aborted = False

    def read(
        self, endpoints: Mapping[str, Mapping[str, ServedPlace]], *, has_leader: bool
    ) -> dict[str, Mandate]:
        """Automation's present permissions, by application."""
        world = self._world
        applications = world.full_policy.applications
        unfit = {entry.name: self._clusters_to_leave(entry, endpoints[entry.name]) for entry in applications}
        failing_regions = {str(world.region_of(name)) for names in unfit.values() for name in names}
        self._outages += sorted(failing_regions - self._failing_regions)
        self._failing_regions = failing_regions
        is_free = has_leader and not self._is_restrained()
        mandates: dict[str, Mandate] = {}
        for entry in applications:
            # The clients of a database follow its writer, whose moves have oracles of their own.
            if not is_free or entry.mode is not Mode.AUTO or entry.databases:
                mandates[entry.name] = Mandate()
                continue
            may_leave = self._is_within_limits() and not self._holds(entry, unfit[entry.name])
            # Clients wait for a promotion, and it may wait for a person. I67 checks that wait.
            may_leave &= not any(step.at is StepPlace.PROMOTE for step in entry.steps)
            mandates[entry.name] = Mandate(
                acts=True,
                returns=entry.traffic is TrafficOrder.ADAPTIVE,
                leaves=unfit[entry.name] if may_leave else frozenset(),
            )
        return mandates

    def _is_restrained(self) -> bool:
        """Whether a person's order or edit, a freeze, or a fault of the controller's own means keeps it from acting."""
        world = self._world
        is_ordered = self._paused or self._cordoned or self._moved_by_hand or self._aborted
        is_edited = world.unnamed or world.unplaced or world.left_out
        may_be_frozen = len(self._failing_regions) > 1
        return bool(is_ordered or is_edited or may_be_frozen) or is_hindered(world)

    def _is_within_limits(self) -> bool:
        """The guards leave a second region, and more outages than `perHour` allows, to a person."""
        return len(set(self._outages)) <= 1 and len(self._outages) <= self._world.policy.guards.per_hour

    def _clusters_to_leave(self, entry: Application, endpoints: Mapping[str, ServedPlace]) -> frozenset[str]:
        """The clusters that answer too few requests. Only an adaptive application leaves one that still answers some."""
        limit = ADAPTIVE_LEAVES_AT if _is_adaptive(entry) else 0.0
        return frozenset(name for name, place in endpoints.items() if place.answers <= limit)

    def _holds(self, entry: Application, unfit: frozenset[str]) -> bool:
        """Whether `onShortage: hold` keeps the clients where they are: the other clusters' replicas are below the `floor`."""
        if entry.on_shortage is not OnShortage.HOLD:
            return False
        world, ref = self._world, MAIN_WORKLOADS[entry.name]
        ready = sum(truth.ready_of(world, name, ref) for name in world.clusters if name not in unfit)
        return 100 * ready < entry.floor * world.demand(ref)


def _is_adaptive(entry: Application) -> bool:
    """`traffic: adaptive` suspends no address of an application with a single writer."""
    has_single_writer = any(workload.writers is Writers.SINGLE for workload in entry.workloads)
    return entry.traffic is TrafficOrder.ADAPTIVE and not has_single_writer
