"""Checks the plans that a simulated controller makes, and how it carries them out.

A plan's numbers must add up, its target clusters must have capacity, no replicas may be removed while a needed cluster is down,
and changes must obey the rate limits (I10 to I12 in docs/development/invariants.md). Each class is an oracle, which watches the
simulation's events for violations of one rule.

A plan's `sources` are the clusters that it moves traffic away from, or back to in a failback. `part` is the plan for one
application, whereas `world.parts` are the workloads that `shop` needs together in a cluster.
"""

from bisect import bisect_left, bisect_right, insort
from collections import defaultdict

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import BOOKS, MAIN_WORKLOADS, WEB
from failover.lab.simulation.world import SimulatedWorld
from failover.model.changes import ScaleChange
from failover.model.ids import ClusterName
from failover.model.journal import IntentRecorded, RunOpened
from failover.model.plan import ApplicationPlan, RunKind, clusters_relied_on
from failover.model.policy import OnShortage, WorkloadRef
from failover.model.resources import CPU
from failover.model.steps import Phase, ScaleStep

from .base import DECISION_DELAY_S, Oracle, Runs, TrackedRun, found_after_crash
from .preparation import only_scales_up_sources


class NoEmptyPlan(Oracle):
    """Checks that a plan accounts for every lost replica, and leaves no DNS name without an address."""

    invariant, about = (
        "I11",
        (
            "a plan must either assign each lost replica to a cluster that is not being evacuated "
            "or drained, or report that it could not place the replica"
        ),
    )
    sees_reads = True

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.sent: set[tuple[str, str, WorkloadRef]] = set()
        """Workloads that each run has scaled. A target that is lost later becomes a source, and its placement stays in
        the plan.
        """
        self.prepared: list[str] = []
        """The cluster of each pre-scaling change. An evacuation counts those replicas as its own."""
        self.scaled: set[str] = set()
        """The clusters in which any run has scaled. Replicas that failover added, and that no move needs, count as replacements."""
        self.read_at: dict[tuple[str, str], float] = {}
        """When each controller last read each cluster's workloads."""

    def see(self, event: trace.Event) -> None:
        """Remember reads and scaling changes, and check each plan that the controller decides on."""
        if isinstance(event, trace.TargetRead):
            if not event.objects:
                self.read_at[event.holder, event.target] = event.at
            return
        if isinstance(event, trace.Applied) and event.kind == "scale":
            self.scaled.add(event.target)
            by = self.runs.of_intent(event.intent)
            if by is not None and by.plan.prepares:
                self.prepared.append(event.target)
        if isinstance(event, trace.Journaled) and isinstance(event.entry.entry, IntentRecorded):
            desired = event.entry.entry.intent.change
            if isinstance(desired, ScaleChange):
                self.sent.add((event.entry.run, desired.cluster, desired.workload))
        run = self.runs.decision(event)
        if run is None or run.plan.run_kind is RunKind.FAILBACK or run.plan.ends_preparation:
            return
        if run.plan.run_kind is RunKind.OWED_STEPS:
            return  # it moves nothing
        if only_scales_up_sources(run):
            return  # nothing is lost or moved, and `OnSuspicionOnlyAdds` checks these clusters
        sources = set(run.plan.sources)
        for part in run.plan.applications:
            if part.left_out is not None:
                continue
            for row in part.placements:
                if row.after > row.before:
                    there = self.world.wanted(row.cluster, row.workload) >= row.after
                    self.must(
                        row.cluster not in sources
                        or (there and row.cluster in self.scaled)
                        or row.cluster in self.prepared
                        or (run.id, row.cluster, row.workload) in self.sent,
                        event.at,
                        f"run {run.id} adds replicas of {row.workload} in cluster {row.cluster}, "
                        "although the run moves traffic away from that cluster",
                    )
            for change in part.records:
                self.must(
                    bool(change.after.answered),
                    event.at,
                    f"run {run.id} would leave the DNS name {change.after.name} pointing to nothing",
                )
            self.must(
                part.lost <= part.replaced + part.unplaced,
                event.at,
                f"the plan of run {run.id} does not account for all {part.lost} lost replicas of "
                f"{part.application}: it places only {part.replaced} and lists {part.unplaced} as unplaced",
            )
            moves = run.plan.run_kind is not RunKind.SUSPENSION and not run.plan.run_kind.about_addresses
            if moves and not found_after_crash(event):
                self._check_sums(run, part, event.at)

    def _check_sums(self, run: TrackedRun, part: ApplicationPlan, at: float) -> None:
        """Check that the plan adds the replicas that it says it replaces, and that lost replicas match those of its
        sources.

        The second check needs an unchanged fleet: no workload deleted, none scaled outside the sources, no cluster missing from the policy.
        """
        grown = sum(max(0, row.after - row.before) for row in part.placements)
        beside_stuck = sum(
            row.after for row in part.placements if row.after <= row.before and row.cluster in self.scaled
        )
        self.must(
            part.replaced <= grown + beside_stuck,
            at,
            f"run {run.id}: the plan claims to replace {part.replaced} replicas of "
            f"{part.application}, but its placements add only {grown}",
        )
        if run.plan.run_kind in (RunKind.DEPLOY, RunKind.SYNC):
            return  # its replicas are new, and lost nowhere
        if run.plan.run_kind is RunKind.REBALANCE:
            shrunk = sum(max(0, row.before - row.after) for row in part.placements)
            # A group that opens or leaves a cluster takes a replica of each part along.
            along = (
                len(self.world.parts) * len(self.world.clusters)
                if MAIN_WORKLOADS[part.application] == WEB
                else 0
            )
            self.must(
                part.lost == grown and abs(grown - shrunk) <= along and not part.unplaced,
                at,
                f"run {run.id}: the rebalance plan for {part.application} does not add up: it claims to move {part.lost} "
                f"replicas, but removes {shrunk}, adds {grown} and leaves {part.unplaced} unplaced",
            )
            return
        ref = MAIN_WORKLOADS[part.application]
        if self.world.deleted or self.world.ever_left_out or self.world.ever_edited:
            return
        histories = (items for cluster in self.world.clusters.values() for items in cluster.history.values())
        sources = {name: self.world.clusters[name] for name in run.plan.sources}
        by_hand = sum(
            by == "kubectl" and scaled in MAIN_WORKLOADS.values()
            for one in sources.values()
            for _, scaled, _, by in one.scaled_by
        )
        if sum(map(len, histories)) - by_hand > len(self.prepared):
            return
        if any(at - cluster.stale_read_at < DECISION_DELAY_S for cluster in self.world.clusters.values()):
            return  # an API server answers from a stale cache: the controller cannot know better
        second_preparation = bool(self.prepared) and run.plan.prepares
        if any(self.world.was_down_within(name, "", DECISION_DELAY_S) for name in self.prepared):
            return  # the replacements that ran there are lost too
        if set(self.prepared) & set(run.plan.sources) or second_preparation or self._moved_before(run, part):
            return  # clients need fewer there than are wanted
        # A number that a person set around the controller's last reading, or after it, may be unknown to the plan.
        numbers = [
            one.wanted_since(ref, self.read_at.get((run.holder, name), 0.0) - DECISION_DELAY_S)
            for name, one in sources.items()
        ]
        least, most = sum(map(min, numbers)), sum(map(max, numbers))
        books = sum(BOOKS in self.world.clusters[name].workloads for name in run.plan.sources)
        # Each other part loses its one replica in a source, and needs one in the standby cluster.
        others = len(self.world.parts[1:]) * (len(run.plan.sources) + 1) if ref == WEB else 0
        self.must(
            least <= part.lost <= most + books + others + self._lost_elsewhere(run, part),
            at,
            f"the plan of run {run.id} miscounts the lost replicas of {part.application}: it "
            f"counts {part.lost}, but workload {ref} has {least} to {most} desired replicas in "
            f"the affected clusters {list(run.plan.sources)}",
        )

    def _lost_elsewhere(self, run: TrackedRun, part: ApplicationPlan) -> int:
        """The replicas in other dead clusters. With `onShortage: hold`, a failover needs their replacements to reach the floor."""
        world = self.world
        application = next(one for one in world.full_policy.applications if one.name == part.application)
        if application.on_shortage is not OnShortage.HOLD or not run.plan.run_kind.answers_loss:
            return 0
        return sum(
            world.wanted(name, workload.ref)
            for name in world.clusters
            if name not in run.plan.sources and world.was_down_within(name, "", DECISION_DELAY_S)
            for workload in application.workloads
        )

    def _moved_before(self, run: TrackedRun, part: ApplicationPlan) -> bool:
        """True if an earlier run has moved the application, even if pre-scaling left that run no replicas to add."""
        return any(
            other.id != run.id and other.plan.run_kind is not RunKind.PREPARATION and other.at <= run.at
            for other in self.runs.by_id.values()
            if any(
                item.application == part.application and item.left_out is None
                for item in other.plan.applications
            )
        )


