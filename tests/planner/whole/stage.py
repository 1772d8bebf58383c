"""A fleet that carries plans out, with applications of several parts. History and demand are derived as the controller does.

Steps go in the most harmful order that their needs allow: replicas are added last, and get ready only when a step waits for them.
"""

from collections import Counter
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Any

from failover.controller.state.demand import DemandTracker
from failover.execution.journal.run_history import RunHistory
from failover.execution.runs.displaced import active_prescaling_runs, displacements
from failover.forecast import survivability
from failover.forecast.outcome import LossOutcome
from failover.model.guard_settings import GuardSettings
from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import (
    Autoscaler,
    ClusterInventory,
    NodeState,
    Resources,
    WaitCause,
    WaitingReplicas,
    WorkloadState,
)
from failover.model.journal import Run
from failover.model.objects import (
    ClusterObjects,
    ObjectState,
    OwnedObject,
    Release,
    Traits,
    WantedObject,
    object_of,
)
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import (
    Application,
    OnShortage,
    PlacementRule,
    Policy,
    Workload,
    WorkloadRef,
    Writers,
)
from failover.model.replicas import ReplicaMode
from failover.model.snapshot import Snapshot
from failover.model.steps import ChangeRecordsStep, ScaleField, ScaleStep, Step, WaitReadyStep
from failover.model.traffic import StatedLoad
from failover.model.verdict import VerdictKind
from failover.model.zones import Publish
from failover.planner import end_prescaling, plan
from failover.policy.released import with_releases
from tests.planner.fleet import (
    NOW,
    THREE,
    WALL,
    World,
    address,
    dns,
    domain,
    entry,
    finished_run,
    placed,
    records,
    verdict,
)

Place = tuple[str, WorkloadRef]


@dataclass(frozen=True)
class Part:
    """A workload as its manifest has it. `replicas`: None with an autoscaler. `size`: units of room that one replica takes."""

    name: str
    replicas: int | None = 1
    size: int = 1
    mode: ReplicaMode | None = None
    writer: bool = False
    selected: bool = True


@dataclass(frozen=True)
class App:
    """An application of these parts. `more`: further fields of the application."""

    parts: tuple[Part, ...]
    name: str = "shop"
    rules: tuple[PlacementRule, ...] = placed(*THREE)
    publish: Publish | None = Publish.ALL
    more: dict[str, Any] = field(default_factory=dict)

    def ref(self, part: Part) -> WorkloadRef:
        return WorkloadRef(object_kind="Deployment", namespace=self.name, name=part.name)

    @property
    def needed(self) -> list[WorkloadRef]:
        """The parts without which a cluster serves nobody."""
        return [self.ref(one) for one in self.parts if one.replicas != 0 and (one.selected or not one.writer)]

    @property
    def application(self) -> Application:
        workloads = tuple(
            Workload(
                ref=self.ref(one),
                placement=self.rules,
                replicas=one.mode,
                writers=Writers.SINGLE if one.writer else Writers.MANY,
            )
            for one in self.parts
        )
        clusters = tuple(rule.cluster for rule in self.rules)
        names = (
            (dns(f"{self.name}.example.test", publish=self.publish, clusters=clusters),)
            if self.publish
            else ()
        )
        more = {"on_shortage": OnShortage.PARTIAL, "together": True, **self.more}
        if more["on_shortage"] is OnShortage.SHED:  # without headroom, it sheds for its whole demand
            more.setdefault("load", StatedLoad(utilisation=1.0))
        return Application(name=ApplicationName(self.name), workloads=workloads, dns=names, **more)

    @property
    def release(self) -> Release:
        items = tuple(
            WantedObject(
                ref=object_of(self.ref(one)),
                api_version="apps/v1",
                digest="d",
                replicas=one.replicas,
                requests=units(one.size),
                traits=Traits(selected=one.selected),
            )
            for one in self.parts
        )
        clusters = {rule.cluster: items for rule in self.rules}
        return Release(
            application=ApplicationName(self.name), version="v1", clusters=clusters, knows_together=True
        )


