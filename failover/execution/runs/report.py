"""The report of a run, from the journal alone: seconds by phase, replicas, record sets, timeline."""

from collections.abc import Mapping, Sequence
from dataclasses import field
from datetime import datetime

from failover.execution.journal.volume_records import downtime_s, volume_moves, volume_records
from failover.execution.runs.early_removals import EarlyRemoval, early_removals
from failover.execution.runs.invariants import violations
from failover.execution.runs.outcome import changes_made, outcome_of, steps_by_error
from failover.execution.runs.step_rows import step_rows
from failover.execution.runs.story import RunStory, team_step_event
from failover.model.changes import EffectResult
from failover.model.ids import RunId, StepId
from failover.model.journal import (
    AUTOMATION,
    AbortRequested,
    EffectRecorded,
    JournalEntry,
    ResolversAsked,
    Run,
    RunApproved,
    RunClosed,
    RunHalted,
    RunOpened,
    RunResumed,
    RunState,
    RunWidened,
    StepDone,
    StepFailed,
    StepState,
)
from failover.model.plan import ApplicationPlan, RunKind
from failover.model.reasons import OPEN_CONNECTIONS
from failover.model.records import PROXIED, ServerAnswer
from failover.model.step_names import step_name_by_id
from failover.model.step_rows import StepRow
from failover.model.steps import ChangeRecordsStep, Phase, ScaleStep, WaitReadyStep
from failover.model.text import join_abbreviated, short_duration
from failover.model.values import value_type
from failover.model.volume_backups import VolumeBackup
from failover.model.volumes import VolumeMove


@value_type
class PhaseTimes:
    """Seconds by phase; None if a phase was not reached or is not part of the run.

    `detect_s`: from the first failure to the verdict. `decide_s`: from there to the opening of the run. The others count from
    the opening: until a person approves, the replacements are ready, the last record change is acknowledged, and every answering
    server serves it. If a suspension had already made a record change, its times count, and one before the opening counts as 0.
    """

    detect_s: float | None = None
    decide_s: float | None = None
    approval_s: float | None = None
    capacity_s: float | None = None
    dns_change_s: float | None = None
    dns_effective_s: float | None = None


@value_type
class ReplicaTotals:
    """Replica counts: `lost` in the source clusters, `replaced` by scale-ups elsewhere, and `ready` there (0 until all are ready)."""

    lost: int = 0
    replaced: int = 0
    ready: int = 0


@value_type
class RecordCounts:
    """Record sets `changed` by an acknowledged change, and `verified` at every authoritative server that answered."""

    changed: int = 0
    verified: int = 0


@value_type
class RestoredVolumes:
    """The result of a run's move of one workload with `volumes: restored`.

    `backup`: the one that it has started with; None if it has not. `downtime_s`: None unless the run has stopped it.
    `lost_s`: the seconds of lost writes, from the backup's recovery point. It is an upper bound, and 0 after a last
    backup.
    """

    workload: str
    target: str
    backup: VolumeBackup | None
    downtime_s: float | None
    lost_s: float | None
    sentence: str


