"""A fleet whose clusters can be destroyed and built again: the lab's API servers, BIND, and a real controller with two vantages."""

import asyncio
import base64
import json
import os
import sys
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

import dns.update
import yaml

from failover.cli.install.access import write_admin
from failover.cli.install.site import wait
from failover.cli.membership.files import write_private
from failover.kube.joining.owner import FLEET_ANNOTATION
from failover.lab.certificates import write_certificates
from failover.lab.free_ports import free_ports
from failover.lab.region import (
    ALLOW_ALL_RULES,
    KINDS,
    ApiServer,
    Kubelets,
    ObjectStore,
    TokenTable,
    create_objects,
)
from failover.store.reader import NoStore, open_reader
from failover.web.tokens import new_token, token_digest
from tests.federation.newcomer import Newcomer, deployment, thing
from tests.servers.bind import BindPair
from tests.servers.kubernetes.api import Requests
from tests.servers.process import Process, kill_all, wait_until

ZONE, HOST = "corp.test", "127.0.0.1"
FILES = "/api/v1/namespaces/failover/secrets/failover-files"
TIMING = {
    "interval": "3s",
    "timeout": "3s",
    "rise": 3,
    "holdDown": {"changes": 100},
    "confirm": "6s",
    "stable": "10s",
    "lease": "60s",
}


class LabCluster:
    """An API server with a CA of its own, the Deployment `shop/web` as Git has it, and an ingress."""

    def __init__(self, folder: Path, name: str, region: str, address: str, ingress_port: int) -> None:
        tls, self.store, (port,) = (
            write_certificates(Path(mkdtemp(dir=folder)), [HOST], []),
            ObjectStore(),
            free_ports(1),
        )
        place = {"name": name, "nodes": 2, "provider": "alpha", "region": region, "datacenter": region}
        create_objects(self.store, place, [])
        for namespace in ("default", "shop"):
            self.store.create(KINDS["", "namespaces"], "", {"metadata": {"name": namespace}})
        tokens = TokenTable({"token": ("admin", ALLOW_ALL_RULES)})
        self._server = ApiServer(
            self.store, tokens, Kubelets(store=self.store), host=HOST, port=port, tls=tls.server()
        )
        wait(self._server.start())
        self._ingress = wait(asyncio.start_server(_answer, address, ingress_port))
        self.access = {"server": f"https://{HOST}:{port}", "certificate-authority": str(tls.authority)}
        self.admin = Requests(port=port, certificate=tls.authority, token="token")
        self.apply(
            "/apis/apps/v1/namespaces/shop/deployments/web",
            deployment("shop/web", 2),
        )
        path, spec = (
            "/api/v1/namespaces/default/services/ingress",
            {"type": "LoadBalancer", "ports": [{"port": ingress_port}]},
        )
        self.apply(path, thing("v1", "Service", "default/ingress", spec=spec))
        self.admin.patch(f"{path}/status", {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}})

    def apply(self, path: str, item: dict[str, Any]) -> None:
        code, answer = self.admin.request(
            "PATCH",
            f"{path}?fieldManager=kubectl",
            item,
            content_type="application/apply-patch+yaml",
        )
        assert code < 300, answer

    @property
    def replicas(self) -> int:
        return int(self.admin.get("/apis/apps/v1/namespaces/shop/deployments/web")["spec"]["replicas"])

    async def destroy(self) -> None:
        if self._ingress.is_serving():
            self._ingress.close()
            web = self._server._runner.server
            await self._server.stop()
            for one in web.connections:  # one that was opened during the shutdown outlives it
                one.force_close()


async def _answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with closing(writer), suppress(OSError):
        await reader.read(65536)
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")


