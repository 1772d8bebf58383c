"""docs/guides/installation-by-hand.md on three real clusters: its commands are typed as they stand, then six things are broken at once."""

import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any

import dns.update

from failover.lab.free_ports import free_ports
from tests.servers.bind import BindPair, TsigKey
from tests.servers.kubernetes.controlplane import ControlPlane, running, write_kubeconfig
from tests.servers.process import Process

PAGE = (Path(__file__).parents[2] / "docs/guides/installation-by-hand.md").read_text()
CLUSTERS = {"north-1": "127.0.1.1", "south-1": "127.0.1.2", "west-1": "127.0.1.3"}
ZONE = "example.test"
PATIENCE_S = 240.0
"""For a busy machine; some 15 s are enough on an idle one."""

CLUSTER = """
        - name: {region}
          datacenters:
            - name: {region}-a
              clusters:
                - name: {name}
                  endpoint: {{ipv4: [{address}], hostname: {name}.example.test}}
                  access: {{kubeconfig: {name}.yaml}}
                  fence: policy
                  probe: {{kind: http, port: {port}}}"""
VANTAGE = """
    - name: {name}
      {identity}
      references:
        - {{name: ns1, address: 127.0.0.1, port: {ports[0]}}}
        - {{name: ns2, address: 127.0.0.1, port: {ports[1]}}}"""
POLICIES = """\
apiVersion: failover/v1alpha1
kind: Fleet
metadata: {{name: mine}}
spec:
  profile: fast
  probes: {{allowCidrs: [127.0.0.0/8]}}
  providers:
    - name: own
      regions:{clusters}
  vantages:{vantages}
---
apiVersion: failover/v1alpha1
kind: DNSZone
metadata: {{name: example-test}}
spec:
  apex: example.test
  primary: {{address: 127.0.0.1, port: {ports[0]}}}
  authoritative: [{{address: 127.0.0.1, port: {ports[0]}}}, {{address: 127.0.0.1, port: {ports[1]}}}]
  tsigKeyFile: tsig.key
---
apiVersion: failover/v1alpha1
kind: Application
metadata: {{name: shop}}
spec:
  mode: recommend
  onShortage: hold
  workloads:
    - {{namespace: shop, name: web, placement: [{{domain: provider/own}}]}}
  dns:
    - {{name: shop.example.test, zone: example-test}}
"""
REVOKE = "kubectl --context north-1 --namespace failover delete serviceaccount failover"
FORBID = """kubectl --context south-1 --namespace shop patch role failover --type json \
    --patch '[{"op": "remove", "path": "/rules/1"}]'"""
STEERING = (
    ("shop", "HTTPS", "1 north-1.example.test."),
    ("a-shop", "TXT", '"heritage=external-dns,external-dns/owner=prod"'),
)
TOLD = (
    ("north-1: the API server refuses the token in /", "north-1.token: renew it"),
    (
        "south-1: does not allow failover to patch deployments.apps/scale web in namespace shop",
        "`failover rbac --cluster south-1`",
    ),
    ("west-1: does not reject writes", "`failover rbac --fence --cluster west-1`"),
    ("example-test: shop.example.test. HTTPS sends clients to north-1.example.test.", "or remove it"),
    ("example-test: shop.example.test. belongs to external-dns (owner prod)", "Exclude the DNS name"),
    ("vantage third: cannot vote", "`failover vantage --name third`"),
)
"""Of each fault its place and its remedy."""


def blocks(step: int) -> list[str]:
    """The commands of one step of the page."""
    text = PAGE.partition(f"\n## {step}. ")[2].partition("\n## ")[0]
    return re.findall(r"^```sh\n(.*?)^```$", text, re.M | re.S)


