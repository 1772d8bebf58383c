"""Builds a drill's final journal entry: whether the `rto` and `rpo` objectives were met, and how long each phase took."""

from collections.abc import Iterator, Sequence
from datetime import datetime

from failover.execution.drills.fold import DrillRecord
from failover.execution.drills.keep_alive import summarize_kept
from failover.execution.drills.team_steps import drilled_steps
from failover.execution.runs.displaced import landed
from failover.execution.runs.open_connections import waits_given_up
from failover.execution.runs.outcome import is_short_only_of_stops, outcome_of
from failover.model.drills import (
    DrillBegan,
    DrillEnded,
    DrillMethod,
    DrillOutcome,
    Lag,
    Recovery,
    Requests,
    Span,
)
from failover.model.journal import Run, StepState
from failover.model.kept_connections import KeptRequests
from failover.model.steps import ChangeRecordsStep, Phase
from failover.model.team_steps import StepPlace, TeamStep
from failover.model.text import join_abbreviated

LISTED_MAX = 3


def final_entry(
    record: DrillRecord,
    runs: Sequence[Run],
    requests: Requests,
    stranded: str,
    kept: KeptRequests | None,
    kept_excused: int = 0,
) -> DrillEnded:
    """Builds the journal entry that ends the drill.

    `stranded` says why the drill has not failed back, which fails the drill; it is empty after a failback. `kept` counts the
    requests on keep-alive connections. A failed one fails the drill, except the `kept_excused` of a database's switchover.
    """
    outcome, sentence = _outcome_and_summary(record, requests, kept, is_emptied=not _kept_running(runs[:1]))
    if outcome is DrillOutcome.PASSED and kept is not None and (kept.failed or 0) > kept_excused:
        outcome, sentence = DrillOutcome.FAILED, f"the drill broke open connections: {sentence}"
    if stranded:
        before = f"{sentence}; " * (outcome is not DrillOutcome.PASSED and not stranded.endswith(sentence))
        outcome, sentence = DrillOutcome.FAILED, before + stranded
    if kept is not None and (kept.failed or outcome is DrillOutcome.PASSED):
        sentence += f"; {summarize_kept(kept)}"
    if places := _kept_running(runs):
        sentence += f"; the replicas of {places} kept running for open connections"
    if runs[1:] and is_short_only_of_stops(runs[-1]):
        sentence += (
            f"; `{outcome_of(runs[-1].plan, runs[-1]).next_command}` stops those that the failback has left"
        )
    if record.not_tested:
        names = (untested.application for untested in record.not_tested)
        sentence += f"; not tested: {join_abbreviated(names, LISTED_MAX)}"
    sentence += not_proven_clause(record.began)
    return DrillEnded(
        id=record.id,
        outcome=outcome,
        sentence=sentence,
        home=not stranded,
        runs=tuple(run.id for run in runs),
        changes=sum(landed(run, step) for run in runs for step in run.steps),
        spans=tuple(_phase_spans(record, runs)),
        requests=requests,
        kept=kept,
        steps=tuple(drilled_steps(runs)),
    )


def _kept_running(runs: Sequence[Run]) -> str:
    """Names the applications and clusters whose replicas these runs did not stop, such as `shop in east`."""
    waits = (wait for run in runs for wait in waits_given_up(run))
    return join_abbreviated(
        dict.fromkeys(f"{wait.application} in {wait.watched_cluster}" for wait in waits), LISTED_MAX
    )


def not_proven_clause(began: DrillBegan) -> str:
    """Builds the clause of a drill's summary that names the applications whose recovery it could not prove, for example because
    they have no DNS name. Empty if there are none.
    """
    named, others = began.not_proven[:LISTED_MAX], [one.application for one in began.not_proven[LISTED_MAX:]]
    clauses = [
        f"; the recovery of application {one.application} is not proven: {one.reason}" for one in named
    ]
    return "".join(clauses) + (f"; also not proven: {join_abbreviated(others, LISTED_MAX)}" if others else "")


