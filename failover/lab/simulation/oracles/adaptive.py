"""Simulation checks ("oracles") of what `traffic: adaptive` may do: suspend and restore addresses, and fail back by itself.

They cover the invariants I57 to I63, and I4 and I9 for these runs. The limits are stated here again, independently of the
controller's code. A `place` is one application in one cluster.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import APEX, BOOKS, MAIN_WORKLOADS
from failover.lab.simulation.liveness import is_hindered
from failover.lab.simulation.world import SimulatedWorld
from failover.model.database_steps import DatabaseStep
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import PersonSaid, StepDone
from failover.model.plan import RunKind
from failover.model.policy import Mode, OnShortage, TrafficOrder
from failover.model.records import RecordSet
from failover.model.steps import ChangeRecordsStep, Phase

from .base import DECISION_DELAY_S, RECENT_INVENTORY_S, UNPLANNED, Oracle, Runs, TrackedRun

NEVER = float("-inf")
CHANGES_PER_HOUR, HOUR_S = 12, 3600.0
MEASURED_S = 60.0
"""Failures count towards a measured share for this long."""
RETURN_S = 60.0
"""An address returns after this long without a failure. Each relapse doubles the wait."""


def asks_for_it(world: SimulatedWorld, name: str, *, fails_back: bool = False) -> bool:
    """Whether automation may suspend and restore this application's addresses. It may fail back beside a single writer too."""
    return any(
        (one.name, one.traffic, one.mode) == (name, TrafficOrder.ADAPTIVE, Mode.AUTO)
        and not any(use.beside for use in one.databases)
        and (fails_back or all(workload.ref != BOOKS for workload in one.workloads))
        for one in world.full_policy.applications
    )


def returns_for_need(world: SimulatedWorld, run: TrackedRun) -> bool:
    """Whether automation began this failback while the clients of its applications failed in other clusters."""
    others, since_s = world.clusters.keys() - set(run.plan.sources), world.mono - run.at + MEASURED_S
    return run.adapts and all(
        asks_for_it(world, part.application, fails_back=True)
        and any(
            world.was_failing_within(name, part.application, since_s) or world.blind_vantages(name)
            for name in sorted(others)
        )
        for part in run.plan.applications
        if part.left_out is None
    )


def _is_restore_of_store(event: trace.Event) -> bool:
    return isinstance(event, trace.ControllerEvent) and event.what == "restored"


class AddressOracle(Oracle):
    """Base of oracles that follow which clusters are in the applications' DNS names."""

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Applied) or event.change is None:
            return
        run, application = self.runs.of_intent(event.intent), event.change.application
        if run is not None and application in MAIN_WORKLOADS:
            for item in event.answers:
                self.changed(run, application, self.clusters_in(item.before), self.clusters_in(item.after))

    def changed(
        self, run: TrackedRun, application: str, before: set[ClusterName], after: set[ClusterName]
    ) -> None:
        """Check one change that the zone has accepted."""

    def clusters_in(self, held: RecordSet | None) -> set[ClusterName]:
        return set(filter(None, map(self.world.cluster_at, held.values if held else ())))

    def published(self, event: trace.Event) -> Iterator[tuple[str, ClusterName]]:
        """The places that get clients, if the event is a new version of the zone."""
        for held in event.record_sets if isinstance(event, trace.Published) else ():
            yield from ((held.name.removesuffix(f".{APEX}"), name) for name in self.clusters_in(held))

    def moved_away(self, event: trace.Event) -> Iterator[tuple[TrackedRun, tuple[str, ClusterName]]]:
        """The places that a drain, an evacuation or a steering has just left, even if their addresses were gone already."""
        run, step = None, None
        if isinstance(event, trace.Applied) and event.kind == "records":
            run, step = self.runs.of_intent(event.intent), self.runs.step_of(event.intent)
        elif isinstance(event, trace.Journaled) and isinstance(event.entry.entry, StepDone):
            run = self.runs.by_id.get(event.entry.run)
            step = run.plan.by_id.get(event.entry.entry.step) if run else None
        if run and isinstance(step, ChangeRecordsStep) and run.plan.run_kind in (*UNPLANNED, RunKind.DRAIN):
            kept = {self.world.cluster_at(value) for one in step.changes for value in one.after.answered}
            yield from ((run, (step.application, name)) for name in run.plan.sources if name not in kept)

    def lately_ready(self, cluster: ClusterName, application: str) -> int:
        """The most ready replicas that a recent inventory can show."""
        since = self.world.mono - RECENT_INVENTORY_S - DECISION_DELAY_S
        return self.world.clusters[cluster].ready_since(MAIN_WORKLOADS[application], since)


