"""Replicas that runs have added since a cluster was last read count as its own, or they are missed when it dies."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from failover.execution.runs.external_changes import with_later_scales
from failover.model.ids import RunId
from failover.model.inventory import Autoscaler, ClusterInventory, WorkloadState
from failover.model.policy import WorkloadRef
from failover.model.replica_owner import LastWrite
from failover.model.steps import ScaleField, ScaleStep
from tests.execution.test_stopped_writers import START
from tests.execution.worlds import NOW, SOUTH, WALL
from tests.support.policies import WEB

SEEN = WorkloadState(ref=WEB, exists=True, wanted=6, ready=6)
SCALER = Autoscaler(name="web", min_replicas=6, max_replicas=20, resource_version="1")


def step(before: int, after: int, **changes: Any) -> ScaleStep:
    return replace(START, cluster=SOUTH, workload=WEB, before=before, after=after, **changes)


def later(state: WorkloadState, *steps: ScaleStep, landed_s: float = 5.0) -> WorkloadState:
    """The state of a cluster that was read at `NOW`, once these steps have landed so much later."""
    seen = ClusterInventory(cluster=SOUTH, uid="1", taken_mono=NOW.mono, workloads=(state,))
    landed = [(RunId("run-1"), one, LastWrite(at=WALL + timedelta(seconds=landed_s))) for one in steps]
    changes: Any = SimpleNamespace(last=lambda: iter(landed))
    (after,) = with_later_scales({SOUTH: seen}, changes, NOW).get(SOUTH, seen).workloads
    return after


@pytest.mark.parametrize(
    ("before", "changed", "wanted"),
    [
        (SEEN, step(6, 9), 9),
        (replace(SEEN, wanted=15), step(6, 9), 15),
        (SEEN, step(6, 0), 0),
        (WorkloadState(ref=WEB, exists=False), step(0, 3), 3),
        (
            SEEN,
            replace(step(6, 9), workload=WorkloadRef(object_kind="Deployment", namespace="x", name="y")),
            6,
        ),
    ],
    ids=["added", "somebody asked for more", "taken away", "created there", "another workload"],
)
def test_a_change_after_the_reading_counts(before: WorkloadState, changed: ScaleStep, wanted: int) -> None:
    after = later(before, changed)
    assert (after.exists, after.wanted) == (True, wanted)


def test_a_reading_that_is_newer_stays_as_it_is() -> None:
    assert later(SEEN, step(6, 9), landed_s=-5.0) == SEEN


def test_a_higher_minimum_of_an_autoscaler_means_more_replicas() -> None:
    after = later(replace(SEEN, autoscaler=SCALER), step(6, 9, field=ScaleField.AUTOSCALER_MIN))
    assert after.wanted == 9
    assert after.autoscaler == replace(SCALER, min_replicas=9)


def test_an_autoscaler_starts_nothing_that_somebody_has_set_to_0() -> None:
    off = replace(SEEN, wanted=0, ready=0, autoscaler=SCALER)
    assert later(off, step(6, 9, field=ScaleField.AUTOSCALER_MIN)).wanted == 0
