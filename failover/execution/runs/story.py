"""Tells what runs did in few words, for the lab's timeline and for reports. `failover audit show` has every entry."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from failover.execution.runs.step_decisions import PAST_TENSE, is_reopening
from failover.model.changes import EffectResult, RecordsChange
from failover.model.database_steps import DatabaseStep, RestartStep
from failover.model.ids import StepId
from failover.model.journal import (
    AUTOMATION,
    AbortRequested,
    EffectRecorded,
    IntentRecorded,
    JournalEntry,
    RunApproved,
    RunClosed,
    RunHalted,
    RunNarrowed,
    RunOpened,
    RunResumed,
    RunState,
    RunWidened,
    StepDecided,
    StepDone,
    StepFailed,
)
from failover.model.plan import Plan, RunKind
from failover.model.records import PROXIED, RecordChange, Verification
from failover.model.step_names import step_name, step_name_by_id
from failover.model.steps import ChangeRecordsStep, ScaleField, ScaleStep, WaitReadyStep
from failover.model.team_steps import TeamStep
from failover.model.text import ToldErrors, counted, join_abbreviated, run_kind_text

RUN_NAMES = {
    RunKind.PREPARATION: "pre-scaling for {}",
    RunKind.ADDRESS_SUSPENSION: "the suspension of {} from DNS",
    RunKind.ADDRESS_RESTORE: "the return of {} to DNS",
    RunKind.STEERING: "steering clients away from {}",
    RunKind.FAILBACK: "the failback to {}",
}


def run_name(plan: Plan) -> str:
    """A run's name for use in a sentence: `the evacuation of north`."""
    subject = plan.subject if plan.run_kind.about_applications else plan.domain.name
    if plan.rise_text:
        return f"the {plan.rise_text} of the replicas in {subject}"
    if plan.run_kind is RunKind.PREPARATION and not plan.sources:
        return f"the {'start' if plan.prepares else 'stop'} of the standby in {subject}"
    return RUN_NAMES.get(plan.run_kind, f"the {run_kind_text(plan.run_kind)} of {{}}").format(subject)


@dataclass(slots=True)
class _RunSoFar:
    """`records`: the DNS changes as they were sent, which a suspension may have made smaller than planned."""

    plan: Plan
    scales: Mapping[tuple[str, str], list[ScaleStep]]
    applied: set[StepId] = field(default_factory=set)
    ended: set[StepId] = field(default_factory=set)
    records: dict[StepId, tuple[RecordChange, ...]] = field(default_factory=dict)


class RunStory:
    """Turns journal entries, in order, into sentences. `cluster_at`: the clusters' names by their addresses.

    `explained`: errors that the reader sees elsewhere.
    """

    def __init__(self, cluster_at: Mapping[str, str], explained: Collection[str] = ()) -> None:
        self._cluster_at, self._explained = cluster_at, explained
        self._runs: dict[str, _RunSoFar] = {}
        self._ready: dict[str, str] = {}
        self._errors = ToldErrors()

    def tell(self, entry: JournalEntry) -> list[str]:
        """The news in this entry. There are none in bookkeeping, in a change that changed nothing, or in a repeated error."""
        if isinstance(entry.entry, RunOpened):
            self._runs[entry.run] = _RunSoFar(entry.entry.plan, _scale_groups(entry.entry.plan))
        if (run := self._runs.get(entry.run)) is None:
            return []
        told = team_step_event(run.plan, entry.entry) or _run_event(run.plan, entry.entry)
        return list(filter(None, [told, *self._step_event(run, entry.entry)]))

    def _step_event(self, run: _RunSoFar, event: object) -> list[str]:
        match event:
            case RunWidened():
                run.plan, run.scales = event.plan, _scale_groups(event.plan)
            case IntentRecorded() if isinstance(event.intent.change, RecordsChange):
                run.records[event.intent.step] = event.intent.change.change.changes
            case EffectRecorded() if event.result is EffectResult.APPLIED:
                run.applied.add(event.step)
                if isinstance(step := run.plan.by_id.get(event.step), ScaleStep):
                    self._ready.pop(step.application, None)
            case EffectRecorded() if not event.result.landed and event.result is not EffectResult.CONFLICT:
                verb = "was not confirmed" if event.result is EffectResult.UNKNOWN else "was not accepted"
                return [self._error(run, event.step, verb, event.detail)]
            case StepFailed() if event.refusal.code != "needed-step-failed":
                if isinstance(step := run.plan.by_id.get(event.step), TeamStep):  # each attempt is news
                    return [f"{step_name(step)} failed: {event.refusal.sentence}"]
                return [self._error(run, event.step, "failed", event.refusal.sentence)]
            case StepDone():
                run.ended.add(event.step)
                return [self._step_done(run, event)]
            case RunClosed():
                untold = [_replica_changes(run, group) for group in run.scales.values()]
                return [*untold, _run_end(run.plan, event)]
        return []

    def _error(self, run: _RunSoFar, step: StepId, verb: str, error: str) -> str:
        name = step_name_by_id(run.plan, step)
        news = self._errors.news(name, "" if error in self._explained else error)
        return "" if news is None else f"{name} {verb}{news}"

    def _step_done(self, run: _RunSoFar, event: StepDone) -> str:
        match step := run.plan.by_id.get(event.step):
            case ScaleStep():
                group = run.scales[_scaled_application(step), step.phase]
                return (
                    _replica_changes(run, group)
                    if all(one.id in run.ended for one in reversed(group))
                    else ""
                )
            case WaitReadyStep() if step.share == 100 and event.note:
                told, self._ready[step.application] = self._ready.get(step.application), event.note
                news = told != event.note or step.rollout
                return f"replicas of {step.application}: {event.note}" if news else ""
            case ChangeRecordsStep():
                changes = list(filter(None, map(self._record_change, run.records.get(step.id, ()))))
                return f"{join_abbreviated(changes, 2)}{_verified(event.verification)}" if changes else ""
            case DatabaseStep():
                done = "is done" if step.id in run.applied else "is already in effect"
                loss = ", accepting the loss of the old writer's last writes" if step.deposes else ""
                return f"{step_name(step)} {done}{loss}"
            case RestartStep():
                return f"{step_name(step)} is done"
        return ""

    def _record_change(self, change: RecordChange) -> str:
        name, before, after = change.after.name.rstrip("."), change.before, change.after
        old, new = set(before.answered if before else ()), set(after.answered)
        moves = [
            f"{verb} {self._clusters(values)}"
            for verb, values in (("stops sending clients to", old - new), ("sends clients to", new - old))
            if values
        ]
        if not moves and before and before.weights != after.weights:
            weights = zip(after.values, after.weights, strict=False)
            moves = ["has the weights " + ", ".join(f"{w:g} for {self._clusters([at])}" for at, w in weights)]
        return f"{name} {' and '.join(moves)}" if moves else ""

    def _clusters(self, addresses: Iterable[str]) -> str:
        return join_abbreviated(sorted({self._cluster_at.get(one, one) for one in addresses}), 3)


