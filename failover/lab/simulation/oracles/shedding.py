"""Checks shedding in a simulated fleet: scaling down a less important application to free capacity for a more important one.

With `onShortage: shed`, `shop` (workload `WEB`) takes the capacity of the lower-priority application `ledger` (workload
`API`) that its clients need (I9), no more, and no longer (I61). The needs are stated here again, independently of the
controller's estimate.
"""

from math import ceil

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import API, MAIN_WORKLOADS, WEB
from failover.lab.simulation.judge import truth
from failover.lab.simulation.liveness import is_hindered
from failover.lab.simulation.world import SimulatedWorld
from failover.model.ids import ClusterName
from failover.model.journal import PersonSaid, RunOpened
from failover.model.members import Routing
from failover.model.plan import ApplicationPlan, RunKind
from failover.model.policy import Mode, OnShortage
from failover.model.records import RecordType
from failover.model.steps import is_shed
from failover.model.suspensions import AddressReason

from .base import UNPLANNED, Oracle, Runs, TrackedRun

ASSUMED_UTILISATION = 2 / 3
HOUR_S = 3600.0
MEASURED_S = 120.0
"""A failure may be part of the controller's measurements for this long."""
MEASURING_S = 30.0
"""After this long, the checks have measured an overload."""


def _shares_now(world: SimulatedWorld) -> dict[str, float]:
    return truth.shares_of(world, "shop", truth.served_versions(world))


def _shares_after(world: SimulatedWorld, run: TrackedRun, part: ApplicationPlan) -> dict[str, float]:
    """Each cluster's share of the clients of `shop` once the run's sources have none. Some may go outside the fleet."""
    shares = _shares_now(world)
    for held in (change.after for change in part.records):
        if held.steered:  # its values are the clusters' names
            shares = {value: float(share) for value, share in held.shares().items()}
        elif held.record_type is RecordType.A:
            shares = truth.shares_by_cluster(world, held)
    staying = {name: share for name, share in shares.items() if share and name not in run.plan.sources}
    return {name: share / sum(staying.values()) for name, share in staying.items()}


def _replicas_for(world: SimulatedWorld, share: float, demand: float) -> int:
    """The replicas that carry this share of the clients of `shop`, by the load that the policy states."""
    utilisation = world.policy.applications[0].load.utilisation or ASSUMED_UTILISATION
    return ceil(round(share * demand * utilisation, 6))


