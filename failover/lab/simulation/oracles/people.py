"""Checks in a simulated fleet that pauses, overrides, dry runs, failbacks and policy changes work as operators expect.

Each class is an oracle: it watches the simulation's events and reports violations of the rule in its `about`. The rules are
I21, I23 to I26 and I29 of docs/development/invariants.md. In a failback, `home` and the plan's `sources` refer to the clusters
that get their traffic back. An `intent` is the journal's record of a change that is about to be sent.
"""

from dataclasses import replace

from failover.execution.guards.admission import is_automatic
from failover.lab.fakes.routed_name import RoutedName
from failover.lab.simulation import trace
from failover.lab.simulation.fleet import MAIN_WORKLOADS, STANDBY, ZONE
from failover.lab.simulation.manifest_folder import SHOP
from failover.lab.simulation.world import ANSWER_TIMEOUT_S, SimulatedWorld
from failover.model.drills import DRILL_PREFIX
from failover.model.journal import (
    IntentRecorded,
    PersonSaid,
    RunApproved,
    RunClosed,
    RunOpened,
    RunResumed,
    RunWidened,
)
from failover.model.plan import RunKind
from failover.model.policy import Policy
from failover.model.records import RecordSet
from failover.model.steps import ScaleStep

from .base import DECISION_DELAY_S, Oracle, Runs, TrackedRun

ROUNDING_S = 1e-6


class PauseWins(Oracle):
    """Checks that a pause stops automation. An operator's run may still be extended, to restart a single writer that it had
    stopped.
    """

    invariant, about = (
        "I23",
        "while automation is paused it starts nothing, and operators can still start runs",
    )
    sees_reads = True

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.paused = False
        self.approved_by_people: set[str] = set()
        """Automatic runs that a person approved or resumed during the pause."""

    def see(self, event: trace.Event) -> None:
        """Track whether automation is paused, and check commands and journal entries against the pause."""
        said = event.entry.entry if isinstance(event, trace.Journaled) else None
        if isinstance(said, PersonSaid) and said.verb in ("pause", "resume"):
            self.paused = said.verb == "pause"
            self.approved_by_people.clear()
        if isinstance(event, trace.Journaled) and isinstance(said, RunApproved | RunResumed):
            self.approved_by_people |= {event.entry.run} if said.actor != "automation" else set()
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            self.paused = False
        if isinstance(event, trace.CommandAnswered):
            self.must(
                "paused" not in event.refused,
                event.at,
                f"an operator's {event.verb} command was refused because automation is paused",
            )
        if not self.paused:
            return
        if isinstance(event, trace.TargetRead):
            self.checked += 1  # a read shows that the controller works, and could have started something
        if isinstance(event, trace.Journaled):
            entry = event.entry.entry
            if isinstance(entry, RunOpened | IntentRecorded):
                actor = entry.actor if isinstance(entry, RunOpened) else entry.intent.actor
                automatic = is_automatic(actor) if isinstance(entry, RunOpened) else actor == "automation"
                self.must(
                    not automatic or event.entry.run in self.approved_by_people,
                    event.at,
                    f"the automatic run {event.entry.run} starts or continues while automation is paused",
                )
            elif isinstance(entry, RunWidened):
                run = self.runs.by_id.get(event.entry.run)
                self.must(
                    run is not None and not run.automatic,
                    event.at,
                    f"the plan of run {event.entry.run} is extended with more steps, although automation is paused",
                )


class OverridesAreNamed(Oracle):
    invariant, about = (
        "I24",
        (
            "only an operator may override a safety rule. An overridden rule must not block the command, and "
            "the override must be recorded in the plan and in every journaled change"
        ),
    )

    def see(self, event: trace.Event) -> None:
        """Check that no overridden guard refuses a command, and that each journaled change has the overrides of its plan."""
        named = event.request.get("overrides") if isinstance(event, trace.CommandAnswered) else None
        if isinstance(event, trace.CommandAnswered) and isinstance(named, list):
            in_vain = set(event.overridable).intersection(named)
            self.must(
                not in_vain,
                event.at,
                f"the {event.verb} command is refused by the guards {in_vain}, although the operator has overridden those guards",
            )
        if isinstance(event, trace.Journaled) and isinstance(event.entry.entry, IntentRecorded):
            intent = event.entry.entry.intent
            run = self.runs.by_id.get(intent.run)
            if run is None:
                return
            if run.automatic and not run.plan.run_kind.removes_objects:  # a pending removal is a person's order
                self.must(
                    not intent.overrides,
                    event.at,
                    f"the automatic change {intent.id} overrides the guards {intent.overrides}, which only an operator may do",
                )
            self.must(
                set(intent.overrides) == set(run.plan.overrides),
                event.at,
                f"the guard overrides that the journal records for change {intent.id} differ from those in the run's plan",
            )