def _outcome_and_summary(
    record: DrillRecord, requests: Requests, kept: KeptRequests | None, *, is_emptied: bool
) -> tuple[DrillOutcome, str]:
    began = record.began
    if record.turned is not None:
        return record.turned.outcome, record.turned.reason
    assert record.measured is not None
    if faults := list(missed_objectives(record.measured.recoveries, began.lags)):
        return DrillOutcome.FAILED, "; ".join(
            faults[:LISTED_MAX]
        ) + f"; and {len(faults) - LISTED_MAX} more" * (len(faults) > LISTED_MAX)
    if began.drill.how is DrillMethod.APPLICATION:
        what = f"{join_abbreviated(began.moves)} moved away from {began.domain} and back"
    elif began.drill.how is DrillMethod.TRAFFIC:
        what = (
            f"the clients of {join_abbreviated(began.moves)} moved away from {began.domain} "
            f"and back, and no replicas were stopped in {began.domain}"
        )
    else:
        is_whole = is_emptied and not began.stays and not record.not_tested
        what = f"{began.domain} was {'emptied' if is_whole else 'drained'} and brought back"
    proven = [one.application for one in record.measured.recoveries]
    if began.not_proven and not requests.failed and not (proven and requests.asked):
        return DrillOutcome.PASSED, what
    if not requests.asked:
        return (
            DrillOutcome.PASSED,
            f"{what}; no requests were measured, because no application has a DNS name that vantages could send requests to",
        )
    failed = f"{requests.failed} of {requests.asked:,} requests" if requests.failed else "no request"
    if began.not_proven and not requests.failed:
        failed += f" for {join_abbreviated(proven, LISTED_MAX)}"
    if kept is not None and kept.failed:
        failed += " on new connections" if requests.failed else " on a new connection"
    return (
        DrillOutcome.PASSED,
        f"{what}, and {failed} failed{' except during a database switchover' * bool(requests.excused)}",
    )


def missed_objectives(recoveries: Sequence[Recovery], lags: Sequence[Lag]) -> Iterator[str]:
    """A message for each missed objective. An unknown measurement counts as missed."""
    for one in recoveries:
        if one.seconds is None:
            yield f"the recovery time of {one.application} is unknown: {one.note}"
        elif one.kept is False:
            predicted = f" plus {one.predicted_s:.0f} s of predicted detection time" * bool(one.predicted_s)
            took = "may have taken" if one.at_most else "took"
            yield (
                f"{one.application} {took} {one.seconds:.0f} s{predicted} to recover, but its "
                f"recovery time objective (`rto`) is {one.rto_s:g} s"
            )
    for lag in (one for one in lags if one.rpo_s is not None and not one.kept):
        behind = "unknown" if lag.seconds is None else f"{lag.seconds:.1f} s"
        yield f"{lag.subject} was {behind}, and its `rpo` is {lag.rpo_s:g} s"


def _phase_spans(record: DrillRecord, runs: Sequence[Run]) -> Iterator[Span]:
    """Yields the drill's phases, in seconds since its start. Each begins where the one before ended. A phase of the drain counts
    only if all its steps are done.
    """
    if not runs:
        return

    def second(at: datetime) -> float:
        return round((at - record.began_at).total_seconds(), 1)

    drain = runs[0]
    ends: dict[str, float] = {Phase.DECIDE: second(drain.opened_at)}
    unfinished = {one.phase for one in drain.plan.steps if drain.steps[one.id].state is not StepState.DONE}
    if is_short_only_of_stops(drain):  # the drill has meant to go on without those stops
        unfinished = set()
    ends |= {"unfinished": second(drain.closed_at)} if unfinished and drain.closed_at else {}
    for step in (one for one in drain.plan.steps if one.phase not in unfinished):
        waits_for_ttl = step.phase is Phase.DNS_EFFECTIVE and not isinstance(step, ChangeRecordsStep)
        phase: str = Phase.RELEASE if waits_for_ttl else step.phase
        if isinstance(step, TeamStep) and step.definition.at is not StepPlace.AFTER:
            phase = f"{step.definition.at}-steps"
        ends[phase] = max(ends.get(phase, 0.0), second(drain.steps[step.id].since))
    moved = [one.seconds for one in (record.measured.recoveries if record.measured else ()) if one.seconds]
    ends |= {"clients-moved": max(moved)} if moved else {}
    ends |= {"hold": second(runs[1].opened_at)} if len(runs) > 1 else {}
    ends |= {"failback": second(runs[-1].closed_at)} if len(runs) > 1 and runs[-1].closed_at else {}
    begin = 0.0
    for name, end in sorted(ends.items(), key=lambda one: one[1]):
        yield Span(phase=str(name), begin_s=begin, end_s=max(begin, end))
        begin = max(begin, end)