class OnlyWhatAsks(Oracle):
    invariant, about = (
        "I57",
        (
            "automation suspends, restores and fails back only applications with `traffic: adaptive` in mode auto, "
            "never a database's name or an application beside a database; it suspends none with a single writer, and moves no writer"
        ),
    )

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Applied) or event.kind == "fence":
            return
        run, step = self.runs.of_intent(event.intent), self.runs.step_of(event.intent)
        if run is None or step is None or not run.adapts:
            return
        names = (
            [one.after.name.removesuffix(f".{APEX}") for one in event.change.changes] if event.change else []
        )
        for name in dict.fromkeys((step.application, *names)):
            self.must(
                asks_for_it(self.world, name, fails_back=run.plan.run_kind is RunKind.FAILBACK)
                and event.workload != str(BOOKS),
                event.at,
                f"the automatic run {run.id} ({run.plan.run_kind}) changes {name}, which `traffic: adaptive` does not cover",
            )


class DatabasesWaitAsBefore(Oracle):
    """Judges the first failure of each cluster: after earlier ones, the confirmation may have begun sooner."""

    invariant, about = (
        "I58",
        "automation moves a database away from a cluster only after the whole of `confirm`",
    )
    sees_reads = True

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.troubled_at: dict[str, float] = {}

    def see(self, event: trace.Event) -> None:
        world = self.world
        for name in world.clusters.keys() - self.troubled_at.keys():
            if world.was_failing_within(name, "", 0.0) or world.blind_vantages(name):
                self.troubled_at[name] = event.at
        run = self.runs.decision(event)
        if run is None or not run.unplanned or not run.whole:
            return
        if any(isinstance(step, DatabaseStep) for step in run.plan.steps):
            waited_s = event.at - min(self.troubled_at.get(name, event.at) for name in run.plan.sources)
            self.must(
                waited_s >= world.policy.fleet.timing.confirm_s,
                event.at,
                f"run {run.id} moves a database only {waited_s:.1f} s after its cluster began to fail",
            )


class AnAddressRemains(AddressOracle):
    invariant, about = (
        "I59",
        "a suspension leaves an address in the DNS name whose cluster serves the application",
    )

    def changed(
        self, run: TrackedRun, application: str, before: set[ClusterName], after: set[ClusterName]
    ) -> None:
        if run.suspends and before - after:
            world = self.world
            misled = any(one.faults.has("always-up") for one in world.vantages.values())
            noticed_s = self.evidence_limit_s + DECISION_DELAY_S
            self.must(
                any(misled or world.outage_s(name, application) <= noticed_s for name in after),
                world.mono,
                f"run {run.id} suspends {sorted(before - after)}, and leaves {application} no address that serves: {sorted(after)}",
            )


