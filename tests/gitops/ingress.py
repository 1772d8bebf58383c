"""A small ingress controller, since kwok's pods serve nothing."""

import threading
from contextlib import suppress
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.servers.kubernetes.controlplane import ControlPlane
from tests.servers.process import ServerFailed

from .manifests import Item, release_of

NETWORKING = "/apis/networking.k8s.io/v1"


class Ingress(ThreadingHTTPServer):
    """Answers 200 and the oldest release if every Deployment in the host's namespace has a ready replica, else 503."""

    request_queue_size = 128

    def __init__(self, plane: ControlPlane, address: str, port: int) -> None:
        super().__init__((address, port), _Handler)
        self.answers: dict[str, tuple[int, str]] = {}
        self._api, self._stopped = plane.admin, threading.Event()
        self.status = {
            "loadBalancer": {"ingress": [{"ip": address, "ports": [{"port": port, "protocol": "TCP"}]}]}
        }
        for work in (self.serve_forever, self._follow):
            threading.Thread(target=work, daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()
        self.shutdown()
        self.server_close()

    def _follow(self) -> None:
        while not self._stopped.wait(1):
            with suppress(OSError, HTTPException, ServerFailed):
                self._read()

    def _read(self) -> None:
        deployments = self._api.get("/apis/apps/v1/deployments")["items"]
        for route in self._api.get(f"{NETWORKING}/ingresses")["items"]:
            namespace, name = route["metadata"]["namespace"], route["metadata"]["name"]
            if route["status"] != self.status:
                self._api.patch(
                    f"{NETWORKING}/namespaces/{namespace}/ingresses/{name}/status", {"status": self.status}
                )
            own = [one for one in deployments if one["metadata"]["namespace"] == namespace]
            if any(map(_is_being_added, own)):
                continue
            serves = own and all(one["status"].get("readyReplicas") for one in own)
            answer = (200, f"release {min(map(release_of, own))}") if serves else (503, "unavailable")
            self.answers[route["spec"]["rules"][0]["host"]] = answer


def _is_being_added(one: Item) -> bool:
    """The release before serves until a new Deployment's first pods are ready. One that arrives with 0 replicas fails clients."""
    return bool(
        one["metadata"]["generation"] == 1
        and one["spec"]["replicas"]
        and not one["status"].get("readyReplicas")
    )


class _Handler(BaseHTTPRequestHandler):
    server: Ingress

    def do_GET(self) -> None:
        code, body = self.server.answers.get(self.headers.get("Host", "").partition(":")[0], (404, "unknown"))
        with suppress(ConnectionError):
            self.send_response(code)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

    def log_message(self, *_: object) -> None:
        pass
