"""One interface for the tools that deliver from Git."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Self

from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane
from tests.servers.process import Process, kill_all, wait_until

from .repository import Repository

PATIENCE_S = 240.0


class DeliveryTool(ABC):
    """Runs in one cluster. It delivers the folder CLUSTER/NAME of the repository to the namespace NAME, prunes, and heals drift."""

    namespace: str
    """Where the tool's own objects are."""

    def __init__(self, plane: ControlPlane, repository: Repository) -> None:
        self.plane, self.repository = plane, repository
        self.folder = plane.folder / self.namespace
        self.processes: list[Process] = []

    @abstractmethod
    def _install(self) -> None:
        """Create the tool's kinds and settings, and start its processes."""

    @abstractmethod
    def deliver(self, name: str, settings: Mapping[str, Any] | None = None) -> None:
        """Begin to deliver an application. `settings`: more of the `spec` of the tool's object for it."""

    @abstractmethod
    def reconcile(self, name: str) -> None:
        """Have the tool compare the cluster with the newest commit, and wait until it has applied that commit."""

    @abstractmethod
    def in_sync(self, name: str) -> bool:
        """Whether the tool reports that the cluster matches the newest commit."""

    @contextmanager
    def running(self) -> Iterator[Self]:
        """The plane adopts the processes, so that they die and return with it."""
        self.folder.mkdir(exist_ok=True)
        self.plane.admin.create("/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        try:
            self._install()
            yield self
        finally:
            self.stop()

    def stop(self) -> None:
        kill_all(self.processes)
        for process in self.processes:
            self.plane.release_member(process)

    def start_again(self) -> None:
        for process in self.processes:
            process.start()
            self.plane.adopt_member(process)

    def wait(self, check: Callable[[], object], what: str) -> None:
        """Raises ServerFailed with the tool's logs."""
        wait_until(
            lambda: bool(check()),
            what=f"{what} at {self.plane.name}",
            timeout_s=PATIENCE_S,
            processes=self.processes,
            poll_s=0.5,
        )

    def _start(self, program: Path, *flags: str, **environment: str) -> None:
        environment |= {
            "HOME": str(self.folder),
            "TMPDIR": str(self.folder),
            "KUBECONFIG": str(self.plane.folder / f"{ADMIN}.kubeconfig"),
            "GOGC": "400",
        }
        process = Process(program.name, [program, *flags], folder=self.folder, environment=environment)
        self.processes.append(process)
        process.start()
        self.plane.adopt_member(process)

    def _path(self, version: str, kind: str, name: str = "") -> str:
        plural = f"{kind[:-1]}ies" if kind.endswith("y") else f"{kind}s"
        return f"/apis/{version}/namespaces/{self.namespace}/{plural.lower()}/{name}".rstrip("/")

    def _create(self, version: str, kind: str, name: str, spec: Mapping[str, Any]) -> None:
        """Strict, so that a setting which the tool does not know is an error."""
        body = {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}
        self.plane.admin.create(f"{self._path(version, kind)}?fieldValidation=Strict", body)
