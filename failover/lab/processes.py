"""Configures, starts, stops and kills the processes of a lab, the test fleet that runs on one machine.

Each process has a name, which is also that of its log file. For example, `names` serves DNS, `region-north` serves the fake
clusters of one region, and `vantage-north` probes. In a lab with etcd, each region also has a "site": one controller and one
etcd member, with TCP relays that add network delay.
"""

import contextlib
import json
import os
import secrets
import signal
import socket
import subprocess
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from failover.lab.certificates import LabCertificates, write_certificates
from failover.lab.etcd import PREFIX, LabSite, find_etcd, member_arguments, routes_of
from failover.lab.launcher import LaunchedProcess, Launcher
from failover.lab.loopback import loopback_problem
from failover.lab.owner_records import owner_records
from failover.lab.topology import (
    DATABASE,
    ZONE,
    Lab,
    credentials_path,
    member_host,
    ttl_s,
    workload_names,
    write_policies,
)
from failover.model.errors import FailoverError
from failover.web.new_user import client_file_text, user_document

KEY_NAME = "failover-lab"
LAB_ADMIN = "lab-admin"
START_TIMEOUT_S = 120.0


class LabError(FailoverError):
    """A lab process did not start, or died. The message contains the end of its log."""


@dataclass(slots=True)
class LabProcesses:
    """A lab that runs in a folder. It ends only processes that it started."""

    lab: Lab
    folder: Path
    certificates: LabCertificates | None = None
    running: dict[str, LaunchedProcess] = field(default_factory=dict)
    tokens: dict[str, Path] = field(default_factory=dict)
    dead_servers: set[int] = field(default_factory=set)
    """Name servers that a fault has switched off. Checks skip them."""
    _launcher: Launcher | None = None

    @property
    def state(self) -> Path:
        """The controller's state directory. With several controllers, that of the last."""
        return self.state_of(self.lab.sites[-1].region) if self.lab.sites else self.folder / "state"

    def state_of(self, region: str) -> Path:
        return self.folder / "state" / region

    @property
    def policies(self) -> Path:
        return self.folder / "policies"

    @property
    def asleep(self) -> Path:
        """The file that `lab.sleeper` creates when it has frozen the controller. It later holds the outcomes of the delayed DNS
        changes.
        """
        return self.folder / "asleep"

    # -- files ---------------------------------------------------------------------------------------------------------

    def prepare(self) -> None:
        """Write certificates, keys, kubeconfig, policies, and the configuration of each process. Raises LabError."""
        lab, folder = self.lab, self.folder
        needed = (*(one.address for one in lab.clusters), *(one.source for one in lab.vantages))
        if problem := loopback_problem(needed):
            raise LabError(problem)
        self._launcher = self._launcher or Launcher()  # it imports while the files are written
        folder.mkdir(parents=True, exist_ok=True)
        folder.chmod(0o700)
        if not (folder / ".gitignore").exists() and not (folder / ".git").exists():
            (folder / ".gitignore").write_text("# A lab's keys, tokens and state.\n*\n")
        addresses = ["127.0.0.1", *(cluster.address for cluster in lab.clusters)]
        names = [lab.hostname_of(cluster) for cluster in lab.clusters]
        names += [f"{one.name}.{ZONE}" for one in lab.applications]
        self.certificates = write_certificates(folder, addresses, ["localhost", *names])
        token, secret = secrets.token_urlsafe(24), _base64(secrets.token_bytes(32))
        self._write_key(secret)
        self._write_kubeconfig(token)
        self.tokens = write_policies(
            lab,
            folder,
            ca_file=self.certificates.authority,
            tsig_key=folder / "tsig.key",
            kubeconfig=folder / "kubeconfig.yaml",
        )
        if lab.remote:
            self.add_user(LAB_ADMIN, role="admin")
        for one in lab.clusters:  # a new lab in an old folder starts from scratch
            (folder / f"{one.name}.ledger").unlink(missing_ok=True)
        for region in lab.regions:
            self._write_process_config(f"region-{region}", self._region_config(region, token))
        self._write_process_config("names", self._names(secret))
        if lab.database:
            self._write_process_config("database", {"name": DATABASE, "members": lab.members})

    def add_user(self, name: str, **spec: Any) -> Path:
        """Write a user into the policies. Returns its client file."""
        assert self.certificates is not None
        token, file = secrets.token_urlsafe(32), self.folder / f"{name}.config"
        (self.policies / f"user-{name}.yaml").write_text(
            yaml.safe_dump(user_document(name, token, **spec), sort_keys=False)
        )
        file.touch(mode=0o600)
        file.write_text(
            client_file_text(
                "lab",
                self._controller_urls(),
                token,
                ca=self.certificates.authority.read_text(),
                lab=str(self.folder),
            )
        )
        return file

    def _write_process_config(self, name: str, told: dict[str, Any]) -> None:
        path = self.folder / f"{name}.json"
        path.touch(mode=0o600)
        path.write_text(json.dumps(told, indent=1))

    def _write_key(self, secret: str) -> None:
        path = self.folder / "tsig.key"
        path.touch(mode=0o600)
        path.write_text(f'key "{KEY_NAME}" {{\n  algorithm hmac-sha256;\n  secret "{secret}";\n}};\n')

    def _write_kubeconfig(self, token: str) -> None:
        lab = self.lab
        assert self.certificates is not None
        clusters = [
            {
                "name": one.name,
                "cluster": {
                    "server": f"https://127.0.0.1:{one.api_port}",
                    "certificate-authority": str(self.certificates.authority),
                },
            }
            for one in lab.clusters
        ]
        value = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": lab.clusters[0].name,
            "clusters": clusters,
            "users": [{"name": "failover-lab", "user": {"token": token}}],
            "contexts": [
                {"name": one.name, "context": {"cluster": one.name, "user": "failover-lab"}}
                for one in lab.clusters
            ],
        }
        path = self.folder / "kubeconfig.yaml"
        path.touch(mode=0o600)
        path.write_text(yaml.safe_dump(value, sort_keys=False))

    def _region_config(self, region: str, token: str) -> dict[str, Any]:
        assert self.certificates is not None
        clusters = [one for one in self.lab.clusters if one.region == region]
        first = {
            app.name: [one.name for one in self.lab.initial_clusters(app)] for app in self.lab.applications
        }
        return {
            "certificate": str(self.certificates.certificate),
            "key": str(self.certificates.key),
            "token": token,
            "ready_s": self.lab.ready_s,
            "members": self.lab.members,
            "database": str(self.folder / "database.sock"),
            "workloads": [
                {
                    "namespace": app.name,
                    "name": name,
                    "replicas": app.replicas // len(first[app.name]),
                    "only_in": first[app.name],
                }
                for app in self.lab.applications
                for name in workload_names(app)
                if any(cluster in self.lab.serving for cluster in clusters)
            ],
            "clusters": [
                {
                    "name": one.name,
                    "provider": one.provider,
                    "region": one.region,
                    "datacenter": one.datacenter,
                    "address": one.address,
                    "endpoint_port": one.endpoint_port,
                    "api_port": one.api_port,
                    "nodes": one.nodes,
                    "node": self.lab.node,
                    "ledger": str(self.folder / f"{one.name}.ledger"),
                }
                for one in clusters
            ],
        }

    def _names(self, secret: str) -> dict[str, Any]:
        """Build the configuration of the process `names`: the DNS providers and their initial records."""
        records = [
            {
                "name": f"{app.name}.{ZONE}.",
                "ttl": ttl_s(self.lab),
                "values": sorted(one.address for one in self.lab.initial_clusters(app)),
            }
            for app in self.lab.applications
        ]
        aliases = {f"{DATABASE}.{ZONE}.": f"{member_host(one)}." for one in self.lab.members[:1]}
        balancers = {self.lab.hostname_of(one): one.address for one in self.lab.serving}
        return {
            "apex": ZONE,
            "prepare": self.lab.prepare,
            "providers": [
                {
                    "provider": provider,
                    "ports": list(self.lab.dns_ports[2 * number : 2 * number + 2]),
                    "api_port": self.lab.dns_api_ports[number],
                    "credentials": str(credentials_path(self.folder, provider)),
                    "owner_records": owner_records(self.lab, provider),
                }
                for number, provider in enumerate(self.lab.dns)
            ],
            "key_name": KEY_NAME,
            "secret": secret,
            "records": [] if self.lab.steer else records,
            "aliases": aliases,
            "load_balancers": balancers if self.lab.steer else {},
        }

    # -- processes -----------------------------------------------------------------------------------------------------

    def start_world(self) -> None:
        """Start name servers, database and regions, and wait until all are ready."""
        if self.lab.database:
            (self.folder / "database.sock").unlink(missing_ok=True)
            self._spawn("database", "database", [str(self.folder / "database.json")])
            self._await_ready("database")
        self._spawn("names", "names", [str(self.folder / "names.json")])
        for region in self.lab.regions:
            self.spawn_region(region)
        for name in ["names", *(f"region-{region}" for region in self.lab.regions)]:
            self._await_ready(name)

    def spawn_region(self, region: str) -> None:
        """Start or restart the process of a region."""
        file = self.folder / f"region-{region}.json"
        file.with_suffix(".sock").unlink(missing_ok=True)
        self._spawn(f"region-{region}", "region", [str(file)])

    def start_vantages(self) -> None:
        """Start all vantages except the controller's own."""
        for vantage in self.lab.vantages:
            if not vantage.controller:
                self.spawn_vantage(vantage.name)

    def spawn_vantage(self, name: str) -> None:
        """Start or restart one vantage."""
        assert self.certificates is not None
        vantage = next(one for one in self.lab.vantages if one.name == name)
        self._spawn(
            f"vantage-{name}",
            "failover",
            [
                *("vantage", "--name", name),
                *(word for url in self._controller_urls() for word in ("--controller", url)),
                *("--token-file", str(self.tokens[name]), "--ca-file", str(self.certificates.authority)),
                *("--source-address", vantage.source),
            ],
        )

    def _controller_urls(self) -> list[str]:
        ports = [self.lab.listen_port, *([self.lab.standby_port] if self.lab.standby_port else [])]
        return [f"https://127.0.0.1:{port}" for port in [one.listen for one in self.lab.sites] or ports]

    def start_sites(self, *, controllers: bool = True) -> None:
        """Start etcd, and then the controllers. The first region's controller becomes the leader."""
        for site in self.lab.sites:
            self._spawn(
                f"peers-{site.region}", "relay", [f"{site.peer_relay}:{site.peer}:{self.lab.distance_s / 2}"]
            )
            self._spawn(f"path-{site.region}", "relay", routes_of(site, self.lab.sites, self.lab.distance_s))
            self.spawn_etcd_member(site)
        for site in self.lab.sites if controllers else ():
            self.spawn_site_controller(site)
            if site is self.lab.sites[0]:
                self._await_ready(f"controller-{site.region}", "is the leader with epoch")

    def spawn_etcd_member(self, site: LabSite) -> None:
        """Start or restart a region's member of etcd."""
        if (program := find_etcd()) is None:
            raise LabError("there is no etcd on the PATH: install it, or build it with `make kube-servers`")
        data = self.folder / "state" / f"etcd-{site.region}"
        self._spawn(f"etcd-{site.region}", "etcd", [program, *member_arguments(site, self.lab.sites, data)])

    def spawn_site_controller(self, site: LabSite, prefix: str = PREFIX, policy: Sequence[str] = ()) -> None:
        """Start or restart a region's controller. `policy` replaces the command-line options that say where its policy comes from."""
        own = next(one for one in self.lab.vantages if one.name == site.region)
        options = (
            "--state",
            str(self.state_of(site.region)),
            "--store",
            site.store(prefix),
            "--vantage",
            own.name,
        )
        self._spawn(
            f"controller-{site.region}",
            "failover",
            self._controller_arguments(options, site.listen, own.source, policy),
        )

    def _controller_arguments(
        self, options: Sequence[str], port: int, source: str, policy: Sequence[str] = ()
    ) -> list[str]:
        assert self.certificates is not None
        pushes = ("--until-pushed", "--secrets", str(self.folder)) if self.lab.remote else ()
        return [
            *("run", *options, *(policy or ("--policies", str(self.policies), *pushes))),
            *("--listen", f"127.0.0.1:{port}", "--source-address", source),
            *("--tls-cert", str(self.certificates.certificate), "--tls-key", str(self.certificates.key)),
        ]

    def start_controller(
        self, name: str = "controller", *, sleeps: bool = False, policy: Sequence[str] = ()
    ) -> None:
        """Start a controller with `failover run`, as a user would. The name `standby` starts a second one. A lab with etcd starts
        all sites instead.

        With `sleeps`, the controller freezes between its last permit check and its first DNS changes (`lab.sleeper`). `policy`
        replaces the command-line options that say where its policy comes from.
        """
        if self.lab.sites:
            self.start_sites()
            return
        own = next(one for one in self.lab.vantages if one.controller)
        port = self.lab.standby_port if name == "standby" else self.lab.listen_port
        line = self._controller_arguments(("--state", str(self.state)), port, own.source, policy)
        self._spawn(name, "sleeper" if sleeps else "failover", [str(self.asleep), *line] if sleeps else line)

    def start_dashboard(self) -> str:
        """Start the live page, and return its address."""
        address = f"127.0.0.1:{self.lab.dashboard_port}"
        (self.folder / "dashboard.log").unlink(missing_ok=True)
        self._spawn("dashboard", "failover", ["dashboard", "--state", str(self.state), "--listen", address])
        self._await_ready("dashboard", address + "/")
        return f"http://{address}/"

    def _spawn(self, name: str, program: str, arguments: Sequence[str]) -> None:
        self._launcher = self._launcher or Launcher()
        try:
            self.running[name] = self._launcher.start(program, arguments, self.folder / f"{name}.log")
        except OSError as error:
            raise LabError(f"{name} cannot be started: {error}") from None

    def _await_ready(self, name: str, word: str = "ready") -> None:
        deadline = time.monotonic() + START_TIMEOUT_S
        while word not in self.log_tail(name):
            if self.running[name].poll() is not None or time.monotonic() > deadline:
                raise LabError(f"{name} did not start:\n{self.log_tail(name)}")
            time.sleep(0.02)

    def log_tail(self, name: str) -> str:
        """The end of a process's log."""
        with contextlib.suppress(OSError):
            return (self.folder / f"{name}.log").read_text(errors="replace")[-3000:]
        return ""

    def send_signal(self, name: str, number: int) -> None:
        """Send a signal to one process of this lab."""
        process = self.running.get(name)
        if process is not None and process.poll() is None:
            os.kill(process.pid, number)

    def runs(self, name: str) -> bool:
        """True if this process of the lab exists, frozen or not."""
        process = self.running.get(name)
        return process is not None and process.poll() is None

    def kill(self, name: str) -> None:
        """Kill a process with SIGKILL and wait for its end."""
        self.send_signal(name, signal.SIGKILL)
        process = self.running.pop(name, None)
        if process is not None:
            process.wait()

    def tell(self, name: str, asked: dict[str, Any]) -> None:
        """Send a request to the control socket of a region or of the name servers. Raises LabError if the process
        refuses it.
        """
        if (answer := self._exchange(name, asked)) != "ok":
            raise LabError(
                f"lab process {name} did not apply the fault: {answer or 'the connection was closed'}"
            )

    def ask(self, name: str, asked: dict[str, Any]) -> Any:
        """Like `tell`, but returns the JSON answer."""
        answer = self._exchange(name, asked)
        try:
            return json.loads(answer)
        except ValueError:
            raise LabError(
                f"lab process {name} sent no valid answer: {answer or 'the connection was closed'}"
            ) from None

    def _exchange(self, name: str, asked: dict[str, Any]) -> str:
        """Send one JSON line to a process's control socket, and return the line that it answers."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
            connection.settimeout(5.0)
            try:
                connection.connect(str(self.folder / f"{name}.sock"))
                connection.sendall(json.dumps(asked).encode() + b"\n")
                return connection.makefile("rb").readline().decode().strip()
            except OSError as error:
                raise LabError(f"lab process {name} cannot be reached: {error}") from None

    def stop(self) -> None:
        """Stop all processes: the controller with SIGTERM, the others with SIGKILL."""
        self.send_signal("controller", signal.SIGTERM)
        controller = self.running.get("controller")
        if controller is not None:
            with contextlib.suppress(subprocess.TimeoutExpired):
                controller.wait(timeout=3.0)
        for name in list(self.running):
            self.kill(name)
        if self._launcher is not None:
            self._launcher.stop()
            self._launcher = None


def _base64(data: bytes) -> str:
    import base64

    return base64.b64encode(data).decode()
