"""One application in one real cluster."""

from typing import Any

from failover.kube.workloads.objects import autoscaler_path, object_path
from failover.model.policy import WorkloadRef
from tests.servers.kubernetes.controlplane import ControlPlane

from .manifests import release_of

MOVED = {"web": 4, "standby": 3, "drained": 0, "limits": (4, 5)}
COUNTED = ("web", "standby", "drained")


class Shop:
    """A new namespace with the Deployments `COUNTED`, and `api`, whose autoscaler has the `limits`."""

    def __init__(self, plane: ControlPlane) -> None:
        self.plane = plane
        made = plane.admin.create("/api/v1/namespaces", {"metadata": {"generateName": "shop-"}})
        self.name: str = made["metadata"]["name"]
        self._autoscaler = f"{autoscaler_path(self.name)}/api"

    def ref(self, name: str) -> WorkloadRef:
        return WorkloadRef(object_kind="Deployment", namespace=self.name, name=name)

    def releases(self) -> set[int]:
        return {release_of(self._read(name)) for name in (*COUNTED, "api")}

    def move(self) -> None:
        """Write `MOVED` with the requests and the field manager of a failover."""
        writes = {f"{object_path(self.ref(name))}/scale": {"replicas": MOVED[name]} for name in COUNTED}
        for path, spec in {**writes, self._autoscaler: {"minReplicas": 4, "maxReplicas": 5}}.items():
            self.plane.admin.patch(f"{path}?fieldManager=failover-e1", {"spec": spec})

    def counts(self) -> dict[str, Any]:
        limits = self.plane.admin.get(self._autoscaler)["spec"]
        replicas = {name: self._read(name)["spec"]["replicas"] for name in COUNTED}
        return replicas | {"limits": (limits["minReplicas"], limits["maxReplicas"])}

    def _read(self, name: str) -> Any:
        return self.plane.admin.get(object_path(self.ref(name)))
