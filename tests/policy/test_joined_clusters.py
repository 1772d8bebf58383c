"""A cluster in a document of its own means the same as one in the Fleet's tree, and its mistakes are told at its own place."""

from dataclasses import replace
from pathlib import Path

import pytest

from failover.model.errors import PolicyError
from failover.policy import load, load_directory
from tests.policy.facts import mentions

FLEET = """
apiVersion: failover/v1alpha1
kind: Fleet
metadata: {name: test}
spec:
  providers:
    - name: alpha
      price: {cpu: 0.03}
      regions:
        - name: north
          labels: {gdpr: "yes"}
          datacenters:
            - name: north-a
              clusters:
                - {name: north-1, endpoint: {ipv4: [192.0.2.1]}, access: {kubeconfig: k.yaml, context: north-1}, fence: policy}
%s
  vantages:
    - {name: control, controller: true, references: [{name: a, address: 192.0.2.9}, {name: b, address: 192.0.2.8}]}
"""
INSIDE = "                - {name: north-2, endpoint: {ipv4: [192.0.2.2]}, access: {kubeconfig: sub/k2.yaml}, fence: policy}"
OUTSIDE = """
apiVersion: failover/v1alpha1
kind: Cluster
metadata: {name: north-2}
spec:
  provider: alpha
  region: north
  datacenter: north-a
  endpoint: {ipv4: [192.0.2.2]}
  access: {kubeconfig: sub/k2.yaml}
  fence: policy
"""


def written(folder: Path, **files: str) -> Path:
    folder.mkdir(exist_ok=True)
    for name, text in files.items():
        (folder / f"{name}.yaml").write_text(text)
    return folder


def test_both_ways_mean_the_same(tmp_path: Path) -> None:
    folder = written(tmp_path / "policies", fleet=FLEET % INSIDE)
    inside = load_directory(folder)
    outside = load_directory(written(folder, fleet=FLEET % "", north=OUTSIDE))
    assert outside == inside
    assert dict(outside.fleet.clusters[1].price) == {"cpu": 0.03}
    assert dict(outside.fleet.clusters[1].labels) == {"gdpr": "yes"}


def test_a_cluster_brings_its_own_region_and_provider(tmp_path: Path) -> None:
    there = OUTSIDE.replace("provider: alpha", "provider: own").replace("region: north", "region: cellar")
    there = there.replace("  datacenter: north-a\n", "").replace("north-2", "cellar-1")
    policy = load_directory(written(tmp_path, fleet=FLEET % "", cellar=there))
    entry = policy.fleet.clusters[1]
    assert (entry.provider, entry.region, entry.datacenter) == ("own", "cellar", "cellar")
    assert entry.access.kubeconfig == str(tmp_path.resolve() / "sub/k2.yaml")


@pytest.mark.parametrize(
    ("old", "new", "line", "sentence"),
    [
        ("192.0.2.2", "192.0.2.1", 9, "192.0.2.1 is already ... north-1"),
        ("name: north-2", "name: north-1", 4, "the cluster 'north-1' is listed twice"),
        ("provider: alpha", "provider: beta", 4, "the region 'north' is listed twice"),
        (
            "access: {kubeconfig: sub/k2.yaml}",
            "access: {}",
            10,
            "exactly one ... `kubeconfig` ... `inCluster: true`",
        ),
    ],
)
def test_a_mistake_is_told_where_it_stands(
    tmp_path: Path, old: str, new: str, line: int, sentence: str
) -> None:
    with pytest.raises(PolicyError) as caught:
        load_directory(written(tmp_path, fleet=FLEET % "", north=OUTSIDE.replace(old, new)))
    told = [
        (Path(item.file).name, item.line)
        for item in caught.value.problems
        if mentions(item.sentence, sentence)
    ]
    assert told == [("north.yaml", line)]


def test_a_cluster_without_an_address_is_told(tmp_path: Path) -> None:
    result = load(written(tmp_path, fleet=FLEET % "", north=OUTSIDE.replace("{ipv4: [192.0.2.2]}", "{}")))
    (warning,) = [item for item in result.warnings if "neither ipv4" in item.sentence]
    assert "automation will not move" in warning.sentence
    assert replace(result.policy.fleet.clusters[1], ipv4=()) == result.policy.fleet.clusters[1]


def test_a_fleet_needs_a_cluster(tmp_path: Path) -> None:
    empty = FLEET[: FLEET.index("  providers:")] + FLEET[FLEET.index("  vantages:") :]
    with pytest.raises(PolicyError, match="has no clusters"):
        load_directory(written(tmp_path, fleet=empty))
    policy = load_directory(written(tmp_path, fleet=empty, north=OUTSIDE))
    assert [entry.name for entry in policy.fleet.clusters] == ["north-2"]


@pytest.mark.parametrize("address", ["127.0.0.1", "100.64.0.1"])
def test_a_reference_warns_until_some_document_allows_its_range(tmp_path: Path, address: str) -> None:
    def warnings(cluster: str) -> list[str]:
        found = load(written(tmp_path, fleet=FLEET.replace("192.0.2.9", address) % "", north=cluster))
        return [one.sentence for one in found.warnings if address in one.sentence]

    (warning,) = warnings(OUTSIDE)
    assert "probes.allowCidrs" in warning
    assert not warnings(OUTSIDE + f"  probes: {{allowCidrs: [{address}/32]}}\n")