def units(number: int) -> Resources:
    return Resources(cpu_m=100 * number, memory=100 * number, pods=number)


@dataclass
class Stage:
    """`room`: units of each cluster's one node. `new_nodes`: units that it would add. `stuck`: parts whose new replicas crash.
    `behind_probe`: parts that answer their cluster's own probe.
    """

    apps: list[App]
    room: dict[str, int] = field(default_factory=lambda: dict.fromkeys(THREE, 100))
    new_nodes: dict[str, int] = field(default_factory=dict)
    share: float = 1.0
    wanted: Counter[Place] = field(default_factory=Counter)
    ready: Counter[Place] = field(default_factory=Counter)
    minimums: dict[Place, int] = field(default_factory=dict)
    managers: dict[Place, tuple[str, ...]] = field(default_factory=dict)
    stuck: set[Place] = field(default_factory=set)
    behind_probe: set[Place] = field(default_factory=set)
    published: dict[str, set[str]] = field(default_factory=dict)
    kinds: dict[str, VerdictKind] = field(default_factory=dict)
    cordoned: set[str] = field(default_factory=set)
    windows: dict[str, str] = field(default_factory=dict)
    runs: list[Run] = field(default_factory=list)
    demand: DemandTracker = field(default_factory=DemandTracker)

    # -- what a story sees ---------------------------------------------------------------------------------------------

    def table(self, application: str = "shop") -> dict[str, tuple[int, ...]]:
        """The replicas of each part, by cluster; without the clusters that run none."""
        app = next(one for one in self.apps if one.name == application)
        rows = {name: tuple(self.wanted[name, app.ref(one)] for one in app.parts) for name in self.room}
        return {name: row for name, row in rows.items() if any(row)}

    def whole(self, app: App) -> set[str]:
        return {name for name in self.table(app.name) if all(self.wanted[name, ref] for ref in app.needed)}

    def torn(self, app: App) -> set[str]:
        return set(self.table(app.name)) - self.whole(app)

    def used(self, cluster: str) -> int:
        return sum(self.wanted[cluster, app.ref(one)] * one.size for app in self.apps for one in app.parts)

    def serves(self, cluster: str) -> bool:
        return cluster not in self.kinds

    def set(self, cluster: str, *replicas: int) -> Stage:
        """Somebody scales the parts of the first application."""
        for part, number in zip(self.apps[0].parts, replicas, strict=True):
            place = (cluster, self.apps[0].ref(part))
            self.wanted[place] = self.ready[place] = number
            self.managers[place] = ("kubectl",)
        return self

    # -- what people and automation do ---------------------------------------------------------------------------------

    def start(self) -> Stage:
        """The first deploy; then the names get the clusters that run their application."""
        self.deploy()
        for app in self.apps:
            serving = [rule.cluster for rule in app.rules if rule.cluster in self.whole(app)]
            if app.publish is not None:
                self.published[app.name] = set(serving[:1] if app.publish is Publish.FIRST else serving)
        return self

    def deploy(self) -> Plan:
        return self.carry_out(self.plan(RunKind.DEPLOY, by_person=True))

    def lose(self, *clusters: str, **more: Any) -> Plan:
        self.kinds |= dict.fromkeys(clusters, VerdictKind.DOWN)
        return self.carry_out(self.plan(RunKind.EVACUATION, *clusters, **more))

    def steer(self, cluster: str) -> Plan:
        self.kinds[cluster] = VerdictKind.DATA_PLANE_DOWN
        return self.carry_out(self.plan(RunKind.STEERING, cluster))

    def prepare(self, cluster: str) -> Plan:
        return self.carry_out(self.plan(RunKind.PREPARATION, cluster))

    def end_preparation(self) -> Plan:
        standing = {run.id: run.plan for runs in active_prescaling_runs(self.runs).values() for run in runs}
        return self.carry_out(end_prescaling(self.snapshot, self.policy, list(standing.items())))

    def sync(self) -> Plan:
        return self.carry_out(self.plan(RunKind.SYNC, by_person=True))

    def drain(self, cluster: str) -> Plan:
        return self.carry_out(self.plan(RunKind.DRAIN, cluster, by_person=True))

    def fail_back(self, cluster: str) -> Plan:
        self.kinds.pop(cluster, None)
        return self.carry_out(self.plan(RunKind.FAILBACK, cluster, by_person=True))

    def rebalance(self, moves: int = 0) -> Plan:
        return self.carry_out(self.plan(RunKind.REBALANCE, by_person=True, moves=moves))

    def outcome(self, cluster: str) -> LossOutcome:
        return survivability(self.snapshot, self.policy, [domain(cluster)]).outcomes[0]

    def plan(self, run_kind: RunKind, *sources: str, **more: Any) -> Plan:
        return plan(self.snapshot, self.policy, self.request(run_kind, *sources, **more))

    def request(self, run_kind: RunKind, *sources: str, **more: Any) -> PlanRequest:
        names = tuple(map(ClusterName, sources))
        return PlanRequest(
            run_kind=run_kind, domain=domain(",".join(sources) or "all"), sources=names, **more
        )

    # -- the planner's input -------------------------------------------------------------------------------------------

    def _world(self) -> World:
        entries = [
            replace(entry(name), assumed_free=self._yet_to_add(name) if name in self.new_nodes else None)
            for name in self.room
        ]
        return World(
            applications=[app.application for app in self.apps],
            entries=entries,
            inventories={},
            verdicts={name: verdict(name, self.kinds.get(name, VerdictKind.HEALTHY)) for name in self.room},
            record_sets=[
                records(*map(address, clusters), name=f"{name}.example.test.")
                for name, clusters in self.published.items()
                if clusters
            ],
            guards=GuardSettings(share_per_step=self.share, soak_s=0.0),
            windows=self.windows,
            releases=[app.release for app in self.apps],
        )

    def _yet_to_add(self, cluster: str) -> Resources:
        return units(max(0, self.new_nodes[cluster] - max(0, self.used(cluster) - self.room[cluster])))

    @property
    def policy(self) -> Policy:
        world = self._world()
        return with_releases(world.policy, world.releases)

    @property
    def snapshot(self) -> Snapshot:
        world, policy = self._world(), self.policy
        history = RunHistory(tuple(self.runs), policy)
        displaced = history.moves
        for name in sorted(self.cordoned):
            world.cordon(name)
        inventories = {ClusterName(name): self._inventory(name) for name in self.room}
        self.demand.note(policy, inventories, displaced, NOW)
        return replace(
            world.snapshot,
            inventories=tuple(inventories.values()),
            demands=self.demand.demands(policy, inventories, displaced, NOW),
            displacements=displacements(self.runs),
            away=displaced.away,
            resting=displaced.records,
            suspected=frozenset(history.preparations),
            objects=tuple(map(self._objects, self.room)),
        )

    def _inventory(self, cluster: str) -> ClusterInventory:
        free = units(max(0, self.room[cluster] - self.used(cluster)))
        return ClusterInventory(
            cluster=ClusterName(cluster),
            uid=f"uid-{cluster}",
            taken_mono=NOW.mono - 1,
            nodes_total=1,
            nodes=(NodeState(name="n1", free=free, whole=units(self.room[cluster])),),
            workloads=tuple(self._state(cluster, app, part) for app in self.apps for part in app.parts),
        )

    def _state(self, cluster: str, app: App, part: Part) -> WorkloadState:
        place = (cluster, app.ref(part))
        wanted, ready, least = self.wanted[place], self.ready[place], self.minimums.get(place, 1)
        crashing = WaitingReplicas(
            replicas=wanted - ready, cause=WaitCause.FAILING, since_mono=0.0, reason="CrashLoopBackOff"
        )
        return WorkloadState(
            ref=place[1],
            exists=True,
            wanted=wanted,
            ready=ready,
            on_nodes=wanted,
            managers=self.managers.get(place, ()),
            requests=units(part.size),
            waiting=(crashing,) if ready < wanted else (),
            autoscaler=Autoscaler(name=part.name, min_replicas=least, max_replicas=99, resource_version="1")
            if part.replicas is None
            else None,
            addresses=(address(cluster),) if place in self.behind_probe else (),
        )

    def _objects(self, cluster: str) -> ClusterObjects:
        refs = [(app.name, object_of(app.ref(part))) for app in self.apps for part in app.parts]
        return ClusterObjects(
            cluster=ClusterName(cluster),
            taken_mono=NOW.mono - 1,
            states=tuple(
                ObjectState(ref=ref, exists=True, uid="u", resource_version="1", differs=())
                for _, ref in refs
            ),
            owned=tuple(
                OwnedObject(ref=ref, uid="u", application=ApplicationName(name), digest="d")
                for name, ref in refs
            ),
        )

    # -- runs ----------------------------------------------------------------------------------------------------------

    def carry_out(self, made: Plan) -> Plan:
        """Takes every step that can be taken. Asserts after each that no published cluster has lost a part by it."""
        done: list[Step] = []
        if made.is_empty and not made.undoes:
            return made
        while able := [step for step in made.steps if step not in done and self._may_go(step, done)]:
            step = min(able, key=lambda one: isinstance(one, ScaleStep) and one.after > one.before)
            self._take(step)
            done.append(step)
        self.ready = Counter({place: self._gets_ready(place) for place in self.wanted})
        self.runs.append(
            finished_run(made, done, f"run-{len(self.runs)}", WALL - timedelta(minutes=60 - len(self.runs)))
        )
        assert self.stuck or len(done) == len(made.steps), "a step waits for ever"
        return made

    def _gets_ready(self, place: Place) -> int:
        return min(self.ready[place], self.wanted[place]) if place in self.stuck else self.wanted[place]

    def _may_go(self, step: Step, done: list[Step]) -> bool:
        if not set(step.needs) <= {one.id for one in done}:
            return False
        if not isinstance(step, WaitReadyStep):
            return True
        ready = sum(min(count, self._gets_ready((name, ref))) for name, ref, count in step.targets)
        enough = ready >= step.threshold(sum(count for _, _, count in step.targets))
        patient = bool(self.stuck and step.patience_s and ready)
        return enough or patient

    def _take(self, step: Step) -> None:
        if isinstance(step, WaitReadyStep):
            awaited = [
                (name, ref) for name, ref, _ in step.targets if step.share == 100 and not step.patience_s
            ]
            for place in awaited:
                self.ready[place] = self._gets_ready(place)
        elif isinstance(step, ScaleStep):
            self._scale(step)
        elif isinstance(step, ChangeRecordsStep):
            app = next(one for one in self.apps if one.name == step.application)
            after = {name for name in self.room if address(name) in step.changes[0].after.values}
            for name in after - self.published.get(app.name, set()):
                lacking = [ref.name for ref in app.needed if not self.ready[name, ref]]
                assert not lacking, f"{name} is published while no {lacking} is ready"
            self.published[app.name] = after

    def _scale(self, step: ScaleStep) -> None:
        place, after = (step.cluster, step.workload), step.after
        app = next(one for one in self.apps if one.name == step.workload.namespace)
        part = next(one for one in app.parts if one.name == step.workload.name)
        if step.field is ScaleField.AUTOSCALER_MIN:
            self.minimums[place] = after
            after = after if self.wanted[place] else 0
        self.wanted[place], self.ready[place] = after, min(after, self.ready[place])
        self.managers[place] = ("failover-e1",)
        if step.after == 0 and step.workload in app.needed and not part.writer:
            assert step.cluster not in self.published.get(app.name, ()), (
                f"{step.id} tears a published cluster"
            )
        assert step.after or place not in self.behind_probe, f"{step.id} stops the pods behind a probe"
