"""A team's push neither selects another application's workloads, nor claims what another application selects."""

from pathlib import Path

import pytest

from failover.policy import load
from failover.policy.bundle import bundle_of
from tests.teams.repositories import (
    KEY,
    Data,
    an_object,
    application,
    deployment,
    platform,
    refused_at,
    write,
)

SCALER = an_object(
    "HorizontalPodAutoscaler",
    "autoscaling/v2",
    metadata={"namespace": "common"},
    spec={"maxReplicas": 2, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "x"}},
)


@pytest.mark.parametrize(
    ("entries", "objects", "error"),
    [
        ([{"namespace": "alpha"}], [], ""),
        ([{"namespace": "elsewhere"}], [], "team.namespaces"),
        ([{"namespace": "shared"}], [], "application beta"),
        ([{"namespace": "common", "selector": {"matchLabels": {"a": "b"}}}], [], "application gamma"),
        ([{"namespace": "common", "name": "x"}], [], "application gamma"),
        ([], [deployment(name="x", namespace="common")], "application gamma"),
        ([], [SCALER], "application gamma"),
        ([], [deployment(name="alpha-x", namespace="common")], ""),
    ],
)
def test_a_push_in_shared_namespaces(
    tmp_path: Path, entries: list[Data], objects: list[Data], error: str
) -> None:
    platform(tmp_path, {"namespaces": ["alpha", "shared", "common"], "fields": ["workloads"]})
    folder = tmp_path / "platform"
    spec = {
        "placement": [{"domain": "fleet"}],
        "workloads": [{"namespace": "common"}],
        "ignoreWorkloads": ["alpha-*"],
    }
    write(folder / "gamma.yaml", application("gamma", onShortage="partial", **spec))
    bundle = bundle_of(load(folder, elsewhere=True), folder, KEY)
    found = refused_at(bundle, tmp_path, deployment(), *objects, workloads=entries)
    assert [error in problem for problem, _ in found] == [True] * bool(error), found