class Engineer:
    """Types the page's commands in a directory, with names and addresses of this machine."""

    def __init__(self, folder: Path, kubectl: str) -> None:
        self.folder = folder
        listen, metrics = free_ports(2)
        self.instead = {
            "/etc/failover": str(folder),
            "/var/lib/failover": str(folder.parent / "state"),
            "0.0.0.0:7443": f"127.0.0.1:{listen}",
            "failover.example.net:7443": f"localhost:{listen}",
            "failover.example.net": "localhost",
            "127.0.0.1:9464": f"127.0.0.1:{metrics}",
            "ca.pem": "tls.crt",
        }
        programs = (Path(sys.executable).parent, Path(kubectl).parent, os.environ["PATH"], "/usr/sbin")
        self.environment = {
            **os.environ,
            "PATH": ":".join(map(str, programs)),
            "KUBECONFIG": str(folder / "administrator"),
            "FAILOVER_POLICIES": str(folder),
            "FAILOVER_STATE": str(folder.parent / "state"),
        }

    def here(self, text: str, **names: str) -> str:
        """The text with what this machine has instead. `names`: more of it."""
        for old, new in (names | self.instead).items():
            text = text.replace(old, new)
        return text

    def type(self, text: str, **names: str) -> str:
        """What a shell shows. Fails where a command does."""
        command = ["bash", "-euo", "pipefail", "-c", self.here(text, **names)]
        done = subprocess.run(
            command, cwd=self.folder, env=self.environment, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, f"{command[-1]}\n{done.stdout}{done.stderr}"
        return done.stdout

    def leave_running(self, line: str, **names: str) -> Process:
        """A command that never ends."""
        command = self.here(line.strip(), **names)
        name = "-".join(re.findall(r"^failover (\w+)(?: --name (\w+))?", command)[0]).strip("-")
        process = Process(
            name, ["bash", "-c", f"exec {command}"], folder=self.folder, environment=self.environment
        )
        process.start()
        return process

    def live(self) -> list[dict[str, Any]]:
        """What `validate --live` finds, without warnings."""
        command = ["failover", "validate", "--live", "--output", "json"]
        done = subprocess.run(
            command, cwd=self.folder, env=self.environment, capture_output=True, text=True, check=False
        )
        assert done.stdout, done.stderr
        found = [item for item in json.loads(done.stdout)["live"] if not item["warning"]]
        assert done.returncode == bool(found)
        return found

    def install(self, cluster: str, *, fence: bool = True) -> None:
        """Step 3. Without a fence it is not followed to the letter."""
        account, kubeconfig, renewal = blocks(3)
        self.type(account if fence else account.replace("--fence ", ""), east=cluster)
        self.type(kubeconfig, east=cluster)
        deadline = time.monotonic() + PATIENCE_S
        while True:
            try:
                self.type(renewal, east=cluster)
                return
            except AssertionError:  # an API server takes a moment to know a new right
                if time.monotonic() > deadline:
                    raise
            time.sleep(0.5)


class Page(BaseHTTPRequestHandler):
    """A client endpoint."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Nobody reads it."""


@contextmanager
def endpoints() -> Iterator[int]:
    """One for each cluster, all on one port."""
    (port,) = free_ports(1)
    servers = [ThreadingHTTPServer((address, port), Page) for address in CLUSTERS.values()]
    for server in servers:
        Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield port
    finally:
        for server in servers:
            server.shutdown()
            server.server_close()


def change(bind: BindPair, *, add: bool) -> None:
    """Put records beside the application's name, or take them away."""
    update = dns.update.UpdateMessage(ZONE, keyring=bind.key.keyring())
    for owner, kind, value in STEERING:
        if add:
            update.add(owner, 60, kind, value)
        else:
            update.delete(owner, kind)
    assert bind.update(update) == 0


def write_policies(engineer: Engineer, bind: BindPair, port: int) -> None:
    """Steps 2 and 6: a fleet of our own, with a token for each vantage."""
    ports = (bind.primary.port, bind.secondary.port)
    digests = {name: engineer.type(blocks(6)[0], elsewhere=name).strip() for name in ("elsewhere", "third")}
    identities = {
        "control": "controller: true",
        **{name: f"tokenSHA256: {one}" for name, one in digests.items()},
    }
    text = POLICIES.format(
        ports=ports,
        clusters="".join(
            CLUSTER.format(name=name, region=name[:-2], address=address, port=port)
            for name, address in CLUSTERS.items()
        ),
        vantages="".join(
            VANTAGE.format(name=name, identity=one, ports=ports) for name, one in identities.items()
        ),
    )
    (engineer.folder / "fleet.yaml").write_text(text)


def until(engineer: Engineer, problems: int) -> list[dict[str, Any]]:
    """What `validate --live` finds, once it is so much."""
    deadline = time.monotonic() + PATIENCE_S
    while len(found := engineer.live()) != problems:
        assert time.monotonic() < deadline, found
        time.sleep(1)
    return found


def test_the_page_installs_and_the_live_check_names_six_faults(
    bind_tier: None, kubernetes_tier: None, kubectl: str, tmp_path: Path
) -> None:
    folder = tmp_path / "etc"
    folder.mkdir()
    engineer = Engineer(folder, kubectl)
    planes = [ControlPlane(name, tmp_path / name, nodes=1) for name in CLUSTERS]
    with ExitStack() as stack:
        engineer.type(blocks(4)[0])
        (secret,) = re.findall(r'secret "(.*)"', (folder / "tsig.key").read_text())
        (grant,) = re.findall(r"update-policy { (.*) };", PAGE)
        key = TsigKey(name="failover", secret=secret)
        bind = BindPair(tmp_path / "bind", key=key, update_policy=grant)
        stack.callback(bind.stop)
        bind.start()
        bind.add_zone(ZONE, [f"shop 60 IN A {address}" for address in CLUSTERS.values()])
        write_policies(engineer, bind, stack.enter_context(endpoints()))
        stack.enter_context(running(planes))
        write_kubeconfig(folder / "administrator", planes, user="admin")
        for plane in planes:
            plane.admin.create("/api/v1/namespaces", {"metadata": {"name": "shop"}})
            plane.create_deployment("web", 1, namespace="shop")
            engineer.install(plane.name, fence=plane.name != "west-1")

        for fault in (REVOKE, FORBID):
            engineer.type(fault)
        change(bind, add=True)
        certificate, controller, *_ = blocks(5)
        engineer.type(certificate)
        (vantage,) = (block for block in blocks(6) if block.startswith("failover vantage "))
        for line in (controller, vantage):
            stack.callback(engineer.leave_running(line).kill)

        told = [f"{item['target']}: {item['sentence']}" for item in until(engineer, 6)]
        for place, remedy in TOLD:
            assert [place in one and remedy in one for one in told].count(True) == 1, (place, told)

        for name in CLUSTERS:
            engineer.install(name)
        change(bind, add=False)
        stack.callback(engineer.leave_running(vantage, elsewhere="third").kill)
        until(engineer, 0)
