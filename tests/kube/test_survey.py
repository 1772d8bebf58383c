"""`failover init` tells infrastructure from applications."""

from typing import Any

import pytest

from failover.kube.joining.survey import infrastructure_reason, survey
from tests.federation.newcomer import deployment


@pytest.mark.parametrize(
    ("name", "image", "why"),
    [
        ("ingress-nginx/default-backend", "app:1", "ingress"),
        ("edge/gate", "registry.example:5000/library/traefik:v3@sha256:00", "ingress"),
        ("tools/external-dns", "app:1", "DNS"),
        ("shop/metrics", "example/prometheus:3", "monitoring"),
        ("monitoring/collector", "app:1", "a part of the platform"),
        ("queues/queue-operator", "app:1", "an operator"),
        ("queues/queue-controller-manager", "app:1", "an operator"),
        ("argo-cd/redis", "redis:8", "a delivery tool"),
        ("shop/guestbook", "example/argocd-demo:1", ""),
        ("shop/web", "nginx:1.29", ""),
        ("billing-system/hongkong", "example/operator-console:1", ""),
    ],
)
def test_by_names_and_images(name: str, image: str, why: str) -> None:
    assert infrastructure_reason(deployment(name, image=image)) == why


def test_a_workload_that_an_operator_made_is_left_to_it() -> None:
    assert infrastructure_reason(deployment("shop/db", metadata={"ownerReferences": [{"controller": True}]}))


@pytest.mark.parametrize("image", ["registry.example/argoproj/argocd:v3", "fluxcd/source-controller:v1"])
async def test_a_delivery_tool_owns_its_namespace_unless_that_is_default(image: str) -> None:
    found = [deployment(f"{name}/sync", image=image) for name in ("cd", "default")]
    found += [deployment("cd/redis"), deployment("default/web")]

    class Owned:
        async def items(self, path: str) -> Any:
            return found if path.endswith("/deployments") else []

    assert [one.ref.name for one in await survey(Owned()) if not one.infrastructure] == ["web"]  # type: ignore[arg-type]


@pytest.mark.parametrize("has_argo", [True, False])
async def test_a_rollout_is_found_in_place_of_the_deployment_that_holds_its_template(has_argo: bool) -> None:
    spec = {"replicas": 6, "workloadRef": {"kind": "Deployment", "name": "pods"}}
    rollouts = [{"metadata": {"namespace": "shop", "name": "web"}, "spec": spec}, deployment("shop/cart")]
    lists = {"deployments": [deployment("shop/pods")], "rollouts": rollouts if has_argo else None}

    class Owned:
        async def items(self, path: str) -> Any:
            return lists.get(path.rpartition("/")[2])

    found = [(one.ref.object_kind, one.ref.name, one.infrastructure) for one in await survey(Owned())]  # type: ignore[arg-type]
    assert found == (
        [("Rollout", "web", ""), ("Rollout", "cart", "")] if has_argo else [("Deployment", "pods", "")]
    )
