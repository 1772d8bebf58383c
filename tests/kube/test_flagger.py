"""`init` and selectors protect Flagger's primary in place of its template, and nothing that an operator owns."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.cli.membership.application_workloads import propose_workloads, split_workloads
from failover.kube.joining.survey import SurveyedWorkload, survey
from failover.kube.reading.neighbours import protectable
from failover.model.inventory import Autoscaler
from failover.model.listings import WorkloadListing
from failover.model.policy import Policy
from failover.model.replica_owner import Owner, SeenNumber, owner_of
from failover.planner.together.groups import scales_to_zero
from failover.policy.selection import with_selected
from tests.federation.newcomer import deployment
from tests.planner.fleet import state
from tests.policy.test_selectors import EAST, A, labelled, loaded, names
from tests.support.policies import WEB


def owned_by(api_version: str, kind: str, **more: bool) -> dict[str, Any]:
    return {"ownerReferences": [{"apiVersion": api_version, "kind": kind, "name": "release", **more}]}


CANARY = owned_by("flagger.app/v1beta1", "Canary", controller=True)
TEMPLATE = {"name": "web", "labels": {"app": "web", "team": "a"}}
PRIMARY = {"name": "web-primary", "labels": {"app": "web-primary"}, **CANARY}


async def surveyed(*listed: dict[str, Any], autoscalers: Any = ()) -> list[SurveyedWorkload]:
    """Every Deployment has replicas, as during an analysis. ScaledObjects may not be listed."""
    items = [deployment(f"web/{metadata['name']}", 2) for metadata in listed]
    for item, metadata in zip(items, listed, strict=True):
        item["metadata"] |= metadata
    lists = {"deployments": items, "horizontalpodautoscalers": autoscalers}

    class Owned:
        async def items(self, path: str) -> Any:
            return lists.get(path.rpartition("/")[2])

    return await survey(Owned())  # type: ignore[arg-type]


def selected(policy: Policy) -> Policy:
    workloads = tuple(protectable([TEMPLATE, PRIMARY, {"name": "cart"}]))
    listing = WorkloadListing(object_kind="Deployment", namespace="web", workloads=workloads)
    return with_selected(policy, {EAST: (listing,)})


@pytest.mark.parametrize(
    ("listed", "protected"),
    [
        ([TEMPLATE, PRIMARY], ["web-primary"]),
        ([PRIMARY], ["web-primary"]),
        ([TEMPLATE, {"name": "web-primary"}], ["web", "web-primary"]),
        ([TEMPLATE | owned_by("example.com/v1", "Site", controller=True), PRIMARY], []),
        ([TEMPLATE, PRIMARY | owned_by("example.com/v1", "Canary", controller=True)], ["web"]),
        ([TEMPLATE | owned_by("kafka.strimzi.io/v1", "KafkaConnect", controller=False)], []),
        ([TEMPLATE | owned_by("app.k8s.io/v1beta1", "Application")], ["web"]),
    ],
    ids=[
        "flagger",
        "no template",
        "no owner",
        "an operator's template",
        "another Canary",
        "operator",
        "group",
    ],
)
async def test_init_and_selectors_agree_on_what_to_protect(listed: Any, protected: list[str]) -> None:
    assert [workload.name for workload in protectable(listed)] == protected
    assert [
        workload.ref.name for workload in await surveyed(*listed) if not workload.infrastructure
    ] == protected


def test_the_templates_labels_select_the_primary(tmp_path: Path) -> None:
    assert names(selected(loaded(tmp_path, a=[labelled(team="a", app="web")])), A) == ["web-primary"]


@pytest.mark.parametrize(
    ("ignored", "warns"), [(["web-primary"], True), (["web"], False), (["web", "web-primary"], False)]
)
def test_either_name_ignores_the_primary_and_its_own_alone_warns(
    tmp_path: Path, ignored: list[str], warns: bool
) -> None:
    policy = selected(loaded(tmp_path, {"ignoreWorkloads": ignored}, a=[{}]))
    assert names(policy, A) == ["cart"]
    gaps = policy.application(A).selection_gaps
    assert ["take it out of `ignoreWorkloads`" in gap.sentence for gap in gaps] == [True] * warns


def test_no_selector_takes_the_primary_of_a_template_that_another_application_names(tmp_path: Path) -> None:
    assert names(selected(loaded(tmp_path, a=[{}], b=[{"name": "web"}])), A) == ["cart"]


async def test_init_ignores_both_names_of_infrastructure_under_flagger() -> None:
    grafana = TEMPLATE | {"labels": {"app.kubernetes.io/name": "grafana"}}
    workloads = await surveyed(grafana, PRIMARY, {"name": "cart"})
    applications, left_out = split_workloads({each.ref: {"a": each, "b": each} for each in workloads})
    assert propose_workloads("web", applications["web"], left_out, "ab").ignored == ["web", "web-primary"]


async def test_the_primarys_autoscaler_is_not_taken_to_scale_to_zero() -> None:
    target = {"kind": "Deployment", "name": "web-primary"}
    item = {"metadata": {"namespace": "web", **PRIMARY}, "spec": {"scaleTargetRef": target, "minReplicas": 2}}
    (primary,) = await surveyed(TEMPLATE, PRIMARY, autoscalers=[item])
    assert (primary.autoscaled, primary.scales_to_zero) == (True, False)
    autoscaler = Autoscaler(name="web-primary", min_replicas=2, max_replicas=9, resource_version="1")
    assert not scales_to_zero(state(WEB, 2, autoscaler=replace(autoscaler, owner="Canary web")))
    assert scales_to_zero(state(WEB, 2, autoscaler=replace(autoscaler, owner="ScaledObject web")))


def test_a_promotion_that_resets_the_count_is_no_persons_decision() -> None:
    assert owner_of(SeenNumber(number=4, managers=("flagger",)), 8, baseline=4) is Owner.REVERTED
