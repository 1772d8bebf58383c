"""The lab's API server reads field selectors as Kubernetes does."""

from pathlib import Path
from typing import Any

import pytest

from failover.lab.kubeapi.selectors import matches_fields
from tests.lab.test_kubectl import a_cluster


@pytest.mark.parametrize(
    ("selector", "item", "matches"),
    [
        ("spec.unschedulable=true", {"spec": {"unschedulable": True}}, True),
        ("spec.unschedulable!=true", {"spec": {"unschedulable": True}}, False),
        ("spec.unschedulable==false", {"spec": {"unschedulable": False}}, True),
        ("spec.unschedulable=false", {"spec": {}}, True),
        ("spec.unschedulable=true", {"spec": {}}, False),
        ("status.replicas=0", {"status": {"replicas": 0}}, True),
        ("status.replicas=0", {}, True),
        ("status.replicas=0", {"status": {"replicas": 2}}, False),
        ("spec.nodeName=", {"spec": {}}, True),
        ("spec.nodeName=,status.phase!=Failed,", {"status": {"phase": "Failed"}}, False),
        ("", {}, True),
    ],
)
def test_fields_are_compared_as_text(selector: str, item: dict[str, Any], matches: bool) -> None:
    assert matches_fields(selector, item) is matches


@pytest.mark.parametrize(
    "path",
    [
        "/api/v1/nodes?fieldSelector=spec.unschedulable",
        "/api/v1/nodes?fieldSelector=metadata.name%3Dnone,spec.unschedulable",
        "/api/v1/nodes?watch=true&fieldSelector=spec.unschedulable",
        "/api/v1/namespaces/empty/pods?fieldSelector=spec.nodeName",
    ],
    ids=["list", "after a term that matches nothing", "watch", "empty list"],
)
async def test_a_term_without_an_operator_is_a_bad_request(tmp_path: Path, path: str) -> None:
    async with a_cluster(tmp_path) as client, client.get(path) as response:
        assert response.status == 400
        status = await response.json()
    assert status["reason"] == "BadRequest"
    assert "can't understand 'spec." in status["message"]
