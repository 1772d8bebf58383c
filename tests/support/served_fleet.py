"""A fleet in virtual time whose controller uses the shipped Kubernetes adapter, and policy files as people write them.

Twins know only the built-in workloads. Here the routes and kubelets of the lab's API server answer, without sockets.
"""

import asyncio
import json
import ssl
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from aiohttp import web
from yarl import URL

from failover.kube.cluster import MERGE, KubeCluster
from failover.kube.connection.config import ClusterConfig
from failover.kube.connection.transport import ApiResponse, BeforeSend
from failover.kube.workloads import scaled_objects as keda
from failover.lab.fakes.cluster_world import ClusterWorld
from failover.lab.kubeapi.access import ALLOW_ALL_RULES, TokenTable
from failover.lab.kubeapi.kinds import CRD_KIND, Kind
from failover.lab.kubeapi.kubelets import Kubelets
from failover.lab.kubeapi.objects import ApiError, ObjectStore
from failover.lab.kubeapi.rest import RestRoutes
from failover.lab.kubeapi.server import ApiServer
from failover.lab.kubeapi.writes import WriteRequest, after_write
from failover.lab.region import create_objects
from failover.lab.virtual import VirtualClock
from failover.model.ids import ClusterName
from failover.model.journal import RunState
from failover.policy import LoadResult, load
from tests.policy.manifests.web import WEB, told, write
from tests.policy.test_broken_input import POLICIES
from tests.support.fake_fleet import FakeFleet
from tests.support.lab_clusters import LAB_CLUSTER
from tests.support.policies import SLOW_PROBES, policy

NAMES = {"west": "north-1", "east": "south-1", "central": "west-1"}
EVERYWHERE = "[{cluster: north-1}, {cluster: south-1}, {cluster: west-1}]"
WITH_STANDBY = "[{cluster: north-1}, {cluster: south-1, group: 1}]"
APPLICATION = """\
apiVersion: failover/v1alpha1
kind: Application
metadata: {name: web}
spec:
  mode: recommend
  onShortage: partial
  manifests: web/
  namespace: shop
"""


def definition(api_version: str, kind: str, plural: str, field: str = "") -> dict[str, Any]:
    """A CustomResourceDefinition. `field`: the one that its `scale` subresource sets, if it has that."""
    group, version = api_version.split("/")
    scale = {"specReplicasPath": f".spec.{field}", "statusReplicasPath": ".status.replicas"}
    served = {
        "name": version,
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
        "subresources": {"status": {}} | ({"scale": scale} if field else {}),
    }
    names = {"kind": kind, "plural": plural}
    return {
        "apiVersion": CRD_KIND.api_version,
        "kind": CRD_KIND.kind,
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {"group": group, "scope": "Namespaced", "names": names, "versions": [served]},
    }


DEFINITIONS = (
    definition("argoproj.io/v1alpha1", "Rollout", "rollouts", "replicas"),
    definition("keda.sh/v1alpha1", "ScaledObject", "scaledobjects"),
    definition("keda.sh/v1alpha1", "ScaledJob", "scaledjobs"),
    definition("example.com/v1", "Pool", "poolsets", "size"),
)


def loaded(folder: Path, manifests: str, placement: str = EVERYWHERE, more: str = "") -> LoadResult:
    """The policy of one application `web`. `more`: a further line of its spec."""
    fleet = (POLICIES / "fleet.yaml").read_text()
    for old, new in NAMES.items():
        fleet = fleet.replace(old, new)
    write(folder, "fleet.yaml", fleet)
    write(folder, "web.yaml", f"{APPLICATION}  placement: {placement}\n  {more}\n")
    write(folder, "web/all.yaml", manifests)
    return load(folder)


@dataclass
class Request:
    """As much of aiohttp's request as the routes read."""

    method: str
    rel_url: URL
    content_type: str
    body: bytes
    match_info: Any = None

    def __post_init__(self) -> None:
        self.query, self.path, self.can_read_body = self.rel_url.query, self.rel_url.path, bool(self.body)
        self.headers = {"Authorization": "Bearer all", "User-Agent": "failover"}

    async def text(self) -> str:
        return self.body.decode()

    async def read(self) -> bytes:
        return self.body


