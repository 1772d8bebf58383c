"""Checks in a simulated fleet that a failback waits for a stable region, returns traffic in stages, and restores what was moved.

Each class is an oracle: it watches the simulation's events and reports violations of the rule in its `about`. They are
registered in `PEOPLE`, in `people.py`. `home` and the plan's `sources` refer to the clusters that get their traffic back. An
`intent` is the journal's record of a change that is about to be sent.
"""

from failover.lab.fakes.routed_name import RoutedName
from failover.lab.simulation import trace
from failover.lab.simulation.fleet import BOOKS, MAIN_WORKLOADS, STANDBY, ZONE
from failover.lab.simulation.judge.truth import shares_by_cluster
from failover.lab.simulation.manifest_folder import SHOP
from failover.lab.simulation.team_steps import PROMOTE
from failover.lab.simulation.world import SimulatedWorld
from failover.model.drills import DRILL_PREFIX
from failover.model.ids import ApplicationName
from failover.model.journal import RunClosed, RunOpened
from failover.model.plan import RunKind
from failover.model.records import RecordSet
from failover.model.steps import ScaleStep
from failover.model.suspensions import AddressReason
from failover.planner.clients.replica_load import ASSUMED_UTILISATION

from .adaptive import MEASURED_S, RETURN_S, returns_for_need
from .base import DECISION_DELAY_S, Oracle, Runs, TrackedRun

ROUNDING_S = 1e-6
NEEDED_S = 0.1
"""While clients fail elsewhere, a failback may begin as an address is restored: once a probe has passed there."""


class FailbackWhenStable(Oracle):
    invariant, about = "I26", "failback starts only after the region has been stable for the configured time"

    misled_at = float("-inf")
    """When a quorum of vantages last reported success whatever they saw. The controller cannot know better (I3)."""

    def see(self, event: trace.Event) -> None:
        """When a failback begins, check that each returning cluster has served for long enough."""
        lying = sum(one.faults.has("always-up") for one in self.world.vantages.values())
        if lying >= self.world.policy.fleet.quorum:
            self.misled_at = event.at
        if not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, RunOpened):
            return
        run = self.runs.by_id[event.entry.run]
        if run.plan.run_kind is not RunKind.FAILBACK or run.plan.overrides:
            return
        stable_s = self.world.policy.fleet.timing.stable_s
        if run.adapts:
            stable_s = NEEDED_S if returns_for_need(self.world, run) else RETURN_S
        elif _relieves_clients(self.world, run):
            stable_s = NEEDED_S
        for name in run.plan.sources:
            if 0 < self.world.outage_s(name) < self.world.policy.fleet.timing.evidence_max_age_s:
                continue  # no verdict can tell yet, and clients move only behind ready replicas (I11)
            if run.actor.startswith(DRILL_PREFIX):
                serves = not self.world.outage_s(name) or self.misled_at > float("-inf")
                self.must(
                    serves, event.at, f"the drill run {run.id} fails back to {name}, which is not serving"
                )
                continue
            returning = {str(part.application) for part in run.plan.applications if not part.left_out}
            if not all(self.world.ready(name, ref) for ref in (*self.world.parts, MAIN_WORKLOADS[SHOP])):
                returning.discard(SHOP)  # it cannot serve there before the failback has started its parts
            returning = {one for one in returning if self.world.carried_share(name, one)}
            for part in run.plan.applications:
                rows = [row for row in part.placements if row.cluster == name]
                if any(row.before for row in rows) and not any(row.after for row in rows):
                    returning.discard(part.application)  # the failback empties it, and sends no client there
            since = self.world.serving_since(name, returning)
            self.must(
                event.at - since >= stable_s * 0.9 or self.misled_at >= since,
                event.at,
                f"run {run.id} fails back to cluster {name} too early: only "
                f"{event.at - since:.1f} s after the cluster began to serve",
            )


def _relieves_clients(world: SimulatedWorld, run: TrackedRun) -> bool:
    """Whether a person fails back only applications whose clients have just failed, or those of the replicas that they shed.

    No writer may move.
    """
    if run.automatic or world.database is not None:
        return False
    if any(step.workload == BOOKS for step in run.plan.scales):
        return False
    others = sorted(world.clusters.keys() - set(run.plan.sources))
    for part in run.plan.applications:
        places = [(name, part.application) for name in others]
        places += [(row.cluster, row.owner) for row in part.sheds]
        have_failed = any(
            world.was_failing_within(name, application, MEASURED_S) or world.blind_vantages(name)
            for name, application in places
        )
        if part.left_out is None and not have_failed:
            return False
    return True


