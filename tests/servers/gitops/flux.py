"""Flux's source and kustomize controllers."""

import uuid
from collections.abc import Mapping
from typing import Any

from failover.lab.free_ports import free_ports
from tests.servers.kubernetes.definitions import install_definitions

from .build import FLUX_KUSTOMIZE, FLUX_SOURCE
from .repository import BRANCH
from .tool import DeliveryTool

SOURCE = ("source.toolkit.fluxcd.io/v1", "GitRepository", "fleet")
KUSTOMIZATION = ("kustomize.toolkit.fluxcd.io/v1", "Kustomization")
INTERVAL = "10s"
FLAGS = ("--metrics-addr=0", "--health-addr=0", "--max-retry-delay=5s", "--requeue-dependency=2s")


class Flux(DeliveryTool):
    """One Kustomization for each application."""

    namespace = "flux-system"

    def _install(self) -> None:
        for build in (FLUX_SOURCE, FLUX_KUSTOMIZE):
            install_definitions(self.plane, build.crds)
        address, storage = f"127.0.0.1:{free_ports(1)[0]}", self.folder / "artifacts"
        storage.mkdir()
        serving = (f"--storage-path={storage}", f"--storage-addr={address}", f"--storage-adv-addr={address}")
        self._start(FLUX_SOURCE.executable, *FLAGS, *serving)
        self._start(FLUX_KUSTOMIZE.executable, *FLAGS)
        self._create(*SOURCE, {"url": self.repository.url, "ref": {"branch": BRANCH}, "interval": INTERVAL})

    def deliver(self, name: str, settings: Mapping[str, Any] | None = None) -> None:
        spec = {
            "sourceRef": {"kind": "GitRepository", "name": "fleet"},
            "path": f"{self.plane.name}/{name}",
            "targetNamespace": name,
            "interval": INTERVAL,
            "prune": True,
        }
        self._create(*KUSTOMIZATION, name, {**spec, **(settings or {})})

    def reconcile(self, name: str) -> None:
        self._request(self._path(*SOURCE))
        self._request(self._path(*KUSTOMIZATION, name))
        self.wait(lambda: self.in_sync(name), f"newest commit of {name}")

    def _request(self, path: str) -> None:
        """As `flux reconcile` does."""
        api, token = self.plane.admin, uuid.uuid4().hex
        api.patch(path, {"metadata": {"annotations": {"reconcile.fluxcd.io/requestedAt": token}}})
        self.wait(
            lambda: api.get(path)["status"].get("lastHandledReconcileAt") == token,
            f"reconciliation of {path}",
        )

    def in_sync(self, name: str) -> bool:
        conditions = self.plane.admin.get(self._path(*KUSTOMIZATION, name))["status"].get("conditions", ())
        return any(
            (one["type"], one["status"]) == ("Ready", "True") and self.repository.head in one["message"]
            for one in conditions
        )
