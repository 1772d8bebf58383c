"""Argo CD's core: the application controller, the repo server and Redis."""

import os
import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from failover.lab.free_ports import free_ports
from tests.servers.kubernetes.definitions import install_definitions

from .build import ARGO_CD
from .repository import BRANCH
from .tool import DeliveryTool

VERSION = "argoproj.io/v1alpha1"
REFRESH = "argocd.argoproj.io/refresh"
OWN_CLUSTER = "https://kubernetes.default.svc"
"""Only a name: under ARGOCD_FAKE_IN_CLUSTER it means the cluster of KUBECONFIG."""


class ArgoCD(DeliveryTool):
    """One Application for each application."""

    namespace = "argocd"

    def _install(self) -> None:
        install_definitions(self.plane, ARGO_CD.crds)
        self._create_settings()
        redis, repositories = free_ports(2)
        self._start(Path("redis-server"), "--bind", "127.0.0.1", "--port", str(redis), "--save", "")
        self._start(
            self._named("argocd-repo-server"),
            f"--redis=127.0.0.1:{redis}",
            "--address=127.0.0.1",
            f"--port={repositories}",
            "--metrics-address=127.0.0.1",
            "--metrics-port=0",
            "--disable-tls",
            "--client-ca-path=",
            "--revision-cache-expiration=10s",
            ARGOCD_GPG_ENABLED="false",
            ARGOCD_ASK_PASS_SOCK="askpass.sock",
            PATH=f"{ARGO_CD.cache}:{os.environ['PATH']}",
        )
        self._start(
            self._named("argocd-application-controller"),
            f"--namespace={self.namespace}",
            f"--redis=127.0.0.1:{redis}",
            f"--repo-server=127.0.0.1:{repositories}",
            "--repo-server-plaintext",
            "--metrics-port=-1",
            "--app-resync=20",
            "--app-resync-jitter=0",
            "--self-heal-backoff-cap-seconds=15",
            ARGOCD_GPG_ENABLED="false",
            ARGOCD_FAKE_IN_CLUSTER="true",
        )

    def _named(self, name: str) -> Path:
        (self.folder / name).symlink_to(ARGO_CD.executable)
        return self.folder / name

    def _create_settings(self) -> None:
        api, inside = self.plane.admin, f"/api/v1/namespaces/{self.namespace}"
        labels, key = {"app.kubernetes.io/part-of": "argocd"}, {"server.secretkey": secrets.token_hex()}
        api.create(f"{inside}/configmaps", {"metadata": {"name": "argocd-cm", "labels": labels}})
        api.create(
            f"{inside}/secrets", {"metadata": {"name": "argocd-secret", "labels": labels}, "stringData": key}
        )
        project = {"sourceRepos": ["*"], "destinations": [{"server": "*", "namespace": "*"}]}
        self._create(VERSION, "AppProject", "default", project)

    def deliver(self, name: str, settings: Mapping[str, Any] | None = None) -> None:
        spec: dict[str, Any] = {
            "project": "default",
            "source": {
                "repoURL": self.repository.url,
                "targetRevision": BRANCH,
                "path": f"{self.plane.name}/{name}",
            },
            "destination": {"server": OWN_CLUSTER, "namespace": name},
            **(settings or {}),
        }
        spec["syncPolicy"] = {"automated": {"prune": True, "selfHeal": True}, **spec.get("syncPolicy", {})}
        self._create(VERSION, "Application", name, spec)

    def application(self, name: str) -> dict[str, Any]:
        return {"status": {}, **self.plane.admin.get(self._path(VERSION, "Application", name))}

    def reconcile(self, name: str) -> None:
        path = self._path(VERSION, "Application", name)
        self.plane.admin.patch(path, {"metadata": {"annotations": {REFRESH: "normal"}}})
        self.wait(
            lambda: REFRESH not in self.application(name)["metadata"].get("annotations", {}),
            f"refresh of {name}",
        )
        self.wait(lambda: self.in_sync(name) or self._has_synced(name), f"newest commit of {name}")

    def _has_synced(self, name: str) -> bool:
        last = self.application(name)["status"].get("operationState", {})
        return bool(
            last.get("phase") == "Succeeded" and last["syncResult"]["revision"] == self.repository.head
        )

    def in_sync(self, name: str) -> bool:
        found = self.application(name)
        sync = found["status"].get("sync", {})
        return "operation" not in found and (sync.get("status"), sync.get("revision")) == (
            "Synced",
            self.repository.head,
        )
