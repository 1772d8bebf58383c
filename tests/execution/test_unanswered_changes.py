"""A leader sends a change and dies, and its successor gives up on reading it back. The change may still have been applied."""

import pytest

from failover.execution.runs.baseline_records import fold_baselines
from failover.execution.runs.external_changes import ScaleChanges, find_overwritten_scales
from failover.model.changes import EffectResult
from failover.model.ids import IntentId
from failover.model.inventory import ClusterInventory, WorkloadState
from failover.model.journal import EffectRecorded, Run, RunClosed, RunState, StepDone, StepFailed
from failover.model.reasons import Refusal
from failover.model.steps import ScaleField
from failover.model.values import replace
from tests.execution.test_step_gate import PLAN, SOUTH_SCALE, intended, run_with
from tests.execution.worlds import NOW


def abandoned_run(code: str = "outcome-unknown") -> Run:
    """A run whose only request, a scale-up in the south, has no recorded result."""
    unknown = Refusal(code=code, sentence="the cluster could not be read")
    return run_with(
        (1, intended(SOUTH_SCALE)),
        (20, StepFailed(step=SOUTH_SCALE.id, refusal=unknown)),
        (20, RunClosed(state=RunState.ABORTED, sentence="gave way")),
    )


@pytest.mark.parametrize("code", ["outcome-unknown", "target-missing"])
def test_the_baseline_remembers_the_count_that_was_sent(code: str) -> None:
    run = abandoned_run(code)
    assert run.steps[SOUTH_SCALE.id].may_have_applied
    record = fold_baselines([run], {})[SOUTH_SCALE.workload][SOUTH_SCALE.cluster]
    assert record.resting.replicas == SOUTH_SCALE.before
    assert record.replicas_write is not None
    assert record.replicas_write.unanswered == (SOUTH_SCALE.after,)


@pytest.mark.parametrize(
    ("field", "wanted", "reverts"),
    [
        (ScaleField.REPLICAS, SOUTH_SCALE.after, 0),
        (ScaleField.REPLICAS, SOUTH_SCALE.after - 1, 1),
        (ScaleField.AUTOSCALER_MIN, SOUTH_SCALE.after, 1),
    ],
)
def test_only_the_number_that_was_sent_to_the_same_field_is_no_revert(
    field: ScaleField, wanted: int, reverts: int
) -> None:
    scale_down = replace(SOUTH_SCALE, before=SOUTH_SCALE.after, after=0)
    drain = run_with(
        (0, EffectRecorded(intent=IntentId("drain"), step=scale_down.id, result=EffectResult.APPLIED)),
        (0, StepDone(step=scale_down.id)),
        plan=replace(PLAN, steps=(scale_down,)),
    )
    south = ClusterInventory(
        cluster=SOUTH_SCALE.cluster,
        uid="south",
        taken_mono=NOW.mono + 30,
        workloads=(WorkloadState(ref=SOUTH_SCALE.workload, exists=True, wanted=wanted),),
    )
    abandoned = replace(abandoned_run(), plan=replace(PLAN, steps=(replace(SOUTH_SCALE, field=field),)))
    changes = ScaleChanges([drain, abandoned])
    assert len(find_overwritten_scales(changes, [south], NOW)) == reverts
