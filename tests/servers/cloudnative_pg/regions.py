"""Control planes in which the real operator runs, with its webhooks and its pods."""

import base64
import http.client
import platform
import shutil
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import cache
from pathlib import Path
from typing import Any

import trustme
import yaml

from failover.lab.free_ports import free_ports
from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane, start_together
from tests.servers.process import Process, wait_until

from . import build
from .kubelet import OF_THE_OPERATOR, Item, Kubelet, Names
from .network import RegionNetwork, private_network

OPERATOR_NAMESPACE = "cnpg-system"
PATIENCE_S = 400.0
VOLUME_CONTROLLERS = ("persistentvolume-binder-controller", "persistentvolumeclaim-protection-controller")
ON_EVERY_ADDRESS = ("--bind-address=0.0.0.0", "--advertise-address=127.0.0.1")
"""Of the private network. The second flag keeps loopback in the certificate."""


@cache
def _release() -> tuple[Item, ...]:
    with build.release().open() as file:
        return tuple(one for one in yaml.load_all(file, yaml.CSafeLoader) if one)


class Region:
    """One cluster, whose databases lie in `namespace`."""

    def __init__(self, name: str, number: int, folder: Path, namespace: str, names: Names) -> None:
        self.name, self.namespace = name, namespace
        self.plane = ControlPlane(
            name, folder, kube_api_qps=200, controllers=VOLUME_CONTROLLERS, api_server_flags=ON_EVERY_ADDRESS
        )
        self.network = RegionNetwork(number, folder)
        self.kubelet = Kubelet(self.plane, namespace, self.network, names)
        self._names = names
        self.clusters = f"/apis/postgresql.cnpg.io/v1/namespaces/{namespace}/clusters"
        (self._webhook_port,) = free_ports(1)
        self._operator = self._prepare_operator()
        stages = list(yaml.safe_load_all((folder / "pod.yaml").read_text()))
        for stage in stages:
            not_kwoks = {"key": f'.metadata.labels["{OF_THE_OPERATOR}"]', "operator": "DoesNotExist"}
            stage["spec"]["selector"]["matchExpressions"].append(not_kwoks)
        (folder / "pod.yaml").write_text(yaml.safe_dump_all(stages))

    def _prepare_operator(self) -> Process:
        """It looks for the instances' manager in its working folder, by architecture."""
        folder = self.plane.folder / "operator"
        (folder / "operator").mkdir(parents=True)
        architecture = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
        (folder / "operator" / f"manager_{architecture}").symlink_to(build.manager())
        self._authority = trustme.CA()
        issued = self._authority.issue_cert("127.0.0.1")
        issued.private_key_pem.write_to_path(folder / "apiserver.key")
        issued.cert_chain_pems[0].write_to_path(folder / "apiserver.crt")
        environment = {
            "KUBECONFIG": str(self.plane.folder / f"{ADMIN}.kubeconfig"),
            "WEBHOOK_CERT_DIR": str(folder),
            "OPERATOR_NAMESPACE": OPERATOR_NAMESPACE,
            "OPERATOR_IMAGE_NAME": f"operator:{build.VERSION}",
        }
        flags = (f"--webhook-port={self._webhook_port}", "--metrics-bind-address=0")
        return Process(
            "operator", [build.manager(), "controller", *flags], folder=folder, environment=environment
        )

    def install(self) -> None:
        """The definitions and webhooks of the release. The API server finds the webhooks on loopback."""
        admin = self.plane.admin
        for name in (OPERATOR_NAMESPACE, self.namespace):
            admin.create("/api/v1/namespaces", {"metadata": {"name": name}})
        for item in _release():
            path = f"/apis/{item['apiVersion']}/{item['kind'].lower()}s"
            if item["kind"] == "CustomResourceDefinition":
                status, answer = admin.request("POST", path, item, timeout_s=PATIENCE_S)
                assert status == 201, answer
            elif item["kind"].endswith("WebhookConfiguration"):
                admin.create(path, {**item, "webhooks": [self._on_loopback(one) for one in item["webhooks"]]})

    def _on_loopback(self, webhook: Item) -> Item:
        url = f"https://127.0.0.1:{self._webhook_port}{webhook['clientConfig']['service']['path']}"
        bundle = base64.b64encode(self._authority.cert_pem.bytes()).decode()
        return {**webhook, "clientConfig": {"url": url, "caBundle": bundle}}

    def start_operator(self) -> None:
        """It exits if one of its kinds is not served yet."""
        for kind in (
            one["spec"]["names"]["plural"] for one in _release() if one["kind"] == "CustomResourceDefinition"
        ):
            path = f"/apis/postgresql.cnpg.io/v1/{kind}"
            self.wait(lambda path=path: self.plane.admin.request("GET", path)[0] == 200, kind)
        self._operator.start()
        self.kubelet.start()

    def create(self, cluster: Item) -> None:
        """It waits for the webhook."""

        def is_created() -> bool:
            try:
                status, answer = self.plane.admin.request("POST", self.clusters, cluster)
            except OSError, http.client.HTTPException:
                return False
            assert status in (201, 409, 500), answer
            return status != 500

        self.wait(is_created, "answer of the webhook")

    def cluster(self, name: str) -> Any:
        return self.plane.admin.get(f"{self.clusters}/{name}")

    def is_healthy(self, name: str) -> bool:
        found = self.cluster(name)
        status = found.get("status", {})
        whole = status.get("readyInstances") == found["spec"]["instances"]
        return bool(whole and status.get("phase") == "Cluster in healthy state")

    def address_of(self, name: str) -> str | None:
        """Where the Service of a Cluster's primary leads."""
        return self._names.addresses.get((self.name, f"{name}-rw"))

    def wait(self, check: Any, what: str) -> None:
        processes = [*self.plane.processes, *([self._operator] if self._operator.running else [])]
        wait_until(
            check, what=f"{what} at {self.name}", timeout_s=PATIENCE_S, processes=processes, poll_s=0.5
        )

    def kill(self) -> None:
        self.kubelet.kill()
        self._operator.kill()
        self.plane.kill()

    def revive(self) -> None:
        self.plane.start()
        self.start_operator()

    def stop(self) -> None:
        """Logs stay."""
        self.kill()
        self.plane.stop()
        self.network.close()
        shutil.rmtree(self.kubelet.folder / "volumes", ignore_errors=True)


@contextmanager
def running_regions(folder: Path, names: Sequence[str], namespace: str) -> Iterator[list[Region]]:
    """The `with` block runs in their private network."""
    with private_network(), ExitStack() as stack:
        services, regions = Names(), []
        for number, name in enumerate(names, 1):
            regions.append(Region(name, number, folder / name, namespace, services))
            stack.callback(regions[-1].stop)
        start_together([one.plane for one in regions])
        for one in regions:
            one.install()
        for one in regions:
            one.start_operator()
        yield regions