class ReplaceableFleet:
    """`east`, `west` and `blue` serve `shop` at 127.0.84.1, .2 and .3. The policy names each of them."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self._folder, self._stack = folder, stack
        self._port, self._listen = free_ports(2)
        self._processes: list[Process] = []
        self._client = ""
        self.clusters: dict[str, LabCluster] = {}
        self.person = Newcomer(folder / "kubeconfig", folder)
        self._state = self.person.state
        self._bind = BindPair(folder / "bind", zones=(ZONE,))
        stack.callback(self._bind.stop)
        stack.callback(kill_all, self._processes)
        self._bind.start()
        update = dns.update.UpdateMessage(ZONE, keyring=self._bind.key.keyring())
        for number, name in enumerate(("east", "west", "blue"), 1):
            self.build(name, f"r-{name}", number)
            update.add("shop", 1, "A", f"127.0.84.{number}")
        self._bind.update(update)
        self.types("failover init east west blue --fleet corp")
        self.types("failover join east west blue --endpoint service/default/ingress")
        self._describe()
        self.place("east", "west", "blue")

    def build(self, name: str, region: str, number: int) -> None:
        cluster = self.clusters[name] = LabCluster(
            self._folder, name, region, f"127.0.84.{number}", self._port
        )
        self._stack.callback(lambda: wait(cluster.destroy()))
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "users": [{"name": "admin", "user": {"token": "token"}}],
            "clusters": [{"name": name, "cluster": one.access} for name, one in self.clusters.items()],
            "contexts": [
                {"name": name, "context": {"cluster": name, "user": "admin"}} for name in self.clusters
            ],
        }
        write_private(self._folder / "kubeconfig", json.dumps(config))

    def destroy(self, name: str) -> None:
        wait(self.clusters[name].destroy())

    def types(self, line: str, *, ends: int = 0) -> str:
        said = self.person.types(f"export XDG_CONFIG_HOME={self._folder} {self._client}; {line}", ends=ends)
        print(f"$ {line}\n{said}")
        return " ".join(said.split())

    def published(self) -> set[int]:
        """The last number of each address that the name server gives."""
        return {int(one.rpartition(".")[2]) for one in self._bind.primary.values(f"shop.{ZONE}", "A")}

    def place(self, *clusters: str) -> None:
        names = [{"name": f"shop.{ZONE}", "zone": "corp", "ttl": "1s"}]
        self._edit("shop", placement=[{"cluster": one} for one in clusters], dns=names, failbackSteps=[100])

    def _edit(self, name: str, **spec: Any) -> None:
        file = self.person.policies / f"{name}.yaml"
        document = yaml.safe_load(file.read_text())
        write_private(file, json.dumps(document | {"spec": document["spec"] | spec}))

    def _describe(self) -> None:
        servers = [{"address": one.address, "port": one.port} for one in self._bind.servers]
        write_private(key := self.person.state / "kubeconfigs/tsig.key", self._bind.key_file.read_text())
        spec = {"apex": ZONE, "primary": servers[0], "authoritative": servers[:1], "resolvers": servers[:1]}
        zone = thing(
            "failover/v1alpha1", "DNSZone", "corp", spec=spec | {"tsigKeyFile": str(key), "adopt": True}
        )
        (self.person.policies / "zone.yaml").write_text(json.dumps(zone))
        references = [{"name": f"ns{number}", "kind": "tcp", **one} for number, one in enumerate(servers)]
        vantages = [{"name": "west", "controller": True, "references": references}]
        for name in ("second", "third"):
            write_private(self._folder / f"{name}.token", token := new_token())
            vantages.append({"name": name, "tokenSHA256": token_digest(token), "references": references})
        self._edit("fleet", vantages=vantages, probes={"allowCidrs": ["127.0.0.0/8"]}, timing=TIMING)

    def start(self, *, installed: bool) -> None:
        """`installed`: as in a pod in `west`, the controller follows pushes, and has only the files of its Secret."""
        tls, url = write_certificates(self._folder, [HOST], []), f"https://{HOST}:{self._listen}"
        policies = str(self.person.policies)
        if installed:
            write_admin(self.person.policies, "carol", token := new_token())
            self._client = (
                f"FAILOVER_CONTROLLERS={url} FAILOVER_CA_FILE={tls.authority} FAILOVER_TOKEN={token}"
            )
            data = {
                one.name: base64.b64encode(one.read_bytes()).decode()
                for one in self._state.glob("kubeconfigs/*")
            }
            marks = {
                "labels": {"app.kubernetes.io/part-of": "failover"},
                "annotations": {FLEET_ANNOTATION: "corp"},
            }
            self.clusters["west"].apply(
                FILES, thing("v1", "Secret", "failover/failover-files", metadata=marks, data=data)
            )
            self.mount_secret()
            self._state = self._folder / "pod"
            policies = f"store: --seed-policies {policies} --secrets {self._folder}/mounted --secrets-by-name"
        listening = f"--listen {HOST}:{self._listen} --tls-cert {tls.certificate} --tls-key {tls.key}"
        self._spawn("controller", f"run --state {self._state} --policies {policies} {listening}")
        for name in ("second", "third"):
            self._spawn(
                name,
                f"vantage --name {name} --controller {url} --token-file {name}.token --ca-file {tls.authority}",
            )
        self.await_verdict("HEALTHY", *self.clusters)

    def secret(self) -> dict[str, str]:
        data = self.clusters["west"].admin.get(FILES)["data"]
        return {name: base64.b64decode(value).decode() for name, value in data.items()}

    def mount_secret(self) -> None:
        """Does the kubelet's part."""
        for name, text in self.secret().items():
            write_private(self._folder / "mounted" / name, text)

    def _spawn(self, name: str, line: str) -> None:
        words = [sys.executable, "-m", "failover", *line.split()]
        self._processes.append(Process(name, words, folder=self._folder, environment=dict(os.environ)))
        self._processes[-1].start()

    def until(self, check: Callable[[Any], object], what: str) -> None:
        """Waits until the controller's status passes the check."""

        def passes() -> bool:
            with suppress(NoStore), closing(open_reader(self._state)) as store:
                return bool((status := store.document("status")) and not status["warm_up"] and check(status))
            return False

        wait_until(passes, what=what, timeout_s=120, processes=self._processes)

    def await_verdict(self, verdict: str, *names: str) -> None:
        self.until(
            lambda status: (
                {one["name"] for one in status["clusters"] if one["verdict"] == verdict} >= set(names)
            ),
            f"{names} {verdict}",
        )
