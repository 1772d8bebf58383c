"""Checks shedding in a simulated fleet: scaling down a less important application to free capacity for a more important one.

With `onShortage: shed`, a plan must not leave replicas of `shop` (workload `WEB`) without a cluster while the lower-priority
application `ledger` (workload `API`) could give up capacity. This is part of I9 in docs/development/invariants.md.
"""

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import API, MAIN_WORKLOADS, WEB
from failover.lab.simulation.world import SimulatedWorld
from failover.model.journal import RunOpened
from failover.model.policy import OnShortage

from .base import UNPLANNED, Oracle, Runs, TrackedRun


class ShedsForTheEarlier(Oracle):
    """Watches the simulation's events, and reports plans that fail to shed for an earlier (more important) tier."""

    invariant, about = (
        "I9",
        (
            "a plan must not leave replicas without a cluster if scaling down a "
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

    def _check_plan(self, run: TrackedRun, at: float) -> None:
        """If the plan leaves replicas of `shop` unplaced, check that `ledger` keeps at most one replica in each usable cluster."""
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
        for row in part.placements:
            cluster = self.world.clusters[row.cluster]
            if row.workload != WEB or row.cluster in {*run.plan.sources, *self.troubled}:
                continue
            if WEB in cluster.workloads and cluster.workloads[WEB].unplaced_since is not None:
                continue  # a cluster in which its replicas wait for a node gets no more
            kept = given.get(
                (row.cluster, API), cluster.workloads[API].wanted if API in cluster.workloads else 0
            )
            self.must(
                not part.unplaced or kept <= 1,  # its name must not lead to an empty cluster
                at,
                f"run {run.id} finds no capacity for {part.unplaced} replicas of {shop.name}, although it could scale down "
                f"the {kept} replicas of the lower-priority workload {API} in cluster {row.cluster}",
            )
