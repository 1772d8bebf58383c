"""Checks pre-scaling in a simulated fleet: the replicas that automation adds while an outage is only suspected.

While the loss of `east` is unconfirmed, automation may only add replicas and missing objects elsewhere. After a false alarm, it
must remove those replicas again (I4 in docs/development/invariants.md). The code calls pre-scaling `preparation`. Each class is
an oracle, which watches the simulation's events for violations.
"""

from collections.abc import Sequence

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import BOOKS, ZONE
from failover.lab.simulation.world import PACE, SimulatedWorld
from failover.model.ids import ClusterName
from failover.model.journal import RunClosed, RunOpened
from failover.model.plan import RunKind
from failover.model.policy import Mode
from failover.model.steps import ObjectStep, ScaleField, ScaleStep

from .adaptive import MEASURED_S
from .base import DECISION_DELAY_S, UNPLANNED, Oracle, Runs, TrackedRun

MOVES = (*UNPLANNED, RunKind.DRAIN)


def only_scales_up_sources(run: TrackedRun) -> bool:
    """Whether the run pre-scales for an overload: the failing clusters get more replicas than they run, and no other does."""
    grown = {
        row.cluster for part in run.plan.applications for row in part.placements if row.after > row.before
    }
    return run.plan.prepares and bool(grown) and grown <= set(run.plan.sources)


class OnSuspicionOnlyAdds(Oracle):
    """Checks that pre-scaling only adds replicas. `TargetsHaveRoom` checks that they fit into free capacity, as for every plan."""

    invariant, about = (
        "I4",
        "before a loss is confirmed, automation only adds replicas: elsewhere, or in mode auto where requests fail",
    )

    def see(self, event: trace.Event) -> None:
        """Check both the planned steps of a pre-scaling run and the changes that it really makes."""
        run = self.runs.decision(event)
        if run is not None and run.plan.prepares:
            for step in run.plan.steps:
                creates = isinstance(step, ObjectStep) and not step.uid and not step.force
                adds = creates or (
                    isinstance(step, ScaleStep)
                    and step.after > step.before
                    and step.owner is None
                    and step.workload != BOOKS
                    and (
                        step.cluster not in run.plan.sources
                        or self._holds_suspended(step)
                        or (only_scales_up_sources(run) and self._may_rise(step))
                    )
                )
                self.must(
                    adds,
                    event.at,
                    f"the pre-scaling run {run.id} may only add replicas and missing objects, but plans the step {step.id}",
                )
        if not isinstance(event, trace.Applied) or event.kind == "fence":
            return
        run = self.runs.of_intent(event.intent)
        if run is None or run.plan.run_kind is not RunKind.PREPARATION:
            return
        creates = event.kind == "object" and event.seen is None
        self.must(
            event.kind == "scale" or creates,
            event.at,
            f"the pre-scaling run {run.id} may only add replicas and missing objects, but makes "
            f"another change in {event.target}: {event.kind} {event.workload}",
        )
        if run.plan.prepares and isinstance(event.after, int) and isinstance(event.seen, int):
            self.must(
                event.after >= event.seen,
                event.at,
                f"the pre-scaling run {run.id} may only add replicas, but scales {event.workload} "
                f"in {event.target} down from {event.seen} to {event.after}",
            )

    def _may_rise(self, step: ScaleStep) -> bool:
        """Whether the application is in mode auto, and its requests have lately failed there, or its address is suspended."""
        world = self.world
        orders = [
            change.order
            for run in self.runs.by_id.values()
            for change in run.plan.addresses.get(step.application, ())
            if change.order.cluster == step.cluster
        ]
        is_suspended = bool(orders) and not orders[-1].percent
        failed = world.was_failing_within(step.cluster, step.application, MEASURED_S + DECISION_DELAY_S)
        # The probes of a deleted workload's cluster may pass, but its clients have failed.
        empty_at = world.without_pods_at.get((step.cluster, step.workload), float("-inf"))
        failed |= world.mono - empty_at <= MEASURED_S + DECISION_DELAY_S
        is_auto = world.full_policy.application(step.application).mode is Mode.AUTO
        return is_auto and (failed or is_suspended or bool(world.blind_vantages(step.cluster)))

    def _holds_suspended(self, step: ScaleStep) -> bool:
        """Whether the step keeps an autoscaler from shrinking in a cluster whose address was suspended."""
        return step.field is ScaleField.AUTOSCALER_MIN and any(
            change.order.cluster == step.cluster
            for run in self.runs.by_id.values()
            for change in run.plan.addresses.get(step.application, ())
        )


