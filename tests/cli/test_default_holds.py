"""When `init` and `join` turn replica holds on unasked. `tests/kube/test_holds.py` and `tests/gitops` do that in real clusters."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from failover.cli.membership.holds import hold_by_default
from failover.cli.membership.permissions import JoinOptions
from failover.kube.workloads.objects import list_path
from failover.model.delivery import Tool
from failover.model.policy import Policy, WorkloadSelector
from tests.support.policies import WEB, policy

ARGO, FLUX = "argocd-controller", "kustomize-controller"
HOLDING = {"holdReplicas": True}


def delivered(manager: str, name: str = WEB.name, **annotations: str) -> dict[str, Any]:
    fields = [{"manager": manager, "fieldsV1": {"f:spec": {}}}]
    return {"metadata": {"name": name, "annotations": annotations, "managedFields": fields}}


async def joined(
    *items: dict[str, Any],
    said: dict[str, Any] | None = None,
    made: Policy | None = None,
    is_old: bool = False,
) -> tuple[dict[str, Any], str]:
    """The cluster's `spec` afterwards, and what the user reads."""

    async def find(*_: str) -> object:
        return None if is_old else object()

    async def listed(path: str) -> list[dict[str, Any]]:
        return list(items) if path == list_path(WEB) else []

    made, spec = made or policy(), dict(said or {})
    member: Any = SimpleNamespace(
        name=made.applications[0].clusters[0],
        wanted=JoinOptions(kubeconfig=""),
        cluster=SimpleNamespace(items=listed, discovery=SimpleNamespace(find=find)),
        news=[],
        drafts=None,
    )
    result: Any = SimpleNamespace(policy=made, manifests={})
    assert await hold_by_default(member, spec, result) == (spec != (said or {}))
    return spec, " ".join(member.news)


@pytest.mark.parametrize(
    ("item", "spec"),
    [
        (delivered(ARGO), HOLDING),
        (delivered(FLUX), HOLDING),
        (delivered("helm"), {}),
        (delivered("helm-controller"), {}),
        (delivered("kubectl"), {}),
        (delivered(ARGO, "unprotected"), {}),
        (delivered(ARGO, **{"failover/replicas-ignored": "true"}), {}),
    ],
)
async def test_only_argo_cd_and_a_kustomization_turn_holds_on(
    item: dict[str, Any], spec: dict[str, Any]
) -> None:
    assert (await joined(item))[0] == spec


async def test_an_earlier_no_is_kept() -> None:
    assert await joined(delivered(ARGO), said={"holdReplicas": False}) == ({"holdReplicas": False}, "")


async def test_a_tool_that_ignores_the_counts_needs_no_holds() -> None:
    ignoring = replace(policy(), fleet=replace(policy().fleet, replicas_ignored_by=(Tool.ARGO_CD,)))
    assert await joined(delivered(ARGO), made=ignoring) == ({}, "")


async def test_a_selected_workload_counts_unless_it_is_ignored() -> None:
    (shop,) = policy().applications
    selector = WorkloadSelector(template=replace(shop.workloads[0], ref=replace(WEB, name="")))
    selecting = replace(
        policy(), applications=(replace(shop, selectors=(selector,), ignored_workloads=("debug-*",)),)
    )
    assert (await joined(delivered(ARGO, "api"), made=selecting))[0] == HOLDING
    assert (await joined(delivered(ARGO, "debug-1"), made=selecting))[0] == {}


async def test_an_older_cluster_is_told_what_to_do_instead() -> None:
    spec, told = await joined(delivered(ARGO), is_old=True)
    assert (spec, "needs Kubernetes 1.36" in told) == ({}, True)
