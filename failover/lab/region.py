"""The process of one simulated region: API servers, client endpoints and load balancers of its clusters. To lose the region, kill it.

A JSON file configures it, and a Unix socket beside that file switches faults. Its clusters save their objects, so a
restarted region continues as it was.
"""

import asyncio
import json
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

from failover.kube.permissions.rbac import fence_policy
from failover.lab.certificates import server_context
from failover.lab.control import listen
from failover.lab.database.operator import Operator
from failover.lab.endpoints import Endpoint
from failover.lab.kubeapi.access import ALLOW_ALL_RULES, TokenTable
from failover.lab.kubeapi.kinds import KINDS
from failover.lab.kubeapi.kubelets import Kubelets
from failover.lab.kubeapi.ledger import Ledger
from failover.lab.kubeapi.objects import ObjectStore
from failover.lab.kubeapi.server import ApiServer
from failover.lab.kubeapi.server_side_apply import with_scaled_by
from failover.lab.load_balancers import LabLoadBalancers
from failover.lab.topology import NODE
from failover.supervision import cancel_and_wait
from failover.web.read_buffers import use_small_read_buffers

BY_KIND = {kind.kind: kind for kind in KINDS.values()}


class LabRegion:
    """All clusters of one region."""

    def __init__(self, config: dict[str, Any]) -> None:
        tls = server_context(Path(config["certificate"]), Path(config["key"]))
        self.servers: dict[str, ApiServer] = {}
        self.endpoints: dict[str, Endpoint] = {}
        self._balancers: list[LabLoadBalancers] = []
        self._operators: dict[str, Operator] = {}
        self._flapping: dict[tuple[str, str], asyncio.Task[None]] = {}
        self._new: set[str] = set()
        for one in config["clusters"]:
            store = ObjectStore()
            if not Ledger(Path(one["ledger"])).restore(store):
                create_objects(store, one, config["workloads"])
                self._new.add(one["name"])
            kubelets = Kubelets(store=store, ready_s=float(config["ready_s"]))
            access = TokenTable({config["token"]: ("failover-lab", ALLOW_ALL_RULES)})
            server = ApiServer(store, access, kubelets, host="127.0.0.1", port=one["api_port"], tls=tls)
            self.servers[one["name"]] = server
            if one["name"] in config.get("members", ()):
                operator = Operator(store, one["name"], config["members"], config["database"])
                self._operators[one["name"]], server.pod_pages["/pg/status"] = (
                    operator,
                    operator.instance_status,
                )
            endpoint = Endpoint(one["address"], one["endpoint_port"], tls)
            self.endpoints[one["name"]] = endpoint
            self._balancers.append(LabLoadBalancers(store, endpoint, number=one["api_port"]))

    async def start(self) -> None:
        """Start the region's database operators, API servers, endpoints and load balancers."""
        for operator in self._operators.values():
            await operator.start()
        for name, server in self.servers.items():
            await server.start()
            if name in self._new:  # DNS already leads here, so starting pods would be an incident
                server.kubelets.skip_startup()
        for endpoint in self.endpoints.values():
            await endpoint.start()
        for balancers in self._balancers:
            balancers.start()

    async def handle_request(self, request: dict[str, Any]) -> None:
        """Handle a control socket request for one cluster.

        `faults` sets faults, `flapping` starts or stops a named flapping fault, and `clone_from` clones the cluster's database
        member.
        """
        if "clone_from" in request:
            self._operators[request["cluster"]].clone_from(request["clone_from"])
            return
        if "flapping" not in request:
            await self.set_faults(request["cluster"], request["faults"])
            return
        key = (request["cluster"], request["flapping"])
        await cancel_and_wait(self._flapping.pop(key, None))
        if request["on"]:
            self._flapping[key] = asyncio.ensure_future(self._flap(request))
        else:
            await self.set_faults(request["cluster"], request["light"])

    async def _flap(self, request: dict[str, Any]) -> None:
        """Alternate forever between the request's `dark` fault settings for `down_s` seconds and its `light` ones for `up_s`."""
        while True:
            for state in ("dark", "light"):
                await self.set_faults(request["cluster"], request[state])
                await asyncio.sleep(request["down_s" if state == "dark" else "up_s"])

    async def set_faults(self, name: str, changes: dict[str, Any]) -> None:
        """Change some fault settings of one cluster, and keep the others.

        `changes` has fields of EndpointFaults under `endpoint`, of ApiFaults under `api`, and of Kubelets under `kubelets`. In
        the first two, `block` and `unblock` name one source address to block or to allow again.
        """
        endpoint, server = self.endpoints[name], self.servers[name]
        if "endpoint" in changes:
            wanted = dict(changes["endpoint"])
            blocked = endpoint.faults.blocked - {wanted.pop("unblock", "")} | {wanted.pop("block", "")}
            await endpoint.apply(replace(endpoint.faults, **wanted, blocked=blocked - {""}))
        if "api" in changes:
            wanted = dict(changes["api"])
            down = wanted.pop("down", not server.running)
            server.faults.blocked -= {wanted.pop("unblock", "")}
            server.faults.blocked |= {wanted["block"]} if "block" in wanted else set()
            wanted.pop("block", None)
            for key, value in wanted.items():
                setattr(server.faults, key, value)
            await (server.stop() if down else self._start_if_stopped(server))
        for key, value in changes.get("kubelets", {}).items():
            setattr(server.kubelets, key, value)

    async def _start_if_stopped(self, server: ApiServer) -> None:
        if not server.running:
            await server.start()