class APersonsMoveStands(AddressOracle):
    invariant, about = (
        "I60",
        "automation never returns clients to a cluster that a person has drained or evacuated",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.left_by: dict[tuple[str, ClusterName], str] = {}
        """By place: the person's run that left it, until a person fails back or something else publishes it."""

    def see(self, event: trace.Event) -> None:
        super().see(event)
        self.left_by |= {place: run.id for run, place in self.moved_away(event) if not run.automatic}
        run = self.runs.decision(event)
        if run is not None and not run.automatic and run.plan.run_kind is RunKind.FAILBACK:
            self.left_by = {
                place: by for place, by in self.left_by.items() if place[1] not in run.plan.sources
            }

    def changed(
        self, run: TrackedRun, application: str, before: set[ClusterName], after: set[ClusterName]
    ) -> None:
        for name in sorted(after - before):
            by = self.left_by.pop((application, name), None)
            if run.adapts:
                self.must(
                    by is None or by in self.world.lost_runs,
                    self.world.mono,
                    f"the automatic run {run.id} returns {application} to {name}, which a person left in run {by}",
                )


class NothingIsShed(Oracle):
    invariant, about = (
        "I61",
        "a suspension or restore changes only DNS, and neither pre-scaling nor an automatic failback sheds replicas",
    )

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Applied) or event.kind == "fence":
            return
        run, step = self.runs.of_intent(event.intent), self.runs.step_of(event.intent)
        if run is None or step is None or not (run.adapts or run.plan.prepares):
            return
        shrinks = isinstance(event.seen, int) and isinstance(event.after, int) and event.after < event.seen
        own = event.workload.split("/")[-2:-1] == [step.application] and step.phase is not Phase.SHED
        self.must(
            event.kind == "records"
            if run.plan.run_kind.about_addresses
            else own or not (shrinks and event.kind == "scale"),
            event.at,
            f"run {run.id} ({run.plan.run_kind}) changes {event.workload} in {event.target} for the sake of {step.application}",
        )


