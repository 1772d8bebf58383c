"""One region of the rig, seen from the machine: start it, break it, and ask its cluster with kubectl."""

import base64
import json
import shlex
import shutil
import sys
from pathlib import Path
from typing import Any

import trustme
from cryptography.hazmat.primitives import serialization

from tests.e2e.rig.addresses import balancer_addresses, node_address
from tests.e2e.rig.inside.cloud import NO_BALANCERS
from tests.e2e.rig.inside.processes import RESTART_API_SERVER
from tests.e2e.rig.laptop import Laptop, write_file
from tests.e2e.rig.waiting import RigError, until

ADDONS = Path(__file__).parent / "addons.yaml"
INGRESS_SERVICE = "service/traefik/traefik"
START = """setsid unshare --mount --pid --net --uts --ipc --fork --mount-proc tini-static -- {node} >>{folder}/node.log 2>&1 </dev/null &
until pid=$(cat /proc/$!/task/$!/children) && [ -n "$pid" ]; do [ -e /proc/$! ] || exit 1; sleep 0.1; done
echo $pid >{folder}/pid
ip link add {name} type veth peer name eth0 address 02:00:00:00:01:{number:02x} netns $pid
ip link set {name} master hub up
"""


class Region:
    """Its cluster, context, node and region all have its name. `number` counts from 1."""

    def __init__(self, laptop: Laptop, folder: Path, name: str, number: int) -> None:
        self.name, self.number, self.folder, self._laptop = name, number, folder, laptop
        self.node_address = node_address(number)

    def make_credentials(self) -> dict[str, Any]:
        """Writes the cluster's CA and its one certificate, and returns an administrator's kubeconfig."""
        authority = trustme.CA(organization_name=self.name)
        names = (self.node_address, "10.96.0.1", "kubernetes.default.svc")
        issued = authority.issue_cert(*names, common_name="admin", organization_name="system:masters")
        ca, certificate = authority.cert_pem.bytes(), issued.cert_chain_pems[0].bytes()
        key = serialization.load_pem_private_key(issued.private_key_pem.bytes(), None).private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.TraditionalOpenSSL,
            serialization.NoEncryption(),
        )
        for name, content in {"ca.crt": ca, "tls.crt": certificate, "tls.key": key}.items():
            write_file(self.folder / name, content.decode(), 0o600)
        cluster = {"server": f"https://{self.node_address}:6443", "certificate-authority-data": _base64(ca)}
        user = {"client-certificate-data": _base64(certificate), "client-key-data": _base64(key)}
        kubeconfig = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": self.name,
            "clusters": [{"name": self.name, "cluster": cluster}],
            "users": [{"name": self.name, "user": user}],
            "contexts": [{"name": self.name, "context": {"cluster": self.name, "user": self.name}}],
        }
        write_file(self.folder / "kubeconfig", json.dumps(kubeconfig), 0o600)
        return kubeconfig

    def start(self) -> None:
        """Powers the region on, and returns at once."""
        if (self.folder / "pid").exists():
            raise RigError(f"Region {self.name} is running already.")
        node = [
            sys.executable,
            "-m",
            "tests.e2e.rig.inside.node",
            str(self.folder),
            self.name,
            str(self.number),
        ]
        folder = shlex.quote(str(self.folder))
        script = START.format(node=shlex.join(node), folder=folder, name=self.name, number=self.number)
        self._laptop.type("sh -e", given=script)

    def install_addons(self) -> None:
        """Waits for the new cluster, and gives it a StorageClass, cluster DNS and Traefik."""
        node = f"kubectl --context {self.name} wait --for condition=Ready node/{self.name}"
        try:
            until(f"the node of {self.name}", lambda: self._laptop.attempt(node).returncode == 0, every_s=2)
        except RigError as error:
            raise RigError(f"{error}\n{(self.folder / 'node.log').read_text()[-2000:]}") from None
        self.apply(ADDONS.read_text())
        self.kubectl("wait --for condition=Available deployments --all --all-namespaces --timeout 300s")

    def kill(self) -> None:
        """A loss of power: the addresses vanish, and every process ends at once. The disk stays."""
        pid = self._first_pid()
        self._laptop.type(f"sh -ec 'ip link delete {self.name}; kill -9 {pid}'")
        until(f"the end of {self.name}", lambda: self._laptop.attempt(f"test -e /proc/{pid}").returncode)
        (self.folder / "pid").unlink()

    def restart_api_server(self) -> None:
        """Kills it, and waits until its successor is ready."""
        write_file(request := self.folder / RESTART_API_SERVER, "")
        until(f"the end of the API server of {self.name}", lambda: not request.exists())
        ready = f"kubectl --context {self.name} get --raw /readyz"
        until(f"the API server of {self.name}", lambda: self._laptop.attempt(ready).returncode == 0)

    def kill_container(self, namespace: str, pod: str) -> None:
        """Ends the pod's first container without warning. The kubelet starts it again."""
        status = self.get(f"-n {namespace} pod/{pod}")["status"]["containerStatuses"][0]
        kill = f"ctr -n k8s.io task kill --signal KILL {status['containerID'].partition('//')[2]}"
        self._laptop.type(f"nsenter --target {self._first_pid()} --mount --pid {kill}")

    def cut(self) -> None:
        """Drops all IP packets to and from the region, silently. Everything in it keeps running."""
        self._laptop.type(f"nft add element bridge faults cut {{ {self.name} }}")

    def heal(self) -> None:
        self._laptop.type(f"nft delete element bridge faults cut {{ {self.name} }}")

    def block(self, port: int) -> None:
        """Drops what others send to this TCP port of the region."""
        self._laptop.type(f"nft add element bridge faults blocked {{ {self.name} . {port} }}")

    def unblock(self, port: int) -> None:
        self._laptop.type(f"nft delete element bridge faults blocked {{ {self.name} . {port} }}")

    def offer_load_balancers(self, offered: bool) -> None:
        if offered:
            (self.folder / NO_BALANCERS).unlink(missing_ok=True)
        else:
            (self.folder / NO_BALANCERS).touch()

    def erase_volumes(self) -> None:
        """For a region that was killed: its volumes come back empty."""
        for content in self.folder.glob("lib/volumes/*/*"):
            shutil.rmtree(content) if content.is_dir() else content.unlink()

    def in_network(self, line: str) -> str:
        """The command line that runs `line` in this region's network, where it is cut off with the region."""
        return f"nsenter --target {self._first_pid()} --net {line}"

    def has_address(self, address: str) -> bool:
        return address == self.node_address or address in balancer_addresses(self.number)

    def kubectl(self, arguments: str, *codes: int, given: str = "") -> str:
        return self._laptop.type(f"kubectl --context {self.name} {arguments}", *codes, given=given)

    def get(self, arguments: str) -> Any:
        """`kubectl get ARGUMENTS` as JSON, for example `get("-n shop deployment/web")`."""
        return self._laptop.read_json(f"kubectl --context {self.name} get {arguments} -o json")

    def apply(self, objects: str) -> None:
        self.kubectl("apply -f -", given=objects)

    def ingress_address(self) -> str:
        def given() -> Any:
            return self.get("-n traefik service/traefik")["status"]["loadBalancer"].get("ingress")

        return str(until(f"the address of Traefik in {self.name}", given)[0]["ip"])

    def _first_pid(self) -> int:
        if not (self.folder / "pid").exists():
            raise RigError(f"Region {self.name} is not running.")
        return int((self.folder / "pid").read_text())


def _base64(content: bytes) -> str:
    return base64.b64encode(content).decode()