@value_type
class RunReport:
    """Everything that a manager or an auditor asks about one run.

    `left_out`: applications that a guard refused, with the reason. `failed`: failed steps, with the reason. `overrides`:
    guards that a person overrode. `violations`: invariants that were broken. `resolvers`: the answers of the policy's
    resolvers after the old TTL. `state` is about the steps; `outcome` also counts what is `missing` beyond them.
    """

    run: str
    run_kind: str
    domain: str
    state: str
    outcome: str
    missing: tuple[str, ...]
    next_command: str
    sentence: str
    actor: str
    reason: str
    plan: str
    generation: str
    epoch: int
    failed_at: datetime | None
    verdict_at: datetime | None
    opened_at: datetime
    closed_at: datetime | None
    verdict: str
    phases: PhaseTimes
    replicas: ReplicaTotals
    records: RecordCounts
    evidence: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()
    failed: tuple[str, ...] = ()
    failures: tuple[str, ...] = ()
    """As `failed`, for people: each step has its name instead of its id."""
    silent_servers: tuple[str, ...] = ()
    overrides: tuple[str, ...] = ()
    attempts: int = 0
    widened: tuple[str, ...] = ()
    violations: tuple[str, ...] = ()
    resolvers: tuple[str, ...] = ()
    suspensions: tuple[str, ...] = ()
    """The runs that had already taken the failed clusters out of DNS."""
    suspended_before_s: float | None = None
    """How long before the opening they had made every DNS change; None if they had not."""
    not_asked: tuple[str, ...] = ()
    """Applications that are left out without being `missing`, such as those that automation leaves to a person."""
    progress: str = ""
    """`sentence` without the errors, which are in `missing`."""
    steps: tuple[StepRow, ...] = ()
    """The applications' own steps."""
    volumes: tuple[RestoredVolumes, ...] = ()
    rise: str = ""
    """The word for a run that adds or removes the replicas of a rise. `rise_counts` then says what it has changed."""
    rise_counts: tuple[str, ...] = ()
    timeline: tuple[tuple[datetime, str], ...] = field(default=())
    story: tuple[tuple[datetime, str], ...] = ()
    """The short form of `timeline`, without the errors that are in `missing`."""


def report(run: Run, entries: Sequence[JournalEntry], others: Sequence[JournalEntry] = ()) -> RunReport:
    """The report of a run. `entries` are its own journal entries, in order, and `others` those of earlier suspensions."""
    early = early_removals(run, _acknowledged_times(set(run.steps), entries), others) if others else {}
    suspended_at = {one.run: one.accepted_at for some in early.values() for one in some}
    outcome = outcome_of(run.plan, run)
    failed = {step: item.refusal for step, item in run.steps.items() if item.state is StepState.FAILED}
    return RunReport(
        run=run.id,
        run_kind=run.plan.run_kind.value,
        rise=run.plan.rise_text,
        rise_counts=tuple(
            f"{step.workload} in {step.cluster} from {step.before} to {step.after}"
            for step in run.plan.scales
            if run.plan.rise_text and run.steps[step.id].may_have_applied
        ),
        domain=run.plan.subject,
        state=run.state.value,
        outcome=outcome.state.value,
        missing=outcome.sentences,
        next_command=outcome.next_command,
        sentence=run.sentence,
        actor=run.actor,
        reason=run.reason,
        plan=run.plan.short_hash,
        generation=run.plan.policy_generation,
        epoch=int(run.epoch),
        failed_at=run.failed_at,
        verdict_at=run.verdict_at,
        opened_at=run.opened_at,
        closed_at=run.closed_at,
        verdict=_verdict(run),
        phases=_phases(run, entries, early),
        replicas=_replicas(run),
        records=_records(run),
        evidence=run.citations,
        left_out=tuple(
            f"{part.application}: {part.left_out}" for part in run.plan.applications if part.left_out
        ),
        failed=tuple(f"{step}: {refusal}" for step, refusal in failed.items()),
        failures=tuple(f"{step_name_by_id(run.plan, step)}: {refusal}" for step, refusal in failed.items()),
        silent_servers=_silent_servers(run),
        overrides=run.plan.overrides,
        attempts=sum(progress.attempts for progress in run.steps.values()),
        widened=run.widened,
        violations=violations(entries),
        resolvers=_resolver_lines(run),
        suspensions=tuple(suspended_at),
        suspended_before_s=_suspended_before_s(run, early),
        not_asked=tuple(
            f"{part.application} is left out: {part.left_out.sentence}"
            for part in run.plan.applications
            if part.left_out and all(one.application != part.application for one in outcome.missing)
        ),
        progress=changes_made(run),
        steps=tuple(step_rows(run)),
        volumes=tuple(_restored_volumes(run, part, move) for part, move in volume_moves(run)),
        story=_story(run, entries, suspended_at, outcome.state if run.state is RunState.DONE else run.state),
        timeline=_timeline(run, entries, suspended_at),
    )


