"""Simulation checks ("oracles") that changes are journaled, sent, read back and reported correctly, even across crashes.

The controller records each change in its journal as an "intent", sends it, and records the result as an "effect". An "epoch" is
a leader's number, which grows with each takeover. The classes cover the invariants I16 to I22, I27, I28 and I30; each states
its rule in `about`, and gets the simulation's events in `see`.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from failover.execution.runs.hash_chain import genesis, line_of, verify
from failover.lab.simulation import trace
from failover.lab.simulation.liveness import awaits_hanging_job, can_be_led
from failover.lab.simulation.world import SimulatedWorld
from failover.model.changes import EffectResult, ScaleChange
from failover.model.journal import (
    AbortRequested,
    EffectRecorded,
    IntentRecorded,
    JournalEntry,
    LeaderChanged,
    PersonSaid,
    RunClosed,
    RunWidened,
    StepDone,
    StepFailed,
)
from failover.model.plan import RunKind, releases_stuck
from failover.model.policy import Writers
from failover.model.records import RecordChange, RecordSet
from failover.model.steps import ChangeRecordsStep, ScaleField, ScaleStep, Step

from .base import DECISION_DELAY_S, Oracle, Runs, TrackedRun
from .unfinished_runs import may_stay_open


class IntentBeforeEffect(Oracle):
    invariant, about = (
        "I16",
        "every change is durably recorded in the journal before it is applied",
    )

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.Applied):
            known = event.intent in self.runs.intents
            self.must(
                known and event.durable,
                event.at,
                f"{event.target} accepted the change {event.intent or '?'}, which was not durably recorded in the journal first",
            )


def _last_scales(steps: Iterable[Step]) -> Iterable[ScaleStep]:
    """The last scale step of each workload. A plan may list a pre-scaling step (3 to 4) after the step that builds on it (4 to 6)."""
    ends: dict[object, ScaleStep] = {}
    for step in (one for one in steps if isinstance(one, ScaleStep)):
        known = ends.get((step.cluster, step.workload))
        builds_on_it = known is not None and step.before < step.after <= known.before < known.after
        if not builds_on_it:
            ends[step.cluster, step.workload] = step
    return ends.values()


class CrashAnywhere(Oracle):
    """Checks that a crash at any point neither repeats a finished step nor leaves a `done` run with the wrong replica count."""

    invariant, about = (
        "I17",
        "a finished run has reached its planned state and executed each step once, even after a crash",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.last: dict[tuple[str, str], tuple[float, int]] = {}
        self.done: set[tuple[str, str]] = set()
        """Steps that the journal shows as done. A controller that resumes the run must not start them again."""
        self.raised_from: dict[tuple[str, str], set[tuple[str, int]]] = {}
        """By cluster and workload: (run, replica count) of each change after which other runs have only scaled up."""
        self.given_way: set[str] = set()
        """Runs that were asked to stop. What they did may be changed by the superseding run, before they close."""

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            self.done.clear()
            self.last.clear()  # runs that the journal has lost may have changed what a resumed one had set
            for line in self.world.disk.journal:
                self._apply_entry(line)
        if isinstance(event, trace.Journaled):
            if isinstance(event.entry.entry, IntentRecorded):
                begun = event.entry.entry.intent.step
                again = (event.entry.run, begun) in self.done
                self.must(
                    not again,
                    event.at,
                    f"run {event.entry.run} starts step {begun} again, although the step is already done",
                )
            self._apply_entry(event.entry)
        if isinstance(event, trace.Applied) and event.kind == "scale" and isinstance(event.after, int):
            self._note_scale(event, event.after)
        if not isinstance(event, trace.Journaled) or not isinstance(event.entry.entry, RunClosed):
            return
        run = self.runs.by_id.get(event.entry.run)
        if run is None or event.entry.entry.state != "done" or event.entry.run in self.given_way:
            return
        for step in _last_scales(run.plan.steps):
            at, written = self.last.get((step.cluster, str(step.workload)), (run.at, step.after))
            there = self.world.clusters[step.cluster].workloads.get(step.workload)
            # Nothing needs to be sent if the number was right already, or if another client has set it.
            stands = step.field is ScaleField.REPLICAS and there is not None and there.wanted == step.after
            stands |= (run.id, step.after) in self.raised_from.get((step.cluster, str(step.workload)), ())
            # The next run may have added more before this one sent its step, which then lowers nothing.
            later = self.raised_from.get((step.cluster, str(step.workload)), ())
            stands |= step.before < step.after < written and any(
                name not in ("", run.id) and number == written for name, number in later
            )
            self.must(
                written == step.after or at < run.at or stands,
                event.at,
                f"run {event.entry.run} is marked done, but {step.workload} in cluster {step.cluster} "
                f"was set to {written} replicas, not the planned {step.after}",
            )

    def _note_scale(self, event: trace.Applied, after: int) -> None:
        """Record a scale change. While a run that only adds replicas waits for its pods, the next run may add more."""
        key, run = (event.target, event.workload), self.runs.of_intent(event.intent)
        self.last[key] = (event.at, after)
        mover = run.id if run is not None else ""
        earlier = self.raised_from.get(key, ()) if mover else ()
        kept = {(name, number) for name, number in earlier if name != mover and number < after}
        self.raised_from[key] = kept | {(mover, after)}

    def _apply_entry(self, line: JournalEntry) -> None:
        """Note finished steps and abort requests. A run that is extended to more clusters may repeat steps, since their targets
        may have changed.
        """
        if isinstance(line.entry, AbortRequested):
            self.given_way.add(line.run)
        # An application's own steps run again after a cleanup, which I66 checks.
        if isinstance(line.entry, StepDone) and line.entry.team_result is None:
            self.done.add((line.run, line.entry.step))
        elif isinstance(line.entry, RunWidened):
            self.done -= {(run, step) for run, step in self.done if run == line.run}


class Preconditioned(Oracle):
    invariant, about = (
        "I18",
        "a scale change sets an absolute replica count, and applies only if the count has not changed since it was read",
    )

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.Applied) and event.kind == "scale":
            self.must(
                event.expected == event.seen,
                event.at,
                f"change {event.intent} overwrote the replica count {event.seen} of {event.workload} "
                f"in cluster {event.target}, but had read {event.expected}",
            )


class UnknownIsNotFailed(Oracle):
    invariant, about = (
        "I19",
        (
            "if the controller does not know whether a change took effect, it must read the "
            "current state before it retries or reports a failure"
        ),
    )
    sees_reads = True

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.unknown: dict[tuple[str, str], tuple[str, bool]] = {}

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.TargetRead):
            for key, (target, _) in list(self.unknown.items()):
                if target == event.target:
                    self.unknown[key] = (target, True)
        if not isinstance(event, trace.Journaled):
            return
        entry, run = event.entry.entry, event.entry.run
        if isinstance(entry, LeaderChanged):  # it raises each fence to its own epoch, which repeats nothing
            self.unknown = {key: one for key, one in self.unknown.items() if not key[1].startswith("fence/")}
        elif isinstance(entry, EffectRecorded):
            found = self.runs.intents.get(entry.intent)
            if entry.result is EffectResult.UNKNOWN and found is not None:
                self.unknown[run, entry.step] = (found[0].intent.change.target, False)
            elif entry.result.landed:
                self.unknown.pop((run, entry.step), None)
        elif isinstance(entry, IntentRecorded):
            self._check_read_back(event.at, run, entry.intent.step, f"{entry.intent.id} is retried")
        elif isinstance(entry, StepFailed) and entry.refusal.code not in ("outcome-unknown",):
            self._check_read_back(event.at, run, entry.step, f"{entry.step} is reported as failed")

    def _check_read_back(self, at: float, run: str, step: str, what: str) -> None:
        found = self.unknown.get((run, step))
        if found is not None:
            self.must(
                found[1],
                at,
                f"{what} after an attempt with an unknown outcome, but the controller did not first "
                f"read {found[0]} to see whether that attempt took effect",
            )
            self.unknown.pop((run, step), None)


class NoJournalNoAction(Oracle):
    invariant, about = (
        "I20",
        "while the store cannot be written, only changes that are already journaled are sent",
    )
    sees_reads = True

    def see(self, event: trace.Event) -> None:
        if not self.world.disk.trouble:
            return
        if isinstance(event, trace.TargetRead):
            self.checked += 1  # a read shows that the controller works, and could have sent a change
        if isinstance(event, trace.Applied):
            journaled = self.runs.intents.get(event.intent)
            self.must(
                journaled is not None and journaled[1] <= event.at,
                event.at,
                f"{event.target} accepted change {event.intent} during a failure of the store, "
                "although the change was not recorded in the journal",
            )


class UnfinishedIsNotFinished(Oracle):
    invariant, about = "I21", "a run is closed as `done` only when every change is in effect"

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.done: dict[str, set[str]] = {}
        self.postponed: list[str] = []

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Journaled):
            return
        run, entry = self.runs.by_id.get(event.entry.run), event.entry.entry
        if run is not None and isinstance(entry, StepDone):
            self.done.setdefault(run.id, set()).add(entry.step)
            step = next((one for one in run.plan.steps if one.id == entry.step), None)
            if isinstance(step, ScaleStep):
                self._check_scale(event, step)
            elif isinstance(step, ChangeRecordsStep):
                self._check_records(event, step)
        if run is None or not isinstance(entry, RunClosed) or entry.state != "done":
            return
        wanted = {step.id for step in run.plan.steps if step.kind in ("scale", "change-records")}
        missing = sorted(wanted - self.done.get(run.id, set()) - run.done_before)
        self.must(
            not missing,
            event.at,
            f"run {run.id} is marked done, but has unfinished steps, including {missing[:3]}",
        )

    def _check_scale(self, event: trace.Journaled, step: ScaleStep) -> None:
        """Check that a finished scale step's replica count was reached in the cluster, or that someone scaled further.

        A step that removes stuck replicas is also done if they became ready, and then they stay. A step that never reached its
        cluster is done once the run evacuates that cluster too.
        """
        cluster = self.world.clusters[step.cluster]
        if event.at - cluster.stale_read_at < DECISION_DELAY_S:
            return  # its API server answers from a stale cache: the controller cannot know better
        if step.field is ScaleField.AUTOSCALER_MIN or step.workload not in cluster.workloads:
            return
        history = cluster.wanted_since(step.workload, event.at - DECISION_DELAY_S)
        beyond = max(history) > step.after > step.before or (
            step.owner is not None and min(history) < step.after
        )
        run = self.runs.by_id[event.entry.run]
        if run.plan.run_kind.answers_loss and step.cluster in run.plan.sources:
            return
        started = releases_stuck(step, run.plan) and cluster.ready_since(
            step.workload, event.at - DECISION_DELAY_S
        )
        beyond = beyond or started > step.after
        self.must(
            step.after in history or beyond,
            event.at,
            f"step {step.id} is marked done, but {step.workload} in {step.cluster} was not scaled to "
            f"{step.after}; its recent replica counts were {sorted(history)}",
        )

    def _check_records(self, event: trace.Journaled, step: ChangeRecordsStep) -> None:
        zone = next(one for one in self.world.zones.values() if one.zone.name == step.zone)
        lately = zone.versions_since(event.at - DECISION_DELAY_S)
        for change in step.changes:
            others = self._left_to_other_runs(self.runs.by_id[event.entry.run], step, change)
            history = any(_is_applied(change, zone.as_planned(item, change.after), others) for item in lately)
            self.must(
                history,
                event.at,
                f"step {step.id} is marked done, but {change.after.name} did not have the planned values {change.after.values}",
            )

    def _left_to_other_runs(self, run: TrackedRun, step: ChangeRecordsStep, change: RecordChange) -> set[str]:
        """The values that may differ from the plan, because addresses are suspended and restored beside other runs."""
        if own := run.plan.addresses.get(step.application):
            clusters = self.world.clusters.keys() - {one.order.cluster for one in own}
        else:
            beside = (one for one in self.runs.by_id.values() if one.at >= run.at - DECISION_DELAY_S)
            clusters = {
                item.order.cluster for one in beside for item in one.plan.addresses.get(step.application, ())
            }
        entries = (one for one in self.world.full_policy.fleet.clusters if one.name in clusters)
        removed = set(change.before.answered if change.before else ()) - set(change.after.answered)
        return {value for one in entries for value in (one.name, *one.ipv4)} - removed

    def finish(self) -> None:
        """Only a leader can end or halt a run. A run that a fault still holds up is checked after that fault."""
        is_led = can_be_led(self.world)
        self.postponed = [run for run in self.runs.by_id if not is_led or awaits_hanging_job(self.world, run)]
        self._check_ended(run for run in self.runs.by_id if run not in self.postponed)

    def settled(self, typed: Sequence[str]) -> None:
        self._check_ended(self.postponed)

    def _check_ended(self, ids: Iterable[str]) -> None:
        for run in (self.runs.by_id[one] for one in ids):
            self.checked += 1
            if not run.closed and not may_stay_open(self.world, run.id):
                self.violated(
                    self.world.mono, f"run {run.id} has not ended, and reports no reason for waiting"
                )


class OneActingEpoch(Oracle):
    invariant, about = (
        "I22",
        (
            "clusters and DNS zones must not accept a change from a leader that has been "
            "replaced, or whose leadership had expired when it sent the change"
        ),
    )

    DELIVERY_MAX_S = 3.0
    """The slowest delivery in this simulation, to name servers: a change that was sent in time may arrive this many
    seconds later.
    """

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.highest: dict[tuple[str, str], int] = {}

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Applied):
            return
        part = str(event.change.application) if event.change is not None else ""
        key = (event.target, part)
        self.must(
            event.epoch >= self.highest.get(key, 0),
            event.at,
            f"{event.target} accepted a change from a former leader (epoch {event.epoch}), although it had "
            f"already accepted a change from a newer leader (epoch {self.highest.get(key, 0)})",
        )
        late = event.at - event.leased_until
        self.must(
            late < self.DELIVERY_MAX_S,
            event.at,
            f"change {event.intent} was applied too late: {late:.1f} s after the "
            "leadership of the controller that sent it had expired",
        )
        self.highest[key] = max(event.epoch, self.highest.get(key, 0))


class ReturnDeletesNothing(Oracle):
    invariant, about = (
        "I27",
        "an evacuated region keeps its workloads until a person drains it or fails back",
    )

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Applied) or event.kind != "scale":
            return
        run = self.runs.of_intent(event.intent)
        if run is not None and run.plan.run_kind in (RunKind.EVACUATION, RunKind.STEERING):
            # A person who moves a single writer asks for its stop in a source that answers.
            workloads = (
                workload for entry in self.world.full_policy.applications for workload in entry.workloads
            )
            writers = {str(workload.ref) for workload in workloads if workload.writers is Writers.SINGLE}
            is_asked = (
                not run.automatic and "single-writer" in run.plan.overrides and event.workload in writers
            )
            self.must(
                event.target not in run.plan.sources or is_asked,
                event.at,
                f"run {run.id} scales {event.workload} in cluster {event.target}, but must not "
                "change workloads in a cluster that it moves traffic away from",
            )


class DoubtWaits(Oracle):
    """Checks that automation waits for `failover resume` after the store was restored from a visibly outdated backup."""

    invariant, about = (
        "I28",
        (
            "automation must wait for an operator if the store was restored from a backup, and "
            "vantages, clusters or DNS zones show that the backup is out of date"
        ),
    )
    sees_reads = True

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.restored_at: float | None = None
        self.evidence_of_loss = False

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            told = max((head for head, _ in self.world.journal_heads.values()), default=0)
            known = max((int(line.epoch) for line in self.world.disk.journal), default=0)
            self.restored_at = event.at
            self.evidence_of_loss = told > len(self.world.disk.journal) or self._highest_fence() > known
        said = event.entry.entry if isinstance(event, trace.Journaled) else None
        if isinstance(said, PersonSaid) and said.verb == "resume":
            self.restored_at = None
        if self.restored_at is None or not self.evidence_of_loss:
            return
        if isinstance(event, trace.TargetRead):
            self.checked += 1  # a read shows that the controller works, and could have sent a change
        if isinstance(event, trace.Applied) and event.kind != "fence":
            run = self.runs.of_intent(event.intent)
            automatic = run is not None and run.automatic
            self.must(
                not automatic,
                event.at,
                f"the automatic change {event.intent} was applied after the journal was "
                "restored, before an operator resumed automation",
            )

    def _highest_fence(self) -> int:
        fences = [cluster.fence or 0 for cluster in self.world.clusters.values()]
        fences += [
            int(one.epoch) for zone in self.world.zones.values() for one in zone.current.fences.values()
        ]
        return max(fences)


class OneRecordAChange(Oracle):
    invariant, about = "I30", "every applied change has one record in the journal, whose hash chain is intact"

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.told: Counter[str] = Counter()
        self.landed: Counter[str] = Counter()

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.ControllerEvent) and event.what == "restored":
            entries = (line.entry for line in self.world.disk.journal)
            self.told &= Counter(one.intent.id for one in entries if isinstance(one, IntentRecorded))
        if isinstance(event, trace.Applied):
            self.landed[event.intent] += 1
            times = self.landed[event.intent]
            self.must(times == 1, event.at, f"{event.intent} changed {event.target} {times} times")
        if isinstance(event, trace.Journaled) and isinstance(event.entry.entry, IntentRecorded):
            name = event.entry.entry.intent.id
            self.told[name] += 1
            intent = event.entry.entry.intent
            self.must(self.told[name] == 1, event.at, f"{name} was journaled {self.told[name]} times")
            self.must(
                bool(intent.actor and intent.evidence and intent.rules),
                event.at,
                f"the journal entry for change {name} is incomplete: it must record who made the "
                "change, on what evidence, and which safety rules were checked",
            )
            if isinstance(intent.change, ScaleChange):
                self.must(
                    bool(intent.change.resource_version),
                    event.at,
                    f"the scale change {name} has no resourceVersion precondition",
                )

    def finish(self) -> None:
        lines = tuple(line_of(entry) for entry in self.world.disk.journal)
        fault = verify(lines, first_previous=genesis(self.world.disk.install_id))
        self.must(fault is None, self.world.mono, f"the journal's hash chain is broken: {fault}")


def _is_applied(change: RecordChange, found: RecordSet | None, ignored: set[str]) -> bool:
    """True if the record set reflects the change. For a steered DNS name, only the changed weights count: the owner may edit the
    others.
    """
    before, after = change.before, change.after
    if ignored and not after.steered and found is not None:
        return set(after.values) - ignored == set(found.values) - ignored
    if not after.steered or before is None or found is None:
        return after.same_data(found)
    switched = (one for one in after.values if before.weight_of(one) != after.weight_of(one))
    return all(found.weight_of(one) == after.weight_of(one) for one in switched if one not in ignored)


EXECUTION = (
    IntentBeforeEffect,
    CrashAnywhere,
    Preconditioned,
    UnknownIsNotFailed,
    NoJournalNoAction,
    UnfinishedIsNotFinished,
    OneActingEpoch,
    ReturnDeletesNothing,
    DoubtWaits,
    OneRecordAChange,
)
