"""Reads from the simulated world what binds the reference operator: reports, APIs, capacity, name servers and the policy.

It asks no controller, draws no random number and sets no timer, so it does not alter a simulation's log.
"""

from collections.abc import Iterator, Mapping

from failover.lab.simulation.autoscalers import MANAGER
from failover.lab.simulation.behaviour import HEALTH_PATH
from failover.lab.simulation.fleet import BATCH, LARGE_PER_NODE, MAIN_WORKLOADS, TTL_S, ZONE
from failover.lab.simulation.ideal_operator import api_takes_changes, zone_takes_changes
from failover.lab.simulation.request_faults import RequestFault
from failover.lab.simulation.world import SimulatedWorld
from failover.model.databases import Promote
from failover.model.ids import ClusterName
from failover.model.policy import Application, OnShortage

from . import truth
from .record import ServedPlace
from .reference import (
    REACTION_S,
    WORSE,
    ApplicationFacts,
    Circumstances,
    ClusterLimits,
    PlaceFacts,
    ReferenceOperator,
)

UNLIMITED = 1000
ABSTAINING = frozenset({"stuck", "asleep", "suspect", "local"})
"""A vantage with one of these faults reports nothing about clusters."""

ServedPlaces = Mapping[str, Mapping[str, ServedPlace]]


