"""Numbers that somebody else has set back after a run had set them: who did it, and which number."""

from dataclasses import replace

from failover.execution.runs.external_changes import RevertedCount, find_revert
from failover.model.ids import ApplicationName, ClusterName, StepId
from failover.model.inventory import Autoscaler, WorkloadState
from failover.model.policy import WorkloadRef
from failover.model.steps import Phase, ScaleField, ScaleStep

WEB = WorkloadRef(object_kind="Deployment", namespace="shop", name="web")
GROWN = ScaleStep(
    id=StepId("grow"),
    application=ApplicationName("shop"),
    phase=Phase.CAPACITY,
    cluster=ClusterName("east"),
    workload=WEB,
    before=2,
    after=6,
)
RAISED = replace(GROWN, field=ScaleField.AUTOSCALER_MIN, autoscaler="web")
SCALER = Autoscaler(
    name="web", min_replicas=6, max_replicas=9, resource_version="1", managers=("helm", "failover-e7")
)


def seen(wanted: int, autoscaler: Autoscaler | None = None, *managers: str) -> WorkloadState:
    return WorkloadState(ref=WEB, exists=True, wanted=wanted, autoscaler=autoscaler, managers=managers)


def test_replicas_that_another_manager_lowered_name_that_manager() -> None:
    assert find_revert(GROWN, seen(6, None, "failover-e7")) is None
    assert find_revert(GROWN, seen(8, None, "failover-e7", "kubectl")) is None, "more is no harm"
    found = find_revert(GROWN, seen(2, None, "failover-e7", "argocd-controller"))
    assert found == RevertedCount(manager="argocd-controller", what="deployment/shop/web", value=2)


def test_the_owner_of_an_autoscaler_is_named_for_its_minimum() -> None:
    assert find_revert(RAISED, seen(2, SCALER)) is None, "the autoscaler has not followed yet"
    lowered = replace(SCALER, min_replicas=1, owner="ScaledObject web", managers=("failover-e7", "keda"))
    what = "minReplicas of horizontalpodautoscaler/shop/web"
    assert find_revert(RAISED, seen(6, lowered)) == RevertedCount(
        manager="ScaledObject web", what=what, value=1
    )
    assert find_revert(RAISED, seen(6, replace(lowered, owner=""))) == RevertedCount(
        manager="keda", what=what, value=1
    )
    assert find_revert(RAISED, seen(6)) is None, "without the autoscaler there is no number"


def test_an_autoscaler_may_shrink_down_to_its_minimum_and_no_further() -> None:
    modest = replace(SCALER, min_replicas=3)
    assert find_revert(GROWN, seen(3, modest, "horizontal-pod-autoscaler")) is None
    found = find_revert(GROWN, seen(0, modest, "keda"))
    assert found == RevertedCount(manager="keda", what="deployment/shop/web", value=0)