def _scaled_application(step: ScaleStep) -> str:
    """Whose replicas change. Shed ones belong to another application than the step."""
    return step.owner or step.application


def _scale_groups(plan: Plan) -> dict[tuple[str, str], list[ScaleStep]]:
    """The scale steps, by application and phase."""
    groups: dict[tuple[str, str], list[ScaleStep]] = {}
    for one in plan.steps:
        if isinstance(one, ScaleStep):
            groups.setdefault((_scaled_application(one), one.phase), []).append(one)
    return groups


def _replica_changes(run: _RunSoFar, group: list[ScaleStep]) -> str:
    """One sentence for the applied steps of a group, which then count as told."""
    made = [one for one in group if one.id in run.applied]
    run.applied -= {one.id for one in made}
    parts = []
    for scaled in ScaleField:
        noun = "replica" if scaled is ScaleField.REPLICAS else "minimum replica"
        for sign, verb in ((1, "added"), (-1, "removed")):
            if some := [one for one in made if one.field is scaled and sign * (one.after - one.before) > 0]:
                count = counted(sum(abs(one.after - one.before) for one in some), noun)
                parts.append(
                    f"{count} {verb} in {join_abbreviated(sorted({one.cluster for one in some}), 3)}"
                )
    return f"{_scaled_application(made[0])}: {'; '.join(parts)}" if parts else ""


def _verified(verification: Verification | None) -> str:
    if verification is None:
        return ""
    servers = [one for one in verification.servers if one.server != PROXIED] or verification.servers
    if len(servers) == 1 and servers[0].server.endswith(" API"):
        return f", says the {servers[0].server}"
    return f"; {sum(one.matches for one in servers)} of {len(servers)} name servers agree"


def team_step_event(plan: Plan, event: object) -> str:
    """The sentence for an entry about an application's own step, or about a run that one has split. Else ""."""
    match event:
        case RunOpened() if event.carried is not None:
            names = join_abbreviated(part.application for part in plan.applications)
            return f"{run_name(plan)} goes on for {names} in a run of its own, {event.carried.id}"
        case RunNarrowed():
            return f"the applications that wait for a person leave this run for run {event.rest}"
        case StepDecided() if is_reopening(event):
            return f"{step_name_by_id(plan, event.step)} begins anew: {event.reason}"
        case StepDecided():
            name = step_name_by_id(plan, event.step)
            return f"{name} is {PAST_TENSE[event.decision]} by {event.actor}: {event.reason}"
        case IntentRecorded() if isinstance(step := plan.by_id.get(event.intent.step), TeamStep):
            return f"{step_name(step)} starts"
        case StepDone() if event.team_result is not None:
            return f"{step_name_by_id(plan, event.step)}: {event.note}"
    return ""


def _run_event(plan: Plan, event: object) -> str:
    match event:
        case RunOpened():
            verb = "starts" if event.approved else "asks for approval of"
            overrides = f", overriding {', '.join(plan.overrides)}" if plan.overrides else ""
            said, reason = f"{event.actor} {verb} {run_name(plan)}{overrides}", event.reason
            if event.actor == AUTOMATION and plan.run_kind.about_addresses:
                orders = (one.order for part in plan.applications for one in part.addresses)
                reason = join_abbreviated(dict.fromkeys(one.sentence or one.reason for one in orders), 2)
        case RunApproved():
            said, reason = f"{event.actor} approves {run_name(plan)}", event.reason
        case RunWidened():
            said, reason = f"{run_name(plan)} is extended", event.reason
        case RunHalted():
            said, reason = f"{run_name(plan)} is halted", event.refusal.sentence
        case RunResumed():
            said, reason = f"{event.actor} resumes {run_name(plan)}", ""
        case AbortRequested() if plan.run_kind is not RunKind.PREPARATION:
            said, reason = f"{event.actor} aborts {run_name(plan)}", event.reason
        case _:
            return ""
    return f"{said}: {reason}" if reason else said


def _run_end(plan: Plan, event: RunClosed) -> str:
    """Errors and the reason for an abort were told when they happened."""
    if event.state is RunState.DONE:
        return f"{run_name(plan)} ends: {event.sentence}"
    words = {RunState.PARTIAL: "ends incomplete", RunState.FAILED: "fails", RunState.ABORTED: "has stopped"}
    return f"{run_name(plan)} {words.get(event.state, f'is {event.state}')}"