class ShedsForTheEarlier(Oracle):
    """Watches the simulation's events, and reports plans that fail to shed for an earlier (more important) tier."""

    invariant, about = (
        "I9",
        (
            "a plan must not leave clients without the replicas that they need if scaling down a "
            "lower-priority application would free capacity for them"
        ),
    )

    SINGLE_CLUSTER_FAULTS = ("api-429", "api-answers-lost", "api-conflict-storm")
    """Faults that hit a single random cluster and end by themselves. The controller may have read any cluster's state
    before.
    """
    CLOCK_JUMPS = ("clock-forward", "clock-back")
    """Faults that move the clock. After a clock jump, a start or a freeze of its process, a controller discards earlier
    observations. Each cluster then needs `timing.rise` successful probes again.
    """

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.troubled: set[str] = set()
        """Clusters with a fault or a cordon at any time so far. The planner may have other reasons not to use them."""
        self.jumped_at = float("-inf")
        self.whole = max(cluster.nodes for cluster in world.clusters.values())
        """The node count of a cluster without faults. After a node loss, pods are already pending, so shedding frees no capacity."""

    def see(self, event: trace.Event) -> None:
        """Track which clusters the planner may have reason to avoid, and check the plan of each new run."""
        if isinstance(event, trace.ServingChanged):
            self.troubled.add(event.cluster)
        elif isinstance(event, trace.ControllerEvent):
            if event.what in ("boot", "thawed"):
                self.jumped_at = event.at
        elif isinstance(event, trace.FaultSwitched):
            self._note_troubled_clusters()
            if event.fault in self.CLOCK_JUMPS:
                self.jumped_at = event.at
            if event.fault in self.SINGLE_CLUSTER_FAULTS:
                self.troubled |= set(map(str, self.world.clusters))
        elif isinstance(event, trace.CommandAnswered) and event.verb == "cordon":
            self.troubled |= set(map(str, self.world.clusters))
        elif isinstance(event, trace.Journaled) and isinstance(event.entry.entry, RunOpened):
            self._note_troubled_clusters()
            self._check_plan(self.runs.by_id[event.entry.run], event.at)

    def _note_troubled_clusters(self) -> None:
        everything = set(map(str, self.world.clusters))
        if any(state.faults for state in self.world.vantages.values()) or self.world.paths.has("own-network"):
            self.troubled |= everything
        if any(process.alive and process.cut_off for process in self.world.processes):
            self.troubled |= everything  # such a controller reads no state
        self.troubled |= everything & {str(key[-1]) for key in self.world.paths.on()}
        self.troubled |= set(filter(self.world.is_gray, everything))
        self.troubled |= {
            str(entry.name)
            for entry in self.world.policy.fleet.clusters
            if not self._quorum_sees(str(entry.region))
        }
        self.troubled |= {
            str(name)
            for name, cluster in self.world.clusters.items()
            if cluster.api or cluster.faults.down or cluster.limits or cluster.nodes < self.whole
        }

    def _quorum_sees(self, region: str) -> bool:
        """True if a quorum of vantages outside the region still reports. A lost region takes its vantages with it."""
        heard = [
            state
            for state in self.world.vantages.values()
            if state.region != region and not self.world.is_cut_off(state)
        ]
        return len(heard) >= self.quorum

    def _ledger_is_moving(self, run: TrackedRun) -> bool:
        """True if another open run moves the application `ledger`, which cannot be shed meanwhile."""
        return any(
            part.left_out is None and MAIN_WORKLOADS.get(part.application) == API
            for other in self.runs.by_id.values()
            if other.id != run.id and not other.closed
            for part in other.plan.applications
        )

    def _overload_was_measured(self, cluster: ClusterName, at: float) -> bool:
        since = self.world.requests.overloaded_since.get((cluster, "shop"), at)
        return at - max(since, self.jumped_at) >= MEASURING_S

    def _check_plan(self, run: TrackedRun, at: float) -> None:
        """Where the plan leaves `shop` too few replicas for its clients, `ledger` may keep at most one replica."""
        shop = self.world.policy.applications[0]
        part = next((item for item in run.plan.applications if item.application == shop.name), None)
        if shop.on_shortage is not OnShortage.SHED or run.plan.run_kind not in UNPLANNED:
            return
        if part is None or part.left_out is not None or self._ledger_is_moving(run):
            return
        timing = self.world.policy.fleet.timing
        if at - self.jumped_at < 1.5 * timing.rise * timing.interval_s:
            return
        given = {
            (shed.cluster, shed.workload): shed.after for item in run.plan.applications for shed in item.sheds
        }
        placed = sum(
            row.after
            for row in part.placements
            if row.workload == WEB and row.cluster not in run.plan.sources
        )
        if len(self.world.parts) > 1 and placed >= self.world.demand(WEB):
            return  # another part is unplaced, which alone would serve nobody (I40)
        shares = _shares_after(self.world, run, part)
        # The replicas of a cluster that the policy has taken out of the name look like a reserve.
        delisted = (name for application, name in self.world.ever_edited if application == shop.name)
        demand = truth.demand_of(self.world, "shop") - sum(
            self.world.initial_replicas(name, WEB) for name in delisted
        )
        # Once the clients have arrived, the checks may show that fewer replicas serve them.
        have_moved = _shares_now(self.world).keys().isdisjoint(run.plan.sources)
        for row in part.placements:
            cluster = self.world.clusters[row.cluster]
            if row.workload != WEB or row.cluster in {*run.plan.sources, *self.troubled}:
                continue
            if WEB in cluster.workloads and cluster.workloads[WEB].unplaced_since is not None:
                continue  # a cluster in which its replicas wait for a node gets no more
            kept = given.get(
                (row.cluster, API), cluster.workloads[API].wanted if API in cluster.workloads else 0
            )
            needed = _replicas_for(self.world, shares.get(row.cluster, 0.0), demand)
            is_excused = have_moved
            if self._overload_was_measured(row.cluster, at):
                # From then on, the true headroom counts, whatever the policy states or the controller assumes.
                needed = ceil(round(shares.get(row.cluster, 0.0) * demand / self.world.behaviour.headroom, 6))
                is_excused = False
            # The name of `ledger` must not lead to an empty cluster.
            self.must(
                not part.unplaced or row.after >= needed or is_excused or kept <= 1,
                at,
                f"run {run.id} finds no capacity for {part.unplaced} replicas of {shop.name}, although it could scale down "
                f"the {kept} replicas of the lower-priority workload {API} in cluster {row.cluster}",
            )


