"""Three empty clusters that can run our image, a name server, and a laptop that has failover as the wheel brings it."""

import json
import os
import random
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from failover.cli.client.client_file import read_context
from failover.cli.client.remote import Remote
from tests.install.containers import ROOT, Image
from tests.install.kubelet import CONTROLLERS, Kubelet
from tests.servers import conda
from tests.servers.bind import BindPair
from tests.servers.kubernetes.build import find_kubectl
from tests.servers.kubernetes.controlplane import ControlPlane, running, write_kubeconfig

IMAGE, NEXT_IMAGE = "registry.example/failover:0.2", "registry.example/failover:0.2.1"
NAMES, ZONE = ("east", "west", "onprem"), "example.test"
PACKAGES = "usr/local/lib/python3.11/dist-packages"
ENDPOINT = "service/ingress-nginx/ingress-nginx-controller"
STORAGE = {
    "metadata": {"name": "standard", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
    "provisioner": "example.test/volumes",
}


def built_image(folder: Path) -> Image:
    """$FAILOVER_TEST_IMAGE names an OCI layout that `make image` has written, with its tag; without it, one is built."""
    if not (layout := os.environ.get("FAILOVER_TEST_IMAGE")):
        layout = f"{folder / 'layout'}:0.2"
        line = ["deploy/image/build.sh", sys.executable, str(folder / "layout"), IMAGE]
        environment = {
            key: value for key, value in os.environ.items() if (key, value) != ("SSL_CERT_FILE", os.devnull)
        }
        done = subprocess.run(line, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
    return Image.unpack(layout, folder / "bundle")


class World:
    def __init__(self, folder: Path, image: Image, planes: Sequence[ControlPlane], bind: BindPair) -> None:
        self.laptop, self.bind, self.planes = folder / "laptop", bind, {one.name: one for one in planes}
        network = f"127.{random.randrange(16, 250)}"
        self.kubelets = {
            one.name: Kubelet(
                one, f"{network}.{random.randrange(1, 25) * 10 + number}", {IMAGE: image, NEXT_IMAGE: image}
            )
            for number, one in enumerate(planes)
        }
        (packages := folder / "packages").mkdir()
        self.laptop.mkdir()
        for one in (image.root / PACKAGES).glob("failover*"):
            (packages / one.name).symlink_to(one)
        programs = (
            Path(sys.executable).parent,
            conda.RENDERERS.folder() / "bin",
            Path(str(find_kubectl())).parent,
        )
        self.variables = {
            "HOME": str(self.laptop),
            "PATH": ":".join((*map(str, programs), "/usr/bin", "/bin")),
            "PYTHONPATH": str(packages),
            "KUBECONFIG": str(write_kubeconfig(self.laptop / "kubeconfig", planes, user="admin")),
            "LANG": "C.UTF-8",
        }

    def start(self, line: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            shlex.split(line),
            cwd=self.laptop,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def type(self, line: str, *codes: int) -> str:
        """What the command shows. Fails unless it ends with one of the codes; with 0 by default."""
        process = self.start(line)
        shown = process.communicate(timeout=900)[0]
        assert process.returncode in (codes or (0,)), f"{line}: {process.returncode}\n{shown}{self.logs()}"
        return shown

    def logs(self) -> str:
        return "".join(one.logs() for one in self.kubelets.values())

    def until(self, holds: Callable[[], Any], seconds: float = 180.0) -> None:
        deadline = time.monotonic() + seconds
        while not holds():
            assert time.monotonic() < deadline, self.type("failover status", 0, 1) + self.logs()
            time.sleep(1)

    def status(self) -> dict[str, Any]:
        shown = self.type("failover status -o json")
        return dict(json.loads(shown[shown.index("{") :]))

    def acting(self) -> str:
        return str(self.status()["leader"]["holder"].partition("-")[0])

    def pods(self) -> dict[tuple[str, str], str]:
        """The uid of each pod of ours, by cluster and name."""
        path = "/api/v1/namespaces/failover/pods"
        found = (
            (name, one["metadata"])
            for name, plane in self.planes.items()
            for one in plane.admin.get(path)["items"]
        )
        return {(name, one["name"]): one["uid"] for name, one in found if "check" not in one["name"]}

    def begin(self, options: str = "", *, fast: bool = True) -> None:
        """The first two commands of the manual."""
        self.type(f"failover init {' '.join(NAMES)} --fleet prod {options}")
        self.type(f"failover join {' '.join(NAMES)} --endpoint {ENDPOINT}")
        if fast:
            file = self.laptop / "policies/fleet.yaml"
            file.write_text(file.read_text().replace("# profile: fast", "profile: fast"))

    def longest_gap_s(self, work: Callable[[], object]) -> float:
        """The longest time in which no controller says that it acts, while the work is done."""
        remote = Remote(read_context([self.laptop / ".config/failover/config.yaml"], ""))
        with ThreadPoolExecutor(1) as pool:
            done, seen_at, longest_s = pool.submit(work), time.monotonic(), 0.0
            while not done.done():
                acts, now = any(one["acting"] for one in remote.answering().values()), time.monotonic()
                longest_s, seen_at = max(longest_s, now - seen_at), now if acts else seen_at
                time.sleep(0.25)
            done.result()
        return longest_s

    def lose(self, name: str) -> None:
        self.kubelets[name].kill()
        self.planes[name].kill()

    def find(self, name: str) -> None:
        self.planes[name].start()
        self.kubelets[name].start()


@contextmanager
def running_world(folder: Path, image: Image, names: Sequence[str] = NAMES) -> Iterator[World]:
    planes = [
        ControlPlane(name, folder / name, nodes=0, controllers=CONTROLLERS, kube_api_qps=200)
        for name in names
    ]
    with ExitStack() as stack:
        stack.callback((bind := BindPair(folder / "bind", zones=(ZONE,))).stop)
        bind.start()
        stack.enter_context(running(planes))
        world = World(folder, image, planes, bind)
        for plane in planes:
            plane.create_node(
                f"{plane.name}-1", labels={"topology.kubernetes.io/region": f"{plane.name}-region"}
            )
            plane.admin.create("/apis/storage.k8s.io/v1/storageclasses", STORAGE)
            plane.admin.create("/api/v1/namespaces", {"metadata": {"name": "ingress-nginx"}})
            service = {
                "metadata": {"name": "ingress-nginx-controller"},
                "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]},
            }
            plane.admin.create("/api/v1/namespaces/ingress-nginx/services", service)
            stack.callback(world.kubelets[plane.name].kill)
            world.kubelets[plane.name].start()
        yield world
