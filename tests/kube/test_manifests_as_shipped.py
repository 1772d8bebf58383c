"""A real API server takes what failover makes of exports and of loosely written manifests."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.policy.manifests.web import job, objects, service, thing, warned, web_at, workload
from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane
from tests.servers.process import wait_until

Kubectl = Callable[..., str]


@pytest.fixture
def run(kubectl: str, control_plane: ControlPlane, tmp_path: Path) -> Kubectl:
    options = [f"--kubeconfig={control_plane.kubeconfig(ADMIN)}", f"--cache-dir={tmp_path / '.cache'}"]

    def call(*words: str, text: str = "") -> str:
        done = subprocess.run(
            [kubectl, *options, *words], input=text, text=True, capture_output=True, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    return call


def test_an_export_of_a_namespace_can_be_created_beside_the_original(
    run: Kubectl, control_plane: ControlPlane, tmp_path: Path
) -> None:
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    account = {"kubernetes.io/service-account.name": "app"}
    written = (
        thing("Namespace", "original")
        + workload("front")
        + workload(
            "db",
            "StatefulSet",
            volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": claim}],
            replicas=0,
        )
        + service("front", type="LoadBalancer", externalTrafficPolicy="Local")
        + service("db", clusterIP="None")
        + job("seed")
        + thing("PersistentVolumeClaim", "files", spec={**claim, "volumeName": "volume-7"})
        + thing(
            "ServiceAccount",
            "app",
            labels={"failover/application": "old"},
            annotations={"failover/epoch": "3"},
        )
        + thing("Secret", "token", type="kubernetes.io/service-account-token", annotations=account)
    )
    run("apply", "-n", "original", "-f", "-", text=written)
    kinds = "all,pvc,serviceaccounts,secrets,endpointslices,controllerrevisions,events"

    def export() -> str:
        return run("get", kinds, "-n", "original", "-o", "yaml", "--show-managed-fields")

    wait_until(
        lambda: all(map(export().__contains__, ("kind: EndpointSlice", "  token: ", "type: Complete"))),
        what="objects of controllers",
        timeout_s=60,
        processes=control_plane.processes,
    )
    web_at(tmp_path, "  jobs: each\n", all=export(), space=run("get", "namespace", "original", "-o", "yaml"))
    found = objects(tmp_path)
    assert sorted(name.replace("/original/", "/") for name in found) == [
        "Deployment/front", "Job/seed", "Namespace/original", "PersistentVolumeClaim/files", "Secret/token", "Service/db",
        "Service/front", "ServiceAccount/app", "StatefulSet/db",
    ]  # fmt: skip
    text = "\n".join(one.body for one in found.values())
    for word in (
        "uid", "resourceVersion", "creationTimestamp", "managedFields", "status", "finalizers", "revision\"", "last-applied",
        "clusterIPs", "10.0.0.", "odePort\"", "ipFamil", "volumeName", "job-name", "failover/", "kubernetes.io/metadata.name",
    ):  # fmt: skip
        assert word not in text
    assert '"clusterIP":"None"' in text
    assert "data" not in json.loads(found["Secret/original/token"].body)
    assert "each cluster chooses its own clusterIP, healthCheckNodePort, nodePort" in warned(tmp_path)
    run("apply", "--server-side", "-f", "-", text=text.replace("original", "copy"))


def test_fields_of_a_person_stay(tmp_path: Path) -> None:
    text = service("dns", type="NodePort", clusterIP="10.0.0.10", ports=[{"port": 53, "nodePort": 30053}])
    body = objects(web_at(tmp_path, "  namespace: default\n", all=text))["Service/default/dns"].body
    assert '"clusterIP":"10.0.0.10"' in body
    assert '"nodePort":30053' in body
    assert "spec.clusterIP: warning: is a fixed address" in warned(tmp_path)


def test_empty_fields_and_repeated_variables_can_be_applied_again_and_again(
    run: Kubectl, tmp_path: Path
) -> None:
    schema = {
        "type": "object",
        "properties": {"spec": {"type": "object", "properties": {"size": {"type": "string"}}}},
    }
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    names = {"kind": "Widget", "plural": "widgets"}
    definition = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}
    run(
        "create",
        "-f",
        "-",
        text=thing(
            "CustomResourceDefinition", "widgets.example.com", "apiextensions.k8s.io/v1", spec=definition
        ),
    )
    run("wait", "--for=condition=Established", "crd/widgets.example.com")
    container = {
        "name": "main",
        "image": "app:1",
        "env": [{"name": "MODE", "value": "test"}, {"name": "MODE", "value": "live"}],
        "resources": {"requests": {"cpu": "1"}, "limits": {"cpu": None}},
    }
    text = (
        workload("front", pod={"containers": [container]})
        + service("front", ports=[{"port": 80, "protocol": None}])
        + thing("Widget", "blue", "example.com/v1", spec={"size": None})
    )
    bodies = "\n".join(
        one.body for one in objects(web_at(tmp_path, "  namespace: loose\n", all=text)).values()
    )
    for _ in range(2):
        run("apply", "--server-side", "-f", "-", text=bodies)
    assert run("get", "deployment/front", "-n", "loose", "-o", "jsonpath={..env[*].value}") == "live"


def test_names_that_kubectl_takes_are_read(run: Kubectl, tmp_path: Path) -> None:
    text = thing("ClusterRole", "Read Only", "rbac.authorization.k8s.io/v1") + thing(
        "PodDisruptionBudget", "Web_Budget", "policy/v1", spec={"maxUnavailable": 1}
    )
    run("apply", "--dry-run=server", "-f", "-", text=text)
    assert len(objects(web_at(tmp_path, "  namespace: default\n", all=text))) == 2
