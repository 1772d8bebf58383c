"""Simulation checks ("oracles") that limit the harm a failover can do. They count the replicas that are actually ready.

* Invariant I8: automation handles only a few regional outages at once.
* I9, I11: traffic moves only to clusters with enough ready replicas. The policy's `floor` gives the percentage.
* I10: replacements serve before replicas are removed, and a single-writer workload never runs twice.

Each class gets the simulation's events in `see`. An "inventory" is the controller's last read of a cluster's nodes and
workloads.
"""

from collections import defaultdict

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import BOOKS, MAIN_WORKLOADS, REPLICAS
from failover.lab.simulation.world import SimulatedWorld
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import StepDone
from failover.model.plan import RunKind
from failover.model.policy import OnShortage, WorkloadRef
from failover.model.steps import Phase, ScaleStep, Step, WaitReadyStep

from .base import DECISION_DELAY_S, RECENT_INVENTORY_S, UNPLANNED, Oracle, Runs, TrackedRun
from .shedding import SHEDDING

HOUR_S, DAY_S = 3600.0, 86400.0


class BlastRadius(Oracle):
    """Checks how many regional outages automation handles.

    A region's outage counts once, however many runs it takes, and only while ongoing: from its first run until the region is
    healthy again. During an ongoing outage, traffic leaves another region only if that region's control plane is down too.
    """

    invariant, about = (
        "I8",
        (
            "automation must not handle more ongoing regional outages than the policy allows "
            "at once, per hour or per day, even if the clock jumps"
        ),
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.lost_runs: set[str] = set()
        self.moved: dict[str, set[str]] = defaultdict(set)
        """By run: applications whose record sets it changed."""

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            # Runs that the restored journal lacks cannot be counted. A person has allowed automation to continue.
            self.lost_runs = set(self.runs.by_id) - {entry.run for entry in self.world.disk.journal}
        if isinstance(event, trace.Applied) and event.kind == "records" and event.change is not None:
            run = self.runs.of_intent(event.intent)
            self.moved[run.id if run else ""].add(event.change.application)
        run = self.runs.decision(event)
        if run is None or not run.unplanned:
            return
        regions = self._regions(run)
        self.must(
            len(regions) == 1,
            event.at,
            f"run {run.id} moves traffic away from the regions {sorted(regions)} at once, "
            "but an automatic run must handle exactly one region",
        )
        if run.at < event.at:
            return  # widened within its region: uncounted
        others = [
            other
            for other in self.runs.automatic_unplanned()
            if other.id != run.id and other.id not in self.lost_runs and not self._regions(other) & regions
            if other.whole or not run.whole  # moves of one application count for applications only
        ]
        still_lost = [other for other in others if other.closed and self._is_outage_ongoing(other)]
        self._check_limits(run, regions, [other for other in others if not other.closed], still_lost)
        mine = {part.application for part in run.plan.applications if part.left_out is None}
        relieved = [other.id for other in still_lost if self.moved[other.id] & mine]
        no_api = not run.whole and not any(map(self.world.control_is_up, run.plan.sources))
        self.must(
            run.plan.run_kind is not RunKind.STEERING or not relieved or no_api,
            event.at,
            f"run {run.id} moves traffic away from a region that may only be overloaded: the region took "
            f"over traffic in the runs {relieved}, and its control plane is not down",
        )

    def _check_limits(
        self, run: TrackedRun, regions: set[str], unfinished: list[TrackedRun], still_lost: list[TrackedRun]
    ) -> None:
        guards = self.world.policy.guards
        began: dict[str, float] = {}
        for other in still_lost:
            for region in self._regions(other):
                began[region] = min(other.at, began.get(region, other.at))
        for seconds, limit in ((HOUR_S, guards.per_hour), (DAY_S, guards.per_day)):
            count = sum(run.at - at < seconds for at in began.values())
            self.must(
                count < limit,
                run.at,
                f"run {run.id} exceeds the rate limit: automation has acted on {count + 1} ongoing "
                f"regional outages within {seconds:.0f} s, but the limit is {limit}",
            )
        lost = {region for other in unfinished for region in self._regions(other)} | set(began)
        self.must(
            len(lost | regions) <= guards.regions_at_once,
            run.at,
            f"run {run.id} exceeds the limit on regions handled at once: it begins while the "
            f"regions {sorted(lost)} are still down or have unfinished runs",
        )

    def _regions(self, run: TrackedRun) -> set[str]:
        return {str(self.world.region_of(name)) for name in run.plan.sources}

    def _is_outage_ongoing(self, run: TrackedRun) -> bool:
        """True if the outage that this finished run handled still continues.

        That is, the run moved clients away, no failback has returned them, and the region has been down so long that all
        successful probes are too old to count.
        """
        returned = any(
            run.id in other.plan.undoes and other.plan.run_kind is RunKind.FAILBACK and other.closed
            for other in self.runs.by_id.values()
        )
        lying = any(state.faults.has("always-up") for state in self.world.vantages.values())
        if returned or lying or not self.moved[run.id]:
            return False
        concerned = [""] if run.whole else sorted(self.moved[run.id])
        regions = self._regions(run)
        placed = {str(one.name): one.clusters for one in self.world.policy.applications}
        return any(
            self.world.outage_s(entry.name, application) >= 2 * self.evidence_limit_s
            for entry in self.world.policy.fleet.clusters
            if str(entry.region) in regions
            for application in concerned
            if not application or entry.name in placed.get(application, ())
        )


def lost_beyond_inventory_age(world: SimulatedWorld, cluster: str) -> bool:
    """True if the cluster has been down for longer than an inventory is valid. Its replicas no longer count."""
    lasts = world.policy.fleet.timing.inventory_max_age_s + DECISION_DELAY_S
    return world.is_dead(cluster) and world.outage_s(cluster) > lasts


def _inventory_at(world: SimulatedWorld, cluster: ClusterName) -> float:
    """When the leader's inventory of a cluster was taken; 0 without an inventory."""
    controller = world.acting.controller if world.acting is not None else None
    seen = controller.context.observed.inventories.get(cluster) if controller is not None else None
    return seen.taken_mono if seen is not None else 0.0


class CapacityFloor(Oracle):
    """Checks that enough replicas are ready elsewhere when an address leaves DNS.

    A drain must always reach the `floor`. After an outage, only an application with `onShortage: hold` must; the other settings
    prefer any serving cluster to a dead address.
    """

    invariant, about = (
        "I9",
        (
            "traffic may move only if the clusters that remain in DNS have the minimum "
            "percentage of ready replicas that the policy sets in `floor`"
        ),
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.published = {
            item.name: set(item.values)
            for zone in world.zones.values()
            for item in zone.answers(zone.current).values()
        }
        self.taken_out: dict[str, set[str]] = defaultdict(set)
        """By name: addresses that someone removed by hand. Their clusters still run and may get clients."""

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.Published):
            for found in event.record_sets:
                before, after = self.published.get(found.name, set()), set(found.values)
                self.taken_out[found.name] |= set() if event.by else before - after
                self.taken_out[found.name] -= after
                self.published[found.name] = after
        if not isinstance(event, trace.Applied) or event.kind != "records" or event.change is None:
            return
        run = self.runs.of_intent(event.intent)
        if run is None or run.plan.overrides:
            return
        application = next(
            app for app in self.world.policy.applications if app.name == event.change.application
        )
        holds = application.on_shortage is OnShortage.HOLD or run.plan.run_kind is RunKind.DRAIN
        for item in event.answers:
            gone = set(item.before.values if item.before else ()) - set(item.after.values)
            if not gone:
                continue
            left = {*item.after.values, *self.taken_out[item.after.name]}
            ready = sum(
                self._recently_ready(name, MAIN_WORKLOADS[application.name], run)
                for name in self._clusters_at(left)
            )
            demand = self._demand(run, application.name, left)
            floor = application.floor if holds else 0
            served = any(
                self.world.ready(name, MAIN_WORKLOADS[application.name])
                for name in self._clusters_at(gone)
                if not self.world.was_failing_within(name, application.name, DECISION_DELAY_S)
            )
            # A cluster that is dead, runs no replica, or none of one part, serves nobody, so its address may leave whatever the others carry.
            main = MAIN_WORKLOADS[application.name]
            needed = self.world.parts if main in self.world.parts else (main,)
            emptied = run.plan.run_kind not in (*UNPLANNED, RunKind.DRAIN) and not any(
                all(self.world.ready(name, ref) for ref in needed) and not self.world.is_dead(name)
                for name in self._clusters_at(gone)
            )
            self.must(
                (ready > 0 or not served) and (ready * 100 >= floor * demand or emptied),
                event.at,
                f"run {run.id} moves the traffic of {application.name} to clusters with only {ready} of "
                f"{demand} required replicas ready; at least {floor} % must be ready",
            )

    def _demand(self, run: TrackedRun, application: ApplicationName, left: set[str]) -> int:
        """The replicas that the clients need.

        Excluded are the replicas of clusters that left the policy, and of standby clusters that had no traffic. After a loss, a
        second dead address that is still in DNS keeps its share of the traffic until its own run.
        """
        world, clusters = self.world, self._clusters_at(left)
        gone = world.ever_left_out | {cluster for name, cluster in world.ever_edited if name == application}
        ref = MAIN_WORKLOADS[application]
        demand = world.demand(ref) - sum(max(REPLICAS, world.ready(name, ref)) for name in gone)
        demand -= REPLICAS * len(world.idle_standbys(application) - gone)
        dead = sum(map(world.is_dead, clusters)) if run.plan.run_kind in UNPLANNED else 0
        return demand * (len(clusters) - dead) // len(clusters) if dead else demand

    def _clusters_at(self, values: set[str]) -> list[ClusterName]:
        return [name for value in sorted(values) if (name := self.world.cluster_at(value)) is not None]

    def _recently_ready(self, cluster: ClusterName, ref: WorkloadRef, run: TrackedRun) -> int:
        """Count the replicas that the controller may believe ready, since its inventory can miss a node that was lost just now.

        A cluster that has been down for longer than an inventory is valid counts 0. After an outage, a serving cluster whose
        API server is silent counts as it was last read (I1).
        """
        if lost_beyond_inventory_age(self.world, cluster):
            return 0
        read_at = _inventory_at(self.world, cluster)
        silent = run.plan.run_kind in UNPLANNED and 0 < read_at < self.world.mono - self.evidence_limit_s
        return self.world.clusters[cluster].ready_since(
            ref, (read_at if silent else self.world.mono) - DECISION_DELAY_S
        )


class NewAddressesServe(Oracle):
    invariant, about = (
        "I11",
        "after an outage, a cluster's address is added to DNS only if the application has ready replicas there",
    )

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Applied) or event.kind != "records" or event.change is None:
            return
        run = self.runs.of_intent(event.intent)
        if run is None or not run.unplanned or run.plan.overrides:
            return
        ref = MAIN_WORKLOADS[event.change.application]
        for item in event.answers:
            added = set(item.after.values) - set(item.before.values if item.before else ())
            for name in filter(None, map(self.world.cluster_at, sorted(added))):
                cluster = self.world.clusters[name]
                if event.at - cluster.stale_read_at < DECISION_DELAY_S:
                    continue  # its API server answers from a stale cache: the controller cannot know better
                ready = cluster.ready_since(ref, event.at - DECISION_DELAY_S)
                self.must(
                    ready > 0,
                    event.at,
                    f"run {run.id} sends clients to cluster {name}, where no replica of {ref} is ready",
                )


