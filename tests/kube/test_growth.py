"""The room that Karpenter and the cluster autoscaler have left."""

from typing import Any

import pytest

from failover.kube.capacity.growth import (
    Growth,
    as_quantities,
    describe_overestimate,
    growth_of_node_groups,
    growth_of_node_pools,
)

TAINTED = {"taints": [{"key": "gpu", "effect": "NoSchedule"}]}
STATUS = """\
autoscalerStatus: Running
nodeGroups:
- {name: aks-work-1-vmss, health: {cloudProviderTarget: 2, minSize: 1, maxSize: 5}}
- {name: aks-gpu-1-vmss, health: {cloudProviderTarget: 1, minSize: 1, maxSize: 9}}
- {name: aks-empty-1-vmss, health: {cloudProviderTarget: 0, minSize: 0, maxSize: 9}}
"""
OLD_STATUS = """\
Cluster-autoscaler status at some time:
Cluster-wide:
  Health:      Healthy (ready=3 registered=3)

NodeGroups:
  Name:        aks-work-1-vmss
  Health:      Healthy (ready=2 unready=0 (resourceUnready=0) cloudProviderTarget=2 (minSize=1, maxSize=5))
  ScaleUp:     NoActivity (ready=2 cloudProviderTarget=2)

  Name:        aks-gpu-1-vmss
  Health:      Healthy (ready=1 cloudProviderTarget=1 (minSize=1, maxSize=9))
"""


def pool(used: dict[str, str] | None = None, **spec: Any) -> dict[str, Any]:
    return {"spec": spec, "status": {"resources": used or {}}}


def node(name: str, cpu: str, **spec: Any) -> dict[str, Any]:
    return {
        "metadata": {"labels": {"kubernetes.azure.com/agentpool": name}},
        "spec": spec,
        "status": {"allocatable": {"cpu": cpu, "memory": "16Gi", "pods": "30", "ephemeral-storage": "9Gi"}},
    }


def told(growth: Growth | None) -> tuple[str, ...]:
    assert growth is not None
    kind = "proposal" if not growth.certain else "guess" if growth.guess else "limits"
    return (kind, *as_quantities(growth.free).values())


def test_node_pools_leave_their_limits_less_their_nodes() -> None:
    pools = [
        pool({"cpu": "20", "memory": "80Gi", "pods": "200"}, limits={"cpu": 100, "memory": "400Gi"}),
        pool(limits={"cpu": "10"}),
        pool({"cpu": "12"}, limits={"cpu": "8"}),
        pool(limits={"cpu": "1k"}, template={"spec": TAINTED}),
        pool(replicas=3),
    ]
    assert told(growth_of_node_pools(pools)) == ("limits", "90", "340Gi", "900")


def test_an_assumed_capacity_above_the_present_limits_is_named() -> None:
    lowered = growth_of_node_pools([pool({"cpu": "8"}, limits={"cpu": 10})])
    assert "only {cpu: 2, memory: 4Gi, pods: 20}" in describe_overestimate({"cpu": 64_000}, lowered)
    assert (
        describe_overestimate({"cpu": 2_000}, lowered)
        == describe_overestimate({"cpu": 999_000}, growth_of_node_pools([pool()]))
        == ""
    )
    assert "all tainted" in describe_overestimate(
        {"cpu": 1}, growth_of_node_pools([pool(template={"spec": TAINTED})])
    )


def test_node_pools_without_limits_or_for_no_ordinary_pod() -> None:
    assert told(growth_of_node_pools([pool()]))[0] == "guess"
    assert told(growth_of_node_pools([pool(template={"spec": TAINTED})]))[0] == "proposal"
    assert growth_of_node_pools([pool(replicas=3)]) is None


@pytest.mark.parametrize("status", [STATUS, OLD_STATUS])
def test_node_groups_add_nodes_like_their_own(status: str) -> None:
    nodes = [node("work", "4"), node("system", "2"), node("gpu", "32", **TAINTED)]
    assert told(growth_of_node_groups(status, nodes)) == ("limits", "12", "48Gi", "90")
    assert told(growth_of_node_groups(status, nodes[2:]))[0] == "proposal"


@pytest.mark.parametrize("status", ["", "autoscalerStatus: Running", "{not yaml"])
def test_an_autoscaler_without_groups_adds_nothing(status: str) -> None:
    assert growth_of_node_groups(status, [node("work", "4")]) is None