def _restored_volumes(run: Run, part: ApplicationPlan, move: VolumeMove) -> RestoredVolumes:
    record = volume_records([run]).get(move.workload)
    has_moved = record is not None and record.holder == move.target
    backup = record.restored if record and has_moved else None
    downtime, lost_s = downtime_s(run, part, move), None
    if not has_moved:
        sentence = (
            f"{move.workload} has not started in {move.target}; its current data is still in {move.source}"
        )
    elif backup is None:
        sentence = f"{move.workload} started in {move.target} without a restore"
    elif move.backup is None:
        lost_s, sentence = 0.0, f"{move.workload} started in {move.target} with {backup}; no write was lost"
    else:
        # A source that was only cut off may have taken writes until the person stopped it, before the command.
        until = record.since if record and record.since and downtime else run.opened_at
        lost_s = _seconds_between(backup.recovery_point, until)
        sentence = (
            f"{move.workload} started in {move.target} with {backup}; any writes from then until "
            f"{until:%H:%M:%S}Z are lost (at most {short_duration(lost_s)})"
        )
        if run.failed_at is not None:
            sentence += f"; {move.source} had failed since {run.failed_at:%H:%M:%S}Z"
    return RestoredVolumes(
        workload=str(move.workload),
        target=move.target,
        backup=backup,
        downtime_s=downtime,
        lost_s=lost_s,
        sentence=sentence + (f"; downtime {short_duration(downtime)}" if downtime else ""),
    )


def _verdict(run: Run) -> str:
    """The verdicts of the source clusters. If these serve, automation has acted on the applications' own verdicts."""
    plan = run.plan
    kinds = {cluster: kind for cluster, kind in plan.verdicts if cluster in plan.sources}
    said = ", ".join(f"{cluster} {kind}" for cluster, kind in kinds.items())
    own = plan.own_failure or (not plan.intermittent and all(kind.serves for kind in kinds.values()))
    if not (said and own and run.actor == AUTOMATION and plan.run_kind is RunKind.STEERING):
        return said
    return f"{said}, but {join_abbreviated(part.application for part in plan.applications)} failed there"


def _suspended_before_s(run: Run, early: Mapping[StepId, list[EarlyRemoval]]) -> float | None:
    records = {step.id for step in run.plan.steps if isinstance(step, ChangeRecordsStep)}
    accepted = {step: max(one.accepted_at for one in removals) for step, removals in early.items()}
    return _seconds_between(_latest_if_complete(records, accepted), run.opened_at) or None


def _phases(
    run: Run, entries: Sequence[JournalEntry], early: Mapping[StepId, list[EarlyRemoval]]
) -> PhaseTimes:
    records = {step.id for step in run.plan.steps if isinstance(step, ChangeRecordsStep)}
    acknowledged = _acknowledged_times(records, entries)
    served = {step: run.steps[step].since for step in records if run.steps[step].state is StepState.DONE}
    if any(isinstance(entry.entry, RunOpened) and entry.entry.carried for entry in entries[:1]):
        # The run that it was split from has the earlier entries. A change that is served was accepted by then.
        acknowledged = served | acknowledged
    for step, removals in early.items():
        acknowledged[step] = max(one.accepted_at for one in removals)
        if all(one.served_at for one in removals):
            served[step] = max(one.served_at for one in removals if one.served_at)
    approved_at = next((one.at for one in entries if isinstance(one.entry, RunApproved)), None)
    return PhaseTimes(
        detect_s=_seconds_between(run.failed_at, run.verdict_at),
        decide_s=_seconds_between(run.verdict_at, run.opened_at),
        approval_s=_seconds_between(run.opened_at, approved_at),
        capacity_s=_seconds_between(run.opened_at, _capacity_at(run)),
        dns_change_s=_seconds_between(run.opened_at, _latest_if_complete(records, acknowledged)),
        dns_effective_s=_seconds_between(run.opened_at, _latest_if_complete(records, served)),
    )