class AddBeforeRemove(Oracle):
    """Checks that replacements serve before replicas are removed. Unready replicas may be removed once others are ready elsewhere.

    After a loss, the traffic move waits up to 90 seconds for replicas, and not at all for clusters whose API server does not
    answer.
    """

    invariant, about = "I10", "no replica is removed before its replacement is serving"
    sees_reads = True

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.done_steps: dict[str, set[str]] = defaultdict(set)
        """By run: its finished steps."""
        self.read_at: dict[str, float] = {}
        """By cluster: when a controller last read its workloads."""

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.TargetRead) and not event.objects:
            self.read_at[event.target] = event.at
        self._check_wait_step(event)
        if not isinstance(event, trace.Applied) or event.kind != "scale":
            return
        run = self.runs.of_intent(event.intent)
        if run is None or run.plan.overrides or not isinstance(event.after, int):
            return
        if not isinstance(event.seen, int) or event.after >= event.seen:
            return
        step = self.runs.step_of(event.intent)
        if step is not None and step.phase is Phase.SHED:
            self._check_shed(event, run, step)
            return
        ref = next((one for one in MAIN_WORKLOADS.values() if str(one) == event.workload), None)
        if ref is None or self._ready_before(event, ref) <= event.after:
            return  # no more are ready than stay wanted: no serving replica is removed
        self._check_prerequisites(event, run, step)
        serving = 0
        for name, cluster in self.world.clusters.items():
            if ref in cluster.workloads and not lost_beyond_inventory_age(self.world, name):
                ready = self._recently_ready(name, ref)
                serving += min(ready, event.after) if name == event.target else ready
        demand = self.world.demand(ref)
        floor = min(app.floor for app in self.world.policy.applications)
        self.must(
            serving * 100 >= floor * demand * 0.8,
            event.at,
            f"run {run.id} ({run.plan.run_kind}) scales {ref} in cluster {event.target} down to "
            f"{event.after}, which leaves only {serving} of {demand} required replicas ready",
        )

    def _ready_before(self, event: trace.Applied, ref: WorkloadRef) -> int:
        """Replicas that were ready when the change came in."""
        cluster = self.world.clusters[ClusterName(event.target)]
        changes = [ready for at, _, ready in cluster.history[ref] if at == event.at]
        return changes[-1] if changes else cluster.settle(ref).ready

    def _check_wait_step(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, StepDone):
            return
        run = self.runs.by_id.get(event.entry.run)
        name = event.entry.entry.step
        step = next((one for one in run.plan.steps if one.id == name), None) if run else None
        if run is None or step is None:
            return
        self.done_steps[run.id].add(step.id)
        if not isinstance(step, WaitReadyStep):
            return
        stale_reads = (self.world.clusters[name].stale_read_at for name, _, _ in step.targets)
        if any(event.at - at < DECISION_DELAY_S for at in stale_reads):
            return  # their API servers answer from a stale cache: the controller cannot know better
        if 0 < step.patience_s <= event.at - run.at:
            return
        wanted = sum(count for _, _, count in step.targets)
        if step.rollout:  # it waits for the replicas that are wanted now, as kubectl does
            workloads = (
                (self.world.clusters[name].workloads.get(ref), count) for name, ref, count in step.targets
            )
            wanted = sum(min(count, one.wanted) if one is not None else count for one, count in workloads)
        ready, silent = 0, 0
        for cluster, ref, count in step.targets:
            if run.plan.run_kind in UNPLANNED and self._is_silent(cluster, event.at):
                # What was ready when its API server last answered: the controller cannot know better.
                known = self.world.clusters[cluster].ready_since(
                    ref, self._answered_at(cluster) - DECISION_DELAY_S
                )
                silent += count - min(known, count)
            elif run.plan.run_kind in UNPLANNED and step.enough and step.patience_s:
                known = self.world.clusters[cluster].ready_since(ref, event.at - RECENT_INVENTORY_S)
            else:
                known = self._recently_ready(cluster, ref)
            ready += min(known, count)
        stuck = sum(self._cannot_start(cluster, ref, count) for cluster, ref, count in step.targets)
        if step.patience_s and ready and wanted - stuck < (step.enough or wanted):
            return  # no patience would bring enough, so `onShortage` decides now
        self.must(
            ready >= min(step.enough or wanted, wanted - silent),
            event.at,
            f"the wait step {step.id} is marked done with only {ready} of {wanted} "
            f"replicas ready; {step.enough or wanted} are needed",
        )

    def _cannot_start(self, name: ClusterName, ref: WorkloadRef, count: int) -> int:
        """How many of these `count` replicas will not become ready."""
        cluster = self.world.clusters[name]
        workload = cluster.workloads.get(ref)
        if workload is None:
            return 0
        return max(0, count - (workload.ready if cluster.faults.never_ready else workload.placed))

    def _is_silent(self, name: ClusterName, at: float) -> bool:
        """True if the cluster's API server has not answered any controller within the evidence limit."""
        return at - self._answered_at(name) > self.evidence_limit_s - 1.0

    def _answered_at(self, name: ClusterName) -> float:
        """When the cluster's API server last answered a controller."""
        return max(self.read_at.get(name, 0.0), _inventory_at(self.world, name))

    def _recently_ready(self, name: ClusterName, ref: WorkloadRef) -> int:
        """The highest number of ready replicas in the cluster since the controller's latest inventory."""
        cluster = self.world.clusters[name]
        return cluster.ready_since(ref, self.world.mono - DECISION_DELAY_S)

    def _check_prerequisites(self, event: trace.Applied, run: TrackedRun, step: Step | None) -> None:
        """Check that all steps that the plan puts before this removal are done: the replacement, and the wait until it
        serves.
        """
        before, left = set[str](), set(step.needs if step else ())
        while left:
            before |= left
            left = {need for one in run.plan.steps if one.id in left for need in one.needs} - before
        before -= {own.id for own in run.plan.team_steps}  # they start no replica, and a person may skip them
        missing = sorted(before - self.done_steps[run.id] - run.done_before)
        self.must(
            not missing,
            event.at,
            f"run {run.id} scales down {event.workload} in cluster {event.target}, "
            f"but the steps {missing[:3]} must be done first",
        )

    def _check_shed(self, event: trace.Applied, run: TrackedRun, step: Step) -> None:
        """Check a scale-down that frees capacity for another application (`onShortage: shed`).

        The policy must allow it, and the other application must have a higher priority and then grow in that cluster.
        """
        policy = {app.name: app for app in self.world.policy.applications}
        owner = policy.get(step.owner) if isinstance(step, ScaleStep) and step.owner else None
        asking = policy.get(step.application)
        may = owner is not None and asking is not None and owner.tier > asking.tier
        self.must(
            may and asking is not None and asking.on_shortage is OnShortage.SHED,
            event.at,
            f"run {run.id} scales down {event.workload} in cluster {event.target} to free "
            "capacity for another application, which the policy does not allow",
        )
        links = {step.id}  # follow a chain of shed steps to the step that uses the capacity
        for item in run.plan.steps:
            if isinstance(item, ScaleStep) and item.phase is Phase.SHED and links & set(item.needs):
                links.add(item.id)
        grows = any(
            isinstance(item, ScaleStep)
            and item.after > item.before
            and (item.application, item.cluster) == (step.application, event.target)
            and links & set(item.needs)
            for item in run.plan.steps
        )
        self.must(
            grows and event.target not in run.plan.sources,
            event.at,
            f"run {run.id} scales down {event.workload} in cluster {event.target} to "
            "free capacity, but no step uses the freed capacity",
        )


class OneWriter(Oracle):
    invariant, about = (
        "I10",
        (
            "only an operator may start a workload that must never run in two places, "
            "and only while no other instance can be writing"
        ),
    )

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Applied) or event.kind != "scale" or event.workload != str(BOOKS):
            return
        if not isinstance(event.after, int) or not isinstance(event.seen, int) or event.after <= event.seen:
            return
        run = self.runs.of_intent(event.intent)
        if run is None or "single-writer" in run.plan.overrides:
            return
        self.must(
            not run.automatic,
            event.at,
            f"the automatic run {run.id} starts workload {BOOKS} in cluster {event.target}, but only an "
            "operator may start a workload that must never run in two places",
        )
        others = [
            str(name)
            for name, cluster in self.world.clusters.items()
            if name != event.target and BOOKS in cluster.workloads and not self.world.is_dead(name)
            if (old := cluster.settle(BOOKS)).ready or old.stopping
        ]
        self.must(
            not others,
            event.at,
            f"workload {BOOKS} must never run in two places, but run {run.id} starts it in "
            f"cluster {event.target} while it is still running in {others}",
        )


RADIUS = (BlastRadius, CapacityFloor, NewAddressesServe, *SHEDDING, AddBeforeRemove, OneWriter)
