"""Runs are joined into one answer only if they share a loss, and change everything once."""

from dataclasses import replace

from failover.lab.outage_runs import combined_report, group_by_outage, runs_to_report
from failover.model.ids import RunId
from failover.model.journal import Run
from failover.model.plan import RunKind
from failover.model.steps import ChangeRecordsStep, ScaleStep
from tests.execution.test_report import a_whole_run, folded

ENTRIES = a_whole_run()
WHOLE: Run = folded(ENTRIES)


def part(name: str, *kinds: type, run_kind: RunKind = RunKind.EVACUATION) -> Run:
    """The run with only these kinds of steps."""
    steps = tuple(step for step in WHOLE.plan.steps if isinstance(step, kinds))
    assert steps
    return replace(WHOLE, id=RunId(name), plan=replace(WHOLE.plan, steps=steps, run_kind=run_kind))


REPLICAS, NAMES = part("one", ScaleStep), part("two", ChangeRecordsStep)


def test_replicas_and_then_names_are_one_answer_with_one_report() -> None:
    assert group_by_outage([REPLICAS, NAMES]) == [(REPLICAS, NAMES)]
    entries = [replace(entry, run=name) for name in (REPLICAS.id, NAMES.id) for entry in ENTRIES]
    whole, told = combined_report((WHOLE,), ENTRIES), combined_report((REPLICAS, NAMES), entries)
    assert told.records == whole.records
    assert told.records.changed > 0
    assert told.phases.dns_effective_s == whole.phases.dns_effective_s is not None
    assert told.replicas.replaced == whole.replicas.replaced > 0


def test_a_thing_that_changes_twice_is_a_second_answer() -> None:
    again = replace(NAMES, id=RunId("three"))
    assert group_by_outage([REPLICAS, NAMES, again]) == [(REPLICAS, NAMES), (again,)]


def test_a_planned_run_and_another_loss_stand_alone() -> None:
    home = part("home", ChangeRecordsStep, run_kind=RunKind.FAILBACK)
    other = replace(NAMES, plan=replace(NAMES.plan, sources=()))
    assert group_by_outage([REPLICAS, home]) == [(REPLICAS,), (home,)]
    assert group_by_outage([REPLICAS, other]) == [(REPLICAS,), (other,)]
    assert runs_to_report([home, REPLICAS, NAMES]) == (REPLICAS, NAMES)