def _capacity_at(run: Run) -> datetime | None:
    """The time when the last step of the capacity phase was done, if all are."""
    steps = [step.id for step in run.plan.steps if step.phase is Phase.CAPACITY]
    done = {step: run.steps[step].since for step in steps if run.steps[step].state is StepState.DONE}
    return _latest_if_complete(set(steps), done)


def _acknowledged_times(records: set[StepId], entries: Sequence[JournalEntry]) -> dict[StepId, datetime]:
    """The time when each record change was acknowledged."""
    return {
        entry.entry.step: entry.at
        for entry in entries
        if isinstance(entry.entry, EffectRecorded)
        and entry.entry.result.landed
        and entry.entry.step in records
    }


def _latest_if_complete(wanted: set[StepId], times: dict[StepId, datetime]) -> datetime | None:
    """The latest time, if every wanted step has one."""
    return max(times.values()) if wanted and wanted <= set(times) else None


def _seconds_between(start: datetime | None, end: datetime | None) -> float | None:
    return None if start is None or end is None else max(0.0, round((end - start).total_seconds(), 3))


def _replicas(run: Run) -> ReplicaTotals:
    included = [part for part in run.plan.applications if part.left_out is None]
    added = ready = 0
    for step in run.plan.steps:
        if isinstance(step, ScaleStep) and step.phase is Phase.CAPACITY and step.after > step.before:
            landed = run.steps[step.id].state in (StepState.EFFECTED, StepState.DONE)
            added += (step.after - step.before) if landed else 0
    waits = [
        step for step in run.plan.steps if isinstance(step, WaitReadyStep) and step.phase is Phase.CAPACITY
    ]
    done = {
        step.application for step in waits if run.steps[step.id].state is StepState.DONE and step.share == 100
    }
    for step in run.plan.steps:
        if isinstance(step, ScaleStep) and step.phase is Phase.CAPACITY and step.application in done:
            ready += max(0, step.after - step.before)
    return ReplicaTotals(lost=sum(part.lost for part in included), replaced=added, ready=ready)


def _records(run: Run) -> RecordCounts:
    changed = verified = 0
    for step in run.plan.steps:
        if isinstance(step, ChangeRecordsStep):
            state = run.steps[step.id].state
            changed += len(step.changes) if state in (StepState.EFFECTED, StepState.DONE) else 0
            verified += len(step.changes) if state is StepState.DONE else 0
    return RecordCounts(changed=changed, verified=verified)


def _silent_servers(run: Run) -> tuple[str, ...]:
    found = {
        server
        for item in run.steps.values()
        if item.verification is not None
        for server in item.verification.silent
    }
    return tuple(sorted(found))


def _resolver_lines(run: Run) -> tuple[str, ...]:
    found = [
        f"zone {step.zone}: {item.server}: {_describe_answer(item)}"
        for step in run.plan.steps
        if isinstance(step, ChangeRecordsStep)
        for item in run.steps[step.id].resolvers
    ]
    return tuple(dict.fromkeys(found))


def _describe_answer(answer: ServerAnswer) -> str:
    return "returns the new records" if answer.matches else answer.detail or "does not answer"


def _prelude(run: Run, suspended_at: Mapping[RunId, datetime]) -> list[tuple[datetime, str]]:
    lines = [(at, f"addresses suspended from DNS by run {name}") for name, at in suspended_at.items()]
    if run.failed_at is not None:
        lines.append((run.failed_at, "first failure seen"))
    if run.verdict_at is not None:
        lines.append((run.verdict_at, "enough evidence" if run.plan.addresses else "verdict confirmed"))
    return lines


