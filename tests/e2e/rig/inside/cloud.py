"""What a cloud adds to a cluster: addresses for load balancers, and volumes for claims. It runs in the region's folder."""

import json
import ssl
import time
import urllib.request
from itertools import cycle
from pathlib import Path
from typing import Any

from tests.e2e.rig.addresses import balancer_addresses, node_address

NO_BALANCERS = "no-balancers"
"""While the region's folder has a file of this name, new Services get no address."""
VOLUMES = Path("/var/lib/volumes")


class Cloud:
    def __init__(self, node: str, number: int) -> None:
        self._node, self._api = node, f"https://{node_address(number)}:6443/api/v1"
        self._addresses = cycle(balancer_addresses(number))
        self._tls = ssl.create_default_context(cafile="ca.crt")
        self._tls.load_cert_chain("tls.crt", "tls.key")

    def run(self) -> None:
        while True:
            try:
                if not Path(NO_BALANCERS).exists():
                    self._give_addresses()
                self._give_volumes()
                self._enlarge_volumes()
            except OSError as error:
                print(error, flush=True)
            time.sleep(2)

    def _give_addresses(self) -> None:
        """kube-proxy serves the address. As in a cloud, a Service that is created again gets another one."""
        services = [one for one in self._call("services")["items"] if one["spec"]["type"] == "LoadBalancer"]
        taken = {
            entry["ip"] for one in services for entry in one["status"]["loadBalancer"].get("ingress", [])
        }
        for service in services:
            if not service["status"]["loadBalancer"]:
                address = next(address for address in self._addresses if address not in taken)
                path = "namespaces/{namespace}/services/{name}/status".format(**service["metadata"])
                self._call(path, "PATCH", {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}})

    def _give_volumes(self) -> None:
        """A `local` volume honours `fsGroup`. It has a lost+found, like a cloud's freshly formatted disk."""
        for claim in self._call("persistentvolumeclaims")["items"]:
            metadata, spec = claim["metadata"], claim["spec"]
            folder = VOLUMES / metadata["uid"]
            if folder.exists() or not spec.get("storageClassName"):
                continue
            here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [self._node]}
            volume = {
                "capacity": spec["resources"]["requests"],
                "accessModes": spec["accessModes"],
                "storageClassName": spec["storageClassName"],
                "local": {"path": str(folder)},
                "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}},
            }
            self._call(
                "persistentvolumes", "POST", {"metadata": {"name": f"pvc-{metadata['uid']}"}, "spec": volume}
            )
            (folder / "lost+found").mkdir(0o700, parents=True)

    def _enlarge_volumes(self) -> None:
        """Like a CSI driver's resizer. A folder has no size of its own, so only the numbers change."""
        for claim in self._call("persistentvolumeclaims")["items"]:
            wanted, has = claim["spec"]["resources"]["requests"], claim["status"].get("capacity")
            if has and has != wanted:
                self._call(
                    f"persistentvolumes/{claim['spec']['volumeName']}",
                    "PATCH",
                    {"spec": {"capacity": wanted}},
                )
                path = "namespaces/{namespace}/persistentvolumeclaims/{name}/status".format(
                    **claim["metadata"]
                )
                self._call(path, "PATCH", {"status": {"capacity": wanted}})

    def _call(self, path: str, method: str = "GET", body: object = None) -> Any:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self._api}/{path}", data, {"Content-Type": kind}, method=method)
        with urllib.request.urlopen(request, context=self._tls, timeout=20) as answer:
            return json.load(answer)