class TargetsHaveRoom(Oracle):
    invariant, about = (
        "I11",
        "the replicas that a plan adds to a cluster fit into that cluster's free capacity",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.fault_at = float("-inf")

    def see(self, event: trace.Event) -> None:
        """Compare the CPU that a plan adds to each cluster with the CPU that is really free there."""
        if isinstance(event, trace.FaultSwitched):
            self.fault_at = event.at
        run = self.runs.decision(event)
        if (
            run is None
            or run.plan.overrides
            or event.at - self.fault_at < DECISION_DELAY_S
            or found_after_crash(event)
        ):
            return  # the controller cannot know of a fault this recent
        parts = [part for part in run.plan.applications if part.left_out is None]
        after = {(row.cluster, row.workload): row.after for part in parts for row in part.placements}
        after |= {(shed.cluster, shed.workload): shed.after for part in parts for shed in part.sheds}
        asked: dict[ClusterName, int] = defaultdict(int)
        for (name, ref), replicas in after.items():
            asked[name] += self._cpu_m(name, ref, replicas)
        for name, cpu_m in asked.items():
            if cpu_m > 0:
                cluster = self.world.clusters[name]
                capacity = sum(node.by_name().get(CPU, 0) for node in cluster.free())
                self.must(
                    cpu_m <= capacity,
                    event.at,
                    f"run {run.id} adds {cpu_m}m of CPU requests to cluster {name}, which has only {capacity}m free",
                )

    def _cpu_m(self, cluster: ClusterName, ref: WorkloadRef, after: int) -> int:
        """Return the additional CPU, in millicores, that the workload needs to run `after` replicas.

        This counts from the present replicas, because a run whose plan was extended has added some already.
        """
        workload = self.world.clusters[cluster].workloads.get(ref)
        if workload is None:
            return 0
        return (after - workload.wanted) * workload.requests.by_name().get(CPU, 0)


class Velocity(Oracle):
    """Checks the guard setting `changes_per_second` for each controller and cluster."""

    invariant, about = "I12", "the number of changes per second in each cluster stays within the limit"

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.sent: dict[tuple[str, str], list[float]] = defaultdict(list)
        """By controller and cluster: when the intent of each applied change was journaled. A slow server may apply two
        at once.
        """

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Applied) or event.kind != "scale":
            return
        times = self.sent[event.holder, event.target]
        _, at = self.runs.intents.get(event.intent, (None, event.at))
        insort(times, at)
        limit = self.world.policy.guards.changes_per_second
        most = max(
            bisect_right(times, end) - bisect_right(times, end - 1.0)
            for end in times[bisect_left(times, at) : bisect_right(times, at + 1.0)]
        )
        self.must(
            most <= limit,
            event.at,
            f"{most} changes were sent to {event.target} in a second, but the limit is {limit:g}",
        )


