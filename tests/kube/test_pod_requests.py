"""What a pod requests, as the API server defaults it and the scheduler counts it. Figures in cores."""

from typing import Any

import pytest

from failover.kube.capacity.pod_requests import template_requests
from failover.model.resources import Resources


def box(cpu: Any = None, limit: Any = None, *, sidecar: bool = False, **more: Any) -> dict[str, Any]:
    """A container with requests and limits of CPU. `sidecar`: an init container that goes on running."""
    resources = {"requests": {"cpu": cpu} if cpu else None, "limits": {"cpu": limit} if limit else None}
    return {"resources": resources, **({"restartPolicy": "Always"} if sidecar else {}), **more}


def cores(*containers: Any, init: Any = (), **spec: Any) -> float:
    found = template_requests({"containers": [*containers], "initContainers": [*init], **spec})
    assert found.pods == 1
    return found.cpu_m / 1000


def test_a_limit_without_a_request_is_the_request() -> None:
    assert cores(box("1"), box(limit="2")) == 3
    assert cores(box("1", "2")) == 1
    both = {"requests": {"cpu": "100m"}, "limits": {"memory": "1Gi", "cpu": "4"}}
    assert template_requests({"containers": [{"resources": both}]}) == Resources(cpu_m=100, memory=1 << 30)
    assert cores(box("0", "2")) == 0


@pytest.mark.parametrize(
    ("init", "needed"),
    [
        ([box("3")], 3),
        ([box("1")], 2),
        ([box("3"), box("4")], 4),
        ([box("1", sidecar=True)], 3),
        ([box("1", sidecar=True), box("4")], 5),
        ([box("4"), box("1", sidecar=True)], 4),
        ([box("1", sidecar=True), box("1", sidecar=True), box("1")], 4),
        ([box("1", sidecar=True), box(limit="3"), box("2", sidecar=True)], 5),
    ],
    ids=[
        "larger than the rest",
        "smaller than the rest",
        "one after the other",
        "a sidecar stays",
        "beside the sidecar before it",
        "before the sidecar",
        "two sidecars stay",
        "only with the sidecars before it",
    ],
)
def test_init_containers_run_beside_the_sidecars_before_them(init: Any, needed: float) -> None:
    assert cores(box("2"), init=init) == needed


def test_overhead_comes_on_top() -> None:
    assert cores(box("1"), init=[box("3")], overhead={"cpu": "250m"}) == 3.25


@pytest.mark.parametrize(
    ("whole_pod", "needed"),
    [
        ({"requests": {"cpu": "5"}}, 5),
        ({"requests": {"cpu": "1"}}, 1),
        ({"limits": {"cpu": "8"}}, 2),
        ({"requests": {"memory": "1Gi"}}, 2),
        ({"requests": {"example.com/gpu": "1"}}, 2),
    ],
)
def test_requests_of_the_whole_pod_replace_those_of_its_containers(whole_pod: Any, needed: float) -> None:
    assert cores(box("2"), resources=whole_pod) == needed


def test_a_pod_whose_containers_request_nothing_requests_its_own_limit() -> None:
    assert cores(box(), resources={"limits": {"cpu": "8"}}) == 8


def test_every_resource_counts() -> None:
    asked = {"cpu": "1500m", "memory": "1G", "ephemeral-storage": "1Gi", "example.com/gpu": 2, "pods": "7"}
    found = template_requests({"containers": [{"resources": {"requests": asked}}]})
    assert found.by_name() == {
        "cpu": 1500,
        "memory": 10**9,
        "pods": 1,
        "ephemeral-storage": 1 << 30,
        "example.com/gpu": 2,
    }


@pytest.mark.parametrize("cpu", ["lots", "-1", {"a": 1}])
def test_nonsense_is_an_error(cpu: Any) -> None:
    with pytest.raises(ValueError, match=r"not a quantity|Expected"):
        cores(box(cpu))
