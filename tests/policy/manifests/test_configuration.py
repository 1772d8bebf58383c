"""Pods carry a digest of the ConfigMaps and Secrets that they use, so that a change of these replaces them."""

import json
from pathlib import Path

import pytest

from failover.model.ids import ClusterName
from failover.policy import load
from failover.policy.manifests.configuration import ANNOTATION
from tests.policy.manifests.web import CONFIG, NGINX, WEB, told, web_at, write

DEPLOYMENT = NGINX.replace("ReplicaSet", "Deployment")
TOKEN = "apiVersion: v1\nkind: Secret\nmetadata: {name: token, namespace: shop}\nstringData: {token: one}\n"
USES = {
    "environment": "          envFrom: [{configMapRef: {name: pages}}]\n",
    "one value": "          env: [{name: G, valueFrom: {configMapKeyRef: {name: pages, key: greeting}}}]\n",
    "volume": "      volumes: [{name: pages, configMap: {name: pages}}]\n",
    "projected": "      volumes: [{name: all, projected: {sources: [{configMap: {name: pages}}]}}]\n",
}


def marks(folder: Path) -> dict[str, str | None]:
    """The mark of the pods in each cluster."""
    result = load(folder)
    assert told(folder, result) == []
    manifests = result.manifests[WEB]
    (workload,) = (one for one in manifests.objects if one.ref.workload is not None)
    return {
        cluster: (
            json.loads(workload.body_at(cluster))["spec"]["template"]["metadata"].get("annotations") or {}
        ).get(ANNOTATION)
        for cluster in manifests.clusters
    }


@pytest.mark.parametrize("use", USES.values(), ids=USES)
def test_a_changed_config_map_changes_the_pods_that_use_it(tmp_path: Path, use: str) -> None:
    web_at(tmp_path, nginx=DEPLOYMENT + use, pages=CONFIG)
    before = marks(tmp_path)
    assert all(before.values())
    assert marks(tmp_path) == before
    write(tmp_path, "web/pages.yaml", CONFIG.replace("hello", "good morning"))
    assert set(marks(tmp_path).values()).isdisjoint(before.values())


def test_a_changed_secret_changes_the_pods_that_use_it(tmp_path: Path) -> None:
    volume = "      volumes: [{name: token, secret: {secretName: token}}]\n"
    web_at(tmp_path, nginx=DEPLOYMENT + volume, token=TOKEN)
    before = marks(tmp_path)
    write(tmp_path, "web/token.yaml", TOKEN.replace("one", "two"))
    assert set(marks(tmp_path).values()).isdisjoint(before.values())


def test_an_override_of_a_config_map_concerns_the_pods_of_its_clusters(tmp_path: Path) -> None:
    override = "  overrides: [{where: cluster/central, object: ConfigMap/shop/pages, set: {data.greeting: namaste}}]\n"
    web_at(tmp_path, nginx=DEPLOYMENT + USES["environment"], pages=CONFIG)
    before = marks(tmp_path)
    web_at(tmp_path, override, nginx=DEPLOYMENT + USES["environment"], pages=CONFIG)
    after = marks(tmp_path)
    assert {name for name in before if before[name] != after[name]} == {ClusterName("central")}


@pytest.mark.parametrize(
    "nginx",
    [
        DEPLOYMENT,
        DEPLOYMENT + USES["volume"].replace("name: pages}", "name: of-somebody-else}"),
        NGINX + USES["volume"],
    ],
    ids=["uses none", "uses one that is not in the manifests", "a ReplicaSet keeps its pods"],
)
def test_other_pods_have_no_mark(tmp_path: Path, nginx: str) -> None:
    web_at(tmp_path, nginx=nginx, pages=CONFIG)
    assert set(marks(tmp_path).values()) == {None}
