"""Replica holds on a real API server, with the permissions of `join`. kubectl plays the delivery tool, and is the witness."""

import asyncio
import json
import os
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from failover.cli.membership.holds import release_holds
from failover.controller.clock import SystemClock
from failover.kube.cluster import KubeCluster
from failover.kube.connect import open_clusters
from failover.kube.holds import release_command
from failover.model.changes import RaiseFence
from failover.model.errors import FencedOff
from failover.model.holds import HoldAbility, ReplicaHolds, hold_name
from failover.model.ids import Epoch
from failover.model.policy import WorkloadRef
from failover.model.reverts import reverts_of
from failover.model.steps import ScaleField
from failover.policy import load
from failover.rendering import releases
from tests.kube.places import change, permit
from tests.kube.test_fence_copies import before_the_next_write
from tests.servers.kubernetes.controlplane import ControlPlane

WEB = WorkloadRef(object_kind="Deployment", namespace="shop", name="web")
HELD = (hold_name(WEB), hold_name(WEB, "web"), hold_name(WEB, "scaledobject/web"))
RETRIED = ("the object has been modified", "There can be a delay")
"""A status update has overtaken `kubectl replace`, or admission does not know a new kind yet."""
SERVER_SIDE = "apply --server-side --force-conflicts"


def thing(version: str, kind: str, name: str = "web", **spec: Any) -> dict[str, Any]:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def deployment(replicas: int | None, image: str = "web:1", name: str = "web") -> dict[str, Any]:
    labels = {"app": name}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": image}]}}
    count = {} if replicas is None else {"replicas": replicas}
    return thing("apps/v1", "Deployment", name, selector={"matchLabels": labels}, template=pod, **count)


def eventually(check: Callable[[], object]) -> None:
    until = time.monotonic() + 60
    while not check():
        assert time.monotonic() < until
        time.sleep(0.2)


