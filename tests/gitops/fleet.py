"""Two real clusters that a real tool delivers to, with BIND. A platform team adopts them with the `failover` command."""

import hashlib
import json
import os
import secrets
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import cast

import dns.update
import yaml

from failover.lab.certificates import write_certificates
from failover.lab.free_ports import free_ports
from failover.status.conditions import conditions_of
from failover.status.document import Status
from failover.store.reader import NoStore, open_reader
from tests.servers.bind import BindPair
from tests.servers.gitops.repository import served_repository
from tests.servers.gitops.tool import DeliveryTool
from tests.servers.kubernetes.controlplane import ControlPlane, running, write_kubeconfig
from tests.servers.process import Process, ServerFailed, wait_until

from .ingress import Ingress
from .manifests import item

ZONE, PATIENCE_S = "corp.test", 300.0
ADDRESSES = {"east": "127.84.0.1", "west": "127.84.0.2"}
FAILOVER = (sys.executable, "-m", "failover")
TIMING = {"interval": "2s", "timeout": "2s", "rise": 3, "confirm": "6s", "stable": "10s", "lease": "60s"}


class DeliveredFleet:
    """Each cluster is a region, and runs its own copy of the tool. `stack` ends everything."""

    def __init__(self, folder: Path, tool: type[DeliveryTool], stack: ExitStack) -> None:
        self.folder, self.policies, self._stack = folder, folder / "policies", stack
        self.planes = {
            name: ControlPlane(name, folder / name, nodes=1, autoscaler=True, older=False)
            for name in ADDRESSES
        }
        stack.enter_context(running(list(self.planes.values())))
        self.git = stack.enter_context(served_repository(folder / "git"))
        self.tools = {
            name: stack.enter_context(tool(plane, self.git).running()) for name, plane in self.planes.items()
        }
        self.bind = BindPair(folder / "bind", zones=(ZONE,))
        stack.callback(self.bind.stop)
        self.bind.start()
        self._port, self._listen = free_ports(2)
        self._ingresses: dict[str, Ingress] = {}
        self._processes: list[Process] = []
        self._environment = {
            "KUBECONFIG": str(write_kubeconfig(folder / "admin.yaml", self.planes.values(), user="admin")),
            "FAILOVER_STATE": str(folder / "state"),
            "FAILOVER_POLICIES": str(self.policies),
            "XDG_CONFIG_HOME": str(folder / "config"),
        }
        for name, plane in self.planes.items():
            self._start_ingress(name)
            labels, services = (
                {"topology.kubernetes.io/region": f"r-{name}"},
                "/api/v1/namespaces/default/services",
            )
            plane.admin.patch(f"/api/v1/nodes/{name}-node-1", {"metadata": {"labels": labels}})
            plane.admin.create(
                services, item("v1", "Service", "ingress", type="LoadBalancer", ports=[{"port": self._port}])
            )
            plane.admin.patch(f"{services}/ingress/status", {"status": self._ingresses[name].status})

    def _start_ingress(self, cluster: str) -> None:
        self._ingresses[cluster] = Ingress(self.planes[cluster], ADDRESSES[cluster], self._port)
        self._stack.callback(self._ingresses[cluster].stop)

    def lose(self, cluster: str) -> None:
        self._ingresses[cluster].stop()
        self.planes[cluster].kill()

    def recover(self, cluster: str) -> None:
        self.planes[cluster].start()
        self._start_ingress(cluster)

    def publish(self, name: str, clusters: list[str]) -> None:
        update = dns.update.UpdateMessage(ZONE, keyring=self.bind.key.keyring())
        update.replace(name, 60, "A", *(ADDRESSES[one] for one in clusters))
        self.bind.update(update)

    def clients(self, name: str) -> dict[str, str]:
        """What a client gets at each cluster that DNS names, such as {"west": "release 1"}."""
        host = f"{name}.{ZONE}"
        published = self.bind.primary.values(host, "A")
        return {
            cluster: self._ask(address, host)
            for cluster, address in ADDRESSES.items()
            if address in published
        }

    def _ask(self, address: str, host: str) -> str:
        with suppress(OSError), closing(HTTPConnection(address, self._port, timeout=10)) as connection:
            connection.request("GET", "/", headers={"Host": host})
            return connection.getresponse().read().decode()
        return "no answer"

    def failover(self, *words: str, expect: int | None = 0) -> str:
        """All that the command prints."""
        done = subprocess.run(
            [*FAILOVER, *words],
            env=os.environ | self._environment,
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
            check=False,
        )
        with (self.folder / "commands.log").open("a") as log:
            log.write(f"$ failover {' '.join(words)}\n{done.stdout}{done.stderr}[{done.returncode}]\n")
        assert expect in (None, done.returncode), f"{done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def wait_for(self, read: Callable[[], object], expected: object) -> None:
        try:
            wait_until(
                lambda: read() == expected,
                what=str(expected),
                timeout_s=PATIENCE_S,
                processes=self._processes,
                poll_s=1,
            )
        except ServerFailed as error:
            error.add_note(f"Found {read()}\n{self.failover('status', expect=None)}")
            raise

    def edit(self, name: str, **lines: object) -> None:
        """Add to the `spec` in a file that `init` wrote."""
        document = yaml.safe_load((self.policies / f"{name}.yaml").read_text())
        self._write(name, document | {"spec": {**document["spec"], **lines}})

    def add_zone_and_vantages(self) -> None:
        servers = [{"address": one.address, "port": one.port} for one in self.bind.servers]
        zone = {"apex": ZONE, "primary": servers[0], "authoritative": servers, "resolvers": servers[:1]}
        self._write(
            "zone",
            item(
                "failover/v1alpha1",
                "DNSZone",
                "corp",
                **zone,
                tsigKeyFile=str(self.bind.key_file),
                adopt=True,
            ),
        )
        references = [{"name": f"ns{number}", "kind": "tcp", **one} for number, one in enumerate(servers)]
        vantages = [{"name": "control", "controller": True, "references": references}]
        for name in ("second", "third"):
            token, file = secrets.token_urlsafe(32), self.folder / f"{name}.token"
            file.touch(mode=0o600)
            file.write_text(token)
            vantages.append(
                {
                    "name": name,
                    "tokenSHA256": hashlib.sha256(token.encode()).hexdigest(),
                    "references": references,
                }
            )
        self.edit("fleet", vantages=vantages, probes={"allowCidrs": ["127.0.0.0/8"]}, timing=TIMING)

    def _write(self, name: str, document: object) -> None:
        (self.policies / f"{name}.yaml").write_text(json.dumps(document, indent=2))

    def start_controller(self) -> None:
        tls, listen = write_certificates(self.folder, ["127.0.0.1"], []), f"127.0.0.1:{self._listen}"
        commands = {
            "controller": [
                "run",
                f"--listen={listen}",
                f"--tls-cert={tls.certificate}",
                f"--tls-key={tls.key}",
            ]
        }
        for name in ("second", "third"):
            reach = (
                f"--controller=https://{listen}",
                f"--token-file={name}.token",
                f"--ca-file={tls.authority}",
            )
            commands[name] = ["vantage", f"--name={name}", *reach]
        for name, words in commands.items():
            process = Process(name, [*FAILOVER, *words], folder=self.folder, environment=self._environment)
            self._stack.callback(process.kill)
            self._processes.append(process)
            process.start()
        self.wait_for(self._verdicts, {"HEALTHY"})

    def conditions(self) -> set[str]:
        """The codes of all that `status` reports, notes included."""
        with closing(open_reader(self.folder / "state")) as reader:
            status = cast(Status, reader.document("status"))
        return {one.code for one in conditions_of(status, time.time())}

    def _verdicts(self) -> set[str]:
        with suppress(NoStore), closing(open_reader(self.folder / "state")) as reader:
            if (status := reader.document("status")) and not status["warm_up"]:
                return {one["verdict"] for one in status["clusters"]}
        return set()


@contextmanager
def delivered_fleet(folder: Path, tool: type[DeliveryTool]) -> Iterator[DeliveredFleet]:
    with ExitStack() as stack:
        yield DeliveredFleet(folder, tool, stack)