class DryRunChangesNothing(Oracle):
    """Checks that asking for a plan starts no run, and that a run which is then started has the plan that was shown.

    A run that supersedes another is exempt: it is planned again once the other run has stopped, so its plan may differ.
    """

    invariant, about = (
        "I25",
        "a dry run changes nothing, and shows the plan that would be executed",
    )
    sees_reads = True

    UNCHANGED_S = 1.0

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.shown: tuple[float, object] | None = None
        """When a plan was shown to an operator, and its hash. None if anything has happened since."""
        self.unrequested: dict[str, tuple[str, float]] = {}
        """Operators' runs that no answer to a `start` has named yet: controller, and time of opening."""
        self.throttled_at = float("-inf")

    def see(self, event: trace.Event) -> None:
        """Remember the plan that was last shown to an operator, and check the commands and runs that follow."""
        self._match_requests(event)
        if any(cluster.faults.throttle for cluster in self.world.clusters.values()):
            self.throttled_at = event.at
        if isinstance(event, trace.CommandAnswered) and event.verb == "start" and event.request.get("hash"):
            self._check_hash(event)
        if not isinstance(event, trace.TargetRead):
            shown = (
                isinstance(event, trace.CommandAnswered) and event.verb == "plan" and "hash" in event.answer
            )
            self.shown = (event.at, event.answer["hash"]) if shown else None  # type: ignore[attr-defined]
        if isinstance(event, trace.Journaled) and isinstance(event.entry.entry, RunOpened):
            self.must(
                not event.entry.entry.plan.hypothetical,
                event.at,
                f"{event.entry.run} executes a what-if plan",
            )
        if isinstance(event, trace.CommandAnswered) and event.verb == "plan":
            self.must(
                "run" not in event.answer,
                event.at,
                "a request that should only have shown a plan started a run",
            )

    def _match_requests(self, event: trace.Event) -> None:
        """Match operators' runs with their `start` commands. A `start` that failed or was interrupted names no run."""
        if isinstance(event, trace.Journaled) and isinstance(event.entry.entry, RunOpened):
            if not self.runs.by_id[event.entry.run].automatic:
                self.unrequested[event.entry.run] = (event.holder, event.at)
        elif isinstance(event, trace.CommandAnswered) and event.verb == "start" and event.answer.get("run"):
            self.unrequested.pop(str(event.answer["run"]), None)
        elif (isinstance(event, trace.CommandAnswered) and event.verb == "start" and not event.refused) or (
            isinstance(event, trace.ControllerEvent) and event.what in ("killed", "frozen")
        ):
            self.unrequested = {
                run: item for run, item in self.unrequested.items() if item[0] != event.holder
            }

    def finish(self) -> None:
        """Report operators' runs that no `start` command asked for."""
        for run, (_, at) in self.unrequested.items():
            self.must(
                self.world.mono - at < ANSWER_TIMEOUT_S,
                at,
                f"run {run} was started for an operator who asked only for a plan",
            )

    def _check_hash(self, event: trace.CommandAnswered) -> None:
        """Check that the run has the plan that was shown, and that the hash is accepted if nothing has changed since."""
        if event.answer.get("took_over"):
            return
        if event.answer.get("run"):
            run = self.runs.by_id[str(event.answer["run"])]
            self.must(
                run.plan.hash == event.request["hash"],
                event.at,
                f"the plan of {run.id} is not the plan that was shown to the operator",
            )
        elif (
            self.shown is not None
            and event.at - self.shown[0] < self.UNCHANGED_S
            and not self._changed_just_before()
        ):
            self.must(
                "stale-plan" not in event.refused or self.shown[1] != event.request["hash"],
                event.at,
                f"nothing has changed, but the plan is refused as stale: {event.answer}",
            )

    def _changed_just_before(self) -> bool:
        """True if the fleet changed just before the plan was shown, so that the controller may notice only now."""
        if any(self.world.mono - at < DECISION_DELAY_S for _, _, at, _ in self.world.recovered[-1:]):
            return True
        if self.world.mono - self.throttled_at < DECISION_DELAY_S:
            return True  # only one of the two plans could read a cluster
        return self.world.mono - self.world.zones_changed_at < 2 * self.UNCHANGED_S or any(
            item.starting
            for sim_cluster in self.world.clusters.values()
            for item in sim_cluster.workloads.values()
        )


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
            if seen is not None and seen.steered:
                self._check_routing_records(event, run, seen, home, first=first)
            elif home - before:
                if first:
                    self._check_first_addresses(event, run, name, home - before)
                self._check_stage(event, run, name, home - before)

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


