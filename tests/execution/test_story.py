"""The output of a run names each change and each error once, without step ids."""

from dataclasses import replace

import pytest

from failover.cli.views.journal_text import JournalFormatter
from failover.cli.views.report import write_report
from failover.dashboard.pages import offline_report
from failover.dashboard.run_view import run_view
from failover.execution.runs.fold import fold
from failover.execution.runs.outcome import outcome_of
from failover.execution.runs.step_machine import describe_failed_steps
from failover.execution.runs.story import RunStory
from failover.model.changes import EffectResult
from failover.model.codec import to_plain
from failover.model.ids import ApplicationName
from failover.model.journal import EffectRecorded, Entry, RunClosed, RunState, StepFailed
from failover.model.reasons import Refusal
from failover.model.steps import Phase
from tests.execution.test_report_of_a_run import OPENED, READY, RECORDS, SCALES, events, intended
from tests.execution.worlds import journal

ERROR = "the quota is used up"


def told(entries: list[Entry]) -> list[str]:
    (change,) = RECORDS.changes
    assert change.before
    story = RunStory(dict.fromkeys(set(change.before.values) - set(change.after.values), "north-1"))
    return [line for one in journal(entries) for line in story.tell(one)]


def rejected() -> list[Entry]:
    found: list[Entry] = [OPENED]
    for step in SCALES:
        intent = intended(step, found)
        result = EffectRecorded(
            intent=intent.intent.id, step=step.id, result=EffectResult.REJECTED, detail=ERROR
        )
        found += [
            intent,
            result,
            StepFailed(step=step.id, refusal=Refusal(code="target-rejects", sentence=ERROR)),
        ]
    needed = Refusal(code="needed-step-failed", sentence=f"an earlier step failed: {ERROR}")
    found += [StepFailed(step=one.id, refusal=needed) for one in (READY, RECORDS)]
    (run,) = fold(journal(found)).values()
    return [*found, RunClosed(state=RunState.FAILED, sentence="; ".join(describe_failed_steps(run)))]


def test_an_evacuation_is_told_by_application_and_cluster() -> None:
    assert told(events()) == [
        "automation starts the evacuation of north",
        "shop: 6 replicas added in south-1, west-1",
        "shop.example.test stops sending clients to north-1; 1 of 2 name servers agree",
        "the evacuation of north ends: all steps done and read back",
    ]


def test_only_the_replicas_that_a_run_added_are_told() -> None:
    unchanged = [
        replace(one, result=EffectResult.UNCHANGED) if isinstance(one, EffectRecorded) else one
        for one in events()
    ]
    assert "added" not in " ".join(told(unchanged))
    stopped = told([*events()[:4], RunClosed(state=RunState.ABORTED, sentence="")])
    assert stopped[1:] == ["shop: 3 replicas added in south-1", "the evacuation of north has stopped"]


def test_shed_replicas_are_told_as_those_of_their_owner() -> None:
    shed = replace(SCALES[0], phase=Phase.SHED, owner=ApplicationName("thumbnails"), before=4, after=1)
    steps = tuple(shed if step.id == shed.id else step for step in OPENED.plan.steps)
    lines = told([replace(OPENED, plan=replace(OPENED.plan, steps=steps)), *events()[1:]])
    assert lines[1:3] == ["thumbnails: 3 replicas removed in south-1", "shop: 3 replicas added in west-1"]


def test_an_error_of_several_steps_is_shown_once(capsys: pytest.CaptureFixture[str]) -> None:
    entries, formatter = journal(rejected()), JournalFormatter(lambda run: [])
    (run,) = fold(entries).values()
    view = run_view(run, entries)
    write_report(to_plain(view.report))
    for text in (
        "\n".join(told(rejected())),
        "\n".join(formatter.progress(to_plain(one)) for one in entries),
        capsys.readouterr().out,
        offline_report(view),
        run.sentence,
        view.row["missing"],
    ):
        assert text.count(ERROR) == 1, text
        assert not any(step in text for step in run.steps)


def test_the_remedy_for_a_refused_dns_change_names_the_zone() -> None:
    failed = StepFailed(step=RECORDS.id, refusal=Refusal(code="target-rejects", sentence="REFUSED"))
    (run,) = fold(journal([*events()[:-4], failed, RunClosed(state=RunState.PARTIAL, sentence="")])).values()
    assert outcome_of(run.plan, run).remedy == f"make zone {RECORDS.zone} accept changes"