def _story(
    run: Run, entries: Sequence[JournalEntry], suspended_at: Mapping[RunId, datetime], outcome: RunState
) -> tuple[tuple[datetime, str], ...]:
    story = RunStory({}, explained=steps_by_error(run) if outcome is not RunState.ABORTED else ())
    lines = _prelude(run, suspended_at)
    for entry in entries:
        told = story.tell(entry)
        if isinstance(entry.entry, RunClosed):
            told[-1:] = [f"closed as {outcome}"]
        lines += ((entry.at, one) for one in told)
    return tuple(sorted(lines, key=lambda line: line[0]))


def _timeline(
    run: Run, entries: Sequence[JournalEntry], suspended_at: Mapping[RunId, datetime]
) -> tuple[tuple[datetime, str], ...]:
    """Every phase, DNS change and failed attempt, one sentence each. Scale steps are counted by phase, not listed."""
    lines = _prelude(run, suspended_at)
    changing = [step.id for step in run.plan.steps if isinstance(step, ScaleStep | ChangeRecordsStep)]
    done = sum(1 for step in changing if run.steps[step].state is StepState.DONE)
    for entry in entries:
        sentence = _describe_event(run, entry.entry)
        if sentence:
            lines.append((entry.at, sentence))
    lines += [(item.at, f"phase {item.phase} reached") for item in run.phases]
    if done:
        lines.append((entries[-1].at, f"{done} of {len(changing)} changes done"))
    return tuple(sorted(lines, key=lambda line: line[0]))


def _describe_event(run: Run, event: object) -> str:
    """The sentence of one event, or "" for events that only the controller needs."""
    if sentence := team_step_event(run.plan, event):
        return sentence
    match event:
        case RunOpened():
            waits = "" if event.approved else ", waits for approval"
            return f"{event.plan.title} opened by {event.actor}{waits}"
        case RunApproved():
            return f"approved by {event.actor}: {event.reason}".rstrip(": ")
        case RunWidened():
            return f"plan extended: {event.reason}"
        case RunHalted():
            return f"halted: {event.refusal.sentence}"
        case RunResumed():
            return f"resumed by {event.actor}"
        case AbortRequested():
            return f"abort requested by {event.actor}: {event.reason}".rstrip(": ")
        case StepFailed():
            if event.refusal.code == OPEN_CONNECTIONS:
                return event.refusal.sentence
            return f"{step_name_by_id(run.plan, event.step)} failed: {event.refusal.sentence}"
        case RunClosed():
            state = outcome_of(run.plan, run).state if event.state is RunState.DONE else event.state
            return f"closed as {state}: {event.sentence}"
        case StepDone() if event.verification is not None:
            answered = sum(server.answered for server in event.verification.servers)
            lags = [server.lag_s for server in event.verification.servers if server.lag_s is not None]
            last = f", the slowest of them {max(lags):.1f} s after the change" if lags else ""
            if len(servers := event.verification.servers) == 1 and servers[0].server.endswith(" API"):
                return f"the change to {_step_label(run, event.step)} was verified only through the {servers[0].server}"
            if any(server.server == PROXIED for server in event.verification.servers):
                last += "; proxied DNS names were verified only through Cloudflare's API"
            return (
                f"the change to {_step_label(run, event.step)} is served by {answered} of "
                f"{len(event.verification.servers)} name servers{last}"
            )
        case ResolversAsked():
            giving = sum(answer.matches for answer in event.answers)
            return f"{_step_label(run, event.step)}: {giving} of {len(event.answers)} resolvers return the new records"
        case EffectRecorded() if event.result in (
            EffectResult.UNKNOWN,
            EffectResult.FENCED,
            EffectResult.REJECTED,
        ):
            return f"{step_name_by_id(run.plan, event.step)}: {event.result}: {event.detail}"
        case _:
            return ""


def _step_label(run: Run, step_id: StepId) -> str:
    step = next((item for item in run.plan.steps if item.id == step_id), None)
    if isinstance(step, ChangeRecordsStep):
        return ", ".join(change.after.label for change in step.changes)
    return step_name_by_id(run.plan, step_id)
