"""The load balancers of a simulated cloud: each Service of type LoadBalancer gets an address of its own, and answers there while a
pod behind it is ready.
"""

import asyncio
from collections.abc import Iterator

from failover.lab.endpoints import Endpoint
from failover.lab.kubeapi.kinds import KINDS
from failover.lab.kubeapi.objects import Object, ObjectStore

SERVICES, PODS = KINDS["", "services"], KINDS["", "pods"]
STEP_S = 0.3
LAST_HOST_NUMBER = 250
"""The last address of a cluster's network."""


class LabLoadBalancers:
    """Runs load balancers for the Services of one cluster. `main`: the cluster's own endpoint, whose faults also apply to them.

    `number`: determines the network of their addresses. It must be unique among this machine's clusters, as a port is.
    """

    def __init__(self, store: ObjectStore, main: Endpoint, *, number: int) -> None:
        self._store, self._main = store, main
        self._network = f"127.{64 + number // 256 % 128}.{number % 256}"
        self._open: dict[tuple[str, int], Endpoint] = {}
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Starts watching the Services."""
        self._task = asyncio.ensure_future(self._run())

    async def _run(self) -> None:
        while True:
            wanted = set() if self._main.faults.down else set(self._serving_addresses())
            for place in self._open.keys() - wanted:
                await self._open.pop(place).stop()
            for place in sorted(wanted - self._open.keys()):
                endpoint = Endpoint(*place, None)
                try:
                    await endpoint.start()
                except OSError:  # such as a port below 1024: only root may listen there
                    continue
                self._open[place] = endpoint
            for endpoint in self._open.values():
                endpoint.faults = self._main.faults
            await asyncio.sleep(STEP_S)

    def _serving_addresses(self) -> Iterator[tuple[str, int]]:
        """Address and port of each LoadBalancer Service with a ready pod. Also assigns missing addresses."""
        for item in list(self._store.select(SERVICES, None)):
            spec = item.get("spec") or {}
            if spec.get("type") != "LoadBalancer":
                continue
            address = _address_of(item) or self._give_address(item)
            if any(_is_ready(pod, spec.get("selector") or {}) for pod in self._pods(item)):
                yield from ((address, int(port["port"])) for port in spec.get("ports") or ())

    def _pods(self, service: Object) -> Iterator[Object]:
        return self._store.select(PODS, service["metadata"]["namespace"])

    def _give_address(self, item: Object) -> str:
        taken = {_address_of(one) for one in self._store.select(SERVICES, None)}
        address = next(
            found
            for number in range(1, LAST_HOST_NUMBER)
            if (found := f"{self._network}.{number}") not in taken
        )
        self._store.replace(
            SERVICES, {**item, "status": {"loadBalancer": {"ingress": [{"ip": address, "ipMode": "VIP"}]}}}
        )
        return address


def _address_of(service: Object) -> str:
    given = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or []
    return str(given[0].get("ip", "")) if given else ""


def _is_ready(pod: Object, selector: dict[str, str]) -> bool:
    """Whether the pod is selected and takes clients. A Service without a selector has no pods."""
    metadata = pod["metadata"]
    conditions = (pod.get("status") or {}).get("conditions") or []
    return (
        bool(selector)
        and selector.items() <= (metadata.get("labels") or {}).items()
        and "deletionTimestamp" not in metadata
        and any((one["type"], one["status"]) == ("Ready", "True") for one in conditions)
    )