class NamesChangeRarely(AddressOracle):
    invariant, about = (
        "I62",
        f"suspensions and restores change a DNS name at most {CHANGES_PER_HOUR} times in an hour",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.changes: dict[str, list[tuple[float, str]]] = defaultdict(list)

    def changed(
        self, run: TrackedRun, application: str, before: set[ClusterName], after: set[ClusterName]
    ) -> None:
        if run.adapts and run.plan.run_kind.about_addresses:
            now, changes = self.world.mono, self.changes[application]
            changes.append((now, run.id))
            count = sum(now - at < HOUR_S and by not in self.world.lost_runs for at, by in changes)
            self.must(
                count <= CHANGES_PER_HOUR,
                now,
                f"run {run.id} makes change number {count} within an hour to the DNS name of {application}",
            )


class SuspensionsEnd(AddressOracle):
    """Counts only time in which nothing fails and nothing stops automation. A move takes a suspension over, and has its failback."""

    invariant, about = "I63", "a suspended address returns without a command once its cluster serves again"
    sees_reads = True

    SLACK_S = 90.0
    """For a new leader, its warm-up, and enough checks to rule out a failure."""

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.due_at: dict[tuple[str, ClusterName], float] = {}
        self.suspensions = Counter[tuple[str, ClusterName]]()
        self.stopped = False

    def changed(
        self, run: TrackedRun, application: str, before: set[ClusterName], after: set[ClusterName]
    ) -> None:
        for name in sorted(before - after) if run.suspends else ():
            self.suspensions[application, name] += 1
            self._postpone((application, name))

    def see(self, event: trace.Event) -> None:
        super().see(event)
        said = event.entry.entry if isinstance(event, trace.Journaled) else None
        if isinstance(said, PersonSaid) and said.verb in ("pause", "resume"):
            self.stopped = said.verb == "pause"
        if _is_restore_of_store(event):
            self.due_at.clear()  # the journal may have lost them; `status` then suggests a command (I44)
        if not self.due_at:
            return
        for place in (*self.published(event), *(place for _, place in self.moved_away(event))):
            self.checked += self.due_at.pop(place, None) is not None
        # A frozen controller causes no event, so nothing has postponed the return meanwhile.
        thawed = isinstance(event, trace.ControllerEvent) and event.what == "thawed"
        for (application, name), due_at in list(self.due_at.items()):
            if thawed or isinstance(event, trace.FaultSwitched) or not self._may_return(application, name):
                self._postpone((application, name))
            elif event.at > due_at:
                del self.due_at[application, name]
                self.violated(
                    event.at, f"the address of {name} stays suspended, although {application} serves there"
                )

    def _postpone(self, place: tuple[str, ClusterName]) -> None:
        self.due_at[place] = self.world.mono + RETURN_S * 2 ** (self.suspensions[place] - 1) + self.SLACK_S

    def _may_return(self, application: str, cluster: ClusterName) -> bool:
        world = self.world
        listed = cluster not in world.ever_left_out and (application, cluster) not in world.ever_edited
        serves = world.ready(cluster, MAIN_WORKLOADS[application]) and not world.was_failing_within(
            cluster, application, 0.0
        )
        ref = MAIN_WORKLOADS[application]
        by_person = world.clusters[cluster].last_scaled_by(ref) == "kubectl"
        was_scaled_down = by_person and world.wanted(cluster, ref) < world.initial_replicas(cluster, ref)
        return (
            bool(listed and serves)
            and not was_scaled_down  # it may not carry its share
            and not self.stopped
            and not is_hindered(world)
            and all(map(world.serves, world.clusters))
        )


class OnlyWhatFailsIsSuspended(AddressOracle):
    invariant, about = (
        "I4",
        "an address is suspended only if requests have failed there, or a quorum cannot reach it",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.unseen_at: dict[str, float] = {}

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.FaultSwitched | trace.Applied):
            unseen = (
                name for name in self.world.clusters if len(self.world.blind_vantages(name)) >= self.quorum
            )
            self.unseen_at |= dict.fromkeys(unseen, event.at)
        super().see(event)

    def changed(
        self, run: TrackedRun, application: str, before: set[ClusterName], after: set[ClusterName]
    ) -> None:
        world = self.world
        for name in sorted(before - after) if run.suspends else ():
            self.must(
                world.was_failing_within(name, application, MEASURED_S)
                or world.mono - self.unseen_at.get(name, NEVER) <= MEASURED_S,
                world.mono,
                f"run {run.id} suspends the address of {name}, where no request of {application} fails",
            )


class SuspensionsSpareWhatCollapses(AddressOracle):
    """Other replicas may be overloaded if fewer requests then fail; the judge's rule `harm` checks that (I56).

    People change the demand, so a cluster's present replicas count if they are fewer than at the start.
    """

    invariant = "I9"
    about = "a suspension leaves ready replicas, the floor of `hold`, and enough for replicas that are stated to collapse"

    def changed(
        self, run: TrackedRun, application: str, before: set[ClusterName], after: set[ClusterName]
    ) -> None:
        if not (run.suspends and before - after):
            return
        world, ref = self.world, MAIN_WORKLOADS[application]
        policy = world.full_policy.application(ApplicationName(application))
        edited = {cluster for name, cluster in world.ever_edited if name == application}
        usual = world.clusters.keys() - world.standbys(application) - world.ever_left_out - edited
        demand = sum(min(world.wanted(name, ref), world.initial_replicas(name, ref)) for name in usual)
        ready = sum(self.lately_ready(name, application) for name in after)
        least = [1.0]
        if policy.load.collapses:
            least.append(demand * (policy.load.utilisation or 2 / 3))
        if policy.on_shortage is OnShortage.HOLD:
            least.append(demand * policy.floor / 100)
        self.must(
            ready >= max(least),
            world.mono,
            f"run {run.id} suspends {sorted(before - after)} with only {ready} of {demand} replicas of {application} ready elsewhere",
        )


ADAPTIVE = (
    OnlyWhatAsks,
    AnAddressRemains,
    APersonsMoveStands,
    NothingIsShed,
    NamesChangeRarely,
    SuspensionsEnd,
    OnlyWhatFailsIsSuspended,
    SuspensionsSpareWhatCollapses,
)
