"""The adapter lists the workloads that an application could list, at the lab's API server and at a real one."""

from typing import Any

import pytest

from failover.kube.fence import APPLICATION_LABEL
from failover.kube.workloads.objects import list_path, object_path
from failover.model.errors import LocalFault
from failover.model.listings import LISTED_MAX
from failover.model.policy import WorkloadRef
from tests.federation.newcomer import deployment
from tests.kube.places import WEB, Place, ServedPlace
from tests.kube.test_api_server_errors import page
from tests.kube.test_unread_workloads import NO_RIGHT, Served, served  # noqa: F401

ANY = WorkloadRef(object_kind="Deployment", namespace="shop", name="")


@pytest.mark.parametrize("place", ["lab", "real"], indirect=True)
async def test_children_and_failovers_own_workloads_are_left_out(place: Place) -> None:
    assert isinstance(place, ServedPlace)
    admin = place.cluster._transport
    web = (await admin.get(object_path(WEB)))["metadata"]
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": web["uid"]}
    others: dict[str, dict[str, Any]] = {
        "search": {"labels": {"team": "a"}},
        "child": {"ownerReferences": [owner]},
        "deployed": {"labels": {APPLICATION_LABEL: "shop"}},
        "vantage": {"labels": {"app.kubernetes.io/part-of": "failover"}},
    }
    for name, metadata in others.items():
        body = deployment(f"shop/{name}", 0)
        await admin.send(
            "POST", f"{list_path(WEB)}?fieldManager=argocd", {**body, "metadata": {"name": name, **metadata}}
        )
    try:
        assert await place.least.sibling_workloads(WEB) == {"web", "search"}
        listing, *_ = await place.least.list_workloads([ANY])
        assert (listing.names, listing.workloads[0].labels) == ({"web", "search"}, (("team", "a"),))
    finally:
        for name in others:
            await admin.send("DELETE", f"{list_path(WEB)}/{name}", None)


async def test_the_holder_of_a_rollouts_template_is_left_out(served: Served) -> None:  # noqa: F811
    rollout = {"metadata": {"name": "cart"}, "spec": {"workloadRef": {"kind": "Deployment", "name": "pods"}}}
    served.instead = {
        "/rollouts": page(rollout),
        "/deployments": page({"metadata": {"name": "web"}}, {"metadata": {"name": "pods"}}),
    }
    cart = WorkloadRef(object_kind="Rollout", namespace="shop", name="cart")
    assert await served.cluster.sibling_workloads(WEB, [cart]) == {"web"}
    assert [one.names for one in await served.cluster.list_workloads([ANY])] == [{"web"}, {"cart"}]


async def test_a_list_that_is_forbidden_is_an_error_and_not_empty(served: Served) -> None:  # noqa: F811
    served.instead = {"/deployments": NO_RIGHT}
    with pytest.raises(LocalFault):
        await served.cluster.sibling_workloads(WEB)


@pytest.mark.parametrize("fault", ["forbidden", "too long", "malformed"])
async def test_a_selectors_list_that_fails_says_so_and_affects_no_other(served: Served, fault: str) -> None:  # noqa: F811
    many = page(*({"metadata": {"name": f"w{at}"}} for at in range(LISTED_MAX + 1)))
    served.instead = {
        "/shop/deployments": {"forbidden": NO_RIGHT, "too long": many, "malformed": page({})}[fault],
        "/blog/deployments": page({"metadata": {"name": "pages"}}),
        "/rollouts": page(),
    }
    blog = WorkloadRef(object_kind="Deployment", namespace="blog", name="")
    found = await served.cluster.list_workloads([ANY, blog])
    assert [(bool(one.error), one.names) for one in found] == [(True, set()), (False, {"pages"})]