def create_objects(store: ObjectStore, one: dict[str, Any], workloads: list[dict[str, Any]]) -> None:
    """Create the first objects of a cluster: namespaces, nodes, the fence, and its workloads."""
    namespaces = {"kube-system", "failover", *(item["namespace"] for item in workloads)}
    for name in sorted(namespaces):
        store.create(KINDS["", "namespaces"], "", {"metadata": {"name": name}})
    for number in range(one["nodes"]):
        ready = {"type": "Ready", "status": "True"}
        name, place = f"{one['name']}-node-{number}", "topology.kubernetes.io"
        labels = {f"{place}/region": one["region"], f"{place}/zone": one["datacenter"]}
        node = {
            "metadata": {"name": name, "labels": labels},
            "spec": {"providerID": f"{one['provider']}://{one['datacenter']}/{name}"},
            "status": {"allocatable": one.get("node", NODE), "conditions": [ready]},
        }
        store.create(KINDS["", "nodes"], "", node)
    fence = {"metadata": {"name": "failover-fence"}, "data": {"epoch": "0"}}
    store.create(KINDS["", "configmaps"], "failover", fence)
    for document in fence_policy():
        store.create(BY_KIND[document["kind"]], "", document)
    for item in workloads:
        requests = {"cpu": "100m", "memory": "64Mi"}
        container = {"name": "main", "resources": {"requests": requests}}
        labels = {"app": item["name"]}
        value: dict[str, Any] = {
            "apiVersion": "apps/v1",
            "metadata": {"name": item["name"]},
            "spec": {
                "replicas": item["replicas"] * (one["name"] in item.get("only_in", [one["name"]])),
                "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
            },
        }
        # The replicas have an owner, as in a real cluster. Otherwise no scale would record its field manager.
        without_replicas = {**value, "spec": {**value["spec"], "replicas": None}}
        owned = with_scaled_by(without_replicas, value, "kubectl")
        store.create(KINDS["apps", "deployments"], item["namespace"], owned)


async def serve(config: dict[str, Any], control: Path) -> None:
    """Serve until killed. Each line on the control socket is a request for `LabRegion.handle_request`."""
    region = LabRegion(config)
    await region.start()
    await listen(control, region.handle_request)
    sys.stdout.write("ready\n")
    sys.stdout.flush()
    await asyncio.Event().wait()


def main() -> None:
    """Serve the region described by the JSON file in the first command-line argument."""
    file = Path(sys.argv[1])
    use_small_read_buffers()
    asyncio.run(serve(json.loads(file.read_text()), file.with_suffix(".sock")))


if __name__ == "__main__":
    main()
