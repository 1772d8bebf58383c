"""A fleet of real servers in the shape of the lab's: the same topology, policies, vantages and controller processes."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from failover.kube.permissions.rbac import manifest, shipped_namespaces
from failover.lab.presets import make_lab
from failover.lab.processes import LabProcesses
from failover.lab.topology import ZONE, workload_names
from failover.policy import load
from failover.store.reader import NoStore, open_reader
from tests.kube.places import apply_document
from tests.servers.bind import BindPair
from tests.servers.kubernetes.build import find_kubectl
from tests.servers.kubernetes.controlplane import ControlPlane, running, write_kubeconfig
from tests.servers.process import wait_until

NAMESPACE, PATIENCE_S = "shop", 400.0
"""kubectl looks into this namespace unless it is told another."""


class RealFleet(LabProcesses):
    """Real control planes and BIND instead of the lab's regions and name servers."""

    def __init__(self, folder: Path, planes: Sequence[ControlPlane], bind: BindPair, **lab: Any) -> None:
        made = make_lab(**lab)
        ports = (bind.primary.port, bind.secondary.port)
        from dataclasses import replace

        super().__init__(replace(made, dns_ports=ports), folder)
        self.planes = {plane.name: plane for plane in planes}
        self.bind = bind

    def _write_key(self, secret: str) -> None:
        del secret
        path = self.folder / "tsig.key"
        path.touch(mode=0o600)
        path.write_text(self.bind.key.text())

    def _write_kubeconfig(self, token: str) -> None:
        del token
        write_kubeconfig(self.folder / "kubeconfig.yaml", self.planes.values(), user="failover")

    def start_world(self) -> None:
        """Endpoints, workloads, rights and records; the planes and BIND run already."""
        assert self.certificates is not None
        loaded = load(self.policies)
        rights = manifest(
            loaded.policy,
            fence=True,
            user="failover",
            manifests=tuple(loaded.manifests.values()),
            list_all=True,
        )
        absent = shipped_namespaces(one.objects for one in loaded.manifests.values())  # until a deploy
        documents = [
            one for one in yaml.safe_load_all(rights) if one["metadata"].get("namespace") not in absent
        ]
        for one in self.lab.clusters:
            plane = self.planes[one.name]
            for document in documents:
                apply_document(plane.admin, document)
            for app in self.lab.applications:
                for name in workload_names(app):
                    plane.create_deployment(name, app.replicas // len(self.lab.clusters), namespace=app.name)
            tls = (str(self.certificates.certificate), str(self.certificates.key))
            self._spawn(
                f"endpoint-{one.name}",
                "tests.real.endpoint",
                [one.address, str(one.endpoint_port), *tls],
            )

    def lose(self, cluster: str, *, silent: bool = False) -> None:
        """The region dies, with its endpoint and its vantage."""
        region = next(one.region for one in self.lab.clusters if one.name == cluster)
        names = [f"endpoint-{cluster}", f"vantage-{region}"]
        if silent:
            for name in names:
                self.send_signal(name, signal.SIGSTOP)
            self.planes[cluster].freeze()
        else:
            for name in names:
                self.kill(name)
            self.planes[cluster].kill()

    def find(self, cluster: str) -> None:
        """A frozen region thaws."""
        region = next(one.region for one in self.lab.clusters if one.name == cluster)
        self.planes[cluster].thaw()
        for name in (f"endpoint-{cluster}", f"vantage-{region}"):
            self.send_signal(name, signal.SIGCONT)

    @property
    def state_for_commands(self) -> Path:
        return self.state

    def until_loaded(self) -> None:
        """Until the controller goes by the files as they are now."""
        generation = load(self.policies).policy.generation
        self.until(lambda status: status["generation"] == generation, PATIENCE_S)

    def failover(self, *words: str, expect: int | None = 0) -> str:
        """All that the command prints."""
        environment = {
            **os.environ,
            "FAILOVER_STATE": str(self.state_for_commands),
            "FAILOVER_POLICIES": str(self.policies),
        }
        command = [sys.executable, "-m", "failover", *words]
        done = subprocess.run(
            command,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
            check=False,
        )
        assert expect in (None, done.returncode), f"{done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def _kubectl_line(self, cluster: str, words: Sequence[str], user: str = "admin") -> list[str]:
        config = self.planes[cluster].kubeconfig(user, path=self.folder / f"{user}-{cluster}.kubeconfig")
        flags = (
            f"--kubeconfig={config}",
            f"--cache-dir={self.folder / 'kubectl'}",
            f"--namespace={NAMESPACE}",
        )
        return [str(find_kubectl()), *flags, *words]

    def kubectl(self, cluster: str, *words: str, user: str = "admin") -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self._kubectl_line(cluster, words, user), capture_output=True, text=True, check=False
        )

    def wait(self, check: Callable[[], object], what: str) -> None:
        wait_until(lambda: bool(check()), what=what, timeout_s=PATIENCE_S, processes=(), poll_s=0.2)

    def until(self, what: Any, seconds: float) -> dict[str, Any]:
        """Wait for the status to say something. Raises AssertionError with the controller's log."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            try:
                reader = open_reader(self.state)
                status = reader.document("status")
                reader.close()
            except NoStore:
                status = None
            if status is not None and what(status):
                return dict(status)
            time.sleep(0.1)
        raise AssertionError(f"not within {seconds} s:\n{self.log_tail('controller')}")


@contextmanager
def real_fleet(
    folder: Path,
    *,
    kube_api_qps: int = 500,
    controllers: Sequence[str] = (),
    write_more: Callable[[Path], object] | None = None,
    **lab: Any,
) -> Iterator[RealFleet]:
    """Three planes named as the lab's clusters, BIND, endpoints, vantages and a controller, healthy.

    `controllers`: further ones of Kubernetes. `write_more`: adds files to the folder of the policies.
    """
    planes = [
        ControlPlane(
            name, folder / name, kube_api_qps=kube_api_qps, pod_ready_s=0.2, nodes=4, controllers=controllers
        )
        for name in ("north-1", "south-1", "west-1")
    ]
    bind = BindPair(folder / "bind", zones=(ZONE,))
    bind.start()
    try:
        with running(planes):
            fleet = RealFleet(folder / "fleet", planes, bind, **lab)
            try:
                fleet.prepare()
                if write_more is not None:
                    write_more(fleet.policies)
                add_records(fleet)
                fleet.start_world()
                fleet.start_controller()
                fleet.start_vantages()
                fleet.until(healthy, 240)
                yield fleet
            finally:
                fleet.stop()
    finally:
        bind.stop()


def add_records(fleet: RealFleet) -> None:
    """Every application's first record set, as the zone's owner would write it."""
    import dns.update

    update = dns.update.UpdateMessage(ZONE, keyring=fleet.bind.key.keyring())
    for app in fleet.lab.applications:
        for one in fleet.lab.clusters:
            update.add(app.name, 5, "A", one.address)
    fleet.bind.update(update)


def healthy(status: dict[str, Any]) -> bool:
    """Everything is seen, serves and is ready."""
    return (
        status["warm_up"] is None
        and all(
            one["verdict"] == "HEALTHY"
            and one["replicas_ready"]
            and one["replicas_ready"] == one["replicas_wanted"]
            for one in status["clusters"]
        )
        and all(one["state"] == "ok" for one in status["vantages"])
    )