class ShareOfTheFleet(Oracle):
    """Checks the guard setting `share_per_step`: with 0.25 and 12 replicas in the fleet, one change may add or remove 3."""

    invariant, about = (
        "I12",
        (
            "a single scale change must not add or remove more than the allowed "
            "percentage of a workload's replicas across all clusters"
        ),
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.most: dict[str, int] = defaultdict(int)
        """By workload: the highest number of replicas ever wanted in the fleet. A plan may date from then."""
        if world.folder is not None:
            self.most[str(WEB)] = world.folder.replicas

    def see(self, event: trace.Event) -> None:
        opened = isinstance(event, trace.Journaled) and isinstance(event.entry.entry, RunOpened)
        if opened or isinstance(event, trace.FaultSwitched):
            self._update_peak_replicas()
        if not isinstance(event, trace.Applied) or event.kind != "scale":
            return
        self._update_peak_replicas()
        run, share = self.runs.of_intent(event.intent), self.world.policy.guards.share_per_step
        if share >= 1 or run is None or "share-per-step" in run.plan.overrides:
            return
        if not isinstance(event.after, int) or not isinstance(event.seen, int):
            return
        limit = max(1, int(share * self.most[event.workload] + 1e-9))
        moved = abs(event.after - event.seen)
        self.must(
            moved <= limit,
            event.at,
            f"run {run.id} scales {event.workload} in cluster {event.target} by {moved} "
            f"replicas in one change, but the limit is {limit}",
        )

    def _update_peak_replicas(self) -> None:
        for ref in (*MAIN_WORKLOADS.values(), BOOKS, *self.world.parts[1:]):
            wanted = sum(
                cluster.workloads[ref].wanted
                for cluster in self.world.clusters.values()
                if ref in cluster.workloads
            )
            self.most[str(ref)] = max(self.most[str(ref)], wanted)


class NothingGoesOnDoubt(Oracle):
    """Checks that a planned run stops removing replicas once a cluster that it relies on has failed.

    For example, a drain of `east` must keep the replicas in `east` if `west`, which runs their replacements, goes down.
    """

    invariant, about = (
        "I10",
        "a planned run may remove replicas only while every cluster that the run relies on is reachable",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        timing = world.policy.fleet.timing
        self.noticed_s = 2 * timing.interval_s + timing.timeout_s + DECISION_DELAY_S
        """A failure this recent may not have been seen yet."""
        self.failed_at: dict[str, float] = {}

    def see(self, event: trace.Event) -> None:
        """Remember when clusters fail, and check each scale-down that removes replicas which the plan no longer needs."""
        if isinstance(event, trace.ServingChanged):
            if event.serving:
                self.failed_at.pop(event.cluster, None)
            else:
                self.failed_at[event.cluster] = event.at
        if not isinstance(event, trace.Applied) or event.kind != "scale":
            return
        run, step = self.runs.of_intent(event.intent), self.runs.step_of(event.intent)
        if (
            run is None
            or step is None
            or step.phase is not Phase.RELEASE
            or "capacity-floor" in run.plan.overrides
        ):
            return
        if not isinstance(event.after, int) or not isinstance(event.seen, int) or event.after >= event.seen:
            return
        if run.plan.run_kind.answers_loss and isinstance(step, ScaleStep):
            cluster = self.world.clusters[step.cluster]
            if cluster.ready_since(step.workload, event.at) <= event.after:
                return  # no planned run: it releases replicas that could not start, and every ready one stays
        home = run.plan.sources if run.plan.run_kind is RunKind.FAILBACK else ()
        dead = sorted(
            name
            for name in {*home, *clusters_relied_on(run.plan, step.application)}
            if self.world.is_dead(name) and event.at - self.failed_at.get(name, event.at) > self.noticed_s
        )
        self.must(
            not dead,
            event.at,
            f"run {run.id} removes replicas of {event.workload} in cluster {event.target}, "
            f"although the run relies on the clusters {dead}, which are down",
        )


PLANNED = (NothingGoesOnDoubt, NoEmptyPlan, TargetsHaveRoom, Velocity, ShareOfTheFleet)