class ShedsOnlyForClients(Oracle):
    """Once requests of `shop` have failed, its load may have been underestimated, and only the demand is a limit."""

    invariant, about = (
        "I61",
        "a plan sheds only for the replicas that a cluster needs for the clients who go there",
    )

    def see(self, event: trace.Event) -> None:
        run, world = self.runs.decision(event), self.world
        if run is None or run.plan.run_kind not in UNPLANNED or len(world.parts) > 1:
            return
        for part in run.plan.applications:
            if part.application == "shop" and part.left_out is None and part.sheds:
                self._check(run, part, event.at)

    def _check(self, run: TrackedRun, part: ApplicationPlan, at: float) -> None:
        world, shares = self.world, _shares_after(self.world, run, part)
        others = world.clusters.keys() - set(run.plan.sources)
        if any(
            world.was_failing_within(name, "shop", MEASURED_S) or world.blind_vantages(name)
            for name in others
        ):
            return
        if self._suspension_was_undone(at):
            return
        # Where clients go to the nearest cluster, any one may get all of the sources'.
        by_location = world.steered is not None and world.steered.records[0].routing is Routing.LATENCY
        moving = sum(truth.usual_shares(world, "shop").get(name, 0.0) for name in run.plan.sources)
        # The demand is that of the clients in the fleet: no replica has ever served the others.
        in_fleet = sum(shares.get(name, 0.0) for name in world.clusters) or 1.0
        shedding = {row.cluster for row in part.sheds}
        for row in part.placements:
            if row.workload == WEB and row.cluster in shedding:
                share = shares.get(row.cluster, 0.0) / in_fleet + (moving if by_location else 0.0)
                needed = _replicas_for(world, share, part.demand)
                self.must(
                    row.after <= needed,
                    at,
                    f"run {run.id} sheds for {row.after} replicas of {WEB} in cluster {row.cluster}, whose clients need {needed}",
                )

    def _suspension_was_undone(self, at: float) -> bool:
        """For an hour after that, the replicas count as having failed under other clusters' clients."""
        shop = self.world.policy.applications[0]
        recent = (run for run in self.runs.by_id.values() if at - run.at < HOUR_S)
        orders = (change.order for run in recent for change in run.plan.addresses.get(shop.name, ()))
        return any(order.reason is AddressReason.UNDO for order in orders)


class ShedReplicasReturn(Oracle):
    """Counts only time in which `shop` is served as in normal operation, and nothing stops automation."""

    invariant, about = (
        "I61",
        "shed replicas return without a command, in mode auto only, once no client needs their capacity",
    )
    sees_reads = True

    WITHIN_S = 45.0
    """Beyond the TTL."""

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.shed_to: dict[ClusterName, int] = {}
        """By cluster: the replicas that shedding has left `ledger`."""
        self.calm_since, self.paused = 0.0, False

    def see(self, event: trace.Event) -> None:
        self._note(event)
        if not self.shed_to:
            return
        if isinstance(event, trace.FaultSwitched | trace.ControllerEvent) or not self._is_calm():
            self.calm_since = event.at
        for name, count in list(self.shed_to.items()):
            if self.world.wanted(name, API) != count:
                self.checked += 1
                del self.shed_to[name]
            elif event.at - self.calm_since > self.world.ttl_s("shop") + self.WITHIN_S:
                self.violated(
                    event.at, f"ledger still lacks its shed replicas in {name}, although no client needs them"
                )
                del self.shed_to[name]

    def _note(self, event: trace.Event) -> None:
        said = event.entry.entry if isinstance(event, trace.Journaled) else None
        if isinstance(said, PersonSaid) and said.verb in ("pause", "resume"):
            self.paused = said.verb == "pause"
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            self.shed_to.clear()  # the journal may have lost them; `status` then suggests a command (I44)
        if isinstance(event, trace.Applied) and event.kind == "scale" and event.workload == str(API):
            step = self.runs.step_of(event.intent)
            if step is not None and is_shed(step):
                self.shed_to[step.cluster], self.calm_since = step.after, event.at
        run = self.runs.decision(event)
        if run is not None and (run.actor, run.plan.run_kind) == ("automation", RunKind.SYNC):
            for application in self.world.policy.applications:
                if application.name in run.plan.changed:
                    sentence = (
                        f"the automatic run {run.id} changes {application.name} in mode {application.mode}"
                    )
                    self.must(application.mode is Mode.AUTO, event.at, sentence)

    def _is_calm(self) -> bool:
        world = self.world
        if self.paused or is_hindered(world) or world.ever_left_out or world.ever_edited or world.deleted:
            return False
        if any(application.mode is not Mode.AUTO for application in world.policy.applications):
            return False
        if any(not run.closed for run in self.runs.by_id.values()):
            return False
        for name in world.clusters:
            if not world.serves(name) or any(
                world.was_failing_within(name, app, 0.0) for app in ("", "shop")
            ):
                return False
            if world.ready(name, WEB) < max(world.initial_replicas(name, WEB), world.wanted(name, WEB)):
                return False
        by_hand = (
            write
            for cluster in world.clusters.values()
            for write in cluster.scaled_by
            if write[3] == "kubectl"
        )
        return not any(by_hand) and _shares_now(world) == truth.usual_shares(world, "shop")


SHEDDING = (ShedsForTheEarlier, ShedsOnlyForClients, ShedReplicasReturn)