class ServedCluster:
    """One cluster, and the `Connection` to it. `world`: tells whether it is down."""

    def __init__(self, world: ClusterWorld) -> None:
        self._world, self.store = world, ObjectStore()
        create_objects(self.store, LAB_CLUSTER | {"name": world.name}, [])
        self.store.items[CRD_KIND.group, CRD_KIND.plural] = {
            ("", one["metadata"]["name"]): one for one in DEFINITIONS
        }
        self.store.define_kinds()
        self.has_load, self.obeys_forcing = False, True
        self._app = web.Application()
        kubelets, access = Kubelets(store=self.store), TokenTable({"all": ("admin", ALLOW_ALL_RULES)})
        unstarted = ApiServer(
            self.store, access, kubelets, host="", port=0, tls=ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        )
        RestRoutes(self.store, access, unstarted.admit).routes(self._app)
        kubelets.start()
        self.tasks = [asyncio.ensure_future(one) for one in (kubelets.run(), self._run_keda())]
        self.config = ClusterConfig(name=world.name, server="https://lab.invalid")
        self.adapter = KubeCluster(world.name, self.config, world.clock)
        self.adapter._transport.connection = self  # type: ignore[assignment]
        self.adapter.fenced = True

    async def request(
        self,
        method: str,
        path: str,
        *,
        body: bytes | None,
        content_type: str,
        before_send: BeforeSend,
        **_: Any,
    ) -> ApiResponse:
        await self._world.clock.sleep(0.005)
        if self._world.faults.down:
            raise ConnectionRefusedError
        if before_send is not None:
            before_send()
        request: Any = Request(method, URL(path, encoded=True), content_type, body or b"")
        request.match_info = await self._app.router.resolve(request)
        try:
            answer = await request.match_info.handler(request)
        except ApiError as error:
            return ApiResponse(error.code, {}, json.dumps(error.status()).encode())
        return ApiResponse(answer.status, {}, answer.body)

    async def lines(self, path: str, within_s: float) -> AsyncGenerator[bytes]:
        """Every watch ends at once, so the adapter polls."""
        for line in tuple[bytes, ...]():
            yield line

    def _kind(self, plural: str) -> Kind:
        return next(kind for kind in self.store.kinds().values() if kind.plural == plural)

    def get(self, plural: str, name: str = "web") -> Any:
        """None if it does not exist."""
        return self.store.peek(self._kind(plural), "shop", name)

    def patch(
        self, plural: str, name: str, body: Any, manager: str = "kubectl", subresource: str = ""
    ) -> None:
        kind = self._kind(plural)
        change = WriteRequest(
            kind=kind,
            method="PATCH",
            content=MERGE,
            body=body,
            manager=manager,
            name=name,
            subresource=subresource,
        )
        self.store.replace(kind, after_write(change, self.get(plural, name)))

    async def _run_keda(self) -> None:
        """Keeps each Deployment at its pause or between its limits. Unlike an autoscaler, KEDA starts one from 0.

        With `idleReplicaCount`, it stops the Deployment unless the activation is forced, or the cluster `has_load`.
        """
        while True:
            await self.store.wait()
            for item in list(self.store.select(self._kind(keda.PLURAL), "shop")):
                spec, name = item["spec"], item["spec"]["scaleTargetRef"]["name"]
                if (target := self.get("deployments", name)) is not None:
                    now = target["spec"]["replicas"]
                    within = max(spec.get("minReplicaCount", 0), min(now, spec.get("maxReplicaCount", 100)))
                    notes = item["metadata"].get("annotations", {})
                    forced = self.obeys_forcing and notes.get(keda.FORCE_ACTIVATION) == "true"
                    active = self.has_load or forced or "idleReplicaCount" not in spec
                    wanted = int(notes.get(keda.PAUSED_REPLICAS, within if active else 0))
                    if wanted != now:
                        self.patch("deployments", name, {"spec": {"replicas": wanted}}, "keda", "scale")


class ServedFleet:
    """What a person does with the application `web`."""

    def __init__(self, folder: Path, placement: str, more: str, first: LoadResult) -> None:
        self._files = (folder, placement, more)
        applications = first.policy.applications
        self.fleet = FakeFleet(
            policy(timing=SLOW_PROBES, applications=applications, zones=()), VirtualClock(), seed=1
        )
        self.clusters = {str(name): ServedCluster(world) for name, world in self.fleet.clusters.items()}
        self.fleet.adapters = {ClusterName(name): one.adapter for name, one in self.clusters.items()}
        self.controller = self.fleet.boot()
        self.fleet.start_vantages()

    async def write(self, manifests: str) -> None:
        folder, placement, more = self._files
        result = loaded(folder, manifests, placement, more)
        assert not told(folder, result)
        await self.controller.in_force.use_manifests(result.manifests)

    async def plan(self, kind: str = "deploy", **request: Any) -> dict[str, Any]:
        return await self._command("plan", kind, request)

    async def run(self, kind: str = "deploy", **request: Any) -> str:
        """Starts a run, waits for its end and until the fleet has settled, and returns its last sentence."""
        answer = await self._command("start", kind, request)
        assert answer["run"], answer
        runs = self.controller.context.runs
        await self.fleet.until(lambda: runs[answer["run"]].state.final, seconds=200, step=0.5)
        assert runs[answer["run"]].state is RunState.DONE, "\n".join(self.fleet.log.lines[-15:])
        await self.fleet.clock.sleep(15)
        return runs[answer["run"]].sentence

    async def _command(self, verb: str, kind: str, request: dict[str, Any]) -> dict[str, Any]:
        scope = {} if "domain" in request else {"applications": [WEB]}
        return await self.controller.command(
            {"actor": "ada@desk", "verb": verb, "kind": kind, **scope, **request}
        )

    async def lose_north(self) -> None:
        self.fleet.kill_cluster("north-1")
        await self.fleet.clock.sleep(30)
        await self.run("evacuation", domain="region/north")

    async def fail_back(self) -> None:
        self.fleet.revive_cluster("north-1")
        await self.fleet.clock.sleep(45)
        await self.run("failback", domain="region/north")

    def specs(self, plural: str, field: str = "replicas", name: str = "web") -> list[Any]:
        """A field of an object's spec in north, south and west; None where either is missing."""
        return [(one.get(plural, name) or {"spec": {}})["spec"].get(field) for one in self.clusters.values()]


@asynccontextmanager
async def served(
    folder: Path, manifests: str, placement: str = EVERYWHERE, more: str = ""
) -> AsyncIterator[ServedFleet]:
    """A healthy fleet with these manifests. Nothing of them is deployed."""
    found = ServedFleet(folder, placement, more, loaded(folder, manifests, placement, more))
    try:
        await found.fleet.until(
            lambda: found.controller.context.judgement.warm_up is None, seconds=90, step=1
        )
        await found.write(manifests)
        await found.fleet.clock.sleep(20)
        yield found
    finally:
        await found.fleet.stop()
        for task in (task for one in found.clusters.values() for task in one.tasks):
            task.cancel()
