"""The recipe on real nodes: Valkey in two regions, the application `cart` beside it, and clients that write through it."""

import json
import os
import re
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.docs.pages import commands_of
from tests.e2e.databases.service import Write
from tests.e2e.databases.topologies import item
from tests.e2e.fleet import Fleet
from tests.e2e.rig import images, programs
from tests.e2e.rig.addresses import NAME_SERVER, ZONE
from tests.e2e.rig.laptop import child_of
from tests.e2e.rig.region import INGRESS_SERVICE, Region
from tests.e2e.rig.waiting import until
from tests.recipes import PAGE, RECIPE
from tests.servers.conda import VALKEY

HOST, PASSWORD = f"cart.{ZONE}", "only-for-this-test"
NUMBERS_PER_CLIENT = 1_000_000


def valkey_image() -> images.ProgramImage:
    """conda-forge's Valkey with BusyBox as its shell, under the name that the recipe uses."""
    if not VALKEY.found():
        VALKEY.install()
    libraries = [
        VALKEY.folder() / "lib" / name for name in ("libssl.so.3", "libcrypto.so.3", "libgcc_s.so.1")
    ]
    tools = ("sh", "grep", "mv", "sed", "sleep", "sync", "tail", "tee", "timeout", "tr")
    return images.ProgramImage(
        name="valkey/valkey:9.0",
        program=VALKEY.found()["valkey-server"],
        copies={
            "usr/local/bin/valkey-cli": VALKEY.found()["valkey-cli"],
            "bin/busybox": programs.debian_program("busybox"),
            **{f"usr/local/lib/{library.name}": library for library in libraries},
        },
        links={f"bin/{tool}": "busybox" for tool in tools},
        options=("--config.env", "PATH=/usr/local/bin:/bin"),
    )


class Cart:
    def __init__(self, fleet: Fleet) -> None:
        self.fleet, self.east, self.west = fleet, fleet.regions["east"], fleet.regions["west"]
        self._clients = len(list(fleet.laptop.home.glob("writes-*.jsonl")))

    def set_up(self) -> None:
        """Types the guide's commands, with the recipe's files as they are."""
        laptop, image = self.fleet.laptop, valkey_image()
        self.fleet.rig.push({image.name: images.program_layout(image)})
        for name in ("objects.yaml", "valkey.sh"):
            laptop.write(name, (RECIPE / name).read_text())
        laptop.write("password", PASSWORD)
        apply, script, secret, promote = (line for line in commands_of(PAGE) if line.startswith("kubectl "))
        for region in (self.east, self.west):
            region.kubectl("create namespace cart")
            for line in (apply, script):
                laptop.type(line.replace("east", region.name))
        for region, peer in ((self.east, self.west), (self.west, self.east)):
            laptop.type(secret.replace("east", region.name).replace("WEST_ADDRESS", _valkey_address(peer)))
            _create_application(region, replicas=int(region is self.east))
        for region in (self.east, self.west):
            region.kubectl("-n cart rollout status statefulset/valkey --timeout 300s")
        laptop.type(promote)
        self.east.kubectl("-n cart rollout status deployment/api --timeout 300s")
        update = f"server {NAME_SERVER}\nadd {HOST} 10 A {self.east.ingress_address()}\nsend\n"
        laptop.type(f"nsupdate -k {self.fleet.rig.hub}/tsig.key", given=update)
        self.wait_until_replicated(self.east, self.west)

        laptop.write("policies/cart.yaml", (RECIPE / "cart.yaml").read_text())
        laptop.type(f"failover join east west --endpoint {INGRESS_SERVICE}")
        print(laptop.type("failover policy push --yes"))
        laptop.type("failover dns adopt main --yes")

    def ask(self, region: Region, command: str) -> str:
        """The answer of this region's Valkey, or "" if it does not run."""
        client = f"valkey-cli --no-auth-warning -a {PASSWORD} {command}"
        done = self.fleet.laptop.attempt(
            f"kubectl --context {region.name} -n cart exec valkey-0 -c valkey -- {client}"
        )
        return done.stdout if done.returncode == 0 else ""

    def numbers(self, region: Region) -> set[int]:
        return set(map(int, self.ask(region, "lrange writes 0 -1").split()))

    def refused_writes(self, region: Region) -> int:
        """How many writes this region's Valkey has refused as a primary without enough replicas, since its start."""
        return sum(map(int, re.findall(r"NOREPLICAS:count=(\d+)", self.ask(region, "info errorstats"))))

    def wait_until_replicated(self, primary: Region, replica: Region) -> None:
        self.fleet.wait_for(
            f"{replica.name} to follow {primary.name}",
            lambda: (
                "master_link_status:up" in self.ask(replica, "info replication")
                and self.ask(primary, "config get min-replicas-to-write").split()[1:] == ["1"]
            ),
        )

    @contextmanager
    def client(self, *, cached: Region | None = None, inside: Region | None = None) -> Iterator["Client"]:
        """A client that uses the DNS name, or else keeps the address of `cached`."""
        self._clients += 1
        log = self.fleet.laptop.write(f"writes-{self._clients}.jsonl", "")
        arguments = (
            f"{HOST} {self._clients * NUMBERS_PER_CLIENT} {cached.ingress_address() if cached else ''}"
        )
        line = f"sh -c 'exec {sys.executable} -m tests.e2e.rig.inside.writer {arguments} >{log}'"
        process = self.fleet.laptop.start(inside.in_network(line) if inside else line)
        writer = until("the client's start", lambda: child_of(process.pid), every_s=0.1)
        try:
            yield Client(log)
        finally:
            os.kill(writer, signal.SIGKILL)
            process.communicate()


class Client:
    def __init__(self, log: Path) -> None:
        self._log = log

    def writes(self, region: Region | None = None, since: float = 0.0) -> list[Write]:
        """The acknowledged writes."""
        writes = (Write(**json.loads(line)) for line in self._log.read_text().split("\n")[:-1])
        return [write for write in writes if write.at > since and (not region or write.region == region.name)]


def _valkey_address(region: Region) -> str:
    (given,) = until(
        f"the address of Valkey in {region.name}",
        lambda: region.get("-n cart service/valkey")["status"]["loadBalancer"].get("ingress"),
    )
    return str(given["ip"])


def _create_application(region: Region, replicas: int) -> None:
    """failover's image serves as one that has Python."""
    labels = {"app": "api"}
    container = {
        "name": "api",
        "image": images.IMAGE,
        "command": ["python3", "-c", Path(__file__).with_name("application.py").read_text()],
        "env": [{"name": "REGION", "value": region.name}],
        "envFrom": [{"secretRef": {"name": "valkey"}}],
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
        "readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 3},
    }
    pod = {
        "metadata": {"labels": labels},
        "spec": {"containers": [container], "terminationGracePeriodSeconds": 2},
    }
    deployment = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": pod}
    path = {
        "path": "/",
        "pathType": "Prefix",
        "backend": {"service": {"name": "api", "port": {"number": 8080}}},
    }
    objects = [
        item("apps/v1", "Deployment", "api", spec=deployment),
        item("v1", "Service", "api", spec={"selector": labels, "ports": [{"port": 8080}]}),
        item(
            "networking.k8s.io/v1",
            "Ingress",
            "api",
            spec={"rules": [{"host": HOST, "http": {"paths": [path]}}]},
        ),
    ]
    region.kubectl(
        "-n cart apply -f -", given=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    )