class HomeInStages(Oracle):
    """Checks that a failback returns traffic gradually. A stage is one DNS change that gives returning clusters more traffic."""

    invariant, about = (
        "I26",
        (
            "a failback returns traffic in stages, waits for the old TTL between "
            "stages, and sends traffic only to ready replicas"
        ),
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.published_at_home: dict[tuple[str, str], dict[str, float]] = {}
        """By run and DNS name: the returning addresses that the run has published, and when."""
        self.scaled_at: dict[tuple[str, str, str], float] = {}
        """By run, cluster and workload: when the run last set its replicas."""

    def see(self, event: trace.Event) -> None:
        """Remember when runs scale workloads, and check each DNS change of a failback."""
        if not isinstance(event, trace.Applied):
            return
        run = self.runs.of_intent(event.intent)
        if run is not None and event.kind == "scale":
            self.scaled_at[run.id, event.target, event.workload] = event.at
        if event.change is None:
            return
        if run is None or run.plan.run_kind is not RunKind.FAILBACK:
            return
        assert isinstance(event.seen, tuple)
        for item, seen in zip(event.answers, event.seen, strict=True):
            name, before = item.after.name, set(item.before.values if item.before else ())
            home = {value for value in item.after.values if self.world.cluster_at(value) in run.plan.sources}
            first = bool(before - home) and not self.published_at_home.get((run.id, name))
            application = str(event.change.application)
            first = first and not returns_for_need(self.world, run)
            first = first and not (
                run.adapts and self._is_busier_than_usual(application, seen or item.before)
            )
            # After a promotion, no client may stay with the old primary.
            first = first and not (
                self.world.steps and PROMOTE in self.world.steps.definitions and SHOP in name
            )
            if seen is not None and seen.steered:
                self._check_routing_records(event, run, seen, home, first=first)
            elif home - before:
                if first and not self._may_overload(application, home - before, others=len(before)):
                    self._check_first_addresses(event, run, name, home - before)
                self._check_stage(event, run, name, home - before)

    def _is_busier_than_usual(self, application: str, before: RecordSet | None) -> bool:
        """Whether a cluster in DNS has more clients for each replica than usual, so that stages are risky."""
        world, ref = self.world, MAIN_WORKLOADS[application]
        shares = shares_by_cluster(world, before) if before and before.answered else {}
        clusters = world.clusters.keys() & shares.keys()
        return any(world.ready(cluster, ref) < shares[cluster] * world.demand(ref) for cluster in clusters)

    def _may_overload(self, application: str, added: set[str], *, others: int) -> bool:
        """Whether one address alone would give its replicas more clients than they are taken to carry."""
        world, ref = self.world, MAIN_WORKLOADS[application]
        clusters = set(filter(None, map(world.cluster_at, added)))
        fewest = min((world.ready(cluster, ref) for cluster in clusters), default=0)
        needed = world.demand(ref) / (others + 1)
        plans = [run.plan for run in self.runs.by_id.values()]
        has_risen = any(name == application for plan in plans for name, _ in plan.risen_places)
        was_undone = any(
            change.order.reason is AddressReason.UNDO
            for plan in plans
            for change in plan.addresses.get(ApplicationName(application), ())
        )
        is_stated = world.full_policy.application(ApplicationName(application)).load.utilisation is not None
        fails = any(
            world.was_failing_within(cluster, application, MEASURED_S)
            for cluster in world.clusters.keys() - clusters
        )
        is_busy = is_stated or has_risen or was_undone or fails
        return fewest < needed * (1 if is_busy else ASSUMED_UTILISATION)

    def _check_routing_records(
        self, event: trace.Applied, run: TrackedRun, seen: RecordSet, home: set[str], *, first: bool
    ) -> None:
        """Check a failback stage that raises the weights of routing records. Records without a weight, or with weight 1, return in
        one stage.
        """
        world, steered = self.world, self.world.steered
        assert steered is not None
        now = steered.switches(world.zones[ZONE].current.routed[seen.name])
        clusters = {value: str(world.cluster_at(value)) for value in home}
        risen = {value for value, one in clusters.items() if now[one] > seen.weight_of(one)}
        off = [clusters[value] for value in risen if not seen.weight_of(clusters[value])]
        baseline = steered.switches(RoutedName(name=seen.name, records=steered.records))
        if first and any(baseline[one] not in (0, 1) for one in off):
            partly = any(now[one] < baseline[one] for one in off)
            self.must(
                partly,
                event.at,
                f"run {run.id} fails back all clients of {seen.name} at once instead of in stages",
            )
        if risen:
            self._check_stage(event, run, seen.name, risen)

    def _check_first_addresses(
        self, event: trace.Applied, run: TrackedRun, name: str, added: set[str]
    ) -> None:
        """Check that the first stage publishes only some of the returning addresses, if there are several."""
        returning = {
            value
            for part in run.plan.applications
            for change in part.records
            if change.after.name == name
            for value in set(change.after.values) - set(change.before.values if change.before else ())
            if self.world.cluster_at(value) in run.plan.sources
        }
        if len(returning) > 1:
            self.must(
                added < returning,
                event.at,
                f"run {run.id} fails back all clients of {name} at once instead of in stages",
            )

    def _check_stage(self, event: trace.Applied, run: TrackedRun, name: str, added: set[str]) -> None:
        """Check that the TTL has passed since the previous stage, and that the clusters at the `added` addresses are ready."""
        published_at_home = self.published_at_home.setdefault((run.id, name), {})
        application = str(event.change.application) if event.change is not None else ""
        last = max(published_at_home.values(), default=float("-inf"))
        waited = event.at - last
        self.must(
            waited >= self.world.ttl_s(application),
            event.at,
            f"run {run.id} starts the next failback stage of {name} {waited:.1f} s "
            "after its last stage, before the TTL has expired",
        )
        for value in sorted(added - set(published_at_home)):
            self._check_ready_for_failback(event, run, application, value)
        published_at_home |= dict.fromkeys(added, event.at)

    def _check_ready_for_failback(
        self, event: trace.Applied, run: TrackedRun, application: str, value: str
    ) -> None:
        """Check that a returning cluster has all its replicas ready before it gets traffic."""
        cluster, ref = self.world.cluster_at(value), MAIN_WORKLOADS[application]
        if cluster is None or self.world.is_dead(cluster):
            return  # it failed just now; the controller notices at its next tick
        sim_cluster = self.world.clusters[cluster]
        grown = [
            step.after
            for step in run.plan.steps
            if isinstance(step, ScaleStep) and step.cluster == cluster and step.workload == ref
            if step.application
            == application  # another's step hands over capacity, once its replacements have gone
        ]
        if not grown or ref not in sim_cluster.workloads:
            return
        needed, set_at = max(grown), self.scaled_at.get((run.id, str(cluster), str(ref)))
        if set_at is not None:
            since = max(set_at + ROUNDING_S, event.at - DECISION_DELAY_S)
            if min(sim_cluster.wanted_since(ref, since)) < needed:
                return  # another client has just reduced it
        ready = sim_cluster.settle(ref).ready
        self.must(
            ready >= needed,
            event.at,
            f"run {run.id} sends clients of {application} back to cluster {cluster}, "
            f"where only {ready} of {needed} replicas are ready",
        )


class HomeIsRestored(Oracle):
    """Checks that a finished failback has put the addresses of the returning clusters back into DNS."""

    invariant, about = (
        "I26",
        "a finished failback has restored every DNS address that was removed by the runs it reverts",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.removed: dict[tuple[str, str], tuple[str, str]] = {}
        """By DNS name and removed address: the run that removed it, and the application."""

    def see(self, event: trace.Event) -> None:
        """Track the addresses that runs remove, and look for missing ones when a failback is done."""
        if isinstance(event, trace.Published):
            for found in event.record_sets:
                for value in found.values:
                    self.removed.pop((found.name, value), None)
        if isinstance(event, trace.Applied) and event.change is not None:
            self._note_removals(event)
        if isinstance(event, trace.Journaled) and isinstance(event.entry.entry, RunClosed):
            run = self.runs.by_id.get(event.entry.run)
            if run is not None and run.plan.run_kind is RunKind.FAILBACK and run.closed == "done":
                self._check_addresses_restored(run, event.at)

    def _note_removals(self, event: trace.Applied) -> None:
        run = self.runs.of_intent(event.intent)
        if run is None or run.plan.run_kind is RunKind.FAILBACK or event.change is None:
            return
        for item in event.answers:
            for value in set(item.before.values if item.before else ()) - set(item.after.values):
                if self.world.cluster_at(value) in run.plan.sources:
                    self.removed[item.after.name, value] = (run.id, str(event.change.application))

    def _is_idle_standby(self, value: str, application: str) -> bool:
        """True for a standby cluster, which had traffic only in place of another."""
        cluster = self.world.cluster_at(value)
        empty = application == SHOP and bool(self.world.parts) and cluster == STANDBY
        return empty or cluster in self.world.standbys(application)

    def _has_empty_baseline(self, run: TrackedRun, value: str, application: str) -> bool:
        """True if the workload was deleted or rebalanced away, so no traffic may go there (I11)."""
        cluster, workload = place = (self.world.cluster_at(value), MAIN_WORKLOADS[application])
        empty = {(row.cluster, row.workload) for row in run.plan.resting or () if not row.replicas}
        if place in empty and any(
            (row.cluster, row.workload) == place and not row.after
            for other in self.runs.by_id.values()
            if other.plan.run_kind is RunKind.REBALANCE
            for part in other.plan.applications
            for row in part.placements
        ):
            return True  # a rebalancing had begun to empty it
        return place in self.world.deleted and (
            place in empty or not self.world.ready(str(cluster), workload)
        )

    def _check_addresses_restored(self, run: TrackedRun, at: float) -> None:
        """Check that all addresses are back, except for applications that lacked capacity."""
        parts = (part for part in run.plan.applications if part.left_out is None)
        included = {part.application for part in parts if not part.unplaced and not part.held_back}
        missing = sorted(
            f"{value} of {name}"
            for (name, value), (taken_by, application) in self.removed.items()
            if taken_by in run.plan.undoes
            and application in included
            and self.world.cluster_at(value) in run.plan.sources
            and (application, self.world.cluster_at(value)) not in self.world.ever_edited
            and not self._is_idle_standby(value, application)
            and not self._has_empty_baseline(run, value, application)
        )
        self.must(
            not missing,
            at,
            f"the failback run {run.id} is marked done, but did not restore these DNS addresses: {', '.join(missing)}",
        )