class ReferenceMeter:
    """Runs the reference operator beside a simulated fleet."""

    def __init__(self, world: SimulatedWorld) -> None:
        self._world = world
        self._operator: ReferenceOperator | None = None
        self._known: tuple[object, Circumstances] | None = None
        self._nodes = {name: one.nodes for name, one in world.clusters.items()}
        self._read_at = self._no_promotion_at = world.mono
        self._deleted: frozenset[tuple[str, ClusterName]] = frozenset()
        self._scalings_read = {name: len(one.scaled_by) for name, one in world.clusters.items()}
        self._unseen: list[tuple[str, ClusterName, int]] = []

    def measure(self, places: ServedPlaces, demands: Mapping[str, float]) -> dict[str, float]:
        """The share of each application's requests that would fail now. Call it each second."""
        world = self._world
        self._deleted = frozenset(self._deleted_workloads())
        writer = self._possible_writer()
        answers = [(one.answers, one.writes) for found in places.values() for one in found.values()]
        key = (answers, demands, writer, self._deleted, self._faults_and_edits())
        if self._known is None or self._known[0] != key:
            self._known = key, self._read(places, demands, writer)
        if self._operator is None:
            ttl_s = {application: world.ttl_s(application) for application in places}
            self._operator = ReferenceOperator(self._known[1], ttl_s, world.behaviour)
        losses = [*self._unseen, *self._lost_replicas()]
        self._unseen = [one for one in losses if not self._shows_loss(*one[1:])]
        for loss in losses:
            self._operator.lose_replicas(*loss, seen=loss not in self._unseen)
        self._read_at = world.mono
        return self._operator.pass_second(self._known[1])

    def _faults_and_edits(self) -> object:
        """A value that changes whenever `_read` would find something else in the world."""
        world, zone = self._world, self._world.zones[ZONE]
        return (
            [tuple(one) for one in (world.paths, world.dead, zone.failing_checks)],
            [tuple(one) for one in (world.unnamed, world.unplaced, world.left_out)],
            [tuple(one.faults) for one in world.vantages.values()],
            [
                (
                    tuple(one.api),
                    one.nodes,
                    one.ready_s,
                    self._limits(name) if one.limits else None,
                    faults.never_ready,
                    faults.down,
                    faults.no_node,
                    not faults.throttle,
                )
                for name, one in world.clusters.items()
                for faults in (one.faults,)
            ],
            [one.lag_s for one in zone.servers if one.answers],
            zone_takes_changes(world),
            [(one.vantage, one.cut_off) for one in world.processes if one.alive],
            world.steered and world.steered.records,
        )

    def _deleted_workloads(self) -> Iterator[tuple[str, ClusterName]]:
        """(application, cluster) where the workload is missing, or was created again and has yet to start."""
        for application, ref in MAIN_WORKLOADS.items():
            for name, cluster in self._world.clusters.items():
                one = cluster.workloads.get(ref)
                if one is None or (
                    (application, name) in self._deleted
                    and one.wanted
                    and not truth.ready_of(self._world, name, ref)
                ):
                    yield application, name

    def _lost_replicas(self) -> Iterator[tuple[str, ClusterName, int]]:
        """(application, cluster, replicas left) wherever others have scaled down, or nodes were lost, in the last second."""
        for name, cluster in self._world.clusters.items():
            shrunk, self._nodes[name] = cluster.nodes < self._nodes[name], cluster.nodes
            scalings = cluster.scaled_by[self._scalings_read[name] :]
            self._scalings_read[name] = len(cluster.scaled_by)
            if not shrunk and not scalings:
                continue
            for application, ref in MAIN_WORKLOADS.items():
                before = [one for one in cluster.history.get(ref, ()) if one[0] >= self._read_at]
                left = truth.ready_of(self._world, name, ref)
                if shrunk and any(ready > left for _, _, ready in before):
                    yield application, name, left
                for at, scaled, number, manager in scalings:
                    lowered = any(then == at and wanted > number for then, wanted, _ in before)
                    if lowered and scaled == ref and not manager.startswith(("failover", MANAGER)):
                        yield application, name, number

    def _shows_loss(self, name: ClusterName, left: int) -> bool:
        """Whether probes or the API server can tell that only `left` replicas run."""
        world = self._world
        return not left or world.behaviour.probes_feel_load or not world.clusters[name].api.has("silent")

    def _has_network(self) -> bool:
        """False while every running controller is cut off. A controller's crash does not hinder the operator."""
        cut_off = {one.cut_off for one in self._world.processes if one.alive}
        return cut_off != {True} and not self._world.paths.has("own-network")

    def _reaches(self, name: ClusterName) -> bool:
        world = self._world
        return self._has_network() and name not in world.left_out and api_takes_changes(world, name)

    def _possible_writer(self) -> ClusterName | None:
        """A database member that takes writes, or that the operator would have promoted by now.

        Unless the policy says `promote: unfenced`, a promotion needs the old writer's API server, to fence it.
        """
        world, database = self._world, self._world.database
        if database is None:
            return None
        policy = database.database
        running = [name for name, one in database.members.items() if one.runs and not one.faults.cut]
        if writers := [name for name in database.writers() if name in running]:
            self._no_promotion_at = world.mono
            return writers[0]
        able, fences = [name for name in running if self._reaches(name)], self._reaches(database.writer)
        if not able or not (fences or policy.promote is Promote.UNFENCED):
            self._no_promotion_at = world.mono
        wait_s = REACTION_S + TTL_S + (0.0 if fences else policy.after_s)
        return able[0] if world.mono - self._no_promotion_at > wait_s else None

    def _read(
        self, places: ServedPlaces, demands: Mapping[str, float], writer: ClusterName | None
    ) -> Circumstances:
        world = self._world
        takes_changes = zone_takes_changes(world) and self._has_network()
        return Circumstances(
            clusters={name: self._limits(name) for name in world.clusters},
            applications={
                one.name: self._application(
                    one, places[one.name], demands[one.name], writer if takes_changes else None
                )
                for one in sorted(world.full_policy.applications, key=lambda one: one.tier)
            },
            headroom=world.behaviour.headroom,
            zone_takes_changes=takes_changes,
            lags_s=tuple(sorted({round(one.lag_s) for one in world.zones[ZONE].servers if one.answers})),
        )

    def _limits(self, name: ClusterName) -> ClusterLimits:
        cluster = self._world.clusters[name]
        batch = cluster.workloads.get(BATCH)
        admits = fits = LARGE_PER_NODE * cluster.nodes - batch.wanted if batch else UNLIMITED
        if cluster.limits:
            others = (
                one.placed for ref, one in cluster.workloads.items() if ref not in MAIN_WORKLOADS.values()
            )
            admits = min(fits, min(cluster.limits) - sum(others))
        starts = not (cluster.faults.never_ready or cluster.faults.no_node)
        return ClusterLimits(self._reaches(name), fits, admits, cluster.ready_s, starts)

    def _application(
        self, entry: Application, served: Mapping[str, ServedPlace], demand: float, writer: ClusterName | None
    ) -> ApplicationFacts:
        world, ref = self._world, MAIN_WORKLOADS[entry.name]
        steered = world.steered if world.steered and world.steered.application == entry.name else None
        failing = world.zones[ZONE].failing_checks
        checked_out = {one.name for key, one in steered.clusters.items() if key in failing} if steered else ()
        placement = next(one.placement for one in entry.workloads if one.ref == ref)
        most = {one.cluster: UNLIMITED if one.max_replicas is None else one.max_replicas for one in placement}
        places: dict[str, PlaceFacts] = {}
        for name in world.clusters:
            place = (entry.name, name)
            placed, deleted = name in most and place not in world.unplaced, place in self._deleted
            answers = 0.0 if deleted else served[name].answers
            near = writer is not None and (
                not entry.beside or world.region_of(writer) == world.region_of(name)
            )
            places[name] = PlaceFacts(
                answers=answers,
                reported=self._reported(name, 0.0 if deleted else self._probed(entry.name, name, answers)),
                usual=world.initial_replicas(name, ref),
                most=most[name] if placed else 0,
                listed=placed and place not in world.unnamed,
                withheld=steered is not None and (not answers or name in checked_out),
                writes=served[name].writes or near,
            )
        return ApplicationFacts(
            places=places,
            demand=demand,
            shares=truth.usual_shares(world, entry.name),
            routing=steered.records[0].routing if steered else None,
            sheds=entry.on_shortage is OnShortage.SHED,
        )

    def _probed(self, application: str, name: ClusterName, answers: float) -> float:
        """The share of probes that pass. Those of `HEALTH_PATH` miss some of the faults that clients meet."""
        world = self._world
        if (
            answers == 1
            or world.behaviour.probe_path != HEALTH_PATH
            or not truth.is_up(world, name, application)
        ):
            return answers
        arriving = 1.0 - world.gray_share(name, world.patience_s)
        return arriving * world.requests.without_error(name, application, HEALTH_PATH)

    def _reported(self, name: ClusterName, passing: float) -> float | None:
        """The median report of the vantages that are heard. None if there is none, or if they are evenly split."""
        world, reports = self._world, list[float]()
        for one in () if name in world.left_out else world.vantages.values():
            if (
                world.is_cut_off(one)
                or not ABSTAINING.isdisjoint(one.faults)
                or ("local", one.name, name) in world.paths
            ):
                continue
            if {own.cut_off for own in world.processes if own.alive and own.vantage == one.name} == {True}:
                continue
            if "always-up" in one.faults:
                reports.append(1.0)
            elif "blind" in one.faults or ("dark", one.name, name) in world.paths:
                reports.append(0.0)
            elif one.region == world.region_of(name):
                reports.append(passing)
            else:
                reports.append(passing * world.requests.spared(one.region, "", RequestFault.NETWORK))
        middle = sorted(reports)[(len(reports) - 1) // 2 : len(reports) // 2 + 1]
        return middle[-1] if middle and middle[-1] - middle[0] < WORSE else None