def _as_written(policy: Policy) -> Policy:
    """The policy without what the controller adds from the deployed manifests."""
    applications = (
        replace(one, workloads=tuple(replace(item, released=None) for item in one.workloads))
        for one in policy.applications
    )
    return replace(policy, applications=tuple(applications))


class ConfigurationIsTransactional(Oracle):
    invariant, about = (
        "I29",
        (
            "an invalid policy changes nothing, a valid policy applies atomically, and a cluster "
            "that is missing from the policy is not treated as failed"
        ),
    )

    def see(self, event: trace.Event) -> None:
        """At each journal entry, check that the controllers and any new run use a policy that was really applied."""
        if not isinstance(event, trace.Journaled):
            return
        in_force = self.world.in_force
        for process in self.world.processes:
            if process.controller is not None and process.alive:
                policy = process.controller.context.policy
                written = in_force.get(policy.generation)
                known, whole = written is not None, written == policy or written == _as_written(policy)
                what = f"{process.holder} uses policy {policy.generation}"
                self.must(known, event.at, f"{what}, but that policy version was never applied to the fleet")
                self.must(whole or not known, event.at, f"{what}, but with changed content")
        if not isinstance(event.entry.entry, RunOpened):
            return
        run, plan = event.entry.run, event.entry.entry.plan
        followed = in_force.get(plan.policy_generation)
        self.must(
            followed is not None,
            event.at,
            f"run {run} was planned with policy {plan.policy_generation}, which was never applied to the fleet",
        )
        named = {entry.name for entry in followed.fleet.clusters} if followed is not None else set()
        strange = sorted(set(plan.sources) - named)
        self.must(
            not strange,
            event.at,
            f"run {run} moves traffic away from the clusters {strange}, although they "
            "are not in the policy that the run was planned with",
        )


class OneRunAnApplication(Oracle):
    """Checks that an older run stops changing an application before a manual run or an outage response takes over."""

    invariant, about = (
        "I21",
        "only one run at a time changes an application: a superseded run makes no further changes",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.latest: dict[str, tuple[float, str]] = {}
        """By application: the run that was opened last of all that changed it, and when that was."""

    def see(self, event: trace.Event) -> None:
        """Report a journaled change if a newer run has already changed the same application."""
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            self.latest.clear()
        if not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, IntentRecorded):
            return
        intent = event.entry.entry.intent
        run, step = self.runs.by_id.get(intent.run), self.runs.step_of(intent.id)
        if run is None or step is None:
            return
        opened, other = self.latest.get(step.application, (run.at, run.id))
        self.must(
            run.at >= opened,
            event.at,
            f"run {run.id} still changes application {step.application} after being superseded by run {other}",
        )
        if run.at >= opened:
            self.latest[step.application] = (run.at, run.id)


PEOPLE = (
    OneRunAnApplication,
    PauseWins,
    OverridesAreNamed,
    DryRunChangesNothing,
    FailbackWhenStable,
    HomeInStages,
    HomeIsRestored,
    ConfigurationIsTransactional,
)