@dataclass
class Admin:
    program: str
    kubeconfig: Path
    folder: Path

    def run(self, *words: str, given: str = "") -> str:
        environment = os.environ | {
            "KUBECONFIG": str(self.kubeconfig),
            "FAILOVER_STATE": str(self.folder / "state"),
            "FAILOVER_POLICIES": str(self.folder / "policies"),
            "XDG_CONFIG_HOME": str(self.folder / "config"),
        }
        done = subprocess.run(
            words, input=given, env=environment, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def kubectl(self, words: str, given: object = None) -> str:
        return self.run(self.program, "--namespace=shop", *shlex.split(words), given=json.dumps(given))

    def failover(self, words: str) -> str:
        return " ".join(self.run(sys.executable, "-m", "failover", *words.split()).split())

    def sync(self, item: dict[str, Any], how: str = SERVER_SIDE) -> dict[str, Any]:
        """The `spec` that the cluster has after a sync."""
        until = time.monotonic() + 60
        while True:
            try:
                return json.loads(
                    self.kubectl(f"{how} --field-manager=argocd-controller -o json -f -", item)
                )["spec"]
            except AssertionError as error:
                if not any(text in str(error) for text in RETRIED) or time.monotonic() > until:
                    raise


@pytest.fixture(scope="module")
def ingress_port(tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    handler = partial(SimpleHTTPRequestHandler, directory=str(tmp_path_factory.mktemp("site")))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


@pytest.fixture(scope="module")
def admin(
    kubectl: str, control_plane: ControlPlane, ingress_port: int, tmp_path_factory: pytest.TempPathFactory
) -> Admin:
    made = Admin(kubectl, control_plane.kubeconfig("admin"), tmp_path_factory.mktemp("holds"))
    made.kubectl("create namespace shop")
    made.sync(deployment(2))
    made.kubectl(f"create service loadbalancer door --tcp={ingress_port}")
    address = json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": "127.0.0.1"}]}}})
    made.kubectl(f"patch service door --subresource=status --type=merge --patch='{address}'")
    said = made.failover("init solo --fleet corp --region north --endpoint service/shop/door")
    assert "cannot hold" not in said
    assert "probe passes from this machine" in said
    workloads = [{"kind": "Deployment", "namespace": "shop", "name": "web"}]
    shop = thing(
        "failover/v1alpha1",
        "Application",
        "shop",
        onShortage="partial",
        placement=[{"domain": "fleet"}],
        workloads=workloads,
    )
    (made.folder / "policies/shop.yaml").write_text(json.dumps(shop))
    assert "holds replica counts" in made.failover("join solo")
    return made


@pytest.fixture
async def cluster(admin: Admin) -> AsyncIterator[KubeCluster]:
    """The controller's client, with the token that `join` made. Nothing is held, and `web` has 2 replicas."""
    (made,) = open_clusters(load(admin.folder / "policies").policy, SystemClock())[0].values()
    await made.change_holds(permit(), "", add=(), remove=HELD)
    assert admin.sync(deployment(2))["replicas"] == 2
    yield made
    await made.close()


async def hold(cluster: KubeCluster) -> ReplicaHolds:
    return await cluster.change_holds(permit(), "", add=HELD, remove=())


def test_the_endpoint_that_init_was_given_outlasts_a_join(admin: Admin, ingress_port: int) -> None:
    (entry,) = load(admin.folder / "policies").policy.fleet.clusters
    assert (entry.ipv4, entry.data_probe.port) == (("127.0.0.1",), ingress_port)


@pytest.mark.parametrize(("how", "count"), [(SERVER_SIDE, 3), (SERVER_SIDE, 0), ("apply", 3), ("replace", 0)])
async def test_a_count_holds_while_an_image_goes_through_and_then_is_gits_again(
    admin: Admin, cluster: KubeCluster, how: str, count: int
) -> None:
    seen = await cluster.inventory([WEB])
    assert not reverts_of(seen, seen.workloads[0])
    assert (await hold(cluster)).is_held(hold_name(WEB))
    await cluster.scale(permit(), change(seen.workloads[0], count, ""))
    for in_git in (2, None, 4):
        spec = admin.sync(deployment(in_git, "web:2"), how)
        assert (spec["replicas"], spec["template"]["spec"]["containers"][0]["image"]) == (count, "web:2")
    await cluster.change_holds(permit(), "", add=(), remove=HELD)
    assert admin.sync(deployment(4, "web:2"), how)["replicas"] == 4


async def test_people_and_other_workloads_are_not_held(admin: Admin, cluster: KubeCluster) -> None:
    await hold(cluster)
    admin.kubectl("scale deployment web --replicas=1")
    assert admin.sync(deployment(2))["replicas"] == 1
    assert [admin.sync(deployment(count, name="we"))["replicas"] for count in (1, 0)] == [1, 0]


@pytest.mark.parametrize("version", ["v1", "v2"])
async def test_an_autoscalers_limits_hold_and_it_keeps_scaling(
    admin: Admin, cluster: KubeCluster, version: str
) -> None:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    in_git = thing(
        f"autoscaling/{version}",
        "HorizontalPodAutoscaler",
        scaleTargetRef=target,
        minReplicas=1,
        maxReplicas=2,
    )
    admin.sync(in_git)
    await hold(cluster)
    (state,) = await cluster.read_workloads([WEB])
    limits = {
        "field": ScaleField.AUTOSCALER_MIN,
        "autoscaler": "web",
        "autoscaler_max": 4,
        "resource_version": "",
    }
    await cluster.scale(permit(), change(state, 3, "", **limits))
    assert admin.sync(in_git).items() >= {"minReplicas": 3, "maxReplicas": 4}.items()
    eventually(lambda: admin.sync(deployment(2))["replicas"] == 3)
    admin.kubectl("""patch hpa web -p '{"spec":{"maxReplicas":9}}'""")
    assert admin.sync(in_git)["maxReplicas"] == 9
    admin.kubectl("delete hpa web")


async def test_a_custom_resource_holds_the_limits_that_it_has(admin: Admin, cluster: KubeCluster) -> None:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    definition = thing(
        "apiextensions.k8s.io/v1",
        "CustomResourceDefinition",
        "scaledobjects.keda.sh",
        group="keda.sh",
        scope="Namespaced",
        names={"kind": "ScaledObject", "plural": "scaledobjects"},
        versions=[{"name": "v1alpha1", "served": True, "storage": True, "schema": schema}],
    )
    admin.sync(definition)
    admin.kubectl("wait --for=condition=Established crd/scaledobjects.keda.sh")
    admin.sync(thing("keda.sh/v1alpha1", "ScaledObject", minReplicaCount=5))
    await hold(cluster)
    in_git = thing("keda.sh/v1alpha1", "ScaledObject", minReplicaCount=2, pollingInterval=9)
    assert admin.sync(in_git) == {"minReplicaCount": 5, "pollingInterval": 9}


async def test_a_former_leader_releases_nothing(admin: Admin, cluster: KubeCluster) -> None:
    await hold(cluster)
    raised = RaiseFence(cluster=cluster.name, cluster_uid="", epoch=Epoch(7))
    before_the_next_write(cluster, lambda: cluster.raise_fence(permit(7), raised))
    with pytest.raises(FencedOff):
        await cluster.change_holds(permit(6), "", add=(), remove=HELD)
    assert admin.sync(deployment(1))["replicas"] == 2


async def test_the_runbooks_command_releases_until_join_switches_holds_on(
    admin: Admin, cluster: KubeCluster
) -> None:
    assert release_command("CONTEXT") in (Path(__file__).parents[2] / "runbooks/replicas-held.md").read_text()
    await hold(cluster)
    admin.kubectl(release_command("solo").removeprefix("kubectl"))
    assert (await hold(cluster)).ability is HoldAbility.OFF
    eventually(lambda: admin.sync(deployment(3))["replicas"] == 3)
    admin.failover("join solo --hold-replicas")
    await hold(cluster)
    assert admin.sync(deployment(1))["replicas"] == 3


@pytest.mark.usefixtures("renderers")
@pytest.mark.parametrize("installed_in", ["solo", "another"])
async def test_uninstall_warns_and_releases(admin: Admin, cluster: KubeCluster, installed_in: str) -> None:
    """With the chart under another cluster's name, `solo` counts as a member without a controller."""
    controllers = [{"name": installed_in, "host": "127.0.0.1", "port": 7443}]
    values = {"fleet": "corp", "cluster": installed_in, "controllers": controllers, "servicesOnly": True}
    releases.upgrade(str(admin.kubeconfig), "solo", values)
    await hold(cluster)
    assert admin.sync(deployment(1))["replicas"] == 2
    said = admin.failover("uninstall solo --yes" + " --with-data" * (installed_in == "another"))
    assert "solo are released. Your delivery tool then restores Git's counts" in said
    assert not admin.kubectl("get services --namespace=failover -o name")
    eventually(lambda: admin.sync(deployment(1))["replicas"] == 1)


async def test_failovers_own_token_releases(admin: Admin, cluster: KubeCluster) -> None:
    await hold(cluster)
    (entry,) = load(admin.folder / "policies").policy.fleet.clusters
    assert await asyncio.to_thread(release_holds, entry.name, "solo", entry.access, switch_off=False)
    eventually(lambda: admin.sync(deployment(1))["replicas"] == 1)


async def test_without_the_config_map_every_write_passes(admin: Admin, cluster: KubeCluster) -> None:
    await hold(cluster)
    admin.kubectl("delete configmap failover-fence --namespace=failover")
    eventually(lambda: admin.sync(deployment(3))["replicas"] == 3)
    seen = await cluster.inventory([WEB])
    assert seen.holds.ability is HoldAbility.BROKEN
    assert reverts_of(seen, seen.workloads[0])
    admin.kubectl("create configmap failover-fence --namespace=failover")


async def test_the_proof_agrees_with_kubectl_after_the_policies_were_deleted(
    admin: Admin, cluster: KubeCluster
) -> None:
    """Kubernetes issue 130887. This test comes last, because the API server does not recover."""
    await hold(cluster)
    kinds = "validatingadmissionpolicybindings,mutatingadmissionpolicybindings"
    bindings = json.loads(admin.kubectl(f"get {kinds} -o json"))
    admin.kubectl(f"delete {kinds} --all")
    eventually(lambda: admin.sync(deployment(3))["replicas"] == 3)
    async with asyncio.timeout(60):
        while await cluster.fence_holds(WEB) is not False:
            await SystemClock().sleep(0.2)
    admin.kubectl("create -f -", bindings)
    eventually(lambda: admin.sync(deployment(1), f"{SERVER_SIDE} --dry-run=server")["replicas"] == 3)
    holds = await cluster.change_holds(permit(), "", add=(), remove=HELD)
    found = (holds.ability, admin.sync(deployment(1))["replicas"])
    assert found in ((HoldAbility.STALE, 3), (HoldAbility.WORKS, 1))