class PreparedForNothingGoes(Oracle):
    """Checks at the end that unneeded pre-scaling was undone. Needs a long quiet period, because any event may be a reason to
    wait.
    """

    invariant, about = (
        "I4",
        "replicas added by pre-scaling are removed if the suspected outage is not confirmed",
    )
    SLACK_S = 40.0
    """Seconds allowed for removing the replicas after the ten-minute wait (one minute in the simulation)."""

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.standing: dict[str, TrackedRun] = {}
        """Pre-scaling runs that added replicas which no later run took over."""
        self.added: dict[tuple[str, str], tuple[str, float]] = {}
        """By cluster and workload: the latest pre-scaling run that set the replicas, and when. Autoscalers have their own oracle."""
        self.disturbed_at = 0.0

    def see(self, event: trace.Event) -> None:
        """Track which pre-scaling runs have yet to be undone, and when the fleet was last disturbed."""
        if isinstance(
            event, trace.FaultSwitched | trace.ControllerEvent | trace.CommandAnswered | trace.ServingChanged
        ):
            self.disturbed_at = event.at
        if isinstance(event, trace.Applied) and event.kind == "scale":
            run = self.runs.of_intent(event.intent)
            if run is not None and run.plan.prepares:
                self.standing[run.id] = run
                step = self.runs.step_of(event.intent)
                if isinstance(step, ScaleStep) and not self.world.is_autoscaled(step.workload):
                    self.added[event.target, event.workload] = (run.id, event.at)
        if not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, RunOpened | RunClosed):
            return
        run = self.runs.by_id.get(event.entry.run)
        if run is None:
            return
        # A rise is removed in steps, each of which is watched.
        if run.plan.run_kind is not RunKind.PREPARATION or not (run.plan.prepares or run.plan.undoes):
            self.disturbed_at = event.at
        if run.plan.ends_preparation and run.closed == "done":
            for undone in run.plan.undoes:
                self.standing.pop(undone, None)
        elif run.plan.run_kind in MOVES:
            moved = self._applications(run)
            self.standing = {
                name: other for name, other in self.standing.items() if not moved & self._applications(other)
            }

    def finish(self) -> None:
        """Report pre-scaling that remains although the fleet has been quiet and serving for long enough."""
        calm_s = self.world.mono - self.disturbed_at
        if calm_s < PACE.keeps_prepared_s + self.SLACK_S or not all(
            map(self.world.serves, self.world.clusters)
        ):
            return
        self.checked += 1
        for name in sorted(self.standing.keys() - self.world.lost_runs):
            if self._serves_redirected_clients(self.standing[name]):
                continue
            self.violated(
                self.world.mono,
                f"the replicas that the pre-scaling run {name} added have not been removed, "
                f"although the fleet has been stable for {calm_s:.0f} s",
            )

    def _serves_redirected_clients(self, run: TrackedRun) -> bool:
        """Whether the DNS provider's health checks still keep clients of the run's application from a cluster that serves."""
        steered, failing = self.world.steered, self.world.zones[ZONE].failing_checks
        return (
            steered is not None
            and steered.application in self._applications(run)
            and any(one in failing for one in steered.clusters)
        )

    def settled(self, typed: Sequence[str]) -> None:
        """Check pre-scaling runs that the controller forgot because its store was restored from an older backup.

        Automation does not undo those runs, so the commands that `status` suggested and the operator ran (`typed`) must.
        """
        forgotten = self.standing.keys() & self.world.lost_runs
        for (cluster, workload), (name, at) in sorted(self.added.items()):
            if name in forgotten:
                scaled = self.world.clusters[ClusterName(cluster)].scaled_by
                self.must(
                    any(when > at and str(ref) == workload for when, ref, _, _ in scaled),
                    self.world.mono,
                    f"the extra replicas of {workload} from the pre-scaling run {name} were not removed from "
                    f"cluster {cluster}, even after the operator ran the commands {list(typed)}",
                )

    def _applications(self, run: TrackedRun) -> set[str]:
        return {str(part.application) for part in run.plan.applications if part.left_out is None}


PREPARATION = (OnSuspicionOnlyAdds, PreparedForNothingGoes)
