"""Checks in a simulated fleet that pauses, overrides, dry runs, failbacks and policy changes work as operators expect.

Each class is an oracle: it watches the simulation's events and reports violations of the rule in its `about`. The rules are
I21, I23 to I26 and I29 of docs/development/invariants.md. The oracles for failbacks are defined in `failbacks.py`.
An `intent` is the journal's record of a change that is about to be sent.
"""

from dataclasses import replace

from failover.execution.guards.admission import is_automatic
from failover.lab.simulation import trace
from failover.lab.simulation.world import ANSWER_TIMEOUT_S, SimulatedWorld
from failover.model.journal import (
    IntentRecorded,
    PersonSaid,
    RunApproved,
    RunOpened,
    RunResumed,
    RunWidened,
)
from failover.model.plan import RunKind
from failover.model.policy import Policy
from failover.model.steps import ObjectStep, ScaleStep

from .base import DECISION_DELAY_S, Oracle, Runs
from .failbacks import FailbackWhenStable, HomeInStages, HomeIsRestored

STARTING = ("start", "step")
"""The commands that may open a run. Skipping a pending step does."""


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
            if (
                run.automatic and not run.plan.run_kind.removes_objects
            ):  # a pending removal is a person's order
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
        elif isinstance(event, trace.CommandAnswered) and event.verb in STARTING and event.answer.get("run"):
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


def _as_written(policy: Policy) -> Policy:
    """The policy without what the controller adds from the deployed manifests, and from the TTLs that it has read."""
    applications = (
        replace(
            one,
            workloads=tuple(replace(item, released=None) for item in one.workloads),
            dns=tuple(replace(name, served_ttl=None, fading_ttl=0) for name in one.dns),
        )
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
        self.locking: dict[str, tuple[float, str]] = {}
        """The same, without the replicas that pre-scaling adds."""

    def see(self, event: trace.Event) -> None:
        """Report a journaled change if a newer run has already changed the same application."""
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            self.latest.clear()
            self.locking.clear()
        if not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, IntentRecorded):
            return
        intent = event.entry.entry.intent
        run, step = self.runs.by_id.get(intent.run), self.runs.step_of(intent.id)
        if run is None or step is None or run.plan.run_kind.about_addresses:
            return  # suspensions and restores take no lock, and supersede nothing
        opened, other = self.latest.get(step.application, (run.at, run.id))
        if run.plan.run_kind is RunKind.DEPLOY and isinstance(step, ObjectStep):
            # Pre-scaling adds replicas beside a rollout.
            opened, other = self.locking.get(step.application, (run.at, run.id))
        self.must(
            run.at >= opened,
            event.at,
            f"run {run.id} still changes application {step.application} after being superseded by run {other}",
        )
        if run.at >= opened:
            self.latest[step.application] = max(
                self.latest.get(step.application, (run.at, run.id)), (run.at, run.id)
            )
            if not (run.plan.prepares and isinstance(step, ScaleStep)):
                self.locking[step.application] = (run.at, run.id)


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
