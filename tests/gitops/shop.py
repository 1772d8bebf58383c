"""One application in one real cluster, which failover's Kubernetes adapter reads."""

from typing import Any, Self

import yaml

from failover.kube.fence import FENCE_NAME, FENCE_NAMESPACE, FENCE_PATH, HOLDS_KEY
from failover.kube.holds_policy import HOLDS_API, HOLDS_POLICY, holds_specs
from failover.kube.workloads.objects import autoscaler_path, object_path
from failover.model.delivery import Tool
from failover.model.holds import hold_name
from failover.model.policy import WorkloadRef
from tests.kube.places import open_with
from tests.servers.gitops.tool import PATIENCE_S, DeliveryTool
from tests.servers.kubernetes.controlplane import ControlPlane
from tests.servers.process import wait_until

from .manifests import autoscaler, deployment, release_of

IN_GIT = {"web": 2, "standby": 0, "drained": 2, "limits": (2, 3)}
MOVED = {"web": 4, "standby": 3, "drained": 0, "limits": (4, 5)}
COUNTED = ("web", "standby", "drained")


class Shop:
    """A new namespace with the Deployments `COUNTED`, and `api`, whose autoscaler has the `limits`."""

    def __init__(self, plane: ControlPlane) -> None:
        self.plane = plane
        made = plane.admin.create("/api/v1/namespaces", {"metadata": {"generateName": "shop-"}})
        self.name: str = made["metadata"]["name"]
        self._autoscaler = f"{autoscaler_path(self.name)}/api"

    @classmethod
    def delivered_by(cls, tool: DeliveryTool, settings: dict[str, Any] | None = None) -> Self:
        shop = cls(tool.plane)
        shop.commit(tool, 1)
        tool.deliver(shop.name, settings)
        tool.reconcile(shop.name)
        assert shop.counts() == IN_GIT
        return shop

    def ref(self, name: str) -> WorkloadRef:
        return WorkloadRef(object_kind="Deployment", namespace=self.name, name=name)

    def commit(self, tool: DeliveryTool, release: int, **changed: Any) -> None:
        """`changed`: other counts than `IN_GIT`. None leaves `replicas` out."""
        counts: dict[str, Any] = IN_GIT | {"api": None} | changed
        least, most = counts.pop("limits")
        items = [autoscaler("api", minReplicas=least, maxReplicas=most)]
        for name, count in counts.items():
            items.append(deployment(name, release, **({} if count is None else {"replicas": count})))
        tool.repository.commit({f"{self.plane.name}/{self.name}/all.yaml": yaml.safe_dump_all(items)})

    def release(self, tool: DeliveryTool, release: int, **changed: Any) -> None:
        """Commit, and wait until the cluster has the new images."""
        self.commit(tool, release, **changed)
        tool.reconcile(self.name)
        assert self.releases() == {release}

    def releases(self) -> set[int]:
        return {release_of(self._read(name)) for name in (*COUNTED, "api")}

    def move(self) -> None:
        """Write `MOVED` with the requests and the field manager of a failover."""
        writes = {f"{object_path(self.ref(name))}/scale": {"replicas": MOVED[name]} for name in COUNTED}
        for path, spec in {**writes, self._autoscaler: {"minReplicas": 4, "maxReplicas": 5}}.items():
            self.plane.admin.patch(f"{path}?fieldManager=failover-e1", {"spec": spec})

    def hold(self) -> None:
        """Install failover's admission policy with holds on everything, and wait until it acts."""
        api, held = (
            self.plane.admin,
            [*(hold_name(self.ref(name)) for name in COUNTED), hold_name(self.ref("api"), "api")],
        )
        api.create("/api/v1/namespaces", {"metadata": {"name": FENCE_NAMESPACE}})
        api.create(
            FENCE_PATH.rpartition("/")[0],
            {"metadata": {"name": FENCE_NAME}, "data": {HOLDS_KEY: " ".join(held)}},
        )
        for plural, spec in zip(("policies", "policybindings"), holds_specs(()).values(), strict=True):
            api.create(
                f"/apis/{HOLDS_API[0]}/mutatingadmission{plural}",
                {"metadata": {"name": HOLDS_POLICY}, "spec": spec},
            )
        trial = f"{object_path(self.ref('web'))}?dryRun=All"
        wait_until(
            lambda: api.patch(trial, {"spec": {"replicas": 9}})["spec"]["replicas"] != 9,
            what="hold",
            timeout_s=PATIENCE_S,
            processes=(),
            poll_s=0.5,
        )

    def counts(self) -> dict[str, Any]:
        limits = self.plane.admin.get(self._autoscaler)["spec"]
        replicas = {name: self._read(name)["spec"]["replicas"] for name in COUNTED}
        return replicas | {"limits": (limits["minReplicas"], limits["maxReplicas"])}

    def _read(self, name: str) -> Any:
        return self.plane.admin.get(object_path(self.ref(name)))

    async def detected(self) -> set[tuple[Tool, str] | None]:
        """The tool and source that failover sees behind each of the `COUNTED`."""
        cluster = open_with(self.plane.kubeconfig("admin", path=self.plane.folder / "reader.yaml"))
        try:
            seen = await cluster.inventory([self.ref(name) for name in COUNTED])
        finally:
            await cluster.close()
        return {(one.delivery.tool, one.delivery.source) if one.delivery else None for one in seen.workloads}
